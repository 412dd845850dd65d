//! Authorizes and rate-limits client requests, and audits those on keyspaces that have auditing enabled.

use super::{Admission, Auditor, Authorizer};
use crate::context::LimitSubject;
use crate::context::Routes;
use crate::kv::{pause_after, refuse_all};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::slice::from_ref;
use std::sync::Arc;
use trandb_api::KeyspaceName;
use trandb_api::txn::{CommitCondition, LockRequest, Mutation, Range};
use trandb_backend::{OpReply, RequestContext};
use trandb_cluster::access::{Permission, Rules, UserId};
use trandb_cluster::compression::Compression;
use trandb_cluster::feed::FeedChange;
use trandb_cluster::ingest::SortedBatch;
use trandb_cluster::keyspace::SQL_CATALOG;
use trandb_cluster::limits::KEYSPACE_BYTES_MAX;
use trandb_cluster::system::DEFAULT_KEYSPACE;
use trandb_cluster::table::RoutingTable;
use trandb_cluster::txn::{LockMode, TxnKey, TxnOp, TxnRequest, TxnResponse, TxnWrite};
use trandb_cluster::wire::{KeyOp, KeyResult, Page, ScanRequest};
use trandb_cluster::{Error, KeyspaceId};
use trandb_coordinator::local::Route;
use trandb_coordinator::scan_request;

/// A key operation, reduced to the fields that rate limits and the audit log need.
struct RequestedOp {
    keyspace: KeyspaceId,
    action: &'static str,
    key: Bytes,
    bytes: usize,
}

impl RequestedOp {
    fn of(op: &KeyOp) -> Self {
        let action = match op {
            KeyOp::Get { .. } => "get",
            KeyOp::Exists { .. } => "exists",
            KeyOp::Write(write) if write.change.is_some() => "change",
            KeyOp::Write(write) if write.is_put() => "put",
            KeyOp::Write(_) => "delete",
        };
        let key = op.key();
        Self { keyspace: key.keyspace(), action, key: key.user_key(), bytes: op.weight() }
    }
}

