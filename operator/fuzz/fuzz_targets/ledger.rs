//! Whatever members sign, one after the other, no voter panics and the rules hold. The input is a
//! list of pairs: the number of a member, and a command.

#![no_main]

use hanse_core::command::Command;
use hanse_fuzz::{Ledger, mutate};
use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};
use serde_json::Value;

fuzz_mutator!(|data: &mut [u8], size: usize, max_size: usize, seed: u32| {
    mutate(&mut data[..max_size], size, seed).unwrap_or_else(|| fuzzer_mutate(data, size, max_size))
});

fuzz_target!(|data: &[u8]| {
    let asked: Vec<(u8, Value)> = serde_json::from_slice(data).unwrap_or_default();
    let mut ledger = Ledger::default();
    for (number, command) in asked {
        if let Ok(command) = serde_json::from_value::<Command>(command) {
            ledger.ask(number, &command);
            ledger.plan();
        }
    }
});
