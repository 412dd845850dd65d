//! Enumerates the access paths of a scan, with their costs and the orders that they provide.

use super::estimate::{Estimator, cost, scan_column, table_column, table_rows};
use super::predicate::{implies, is_row_independent, rejects_nulls};
use super::restriction::{ComparedColumn, Keys, Restriction, compared_column, key_column, restrictions};
use super::search::search;
use super::selectivity::array_length;
use trandb_sql_catalog::definitions::{Index, IndexColumn, IndexMethod};
use trandb_sql_expr::plan::{Access, Bound, Direction, Estimate, Expr, KeyValues, Kind, Scan, SortKey};
use trandb_sql_types::budget::{STEP, spend};

/// A whole table costs at least as much as this many rows. Statistics lag behind a growing table, and at `serializable` a scan of all
/// rows conflicts with every writer.
const SCANNED_ROWS_MIN: f64 = 3000.0;

/// The most branches of an `OR` that become a union of paths.
const UNION_MAX: usize = 2000;

/// The highest selectivity that is assumed for a search. Its predicate is expensive, so a full scan seldom wins.
const SEARCH_SELECTIVITY_MAX: f64 = 0.005;

/// An access path with its cost.
#[derive(Clone)]
pub(super) struct Path {
    pub(super) access: Access,
    /// `rows` counts the index entries, before the scan's filter.
    pub(super) estimate: Estimate,
    /// The restrictions that it uses, by position.
    pub(super) used: Vec<usize>,
}

/// The paths of one scan.
pub(super) struct Paths<'a> {
    pub(super) scan: &'a Scan,
    pub(super) estimator: &'a Estimator<'a>,
    pub(super) predicates: Vec<&'a Expr>,
    restrictions: Vec<Restriction<'a>>,
    pub(super) may_search: bool,
}

/// The predicate of a partial index.
pub(super) fn index_predicate<'a>(scan: &'a Scan, index: &Index) -> Option<&'a Expr> {
    let ordinal = scan.table.place(index.only_if?)?;
    scan.computed.iter().find(|(computed, _)| *computed == ordinal).map(|(_, predicate)| predicate)
}

pub(super) fn cheapest(paths: impl Iterator<Item = Path>) -> Option<Path> {
    paths.min_by(|left, right| left.estimate.total.total_cmp(&right.estimate.total))
}

impl<'a> Paths<'a> {
    pub(super) fn new(scan: &'a Scan, estimator: &'a Estimator<'a>) -> Self {
        let predicates = Expr::conjuncts_of(scan.filter.as_ref());
        let restrictions = predicates.iter().flat_map(|predicate| restrictions(scan, predicate)).collect();
        Self { scan, estimator, predicates, restrictions, may_search: true }
    }

    /// Excludes inverted and spatial indexes, which are only read at the statement's snapshot.
    pub(super) fn without_searches(self) -> Self {
        Self { may_search: false, ..self }
    }

    /// The estimate of the scan with this path, after its filter.
    pub(super) fn filtered(&self, path: &Path) -> Estimate {
        if path.access.finds_one_row(&self.scan.table) {
            return path.estimate;
        }
        let rows =
            table_rows(&self.scan.table) * self.estimator.scan_selectivity(self.scan, &self.predicates);
        Estimate { rows: rows.min(path.estimate.rows).max(1.0), ..path.estimate }
    }

    /// The cheapest path to all rows.
    pub(super) fn best(&self) -> Path {
        let primary = self.path(None);
        if primary.access.finds_one_row(&self.scan.table) {
            return primary;
        }
        let secondary: Vec<Path> = self.secondary().collect();
        let intersection = self.intersection(&secondary);
        let unions = self.predicates.iter().filter_map(|predicate| self.union(predicate));
        let others = cheapest(secondary.into_iter().chain(intersection).chain(unions).chain(self.searches()));
        others.filter(|other| other.estimate.total < primary.estimate.total).unwrap_or(primary)
    }

    /// The cheapest path to the rows that match one row of another input. `keys` pairs expressions on this scan with their values.
    pub(super) fn lookup(mut self, keys: &[(Expr, &Expr)]) -> Option<Path> {
        if self.scan.table.compression().is_some() {
            return None;
        }
        self.restrictions
            .retain(|restriction| !matches!(restriction.keys, Keys::Values(KeyValues::Subquery(_))));
        let restriction = |(key, value): &(Expr, &Expr)| {
            let keys = Keys::Values(KeyValues::One((*value).clone()));
            let (column, collator) = compared_column(self.scan, key)?;
            Some(Restriction { column, keys, collator, source: None })
        };
        // In front, they take precedence over a constant for the same column.
        let of_join: Vec<_> = keys.iter().filter_map(restriction).collect();
        let count = of_join.len();
        self.restrictions.splice(..0, of_join);
        cheapest(self.all().filter(|path| path.used.iter().any(|used| *used < count)))
    }

