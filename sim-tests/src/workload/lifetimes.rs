//! Values with a TTL, timed by the simulation's own clock. `expiry` checks expiry against the cluster's timestamps; this workload checks
//! that those timestamps keep pace with real time, through elections, restarts and wrong clocks.

use super::{Board, Kind, Work, Workload};
use crate::cluster::Cluster;
use crate::history::{History, now};
use crate::settings::pick;
use rand::RngExt;
use rand::rngs::StdRng;
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;

/// The kind.
pub(super) const KIND: Kind = Kind {
    name: "lifetimes",
    about: "values with a TTL, timed in real time: they expire neither early nor much later",
    make: |board| Rc::new(Lifetimes { board, wrong: RefCell::default() }),
};

/// Each client keeps one value of each TTL.
const TTLS_MS: [u64; 4] = [1_500, 4_000, 12_000, 3_600_000];

/// How early a value may expire although all clocks agree.
const EARLY_MAX: Duration = Duration::from_millis(500);

/// How late a value may expire beyond a third of its TTL. Timestamps can stand still while the system group has no leader.
const LATE_MAX: Duration = Duration::from_secs(20);

struct Lifetimes {
    board: Board,
    wrong: RefCell<Vec<String>>,
}

/// An acknowledged write.
struct Value {
    key: String,
    ttl: Duration,
    /// When it was requested and acknowledged.
    written: Range<Duration>,
}

impl Value {
    /// Checks a read during `read` that found the value or not, if clocks are wrong by up to `clock_error`. Returns the violation, if any.
    fn check(&self, is_present: bool, read: &Range<Duration>, clock_error: Duration) -> Option<String> {
        let Self { key, ttl, written } = self;
        if is_present {
            let age = read.start - written.end;
            let is_late = age > *ttl * 4 / 3 + clock_error + LATE_MAX;
            is_late.then(|| format!("{key} with a TTL of {ttl:?} was still there after {age:?}"))
        } else {
            let age = read.end - written.start;
            let is_early = age + clock_error + EARLY_MAX < *ttl;
            is_early.then(|| format!("{key} with a TTL of {ttl:?} expired within {age:?}, at {:?}", read.end))
        }
    }
}

impl Workload for Lifetimes {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            let client = cluster.user(node, random.random()).await?;
            let mut values: [Option<Value>; TTLS_MS.len()] = Default::default();
            while self.board.should_continue(&mut random).await {
                let (slot, began) = (pick(&mut random, &[0, 0, 1, 1, 2, 3]), now());
                let Some(value) = &values[slot] else {
                    let key = format!("lifetime-{:x}", random.random::<u64>());
                    let ttl = Duration::from_millis(TTLS_MS[slot]);
                    let written = client.put_for(&key, "alive", ttl).await;
                    values[slot] = written.ok().map(|_| Value { key, ttl, written: began..now() });
                    continue;
                };

                let Ok(found) = client.get(&value.key).await else { continue };
                if let Some(clock_error) = cluster.clock_error() {
                    self.wrong.borrow_mut().extend(value.check(
                        found.is_some(),
                        &(began..now()),
                        clock_error,
                    ));
                    if found.is_none() {
                        tracing::debug!("an expiry was timed");
                    }
                }
                if found.is_none() {
                    values[slot] = None;
                }
            }
            Ok(())
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        self.wrong.borrow().clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn early_and_late_expiry_are_found() {
        let seconds = Duration::from_secs;
        let value = Value { key: "k".to_owned(), ttl: seconds(12), written: seconds(1)..seconds(2) };
        let reports_divergence = |is_present, at, error| {
            value.check(is_present, &(seconds(at)..seconds(at)), seconds(error)).is_some()
        };
        assert!(
            reports_divergence(false, 10, 0)
                && !reports_divergence(false, 10, 3)
                && !reports_divergence(false, 13, 0)
        );
        assert!(reports_divergence(true, 60, 0) && !reports_divergence(true, 14, 0));
    }
}
