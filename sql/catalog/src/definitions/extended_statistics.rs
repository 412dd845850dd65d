//! The data that `ANALYZE` collects for a statistics object.

use super::statistics::{distinct, listed_text};
use super::{ColumnStatistics, ObjectId, StatisticsKind, StatisticsObject};
use serde::{Deserialize, Serialize};
use std::cmp::{Ordering, Reverse};
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, compare};

/// A set of an object's keys, with a bit for each position.
pub type KeySet = u8;

/// The combinations that are listed unless `SET STATISTICS` says otherwise.
const DEFAULT_TARGET: u32 = 100;

/// The size of the listed combinations, which are part of the table's record. The less common ones beyond it are left out.
const LISTED_BYTES_MAX: usize = 64 << 10;

/// See the [module](self).
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct ExtendedStatistics {
    /// An object of the table, or of a partitioned table above it.
    pub object: ObjectId,
    /// One for each expression.
    pub expressions: Vec<ColumnStatistics>,
    /// The number of distinct combinations of each set of two or more keys.
    pub distinct: Vec<(KeySet, f64)>,
    /// Those with a degree above zero.
    pub dependencies: Vec<FunctionalDependency>,
    /// The most common first.
    pub common: Vec<Combination>,
}

/// The values of some keys determine that of another.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct FunctionalDependency {
    pub from: KeySet,
    /// The position of the dependent key.
    pub to: usize,
    /// The fraction of rows for which it holds.
    pub degree: f64,
}

/// A common combination of the values of all keys.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Combination {
    pub values: Vec<Option<String>>,
    pub frequency: f64,
    /// The frequency that it would have if the keys were independent.
    pub base_frequency: f64,
}

/// The positions in a set of keys.
pub fn key_positions(keys: KeySet) -> impl Iterator<Item = usize> {
    (0..KeySet::BITS as usize).filter(move |at| keys & (1 << at) != 0)
}

/// The rows of a sample, grouped by some keys. Groups are numbered in the order of their values.
#[derive(Default)]
struct Groups {
    of_row: Vec<u32>,
    sizes: Vec<u32>,
}

impl Groups {
    fn new(rows: usize, order: impl Fn(usize, usize) -> Ordering) -> Self {
        let mut sorted: Vec<usize> = (0..rows).collect();
        sorted.sort_by(|left, right| order(*left, *right));
        let mut groups = Self { of_row: vec![0; rows], sizes: Vec::new() };
        for (number, members) in (0..).zip(sorted.chunk_by(|left, right| order(*left, *right).is_eq())) {
            members.iter().for_each(|row| groups.of_row[*row] = number);
            groups.sizes.push(members.len() as u32);
        }
        groups
    }

    /// The groups for every set of keys, at the set's number.
    fn of_all_sets(sample: &[Row], keys: usize) -> Result<Vec<Self>> {
        let mut all = vec![Self::default()];
        for set in 1_usize..1 << keys {
            spend(sample.len() * STEP)?;
            let last = set.ilog2() as usize;
            let groups = match set - (1 << last) {
                0 => {
                    Self::new(sample.len(), |left, right| match (&sample[left][last], &sample[right][last]) {
                        (left, right) if left.is_null() || right.is_null() => {
                            left.is_null().cmp(&right.is_null())
                        }
                        (left, right) => compare(left, right),
                    })
                }
                others => {
                    let pair = |row: usize| (all[others].of_row[row], all[1 << last].of_row[row]);
                    Self::new(sample.len(), |left, right| pair(left).cmp(&pair(right)))
                }
            };
            all.push(groups);
        }
        Ok(all)
    }

    /// The size of a row's group.
    fn size(&self, row: usize) -> u32 {
        self.sizes[self.of_row[row] as usize]
    }
}

impl ExtendedStatistics {
    /// `sample` has the values of the keys for at least one of the table's `rows`.
    pub fn new(object: &StatisticsObject, types: &[Type], sample: &[Row], rows: u64) -> Result<Self> {
        let of_expression = |at: usize| {
            ColumnStatistics::new(0, types[at], sample.iter().map(|row| &row[at]).collect(), rows)
        };
        let expressions = (object.columns.len()..types.len()).map(of_expression).collect();
        let mut data = Self { object: object.id, expressions, ..Self::default() };
        let groups = Groups::of_all_sets(sample, types.len())?;
        let mut sets: Vec<KeySet> = (1..groups.len()).map(|set| set as KeySet).collect();
        sets.sort_by_cached_key(|set| (set.count_ones(), Vec::from_iter(key_positions(*set))));

        for set in sets {
            let own = &groups[usize::from(set)];
            if object.kinds.contains(&StatisticsKind::Distinct) && set.count_ones() > 1 {
                let sizes = own.sizes.iter().map(|size| *size as usize);
                data.distinct.push((set, distinct(sizes, sample.len(), rows as f64).round()));
            }
            if object.kinds.contains(&StatisticsKind::Dependencies) {
                for to in key_positions(!set).take_while(|to| *to < types.len()) {
                    let finer = &groups[usize::from(set) | 1 << to];
                    let holding = (0..sample.len()).filter(|row| own.size(*row) == finer.size(*row)).count();
                    let degree = holding as f64 / sample.len() as f64;
                    data.dependencies.extend((holding > 0).then_some(FunctionalDependency {
                        from: set,
                        to,
                        degree,
                    }));
                }
            }
        }
        if object.kinds.contains(&StatisticsKind::MostCommon) {
            data.common = most_common(&groups, types, sample, rows);
            data.common.truncate(object.target.unwrap_or(DEFAULT_TARGET) as usize);
        }
        Ok(data)
    }
}

fn most_common(groups: &[Groups], types: &[Type], sample: &[Row], rows: u64) -> Vec<Combination> {
    // A single occurrence in a part of the table says nothing about a frequency.
    let (all, size_min) = (&groups[groups.len() - 1], if rows > sample.len() as u64 { 2 } else { 1 });
    let mut examples: Vec<usize> = (0..sample.len()).filter(|row| all.size(*row) >= size_min).collect();
    examples.sort_by_key(|row| (Reverse(all.size(*row)), all.of_row[*row]));
    examples.dedup_by_key(|row| all.of_row[*row]);

    let combinations = examples.into_iter().filter_map(|row| {
        let frequency = |groups: &Groups| f64::from(groups.size(row)) / sample.len() as f64;
        let values = sample[row]
            .iter()
            .zip(types)
            .map(|(value, ty)| if value.is_null() { Some(None) } else { listed_text(value, *ty).map(Some) });
        Some(Combination {
            values: values.collect::<Option<_>>()?,
            frequency: frequency(all),
            base_frequency: (0..types.len()).map(|at| frequency(&groups[1 << at])).product(),
        })
    });
    let mut bytes = 0;
    let fits = |combination: &Combination| {
        bytes +=
            size_of::<Combination>() + combination.values.iter().flatten().map(String::len).sum::<usize>();
        bytes <= LISTED_BYTES_MAX
    };
    combinations.take_while(fits).collect()
}
