//! Table scans and their access paths.

use super::{Estimate, Expr, Kind, Nearest, SpatialAccess};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Index, Table};
use trandb_sql_catalog::index::{SearchColumn, SearchOperator};
use trandb_sql_catalog::stored::RowReader;

/// Reads the rows of a table.
#[derive(Debug, Clone, PartialEq)]
pub struct Scan {
    pub table: Arc<Table>,
    /// The row's version follows the columns of the table.
    pub has_version: bool,
    /// The keys to read. They may include rows that `filter` then removes.
    pub access: Access,
    pub filter: Option<Expr>,
    /// The hidden columns that hold the expressions and predicates of indexes, by ordinal.
    pub computed: Arc<[(usize, Expr)]>,
    /// The keys of each of the table's extended statistics, by ordinal. Empty for those whose object was dropped.
    pub statistics_keys: Vec<Vec<Expr>>,
    /// Decodes a subset of the columns. `filter` then refers to that subset.
    pub reader: Option<Arc<RowReader>>,
    /// The numbers of the columns that it returns only to complete the row. Their large values stay unloaded.
    pub unused: Vec<u32>,
    /// Set if the rows must come in the order of their keys.
    pub order: Option<Direction>,
    /// The number of keys to request first, if the consumer is expected to stop early.
    pub first_page: Option<usize>,
    pub estimate: Option<Estimate>,
}

/// The direction in which an index is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    Forward,
    Backward,
}

/// An access path: a set of key ranges of one index, possibly combined with others.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct Access {
    /// The position among the table's secondary indexes. None: the primary index, which holds the rows.
    pub index: Option<usize>,
    /// The values of the leading columns. At most one of them has several.
    pub prefix: Vec<KeyValues>,
    /// The bounds of the columns after the prefix, in the order of values rather than of keys.
    pub lower: Option<Bound>,
    pub upper: Option<Bound>,
    /// The column after the prefix is not NULL. A bound implies this.
    pub skips_nulls: bool,
    /// The conditions on an inverted index, which has no prefix and no bounds.
    pub searches: Vec<Search>,
    /// The same for a spatial index.
    pub spatial: Option<Box<SpatialAccess>>,
    /// The entries hold all needed columns, so the rows are not fetched.
    pub is_index_only: bool,
    /// Paths whose rows are returned as well, each row once.
    pub union: Vec<Access>,
    /// Paths that a row must also be in to be fetched.
    pub intersection: Vec<Access>,
}

/// The predicate `column sign operand` on an inverted index. The index finds candidates, which the scan's filter rechecks unless the search is exact.
#[derive(Debug, Clone, PartialEq)]
pub struct Search {
    pub column: SearchColumn,
    pub operator: SearchOperator,
    pub sign: &'static str,
    pub operand: Expr,
    /// The operand is an array of alternatives.
    pub is_any: bool,
}

/// The values that a key column may have.
#[derive(Debug, Clone, PartialEq)]
pub enum KeyValues {
    One(Expr),
    Null,
    List(Vec<Expr>),
    /// The elements of an array.
    Array(Expr),
    /// The rows of an uncorrelated `IN` subquery. Its left side is removed.
    Subquery(Expr),
}

/// One end of a range.
#[derive(Debug, Clone, PartialEq)]
pub struct Bound {
    /// Values of consecutive columns. A row comparison has several.
    pub exprs: Vec<Expr>,
    pub is_included: bool,
}

impl KeyValues {
    /// Whether there may be several values.
    pub fn is_many(&self) -> bool {
        !matches!(self, Self::One(_) | Self::Null)
    }

    pub fn exprs(&self) -> &[Expr] {
        match self {
            Self::One(expr) | Self::Array(expr) | Self::Subquery(expr) => std::slice::from_ref(expr),
            Self::List(list) => list,
            Self::Null => &[],
        }
    }

    fn exprs_mut(&mut self) -> &mut [Expr] {
        match self {
            Self::One(expr) | Self::Array(expr) | Self::Subquery(expr) => std::slice::from_mut(expr),
            Self::List(list) => list,
            Self::Null => &mut [],
        }
    }
}

impl Access {
    pub const WHOLE_TABLE: Self = Self {
        index: None,
        prefix: Vec::new(),
        lower: None,
        upper: None,
        skips_nulls: false,
        searches: Vec::new(),
        spatial: None,
        is_index_only: false,
        union: Vec::new(),
        intersection: Vec::new(),
    };

