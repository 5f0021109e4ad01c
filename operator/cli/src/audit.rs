//! `kubectl hanse audit verify`: checks by their signatures that most voters have signed the
//! ledger.

mod report;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use clap::{Args, Subcommand};
use hanse_core::{
    audit_report::AuditReport,
    backup::{Backup, BackupError},
    checkpoint::SignedCheckpoint,
    id::PublicKey,
    level::Level,
};
use hanse_crds::{Condition, ConditionStatus, Federation, Member, condition::VERIFIED};
use k8s_openapi::jiff::Timestamp;
use kube::{Client, ResourceExt as _};

use crate::{encryption, failure::Failure, federation, file, output::Streams, prose};

/// Get and verify signed reports and checkpoints of the ledger.
#[derive(Debug, Args)]
pub(crate) struct Audit {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, Subcommand)]
enum Action {
    Report(report::Report),
    Verify(Verify),
}

/// Verify the voters' signatures, and that the ledger does not contradict them.
///
/// Without a file it checks the newest checkpoint that this cluster has. With a backup of the ledger it checks that file offline.
/// With a report and --checkpoint it checks the report offline, and prints it.
/// With a saved checkpoint it checks that this cluster's ledger does not contradict it. To save a checkpoint:
///
///     kubectl get federation hanse -o jsonpath='{.status.checkpoint.evidence}' > kept.json
#[derive(Debug, Args)]
#[command(verbatim_doc_comment)]
struct Verify {
    /// A backup, a report or a saved checkpoint; `-` for standard input.
    file: Option<PathBuf>,
    /// File with the private key, if the backup is encrypted.
    #[arg(short, long, value_name = "FILE", requires = "file")]
    identity: Option<PathBuf>,
    /// A saved checkpoint that you trust. Its voters, or their successors, must have signed the report.
    #[arg(long, value_name = "FILE", requires = "file")]
    checkpoint: Option<PathBuf>,
    /// Fail if the report has a finding.
    #[arg(long, requires = "checkpoint")]
    strict: bool,
}

/// Checks and writes who signed. `connect` is called only if a cluster is asked.
pub(crate) async fn run(
    connect: impl AsyncFnOnce() -> Result<Client, Failure>,
    namespace: Option<&str>,
    audit: &Audit,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let Verify {
        file,
        identity,
        checkpoint,
        strict,
    } = match &audit.action {
        Action::Report(asked) => {
            return report::run(connect().await?, namespace, asked, streams).await;
        }
        Action::Verify(verify) => verify,
    };
    let kept = match file {
        None => None,
        Some(path) => match read(path, identity.as_deref())? {
            Kept::Report(found) => {
                return report::verify(&found, checkpoint.as_deref(), *strict, streams);
            }
            _ if checkpoint.is_some() => {
                return Err(file::unreadable(
                    path,
                    &"it is no report, and --checkpoint is for reports",
                ));
            }
            Kept::Backup(backup) => return streams.answer_line(&of_backup(&backup)?),
            Kept::Checkpoint(kept) => Some(kept),
        },
    };
    let client = connect().await?;
    let federation = federation::federation(&client).await?;
    let names = names(&federation::members(&client).await?);
    let answer = of_cluster(&federation, &names, kept.as_deref())?;
    streams.answer_line(&answer)
}

/// The kinds of file that can be verified.
enum Kept {
    Backup(Box<Backup>),
    Checkpoint(Box<SignedCheckpoint>),
    Report(Box<AuditReport>),
}

fn read(path: &Path, identity: Option<&Path>) -> Result<Kept, Failure> {
    let bytes = encryption::open(path, identity)?;
    let unreadable = |why: &dyn ToString| file::unreadable(path, why);
    match Backup::read(&bytes, Level::NEWEST) {
        Ok(backup) => Ok(Kept::Backup(Box::new(backup))),
        Err(BackupError::NotABackup) => serde_json::from_slice(&bytes)
            .map(Kept::Checkpoint)
            .or_else(|_| report::parse(&bytes).map(Kept::Report))
            .map_err(|_| unreadable(&"it is neither a backup, a report nor a checkpoint")),
        Err(error) => Err(unreadable(&error)),
    }
}

fn unverified(why: &impl ToString) -> Failure {
    Failure::Unverified {
        why: why.to_string(),
    }
}

fn of_backup(backup: &Backup) -> Result<String, Failure> {
    let signers = backup.signers().map_err(|why| unverified(&why))?;
    let signers = signers.iter().map(ToString::to_string).collect();
    let signed = backup.head.signed.as_ref().map(|it| &it.checkpoint);
    let voters = signed.map_or(0, |it| it.voters.len());
    Ok(format!(
        "the ledger of federation {} in the backup {}",
        backup.head.federation,
        signed_by(backup.head.entry, backup.state.time_ms, &signers, voters)
    ))
}

/// The checkpoint that this cluster's operator shows, if its signatures are valid and it does not contradict `kept`.
fn of_cluster(
    federation: &Federation,
    names: &BTreeMap<PublicKey, String>,
    kept: Option<&SignedCheckpoint>,
) -> Result<String, Failure> {
    let status = federation.status.as_ref();
    let checkpoint = status.and_then(|it| it.checkpoint.as_ref());
    let checkpoint = checkpoint.ok_or_else(|| {
        unverified(
            &"most voters have not signed the ledger yet; they do within a minute after a decision",
        )
    })?;
    let signed: SignedCheckpoint = serde_json::from_str(&checkpoint.evidence).map_err(|_| {
        unverified(&"the operator shows a checkpoint that this version cannot read")
    })?;
    signed.check(kept).map_err(|why| unverified(&why))?;
    let conditions = status.into_iter().flat_map(|it| &it.conditions);
    let mut denied =
        conditions.filter(|it| it.type_ == VERIFIED && it.status == ConditionStatus::False);
    if let Some(Condition { message, .. }) = denied.next() {
        return Err(unverified(message));
    }
    let name = |key: PublicKey| {
        let name = names.get(&key).cloned();
        name.unwrap_or_else(|| format!("unknown key {}", key.short()))
    };
    let now = &signed.checkpoint;
    let signers = signed.signers().into_iter().map(name).collect();
    let mut answer = format!(
        "the ledger of this cluster {}",
        signed_by(now.index, now.time_ms, &signers, now.voters.len())
    );
    if let Some(kept) = kept {
        answer += &since(&signed, kept)?;
    }
    Ok(answer)
}

