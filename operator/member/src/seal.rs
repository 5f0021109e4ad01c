//! Encrypts the Secret values of a workload before they leave their cluster, and decrypts them in
//! its hosts, in memory only.
//!
//! The values are encrypted to the key of a circle ([`CircleRef`]), and that key to each member
//! that may read them. Most voters certify the list of these members, so a leader cannot add
//! itself.

use std::{collections::BTreeMap, sync::Arc};

use hanse_core::{
    command::Command,
    id::{Digest, Namespace, OwnerName, WorkloadKey},
    inquiry::{Found, Lookup},
    state::{CircleRef, KeyShare, Outcome, Readers},
    statement::Statement,
    workload::{Audience, Sealed, Values},
};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use self::cipher::MAX_PLAIN_BYTES;
#[doc(hidden)]
pub use self::cipher::{AgeKey, seal_to};
use crate::{environment::Entropy, identity::OwnMember as _, uplink::Uplink};

mod cipher;

/// The most keys in memory. A dropped key is fetched again.
const MAX_KEYS: usize = 4_096;

/// Why values cannot be sealed or opened. No message has a value in it.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[doc(hidden)]
pub enum SealError {
    #[error("no leader with a quorum answers")]
    Unanswered,
    #[error(
        "this member has no key for its Secrets yet: a cluster of its owner must be up to share it"
    )]
    NoKey,
    #[error(
        "its sealed Secrets are damaged, or were sealed for another owner or namespace: apply it again with the values"
    )]
    Foreign,
    #[error("{0}")]
    Refused(String),
}

/// The plaintext. It names its tenant, so that no other tenant can have a host open it.
#[derive(Serialize, Deserialize)]
struct Envelope {
    owner: OwnerName,
    namespace: Namespace,
    values: Values,
}

/// Encrypts `values` of `workload` to a circle.
#[doc(hidden)]
pub fn seal(key: &AgeKey, workload: &WorkloadKey, values: Values) -> Result<Sealed, SealError> {
    let envelope = Envelope {
        owner: workload.owner.clone(),
        namespace: workload.namespace.clone(),
        values,
    };
    let plain = serde_json::to_vec(&envelope)
        .ok()
        .filter(|it| it.len() <= MAX_PLAIN_BYTES);
    let ciphertext = plain.and_then(|it| seal_to(&key.recipient(), &it));
    let too_large = || {
        SealError::Refused(format!(
            "its Secrets must have at most {MAX_PLAIN_BYTES} bytes: split the workload"
        ))
    };
    Ok(Sealed {
        circle: key.id(),
        ciphertext: ciphertext.ok_or_else(too_large)?,
    })
}

fn open(key: &AgeKey, workload: &WorkloadKey, sealed: &Sealed) -> Result<Values, SealError> {
    let envelope = key
        .open(&sealed.ciphertext)
        .and_then(|plain| serde_json::from_slice::<Envelope>(&plain).ok());
    envelope
        .filter(|it| it.owner == workload.owner && it.namespace == workload.namespace)
        .map(|it| it.values)
        .ok_or(SealError::Foreign)
}

/// The keys of the circles that this member is in. Clones share them.
#[derive(Clone)]
#[doc(hidden)]
pub struct Circles {
    uplink: Uplink,
    keys: Arc<Mutex<BTreeMap<Digest, AgeKey>>>,
    /// The circle with which this process last sealed for each audience.
    last_used: Arc<tokio::sync::Mutex<BTreeMap<Audience, Digest>>>,
}

impl Circles {
    pub fn new(uplink: Uplink) -> Self {
        Self {
            uplink,
            keys: Arc::default(),
            last_used: Arc::default(),
        }
    }

    /// The values in `sealed`.
    pub async fn open(&self, workload: &WorkloadKey, sealed: &Sealed) -> Result<Values, SealError> {
        open(&self.key(sealed.circle).await?, workload, sealed)
    }

    /// The key of a circle. Its id is its hash, so the leader cannot hand out another key.
    pub async fn key(&self, id: Digest) -> Result<AgeKey, SealError> {
        if let Some(key) = self.keys.lock().get(&id) {
            return Ok(key.clone());
        }
        let Found::KeyShare(share) = self
            .uplink
            .look_up(Lookup::KeyShare(id))
            .await
            .ok_or(SealError::Unanswered)?
        else {
            return Err(SealError::NoKey);
        };
        let seed = self.uplink.ring().keys().iter().find_map(|own| {
            AgeKey::for_shares(own)
                .open(&share.ciphertext)?
                .try_into()
                .ok()
        });
        let key = seed
            .map(AgeKey)
            .filter(|it| it.id() == id)
            .ok_or(SealError::NoKey)?;
        let mut keys = self.keys.lock();
        if keys.len() >= MAX_KEYS {
            keys.pop_first();
        }
        keys.insert(id, key.clone());
        Ok(key)
    }

    /// The readers of a circle, as most voters certify them.
    pub async fn readers(&self, circle: &CircleRef) -> Result<Readers, SealError> {
        let Some(Found::Readers(readers)) =
            self.uplink.look_up(Lookup::Readers(circle.clone())).await
        else {
            return Err(SealError::Unanswered);
        };
        let statement = Statement::Readers {
            circle: circle.clone().into(),
            digest: readers.digest(),
        };
        self.uplink
            .certify(statement)
            .await
            .map_err(|_| SealError::Unanswered)?;
        Ok(readers)
    }

