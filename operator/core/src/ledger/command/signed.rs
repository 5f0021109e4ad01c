//! The signed envelope in which a command travels.
//!
//! A command is bound to one federation, one issuer, one lane and one number in that lane, and its
//! signature covers all of these fields: a leader can delay or drop it, but not forge it, change
//! it, replay it or use it in another federation. A decision of a leader is bound to its term as
//! well.

use serde::{Deserialize, Serialize};

use super::{Command, Lane, MAX_COMMAND_BYTES};
use crate::{
    id::{FederationId, PrivateKey, PublicKey, Signature},
    json::Json,
    strict,
    workload::is_default,
};

/// A command as it travels and as the log keeps it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SignedCommand {
    /// The key of the member that issues it.
    pub issuer: PublicKey,
    /// Which of the issuer's numberings `sequence` is of.
    pub lane: Lane,
    /// In the leader's lane, the term that it was decided in, from
    /// [`Level::DECISIONS_OF_THE_LEADER`] on. Otherwise 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub term: u64,
    /// One more than the issuer's last command in this lane; starts at 1.
    pub sequence: u64,
    /// The [`Command`] as JSON, exactly the bytes that were signed.
    pub body: String,
    /// Over everything above and the federation.
    pub signature: Signature,
}

/// Why the bytes of a command are not acceptable.
#[allow(
    missing_docs,
    reason = "the message of each variant is its documentation"
)]
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum VerifyError {
    #[error("the signature does not hold for issuer {0} in this federation")]
    BadSignature(String),
    #[error("the command is not one this version knows: {0}")]
    Unreadable(String),
    #[error("the command is issued in the wrong lane")]
    WrongLane,
    #[error("the command is larger than {MAX_COMMAND_BYTES} bytes")]
    TooLarge,
}

impl SignedCommand {
    /// An empty command that no key has signed.
    pub(crate) fn unsigned() -> Self {
        Self {
            issuer: PublicKey([0; 32]),
            lane: Lane::Member,
            term: 0,
            sequence: 0,
            body: String::new(),
            signature: Signature([0; 64]),
        }
    }

    /// Signs `command` as number `sequence` of the key's holder. It names no term: only decisions
    /// do, from [`Level::DECISIONS_OF_THE_LEADER`] on.
    #[must_use]
    pub fn sign(
        federation: &FederationId,
        key: &PrivateKey,
        sequence: u64,
        command: &Command,
    ) -> Self {
        Self::sign_in(0, federation, key, sequence, command)
    }

    /// Signs `command` as a decision of the leader of `term`.
    #[must_use]
    pub fn sign_in(
        term: u64,
        federation: &FederationId,
        key: &PrivateKey,
        sequence: u64,
        command: &Command,
    ) -> Self {
        let mut signed = Self {
            issuer: key.public(),
            lane: command.lane(),
            term,
            sequence,
            body: serde_json::to_string(command).unwrap_or_default(),
            signature: Signature([0; 64]),
        };
        signed.signature = key.sign(&signed.message(federation));
        signed
    }

    /// The signed bytes.
    fn message(&self, federation: &FederationId) -> Vec<u8> {
        let mut message = b"hanse/command/v1\0".to_vec();
        message.extend_from_slice(&federation.0);
        message.extend_from_slice(&self.issuer.0);
        message.extend_from_slice(&self.position());
        message.extend_from_slice(self.body.as_bytes());
        message
    }

    /// Lane, term and number, so that no two have the same bytes.
    pub(crate) fn position(&self) -> Vec<u8> {
        let mut position = match (self.lane, self.term) {
            (Lane::Member, _) => vec![0],
            (Lane::Leader, 0) => vec![1],
            (Lane::Leader, term) => [&[2], &term.to_be_bytes()[..]].concat(),
        };
        position.extend_from_slice(&self.sequence.to_be_bytes());
        position
    }

    /// Signs a given body.
    #[cfg(test)]
    pub(crate) fn sign_body(federation: &FederationId, key: &PrivateKey, other: &Self) -> Self {
        Self {
            signature: key.sign(&other.message(federation)),
            ..other.clone()
        }
    }

