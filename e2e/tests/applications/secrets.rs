//! Secrets in the second cluster of an owner.

use anyhow::{Result, ensure};
use hanse_e2e::Fleet;

use super::app::{App, HOME, SECOND, object};

const PASSWORD: &str = "{.data.password}";

pub(super) async fn a_copy_has_no_value_and_can_be_edited(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "sealed").await?;
    let shareable = object(
        "Secret",
        "outside, namespace: sealed, labels: {hanse.dev/shareable: 'true'}",
        "data: {password: b2xk}",
    );
    fleet.apply_yaml(HOME, &shareable).await?;
    app.run(
        "{mode: Duplicated, owners: []}",
        &[&object("Secret", "inside", "data: {password: bWFya2Vk}")],
    )
    .await?;
    app.set("references: [{kind: Secret, name: outside}]")
        .await?;
    app.has(SECOND, "secret/outside", PASSWORD, "b2xk").await?;
    app.has(
        SECOND,
        "fwl/sealed",
        "{.spec.references[*].name} {.spec.placement.owners}",
        "outside []",
    )
    .await?;
    let copy = app.kubectl(SECOND, "get fwl sealed -o yaml").await?;
    ensure!(
        copy.contains("hanse.dev/sealed:") && !copy.contains("bWFya2Vk") && !copy.contains("b2xk"),
        "{copy}"
    );

    app.kubectl(SECOND, r#"patch fwl sealed --type=json -p [{"op":"add","path":"/spec/manifests/0/data/user","value":"Ym9i"}]"#).await?;
    app.has(
        HOME,
        "secret/inside",
        "{.data.user} {.data.password}",
        "Ym9i bWFya2Vk",
    )
    .await?;
    fleet
        .apply_yaml(HOME, &shareable.replace("b2xk", "bmV3"))
        .await?;
    app.has(SECOND, "secret/outside", PASSWORD, "bmV3").await?;

    app.kubectl(HOME, "delete fwl sealed").await?;
    ensure!(
        app.kubectl(SECOND, "get secrets -o name").await?.is_empty(),
        "a copy of a Secret stayed"
    );
    app.has(HOME, "secret/outside", PASSWORD, "bmV3").await
}
