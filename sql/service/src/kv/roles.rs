//! Users, roles and privileges, translated between the cluster and SQL.

use super::store::{REQUEST_MAX, Source};
use futures_util::future::BoxFuture;
use std::sync::{Arc, Mutex, PoisonError};
use trandb_backend::Backend;
use trandb_cluster::access::{self, Access, AccessRequest, Hidden, Proof, Rules, SignedIn, UserId};
use trandb_cluster::{Error, ErrorCode};
use trandb_sql::kv::{AccessControl, translated};
use trandb_sql::privileges::{
    Acl, AclChange, Authority, Grant, Grantee, Privileges, RoleChange, Roles, User,
};
use trandb_sql::{Result, SqlError, state};

/// The user's name while the cluster has no users.
pub(crate) const DEFAULT_USER: &str = "trandb";

/// A user's authority, with the rules and the identity that it was derived from.
type Derived = (Arc<Rules>, Option<UserId>, Arc<Authority>);

/// Keeps a user's authority until the users or privileges change or its credentials expire.
#[derive(Clone, Default)]
pub(crate) struct AuthorityCache(Arc<Mutex<Option<Derived>>>);

impl AccessControl for Source {
    fn authority(&self) -> Arc<Authority> {
        self.current_authority()
    }

    fn change_role(&self, change: RoleChange) -> BoxFuture<'static, Result<()>> {
        let source = self.clone();
        Box::pin(async move { source.apply_role_change(change).await })
    }

    fn audit(&self, statement: &str, refusal: Option<&SqlError>) {
        let refusal = refusal.map(|error| Error::denied(error.fields().message.clone()));
        self.backend.audit_statement(statement, refusal.as_ref(), self.user.context(REQUEST_MAX));
    }
}

impl Source {
    pub(crate) fn current_authority(&self) -> Arc<Authority> {
        let mut cached = self.authority.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((rules, user, authority)) = &*cached
            && self.backend.are_rules_current(rules, self.user.signed, *user)
        {
            return authority.clone();
        }

        let (rules, user) = self.backend.rules_for(self.user.signed);
        let authority = Arc::new(authority_of(&rules, user));
        *cached = Some((rules, user, authority.clone()));
        authority
    }

    pub(crate) async fn apply_role_change(&self, change: RoleChange) -> Result<()> {
        let (rules, _) = self.backend.rules_for(None);
        let users = &rules.access().users;
        let request = match change {
            RoleChange::PutUser { name, roles, .. } if roles.is_some() == users.contains_key(&name) => {
                return Err(changed_concurrently(&name));
            }
            RoleChange::PutUser { name, password, roles, connections } => {
                let had = users.get(&name).map(|user| user.limits).unwrap_or_default();
                let limits = connections.map(|connections| access::UserLimits { connections, ..had });
                let (password, roles) =
                    (password.map(Hidden), roles.map(|roles| roles.into_iter().collect()));
                AccessRequest::PutUser { name, password, roles, external: None, limits }
            }
            RoleChange::Membership { user: name, role, is_member } => {
                let mut roles = users.get(&name).ok_or_else(|| changed_concurrently(&name))?.roles.clone();
                roles.remove(&role);
                let roles = Some(roles.into_iter().chain(is_member.then_some(role)).collect());
                AccessRequest::PutUser { name, password: None, roles, external: None, limits: None }
            }
            RoleChange::Login { user: name, is_disabled, valid_until } => {
                let old = users.get(&name).ok_or_else(|| changed_concurrently(&name))?.login;
                let login = access::Login {
                    is_disabled: is_disabled.unwrap_or(old.is_disabled),
                    valid_until_ms: valid_until.map_or(old.valid_until_ms, unix_ms),
                };
                if login == old {
                    return Ok(());
                }
                let change = |context| self.backend.set_login(name.clone(), login, context);
                return self.with_retries(REQUEST_MAX, change).await.map_err(refused);
            }
            RoleChange::Rename { name, to } => {
                let change = |context| self.backend.rename_role(name.clone(), to.clone(), context);
                return self.with_retries(REQUEST_MAX, change).await.map_err(refused);
            }
            RoleChange::DropUser(name) => AccessRequest::DropUser { name },
            RoleChange::PutRole { name, grants, was } => AccessRequest::PutRole {
                name,
                grants: stored_grants(grants)?,
                was: Some(stored_grants(was)?),
            },
            // A user's own role may have been dropped with it.
            RoleChange::DropRole(name) if !rules.access().has_role(&name) => return Ok(()),
            RoleChange::DropRole(name) => AccessRequest::DropRole { name },
            RoleChange::Acls(changes) => {
                let changes = changes.into_iter().map(stored_change).collect::<Result<Vec<_>>>()?;
                let change = |context| self.backend.change_acls(changes.clone(), context);
                return self.with_retries(REQUEST_MAX, change).await.map_err(refused);
            }
        };
        let change = |context| self.backend.access(request.clone(), context);
        self.with_retries(REQUEST_MAX, change).await.map(drop).map_err(refused)
    }
}

