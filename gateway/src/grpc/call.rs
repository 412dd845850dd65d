//! The state of the listener, of a connection and of a call: users, deadlines, traces and metrics.

use super::budget::{Budget, Reservation};
use super::quota::{Quota, StreamKind};
use crate::credentials::parse_authorization;
use crate::listen::CertifiedUser;
use crate::metrics::{Kind, Outcome, RequestMetrics};
use crate::options::GatewayOptions;
use crate::trace::{parse_traceparent, record_error, tracestate};
use hyper::header::{AUTHORIZATION, HeaderMap};
use ractor::ActorCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};
use tokio_util::sync::CancellationToken;
use tracing::Instrument;
use trandb_backend::{
    Backend, MemoryReservation, Place, REQUEST_COPIES, RequestContext, request_span, rules,
};
use trandb_cluster::access::{SignedIn, UserId};
use trandb_cluster::wire::TraceContext;
use trandb_cluster::{Error, ErrorCode};
use trandb_sql_service::SqlEngine;

/// How long after a deadline the database's own, more precise error is waited for.
const GRACE: Duration = Duration::from_secs(1);

/// The maximum part of a client's deadline that is reserved for returning the response.
const RETURN_TIME: Duration = Duration::from_millis(200);

/// Smaller responses are bounded by the number of calls, so the acknowledgement of a write is never refused.
const UNCOUNTED_BYTES: usize = 2 << 10;

/// Smaller requests reserve none of the node's memory.
const UNRESERVED_BYTES: usize = 16 << 10;

/// Shared by all connections.
pub(super) struct Shared {
    pub(super) backend: Arc<dyn Backend>,
    pub(super) sql: SqlEngine,
    pub(super) options: GatewayOptions,
    pub(super) metrics: RequestMetrics,
    /// See [`Budget`].
    pub(super) pool: Arc<Semaphore>,
    /// One permit for each streaming call.
    pub(super) streams: Arc<Semaphore>,
}

/// Shared by the calls of one connection.
pub(super) struct Client {
    pub(super) shared: Arc<Shared>,
    pub(super) from: IpAddr,
    pub(super) certified: Option<CertifiedUser>,
    /// The connection's session actor.
    pub(super) actor: ActorCell,
    pub(super) budget: Budget,
    /// For the responses of feeds and scans, which the application may leave unread.
    pub(super) cursor_budget: Budget,
    pub(super) quota: Quota,
    /// Cancelled when the connection is to close.
    pub(super) closing: CancellationToken,
    /// The connection counts once for each user. A proxy may send the calls of several.
    pub(super) places: Mutex<BTreeMap<UserId, Place>>,
}

impl Client {
    /// Checks the cluster and the credentials of a call.
    pub(super) async fn authenticate(&self, headers: &HeaderMap) -> Result<Option<SignedIn>, Error> {
        let backend = &self.shared.backend;
        if let Some(expected) = headers.get("trandb-cluster") {
            let own = backend.cluster_id().map(|id| id.to_string()).unwrap_or_default();
            if *expected != own {
                return Err(Error::unavailable(format!(
                    "this node belongs to cluster {own}, not to {expected:?}"
                )));
            }
        }

        let credentials =
            headers.get(AUTHORIZATION).map(|value| parse_authorization(value.as_bytes())).transpose()?;
        let certified = self.certified.as_ref().filter(|_| credentials.is_none());
        let user = match certified.and_then(|name| backend.by_certificate(name.get()?)) {
            Some(user) => Some(user),
            None => backend.sign_in(credentials, Some(self.from)).await?,
        };

        if let Some(user) = user
            && let Entry::Vacant(entry) =
                self.places.lock().unwrap_or_else(PoisonError::into_inner).entry(user.user)
        {
            entry.insert(backend.enter(user)?);
        }
        Ok(user)
    }
}

/// One unary or streaming call.
pub(super) struct Call {
    pub(super) client: Arc<Client>,
    pub(super) user: Option<SignedIn>,
    pub(super) trace: Option<TraceContext>,
    pub(super) trace_state: Option<String>,
    pub(super) deadline: Option<Instant>,
    /// The request that is being received or processed.
    pub(super) received: Reservation,
    /// The node's memory for that request.
    memory: Mutex<MemoryReservation>,
    /// Responses that are not encoded yet.
    pub(super) unsent: Reservation,
    /// Unset for a unary call.
    pub(super) stream: OnceLock<(StreamKind, OwnedSemaphorePermit)>,
}

impl Call {
    pub(super) fn new(
        client: Arc<Client>,
        user: Option<SignedIn>,
        headers: &HeaderMap,
    ) -> Result<Self, Error> {
        let text = |name: &str| headers.get(name).map(|value| value.to_str().unwrap_or_default());
        let timeout = text("grpc-timeout")
            .map(|text| parse_timeout(text).ok_or_else(|| Error::invalid("grpc-timeout is malformed")));
        Ok(Self {
            client,
            user,
            trace: text("traceparent").and_then(parse_traceparent),
            trace_state: tracestate(headers),
            deadline: timeout.transpose()?.and_then(|timeout| Instant::now().checked_add(timeout)),
            received: Reservation::default(),
            memory: Mutex::default(),
            unsent: Reservation::default(),
            stream: OnceLock::new(),
        })
    }

