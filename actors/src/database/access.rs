//! Authentication and authorization for all protocols.

use super::{Database, RequestContext};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use trandb_backend::Place;
use trandb_cluster::access::{
    AccessCommand, AccessRequest, AccessResponse, AccessView, AclChange, Credentials, Hidden, Login, Need,
    Proof, Right, Rules, SignedIn, TokenView, UserId, UserView, is_sql_keyspace,
};
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceSettings, SQL_CATALOG, SQL_PREFIX};
use trandb_cluster::system::{SystemApplied, SystemCommand, SystemState};
use trandb_cluster::txn::{SqlOp, TxnKey, TxnOp, TxnRequest, TxnWrite};
use trandb_cluster::wire::{KeyOp, ScanRequest};
use trandb_cluster::{EncodedKey, Error, Key, KeyspaceId};
use trandb_runtime::password;
use trandb_runtime::peer::Token;

/// How long a password check may be queued behind others. After that, the client is asked to retry.
const CHECK_WAIT: Duration = Duration::from_secs(2);

/// An administrative request as the audit log records it, without its secrets.
pub(super) struct AuditInfo {
    pub(super) action: &'static str,
    pub(super) on: String,
    /// Whether it changes anything.
    pub(super) is_write: bool,
}

pub(super) fn bad_login() -> Error {
    Error::unauthenticated("invalid user name or password")
}

impl Database {
    /// Authenticates a user by these credentials. Returns none while the cluster has no users.
    ///
    /// # Errors
    /// `unauthenticated` for invalid credentials, or for missing ones if users exist; `overloaded` for too many concurrent sign-ins;
    /// `unavailable` for credentials that the node may not know yet.
    pub async fn sign_in(&self, credentials: Option<Credentials>) -> Result<Option<SignedIn>, Error> {
        let caught_up = if credentials.is_some() { self.context.check_caught_up() } else { Ok(()) };
        let rules = self.rules();
        if rules.are_open() {
            return caught_up.map(|()| None);
        }
        let result = match credentials {
            None => rules.check(None, &Need::SignedIn).map(|()| None),
            Some(Credentials::Token(Hidden(token))) => self.check_token(&rules, token).await.map(Some),
            Some(Credentials::Password { user, password: Hidden(text) }) => {
                // Some protocols support only passwords, so a user's token is accepted in place of the password.
                match self.check_token(&rules, text.clone()).await {
                    Ok(signed) if rules.about(signed.user).is_some_and(|(name, _)| name == user) => {
                        Ok(Some(signed))
                    }
                    _ => self.check_password(&user, &text).await.map(Some),
                }
            }
        };
        let result = result.and_then(|signed| signed.map(|signed| self.allow_login(signed)).transpose());
        if result.is_err() {
            metrics::counter!("trandb_sign_ins_refused_total").increment(1);
            caught_up?;
        }
        result
    }

    /// Applies `NOLOGIN` and `VALID UNTIL` to a user with valid credentials. SQL reports `NOLOGIN` itself, when the session starts.
    pub(super) fn allow_login(&self, signed: SignedIn) -> Result<SignedIn, Error> {
        let login = self.rules().login(signed.user);
        login.check_valid(self.context.clock.now_ms())?;
        if !self.is_sql {
            login.check_enabled()?;
        }
        Ok(signed)
    }

    async fn check_token(&self, rules: &Rules, token: String) -> Result<SignedIn, Error> {
        let now_ms = self.context.clock.now_ms();
        let Some(issuer) = self.context.issuer.as_ref().filter(|_| token.contains('.')) else {
            let signed = rules.by_token(Token::new(token).digest(), now_ms);
            return signed.ok_or_else(|| Error::unauthenticated("the token is invalid or has expired"));
        };
        let vouched = issuer.check(&token, now_ms).await;
        let vouched = vouched.map_err(|why| Error::unauthenticated(format!("the token: {why}")))?;
        rules.sign_in_external(&vouched.user, Some(vouched.ends_ms)).ok_or_else(|| {
            Error::unauthenticated(format!("there is no user {:?} with --external", vouched.user))
        })
    }

