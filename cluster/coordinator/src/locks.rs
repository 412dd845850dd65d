//! Operations that lock keys: they turn keys into a [`KeyLockRequest`], and record its results for the commit.

use crate::keys::load_spilled;
use crate::{Storage, predecessors};
use bytes::Bytes;
use std::time::Duration;
use trandb_api::txn::{LockResult, Values};
use trandb_cluster::txn::{
    Coordinator, KNOWN_VALUES_MAX, Keep, KeyLockRequest, KeyOutcome, LockMode, LockReply, LockedValue,
    OWN_VERSION, RowCondition, SeenRows, WhenBusy,
};
use trandb_cluster::wire::Versioned;
use trandb_cluster::{EncodedKey, Error};

/// A key, and the lock that is wanted on it.
pub(super) type Wanted = (EncodedKey, LockMode, Keep);

/// How a request of SQL waits.
pub(super) fn waiting(core: &Coordinator, limit: Duration) -> WhenBusy {
    match limit.as_millis() as u64 {
        0 => WhenBusy::Stop,
        ms => WhenBusy::Wait { ms, is_resumed: core.is_waiting },
    }
}

async fn request(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    wanted: &[Wanted],
    when_busy: WhenBusy,
    condition: Option<RowCondition>,
) -> Result<LockReply, Error> {
    if core.is_read_only() {
        return Err(Error::invalid("the transaction is read only"));
    }
    let mut may_be_early = wanted.len() <= core.pending_capacity();
    loop {
        let mut keys = Vec::with_capacity(wanted.len());
        for (key, mode, keep) in wanted {
            keys.push(core.request_lock(key.clone(), (*mode, *keep), may_be_early)?);
        }
        let (txn, floor, condition) = (core.txn(), core.checks_at(), condition.clone());
        let reply = storage.lock(KeyLockRequest { txn, floor, keys, when_busy, condition }).await?;
        core.is_waiting = reply.has_timed_out;
        if !may_miss_writes(core, &reply) {
            return Ok(reply);
        }
        predecessors::wait(storage, core).await?;
        may_be_early = false;
    }
}

/// Whether a reply has a value that a predecessor may be replacing. The commit validates only those whose locks were kept.
fn may_miss_writes(core: &Coordinator, reply: &LockReply) -> bool {
    let is_early = |outcome: &KeyOutcome| outcome.grant.is_some_and(|(_, grant)| grant.is_early);
    reply.keys.iter().any(|outcome| outcome.found.is_some() && outcome.grant.is_none())
        && (core.has_predecessors() || reply.keys.iter().any(is_early))
}

/// Records a lock and its value. Returns the value as the transaction sees it, and whether the lock is wanted.
pub(super) fn record(
    core: &mut Coordinator,
    (key, mode, keep): &Wanted,
    found: &LockedValue,
) -> Result<(Option<Versioned>, bool), Error> {
    let value = match core.own(key) {
        Some(own) => own.clone().map(|value| Versioned { value, version: OWN_VERSION, ends: None }),
        None => found.value.clone(),
    };
    core.record_pending(key, found)?;
    let is_kept =
        core.keep_lock(key, (*mode, *keep), value.as_ref().map(|found| found.version), found.since)?;
    Ok((value, is_kept))
}

/// Locks keys and returns their newest values, with the transaction's writes over them. None if one is still busy. With `reuses`, a key
/// whose lock and value the transaction has needs no request.
pub(super) async fn lock(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    wanted: Vec<Wanted>,
    when_busy: WhenBusy,
    reuses: bool,
) -> Result<Option<Vec<Option<Versioned>>>, Error> {
    load_spilled(storage, core, &wanted, |wanted| &wanted.0).await?;
    let (mut values, mut asked, mut positions) =
        (vec![None; wanted.len()], Vec::with_capacity(wanted.len()), Vec::with_capacity(wanted.len()));
    for (position, wanted) in wanted.into_iter().enumerate() {
        match reuses.then(|| core.known_lock(&wanted.0, wanted.1)).flatten() {
            Some(found) => values[position] = record(core, &wanted, &found)?.0,
            None => {
                asked.push(wanted);
                positions.push(position);
            }
        }
    }
    if asked.is_empty() {
        return Ok(Some(values));
    }

    let reply = request(storage, core, &asked, when_busy, None).await?;
    if !reply.is_complete() {
        return Ok(None);
    }
    core.statement_locked();
    let (mut unwanted, remembers) = (Vec::new(), will_remember(core, asked.len()));
    for ((wanted, position), KeyOutcome { grant, found }) in asked.iter().zip(positions).zip(reply.keys) {
        let (key, Some(found)) = (&wanted.0, found) else { continue };
        let (value, is_kept) = record(core, wanted, &found)?;
        values[position] = value;
        if is_kept && remembers {
            // This also replaces a value that came with a weaker lock.
            core.remember_locked(key, &found, false);
        } else if !is_kept && grant.is_some() {
            unwanted.push((key.clone(), core.lock_of(key)));
        }
    }
    if !unwanted.is_empty() {
        Box::pin(storage.lower_locks(core.txn(), unwanted)).await;
    }
    Ok(Some(values))
}

