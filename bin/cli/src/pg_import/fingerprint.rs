//! Describes the state of objects as text that fits in a comment. Each line has an object's name, a tab, and a hash of its state.

use std::collections::BTreeSet;

/// The words of a name that are kept.
const NAME_WORDS_MAX: usize = 12;

/// The objects that one message names.
const LISTED_MAX: usize = 20;

pub(super) fn line(name: &str, state: &str) -> String {
    let words: Vec<&str> = name.split_whitespace().take(NAME_WORDS_MAX).collect();
    format!("{}\t{:016x}\n", words.join(" "), xxhash_rust::xxh3::xxh3_64(state.as_bytes()))
}

fn entries(fingerprint: &str) -> BTreeSet<(&str, &str)> {
    fingerprint.lines().filter_map(|line| line.split_once('\t')).collect()
}

pub(super) fn is_empty(fingerprint: &str) -> bool {
    entries(fingerprint).is_empty()
}

/// The names of the objects that were added, changed or removed.
pub(super) fn changes(old: &str, new: &str) -> Vec<String> {
    let (old, new) = (entries(old), entries(new));
    let mut names: Vec<String> =
        old.symmetric_difference(&new).map(|(name, _)| crate::output::escaped(name, usize::MAX)).collect();
    names.dedup();
    names
}

/// A message with one name on each further line.
pub(super) fn listed(message: &str, names: &[String]) -> String {
    let mut lines = vec![format!("{message}:")];
    lines.extend(names.iter().take(LISTED_MAX).cloned());
    if names.len() > LISTED_MAX {
        lines.push(format!("and {} more", names.len() - LISTED_MAX));
    }
    lines.join("\n  ")
}
