//! Sampled stacks, as folded text and in pprof's format.

use flate2::Compression;
use flate2::write::GzEncoder;
use prost::Message;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::Write;

/// The size of folded text, which must fit in one response. The rarest stacks beyond it are summed in one line.
const FOLDED_BYTES_MAX: usize = 3 << 20;

/// When and how often the stacks were sampled.
pub(super) struct Timing {
    pub(super) began_ms: u64,
    pub(super) seconds: u32,
    pub(super) frequency: u32,
}

/// The number of samples of each stack.
#[derive(Default)]
pub(super) struct Stacks {
    /// The ID of each function, from 1.
    functions: BTreeMap<String, u64>,
    /// A stack consists of IDs, the innermost first.
    counts: BTreeMap<Vec<u64>, u64>,
}

impl Stacks {
    pub(super) fn add(&mut self, innermost_first: impl IntoIterator<Item = String>, count: u64) {
        if count == 0 {
            return;
        }
        let id = |name| {
            let next = self.functions.len() as u64 + 1;
            *self.functions.entry(name).or_insert(next)
        };
        let stack = innermost_first.into_iter().map(id).collect();
        *self.counts.entry(stack).or_default() += count;
    }

    pub(super) fn samples(&self) -> u64 {
        self.counts.values().sum()
    }

    /// The names, in the order of their IDs.
    fn names(&self) -> Vec<&str> {
        let mut names = vec![""; self.functions.len()];
        for (name, id) in &self.functions {
            names[*id as usize - 1] = name;
        }
        names
    }

    pub(super) fn to_folded(&self) -> Vec<u8> {
        // The name of an array type contains the separator.
        let names: Vec<_> = self.names().into_iter().map(|name| name.replace([';', '\n'], ",")).collect();
        let mut stacks: Vec<_> = self.counts.iter().collect();
        stacks.sort_by_key(|(_, count)| Reverse(**count));

        let (mut text, mut omitted) = (String::new(), 0);
        for (stack, count) in stacks {
            let frames: Vec<_> = stack.iter().rev().map(|id| names[*id as usize - 1].as_str()).collect();
            let line = format!("{} {count}\n", frames.join(";"));
            if text.len() + line.len() <= FOLDED_BYTES_MAX {
                text.push_str(&line);
            } else {
                omitted += count;
            }
        }
        if omitted > 0 {
            text.push_str(&format!("[rare stacks] {omitted}\n"));
        }
        text.into_bytes()
    }

    pub(super) fn to_pprof(&self, timing: &Timing) -> Vec<u8> {
        const UNITS: [&str; 5] = ["", "samples", "count", "cpu", "nanoseconds"];
        let (samples, cpu) = (ValueType { name: 1, unit: 2 }, ValueType { name: 3, unit: 4 });
        let period = 1_000_000_000 / u64::from(timing.frequency);
        let sample = |(stack, count): (&Vec<u64>, &u64)| Sample {
            locations: stack.clone(),
            values: vec![*count, count * period],
        };
        let ids = 1..=self.functions.len() as u64;

        let profile = ProfileMessage {
            sample_types: vec![samples, cpu],
            samples: self.counts.iter().map(sample).collect(),
            locations: ids.clone().map(|id| Location { id, lines: vec![Line { function: id }] }).collect(),
            functions: ids.map(|id| Function { id, name: UNITS.len() as u64 + id - 1 }).collect(),
            strings: UNITS.into_iter().chain(self.names()).map(str::to_owned).collect(),
            time_ns: timing.began_ms * 1_000_000,
            duration_ns: u64::from(timing.seconds) * 1_000_000_000,
            period_type: Some(cpu),
            period,
        };
        let mut gzip = GzEncoder::new(Vec::new(), Compression::default());
        gzip.write_all(&profile.encode_to_vec()).and_then(|()| gzip.finish()).expect("it writes to memory")
    }
}

/// The fields of `perftools.profiles.Profile` that a CPU profile needs. A name is an index into `strings`.
#[derive(Message)]
struct ProfileMessage {
    #[prost(message, repeated, tag = "1")]
    sample_types: Vec<ValueType>,
    #[prost(message, repeated, tag = "2")]
    samples: Vec<Sample>,
    #[prost(message, repeated, tag = "4")]
    locations: Vec<Location>,
    #[prost(message, repeated, tag = "5")]
    functions: Vec<Function>,
    #[prost(string, repeated, tag = "6")]
    strings: Vec<String>,
    #[prost(uint64, tag = "9")]
    time_ns: u64,
    #[prost(uint64, tag = "10")]
    duration_ns: u64,
    #[prost(message, optional, tag = "11")]
    period_type: Option<ValueType>,
    #[prost(uint64, tag = "12")]
    period: u64,
}

#[derive(Clone, Copy, Message)]
struct ValueType {
    #[prost(uint64, tag = "1")]
    name: u64,
    #[prost(uint64, tag = "2")]
    unit: u64,
}

#[derive(Message)]
struct Sample {
    #[prost(uint64, repeated, tag = "1")]
    locations: Vec<u64>,
    #[prost(uint64, repeated, tag = "2")]
    values: Vec<u64>,
}

#[derive(Message)]
struct Location {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(message, repeated, tag = "4")]
    lines: Vec<Line>,
}

#[derive(Message)]
struct Line {
    #[prost(uint64, tag = "1")]
    function: u64,
}

#[derive(Message)]
struct Function {
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(uint64, tag = "2")]
    name: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folded_text_is_bounded_and_counts_every_sample() {
        let mut stacks = Stacks::default();
        stacks.add(["[u8; 4]::fill".to_owned(), "main".to_owned()], 2);
        for number in 0..400 {
            stacks.add([format!("{number:010000}")], 1);
        }

        let text = String::from_utf8(stacks.to_folded()).expect("text");
        assert!(text.starts_with("main;[u8, 4]::fill 2\n") && text.len() < FOLDED_BYTES_MAX + 100);
        let count = |line: &str| line.rsplit(' ').next().and_then(|count| count.parse::<u64>().ok());
        assert_eq!(text.lines().map(count).sum::<Option<u64>>(), Some(402));
    }
}
