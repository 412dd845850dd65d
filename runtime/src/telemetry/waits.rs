//! Measures the round trips, lock waits and commits of one statement, for `EXPLAIN ANALYZE` and for traces.
//!
//! A [`WaitMeter`] is task-local while its work is polled. Without one, each measuring point costs a thread-local lookup.
//!
//! Round trips are counted like a logical clock: a request notes the count when it starts, and raises the count to at least one more when
//! it ends. Overlapping requests therefore count once. Work on another task gets a [nested](WaitMeter::nested) meter, which raises the
//! counts of the meters around it.
//!
//! **Caveats.** A leader does not report its own waits: its caller adds the round trips of replication. A leader's wait for an undecided
//! transaction, or for the confirmation of an expired lease, is not counted.

use serde::{Deserialize, Serialize};
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::time::Instant;
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt;
use trandb_cluster::EncodedKey;

tokio::task_local! {
    static CURRENT: WaitMeter;
}

/// The totals of a [`WaitMeter`].
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Waits {
    /// Sequential waits for another node, including those of commits.
    pub round_trips: u32,
    /// Locks that another transaction held.
    pub lock_waits: u32,
    /// The time spent waiting for them.
    pub lock_time: Duration,
    /// Commits of transactions with writes.
    pub commits: u32,
    /// Their round trips.
    pub commit_round_trips: u32,
    /// Their duration.
    pub commit_time: Duration,
}

impl Waits {
    /// The totals of the current work, if it is measured.
    pub fn current() -> Option<Self> {
        WaitMeter::current().map(|meter| meter.waits())
    }

    /// Adds them to the current work, for which another node has measured them.
    pub fn add_to_current(&self) {
        let Some(start) = RoundTrips::begin() else { return };
        start.meter.update(|waits, _| {
            waits.lock_waits += self.lock_waits;
            waits.lock_time += self.lock_time;
            waits.commits += self.commits;
            waits.commit_round_trips += self.commit_round_trips;
            waits.commit_time += self.commit_time;
        });
        start.end(self.round_trips);
    }

    /// Sets the totals as attributes of a span.
    pub fn record(&self, span: &Span) {
        span.set_attribute("round_trips", i64::from(self.round_trips));
        span.set_attribute("lock_waits", i64::from(self.lock_waits));
        span.set_attribute("lock_wait_ms", self.lock_time.as_secs_f64() * 1000.0);
        if self.commits > 0 {
            span.set_attribute("commit_round_trips", i64::from(self.commit_round_trips));
            span.set_attribute("commit_ms", self.commit_time.as_secs_f64() * 1000.0);
        }
    }
}

#[derive(Debug, Default)]
struct State {
    waits: Waits,
    /// The key of the last lock wait if it ended without the lock, and the round trips before that wait.
    awaited: Option<(EncodedKey, u32)>,
}

#[derive(Debug)]
struct Shared {
    state: Mutex<State>,
    /// The enclosing meter, and its round trips when this one began.
    outer: Option<(WaitMeter, u32)>,
}

/// See the [module](self). Clones share their totals.
#[derive(Debug, Clone)]
pub struct WaitMeter(Arc<Shared>);

impl WaitMeter {
    /// A meter for work that begins now. Its waits also count for the current meter, if there is one.
    pub fn begin() -> Self {
        let outer = Self::current().map(|outer| (outer.clone(), outer.waits().round_trips));
        Self(Arc::new(Shared { state: Mutex::default(), outer }))
    }

    /// A meter for a part of the current work that runs on another task. None unless that work is measured.
    pub fn nested() -> Option<Self> {
        Self::current().map(|_| Self::begin())
    }

    fn current() -> Option<Self> {
        CURRENT.try_with(Self::clone).ok()
    }

    /// The totals so far.
    pub fn waits(&self) -> Waits {
        self.state().waits
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Changes this meter and those around it. `change` also gets the round trips that each had when this meter began.
    fn update(&self, change: impl Fn(&mut Waits, u32)) {
        let (mut meter, mut offset) = (self, 0);
        loop {
            change(&mut meter.state().waits, offset);
            let Some((outer, before)) = &meter.0.outer else { return };
            (meter, offset) = (outer, offset + before);
        }
    }
}

/// Runs work with a meter, if there is one.
pub fn metered<F: Future + Unpin>(
    meter: Option<WaitMeter>,
    mut work: F,
) -> impl Future<Output = F::Output> + Unpin {
    std::future::poll_fn(move |context| match &meter {
        Some(meter) => CURRENT.sync_scope(meter.clone(), || Pin::new(&mut work).poll(context)),
        None => Pin::new(&mut work).poll(context),
    })
}

/// A measured request that is in flight.
#[derive(Debug)]
pub struct RoundTrips {
    meter: WaitMeter,
    before: u32,
}

impl RoundTrips {
    /// None unless the current work is measured.
    pub fn begin() -> Option<Self> {
        WaitMeter::current().map(|meter| Self { before: meter.waits().round_trips, meter })
    }

