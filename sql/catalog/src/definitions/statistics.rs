//! The table statistics that `ANALYZE` collects. The planner uses them, and `pg_stats` shows them.

use super::{ExtendedStatistics, Table};
use crate::encoding::unloaded_bytes;
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::mem::discriminant;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Comparison, Row, Value, compare, from_text, to_text};

/// The limit on most common values, and on histogram buckets.
const LISTED_MAX: usize = 50;

/// The size limit of a listed value, in bytes.
const TEXT_MAX: usize = 200;

/// The factor by which a value's frequency must exceed the average to be listed.
const COMMON: f64 = 1.25;

/// The statistics of a table.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TableStatistics {
    /// The number of rows.
    pub rows: u64,
    /// The time of collection, in microseconds since 2000.
    pub at: i64,
    /// The statistics of its columns.
    pub columns: Vec<ColumnStatistics>,
    /// The data of its statistics objects.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extended: Vec<ExtendedStatistics>,
}

/// The statistics of a column. Values are stored as text.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ColumnStatistics {
    /// The column's number.
    pub column: u32,
    /// The fraction of rows that are NULL.
    pub nulls: f64,
    /// The average size of a value, in bytes.
    pub width: u32,
    /// The number of distinct values.
    pub distinct: f64,
    /// The most common values, each with its frequency, in descending order.
    pub common: Vec<(String, f64)>,
    /// The bounds of an equi-depth histogram of the other values, including the minimum and the maximum.
    pub bounds: Vec<String>,
}

impl TableStatistics {
    /// Computes statistics from a random sample and the total number of rows.
    pub fn new(table: &Table, sample: &[Row], rows: u64, at: i64) -> Self {
        let places = table.columns.iter().enumerate().filter(|(_, column)| !column.is_dropped);
        let columns = places.map(|(place, column)| {
            if let Some(collator) = column.collator {
                let collated: Row = sample.iter().map(|row| collator.collate(&row[place])).collect();
                return ColumnStatistics::new(column.id, column.ty(), collated.iter().collect(), rows);
            }
            ColumnStatistics::new(
                column.id,
                column.ty(),
                sample.iter().map(|row| &row[place]).collect(),
                rows,
            )
        });
        Self { rows, at, columns: columns.collect(), extended: Vec::new() }
    }

    /// The number of 8 KiB pages that its rows would fill.
    pub fn pages(&self) -> u64 {
        let width: u64 = self.columns.iter().map(|column| u64::from(column.width)).sum();
        (self.rows * (width + 24)).div_ceil(8192)
    }

    /// The same without common values and histograms. Counts, widths and dependencies remain.
    pub(super) fn without_values(&self) -> Self {
        let mut bare = self.clone();
        bare.extended.iter_mut().for_each(|extended| extended.common.clear());
        let expressions = bare.extended.iter_mut().flat_map(|extended| &mut extended.expressions);
        for column in bare.columns.iter_mut().chain(expressions) {
            column.common.clear();
            column.bounds.clear();
        }
        bare
    }

    /// The statistics of a column.
    pub fn of(&self, column: u32) -> Option<&ColumnStatistics> {
        self.columns.iter().find(|statistics| statistics.column == column)
    }
}

impl ColumnStatistics {
    pub(super) fn new(column: u32, ty: Type, sample: Vec<&Value>, rows: u64) -> Self {
        let size = sample.len().max(1) as f64;
        let mut values: Vec<&Value> = sample.into_iter().filter(|value| !value.is_null()).collect();
        let nulls = 1.0 - values.len() as f64 / size;
        let size_of_value = |value: &&Value| match value {
            Value::Collated(collated) => collated.original.weight(),
            _ => unloaded_bytes(value).unwrap_or_else(|| value.weight()),
        };
        let bytes: usize = values.iter().map(size_of_value).sum();
        let width = (bytes / values.len().max(1)).saturating_sub(size_of::<Value>() / 2) as u32;
        if matches!(ty, Type::Json | Type::Jsonb) {
            let distinct = rows as f64 * (1.0 - nulls);
            return Self { column, nulls, width, distinct, common: Vec::new(), bounds: Vec::new() };
        }
        values.sort_by(|left, right| compare(left, right));
        let mut groups: Vec<(&Value, usize)> = Vec::new();
        for value in &values {
            match groups.last_mut() {
                Some((last, count)) if compare(last, value).is_eq() => *count += 1,
                _ => groups.push((value, 1)),
            }
        }
        let distinct =
            distinct(groups.iter().map(|(_, count)| *count), values.len(), rows as f64 * (1.0 - nulls));
        let text = |value: &Value| listed_text(value, ty);

        let average = values.len() as f64 / groups.len().max(1) as f64;
        let lists_all = groups.len() <= LISTED_MAX && (groups.len() as f64) >= distinct;
        let is_common = |count: usize| count > 1 && (lists_all || count as f64 > COMMON * average);
        let mut common: Vec<(&Value, usize)> =
            groups.iter().copied().filter(|(_, count)| is_common(*count)).collect();
        common.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        common.truncate(LISTED_MAX);

        let is_listed = |value: &Value| common.iter().any(|(other, _)| compare(other, value).is_eq());
        let others: Vec<&Value> = groups
            .iter()
            .filter(|(value, _)| !is_listed(value))
            .flat_map(|(value, count)| std::iter::repeat_n(*value, *count))
            .collect();
        let parts = LISTED_MAX.min(others.len().saturating_sub(1));
        let bound = |at: usize| others[at * (others.len() - 1) / parts];
        let bounds = if parts == 0 { Vec::new() } else { (0..=parts).map(bound).collect() };
        Self {
            column,
            nulls,
            width,
            distinct,
            common: common
                .iter()
                .filter_map(|(value, count)| Some((text(value)?, *count as f64 / size)))
                .collect(),
            bounds: bounds.into_iter().filter_map(text).collect(),
        }
    }

