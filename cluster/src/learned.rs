//! A sorted array of numbers with a learned index.
//!
//! The model is a linear spline from keys to positions. A search reads a window around the predicted position, and accepts the result
//! only if the window's neighbours confirm it. Otherwise it uses binary search, so results never depend on the model.
//!
//! A model is kept only while trial searches measure fewer steps with it than without. Steps are counted rather than timed, so the
//! decision is deterministic.

use std::ops::Range;

/// The largest distance between a key's position and its prediction, when the model is fitted.
const ERROR_MAX: f64 = 14.0;

/// Keys around a prediction. It is wider than the error, because inserts shift positions until the next fit.
const WINDOW: usize = STRIDE * STRIDE;

/// A window is searched in two passes: at this stride, and then within one stride.
const STRIDE: usize = 6;

/// The precision of a key's offset in its segment. Predictions use fixed-point numbers, which are faster than floats here.
const OFFSET_BITS: u32 = 20;

/// The time of a prediction and its window, in steps of a binary search. Rounded up from `examples/learned_index.rs`.
const WINDOW_STEPS: u32 = 7;

/// Fitting stops if a segment covers fewer keys on average: searching the segments would cancel the gain.
const SEGMENT_KEYS_MIN: usize = 1 << WINDOW_STEPS;

/// Searches in one trial.
const TRIAL_SEARCHES: usize = 64;

/// A model is refitted when one key in so many has changed, which keeps the cost per change constant.
const REFIT_RATIO: usize = 32;

/// See the [module](self). Keys may repeat.
#[derive(Debug, Default)]
pub struct LearnedIndex {
    keys: Vec<u128>,
    model: Option<Spline>,
    changes: usize,
}

impl LearnedIndex {
    /// Indexes keys that are in ascending order.
    pub fn new(keys: Vec<u128>) -> Self {
        let mut index = Self { keys, ..Self::default() };
        index.refit();
        index
    }

    /// The keys, in ascending order.
    pub fn keys(&self) -> &[u128] {
        &self.keys
    }

    /// The number of the model's segments. None while searches use no model.
    pub fn segments(&self) -> Option<usize> {
        self.model.as_ref().map(|model| model.knots.len() - 1)
    }

    /// The number of smaller keys.
    #[inline]
    pub fn rank(&self, key: u128) -> usize {
        let predicted = self.model.as_ref().and_then(|model| model.rank(&self.keys, key));
        predicted.unwrap_or_else(|| self.keys.partition_point(|other| *other < key))
    }

    /// Inserts a key at a position that keeps the order.
    pub fn insert(&mut self, position: usize, key: u128) {
        self.keys.insert(position, key);
        self.record_change(key, 1);
    }

    /// Removes the key at a position.
    pub fn remove(&mut self, position: usize) {
        let key = self.keys.remove(position);
        self.record_change(key, -1);
    }

    fn record_change(&mut self, key: u128, change: isize) {
        self.changes += 1;
        if self.changes > self.keys.len() / REFIT_RATIO {
            self.refit();
        } else if let Some(model) = &mut self.model {
            for knot in model.knots.iter_mut().rev().take_while(|knot| knot.key > key) {
                knot.rank = knot.rank.saturating_add_signed(change);
            }
        }
    }

    fn refit(&mut self) {
        self.changes = 0;
        self.model = Spline::fit(&self.keys).filter(|model| model.is_faster(&self.keys));
    }
}

/// A point that the spline passes through.
#[derive(Debug, Clone, Copy)]
struct Knot {
    key: u128,
    rank: usize,
    /// Reduces the distance to the next knot's key to [`OFFSET_BITS`].
    shift: u32,
    /// The reciprocal of that reduced distance, with twice as many fractional bits.
    scale: u64,
}

impl Knot {
    fn new(key: u128, rank: usize, next_key: u128) -> Self {
        let width = (next_key - key).max(1);
        let shift = width.ilog2().saturating_sub(OFFSET_BITS);
        Self { key, rank, shift, scale: (1 << (2 * OFFSET_BITS)) / (width >> shift) as u64 }
    }

    /// Interpolates towards the next knot. An overflow only makes the prediction wrong.
    fn predict(&self, next: &Self, key: u128) -> usize {
        let slope = self.scale.wrapping_mul(next.rank.wrapping_sub(self.rank) as u64);
        let offset = (key.wrapping_sub(self.key) >> self.shift) as u64;
        self.rank + (offset.wrapping_mul(slope) >> (2 * OFFSET_BITS)) as usize
    }
}

#[derive(Debug)]
struct Spline {
    /// At least one, in ascending order.
    knots: Vec<Knot>,
}

/// The number of smaller keys in a window. Unlike the steps of a binary search, the comparisons of a pass do not wait for one another.
fn rank_in_window(window: &[u128; WINDOW], key: u128) -> usize {
    let first = STRIDE * (1..STRIDE).filter(|stride| window[stride * STRIDE - 1] < key).count();
    first + window[first..first + STRIDE].iter().filter(|other| **other < key).count()
}

