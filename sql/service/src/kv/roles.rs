//! Users, roles and privileges, translated between the cluster and SQL.

use super::store::{REQUEST_MAX, Source};
use futures_util::future::BoxFuture;
use std::sync::{Arc, Mutex, PoisonError};
use trandb_backend::Backend;
use trandb_cluster::access::{
    self, Access, AccessCommand, Proof, Rules, SignedIn, UserChange, UserId, stored_role_name,
};
use trandb_cluster::version::{self, ClusterVersion};
use trandb_cluster::{Error, ErrorCode, Timestamp, TxnId};
use trandb_runtime::password;
use trandb_sql::kv::{AccessControl, Feature, VersionGates, translated};
use trandb_sql::privileges::{
    Acl, AclChange, Authority, Grant, Grantee, Privileges, RoleChange, RoleHistory, Roles, User,
};
use trandb_sql::{Result, SqlError, state};

/// The user's name while the cluster has no users.
pub(crate) const DEFAULT_USER: &str = "trandb";

/// The cluster's rules, and what follows from them for a user.
pub(super) struct KnownRules {
    pub(super) rules: Arc<Rules>,
    user: Option<UserId>,
    authority: Arc<Authority>,
}

/// Keeps them until the rules change or the user's credentials expire.
#[derive(Default)]
pub(crate) struct RulesCache(Mutex<Option<KnownRules>>);

impl AccessControl for Source {
    fn authority(&self) -> Arc<Authority> {
        self.with_rules(|known| known.authority.clone())
    }

    fn change_roles(
        &self,
        changes: Vec<RoleChange>,
        commit: Option<(TxnId, i64)>,
    ) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let mut commands = Vec::new();
            for change in changes {
                commands.extend(self.commands_of(change).await?);
            }
            let command = match (&commands[..], commit) {
                ([], None) => return Ok(()),
                ([markers @ AccessCommand::ChangeAcls(_)], None) => markers.clone(),
                _ if self.has_feature(Feature::SchemaLocks) => AccessCommand::All(commands),
                _ => {
                    return Err(SqlError::new(
                        state::FEATURE_NOT_SUPPORTED,
                        "changing roles needs cluster version 13",
                    )
                    .hint("Upgrade all nodes, and run `trandb cluster upgrade finalize`."));
                }
            };
            let change = |context| self.backend.change_roles(command.clone(), commit, context);
            self.with_retries(REQUEST_MAX, change).await.map_err(refused)
        })
    }

    fn await_roles(&self, catalog_version: i64) -> BoxFuture<'_, Result<()>> {
        let resolved = self.backend.await_roles(catalog_version, self.user.context(REQUEST_MAX));
        Box::pin(async move { resolved.await.map_err(translated) })
    }

    fn check_audit(&self) -> Result<()> {
        self.backend.check_audit().map_err(translated)
    }

    fn audit(&self, statement: &str, refusal: Option<&SqlError>) {
        let refusal = refusal.map(|error| Error::denied(error.fields().message.clone()));
        self.backend.audit_statement(statement, refusal.as_ref(), self.user.context(REQUEST_MAX));
    }
}

impl Source {
    #[inline]
    pub(super) fn with_rules<T>(&self, read: impl FnOnce(&KnownRules) -> T) -> T {
        let mut cached = self.rules.0.lock().unwrap_or_else(PoisonError::into_inner);
        match &*cached {
            Some(known) if self.backend.are_rules_current(&known.rules, self.user.signed, known.user) => {
                read(known)
            }
            _ => {
                let current = self.current_rules(cached.take());
                read(cached.insert(current))
            }
        }
    }

    /// Keeps the earlier authority if the privileges are the same, because cached plans depend on its identity.
    #[cold]
    fn current_rules(&self, earlier: Option<KnownRules>) -> KnownRules {
        let (rules, user) = self.backend.rules_for(self.user.signed);
        let same = earlier.filter(|earlier| earlier.user == user && earlier.rules.has_access_of(&rules));
        let authority = same.map_or_else(|| Arc::new(authority_of(&rules, user)), |same| same.authority);
        KnownRules { rules, user, authority }
    }

