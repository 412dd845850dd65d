//! Keeps the first rows of each window partition. The node that runs the query ranks what all partitions return.
//!
//! A row that is dropped has enough others before it, so it changes no rank within the limit. That holds for any subset of a window
//! partition's rows; if it has one token, its leader drops all others.

use crate::eval::order;
use crate::plan::SortKey;
use serde::{Deserialize, Serialize};
use trandb_sql_types::budget::{STEP, reserve, spend};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Row, Value, equal};

/// The bytes of rows at which they are sorted and cut. If half of them remain, they are returned early.
const BYTES_MAX: usize = 2 << 20;

/// How rows with equal sort keys are numbered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ranking {
    RowNumber,
    Rank,
    DenseRank,
}

/// The rows whose rank is at most a limit.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RankLimit {
    /// The expressions of `PARTITION BY`, followed by those of `ORDER BY`.
    pub keys: Vec<SortKey>,
    /// The number of the former.
    pub partition_keys: usize,
    pub ranking: Ranking,
    pub limit: usize,
}

/// The rows that may be within a limit, each after its keys.
#[derive(Default)]
pub(super) struct Ranks {
    rows: Vec<(Row, Row)>,
    bytes: usize,
}

fn weight((keys, row): &(Row, Row)) -> usize {
    keys.iter().chain(row).map(Value::weight).sum()
}

impl Ranks {
    /// Adds a row with its keys. Returns the kept rows if they exceed the memory limit.
    pub(super) fn add(&mut self, limit: &RankLimit, keyed: (Row, Row)) -> Result<Vec<Row>> {
        reserve(weight(&keyed))?;
        self.bytes += weight(&keyed);
        self.rows.push(keyed);
        if self.bytes < BYTES_MAX {
            return Ok(Vec::new());
        }
        spend(self.rows.len() * STEP)?;
        self.cut(limit);
        Ok(if self.bytes < BYTES_MAX / 2 { Vec::new() } else { self.take(limit) })
    }

    fn cut(&mut self, RankLimit { keys, partition_keys, ranking, limit }: &RankLimit) {
        self.rows.sort_unstable_by(|(left, _), (right, _)| order(keys, left, right));
        let mut is_kept = Vec::with_capacity(self.rows.len());
        for partition in self
            .rows
            .chunk_by(|(left, _), (right, _)| equal(&left[..*partition_keys], &right[..*partition_keys]))
        {
            let are_peers = |(left, _): &(Row, Row), (right, _): &(Row, Row)| {
                *ranking != Ranking::RowNumber && order(keys, left, right).is_eq()
            };
            let mut rank = 1;
            for peers in partition.chunk_by(are_peers) {
                is_kept.extend(std::iter::repeat_n(rank <= *limit, peers.len()));
                rank += if *ranking == Ranking::DenseRank { 1 } else { peers.len() };
            }
        }
        let mut is_kept = is_kept.into_iter();
        self.rows.retain(|_| is_kept.next() == Some(true));
        self.bytes = self.rows.iter().map(weight).sum();
    }

    /// Returns the rows that were kept.
    pub(super) fn take(&mut self, limit: &RankLimit) -> Vec<Row> {
        self.cut(limit);
        self.bytes = 0;
        self.rows.drain(..).map(|(_, row)| row).collect()
    }
}
