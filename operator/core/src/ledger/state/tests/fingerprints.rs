//! By one number it is known whether two replicas have decided the same.

use std::sync::Arc;

use proptest::prelude::*;

use super::{properties::step, *};
use crate::fingerprint::Fingerprint;

fn of(state: &State) -> Digest {
    Fingerprint::default().of(&Arc::new(state.clone()))
}

proptest! {
    #[test]
    fn the_fingerprint_follows_from_the_state_alone_and_no_two_states_share_one(
        steps in prop::collection::vec((step(), any::<bool>()), 1..30),
    ) {
        let mut ledger = Ledger::of(4);
        let mut follower = Fingerprint::default();
        let mut seen: Vec<(State, Digest)> = Vec::new();
        for (step, looks) in steps {
            let (issuer, command) = step.command(&ledger);
            ledger.ask(issuer, &command);
            if !looks {
                continue;
            }
            let now = of(&ledger.state);
            prop_assert_eq!(follower.of(&Arc::new(ledger.state.clone())), now);
            // Everything but the height and the head may be as before.
            let (index, head) = (ledger.state.index, ledger.state.head);
            for (state, fingerprint) in &seen {
                let same = State { index, head, ..state.clone() };
                prop_assert_eq!(same == ledger.state, of(&same) == now);
                prop_assert_ne!(*fingerprint, now);
            }
            seen.push((ledger.state.clone(), now));
        }
    }
}
