//! Writes the audit log, which records changes to the cluster and refused requests.

use super::Auditor;
use std::net::IpAddr;
use trandb_backend::RequestContext;
use trandb_cluster::access::{
    AccessCommand, AccessRequest, AclChange, Grant, Grantee, USER_NAME_BYTES_MAX, UserChange,
};
use trandb_cluster::invitations::InvitationRequest;
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceSettings};
use trandb_cluster::{Error, TxnId};
use trandb_runtime::audit::Event;
use trandb_runtime::peer::Token;

/// `{"` in Base64, with which the header of a JSON Web Token begins.
const JWT_START: &str = "eyJ";

/// An administrative request as the audit log records it, without its secrets.
pub(crate) struct AuditInfo {
    action: &'static str,
    on: String,
    /// Whether it changes anything.
    is_write: bool,
    /// Whether the error of running it may quote a secret.
    hides_error: bool,
}

impl AuditInfo {
    pub(crate) fn new(action: &'static str, on: String, is_write: bool) -> Self {
        Self { action, on, is_write, hides_error: false }
    }

    /// For a request with an invalid destination or address, which may contain credentials. Neither it nor the error is logged.
    pub(crate) fn without_target(action: &'static str, verb: &str, is_write: bool) -> Self {
        Self { action, on: format!("{verb} with an invalid target"), is_write, hides_error: true }
    }
}

impl Auditor<'_> {
    /// Refuses an action that the log must record, while it cannot be written.
    pub(crate) fn check_writable(self) -> Result<(), Error> {
        match self.context.auth.audit.as_ref().is_some_and(|log| log.is_stalled()) {
            true => {
                Err(Error::unavailable(format!("the audit log of {} cannot be written", self.context.node)))
            }
            false => Ok(()),
        }
    }

    /// Logs an action of the request's user, with its error if it failed.
    pub(crate) fn audit(self, context: &RequestContext, action: &str, on: &str, error: Option<&Error>) {
        let rules = self.kv.rules();
        let user = context.user.and_then(|signed| rules.about(signed.user));
        self.write_event(user.map(|(name, _)| name), context.from, action, on, error);
    }

    /// Logs a refused sign-in, with the user name that was tried. Some clients send a token in its place.
    pub(crate) fn audit_refused_sign_in(self, user: Option<&str>, from: Option<IpAddr>, error: &Error) {
        let is_token = |name: &&str| {
            let digest = Token::new((*name).to_owned()).digest();
            name.starts_with(JWT_START)
                || self.kv.rules().access().tokens.values().any(|token| token.digest == digest)
        };
        let user = user.filter(|name| self.context.auth.audit.is_some() && !is_token(name));
        let user = user.map(|name| &name[..name.floor_char_boundary(USER_NAME_BYTES_MAX)]);
        self.write_event(user, from, "sign in", "", Some(error));
    }

    fn write_event(
        self,
        user: Option<&str>,
        from: Option<IpAddr>,
        action: &str,
        on: &str,
        error: Option<&Error>,
    ) {
        let Some(log) = &self.context.auth.audit else { return };
        log.note(&Event {
            time_ms: self.context.time.clock.now_ms(),
            node: self.context.node.to_string(),
            from: from.map(|from| from.to_string()),
            user,
            action,
            on: Some(on).filter(|on| !on.is_empty()),
            result: error.map_or("done", |error| &error.message),
        });
    }

    /// Runs an administrative request if it is `allowed`, and audits it. A read-only request is audited only if it was refused.
    pub(crate) async fn audited<T>(
        self,
        context: &RequestContext,
        allowed: Result<(), Error>,
        entry: AuditInfo,
        run: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let is_refused = allowed.is_err();
        let result = match allowed {
            Ok(())
                if entry.is_write
                    && let Err(error) = self.check_writable() =>
            {
                return Err(error);
            }
            Ok(()) => run.await,
            Err(error) => Err(error),
        };
        if entry.is_write || is_refused {
            let hidden = (entry.hides_error && !is_refused).then(|| Error::invalid("failed"));
            let error = result.as_ref().err().map(|error| hidden.as_ref().unwrap_or(error));
            self.audit(context, entry.action, &entry.on, error);
        }
        result
    }

    /// Logs a request that was refused for lack of rights, with the keyspaces that `on` names.
    pub(crate) fn audit_refusal(
        self,
        context: &RequestContext,
        action: &str,
        error: Option<&Error>,
        on: impl FnOnce() -> String,
    ) -> bool {
        use trandb_cluster::ErrorCode::{Denied, Unauthenticated};
        let refused = error.filter(|error| matches!(error.code, Denied | Unauthenticated));
        if refused.is_some() && self.context.auth.audit.is_some() {
            self.audit(context, action, &on(), refused);
        }
        refused.is_some()
    }
}

/// ` name=value` for each value that is set.
fn numbers<const N: usize>(all: [(&str, Option<u64>); N]) -> String {
    all.into_iter().filter_map(|(name, value)| Some(format!(" {name}={}", value?))).collect()
}

