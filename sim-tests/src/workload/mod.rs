//! What clients do meanwhile, one file each: a kind of load, and what must hold of it beyond what the history
//! says of every key.

mod bank;
mod counter;
mod cycle;
mod ends;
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
pub(crate) use sql::tolerate;

/// The names of the workloads that need nodes to listen for SQL.
pub const SQL: [&str; 5] = [
    sql::KIND.name,
    sql::rows::KIND.name,
    sql::models::KIND.name,
    sql::deadlocks::KIND.name,
    sql::mutexes::KIND.name,
];

/// The places in [`WORKLOADS`] of those that run without being requested. `models` does not, because its setup takes much of a short run.
/// `deadlocks` does not, because it writes no data for the storm's checks. The default scenario adds `rows`, `mutexes` and `imports` without a random draw.
pub fn default_places() -> impl Iterator<Item = usize> {
    (0..WORKLOADS.len()).filter(|place| {
        ![
            sql::rows::KIND.name,
            sql::models::KIND.name,
            sql::deadlocks::KIND.name,
            imports::KIND.name,
            sql::mutexes::KIND.name,
        ]
        .contains(&WORKLOADS[*place].name)
    })
}

/// How long after [`Board::stop`] a client may need for its last checks: the cluster becomes whole, and transactions are resolved.
const LAST_CHECKS_MAX: Duration = Duration::from_secs(30);

/// A client at work; it ends after [`Board::stop`].
pub type Work = Pin<Box<dyn Future<Output = turmoil::Result>>>;

/// One of the things that clients do.
pub trait Workload {
    /// One client, connected to this node.
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, random: StdRng) -> Work;

    /// What must not be, once all clients have ended.
    fn violations(&self, history: &History) -> Vec<String>;
}

/// A kind of workload.
pub struct Kind {
    /// Its name in plans.
    pub name: &'static str,
    /// What it does, for people.
    pub about: &'static str,
    /// A new one for a run.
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
    ends::KIND,
    lifetimes::KIND,
    programs::KIND,
    keyspaces::KIND,
    sql::KIND,
    sql::models::KIND,
    sql::deadlocks::KIND,
    sql::rows::KIND,
    imports::KIND,
    sql::mutexes::KIND,
];

/// Where the workloads of these names are in [`WORKLOADS`].
///
/// # Panics
/// When one is not.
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

/// What the clients and the scenario share. Clones are the same.
#[derive(Clone, Default)]
pub struct Board {
    /// What was asked and answered.
    pub history: Rc<RefCell<History>>,
    /// What replicas go through meanwhile.
    pub entries: Entries,
    /// What nodes log meanwhile.
    pub observer: Observer,
    /// The nodes' metrics.
    pub coverage: Coverage,
    /// Whether a workload drops keyspaces that have their own partitions.
    drops_partitions: Rc<Cell<bool>>,
    stopped_at: Rc<Cell<Option<Duration>>>,
    is_resting: watch::Sender<bool>,
}

impl Board {
    /// With nothing on it.
    pub fn new(entries: Entries, observer: Observer, coverage: Coverage) -> Self {
        Self { entries, observer, coverage, ..Self::default() }
    }

    /// Ends the clients after the operation that each is at.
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

    /// Whether clients go on, after up to 30 ms and any quiet period.
    pub async fn goes_on(&self, random: &mut StdRng) -> bool {
        tokio::time::sleep(Duration::from_millis(random.random_range(1..30))).await;
        // The sender is our own.
        let _ = self.is_resting.subscribe().wait_for(|is_resting| !is_resting).await;
        self.stopped_at.get().is_none()
    }

    /// Writes, and notes what came of it.
    ///
    /// # Errors
    /// The client's.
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

    /// Reads, and notes what came of it.
    ///
    /// # Errors
    /// The client's.
    pub async fn get(&self, client: &Client, key: &str) -> Result<Option<Versioned>, Error> {
        let began = now();
        let answer = client.get(key).await;
        self.history.borrow_mut().read(key, began, &answer);
        answer
    }
}
