//! Clients that overwrite and delete their own keys, some of them in transactions of two keys, and record when each write was sent and
//! acknowledged. Meanwhile, an operator splits and merges partitions.

use bytes::Bytes;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use trandb_client::{Batch, Client, Error, Txn};
use trandb_cluster::layout::LayoutRequest;

/// Clients that write single keys. No two clients share a key.
const WRITERS: usize = 12;

/// Clients that write two keys at once, mostly of different partitions.
const PAIR_WRITERS: usize = 3;

/// The keys of each client: few enough that most are overwritten and deleted repeatedly.
const KEYS: usize = 12;

/// Value sizes in bytes: most values are small, some span several pages, and a few reach the maximum size.
const SMALL: usize = 300;
const MEDIUM: usize = 40_000;
const LARGE: usize = 4 << 20;

/// The number of values above [`MEDIUM`] bytes in one run, over all clients. Four of the largest fill a segment.
const LARGE_VALUES: usize = 10;

/// Splits and merges in one run. Each leaves partitions behind that every checked node has to start.
const RESHAPES: usize = 3;

/// Returns the current point of a recording: its clock, or the wall-clock time.
pub(crate) type Stamp = Arc<dyn Fn() -> u64 + Send + Sync>;

/// A write or delete that a client has sent.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempt {
    /// The size of the value, or `None` for a delete.
    pub(crate) bytes: Option<usize>,
    pub(crate) sent: u64,
    /// When the client received the acknowledgement, if it did.
    pub(crate) acked: Option<u64>,
}

/// The attempts on each key, in order.
pub(crate) type History = BTreeMap<String, Vec<Attempt>>;

/// The unique value of an attempt. Attempts are numbered from one.
pub(crate) fn value(key: &str, number: usize, bytes: usize) -> Bytes {
    let mut value = format!("{key} {number} {bytes} ").into_bytes();
    let mut state = (number as u64) << 32 | bytes as u64;
    while value.len() < bytes {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(key.len() as u64 | 1);
        value.extend_from_slice(&state.to_le_bytes());
    }
    value.truncate(bytes.max(key.len() + 24));
    value.into()
}

/// The key that is written together with `key`, if that is the first of a pair.
pub(crate) fn paired_key(key: &str) -> Option<String> {
    key.strip_prefix("pair/a").map(|rest| format!("pair/b{rest}"))
}

/// Runs the load against a node's native and PostgreSQL addresses until `enough` completes.
pub(crate) async fn run(
    [addr, postgres]: [&str; 2],
    enough: impl Future<Output = ()>,
    seed: u64,
    stamp: Stamp,
) -> History {
    let client = Client::builder()
        .timeout(Duration::from_secs(60))
        .connect(addr.to_owned())
        .await
        .unwrap_or_else(|error| panic!("{error}"));
    let over = Arc::new(AtomicBool::new(false));
    let large = Arc::new(tokio::sync::Semaphore::new(LARGE_VALUES));
    let writers = (0..WRITERS + PAIR_WRITERS).map(|number| {
        let writer = Writer {
            number,
            client: client.clone(),
            random: StdRng::seed_from_u64(seed ^ number as u64),
            stamp: stamp.clone(),
            large: large.clone(),
            history: History::new(),
        };
        tokio::spawn(writer.run(over.clone()))
    });
    let writers: Vec<_> = writers.collect();
    let (postgres, is_over) = (postgres.to_owned(), over.clone());
    let loader = tokio::task::spawn_blocking(move || super::tables::load(&postgres, &is_over, &stamp));
    tokio::join!(enough, reshape(&client));
    over.store(true, Ordering::Relaxed);
    let mut history = loader.await.expect("no panic");
    for writer in writers {
        history.extend(writer.await.expect("no panic"));
    }
    history
}

