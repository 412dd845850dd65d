//! Trigrams as `pg_trgm` defines them: those of each word in lower case, with two spaces before it and one after.

use super::parser::is_word_character;
use crate::budget::{STEP, reserve, spend};
use crate::error::Result;
use std::collections::BTreeMap;

pub type Trigram = [char; 3];

/// The part of the second text that the first is compared with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Measure {
    Whole,
    /// The most similar run of trigrams.
    Word,
    /// The most similar run of whole words.
    StrictWord,
}

/// The lower case of a character, as one character.
pub fn lower(character: char) -> char {
    character.to_lowercase().next().unwrap_or(character)
}

/// The trigrams of a text in order. None stands for any number of unknown characters.
fn sequence(characters: impl Iterator<Item = Option<char>>) -> impl Iterator<Item = Trigram> {
    const BOUNDARY: [Option<char>; 2] = [Some(' '); 2];
    let mut before = BOUNDARY;
    characters.chain([Some(' ')]).filter_map(move |next| {
        let next = next.map(|next| if is_word_character(next) { lower(next) } else { ' ' });
        let [first, second] = before;
        before = if next == Some(' ') { BOUNDARY } else { [second, next] };
        Some([first?, second?, next?]).filter(|trigram| *trigram != [' '; 3])
    })
}

fn set(characters: impl Iterator<Item = Option<char>>) -> Vec<Trigram> {
    let mut trigrams: Vec<Trigram> = sequence(characters).collect();
    trigrams.sort_unstable();
    trigrams.dedup();
    trigrams
}

/// The trigrams of a text, sorted.
pub fn distinct(text: &str) -> Vec<Trigram> {
    set(text.chars().map(Some))
}

/// Trigrams that every match of a `LIKE` or `ILIKE` pattern has.
pub fn of_like(pattern: &str) -> Vec<Trigram> {
    let mut characters = pattern.chars();
    let known = std::iter::from_fn(|| match characters.next()? {
        '%' | '_' => Some(None),
        '\\' => Some(characters.next()),
        other => Some(Some(other)),
    });
    // The lower case of a dotted capital I may have two characters.
    set(known.map(|next| next.filter(|next| !matches!(next, 'İ' | '\u{307}'))))
}

/// Trigrams that every match of a regular expression has. Only the literal text before its first group, class or escape is examined.
pub fn of_regex(pattern: &str) -> Vec<Trigram> {
    let mut known = Vec::new();
    let is_simple = !pattern.contains('|') && !pattern.contains("(?") && !pattern.starts_with('*');
    for character in pattern.chars().take_while(|next| is_simple && !"([\\".contains(*next)) {
        if "*?{".contains(character) {
            known.pop();
        }
        if character == '{' {
            break;
        }
        // If case is ignored, `ı` also matches `I`, which is indexed as `i`.
        let is_ambiguous = character.to_uppercase().any(|upper| lower(upper) != lower(character));
        known.push(Some(character).filter(|next| !is_ambiguous && !"*?+.^$".contains(*next)));
    }
    let start = (!pattern.starts_with('^')).then_some(None);
    set(start.into_iter().chain(known.into_iter().skip(usize::from(start.is_none()))).chain([None]))
}

/// The distinct trigrams of a text or a part of it.
#[derive(Default, Clone, Copy)]
struct Counts {
    all: usize,
    /// Those that the other text has too.
    shared: usize,
}

impl Counts {
    fn similarity(self, other: usize) -> f32 {
        self.shared as f32 / (self.all + other - self.shared).max(1) as f32
    }
}

impl Measure {
    /// The share of trigrams that two texts have in common.
    pub fn similarity(self, first: &str, second: &str) -> Result<f32> {
        reserve((first.len() + second.len()) * 2 * size_of::<Trigram>())?;
        let wanted = distinct(first);
        if self != Self::Whole {
            return self.of_best_run(&wanted, &sequence(second.chars().map(Some)).collect::<Vec<_>>());
        }
        let found = distinct(second);
        let shared = found.iter().filter(|trigram| wanted.binary_search(trigram).is_ok()).count();
        Ok(Counts { all: found.len(), shared }.similarity(wanted.len()))
    }

    /// Slides a window over the text. After each extension, it drops the leading trigrams that lower its similarity.
    fn of_best_run(self, wanted: &[Trigram], text: &[Trigram]) -> Result<f32> {
        let is_shared = |trigram: &Trigram| wanted.binary_search(trigram).is_ok();
        let may_start = |trigram: &Trigram| self == Self::Word || trigram[1] == ' ';
        let may_end =
            |trigram: &Trigram| if self == Self::Word { is_shared(trigram) } else { trigram[2] == ' ' };
        let (mut best, mut start, mut window, mut last_seen) =
            (0.0_f32, 0, Counts::default(), BTreeMap::new());
        for (end, trigram) in text.iter().enumerate() {
            if last_seen.insert(trigram, end).is_none_or(|last| last < start) {
                window =
                    Counts { all: window.all + 1, shared: window.shared + usize::from(is_shared(trigram)) };
            }
            if !may_end(trigram) {
                continue;
            }
            spend((end - start) * STEP)?;
            let mut shorter = window;
            for (at, first) in text[..=end].iter().enumerate().skip(start) {
                if may_start(first) && shorter.similarity(wanted.len()) > window.similarity(wanted.len()) {
                    (start, window) = (at, shorter);
                }
                if last_seen[first] == at {
                    shorter = Counts {
                        all: shorter.all - 1,
                        shared: shorter.shared - usize::from(is_shared(first)),
                    };
                }
            }
            best = best.max(window.similarity(wanted.len()));
        }
        Ok(best)
    }
}
