//! Leaving out what nobody needs: columns that are not looked at are not read, and rows are as narrow as can be.

use super::{Join, Plan, Scan, is_movable};
use crate::error::Result;
use crate::exec::{RowReader, needs_database};
use crate::expr::{AheadKind, Comparison, Expr, Kind};
use crate::types::Type;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Columns of a plan's rows that are looked at; none: all of them.
type Needed = Option<BTreeSet<usize>>;

/// Columns that are still there, by their places before; none: all of them.
struct Kept(Option<Vec<usize>>);

impl Kept {
    const ALL: Self = Self(None);

    /// Where a column is now. One that was left out is nowhere.
    fn place(&self, before: usize) -> usize {
        match &self.0 {
            None => before,
            Some(kept) => kept.binary_search(&before).unwrap_or(usize::MAX),
        }
    }

    /// How many columns there are now, of so many before.
    fn width(&self, before: usize) -> usize {
        self.0.as_ref().map_or(before, Vec::len)
    }

    fn places(&self, before: usize) -> Vec<usize> {
        self.0.clone().unwrap_or_else(|| (0..before).collect())
    }
}

/// These columns, and those that some expressions look at.
fn with<'a>(needed: &Needed, exprs: impl IntoIterator<Item = &'a Expr>) -> Needed {
    let mut all = needed.clone()?;
    exprs.into_iter().for_each(|expr| expr.columns(0, &mut |column| all.extend([column])));
    Some(all)
}

/// Columns of the row that is `depth` queries around stand elsewhere.
fn moved<'a>(to: &'a dyn Fn(usize) -> usize) -> impl FnMut(&Expr, usize) -> Option<Expr> + 'a {
    |expr, depth| match expr.kind {
        Kind::Column { level, index } if level == depth => {
            Some(Expr { kind: Kind::Column { level, index: to(index) }, ..expr.clone() })
        }
        _ => None,
    }
}

impl Plan {
    /// Leaves out columns that nobody looks at. For whole plans: conditions that come later may need more.
    ///
    /// # Errors
    /// Where the catalog has a value that cannot be read.
    pub fn leave_out_columns(&mut self) -> Result<()> {
        let mut result = Ok(());
        self.replace(0, &mut |expr, _| {
            let Kind::Ahead(ahead) = &expr.kind else { return None };
            let mut ahead = ahead.clone();
            let plan = match &mut Arc::make_mut(&mut ahead).what {
                AheadKind::Scalar(plan) | AheadKind::Exists(plan) | AheadKind::Array(plan) => plan,
                AheadKind::Quantified { left, plan, .. } if !left.iter().any(needs_database) => plan,
                _ => return None,
            };
            if let Err(error) = plan.leave_out_columns() {
                result = Err(error);
            }
            Some(Expr { kind: Kind::Ahead(ahead), ..expr.clone() })
        });
        result?;
        self.narrow(None).map(drop)
    }

    /// Leaves out what is not needed, here and below.
    fn narrow(&mut self, needed: Needed) -> Result<Kept> {
        if let Self::Join(join) = self {
            match join.with_smaller_side_kept() {
                Some(exchanged) => *self = exchanged,
                None => return join.narrow(needed),
            }
        }
        let own = self.parts().0;
        let with_own = with(&needed, own.iter().copied());
        let only_own = with(&Some(BTreeSet::new()), own);
        let (below, hands_on) = match self {
            Self::Scan(scan) => return scan.narrow(with_own),
            Self::Project { exprs, .. } => {
                let kept = keep_exprs(exprs, needed);
                let needed = with(&Some(BTreeSet::new()), &*exprs);
                self.narrow_input(needed)?;
                return Ok(kept);
            }
            Self::Filter { .. } | Self::Sort { .. } | Self::Limit { .. } | Self::Distinct { .. } => {
                (with_own, true)
            }
            Self::Aggregate(_) | Self::Set { .. } => (only_own, false),
            _ => (None, false),
        };
        let kept = self.narrow_input(below)?;
        Ok(if hands_on { kept } else { Kept::ALL })
    }

