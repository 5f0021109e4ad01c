//! Other controllers in a host: injectors and autoscalers.

use anyhow::Result;
use hanse_e2e::{
    Fleet,
    yaml::{self, definition, deployment},
};

use super::app::{App, HOME, REPLICAS, SECOND, object, only};

pub(super) async fn injected_values_stay(fleet: &Fleet) -> Result<()> {
    const HOOK: &str = "validatingwebhookconfiguration/injected";
    let app = App::new(fleet, "injected").await?;
    let release = async |word: &str| {
        let hooks = "webhooks: [{name: a.hanse.example, sideEffects: None, admissionReviewVersions: [v1], clientConfig: \
                     {caBundle: Cg==, service: {namespace: injected, name: web}}}]";
        let manifests: [&str; 3] = [
            &object(
                "admissionregistration.k8s.io/v1/ValidatingWebhookConfiguration",
                "injected",
                hooks,
            ),
            &object(
                "ServiceAccount",
                "web",
                &format!("imagePullSecrets: [{{name: {word}}}]"),
            ),
            &deployment("web", 1).replace(yaml::IMAGE, word),
        ];
        app.run(&only(HOME), &manifests).await
    };
    release("one").await?;
    let bundle =
        r#"{"webhooks":[{"name":"a.hanse.example","clientConfig":{"caBundle":"cmVhbA=="}}]}"#;
    app.kubectl(
        HOME,
        &format!("patch {HOOK} --field-manager=injector -p {bundle}"),
    )
    .await?;
    fleet
        .merge(
            HOME,
            "sa/web",
            app.name,
            "injector",
            "imagePullSecrets: [{name: one}, {name: registry}]",
        )
        .await?;
    for word in ["two", "three"] {
        release(word).await?;
        app.has(
            HOME,
            HOOK,
            "{.webhooks[0].clientConfig.caBundle}",
            "cmVhbA==",
        )
        .await?;
        app.has(
            HOME,
            "sa/web",
            "{.imagePullSecrets[*].name}",
            &format!("{word} registry"),
        )
        .await?;
        app.set("conflicts: Force").await?;
    }
    Ok(())
}

pub(super) async fn keda_is_divided_and_paused(fleet: &Fleet) -> Result<()> {
    const LIMITS: &str = r"{.spec.minReplicaCount}-{.spec.maxReplicaCount} [{.metadata.annotations.autoscaling\.keda\.sh/paused-replicas}]";
    let app = App::new(fleet, "queue").await?;
    let kind = definition(
        "ScaledObject",
        "scaledobjects",
        &["name: v1alpha1, storage: true"],
    )
    .replace("hanse.example", "keda.sh");
    let scaler = object(
        "keda.sh/v1alpha1/ScaledObject",
        "web",
        "spec: {scaleTargetRef: {name: web}, minReplicaCount: 4, maxReplicaCount: 10}",
    );
    app.run("{}", &[&kind, &deployment("web", 1), &scaler])
        .await?;
    for (suspend, limits, replicas) in [(true, "2-5 [0]", "0"), (false, "2-5 []", "2")] {
        app.set(&format!("suspend: {suspend}")).await?;
        for member in [HOME, SECOND] {
            app.has(member, "scaledobject/web", LIMITS, limits).await?;
            app.has(member, "deploy/web", REPLICAS, replicas).await?;
        }
    }
    Ok(())
}

pub(super) async fn a_deleted_autoscaler_decides_nothing(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "tried").await?;
    app.run(&only(HOME), &[&deployment("web", 1)]).await?;
    app.kubectl(HOME, "autoscale deploy web --min=2 --max=3")
        .await?;
    app.says("decided by").await?;
    app.kubectl(HOME, "delete hpa web").await?;
    app.has(HOME, "deploy/web", REPLICAS, "1").await?;
    app.kubectl(HOME, "scale fwl/tried --replicas=4").await?;
    app.says("4 of 4").await
}
