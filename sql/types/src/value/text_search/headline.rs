//! `ts_headline`: selects excerpts of a document, and marks the words of a query in them.

use super::configuration::Configuration;
use super::literal::eat;
use super::matching::Hit;
use super::parser::{Kind, Token, tokens};
use super::query::{Query, Term, TsQuery};
use super::vector::Position;
use crate::budget::{STEP, spend};
use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use crate::value::{from_text, size};
use std::cmp::Reverse;
use std::ops::Range;

/// The options of `ts_headline`.
pub struct Headline {
    start: String,
    stop: String,
    delimiter: String,
    words_min: usize,
    words_max: usize,
    short_word: usize,
    fragments_max: usize,
    shows_all: bool,
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(state::INVALID_PARAMETER_VALUE, message)
}

/// Consumes `name = value`. The value may be quoted.
fn take_option<'a>(rest: &mut &'a str) -> Option<(&'a str, String)> {
    let (name, after) = rest.split_once('=')?;
    *rest = after.trim_start();
    let (mut value, mut part);
    if let Some(quote) = ['\'', '"'].into_iter().find(|quote| eat(rest, *quote)) {
        value = String::new();
        loop {
            (part, *rest) = rest.split_once(quote)?;
            value += part;
            if !eat(rest, quote) {
                break;
            }
            value.push(quote);
        }
    } else {
        (part, *rest) = rest.split_at(rest.find(is_separator).unwrap_or(rest.len()));
        value = Some(part).filter(|part| !part.is_empty())?.to_owned();
    }
    *rest = rest.trim_start_matches(is_separator);
    Some((name.trim().trim_matches('"'), value))
}

fn is_separator(character: char) -> bool {
    character == ',' || character.is_whitespace()
}

impl Headline {
    pub fn parse(list: &str) -> Result<Self> {
        let (start, stop, delimiter) = ("<b>".into(), "</b>".into(), " ... ".into());
        let mut options = Self {
            start,
            stop,
            delimiter,
            words_min: 15,
            words_max: 35,
            short_word: 3,
            fragments_max: 0,
            shows_all: false,
        };
        let mut rest = list.trim_start_matches(is_separator);
        while !rest.is_empty() {
            let malformed =
                || SqlError::new(state::SYNTAX_ERROR, format!("invalid parameter list format: \"{list}\""));
            let (name, value) = take_option(&mut rest).ok_or_else(malformed)?;
            let number = || {
                let number =
                    from_text(&value, Type::Int4)?.as_int().and_then(|number| usize::try_from(number).ok());
                number.ok_or_else(|| invalid(format!("{name} must not be negative")))
            };
            match &*name.to_lowercase() {
                "startsel" => options.start = value,
                "stopsel" => options.stop = value,
                "fragmentdelimiter" => options.delimiter = value,
                "minwords" => options.words_min = number()?,
                "maxwords" => options.words_max = number()?,
                "shortword" => options.short_word = number()?,
                "maxfragments" => options.fragments_max = number()?,
                "highlightall" => {
                    options.shows_all = from_text(&value, Type::Bool).is_ok_and(|value| value.is_true())
                }
                _ => return Err(invalid(format!("unrecognized headline parameter: \"{name}\""))),
            }
        }
        if !options.shows_all && !(1..options.words_max).contains(&options.words_min) {
            return Err(invalid("MinWords must be positive and less than MaxWords"));
        }
        Ok(options)
    }

    /// The headline of a text.
    pub fn of(&self, text: &str, configuration: Configuration, query: &TsQuery) -> Result<String> {
        let document = Document::new(text, configuration, query, self)?;
        let mut excerpts = match &query.0 {
            _ if self.shows_all && self.fragments_max == 0 => Vec::from_iter(Some(0..document.tokens.len())),
            Some(query) if self.fragments_max == 0 => {
                document.best_excerpt(&document.covers(query)?).into_iter().collect()
            }
            Some(query) => document.fragments(&document.covers(query)?)?,
            None => Vec::new(),
        };
        if excerpts.is_empty() {
            excerpts.push(0..document.after_words(0, self.words_min));
        }
        excerpts.sort_by_key(|excerpt| excerpt.start);

        let (mut out, mut end) = (String::new(), excerpts[0].start);
        for excerpt in excerpts {
            if excerpt.start > end {
                out += &self.delimiter;
            }
            end = excerpt.end;
            for at in excerpt {
                match document.tokens[at] {
                    Token { kind, .. } if kind.is_compound() => {}
                    Token { kind: Kind::Tag, .. } if !self.shows_all => out.push(' '),
                    Token { text, .. } if document.is_hit(at) => {
                        out.extend([&*self.start, text, &*self.stop])
                    }
                    Token { text, .. } => out += text,
                }
                size::check(out.len())?;
            }
        }
        Ok(out)
    }
}

