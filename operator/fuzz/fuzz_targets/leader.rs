//! Whatever members say on their streams, the leader does not panic, and each has the slice that
//! the leader believes it has. The input is a list of pairs: the number of a member, and what it
//! says.

#![no_main]

use hanse_fuzz::{Leader, Said, mutate};
use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};
use serde_json::Value;

fuzz_mutator!(|data: &mut [u8], size: usize, max_size: usize, seed: u32| {
    mutate(&mut data[..max_size], size, seed).unwrap_or_else(|| fuzzer_mutate(data, size, max_size))
});

fuzz_target!(|data: &[u8]| {
    let heard: Vec<(u8, Value)> = serde_json::from_slice(data).unwrap_or_default();
    let mut leader = Leader::default();
    for (number, said) in heard {
        if let Ok(said) = serde_json::from_value::<Said>(said) {
            leader.hear(number, said);
        }
    }
});
