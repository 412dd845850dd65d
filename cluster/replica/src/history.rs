//! History scans at a leader. They wait like scans (`reads`), and also read keyspaces that are closed but not yet purged.

use super::loads::Purpose;
use super::reads::Read;
use super::responses::{LeaderResponse, Reply};
use super::writes::keyspace_dropped;
use super::{Caller, Effects, Now, Replica};
use trandb_cluster::Error;
use trandb_cluster::history::{HistoryPage, HistoryScan};

impl<C: Caller> Replica<C> {
    pub(crate) fn history(&mut self, scan: HistoryScan, caller: C, now: &Now, effects: &mut Effects<C>) {
        self.read(
            Read::History { scan, horizon: self.writes.horizon(), first_blockers: None, caller },
            now,
            effects,
        );
    }

    /// Answers a scan whose window is settled, or starts its load.
    pub(crate) fn read_history(&mut self, scan: &HistoryScan, caller: C, effects: &mut Effects<C>) {
        match self.state.read_history(scan) {
            Ok(page) => self.answer_history(scan, page, caller, effects),
            Err(load) => self.load_unless_overloaded(*load, Purpose::History { caller }, effects),
        }
    }

    /// The checks come last, because compaction may have removed versions while the page was read.
    pub(crate) fn answer_history(
        &self,
        scan: &HistoryScan,
        page: HistoryPage,
        caller: C,
        effects: &mut Effects<C>,
    ) {
        let keyspace = scan.start.key.keyspace();
        let is_one_keyspace = scan.end.keyspace().0 <= keyspace.0.saturating_add(1);
        let answer = match self.check_snapshot(scan.oldest()) {
            _ if !self.state.has_history(scan.upto) => LeaderResponse::Elsewhere(Error::moved()),
            Err(error) => LeaderResponse::Failed(error),
            Ok(()) if is_one_keyspace && self.state.has_purged(keyspace) => {
                LeaderResponse::Failed(keyspace_dropped())
            }
            Ok(()) => LeaderResponse::Done(self.state.finish_history(scan, page)),
        };
        effects.answer(caller, Reply::History(answer));
    }
}
