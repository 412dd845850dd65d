//! Operations on the cluster and its keyspaces.

use super::Database;
use crate::access::{Admission, AuditInfo, Auditor, Authorizer, describe_invitations, describe_keyspaces};
use crate::admin::{ClusterAdmin, KeyspaceAdmin};
use crate::feeds::ChangeFeeds;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::time::Duration;
use trandb_backend::{Administration, RequestContext};
use trandb_cluster::access::Permission;
use trandb_cluster::colocation::TableHome;
use trandb_cluster::cursor::Cursor;
use trandb_cluster::extension::Extension;
use trandb_cluster::invitations::{InvitationRequest, InvitationResponse};
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceResponse, NewKeyspace};
use trandb_cluster::upgrade::{UpgradeRequest, UpgradeStatus};
use trandb_cluster::wire::{CheckpointReport, VerifyReport, encode};
use trandb_cluster::{Error, NodeId};

impl Administration for Database {
    fn verify(&self, context: RequestContext) -> BoxFuture<'static, Result<VerifyReport, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let entry = AuditInfo::new("verify", String::new(), false);
            let run = ClusterAdmin::of(&kv).verify(&context);
            Authorizer::of(&kv).run_audited(&context, &Permission::Cluster, entry, run).await
        })
    }

    fn checkpoint(&self, context: RequestContext) -> BoxFuture<'static, Result<CheckpointReport, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let entry = AuditInfo::new("checkpoint", String::new(), true);
            let run = ClusterAdmin::of(&kv).checkpoint(&context);
            Authorizer::of(&kv).run_audited(&context, &Permission::Cluster, entry, run).await
        })
    }

    fn invitations(
        &self,
        request: InvitationRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<InvitationResponse, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let entry = AuditInfo::new("invitations", describe_invitations(&request), request.is_write());
            let run = ClusterAdmin::of(&kv).invitations(request, &context);
            Authorizer::of(&kv).run_audited(&context, &Permission::Cluster, entry, run).await
        })
    }

    fn keyspaces(
        &self,
        request: KeyspaceRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<KeyspaceResponse, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let allowed = Authorizer::of(&kv).allow_keyspaces(&context, &request);
            let entry = AuditInfo::new("keyspaces", describe_keyspaces(&request), request.is_write());
            let run = KeyspaceAdmin::of(&kv).keyspaces(request, &context);
            Auditor::of(&kv).audited(&context, allowed, entry, run).await
        })
    }

    fn create_table_keyspace(
        &self,
        new: NewKeyspace,
        home: TableHome,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<KeyspaceResponse, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let request = KeyspaceRequest::Make(new.clone());
            let allowed = Authorizer::of(&kv).allow_keyspaces(&context, &request);
            let entry = AuditInfo::new("keyspaces", describe_keyspaces(&request), true);
            let run = KeyspaceAdmin::of(&kv).make_keyspace(new, Some(home), &context);
            Auditor::of(&kv).audited(&context, allowed, entry, run).await
        })
    }

    fn remove_node(&self, node: NodeId, context: RequestContext) -> BoxFuture<'static, Result<(), Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let entry = AuditInfo::new("remove node", node.to_string(), true);
            let run = ClusterAdmin::of(&kv).remove_node(node, &context);
            Authorizer::of(&kv).run_audited(&context, &Permission::Cluster, entry, run).await
        })
    }

    fn upgrade(
        &self,
        request: UpgradeRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<UpgradeStatus, Error>> {
        let kv = self.kv.clone();
        Box::pin(async move {
            let is_write = request == UpgradeRequest::Finalize;
            let need = if is_write { Permission::Cluster } else { Permission::SignedIn };
            let entry = AuditInfo::new("upgrade", format!("{request:?}"), is_write);
            let run = ClusterAdmin::of(&kv).upgrade(request, &context);
            Authorizer::of(&kv).run_audited(&context, &need, entry, run).await
        })
    }

    /// Each kind of request checks its own rights.
    fn extension(
        &self,
        request: Extension,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        let database = self.clone();
        Box::pin(async move {
            database.kv.context.check_caught_up()?;
            Ok(Bytes::from(match request {
                Extension::Node(node, request) => {
                    return Box::pin(database.node_request_allowed(node, request, &context)).await;
                }
                Extension::Watch(request) => {
                    encode(&Box::pin(ChangeFeeds::of(&database.kv).watch(request, &context)).await?)
                }
                Extension::Job(request) => encode(&Box::pin(database.job_allowed(request, &context)).await?),
                Extension::Layout(request) => {
                    encode(&Box::pin(database.layout_allowed(request, &context)).await?)
                }
                Extension::Databases(request) => {
                    encode(&Box::pin(database.databases_allowed(request, &context)).await?)
                }
                Extension::AlterKeyspace(name, alteration) => {
                    encode(&Box::pin(database.alter_keyspace_allowed(name, alteration, &context)).await?)
                }
                Extension::Policies(request) => {
                    encode(&Box::pin(database.policies_allowed(request, &context)).await?)
                }
                Extension::StaleScan(mut scan, staleness_ms) => {
                    if scan.at.is_none() && Cursor::of(&scan)?.position.is_none() {
                        scan.at = database.kv.request_stale_snapshot(Duration::from_millis(staleness_ms));
                    }
                    encode(&Box::pin(Admission::of(&database.kv).scan_allowed(scan, &context)).await?)
                }
                Extension::StaleSnapshot(staleness_ms) => {
                    Authorizer::of(&database.kv).allow(&context, &Permission::SignedIn)?;
                    encode(&database.kv.request_stale_snapshot(Duration::from_millis(staleness_ms)))
                }
                Extension::Read(read) => encode(&Box::pin(database.follower_read(read, &context)).await?),
                Extension::ImportClock => encode(&Box::pin(database.import_clock(&context)).await?.0),
                Extension::Import(import) => encode(&Box::pin(database.import(import, &context)).await?),
                Extension::Part(request) => encode(&Box::pin(database.part(request, context)).await?),
                Extension::Replication(request) => {
                    encode(&Box::pin(database.replication_allowed(request, &context)).await?)
                }
            }))
        })
    }
}
