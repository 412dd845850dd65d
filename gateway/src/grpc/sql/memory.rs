//! Estimates the memory that a request takes once it is decoded. A value of two bytes becomes more than a hundred.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// A smaller request is bounded by the number of streams.
const UNCOUNTED_BYTES: usize = 16 << 10;

/// A value as a message in a growing list, as text, and as an element of an array.
const BYTES_PER_VALUE: usize = 160;

/// The copies of its contents.
const BYTES_PER_BYTE: usize = 6;

/// The decoder refuses a deeper message.
const DEPTH_MAX: usize = 100;

/// The messages that contain values.
#[derive(Clone, Copy)]
enum Message {
    Request,
    Execute,
    BulkInsert,
    Row,
    Value,
}

impl Message {
    /// The message in a field, by its number in `sql.proto`.
    fn field(self, tag: u32) -> Option<Self> {
        match (self, tag) {
            (Self::Request, 2) => Some(Self::Execute),
            (Self::Request, 4) => Some(Self::BulkInsert),
            (Self::Execute, 2) | (Self::Row, 1) => Some(Self::Value),
            (Self::BulkInsert, 4) | (Self::Value, 10) => Some(Self::Row),
            _ => None,
        }
    }

    /// Counts the messages in this one, up to the first malformed field.
    fn count(self, mut bytes: &[u8], depth: usize) -> usize {
        let mut count = 0;
        while let Ok((tag, kind)) = decode_key(&mut bytes) {
            let Some(inner) =
                self.field(tag).filter(|_| kind == WireType::LengthDelimited && depth < DEPTH_MAX)
            else {
                match skip_field(kind, tag, &mut bytes, DecodeContext::default()) {
                    Ok(()) => continue,
                    Err(_) => break,
                }
            };
            let length = decode_varint(&mut bytes).ok().and_then(|length| usize::try_from(length).ok());
            let Some(field) = length.and_then(|length| bytes.split_off(..length)) else { break };
            count += 1 + inner.count(field, depth + 1);
        }
        count
    }
}

/// The bytes to reserve for an encoded `SessionRequest`. None for a small one.
pub(in crate::grpc) fn request_bytes(request: &[u8]) -> Option<u64> {
    (request.len() > UNCOUNTED_BYTES).then(|| {
        (Message::Request.count(request, 0) * BYTES_PER_VALUE + request.len() * BYTES_PER_BYTE) as u64
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost::Message as _;
    use trandb_proto::session_request::{Execute, Kind};
    use trandb_proto::{Row, SessionRequest, Value, value};

    #[test]
    fn the_elements_of_nested_arrays_are_counted() {
        let array =
            |values| Value { kind: Some(value::Kind::ArrayValue(Row { values })), ..Value::default() };
        let parameters = vec![array(vec![array(vec![Value::default(); 1000]); 20])];
        let request =
            SessionRequest { kind: Some(Kind::Execute(Execute { sql: "SELECT $1".to_owned(), parameters })) };
        let encoded = request.encode_to_vec();
        assert_eq!(Message::Request.count(&encoded, 0), 3 + 20 * 1002);
        assert!(request_bytes(&encoded).is_some_and(|bytes| bytes > 20_000 * size_of::<Value>() as u64));
        assert_eq!(Message::Request.count(&encoded[..100], 0), 0);
    }
}
