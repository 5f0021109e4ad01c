//! `docs/reference/conditions.md` lists every reason that a condition of a workload or an Event
//! about it can have, and no other.
//!
//! Checked in the sources: the words in `CamelCase` of the modules that write them.

#![allow(
    clippy::unwrap_used,
    reason = "a test is allowed to stop at what it did not expect"
)]

use std::{collections::BTreeSet, fs, path::Path};

use hanse_crds::condition::{
    COPY_KEPT, DATA_LOST, DRILL_FAILED, LEFT_BEHIND, NAMESPACE_RENAMED, OPERATORS_AWAY, RECOVERING,
    REHEARSAL_FAILED, RESTORING, SLOW_COPIES, SOURCE_NOT_CAPTURED, SOURCE_UPGRADING, TAKING_OVER,
    TERMS_PENDING, UNPREPARED, UPGRADE_INTERRUPTED, WRITES_SET_ASIDE,
};

fn read(path: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let text = fs::read_to_string(root.join(path)).unwrap();
    text.split("#[cfg(test)]\nmod tests")
        .next()
        .unwrap()
        .to_owned()
}

/// The words in `CamelCase` that stand between two of `quote`.
fn words(text: &str, quote: char) -> BTreeSet<String> {
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"));
    let words = lines.flat_map(|line| line.split(quote).skip(1).step_by(2));
    let is_word = |word: &&str| {
        let mut letters = word.chars();
        letters
            .next()
            .is_some_and(|first| first.is_ascii_uppercase())
            && word.chars().all(|letter| letter.is_ascii_alphabetic())
    };
    words.filter(is_word).map(str::to_owned).collect()
}

/// A section of the page for users.
fn section(title: &str) -> String {
    let page = read("../docs/reference/conditions.md");
    let section = page.split(title).nth(1).unwrap();
    section.split("\n## ").next().unwrap().to_owned()
}

#[test]
fn every_condition_and_reason_with_a_constant_is_explained() {
    let constants = words(&read("../crds/src/condition.rs"), '"');
    let explained = words(&read("../docs/reference/conditions.md"), '`');
    let missing: Vec<_> = constants.difference(&explained).collect();
    assert!(constants.len() > 30 && missing.is_empty(), "{missing:?}");
}

#[test]
fn every_reason_of_an_event_is_explained() {
    let mut used = words(&read("src/ops/news.rs"), '"');
    for module in [
        "src/ops/news/rollout.rs",
        "src/ops/notify.rs",
        "home/src/observe/workloads/round/copy.rs",
        "home/src/observe/workloads/round/leftovers.rs",
        "home/src/observe/workloads/renew.rs",
        "home/src/observe/workloads/capture.rs",
    ] {
        let text = read(module);
        let is_other = |line: &&str| {
            line.contains("action: ") || line.contains("kind: ") || line.contains("complain(")
        };
        let lines = text.lines().filter(|line| !is_other(line));
        used.extend(words(&lines.collect::<Vec<_>>().join("\n"), '"'));
    }
    let section = section("\n## Events");
    let rows = section.lines().filter(|line| line.starts_with("| `"));
    let reasons = rows.map(|row| row.split('`').nth(1).unwrap().to_owned());
    assert_eq!(reasons.collect::<BTreeSet<_>>(), used);
}

#[test]
fn every_reason_of_a_workloads_conditions_is_explained() {
    let mut used = words(&read("home/src/report/conditions.rs"), '"');
    used.extend(words(&read("home/src/report/workload.rs"), '"'));
    used.extend(words(&read("home/src/report/data.rs"), '"'));
    used.extend(words(&read("home/src/report/rollout.rs"), '"'));
    used.extend(
        [
            COPY_KEPT,
            DATA_LOST,
            DRILL_FAILED,
            LEFT_BEHIND,
            NAMESPACE_RENAMED,
            OPERATORS_AWAY,
            RECOVERING,
            REHEARSAL_FAILED,
            RESTORING,
            SLOW_COPIES,
            SOURCE_NOT_CAPTURED,
            SOURCE_UPGRADING,
            TAKING_OVER,
            TERMS_PENDING,
            UNPREPARED,
            UPGRADE_INTERRUPTED,
            WRITES_SET_ASIDE,
        ]
        .map(str::to_owned),
    );
    for module in [
        "home/src/observe/workloads/round.rs",
        "home/src/observe/workloads.rs",
        "home/src/observe/workloads/proven.rs",
    ] {
        let text = read(module);
        let lines = text.lines();
        let problems = lines.filter(|line| {
            line.contains("problem(") || line.contains("complain(") || line.contains("reason: \"")
        });
        used.extend(words(&problems.collect::<Vec<_>>().join("\n"), '"'));
    }
    let section = section("## Workload conditions");
    let conditions = [
        "Ready",
        "Placed",
        "Survivable",
        "Protected",
        "Compliant",
        "Progressing",
        "Stalled",
        "Complete",
    ];
    let values = ["True", "False", "Unknown"];
    let mut explained = words(&section, '`');
    explained.retain(|word| !values.contains(&word.as_str()));
    // One word is a condition and a reason.
    explained.retain(|word| word == "Placed" || !conditions.contains(&word.as_str()));
    assert_eq!(explained, used);
}
