//! `tsquery`: lexemes combined by Boolean and phrase operators.

use super::literal::{check_lexeme, take_bytes, take_terminated, write_lexeme};
use crate::error::{Result, SqlError, state};

/// The most terms and operators of a query. All code that walks one recurses. Beyond it: `54001`.
const NODES_MAX: usize = 8192;

/// The greatest distance of a phrase operator.
pub(crate) const DISTANCE_MAX: u16 = 1 << 14;

/// A lexeme to search for.
#[derive(Debug, Default, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Term {
    pub text: String,
    /// A bit for each accepted weight. Zero accepts all.
    pub weights: u8,
    pub is_prefix: bool,
}

impl Term {
    pub(super) fn matches(&self, lexeme: &[u8]) -> bool {
        if self.is_prefix { lexeme.starts_with(self.text.as_bytes()) } else { lexeme == self.text.as_bytes() }
    }

    pub(super) fn accepts(&self, weight: u8) -> bool {
        self.weights == 0 || self.weights & 1 << weight != 0
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operator {
    Or,
    And,
    /// The right side starts this many positions after the left side ends.
    Phrase(u16),
}

impl Operator {
    pub(super) fn precedence(self) -> u8 {
        match self {
            Self::Or => 1,
            Self::And => 2,
            Self::Phrase(_) => 3,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Query {
    Term(Term),
    Not(Box<Query>),
    Binary(Operator, Box<Query>, Box<Query>),
}

/// A `tsquery`. The empty one matches nothing.
#[derive(Debug, Clone, PartialEq)]
pub struct TsQuery(pub Option<Query>);

pub(super) fn check_nodes(nodes: usize) -> Result<()> {
    if nodes <= NODES_MAX {
        return Ok(());
    }
    Err(SqlError::new(
        state::STATEMENT_TOO_COMPLEX,
        format!("tsquery has more than {NODES_MAX} lexemes and operators"),
    ))
}

impl Query {
    /// Combines two queries. An empty one is left out.
    pub fn join(operator: Operator, left: Option<Self>, right: Option<Self>) -> Option<Self> {
        match (left, right) {
            (Some(left), Some(right)) => Some(Self::Binary(operator, Box::new(left), Box::new(right))),
            (left, right) => left.or(right),
        }
    }

    pub fn negated(self) -> Self {
        Self::Not(Box::new(self))
    }

    /// Its nodes, each operator before its right and then its left operand.
    pub fn nodes(&self) -> impl Iterator<Item = &Self> {
        let mut pending = vec![self];
        std::iter::from_fn(move || {
            let node = pending.pop()?;
            match node {
                Self::Term(_) => {}
                Self::Not(inner) => pending.push(inner),
                Self::Binary(_, left, right) => pending.extend([&**left, &**right]),
            }
            Some(node)
        })
    }

    pub fn terms(&self) -> impl Iterator<Item = &Term> {
        self.nodes().filter_map(|node| if let Self::Term(term) = node { Some(term) } else { None })
    }

    /// The part that an index can search for. None if that excludes no document.
    pub fn indexable(&self) -> Option<Self> {
        match self {
            Self::Term(_) => Some(self.clone()),
            Self::Not(_) => None,
            Self::Binary(Operator::Or, left, right) => {
                Self::join(Operator::Or, Some(left.indexable()?), Some(right.indexable()?))
            }
            Self::Binary(operator, left, right) => Self::join(*operator, left.indexable(), right.indexable()),
        }
    }

    /// Writes the text format, in parentheses if its operator binds less than `precedence`.
    pub(super) fn write(&self, precedence: u8, out: &mut String) {
        match self {
            Self::Term(term) => {
                write_lexeme(&term.text, out);
                out.extend((term.is_prefix || term.weights != 0).then_some(':'));
                out.extend(term.is_prefix.then_some('*'));
                out.extend(
                    "ABCD"
                        .chars()
                        .zip([8, 4, 2, 1])
                        .filter(|(_, bit)| term.weights & bit != 0)
                        .map(|(label, _)| label),
                );
            }
            Self::Not(inner) => {
                out.push('!');
                inner.write(u8::MAX, out);
            }
            Self::Binary(operator, ..) if operator.precedence() < precedence => {
                out.push_str("( ");
                self.write(0, out);
                out.push_str(" )");
            }
            Self::Binary(operator, left, right) => {
                left.write(operator.precedence(), out);
                match operator {
                    Operator::Or => out.push_str(" | "),
                    Operator::And => out.push_str(" & "),
                    Operator::Phrase(1) => out.push_str(" <-> "),
                    Operator::Phrase(distance) => *out += &format!(" <{distance}> "),
                }
                right.write(operator.precedence() + u8::from(matches!(operator, Operator::Phrase(_))), out);
            }
        }
    }

    /// Appends the binary format of all nodes.
    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        for node in self.nodes() {
            match node {
                Self::Term(term) => out.extend(
                    [1, term.weights, term.is_prefix.into()].into_iter().chain(term.text.bytes()).chain([0]),
                ),
                Self::Not(_) => out.extend([2, 1]),
                Self::Binary(Operator::And, ..) => out.extend([2, 2]),
                Self::Binary(Operator::Or, ..) => out.extend([2, 3]),
                Self::Binary(Operator::Phrase(distance), ..) => {
                    out.extend([2, 4].into_iter().chain(distance.to_be_bytes()))
                }
            }
        }
    }

    /// Consumes the binary format of at most `nodes` nodes.
    pub(super) fn decode(rest: &mut &[u8], nodes: &mut usize) -> Option<Self> {
        *nodes = nodes.checked_sub(1)?;
        let operator = match take_bytes(rest)? {
            [1, weights @ 0..16] => {
                let is_prefix = take_bytes(rest)? != [0];
                let text =
                    take_terminated(rest).filter(|text| !text.is_empty() && check_lexeme(text).is_ok())?;
                return Some(Self::Term(Term {
                    text: str::from_utf8(text).ok()?.into(),
                    weights,
                    is_prefix,
                }));
            }
            [2, 1] => return Some(Self::decode(rest, nodes)?.negated()),
            [2, 2] => Operator::And,
            [2, 3] => Operator::Or,
            [2, 4] => Operator::Phrase(
                take_bytes(rest).map(u16::from_be_bytes).filter(|distance| *distance <= DISTANCE_MAX)?,
            ),
            _ => return None,
        };
        let right = Self::decode(rest, nodes)?;
        Self::join(operator, Some(Self::decode(rest, nodes)?), Some(right))
    }
}

impl TsQuery {
    /// Checks the size of a query.
    pub fn new(query: Option<Query>) -> Result<Self> {
        let query = Self(query);
        check_nodes(query.node_count()).map(|()| query)
    }

    pub fn node_count(&self) -> usize {
        self.0.iter().flat_map(Query::nodes).count()
    }

    pub(super) fn lexeme_bytes(&self) -> usize {
        self.0.iter().flat_map(Query::terms).map(|term| term.text.len() + 1).sum()
    }
}
