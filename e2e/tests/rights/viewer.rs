//! A user with exactly the roles of `docs/operations/debugging.md`.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use hanse_e2e::{Fleet, SOON, await_condition};
use serde_json::{Value, json};

use super::HOME;

pub(super) async fn a_viewer_asks_without_a_right_to_config_maps(fleet: &Fleet) -> Result<()> {
    let page = include_str!("../../../docs/operations/debugging.md");
    let (_, rest) = page.split_once("```yaml\n").context("no roles")?;
    let (roles, _) = rest.split_once("```").context("no end of the roles")?;
    fleet.apply_yaml(HOME, roles).await?;
    for command in [
        "create clusterrolebinding viewer --clusterrole=hanse-viewer --user=viewer",
        "-n hanse-system create rolebinding viewer --role=hanse-viewer --user=viewer",
        // The right to read the logs of one namespace.
        "-n agent create role logs --verb=create,list,watch,delete --resource=inspections.hanse.dev",
        "-n agent create rolebinding logs --role=logs --user=viewer",
    ] {
        let arguments: Vec<_> = command.split(' ').collect();
        fleet.kubectl(HOME, &arguments).await?;
    }
    let admin = fleet.kubeconfig(HOME)?;
    let mut config: Value = serde_json::from_slice(&fs::read(&admin)?)?;
    config["users"][0]["user"]["as"] = json!("viewer");
    let kubeconfig = admin.with_file_name("viewer.kubeconfig");
    fs::write(&kubeconfig, config.to_string())?;

    for (command, expected) in [
        ("outages --output=json", "[]"),
        ("explain agent/agent", HOME),
        ("history agent/agent", HOME),
        ("simulate --lose member=lubeck --output=json", r#""lost""#),
        (
            "outages --operator-namespace=agent",
            "only in its own namespace",
        ),
    ] {
        let arguments: Vec<_> = command.split(' ').collect();
        // The API server's authorizer learns of a new binding by a watch.
        let is_answered = async || {
            let mut plugin = fleet.cli(HOME, &arguments)?;
            let output = plugin.env("KUBECONFIG", &kubeconfig).output().await?;
            let shown = String::from_utf8([output.stdout, output.stderr].concat())?;
            ensure!(
                shown.contains(expected) && !shown.contains("not allowed"),
                "{shown}"
            );
            Ok(())
        };
        await_condition(format!("a viewer runs `{command}`"), SOON, is_answered).await?;
    }

    let dry_run = "-n hanse-system --as=viewer create configmap routes --dry-run=server";
    let arguments: Vec<_> = dry_run.split(' ').collect();
    let refusal = fleet.kubectl(HOME, &arguments).await.err();
    let refusal = format!("{:#}", refusal.context("a viewer may create ConfigMaps")?);
    ensure!(refusal.contains("forbidden"), "{refusal}");
    Ok(())
}