    fn narrow_input(&mut self, needed: Needed) -> Result<Kept> {
        let mut kept = Kept::ALL;
        for (input, _) in self.inputs_mut() {
            kept = input.narrow(needed.clone())?;
        }
        if kept.0.is_some() {
            for expr in self.exprs_mut() {
                expr.replace(0, &mut moved(&|column| kept.place(column)));
            }
        }
        Ok(kept)
    }
}

/// Keeps the expressions that are needed, and those that do more than compute.
fn keep_exprs(exprs: &mut Vec<Expr>, needed: Needed) -> Kept {
    let Some(needed) = needed.filter(|_| !exprs.iter().any(|expr| matches!(expr.kind, Kind::Rows(_)))) else {
        return Kept::ALL;
    };
    let is_kept = |place: &usize| needed.contains(place) || !is_movable(&exprs[*place]);
    let kept: Vec<usize> = (0..exprs.len()).filter(is_kept).collect();
    *exprs = kept.iter().map(|place| exprs[*place].clone()).collect();
    Kept(Some(kept))
}

impl Scan {
    fn narrow(&mut self, needed: Needed) -> Result<Kept> {
        let kept = Kept(needed.map(|needed| needed.into_iter().collect()));
        if let Some(places) = &kept.0 {
            self.reader = Some(Arc::new(RowReader::new(&self.table, places)?));
            if let Some(filter) = &mut self.filter {
                filter.replace(0, &mut moved(&|column| kept.place(column)));
            }
        }
        Ok(kept)
    }
}

impl Join {
    fn narrow(&mut self, needed: Needed) -> Result<Kept> {
        self.drop_known_conditions();
        let width = self.left_width;
        let (mut left, mut right) = (None, None);
        if let Some(mut pairs) = with(&needed, &self.on) {
            // Keys say of the right row what the whole pair calls otherwise.
            self.keys
                .iter()
                .for_each(|(_, key)| key.columns(0, &mut |column| pairs.extend([width + column])));
            self.keys.iter().for_each(|(key, _)| key.columns(0, &mut |column| pairs.extend([column])));
            if self.is_lateral {
                self.right.columns(1, &mut |column| pairs.extend([column]));
            }
            right = Some(pairs.split_off(&width).into_iter().map(|column| column - width).collect());
            left = Some(pairs);
        }
        let (left, right) = (self.left.narrow(left)?, self.right.narrow(right)?);
        let left_width = left.width(width);
        let to = |column: usize| match column.checked_sub(width) {
            None => left.place(column),
            Some(column) => left_width.saturating_add(right.place(column)),
        };
        self.on.iter_mut().for_each(|on| on.replace(0, &mut moved(&to)));
        for (of_left, of_right) in &mut self.keys {
            of_left.replace(0, &mut moved(&|column| left.place(column)));
            of_right.replace(0, &mut moved(&|column| right.place(column)));
        }
        if self.is_lateral {
            self.right.replace(1, &mut moved(&|column| left.place(column)));
        }
        let kept = match (&left.0, &right.0) {
            (None, None) => Kept::ALL,
            _ => {
                let rights = right.places(self.right_width).into_iter().map(|column| width + column);
                Kept(Some(left.places(width).into_iter().chain(rights).collect()))
            }
        };
        (self.left_width, self.right_width) = (left_width, right.width(self.right_width));
        Ok(kept)
    }

    /// Pairs that were found by their keys need not be asked whether these are equal.
    fn drop_known_conditions(&mut self) {
        let width = self.left_width;
        let is_known = |condition: &Expr| {
            let Kind::Compare { op: Comparison::Equal, left, right } = &condition.kind else { return false };
            let is_pair = |(key, other): &(Expr, Expr)| {
                let other = other.moved(&|column| width + column);
                (*key == **left && other == **right) || (*key == **right && other == **left)
            };
            left.ty != Type::Record && self.keys.iter().any(is_pair)
        };
        let on = self.on.take().map(Expr::conjuncts).unwrap_or_default();
        self.on = Expr::all(on.into_iter().filter(|condition| !is_known(condition)).collect());
    }
}