    pub fn index_of<'a>(&self, table: &'a Table) -> &'a Index {
        self.index.and_then(|position| table.indexes.get(position)).unwrap_or(&table.rows)
    }

    /// The distance by which it orders the rows.
    pub fn nearest(&self) -> Option<&Nearest> {
        self.spatial.as_ref()?.nearest.as_ref()
    }

    /// Whether it combines several paths.
    pub fn is_combined(&self) -> bool {
        !self.union.is_empty() || !self.intersection.is_empty()
    }

    /// Whether it reads its whole index.
    pub fn is_unbounded(&self) -> bool {
        self.prefix.is_empty()
            && self.lower.is_none()
            && self.upper.is_none()
            && !self.skips_nulls
            && self.searches.is_empty()
            && self.spatial.is_none()
    }

    /// Whether its own path names whole keys of a unique index.
    pub fn is_whole_key(&self, table: &Table) -> bool {
        let index = self.index_of(table);
        index.is_unique && self.prefix.len() == index.columns.len() && !self.prefix.contains(&KeyValues::Null)
    }

    /// Whether it finds at most one row.
    pub fn finds_one_row(&self, table: &Table) -> bool {
        self.is_whole_key(table) && self.union.is_empty() && !self.prefix.iter().any(KeyValues::is_many)
    }

    pub fn exprs(&self) -> Vec<&Expr> {
        let bounds = self.lower.iter().chain(&self.upper).flat_map(|bound| &bound.exprs);
        let others = self.union.iter().chain(&self.intersection).flat_map(Self::exprs);
        let operands = self.searches.iter().map(|search| &search.operand);
        let operands = operands.chain(self.spatial.as_deref().into_iter().flat_map(SpatialAccess::exprs));
        self.prefix.iter().flat_map(KeyValues::exprs).chain(bounds).chain(operands).chain(others).collect()
    }

    pub fn exprs_mut(&mut self) -> Vec<&mut Expr> {
        let bounds = self.lower.iter_mut().chain(&mut self.upper).flat_map(|bound| &mut bound.exprs);
        let others = self.union.iter_mut().chain(&mut self.intersection).flat_map(Self::exprs_mut);
        let operands = self.searches.iter_mut().map(|search| &mut search.operand);
        let operands =
            operands.chain(self.spatial.as_deref_mut().into_iter().flat_map(SpatialAccess::exprs_mut));
        self.prefix
            .iter_mut()
            .flat_map(KeyValues::exprs_mut)
            .chain(bounds)
            .chain(operands)
            .chain(others)
            .collect()
    }
}

impl Scan {
    /// A scan of all rows.
    pub fn new(table: Arc<Table>, computed: Arc<[(usize, Expr)]>) -> Self {
        Self {
            table,
            has_version: false,
            access: Access::default(),
            filter: None,
            computed,
            statistics_keys: Vec::new(),
            reader: None,
            unused: Vec::new(),
            order: None,
            first_page: None,
            estimate: None,
        }
    }

    /// Whether it reads one row by its primary key.
    pub fn reads_one_key(&self) -> bool {
        self.access.index.is_none()
            && self.access.finds_one_row(&self.table)
            && self.table.compression().is_none()
    }

    /// Whether it reads one row by its primary key, and its filter tests nothing else.
    pub fn tests_only_key(&self) -> bool {
        let conjuncts = Expr::conjuncts_of(self.filter.as_ref());
        let is_equality = |conjunct: &&Expr| {
            matches!(&conjunct.kind, Kind::Compare { left, .. } if !left.ty.is_record())
                && conjunct.is_movable()
        };
        self.reads_one_key()
            && conjuncts.len() == self.access.prefix.len()
            && conjuncts.iter().all(is_equality)
    }

    /// Whether it needs the large values of the column with this number.
    pub fn loads(&self, column: u32) -> bool {
        let is_read = match &self.reader {
            Some(reader) => reader.reads(column),
            None => self.table.place(column).is_some(),
        };
        is_read && !self.unused.contains(&column)
    }

    /// The ordinal in the table of one of its output columns.
    pub fn ordinal(&self, column: usize) -> usize {
        self.reader.as_ref().map_or(column, |reader| reader.places[column])
    }

    pub fn width(&self) -> usize {
        let all = self.table.columns.len() + usize::from(self.has_version);
        self.reader.as_ref().map_or(all, |reader| reader.places.len())
    }
}
