//! Reads request bodies, with limits on their size, their duration and their total memory.

use super::Http;
use super::problem::Failure;
use crate::options::MEMORY_WAIT;
use crate::share::Share;
use axum::body::Body;
use axum::http::StatusCode;
use bytes::{Buf, Bytes};
use http_body_util::BodyExt;
use hyper::body::Body as _;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};
use trandb_backend::LARGE_BYTES;
use trandb_cluster::Error;
use trandb_cluster::limits::VALUE_BYTES_MAX;

/// The time limit for receiving a body. It allows a body of the maximum size at 140 kB/s.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);

/// A larger batch body is refused as `too_large`. A value of the maximum size takes 5.4 MiB in base64.
pub(super) const BATCH_BYTES_MAX: usize = 6 << 20;

/// Largest body of a request that carries no data.
const OPTIONS_BYTES_MAX: usize = 4 << 10;

/// The kind of a body, which determines its size limit.
#[derive(Debug, Clone, Copy)]
pub(super) enum Purpose {
    /// A key's value.
    Value,
    /// The operations of a batch.
    Batch,
    /// The options of a request.
    Options,
}

impl Purpose {
    const fn bytes_max(self) -> usize {
        match self {
            Self::Value => VALUE_BYTES_MAX,
            Self::Batch => BATCH_BYTES_MAX,
            Self::Options => OPTIONS_BYTES_MAX,
        }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Value => "value",
            Self::Batch => "batch",
            Self::Options => "body",
        }
    }

    fn check(self, bytes: usize) -> Result<(), Error> {
        let (name, bytes_max) = (self.name(), self.bytes_max());
        if bytes > bytes_max {
            return Err(Error::too_large(format!("the {name} has {bytes} bytes, the limit is {bytes_max}")));
        }
        Ok(())
    }
}

/// A body and its share of the listener's budget, held until the request is answered.
#[derive(Debug)]
pub(super) struct Value {
    pub(super) bytes: Bytes,
    pub(super) permit: Share,
}

/// Reads a body. If its declared length exceeds the limit, it is refused without being read.
pub(super) async fn read(body: Body, purpose: Purpose, http: &Http) -> Result<Value, Failure> {
    let announced = body.size_hint().exact().map(|bytes| usize::try_from(bytes).unwrap_or(usize::MAX));
    announced.map_or(Ok(()), |bytes| purpose.check(bytes))?;
    match timeout(BODY_TIMEOUT, collect(body, announced, purpose, http)).await {
        Ok(result) => result,
        Err(_) => {
            let error = Error::invalid(format!("the body took over {} s", BODY_TIMEOUT.as_secs()));
            Err(Failure::from(error).with_status(StatusCode::REQUEST_TIMEOUT))
        }
    }
}

async fn collect(
    mut body: Body,
    announced: Option<usize>,
    purpose: Purpose,
    http: &Http,
) -> Result<Value, Failure> {
    let mut permit = claim(http, announced.unwrap_or(LARGE_BYTES)).await?;
    // The data is copied as it arrives, because slices would keep the whole read buffers alive.
    let mut bytes: Vec<u8> = Vec::with_capacity(announced.unwrap_or_default());
    while let Some(frame) = body.frame().await {
        let frame = frame.map_err(|error| Error::invalid(format!("the body is incomplete: {error}")))?;
        let Ok(mut data) = frame.into_data() else { continue };
        let total = bytes.len() + data.remaining();
        let (name, bytes_max) = (purpose.name(), purpose.bytes_max());
        if total > bytes_max {
            return Err(Error::too_large(format!(
                "the {name} has over {bytes_max} bytes, which is the limit"
            ))
            .into());
        }
        if total > permit.bytes() {
            // A body of unknown length has outgrown the small budget, so reserve the maximum size.
            permit = claim(http, bytes_max).await?;
        }
        bytes.reserve(data.remaining());
        while data.has_remaining() {
            let chunk = data.chunk();
            bytes.extend_from_slice(chunk);
            let length = chunk.len();
            data.advance(length);
        }
    }
    // The buffer of a body of unknown length has grown by doubling. Release its spare capacity.
    Ok(Value { bytes: Bytes::from(bytes.into_boxed_slice()), permit })
}

/// A share of the listener's budget and, for a large body, of the node's memory.
async fn claim(http: &Http, bytes: usize) -> Result<Share, Error> {
    let permits = u32::try_from(bytes).expect("checked against the largest body");
    let full =
        || Error::overloaded(format!("too many request bodies in flight to accept one of {bytes} bytes"));
    if bytes <= LARGE_BYTES {
        let permit = timeout(MEMORY_WAIT, Arc::clone(&http.small).acquire_many_owned(permits)).await;
        return permit.ok().and_then(Result::ok).map(Share::small).ok_or_else(full);
    }
    // Slow senders can hold this budget for a long time. Failing at once lets the client try another node.
    let permit = Arc::clone(&http.large).try_acquire_many_owned(permits).map_err(|_| full())?;
    Share::large(permit, &*http.backend, Instant::now() + MEMORY_WAIT).await
}