    async fn check_password(&self, name: &str, text: &str) -> Result<SignedIn, Error> {
        let (sign_ins, system) = (&self.context.sign_ins, self.context.system_to_reach());
        let user = system.access.users.get(name);
        let kept = user.and_then(|user| user.password.as_ref());
        let fingerprint = kept.map(|kept| password::fingerprint(sign_ins.key(), name, text, kept));
        let signed = kept
            .zip(user)
            .map(|(kept, user)| SignedIn { user: user.id, proof: Proof::Password(kept.mark()) });
        if let (Some(fingerprint), Some(signed)) = (&fingerprint, signed)
            && sign_ins.knows(fingerprint)
        {
            return Ok(signed);
        }
        let turn = timeout(CHECK_WAIT, sign_ins.turn()).await;
        let _turn = turn.map_err(|_| {
            Error::overloaded("too many concurrent authentication attempts: try again in a moment")
        })?;
        if !password::verify(kept, text).await {
            return Err(bad_login());
        }
        let (Some(fingerprint), Some(signed)) = (fingerprint, signed) else { return Err(bad_login()) };
        sign_ins.remember(fingerprint);
        Ok(signed)
    }

    /// The rules that requests are checked against.
    ///
    /// # Errors
    /// `unavailable` until the node has caught up with the system group.
    pub(super) fn current_rules(&self) -> Result<Arc<Rules>, Error> {
        self.context.check_caught_up().map(|()| self.rules())
    }

    /// This node's copy of the rules. It may be stale just after a start.
    pub(super) fn rules(&self) -> Arc<Rules> {
        self.context.routes.borrow().table.rules().clone()
    }

    /// The user of a request. None if the password, token or certificate is no longer valid.
    ///
    /// As in PostgreSQL, `NOLOGIN` and `VALID UNTIL` do not end a SQL session. Every other request counts as a sign-in.
    pub(super) fn user(&self, rules: &Rules, context: &RequestContext) -> Option<UserId> {
        let (signed, now_ms) = (context.user?, self.context.clock.now_ms());
        let may_sign_in = |login: Login| login.check_enabled().and(login.check_valid(now_ms)).is_ok();
        rules.user(signed, now_ms).filter(|user| self.is_sql || may_sign_in(rules.login(*user)))
    }

    /// Counts a connection against its user's connection limit.
    pub(super) fn enter(&self, signed: SignedIn) -> Result<Place, Error> {
        let rules = self.rules();
        let Some((name, limits)) = rules.about(signed.user) else { return Ok(Box::new(())) };
        match self.context.meters.enter(signed.user, limits.connections) {
            Some(entered) => Ok(Box::new(entered)),
            None => Err(Error::overloaded(format!(
                "the user {name} has {} connections to {}, which is the limit",
                limits.connections.unwrap_or_default(),
                self.node()
            ))),
        }
    }

