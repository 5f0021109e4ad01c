//! Rules, attestations, ticks and reports.

use super::*;
use crate::{
    attestation::{Attested, Rules},
    audit_report::{AuditReport, REPORT_NONCE},
    certificate::Attestation,
    checkpoint::{Assignments, Checkpoint},
    command::tick_message,
    evidence::{Evidence, Part},
    keyring::Keyring,
};

const DAY_MS: u64 = 86_400_000;
const ISO: &str = "hanse.dev/attested.iso";

/// The seeds of the issuers' keys.
const OFFICE: u8 = 51;
const NOTARY: u8 = 52;

fn rules(revision: u32, issuers: &[u8]) -> Rules {
    let issuer = |seed: &u8| {
        (
            format!("issuer-{seed}"),
            json!({"key": key(*seed).public(), "claims": ["iso", "region"]}),
        )
    };
    let issuers: BTreeMap<_, _> = issuers.iter().map(issuer).collect();
    let rules = json!({"revision": revision, "issuers": issuers, "guestHosts": {"matchLabels": {ISO: "true"}}});
    serde_json::from_value(rules).unwrap()
}

fn support(rules: Rules) -> Command {
    Command::SupportRules { rules: Some(rules) }
}

fn envelope(issuer: u8, name: &str, issued_ms: u64, claims: &[(&str, &str)]) -> String {
    let claims = claims
        .iter()
        .map(|(claim, value)| ((*claim).to_owned(), (*value).to_owned()));
    let attested = Attested::new(claims.collect(), issued_ms, 10 * DAY_MS, None).unwrap();
    attested.sign(&FEDERATION, &member(name), &key(issuer))
}

fn submit(envelope: String) -> Command {
    Command::SubmitAttestation { envelope }
}

fn signatures(signers: &[u8], message: &[u8]) -> Vec<Attestation> {
    let sign = |number: &u8| Attestation::sign(&Keyring::new(key(*number)), message);
    signers.iter().map(sign).collect()
}

pub(super) fn tick(time_ms: u64, signers: &[u8]) -> Command {
    let signatures = signatures(signers, &tick_message(&FEDERATION, time_ms));
    Command::Tick {
        time_ms,
        signatures,
    }
}

impl Ledger {
    /// The voters `one`, `m2` and `m3` of the owners acme, beta and gamma.
    pub(super) fn with_standards() -> Self {
        let mut ledger = trust::three_owners();
        ledger.state.level = Level::STANDARDS;
        ledger
    }

    /// The same with rules in force, and `m2` attested.
    fn with_rules() -> Self {
        let mut ledger = Self::with_standards();
        for number in [1, 2] {
            accepted(ledger.ask(number, &support(rules(1, &[OFFICE, NOTARY]))));
        }
        accepted(ledger.ask(3, &submit(envelope(OFFICE, "m2", 10, &[("iso", "true")]))));
        ledger
    }

    fn label(&self, name: &str, key: &str) -> Option<String> {
        self.member(name)
            .label(&member(name), key)
            .map(str::to_owned)
    }
}

#[test]
fn rules_pass_when_most_owners_support_the_same_content() {
    let mut ledger = Ledger::with_standards();
    accepted(ledger.ask(1, &support(rules(2, &[OFFICE]))));
    accepted(ledger.ask(2, &support(rules(2, &[NOTARY]))));
    assert_eq!(ledger.state.ballots().len(), 2);
    accepted(ledger.ask(1, &Command::SupportRules { rules: None }));
    accepted(ledger.ask(3, &support(rules(2, &[OFFICE]))));
    assert_eq!(ledger.state.standards.rules, None);
    accepted(ledger.ask(1, &support(rules(2, &[OFFICE]))));
    assert_eq!(
        ledger.state.standards.rules,
        Some(rules(2, &[OFFICE]).into())
    );
    assert_eq!(ledger.state.ballots(), []);
    let why = ledger.refused(2, &support(rules(2, &[NOTARY])));
    assert_eq!(why, "`revision` must be above 2, which is in force");
}

#[test]
fn a_label_outlasts_edits_and_ends_with_a_revocation_that_no_old_file_undoes() {
    let mut ledger = Ledger::with_rules();
    accepted(ledger.ask(
        1,
        &submit(envelope(
            OFFICE,
            "m3",
            10,
            &[("iso", "true"), ("region", "riga")],
        )),
    ));
    assert_eq!(ledger.label("m3", "hanse.dev/attested.region"), None);
    let attributes = Attributes {
        region: "riga".into(),
        ..Attributes::default()
    };
    let (version, level) = (String::new(), Level::NEWEST);
    accepted(ledger.ask(
        3,
        &Command::Describe {
            attributes,
            version,
            level,
            memory: 0,
        },
    ));
    assert_eq!(
        ledger.label("m3", "hanse.dev/attested.region").unwrap(),
        "riga"
    );

    accepted(ledger.ask(1, &submit(envelope(OFFICE, "m2", 11, &[]))));
    let replay = submit(envelope(OFFICE, "m2", 10, &[("iso", "true")]));
    assert!(ledger.refused(2, &replay).contains("at least as new"));
    assert_eq!(
        ["m2", "m3"].map(|name| ledger.label(name, ISO).is_some()),
        [false, true]
    );
    accepted(ledger.ask(1, &submit(envelope(NOTARY, "m3", 10, &[("iso", "false")]))));
    assert_eq!(ledger.label("m3", ISO), None);
}