    /// The paths that return rows sorted by some leading keys, each with its direction and the number of those keys.
    pub(super) fn ordered(&self, keys: &'a [SortKey]) -> impl Iterator<Item = (Path, Direction, usize)> {
        let sorted = self.usable().filter_map(|position| {
            let (direction, count) = self.order(position, keys)?;
            Some((self.path(position), direction, count))
        });
        sorted.chain(keys.first().and_then(|key| self.nearest(key)).map(|path| (path, Direction::Forward, 1)))
    }

    /// Whether an expression has one value in all rows of the scan.
    pub(super) fn is_constant(&self, expr: &Expr) -> bool {
        is_row_independent(expr)
            || compared_column(self.scan, expr).is_some_and(|column| self.is_fixed(column))
    }

    fn is_fixed(&self, (column, collator): ComparedColumn) -> bool {
        let fixes = |keys: &Keys| matches!(keys, Keys::Values(values) if !values.is_many());
        self.restrictions.iter().any(|restriction| {
            restriction.column == column
                && fixes(&restriction.keys)
                && (restriction.collator.is_none() || restriction.collator == collator)
        })
    }

    /// The secondary indexes that contain all rows of the scan, with their positions.
    pub(super) fn complete_indexes(&self) -> impl Iterator<Item = (usize, &'a Index)> {
        let covers = |index: &Index| {
            index.only_if.is_none()
                || index_predicate(self.scan, index)
                    .is_some_and(|predicate| implies(&self.predicates, predicate))
        };
        self.scan
            .table
            .indexes
            .iter()
            .enumerate()
            .filter(move |(_, index)| !index.is_building && !index.is_invalid && covers(index))
            .filter(|(_, index)| !index.is_automatic || self.estimator.options.reads_automatic)
    }

    /// The indexes that have one entry for each row of the scan, the primary one first.
    fn usable(&self) -> impl Iterator<Item = Option<usize>> {
        let secondary = self.complete_indexes().filter(|(_, index)| !index.options.method.is_inverted());
        std::iter::once(None).chain(secondary.map(|(position, _)| Some(position)))
    }

    /// The paths through inverted and spatial indexes.
    fn searches(&self) -> impl Iterator<Item = Path> {
        let inverted = self
            .complete_indexes()
            .filter(|(_, index)| self.may_search && index.options.method.is_inverted());
        let searches = inverted.filter_map(|(position, index)| {
            let served = self
                .predicates
                .iter()
                .filter_map(|predicate| Some((*predicate, search(self.scan, index, predicate)?)));
            let (sources, searches): (Vec<&Expr>, Vec<_>) = served.unzip();
            let selectivity =
                self.estimator.scan_selectivity(self.scan, &sources).min(SEARCH_SELECTIVITY_MAX);
            let rows = (table_rows(&self.scan.table) * selectivity).max(1.0);
            let startup = 2.0 * self.estimator.round_trip_to(&self.scan.table) + cost::RANGE;
            (!searches.is_empty()).then(|| Path {
                access: Access { index: Some(position), searches, ..Access::default() },
                estimate: Estimate { rows, startup, total: startup + rows * (1.0 + cost::FETCH) },
                used: Vec::new(),
            })
        });
        searches.chain(self.windows())
    }

    fn all(&self) -> impl Iterator<Item = Path> {
        self.usable().map(|position| self.path(position))
    }

    /// The paths through secondary indexes that skip some rows.
    fn secondary(&self) -> impl Iterator<Item = Path> {
        let is_partial = |path: &Path| path.access.index_of(&self.scan.table).only_if.is_some();
        let paths = self.usable().skip(1).map(|position| self.path(position));
        paths.filter(move |path| !path.used.is_empty() || is_partial(path))
    }

    fn stored(&self, part: &IndexColumn) -> Option<ComparedColumn> {
        Some((self.scan.table.place(part.column)?, self.scan.table.part(part).collator))
    }