    /// The value of `n_distinct`. A number of values that grows with the table is shown as a negative share of its rows.
    pub fn shown_distinct(&self, rows: u64) -> f64 {
        let share = self.distinct / rows.max(1) as f64;
        if share > 0.1 { -share.min(1.0) } else { self.distinct.round() }
    }

    /// Whether the column has several values and none is listed, so that the selectivity of a range is unknown.
    pub fn lacks_values(&self) -> bool {
        self.distinct > 1.0 && self.common.is_empty() && self.bounds.is_empty()
    }

    /// The fraction of rows whose value is not among the most common ones.
    fn others(&self) -> f64 {
        let listed: f64 = self.common.iter().map(|(_, share)| share).sum();
        (1.0 - self.nulls - listed).max(0.0)
    }

    /// The selectivity of an equality with this value, or with an unknown one for `None`.
    pub fn equal(&self, value: Option<&Value>, ty: Type) -> f64 {
        let Some(value) = value else { return (1.0 - self.nulls) / self.distinct.max(1.0) };
        let is_it = |text: &str| order(text, value, ty).is_some_and(Ordering::is_eq);
        match self.common.iter().find(|(text, _)| is_it(text)) {
            Some((_, share)) => *share,
            None => self.others() / (self.distinct - self.common.len() as f64).max(1.0),
        }
    }

    /// The selectivity of `<`, `<=`, `>` or `>=` with this value.
    pub fn compared(&self, op: Comparison, value: &Value, ty: Type) -> f64 {
        let holds = |text: &str| order(text, value, ty).is_some_and(|order| op.holds(order));
        let of_common: f64 = self.common.iter().filter(|(text, _)| holds(text)).map(|(_, share)| share).sum();
        let parts = self.bounds.len().saturating_sub(1).max(1) as f64;
        let is_less = matches!(op, Comparison::Less | Comparison::LessOrEqual);
        let bucket = self.bounds.partition_point(|text| holds(text) == is_less);
        let position = self.position(bucket, value, ty).unwrap_or(0.5);
        let holding = match is_less {
            true => bucket as f64 - 1.0 + position,
            false => (self.bounds.len() - bucket) as f64 - position,
        };
        of_common + self.others() * (holding / parts).clamp(0.0, 1.0)
    }

    /// Where a number lies in the histogram bucket that ends with the bound `upper`, from 0 to 1.
    fn position(&self, upper: usize, value: &Value, ty: Type) -> Option<f64> {
        let bound = |at: usize| self.bounds.get(at).filter(|_| ty.is_number())?.parse::<f64>().ok();
        let (low, high) = (bound(upper.checked_sub(1)?)?, bound(upper)?);
        Some((to_text(value, ty).parse::<f64>().ok()? - low) / (high - low)).filter(|share| share.is_finite())
    }
}

/// The text of a value, unless it is too long to be listed.
pub(super) fn listed_text(value: &Value, ty: Type) -> Option<String> {
    (!value.is_unloaded()).then(|| to_text(value, ty)).filter(|text| text.len() <= TEXT_MAX)
}

