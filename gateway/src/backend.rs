//! What the doors ask of the database, as a port: they are tested against a map in memory, and the node's database stands behind it
//! in production. Calls are per batch, so a boxed future costs nothing that would show.

use crate::CatalogLease;
use crate::sql_kv::sessions::{SessionRequest, Sessions};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::broadcast;
use tokio::time::Instant;
use trandb_cluster::access::{
    AccessRequest, AccessResponse, AclChange, Credentials, Rules, SignedIn, UserId,
};
use trandb_cluster::extension::Extension;
use trandb_cluster::health::Health;
use trandb_cluster::invitations::{InvitationRequest, InvitationResponse};
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceResponse};
use trandb_cluster::txn::{Bounds, TxnRequest, TxnResponse};
use trandb_cluster::upgrade::{UpgradeRequest, UpgradeStatus};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::wire::{
    Announcement, CheckpointReport, ClusterView, KeyOp, KeyResult, PackedPage, Page, ScanRequest, Topology,
    TraceContext, VerifyReport,
};
use trandb_cluster::{ClusterId, EncodedKey, Error, KeyspaceId, NodeId, PartitionId, TxnId};
use trandb_runtime::password::scram::{Challenge, Proof};
use trandb_sql::store::Activity;

/// What a request brings along.
#[derive(Debug, Clone, Copy)]
pub struct RequestContext {
    /// When nobody waits for the answer any more.
    pub deadline: Instant,
    /// The span that it is part of.
    pub trace: Option<TraceContext>,
    /// Who asks; none: nobody has said it.
    pub user: Option<SignedIn>,
    /// From where; none: from this node itself.
    pub from: Option<IpAddr>,
}

impl RequestContext {
    /// Of something that a node does by itself until then.
    pub fn until(deadline: Instant) -> Self {
        Self { deadline, trace: None, user: None, from: None }
    }
}

/// What came of an operation.
#[derive(Debug, Clone, PartialEq)]
pub struct OpReply {
    /// The result, or why there is none.
    pub result: Result<KeyResult, Error>,
    /// It was done on another node.
    pub forwarded: bool,
}

/// How a client of PostgreSQL's protocol must authenticate as a given user.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SignInMethod {
    /// Not at all: the cluster has no users.
    Trust,
    /// With a password or token in clear text, since the user may have either.
    ClearText,
    /// With the SCRAM-SHA-256 exchange.
    Scram {
        /// The salt and iteration count.
        challenge: Challenge,
        /// If not, the password may have been stored without SASLprep, and a right one may fail the exchange.
        is_normalized: bool,
    },
}

/// A member, as gRPC clients discover it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    /// The node.
    pub id: NodeId,
    /// Its gRPC address; empty if it has none.
    pub grpc: String,
    /// Empty if it has none.
    pub zone: String,
    /// Whether this node can reach it.
    pub is_up: bool,
}

/// A place among a user's connections, free again when dropped.
pub type Place = Box<dyn Send + Sync>;