fn binary_search_steps(length: usize) -> u32 {
    length.next_power_of_two().ilog2()
}

impl Spline {
    /// Extends each segment while one line stays within the error of all its keys. None if that takes too many segments.
    fn fit(keys: &[u128]) -> Option<Self> {
        const ANY_SLOPE: Range<f64> = 0.0..f64::INFINITY;
        let last = *keys.last().filter(|_| keys.len() > SEGMENT_KEYS_MIN)?;
        let (mut knots, mut start, mut previous, mut slopes) = (Vec::new(), 0, 0, ANY_SLOPE);
        for next in (1..keys.len()).filter(|next| keys[*next] != keys[next - 1]) {
            let slope = |start: usize, error: f64| {
                ((next - start) as f64 + error) / (keys[next] - keys[start]) as f64
            };
            if !slopes.contains(&slope(start, 0.0)) {
                knots.push(Knot::new(keys[start], start, keys[previous]));
                if knots.len() > keys.len() / SEGMENT_KEYS_MIN {
                    return None;
                }
                (start, slopes) = (previous, ANY_SLOPE);
            }
            slopes = slopes.start.max(slope(start, -ERROR_MAX))..slopes.end.min(slope(start, ERROR_MAX));
            previous = next;
        }
        knots.extend([Knot::new(keys[start], start, last), Knot::new(last, previous, last)]);
        Some(Self { knots })
    }

    /// Searches for keys just above a sample of the stored ones, and compares the steps with those of binary search.
    fn is_faster(&self, keys: &[u128]) -> bool {
        let binary = binary_search_steps(keys.len());
        let steps = (0..TRIAL_SEARCHES).map(|trial| {
            let key = keys[trial * keys.len() / TRIAL_SEARCHES].saturating_add(1);
            let fallback = if self.rank(keys, key).is_some() { 0 } else { binary };
            binary_search_steps(self.knots.len()) + WINDOW_STEPS + fallback
        });
        steps.sum::<u32>() < binary * TRIAL_SEARCHES as u32
    }

    /// The number of smaller keys. None if the prediction is wrong.
    fn rank(&self, keys: &[u128], key: u128) -> Option<usize> {
        let segment = self.knots[1..].partition_point(|knot| knot.key <= key);
        let start = self.knots[segment];
        let rank = if let Some(end) = self.knots.get(segment + 1) {
            let first =
                start.predict(end, key).saturating_sub(WINDOW / 2).min(keys.len().checked_sub(WINDOW)?);
            first + rank_in_window(keys[first..].first_chunk()?, key)
        } else {
            // These keys were appended after the fit.
            start.rank + keys.get(start.rank..)?.partition_point(|other| *other < key)
        };
        let (below, above) = keys.split_at(rank);
        (below.last().is_none_or(|last| *last < key) && above.first().is_none_or(|next| *next >= key))
            .then_some(rank)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    fn expected_rank(index: &LearnedIndex, key: u128) -> usize {
        index.keys.partition_point(|other| *other < key)
    }

    #[test]
    fn the_model_follows_the_distribution_of_the_keys() {
        let mut index = LearnedIndex::default();
        for position in 0..4000 {
            index.insert(position, position as u128 * 1000);
            assert!(position > 100 || index.segments().is_none(), "binary search is faster for few keys");
        }
        assert_eq!(index.segments(), Some(1));
        let model = index.model.as_ref().unwrap();
        assert!((0..4_001_000).step_by(499).all(|key| model.rank(&index.keys, key).is_some()));

        for position in 4000..8000 {
            index.insert(position, ((position as u128 / 50) << 64) + position as u128);
        }
        assert_eq!(index.segments(), None, "dense clusters need too many segments");
    }

    proptest! {
        #[test]
        fn ranks_stay_right_while_keys_change(shift in 0..116_u32, changes in vec((0..4096_u128, 1..40, any::<bool>()), 1..12)) {
            let mut index = LearnedIndex::new((500..3500).map(|key| key << shift).collect());
            prop_assert!(index.segments().is_some());
            for (key, repeats, is_insert) in changes {
                for _ in 0..repeats {
                    let position = expected_rank(&index, key << shift);
                    if is_insert {
                        index.insert(position, key << shift);
                    } else {
                        index.remove(position.min(index.keys.len() - 1));
                    }
                }
                for sought in (key.saturating_sub(30)..key + 30).map(|key| key << shift).chain([0, u128::MAX]) {
                    prop_assert_eq!(index.rank(sought), expected_rank(&index, sought));
                }
            }
        }

        #[test]
        fn results_do_not_depend_on_the_model(mut keys in vec(0..100_u128, 0..80), knots in vec((0..100_u128, 0..150_usize, any::<u64>()), 1..5)) {
            keys.sort_unstable();
            let knots = knots.into_iter().map(|(key, rank, scale)| Knot { key, rank, shift: 0, scale }).collect();
            let index = LearnedIndex { keys, model: Some(Spline { knots }), changes: 0 };
            for key in 0..=100 {
                prop_assert_eq!(index.rank(key), expected_rank(&index, key));
            }
        }
    }
}
