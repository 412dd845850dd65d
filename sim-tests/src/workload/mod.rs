//! The workloads, one per file. Each generates a kind of client load, and has its own checks beyond the linearizability of each key.

mod bank;
mod counter;
mod cycle;
mod expiry;
mod fork;
mod imports;
mod keyspaces;
mod large;
mod lifetimes;
mod lists;
mod locks;
mod mirrors;
mod programs;
mod register;
mod scans;
mod skew;
mod sql;
mod steps;
mod sums;
mod txns;

use crate::cluster::Cluster;
use crate::coverage::Coverage;
use crate::entries::Entries;
use crate::history::{History, now};
use crate::observe::Observer;
use bytes::Bytes;
use rand::RngExt;
use rand::rngs::StdRng;
use std::cell::{Cell, RefCell};
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;
use tokio::sync::watch;
use trandb_client::{Client, Condition, Error, Versioned, Written};

pub use register::{REGISTERS, register};
pub use sql::mutexes::MUTEX_COMMIT;
pub use sql::rows::ROWS_READY;
pub(crate) use sql::session::{Failure, Session};
pub use sql::tickets::{TICKETS_READY, next_burst};
pub(crate) use sql::tolerate;

/// The names of the workloads that need nodes to listen for SQL.
pub const SQL: [&str; 6] = [
    sql::KIND.name,
    sql::rows::KIND.name,
    sql::models::KIND.name,
    sql::deadlocks::KIND.name,
    sql::mutexes::KIND.name,
    sql::tickets::KIND.name,
];

/// The indexes in [`WORKLOADS`] of the default workloads. `models` is excluded, because its setup takes much of a short run, and
/// `deadlocks`, because it writes no data for the storm's checks. The default scenario adds `rows`, `mutexes`, `tickets` and `imports`
/// without a random draw.
pub fn default_places() -> impl Iterator<Item = usize> {
    (0..WORKLOADS.len()).filter(|place| {
        ![
            sql::rows::KIND.name,
            sql::models::KIND.name,
            sql::deadlocks::KIND.name,
            imports::KIND.name,
            sql::mutexes::KIND.name,
            sql::tickets::KIND.name,
        ]
        .contains(&WORKLOADS[*place].name)
    })
}

/// How long after [`Board::stop`] a client may need for its last checks, while the cluster recovers and transactions are resolved.
const LAST_CHECKS_MAX: Duration = Duration::from_secs(30);

/// A running client. It ends after [`Board::stop`].
pub type Work = Pin<Box<dyn Future<Output = turmoil::Result>>>;

/// A kind of client load, with its checks.
pub trait Workload {
    /// One client, connected to this node.
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, random: StdRng) -> Work;

    /// Returns the violations found. Called once all clients have ended.
    fn violations(&self, history: &History) -> Vec<String>;
}

/// A kind of workload.
pub struct Kind {
    /// Its name in plans.
    pub name: &'static str,
    /// Its description in `--list`.
    pub about: &'static str,
    /// Creates an instance for a run.
    pub make: fn(Board) -> Rc<dyn Workload>,
}

/// All kinds of workloads.
pub const WORKLOADS: &[Kind] = &[
    register::KIND,
    counter::KIND,
    scans::KIND,
    large::KIND,
    bank::KIND,
    lists::KIND,
    skew::KIND,
    fork::KIND,
    cycle::KIND,
    steps::KIND,
    locks::KIND,
    sums::KIND,
    expiry::KIND,
    lifetimes::KIND,
    programs::KIND,
    keyspaces::KIND,
    sql::KIND,
    sql::models::KIND,
    sql::deadlocks::KIND,
    sql::rows::KIND,
    imports::KIND,
    sql::mutexes::KIND,
    sql::tickets::KIND,
];

/// The indexes of the named workloads in [`WORKLOADS`].
///
/// # Panics
/// If a name is unknown.
pub fn places(names: &[impl AsRef<str>]) -> Vec<usize> {
    let place = |name: &str| WORKLOADS.iter().position(|kind| kind.name == name).expect("is one of them");
    let mut places = Vec::new();
    for place in names.iter().map(|name| place(name.as_ref())) {
        // Two instances of a workload would use the same keys.
        if !places.contains(&place) {
            places.push(place);
        }
    }
    places
}

/// The state that the clients and the scenario share. Clones refer to the same state.
#[derive(Clone, Default)]
pub struct Board {
    /// The requests and responses of clients.
    pub history: Rc<RefCell<History>>,
    /// The entries that replicas append and apply.
    pub entries: Entries,
    /// The logs of nodes.
    pub observer: Observer,
    /// The nodes' metrics.
    pub coverage: Coverage,
    /// Whether a workload drops keyspaces that have their own partitions.
    drops_partitions: Rc<Cell<bool>>,
    stopped_at: Rc<Cell<Option<Duration>>>,
    is_resting: watch::Sender<bool>,
}

impl Board {
    /// Creates a board with an empty history.
    pub fn new(entries: Entries, observer: Observer, coverage: Coverage) -> Self {
        Self { entries, observer, coverage, ..Self::default() }
    }

    /// Stops the clients after their current operations.
    pub fn stop(&self) {
        self.stopped_at.set(Some(now()));
        self.rest(false);
    }

    /// Makes clients wait before their next operation, or lets them continue.
    pub fn rest(&self, is_resting: bool) {
        self.is_resting.send_replace(is_resting);
    }

    /// Repeats an operation that must succeed once the faults are over.
    ///
    /// # Errors
    /// Its last error, if it still fails long after [`Board::stop`].
    pub async fn eventually<T, E>(&self, mut attempt: impl AsyncFnMut() -> Result<T, E>) -> Result<T, E> {
        loop {
            let result = attempt().await;
            if result.is_ok() || self.stopped_at.get().is_some_and(|at| now() > at + LAST_CHECKS_MAX) {
                return result;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Waits up to 30 ms and for the end of any quiet period, then returns whether clients should continue.
    pub async fn should_continue(&self, random: &mut StdRng) -> bool {
        tokio::time::sleep(Duration::from_millis(random.random_range(1..30))).await;
        // The board owns the sender, so waiting cannot fail.
        let _ = self.is_resting.subscribe().wait_for(|is_resting| !is_resting).await;
        self.stopped_at.get().is_none()
    }

    /// Writes a key, and records the result in the history.
    ///
    /// # Errors
    /// The client's error.
    pub async fn put(
        &self,
        client: &Client,
        key: &str,
        value: Bytes,
        condition: Condition,
    ) -> Result<Written, Error> {
        let began = now();
        let answer = client.put_if(key, value.clone(), condition).await;
        self.history.borrow_mut().wrote(key, value, began, &answer);
        answer
    }

    /// A linearizable read that a follower may serve, for the history.
    pub async fn get_nearby(&self, client: &Client, key: &str) {
        let began = now();
        let answer = client.get_nearby(key, Duration::ZERO).await;
        self.history.borrow_mut().read(key, began, &answer);
    }

    /// Reads a key, and records the result in the history.
    ///
    /// # Errors
    /// The client's error.
    pub async fn get(&self, client: &Client, key: &str) -> Result<Option<Versioned>, Error> {
        let began = now();
        let answer = client.get(key).await;
        self.history.borrow_mut().read(key, began, &answer);
        answer
    }
}
