//! Joins.

use super::Scan;
use super::derived::Derived;
use super::{Access, Estimate, Expr, Plan};
use serde::{Deserialize, Serialize};

/// Joins two inputs. Without `keys`, every pair of rows is tested.
#[derive(Debug, Clone, PartialEq)]
pub struct Join {
    pub kind: JoinKind,
    pub left: Plan,
    pub left_width: usize,
    pub right: Plan,
    pub right_width: usize,
    /// The join condition, on the left columns followed by the right ones.
    pub on: Option<Expr>,
    /// Further conditions: an expression on the left row equals one on the right row.
    pub keys: Vec<(Expr, Expr)>,
    /// An R-tree of the right rows finds the candidates of a [spatial predicate](super::SpatialJoinKey) in `on`.
    pub is_spatial: bool,
    /// The right plan refers to the left row and runs once for each.
    pub is_lateral: bool,
    /// Set if the right input is a scan whose matching rows an index can find.
    pub lookup: Option<Lookup>,
    pub estimate: Option<Estimate>,
    /// See [`Join::has_ordered_effects`].
    pub derived: Derived<bool>,
}

/// The kinds of join.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
    /// Returns the left rows that have a match, without the right columns.
    Semi,
    /// Returns the left rows that have none.
    Anti,
}

/// Index lookups as an alternative to a hash table. The executor chooses by the actual number of left rows.
#[derive(Debug, Clone, PartialEq)]
pub struct Lookup {
    /// Replaces the access path of the right scan. Its expressions refer to the left row.
    pub access: Access,
    /// The number of left rows for which lookups cost as much as the hash table. None: the left order must be kept, which a hash
    /// join does not do if it spills.
    pub break_even: Option<usize>,
    /// Lookups are expected to be cheaper.
    pub is_preferred: bool,
    /// The sides were exchanged: the lookups replace the left scan, and use the right rows once these are in the hash table.
    pub is_of_left: bool,
}

impl JoinKind {
    /// Whether left rows without a match are returned.
    pub fn preserves_left(self) -> bool {
        matches!(self, Self::Left | Self::Full | Self::Anti)
    }

    /// Whether right rows without a match are returned.
    pub fn preserves_right(self) -> bool {
        matches!(self, Self::Right | Self::Full)
    }

    /// Whether the output includes the right columns.
    pub fn returns_right(self) -> bool {
        !matches!(self, Self::Semi | Self::Anti)
    }
}

impl Join {
    /// Whether a consumer could notice that it reads further left rows before it returns the pairs of one. The join must be finished.
    pub fn has_ordered_effects(&self) -> bool {
        *self.derived.get(|| {
            self.left.is_volatile()
                || self.left.reads_cte()
                || self.is_lateral && self.right.is_volatile()
                || self.on.as_ref().is_some_and(Expr::has_effects)
        })
    }

    pub fn new(kind: JoinKind, left: Plan, right: Plan, on: Option<Expr>) -> Self {
        let (left_width, right_width) = (left.width(), right.width());
        Self {
            kind,
            left,
            left_width,
            right,
            right_width,
            on,
            keys: Vec::new(),
            is_spatial: false,
            is_lateral: false,
            lookup: None,
            estimate: None,
            derived: Derived::default(),
        }
    }

    /// The right scan and its access path, if that finds at most one row for each left row.
    #[inline]
    pub fn unique_lookup(&self) -> Option<(&Scan, &Access)> {
        let (Some(Lookup { access, is_of_left: false, .. }), Plan::Scan(scan)) = (&self.lookup, &self.right)
        else {
            return None;
        };
        (access.finds_one_row(&scan.table) && scan.table.compression().is_none()).then_some((scan, access))
    }

    pub fn width(&self) -> usize {
        self.left_width + if self.kind.returns_right() { self.right_width } else { 0 }
    }
}

impl From<Join> for Plan {
    fn from(join: Join) -> Self {
        Self::Join(Box::new(join))
    }
}
