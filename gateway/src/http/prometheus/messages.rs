//! The messages of both protocols: Protocol Buffers in Snappy's block format. Times are milliseconds since 1970.

use prost::Message;
use trandb_cluster::Error;

/// A request that is larger after decompression is refused as `too_large`.
const REQUEST_BYTES_MAX: usize = 8 << 20;

pub(super) fn decompress(body: &[u8]) -> Result<Vec<u8>, Error> {
    let invalid = |error: snap::Error| Error::invalid(error.to_string());
    let bytes = snap::raw::decompress_len(body).map_err(invalid)?;
    if bytes > REQUEST_BYTES_MAX {
        return Err(Error::too_large(format!(
            "the decompressed request has {bytes} bytes, the limit is {REQUEST_BYTES_MAX}"
        )));
    }
    snap::raw::Decoder::new().decompress_vec(body).map_err(invalid)
}

pub(super) fn compress(message: &impl Message) -> Result<Vec<u8>, Error> {
    snap::raw::Encoder::new()
        .compress_vec(&message.encode_to_vec())
        .map_err(|error| Error::internal(error.to_string()))
}

#[derive(Message)]
pub(super) struct WriteRequest {
    #[prost(message, repeated, tag = "1")]
    pub(super) timeseries: Vec<TimeSeries>,
    #[prost(message, repeated, tag = "3")]
    pub(super) metadata: Vec<Metadata>,
    /// Only version 2.0 has these.
    #[prost(bytes, repeated, tag = "4")]
    pub(super) symbols: Vec<Vec<u8>>,
}

#[derive(Message)]
pub(super) struct TimeSeries {
    #[prost(message, repeated, tag = "1")]
    pub(super) labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    pub(super) samples: Vec<Sample>,
    #[prost(bytes, repeated, tag = "3")]
    pub(super) exemplars: Vec<Vec<u8>>,
    #[prost(bytes, repeated, tag = "4")]
    pub(super) histograms: Vec<Vec<u8>>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Message)]
pub(super) struct Label {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(string, tag = "2")]
    pub(super) value: String,
}

#[derive(Message)]
pub(super) struct Sample {
    /// A `double`, which has the same encoding. Its bits keep NaN payloads and the sign of zero.
    #[prost(fixed64, tag = "1")]
    pub(super) bits: u64,
    #[prost(int64, tag = "2")]
    pub(super) time_ms: i64,
}

#[derive(Message)]
pub(super) struct Metadata {
    #[prost(uint32, tag = "1")]
    pub(super) kind: u32,
    #[prost(string, tag = "2")]
    pub(super) metric: String,
    #[prost(string, tag = "4")]
    pub(super) help: String,
    #[prost(string, tag = "5")]
    pub(super) unit: String,
}

#[derive(Message)]
pub(super) struct ReadRequest {
    #[prost(message, repeated, tag = "1")]
    pub(super) queries: Vec<Query>,
    #[prost(uint32, repeated, tag = "2")]
    pub(super) accepted_response_types: Vec<u32>,
}

#[derive(Message)]
pub(super) struct Query {
    #[prost(int64, tag = "1")]
    pub(super) first_ms: i64,
    #[prost(int64, tag = "2")]
    pub(super) last_ms: i64,
    #[prost(message, repeated, tag = "3")]
    pub(super) matchers: Vec<LabelMatcher>,
}

#[derive(Message)]
pub(super) struct LabelMatcher {
    /// From zero: `=`, `!=`, `=~`, `!~`.
    #[prost(uint32, tag = "1")]
    pub(super) kind: u32,
    #[prost(string, tag = "2")]
    pub(super) name: String,
    #[prost(string, tag = "3")]
    pub(super) value: String,
}

#[derive(Message)]
pub(super) struct ReadResponse {
    #[prost(message, repeated, tag = "1")]
    pub(super) results: Vec<QueryResult>,
}

#[derive(Message)]
pub(super) struct QueryResult {
    #[prost(message, repeated, tag = "1")]
    pub(super) timeseries: Vec<TimeSeries>,
}
