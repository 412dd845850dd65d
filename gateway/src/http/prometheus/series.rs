//! Series and samples as the tables hold them.

use super::connection::{Connection, Failed, array, unexpected_type};
use super::messages::Sample;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use trandb_cluster::Error;
use trandb_sql::value::Value;

/// The times that can be stored: the years 1 to 9999.
pub(super) const TIMES_MS: RangeInclusive<i64> = -62_135_596_800_000..=253_402_300_799_999;

/// 2000-01-01, from which SQL counts.
const SQL_EPOCH_MS: i64 = 946_684_800_000;

/// The series that one statement reads.
pub(super) const SERIES_PER_STATEMENT: usize = 500;

const SELECT_SAMPLES: &str = "SELECT series_id, time, value FROM prometheus.samples \
    WHERE series_id = ANY($1::uuid[]) AND time >= $2::timestamptz AND time < $3::timestamptz";

pub(super) type Labels = BTreeMap<String, String>;

/// A hash of the contents, so all nodes choose the same without coordination.
pub(super) type Id = [u8; 16];

/// The first half of the SHA-256 of the texts, each followed by a zero byte. It is stored, and must not change.
pub(super) fn id_of<'a>(texts: impl IntoIterator<Item = &'a String>) -> Id {
    let hash = texts
        .into_iter()
        .fold(Sha256::new(), |hash, text| hash.chain_update(text).chain_update([0]))
        .finalize();
    std::array::from_fn(|at| hash[at])
}

pub(super) fn uuid(id: &Id) -> Value {
    Value::Uuid(Arc::new(*id))
}

/// The ID in the first column of a row.
pub(super) fn id_in(row: &[Value]) -> Result<Id, Error> {
    if let [Value::Uuid(id), ..] = row { Ok(**id) } else { Err(unexpected_type()) }
}

/// Labels as a `text` in JSON.
pub(super) fn json(labels: &Labels) -> Value {
    Value::Text(serde_json::to_string(labels).expect("strings always encode").into())
}

/// A `timestamptz`. A time that cannot be stored becomes the nearest bound.
pub(super) fn timestamp(time_ms: i64) -> Value {
    Value::Timestamp((time_ms.clamp(*TIMES_MS.start(), TIMES_MS.end() + 1) - SQL_EPOCH_MS) * 1000)
}

/// Reads the samples of series, in no particular order.
pub(super) async fn read_samples(
    connection: &mut Connection<'_>,
    ids: Vec<Id>,
    times_ms: RangeInclusive<i64>,
    mut take: impl FnMut(Id, Sample) -> Result<(), Error> + Send,
) -> Result<(), Failed> {
    let (start, end) = (timestamp(*times_ms.start()), timestamp(times_ms.end().saturating_add(1)));
    for ids in ids.chunks(SERIES_PER_STATEMENT) {
        let params = [array(ids.iter().map(uuid)), start.clone(), end.clone()];
        let mut decode = |row: &[Value]| {
            let [_, Value::Timestamp(micros), Value::Float(value)] = row else {
                return Err(unexpected_type());
            };
            take(
                id_in(row)?,
                Sample { bits: value.to_bits(), time_ms: micros.div_euclid(1000) + SQL_EPOCH_MS },
            )
        };
        connection.query(SELECT_SAMPLES, &params, &mut decode).await?;
    }
    Ok(())
}
