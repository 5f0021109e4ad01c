//! The invariants that the simulator checks after every step.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use hanse_core::{id::NodeId, invariants, state::State, workload::Mode};
use sha2::{Digest as _, Sha256};

use crate::{clients::mode_of, scene::Seen};

/// A term that a voter was in for longer is on its disk. In the first moment it may not be, and
/// then nobody was told either.
const STORED_WITHIN: Duration = Duration::from_millis(100);

/// Remembers what each replica was seen to have applied.
#[derive(Default)]
pub struct Oracle {
    /// The last state of each replica since it was switched on.
    last: BTreeMap<String, Arc<State>>,
    /// The state at each index that was seen, and who was seen with it first.
    known: BTreeMap<u64, (Arc<State>, String)>,
    /// The term that each voter was last seen in, and since when.
    terms: BTreeMap<NodeId, (u64, Duration)>,
    /// Everything seen, as one number: two runs of a seed must agree on it.
    pub trace: Sha256,
}

impl Oracle {
    /// Looks at what each running replica has applied.
    pub fn look(&mut self, states: BTreeMap<String, Arc<State>>) -> Result<(), String> {
        self.last.retain(|name, _| states.contains_key(name));
        for (name, state) in states {
            let before = self.last.get(&name);
            if before.is_some_and(|before| before.head == state.head) {
                continue;
            }
            let about = |violation| format!("on {name} at {}: {violation}", state.index);
            invariants::check(&state).map_err(about)?;
            invariants::check_plan(&state).map_err(about)?;
            if let Some(before) = before {
                invariants::check_step(before, &state).map_err(about)?;
            }
            self.agree(&name, &state)?;
            tracing::debug!(name, index = state.index, head = %state.head, "applied");
            self.trace.update(name.as_bytes());
            self.trace.update(state.head.0);
            self.last.insert(name, state);
        }
        Ok(())
    }

    /// No voter forgets the term in which it gave its vote, whatever happens to its machine.
    pub fn look_at_terms(&mut self, seen: &Seen, now: Duration) -> Result<(), String> {
        for (machine, running) in &seen.running {
            let Some(ledger) = running.ledger.borrow().clone() else {
                continue;
            };
            let term = ledger.leadership().borrow().term;
            let known = self.terms.entry(ledger.node()).or_insert((term, now));
            let (before, since) = *known;
            if term < before && now.saturating_sub(since) > STORED_WITHIN {
                return Err(format!(
                    "{machine} was in term {before} since {since:?} and is in {term}"
                ));
            }
            if term != before {
                *known = (term, now);
            }
        }
        Ok(())
    }

    /// Every replica has the same state at an index.
    fn agree(&mut self, name: &str, state: &Arc<State>) -> Result<(), String> {
        let known = self.known.entry(state.index);
        let (known, first) = known.or_insert_with(|| (state.clone(), name.to_owned()));
        if known == state {
            return Ok(());
        }
        let what = if known.head == state.head {
            "the same history and another state"
        } else {
            "another history"
        };
        Err(format!(
            "invariant 4: {name} and {first} have {what} at {}",
            state.index
        ))
    }
}

/// No `Single` workload runs in two clusters.
pub fn one_copy_each(seen: &Seen) -> Result<(), String> {
    let mut running = BTreeMap::new();
    let clusters = seen.clusters.iter();
    for (member, cluster) in clusters.filter(|(member, _)| seen.starved.as_ref() != Some(member)) {
        for key in cluster.runs().filter(|key| mode_of(key) == Mode::Single) {
            if let Some(other) = running.insert(key, member) {
                return Err(format!(
                    "invariant 1: {key} runs on {other} and on {member}"
                ));
            }
        }
    }
    Ok(())
}

/// No two operators of a member act on its cluster at once.
pub fn one_acts(seen: &Seen) -> Result<(), String> {
    let mut contested = seen.clusters.iter();
    let contested = contested.find_map(|(member, it)| Some((member, it.contested()?)));
    contested.map_or(Ok(()), |(member, what)| {
        Err(format!("two operators of {member} act at once: {what}"))
    })
}

/// No member finds that most voters signed something else than it is told: no leader lies here.
pub fn all_are_told_the_truth(seen: &Seen) -> Result<(), String> {
    for (member, running) in &seen.running {
        let assurance = running.uplink.assurance();
        let assurance = assurance.borrow();
        if assurance.is_contradicted() {
            return Err(format!(
                "{member} does not believe its leader: {assurance:?}"
            ));
        }
    }
    Ok(())
}