/// How the newest checkpoint follows the one that was kept.
fn since(signed: &SignedCheckpoint, kept: &SignedCheckpoint) -> Result<String, Failure> {
    kept.check(None).map_err(|why| unverified(&why))?;
    let (now, then) = (&signed.checkpoint, &kept.checkpoint);
    if now.federation != then.federation {
        return Err(unverified(&format!(
            "the checkpoint that was kept is of federation {}, and this is {}",
            then.federation, now.federation
        )));
    }
    if now.place() < then.place() {
        return Err(unverified(&format!(
            "this cluster's ledger is at entry {}, before entry {} that most voters had signed",
            now.index, then.index
        )));
    }
    let entry = then.index;
    if now.since != then.since {
        return Err(unverified(&format!(
            "the ledger went on without a majority of its voters at entry {}: decisions up to entry {entry}, which you kept, may be missing",
            now.since
        )));
    }
    Ok(if signed.follows(kept) {
        format!("\nmost of the voters at entry {entry}, which you kept, signed it too")
    } else {
        format!(
            "\nmost of the voters at entry {entry}, which you kept, no longer vote: continuity from that entry is not proven"
        )
    })
}

/// The names of the members by their keys.
fn names(members: &[Member]) -> BTreeMap<PublicKey, String> {
    let members = members.iter();
    let named = members.filter_map(|member| {
        let key = member.status.as_ref()?.key.as_ref()?;
        Some((key.parse().ok()?, member.name_any()))
    });
    named.collect()
}

fn signed_by(entry: u64, time_ms: u64, signers: &BTreeSet<String>, voters: usize) -> String {
    let seconds = i64::try_from(time_ms / 1_000).unwrap_or(i64::MAX);
    let time = Timestamp::from_second(seconds).map_or_else(|_| "-".to_owned(), |it| it.to_string());
    let signers: Vec<_> = signers.iter().map(|it| prose::clean(it)).collect();
    format!(
        "is signed up to entry {entry} of {time} by {} of {voters} voters: {}",
        signers.len(),
        signers.join(", ")
    )
}

#[cfg(test)]
mod tests {
    use hanse_core::{
        checkpoint::Checkpoint,
        id::{Digest, FederationId, PrivateKey},
    };
    use hanse_crds::Quorum;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;
    use crate::testing;

    fn key(number: u8) -> PrivateKey {
        PrivateKey::from_seed(&[number; 32])
    }

    /// A checkpoint that `signers`, of three voters, have signed.
    fn signed(index: u64, head: u8, signers: &[u8]) -> SignedCheckpoint {
        let checkpoint = Checkpoint {
            federation: FederationId([7; 16]),
            since: 0,
            index,
            time_ms: 1_797_606_602_345,
            head: Digest([head; 32]),
            voters: [1, 2, 3].map(|it| key(it).public()).into(),
            members: Digest([0; 32]),
            assignments: Digest([0; 32]),
        };
        let message = checkpoint.message();
        let mut signed = checkpoint.sign(&key(signers[0]));
        for signer in &signers[1..] {
            signed.add(key(*signer).public(), key(*signer).sign(&message));
        }
        signed
    }

    /// A federation that shows this.
    fn shows(signed: &SignedCheckpoint) -> Federation {
        let mut federation = testing::federation(Quorum::Healthy, &["bergen"]);
        let checkpoint = hanse_crds::Checkpoint {
            entry: 0,
            time: Time(testing::now()),
            signers: BTreeSet::new(),
            evidence: serde_json::to_string(signed).unwrap(),
        };
        federation.status.as_mut().unwrap().checkpoint = Some(checkpoint);
        federation
    }

    fn said(federation: &Federation, kept: Option<&SignedCheckpoint>) -> String {
        let names = [
            (key(1).public(), "bergen".to_owned()),
            (key(2).public(), "riga".to_owned()),
        ];
        match of_cluster(federation, &names.into(), kept) {
            Ok(answer) => answer,
            Err(failure) => format!("error: {failure}"),
        }
    }

    #[test]
    fn signatures_count_and_not_what_the_operator_says() {
        let now = signed(812, 1, &[1, 2]);
        let federation = shows(&now);
        let mut forged = now.clone();
        forged.checkpoint.index += 1;
        let mut denied = federation.clone();
        let message = "at entry 812 most voters had other members";
        let time = Time(testing::now());
        let condition = Condition::new(VERIFIED, false, "ToldOtherwise", message, time);
        denied.status.as_mut().unwrap().conditions.push(condition);
        let all = [
            said(&federation, None),
            said(&federation, Some(&signed(700, 4, &[1, 3]))),
            said(&federation, Some(&signed(812, 4, &[1, 3]))),
            said(&federation, Some(&signed(900, 4, &[1, 3]))),
            said(&shows(&signed(812, 1, &[3])), None),
            said(&shows(&forged), None),
            said(&denied, None),
            said(&testing::federation(Quorum::Healthy, &["bergen"]), None),
        ];
        insta::assert_snapshot!(all.join("\n\n"));
    }
}