/// Compares a listed value with another one. `None` if they are no longer comparable.
fn order(text: &str, value: &Value, ty: Type) -> Option<Ordering> {
    let listed = from_text(text, ty).ok()?.collated(value.collator());
    (discriminant(&listed) == discriminant(value)).then(|| compare(&listed, value))
}

/// Estimates the number of distinct values from a sample with the Haas-Stokes estimator, as PostgreSQL does.
pub(super) fn distinct(group_sizes: impl ExactSizeIterator<Item = usize>, sample: usize, rows: f64) -> f64 {
    let (found, sample) = (group_sizes.len() as f64, sample as f64);
    let once = group_sizes.filter(|size| *size == 1).count() as f64;
    if once == sample {
        return rows;
    }
    let estimated = sample * found / (sample - once + once * sample / rows.max(1.0));
    estimated.clamp(found, rows.max(found))
}

/// A uniform reservoir sample of a table's rows.
#[derive(Debug, Default)]
pub struct Sample {
    /// The rows.
    pub rows: Vec<Row>,
    /// The number of rows seen.
    pub seen: u64,
}

impl Sample {
    /// The size of the sample.
    pub const ROWS_MAX: usize = 10_000;

    /// The slot for the next row, if it is sampled.
    pub fn next(&mut self, random: u64) -> Option<usize> {
        self.seen += 1;
        let at = if self.rows.len() < Self::ROWS_MAX { self.rows.len() as u64 } else { random % self.seen };
        Some(at as usize).filter(|at| *at < Self::ROWS_MAX)
    }

    /// Stores a row in that slot.
    pub fn keep(&mut self, at: usize, row: Row) {
        match self.rows.get_mut(at) {
            Some(kept) => *kept = row,
            None => self.rows.push(row),
        }
    }
}

/// Whether this many changes justify new statistics.
pub fn is_due(table: &Table, changed: u64) -> bool {
    match &table.statistics {
        None => changed >= 500,
        Some(old) => changed >= 50 + old.rows / 10,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(values: impl Iterator<Item = i64>, rows: u64) -> ColumnStatistics {
        let values: Vec<Value> = values.map(Value::Int).collect();
        ColumnStatistics::new(1, Type::Int8, values.iter().collect(), rows)
    }

    #[test]
    fn selectivities_are_estimated() {
        let near =
            |estimate: f64, truth: f64| assert!((estimate - truth).abs() < 0.02, "{estimate}, not {truth}");
        let numbers = of(0..1000, 100_000);
        assert_eq!((numbers.distinct, numbers.common.len()), (100_000.0, 0));
        near(numbers.compared(Comparison::Less, &Value::Int(250), Type::Int8), 0.25);
        near(numbers.compared(Comparison::GreaterOrEqual, &Value::Int(900), Type::Int8), 0.1);
        near(numbers.compared(Comparison::Less, &Value::Int(-5), Type::Int8), 0.0);
        near(numbers.equal(Some(&Value::Int(7)), Type::Int8), 0.0);
        // One value in half of the rows, ten others in the rest.
        let mixed = of((0..1000).map(|at| if at % 2 == 0 { 7 } else { 100 + at % 10 }), 1000);
        near(mixed.equal(Some(&Value::Int(7)), Type::Int8), 0.5);
        near(mixed.equal(Some(&Value::Int(101)), Type::Int8), 0.1);
        near(mixed.compared(Comparison::Greater, &Value::Int(50), Type::Int8), 0.5);
        assert_eq!(mixed.distinct, 6.0);
    }

    #[test]
    fn the_estimate_of_a_range_does_not_depend_on_where_the_buckets_end() {
        let numbers = of(0..1000, 1000);
        for low in 90..130 {
            let share = |op, value| numbers.compared(op, &Value::Int(value), Type::Int8);
            let estimate = share(Comparison::GreaterOrEqual, low) + share(Comparison::Less, low + 30) - 1.0;
            assert!((estimate - 0.03).abs() < 0.002, "{estimate} from {low}");
        }
    }

    #[test]
    fn sampling_is_uniform() {
        let mut sample = Sample::default();
        let mut random = 1_u64;
        for number in 0..5 * Sample::ROWS_MAX as i64 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            if let Some(at) = sample.next(random >> 20) {
                sample.keep(at, vec![Value::Int(number)]);
            }
        }
        assert_eq!((sample.rows.len(), sample.seen), (Sample::ROWS_MAX, 5 * Sample::ROWS_MAX as u64));
        let late =
            sample.rows.iter().filter(|row| row[0].as_int() >= Some(4 * Sample::ROWS_MAX as i64)).count();
        assert!((1800..2200).contains(&late), "{late} of the last fifth");
    }
}
