//! An edit rolls out as safely as in one cluster.

use anyhow::Result;
use hanse_e2e::{
    Fleet,
    yaml::{self, definition, deployment, workload},
};

use super::app::{App, HOME, IMAGE, NAME, SECOND, object, only, service};

pub(super) async fn old_settings_stay_until_the_rollout_is_over(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "hashed").await?;
    let release = async |settings: &str, nodes: &str| {
        let pod = format!(
            "nodeSelector: {{{nodes}}}, volumes: [{{name: v, configMap: {{name: {settings}}}}}], containers:"
        );
        app.apply(
            &only(HOME),
            &[
                &object("ConfigMap", settings, ""),
                &deployment("web", 1).replace("containers:", &pod),
            ],
        )
        .await
    };
    release("old", "").await?;
    app.ready().await?;
    release("new", "disk: none").await?;
    app.says("ConfigMap 'old' stays until Deployment 'web' is ready")
        .await?;
    app.has(HOME, "cm/old", NAME, "old").await?;
    release("new", "").await?;
    app.has(HOME, "cm/old", NAME, "").await
}

pub(super) async fn a_refused_object_blocks_no_image_and_is_recreated_on_request(
    fleet: &Fleet,
) -> Result<()> {
    let app = App::new(fleet, "fixed").await?;
    let rule = "properties: {tone: {type: string, maxLength: 9, x-kubernetes-validations: [{rule: self == oldSelf, message: set in stone}]}}";
    let bells = definition("Bell", "bells", &["name: v1, storage: true"])
        .replace("x-kubernetes-preserve-unknown-fields: true", rule);
    let release = async |word: &str, address: &str| {
        let role =
            format!("roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: Role, name: {word}}}");
        let manifests: [&str; 5] = [
            &bells,
            &object("rbac.authorization.k8s.io/v1/RoleBinding", "web", &role),
            &service("web", address),
            &object("hanse.example/v1/Bell", "web", &format!("tone: {word}")),
            &deployment("web", 1).replace(yaml::IMAGE, word),
        ];
        app.apply(&only(HOME), &manifests).await
    };
    release("low", "").await?;
    app.ready().await?;
    release("high", "clusterIP: None").await?;
    app.has(HOME, "deploy/web", IMAGE, "high").await?;
    app.says("set in stone; set `spec.update.onImmutable: Recreate`")
        .await?;
    app.set("update: {onImmutable: Recreate}").await?;
    app.has(HOME, "rolebinding/web", "{.roleRef.name}", "high")
        .await?;
    app.has(HOME, "svc/web", "{.spec.clusterIP}", "None")
        .await?;
    app.has(HOME, "bell/web", "{.tone}", "high").await?;
    // An object that is invalid as a new one too is not deleted.
    release("far-too-high", "clusterIP: None").await?;
    app.says("Too long").await?;
    app.has(HOME, "bell/web", "{.tone}", "high").await
}

pub(super) async fn a_file_has_the_same_effect_in_a_second_cluster(fleet: &Fleet) -> Result<()> {
    for (name, verb) in [("client", "apply"), ("server", "apply --server-side")] {
        let app = App::new(fleet, name).await?;
        let copy = format!("fwl/{name}");
        let edits = [
            (HOME, SECOND, "suspend", "true"),
            (SECOND, HOME, "priority", "7"),
            (HOME, SECOND, "adopt", "Always"),
        ];
        for (member, other, field, value) in edits {
            let text = workload(
                name,
                name,
                "{}",
                &[&deployment("web", 1).replace(yaml::IMAGE, field)],
            );
            fleet
                .kubectl(
                    member,
                    &[
                        verb.split(' ').collect(),
                        vec!["-f", &app.file(&format!("{text}  {field}: {value}\n"))?],
                    ]
                    .concat(),
                )
                .await?;
            app.has(
                other,
                &copy,
                "{.spec.suspend}{.spec.priority}{.spec.adopt}",
                value,
            )
            .await?;
            let generation = app.value(other, &copy, "{.metadata.generation}").await?;
            app.has(
                other,
                &copy,
                r"{.metadata.annotations.hanse\.dev/handed-over}",
                &generation,
            )
            .await?;
        }
    }
    Ok(())
}

pub(super) async fn an_edit_is_seen_after_the_watches_went_silent(fleet: &Fleet) -> Result<()> {
    let app = App::new(fleet, "blind").await?;
    fleet.api_link(HOME)?.forget();
    app.run(&only(HOME), &[&deployment("web", 1)]).await
}
