//! Whatever a snapshot of the ledger contains, it is refused, or read, written again as the same,
//! and planned for.

#![no_main]

use hanse_core::{invariants, level::Level, state::State};
use hanse_fuzz::{Ledger, mutate};
use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};

fuzz_mutator!(|data: &mut [u8], size: usize, max_size: usize, seed: u32| {
    mutate(&mut data[..max_size], size, seed).unwrap_or_else(|| fuzzer_mutate(data, size, max_size))
});

fuzz_target!(|data: &[u8]| {
    let Ok(state) = State::decode(data, Level::NEWEST) else {
        return;
    };
    let written = state.encode().expect("what was read can be written");
    assert_eq!(
        State::decode(&written, Level::NEWEST).ok().as_ref(),
        Some(&state)
    );
    if invariants::check(&state).is_ok() {
        Ledger::of(state).plan();
    }
});
