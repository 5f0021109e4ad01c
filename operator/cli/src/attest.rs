//! `kubectl hanse attest`: an issuer signs claims about a member, and any member hands them in.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use clap::{Args, Subcommand};
use hanse_core::{
    attestation::{Attested, MAX_ENVELOPE_BYTES, private_key_of},
    id::{Digest, FederationId, MemberName},
    inquiry::Answer,
};
use hanse_crds::Question;
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use sha2::{Digest as _, Sha256};

use crate::{
    failure::Failure,
    file,
    output::Streams,
    parsers::duration,
    question::{self, Asking},
};

/// Sign or submit a third party's claims about a member.
#[derive(Debug, Args)]
pub(crate) struct Attest {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    Sign(Sign),
    Submit(Submit),
}

/// Print a signed attestation. This needs no cluster.
///
/// The attestation replaces the issuer's earlier attestation of the member, so an attestation
/// without a claim revokes that claim.
#[derive(Debug, Args)]
struct Sign {
    /// File with the issuer's Ed25519 private key in PEM.
    #[arg(long, value_name = "FILE")]
    key: PathBuf,
    /// The federation's id, as in `status.id` of the Federation.
    #[arg(long, value_name = "ID")]
    federation: FederationId,
    /// The member that the claims are about.
    #[arg(long, value_name = "NAME")]
    member: MemberName,
    /// A claim; repeat the flag for more claims.
    #[arg(long, value_name = "CLAIM=VALUE", value_parser = claim)]
    claim: Vec<(String, String)>,
    /// The time until it expires, at most 400 days.
    #[arg(long, value_name = "DURATION", default_value = "365d", value_parser = duration)]
    valid_for: Duration,
    /// The document on which the claims rest. The attestation gets its SHA-256.
    #[arg(long, value_name = "FILE")]
    document: Option<PathBuf>,
}

/// Hand a signed attestation to the ledger.
#[derive(Debug, Args)]
struct Submit {
    /// The attestation; `-` for standard input.
    file: PathBuf,
    #[command(flatten)]
    asking: Asking,
}

fn claim(text: &str) -> Result<(String, String), &'static str> {
    let (claim, value) = text
        .split_once('=')
        .ok_or("must be CLAIM=VALUE, such as iso27001=true")?;
    Ok((claim.to_owned(), value.to_owned()))
}

/// `connect` is called only to submit.
pub(crate) async fn run(
    connect: impl AsyncFnOnce() -> Result<Client, Failure>,
    attest: &Attest,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let Submit { file, asking } = match &attest.action {
        Action::Sign(sign) => return streams.answer_line(&envelope(sign, Timestamp::now())?),
        Action::Submit(submit) => submit,
    };
    let bytes = file::first_bytes(file, MAX_ENVELOPE_BYTES as u64 + 1)?;
    let text = String::from_utf8_lossy(&bytes);
    let envelope = text.trim_start_matches('\u{feff}').to_owned();
    match question::ask(connect().await?, asking, &Question::Submit { envelope }).await? {
        Answer::Submitted => streams.answer_line("the ledger has the attestation"),
        _ => Err(question::other_answer()),
    }
}

fn envelope(sign: &Sign, now: Timestamp) -> Result<String, Failure> {
    let pem = file::first_bytes(&sign.key, 16 * 1024)?;
    let key = private_key_of(&String::from_utf8_lossy(&pem));
    let key = key.map_err(|why| file::unreadable(&sign.key, &why))?;
    let document = sign.document.as_deref().map(file::bytes).transpose()?;
    let document = document.map(|bytes| Digest(Sha256::digest(bytes).into()));
    let refusal = |reason: String| Failure::Rejected {
        reason,
        hint: "Nothing was signed.".to_owned(),
    };
    let claims: BTreeMap<_, _> = sign.claim.iter().cloned().collect();
    if claims.len() < sign.claim.len() {
        return Err(refusal("a claim must have one value".to_owned()));
    }
    let issued_ms = u64::try_from(now.as_millisecond()).unwrap_or(0);
    let valid_ms = u64::try_from(sign.valid_for.as_millis()).unwrap_or(u64::MAX);
    let attested = Attested::new(
        claims,
        issued_ms,
        issued_ms.saturating_add(valid_ms),
        document,
    );
    Ok(attested
        .map_err(refusal)?
        .sign(&sign.federation, &sign.member, &key))
}
