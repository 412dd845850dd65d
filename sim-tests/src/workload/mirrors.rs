//! Registers that batches overwrite together, without reading them. In every snapshot they are equal, and no older than any version that
//! was committed or read before it began. Part of [`super::fork`].

use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use std::cell::{Cell, RefCell};
use trandb_client::{Batch, Client, Error, Isolation, Timestamp, TxnOptions, Versioned};

/// Enough that most batches are in several partitions.
const MIRRORS: usize = 4;

#[derive(Default)]
pub(super) struct Mirrors {
    /// The newest version committed or read so far, which every later snapshot must include.
    known: Cell<Timestamp>,
    numbers: Cell<u64>,
    wrong: RefCell<Vec<String>>,
}

fn keys(random: &mut StdRng) -> Vec<String> {
    let mut keys: Vec<String> = (0..MIRRORS).map(|nth| format!("fork-mirror-{nth}")).collect();
    keys.shuffle(random);
    keys
}

impl Mirrors {
    /// Writes or reads all registers.
    pub(super) async fn run(&self, client: &Client, random: &mut StdRng) {
        let keys = keys(random);
        let known = self.known.get();
        if random.random_bool(0.5) {
            let levels = [Isolation::ReadCommitted, Isolation::Snapshot, Isolation::Serializable];
            let level = levels[random.random_range(0..levels.len())];
            self.numbers.set(self.numbers.get() + 1);
            let number = self.numbers.get().to_string();
            let batch =
                keys.iter().fold(Batch::new().isolation(level), |batch, key| batch.put(key, number.clone()));
            if let Ok(committed) = client.batch(batch).await {
                self.check(known, Some(committed.at), "a batch");
            }
        } else if let Ok(seen) = read_all(client, &keys).await {
            self.check_snapshot(known, &seen);
        }
    }

    /// Checks the values of a snapshot that began when `known` was the newest known version.
    fn check_snapshot(&self, known: Timestamp, seen: &[Option<Versioned>]) {
        if seen.windows(2).any(|pair| pair[0] != pair[1]) {
            self.wrong.borrow_mut().push(format!("a snapshot shows what no batch wrote: {seen:?}"));
        }
        self.check(known, seen[0].as_ref().map(|found| found.version), "a snapshot");
    }

    /// Checks that the version `at` (`None`: before any write) is not older than `known`, the newest version when the operation began.
    fn check(&self, known: Timestamp, at: Option<Timestamp>, what: &str) {
        let at = at.unwrap_or(Timestamp::ZERO);
        if at < known {
            self.wrong
                .borrow_mut()
                .push(format!("{what} is as of {at}, and {known} was known before it began"));
        }
        self.known.set(self.known.get().max(at));
    }

    /// The violations found.
    pub(super) fn violations(&self) -> Vec<String> {
        self.wrong.borrow().clone()
    }
}

async fn read_all(client: &Client, keys: &[String]) -> Result<Vec<Option<Versioned>>, Error> {
    let options = TxnOptions { read_only: true, ..TxnOptions::default() };
    let txn = client.begin_with(options).await?;
    let mut seen = Vec::new();
    for key in keys {
        seen.push(txn.get(key).await?);
    }
    txn.commit().await?;
    Ok(seen)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(value: &'static str, version: u64) -> Option<Versioned> {
        Some(Versioned { value: value.into(), version: Timestamp(version), ends: None })
    }

    #[test]
    fn detects_partial_batches_and_stale_snapshots() {
        let mirrors = Mirrors::default();
        mirrors.check_snapshot(Timestamp(0), &[None, None]);
        mirrors.check_snapshot(Timestamp(0), &[found("1", 5), found("1", 5)]);
        mirrors.check_snapshot(Timestamp(4), &[found("1", 5), found("1", 5)]);
        assert!(mirrors.violations().is_empty());
        mirrors.check_snapshot(Timestamp(0), &[found("1", 5), None]);
        mirrors.check_snapshot(Timestamp(0), &[found("1", 5), found("1", 6)]);
        assert_eq!(mirrors.violations().len(), 2);
        mirrors.check_snapshot(Timestamp(6), &[found("1", 5), found("1", 5)]);
        mirrors.check(Timestamp(8), Some(Timestamp(7)), "a batch");
        assert_eq!(mirrors.violations().len(), 4);
    }
}
