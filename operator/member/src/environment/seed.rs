//! Randomness that a simulator can seed, for code that has no `Environment`.

use std::cell::Cell;

use rand::{Rng as _, SeedableRng as _, rngs::SmallRng};

thread_local! {
    /// The state of this thread's generator, once it is seeded.
    static SEED: Cell<Option<u64>> = const { Cell::new(None) };
}

/// From now on the engines of this thread choose their election timeouts from `seed`, so that a
/// simulation in one thread repeats itself. The engine asks its runtime's type for randomness and
/// has no value to carry a generator in, which is why this is the thread's and not the
/// [`Environment`](crate::environment::Environment)'s.
pub fn seed_engines_of_this_thread(seed: u64) {
    SEED.set(Some(seed));
}

/// A generator of this thread, seeded if the thread is.
pub fn generator() -> SmallRng {
    let Some(seed) = SEED.get() else {
        return SmallRng::from_rng(&mut rand::rng());
    };
    let mut generator = SmallRng::seed_from_u64(seed);
    SEED.set(Some(generator.next_u64()));
    generator
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn engines_of_a_seeded_thread_draw_the_same_numbers_each_time() {
        let draw = |seed| {
            seed_engines_of_this_thread(seed);
            [generator().next_u64(), generator().next_u64()]
        };
        let (first, again, other) = (draw(1), draw(1), draw(2));
        assert_eq!(first, again);
        assert_ne!(first, other);
        assert_ne!(first[0], first[1]);
    }
}
