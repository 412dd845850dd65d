//! The SQL state of a node.

use crate::forwarding::Workers;
use crate::kv::sessions::Sessions;
use crate::kv::store::{Source, User};
use crate::options::SqlOptions;
use std::net::Ipv4Addr;
use std::sync::{Arc, OnceLock};
use trandb_backend::Backend;
use trandb_cluster::access::SignedIn;
use trandb_sql::session::Shared;
use trandb_sql::store::TO_2000;

/// The SQL state of a node, which the sessions of all protocols share.
#[derive(Clone)]
pub struct SqlEngine(Arc<State>);

struct State {
    backend: Arc<dyn Backend>,
    options: SqlOptions,
    sessions: Arc<Sessions>,
    workers: OnceLock<Arc<Workers>>,
}

impl std::fmt::Debug for SqlEngine {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("SqlEngine")
    }
}

impl SqlEngine {
    /// Creates it, once per node.
    pub fn new(backend: Arc<dyn Backend>, sessions: Arc<Sessions>, options: SqlOptions) -> Self {
        sessions.node.start_time.get_or_init(|| options.clock.now_ms() as i64 * 1000 - TO_2000);
        Self(Arc::new(State { sessions, backend: backend.for_sql(), options, workers: OnceLock::new() }))
    }

    /// Runs the statements that other nodes forward, for as long as this engine exists.
    pub fn accept_forwarded(&self) {
        let State { backend, options, sessions, workers, .. } = &*self.0;
        let workers = workers
            .get_or_init(|| Arc::new(Workers::new(backend.clone(), sessions.clone(), options.clone())));
        sessions.runner.get_or_init(|| Arc::<Workers>::downgrade(workers));
    }

    /// Ends the sessions of all clients, and rolls back their transactions.
    pub fn terminate_sessions(&self) {
        self.0.sessions.terminate_all();
    }

    /// The node, as SQL accesses it.
    pub fn backend(&self) -> &Arc<dyn Backend> {
        &self.0.backend
    }

    /// The backend for one session. Each statement clones it, which is slow if other threads share the count.
    pub(crate) fn session_backend(&self) -> Arc<dyn Backend> {
        self.0.backend.for_sql()
    }

    /// The settings and resources that it was created with.
    pub fn options(&self) -> &SqlOptions {
        &self.0.options
    }

    pub(crate) fn sessions(&self) -> &Arc<Sessions> {
        &self.0.sessions
    }

    /// The process ID for a new session.
    pub(crate) fn next_pid(&self) -> i32 {
        self.0.sessions.next_pid(self.0.backend.node())
    }

    /// The database for a client's session.
    pub(crate) fn shared(&self, user: User) -> Arc<Shared> {
        self.0.sessions.note_use();
        self.new_shared(user)
    }

    /// The database for sessions that have no client.
    pub(crate) fn shared_for_jobs(&self, signed: Option<SignedIn>) -> Arc<Shared> {
        self.new_shared(User { signed, from: Ipv4Addr::UNSPECIFIED.into() })
    }

    fn new_shared(&self, user: User) -> Arc<Shared> {
        let State { options, sessions, .. } = &*self.0;
        let source = Source::new(self.session_backend(), user, options.clone());
        Arc::new(Shared::new(Arc::new(source), sessions.node.clone(), options.statement_bytes_max()))
    }
}