    fn path(&self, position: Option<usize>) -> Path {
        let (mut access, mut used) = (Access { index: position, ..Access::default() }, Vec::new());
        let Index { columns, options, .. } = access.index_of(&self.scan.table);
        for (number, part) in columns.iter().enumerate() {
            let stored = self.stored(part);
            let of_column = || {
                let all = self.restrictions.iter().enumerate();
                all.filter(move |(_, restriction)| {
                    stored.is_some_and(|(column, collator)| {
                        restriction.column == column && restriction.fits(collator)
                    })
                })
                .map(|(at, found)| (at, &found.keys))
            };
            let values = |is_many: bool| {
                of_column().find_map(|(at, keys)| match keys {
                    Keys::Values(values) if values.is_many() == is_many => Some((at, values)),
                    _ => None,
                })
            };
            let has_many = access.prefix.iter().any(KeyValues::is_many);
            if let Some((at, values)) = values(false).or_else(|| values(true).filter(|_| !has_many)) {
                access.prefix.push(values.clone());
                used.push(at);
                continue;
            }
            for (at, keys) in of_column().filter(|_| options.method != IndexMethod::Hash) {
                match keys {
                    Keys::Range { is_lower, bound, further } => {
                        let end = if *is_lower { &mut access.lower } else { &mut access.upper };
                        if end.is_none() {
                            *end = Some(self.truncate(bound, further, &columns[number..]));
                            used.push(at);
                        }
                    }
                    Keys::NotNull => {
                        access.skips_nulls = true;
                        used.push(at);
                    }
                    Keys::Values(_) => {}
                }
            }
            break;
        }
        Path { estimate: self.cost(&access, &used), access, used }
    }

    /// Cuts the bound of a row comparison down to the columns that follow each other in the index, in one direction.
    fn truncate(&self, bound: &Bound, further: &[ComparedColumn], columns: &[IndexColumn]) -> Bound {
        let follows = |(column, part): &(&ComparedColumn, &IndexColumn)| {
            self.stored(part) == Some(**column) && part.descending == columns[0].descending
        };
        let count = 1 + further.iter().zip(&columns[1..]).take_while(follows).count();
        Bound {
            exprs: bound.exprs[..count].to_vec(),
            is_included: bound.is_included || count < bound.exprs.len(),
        }
    }

    fn cost(&self, access: &Access, used: &[usize]) -> Estimate {
        let (table, estimator) = (&self.scan.table, self.estimator);
        let count = |values: &KeyValues| match values {
            KeyValues::One(_) | KeyValues::Null => 1.0,
            KeyValues::List(list) => list.len() as f64,
            KeyValues::Array(array) => array_length(array),
            KeyValues::Subquery(subquery) => {
                subquery.subplan().map_or(1.0, |plan| estimator.estimate(plan).rows)
            }
        };
        let ranges = access.prefix.iter().map(count).product::<f64>().max(1.0);
        let (requests, fetch) = if access.index.is_some() { (2.0, cost::FETCH) } else { (1.0, 0.0) };
        let mut startup = requests * estimator.round_trip_to(table);
        if access.is_whole_key(table) {
            return Estimate { rows: ranges, startup, total: startup + ranges * (cost::FETCH + fetch) };
        }

        let (mut selectivity, mut sources) = (1.0, Vec::<&Expr>::new());
        for Restriction { column, keys, source, .. } in used.iter().map(|at| &self.restrictions[*at]) {
            let equal = || table_column(table, *column).equal(None, table.columns[*column].ty());
            match (keys, source) {
                (Keys::Values(values @ KeyValues::Subquery(_)), _) => {
                    selectivity *= (equal() * count(values)).min(1.0)
                }
                (_, None) => selectivity *= equal(),
                (_, Some(source)) if sources.iter().any(|other| std::ptr::eq(*other, *source)) => {}
                (_, Some(source)) => sources.push(*source),
            }
        }
        let predicate = index_predicate(self.scan, access.index_of(table))
            .filter(|predicate| !implies(&sources, predicate));
        if let Some(predicate) = predicate {
            // The predicate has statistics of its own, which see correlated columns.
            selectivity *= match scan_column(self.scan, predicate)
                .filter(|column| column.statistics.is_some())
            {
                Some(column) => column.equal(Some(&trandb_sql_types::value::Value::Bool(true)), predicate.ty),
                None => estimator.scan_selectivity(self.scan, &[predicate]),
            };
        }
        let rows =
            (table_rows(table) * selectivity * estimator.scan_selectivity(self.scan, &sources)).max(1.0);
        let scanned =
            if access.is_unbounded() && predicate.is_none() { rows.max(SCANNED_ROWS_MIN) } else { rows };
        startup += if access.prefix.is_empty() || access.index_of(table).options.is_local {
            cost::FAN_OUT
        } else {
            0.0
        };
        Estimate { rows, startup, total: startup + ranges * cost::RANGE + scanned * (1.0 + fetch) }
    }