fn settings(settings: &KeyspaceSettings) -> String {
    let numbers = numbers([
        ("replicas", settings.replicas.map(u64::from)),
        ("history_ms", settings.history_ms),
        ("ttl_ms", settings.ttl_ms),
        ("keys_max", settings.keys_max),
        ("bytes_max", settings.bytes_max),
        ("requests_per_second", settings.requests_per_second),
        ("bytes_per_second", settings.bytes_per_second),
    ]);
    let places: String =
        settings.directory.iter().map(|(prefix, group)| format!(" place={prefix}={group}")).collect();
    format!("audit={}{numbers}{places}", settings.audit)
}

pub(crate) fn describe_keyspaces(request: &KeyspaceRequest) -> String {
    match request {
        KeyspaceRequest::List => "list".to_owned(),
        KeyspaceRequest::Make(new) => {
            format!("create {} placement={} {}", new.name, new.placement, settings(&new.settings))
        }
        KeyspaceRequest::Alter { name, settings: new } => format!("alter {name} {}", settings(new)),
        KeyspaceRequest::Drop { name } => format!("drop {name}"),
    }
}

pub(crate) fn describe_invitations(request: &InvitationRequest) -> String {
    match request {
        InvitationRequest::List => "list".to_owned(),
        InvitationRequest::Make { directory, uses, lasts_ms } => {
            let directory = directory.map(|id| format!(" directory={id}")).unwrap_or_default();
            format!("create uses={uses} lasts_ms={lasts_ms}{directory}")
        }
        InvitationRequest::Revoke { id } => format!("revoke {id}"),
    }
}

pub(crate) fn describe_access(request: &AccessRequest) -> String {
    match request {
        AccessRequest::List => "list".to_owned(),
        AccessRequest::PutUser { name, password, roles, external, limits } => {
            let password = if password.is_some() { " password=changed" } else { "" };
            let roles = roles.as_ref().map(|roles| format!(" roles={}", roles.join(","))).unwrap_or_default();
            let external = external.map(|external| format!(" external={external}")).unwrap_or_default();
            let limits = match limits {
                None => String::new(),
                Some(limits) if limits.are_none() => " limits=none".to_owned(),
                Some(limits) => numbers([
                    ("requests_per_second", limits.requests_per_second),
                    ("bytes_per_second", limits.bytes_per_second),
                    ("connections", limits.connections.map(u64::from)),
                    ("memory_bytes", limits.memory_bytes),
                ]),
            };
            format!("put user {name}{password}{roles}{external}{limits}")
        }
        AccessRequest::DropUser { name } => format!("drop user {name}"),
        AccessRequest::PutRole { name, grants, .. } => {
            let grant = |Grant { rights, keyspace, prefix }: &Grant| {
                let rights: Vec<&str> = rights.iter().map(|right| right.name()).collect();
                format!(" {}:{}/{prefix}", rights.join(","), keyspace.as_deref().unwrap_or("*"))
            };
            format!("put role {name}{}", grants.iter().map(grant).collect::<String>())
        }
        AccessRequest::DropRole { name } => format!("drop role {name}"),
        AccessRequest::MakeToken { user, lasts_ms } => {
            format!("create token user={user} lasts_ms={lasts_ms}")
        }
        AccessRequest::DropToken { id } => format!("drop token {id}"),
    }
}

/// The changes that SQL makes. The outcome of a transaction is an event of its own.
pub(crate) fn describe_role_changes(command: &AccessCommand, txn: Option<TxnId>) -> String {
    let parts = command.parts().iter().filter_map(|part| match part {
        AccessCommand::PutUser { name, roles, .. } => Some(format!(
            "put user {name} roles={}",
            Vec::from_iter(roles.iter().flatten().cloned()).join(",")
        )),
        AccessCommand::AlterUser(name, change) => Some(match change {
            UserChange::Password(_) => format!("put user {name} password=changed"),
            UserChange::Member(role, true) => format!("grant {role} to {name}"),
            UserChange::Member(role, false) => format!("revoke {role} from {name}"),
            UserChange::Connections(limit) => {
                format!("put user {name} connections={}", limit.map_or(-1, i64::from))
            }
            UserChange::Disabled(is_disabled) => format!("put user {name} login={}", !is_disabled),
            UserChange::ValidUntil(Some(until_ms)) => format!("put user {name} valid_until_ms={until_ms}"),
            UserChange::ValidUntil(None) => format!("put user {name} valid_until_ms=none"),
        }),
        AccessCommand::DropUser { name } => Some(format!("drop user {name}")),
        AccessCommand::PutRole { name, .. } => Some(format!("put role {name}")),
        AccessCommand::DropRole { name } => Some(format!("drop role {name}")),
        AccessCommand::Rename { name, to } => Some(format!("rename {name} to {to}")),
        AccessCommand::ChangeAcls(changes) => Some(describe_acls(changes)),
        _ => None,
    });
    let prefix = txn.map(|txn| format!("prepare {txn}: ")).unwrap_or_default();
    prefix + &Vec::from_iter(parts).join("; ")
}

/// The grantees of a change. The statement that caused it is logged by SQL, which knows the objects' names.
fn describe_acls(changes: &[AclChange]) -> String {
    let grantees = changes.iter().map(|change| match &change.grantee {
        Grantee::Public => "public",
        Grantee::User(name) | Grantee::Role(name) => name,
    });
    format!("change privileges of {}", grantees.collect::<Vec<_>>().join(","))
}
