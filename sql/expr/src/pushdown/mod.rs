//! Pushdown: plan fragments that run at the partition leaders, so that fewer rows travel and nodes share the work.
//!
//! A fragment filters, projects, joins and partially aggregates the rows of a scan. It is self-contained: an expression that needs the
//! database or the catalog is not pushed down.

mod batches;
mod count;
mod distinct;
mod hash_join;
mod join;
mod large;
mod lookup;
mod page;
mod pages;
mod ranks;
mod run;
mod runtime_filter;
mod top;

pub use count::{Count, StepCounts};
pub use hash_join::{HashJoin, HashTable};
pub use join::Parent;
pub use large::Incomplete;
pub use lookup::Lookup;
pub use page::PackedPage;
pub use pages::{PageSource, Progress};
pub use ranks::{RankLimit, Ranking};
pub use run::Run;
pub use runtime_filter::RuntimeFilter;

use crate::plan::{Aggregate, Expr, SortKey};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use trandb_sql_catalog::definitions::Semantics;
use trandb_sql_catalog::stored::RowReader;
use trandb_sql_types::data_types::PinnedTypes;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::zone::Zone;
use trandb_sql_types::value::{DateOrder, Row, pack, unpack};

/// See the [module](self).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Fragment {
    pub reader: RowReader,
    pub steps: Vec<Step>,
    /// The grouping keys and the aggregates.
    pub groups: Option<(Vec<Expr>, Vec<Aggregate>)>,
    pub zone: Zone,
    #[serde(default)]
    pub date_order: DateOrder,
    /// The start times of the transaction and of the statement.
    pub times: (i64, i64),
    /// Unless it is the default, a fragment is encoded as a pair of this and the rest.
    #[serde(skip)]
    pub semantics: Semantics,
    /// The rows are counted after each step, for `EXPLAIN ANALYZE`. A node that cannot decode the field leaves the fragment to its
    /// sender.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub counts_steps: bool,
    /// The types that arrived with it. The receiver's catalog may not have them.
    #[serde(skip)]
    pub types: PinnedTypes,
}

/// An operation on each row.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Step {
    /// A filter.
    Keep(Expr),
    /// A projection.
    Make(Vec<Expr>),
    /// It is left out unless its value in this column passes.
    #[serde(rename = "Sieve")]
    RuntimeFilter(usize, RuntimeFilter),
    /// It is left out once this many others sort before it. This is the last step.
    Top(Vec<SortKey>, usize),
    /// It is joined with its parent row, at most once in a fragment. A node that cannot decode this step leaves the fragment to its sender.
    Join(Box<Parent>),
    /// It is joined with a row of a hash table.
    HashJoin(Box<HashJoin>),
    /// It is left out once enough others of its window partition sort before it. This is the last step.
    Ranks(Box<RankLimit>),
}

impl Step {
    /// The join, if it looks its rows up.
    pub fn as_lookup(&self) -> Option<(&HashJoin, &Lookup)> {
        let Self::HashJoin(join) = self else { return None };
        Some((join, join.lookup.as_ref()?))
    }
}

/// Rows that a fragment returns.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct Found {
    /// The rows, or groups with their partial aggregate states.
    pub rows: Vec<Row>,
    /// The row counts for them.
    pub count: Count,
}

/// The results of a fragment, from all partitions.
pub trait FragmentResults: Send + Sync {
    /// Returns the next batch, or `None` at the end.
    fn next(&mut self) -> BoxFuture<'_, Result<Option<Found>>>;
}

fn broken(why: impl ToString) -> SqlError {
    SqlError::new(state::INTERNAL_ERROR, format!("cannot decode a plan fragment: {}", why.to_string()))
}

impl Fragment {
    /// Whether it filters or aggregates rows, instead of returning all of them.
    pub fn reduces_rows(&self) -> bool {
        self.groups.is_some() || self.steps.iter().any(|step| !matches!(step, Step::Make(_)))
    }

    /// Whether it has a `DISTINCT` aggregate, so that one run must read all rows of a token.
    pub fn needs_whole_tokens(&self) -> bool {
        self.groups.iter().flat_map(|(_, aggregates)| aggregates).any(|aggregate| aggregate.distinct)
    }

    /// The number of hash tables that it carries.
    pub fn broadcast_tables(&self) -> usize {
        self.steps.iter().filter(|step| matches!(step, Step::HashJoin(join) if join.lookup.is_none())).count()
    }

    /// Each with the position of its step.
    fn lookups(&self) -> impl Iterator<Item = (usize, &Lookup)> {
        self.steps.iter().enumerate().filter_map(|(position, step)| Some((position, step.as_lookup()?.1)))
    }

    pub fn parent(&self) -> Option<&Parent> {
        self.steps.iter().find_map(|step| if let Step::Join(parent) = step { Some(&**parent) } else { None })
    }

    /// The keyspaces that its joins read. They must be placed by the first key column, like the scanned one.
    pub fn joined_keyspaces(&self) -> impl Iterator<Item = &str> {
        let looked_up = self.lookups().map(|(_, lookup)| &*lookup.keyspace);
        self.parent().map(|parent| &*parent.keyspace).into_iter().chain(looked_up)
    }

    /// Encodes it for another node.
    ///
    /// # Errors
    /// No error is expected.
    pub fn to_bytes(&self) -> Result<Bytes> {
        let encoded = match self.semantics == Semantics::default() {
            true => rmp_serde::to_vec(self),
            false => rmp_serde::to_vec(&(self.semantics, self)),
        };
        encoded.map(Bytes::from).map_err(broken)
    }

    /// Decodes a fragment from another node.
    ///
    /// # Errors
    /// `XX000` if it contains anything that this node does not support.
    pub fn from_bytes(bytes: &[u8]) -> Result<Self> {
        let (decoded, types) = PinnedTypes::collect(|| Self::decode(bytes));
        Ok(Self { types, ..decoded? })
    }

    fn decode(bytes: &[u8]) -> Result<Self> {
        /// MessagePack's marker of an array with two elements.
        const PAIR: u8 = 0x92;
        if bytes.first() != Some(&PAIR) {
            return rmp_serde::from_slice(bytes).map_err(broken);
        }
        let (semantics, rest): (Semantics, Self) = rmp_serde::from_slice(bytes).map_err(broken)?;
        Ok(Self { semantics, ..rest })
    }
}

/// Encodes rows for another node.
pub fn rows_to_bytes(rows: &[Row]) -> Bytes {
    let mut packed = Vec::new();
    rows.iter().for_each(|row| pack(row, &mut packed));
    packed.into()
}

/// Decodes rows from another node.
///
/// # Errors
/// `XX001`.
pub fn rows_from_bytes(mut bytes: &[u8]) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    while !bytes.is_empty() {
        rows.push(unpack(&mut bytes)?);
    }
    Ok(rows)
}
