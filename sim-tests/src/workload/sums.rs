//! Counters incremented atomically at their partition, with one log entry and no prior read. No value is produced twice or without an
//! increment, and results follow real-time order.

use super::steps::{COUNTERS, Tally};
use super::{Board, Kind, Work, Workload};
use crate::cluster::Cluster;
use crate::history::{History, now};
use rand::RngExt;
use rand::rngs::StdRng;
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

/// The kind.
pub(super) const KIND: Kind = Kind {
    name: "sums",
    about: "counters that go up without a read before: none twice, none for nothing, and in order",
    make: |board| Rc::new(Sums { board, tally: Tally::default(), answers: RefCell::default() }),
};

struct Sums {
    board: Board,
    tally: Tally,
    answers: RefCell<Vec<CounterResult>>,
}

/// The result of an increment or a read.
#[derive(Debug, Clone, Copy)]
struct CounterResult {
    counter: usize,
    began: Duration,
    ended: Duration,
    number: u64,
    /// Whether it was a read, which may repeat an earlier value.
    is_read: bool,
}

impl Workload for Sums {
    fn client(self: Rc<Self>, cluster: Cluster, node: usize, mut random: StdRng) -> Work {
        Box::pin(async move {
            let client = cluster.user(node, random.random()).await?;
            while self.board.should_continue(&mut random).await {
                let counter = random.random_range(0..COUNTERS);
                let key = format!("sum-{counter}");
                let (began, is_read) = (now(), random.random_ratio(1, 4));
                let number = if is_read {
                    let Ok(found) = client.get(&key).await else { continue };
                    found.map_or(Ok(0), |found| String::from_utf8_lossy(&found.value).parse())?
                } else {
                    let result = client.increment(&key, 1).await.map(|sum| sum as u64);
                    self.tally.ended(counter, &result);
                    let Ok(sum) = result else { continue };
                    sum
                };
                self.answers.borrow_mut().push(CounterResult {
                    counter,
                    began,
                    ended: now(),
                    number,
                    is_read,
                });
            }
            Ok(())
        })
    }

    fn violations(&self, _: &History) -> Vec<String> {
        let mut violations = self.tally.violations();
        violations.extend(disorder(&self.answers.borrow()));
        violations
    }
}

/// Finds a result that is too low, given a result that was returned before it was requested.
fn disorder(answers: &[CounterResult]) -> Option<String> {
    answers.iter().find_map(|later| {
        let before =
            answers.iter().filter(|answer| answer.counter == later.counter && answer.ended < later.began);
        let before = before.map(|answer| answer.number).max()?;
        let least = if later.is_read { before } else { before + 1 };
        (later.number < least)
            .then(|| format!("sum-{} was {} after it had been {before}", later.counter, later.number))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_decreasing_results() {
        let answer = |began, ended, number, is_read| {
            let [began, ended] = [began, ended].map(Duration::from_millis);
            CounterResult { counter: 0, began, ended, number, is_read }
        };
        let good =
            [answer(0, 5, 1, false), answer(3, 9, 3, false), answer(4, 6, 2, false), answer(10, 11, 3, true)];
        assert_eq!(disorder(&good), None);
        for wrong in [answer(12, 13, 2, true), answer(12, 13, 3, false)] {
            assert!(disorder(&[&good[..], &[wrong]].concat()).is_some(), "{wrong:?}");
        }
    }
}
