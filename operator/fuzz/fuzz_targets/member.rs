//! Whatever a leader says on the stream of a member, the member refuses it or can go on with it.
//! The input is a list of updates of its slice, of proofs, and of answers to who vouches for an
//! owner.

#![no_main]

use std::sync::Arc;

use hanse_core::{
    checkpoint::{Proof, told},
    slice::{Known, Slice, SliceUpdate},
    voucher::{KnownOwners, Voucher},
};
use hanse_fuzz::{FEDERATION, mutate};
use libfuzzer_sys::{fuzz_mutator, fuzz_target, fuzzer_mutate};
use serde_json::Value;

fuzz_mutator!(|data: &mut [u8], size: usize, max_size: usize, seed: u32| {
    mutate(&mut data[..max_size], size, seed).unwrap_or_else(|| fuzzer_mutate(data, size, max_size))
});

fuzz_target!(|data: &[u8]| {
    // As it comes, packed or not.
    drop(SliceUpdate::read(data, 1 << 20));
    let said: Vec<Value> = serde_json::from_slice(data).unwrap_or_default();
    let name = "one".parse().expect("a name");
    let mut slices: Vec<Arc<Slice>> = Vec::new();
    let (mut kept, mut owners) = (None, KnownOwners::default());
    for said in said {
        if let Ok(proof) = serde_json::from_value::<Proof>(said.clone()) {
            if proof.signed.check(kept.as_ref()).is_ok() {
                kept = Some(proof.signed.clone());
            }
            let _ = told(&proof.signed.checkpoint, &proof.path, &name, &slices);
        } else if let Ok((owner, vouchers)) =
            serde_json::from_value::<(_, Vec<Voucher>)>(said.clone())
        {
            drop(owners.accept(&FEDERATION, &owner, &vouchers));
        } else if let Ok(update) = serde_json::from_value(said) {
            let has = slices.last().map(Arc::as_ref);
            let Some(slice) = Slice::update(has, update) else {
                continue;
            };
            drop(Known::of(&slice));
            owners.meet(&slice);
            for placement in slice.placements.values() {
                drop(placement.proof.verify(&FEDERATION));
            }
            slices.push(Arc::new(slice));
        }
    }
});
