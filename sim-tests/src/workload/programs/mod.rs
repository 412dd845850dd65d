//! Random transaction programs: reads, locking reads, locks, scans, and plain and conditional writes on a few keys, in any order, at
//! every isolation level. [`model`] replays the committed ones in the order of their timestamps.

mod model;

use super::{Board, Kind, Work, Workload};
use crate::cluster::Cluster;
use crate::history::History;
use crate::settings::pick;
use bytes::Bytes;
use model::{Committed, Event, Observation, Source};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use trandb_client::{
    Client, Condition, Error, ErrorCode, Isolation, ScanRequest, Timestamp, Txn, TxnOptions, TxnOutcome,
};

/// The kind.
pub(super) const KIND: Kind = Kind {
    name: "programs",
    about: "random transactions of all operations in any order, at every isolation level",
    make: |board| Rc::new(Programs { board, committed: RefCell::default(), versions: Default::default() }),
};

/// Few, so that transactions conflict.
const KEYS: usize = 4;

/// The most operations of a transaction.
const OPERATIONS_MAX: usize = 6;

/// Transactions that each client runs at once, so that a single client has conflicts too.
const CONCURRENCY: usize = 2;

struct Programs {
    board: Board,
    committed: RefCell<Vec<Committed>>,
    /// A recently committed version of each key, for conditions that sometimes hold.
    versions: [Cell<Timestamp>; KEYS],
}

impl Workload for Programs {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            let client = cluster.user(node, random.random()).await?;
            let runs = (0..CONCURRENCY).map(|_| self.run(&client, StdRng::seed_from_u64(random.random())));
            futures_util::future::try_join_all(runs).await.map(drop)
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        model::violations(&self.committed.borrow())
    }
}

impl Programs {
    async fn run(&self, client: &Client, mut random: StdRng) -> turmoil::Result {
        use Isolation::{ReadCommitted, Serializable, Snapshot};
        while self.board.should_continue(&mut random).await {
            let isolation =
                pick(&mut random, &[Serializable, Serializable, Snapshot, Snapshot, ReadCommitted]);
            let options = TxnOptions { isolation, ..TxnOptions::default() };
            let Ok(txn) = client.begin_with(options).await else { continue };
            let Ok(events) = self.operate(&txn, &mut random).await else {
                // If the abort fails too, the transaction times out.
                let _ = txn.abort().await;
                continue;
            };

            let read_at = txn.read_at();
            let Some(at) = self.commit(client, txn).await? else { continue };
            let committed = Committed { isolation, read_at, at, events };
            committed.writes().keys().for_each(|&key| self.versions[key].set(at));
            self.committed.borrow_mut().push(committed);
            tracing::debug!("a program has committed");
        }
        Ok(())
    }

    /// Draws and runs the operations of one transaction.
    async fn operate(&self, txn: &Txn, random: &mut StdRng) -> Result<Vec<Event>, Error> {
        let mut events = Vec::new();
        // Some transactions keep to one or two keys, so that their operations depend on each other.
        let (first, width) = (random.random_range(0..KEYS), pick(random, &[1, 2, KEYS]));
        let kinds = pick(random, &[5, 8, 8, 8]);
        for _ in 0..random.random_range(1..=OPERATIONS_MAX) {
            let key = (first + random.random_range(0..width)) % KEYS;
            let saw = |source, observation| Event::Saw { key, source, observation };
            match random.random_range(0..kinds) {
                0 | 1 => {
                    let found = txn.get(name(key)).await?.map(|found| found.value);
                    events.push(saw(Source::Read, Observation::Value(found)));
                }
                2 => {
                    let found = txn.get_for_update(name(key)).await?.map(|found| found.value);
                    events.extend([Event::Locked { key }, saw(Source::ForUpdate, Observation::Value(found))]);
                }
                3 => {
                    txn.lock(name(key)).await?;
                    events.push(Event::Locked { key });
                }
                4 => events.extend(scan(txn, key..random.random_range(key + 1..=KEYS)).await?),
                _ => events.extend(self.write(txn, key, random).await?),
            }
            if random.random_ratio(1, 4) {
                tokio::time::sleep(Duration::from_millis(random.random_range(1..60))).await;
            }
        }
        Ok(events)
    }

    /// A put or a delete, with or without a condition.
    async fn write(&self, txn: &Txn, key: usize, random: &mut StdRng) -> Result<Vec<Event>, Error> {
        // Zero is the version of a transaction's own writes.
        let version = Condition::Version(self.versions[key].get().max(Timestamp(1)));
        let conditional = pick(random, &[Condition::Absent, Condition::Present, version]);
        let condition = if random.random_ratio(1, 3) { conditional } else { Condition::Any };
        let value = random.random_ratio(5, 6).then(|| Bytes::from(format!("{:x}", random.random::<u64>())));
        let answer = match &value {
            Some(value) => txn.put_if(name(key), value.clone(), condition).await,
            None => txn.delete_if(name(key), condition).await,
        };
        let held = match answer {
            Ok(()) => true,
            Err(error) if error.code == ErrorCode::ConditionFailed => false,
            Err(error) => return Err(error),
        };

        let source = if held { Source::Condition } else { Source::Read };
        let saw = Event::Saw { key, source, observation: Observation::Condition(condition, held) };
        let saw = (!held || !condition.is_any()).then_some(saw);
        Ok(saw.into_iter().chain(held.then_some(Event::Wrote { key, value })).collect())
    }

    /// Commits, and returns the timestamp if the transaction took effect. The replay needs every outcome.
    async fn commit(&self, client: &Client, txn: Txn) -> Result<Option<Timestamp>, String> {
        let id = txn.id();
        match txn.commit().await {
            Ok(at) => return Ok(Some(at)),
            Err(error) if matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal) => {}
            Err(_) => return Ok(None),
        }
        let outcome = self.board.eventually(async || match client.outcome(id).await {
            Ok(TxnOutcome::Committed(at)) => Ok(Some(at)),
            Ok(TxnOutcome::Aborted(_)) => Ok(None),
            // No partition has a record, and the cluster cannot rule out a dropped one. It never held these keys; the replay checks that.
            Ok(TxnOutcome::Unknown) if self.board.drops_partitions.get() => Ok(None),
            other => Err(format!("the outcome of {id} stays unknown: {other:?}")),
        });
        outcome.await
    }
}

fn name(key: usize) -> String {
    format!("program-{key}")
}

/// A scan observes every key of its range, also the absent ones.
async fn scan(txn: &Txn, keys: Range<usize>) -> Result<Vec<Event>, Error> {
    let (start, end) = (Some(name(keys.start).into()), Some(name(keys.end).into()));
    let page = txn.scan(ScanRequest { start, end, ..ScanRequest::default() }).await?;
    let saw = |key| {
        let found = page.entries.iter().find(|entry| entry.key == name(key));
        let observation = Observation::Value(found.map(|entry| entry.value.clone()));
        Event::Saw { key, source: Source::Read, observation }
    };
    Ok(keys.map(saw).collect())
}