/// The data that an operation of an SQL session accesses.
#[derive(Clone, Copy)]
pub(crate) enum SqlAccess<'a> {
    Nothing,
    Read(&'a str, &'a [Bytes]),
    Scan(&'a Range),
    Lock(LockRequest<'a>),
    Write(&'a [Mutation]),
    Condition(CommitCondition<'a>),
}

/// An operation of an SQL session that was counted against limits, and may have to be audited.
pub(crate) struct Admitted {
    rules: Arc<Rules>,
    user: Option<UserId>,
    requested: Vec<RequestedOp>,
}

/// A keyspace as a request names it, cut to the length of a valid name.
fn keyspace_named(name: Option<&str>) -> String {
    name.unwrap_or(DEFAULT_KEYSPACE).chars().take(KEYSPACE_BYTES_MAX).collect()
}

fn page_bytes(page: &Page) -> usize {
    page.entries.iter().map(|entry| entry.key.len() + entry.value.len()).sum()
}

fn response_bytes(response: &TxnResponse) -> usize {
    match response {
        TxnResponse::Value(Some(found)) => found.value.len(),
        TxnResponse::Page(page) => page_bytes(page),
        _ => 0,
    }
}

impl Admission<'_> {
    /// Executes the operations that the caller is authorized for, and refuses the others.
    pub(crate) async fn execute_allowed(self, ops: Vec<KeyOp>, context: &RequestContext) -> Vec<OpReply> {
        let rules = match Authorizer::of(self.kv).current_rules() {
            Ok(rules) => rules,
            Err(error) => return refuse_all(&ops, &error),
        };
        if rules.need_no_checks()
            && ops.iter().all(|op| Authorizer::of(self.kv).allow_op(&rules, None, op).is_ok())
        {
            return self.kv.execute(ops, context).await;
        }
        let user = Authorizer::of(self.kv).user(&rules, context);
        let requested: Vec<RequestedOp> = ops.iter().map(RequestedOp::of).collect();
        let refused: Vec<Option<Error>> = ops
            .iter()
            .zip(&requested)
            .map(|(op, requested)| {
                let payer = self.payer(user, requested.keyspace, context);
                Authorizer::of(self.kv)
                    .allow_op(&rules, user, op)
                    .and_then(|()| self.charge(&rules, payer, from_ref(requested)))
                    .err()
            })
            .collect();
        let allowed = ops.into_iter().zip(&refused).filter(|(_, refused)| refused.is_none());
        let mut replies = self.kv.execute(allowed.map(|(op, _)| op).collect(), context).await.into_iter();
        let missing =
            || OpReply { result: Err(Error::internal("no response to an operation")), forwarded: false };
        let mut was_audited = false;
        requested
            .iter()
            .zip(refused)
            .map(|(requested, refused)| {
                let reply = match refused {
                    Some(error) => OpReply { result: Err(error), forwarded: false },
                    None => replies.next().unwrap_or_else(missing),
                };
                if let Ok(KeyResult::Value(Some(found))) = &reply.result {
                    let payer = self.payer(user, requested.keyspace, context);
                    self.charge_response(&rules, payer, requested.keyspace, found.value.len());
                }
                let error = reply.result.as_ref().err();
                if !self.audit_op(&rules, context, requested, error) && !was_audited {
                    // One audit record covers all refused operations of a batch.
                    was_audited = Auditor::of(self.kv)
                        .audit_refusal(context, "keys", error, || self.kv.keyspace_name(requested.keyspace));
                }
                reply
            })
            .collect()
    }

    /// [`KvClient::get_local`](crate::kv::KvClient::get_local), if the caller may read the key.
    pub(crate) fn get_now_allowed(
        self,
        get: &KeyOp,
        context: &RequestContext,
    ) -> Option<Option<trandb_cluster::wire::Versioned>> {
        self.context.check_caught_up().ok()?;
        let routes = self.context.routes.borrow();
        let rules = routes.table.rules();
        if rules.need_no_checks() {
            Authorizer::of(self.kv).allow_op(rules, None, get).ok()?;
            return self.kv.get_local(get, context);
        }
        let (user, requested) = (Authorizer::of(self.kv).user(rules, context), RequestedOp::of(get));
        Authorizer::of(self.kv).allow_op(rules, user, get).ok()?;
        let found = self.kv.get_local(get, context)?;
        let payer = self.payer(user, requested.keyspace, context);
        self.charge(rules, payer, from_ref(&requested)).ok()?;
        if let Some(found) = &found {
            self.charge_response(rules, payer, requested.keyspace, found.value.len());
        }
        self.audit_op(rules, context, &requested, None);
        Some(found)
    }

    /// Reads a page of a range, if the caller is authorized.
    pub(crate) async fn scan_allowed(
        self,
        scan: ScanRequest,
        context: &RequestContext,
    ) -> Result<Page, Error> {
        let rules = Authorizer::of(self.kv).current_rules()?;
        if rules.need_no_checks() {
            return self.kv.scan(scan, context).await;
        }
        let user = Authorizer::of(self.kv).user(&rules, context);
        let allowed = Authorizer::of(self.kv)
            .allow_scan(&rules, user, &scan, None)
            .and_then(|()| self.requested_scan(&scan));
        // A user without rights must not learn which keyspaces exist.
        let requested = allowed.inspect_err(|error| {
            Auditor::of(self.kv)
                .audit_refusal(context, "scan", Some(error), || keyspace_named(scan.keyspace.as_deref()));
        })?;
        self.charge(&rules, user, from_ref(&requested))?;
        let result = self.kv.scan(scan, context).await;
        if let Ok(page) = &result {
            self.charge_response(&rules, user, requested.keyspace, page_bytes(page));
        }
        self.audit_op(&rules, context, &requested, result.as_ref().err());
        result
    }

    /// Charges a page of a change feed to the limits of its user and keyspace, and audits it.
    pub(crate) fn charge_changes(
        self,
        (keyspace, prefix): (KeyspaceId, &Bytes),
        changes: &[FeedChange],
        context: &RequestContext,
    ) -> Result<(), Error> {
        let rules = self.kv.rules();
        if changes.is_empty() || rules.need_no_checks() {
            return Ok(());
        }
        let user = Authorizer::of(self.kv).user(&rules, context);
        let requested = RequestedOp { keyspace, action: "watch", key: prefix.clone(), bytes: 0 };
        self.charge(&rules, user, from_ref(&requested))?;
        let bytes =
            changes.iter().map(|change| change.key.len() + change.value.as_ref().map_or(0, Bytes::len));
        self.charge_response(&rules, user, keyspace, bytes.sum());
        self.audit_op(&rules, context, &requested, None);
        Ok(())
    }

    /// [`KvClient::scan_packed`](crate::kv::KvClient::scan_packed) with the checks of [`Self::scan_allowed`], which reports a refusal.
    pub(crate) fn scan_packed_allowed(
        self,
        scan: &ScanRequest,
        context: &RequestContext,
    ) -> Option<trandb_cluster::wire::PackedEntries> {
        let rules = Authorizer::of(self.kv).current_rules().ok()?;
        if rules.need_no_checks() {
            return self.kv.scan_packed(scan, context);
        }
        let user = Authorizer::of(self.kv).user(&rules, context);
        let requested = Authorizer::of(self.kv)
            .allow_scan(&rules, user, scan, None)
            .and_then(|()| self.requested_scan(scan))
            .ok()?;
        let page = self.kv.scan_packed(scan, context)?;
        self.charge(&rules, user, from_ref(&requested)).ok()?;
        self.charge_response(&rules, user, requested.keyspace, page.bytes.len());
        self.audit_op(&rules, context, &requested, None);
        Some(page)
    }

    /// Executes a transaction request, if the caller is authorized.
    pub(crate) async fn txn_allowed<F: Future<Output = Result<TxnResponse, Error>>>(
        self,
        request: TxnRequest,
        context: &RequestContext,
        execute: impl FnOnce(TxnRequest) -> F,
    ) -> Result<TxnResponse, Error> {
        let rules = Authorizer::of(self.kv).current_rules()?;
        let ops = match &request {
            TxnRequest::Op { op, .. } => from_ref(op),
            TxnRequest::Batch(batch) => &batch.ops[..],
            _ => &[],
        };
        let is_harmless = || {
            !rules.has_sql_keyspaces() || Authorizer::of(self.kv).allow_txn(&rules, None, &request).is_ok()
        };
        if rules.need_no_checks() && is_harmless() {
            return execute(request).await;
        }
        let user = Authorizer::of(self.kv).user(&rules, context);
        let allowed = Authorizer::of(self.kv)
            .allow_txn(&rules, user, &request)
            .and_then(|()| ops.iter().map(|op| self.requested_in_txn(op)).collect::<Result<Vec<_>, _>>())
            .map(|requested| requested.into_iter().flatten().collect::<Vec<_>>());
        let requested = allowed.inspect_err(|error| {
            Auditor::of(self.kv).audit_refusal(context, "transaction", Some(error), || {
                let refused = ops
                    .iter()
                    .find(|op| Authorizer::of(self.kv).allow_txn_op(&rules, user, op, None).is_err());
                let requested = refused.and_then(|op| self.requested_in_txn(op).ok()).unwrap_or_default();
                let keyspaces: BTreeSet<KeyspaceId> = requested.iter().map(|one| one.keyspace).collect();
                keyspaces.into_iter().map(|id| self.kv.keyspace_name(id)).collect::<Vec<_>>().join(",")
            });
        })?;
        self.charge(&rules, user, &requested)?;
        let result = execute(request).await;
        let responses = match &result {
            Ok(TxnResponse::Batch { results, .. }) => &results[..],
            Ok(response) => from_ref(response),
            Err(_) => &[],
        };
        for (requested, response) in requested.iter().zip(responses) {
            self.charge_response(&rules, user, requested.keyspace, response_bytes(response));
        }
        for requested in &requested {
            self.audit_op(&rules, context, requested, result.as_ref().err());
        }
        result
    }

    /// Checks that SQL begins or commits a session's transaction for a valid user.
    pub(crate) fn allow_session(self, context: &RequestContext) -> Result<(), Error> {
        if !self.kv.principal.is_sql() {
            return Err(Error::denied("only SQL begins the transaction of a session"));
        }
        let rules = Authorizer::of(self.kv).current_rules()?;
        let allowed = rules.check(Authorizer::of(self.kv).user(&rules, context), &Permission::SignedIn);
        allowed.inspect_err(|error| {
            _ = Auditor::of(self.kv).audit_refusal(context, "transaction", Some(error), String::new)
        })
    }

    /// Applies sorted batches for SQL. Each counts as one request, and waits for the rate limits.
    pub(crate) async fn ingest_allowed(
        self,
        batches: Vec<SortedBatch>,
        context: &RequestContext,
    ) -> Result<bool, Error> {
        self.allow_session(context)?;
        let rules = self.kv.rules();
        rules.check_writable()?;
        let requested = |batch: &SortedBatch| RequestedOp {
            keyspace: batch.keyspace(),
            action: "ingest",
            key: batch.bounds()[0].user_key(),
            bytes: batch.weight(),
        };
        let requested: Vec<RequestedOp> = batches.iter().map(requested).collect();
        while let Err(error) = self.charge(&rules, Authorizer::of(self.kv).user(&rules, context), &requested)
        {
            pause_after(error, context).await?;
        }
        let result = self.kv.ingest_batches(batches, context).await;
        for requested in &requested {
            self.audit_op(&rules, context, requested, result.as_ref().err());
        }
        result
    }

    /// Runs `apply` if the caller may do all these writes. They count against limits, and are audited, one by one.
    pub(crate) async fn write_together_allowed<T>(
        self,
        writes: Vec<KeyOp>,
        context: &RequestContext,
        apply: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let rules = Authorizer::of(self.kv).current_rules()?;
        let user = Authorizer::of(self.kv).user(&rules, context);
        for write in &writes {
            Authorizer::of(self.kv).allow_op(&rules, user, write).inspect_err(|error| {
                Auditor::of(self.kv).audit_refusal(context, "keys", Some(error), || {
                    self.kv.keyspace_name(write.key().keyspace())
                });
            })?;
        }
        let requested: Vec<RequestedOp> =
            if rules.need_no_checks() { Vec::new() } else { writes.iter().map(RequestedOp::of).collect() };
        drop(writes);

        self.charge(&rules, user, &requested)?;
        let result = apply.await;
        for requested in &requested {
            self.audit_op(&rules, context, requested, result.as_ref().err());
        }
        result
    }

    /// The checks of [`Self::txn_allowed`] that precede an operation of an SQL session. None if no rule applies.
    pub(crate) fn admit_session_op(
        self,
        op: SqlAccess<'_>,
        context: &RequestContext,
    ) -> Result<Option<Admitted>, Error> {
        self.context.check_caught_up()?;
        if self.context.routes.borrow().table.rules().need_no_checks() {
            return Ok(None);
        }
        let rules = self.kv.rules();
        let user = Authorizer::of(self.kv).user(&rules, context);
        let only_reads = !matches!(
            op,
            SqlAccess::Lock(_)
                | SqlAccess::Write(_)
                | SqlAccess::Condition(CommitCondition::NoReferences { .. })
        );
        let allowed = rules
            .check(user, &Permission::SignedIn)
            .and_then(|()| if only_reads { Ok(()) } else { rules.check_writable() });
        allowed.inspect_err(|error| {
            _ = Auditor::of(self.kv).audit_refusal(context, "transaction", Some(error), String::new)
        })?;
        let requested = self.requested_by_session(op)?;
        self.charge(&rules, user, &requested)?;
        Ok(Some(Admitted { rules, user, requested }))
    }

    /// Resolves a keyspace's name for an operation of SQL on this node's replica. None if it needs the general form: it is compressed, its
    /// operations are metered, or `is_usable` refuses it.
    #[inline]
    pub(crate) fn local_route(
        self,
        (routes, name): (&Routes, &KeyspaceName),
        locks: bool,
        context: &RequestContext,
        is_usable: impl FnOnce(KeyspaceId, &Arc<RoutingTable>) -> bool,
    ) -> Option<Route> {
        let route @ (keyspace, _) = routes.route(name)?;
        let is_admitted = keyspace.compression() == Compression::None
            && is_usable(keyspace, &routes.table)
            && self.admits_unmetered(routes.table.rules(), keyspace, locks, context);
        is_admitted.then_some(route)
    }

    /// Whether [`Self::admit_session_op`] would admit an operation on a keyspace, and neither charge nor audit it.
    #[inline]
    fn admits_unmetered(
        self,
        rules: &Rules,
        keyspace: KeyspaceId,
        locks: bool,
        context: &RequestContext,
    ) -> bool {
        if self.context.check_caught_up().is_err() {
            return false;
        }
        if rules.need_no_checks() {
            return true;
        }
        let user = Authorizer::of(self.kv).user(rules, context);
        rules.check(user, &Permission::SignedIn).is_ok()
            && (!locks || rules.check_writable().is_ok())
            && rules.keyspace(keyspace).is_none()
            && user.and_then(|user| rules.about(user)).is_none_or(|(_, limits)| limits.rate().is_unlimited())
    }

    /// Charges the size of the result of an admitted session operation to the rate limits, and audits it.
    pub(crate) fn finish_session_op(
        self,
        Admitted { rules, user, requested }: &Admitted,
        result: Result<usize, &Error>,
        context: &RequestContext,
    ) {
        if let Some(first) = requested.first() {
            self.charge_response(rules, *user, first.keyspace, result.unwrap_or(0));
        }
        for requested in requested {
            self.audit_op(rules, context, requested, result.err());
        }
    }

    /// Locks that are acquired in advance are counted only when the statement requests them.
    fn requested_by_session(self, op: SqlAccess<'_>) -> Result<Vec<RequestedOp>, Error> {
        let one = |keyspace: &str, key: &Bytes, action, bytes| {
            Ok(RequestedOp {
                keyspace: self.kv.keyspace(Some(keyspace))?,
                action,
                key: key.clone(),
                bytes: key.len() + bytes,
            })
        };
        let locked = |keyspace: &str, key, mode| {
            one(keyspace, key, if mode > LockMode::KeyShare { "get for update" } else { "get" }, 0)
        };
        match op {
            SqlAccess::Read(keyspace, keys)
            | SqlAccess::Condition(CommitCondition::NoReferences { keyspace, keys }) => {
                keys.iter().map(|key| one(keyspace, key, "get", 0)).collect()
            }
            SqlAccess::Scan(range) => Ok(vec![self.requested_scan(&scan_request(range))?]),
            SqlAccess::Lock(LockRequest::Keys { keyspace, keys, lock, .. }) => {
                keys.iter().map(|key| locked(keyspace, key, lock.parts().0)).collect()
            }
            SqlAccess::Lock(LockRequest::Rows { keyspace, keys, mode, tries_latest: true, .. }) => {
                keys.iter().map(|key| locked(keyspace, key, mode)).collect()
            }
            SqlAccess::Lock(LockRequest::InOrder { keys, .. }) => {
                keys.iter().map(|(keyspace, key, lock)| locked(keyspace, key, lock.parts().0)).collect()
            }
            SqlAccess::Write(writes) => {
                let requested =
                    writes.iter().filter(|write| write.record.is_none()).map(|write| match &write.value {
                        Some(value) => one(&write.keyspace, &write.key, "put", value.len()),
                        None => one(&write.keyspace, &write.key, "delete", 0),
                    });
                requested.collect()
            }
            SqlAccess::Condition(CommitCondition::Close(keyspace)) => {
                Ok(vec![one(keyspace, &Bytes::new(), "close", 0)?])
            }
            SqlAccess::Lock(_)
            | SqlAccess::Condition(CommitCondition::Unchanged { .. })
            | SqlAccess::Nothing => Ok(Vec::new()),
        }
    }

    fn requested_scan(self, scan: &ScanRequest) -> Result<RequestedOp, Error> {
        let keyspace = self.kv.keyspace(scan.keyspace.as_deref())?;
        Ok(RequestedOp { keyspace, action: "scan", key: scan.prefix.clone(), bytes: 0 })
    }

    fn requested_in_txn(self, op: &TxnOp) -> Result<Vec<RequestedOp>, Error> {
        let key = |key: &TxnKey, action, bytes| {
            let keyspace = self.kv.keyspace(key.keyspace.as_deref())?;
            Ok(RequestedOp { keyspace, action, key: key.key.clone(), bytes: key.key.len() + bytes })
        };
        let write = |write: &TxnWrite| match &write.value {
            Some(value) => key(&write.key, "put", value.len()),
            None => key(&write.key, "delete", 0),
        };
        let one = match op {
            TxnOp::Get(read) => key(read, "get", 0),
            TxnOp::GetForUpdate(read) => key(read, "get for update", 0),
            TxnOp::Lock(lock) => key(lock, "lock", 0),
            TxnOp::Write(one) => write(one),
            TxnOp::Writes(writes) => return writes.iter().map(write).collect(),
            TxnOp::Scan(scan) => self.requested_scan(scan),
        };
        one.map(|one| vec![one])
    }

    /// The user whose limits an operation on a key counts against. None if SQL renews its catalog, for which it only borrows a user.
    fn payer(self, user: Option<UserId>, keyspace: KeyspaceId, context: &RequestContext) -> Option<UserId> {
        let has_no_client =
            self.kv.principal.is_sql() && context.from.is_some_and(|from| from.is_unspecified());
        let is_exempt = has_no_client && self.kv.keyspace(Some(SQL_CATALOG)).is_ok_and(|id| id == keyspace);
        user.filter(|_| !is_exempt)
    }

    /// Charges a group of operations to the rate limits of their keyspaces and their user. Refuses those that cannot be audited.
    fn charge(self, rules: &Rules, user: Option<UserId>, requested: &[RequestedOp]) -> Result<(), Error> {
        let now = self.context.time.now();
        let limited = |what: String, wait: std::time::Duration| {
            let wait_ms = wait.as_millis().max(1);
            Error::overloaded(format!(
                "{what} has reached its rate limit on {}: try again in {wait_ms} ms",
                self.context.node
            ))
        };
        let mut of_keyspaces: BTreeMap<KeyspaceId, (u64, u64)> = BTreeMap::new();
        for one in requested.iter().filter(|one| rules.keyspace(one.keyspace).is_some()) {
            let (requests, bytes) = of_keyspaces.entry(one.keyspace).or_default();
            (*requests, *bytes) = (*requests + 1, *bytes + one.bytes as u64);
        }
        for (id, cost) in of_keyspaces {
            let Some(keyspace) = rules.keyspace(id) else { continue };
            if keyspace.is_audited {
                Auditor::of(self.kv).check_writable()?;
            }
            let taken = self.context.auth.meters.take(LimitSubject::Keyspace(id), keyspace.rate, now, cost);
            taken.map_err(|wait| limited(format!("the keyspace {}", keyspace.name), wait))?;
        }
        if let Some((id, (name, limits))) = user.and_then(|user| Some((user, rules.about(user)?))) {
            let cost = (requested.len() as u64, requested.iter().map(|one| one.bytes as u64).sum());
            let taken = self.context.auth.meters.take(LimitSubject::User(id), limits.rate(), now, cost);
            taken.map_err(|wait| limited(format!("the user {name}"), wait))?;
        }
        Ok(())
    }

    fn charge_response(self, rules: &Rules, user: Option<UserId>, keyspace: KeyspaceId, bytes: usize) {
        let (now, bytes) = (self.context.time.now(), bytes as u64);
        if let Some(rules) = rules.keyspace(keyspace) {
            self.context.auth.meters.charge(LimitSubject::Keyspace(keyspace), rules.rate, now, bytes);
        }
        if let Some((id, (_, limits))) = user.and_then(|user| Some((user, rules.about(user)?))) {
            self.context.auth.meters.charge(LimitSubject::User(id), limits.rate(), now, bytes);
        }
    }

    /// Audits an operation if its keyspace has auditing enabled, and returns whether it has.
    fn audit_op(
        self,
        rules: &Rules,
        context: &RequestContext,
        requested: &RequestedOp,
        error: Option<&Error>,
    ) -> bool {
        let Some(keyspace) = rules.keyspace(requested.keyspace).filter(|keyspace| keyspace.is_audited) else {
            return false;
        };
        let on = format!("{}/{}", keyspace.name, requested.key.escape_ascii());
        Auditor::of(self.kv).audit(context, requested.action, &on, error);
        true
    }
}
