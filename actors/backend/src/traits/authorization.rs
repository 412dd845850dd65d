//! Checks and changes privileges.

use crate::request::RequestContext;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_cluster::Error;
use trandb_cluster::access::{AccessRequest, AccessResponse, AclChange, Login, Rules, SignedIn, UserId};

/// Checks and changes privileges.
pub trait Authorization {
    /// Checks that the user may read the cluster's status.
    fn authorize_monitoring(&self, user: Option<SignedIn>) -> Result<(), Error>;

    /// Users, roles and tokens.
    fn access(
        &self,
        request: AccessRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<AccessResponse, Error>>;

    /// Sets whether a user may sign in, for `NOLOGIN` and `VALID UNTIL`. Only SQL may call it.
    fn set_login(
        &self,
        name: String,
        login: Login,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>>;

    /// Renames the user and the role of a name. Only SQL may call it.
    fn rename_role(
        &self,
        name: String,
        to: String,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>>;

    /// The current rules, and the user if its credentials are still valid.
    fn rules_for(&self, user: Option<SignedIn>) -> (Arc<Rules>, Option<UserId>);

    /// Whether [`Self::rules_for`] would return the same privileges and the same user again. It is cheaper than that call.
    fn are_rules_current(&self, known: &Rules, signed: Option<SignedIn>, user: Option<UserId>) -> bool;

    /// Whether the cluster refuses writes, for example as a standby.
    fn is_read_only(&self) -> bool;

    /// Grants or revokes privileges on SQL objects.
    fn change_acls(
        &self,
        changes: Vec<AclChange>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>>;
}