/// Whether the values of a request with so many keys are remembered. If not, the earlier ones are forgotten too.
fn will_remember(core: &mut Coordinator, keys: usize) -> bool {
    if keys > KNOWN_VALUES_MAX {
        core.forget_locked();
    }
    keys <= KNOWN_VALUES_MAX
}

/// See [`LockRequest::InOrder`](trandb_api::txn::LockRequest::InOrder).
pub(super) async fn lock_in_order(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    wanted: Vec<Wanted>,
    ends_at_unwanted: bool,
) -> Result<LockResult, Error> {
    core.check_limits(wanted.len(), 0, 0)?;
    load_spilled(storage, core, &wanted, |wanted| &wanted.0).await?;
    let reply = request(storage, core, &wanted, WhenBusy::Stop, None).await?;
    core.statement_locked();

    let (mut values, remembers) = (Vec::with_capacity(wanted.len()), will_remember(core, wanted.len()));
    let (mut unwanted, mut has_ended) = (Vec::new(), false);
    for (wanted, KeyOutcome { grant, found }) in wanted.iter().zip(reply.keys) {
        let mut is_kept = false;
        match found.filter(|_| !has_ended) {
            Some(found) => {
                let value;
                (value, is_kept) = record(core, wanted, &found)?;
                has_ended = ends_at_unwanted && !is_kept;
                values.extend((!has_ended).then(|| value.map(|found| found.value)));
                if is_kept && remembers {
                    core.remember_locked(&wanted.0, &found, false);
                }
            }
            None => has_ended = true,
        }
        if !is_kept && grant.is_some() {
            unwanted.push(&wanted.0);
        }
    }

    core.uncount_ops(wanted.len() - values.len());
    if !unwanted.is_empty() {
        let lowered = unwanted.into_iter().map(|key| (key.clone(), core.lock_of(key))).collect();
        Box::pin(storage.lower_locks(core.txn(), lowered)).await;
    }
    Ok(LockResult::Values(values))
}

/// Whether locking a key ahead would gain nothing, or depend on the transaction's own write.
fn is_touched(core: &Coordinator, (key, mode, _): &Wanted) -> bool {
    core.own(key).is_some() || core.lock_of(key) >= Some(*mode)
}

/// Records the locks that were taken ahead, so that the statement's own requests find them.
fn record_ahead(core: &mut Coordinator, wanted: &[Wanted], reply: &LockReply) -> Result<(), Error> {
    core.statement_locked();
    for (wanted, outcome) in wanted.iter().zip(&reply.keys) {
        if let KeyOutcome { grant: Some(_), found: Some(found) } = outcome
            && record(core, wanted, found)?.1
        {
            core.remember_locked(&wanted.0, found, true);
        }
    }
    Ok(())
}

/// See [`LockRequest::Together`](trandb_api::txn::LockRequest::Together).
pub(super) async fn lock_together(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    mut wanted: Vec<Wanted>,
) -> Result<LockResult, Error> {
    load_spilled(storage, core, &wanted, |wanted| &wanted.0).await?;
    wanted.retain(|wanted| !is_touched(core, wanted));
    if (2..=KNOWN_VALUES_MAX).contains(&wanted.len()) {
        let reply = request(storage, core, &wanted, WhenBusy::Stop, None).await?;
        record_ahead(core, &wanted, &reply)?;
    }
    Ok(LockResult::Done)
}

