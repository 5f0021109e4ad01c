//! Finds the manifests that count on being process 1. In a pod with a fence, process 1 is the
//! sandbox.

use crate::{
    json::Json,
    workload::{Manifest, WorkloadSpec},
};

impl WorkloadSpec {
    /// A warning for each object that uses the files of process 1, signals that process, or starts
    /// an init that must be that process.
    #[doc(hidden)]
    #[must_use]
    pub fn first_process_warnings(&self) -> Vec<String> {
        let uses = |it: &&Manifest| it.kind != "Secret" && uses_first_process(it.object());
        let warning = |object| {
            format!(
                "{object} depends on process 1, which is the pod's sandbox once the pod has a fence: write to /dev/stderr instead of \
                 /proc/1/, signal the program by its name, or do without fences"
            )
        };
        self.manifests.iter().filter(uses).map(warning).collect()
    }
}

fn uses_first_process(value: &Json) -> bool {
    let words: Vec<_> = match (value.as_str(), value.as_array()) {
        (Some(text), _) if text.contains("/proc/1/") => return true,
        (Some(text), _) => text
            .split(|it: char| it.is_whitespace() || ";&|)".contains(it))
            .collect(),
        (None, Some(items)) => items.iter().filter_map(Json::as_str).collect(),
        (None, None) => Vec::new(),
    };
    let signals = |words: &[&str]| match words {
        [kill, "1", ..] => kill.ends_with("kill"),
        [kill, signal, "1", ..] => kill.ends_with("kill") && signal.starts_with('-'),
        [kill, "-s", _, "1", ..] => kill.ends_with("kill"),
        _ => false,
    };
    (0..words.len()).any(|start| signals(&words[start..]))
        || value["command"]
            .parts()
            .next()
            .is_some_and(|program| *program == "/init")
        || value.parts().any(uses_first_process)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_files_of_process_1_and_signals_to_it_are_found() {
        for (command, depends) in [
            (json!(["sh", "-c", "check >/proc/1/fd/1"]), true),
            (json!(["sh", "-c", "drain; kill -TERM 1; wait"]), true),
            (json!(["/bin/kill", "-s", "HUP", "1"]), true),
            (json!(["/init"]), true),
            (
                json!(["sh", "-c", "kill $child; sleep 1; cat /proc/10/stat"]),
                false,
            ),
        ] {
            let container = Json::from(json!({"command": command}));
            assert_eq!(uses_first_process(&container), depends, "{command}");
        }
    }
}
