//! Checks requests against the privileges of their users.

use super::{AuditInfo, Auditor, Authorizer};
use std::sync::Arc;
use trandb_backend::RequestContext;
use trandb_cluster::access::{
    AccessCommand, Login, Permission, Proof, Right, Rules, SignedIn, UserChange, UserId, is_sql_keyspace,
};
use trandb_cluster::cursor::Cursor;
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceSettings, SQL_CATALOG};
use trandb_cluster::txn::{TxnKey, TxnOp, TxnRequest, TxnWrite};
use trandb_cluster::wire::{KeyOp, ScanRequest};
use trandb_cluster::{EncodedKey, Error, Key, KeyspaceId, Timestamp};

impl Authorizer<'_> {
    /// The rules that requests are checked against.
    ///
    /// # Errors
    /// `unavailable` until the node has caught up with the system group.
    pub(crate) fn current_rules(self) -> Result<Arc<Rules>, Error> {
        self.context.check_caught_up().map(|()| self.kv.rules())
    }

    /// The user of a request. None if the password, token or certificate is no longer valid.
    ///
    /// As in PostgreSQL, `NOLOGIN` and `VALID UNTIL` do not end a SQL session. Every other request counts as a sign-in.
    pub(crate) fn user(self, rules: &Rules, context: &RequestContext) -> Option<UserId> {
        let (signed, now_ms) = (context.user?, self.context.time.clock.now_ms());
        let may_sign_in = |login: Login| login.check_enabled().and(login.check_valid(now_ms)).is_ok();
        rules
            .user(signed, now_ms)
            .filter(|user| self.kv.principal.is_sql() || may_sign_in(rules.login(*user)))
    }

    /// Authorizes a keyspace request. Any signed-in user may list keyspaces.
    pub(crate) fn allow_keyspaces(
        self,
        context: &RequestContext,
        request: &KeyspaceRequest,
    ) -> Result<(), Error> {
        let is_for_sql = match request {
            KeyspaceRequest::List => false,
            KeyspaceRequest::Make(new) => is_sql_keyspace(&new.name),
            KeyspaceRequest::Alter { name, .. } | KeyspaceRequest::Drop { name } => is_sql_keyspace(name),
        };
        // The first SQL session creates the catalog's keyspace, also on a standby.
        if request.is_write() && !matches!(request, KeyspaceRequest::Make(new) if new.name == SQL_CATALOG) {
            self.allow(context, &Permission::SignedIn)?;
            self.kv.rules().check_writable()?;
        }
        let need = match request {
            _ if is_for_sql && self.kv.principal.is_sql() => {
                return self.allow(context, &Permission::SignedIn);
            }
            KeyspaceRequest::List => Permission::SignedIn,
            KeyspaceRequest::Make(_) => Permission::Cluster,
            // Only cluster operators may learn that a keyspace does not exist.
            KeyspaceRequest::Alter { name, .. } | KeyspaceRequest::Drop { name } => {
                self.kv.keyspace(Some(name)).map_or(Permission::Cluster, Permission::Keyspace)
            }
        };
        self.allow(context, &need)?;
        if is_for_sql { self.allow_for_sql_keyspace(request) } else { Ok(()) }
    }

    /// An operator may audit and limit a keyspace of SQL. Anything else could lose its data.
    fn allow_for_sql_keyspace(self, request: &KeyspaceRequest) -> Result<(), Error> {
        let KeyspaceRequest::Alter { name, settings } = request else {
            return Err(Error::denied(
                "the keyspace name belongs to SQL: only SQL statements create and drop it",
            ));
        };
        let old = self.context.system().settings_of(self.kv.keyspace(Some(name))?);
        let harmless = KeyspaceSettings {
            ttl_ms: old.ttl_ms.filter(|_| settings.ttl_ms.is_some()),
            keys_max: settings.keys_max,
            bytes_max: settings.bytes_max,
            requests_per_second: settings.requests_per_second,
            bytes_per_second: settings.bytes_per_second,
            audit: settings.audit,
            ..old
        };
        match *settings == harmless {
            true => Ok(()),
            false => {
                Err(Error::denied("the keyspace belongs to SQL: only its limits and auditing can be changed"))
            }
        }
    }

    /// SQL authorizes its own statements about roles, but does not know how a user signed in: a token is not enough to replace the password.
    pub(crate) fn allow_role_changes(
        self,
        context: &RequestContext,
        command: &AccessCommand,
    ) -> Result<(), Error> {
        let rules = self.current_rules()?;
        let user = self.user(&rules, context);
        let is_own = |name: &str| user.and_then(|user| rules.about(user)).is_some_and(|(own, _)| own == name);
        let is_own_password = command.parts().iter().any(
            |part| matches!(part, AccessCommand::AlterUser(name, UserChange::Password(_)) if is_own(name)),
        );
        let knows_password = matches!(context.user, Some(SignedIn { proof: Proof::Password(_), .. }));
        let is_authorized = self.kv.principal.is_sql() && (knows_password || !is_own_password);
        rules.check(user, if is_authorized { &Permission::SignedIn } else { &Permission::Users })
    }

    /// Checks that the caller has a privilege.
    ///
    /// # Errors
    /// `unauthenticated` without a valid user, `denied` if the user lacks the privilege.
    pub(crate) fn allow(self, context: &RequestContext, need: &Permission<'_>) -> Result<(), Error> {
        let rules = self.current_rules()?;
        rules.check(self.user(&rules, context), need)
    }

    /// Runs an administrative request if the caller has a privilege. See [`Auditor::audited`].
    pub(crate) fn run_audited<T>(
        self,
        context: &RequestContext,
        need: &Permission<'_>,
        entry: AuditInfo,
        run: impl Future<Output = Result<T, Error>>,
    ) -> impl Future<Output = Result<T, Error>> {
        Auditor::of(self.kv).audited(context, self.allow(context, need), entry, run)
    }

    /// Authorizes an operation on a key.
    pub(super) fn allow_op(self, rules: &Rules, user: Option<UserId>, op: &KeyOp) -> Result<(), Error> {
        if self.kv.principal.is_sql() {
            rules.check(user, &Permission::SignedIn)
        } else {
            rules.check_op(user, op)
        }?;
        self.protect_rows(rules, user, op.key().keyspace())?;
        if op.is_write() { rules.check_writable() } else { Ok(()) }
    }

    /// Authorizes a scan. `snapshot` is that of its transaction, if the client has chosen it.
    pub(super) fn allow_scan(
        self,
        rules: &Rules,
        user: Option<UserId>,
        scan: &ScanRequest,
        snapshot: Option<Timestamp>,
    ) -> Result<(), Error> {
        rules.check(user, &Permission::SignedIn)?;
        if self.kv.principal.is_sql() {
            return Ok(());
        }
        let keyspace = self.kv.keyspace(scan.keyspace.as_deref())?;
        let of_cursor = Cursor::of(scan)?.position.map(|position| position.at);
        let oldest = [scan.at, of_cursor, snapshot].into_iter().flatten().min();
        self.allow_range(rules, user, (keyspace, &scan.prefix), oldest)
    }

    /// Authorizes reading the keys with a prefix, as of a past moment if there is one.
    pub(crate) fn allow_range(
        self,
        rules: &Rules,
        user: Option<UserId>,
        (keyspace, prefix): (KeyspaceId, &[u8]),
        at: Option<Timestamp>,
    ) -> Result<(), Error> {
        rules.check(user, &Permission::Range(keyspace, prefix))?;
        at.map_or(Ok(()), |at| rules.check_since(user, (Right::Scan, keyspace, prefix), at))?;
        self.protect_rows(rules, user, keyspace)
    }

    /// Key-value requests bypass policies, so only a superuser may use them to read a table with row-level security or dropped columns.
    fn protect_rows(self, rules: &Rules, user: Option<UserId>, keyspace: KeyspaceId) -> Result<(), Error> {
        let is_raw_sql = !self.kv.principal.is_sql() && rules.protect_sql(keyspace).is_err();
        if is_raw_sql
            && rules.check(user, &Permission::Administrator).is_err()
            && self.context.sql.has_hidden_values(&self.kv.keyspace_name(keyspace), rules)
        {
            return Err(Error::denied(
                "permission denied: the keyspace holds data with row-level security, dropped columns or passwords",
            ));
        }
        Ok(())
    }

    /// Authorizes a transaction request.
    pub(super) fn allow_txn(
        self,
        rules: &Rules,
        user: Option<UserId>,
        request: &TxnRequest,
    ) -> Result<(), Error> {
        rules.check(user, &Permission::SignedIn)?;
        // The commit checks again, for transactions that wrote before the cluster became read-only.
        if let TxnRequest::Op { op, .. } = request
            && writes_or_locks(op)
        {
            rules.check_writable()?;
        }
        match request {
            _ if self.kv.principal.is_sql() => Ok(()),
            TxnRequest::Op { op, .. } => self.allow_txn_op(rules, user, op, None),
            TxnRequest::Batch(batch) => {
                batch.ops.iter().try_for_each(|op| self.allow_txn_op(rules, user, op, None))
            }
            // An open transaction accepts requests only from its own user (`txn/requests.rs`).
            TxnRequest::Begin { .. }
            | TxnRequest::Commit { .. }
            | TxnRequest::Abort { .. }
            | TxnRequest::Outcome { .. }
            | TxnRequest::Names { .. } => Ok(()),
        }
    }

    /// Authorizes an operation of a transaction whose client has chosen a past snapshot. Only its coordinator's node knows that.
    pub(crate) fn allow_in_past(
        self,
        context: &RequestContext,
        op: &TxnOp,
        at: Timestamp,
    ) -> Result<(), Error> {
        let rules = self.current_rules()?;
        self.allow_txn_op(&rules, self.user(&rules, context), op, Some(at)).inspect_err(|error| {
            Auditor::of(self.kv).audit_refusal(context, "transaction", Some(error), String::new);
        })
    }

    pub(super) fn allow_txn_op(
        self,
        rules: &Rules,
        user: Option<UserId>,
        op: &TxnOp,
        at: Option<Timestamp>,
    ) -> Result<(), Error> {
        use Right::{Delete, Read, Write};
        let check = |key: &TxnKey, rights: &[Right]| {
            let keyspace = self.kv.keyspace(key.keyspace.as_deref())?;
            let key = EncodedKey::new(keyspace, &Key::of(keyspace, key.key.clone())?);
            rules.check(user, &Permission::Key(rights, &key))?;
            if let Some(at) = at.filter(|_| rights.contains(&Read)) {
                rules.check_since(user, (Read, keyspace, key.user_bytes()), at)?;
            }
            self.protect_rows(rules, user, keyspace)
        };
        let write =
            |write: &TxnWrite| check(&write.key, if write.value.is_none() { &[Delete] } else { &[Write] });
        match op {
            TxnOp::Get(key) => check(key, &[Read]),
            TxnOp::GetForUpdate(key) => check(key, &[Read, Write]),
            TxnOp::Lock(key) => check(key, &[Write]),
            TxnOp::Write(one) => write(one),
            TxnOp::Writes(writes) => writes.iter().try_for_each(write),
            TxnOp::Scan(scan) => self.allow_scan(rules, user, scan, at),
        }
    }
}

fn writes_or_locks(op: &TxnOp) -> bool {
    matches!(op, TxnOp::Write(_) | TxnOp::Writes(_) | TxnOp::Lock(_) | TxnOp::GetForUpdate(_))
}
