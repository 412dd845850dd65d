//! Counters incremented in transactions that are retried until they commit, despite lost responses and dead coordinators. No value is
//! produced twice, and none exceeds the number of increments that may have committed.

use super::{Board, Kind, Work, Workload};
use crate::cluster::Cluster;
use crate::history::History;
use rand::RngExt;
use rand::rngs::StdRng;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use trandb_client::{Error, ErrorCode, Txn};

/// The kind.
pub(super) const KIND: Kind = Kind {
    name: "steps",
    about: "counters that go up in transactions: none twice, none for nothing",
    make: |board| Rc::new(Steps { board, tally: Tally::default() }),
};

/// Few, so that transactions conflict.
pub(super) const COUNTERS: usize = 2;

struct Steps {
    board: Board,
    tally: Tally,
}

/// The known increments of all counters.
#[derive(Default)]
pub(super) struct Tally {
    /// For each counter and value, the number of acknowledged increments that produced it.
    counts: RefCell<BTreeMap<(usize, u64), usize>>,
    /// For each counter, the number of increments with an unknown outcome.
    in_doubt: [Cell<u64>; COUNTERS],
}

impl Tally {
    /// Records the outcome of an increment.
    pub(super) fn ended(&self, counter: usize, result: &Result<u64, Error>) {
        match result {
            Ok(to) => *self.counts.borrow_mut().entry((counter, *to)).or_default() += 1,
            Err(error) if matches!(error.code, ErrorCode::Unknown | ErrorCode::Internal) => {
                let in_doubt = &self.in_doubt[counter];
                in_doubt.set(in_doubt.get() + 1);
            }
            Err(_) => {}
        }
    }

    pub(super) fn violations(&self) -> Vec<String> {
        let counts = self.counts.borrow();
        let twice = counts.iter().filter(|(_, times)| **times > 1);
        let mut violations: Vec<String> = twice
            .map(|((counter, step), times)| format!("{times} transactions took counter {counter} to {step}"))
            .collect();
        for (counter, in_doubt) in self.in_doubt.iter().enumerate() {
            let of = counts.range((counter, 0)..=(counter, u64::MAX));
            let (acknowledged, highest) = of.fold((0, 0), |(count, _), ((_, step), _)| (count + 1, *step));
            let most = acknowledged + in_doubt.get();
            if highest > most {
                violations.push(format!("counter {counter} is at {highest}, after {most} steps at the most"));
            }
        }
        violations
    }
}

impl Workload for Steps {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            let client = cluster.user(node, random.random()).await?;
            while self.board.should_continue(&mut random).await {
                let counter = random.random_range(0..COUNTERS);
                let mine = format!("steps-of-{node}");
                let result = client.transact(|txn| step(txn, counter, mine.clone())).await;
                self.tally.ended(counter, &result);
            }
            Ok(())
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        self.tally.violations()
    }
}

/// Increments a counter and writes a second key, so that two partitions usually participate.
async fn step(txn: Txn, counter: usize, mine: String) -> Result<u64, Error> {
    let key = format!("steps-{counter}");
    let before = txn.get(&key).await?;
    let to = before.map_or(0, |found| number(&found.value)) + 1;
    txn.put(key, to.to_string()).await?;
    txn.put(mine, format!("{counter} to {to}")).await?;
    Ok(to)
}

/// Parses a stored number. An invalid one becomes a huge value.
pub(super) fn number(value: &[u8]) -> u64 {
    String::from_utf8_lossy(value).parse().unwrap_or(u64::from(u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_duplicate_and_unexplained_increments() {
        let tally = Tally::default();
        tally.counts.borrow_mut().extend([((0, 1), 1), ((0, 2), 1), ((1, 1), 1)]);
        assert!(tally.violations().is_empty());
        tally.counts.borrow_mut().insert((0, 4), 1);
        assert_eq!(tally.violations().len(), 1);
        tally.in_doubt[0].set(1);
        assert!(tally.violations().is_empty());
        tally.counts.borrow_mut().insert((1, 1), 2);
        assert_eq!(tally.violations().len(), 1);
    }
}