/// Converts the time of `VALID UNTIL`. None for `infinity`.
pub(super) fn unix_ms(micros: i64) -> Option<u64> {
    const UNIX_MS_OF_2000: i64 = 946_684_800_000;
    (micros != i64::MAX).then(|| u64::try_from(micros / 1000 + UNIX_MS_OF_2000).unwrap_or(0))
}

/// The privileges of a user under these rules.
pub(super) fn authority_of(rules: &Arc<Rules>, user: Option<UserId>) -> Authority {
    let all = {
        let rules = rules.clone();
        move || roles_of(rules.access(), None)
    };
    match user.and_then(|user| rules.about(user)) {
        Some((name, _)) => Authority::of_user(name, &roles_of(rules.access(), Some(name)), all),
        None if rules.are_open() => Authority::unrestricted(all),
        None => Authority::signed_out(),
    }
}

/// The session user of background jobs, and its name: the oldest administrator who can sign in, or else the oldest such user.
pub(crate) fn background_user(backend: &dyn Backend) -> Option<(Option<SignedIn>, String)> {
    let (rules, _) = backend.rules_for(None);
    if rules.are_open() {
        return Some((None, DEFAULT_USER.to_owned()));
    }
    let mut users: Vec<_> = rules.access().users.iter().collect();
    users.sort_by_key(|(_, user)| (!user.roles.contains("admin"), user.id));
    users.into_iter().find_map(|(name, user)| {
        let password = user.password.iter().map(|password| Proof::Password(password.mark()));
        let tokens = rules.access().tokens.values().filter(|token| token.user == user.id);
        let signed = password
            .chain([Proof::External { ends_ms: None }])
            .chain(tokens.map(|token| Proof::Token(token.digest)))
            .map(|proof| Some(SignedIn { user: user.id, proof }))
            .find(|signed| backend.rules_for(*signed).1.is_some())?;
        Some((signed, name.clone()))
    })
}

fn changed_concurrently(name: &str) -> SqlError {
    SqlError::new(
        state::SERIALIZATION_FAILURE,
        format!("the user \"{name}\" was created or dropped concurrently"),
    )
}

fn refused(error: Error) -> SqlError {
    match error.code {
        ErrorCode::Invalid => SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, error.message),
        _ => translated(error),
    }
}

/// All users and roles, or only one user and its roles.
pub(super) fn roles_of(access: &Access, only: Option<&str>) -> Roles {
    let acl = |acl: &access::Acl| acl.iter().map(|(id, bits)| (*id, Privileges(*bits))).collect::<Acl>();
    let (users, names): (Vec<_>, Vec<&str>) = match only.and_then(|name| access.users.get_key_value(name)) {
        Some((name, user)) => (vec![(name, user)], user.roles.iter().map(String::as_str).collect()),
        None => {
            let built_in = access::READY.iter().map(|(name, _)| *name);
            (access.users.iter().collect(), built_in.chain(access.roles.keys().map(String::as_str)).collect())
        }
    };

    let mut roles = Roles::default();
    roles.acls.insert(Grantee::Public, acl(&access.acls.public));
    for (name, user) in users {
        let known = User { id: user.id.0, roles: user.roles.clone(), connections: user.limits.connections };
        roles.users.insert(name.clone(), known);
        roles.acls.extend(access.acls.users.get(&user.id).map(|own| (Grantee::User(name.clone()), acl(own))));
    }
    for name in names {
        let grant = |access::Grant { rights, keyspace, prefix }| Grant {
            rights: rights.iter().map(|right| right.name().to_owned()).collect(),
            keyspace,
            prefix,
        };
        roles.roles.insert(name.to_owned(), access.grants(name).into_iter().map(grant).collect());
        roles.acls.extend(access.acls.roles.get(name).map(|own| (Grantee::Role(name.to_owned()), acl(own))));
    }
    roles
}

fn stored_grants(grants: Vec<Grant>) -> Result<Vec<access::Grant>> {
    let right = |name: String| name.parse().map_err(SqlError::internal);
    let grant = |Grant { rights, keyspace, prefix }| {
        let rights = rights.into_iter().map(right).collect::<Result<_>>()?;
        Ok(access::Grant { rights, keyspace, prefix })
    };
    grants.into_iter().map(grant).collect()
}

fn stored_change(change: AclChange) -> Result<access::AclChange> {
    let bits = |acl: Acl| acl.into_iter().map(|(id, Privileges(bits))| (id, bits)).collect();
    let grantee = match change.grantee {
        Grantee::Public => access::Grantee::Public,
        Grantee::User(name) => access::Grantee::User(name),
        Grantee::Role(name) => access::Grantee::Role(name),
    };
    let converted = match change.converted {
        Some((was, grants)) => Some((stored_grants(was)?, stored_grants(grants)?)),
        None => None,
    };
    Ok(access::AclChange { grantee, grant: bits(change.grant), revoke: bits(change.revoke), converted })
}
