//! Carries out the [`Confirmation`] of a deadlock.

use super::{Locks, MESSAGE_MAX, RETRY};
use crate::context::find_deadlocks;
use crate::mailboxes::{DeadlockCall, LockOperation, LockResponse};
use futures_util::future::join_all;
use std::sync::Arc;
use tokio::time::{Instant, sleep};
use trandb_backend::RequestContext;
use trandb_cluster::TxnId;
use trandb_cluster::txn::{Confirmation, Confirmed};

impl Locks<'_> {
    /// Checks the edge that begins on this node, and takes the next step if it exists.
    pub(in crate::txn) async fn confirm_deadlock(self, confirmation: Confirmation) {
        let Some((member, blocker)) = confirmation.edge() else { return };
        match self.ticket_behind(member, blocker).await.and_then(|ticket| confirmation.advance(ticket)) {
            Some(Confirmed::Next(next)) => find_deadlocks(self.context, DeadlockCall::Confirm(next)),
            Some(Confirmed::Deadlock(cycle)) => self.context.transactions.abort_victim(&cycle),
            None => {}
        }
    }

    /// The ticket with which the current request of a transaction or its sibling waits for `blocker`. A leader that fails is asked again
    /// for as long as that request lasts. A later request starts another probe.
    async fn ticket_behind(self, member: TxnId, blocker: TxnId) -> Option<u64> {
        let transactions = &self.context.transactions;
        let waiter = transactions.locking().waits.waiter_for(member);
        let request = transactions.waiting_request(waiter)?;
        loop {
            let places = self.by_partition(request.keys.iter().map(|lock| (lock.key.clone(), ())));
            let responses = join_all(places.into_iter().map(|(partition, keys)| async move {
                let operation =
                    LockOperation::Confirm { keys: keys.into_iter().map(|(key, ())| key).collect(), blocker };
                self.kv
                    .lock_call(
                        partition,
                        waiter,
                        &operation,
                        &RequestContext::until(Instant::now() + MESSAGE_MAX),
                    )
                    .await
            }))
            .await;
            transactions.waiting_request(waiter).filter(|current| Arc::ptr_eq(current, &request))?;

            let ticket = responses.iter().find_map(|response| match response {
                Ok(LockResponse::Waiting(ticket)) => Some(*ticket),
                _ => None,
            });
            if ticket.is_some() || responses.iter().all(Result::is_ok) {
                return ticket;
            }
            sleep(RETRY).await;
        }
    }
}
