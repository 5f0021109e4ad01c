//! The real controllers of Kueue and `JobSet` in each machine, and a queue that lends the machine's
//! GPU to guests.

use std::{fs, path::Path};

use anyhow::{Context as _, Result};
use futures::future::try_join_all;
use k8s_openapi::ByteString;
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::{
    condition::{SOON, await_condition},
    real::{Machine, RealFleet},
    testbed::build_controller,
    workspace,
};

const QUEUES: &str = include_str!("../../../../examples/training/kueue.yaml");

/// Each controller with the port of its webhooks.
const CONTROLLERS: [(&str, u16); 2] = [("jobset", 9443), ("kueue", 9444)];

/// Builds both controllers.
pub(super) async fn build() -> Result<()> {
    for (name, _) in CONTROLLERS {
        build_controller(name).await?;
    }
    Ok(())
}

pub(super) async fn install(fleet: &RealFleet) -> Result<()> {
    try_join_all(fleet.machines.iter().map(install_in)).await?;
    Ok(())
}

async fn install_in(machine: &Machine) -> Result<()> {
    let programs = workspace::target_dir().join("testbed");
    let pki = machine.directory().join("pki");
    let authority = ByteString(fs::read(pki.join("ca.crt"))?);
    for (name, port) in CONTROLLERS {
        let directory = programs.join(name);
        let definitions = directory.join("crds.yaml");
        let apply = format!("kubectl apply --server-side -f '{}'", definitions.display());
        machine.shell(&apply).await?;
        let webhooks = webhooks(&directory, name, port, &authority)?;
        machine.apply(&webhooks).await?;
    }
    let controllers = include_str!("kueue.yaml")
        .replace("PROGRAMS", &programs.to_string_lossy())
        .replace("PKI", &pki.to_string_lossy());
    await_condition("the controllers are created", SOON, async || {
        machine.apply(&controllers).await
    })
    .await?;
    await_condition("Kueue accepts the queues", SOON, async || {
        machine.apply(QUEUES).await
    })
    .await?;
    Ok(())
}

/// The webhook configurations of a controller on the node. The webhooks for pods and their
/// controllers are left out, because they need the selectors of a full installation.
fn webhooks(directory: &Path, name: &str, port: u16, authority: &ByteString) -> Result<String> {
    let text = fs::read_to_string(directory.join("webhooks.yaml"))?;
    let mut configurations = Vec::new();
    for document in serde_yaml::Deserializer::from_str(&text) {
        let mut configuration = Value::deserialize(document)?;
        configuration["metadata"]["name"] = json!(name);
        let hooks = configuration["webhooks"].as_array_mut();
        let hooks = hooks.context("a configuration has no webhooks")?;
        hooks.retain(|hook| {
            let group = &hook["rules"][0]["apiGroups"][0];
            group != "" && group != "apps"
        });
        for hook in hooks {
            let path = hook["clientConfig"]["service"]["path"].as_str();
            let path = path.context("a webhook has no path")?;
            let url = format!("https://127.0.0.1:{port}{path}");
            hook["clientConfig"] = json!({"url": url, "caBundle": authority});
        }
        configurations.push(configuration.to_string());
    }
    Ok(configurations.join("\n"))
}
