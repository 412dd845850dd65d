//! The input and output of `tsquery`.

use super::literal::{check_lexeme, eat, take_bytes, take_lexeme, take_number};
use super::query::{DISTANCE_MAX, Operator, Query, Term, TsQuery, check_nodes};
use super::vector::weight_of;
use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use crate::value::Scalar;

/// A part of a query whose stop words are removed. In a phrase they still take up positions.
#[derive(Default)]
pub(super) struct Fragment {
    pub(super) query: Option<Query>,
    /// The positions of removed words at either end. If no word is left, both are its width.
    before: u16,
    after: u16,
    nodes: usize,
}

impl Fragment {
    pub(super) fn of(term: Term) -> Result<Self> {
        check_lexeme(term.text.as_bytes())?;
        Ok(Self { query: Some(Query::Term(term)), nodes: 1, ..Self::default() })
    }

    pub(super) fn negated(self) -> Result<Self> {
        check_nodes(self.nodes + 1)?;
        Ok(Self { query: self.query.map(Query::negated), nodes: self.nodes + 1, ..self })
    }

    pub(super) fn join(self, mut operator: Operator, right: Self) -> Result<Self> {
        let nodes = self.nodes + right.nodes + usize::from(self.query.is_some() && right.query.is_some());
        check_nodes(nodes)?;
        let (before, after) = match (&mut operator, &self.query, &right.query) {
            (Operator::Phrase(distance), first, second) => {
                *distance = DISTANCE_MAX.min(self.after + *distance + right.before);
                (
                    if first.is_some() { self.before } else { *distance },
                    if second.is_some() { right.after } else { *distance },
                )
            }
            (_, None, None) => (self.before.max(right.before), self.after.max(right.after)),
            (_, None, Some(_)) => (right.before, right.after),
            (_, Some(_), None) => (self.before, self.after),
            (_, Some(_), Some(_)) => (0, 0),
        };
        Ok(Self { query: Query::join(operator, self.query, right.query), before, after, nodes })
    }
}

struct Parser<'a> {
    text: &'a str,
    rest: &'a str,
    normalize: &'a dyn Fn(Term) -> Result<Fragment>,
}

/// Parses the operator syntax. `normalize` turns each operand into lexemes.
pub(super) fn parse(text: &str, normalize: &dyn Fn(Term) -> Result<Fragment>) -> Result<TsQuery> {
    if text.trim().is_empty() {
        return Ok(TsQuery(None));
    }
    let mut parser = Parser { text, rest: text, normalize };
    let fragment = parser.expression(0, 0)?;
    if parser.rest.is_empty() { Ok(TsQuery(fragment.query)) } else { Err(parser.invalid()) }
}

impl<'a> Parser<'a> {
    fn invalid(&self) -> SqlError {
        SqlError::new(state::SYNTAX_ERROR, format!("syntax error in tsquery: \"{}\"", self.text))
    }

    /// Parses operands joined by operators that bind more than `precedence`.
    fn expression(&mut self, precedence: u8, depth: usize) -> Result<Fragment> {
        let mut left = self.operand(depth)?;
        while let Some((operator, rest)) =
            self.peek_operator()?.filter(|(operator, _)| operator.precedence() > precedence)
        {
            self.rest = rest;
            left = left.join(operator, self.expression(operator.precedence(), depth + 1)?)?;
        }
        Ok(left)
    }

    fn peek_operator(&mut self) -> Result<Option<(Operator, &'a str)>> {
        self.rest = self.rest.trim_start();
        let mut rest = self.rest;
        let operator = if eat(&mut rest, '&') {
            Operator::And
        } else if eat(&mut rest, '|') {
            Operator::Or
        } else if eat(&mut rest, '<') {
            let distance = if eat(&mut rest, '-') { Some(1) } else { take_number(&mut rest) };
            let distance = distance.filter(|_| eat(&mut rest, '>')).ok_or_else(|| self.invalid())?;
            Operator::phrase(distance.try_into().unwrap_or(i64::MAX))?
        } else {
            return Ok(None);
        };
        Ok(Some((operator, rest)))
    }

    fn operand(&mut self, depth: usize) -> Result<Fragment> {
        check_nodes(depth)?;
        self.rest = self.rest.trim_start();
        if eat(&mut self.rest, '!') {
            return self.operand(depth + 1)?.negated();
        }
        if eat(&mut self.rest, '(') {
            let inner = self.expression(0, depth + 1)?;
            return if eat(&mut self.rest, ')') { Ok(inner) } else { Err(self.invalid()) };
        }

        let text = if self.rest.starts_with(':') { None } else { take_lexeme(&mut self.rest, "!&|()<") };
        let mut term = Term { text: text.ok_or_else(|| self.invalid())?, ..Term::default() };
        if eat(&mut self.rest, ':') {
            for label in self.rest.chars() {
                match weight_of(label) {
                    Some(weight) => term.weights |= 1 << weight,
                    None if label == '*' => term.is_prefix = true,
                    None => break,
                }
                self.rest = &self.rest[1..];
            }
        }
        (self.normalize)(term)
    }
}

impl Operator {
    /// Checks the distance of a phrase operator.
    pub fn phrase(distance: i64) -> Result<Self> {
        u16::try_from(distance)
            .ok()
            .filter(|distance| *distance <= DISTANCE_MAX)
            .map(Self::Phrase)
            .ok_or_else(|| {
                let message = format!("distance in phrase operator must be between 0 and {DISTANCE_MAX}");
                SqlError::new(state::INVALID_PARAMETER_VALUE, message)
            })
    }
}

impl Scalar for TsQuery {
    const TYPE: Type = Type::Tsquery;

    fn parse(text: &str) -> Result<Self> {
        parse(text, &Fragment::of)
    }

    fn text(&self) -> String {
        let mut out = String::new();
        self.0.iter().for_each(|query| query.write(0, &mut out));
        out
    }

    fn read_binary(mut bytes: &[u8]) -> Result<Self> {
        let invalid = || SqlError::new(state::INVALID_BINARY_REPRESENTATION, "invalid binary tsquery");
        let mut nodes = u32::from_be_bytes(take_bytes(&mut bytes).ok_or_else(invalid)?) as usize;
        check_nodes(nodes)?;
        let query =
            if nodes == 0 { None } else { Some(Query::decode(&mut bytes, &mut nodes).ok_or_else(invalid)?) };
        if nodes == 0 && bytes.is_empty() { Ok(Self(query)) } else { Err(invalid()) }
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        out.extend((self.node_count() as u32).to_be_bytes());
        self.0.iter().for_each(|query| query.encode(out));
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        out.extend(
            [self.node_count(), self.lexeme_bytes()].into_iter().flat_map(|size| (size as u32).to_be_bytes()),
        );
        self.0.iter().for_each(|query| query.encode(out));
    }

    fn weight(&self) -> usize {
        self.node_count() * size_of::<Query>() + self.lexeme_bytes()
    }
}