/// Splits the first partition and merges it again, so that the later reshapes share runs that are already shared.
async fn reshape(client: &Client) {
    let (mut started, until) =
        (0, tokio::time::Instant::now() + crate::harness::TEST_TIMEOUT * RESHAPES as u32);
    while started < RESHAPES {
        assert!(tokio::time::Instant::now() < until, "only {started} splits and merges have started");
        tokio::time::sleep(Duration::from_millis(200)).await;
        let report = client.layout(LayoutRequest::Report).await.expect("a report");
        if report.reshapes.is_empty() {
            let first = report.partitions[0].id;
            let request = if started % 2 == 0 {
                LayoutRequest::Split(first, None)
            } else {
                LayoutRequest::Merge(first)
            };
            started += usize::from(client.layout(request).await.is_ok());
        }
    }
}

struct Writer {
    number: usize,
    client: Client,
    random: StdRng,
    stamp: Stamp,
    large: Arc<tokio::sync::Semaphore>,
    history: History,
}

impl Writer {
    async fn run(mut self, over: Arc<AtomicBool>) -> History {
        while !over.load(Ordering::Relaxed) {
            let key = self.random.random_range(0..KEYS);
            if self.number < WRITERS {
                self.write(format!("single/{}/{key}", self.number)).await;
            } else {
                self.write_pair(format!("{}/{key}", self.number)).await;
            }
        }
        self.history
    }

    fn begin(&mut self, key: &str, bytes: Option<usize>) -> usize {
        let sent = (self.stamp)();
        let attempts = self.history.entry(key.to_owned()).or_default();
        attempts.push(Attempt { bytes, sent, acked: None });
        attempts.len()
    }

    fn acked(&mut self, key: &str) {
        let now = (self.stamp)();
        let attempts = self.history.get_mut(key).expect("was begun");
        attempts.last_mut().expect("was begun").acked = Some(now);
    }

    fn bytes(&mut self) -> Option<usize> {
        match self.random.random_range(0..100) {
            0..12 => None,
            12..20 => Some(self.random.random_range(SMALL..MEDIUM)),
            20 => match self.large.try_acquire() {
                Ok(permit) => {
                    permit.forget();
                    Some(self.random.random_range(MEDIUM..=LARGE))
                }
                Err(_) => None,
            },
            _ => Some(self.random.random_range(0..SMALL)),
        }
    }

    async fn write(&mut self, key: String) {
        let bytes = self.bytes();
        let number = self.begin(&key, bytes);
        let done = match bytes {
            Some(bytes) => self.client.put(&key, value(&key, number, bytes)).await.map(drop),
            None => self.client.delete(&key).await.map(drop),
        };
        done.unwrap_or_else(|error| panic!("{key}: {error}"));
        self.acked(&key);
    }

    async fn write_pair(&mut self, name: String) {
        let keys = [format!("pair/a/{name}"), format!("pair/b/{name}")];
        let bytes = self.random.random_range(0..SMALL);
        let puts = keys.clone().map(|key| {
            let number = self.begin(&key, Some(bytes));
            (value(&key, number, bytes), key)
        });
        let done = if self.number == WRITERS {
            self.write_spilled(&puts).await
        } else {
            let batch = puts.into_iter().fold(Batch::new(), |batch, (value, key)| batch.put(&key, value));
            self.client.batch(batch).await.map(drop)
        };
        done.unwrap_or_else(|error| panic!("{name}: {error}"));
        for key in &keys {
            self.acked(key);
        }
    }

    /// Unlike a batch, an open transaction spills.
    async fn write_spilled(&self, puts: &[(Bytes, String); 2]) -> Result<(), Error> {
        let write = |txn: Txn| {
            let puts = puts.clone();
            async move {
                for (value, key) in puts {
                    txn.put(key, value).await?;
                }
                Ok::<_, Error>(())
            }
        };
        self.client.transact(write).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_differ_by_key_and_number() {
        let all = [value("a", 1, 100), value("a", 2, 100), value("b", 1, 100), value("a", 1, 101)];
        for (at, one) in all.iter().enumerate() {
            assert!(all[at + 1..].iter().all(|other| other != one));
        }
        assert_eq!(value("a", 1, 0), value("a", 1, 0));
        assert_eq!(paired_key("pair/a/1/2").as_deref(), Some("pair/b/1/2"));
        assert_eq!(paired_key("single/1/2"), None);
    }
}
