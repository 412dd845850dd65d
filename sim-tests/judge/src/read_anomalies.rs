//! Anomalies that are evident from the reads of a single transaction.

use crate::Anomaly;
use crate::history::{Micro, Seen};
use crate::transactions::{Outcome, Run, Transaction};
use std::collections::{BTreeMap, BTreeSet};

/// Reports numbers that were never written or written twice, aborted reads (G1a), intermediate reads (G1b), and internally inconsistent
/// transactions.
pub(crate) fn anomalies(run: &Run<'_>) -> Vec<Anomaly> {
    let mut found = Vec::new();
    for ((key, number), at) in &run.rewritten {
        let message = format!("{number} was written to {key} before {}", run.all[*at]);
        found.push(Anomaly { name: "duplicate", message });
    }
    for (at, transaction) in run.committed() {
        for step in transaction.steps {
            if let Micro::Read(key, seen) = step {
                found.extend(of_read(run, at, key, seen));
            }
        }
        found.extend(contradiction(transaction));
    }
    found
}

fn of_read(run: &Run<'_>, at: usize, key: &str, seen: &Seen) -> Vec<Anomaly> {
    let reader = &run.all[at];
    let mut found = Vec::new();
    let mut before = BTreeSet::new();
    for number in seen.numbers() {
        let name = match run.writers.get(&(key, *number)) {
            _ if !before.insert(number) => "duplicate",
            None => "garbage",
            Some((writer, _)) if run.all[*writer].outcome == Outcome::Failed => "G1a",
            Some(_) => continue,
        };
        found.push(Anomaly { name, message: format!("{number} of {key}, as shown by {reader}") });
    }
    // Only the last number of a list identifies the version. Earlier numbers may legitimately be intermediate writes.
    if let Some(number) = seen.numbers().last()
        && let Some((writer, false)) = run.writers.get(&(key, *number))
        && *writer != at
    {
        let message = format!("{reader} saw {number} of {key} from the middle of {}", run.all[*writer]);
        found.push(Anomaly { name: "G1b", message });
    }
    found
}

/// Reports a read that is inconsistent with the transaction's earlier reads and writes.
fn contradiction(transaction: &Transaction<'_>) -> Option<Anomaly> {
    /// The transaction's knowledge of a key: the whole value, or only a suffix of a list.
    enum Known {
        Whole(Seen),
        End(Vec<i64>),
    }
    let mut known: BTreeMap<&str, Known> = BTreeMap::new();
    for step in transaction.steps {
        match step {
            Micro::Write(key, number) => {
                known.insert(key, Known::Whole(Seen::Number(*number)));
            }
            Micro::Append(key, number) => {
                match known.entry(key).or_insert_with(|| Known::End(Vec::new())) {
                    Known::End(end) | Known::Whole(Seen::List(end)) => end.push(*number),
                    Known::Whole(whole) => *whole = Seen::List(vec![*number]),
                };
            }
            Micro::Read(key, seen) => {
                let fits = match known.get(key.as_str()) {
                    None => true,
                    Some(Known::Whole(whole)) => whole.numbers() == seen.numbers(),
                    Some(Known::End(end)) => seen.numbers().ends_with(end),
                };
                if !fits {
                    let message = format!("{transaction} contradicts itself about {key}");
                    return Some(Anomaly { name: "internal", message });
                }
                known.insert(key, Known::Whole(seen.clone()));
            }
        }
    }
    None
}
