//! Streaming calls. Each runs in a task that stays at most one message ahead of HTTP/2's flow control.

use super::call::Call;
use super::quota::StreamKind;
use super::status::{Failure, receive_error, status};
use crate::options::{STALL_CHECK, STALLED, evicts_stalled_clients};
use futures_util::stream::{self, BoxStream, StreamExt};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, mpsc};
use tokio::time::Instant;
use tonic::{Response, Status, Streaming};
use trandb_cluster::Error;
use trandb_cluster::limits::CLIENT_FRAME_BYTES_MAX;

/// How long a very large message waits for its budget.
const BUDGET_WAIT: Duration = Duration::from_secs(30);

/// Between two tries to reserve the budget of a very large message.
const BUDGET_RETRY: Duration = Duration::from_millis(20);

pub(super) type Responses<T> = BoxStream<'static, Result<T, Status>>;

/// The task's side of a stream.
pub(super) struct Responder<T> {
    pub(super) call: Arc<Call>,
    sender: mpsc::Sender<T>,
}

/// Starts the task of a call. Its result becomes the call's status.
pub(super) fn spawn<T, E, F>(
    call: Arc<Call>,
    kind: StreamKind,
    work: impl FnOnce(Responder<T>) -> F,
) -> Result<Response<Responses<T>>, Status>
where
    T: Send + 'static,
    E: Into<Failure>,
    F: Future<Output = Result<(), E>> + Send + 'static,
{
    let place = call.client.quota.admit_stream(kind).map_err(status)?;
    call.stream.get_or_init(|| (kind, place));
    let shared = &call.client.shared;
    let streams_max = shared.options.config.get().limits.connections as usize;
    let is_within_limit = |_: &_| Semaphore::MAX_PERMITS - shared.streams.available_permits() <= streams_max;
    let permit = shared.streams.clone().try_acquire_owned().ok().filter(is_within_limit);
    let full = || status(Error::overloaded(format!("limit of {streams_max} streaming calls reached")));
    let permit = permit.ok_or_else(full)?;

    let (sender, mut receiver) = mpsc::channel(1);
    let work = Box::pin(work(Responder { call, sender }));
    let task = tokio::spawn(async move {
        let _permit = permit;
        work.await.err().map(status)
    });

    let failure = stream::once(task).filter_map(|ended| {
        std::future::ready(ended.unwrap_or_else(|_| Some(status(Error::internal("the call has panicked")))))
    });
    Ok(Response::new(
        stream::poll_fn(move |context| receiver.poll_recv(context)).map(Ok).chain(failure.map(Err)).boxed(),
    ))
}

impl<T: prost::Message> Responder<T> {
    /// Queues a response. If it reports a write, the caller must turn a failure into `unknown`.
    pub(super) async fn send(&self, message: T) -> Result<(), Error> {
        self.call.reserve_response(&message)?;
        self.send_reserved(message).await
    }

    /// Queues a message of a feed. A very large one waits for its budget, since a transaction of several would otherwise fail at every try.
    pub(super) async fn send_event(&self, message: T) -> Result<(), Error> {
        let until = Instant::now() + BUDGET_WAIT;
        while let Err(error) = self.call.reserve_response(&message) {
            if message.encoded_len() <= CLIENT_FRAME_BYTES_MAX || Instant::now() >= until {
                return Err(error);
            }
            tokio::time::sleep(BUDGET_RETRY).await;
        }
        self.send_reserved(message).await
    }

    async fn send_reserved(&self, message: T) -> Result<(), Error> {
        loop {
            match tokio::time::timeout(STALL_CHECK, self.sender.reserve()).await {
                Ok(Ok(place)) => {
                    place.send(message);
                    return Ok(());
                }
                Ok(Err(_)) => return Err(Error::unavailable("the call was cancelled")),
                Err(_) if evicts_stalled_clients(self.call.backend()) => {
                    return Err(Error::unavailable(STALLED));
                }
                Err(_) => {}
            }
        }
    }

    /// Completes when the client has cancelled the call, or its deadline has passed.
    pub(super) async fn cancelled(&self) {
        match self.call.deadline {
            Some(deadline) => drop(tokio::time::timeout_at(deadline, self.sender.closed()).await),
            None => self.sender.closed().await,
        }
    }

    /// Runs work that commits nothing, unless the call is cancelled or the node stops.
    pub(super) async fn interruptible<R>(&self, work: impl Future<Output = R>) -> Result<R, Error> {
        tokio::select! {
            biased;
            () = self.call.client.closing.cancelled() => Err(Error::node_stopping()),
            () = self.cancelled() => Err(Error::unavailable("the call was cancelled or has timed out")),
            result = work => Ok(result),
        }
    }

    /// Releases the previous request, and waits for the next one, unless the node stops.
    pub(super) async fn receive<R>(&self, requests: &mut Streaming<R>) -> Result<Option<R>, Error> {
        self.interruptible(self.next_request(requests)).await?
    }

    /// The same without any interruption.
    pub(super) async fn next_request<R>(&self, requests: &mut Streaming<R>) -> Result<Option<R>, Error> {
        drop(self.call.received.take());
        self.call.release_memory();
        requests.message().await.map_err(|status| receive_error(&status))
    }
}
