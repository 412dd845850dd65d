//! The sessions in which a leader runs forwarded statements. They are reused, with their plans and compiled functions.

use super::{Envelope, Identity, Response, decode, encode};
use crate::kv::sessions::{RunsForwarded, Sessions};
use crate::kv::store::{Source, User};
use crate::kv::watch::{Limits, timed_out};
use crate::options::SqlOptions;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use trandb_backend::{Backend, Origin};
use trandb_cluster::Error;
use trandb_runtime::workers::CpuUsage;
use trandb_sql::kv::ForwardedCommit;
use trandb_sql::session::forwarding::{Report, ResultKeeper};
use trandb_sql::session::{Session, Shared};
use trandb_sql::{Result, SqlError};

/// The limit on idle workers. At the limit, the one that has been idle longest is evicted.
const IDLE_MAX: usize = 128;

struct Worker {
    /// The encoded [`Identity`] of its callers.
    identity: Bytes,
    source: Source,
    session: Session,
    cpu: CpuUsage,
}

/// The workers of a node.
pub(crate) struct Workers {
    backend: Arc<dyn Backend>,
    sessions: Arc<Sessions>,
    options: SqlOptions,
    idle: Mutex<VecDeque<Box<Worker>>>,
}

struct Keeper {
    origin: Arc<dyn Origin>,
    commit: Arc<ForwardedCommit>,
}

impl ResultKeeper for Keeper {
    fn keep(&self, report: Report) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let logged = self
                .origin
                .secure_result(encode(&Response::of(report)))
                .await
                .map_err(|_| SqlError::canceled())?;
            self.commit.permit(logged);
            Ok(())
        })
    }
}

impl RunsForwarded for Workers {
    fn run_forwarded(
        self: Arc<Self>,
        request: Bytes,
        origin: Arc<dyn Origin>,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        Box::pin(async move { self.run(&request, origin).await })
    }
}

impl Workers {
    pub(crate) fn new(backend: Arc<dyn Backend>, sessions: Arc<Sessions>, options: SqlOptions) -> Self {
        Self { backend, sessions, options, idle: Mutex::default() }
    }

    fn idle(&self) -> MutexGuard<'_, VecDeque<Box<Worker>>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn take(&self, identity: Bytes) -> Result<Box<Worker>, Error> {
        let mut idle = self.idle();
        let found = idle.iter().rposition(|worker| worker.identity == identity);
        if let Some(worker) = found.and_then(|at| idle.remove(at)) {
            return Ok(worker);
        }
        drop(idle);

        let Identity { signed, from, statement_bytes_max, caller } = decode(&identity)?;
        let source = Source::for_worker(self.backend.clone(), User { signed, from }, self.options.clone());
        let bytes_max = statement_bytes_max.min(self.options.statement_bytes_max());
        let shared = Shared::new(Arc::new(source.clone()), self.sessions.node.clone(), bytes_max);
        Ok(Box::new(Worker {
            identity,
            source,
            session: Session::for_caller(Arc::new(shared), caller),
            cpu: CpuUsage::default(),
        }))
    }

    fn put_back(&self, worker: Box<Worker>) {
        let mut idle = self.idle();
        idle.push_back(worker);
        let _evicted = if idle.len() > IDLE_MAX { idle.pop_front() } else { None };
        drop(idle);
    }

    async fn run(&self, envelope: &[u8], origin: Arc<dyn Origin>) -> Result<Bytes, Error> {
        let Envelope { identity, timeout_micros, request } = decode(envelope)?;
        let until = timeout_micros.map(|micros| Instant::now() + Duration::from_micros(micros));
        self.sessions.note_use();
        let mut worker = self.take(identity)?;
        let listed = self.sessions.list_forwarded(worker.session.worker_activity(request.pid));

        let commit = origin.txn().map(|txn| Arc::new(ForwardedCommit::new(txn)));
        worker.source.begin_forwarded(commit.clone(), request.now);
        let is_cancelled = origin.cancellation();
        worker.session.is_cancelled = is_cancelled.clone();
        let keeper = commit.map(|commit| Arc::new(Keeper { origin, commit }) as Arc<dyn ResultKeeper>);

        let limits =
            Limits { backend: self.backend.clone(), is_cancelled: Some(is_cancelled.clone()), until };
        let mut report = {
            let zone = worker.session.zone.clone();
            let statement = worker.session.run_forwarded(request, self.backend.node().0, keeper);
            let mut statement = worker.cpu.run(limits.run(zone.within(statement)));
            let in_time = match until {
                Some(until) => timeout_at(until, &mut statement).await.ok(),
                None => Some((&mut statement).await),
            };
            match in_time {
                Some(report) => report,
                None => {
                    is_cancelled.store(true, Ordering::Relaxed);
                    statement.await
                }
            }
        };
        drop(listed);
        self.put_back(worker);

        if until.is_some_and(|until| Instant::now() >= until) {
            report.replace_cancellation(timed_out());
        }
        match report.unknown_outcome() {
            Some(error) => Err(Error::unknown(error.fields().message.clone())),
            None => Ok(encode(&Response::of(report))),
        }
    }
}
