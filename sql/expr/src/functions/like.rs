//! `LIKE` patterns.

use trandb_sql_types::budget::spend;
use trandb_sql_types::error::{Result, SqlError, state};

/// The part of a pattern between two `%`: literals, each after a number of `_`.
type Segment = Vec<(usize, String)>;

/// A parsed pattern.
pub(crate) struct LikePattern {
    first: Segment,
    /// Each follows a `%`.
    others: Vec<Segment>,
}

/// Matches a segment at the start of a text, and returns the rest.
fn strip<'a>(segment: &Segment, mut text: &'a str) -> Option<&'a str> {
    for (skipped, literal) in segment {
        let mut characters = text.chars();
        for _ in 0..*skipped {
            characters.next()?;
        }
        text = characters.as_str().strip_prefix(literal.as_str())?;
    }
    Some(text)
}

/// Returns the text after the first match of a segment.
fn find<'a>(segment: &Segment, mut text: &'a str) -> Result<Option<&'a str>> {
    if let [(0, literal)] = &segment[..] {
        return Ok(
            memchr::memmem::find(text.as_bytes(), literal.as_bytes()).map(|at| &text[at + literal.len()..])
        );
    }
    let length: usize = segment.iter().map(|(skipped, literal)| skipped + literal.len()).sum();
    loop {
        spend(length.min(text.len()))?;
        let mut characters = text.chars();
        match (strip(segment, text), characters.next()) {
            (None, Some(_)) => text = characters.as_str(),
            (rest, _) => return Ok(rest),
        }
    }
}

impl LikePattern {
    /// # Errors
    /// `22025` if it ends with the escape character.
    pub(crate) fn new(pattern: &str, escape: Option<char>) -> Result<Self> {
        let (mut first, mut others) = (Segment::new(), Vec::new());
        let mut characters = pattern.chars();
        while let Some(character) = characters.next() {
            let segment = others.last_mut().unwrap_or(&mut first);
            let literal = match character {
                _ if Some(character) == escape => characters.next().ok_or_else(|| {
                    SqlError::new(
                        state::INVALID_ESCAPE_SEQUENCE,
                        "LIKE pattern must not end with escape character",
                    )
                })?,
                '%' => {
                    others.push(Segment::new());
                    continue;
                }
                '_' => {
                    match segment.last_mut() {
                        Some((skipped, literal)) if literal.is_empty() => *skipped += 1,
                        _ => segment.push((1, String::new())),
                    }
                    continue;
                }
                _ => character,
            };
            match segment.last_mut() {
                Some((_, text)) => text.push(literal),
                None => segment.push((0, literal.into())),
            }
        }
        Ok(Self { first, others })
    }

    /// # Errors
    /// The statement was cancelled.
    pub(crate) fn matches(&self, text: &str) -> Result<bool> {
        let Some(mut rest) = strip(&self.first, text) else { return Ok(false) };
        let Some((last, middle)) = self.others.split_last() else { return Ok(rest.is_empty()) };
        for segment in middle {
            let Some(after) = find(segment, rest)? else { return Ok(false) };
            rest = after;
        }

        let length = last.iter().map(|(skipped, literal)| skipped + literal.chars().count()).sum();
        let start = rest.char_indices().rev().take(length).last().map_or(rest.len(), |(at, _)| at);
        Ok(strip(last, &rest[start..]).is_some())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reference(text: &[char], pattern: &[char]) -> bool {
        match (text, pattern) {
            (_, []) => text.is_empty(),
            (_, ['%', rest @ ..]) => (0..=text.len()).any(|skipped| reference(&text[skipped..], rest)),
            ([first, text @ ..], [wanted, rest @ ..]) => {
                (*wanted == '_' || wanted == first) && reference(text, rest)
            }
            ([], _) => false,
        }
    }

    /// All words of up to five characters.
    fn words(alphabet: &[char]) -> Vec<Vec<char>> {
        let mut words = vec![Vec::new()];
        for next in 0.. {
            let word = words[next].clone();
            if word.len() == 5 {
                break;
            }
            words.extend(alphabet.iter().map(|last| [&word[..], &[*last]].concat()));
        }
        words
    }

    #[test]
    fn all_short_patterns_match_as_the_definition_says() {
        let texts = words(&['a', 'é']);
        for pattern in words(&['a', 'é', '%', '_']) {
            let parsed = LikePattern::new(&String::from_iter(&pattern), None).expect("has no escape");
            for text in &texts {
                let found = parsed.matches(&String::from_iter(text)).expect("is not cancelled");
                assert_eq!(found, reference(text, &pattern), "{text:?} LIKE {pattern:?}");
            }
        }
    }
}
