//! Applies the steps of a fragment to a batch, as far as they can be vectorized.

use super::join::precedes_parent;
use super::{HashJoin, Parent, Step};
use crate::plan::Expr;
use crate::vectorized::{Batch, Input, NO_ROW};
use trandb_sql_catalog::stored::Entry;

/// The filtering that remains for row-wise evaluation.
#[derive(Default)]
pub(super) struct Residual<'a> {
    /// The number of leading steps that the selected rows have passed, apart from `predicates`.
    pub(super) passed: usize,
    /// Conjuncts of those steps, each with the position of its step.
    pub(super) predicates: Vec<(usize, &'a Expr)>,
    /// If steps are counted: the selection after each step that has no such conjunct.
    pub(super) selections: Vec<Vec<usize>>,
}

/// `parents` begins at or before the first child's parent. If steps are counted, no step sees a row that may yet fail an earlier one.
pub(super) fn apply<'a>(
    steps: &'a [Step],
    batch: &mut Batch<'a>,
    parents: &'a [Entry<'a>],
    counts_steps: bool,
) -> Residual<'a> {
    let mut residual = Residual::default();
    for (position, step) in steps.iter().enumerate() {
        let applied = match step {
            Step::Keep(predicate) => {
                let conjuncts = Expr::conjuncts_of(Some(predicate)).into_iter();
                let left = conjuncts.filter(|conjunct| batch.filter(conjunct).is_none());
                residual.predicates.extend(left.map(|conjunct| (position, conjunct)));
                Some(())
            }
            // It is optional.
            Step::RuntimeFilter(column, filter) => {
                batch.filter_integers(*column, |key| filter.passes(key)).or(Some(()))
            }
            Step::Make(exprs) => {
                batch.project(exprs);
                Some(())
            }
            Step::Join(parent) if parent.only_filters => None,
            Step::Join(parent) => merge_join(parent, batch, parents),
            Step::HashJoin(join) => hash_join(join, batch),
            Step::Top(..) | Step::Ranks(_) => None,
        };
        if applied.is_none() {
            break;
        }
        residual.passed += 1;
        if counts_steps {
            if !residual.predicates.is_empty() {
                break;
            }
            residual.selections.push(batch.selection().to_vec());
        }
    }
    residual
}

fn hash_join<'a>(join: &'a HashJoin, batch: &mut Batch<'a>) -> Option<()> {
    let by_integer = match (&join.keys[..], join.table.dense_index()) {
        ([key], Some(index)) => batch.probe_integers(key, |key| index.first_match(key)),
        _ => None,
    };
    let rows = by_integer.or_else(|| batch.probe(&join.keys, |key| join.table.matches(key).next()))?;
    let (left, right) =
        (batch.current.clone(), batch.add_input(Input::Decoded(&join.table.rows), join.width, rows));
    batch.current = [&left[..], &right].concat().into();
    restrict(join.on.as_ref(), join.returns_matched(), batch)?;
    if !join.kind.returns_right() {
        batch.current = left;
    }
    Some(())
}

fn merge_join<'a>(join: &'a Parent, batch: &mut Batch<'a>, parents: &'a [Entry<'a>]) -> Option<()> {
    let (children, mut next) = (batch.entries(), 0);
    let find = |child: &usize| {
        let key = children[*child].0;
        next += parents[next..].iter().take_while(|(parent, _)| precedes_parent(parent, key)).count();
        if parents.get(next).is_some_and(|(parent, _)| key.starts_with(parent)) { next } else { NO_ROW }
    };
    let rows = batch.selection().iter().map(find).collect();
    let input = Input::stored(&join.reader, &parents[..parents.len().min(next + 1)]);
    let (child, returns_matched) = (batch.current.clone(), (!join.is_optional).then_some(true));

    batch.current = batch.add_input(input, join.reader.places.len(), rows);
    for step in &join.steps {
        match step {
            Step::Keep(predicate) => restrict(Some(predicate), returns_matched, batch)?,
            // An expression would not be NULL for a missing parent.
            Step::Make(exprs) if !join.is_optional || exprs.iter().all(|expr| expr.as_column().is_some()) => {
                batch.project(exprs);
            }
            _ => return None,
        }
    }
    let sides = if join.is_left { [&batch.current[..], &child] } else { [&child[..], &batch.current] };
    batch.current = sides.concat().into();
    restrict(join.on.as_ref(), returns_matched, batch)
}

/// Applies a join condition to the last input's matches, and removes the rows that the join does not return.
fn restrict<'a>(
    condition: Option<&'a Expr>,
    returns_matched: Option<bool>,
    batch: &mut Batch<'a>,
) -> Option<()> {
    if returns_matched == Some(true) {
        batch.retain_matched(true);
        return Expr::conjuncts_of(condition).into_iter().try_for_each(|conjunct| batch.filter(conjunct));
    }
    Expr::conjuncts_of(condition).into_iter().try_for_each(|conjunct| batch.restrict_matches(conjunct))?;
    if returns_matched == Some(false) {
        batch.retain_matched(false);
    }
    Some(())
}
