//! `docs/reference/api.md` is generated from the CRDs, except its last section, which lists the
//! labels and annotations of the sources.

#![allow(
    clippy::unwrap_used,
    reason = "a test is allowed to stop at what it did not expect"
)]

use std::{collections::BTreeSet, env, fmt::Write as _, fs, path::Path};

use serde_json::Value;

/// The schema keywords that the page shows, each with its label.
const RULES: [(&str, &str); 7] = [
    ("enum", "one of"),
    ("default", "default"),
    ("minimum", "min"),
    ("maximum", "max"),
    ("maxLength", "max length"),
    ("maxItems", "max items"),
    ("maxProperties", "max entries"),
];

/// The heading of the section that is not generated.
const KEYS_HEADING: &str = "\n## Labels and annotations\n";

/// The folders of the product's sources.
const SOURCES: &[&str] = &[
    "crds/src",
    "operator/src",
    "operator/member/src",
    "operator/voter/src",
    "operator/home/src",
    "operator/host/src",
    "operator/traffic/src",
    "operator/core/src",
    "operator/cli/src",
    "operator/mover/src",
    "charts/hanse/templates",
];

/// Names after `hanse.dev/` that are no label or annotation: the API version, a finalizer, the
/// placeholder of a sealed value, a property of a `ClusterProfile`, and the predicate type of an
/// attestation.
const NOT_KEYS: [&str; 5] = [
    "v1alpha1",
    "placements",
    "sealed",
    "scheduling",
    "attestation",
];

/// The text of `docs/reference/api.md` after [`KEYS_HEADING`].
fn keys_section() -> &'static str {
    let page = include_str!("../../docs/reference/api.md");
    page.split_once(KEYS_HEADING).unwrap().1
}

/// Adds the name after each `hanse.dev/` in `text`.
fn add_keys(text: &str, keys: &mut BTreeSet<String>) {
    let is_name = |it: &char| it.is_ascii_lowercase() || it.is_ascii_digit() || *it == '-';
    for rest in text.split("hanse.dev/").skip(1) {
        let name: String = rest.chars().take_while(is_name).collect();
        if !name.is_empty() {
            keys.insert(name);
        }
    }
}

/// Adds the keys in the files below `folder`, outside comments and tests.
fn add_keys_of_sources(folder: &Path, keys: &mut BTreeSet<String>) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let stem = path.file_stem().unwrap().to_str().unwrap();
        if stem.ends_with("tests") || ["fixture", "testing", "snapshots"].contains(&stem) {
            continue;
        }
        if path.is_dir() {
            add_keys_of_sources(&path, keys);
        } else {
            let bytes = fs::read(&path).unwrap();
            let text = String::from_utf8_lossy(&bytes);
            let shipped = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            for line in shipped.lines() {
                if !line.trim_start().starts_with("//") {
                    add_keys(line, keys);
                }
            }
        }
    }
}

fn type_of(schema: &Value) -> String {
    match schema["type"].as_str() {
        Some("array") => format!("list of {}", type_of(&schema["items"])),
        Some("object") if schema["additionalProperties"].is_object() => {
            format!("map of {}", type_of(&schema["additionalProperties"]))
        }
        Some(name) => name.to_owned(),
        None => "any".to_owned(),
    }
}

/// Appends a table row for each field below `schema`, whose own path is `prefix`.
fn write_fields(page: &mut String, prefix: &str, schema: &Value) {
    if schema["items"].is_object() {
        return write_fields(page, &format!("{prefix}[]"), &schema["items"]);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let path = format!("{prefix}.{name}");
        let mut facts = vec![type_of(field)];
        if schema["required"]
            .as_array()
            .is_some_and(|it| it.iter().any(|required| required == name))
        {
            facts.push("required".to_owned());
        }
        for (keyword, label) in RULES {
            if let Some(value) = field.get(keyword) {
                let text = value.to_string().replace(",null", "").replace(',', ", ");
                facts.push(format!(
                    "{label} `{}`",
                    text.trim_end_matches(".0").replace('"', "")
                ));
            }
        }
        let description = field["description"]
            .as_str()
            .unwrap_or_default()
            .replace("\n\n", " ")
            .replace('\n', " ")
            .replace('|', "\\|");
        writeln!(
            page,
            "| `{}` | {} | {description} |",
            &path[1..],
            facts.join("; ")
        )
        .unwrap();
        write_fields(page, &path, field);
    }
}

#[test]
fn the_api_reference_is_generated_from_the_crds() {
    let mut page = "# API reference\n\nThe fields are generated from the CRDs by `.ci/run fix`. `kubectl explain` shows the same text in a cluster. The last section lists the [labels and annotations](#labels-and-annotations).\n".to_owned();
    for document in hanse_crds::manifest_yaml().unwrap().split("---\n") {
        let crd: Value = serde_yaml::from_str(document).unwrap();
        let (spec, version) = (&crd["spec"], &crd["spec"]["versions"][0]);
        let schema = &version["schema"]["openAPIV3Schema"];
        let [kind, group, name, scope, description] = [
            &spec["names"]["kind"],
            &spec["group"],
            &version["name"],
            &spec["scope"],
            &schema["description"],
        ]
        .map(|it| it.as_str().unwrap());
        writeln!(page, "\n## {kind}\n\n`{group}/{name}`, scope {scope}. {description}\n\n| field | type | description |\n|---|---|---|").unwrap();
        write_fields(&mut page, "", schema);
    }
    page.push_str(KEYS_HEADING);
    page.push_str(keys_section());
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/api.md");
    if env::var_os("UPDATE_MANIFESTS").is_some() {
        fs::write(&file, &page).unwrap();
    }
    assert!(
        fs::read_to_string(file).unwrap() == page,
        "docs/reference/api.md is stale; run `.ci/run fix`"
    );
}

#[test]
fn the_api_reference_lists_every_label_and_annotation_and_no_other() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let mut used = BTreeSet::new();
    for folder in SOURCES {
        add_keys_of_sources(&root.join(folder), &mut used);
    }
    for name in NOT_KEYS {
        used.remove(name);
    }
    let mut listed = BTreeSet::new();
    for row in keys_section().lines() {
        if row.starts_with("| `") {
            add_keys(row.split('`').nth(1).unwrap(), &mut listed);
        }
    }
    let missing: Vec<&String> = used.difference(&listed).collect();
    let unused: Vec<&String> = listed.difference(&used).collect();
    assert!(
        missing.is_empty() && unused.is_empty(),
        "the table in docs/reference/api.md lacks the keys {missing:?}, and no source has its keys {unused:?}"
    );
}
