//! The chart's values for the containers that Hanse adds to workloads. The chart writes them into a `ConfigMap`, which the plugin also reads.

use std::collections::BTreeMap;

/// The contents of that `ConfigMap`. Without it, each setting has its default.
#[doc(hidden)]
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChartSettings {
    /// Whether a mover and its pods get one `SELinux` level, whichever operating system the nodes have.
    pub shares_selinux_level: bool,
}

impl ChartSettings {
    /// The name of the `ConfigMap`, in the operator's namespace.
    pub const NAME: &str = "hanse-added-containers";

    /// Parses the `data` of the `ConfigMap`.
    #[must_use]
    pub fn parse(data: &BTreeMap<String, String>) -> Self {
        let is_on = |name: &str| data.get(name).is_some_and(|value| value == "true");
        Self {
            shares_selinux_level: is_on("shareSelinuxLevel"),
        }
    }
}
