//! Opens the data directories, snapshots and backups that the releases wrote (`e2e/releases`), and
//! compares their whole content.

#![allow(
    clippy::unwrap_used,
    reason = "a test is allowed to stop at what it did not expect"
)]

use std::{fs, future::pending, io, path::Path, sync::Arc};

use flate2::read::GzDecoder;
use hanse_core::{
    backup::Backup,
    id::PublicKey,
    level::Level,
    state::{FOUNDER_NODE, State},
};
use hanse_operator::{
    environment::{Clock, FileDirectory},
    identity::{Membership, open_key},
    replicate::{
        ledger::{Ledger, Settings},
        network::Dialer,
        service::KnownVoters,
    },
};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::io::DuplexStream;
use tonic::transport::{Channel, Endpoint};

/// This compiles only while every public path of each release exists.
#[allow(
    unused_imports,
    clippy::unnecessary_self_imports,
    reason = "the imports are the test"
)]
mod paths {
    include!("../../e2e/releases/e9f10fb/paths.rs");
    include!("../../e2e/releases/85c7827/paths.rs");
    include!("../../e2e/releases/0c3f3fe/paths.rs");
    include!("../../e2e/releases/500bd83/paths.rs");
    include!("../../e2e/releases/3a0b1f30/paths.rs");
}

#[test]
fn the_manual_replaces_each_released_item_that_is_gone() {
    let manual = include_str!("../../docs/releases/0.1.0.md");
    let paths = String::from_utf8(fixture("e9f10fb", "paths.rs")).unwrap();
    let gone = paths
        .lines()
        .filter_map(|line| line.strip_prefix("// gone: "));
    let is_replaced = |path: &&str| {
        let (module, item) = path.rsplit_once("::").unwrap();
        let mut rows = manual.lines();
        rows.any(|row| {
            row.starts_with(&format!("| `{module}` |")) && row.contains(&format!("`{item}`"))
        })
    };
    let (replaced, missing): (Vec<_>, Vec<_>) = gone.partition(is_replaced);
    assert_eq!((replaced.is_empty(), missing), (false, vec![]));
}

/// The releases of formats 2 to 5.
const RELEASES: [&str; 4] = ["85c7827", "0c3f3fe", "500bd83", "3a0b1f30"];

#[tokio::test]
async fn the_logs_and_the_snapshots_of_formats_2_to_5_hold_the_state_that_the_release_read() {
    for commit in RELEASES {
        let state = open(commit).await;
        assert_eq!(json!(state), released_state(commit), "{commit}");
        assert_eq!(snapshot(commit), state, "{commit}");
    }
}

#[test]
fn backups_of_formats_2_to_5_are_verified_and_hold_the_state_that_the_release_read() {
    for commit in RELEASES {
        let backup = Backup::read(&fixture(commit, "backup"), Level::NEWEST).unwrap();
        assert_eq!(json!(backup.state), released_state(commit), "{commit}");
    }
}

#[tokio::test]
async fn the_log_and_the_snapshot_of_format_1_hold_the_state_that_the_release_read() {
    let state = open("e9f10fb").await;
    assert_eq!(in_format_1(&state), released_state("e9f10fb"));
    assert_eq!(json!(snapshot("e9f10fb")), json!(state));
    assert_eq!(
        State::decode(&state.encode().unwrap(), Level::NEWEST).unwrap(),
        state
    );
}

/// The state with the fields that format 1 has, encoded as there.
fn in_format_1(state: &State) -> Value {
    let mut old = json!({
        "federation": state.federation, "index": state.index, "head": state.head, "timeMs": state.time_ms, "voters": state.voters,
        "issuers": state.issuers, "invitations": state.invitations,
    });
    for (name, row) in state.members.iter() {
        let mut attributes = json!(row.attributes);
        attributes["cordoned"] = json!(
            attributes
                .as_object_mut()
                .unwrap()
                .remove("scheduling")
                .unwrap()
                == "Cordoned"
        );
        old["members"][name.as_str()] = json!({
            "owner": row.owner, "key": row.key, "sponsor": row.sponsor, "attributes": attributes, "grants": row.grants,
            "seat": row.seat, "lease": row.lease, "generation": row.generation,
        });
    }
    for (key, row) in state.workloads.iter() {
        let name = key.to_string();
        old["workloads"][&name] = json!({"proof": row.proof, "home": row.home, "generation": row.generation, "removed": row.removed});
        for (host, placement) in state.placements.of(key) {
            let replicas = row
                .spec
                .counts()
                .iter()
                .map(|(target, _)| placement.share.of(target))
                .min();
            old["placements"][&name][host.as_str()] = json!({"replicas": replicas, "epoch": placement.epoch, "because": placement.reason.to_string()});
        }
        for (host, removal) in state.removals.of(key) {
            old["removals"][host.as_str()][&name] = json!(removal.epoch);
        }
    }
    old
}

/// Opens the founder's data directory: its key, its membership and its replica.
async fn open(commit: &str) -> State {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path();
    tar::Archive::new(GzDecoder::new(&fixture(commit, "data.tar.gz")[..]))
        .unpack(path)
        .unwrap();
    let key = open_key(path, || [0; 32]).unwrap();
    let membership = Membership::read(path).unwrap().unwrap();
    let stored: Value =
        serde_json::from_slice(&fs::read(path.join("membership.json")).unwrap()).unwrap();
    for (field, value) in stored
        .as_object()
        .unwrap()
        .iter()
        .filter(|(field, _)| *field != "v")
    {
        assert_eq!(json!(membership)[field], *value, "{field}");
    }
    let settings = Settings {
        directory: Arc::new(FileDirectory(path.join(format!("ledger/{FOUNDER_NODE}")))),
        federation: membership.federation,
        node: FOUNDER_NODE,
        key: key.clone(),
        is_new: false,
        level: Level::NEWEST,
        was: None,
        known_voters: KnownVoters(Arc::new(|_| false)),
    };
    let ledger = Ledger::open(
        settings,
        Arc::new(NoNetwork),
        Clock(Arc::new(jiff::Timestamp::now)),
    )
    .await
    .unwrap();
    let state = State::clone(&ledger.state());
    assert_eq!(
        state.member_of(&key.public()).map(|(name, _)| name),
        Some(&membership.name)
    );
    state
}

/// A snapshot is a version byte and the state as JSON.
fn snapshot(commit: &str) -> State {
    State::decode(
        &[vec![1], fixture(commit, "state.json")].concat(),
        Level::NEWEST,
    )
    .unwrap()
}

fn released_state(commit: &str) -> Value {
    serde_json::from_slice(&fixture(commit, "state.json")).unwrap()
}

fn fixture(commit: &str, name: &str) -> Vec<u8> {
    fs::read(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../e2e/releases")
            .join(commit)
            .join(name),
    )
    .unwrap()
}

/// The other voters never answer, so the replica commits nothing new.
struct NoNetwork;

impl Dialer for NoNetwork {
    fn channel(&self, _: &str, _: PublicKey) -> Channel {
        let never = tower::service_fn(|_| pending::<io::Result<TokioIo<DuplexStream>>>());
        Endpoint::from_static("http://voter.invalid").connect_with_connector_lazy(never)
    }
}
