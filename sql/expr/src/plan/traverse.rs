//! The traversal of a quantified edge pattern.

use super::{Aggregate, Estimate, Expr, Plan, Scan};
use std::ops::Range;
use trandb_sql_catalog::definitions::Index;
use trandb_sql_catalog::row_version::scan_column;

/// The assumed number of walks from one vertex.
const WALKS: f64 = 100.0;

/// The assumed cost of a search from one vertex.
const SEARCH_COST: f64 = 1000.0;

/// Finds the walks between two vertices of each input row.
///
/// It returns the input columns, the number of edges, the aggregates and, if it [is open](Self::is_open), the key of the last vertex.
#[derive(Debug, Clone, PartialEq)]
pub struct Traversal {
    pub input: Plan,
    pub start: Endpoint,
    pub end: Endpoint,
    /// `start` is the right vertex of the pattern.
    pub is_reversed: bool,
    pub min_hops: u32,
    pub max_hops: u32,
    /// The keys of each vertex table, and then the matching rows of each edge table. An edge row begins with the aggregates' arguments.
    pub tables: Vec<Plan>,
    pub vertex_tables: usize,
    pub links: Vec<Link>,
    /// Over the edges of a walk, from left to right.
    pub aggregates: Vec<Aggregate>,
    pub walks: Walks,
}

/// A vertex that an input row names.
#[derive(Debug, Clone, PartialEq)]
pub struct Endpoint {
    pub table: usize,
    pub key: Vec<Expr>,
}

/// An edge table in one orientation.
#[derive(Debug, Clone, PartialEq)]
pub struct Link {
    pub table: usize,
    /// For the left and the right vertex: its table, and the columns of the edge row that hold its key.
    pub ends: [(usize, Range<usize>); 2],
    /// The other orientation already matches the loops.
    pub skips_loops: bool,
}

/// The walks between two vertices that the consumer needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Walks {
    All,
    OnePerLength,
    Shortest,
}

impl Traversal {
    /// Whether walks may end at any key of the table of `end`. A join above then checks that the vertex exists.
    pub fn is_open(&self) -> bool {
        self.end.key.is_empty()
    }

    pub fn width(&self) -> usize {
        let key = if self.is_open() { self.tables[self.end.table].width() } else { 0 };
        self.input.width() + 1 + self.aggregates.len() + key
    }

    pub fn estimate(&self, input: Estimate) -> Estimate {
        let rows = if self.is_open() { input.rows * WALKS } else { input.rows };
        Estimate { rows, startup: input.startup + SEARCH_COST, total: input.total + input.rows * SEARCH_COST }
    }

    /// Returns each set of columns by which rows of a table are looked up.
    pub fn keys_of(&self, table: usize) -> Vec<Range<usize>> {
        match self.links.iter().find(|link| link.table == table) {
            Some(link) => link.ends.iter().map(|(_, key)| key.clone()).collect(),
            None => std::iter::once(0..self.tables[table].width()).collect(),
        }
    }
}

/// A scan under an element table, in which an index finds the rows of a vertex.
pub struct Branch<'p> {
    pub scan: &'p Scan,
    /// The filters and projections above the scan, the lowest first.
    pub steps: Vec<&'p Plan>,
    /// As in [`Access`](super::Access).
    pub index: Option<usize>,
    /// For each leading column of the index, its position in the key.
    pub order: Vec<usize>,
}

impl<'p> Branch<'p> {
    /// Splits a plan into branches. None unless all its rows can be looked up by these columns.
    pub fn all_of(plan: &'p Plan, key: Vec<usize>) -> Option<Vec<Self>> {
        let below = |input, key| {
            let mut branches = Self::all_of(input, key)?;
            branches.iter_mut().for_each(|branch| branch.steps.push(plan));
            Some(branches)
        };
        match plan {
            Plan::Scan(scan) if scan.table.compression().is_none() => Some(vec![Self::of_scan(scan, &key)?]),
            Plan::Filter { input, .. } => below(input, key),
            Plan::Project { input, exprs } if !super::returns_sets(exprs) => {
                below(input, key.iter().map(|column| exprs[*column].as_column()).collect::<Option<_>>()?)
            }
            Plan::Limit { input, count: None, skip: None } => Self::all_of(input, key),
            Plan::Append { first, second } => {
                let mut branches = Self::all_of(first, key.clone())?;
                branches.extend(Self::all_of(second, key)?);
                Some(branches)
            }
            _ => None,
        }
    }

    /// Prefers the index that lacks the fewest of the scan's columns.
    fn of_scan(scan: &'p Scan, key: &[usize]) -> Option<Self> {
        let (table, id) = (&scan.table, |column: usize| scan_column(&scan.table, scan.ordinal(column)).id);
        let key: Vec<u32> = key.iter().copied().map(id).collect();
        let lacks = |index: &Index| {
            (0..scan.width()).filter(|column| index.needs().all(|own| own != id(*column))).count()
        };
        let secondary =
            table.indexes.iter().enumerate().map(|(position, index)| (lacks(index), Some(position), index));
        let ready =
            [(0, None, &table.rows)].into_iter().chain(secondary).filter(|(.., index)| !index.is_building);
        let (_, index, order) = ready
            .filter_map(|(lacks, position, index)| Some((lacks, position, index.leading(&key)?)))
            .min()?;
        Some(Self { scan, steps: Vec::new(), index, order })
    }
}
