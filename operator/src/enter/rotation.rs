//! Rotates this member's key while it runs.
//!
//! ```text
//!  annotation ──► new key ──► shared Secret ──► volume ──► TLS ──► RotateKey ──► the ledger knows only the new key
//! ```
//!
//! The key is stored before the ledger hears of it, and every step can be repeated, so a crash
//! loses nothing. Peers accept the new key at once, because the old key has signed it.

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::{Context as _, bail};
use hanse_core::{
    command::Command,
    health,
    id::PrivateKey,
    keyring::rotation_message,
    state::{NextKey, Outcome},
};
use hanse_crds::{Federation, names};
use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{Api, ResourceExt as _, api::Patch};
use serde_json::json;
use tokio::{
    sync::Mutex,
    time::{sleep, timeout},
};
use tracing::{debug, info, warn};

use super::shared::WRITES_EVERY;
use crate::{
    cluster::{bounded, merging, watched::Watched},
    environment::{Entropy, Environment},
    identity::{ROTATED_FILE, parse_rotated, read_rotated, rotated_text, write_rotated},
    peer::Credentials,
    seal::AgeKey,
    settings::Settings,
    uplink::Uplink,
};

/// The pause after a failure, and between two looks at the Secret while no voter accepts this
/// operator.
const AGAIN_AFTER: Duration = Duration::from_secs(1);

/// The places that hold this member's keys.
pub(crate) struct KeyStore {
    directory: PathBuf,
    /// The Secret that the operators of this member share, with its name.
    secret: Option<(Api<Secret>, String)>,
    /// For the answer to a request in the `Federation`.
    federations: Option<Api<Federation>>,
    credentials: Arc<Credentials>,
    entropy: Entropy,
    /// The keys after the first, as on the volume.
    rotated: Mutex<Vec<PrivateKey>>,
}

impl KeyStore {
    /// Adds the keys on the volume to `credentials`.
    pub(crate) fn open(
        settings: &Settings,
        environment: &Environment,
        credentials: Arc<Credentials>,
    ) -> anyhow::Result<Self> {
        let rotated = read_rotated(&settings.data_dir)?;
        rotated
            .iter()
            .try_for_each(|key| credentials.rotate_to(key.clone()))?;
        let shared = environment.kubernetes.clone().zip(settings.shared.clone());
        Ok(Self {
            directory: settings.data_dir.clone(),
            secret: shared.map(|(client, shared)| {
                (Api::namespaced(client, &settings.namespace), shared.name)
            }),
            federations: environment.kubernetes.clone().map(Api::all),
            credentials,
            entropy: environment.entropy.clone(),
            rotated: rotated.into(),
        })
    }

    /// Gives the Secret and the volume the longer of their lists. With `adds`, and unless the
    /// Secret had a newer key, a new key too.
    async fn sync(&self, adds: bool) -> anyhow::Result<()> {
        let mut stored = self.rotated.lock().await;
        let mut keys = stored.clone();
        keys.extend(adds.then(|| PrivateKey::from_seed(&self.entropy.bytes())));
        if let Some((api, name)) = &self.secret {
            let secret = bounded(api.get(name)).await?;
            let text = secret
                .data
                .as_ref()
                .and_then(|it| it.get(ROTATED_FILE))
                .map(|it| String::from_utf8_lossy(&it.0));
            let shared = parse_rotated(&text.unwrap_or_default())
                .with_context(|| format!("`{ROTATED_FILE}` of Secret {name} is damaged"))?;
            if shared.len() < keys.len() {
                let data = json!({ROTATED_FILE: ByteString(rotated_text(&keys).into_bytes())});
                let patch = json!({"metadata": {"resourceVersion": secret.resource_version()}, "data": data});
                bounded(api.patch(name, &merging(), &Patch::Merge(patch))).await?;
            } else {
                keys = shared;
            }
        }
        if keys.len() > stored.len() {
            write_rotated(&self.directory, &keys)?;
            keys.iter()
                .try_for_each(|key| self.credentials.rotate_to(key.clone()))?;
            *stored = keys;
        }
        Ok(())
    }

    /// Fetches a key that another operator of this member has made. A rotation ends this operator's
    /// stream, which is the cue.
    pub(crate) async fn follow(&self, uplink: &Uplink) {
        let mut standing = uplink.standing();
        while self.secret.is_some() {
            if let Err(error) = self.sync(false).await {
                debug!(%error, "cannot compare this member's keys with its Secret");
            }
            let _ = timeout(AGAIN_AFTER, standing.wait_for(|it| it.attached)).await;
            if timeout(WRITES_EVERY, standing.wait_for(|it| !it.attached))
                .await
                .is_ok_and(|it| it.is_err())
            {
                return;
            }
        }
    }

    /// Keeps the ledger's row of this member's keys up to date, and makes a new key when the
    /// `Federation` asks for it.
    pub(crate) async fn rotate(&self, uplink: &Uplink, federations: &Watched<Federation>) {
        let (mut slices, mut requests) = (uplink.slice(), federations.version());
        let mut published = None;
        loop {
            let ledger = slices
                .borrow_and_update()
                .as_ref()
                .map(|it| it.federation.succession);
            if ledger.is_some() && uplink.is_strict() {
                let object = federations
                    .get(&(String::new(), names::FEDERATION_NAME.to_owned()))
                    .and_then(Result::ok);
                let retired = object
                    .and_then(|it| it.annotations().get(names::ROTATE_KEY_ANNOTATION).cloned());
                if let Err(error) = self.step(uplink, retired, published != ledger).await {
                    warn!(
                        error = format!("{error:#}"),
                        "cannot publish this member's key, trying again"
                    );
                    sleep(AGAIN_AFTER).await;
                    continue;
                }
                published = ledger;
            }
            tokio::select! {
                changed = slices.changed() => if changed.is_err() { return },
                _ = requests.changed() => {}
            }
        }
    }

    async fn step(
        &self,
        uplink: &Uplink,
        retired: Option<String>,
        publishes: bool,
    ) -> anyhow::Result<()> {
        if retired == Some(self.credentials.public().to_string()) {
            self.sync(true).await?;
        }
        let (current, ring) = (uplink.key(), self.credentials.ring());
        let successor = ring
            .keys()
            .iter()
            .take_while(|it| it.public() != current.public())
            .last();
        let command = match successor {
            Some(next) => {
                info!(key = next.public().short(), "rotating this member's key");
                let message = rotation_message(&current.public(), &next.public());
                let next = NextKey {
                    key: next.public(),
                    by_old: current.sign(&message),
                    by_new: next.sign(&message),
                    recipient: AgeKey::for_shares(next).recipient(),
                };
                Command::RotateKey { next }
            }
            None if publishes => Command::PublishRecipient {
                recipient: AgeKey::for_shares(&current).recipient(),
            },
            None => return Ok(()),
        };
        if let Outcome::Rejected { rejection } = uplink.propose(command).await? {
            if retired == Some(current.public().to_string()) {
                self.report_rejection(&rejection.to_string()).await?;
            }
            bail!(rejection);
        }
        Ok(())
    }

    /// Replaces the request by the reason for its rejection. The new key is stored already, so it
    /// is still proposed again.
    async fn report_rejection(&self, why: &str) -> anyhow::Result<()> {
        if let Some(api) = &self.federations {
            let value = format!("{}{}", names::VOTE_REJECTED, health::bounded(why));
            let patch = json!({"metadata": {"annotations": {names::ROTATE_KEY_ANNOTATION: value}}});
            bounded(api.patch(names::FEDERATION_NAME, &merging(), &Patch::Merge(patch))).await?;
        }
        Ok(())
    }
}
