//! Key expiry (TTL): every kind of read finds a value before its expiry time, and none finds it afterwards.
//!
//! Each client has its own key, so it knows when the value exists: from the version of its last write until its expiry. After a write with
//! an unknown outcome it switches keys, because that write may still take effect after the next one.

use super::{Board, Kind, Work, Workload};
use crate::cluster::Cluster;
use crate::history::History;
use rand::RngExt;
use rand::rngs::StdRng;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use trandb_client::{Client, Error, ScanRequest, Timestamp};

/// The kind.
pub(super) const KIND: Kind = Kind {
    name: "ends",
    about: "values that end by themselves: there until then, and no longer",
    make: |board| Rc::new(Ends { board, wrong: RefCell::default() }),
};

/// The number of values that are written and never read, for each one that is read.
const UNREAD_PER_VALUE: usize = 2;

struct Ends {
    board: Board,
    wrong: RefCell<Vec<String>>,
}

/// The interval during which a key is known to have a value.
struct Value {
    key: String,
    from: Timestamp,
    until: Timestamp,
}

impl Value {
    /// Checks a read between `first` and `last` that found the value (`saw`) or did not. Returns the violation, if any.
    fn check(&self, how: &str, saw: bool, first: Timestamp, last: Timestamp) -> Option<String> {
        let Self { key, from, until } = self;
        let reports_divergence = if saw { first >= *until } else { last < *until };
        let what = if saw { "was there" } else { "was not there" };
        reports_divergence
            .then(|| format!("{key}, from {from} until {until}, {what} for {how} at {first} to {last}"))
    }

    /// Reads the value with a randomly chosen kind of read.
    async fn check_read(&self, client: &Client, random: &mut StdRng) -> Result<Option<String>, Error> {
        let page = || client.scan(ScanRequest { prefix: self.key.clone().into(), ..Default::default() });
        let now = page().await?;
        Ok(match random.random_range(0..4) {
            0 => self.check("a scan", !now.entries.is_empty(), now.at, now.at),
            1 => {
                let saw = client.get(&self.key).await?.is_some();
                self.check("a get", saw, now.at, page().await?.at)
            }
            2 => {
                let saw = client.exists(&self.key).await?.is_some();
                self.check("a look", saw, now.at, page().await?.at)
            }
            _ => {
                let at = Timestamp(random.random_range(self.from.0..=now.at.0));
                self.check("a get of the past", client.get_at(&self.key, at).await?.is_some(), at, at)
            }
        })
    }

    /// Reads the value in a transaction that later writes another key. The read must still be valid at the commit.
    async fn check_transaction(&self, client: &Client, random: &mut StdRng) -> Result<Option<String>, Error> {
        let txn = client.begin().await?;
        let saw = txn.get(&self.key).await?.is_some();
        tokio::time::sleep(Duration::from_millis(random.random_range(0..300))).await;
        txn.put(format!("after-{}", self.key), "seen").await?;
        let at = txn.commit().await?;
        Ok(self.check("a transaction", saw, at, at))
    }
}

impl Workload for Ends {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            let client = cluster.user(node, random.random()).await?;
            let new_key = |random: &mut StdRng| format!("end-{}", random.random::<u32>());
            let mut key = new_key(&mut random);
            let mut value = None;
            while self.board.should_continue(&mut random).await {
                let Some(known) = value.take() else {
                    // These are never read, so they expire or are overwritten while evicted. The replicas' digests check them.
                    for _ in 0..UNREAD_PER_VALUE {
                        let (unread, ttl) = (random.random_range(0..200), random.random_range(500..4_000));
                        let _ = client
                            .put_for(format!("unread-{unread}"), "stays", Duration::from_millis(ttl))
                            .await;
                    }
                    let ttl = random.random_range(1..1_500);
                    match client.put_for(&key, "stays", Duration::from_millis(ttl)).await {
                        Ok(written) => {
                            let (from, until) = (written.version, written.version.plus_millis(ttl));
                            value = Some(Value { key: key.clone(), from, until });
                        }
                        Err(_) => key = new_key(&mut random),
                    }
                    continue;
                };
                let checked = match random.random_ratio(1, 3) {
                    true => known.check_transaction(&client, &mut random).await,
                    false => known.check_read(&client, &mut random).await,
                };
                self.wrong.borrow_mut().extend(checked.ok().flatten());
                value = random.random_ratio(5, 6).then_some(known);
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
    fn detects_early_and_late_expiry() {
        let value = Value { key: "k".to_owned(), from: Timestamp(10), until: Timestamp(20) };
        let reports_divergence =
            |saw, first, last| value.check("a test", saw, Timestamp(first), Timestamp(last)).is_some();
        assert!(
            !reports_divergence(true, 19, 25)
                && !reports_divergence(false, 19, 20)
                && !reports_divergence(false, 25, 30)
        );
        assert!(reports_divergence(true, 20, 25) && reports_divergence(false, 10, 19));
    }
}
