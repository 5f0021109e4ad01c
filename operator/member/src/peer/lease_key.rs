//! The MAC by which a member knows that its leader extended its lease, and not the voter that
//! relays its stream.

use hanse_core::id::{PrivateKey, PublicKey};
use ring::{hkdf, hmac};

use super::proto::federation::Acknowledgement;

/// The key that one member and one leader share in one term.
#[derive(Debug, Clone)]
pub struct LeaseKey(hmac::Key);

impl LeaseKey {
    /// `None` if `peer` is no usable key.
    pub fn between(own: &PrivateKey, peer: &PublicKey, term: u64) -> Option<Self> {
        let secret =
            hkdf::Salt::new(hkdf::HKDF_SHA256, b"hanse/lease/v1").extract(&own.agree(peer)?);
        Some(Self(
            secret
                .expand(&[&term.to_be_bytes()], hmac::HMAC_SHA256)
                .ok()?
                .into(),
        ))
    }

    /// The tag of `answer` to a heartbeat with `challenge`. 64 bits suffice: a wrong guess ends the
    /// stream.
    pub fn tag(&self, challenge: u64, answer: &Acknowledgement) -> u64 {
        self.mac(&[
            challenge,
            answer.number,
            answer.lease_ms,
            answer.heartbeat_ms,
            answer.alone.into(),
        ])
    }

    /// The challenge of heartbeat `number` on a stream with this random `salt`.
    pub(crate) fn challenge(&self, salt: u64, number: u64) -> u64 {
        self.mac(&[salt, number])
    }

    fn mac(&self, numbers: &[u64]) -> u64 {
        let mut context = hmac::Context::with_key(&self.0);
        for number in numbers {
            context.update(&number.to_be_bytes());
        }
        context
            .sign()
            .as_ref()
            .first_chunk()
            .map_or(0, |it| u64::from_be_bytes(*it))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relay_can_neither_make_nor_change_nor_reuse_an_acknowledgement() {
        let [member, leader, relay] = [1, 2, 3].map(|seed| PrivateKey::from_seed(&[seed; 32]));
        let key = |own: &PrivateKey, peer: &PrivateKey| {
            LeaseKey::between(own, &peer.public(), 4).unwrap()
        };
        let answer = Acknowledgement {
            number: 1,
            lease_ms: 3_000,
            ..Acknowledgement::default()
        };
        let expected = key(&member, &leader).tag(7, &answer);

        assert_eq!(key(&leader, &member).tag(7, &answer), expected);
        assert_ne!(key(&relay, &member).tag(7, &answer), expected);
        assert_ne!(key(&leader, &member).tag(8, &answer), expected);
        assert_ne!(
            key(&leader, &member).tag(
                7,
                &Acknowledgement {
                    lease_ms: 9_000,
                    ..answer
                }
            ),
            expected
        );
    }
}