    /// Splits a request into its call and its message.
    pub(super) fn of<T>(mut request: tonic::Request<T>) -> (Arc<Self>, T) {
        (
            request.extensions_mut().remove().expect("the server adds it to every request"),
            request.into_inner(),
        )
    }

    pub(super) fn backend(&self) -> &dyn Backend {
        &*self.client.shared.backend
    }

    /// The time for one request to the database.
    pub(super) fn timeout(&self) -> Duration {
        self.client.shared.options.timeout(self.deadline.map_or(0, |deadline| {
            let left = deadline.saturating_duration_since(Instant::now());
            u32::try_from((left - RETURN_TIME.min(left / 10)).as_millis()).unwrap_or(u32::MAX).max(1)
        }))
    }

    /// Runs one request to the database in its span, and counts it.
    pub(super) async fn run<T, F: Future<Output = Result<T, Error>>>(
        &self,
        (kind, is_write): (Kind, bool),
        timeout: Duration,
        is_miss: fn(&T) -> bool,
        request: impl FnOnce(RequestContext) -> F,
    ) -> Result<T, Error> {
        let (started, (span, trace)) = (
            Instant::now(),
            request_span(kind.name(), self.trace, self.trace_state.as_deref(), self.backend().node()),
        );
        let context = RequestContext {
            deadline: started + timeout,
            trace,
            user: self.user,
            from: Some(self.client.from),
        };
        let deadline = context.deadline;
        let admitted = async {
            let _permit = match self.stream.get() {
                Some(_) => None,
                None => Some(self.client.quota.admit_unary(deadline).await?),
            };
            request(context).instrument(span.clone()).await
        };
        let result = match timeout_at(deadline + GRACE, admitted).await {
            Ok(Err(error)) if error.code == ErrorCode::Unknown && !is_write => {
                Err(Error::unavailable(error.message))
            }
            Ok(result) => result,
            Err(_) => Err(rules::overdue(is_write)),
        };

        let outcome = match &result {
            Ok(found) if is_miss(found) => Outcome::Failed(ErrorCode::NotFound),
            Ok(_) => Outcome::Ok,
            Err(error) => Outcome::Failed(error.code),
        };
        if let Err(error) = &result {
            record_error(&span, error.code);
        }
        self.client.shared.metrics.count(kind, outcome);
        self.client.shared.metrics.took(kind, started.elapsed(), 1);
        result
    }

    /// Reserves the next bytes of a request, of which `buffered` have arrived before.
    pub(super) fn reserve_request(&self, bytes: usize, buffered: usize) -> Result<(), Error> {
        if buffered + bytes > UNRESERVED_BYTES {
            self.reserve_memory((buffered + bytes) as u64 * REQUEST_COPIES)?;
        }
        self.client.budget.reserve(bytes, &self.received)
    }

    /// Replaces the request's reservation of the node's memory.
    pub(super) fn reserve_memory(&self, bytes: u64) -> Result<(), Error> {
        self.release_memory();
        let reservation = self.backend().reserve_memory(bytes)?;
        *self.memory.lock().unwrap_or_else(PoisonError::into_inner) = reservation;
        Ok(())
    }

    pub(super) fn release_memory(&self) {
        *self.memory.lock().unwrap_or_else(PoisonError::into_inner) = MemoryReservation::default();
    }

    pub(super) fn reserve_response(&self, message: &impl prost::Message) -> Result<(), Error> {
        let budget = match self.stream.get() {
            Some((StreamKind::Feed | StreamKind::Scan, _)) => &self.client.cursor_budget,
            _ => &self.client.budget,
        };
        match message.encoded_len() {
            ..UNCOUNTED_BYTES => Ok(()),
            // A row's JSON can exceed the whole pool.
            bytes if matches!(self.stream.get(), Some((StreamKind::Feed, _))) => {
                budget.reserve(bytes.min(self.client.shared.options.large_permits() / 2), &self.unsent)
            }
            bytes => budget.reserve(bytes, &self.unsent),
        }
    }
}

fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let unit = match unit {
        "H" => Duration::from_secs(3600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(digits.parse().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeouts_need_digits_and_a_unit() {
        assert_eq!(parse_timeout("1500000u"), Some(Duration::from_millis(1500)));
        assert_eq!(parse_timeout("99999999H"), Some(Duration::from_secs(99_999_999 * 3600)));
        for text in ["", "S", "5", "5s", "-1S", "1é", "99999999999S"] {
            assert_eq!(parse_timeout(text), None, "{text}");
        }
    }
}