    /// The command, if the issuer really signed it for this federation.
    pub fn verify(&self, federation: &FederationId) -> Result<Command, VerifyError> {
        if self.body.len() > MAX_COMMAND_BYTES {
            return Err(VerifyError::TooLarge);
        }
        if !self
            .issuer
            .verifies(&self.message(federation), &self.signature)
        {
            return Err(VerifyError::BadSignature(self.issuer.short()));
        }
        let command = self.read()?;
        let has_no_term = self.lane == Lane::Leader || self.term == 0;
        if command.lane() == self.lane && has_no_term {
            Ok(command)
        } else {
            Err(VerifyError::WrongLane)
        }
    }

    /// Parses a command whose signature is verified already. A command with any unknown part is an
    /// error.
    pub fn read(&self) -> Result<Command, VerifyError> {
        let command = Command::parse_strictly(&self.body)
            .map_err(|error| VerifyError::Unreadable(error.to_string()))?;
        if self.says_only(&command) {
            Ok(command)
        } else {
            let surplus = "it says something that is left out where it is the default";
            Err(VerifyError::Unreadable(surplus.into()))
        }
    }

    /// Whether the body has no part that goes without saying. A newer build would read a new field
    /// with its default value, and an older one refuse it: they would no longer have the same
    /// state.
    fn says_only(&self, command: &Command) -> bool {
        let written = serde_json::to_string(command).unwrap_or_default();
        if written == self.body {
            return true;
        }
        // Another build may write numbers and the order of fields in another way.
        let sorted = |text: &str| serde_json::from_str::<Json>(text).ok();
        sorted(&self.body) == sorted(&written)
    }
}

impl Command {
    /// Parses the JSON of a command, and refuses unknown fields. Each further kind of deserializer
    /// would make the compiler generate the parsers of all commands again.
    pub(crate) fn parse_strictly(text: &str) -> serde_json::Result<Self> {
        let mut json = serde_json::Deserializer::from_slice(text.as_bytes());
        let command = strict::read(&mut json)?;
        json.end()?;
        Ok(command)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::level::Level;

    const FEDERATION: FederationId = FederationId([1; 16]);

    fn signed() -> SignedCommand {
        let command = Command::Volunteer {
            address: "eu-1.example:7443".into(),
            level: Level::FIRST,
        };
        SignedCommand::sign(&FEDERATION, &PrivateKey::from_seed(&[2; 32]), 7, &command)
    }

    #[test]
    fn a_signed_command_reads_back() {
        let expected = Command::Volunteer {
            address: "eu-1.example:7443".into(),
            level: Level::FIRST,
        };
        assert_eq!(signed().verify(&FEDERATION), Ok(expected));
    }

    #[test]
    fn whatever_is_changed_the_signature_no_longer_holds() {
        let refused = Err(VerifyError::BadSignature(signed().issuer.short()));
        let changed: [fn(&mut SignedCommand); 3] = [
            |c| c.sequence += 1,
            |c| c.lane = Lane::Leader,
            |c| c.body = c.body.replace("eu", "us"),
        ];
        for change in changed {
            let mut command = signed();
            change(&mut command);
            assert_eq!(command.verify(&FEDERATION), refused);
        }
        assert_eq!(signed().verify(&FederationId([9; 16])), refused);
    }

    #[test]
    fn a_command_with_a_default_that_older_builds_do_not_know_is_not_read() {
        let read = |body: &str| {
            let body = body.into();
            SignedCommand { body, ..signed() }.read()
        };
        let said = |body: &str| read(body).is_ok();
        assert!(said(r#"{"publishKinds":{"kinds":[]}}"#));
        assert!(!said(r#"{"publishKinds":{"kinds":[],"versions":{}}}"#));
        assert!(!said(r#"{"volunteer":{"address":"a:1","level":1}}"#));
        // Order and white space say nothing.
        assert!(said(r#"{"volunteer": {"level":2, "address":"a:1"}}"#));
    }

    #[test]
    fn the_encoding_of_a_command_does_not_change() {
        insta::assert_json_snapshot!(signed());
    }
}
