//! Stopping or moving a workload destroys no data.

use anyhow::{Result, ensure};
use hanse_e2e::{
    Fleet,
    yaml::{definition, deployment},
};

use super::app::{App, HOME, IDENTITY, NAME, SECOND, object, only};

const CLAIM: &str = "pvc/data-db-0";
const PODS: &str = "{.items[*].metadata.name}";

/// Makes a volume in both clusters, and returns a `StatefulSet` for it that asks Kubernetes to
/// delete its claims.
async fn database(app: &App<'_>) -> Result<String> {
    let class = format!(
        "storageClassName: {}, accessModes: [ReadWriteOnce]",
        app.name
    );
    let volume = object(
        "PersistentVolume",
        app.name,
        &format!("spec: {{{class}, capacity: {{storage: 9Gi}}, hostPath: {{path: /data}}}}"),
    );
    for member in [HOME, SECOND] {
        app.fleet.apply_yaml(member, &volume).await?;
    }
    let claims = format!(
        "persistentVolumeClaimRetentionPolicy: {{whenDeleted: Delete, whenScaled: Delete}}, volumeClaimTemplates: \
         [{{metadata: {{name: data}}, spec: {{{class}, resources: {{requests: {{storage: 1Gi}}}}}}}}], replicas:"
    );
    Ok(deployment("db", 1)
        .replace("Deployment", "StatefulSet")
        .replace("replicas:", &claims))
}

pub(super) async fn claims_outlive_suspension_recreation_and_a_move(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "claims").await?;
    let db = database(&app).await?;
    app.run(&only(HOME), &[&db]).await?;
    let claim = app.value(HOME, CLAIM, IDENTITY).await?;
    app.set("suspend: true").await?;
    app.has(HOME, "pods", PODS, "").await?;
    app.set("suspend: false, update: {onImmutable: Recreate}")
        .await?;
    app.has(HOME, "sts/db", "{.spec..whenScaled}", "Delete")
        .await?;
    let db = db.replace("1Gi", "2Gi");
    app.run(&only(HOME), &[&db]).await?;
    app.has(HOME, "sts/db", "{.spec..storage}", "2Gi").await?;
    app.run(&only(SECOND), &[&db]).await?;
    app.has(HOME, "fwl/claims", "{.status.placements[*].member}", SECOND)
        .await?;
    app.run(&only(HOME), &[&db]).await?;
    app.says("claim 'data-db-0' is from an earlier stay")
        .await?;
    app.has(HOME, CLAIM, IDENTITY, &claim).await
}

pub(super) async fn claims_outlive_the_lease(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "leased").await?;
    app.run(
        &only(HOME).replacen('{', "{mode: Single, ", 1),
        &[&database(&app).await?],
    )
    .await?;
    let claim = app.value(HOME, CLAIM, IDENTITY).await?;
    fleet.isolate(HOME)?;
    app.has(HOME, "pods", PODS, "").await?;
    fleet.heal_all();
    app.has(
        HOME,
        "sts/db",
        "{.status.readyReplicas} {.spec..whenScaled}",
        "1 Delete",
    )
    .await?;
    app.has(HOME, CLAIM, IDENTITY, &claim).await
}

pub(super) async fn a_bucket_is_made_once_and_kept_objects_stay(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "kept").await?;
    let manifests: [&str; 7] = [
        &definition("Vault", "vaults", &["name: v1, storage: true"]),
        &object(
            "hanse.example/v1/Vault",
            "photos",
            "spec: {forProvider: {region: north}}",
        ),
        &deployment("web", 2),
        &object(
            "PersistentVolumeClaim",
            "helm, annotations: {helm.sh/resource-policy: keep}",
            "spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}",
        ),
        &object(
            "Secret",
            "argo, annotations: {argocd.argoproj.io/sync-options: 'Replace=true,Delete=false'}",
            "",
        ),
        &object(
            "Secret",
            "flux, labels: {kustomize.toolkit.fluxcd.io/prune: disabled}",
            "",
        ),
        &object("Secret", "plain", ""),
    ];
    app.run("{}", &manifests).await?;
    let vaults = Vec::from_iter(fleet.values("vault/photos", app.name, IDENTITY).await?);
    ensure!(vaults.len() == 1, "the vault is in {vaults:?}");
    let (first, identity) = &vaults[0];
    let next = if first == HOME { SECOND } else { HOME };
    app.run(&only(next), &manifests).await?;
    app.has(HOME, "fwl/kept", "{.status.placements[*].member}", next)
        .await?;
    app.has(first, "vault/photos", IDENTITY, identity).await?;
    app.kubectl(HOME, "delete fwl kept --timeout=60s").await?;
    app.has(next, "vault/photos", NAME, "").await?;
    app.has(
        next,
        "pvc,secrets",
        "{.items[*].metadata.name}",
        "helm argo flux",
    )
    .await
}
