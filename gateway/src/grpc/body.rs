//! Request and response bodies that count against their connection's budget.

use super::budget::Reservation;
use super::call::Call;
use super::quota::StreamKind;
use super::sql::memory::request_bytes;
use super::status::status;
use bytes::{Buf, Bytes, BytesMut};
use futures_util::stream;
use http_body_util::{BodyExt, StreamBody};
use hyper::body::{Frame, Incoming};
use prost::encoding::{DecodeContext, decode_key, skip_field};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tonic::body::Body;
use trandb_cluster::Error;
use trandb_cluster::limits::{CLIENT_FRAME_BYTES_MAX, TXN_OPS_MAX};

/// The compression flag and the length.
const HEADER_BYTES: usize = 5;

/// The time from a message's first byte to its last.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(30);

/// The top-level fields of the largest batch. They are counted before decoding, which expands an empty operation a hundredfold.
const FIELDS_MAX: usize = TXN_OPS_MAX + 2;

/// Passes on whole messages only: tonic allocates a message's announced length at once.
pub(super) fn request(body: Incoming, call: Arc<Call>) -> Body {
    let messages =
        stream::try_unfold((body, BytesMut::new(), call), |(mut body, mut buffer, call)| async move {
            let message = receive(&mut body, &mut buffer, &call).await.map_err(status);
            message.map(|message| message.map(|message| (Frame::data(message), (body, buffer, call))))
        });
    Body::new(StreamBody::new(messages))
}

async fn receive(body: &mut Incoming, buffer: &mut BytesMut, call: &Call) -> Result<Option<Bytes>, Error> {
    let mut deadline = None;
    loop {
        if let Some(message) = split_message(buffer)? {
            if matches!(call.stream.get(), Some((StreamKind::Session, _)))
                && let Some(bytes) = request_bytes(&message[HEADER_BYTES..])
            {
                call.reserve_memory(bytes)?;
            }
            return Ok(Some(message));
        }
        let frame = if buffer.is_empty() {
            // An idle stream keeps no allocation.
            *buffer = BytesMut::new();
            body.frame().await
        } else {
            let deadline = *deadline.get_or_insert_with(|| Instant::now() + MESSAGE_TIMEOUT);
            let late = |_| Error::invalid(format!("a message took over {} s", MESSAGE_TIMEOUT.as_secs()));
            timeout_at(deadline, body.frame()).await.map_err(late)?
        };

        match frame.transpose().map_err(|error| Error::unavailable(error.to_string()))? {
            Some(frame) => {
                let data = frame.into_data().unwrap_or_default();
                call.reserve_request(data.len(), buffer.len())?;
                buffer.extend_from_slice(&data);
            }
            None if buffer.is_empty() => return Ok(None),
            None => return Err(Error::invalid("the stream ended within a message")),
        }
    }
}

/// Removes the first message with its header, if it is complete.
fn split_message(buffer: &mut BytesMut) -> Result<Option<Bytes>, Error> {
    let Some(mut length) = buffer.get(1..HEADER_BYTES) else { return Ok(None) };
    let length = length.get_u32() as usize;
    if length > CLIENT_FRAME_BYTES_MAX {
        return Err(Error::too_large(format!(
            "the message has {length} bytes, the limit is {CLIENT_FRAME_BYTES_MAX}"
        )));
    }
    let Some(mut payload) = buffer.get(HEADER_BYTES..HEADER_BYTES + length) else { return Ok(None) };

    let mut fields = std::iter::from_fn(|| {
        let (tag, kind) = decode_key(&mut payload).ok()?;
        skip_field(kind, tag, &mut payload, DecodeContext::default()).ok()
    });
    if length > FIELDS_MAX && fields.nth(FIELDS_MAX).is_some() {
        return Err(Error::too_large(format!("the batch has more than {TXN_OPS_MAX} operations")));
    }
    Ok(Some(buffer.split_to(HEADER_BYTES + length).freeze()))
}

/// Encoded responses, whose reservation lasts until HTTP/2 has written them.
struct Unsent {
    data: Bytes,
    _reservation: Reservation,
}

impl AsRef<[u8]> for Unsent {
    fn as_ref(&self) -> &[u8] {
        &self.data
    }
}

pub(super) fn response(body: Body, call: Arc<Call>) -> Body {
    Body::new(body.map_frame(move |frame| {
        frame.map_data(|data| Bytes::from_owner(Unsent { data, _reservation: call.unsent.take() }))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_runtime::random::Random;

    #[test]
    fn random_bytes_are_split_without_loss_or_refused() {
        let (random, mut whole) = (Random::seeded(1), 0);
        for _ in 0..20_000 {
            let byte = |_| if random.next_u64().is_multiple_of(4) { random.next_u64() as u8 % 24 } else { 0 };
            let input: Vec<u8> = (0..random.next_u64() % 64).map(byte).collect();
            let (mut buffer, mut output) = (BytesMut::from(&input[..]), Vec::new());
            while let Ok(Some(message)) = split_message(&mut buffer) {
                assert_eq!((&message[1..]).get_u32() as usize, message.len() - HEADER_BYTES);
                output.extend(message);
                whole += 1;
            }
            assert_eq!([&output[..], &buffer[..]].concat(), input);
        }
        assert!(whole > 1000);
    }
}