    /// Gives the key of an existing circle to the members that lack it, if this member has it.
    /// Returns the readers afterwards.
    pub async fn complete(&self, circle: &CircleRef) -> Result<Readers, SealError> {
        let readers = self.readers(circle).await?;
        // Only the ledger's row binds an existing key to its audience.
        if readers.owners.is_empty() || readers.missing.is_empty() {
            return Ok(readers);
        }
        match self.key(circle.id).await {
            Err(SealError::NoKey) => Ok(readers),
            key => self.share(circle, &key?, readers).await,
        }
    }

    /// A key for new values, which exactly the audience has: the key of `stored` or of the last
    /// workload, or else a new key.
    pub async fn key_for(
        &self,
        owner: &OwnerName,
        audience: Audience,
        stored: Option<Digest>,
        entropy: &Entropy,
    ) -> Result<AgeKey, SealError> {
        let circle = |id| CircleRef {
            id,
            owner: owner.clone(),
            audience: audience.clone(),
        };
        let mut last_used = self.last_used.lock().await;
        for id in [stored, last_used.get(&audience).copied()]
            .into_iter()
            .flatten()
        {
            let readers = self.complete(&circle(id)).await?;
            if !readers.owners.is_empty()
                && readers.retired.is_empty()
                && let Ok(key) = self.key(id).await
            {
                return Ok(key);
            }
        }
        let key = AgeKey(entropy.bytes());
        let circle = circle(key.id());
        let readers = self
            .share(&circle, &key, self.readers(&circle).await?)
            .await?;
        if last_used.len() >= MAX_KEYS {
            last_used.pop_first();
        }
        last_used.insert(audience, circle.id);
        // This member's own recipient may still be on its way to the ledger.
        if readers.owners.contains(owner) {
            Ok(key)
        } else {
            Err(SealError::Unanswered)
        }
    }

    async fn share(
        &self,
        circle: &CircleRef,
        key: &AgeKey,
        mut readers: Readers,
    ) -> Result<Readers, SealError> {
        while !readers.missing.is_empty() {
            // A member with an unusable recipient gets an empty share, so that it holds up nobody
            // else.
            let shares = readers.missing.iter().map(|(name, it)| {
                (
                    name.clone(),
                    KeyShare {
                        key: it.key,
                        ciphertext: seal_to(&it.recipient, &key.0).unwrap_or_default(),
                    },
                )
            });
            let command = Command::ShareKey {
                circle: circle.clone(),
                shares: shares.collect(),
            };
            if let Outcome::Rejected { rejection } = self
                .uplink
                .propose(command)
                .await
                .map_err(|_| SealError::Unanswered)?
            {
                return Err(SealError::Refused(rejection.to_string()));
            }
            let after = self.readers(circle).await?;
            if after == readers {
                return Err(SealError::Unanswered);
            }
            readers = after;
        }
        Ok(readers)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_workload_that_a_release_sealed_opens_with_the_key_in_its_data_directory() {
        open_login(
            include_bytes!("../../../e2e/releases/0c3f3fe/data.tar.gz"),
            include_str!("../../../e2e/releases/0c3f3fe/state.json"),
        );
        open_login(
            include_bytes!("../../../e2e/releases/500bd83/data.tar.gz"),
            include_str!("../../../e2e/releases/500bd83/state.json"),
        );
        open_login(
            include_bytes!("../../../e2e/releases/3a0b1f30/data.tar.gz"),
            include_str!("../../../e2e/releases/3a0b1f30/state.json"),
        );
    }

    fn open_login(archive: &[u8], state: &str) {
        let directory = tempfile::tempdir().unwrap();
        let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(archive));
        archive.unpack(directory.path()).unwrap();
        let own = crate::identity::open_key(directory.path(), || [0; 32]).unwrap();
        let state: hanse_core::state::State = serde_json::from_str(state).unwrap();
        let login: WorkloadKey = "amber/shop/login".parse().unwrap();
        let sealed = state
            .workloads
            .get(&login)
            .unwrap()
            .spec
            .sealed
            .clone()
            .unwrap();

        let share = state.key_share(&sealed.circle, &"riga".parse().unwrap());
        let seed = AgeKey::for_shares(&own).open(&share.unwrap().ciphertext);
        let key = AgeKey(seed.unwrap().try_into().unwrap());
        let values = open(&key, &login, &sealed).unwrap();
        assert_eq!(
            serde_json::json!(values),
            serde_json::json!({"Secret/login/data/password": "bWFya2VkLXZhbHVl"})
        );
    }

    #[test]
    fn values_open_only_with_their_key_and_for_their_tenant() {
        let (key, web) = (AgeKey([1; 32]), "acme/shop/web".parse().unwrap());
        let values = Values([("Secret/login/data/a".to_owned(), "hunter2".into())].into());
        let sealed = seal(&key, &web, values.clone()).unwrap();

        assert_eq!(open(&key, &web, &sealed), Ok(values));
        assert_eq!(
            open(&AgeKey([2; 32]), &web, &sealed),
            Err(SealError::Foreign)
        );
        for thief in ["beta/shop/web", "acme/blog/web"] {
            assert_eq!(
                open(&key, &thief.parse().unwrap(), &sealed),
                Err(SealError::Foreign)
            );
        }
    }
}
