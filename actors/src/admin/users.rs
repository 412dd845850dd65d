//! Manages users, roles, tokens and privileges.

use super::UserAdmin;
use crate::system::SystemClient;
use std::collections::BTreeMap;
use std::sync::Arc;
use trandb_backend::RequestContext;
use trandb_cluster::access::{
    AccessCommand, AccessRequest, AccessResponse, AccessView, AclChange, Hidden, TokenView, UserId, UserView,
    is_reserved_user_name, stored_role_name,
};
use trandb_cluster::keyspace::SQL_PREFIX;
use trandb_cluster::system::{PreparedAccess, SystemApplied, SystemCommand, SystemState};
use trandb_cluster::{Error, ErrorCode, TxnId};
use trandb_runtime::password;
use trandb_runtime::peer::Token;

/// The encoded size of one transaction's changes of roles, which the system group applies in one step. Beyond it the commit fails.
const CHANGES_BYTES_MAX: usize = 2 << 20;

/// Whether a role exists only to hold a user's SQL privileges of cluster version 1. It is dropped with the user.
fn has_own_role(system: &SystemState, user: &str) -> bool {
    let role = stored_role_name(user);
    let mut members = system.access.users.iter().filter(|(_, known)| known.roles.contains(&role));
    let is_only_member = members.next().is_some_and(|(name, _)| name == user) && members.next().is_none();
    let is_on_sql = |keyspace: Option<&str>| keyspace.is_some_and(|name| name.starts_with(SQL_PREFIX));
    let grants = system.access.roles.get(&role);
    is_only_member
        && grants.is_some_and(|grants| grants.iter().all(|grant| is_on_sql(grant.keyspace.as_deref())))
}

fn view(system: &SystemState) -> AccessView {
    let access = &system.access;
    let user = |(name, user): (&String, &trandb_cluster::access::User)| UserView {
        name: name.clone(),
        roles: user.roles.iter().map(|role| access.listed_role(role)).collect(),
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
            .map(|role| (access.listed_role(&role), access.grants(&role)))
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

impl UserAdmin<'_> {
    /// Executes a request to manage users, roles or tokens.
    ///
    /// # Errors
    /// `invalid` for an invalid request, `unavailable` while the system group has no leader, `unknown` if it did not respond.
    pub(crate) async fn access(
        self,
        request: AccessRequest,
        context: &RequestContext,
    ) -> Result<AccessResponse, Error> {
        let role = |name: &str| self.context.system().access.requested_role(name).map_err(Error::invalid);
        let command = match request {
            AccessRequest::List => return Ok(AccessResponse::All(view(&self.context.system()))),
            AccessRequest::PutUser { name, .. } if is_reserved_user_name(&name) => {
                return Err(Error::invalid(format!("the name {name} is reserved for a built-in role")));
            }
            AccessRequest::PutUser { name, password, roles, external, limits } => {
                let password = match password {
                    Some(Hidden(text)) => Some(password::keep(&text, &self.context.random).await?),
                    None => None,
                };
                let roles = roles
                    .map(|roles| roles.iter().map(|name| role(name)).collect::<Result<_, _>>())
                    .transpose()?;
                AccessCommand::PutUser { name, password, roles, external, limits, any_name: true }
            }
            AccessRequest::DropUser { name } => {
                let has_own_role = has_own_role(&self.context.system(), &name);
                self.change_access(AccessCommand::DropUser { name: name.clone() }, context).await?;
                if !has_own_role {
                    return Ok(AccessResponse::Done);
                }
                AccessCommand::DropRole { name: stored_role_name(&name) }
            }
            AccessRequest::PutRole { name, grants, was } => {
                AccessCommand::PutRole { name: role(&name)?, grants, was }
            }
            AccessRequest::DropRole { name } => AccessCommand::DropRole { name: role(&name)? },
            AccessRequest::DropToken { id } => AccessCommand::DropToken { id },
            AccessRequest::MakeToken { user, lasts_ms } => {
                let (token, now_ms) = (Token::random(&self.context.random), self.context.time.clock.now_ms());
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
        self,
        name: &str,
        text: &str,
        context: &RequestContext,
    ) -> Result<(), Error> {
        let password = password::keep(text, &self.context.random).await?;
        let command = AccessCommand::CreateFirstAdmin { name: name.to_owned(), password };
        match SystemClient::of(self.kv).propose(SystemCommand::Access(command), context).await? {
            SystemApplied::AccessChanged(_) => Ok(()),
            other => Err(Error::condition_failed(format!("the system group answered {other:?}"))),
        }
    }

    /// Applies the changes of an SQL statement at once. With a transaction and its catalog version, only prepares them.
    pub(crate) async fn change_roles(
        self,
        command: AccessCommand,
        commit: Option<(TxnId, i64)>,
        context: &RequestContext,
    ) -> Result<(), Error> {
        let bytes = trandb_codecs::encode(&SystemCommand::Access(command.clone())).len();
        if bytes > CHANGES_BYTES_MAX {
            let message =
                format!("the changes of roles have {bytes} bytes, the limit is {CHANGES_BYTES_MAX}");
            return Err(Error::too_large(message));
        }
        let Some((txn, catalog_version)) = commit else {
            return self.change_access(command, context).await.map(drop);
        };

        self.kv.rules().check_writable()?;
        let prepare =
            SystemCommand::PrepareAccess(Arc::new(PreparedAccess { txn, catalog_version, command }));
        match self.propose_access(prepare, context).await {
            // The transaction is rolled back, so they never take effect.
            Err(error) if error.code == ErrorCode::Unknown => {
                Err(Error::conflict(format!("the changes of roles were not prepared: {}", error.message)))
            }
            prepared => prepared.map(drop),
        }
    }

    /// Grants or revokes privileges on SQL objects.
    pub(crate) async fn change_acls(
        self,
        changes: Vec<AclChange>,
        context: &RequestContext,
    ) -> Result<(), Error> {
        self.change_access(AccessCommand::ChangeAcls(changes), context).await.map(drop)
    }

    /// Applies an access command, and returns the index of its log entry.
    async fn change_access(self, mut command: AccessCommand, context: &RequestContext) -> Result<u64, Error> {
        self.kv.rules().check_writable()?;
        if self.context.system().access.check_new_name(&command).is_err() {
            command = AccessCommand::AnyName(Box::new(command));
        }
        self.propose_access(SystemCommand::Access(command), context).await
    }

    /// Proposes a command about users, waits until all reachable nodes have its effect, and returns the index of its log entry.
    pub(crate) async fn propose_access(
        self,
        command: SystemCommand,
        context: &RequestContext,
    ) -> Result<u64, Error> {
        match SystemClient::of(self.kv).propose(command, context).await? {
            SystemApplied::AccessChanged(epoch) => {
                SystemClient::of(self.kv).wait_until(context, |system| system.epoch >= epoch).await;
                SystemClient::of(self.kv).wait_for_propagation(epoch, context).await;
                Ok(epoch.0)
            }
            SystemApplied::Refused(why) => Err(Error::invalid(why)),
            _ => Err(Error::unexpected_response()),
        }
    }
}
