//! Operations on the cluster and its keyspaces.

use crate::database::Database;
use crate::database::access::AuditInfo;
use crate::database::audit::{describe_invitations, describe_keyspaces};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::time::Duration;
use trandb_backend::{Administration, RequestContext};
use trandb_cluster::access::Need;
use trandb_cluster::colocation::TableHome;
use trandb_cluster::cursor::Cursor;
use trandb_cluster::extension::{Extension, Part, PartRequest};
use trandb_cluster::invitations::{InvitationRequest, InvitationResponse};
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceResponse, NewKeyspace};
use trandb_cluster::upgrade::{UpgradeRequest, UpgradeStatus};
use trandb_cluster::wire::{CheckpointReport, VerifyReport, encode};
use trandb_cluster::{Error, NodeId};

impl Administration for Database {
    fn verify(&self, context: RequestContext) -> BoxFuture<'static, Result<VerifyReport, Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow(&context, &Need::Cluster);
            let entry = AuditInfo { action: "verify", on: String::new(), is_write: false };
            let run = Database::verify(&database, &context);
            database.audited(&context, allowed, entry, run).await
        })
    }

    fn checkpoint(&self, context: RequestContext) -> BoxFuture<'static, Result<CheckpointReport, Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow(&context, &Need::Cluster);
            let entry = AuditInfo { action: "checkpoint", on: String::new(), is_write: true };
            let run = Database::checkpoint(&database, &context);
            database.audited(&context, allowed, entry, run).await
        })
    }

    fn invitations(
        &self,
        request: InvitationRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<InvitationResponse, Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow(&context, &Need::Cluster);
            let entry = AuditInfo {
                action: "invitations",
                on: describe_invitations(&request),
                is_write: request.is_write(),
            };
            let run = Database::invitations(&database, request, &context);
            database.audited(&context, allowed, entry, run).await
        })
    }

    fn keyspaces(
        &self,
        request: KeyspaceRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<KeyspaceResponse, Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow_keyspaces(&context, &request);
            let entry = AuditInfo {
                action: "keyspaces",
                on: describe_keyspaces(&request),
                is_write: request.is_write(),
            };
            let run = Database::keyspaces(&database, request, &context);
            database.audited(&context, allowed, entry, run).await
        })
    }

    fn create_table_keyspace(
        &self,
        new: NewKeyspace,
        home: TableHome,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<KeyspaceResponse, Error>> {
        let database = self.clone();
        Box::pin(async move {
            let request = KeyspaceRequest::Make(new.clone());
            let allowed = database.allow_keyspaces(&context, &request);
            let entry = AuditInfo { action: "keyspaces", on: describe_keyspaces(&request), is_write: true };
            let run = database.make_keyspace(new, Some(home), &context);
            database.audited(&context, allowed, entry, run).await
        })
    }

    fn remove_node(&self, node: NodeId, context: RequestContext) -> BoxFuture<'static, Result<(), Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow(&context, &Need::Cluster);
            let entry = AuditInfo { action: "remove node", on: node.to_string(), is_write: true };
            let run = Database::remove_node(&database, node, &context);
            database.audited(&context, allowed, entry, run).await
        })
    }

    fn upgrade(
        &self,
        request: UpgradeRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<UpgradeStatus, Error>> {
        let database = self.clone();
        Box::pin(async move {
            let is_write = request == UpgradeRequest::Finalize;
            let allowed = match is_write {
                true => database.allow(&context, &Need::Cluster),
                false => database.allow(&context, &Need::SignedIn),
            };
            let entry = AuditInfo { action: "upgrade", on: format!("{request:?}"), is_write };
            let run = Database::upgrade(&database, request, &context);
            database.audited(&context, allowed, entry, run).await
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
            database.context.check_caught_up()?;
            Ok(Bytes::from(match request {
                Extension::Node(node, request) => {
                    return Box::pin(database.node_request_allowed(node, request, &context)).await;
                }
                Extension::Watch(request) => encode(&Box::pin(database.watch(request, &context)).await?),
                Extension::Job(request) => encode(&Box::pin(database.job_allowed(request, &context)).await?),
                Extension::Layout(request) => {
                    encode(&Box::pin(database.layout_allowed(request, &context)).await?)
                }
                Extension::Databases(request) => {
                    encode(&Box::pin(database.databases_allowed(request, &context)).await?)
                }
                Extension::Policies(request) => {
                    encode(&Box::pin(database.policies_allowed(request, &context)).await?)
                }
                Extension::StaleScan(mut scan, staleness_ms) => {
                    if scan.at.is_none() && Cursor::of(&scan)?.position.is_none() {
                        scan.at = database.request_stale_snapshot(Duration::from_millis(staleness_ms));
                    }
                    encode(&Box::pin(database.scan_allowed(scan, &context)).await?)
                }
                Extension::StaleSnapshot(staleness_ms) => {
                    database.allow(&context, &Need::SignedIn)?;
                    encode(&database.request_stale_snapshot(Duration::from_millis(staleness_ms)))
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

impl Database {
    /// The rights are those of the request that produced the response, and only its user gets the later parts.
    async fn part(&self, request: PartRequest, context: RequestContext) -> Result<Part, Error> {
        let (responses, user) = (&self.context.large_responses, context.user.map(|signed| signed.user));
        let part = |id, offset: u64| {
            let (bytes, total) = responses.part(id, user, usize::try_from(offset).unwrap_or(usize::MAX))?;
            Ok(Part { node: self.node(), id, total: total as u64, bytes })
        };
        let request = match request {
            PartRequest::Next(id, offset) => return part(id, offset),
            PartRequest::Watch(request) => Extension::Watch(request),
            PartRequest::Job(request) => Extension::Job(request),
            PartRequest::Replication(request) => Extension::Replication(request),
        };

        let response = Administration::extension(self, request, context).await?;
        let id = self.context.random.next_u64();
        responses.keep(id, user, response)?;
        part(id, 0)
    }
}
