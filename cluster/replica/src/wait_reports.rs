//! Decides when a waiter's node is notified of its blockers, which starts deadlock detection.
//!
//! Between nodes that search takes several messages, and most waits for a busy row end before it does. So the first report of such a wait
//! is delayed. Once a wait has been reported, each change follows at once: a stale edge could close a cycle that does not exist.

use std::collections::BTreeMap;
use std::time::Duration;
use trandb_cluster::EncodedKey;
use trandb_cluster::ids::NodeId;
use trandb_cluster::txn::{Tickets, TxnId};

/// How long a wait that involves another node lasts before it is reported.
const DELAY: Duration = Duration::from_millis(100);

/// A waiter, its blockers, and its place in the queue.
pub(crate) type Report = (TxnId, Vec<TxnId>, Tickets);

/// A change of a transaction's wait-for edges.
#[derive(Debug, PartialEq, Eq)]
pub enum WaitChange {
    /// It waits for these transactions, at this place in the queue.
    Blocked(TxnId, Vec<TxnId>, Tickets),
    /// A transaction of this node has got the lock that it was queued for. It may have left that wait, and be in another one.
    Granted(TxnId, EncodedKey),
}

impl From<Report> for WaitChange {
    fn from((txn, behind, tickets): Report) -> Self {
        Self::Blocked(txn, behind, tickets)
    }
}

/// The waits that have not been reported yet, each with the time at which it is due. An entry ends by then.
#[derive(Debug, Default)]
pub(crate) struct WaitReports(BTreeMap<TxnId, (Duration, Option<Report>)>);

impl WaitReports {
    pub(crate) fn begin(&mut self, txn: TxnId, now: Duration) {
        self.0.entry(txn).or_insert((now + DELAY, None));
    }

    /// Ends a wait with a grant. Returns the change that removes the edges of a local waiter, because the former holder may queue behind it
    /// before it has run. Between nodes, the delay of that holder's report leaves time for the grant to arrive.
    pub(crate) fn granted(&mut self, txn: TxnId, key: &EncodedKey, here: NodeId) -> Option<WaitChange> {
        (self.0.remove(&txn).is_none() && txn.node == here).then(|| WaitChange::Granted(txn, key.clone()))
    }

    /// Returns the report unless it is delayed.
    pub(crate) fn update(&mut self, report: Report, here: NodeId) -> Option<Report> {
        let (txn, behind, _) = &report;
        let is_local = behind.iter().chain([txn]).all(|txn| txn.node == here);
        match self.0.get_mut(txn) {
            Some((_, delayed)) if !is_local => {
                *delayed = Some(report);
                None
            }
            _ => {
                self.0.remove(txn);
                Some(report)
            }
        }
    }

    pub(crate) fn take_due(&mut self, now: Duration) -> impl Iterator<Item = Report> {
        self.0.extract_if(.., move |_, (due, _)| *due <= now).filter_map(|(_, (_, report))| report)
    }

    pub(crate) fn next_due(&self) -> Option<Duration> {
        self.0.values().map(|(due, _)| *due).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use trandb_cluster::{KeyspaceId, Timestamp};

    const HERE: NodeId = NodeId(1);

    fn txn(number: u64, node: u64) -> TxnId {
        TxnId { begin: Timestamp(number), node: NodeId(node) }
    }

    fn report(waiter: TxnId, holder: TxnId) -> Report {
        (waiter, vec![holder], Tickets::default())
    }

    #[test]
    fn only_the_first_report_of_a_wait_between_nodes_is_delayed() {
        let (mut reports, waiter) = (WaitReports::default(), txn(1, 2));
        reports.begin(waiter, Duration::ZERO);
        assert_eq!(reports.update(report(waiter, txn(2, 1)), HERE), None);
        assert_eq!(reports.update(report(waiter, txn(3, 1)), HERE), None);
        assert_eq!((reports.take_due(DELAY / 2).count(), reports.next_due()), (0, Some(DELAY)));

        assert_eq!(reports.take_due(DELAY).collect::<Vec<_>>(), [report(waiter, txn(3, 1))]);
        assert_eq!(reports.update(report(waiter, txn(4, 1)), HERE), Some(report(waiter, txn(4, 1))));
    }

    #[test]
    fn a_local_wait_is_reported_at_once_and_a_short_one_never() {
        let (mut reports, local, short) = (WaitReports::default(), txn(1, 1), txn(2, 1));
        reports.begin(local, Duration::ZERO);
        reports.begin(short, Duration::ZERO);
        assert_eq!(reports.update(report(local, txn(3, 1)), HERE), Some(report(local, txn(3, 1))));
        assert_eq!(reports.update(report(short, txn(4, 2)), HERE), None);

        let key = EncodedKey::from_parts(KeyspaceId::DEFAULT, b"a");
        assert_eq!((reports.granted(short, &key, HERE), reports.next_due()), (None, None));
        assert_eq!(reports.granted(local, &key, HERE), Some(WaitChange::Granted(local, key)));
    }
}