    /// Authorizes a keyspace request. Any signed-in user may list keyspaces.
    pub(super) fn allow_keyspaces(
        &self,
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
            self.allow(context, &Need::SignedIn)?;
            self.rules().check_writable()?;
        }
        let need = match request {
            _ if is_for_sql && self.is_sql => return self.allow(context, &Need::SignedIn),
            KeyspaceRequest::List => Need::SignedIn,
            KeyspaceRequest::Make(_) => Need::Cluster,
            // Only cluster operators may learn that a keyspace does not exist.
            KeyspaceRequest::Alter { name, .. } | KeyspaceRequest::Drop { name } => {
                self.keyspace(Some(name)).map_or(Need::Cluster, Need::Keyspace)
            }
        };
        self.allow(context, &need)?;
        if is_for_sql { self.allow_for_sql_keyspace(request) } else { Ok(()) }
    }

    /// An operator may audit and limit a keyspace of SQL. Anything else could lose its data.
    fn allow_for_sql_keyspace(&self, request: &KeyspaceRequest) -> Result<(), Error> {
        let KeyspaceRequest::Alter { name, settings } = request else {
            return Err(Error::denied(
                "the keyspace name belongs to SQL: only SQL statements create and drop it",
            ));
        };
        let old = self.context.system().settings_of(self.keyspace(Some(name))?);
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

    /// Whether the user may change users, roles or tokens. SQL authorizes its own statements, but does not know how a user signed in: a token
    /// is not enough to replace the password.
    pub(super) fn allow_access(
        &self,
        context: &RequestContext,
        request: &AccessRequest,
    ) -> Result<(), Error> {
        let rules = self.current_rules()?;
        let user = self.user(&rules, context);
        let is_own_password = matches!(
            request,
            AccessRequest::PutUser { name, password: Some(_), .. }
                if user.and_then(|user| rules.about(user)).is_some_and(|(own, _)| own == name)
        );
        let knows_password = matches!(context.user, Some(SignedIn { proof: Proof::Password(_), .. }));
        let is_authorized = self.is_sql && (knows_password || !is_own_password);
        rules.check(user, if is_authorized { &Need::SignedIn } else { &Need::Users })
    }

    /// Runs an administrative request if it is `allowed`, and audits it. A read-only request is audited only if it was refused.
    pub(super) async fn audited<T>(
        &self,
        context: &RequestContext,
        allowed: Result<(), Error>,
        entry: AuditInfo,
        run: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let is_refused = allowed.is_err();
        let result = match allowed {
            Ok(()) => run.await,
            Err(error) => Err(error),
        };
        if entry.is_write || is_refused {
            self.audit(context, entry.action, &entry.on, result.as_ref().err());
        }
        result
    }

    /// Checks that the caller has a privilege.
    ///
    /// # Errors
    /// `unauthenticated` without a valid user, `denied` if the user lacks the privilege.
    pub(super) fn allow(&self, context: &RequestContext, need: &Need<'_>) -> Result<(), Error> {
        let rules = self.current_rules()?;
        rules.check(self.user(&rules, context), need)
    }

    /// Authorizes an operation on a key.
    pub(super) fn allow_op(&self, rules: &Rules, user: Option<UserId>, op: &KeyOp) -> Result<(), Error> {
        if self.is_sql { rules.check(user, &Need::SignedIn) } else { rules.check_op(user, op) }?;
        self.protect_rows(rules, user, op.key().keyspace())?;
        if op.is_write() { rules.check_writable() } else { Ok(()) }
    }

    /// Authorizes a scan.
    pub(super) fn allow_scan(
        &self,
        rules: &Rules,
        user: Option<UserId>,
        scan: &ScanRequest,
    ) -> Result<(), Error> {
        rules.check(user, &Need::SignedIn)?;
        if self.is_sql {
            return Ok(());
        }
        let keyspace = self.keyspace(scan.keyspace.as_deref())?;
        self.allow_range(rules, user, keyspace, &scan.prefix)
    }

    pub(super) fn allow_range(
        &self,
        rules: &Rules,
        user: Option<UserId>,
        keyspace: KeyspaceId,
        prefix: &[u8],
    ) -> Result<(), Error> {
        rules.check(user, &Need::Range(keyspace, prefix))?;
        self.protect_rows(rules, user, keyspace)
    }

    /// Key-value requests bypass policies, so only a superuser may use them to read a table with row-level security or dropped columns.
    fn protect_rows(&self, rules: &Rules, user: Option<UserId>, keyspace: KeyspaceId) -> Result<(), Error> {
        let is_raw_sql = !self.is_sql && rules.protect_sql(keyspace).is_err();
        if is_raw_sql
            && rules.check(user, &Need::Administrator).is_err()
            && self.context.sql.has_hidden_values(&self.keyspace_name(keyspace), rules)
        {
            return Err(Error::denied(
                "permission denied: the keyspace holds data with row-level security, dropped columns or passwords",
            ));
        }
        Ok(())
    }

    /// Authorizes a transaction request.
    pub(super) fn allow_txn(
        &self,
        rules: &Rules,
        user: Option<UserId>,
        request: &TxnRequest,
    ) -> Result<(), Error> {
        rules.check(user, &Need::SignedIn)?;
        // The commit checks again, for transactions that wrote before the cluster became read-only.
        if let TxnRequest::Op { op, .. } = request
            && writes_or_locks(op)
        {
            rules.check_writable()?;
        }
        match request {
            _ if self.is_sql => Ok(()),
            TxnRequest::Op { op, .. } => self.allow_txn_op(rules, user, op),
            TxnRequest::Batch(batch) => {
                batch.ops.iter().try_for_each(|op| self.allow_txn_op(rules, user, op))
            }
            // An open transaction accepts requests only from its own user (`coordinators/`).
            TxnRequest::Begin { .. }
            | TxnRequest::Commit { .. }
            | TxnRequest::Abort { .. }
            | TxnRequest::Outcome { .. }
            | TxnRequest::Names { .. } => Ok(()),
        }
    }

    pub(super) fn allow_txn_op(&self, rules: &Rules, user: Option<UserId>, op: &TxnOp) -> Result<(), Error> {
        use Right::{Delete, Read, Write};
        let check = |key: &TxnKey, rights: &[Right]| {
            let keyspace = self.keyspace(key.keyspace.as_deref())?;
            let key = EncodedKey::new(keyspace, &Key::of(keyspace, key.key.clone())?);
            rules.check(user, &Need::Key(rights, &key))?;
            self.protect_rows(rules, user, keyspace)
        };
        let write =
            |write: &TxnWrite| check(&write.key, if write.value.is_none() { &[Delete] } else { &[Write] });
        match op {
            TxnOp::Get(key) => check(key, &[Read]),
            TxnOp::GetForUpdate(key) => check(key, &[Read, Write]),
            TxnOp::GetAll(keys) => keys.iter().try_for_each(|key| check(key, &[Read])),
            TxnOp::Lock(key) => check(key, &[Write]),
            TxnOp::Write(one) => write(one),
            TxnOp::Writes(writes) => writes.iter().try_for_each(write),
            TxnOp::Scan(scan) | TxnOp::Sql(SqlOp::ScanCurrent(scan) | SqlOp::Written(scan)) => {
                self.allow_scan(rules, user, scan)
            }
            TxnOp::Sql(SqlOp::DoubleBounds) => {
                Err(Error::denied("only SQL raises the limits of a transaction"))
            }
            TxnOp::Sql(op) if op.needs_session() => Err(Error::denied("only SQL requests this operation")),
            TxnOp::Sql(SqlOp::Discard(keyspace)) => rules.protect_sql(*keyspace),
            TxnOp::Sql(op) => {
                let rights: &[Right] = if op.blocks_updates() { &[Read, Write] } else { &[Read] };
                op.keys().iter().try_for_each(|key| {
                    check(key, rights)?;
                    rules.protect_sql(self.keyspace(key.keyspace.as_deref())?)
                })
            }
            TxnOp::Checked(op) => self.allow_txn_op(rules, user, op),
            TxnOp::Close(name) => {
                let keyspace = self.keyspace(Some(name))?;
                rules.check(user, &Need::Keyspace(keyspace))?;
                rules.protect_sql(keyspace)
            }
            TxnOp::Statement => Ok(()),
        }
    }

    /// Executes a request to manage users, roles or tokens.
    ///
    /// # Errors
    /// `invalid` for an invalid request, `unavailable` while the system group has no leader, `unknown` if it did not respond.
    pub async fn access(
        &self,
        request: AccessRequest,
        context: &RequestContext,
    ) -> Result<AccessResponse, Error> {
        let command = match request {
            AccessRequest::List => return Ok(AccessResponse::All(view(&self.context.system()))),
            AccessRequest::PutUser { name, password, roles, external, limits } => {
                let password = match password {
                    Some(Hidden(text)) if text.is_empty() => {
                        return Err(Error::invalid("the password is empty"));
                    }
                    Some(Hidden(text)) => Some(password::keep(&text, &self.context.random).await?),
                    None => None,
                };
                let roles = roles.map(|roles| roles.into_iter().collect());
                AccessCommand::PutUser { name, password, roles, external, limits, any_name: true }
            }
            AccessRequest::DropUser { name } => {
                let has_own_role = has_own_role(&self.context.system(), &name);
                self.change_access(AccessCommand::DropUser { name: name.clone() }, context).await?;
                if !has_own_role {
                    return Ok(AccessResponse::Done);
                }
                AccessCommand::DropRole { name }
            }
            AccessRequest::PutRole { name, grants, was } => AccessCommand::PutRole { name, grants, was },
            AccessRequest::DropRole { name } => AccessCommand::DropRole { name },
            AccessRequest::DropToken { id } => AccessCommand::DropToken { id },
            AccessRequest::MakeToken { user, lasts_ms } => {
                let (token, now_ms) = (Token::random(&self.context.random), self.context.clock.now_ms());
                let ends_ms = (lasts_ms > 0).then(|| now_ms.saturating_add(lasts_ms));
                let command = AccessCommand::MakeToken { user, digest: token.digest(), ends_ms, now_ms };
                let index = self.change_access(command, context).await?;
                let (state, digest) = (self.context.system(), token.digest());
                let created = state.access.tokens.range(index..).find(|(_, known)| known.digest == digest);
                let id = created.map_or(index, |(id, _)| *id);
                return Ok(AccessResponse::Token { id, token: Hidden(token.expose().to_owned()) });
            }
        };
        self.change_access(command, context).await?;
        Ok(AccessResponse::Done)
    }

    /// Creates an administrator in a cluster without users, even if the cluster is read-only.
    pub(crate) async fn create_first_admin(
        &self,
        name: &str,
        text: &str,
        context: &RequestContext,
    ) -> Result<(), Error> {
        let password = password::keep(text, &self.context.random).await?;
        let command = AccessCommand::CreateFirstAdmin { name: name.to_owned(), password };
        match self.change(SystemCommand::Access(command), context).await? {
            SystemApplied::AccessChanged(_) => Ok(()),
            other => Err(Error::condition_failed(format!("the system group answered {other:?}"))),
        }
    }

    /// Sets whether a user may sign in.
    pub(crate) async fn set_login(
        &self,
        name: String,
        login: Login,
        context: &RequestContext,
    ) -> Result<(), Error> {
        if !self.is_sql {
            return Err(Error::invalid("only ALTER ROLE sets NOLOGIN and VALID UNTIL"));
        }
        self.change_access(AccessCommand::SetLogin { name, login }, context).await.map(drop)
    }

    /// Renames the user and the role of a name.
    pub(crate) async fn rename_role(
        &self,
        name: String,
        to: String,
        context: &RequestContext,
    ) -> Result<(), Error> {
        if !self.is_sql {
            return Err(Error::invalid("only ALTER ROLE renames a role"));
        }
        self.change_access(AccessCommand::Rename { name, to }, context).await.map(drop)
    }

    /// Grants or revokes privileges on SQL objects.
    pub(crate) async fn change_acls(
        &self,
        changes: Vec<AclChange>,
        context: &RequestContext,
    ) -> Result<(), Error> {
        self.change_access(AccessCommand::ChangeAcls(changes), context).await.map(drop)
    }

    /// Applies an access command, and returns the index of its log entry.
    async fn change_access(&self, command: AccessCommand, context: &RequestContext) -> Result<u64, Error> {
        self.rules().check_writable()?;
        match self.change(SystemCommand::Access(command), context).await? {
            SystemApplied::AccessChanged(epoch) => {
                self.until(context, |system| system.epoch >= epoch).await;
                self.wait_for_propagation(epoch, context).await;
                Ok(epoch.0)
            }
            SystemApplied::Refused(why) => Err(Error::invalid(why)),
            other => Err(Error::internal(format!("unexpected response from the system group: {other:?}"))),
        }
    }
}

