//! The Snowball stemmers.
//!
//! PostgreSQL 15 has those of Snowball 2.2, and no crate has all of them. `qdrant_rust_stemmers` is a little older, and `frostem` is newer. Snowball 2.2
//! differs from the older one only for the letters named here.

use frostem::Algorithm;
use qdrant_rust_stemmers::Algorithm as Older;

/// The stem of a word in lower case, as in PostgreSQL 15.
pub(super) fn stem(word: &str, algorithm: Algorithm) -> String {
    // Snowball 3 has rules of its own for apostrophes, and for these French words.
    let is_newer_french = || {
        word.strip_prefix("ni").is_some_and(|rest| rest.starts_with(['a', 'e', 'é', 'o']))
            || ["ais", "aise", "aises", "oux"].iter().any(|ending| word.ends_with(ending))
    };
    let has = |is_meant: fn(char) -> bool| word.contains(is_meant) && !word.contains('\'');
    let older = match algorithm {
        Algorithm::Danish if !has(|letter| !matches!(letter, 'a'..='z' | 'æ' | 'å' | 'ø')) => {
            Older::Danish
        }
        Algorithm::DutchPorter => Older::Dutch,
        Algorithm::English => Older::English,
        Algorithm::Finnish if !has(|letter| !matches!(letter, 'a'..='z' | 'ä' | 'ö')) => Older::Finnish,
        Algorithm::French if !has(|letter| matches!(letter, 'ë' | 'ï')) || is_newer_french() => {
            Older::French
        }
        Algorithm::German => Older::German,
        Algorithm::Hungarian => Older::Hungarian,
        Algorithm::Italian => Older::Italian,
        Algorithm::Norwegian => Older::Norwegian,
        Algorithm::Portuguese => Older::Portuguese,
        Algorithm::Romanian => Older::Romanian,
        Algorithm::Russian if !word.contains('ё') => Older::Russian,
        Algorithm::Spanish => Older::Spanish,
        Algorithm::Swedish => Older::Swedish,
        Algorithm::Turkish => Older::Turkish,
        _ => return legacy_stem(word, algorithm),
    };
    let stem = qdrant_rust_stemmers::Stemmer::create(older).stem(word);
    if stem.is_empty() { word.to_owned() } else { stem.into_owned() }
}

/// The stem of Snowball 3, for the databases of cluster version 11.
pub(super) fn legacy_stem(word: &str, algorithm: Algorithm) -> String {
    frostem::Stemmer::new(algorithm).stem(word).into_owned()
}
