//! One connection of the generator.

use super::chooser::{Chooser, Rng};
use super::partitions::Partitions;
use super::records::Records;
use super::report::Tally;
use super::template::{Kind, Operation, Step, Templates, begun};
use super::workload::Load;
use std::iter::StepBy;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use trandb_client::{Connection, ConnectionError, Credentials, Dialer, NodeId};

/// The timeout for opening a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause after a failed attempt to reconnect.
const RECONNECT_PAUSE: Duration = Duration::from_millis(100);

/// How long outstanding responses are awaited after the end of the run.
const LINGER: Duration = Duration::from_secs(12);

/// Which requests to send.
pub(crate) enum Work {
    /// Writes each of these keys once.
    Fill { keys: StepBy<Range<u64>> },
    /// A random mix of requests. If `leader` is set, only keys that it leads are used.
    Mixed { load: Load, chooser: Arc<Chooser>, partitions: Arc<Partitions>, leader: Option<NodeId>, rng: Rng },
}

impl Work {
    fn next(&mut self, records: &Records) -> Option<Operation> {
        match self {
            Self::Fill { keys } => {
                keys.next().map(|key| Operation { kind: Kind::Put, keys: [key; 2], limit: 0 })
            }
            Self::Mixed { load, chooser, partitions, leader, rng } => {
                let kind = load.mix.choose(rng.next());
                let key = match (kind, &leader) {
                    (Kind::Insert, _) => records.insert(),
                    (_, Some(leader)) => partitions.led_by(*leader, || chooser.choose(rng)),
                    (_, None) => chooser.choose(rng),
                };
                let partner = match kind {
                    Kind::Single | Kind::Cross => partitions.partner(key, kind == Kind::Single, rng),
                    _ => key,
                };
                let limit = if kind == Kind::Scan { load.scan_limit.choose(rng) } else { 0 };
                Some(Operation { kind, keys: [key, partner], limit })
            }
        }
    }
}

/// A worker's requests and their schedule.
pub(crate) struct Plan {
    pub(crate) work: Work,
    /// Requests that start before this time are not measured.
    pub(crate) measured: Instant,
    /// No request is sent after this.
    pub(crate) end: Instant,
    /// When the first request is due; none without a rate.
    pub(crate) first_due: Option<Instant>,
    /// The interval between requests; none without a rate.
    pub(crate) gap: Option<Duration>,
}

/// A request in flight.
#[derive(Clone, Copy)]
struct Slot {
    kind: Kind,
    started: Instant,
    key: u64,
    /// The current step of a read-modify-write.
    step: Step,
}

impl Slot {
    /// The next step, given the response `frame` to the current one; none if the operation is complete.
    fn next(&self, frame: &[u8]) -> Result<Option<Step>, trandb_client::Error> {
        Ok(match (self.kind, self.step) {
            (Kind::Modify, Step::First) => Some(Step::PlainPut),
            (Kind::Rmw, Step::First) => Some(Step::Get(begun(frame)?)),
            (_, Step::Get(txn)) => Some(Step::Put(txn)),
            (_, Step::Put(txn)) => Some(Step::Commit(txn)),
            (_, Step::First | Step::Commit(_) | Step::PlainPut) => None,
        })
    }
}

pub(crate) struct Worker {
    connector: Connector,
    addr: String,
    templates: Arc<Templates>,
    records: Arc<Records>,
    connection: Option<Connection>,
    slots: Vec<Option<Slot>>,
    free: Vec<usize>,
    /// The time since which a slot has been free. A request that was due earlier was delayed by the node, so its latency counts from its
    /// due time. Any other delay is caused by this program's timer, and is not counted.
    free_since: Instant,
}

impl Worker {
    pub(crate) async fn connect(
        connector: Connector,
        addr: String,
        templates: Arc<Templates>,
        records: Arc<Records>,
        pipeline: usize,
    ) -> Result<Self, ConnectionError> {
        let connection = connector.open(&addr).await?;
        let pipeline = pipeline.min(connection.welcome().in_flight_max as usize);
        Ok(Self {
            connector,
            addr,
            templates,
            records,
            connection: Some(connection),
            slots: vec![None; pipeline],
            free: (0..pipeline).collect(),
            free_since: Instant::now(),
        })
    }

    /// Executes the plan.
    pub(crate) async fn run(mut self, mut plan: Plan) -> (Self, Tally) {
        let mut tally = Tally::default();
        let mut due = plan.first_due;
        let give_up = plan.end + LINGER;
        let mut more = true;
        loop {
            let now = Instant::now();
            if self.connection.is_none() && now < plan.end {
                self.reconnect(&mut tally, plan.end).await;
                continue;
            }
            more &= now < plan.end;
            // Without a rate, requests are sent in one batch once all slots are free, as in `redis-benchmark`. One system call per response
            // would cost more than the server spends on a get.
            if more && (plan.gap.is_some() || self.free.len() == self.slots.len()) {
                more = self.send(&mut plan, &mut due, now, &mut tally);
            }
            let idle = self.free.len() == self.slots.len();
            if (idle && !more) || self.connection.is_none() || now >= give_up {
                tally.lost(self.clear_slots(), "no answer");
                return (self, tally);
            }
            // With a free slot, wake up when the next request is due; otherwise only for a response.
            let wake = due.filter(|_| more && !self.free.is_empty()).unwrap_or(give_up);
            match idle {
                true => tokio::time::sleep_until(wake.min(plan.end)).await,
                false => self.receive(&plan, wake, &mut tally).await,
            }
        }
    }

