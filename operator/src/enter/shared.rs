//! The identity that the operators of one member share, in a Secret of their own cluster.
//!
//! The operator that enters a federation writes the Secret; the other operators wait for it. An
//! operator whose volume is new finds its member here, and does not found or join a second time.

use std::{collections::BTreeMap, path::Path, time::Duration};

use anyhow::Context;
use k8s_openapi::{ByteString, api::core::v1::Secret};
use kube::{
    Api, Client,
    api::{ObjectMeta, Patch},
};
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tracing::warn;

use crate::{
    cluster::{CallError, bounded, creating, merging, optional},
    identity::{IdentityCopy, Membership},
    ops::readiness::Readiness,
};

/// The keys in the Secret.
const KEY: &str = "member.key";
const MEMBERSHIP: &str = "membership.json";

/// The pause before the Secret is read again.
const LOOK_AGAIN_AFTER: Duration = Duration::from_secs(1);

/// After so long without an answer a member goes on with what its volume has: others count on its
/// vote, and an API server can be down for long.
const GO_ON_AFTER: Duration = Duration::from_secs(5);

/// How long the Secret is trusted to be there, if there is nothing new to write.
pub(super) const WRITES_EVERY: Duration = Duration::from_mins(1);

/// The Secret, and what this operator last read of it or wrote to it.
pub struct SharedIdentity {
    secrets: Api<Secret>,
    name: String,
    known: Mutex<Option<IdentityCopy>>,
    /// When it was last written.
    written: Mutex<Instant>,
}

impl SharedIdentity {
    /// The identity in the Secret `name` of `namespace`.
    #[must_use]
    pub fn new(client: Client, namespace: &str, name: String) -> Self {
        Self {
            secrets: Api::namespaced(client, namespace),
            name,
            known: Mutex::default(),
            written: Mutex::new(Instant::now()),
        }
    }

    /// Takes the identity over into `directory`. An operator that `may_enter` a federation does not
    /// wait for one: it makes the identity if there is none. Publishes in `readiness` what it waits
    /// for.
    pub async fn take(
        &self,
        directory: &Path,
        may_enter: bool,
        readiness: &watch::Sender<Readiness>,
    ) -> anyhow::Result<()> {
        let began = Instant::now();
        loop {
            let waits_for = match optional(self.secrets.get(&self.name)).await {
                Ok(secret) => {
                    let copy = secret.as_ref().and_then(copy_of);
                    if let Some(copy) = &copy {
                        copy.write(directory)?;
                    }
                    *self.known.lock() = copy;
                    let own = Membership::read(directory)?;
                    // An operator without a ledger of its own has to know somebody to ask.
                    let knows = |own: &Membership| {
                        !own.voters.is_empty() || directory.join("ledger").is_dir()
                    };
                    if may_enter || own.as_ref().is_some_and(knows) {
                        return Ok(());
                    }
                    if own.is_some() {
                        "the federation to have a voter with an address: see `peer.address`"
                            .to_owned()
                    } else {
                        "another operator of this member to enter a federation".to_owned()
                    }
                }
                Err(error) => {
                    let why = format!("the Secret {} of this member: {error}", self.name);
                    let own = Membership::read(directory)?.zip(IdentityCopy::of_key(directory)?);
                    if let Some((membership, key)) = own.filter(|_| began.elapsed() >= GO_ON_AFTER)
                    {
                        warn!(waits_for = why, "using the data on this member's volume");
                        *self.known.lock() = Some(key.with(&membership)?);
                        return Ok(());
                    }
                    why
                }
            };
            readiness.send_replace(Readiness::waiting_for(waits_for));
            sleep(LOOK_AGAIN_AFTER).await;
        }
    }

    /// Writes the key in `directory` into the Secret, if it has none. To be called before the
    /// member enters a federation: then two operators that start at once cannot become two members.
    pub async fn give_key(&self, directory: &Path) -> anyhow::Result<()> {
        if self.known.lock().is_some() {
            return Ok(());
        }
        match IdentityCopy::of_key(directory)? {
            Some(copy) => self.write(copy, true).await,
            None => Ok(()),
        }
    }

    /// Writes `membership` into the Secret, if that has another one, and else from time to time:
    /// somebody may have deleted it.
    pub async fn give(&self, membership: &Membership) -> anyhow::Result<()> {
        let Some(known) = self.known.lock().clone() else {
            return Ok(());
        };
        let copy = known.clone().with(membership)?;
        if copy == known && self.written.lock().elapsed() < WRITES_EVERY {
            return Ok(());
        }
        self.write(copy, false).await
    }

    async fn write(&self, copy: IdentityCopy, is_new: bool) -> anyhow::Result<()> {
        let IdentityCopy { key, membership } = copy.clone();
        let membership = membership.map(|text| (MEMBERSHIP.to_owned(), text));
        let texts = [(KEY.to_owned(), key)].into_iter().chain(membership);
        let secret = Secret {
            metadata: ObjectMeta {
                name: Some(self.name.clone()),
                ..ObjectMeta::default()
            },
            data: Some(bytes(texts)),
            ..Secret::default()
        };
        let written = if is_new {
            bounded(self.secrets.create(&creating(), &secret)).await
        } else {
            let patch = Patch::Merge(&secret);
            match bounded(self.secrets.patch(&self.name, &merging(), &patch)).await {
                // Somebody has deleted it.
                Err(CallError::NotFound { .. }) => {
                    bounded(self.secrets.create(&creating(), &secret)).await
                }
                patched => patched,
            }
        };
        written.with_context(|| format!("failed to write the Secret {}", self.name))?;
        *self.known.lock() = Some(copy);
        *self.written.lock() = Instant::now();
        Ok(())
    }
}

fn bytes(texts: impl Iterator<Item = (String, String)>) -> BTreeMap<String, ByteString> {
    let bytes = texts.map(|(name, text)| (name, ByteString(text.into_bytes())));
    bytes.collect()
}

/// The identity in the Secret; `None` if the Secret has no key.
fn copy_of(secret: &Secret) -> Option<IdentityCopy> {
    let text = |key| {
        let bytes = secret.data.as_ref()?.get(key)?;
        String::from_utf8(bytes.0.clone()).ok()
    };
    Some(IdentityCopy {
        key: text(KEY)?,
        membership: text(MEMBERSHIP),
    })
}

#[cfg(test)]
mod tests {
    use std::io;

    use http::{Request, Response};
    use kube::client::Body;
    use tokio::time::timeout;

    use super::*;
    use crate::identity::open_key;

    #[tokio::test(start_paused = true)]
    async fn a_member_starts_without_its_api_server_if_its_volume_says_who_it_is() {
        let down = |_: Request<Body>| async { Err::<Response<Body>, _>(io::Error::other("down")) };
        let client = Client::new(tower::service_fn(down), "default");
        let shared = SharedIdentity::new(client, "hanse-system", "hanse-member".to_owned());
        let directory = tempfile::tempdir().unwrap();
        let (readiness, _) = watch::channel(Readiness::default());
        let take = || {
            timeout(
                2 * GO_ON_AFTER,
                shared.take(directory.path(), true, &readiness),
            )
        };
        assert!(take().await.is_err(), "it may be a member already");

        open_key(directory.path(), || [1; 32]).unwrap();
        let identity = IdentityCopy::of_key(directory.path()).unwrap().unwrap();
        let identity = identity.with(&Membership::example()).unwrap();
        identity.write(directory.path()).unwrap();
        take().await.unwrap().unwrap();
        assert!(*shared.known.lock() == Some(identity));
    }
}
