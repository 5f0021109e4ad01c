//! The chart's values for the containers that Hanse adds to workloads. The chart writes them into a
//! `ConfigMap`, which the plugin also reads.

use std::collections::BTreeMap;

/// The contents of that `ConfigMap`. Without it, each setting has its default.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChartSettings {
    /// Whether a mover and its pods get one `SELinux` level, whichever operating system the nodes
    /// have.
    pub shares_selinux_level: bool,
    /// The names of the Secrets with which the operator's pods pull their image.
    pub pull_secrets: Vec<String>,
    /// Whether the namespaces of workloads may have the credentials in these Secrets.
    pub shares_pull_secrets: bool,
}

impl ChartSettings {
    /// The name of the `ConfigMap`, in the operator's namespace.
    pub const NAME: &str = "hanse-added-containers";

    /// Parses the `data` of the `ConfigMap`.
    #[must_use]
    pub fn parse(data: &BTreeMap<String, String>) -> Self {
        let is_on = |name: &str| data.get(name).is_some_and(|value| value == "true");
        let names = data.get("imagePullSecrets").map_or("", String::as_str);
        Self {
            shares_selinux_level: is_on("shareSelinuxLevel"),
            pull_secrets: names.split_whitespace().map(str::to_owned).collect(),
            shares_pull_secrets: is_on("sharePullSecrets"),
        }
    }
}
