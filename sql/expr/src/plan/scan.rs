//! Table scans and their access paths.

use super::{Derived, Estimate, Expr, Kind, Nearest, SpatialAccess};
use std::sync::Arc;
use std::sync::OnceLock;
use trandb_sql_catalog::definitions::{Index, IndexMethod, Table};
use trandb_sql_catalog::encoding::Part;
use trandb_sql_catalog::index::{EntryReader, RowKeys};
use trandb_sql_catalog::index::{SearchColumn, SearchOperator};
use trandb_sql_catalog::stored::RowReader;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::value::Comparison;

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
    /// See [`Scan::facts`].
    pub derived: Derived<ScanFacts>,
}

/// Properties of a [`Scan`] that all its executions share.
pub struct ScanFacts {
    /// See [`Scan::reads_one_key`].
    pub reads_one_key: bool,
    /// Its access path [is one key](Access::is_one_key).
    pub finds_one_entry: bool,
    /// The scan reads one row by its primary key, and its filter tests nothing else.
    pub tests_only_key: bool,
    /// Every row within the keys of its access path passes its filter.
    pub is_filter_implied: bool,
    /// The parts of its index.
    pub parts: Vec<Part>,
    whole_reader: OnceLock<Option<RowReader>>,
    narrow_reader: OnceLock<Option<RowReader>>,
    entry_readers: OnceLock<(RowKeys, Option<EntryReader>)>,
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

    /// Whether it is one key of a unique index, which can be computed without waiting and more than once.
    pub fn is_one_key(&self, table: &Table) -> bool {
        self.finds_one_row(table)
            && !self.is_combined()
            && self.prefix.iter().flat_map(KeyValues::exprs).all(Expr::is_movable)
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

/// Whether a cast between two types changes no value, and cannot fail.
fn keeps_values(from: Type, to: Type) -> bool {
    matches!(
        (from, to),
        (Type::Int2, Type::Int4) | (Type::Int2 | Type::Int4, Type::Int8) | (Type::Varchar, Type::Text)
    )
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
            derived: Derived::default(),
        }
    }

    /// Whether it reads one row by its primary key.
    pub fn reads_one_key(&self) -> bool {
        self.access.index.is_none()
            && self.access.finds_one_row(&self.table)
            && self.table.compression().is_none()
    }

    /// The facts of a scan that is no longer changed. They are derived once.
    #[inline]
    pub fn facts(&self) -> &ScanFacts {
        self.derived.get(|| self.derive_facts())
    }

    fn derive_facts(&self) -> ScanFacts {
        let index = self.access.index_of(&self.table);
        let is_exact = index.options.method == IndexMethod::Btree
            && !index.is_automatic
            && !self.access.is_combined()
            && self.table.hypertable.is_none();
        let mut conjuncts = Expr::conjuncts_of(self.filter.as_ref()).into_iter();
        ScanFacts {
            reads_one_key: self.reads_one_key(),
            finds_one_entry: self.access.is_one_key(&self.table),
            tests_only_key: self.tests_only_key(),
            is_filter_implied: is_exact && conjuncts.all(|conjunct| self.keys_imply(conjunct) == Some(true)),
            parts: self.table.parts(index),
            whole_reader: OnceLock::new(),
            narrow_reader: OnceLock::new(),
            entry_readers: OnceLock::new(),
        }
    }

    /// Decodes its output columns. None if these are whole rows with their versions.
    #[inline]
    pub fn row_reader(&self) -> Option<&RowReader> {
        let of_all = || {
            RowReader::new(&self.table, &Vec::from_iter(0..self.width())).ok().filter(|_| !self.has_version)
        };
        self.reader.as_deref().or_else(|| self.facts().whole_reader.get_or_init(of_all).as_ref())
    }

    /// Decodes only the output columns that its consumer uses, or all if `is_used` returns none. None if its filter needs the rows.
    #[inline]
    pub fn reader_for(&self, is_used: impl FnOnce() -> Option<Vec<bool>>) -> Option<&RowReader> {
        let facts = self.facts();
        let narrow = || {
            let whole =
                self.row_reader().filter(|_| facts.is_filter_implied || self.filter.is_none())?.clone();
            Some(match is_used() {
                Some(is_used) => whole.without(|column| !is_used[column]),
                None => whole,
            })
        };
        facts.narrow_reader.get_or_init(narrow).as_ref()
    }

    /// For its secondary index: finds the row keys in the entries, and decodes the output columns if these hold them all.
    pub fn entry_readers(&self) -> (&RowKeys, Option<&EntryReader>) {
        let (row_keys, reader) = self.facts().entry_readers.get_or_init(|| {
            let (table, index) = (&*self.table, self.access.index_of(&self.table));
            let reader = self.reader.as_ref().filter(|_| self.access.is_index_only);
            (
                RowKeys::new(table, index),
                reader.and_then(|reader| EntryReader::new(table, index, &reader.places)),
            )
        });
        (row_keys, reader.as_ref())
    }

    /// Whether a predicate is a comparison that the keys of the access path express exactly.
    fn keys_imply(&self, predicate: &Expr) -> Option<bool> {
        let Kind::Compare { op, left, right } = &predicate.kind else { return None };
        let (Access { prefix, lower, upper, .. }, index) = (&self.access, self.access.index_of(&self.table));
        let column = match &left.kind {
            Kind::Cast { expr, .. } if left.modifier == Modifier::NONE && keeps_values(expr.ty, left.ty) => {
                expr
            }
            _ => left,
        };
        let id = self.table.columns.get(self.ordinal(column.as_column()?))?.id;
        let position = index.columns.iter().position(|part| part.column == id)?;
        let part = self.table.part(&index.columns[position]);
        let types = [part.ty, left.ty, right.ty];
        let is_ordered_alike = types.into_iter().all(Type::is_integer)
            || types.iter().all(|ty| matches!(ty, Type::Text | Type::Varchar))
            || matches!(part.ty, Type::Uuid | Type::Date | Type::Timestamp | Type::Timestamptz)
                && types == [part.ty; 3];
        let is_bound = |bound: &Option<Bound>, is_included| {
            let bound = bound.as_ref().filter(|_| position == prefix.len())?;
            Some(bound.is_included == is_included && bound.exprs == std::slice::from_ref(&**right))
        };
        let is_key = match op {
            Comparison::Equal => matches!(prefix.get(position)?, KeyValues::One(value) if *value == **right),
            Comparison::NotEqual => false,
            Comparison::Less | Comparison::LessOrEqual => is_bound(upper, *op == Comparison::LessOrEqual)?,
            Comparison::Greater | Comparison::GreaterOrEqual => {
                is_bound(lower, *op == Comparison::GreaterOrEqual)?
            }
        };
        Some(is_key && is_ordered_alike && part.collator.is_none() && right.is_movable())
    }

    fn tests_only_key(&self) -> bool {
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
