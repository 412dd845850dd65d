//! The keys in the keyspace of batches. The part before the `/` chooses the partition, so it is written in hexadecimal.
//!
//! ```text
//! compressed chunk:  'a' '/' span
//! batch:             'b' hex(span of its chunk, hash of each segment column) '/' span of its rows, random number
//! ```
//!
//! A span begins with its last time, so a range can skip all that end too early.

use super::stream::corrupt;
use crate::definitions::{Table, TimeSpan};
use crate::encoding::{KeyBuilder, Part, SEPARATOR};
use bytes::{Buf, Bytes};
use sha2::{Digest, Sha256};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

const CHUNK: u8 = b'a';
const BATCH: u8 = b'b';

/// The lengths of a span and of a hash in hexadecimal.
const SPAN_DIGITS: usize = 32;
const HASH_DIGITS: usize = 8;

/// The first key, and the first after the range.
pub type KeyRange = (Bytes, Bytes);

/// The hash of a segment column's value. Series with equal hashes share batches, which is only slower.
pub type SeriesHash = u32;

pub fn hash_of(value: &Value) -> SeriesHash {
    let mut key = KeyBuilder::default();
    key.push(value, Part::bytewise(Type::Unknown));
    (&Sha256::digest(key.finish())[..]).get_u32()
}

/// The hashes of a row's segment columns.
pub fn series_of(table: &Table, row: &[Value]) -> Vec<SeriesHash> {
    let columns = table.compression().into_iter().flat_map(|compression| &compression.segment_by);
    columns.filter_map(|id| table.place(*id)).map(|place| hash_of(&row[place])).collect()
}

fn ordered(time: i64) -> u64 {
    (time ^ i64::MIN).cast_unsigned()
}

fn span_number(span: TimeSpan) -> u128 {
    u128::from(ordered(span.last)) << 64 | u128::from(ordered(span.first))
}

fn take_span(mut bytes: &[u8]) -> Result<TimeSpan> {
    let mut time = || bytes.try_get_i64().map(|number| number ^ i64::MIN).map_err(|_| corrupt());
    Ok(TimeSpan { last: time()?, first: time()? })
}

/// The key that marks a chunk as compressed.
pub fn chunk_key(chunk: TimeSpan) -> Bytes {
    [&[CHUNK, SEPARATOR][..], &span_number(chunk).to_be_bytes()].concat().into()
}

pub fn chunk_of_key(key: &[u8]) -> Result<TimeSpan> {
    take_span(key.strip_prefix(&[CHUNK, SEPARATOR]).ok_or_else(corrupt)?)
}

/// The keys of the chunks that do not end before a time.
pub fn chunks_from(time: i64) -> KeyRange {
    (chunk_key(TimeSpan { first: i64::MIN, last: time }), Bytes::from_static(&[CHUNK, SEPARATOR + 1]))
}

fn prefix(chunk: TimeSpan, series: &[SeriesHash]) -> Vec<u8> {
    let mut key = vec![BATCH];
    key.extend(format!("{:0SPAN_DIGITS$x}", span_number(chunk)).bytes());
    series.iter().for_each(|hash| key.extend(format!("{hash:0HASH_DIGITS$x}").bytes()));
    key
}

/// The keys of a chunk's batches with these leading hashes. If they are all hashes, `from` skips the batches that end earlier.
pub fn batches_of(chunk: TimeSpan, series: &[SeriesHash], from: Option<i64>) -> KeyRange {
    let prefix = prefix(chunk, series);
    let key = |rest: &[&[u8]]| Bytes::from([prefix.clone(), rest.concat()].concat());
    match from {
        Some(time) => (key(&[&[SEPARATOR], &ordered(time).to_be_bytes()]), key(&[&[SEPARATOR + 1]])),
        None => (key(&[]), key(&[&[u8::MAX]])),
    }
}

/// The decoded key of a batch.
#[derive(Debug, PartialEq, Eq)]
pub struct BatchKey {
    pub series: Vec<SeriesHash>,
    pub times: TimeSpan,
}

impl BatchKey {
    /// The start of the range of all batches.
    pub const FIRST: &[u8] = &[BATCH];

    /// The random number makes the key new, so a batch never changes.
    pub fn encode(&self, chunk: TimeSpan, random: u64) -> Bytes {
        let times = span_number(self.times).to_be_bytes();
        [&prefix(chunk, &self.series)[..], &[SEPARATOR], &times, &random.to_be_bytes()].concat().into()
    }

    /// The key of a batch with other hashes.
    pub fn with_series(key: &[u8], series: &[SeriesHash]) -> Result<Bytes> {
        let end = key.iter().position(|byte| *byte == SEPARATOR).ok_or_else(corrupt)?;
        let mut new = key.get(..1 + SPAN_DIGITS).ok_or_else(corrupt)?.to_vec();
        series.iter().for_each(|hash| new.extend(format!("{hash:0HASH_DIGITS$x}").bytes()));
        new.extend(&key[end..]);
        Ok(new.into())
    }

    pub fn decode(key: &[u8]) -> Result<Self> {
        let end = key.iter().position(|byte| *byte == SEPARATOR).ok_or_else(corrupt)?;
        let hashes = key.get(1 + SPAN_DIGITS..end).ok_or_else(corrupt)?.chunks(HASH_DIGITS);
        let series =
            hashes.map(|digits| SeriesHash::from_str_radix(std::str::from_utf8(digits).ok()?, 16).ok());
        Ok(Self {
            series: series.collect::<Option<_>>().ok_or_else(corrupt)?,
            times: take_span(&key[end + 1..])?,
        })
    }
}
