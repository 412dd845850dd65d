//! The database behind the doors.

use super::access::Asked;
use super::audit::{describe_access, describe_acls, describe_invitations, describe_keyspaces};
use super::{Database, OpReply, RequestContext};
use crate::context::RunningCommit;
use crate::mailboxes::RootMessage;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::broadcast;
use tokio::time::Instant;
use trandb_cluster::access::{
    AccessRequest, AccessResponse, AclChange, Credentials, Need, Rules, SignedIn, UserId,
};
use trandb_cluster::extension::Extension;
use trandb_cluster::health::Health;
use trandb_cluster::invitations::{InvitationRequest, InvitationResponse};
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceResponse};
use trandb_cluster::txn::{Bounds, TxnRequest, TxnResponse};
use trandb_cluster::upgrade::{UpgradeRequest, UpgradeStatus};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::wire::{
    Announcement, CheckpointReport, ClusterView, KeyOp, Page, ScanRequest, Topology, VerifyReport, encode,
};
use trandb_cluster::{ClusterId, EncodedKey, Error, KeyspaceId, NodeId, PartitionId, TxnId};
use trandb_gateway::{Activity, Backend, CatalogLease, Place, SessionRequest, Sessions, SignInMethod};
use trandb_runtime::password::scram;

impl Backend for Database {
    fn keyspace(&self, name: Option<&str>) -> Result<KeyspaceId, Error> {
        self.context.check_caught_up()?;
        Database::keyspace(self, name)
    }