/// See [`LockRequest::FirstFree`](trandb_api::txn::LockRequest::FirstFree).
pub(super) async fn lock_first_free(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    mut wanted: Vec<Wanted>,
    count: usize,
) -> Result<LockResult, Error> {
    load_spilled(storage, core, &wanted, |wanted| &wanted.0).await?;
    wanted.truncate(wanted.iter().take_while(|wanted| !is_touched(core, wanted)).count());
    if wanted.is_empty() {
        return Ok(LockResult::Busy(Vec::new()));
    }
    let when_busy = WhenBusy::Skip(count.clamp(1, KNOWN_VALUES_MAX));
    let reply = request(storage, core, &wanted, when_busy, None).await?;
    record_ahead(core, &wanted, &reply)?;
    Ok(LockResult::Busy(reply.keys.iter().map(|outcome| outcome.found.is_none()).collect()))
}

/// See [`LockRequest::Rows`](trandb_api::txn::LockRequest::Rows).
pub(super) async fn lock_rows(
    storage: &mut impl Storage,
    core: &mut Coordinator,
    wanted: Vec<Wanted>,
    (filter, tries_latest): (Option<&Bytes>, bool),
    when_busy: WhenBusy,
) -> Result<LockResult, Error> {
    load_spilled(storage, core, &wanted, |wanted| &wanted.0).await?;
    let tries_latest = tries_latest && wanted.len() == 1 && !core.has_one_snapshot();
    if wanted.len() > KNOWN_VALUES_MAX || wanted.iter().any(|wanted| is_touched(core, wanted)) {
        if !tries_latest || filter.is_some() {
            return Ok(LockResult::Done);
        }
        let values = Box::pin(lock(storage, core, wanted, WhenBusy::Stop, true)).await?;
        return Ok(values.map_or(LockResult::Done, |mut values| latest(values.pop().flatten(), true)));
    }

    if core.has_predecessors() {
        if tries_latest
            && filter.is_none()
            && let Some(mut values) =
                Box::pin(lock(storage, core, wanted.clone(), WhenBusy::Stop, true)).await?
        {
            return Ok(latest(values.pop().flatten(), true));
        }
        predecessors::wait_to_read(storage, core).await?;
    }

    let snapshot = (!core.needs_snapshot()).then(|| core.read_at());
    let condition = RowCondition { snapshot, tries_latest, filter: filter.cloned() };
    let mut reply = request(storage, core, &wanted, when_busy, Some(condition)).await?;
    match reply.seen.take() {
        None => {
            let Some(KeyOutcome { found: Some(found), .. }) = reply.keys.pop() else {
                return Ok(LockResult::Done);
            };
            core.statement_locked();
            let (value, is_kept) = record(core, &wanted[0], &found)?;
            if is_kept {
                core.remember_locked(&wanted[0].0, &found, false);
            }
            Ok(latest(value, true))
        }
        Some(SeenRows { at: None, mut values }) if !reply.is_complete() && !reply.has_timed_out => {
            Ok(latest(values.pop().flatten(), false))
        }
        Some(SeenRows { at, values }) => {
            match at {
                None => core.defer_snapshot(),
                Some(at) if snapshot.is_none() => core.set_statement_snapshot(at),
                Some(_) => {}
            }
            for ((key, ..), value) in wanted.iter().zip(values) {
                at.map_or(Ok(()), |at| core.record_read(key, at))?;
                core.remember_seen(key, value);
            }
            record_ahead(core, &wanted, &reply)?;
            Ok(if reply.has_timed_out { LockResult::TimedOut } else { LockResult::Done })
        }
    }
}

fn latest(found: Option<Versioned>, is_locked: bool) -> LockResult {
    LockResult::Latest { value: found.map(|found| found.value), is_locked }
}

/// Values without their versions.
pub(super) fn values_of(values: Vec<Option<Versioned>>) -> Values {
    // `collect` would reuse the allocation and shrink it, which is slower than a new one.
    let mut bare = Vec::with_capacity(values.len());
    bare.extend(values.into_iter().map(|found| found.map(|found| found.value)));
    bare
}
