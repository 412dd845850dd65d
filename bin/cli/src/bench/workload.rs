//! The load: a core workload of YCSB (Cooper et al. 2010), or a custom one defined by flags.
//!
//! A workload only supplies defaults for flags. A record is one value rather than YCSB's ten 100-byte fields, so updates write all of it.

use super::chooser::Rng;
use super::template::Kind;
use super::{Args, Distribution};
use std::str::FromStr;
use trandb_cluster::limits::SCAN_PAGE_ENTRIES_MAX;

/// The size of YCSB's records.
const RECORD_BYTES: u32 = 1000;

/// The core workloads of YCSB.
#[derive(clap::ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Workload {
    /// 50 % reads, 50 % updates, Zipf (session store).
    A,
    /// 95 % reads, 5 % updates, Zipf (photo tagging).
    B,
    /// 100 % reads, Zipf (user profiles).
    C,
    /// 95 % reads, mostly of the newest records, 5 % inserts (status updates).
    D,
    /// 95 % scans of 1 to 100 records, 5 % inserts, Zipf (threaded conversations).
    E,
    /// 50 % reads, 50 % read-modify-writes, Zipf. As in YCSB, each is a get and then a put on the same
    /// connection: `modify`, not the transaction `rmw`.
    F,
}

/// The load, with all defaults filled in.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Load {
    pub(crate) mix: Mix,
    pub(crate) distribution: Distribution,
    pub(crate) scan_limit: ScanLimit,
    pub(crate) value_bytes: u32,
}

impl Load {
    /// Flags take precedence over the workload, and the workload over the defaults.
    pub(crate) fn new(args: &Args) -> Self {
        let base = args.workload.map_or_else(Self::unnamed, Self::of);
        Self {
            mix: args.mix.unwrap_or(base.mix),
            distribution: args.distribution.unwrap_or(base.distribution),
            scan_limit: args.scan_limit.unwrap_or(base.scan_limit),
            value_bytes: args.value_bytes.unwrap_or(base.value_bytes),
        }
    }

    fn unnamed() -> Self {
        Self {
            mix: Mix::of(&[(Kind::Get, 50), (Kind::Put, 50)]),
            distribution: Distribution::Uniform,
            scan_limit: ScanLimit { least: 100, most: 100 },
            value_bytes: 100,
        }
    }

    fn of(workload: Workload) -> Self {
        let (mix, distribution) = match workload {
            Workload::A => ([(Kind::Get, 50), (Kind::Put, 50)], Distribution::Zipf),
            Workload::B => ([(Kind::Get, 95), (Kind::Put, 5)], Distribution::Zipf),
            Workload::C => ([(Kind::Get, 100), (Kind::Put, 0)], Distribution::Zipf),
            Workload::D => ([(Kind::Get, 95), (Kind::Insert, 5)], Distribution::Latest),
            Workload::E => ([(Kind::Scan, 95), (Kind::Insert, 5)], Distribution::Zipf),
            Workload::F => ([(Kind::Get, 50), (Kind::Modify, 50)], Distribution::Zipf),
        };
        let scan_limit = ScanLimit { least: 1, most: 100 };
        Self { mix: Mix::of(&mix), distribution, scan_limit, value_bytes: RECORD_BYTES }
    }
}

/// The weight of each request type, indexed by [`Kind`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Mix([u32; Kind::ALL.len()]);

impl FromStr for Mix {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut mix = [0; Kind::ALL.len()];
        for part in text.split(',') {
            let (name, share) = part.split_once(':').ok_or(format!("not KIND:SHARE: {part}"))?;
            let kind = Kind::ALL.into_iter().find(|kind| kind.name() == name);
            let kind = kind.ok_or(format!("unknown kind: {name}"))?;
            mix[kind as usize] =
                share.parse::<u16>().map_err(|_| format!("not a share from 0 to 65535: {share}"))?.into();
        }
        match mix.iter().sum::<u32>() {
            0 => Err("all shares are zero".to_owned()),
            _ => Ok(Self(mix)),
        }
    }
}

impl Mix {
    fn of(shares: &[(Kind, u32)]) -> Self {
        let mut mix = [0; Kind::ALL.len()];
        for (kind, share) in shares {
            mix[*kind as usize] = *share;
        }
        Self(mix)
    }

    pub(crate) fn share(self, kind: Kind) -> u32 {
        self.0[kind as usize]
    }

