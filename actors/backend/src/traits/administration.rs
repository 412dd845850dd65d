//! Operations on the cluster and its keyspaces.

use crate::request::RequestContext;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use trandb_cluster::colocation::TableHome;
use trandb_cluster::extension::Extension;
use trandb_cluster::invitations::{InvitationRequest, InvitationResponse};
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceResponse, NewKeyspace};
use trandb_cluster::upgrade::{UpgradeRequest, UpgradeStatus};
use trandb_cluster::wire::{CheckpointReport, VerifyReport};
use trandb_cluster::{Error, NodeId};

/// Operations on the cluster and its keyspaces.
pub trait Administration {
    /// Compares all replicas.
    fn verify(&self, context: RequestContext) -> BoxFuture<'static, Result<VerifyReport, Error>>;

    /// Writes checkpoints of all partitions.
    fn checkpoint(&self, context: RequestContext) -> BoxFuture<'static, Result<CheckpointReport, Error>>;

    /// Creates, lists or revokes invitations.
    fn invitations(
        &self,
        request: InvitationRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<InvitationResponse, Error>>;

    /// Creates, alters, lists or drops keyspaces.
    fn keyspaces(
        &self,
        request: KeyspaceRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<KeyspaceResponse, Error>>;

    /// Creates the keyspace of an SQL table or index, and places it with the rest of its database.
    fn create_table_keyspace(
        &self,
        new: NewKeyspace,
        _home: TableHome,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<KeyspaceResponse, Error>> {
        self.keyspaces(KeyspaceRequest::Make(new), context)
    }

    /// Removes a dead member.
    fn remove_node(&self, node: NodeId, context: RequestContext) -> BoxFuture<'static, Result<(), Error>>;

    /// Shows or finalizes a rolling upgrade.
    fn upgrade(
        &self,
        request: UpgradeRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<UpgradeStatus, Error>>;

    /// Serves a change feed, a job request or a standby. Returns the encoded response.
    fn extension(
        &self,
        request: Extension,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>>;
}