#[test]
fn a_bad_envelope_changes_nothing() {
    let mut ledger = Ledger::with_rules();
    let good = envelope(OFFICE, "m3", 10, &[("iso", "true")]);
    let foreign = Attested::new(BTreeMap::new(), 1, 2, None).unwrap();
    let cases = [
        (envelope(53, "m3", 10, &[]), "no issuer of the rules"),
        (
            good.replacen("\"payload\":\"eyJ", "\"payload\":\"eyK", 1),
            "no issuer of the rules",
        ),
        (
            envelope(OFFICE, "m3", 10, &[("soc2", "true")]),
            "may not claim 'soc2'",
        ),
        (
            envelope(OFFICE, "nobody", 10, &[]),
            "no such member 'nobody'",
        ),
        (envelope(OFFICE, "m3", DAY_MS, &[]), "in the future"),
        (
            foreign.sign(&FederationId([8; 16]), &member("m3"), &key(OFFICE)),
            "the only subject",
        ),
        (good.clone() + &" ".repeat(8_192), "at most 8192 bytes"),
        ("{}".to_owned(), "no DSSE envelope"),
    ];
    for (envelope, words) in cases {
        let why = ledger.refused(3, &submit(envelope));
        assert!(why.contains(words), "{why}");
    }
    assert!(Attested::new(BTreeMap::new(), 0, 401 * DAY_MS, None).is_err());
}

#[test]
fn only_a_tick_of_most_voters_lets_a_label_expire_and_workloads_leave_a_day_earlier() {
    let mut ledger = Ledger::with_rules();
    let lasts = |ledger: &Ledger| {
        ledger
            .member("m2")
            .lasting_label(&member("m2"), ISO)
            .is_some()
    };
    assert!(!ledger.state.standards.is_tick_due(9 * DAY_MS - 1));
    assert!(ledger.state.standards.is_tick_due(9 * DAY_MS));
    assert_eq!(
        ledger.refused(1, &tick(400 * DAY_MS, &[1, 9])),
        "most voters must sign the time"
    );
    assert!(lasts(&ledger));
    accepted(ledger.ask(1, &tick(9 * DAY_MS, &[1, 3])));
    assert!(!lasts(&ledger) && ledger.label("m2", ISO).is_some());
    accepted(ledger.ask(1, &tick(10 * DAY_MS, &[2, 3])));
    accepted(ledger.ask(1, &tick(DAY_MS, &[2, 3])));
    assert_eq!(ledger.label("m2", ISO), None);
    assert!(!ledger.state.standards.is_tick_due(u64::MAX));
}

#[test]
fn the_rules_bar_the_start_of_a_guest_and_stop_nothing() {
    let mut ledger = Ledger::with_rules();
    ledger.put(spec(Mode::Divided, 1));
    ledger.place(&["one", "m2", "m3"]);
    accepted(ledger.ask(1, &submit(envelope(OFFICE, "m2", 11, &[]))));
    let hosts: Vec<_> = ledger
        .state
        .placements
        .of(&workload(WEB))
        .map(|(name, _)| name.to_string())
        .collect();
    assert_eq!(hosts, ["m2", "one"]);
    let evidence = Evidence::of(&ledger.state, &workload(WEB)).unwrap();
    assert_eq!(
        evidence.findings[1],
        "m2 does not match `guestHosts` of the rules"
    );
    assert_eq!(
        evidence.members[&member("m3")].holds,
        [Part::Manifests].into()
    );
}

#[test]
fn a_report_fails_with_any_byte_changed_a_member_missing_or_other_signers() {
    let mut ledger = Ledger::with_rules();
    ledger.put(spec(Mode::Divided, 1));
    ledger.place(&["m2"]);
    let state = Arc::new(ledger.state.clone());
    let mut kept = Checkpoint::of(&state, &Assignments::default().of(&state))
        .unwrap()
        .sign(&key(1));
    kept.add(key(2).public(), key(2).sign(&kept.checkpoint.message()));
    let signed_by = |signers: &[u8]| {
        let evidence = Evidence::of(&state, &workload(WEB)).unwrap();
        let mut report = AuditReport::unsigned(FEDERATION, NOW_MS, evidence);
        let message = report.statement().message(&FEDERATION, &REPORT_NONCE);
        report.certificate.signatures = signatures(signers, &message);
        report
    };
    let report = signed_by(&[1, 2, 3]);
    assert_eq!(report.verify(&kept), Ok(()));
    assert!(signed_by(&[1, 8, 9]).verify(&kept).is_err());
    let mut shorter = report.clone();
    shorter.evidence.members.remove(&member("m2"));
    assert!(shorter.verify(&kept).is_err());
    let bytes = serde_json::to_vec(&report).unwrap();
    for position in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[position] ^= 1;
        let parsed = crate::strict::read::<AuditReport, _>(
            &mut serde_json::Deserializer::from_slice(&changed),
        );
        assert!(
            !parsed.is_ok_and(|report| report.verify(&kept).is_ok()),
            "{position}"
        );
    }
}
