//! The generator of `random()` after `setseed`: xoroshiro128**, so that a seed gives the same numbers as in PostgreSQL 15.

use std::sync::{Mutex, OnceLock, PoisonError};

/// The increment of SplitMix64.
pub(super) const SPLIT_MIX_STEP: u64 = 0x9e37_79b9_7f4a_7c15;

/// The number of distinct results.
const RESOLUTION: f64 = (1_u64 << 52) as f64;

/// The output of SplitMix64 for a state.
pub(super) fn split_mix(state: u64) -> u64 {
    let mixed = (state ^ state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ mixed >> 31
}

/// The generator of one session.
#[derive(Debug, Default)]
pub struct SeededRandom(OnceLock<Mutex<[u64; 2]>>);

impl SeededRandom {
    /// Restarts the sequence. The seed is between -1 and 1.
    pub fn seed(&self, seed: f64) {
        let start = ((seed * (RESOLUTION - 1.0)) as i64).cast_unsigned();
        let state = [1, 2].map(|steps| split_mix(start.wrapping_add(SPLIT_MIX_STEP.wrapping_mul(steps))));
        *self.0.get_or_init(Mutex::default).lock().unwrap_or_else(PoisonError::into_inner) = state;
    }

    /// Whether the session has called `setseed`.
    pub fn is_seeded(&self) -> bool {
        self.0.get().is_some()
    }

    /// The next number in [0, 1). None without a seed.
    pub(super) fn draw(&self) -> Option<f64> {
        let mut state = self.0.get()?.lock().unwrap_or_else(PoisonError::into_inner);
        let (first, both) = (state[0], state[0] ^ state[1]);
        *state = [first.rotate_left(24) ^ both ^ (both << 16), both.rotate_left(37)];
        Some((first.wrapping_mul(5).rotate_left(7).wrapping_mul(9) >> 12) as f64 / RESOLUTION)
    }
}