/// A run of tokens.
type Excerpt = Range<usize>;

struct Document<'a> {
    options: &'a Headline,
    tokens: Vec<Token<'a>>,
    /// The tokens that the query names: index, position and lexeme.
    hits: Vec<(usize, Position, String)>,
    /// The indexes of the tokens that count as words.
    words: Vec<usize>,
}

impl<'a> Document<'a> {
    fn new(
        text: &'a str,
        configuration: Configuration,
        query: &TsQuery,
        options: &'a Headline,
    ) -> Result<Self> {
        let (tokens, mut hits) = (tokens(text)?, Vec::new());
        let terms: Vec<&Term> = query.0.iter().flat_map(Query::terms).collect();
        let known =
            tokens.iter().enumerate().filter_map(|(at, token)| Some((at, configuration.dictionary(*token)?)));
        for ((at, dictionary), number) in known.zip(1..) {
            spend((8 + terms.len()) * STEP)?;
            if let Some(lexeme) = dictionary.lexeme(tokens[at].text)
                && let Some(term) = terms.iter().find(|term| term.matches(lexeme.as_bytes()))
            {
                // A text has no weights, so the hit takes one that its term accepts.
                hits.push((at, Position::new(number, term.weights.max(1).ilog2() as u8), lexeme));
            }
        }
        let is_word = |at: &usize| {
            !matches!(tokens[*at].kind, Kind::Blank | Kind::Tag) && !tokens[*at].kind.is_compound()
        };
        Ok(Self { options, words: (0..tokens.len()).filter(is_word).collect(), tokens, hits })
    }

    fn words_before(&self, at: usize) -> usize {
        self.words.partition_point(|word| *word < at)
    }

    fn word_count(&self, excerpt: &Excerpt) -> usize {
        self.words_before(excerpt.end) - self.words_before(excerpt.start)
    }

    fn hits_in(&self, excerpt: &Excerpt) -> &[(usize, Position, String)] {
        let [first, end] =
            [excerpt.start, excerpt.end].map(|at| self.hits.partition_point(|(hit, ..)| *hit < at));
        &self.hits[first..end]
    }

    fn is_hit(&self, at: usize) -> bool {
        !self.hits_in(&(at..at + 1)).is_empty()
    }

    /// The end of the excerpt with this start and this many words.
    fn after_words(&self, start: usize, count: usize) -> usize {
        let Some(last) = count.checked_sub(1) else { return start };
        self.words.get(self.words_before(start) + last).map_or(self.tokens.len(), |word| word + 1)
    }

    /// The start of the excerpt with this end and this many words.
    fn before_words(&self, end: usize, count: usize) -> usize {
        if count == 0 {
            end
        } else {
            self.words_before(end).checked_sub(count).map_or(0, |first| self.words[first])
        }
    }

    /// An excerpt should not begin or end with a short word, a number or punctuation.
    fn is_good_end(&self, at: usize) -> bool {
        use Kind::{Blank, Decimal, Entity, Protocol, Scientific, Signed, Tag, Unsigned, Version};
        let Token { kind, text } = self.tokens[at];
        let is_poor = matches!(
            kind,
            Blank | Tag | Protocol | Entity | Scientific | Version | Decimal | Signed | Unsigned
        );
        !is_poor && !kind.is_compound() && text.len() > self.options.short_word || self.is_hit(at)
    }