fn writes_or_locks(op: &TxnOp) -> bool {
    matches!(
        op,
        TxnOp::Write(_)
            | TxnOp::Writes(_)
            | TxnOp::Lock(_)
            | TxnOp::GetForUpdate(_)
            | TxnOp::Sql(SqlOp::Lock { .. })
    )
}

/// Whether a role exists only to hold a user's SQL privileges of cluster version 1. It is dropped with the user.
fn has_own_role(system: &SystemState, user: &str) -> bool {
    let mut members = system.access.users.iter().filter(|(_, known)| known.roles.contains(user));
    let is_only_member = members.next().is_some_and(|(name, _)| name == user) && members.next().is_none();
    let is_on_sql = |keyspace: Option<&str>| keyspace.is_some_and(|name| name.starts_with(SQL_PREFIX));
    let grants = system.access.roles.get(user);
    is_only_member
        && grants.is_some_and(|grants| grants.iter().all(|grant| is_on_sql(grant.keyspace.as_deref())))
}

fn view(system: &SystemState) -> AccessView {
    let access = &system.access;
    let user = |(name, user): (&String, &trandb_cluster::access::User)| UserView {
        name: name.clone(),
        roles: user.roles.iter().cloned().collect(),
        has_password: user.password.is_some(),
        external: user.external,
        limits: user.limits,
    };
    let names: BTreeMap<UserId, &String> = access.users.iter().map(|(name, user)| (user.id, name)).collect();
    let ready = trandb_cluster::access::READY.map(|(name, _)| name.to_owned());
    AccessView {
        users: access.users.iter().map(user).collect(),
        roles: ready
            .into_iter()
            .chain(access.roles.keys().cloned())
            .map(|role| (role.clone(), access.grants(&role)))
            .collect(),
        tokens: access
            .tokens
            .iter()
            .map(|(&id, token)| TokenView {
                id,
                user: names.get(&token.user).map_or_else(String::new, |&name| name.clone()),
                ends_ms: token.ends_ms,
            })
            .collect(),
    }
}
