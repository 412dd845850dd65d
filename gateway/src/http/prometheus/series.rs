//! Series and samples as the tables hold them.

use super::connection::{Connection, Failed, array, fixed};
use super::messages::Sample;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use trandb_cluster::Error;
use trandb_sql::types::Type;

/// The times that can be stored: the years 1 to 9999.
pub(super) const TIMES_MS: RangeInclusive<i64> = -62_135_596_800_000..=253_402_300_799_999;

/// 2000-01-01, from which SQL counts.
const SQL_EPOCH_MS: i64 = 946_684_800_000;

/// The series that one statement reads.
const SERIES_AT_ONCE: usize = 500;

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

pub(super) fn json(labels: &Labels) -> Vec<u8> {
    serde_json::to_vec(labels).expect("strings always encode")
}

/// Encodes a `timestamptz`. A time that cannot be stored becomes the nearest bound.
pub(super) fn timestamp(time_ms: i64) -> [u8; 8] {
    ((time_ms.clamp(*TIMES_MS.start(), TIMES_MS.end() + 1) - SQL_EPOCH_MS) * 1000).to_be_bytes()
}

/// Reads the samples of series, in no particular order.
pub(super) async fn read_samples(
    connection: &mut Connection<'_>,
    ids: Vec<Id>,
    times_ms: RangeInclusive<i64>,
    mut take: impl FnMut(Id, Sample) -> Result<(), Error>,
) -> Result<(), Failed> {
    let (start, end) = (timestamp(*times_ms.start()), timestamp(times_ms.end().saturating_add(1)));
    for ids in ids.chunks(SERIES_AT_ONCE) {
        let params = [array(Type::Uuid, ids.iter()), start.into(), end.into()];
        let decode = |[id, time, value]: [&[u8]; 3]| {
            let time_ms = i64::from_be_bytes(fixed(time)?).div_euclid(1000) + SQL_EPOCH_MS;
            take(fixed(id)?, Sample { bits: u64::from_be_bytes(fixed(value)?), time_ms })
        };
        connection.query(SELECT_SAMPLES, &params, decode).await?;
    }
    Ok(())
}