    /// The commands name only the attributes that change, so they keep a concurrent change of the others. They carry no plain password.
    async fn commands_of(&self, change: RoleChange) -> Result<Vec<AccessCommand>> {
        let alter = |user: &str, changes: [Option<UserChange>; 2]| {
            Vec::from_iter(
                changes.into_iter().flatten().map(|change| AccessCommand::AlterUser(user.to_owned(), change)),
            )
        };
        Ok(match change {
            RoleChange::PutUser { name, password, roles, connections } => {
                let password = match password {
                    Some(text) => Some(password::keep(&text, &self.options.random).await.map_err(refused)?),
                    None => None,
                };
                let mut commands = alter(
                    &name,
                    [password.map(UserChange::Password), connections.map(UserChange::Connections)],
                );
                if let Some(own) = &roles {
                    let new = AccessCommand::RequireNew { name: name.clone(), is_role: own.contains(&name) };
                    let (password, external, limits) = (None, None, None);
                    let roles = Some(own.iter().map(|role| stored_role_name(role)).collect());
                    let put =
                        AccessCommand::PutUser { name, password, roles, external, limits, any_name: true };
                    commands.splice(..0, [new, put]);
                }
                commands
            }
            RoleChange::Membership { user, role, is_member } => {
                vec![AccessCommand::AlterUser(user, UserChange::Member(stored_role_name(&role), is_member))]
            }
            RoleChange::Login { user, is_disabled, valid_until } => {
                let valid_until = valid_until.map(|micros| UserChange::ValidUntil(unix_ms(micros)));
                alter(&user, [is_disabled.map(UserChange::Disabled), valid_until])
            }
            RoleChange::Rename { name, to } => vec![AccessCommand::Rename { name, to }],
            RoleChange::DropUser(name) => vec![AccessCommand::DropUser { name }],
            RoleChange::CreateRole(name) => vec![
                AccessCommand::RequireNew { name: name.clone(), is_role: false },
                AccessCommand::PutRole { name: stored_role_name(&name), grants: Vec::new(), was: None },
            ],
            RoleChange::DropRole(name) => vec![AccessCommand::DropRole { name: stored_role_name(&name) }],
            RoleChange::Acls(changes) => {
                vec![AccessCommand::ChangeAcls(
                    changes.into_iter().map(stored_change).collect::<Result<_>>()?,
                )]
            }
        })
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
        move || roles_of(rules.access(), None, rules.version())
    };
    match user.and_then(|user| rules.about(user)) {
        Some((name, _)) => {
            let (own, known) = (roles_of(rules.access(), Some(name), rules.version()), rules.clone());
            let roles_at = move |at| {
                roles_of(&known.grant_times().access_at(known.access(), Timestamp(at)), None, known.version())
            };
            let history =
                RoleHistory { latest: rules.grant_times().latest().0, roles_at: Box::new(roles_at) };
            Authority::of_user(name, &own, all, history)
        }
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

fn refused(error: Error) -> SqlError {
    match error.code {
        ErrorCode::Invalid => SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, error.message),
        _ => translated(error),
    }
}

/// All users and roles, or only one user and its roles, by the names that they have in SQL at this version.
pub(super) fn roles_of(access: &Access, only: Option<&str>, version: ClusterVersion) -> Roles {
    let has_plain_names = !version.has(version::Feature::ReservedRoleNames);
    let in_sql = |role: &str| if has_plain_names { role.to_owned() } else { access.sql_role_name(role) };
    let acl = |acl: &access::Acl| acl.iter().map(|(id, bits)| (*id, Privileges(*bits))).collect::<Acl>();
    let (users, names): (Vec<_>, Vec<&str>) = match only.and_then(|name| access.users.get_key_value(name)) {
        Some((name, user)) => (vec![(name, user)], user.roles.iter().map(String::as_str).collect()),
        None => {
            let built_in = access::READY.iter().map(|(name, _)| *name);
            (access.users.iter().collect(), built_in.chain(access.roles.keys().map(String::as_str)).collect())
        }
    };

    let mut roles = Roles { has_plain_names, ..Roles::default() };
    roles.acls.insert(Grantee::Public, acl(&access.acls.public));
    for (name, user) in users {
        let known = User {
            id: user.id.0,
            roles: user.roles.iter().map(|role| in_sql(role)).collect(),
            connections: user.limits.connections,
        };
        roles.users.insert(name.clone(), known);
        roles.acls.extend(access.acls.users.get(&user.id).map(|own| (Grantee::User(name.clone()), acl(own))));
    }
    for name in names {
        let grant = |access::Grant { rights, keyspace, prefix }| Grant {
            rights: rights.iter().map(|right| right.name().to_owned()).collect(),
            keyspace,
            prefix,
        };
        roles.roles.insert(in_sql(name), access.grants(name).into_iter().map(grant).collect());
        roles.acls.extend(access.acls.roles.get(name).map(|own| (Grantee::Role(in_sql(name)), acl(own))));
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
        Grantee::Role(name) => access::Grantee::Role(stored_role_name(&name)),
    };
    let converted = match change.converted {
        Some((was, grants)) => Some((stored_grants(was)?, stored_grants(grants)?)),
        None => None,
    };
    Ok(access::AclChange { grantee, grant: bits(change.grant), revoke: bits(change.revoke), converted })
}