    /// One path for each branch of an `OR`.
    fn union(&self, predicate: &'a Expr) -> Option<Path> {
        let Kind::Or(branches) = &predicate.kind else { return None };
        if branches.len() > UNION_MAX || predicate.needs_database() {
            return None;
        }
        let is_single = |restriction: &&Restriction<'_>| matches!(&restriction.keys, Keys::Values(values) if !values.is_many());
        let mut paths = Vec::with_capacity(branches.len());
        for branch in branches {
            spend(self.predicates.len() * STEP).ok()?;
            let mut predicates = Expr::conjuncts_of(Some(branch));
            let own = predicates.iter().flat_map(|predicate| restrictions(self.scan, predicate));
            let restrictions = own.chain(self.restrictions.iter().filter(is_single).cloned()).collect();
            predicates.extend(&self.predicates);
            let of_branch = Self { predicates, restrictions, ..*self };
            let primary = Some(of_branch.path(None)).filter(|path| !path.used.is_empty());
            paths.push(cheapest(
                primary.into_iter().chain(of_branch.secondary()).chain(of_branch.searches()),
            )?);
        }
        let mut paths = paths.into_iter();
        let first = paths.next()?;
        Some(paths.fold(first, |mut union, Path { access, estimate, .. }| {
            let fan_out = if access.prefix.is_empty() { estimate.startup } else { 0.0 };
            union.estimate.rows += estimate.rows;
            union.estimate.total += estimate.total - estimate.startup + fan_out;
            union.access.union.push(access);
            union
        }))
    }

    /// The cheapest secondary path, narrowed by a second one before any row is fetched.
    fn intersection(&self, paths: &[Path]) -> Option<Path> {
        let is_static = |path: &&Path| !path.access.exprs().into_iter().any(Expr::needs_database);
        let paths = paths.iter().filter(is_static);
        let first =
            paths.clone().min_by(|left, right| left.estimate.total.total_cmp(&right.estimate.total))?;
        let others = paths
            .filter(|other| !other.used.is_empty() && other.used.iter().all(|at| !first.used.contains(at)));
        cheapest(others.map(|other| {
            let rows = (first.estimate.rows * other.estimate.rows / table_rows(&self.scan.table)).max(1.0);
            let prepare = other.estimate.startup + other.estimate.rows * cost::HASH;
            let total = first.estimate.total + prepare - (first.estimate.rows - rows) * cost::FETCH;
            Path {
                access: Access { intersection: vec![other.access.clone()], ..first.access.clone() },
                estimate: Estimate { rows, startup: first.estimate.startup + prepare, total },
                used: [&first.used[..], &other.used].concat(),
            }
        }))
    }

    /// The direction in which an index provides leading sort keys, and their number.
    fn order(&self, position: Option<usize>, keys: &[SortKey]) -> Option<(Direction, usize)> {
        let table = &self.scan.table;
        if position.is_some_and(|position| !table.indexes[position].options.method.is_ordered()) {
            return None;
        }
        // An entry of a secondary index ends with the primary key, unless it is unique without.
        let own = position.iter().flat_map(|position| &table.indexes[*position].columns);
        let mut parts = own.chain(&table.rows.columns).map(|part| (self.stored(part), part.descending));
        let (mut direction, mut sorted) = (None, Vec::new());
        let mut provides = |key: &SortKey| {
            let is_settled = |column: &ComparedColumn| self.is_fixed(*column) || sorted.contains(column);
            let column = compared_column(self.scan, &key.expr);
            if is_row_independent(&key.expr) || column.as_ref().is_some_and(is_settled) {
                return true;
            }
            // After the last column, no two rows are equal.
            let Some((next, descending)) = parts.find(|(next, _)| !next.as_ref().is_some_and(is_settled))
            else {
                return key.expr.is_movable();
            };
            let needed = if key.descending == descending { Direction::Forward } else { Direction::Backward };
            let Some(column) =
                column.filter(|_| column == next && direction.is_none_or(|known| known == needed))
            else {
                return false;
            };
            // Compressed rows can only be merged in by time.
            if table.compression().is_some() && table.time_place() != Some(column.0) {
                return false;
            }
            if key.nulls_first != key.descending && self.may_be_null(column.0) {
                return false;
            }
            direction = Some(needed);
            sorted.push(column);
            true
        };
        let count = keys.iter().take_while(|key| provides(key)).count();
        (count == keys.len() || direction.is_some()).then(|| (direction.unwrap_or(Direction::Forward), count))
    }

    /// A declared `NOT NULL` does not count: the catalog shows it while it is still being validated.
    fn may_be_null(&self, column: usize) -> bool {
        let table = &self.scan.table;
        let is_it = |expr: &Expr| key_column(self.scan, expr) == Some(column);
        !table.rows.columns.iter().any(|part| table.place(part.column) == Some(column))
            && !self.predicates.iter().any(|predicate| rejects_nulls(predicate, &is_it))
    }
}
