//! Checks and changes privileges.

use crate::request::RequestContext;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_cluster::access::{AccessCommand, AccessRequest, AccessResponse, Rules, SignedIn, UserId};
use trandb_cluster::{Error, TxnId};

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

    /// Applies the changes of users, roles and privileges that SQL has authorized. With a transaction and the catalog version that it writes,
    /// only prepares them: its outcome decides them.
    fn change_roles(
        &self,
        command: AccessCommand,
        commit: Option<(TxnId, i64)>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>>;

    /// Waits until this node's rules have the changes of roles that were committed with the SQL catalog up to this version.
    fn await_roles(
        &self,
        catalog_version: i64,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>>;

    /// The current rules, and the user if its credentials are still valid.
    fn rules_for(&self, user: Option<SignedIn>) -> (Arc<Rules>, Option<UserId>);

    /// Whether [`Self::rules_for`] would return these very rules and the same user again. It is cheaper than that call.
    fn are_rules_current(&self, known: &Rules, signed: Option<SignedIn>, user: Option<UserId>) -> bool;

    /// Whether the cluster refuses writes, for example as a standby.
    fn is_read_only(&self) -> bool;
}
