//! Key distributions: uniform, Zipf and latest.

use super::Distribution;
use super::records::Records;
use std::sync::Arc;

/// A small, fast generator for choosing keys (SplitMix64, Steele et al. 2014). Not cryptographically secure.
#[derive(Debug, Clone)]
pub(crate) struct Rng(u64);

impl Rng {
    pub(crate) fn new(seed: u64) -> Self {
        Self(seed)
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        mix(self.0)
    }

    /// Uniform in [0, limit): multiply and shift, without a division. The bias is below one in 2^32 for any sensible limit.
    pub(crate) fn below(&mut self, limit: u64) -> u64 {
        ((u128::from(self.next()) * u128::from(limit)) >> 64) as u64
    }

    /// Uniform in [0, 1).
    fn unit(&mut self) -> f64 {
        (self.next() >> 11) as f64 / (1u64 << 53) as f64
    }
}

fn mix(mut z: u64) -> u64 {
    z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
    z ^ (z >> 31)
}

/// The exponent of YCSB's workloads.
const EXPONENT: f64 = 0.99;

/// Draws the numbers of existing keys.
#[derive(Debug)]
pub(crate) enum Chooser {
    /// Uniform over the initial keys.
    Uniform {
        keys: u64,
    },
    /// Zipf over the initial keys. Including inserted keys would change which keys are popular.
    Zipf(Zipf),
    Latest(Arc<Records>),
}

impl Chooser {
    pub(crate) fn new(distribution: Distribution, keys: u64, records: Arc<Records>) -> Self {
        match distribution {
            Distribution::Uniform => Self::Uniform { keys },
            Distribution::Zipf => Self::Zipf(Zipf::new(keys)),
            Distribution::Latest => Self::Latest(records),
        }
    }

    /// The next key's number.
    pub(crate) fn choose(&self, rng: &mut Rng) -> u64 {
        match self {
            Self::Uniform { keys } => rng.below(*keys),
            // Scatters the popular keys over the key space, as in real workloads.
            Self::Zipf(zipf) => mix(zipf.rank(rng)) % zipf.keys,
            Self::Latest(records) => {
                let keys = records.existing();
                keys - Zipf::new(keys).rank(rng)
            }
        }
    }
}

/// Samples ranks by rejection-inversion (Hörmann and Derflinger 1996), which needs no table for any number of keys.
#[derive(Debug)]
pub(crate) struct Zipf {
    keys: u64,
    low: f64,
    high: f64,
    accept: f64,
}

impl Zipf {
    fn new(keys: u64) -> Self {
        Self {
            keys,
            low: integral(1.5) - 1.0,
            high: integral(keys as f64 + 0.5),
            accept: 2.0 - inverse(integral(2.5) - 2f64.powf(-EXPONENT)),
        }
    }

    /// Draws a rank; 1 is the most popular.
    fn rank(&self, rng: &mut Rng) -> u64 {
        loop {
            let u = self.high + rng.unit() * (self.low - self.high);
            let x = inverse(u);
            let rank = (x.round() as u64).clamp(1, self.keys);
            let k = rank as f64;
            if k - x <= self.accept || u >= integral(k + 0.5) - k.powf(-EXPONENT) {
                return rank;
            }
        }
    }
}

/// The integral of `x^-EXPONENT`, up to a constant.
fn integral(x: f64) -> f64 {
    (x.powf(1.0 - EXPONENT) - 1.0) / (1.0 - EXPONENT)
}

/// The inverse of [`integral`].
fn inverse(y: f64) -> f64 {
    (y * (1.0 - EXPONENT) + 1.0).max(0.0).powf(1.0 / (1.0 - EXPONENT))
}

#[cfg(test)]
mod tests {
    use super::*;

    const DRAWS: u64 = 200_000;

    fn chooser(distribution: Distribution, keys: u64) -> Chooser {
        Chooser::new(distribution, keys, Arc::new(Records::new(keys)))
    }

    #[test]
    fn uniform_draws_are_evenly_distributed() {
        let chooser = chooser(Distribution::Uniform, 10);
        let (mut rng, mut counts) = (Rng::new(1), [0u64; 10]);
        for _ in 0..DRAWS {
            counts[chooser.choose(&mut rng) as usize] += 1;
        }
        assert!(counts.iter().all(|count| (19_000..21_000).contains(count)), "{counts:?}");
    }

    #[test]
    fn zipf_ranks_follow_the_expected_frequencies() {
        for keys in [1, 2, 1000] {
            let (chooser, zipf) = (chooser(Distribution::Zipf, keys), Zipf::new(keys));
            let (mut rng, mut counts) = (Rng::new(1), vec![0u64; keys as usize + 1]);
            for _ in 0..DRAWS {
                counts[zipf.rank(&mut rng) as usize] += 1;
                assert!(chooser.choose(&mut rng) < keys);
            }
            let sum: f64 = (1..=keys).map(|k| (k as f64).powf(-EXPONENT)).sum();
            for k in [1, 2, 3, 10, 100].into_iter().filter(|k| *k <= keys) {
                let expected = DRAWS as f64 * (k as f64).powf(-EXPONENT) / sum;
                let seen = counts[k as usize] as f64;
                // Five standard deviations, from a fixed seed.
                assert!(
                    (seen - expected).abs() < 5.0 * expected.sqrt() + 1.0,
                    "{keys} {k}: {seen} {expected}"
                );
            }
        }
    }
    #[test]
    fn the_newest_records_are_read_most() {
        let records = Arc::new(Records::new(1000));
        let chooser = Chooser::new(Distribution::Latest, 1000, records.clone());
        let mut rng = Rng::new(1);
        let mut share = |newest: u64| {
            let hits = (0..DRAWS).filter(|_| chooser.choose(&mut rng) == newest).count();
            hits as f64 / DRAWS as f64
        };
        // The expected share is 1 divided by the sum of k^-0.99 over a thousand keys.
        assert!((0.12..0.14).contains(&share(999)));
        let added = records.insert();
        assert_eq!(share(added), 0.0, "it is not written yet");
        records.inserted(added);
        assert!((0.12..0.14).contains(&share(added)));
    }
}
