//! The messages of both protocols: Protocol Buffers in Snappy's block format. Times are milliseconds since 1970.

use prost::Message;
use prost::encoding::{DecodeContext, WireType, check_wire_type, decode_key, decode_varint, skip_field};
use trandb_cluster::Error;

/// A request that is larger after decompression is refused as `too_large`.
const REQUEST_BYTES_MAX: usize = 8 << 20;

fn invalid(error: impl ToString) -> Error {
    Error::invalid(error.to_string())
}

pub(super) fn decompressed_bytes(body: &[u8]) -> Result<usize, Error> {
    let bytes = snap::raw::decompress_len(body).map_err(invalid)?;
    if bytes > REQUEST_BYTES_MAX {
        return Err(Error::too_large(format!(
            "the decompressed request has {bytes} bytes, the limit is {REQUEST_BYTES_MAX}"
        )));
    }
    Ok(bytes)
}

pub(super) fn decompress(body: &[u8]) -> Result<Vec<u8>, Error> {
    snap::raw::Decoder::new().decompress_vec(body).map_err(invalid)
}

pub(super) fn compress(message: &impl Message) -> Result<Vec<u8>, Error> {
    snap::raw::Encoder::new()
        .compress_vec(&message.encode_to_vec())
        .map_err(|error| Error::internal(error.to_string()))
}

pub(super) fn decode<M: Message + Default>(bytes: &[u8]) -> Result<M, Error> {
    M::decode(bytes).map_err(invalid)
}

/// The numbers of the fields of a write request, and of a series.
pub(super) mod tags {
    pub(in super::super) const SERIES: u32 = 1;
    pub(in super::super) const METADATA: u32 = 3;
    /// Only version 2.0 has these.
    pub(super) const SYMBOLS: u32 = 4;

    pub(in super::super) const LABEL: u32 = 1;
    pub(in super::super) const SAMPLE: u32 = 2;
    pub(super) const EXEMPLAR: u32 = 3;
    pub(super) const HISTOGRAM: u32 = 4;
}

/// Reads the known fields of a message one by one, without decoding them. All are length-delimited.
pub(super) struct Fields<'a> {
    rest: &'a [u8],
    known: &'static [u32],
}

impl<'a> Fields<'a> {
    pub(super) fn of_request(rest: &'a [u8]) -> Self {
        Self { rest, known: &[tags::SERIES, tags::METADATA, tags::SYMBOLS] }
    }

    pub(super) fn of_series(rest: &'a [u8]) -> Self {
        Self { rest, known: &[tags::LABEL, tags::SAMPLE, tags::EXEMPLAR, tags::HISTOGRAM] }
    }

    /// The name and the value of an encoded [`Label`].
    pub(super) fn label(rest: &'a [u8]) -> Result<(&'a str, &'a str), Error> {
        let (mut fields, mut label) = (Self { rest, known: &[1, 2] }, ("", ""));
        while let Some((tag, text)) = fields.next_field()? {
            *(if tag == 1 { &mut label.0 } else { &mut label.1 }) = str::from_utf8(text).map_err(invalid)?;
        }
        Ok(label)
    }

    /// The number and the contents of the next field.
    pub(super) fn next_field(&mut self) -> Result<Option<(u32, &'a [u8])>, Error> {
        while !self.rest.is_empty() {
            let (tag, kind) = decode_key(&mut self.rest).map_err(invalid)?;
            if !self.known.contains(&tag) {
                skip_field(kind, tag, &mut self.rest, DecodeContext::default()).map_err(invalid)?;
                continue;
            }
            check_wire_type(WireType::LengthDelimited, kind).map_err(invalid)?;
            let length = usize::try_from(decode_varint(&mut self.rest).map_err(invalid)?).map_err(invalid)?;
            let field =
                self.rest.split_off(..length).ok_or_else(|| invalid("a field exceeds its message"))?;
            return Ok(Some((tag, field)));
        }
        Ok(None)
    }
}

#[derive(Message)]
pub(super) struct TimeSeries {
    #[prost(message, repeated, tag = "1")]
    pub(super) labels: Vec<Label>,
    #[prost(message, repeated, tag = "2")]
    pub(super) samples: Vec<Sample>,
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
