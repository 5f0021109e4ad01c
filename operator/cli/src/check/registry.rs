//! The check of a cluster that pulls the operator's image with a login: whether fences and movers
//! get that login.

use hanse_core::data::ChartSettings;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};

use super::line::Line;
use crate::{failure::Asked, federation::answer};

/// No line without the chart value `imagePullSecrets`, or for a user who may not read the
/// `ConfigMaps` of the operator.
pub(super) async fn line(client: &Client, namespace: &str) -> Option<Line> {
    let maps = Api::<ConfigMap>::namespaced(client.clone(), namespace);
    let asked = Asked::of("get", "configmaps").within(namespace);
    let found = answer(asked, maps.get(ChartSettings::NAME)).await.ok()?;
    let settings = ChartSettings::parse(&found.data?);
    if settings.pull_secrets.is_empty() {
        return None;
    }
    Some(if settings.shares_pull_secrets {
        Line::passed("registry", "fences and movers get the chart's pull Secrets")
    } else {
        Line::warning(
            "registry",
            "fences and movers pull the operator's image without the chart's pull Secrets",
            "set the chart value `sharePullSecrets`, or give the nodes a login to that registry",
        )
    })
}