    /// The request took at least this many round trips, including those that its parts have reported.
    pub fn end(self, count: u32) {
        let reached = self.before + count;
        self.meter.update(|waits, offset| waits.round_trips = waits.round_trips.max(offset + reached));
    }
}

/// A measured wait for a lock, which ends when it is dropped.
#[derive(Debug)]
pub struct LockWait {
    meter: WaitMeter,
    began: Instant,
}

impl LockWait {
    /// None unless the current work is measured.
    ///
    /// SQL waits in intervals. A further interval for the same key continues the wait, and its requests replace those of the previous one.
    pub fn begin(key: &EncodedKey) -> Option<Self> {
        let meter = WaitMeter::current()?;
        let awaited = meter.state().awaited.take().filter(|(awaited, _)| awaited == key);
        match awaited {
            Some((_, before)) => meter.update(|waits, offset| waits.round_trips = offset + before),
            None => meter.update(|waits, _| waits.lock_waits += 1),
        }

        let before = meter.waits().round_trips;
        meter.state().awaited = Some((key.clone(), before));
        Some(Self { meter, began: Instant::now() })
    }

    /// The same wait with its start moved back by `elapsed`.
    #[must_use]
    pub fn earlier_by(mut self, elapsed: Duration) -> Self {
        self.began = self.began.checked_sub(elapsed).unwrap_or(self.began);
        self
    }

    /// Ends the wait with the lock.
    pub fn granted(self) {
        self.meter.state().awaited = None;
    }
}

impl Drop for LockWait {
    fn drop(&mut self) {
        let took = self.began.elapsed();
        self.meter.update(|waits, _| waits.lock_time += took);
    }
}

/// A measured commit, which ends when it is dropped.
#[derive(Debug)]
pub struct CommitWait {
    start: RoundTrips,
    began: Instant,
}

impl CommitWait {
    /// None unless the current work is measured.
    pub fn begin() -> Option<Self> {
        RoundTrips::begin().map(|start| Self { start, began: Instant::now() })
    }
}

impl Drop for CommitWait {
    fn drop(&mut self) {
        let RoundTrips { meter, before } = &self.start;
        let (round_trips, took) = (meter.waits().round_trips.saturating_sub(*before), self.began.elapsed());
        meter.update(|waits, _| {
            waits.commits += 1;
            waits.commit_round_trips += round_trips;
            waits.commit_time += took;
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::future::{join, join_all};
    use tokio::time::sleep;
    use trandb_cluster::{Key, KeyspaceId};

    async fn request(millis: u64) {
        let trip = RoundTrips::begin().expect("is measured");
        sleep(Duration::from_millis(millis)).await;
        trip.end(1);
    }

    async fn measure(work: impl Future) -> Waits {
        let meter = WaitMeter::begin();
        metered(Some(meter.clone()), Box::pin(work)).await;
        meter.waits()
    }

    #[tokio::test(start_paused = true)]
    async fn overlapping_requests_count_once() {
        let waits = measure(async {
            request(1).await;
            join_all([1, 5, 9].map(request)).await;
            let _commit = CommitWait::begin();
            request(7).await;
        });
        let Waits { round_trips, commits, commit_round_trips, commit_time, .. } = waits.await;
        assert_eq!((round_trips, commits, commit_round_trips), (3, 1, 1));
        assert_eq!(commit_time, Duration::from_millis(7));
        assert!(RoundTrips::begin().is_none() && WaitMeter::nested().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn tasks_add_their_longest_chain() {
        let spawn = |count: usize, millis| {
            let chain = async move {
                for _ in 0..count {
                    request(millis).await;
                }
            };
            tokio::spawn(metered(WaitMeter::nested(), Box::pin(chain)))
        };
        let waits = measure(async {
            request(1).await;
            let (first, second) = join(spawn(3, 1), spawn(2, 10)).await;
            first.and(second).expect("no panic");
        });
        assert_eq!(waits.await.round_trips, 4);
    }

    #[tokio::test(start_paused = true)]
    async fn intervals_of_a_lock_wait_count_once() {
        let keyspace = KeyspaceId::DEFAULT;
        let key =
            EncodedKey::new(keyspace, &Key::of(keyspace, bytes::Bytes::from_static(b"k")).expect("is a key"));
        let waits = measure(async {
            for is_granted in [false, false, true, true] {
                request(1).await;
                let wait = LockWait::begin(&key).expect("is measured");
                request(200).await;
                if is_granted {
                    wait.granted();
                }
            }
        });
        let Waits { round_trips, lock_waits, lock_time, .. } = waits.await;
        assert_eq!((round_trips, lock_waits, lock_time), (4, 2, Duration::from_millis(800)));
    }
}
