//! Lock requests whose keys have several leaders.

use super::{Executor, KEYS_MAX, Locks};
use futures_util::future::join_all;
use std::collections::BTreeMap;
use tokio::time::Instant;
use trandb_backend::RequestContext;
use trandb_cluster::txn::{KeyLock, KeyLockRequest, KeyOutcome, LockReply, RowCondition, SeenRows, WhenBusy};
use trandb_cluster::{Error, PartitionId};

/// Some keys of a request, by their positions in it.
fn part_of(request: &KeyLockRequest, positions: &[usize], when_busy: WhenBusy) -> KeyLockRequest {
    let keys = positions.iter().map(|&position| request.keys[position].clone()).collect();
    KeyLockRequest { txn: request.txn, floor: request.floor, keys, when_busy, condition: None }
}

impl Locks<'_> {
    /// Tries all keys in parallel. After a conflict it releases the later locks and waits for them one at a time, in the order of their
    /// partitions, so that two statements on the same keys do not deadlock.
    pub(super) async fn lock_in_parts(
        self,
        request: &KeyLockRequest,
        places: &[(PartitionId, Executor)],
        context: &RequestContext,
    ) -> Result<LockReply, Error> {
        let began = Instant::now();
        let mut order: Vec<usize> = (0..places.len()).collect();
        if request.when_busy != WhenBusy::Stop {
            order.sort_by_key(|&position| places[position].0);
        }
        let mut reply = LockReply::nothing(places.len());
        if !matches!(request.when_busy, WhenBusy::Wait { is_resumed: true, .. }) {
            reply = self.try_in_parallel(request, None, (&order, places), context).await?;
        }
        if request.when_busy == WhenBusy::Stop {
            return Ok(reply);
        }

        order.retain(|&position| reply.keys[position].found.is_none());
        let runs = order.chunk_by(|&left, &right| places[left].1 == places[right].1);
        for positions in runs.flat_map(|run| run.chunks(KEYS_MAX)) {
            let when_busy = match request.when_busy {
                WhenBusy::Wait { ms, is_resumed } => {
                    WhenBusy::Wait { ms: ms.saturating_sub(began.elapsed().as_millis() as u64), is_resumed }
                }
                other => other,
            };
            let part = part_of(request, positions, when_busy);
            let LockReply { keys, has_timed_out, .. } =
                self.request_locks(places[positions[0]].1, part, context).await?;
            positions.iter().zip(keys).for_each(|(&position, outcome)| reply.keys[position] = outcome);
            if has_timed_out {
                return Ok(LockReply { has_timed_out, ..reply });
            }
        }
        Ok(reply)
    }

    /// Has each leader read its rows at one snapshot and lock the free ones that pass. The statement asks again for the busy ones.
    pub(super) async fn lock_rows_in_parts(
        self,
        request: &KeyLockRequest,
        condition: &RowCondition,
        places: &[(PartitionId, Executor)],
        context: &RequestContext,
    ) -> Result<LockReply, Error> {
        let at = match condition.snapshot {
            Some(at) => at,
            None => self.kv.timestamp(context).await?,
        };
        let condition =
            RowCondition { snapshot: Some(at), tries_latest: false, filter: condition.filter.clone() };
        let mut order: Vec<usize> = (0..places.len()).collect();
        order.sort_by_key(|&position| places[position].0);
        self.try_in_parallel(request, Some(condition), (&order, places), context).await
    }

    /// Takes the free locks that precede the first busy one in `order`.
    async fn try_in_parallel(
        self,
        request: &KeyLockRequest,
        condition: Option<RowCondition>,
        (order, places): (&[usize], &[(PartitionId, Executor)]),
        context: &RequestContext,
    ) -> Result<LockReply, Error> {
        let mut by_executor: BTreeMap<Executor, Vec<usize>> = BTreeMap::new();
        order.iter().for_each(|&position| by_executor.entry(places[position].1).or_default().push(position));
        let parts: Vec<&[usize]> = by_executor.values().flat_map(|all| all.chunks(KEYS_MAX)).collect();
        let mut requests = Vec::with_capacity(parts.len());
        for positions in &parts {
            let part = KeyLockRequest {
                condition: condition.clone(),
                ..part_of(request, positions, WhenBusy::Stop)
            };
            requests.push(self.request_locks(places[positions[0]].1, part, context));
        }

        let mut keys = vec![KeyOutcome::default(); places.len()];
        let mut seen = condition.map(|rows| SeenRows { at: rows.snapshot, values: vec![None; places.len()] });
        for (positions, reply) in parts.into_iter().zip(join_all(requests).await) {
            let reply = reply?;
            positions.iter().zip(reply.keys).for_each(|(&position, outcome)| keys[position] = outcome);
            if let Some(seen) = &mut seen {
                let rows =
                    reply.seen.filter(|rows| rows.at == seen.at && rows.values.len() == positions.len());
                let rows =
                    rows.ok_or_else(|| Error::internal("a lock request returned no rows for its snapshot"))?;
                positions
                    .iter()
                    .zip(rows.values)
                    .for_each(|(&position, value)| seen.values[position] = value);
            }
        }

        // A row that has failed the filter looks like a busy one. That costs a further request, and no more.
        let is_busy = |&position: &usize| {
            keys[position] == KeyOutcome::default()
                && seen.as_ref().is_none_or(|seen| seen.values[position].is_some())
        };
        if let Some(busy) = order.iter().position(is_busy) {
            let mut later = Vec::new();
            for &position in &order[busy..] {
                let KeyLock { key, held, .. } = &request.keys[position];
                later.extend(std::mem::take(&mut keys[position]).grant.map(|_| (key.clone(), *held)));
            }
            self.lower_locks(request.txn, later, context).await;
        }
        Ok(LockReply { keys, seen, ..LockReply::default() })
    }
}