    /// For each hit, the shortest excerpt from there that matches the query, unless it is far too long to show.
    fn covers(&self, query: &Query) -> Result<Vec<Excerpt>> {
        let tokens_max =
            (10 * self.options.words_max).max(100).saturating_mul(self.options.fragments_max.max(1));
        let hits: Vec<Hit<'_>> = self
            .hits
            .iter()
            .map(|(_, position, lexeme)| Hit { position: *position, lexeme: lexeme.as_bytes() })
            .collect();
        let mut covers = Vec::new();
        for (first, (start, ..)) in self.hits.iter().enumerate() {
            for last in (first..hits.len()).take_while(|last| self.hits[*last].0 - start < tokens_max) {
                if query.matches(&&hits[first..=last])? {
                    covers.push(*start..self.hits[last].0 + 1);
                    break;
                }
            }
        }
        Ok(covers)
    }

    /// Lengthens or shortens a cover to the wanted number of words.
    fn fitted(&self, cover: &Excerpt) -> Excerpt {
        let Headline { words_min, words_max, .. } = *self.options;
        let [shortest, longest] = [words_min, words_max].map(|count| self.after_words(cover.start, count));
        if self.word_count(cover) >= words_max {
            let too_long = self.after_words(cover.start, words_min + 1) - 1;
            return cover.start
                ..(too_long..longest).rfind(|at| self.is_good_end(*at)).map_or(too_long, |at| at + 1);
        }
        let end = (shortest.max(cover.end)..longest).find(|end| self.is_good_end(end - 1)).unwrap_or(longest);
        if self.word_count(&(cover.start..end)) >= words_min {
            return cover.start..end;
        }
        let [latest, earliest] = [words_min, words_max].map(|count| self.before_words(end, count));
        (earliest..=latest).rfind(|at| self.is_good_end(*at)).unwrap_or(earliest)..end
    }

    fn best_excerpt(&self, covers: &[Excerpt]) -> Option<Excerpt> {
        let quality = |(cover, excerpt): &(&Excerpt, Excerpt)| {
            Reverse((
                excerpt.end >= cover.end,
                self.hits_in(excerpt).len(),
                self.is_good_end(excerpt.end - 1),
            ))
        };
        covers.iter().map(|cover| (cover, self.fitted(cover))).min_by_key(quality).map(|(_, excerpt)| excerpt)
    }

    /// The pieces of covers with the most hits, each with some context.
    fn fragments(&self, covers: &[Excerpt]) -> Result<Vec<Excerpt>> {
        let mut pieces = Vec::new();
        for cover in covers {
            let mut rest = cover.clone();
            while let Some(&(start, ..)) = self.hits_in(&rest).first() {
                spend(STEP)?;
                let limit = rest.end.min(self.after_words(start, self.options.words_max) + 1);
                rest.start = self.hits_in(&(start..limit)).last().map_or(start, |(last, ..)| *last) + 1;
                pieces.push(start..rest.start);
            }
        }
        pieces.sort_by_cached_key(|piece| (Reverse(self.hits_in(piece).len()), self.word_count(piece)));

        let mut chosen: Vec<Excerpt> = Vec::new();
        for piece in pieces {
            spend(chosen.len() * STEP)?;
            if chosen.len() < self.options.fragments_max
                && chosen.iter().all(|other| other.end <= piece.start || piece.end <= other.start)
            {
                chosen.push(self.with_context(&piece, &chosen));
            }
        }
        Ok(chosen)
    }

    /// Adds words on both sides of a piece, up to the fragments around it.
    fn with_context(&self, piece: &Excerpt, others: &[Excerpt]) -> Excerpt {
        let spare = |start| self.options.words_max.saturating_sub(self.word_count(&(start..piece.end)));
        let before = others.iter().map(|other| other.end).filter(|end| *end <= piece.start);
        let earliest = before.fold(self.before_words(piece.start, spare(piece.start) / 2), usize::max);
        let start = (earliest..piece.start).find(|at| self.is_good_end(*at)).unwrap_or(piece.start);

        let after = others.iter().map(|other| other.start).filter(|start| *start >= piece.end);
        let latest = after.fold(self.after_words(piece.end, spare(start)), usize::min);
        start..(piece.end..latest).rfind(|at| self.is_good_end(*at)).map_or(piece.end, |at| at + 1)
    }
}
