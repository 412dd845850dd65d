//! Compares the learned leaf search with binary search: `cargo run --release --example learned_index [FILE]`.
//!
//! `FILE` adds a key set, with one key per line. Each search depends on the previous result, and half of the keys are absent.

// A benchmark measures real time.
#![allow(clippy::disallowed_methods)]

use std::hint::black_box;
use std::time::Instant;
use trandb_cluster::learned::LearnedIndex;
use xxhash_rust::xxh3::xxh3_128;

const SEARCHES: usize = 1 << 14;
const ROUNDS: usize = 100;

fn random(seed: usize) -> u128 {
    xxh3_128(&seed.to_le_bytes())
}

/// The first 16 bytes as a number.
fn head(key: &[u8]) -> u128 {
    u128::from_be_bytes(std::array::from_fn(|at| key.get(at).copied().unwrap_or(0)))
}

/// Splits the keys into leaves of 64 to 127, and inserts the leaves in random order. Also returns the nanoseconds that the model costs per key.
fn build(keys: &[u128]) -> (LearnedIndex, f64) {
    let starts = std::iter::successors(Some(0), |start| Some(start + 64 + random(*start) as usize % 64));
    let mut starts: Vec<_> = starts.take_while(|start| *start < keys.len()).collect();
    starts.sort_by_key(|start| random(*start));
    let (mut index, mut plain) = (LearnedIndex::default(), Vec::new());
    let began = Instant::now();
    for key in starts.iter().map(|start| keys[*start]) {
        plain.insert(plain.partition_point(|other| *other < key), key);
    }
    let without_model = began.elapsed();
    for key in starts.iter().map(|start| keys[*start]) {
        index.insert(index.rank(key), key);
    }
    let extra = began.elapsed().saturating_sub(without_model * 2);
    assert_eq!(index.keys(), plain);
    (index, extra.as_nanos() as f64 / keys.len() as f64)
}

/// Nanoseconds per search.
#[inline(never)]
fn time(sought: &[u128], search: impl Fn(u128) -> usize) -> f64 {
    let began = Instant::now();
    black_box((0..SEARCHES).fold(0, |previous, at| search(sought[at ^ (previous & 1)])));
    began.elapsed().as_nanos() as f64 / SEARCHES as f64
}

fn report(name: &str, mut keys: Vec<u128>) {
    keys.sort_unstable();
    let (index, fitting) = build(&keys);
    let sought: Vec<_> =
        (0..SEARCHES).map(|at| keys[random(at) as usize % keys.len()] ^ (at as u128 & 1)).collect();
    let (mut binary, mut learned) = (f64::MAX, f64::MAX);
    for _ in 0..ROUNDS {
        binary = binary.min(time(&sought, |key| index.keys().partition_point(|other| *other < key)));
        learned = learned.min(time(&sought, |key| index.rank(key)));
    }
    let segments = index.segments().map_or("no model".to_owned(), |segments| segments.to_string());
    println!(
        "| {name} | {} | {segments} | {binary:.1} | {learned:.1} | {:.2} | {fitting:.1} |",
        keys.len(),
        binary / learned
    );
}

fn main() -> std::io::Result<()> {
    println!("| keys | count | segments | binary search, ns | learned, ns | speedup | fitting per key, ns |");
    for count in [10_000, 40_000, 100_000, 1_000_000, 4_000_000] {
        // A partition holds a random share of a table's keys.
        let integers = || (0..count).map(|at| at * 8 + random(at) as usize % 8);
        report("integers", integers().map(|key| head(&key.to_be_bytes())).collect());
        report("UUIDs", (0..count).map(random).collect());
        report("numbers as text", integers().map(|key| head(key.to_string().as_bytes())).collect());
    }
    if let Some(path) = std::env::args().nth(1) {
        let text = std::fs::read(&path)?;
        report(&path, text.split(|byte| *byte == b'\n').map(head).collect());
    }
    Ok(())
}
