//! Turns a user's text into a `tsquery`.

use super::configuration::Configuration;
use super::literal::eat;
use super::query::{Operator, Term, TsQuery};
use super::query_parser::{Fragment, parse};
use crate::error::Result;

/// Whether a character separates the words of a web search, and has no other meaning.
fn is_separator(character: char) -> bool {
    character.is_whitespace() || "!&|()<".contains(character)
}

/// The text after the operator `or`. At the end of the text it is an ordinary word.
fn after_or(text: &str) -> Option<&str> {
    let (word, rest) = text.split_at_checked(2)?;
    let after = rest.strip_prefix(|next: char| !next.is_alphanumeric() && !"-_".contains(next))?;
    (word.eq_ignore_ascii_case("or") && !after.trim_start().is_empty()).then_some(rest)
}

impl Configuration {
    /// Joins the lexemes of a text. They inherit the weights and the prefix flag of `model`.
    fn joined(self, text: &str, operator: Operator, model: &Term) -> Result<Fragment> {
        let words = self.words(text)?;
        let end = words.iter().rposition(Option::is_some).map_or(0, |last| last + 1);
        let mut joined: Option<Fragment> = None;
        for word in words.into_iter().take(end).skip_while(Option::is_none) {
            let next =
                word.map(|text| Fragment::of(Term { text, ..*model })).transpose()?.unwrap_or_default();
            joined = Some(match joined {
                Some(joined) => joined.join(operator, next)?,
                None => next,
            });
        }
        Ok(joined.unwrap_or_default())
    }

    /// `to_tsquery`
    pub fn query(self, text: &str) -> Result<TsQuery> {
        parse(text, &|term| self.joined(&term.text, Operator::Phrase(1), &term))
    }

    /// `plainto_tsquery`
    pub fn plain_query(self, text: &str) -> Result<TsQuery> {
        Ok(TsQuery(self.joined(text, Operator::And, &Term::default())?.query))
    }

    /// `phraseto_tsquery`
    pub fn phrase_query(self, text: &str) -> Result<TsQuery> {
        Ok(TsQuery(self.joined(text, Operator::Phrase(1), &Term::default())?.query))
    }

    /// `websearch_to_tsquery`, for which no text is a syntax error.
    pub fn web_query(self, mut rest: &str) -> Result<TsQuery> {
        let (mut alternatives, mut conjunction) = (Fragment::default(), Fragment::default());
        while !rest.is_empty() {
            conjunction = conjunction.join(Operator::And, self.web_operand(&mut rest)?)?;
            rest = rest.trim_start_matches(is_separator);
            if let Some(after) = after_or(rest) {
                alternatives = alternatives.join(Operator::Or, std::mem::take(&mut conjunction))?;
                rest = after;
            }
        }
        Ok(TsQuery(alternatives.join(Operator::Or, conjunction)?.query))
    }

    /// Consumes a word or a quoted phrase, with the minus signs before it.
    fn web_operand(self, rest: &mut &str) -> Result<Fragment> {
        let (signs, text);
        (signs, *rest) =
            rest.split_at(rest.find(|next| next != '-' && !is_separator(next)).unwrap_or(rest.len()));
        (text, *rest) = if eat(rest, '"') {
            rest.split_once('"').unwrap_or((*rest, ""))
        } else {
            let end =
                rest.char_indices().skip(1).find(|(_, next)| is_separator(*next) || "\":".contains(*next));
            rest.split_at(end.map_or(rest.len(), |(at, _)| at))
        };
        let operand = self.joined(text, Operator::Phrase(1), &Term::default())?;
        signs.matches('-').try_fold(operand, |operand, _| operand.negated())
    }
}