    fn execute(&self, ops: Vec<KeyOp>, context: RequestContext) -> BoxFuture<'static, Vec<OpReply>> {
        let database = self.clone();
        Box::pin(async move { database.execute_allowed(ops, &context).await })
    }

    fn scan(&self, scan: ScanRequest, context: RequestContext) -> BoxFuture<'static, Result<Page, Error>> {
        let database = self.clone();
        Box::pin(async move { database.scan_allowed(scan, &context).await })
    }

    fn scan_packed(
        &self,
        scan: &ScanRequest,
        context: RequestContext,
    ) -> Option<trandb_cluster::wire::PackedPage> {
        self.scan_packed_allowed(scan, &context)
    }

    fn placed(&self, scan: &ScanRequest) -> Result<Vec<(PartitionId, Option<NodeId>)>, Error> {
        Database::placed(self, scan)
    }

    fn fragment(
        &self,
        node: NodeId,
        fragment: Bytes,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        let database = self.clone();
        Box::pin(async move { database.send_fragment(node, fragment, &context).await })
    }

    fn txn(
        &self,
        request: TxnRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<TxnResponse, Error>> {
        let database = self.clone();
        Box::pin(async move { database.txn_allowed(request, &context).await })
    }

    fn leave(&self, txns: Vec<TxnId>, user: Option<SignedIn>) {
        Database::leave(self, txns, user);
    }

    fn verify(&self, context: RequestContext) -> BoxFuture<'static, Result<VerifyReport, Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow(&context, &Need::Cluster);
            let asked = Asked { action: "verify", on: String::new(), is_write: false };
            let run = Database::verify(&database, &context);
            database.operate(&context, allowed, asked, run).await
        })
    }

    fn checkpoint(&self, context: RequestContext) -> BoxFuture<'static, Result<CheckpointReport, Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow(&context, &Need::Cluster);
            let asked = Asked { action: "checkpoint", on: String::new(), is_write: true };
            let run = Database::checkpoint(&database, &context);
            database.operate(&context, allowed, asked, run).await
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
            let asked = Asked {
                action: "invitations",
                on: describe_invitations(&request),
                is_write: request.is_write(),
            };
            let run = Database::invitations(&database, request, &context);
            database.operate(&context, allowed, asked, run).await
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
            let asked =
                Asked { action: "keyspaces", on: describe_keyspaces(&request), is_write: request.is_write() };
            let run = Database::keyspaces(&database, request, &context);
            database.operate(&context, allowed, asked, run).await
        })
    }

    fn remove_node(&self, node: NodeId, context: RequestContext) -> BoxFuture<'static, Result<(), Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow(&context, &Need::Cluster);
            let asked = Asked { action: "remove node", on: node.to_string(), is_write: true };
            let run = Database::remove_node(&database, node, &context);
            database.operate(&context, allowed, asked, run).await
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
            let asked = Asked { action: "upgrade", on: format!("{request:?}"), is_write };
            let run = Database::upgrade(&database, request, &context);
            database.operate(&context, allowed, asked, run).await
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
            if database.context.cluster_version() < ClusterVersion::V4 {
                return Err(Error::invalid(
                    "backups, change feeds and standbys need cluster version 4: finalize the upgrade first",
                ));
            }
            Ok(Bytes::from(match request {
                Extension::Watch(request) => encode(&Box::pin(database.watch(request, &context)).await?),
                Extension::Job(request) => encode(&Box::pin(database.job_allowed(request, &context)).await?),
                Extension::Layout(request) => {
                    encode(&Box::pin(database.layout_allowed(request, &context)).await?)
                }
                Extension::Read(read) => encode(&Box::pin(database.follower_read(read, &context)).await?),
                Extension::Replication(request) => {
                    encode(&Box::pin(database.replication_allowed(request, &context)).await?)
                }
            }))
        })
    }

    /// Needs no right: it is not shown to clients.
    fn cluster_version(&self) -> ClusterVersion {
        self.context.cluster_version()
    }

    fn sign_in(
        &self,
        credentials: Option<Credentials>,
        from: Option<IpAddr>,
    ) -> BoxFuture<'static, Result<Option<SignedIn>, Error>> {
        let database = self.clone();
        Box::pin(async move {
            let user = match &credentials {
                Some(Credentials::Password { user, .. }) => Some(user.clone()),
                Some(Credentials::Token(_)) | None => None,
            };
            let result = Database::sign_in(&database, credentials).await;
            if let Err(error) = &result {
                database.note_refused_sign_in(user.as_deref(), from, error);
            }
            result
        })
    }

    /// Needs no right, like the two below: the client has not signed in yet.
    fn sign_in_method(&self, user: &str) -> SignInMethod {
        Database::sign_in_method(self, user)
    }

    fn check_proof(&self, user: &str, proof: &scram::Proof) -> Result<(SignedIn, String), Error> {
        Database::check_proof(self, user, proof)
    }

    fn report_refused_sign_in(&self, user: &str, from: IpAddr, error: &Error) {
        Database::report_refused_sign_in(self, user, from, error);
    }

    fn by_certificate(&self, user: &str) -> Option<SignedIn> {
        self.rules().by_word(user, None)
    }

    fn enter(&self, user: SignedIn) -> Result<Place, Error> {
        Database::enter(self, user)
    }

    fn may_look(&self, user: Option<SignedIn>) -> Result<(), Error> {
        let (rules, context) =
            (self.rules(), RequestContext { user, ..RequestContext::until(Instant::now()) });
        rules.check(self.user(&rules, &context), &Need::SignedIn)
    }

    fn access(
        &self,
        request: AccessRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<AccessResponse, Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed = database.allow_access(&context, &request);
            let asked =
                Asked { action: "users", on: describe_access(&request), is_write: request.is_write() };
            let run = Database::access(&database, request, &context);
            database.operate(&context, allowed, asked, run).await
        })
    }

    fn for_sql(&self) -> Option<Arc<dyn Backend>> {
        Some(Arc::new(Self { is_sql: true, ..self.clone() }))
    }

    /// Needs no right: SQL decides what it shows of them.
    fn rules_for(&self, user: Option<SignedIn>) -> (Arc<Rules>, Option<UserId>) {
        let rules = self.rules();
        let user = user.and_then(|signed| rules.user(signed, self.context.clock.now_ms()));
        (rules, user)
    }

    fn change_acls(
        &self,
        changes: Vec<AclChange>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let database = self.clone();
        Box::pin(async move {
            let allowed =
                database.allow(&context, if database.is_sql { &Need::SignedIn } else { &Need::Users });
            let asked = Asked { action: "users", on: describe_acls(&changes), is_write: true };
            let run = Database::change_acls(&database, changes, &context);
            database.operate(&context, allowed, asked, run).await
        })
    }

    /// Needs no right: it only logs.
    fn audit_statement(&self, statement: &str, refusal: Option<&Error>, context: RequestContext) {
        self.note(&context, "sql", statement, refusal);
    }

    /// Needs no right: only the PostgreSQL listener calls it.
    fn sql_sessions(&self) -> Arc<Sessions> {
        self.context.sql_sessions.clone()
    }

    fn ask_sessions(
        &self,
        node: NodeId,
        request: SessionRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<Vec<Activity>, Error>> {
        let database = self.clone();
        Box::pin(async move {
            database.allow(&context, if database.is_sql { &Need::SignedIn } else { &Need::Cluster })?;
            Database::ask_sessions(&database, node, request, &context).await
        })
    }

    /// Needs no right: SQL decides what it shows of it.
    fn ask_workload(&self, node: NodeId, within: std::time::Duration) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(Database::ask_workload(self, node, within))
    }

    fn is_under_pressure(&self) -> bool {
        self.context.is_under_pressure()
    }

    fn announce(
        &self,
        announcements: Vec<Announcement>,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        let database = self.clone();
        Box::pin(async move {
            database.allow(&context, &Need::SignedIn)?;
            Database::announce(&database, &announcements, &context).await;
            Ok(())
        })
    }

    /// Needs no right: the request has an effect only with the connection's secret key.
    fn relay_cancel(&self, request: Announcement, context: RequestContext) -> BoxFuture<'static, ()> {
        let database = self.clone();
        Box::pin(async move { Database::announce(&database, &[request], &context).await })
    }

    fn announcements(&self) -> Option<broadcast::Receiver<Arc<Announcement>>> {
        Some(self.context.announcements.subscribe())
    }

    /// Needs no right: it only measures.
    fn check_memory(&self, bytes: u64) -> Result<(), Error> {
        self.context.headroom.check(bytes, self.context.now())
    }

    /// Needs no right: it only reads the configuration.
    fn transaction_bounds(&self) -> Bounds {
        let config = &self.context.config.txn;
        Bounds { ops: config.ops_max as usize, bytes: config.bytes_max as usize }
    }

    /// Needs no right: it only counts, and the commit itself is checked.
    fn begin_commit(&self) -> Box<dyn Send> {
        Box::new(RunningCommit::new(self.context.clone()))
    }

    /// Needs no right: it only waits.
    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        let database = self.clone();
        Box::pin(async move { database.drain_commits().await })
    }

    /// Needs no right: it only makes nodes read the catalog again.
    fn expire_catalogs(&self, is_pending: bool) -> BoxFuture<'static, ()> {
        let database = self.clone();
        Box::pin(async move { Database::expire_catalogs(&database, is_pending).await })
    }

    fn catalog_epoch(&self) -> u64 {
        self.context.transactions.sql_commits.catalog_epoch(self.context.uptime_ms())
    }

    fn needs_catalog_leases(&self) -> bool {
        self.has_other_nodes()
    }

    /// Needs no right: it only restricts the commit, which is checked.
    fn set_catalog_lease(&self, txn: TxnId, lease: CatalogLease) {
        self.context.transactions.set_catalog_lease(txn, lease);
    }

    fn topology(&self) -> Topology {
        Database::topology(self)
    }

    /// Needs [`Self::may_look`], which the caller checks.
    fn endpoints(&self) -> Vec<trandb_gateway::Endpoint> {
        Database::endpoints(self)
    }

    fn cluster_view(&self) -> ClusterView {
        Database::cluster_view(self)
    }

    fn health(&self) -> Health {
        Database::health(self)
    }

    fn node(&self) -> NodeId {
        Database::node(self)
    }

    fn cluster_id(&self) -> Option<ClusterId> {
        Database::cluster_id(self)
    }

    fn kill_actors(&self, kind: String) -> BoxFuture<'static, Result<(), Error>> {
        let router = self.context.router.load_full();
        Box::pin(async move {
            let stopped = || Error::unavailable("the root supervisor is not running");
            let root = router.as_ref().as_ref().and_then(|router| router.try_get_supervisor());
            let (reply, killed) = tokio::sync::oneshot::channel();
            let message = RootMessage::Kill(kind, reply.into());
            root.ok_or_else(stopped)?.send_message(message).map_err(|_| stopped())?;
            killed.await.map_err(|_| stopped())?
        })
    }

    fn flip_byte(&self, key: EncodedKey, with_digest: bool) -> BoxFuture<'static, Result<(), Error>> {
        let database = self.clone();
        Box::pin(async move { Database::flip_byte(&database, key, with_digest).await })
    }
}