/// A database, as doors see it.
pub trait Backend: Send + Sync + 'static {
    /// The keyspace of that name; none is `default`.
    fn keyspace(&self, name: Option<&str>) -> Result<KeyspaceId, Error>;
    /// Does operations on keys, in any order; results come in theirs.
    fn execute(&self, ops: Vec<KeyOp>, context: RequestContext) -> BoxFuture<'static, Vec<OpReply>>;
    /// Reads a page of a range.
    fn scan(&self, scan: ScanRequest, context: RequestContext) -> BoxFuture<'static, Result<Page, Error>>;
    /// Reads a page of one partition at a snapshot, if this node can do that at once.
    fn scan_packed(&self, _scan: &ScanRequest, _context: RequestContext) -> Option<PackedPage> {
        None
    }
    /// The partitions that can have keys of a range, and who leads them, as far as that is known.
    fn placed(&self, _scan: &ScanRequest) -> Result<Vec<(PartitionId, Option<NodeId>)>, Error> {
        Err(Error::unavailable("the partition map is not loaded yet"))
    }
    /// Runs a SQL plan fragment on another node: see [`run_fragment`](crate::run_fragment).
    fn fragment(
        &self,
        _node: NodeId,
        _fragment: Bytes,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        Box::pin(async { Err(Error::unavailable("no other node can be reached yet")) })
    }
    /// Begins, goes on with, or ends a transaction.
    fn txn(
        &self,
        request: TxnRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<TxnResponse, Error>>;
    /// The connection from which this user used these has ended.
    fn leave(&self, txns: Vec<TxnId>, user: Option<SignedIn>);
    /// Compares all replicas.
    fn verify(&self, context: RequestContext) -> BoxFuture<'static, Result<VerifyReport, Error>>;
    /// Writes checkpoints of all partitions.
    fn checkpoint(&self, context: RequestContext) -> BoxFuture<'static, Result<CheckpointReport, Error>>;
    /// Makes, lists or takes back invitations.
    fn invitations(
        &self,
        request: InvitationRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<InvitationResponse, Error>>;
    /// Makes, alters, lists or drops keyspaces.
    fn keyspaces(
        &self,
        request: KeyspaceRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<KeyspaceResponse, Error>>;
    /// Who shows these credentials; none as long as there are no users.
    fn sign_in(
        &self,
        credentials: Option<Credentials>,
        from: Option<IpAddr>,
    ) -> BoxFuture<'static, Result<Option<SignedIn>, Error>>;
    /// How a client must authenticate as this user, who need not exist.
    fn sign_in_method(&self, _user: &str) -> SignInMethod {
        SignInMethod::Trust
    }
    /// The user, and the last message of the SCRAM exchange, if the proof is right. A refusal is not reported.
    fn check_proof(&self, _user: &str, _proof: &Proof) -> Result<(SignedIn, String), Error> {
        Err(Error::unauthenticated("there are no users"))
    }
    /// Counts and audits a refusal of [`Self::check_proof`].
    fn report_refused_sign_in(&self, _user: &str, _from: IpAddr, _error: &Error) {}
    /// Who shows a certificate that names this user, if that is enough.
    fn by_certificate(&self, _user: &str) -> Option<SignedIn> {
        None
    }
    /// Takes a place among a user's connections.
    fn enter(&self, _user: SignedIn) -> Result<Place, Error> {
        Ok(Box::new(()))
    }
    /// Whether somebody may look at the cluster.
    fn may_look(&self, user: Option<SignedIn>) -> Result<(), Error>;
    /// Users, roles and tokens.
    fn access(
        &self,
        request: AccessRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<AccessResponse, Error>>;
    /// The same database under the internal identity of SQL, which checks privileges itself. A request then needs only a valid user,
    /// counts against that user's limits, and may change the keyspaces of SQL. None if this database has no such identity.
    fn for_sql(&self) -> Option<Arc<dyn Backend>> {
        None
    }
    /// The current rules, and the user if its credentials are still valid.
    fn rules_for(&self, _user: Option<SignedIn>) -> (Arc<Rules>, Option<UserId>) {
        (Arc::default(), None)
    }
    /// Grants or revokes privileges on SQL objects.
    fn change_acls(
        &self,
        _changes: Vec<AclChange>,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::unavailable("the node has not joined its cluster yet")) })
    }
    /// Writes an SQL statement to the audit log, with the error if it was refused.
    fn audit_statement(&self, _statement: &str, _refusal: Option<&Error>, _context: RequestContext) {}
    /// The list in which this node's SQL sessions register.
    fn sql_sessions(&self) -> Arc<Sessions> {
        Arc::default()
    }
    /// Asks a node about its SQL sessions.
    fn ask_sessions(
        &self,
        _node: NodeId,
        _request: SessionRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<Vec<Activity>, Error>> {
        Box::pin(async { Err(Error::unavailable("the node has not joined its cluster yet")) })
    }
    /// Tells clients of all nodes what one of them announces. Nodes that cannot be reached are left out.
    fn announce(
        &self,
        _announcements: Vec<Announcement>,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::unavailable("notifications cannot be sent yet")) })
    }
    /// Announces a cancel request, from a client that does not sign in, on all nodes.
    fn relay_cancel(&self, _request: Announcement, _context: RequestContext) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
    /// What is announced from now on.
    fn announcements(&self) -> Option<broadcast::Receiver<Arc<Announcement>>> {
        None
    }
    /// Whether a statement may take so many more bytes of the node's memory.
    ///
    /// # Errors
    /// `overloaded`, with the figures.
    fn check_memory(&self, _bytes: u64) -> Result<(), Error> {
        Ok(())
    }
    /// The configured size limits of a transaction.
    fn transaction_bounds(&self) -> Bounds {
        Bounds::default()
    }
    /// Whether the node is short of memory or disk space, so that optional work should wait.
    fn is_under_pressure(&self) -> bool {
        false
    }
    /// Another node's [`Sessions::workload`], if it answers in time.
    fn ask_workload(&self, _node: NodeId, _within: std::time::Duration) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(std::future::ready(None))
    }
    /// An SQL commit begins. It runs until the answer is dropped.
    fn begin_commit(&self) -> Box<dyn Send> {
        Box::new(())
    }
    /// A number that grows whenever this node's copy of SQL's catalog expires.
    fn catalog_epoch(&self) -> u64 {
        0
    }
    /// Expires the catalog copies of all nodes. If a change `is_pending`, they trust no copy until the next call.
    fn expire_catalogs(&self, _is_pending: bool) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
    /// Whether a schema change may run on another node.
    fn needs_catalog_leases(&self) -> bool {
        false
    }
    /// Limits the time in which a transaction that is open on this node may commit.
    fn set_catalog_lease(&self, _txn: TxnId, _lease: CatalogLease) {}
    /// Expires the catalog copies of all nodes, and waits until no SQL commit that follows an expired copy can succeed.
    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
    /// Removes a dead member.
    fn remove_node(&self, node: NodeId, context: RequestContext) -> BoxFuture<'static, Result<(), Error>>;
    /// Shows or finalizes a rolling upgrade.
    fn upgrade(
        &self,
        _request: UpgradeRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<UpgradeStatus, Error>> {
        Box::pin(async { Err(Error::unavailable("the node has not joined its cluster yet")) })
    }
    /// Serves a change feed, a job request or a standby. Returns the encoded response.
    fn extension(
        &self,
        _request: Extension,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        Box::pin(async { Err(Error::unavailable("the node has not joined its cluster yet")) })
    }

    /// The active cluster version: formats of later versions must not be written or sent.
    fn cluster_version(&self) -> ClusterVersion {
        ClusterVersion::CURRENT
    }
    /// The partition map, for clients that go to leaders directly.
    fn topology(&self) -> Topology;
    /// The members and their gRPC addresses.
    fn endpoints(&self) -> Vec<Endpoint> {
        Vec::new()
    }
    /// The cluster as `GET /admin/cluster` shows it.
    fn cluster_view(&self) -> ClusterView;
    /// Whether this node can serve.
    fn health(&self) -> Health;
    /// This node.
    fn node(&self) -> NodeId;
    /// Its cluster; none while it is forming.
    fn cluster_id(&self) -> Option<ClusterId>;
    /// Changes a byte of a key's value in memory, and its digest or not. For tests: only debug builds have a door to it.
    fn flip_byte(&self, _key: EncodedKey, _with_digest: bool) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::not_found("there is no memory here")) })
    }
    /// Kills all of the node's actors of one kind. For tests: only debug builds have a route to it.
    fn kill_actors(&self, _kind: String) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::not_found("no such actor")) })
    }
}