    /// Queues the due requests while slots are free. Returns false when the work is complete.
    fn send(&mut self, plan: &mut Plan, due: &mut Option<Instant>, now: Instant, tally: &mut Tally) -> bool {
        let Some(connection) = &mut self.connection else { return true };
        while let Some(slot) = self.free.last().copied() {
            if due.is_some_and(|due| due > now) {
                return true;
            }
            let Some(asked) = plan.work.next(&self.records) else { return false };
            if let Err(error) = connection.queue_encoded(self.templates.request(slot, asked)) {
                tally.lost(1, &error.to_string());
                return false;
            }
            self.free.pop();
            let started = due.filter(|due| *due < self.free_since).unwrap_or(now);
            self.slots[slot] =
                Some(Slot { kind: asked.kind, started, key: asked.keys[0], step: Step::First });
            if let (Some(at), Some(gap)) = (due.as_mut(), plan.gap) {
                *at += gap;
            }
        }
        true
    }

    /// Waits for a response until `wake`, then processes all responses that have arrived.
    async fn receive(&mut self, plan: &Plan, wake: Instant, tally: &mut Tally) {
        let Some(connection) = &mut self.connection else { return };
        let mut frame = match timeout_at(wake, connection.receive_encoded()).await {
            Err(_) => return,
            Ok(Ok(frame)) => Some(frame),
            Ok(Err(error)) => return self.broken(&error.to_string(), tally),
        };
        let now = Instant::now();
        if self.free.is_empty() {
            self.free_since = now;
        }
        while let Some(bytes) = frame {
            let (slot, result) = match self.templates.verdict(&bytes) {
                Ok(verdict) => verdict,
                Err(error) => return self.broken(&error.to_string(), tally),
            };
            let Some(asked) = self.slots.get_mut(slot).and_then(Option::take) else {
                return self.broken("received a response that matches no request", tally);
            };
            let next = match result.is_ok().then(|| asked.next(&bytes)).transpose() {
                Ok(next) => next.flatten(),
                Err(error) => return self.broken(&error.to_string(), tally),
            };
            let Some(connection) = &mut self.connection else { return };
            if let Some(step) = next {
                self.slots[slot] = Some(Slot { step, ..asked });
                if let Err(error) = connection.queue_encoded(self.templates.step(step, slot, asked.key)) {
                    return self.broken(&error.to_string(), tally);
                }
                frame = match connection.buffered() {
                    Ok(frame) => frame,
                    Err(error) => return self.broken(&error.to_string(), tally),
                };
                continue;
            }
            let Slot { kind, started, key, .. } = asked;
            self.free.push(slot);
            if kind == Kind::Insert {
                self.records.inserted(key);
            }
            if started >= plan.measured && now <= plan.end {
                match result {
                    Ok(()) => tally.done(kind, now - started),
                    Err(error) => tally.failed(kind, error.code),
                }
            }
            frame = match connection.buffered() {
                Ok(frame) => frame,
                Err(error) => return self.broken(&error.to_string(), tally),
            };
        }
    }

    fn broken(&mut self, reason: &str, tally: &mut Tally) {
        self.connection = None;
        let lost = self.clear_slots();
        tally.lost(lost.max(1), reason);
    }

    /// Frees all slots, and returns how many were in use.
    fn clear_slots(&mut self) -> u64 {
        let mut taken = 0;
        for slot in self.slots.iter_mut().filter_map(Option::take) {
            taken += 1;
            // The outcome is unknown. Counting the insert as written lets reads advance to later records.
            if slot.kind == Kind::Insert {
                self.records.inserted(slot.key);
            }
        }
        self.free = (0..self.slots.len()).collect();
        taken
    }

    async fn reconnect(&mut self, tally: &mut Tally, end: Instant) {
        match self.connector.open(&self.addr).await {
            Ok(connection) => {
                self.connection = Some(connection);
                self.free_since = Instant::now();
            }
            Err(_) => {
                tally.reconnect_failed();
                tokio::time::sleep_until((Instant::now() + RECONNECT_PAUSE).min(end)).await;
            }
        }
    }
}

/// The dialer and credentials for connecting to nodes.
#[derive(Clone)]
pub(crate) struct Connector {
    pub(crate) dialer: Arc<dyn Dialer>,
    pub(crate) credentials: Option<Credentials>,
}

impl Connector {
    async fn open(&self, addr: &str) -> Result<Connection, ConnectionError> {
        let name = concat!("trandb-bench/", env!("CARGO_PKG_VERSION"));
        let mut connection = Connection::open(&*self.dialer, addr, name, CONNECT_TIMEOUT).await?;
        if let Some(credentials) = &self.credentials {
            connection.sign_in(credentials).await?;
        }
        Ok(connection)
    }
}
