//! Decides whether a document matches a query.

use super::query::{Operator, Query, Term, TsQuery};
use super::vector::{Lexeme, Position, TsVector};
use crate::budget::{STEP, spend};
use crate::error::Result;
use crate::value::Scalar;

/// A whole document, or a part of one.
pub(super) trait Document {
    fn contains(&self, term: &Term) -> bool;

    /// The positions of a term, in any order. None if it occurs at unknown positions.
    fn positions(&self, term: &Term) -> Option<Vec<u32>>;

    /// The work of looking for one term.
    fn cost(&self) -> usize;
}

impl TsVector {
    /// The lexemes that a term names, whatever their weights.
    pub(super) fn find<'a>(&'a self, term: &'a Term) -> impl Iterator<Item = Lexeme<'a>> {
        self.lexemes().filter(|lexeme| term.matches(lexeme.text))
    }

    /// The operator `@@`.
    pub fn matches(&self, query: &TsQuery) -> Result<bool> {
        query.0.as_ref().map_or(Ok(false), |query| query.matches(self))
    }
}

impl Document for TsVector {
    fn contains(&self, term: &Term) -> bool {
        self.find(term)
            .any(|lexeme| lexeme.is_stripped() || lexeme.positions().any(|at| term.accepts(at.weight)))
    }

    fn positions(&self, term: &Term) -> Option<Vec<u32>> {
        let mut positions = Vec::new();
        for lexeme in self.find(term) {
            if lexeme.is_stripped() {
                return None;
            }
            positions.extend(
                lexeme.positions().filter(|at| term.accepts(at.weight)).map(|at| u32::from(at.number)),
            );
        }
        Some(positions)
    }

    fn cost(&self) -> usize {
        self.weight()
    }
}

/// An occurrence of a lexeme that the query names.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Hit<'a> {
    pub(super) position: Position,
    pub(super) lexeme: &'a [u8],
}

impl Hit<'_> {
    fn is_of(&self, term: &Term) -> bool {
        term.matches(self.lexeme) && term.accepts(self.position.weight)
    }
}

impl Document for &[Hit<'_>] {
    fn contains(&self, term: &Term) -> bool {
        self.iter().any(|hit| hit.is_of(term))
    }

    fn positions(&self, term: &Term) -> Option<Vec<u32>> {
        Some(self.iter().filter(|hit| hit.is_of(term)).map(|hit| hit.position.number.into()).collect())
    }

    fn cost(&self) -> usize {
        self.len() * STEP
    }
}

/// The places at which a part of a phrase matches.
#[derive(Default)]
struct Places {
    /// The positions at which the matches end, sorted.
    ends: Vec<u32>,
    /// It matches everywhere else instead.
    is_negated: bool,
    /// The distance from the start of a match to its end.
    width: u32,
}

impl Places {
    fn is_empty(&self) -> bool {
        self.ends.is_empty() && !self.is_negated
    }

    fn contains(&self, end: u32) -> bool {
        self.ends.binary_search(&end).is_ok() != self.is_negated
    }

    /// Extends each match at its end.
    fn widen(&mut self, width: u32) {
        self.ends.iter_mut().for_each(|end| *end += width - self.width);
        self.width = width;
    }

    fn combine(mut self, operator: Operator, mut right: Self) -> Self {
        if let Operator::Phrase(distance) = operator {
            self.widen(self.width + u32::from(distance) + right.width);
        } else {
            self.widen(self.width.max(right.width));
            right.widen(self.width);
        }
        let holds =
            |left: bool, right: bool| if operator == Operator::Or { left || right } else { left && right };
        let is_negated = holds(self.is_negated, right.is_negated);
        let mut ends = [&self.ends[..], &right.ends].concat();
        ends.retain(|end| holds(self.contains(*end), right.contains(*end)) != is_negated);
        ends.sort_unstable();
        ends.dedup();
        Self { ends, is_negated, width: self.width }
    }
}

impl Query {
    pub(super) fn matches(&self, document: &dyn Document) -> Result<bool> {
        Ok(match self {
            Self::Term(term) => spend(document.cost()).map(|()| document.contains(term))?,
            Self::Not(inner) => !inner.matches(document)?,
            Self::Binary(Operator::And, left, right) => left.matches(document)? && right.matches(document)?,
            Self::Binary(Operator::Or, left, right) => left.matches(document)? || right.matches(document)?,
            Self::Binary(Operator::Phrase(_), ..) => {
                self.places(document)?.is_some_and(|places| !places.is_empty())
            }
        })
    }

    /// None if the answer needs positions that the document lacks.
    fn places(&self, document: &dyn Document) -> Result<Option<Places>> {
        spend(document.cost())?;
        Ok(match self {
            Self::Term(term) => document.positions(term).map(|mut ends| {
                ends.sort_unstable();
                Places { ends, ..Places::default() }
            }),
            Self::Not(inner) => {
                inner.places(document)?.map(|places| Places { is_negated: !places.is_negated, ..places })
            }
            Self::Binary(operator, left, right) => {
                let (left, right) = (left.places(document)?, right.places(document)?);
                let is_empty = |side: &Option<Places>| side.as_ref().is_some_and(Places::is_empty);
                match (operator, is_empty(&left), is_empty(&right)) {
                    (_, false, false) => left.zip(right).map(|(left, right)| left.combine(*operator, right)),
                    (Operator::Or, false, true) => left,
                    (Operator::Or, true, false) => right,
                    _ => Some(Places::default()),
                }
            }
        })
    }
}