    /// Whether the mix reads keys that must already exist.
    pub(crate) fn reads(self) -> bool {
        Kind::ALL.into_iter().any(|kind| kind.reads() && self.share(kind) > 0)
    }

    /// Maps a random number to a request type, according to the weights.
    pub(crate) fn choose(self, random: u64) -> Kind {
        let mut rest = (random % u64::from(self.0.iter().sum::<u32>())) as u32;
        for kind in Kind::ALL {
            match rest.checked_sub(self.share(kind)) {
                Some(less) => rest = less,
                None => return kind,
            }
        }
        unreachable!("the remainder is below the sum of the shares")
    }
}

/// The number of keys that a scan requests, distributed uniformly from `least` to `most`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ScanLimit {
    least: u32,
    most: u32,
}

impl FromStr for ScanLimit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let number = |text: &str| {
            let number =
                text.parse().ok().filter(|number| (1..=SCAN_PAGE_ENTRIES_MAX as u32).contains(number));
            number.ok_or(format!("not a number from 1 to {SCAN_PAGE_ENTRIES_MAX}: {text}"))
        };
        let (least, most) = text.split_once('-').unwrap_or((text, text));
        let limit = Self { least: number(least)?, most: number(most)? };
        if limit.least > limit.most { Err(format!("{least} is more than {most}")) } else { Ok(limit) }
    }
}

impl std::fmt::Display for ScanLimit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.least == self.most {
            true => write!(f, "{}", self.most),
            false => write!(f, "{}-{}", self.least, self.most),
        }
    }
}

impl ScanLimit {
    pub(crate) fn choose(self, rng: &mut Rng) -> u32 {
        self.least + rng.below(u64::from(self.most - self.least) + 1) as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        args: Args,
    }

    fn load(line: &str) -> Load {
        let words = ["bench"].into_iter().chain(line.split_whitespace());
        Load::new(&Line::try_parse_from(words).expect("is a good line").args)
    }

    #[test]
    fn mix_is_parsed_and_its_weights_are_followed() {
        let mix: Mix = "get:3,scan:1".parse().expect("good");
        assert_eq!(mix, Mix::of(&[(Kind::Get, 3), (Kind::Scan, 1)]));
        let mut counts = [0; Kind::ALL.len()];
        for random in 0..400 {
            counts[mix.choose(random) as usize] += 1;
        }
        assert_eq!((counts[Kind::Get as usize], counts[Kind::Scan as usize]), (300, 100));
        for text in ["", "get", "get:x", "take:1", "get:0", "get:-1", "get:70000"] {
            assert!(text.parse::<Mix>().is_err(), "{text}");
        }
    }

    #[test]
    fn workloads_are_shorthands_for_flags() {
        for (workload, flags) in [
            ("a", "--mix get:50,put:50 --distribution zipf"),
            ("b", "--mix get:95,put:5 --distribution zipf"),
            ("c", "--mix get:100 --distribution zipf"),
            ("d", "--mix get:95,insert:5 --distribution latest"),
            ("e", "--mix scan:95,insert:5 --distribution zipf"),
            ("f", "--mix get:50,modify:50 --distribution zipf"),
        ] {
            let flags = load(&format!("{flags} --scan-limit 1-100 --value-bytes 1000"));
            assert_eq!(load(&format!("--workload {workload}")), flags, "{workload}");
        }
    }

    #[test]
    fn flags_win_over_the_workload() {
        let load = load("--workload d --distribution uniform --value-bytes 10 --scan-limit 7");
        assert_eq!((load.distribution, load.value_bytes), (Distribution::Uniform, 10));
        assert_eq!((load.scan_limit, load.mix.share(Kind::Insert)), (ScanLimit { least: 7, most: 7 }, 5));
        assert!(Line::try_parse_from(["bench", "--workload", "a", "--mix", "get:1"]).is_err());
    }

    #[test]
    fn scan_lengths_are_evenly_distributed() {
        let limit: ScanLimit = "1-100".parse().expect("good");
        let (mut rng, mut counts) = (Rng::new(1), [0u32; 101]);
        for _ in 0..100_000 {
            counts[limit.choose(&mut rng) as usize] += 1;
        }
        assert_eq!(counts[0], 0);
        assert!(counts[1..].iter().all(|count| (800..1200).contains(count)), "{counts:?}");
        for text in ["", "0", "5-", "9-8", "1-1000000"] {
            assert!(text.parse::<ScanLimit>().is_err(), "{text}");
        }
    }
}
