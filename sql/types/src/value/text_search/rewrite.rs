//! `ts_rewrite`: replaces a part of a query. The order of the operands of `&` and `|` does not matter.

use super::query::{Operator, Query, Term, TsQuery, check_nodes};
use crate::budget::{STEP, spend};
use crate::error::Result;

impl Query {
    /// Appends the operands of a chain of one operator.
    fn operands<'a>(&'a self, operator: Operator, operands: &mut Vec<&'a Self>) {
        match self {
            Self::Binary(own, left, right) if *own == operator => {
                [left, right].into_iter().for_each(|side| side.operands(operator, operands))
            }
            _ => operands.push(self),
        }
    }

    /// The operator and operands of a chain of `&` or of `|`.
    fn chain(&self) -> Option<(Operator, Vec<&Self>)> {
        let Self::Binary(operator @ (Operator::And | Operator::Or), ..) = self else { return None };
        let mut operands = Vec::new();
        self.operands(*operator, &mut operands);
        Some((*operator, operands))
    }

    /// A form that is equal for queries that differ only in the order of operands and in the flags of terms.
    fn canonical(&self) -> Option<Self> {
        spend(8 * STEP).ok()?;
        match self {
            _ if let Some((operator, operands)) = self.chain() => {
                let mut operands: Vec<_> = operands.into_iter().map(Self::canonical).collect();
                operands.sort();
                operands.into_iter().fold(None, |left, right| Self::join(operator, left, right))
            }
            Self::Term(term) => Some(Self::Term(Term { text: term.text.clone(), ..Term::default() })),
            Self::Not(inner) => inner.canonical().map(Self::negated),
            Self::Binary(operator, left, right) => Self::join(*operator, left.canonical(), right.canonical()),
        }
    }
}

struct Rewrite<'a> {
    /// In canonical form.
    target: &'a Query,
    substitute: &'a TsQuery,
    added_nodes: usize,
}

impl Rewrite<'_> {
    fn substitute(&mut self) -> Result<Option<Query>> {
        self.added_nodes += self.substitute.node_count();
        check_nodes(self.added_nodes).map(|()| self.substitute.0.clone())
    }

    /// The operands of a chain without those of the target, if it has them all.
    fn others<'q>(&self, operator: Operator, mut operands: Vec<&'q Query>) -> Option<Vec<&'q Query>> {
        for wanted in self.target.chain().filter(|(own, _)| *own == operator)?.1 {
            operands
                .remove(operands.iter().position(|operand| operand.canonical().as_ref() == Some(wanted))?);
        }
        Some(operands)
    }

    fn apply(&mut self, query: &Query) -> Result<Option<Query>> {
        spend(STEP)?;
        match query {
            _ if query.canonical().as_ref() == Some(self.target) => self.substitute(),
            _ if let Some((operator, operands)) = query.chain() => {
                let others = self.others(operator, operands.clone());
                let substitute = if others.is_some() { self.substitute()? } else { None };
                let mut rewritten = None;
                for operand in others.unwrap_or(operands) {
                    rewritten = Query::join(operator, rewritten, self.apply(operand)?);
                }
                Ok(Query::join(operator, rewritten, substitute))
            }
            Query::Term(_) => Ok(Some(query.clone())),
            Query::Not(inner) => Ok(self.apply(inner)?.map(Query::negated)),
            Query::Binary(operator, left, right) => {
                Ok(Query::join(*operator, self.apply(left)?, self.apply(right)?))
            }
        }
    }
}

impl TsQuery {
    pub fn rewritten(&self, target: &Self, substitute: &Self) -> Result<Self> {
        match (&self.0, target.0.as_ref().and_then(Query::canonical)) {
            (Some(query), Some(target)) => {
                Self::new(Rewrite { target: &target, substitute, added_nodes: 0 }.apply(query)?)
            }
            _ => Ok(self.clone()),
        }
    }
}
