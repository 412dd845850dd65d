//! The backend of a node that does not serve yet. It refuses requests with the reason.

use crate::forwarding::{ForwardedStatement, Leader};
use crate::request::RequestContext;
use crate::traits::{
    Administration, Audit, Authentication, Authorization, Backend, CatalogLeases, ChangedKeys, ClusterStatus,
    Endpoint, FaultInjection, KeyValue, Notifications, OpReply, Place, RemoteSql, Resources, SignInMethod,
    SqlIdentity,
};
use bytes::Bytes;
use futures_util::future::{BoxFuture, ready};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use trandb_api::txn::{BeginOptions, Transaction};
use trandb_cluster::access::{
    AccessCommand, AccessRequest, AccessResponse, Credentials, Rules, SignedIn, UserId,
};
use trandb_cluster::activity::{Activity, SessionRequest};
use trandb_cluster::extension::Extension;
use trandb_cluster::health::Health;
use trandb_cluster::ingest::SortedBatch;
use trandb_cluster::invitations::{InvitationRequest, InvitationResponse};
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceResponse};
use trandb_cluster::txn::{Bounds, TxnRequest, TxnResponse};
use trandb_cluster::upgrade::{UpgradeRequest, UpgradeStatus};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::wire::{
    Announcement, CheckpointReport, ClusterView, KeyOp, PackedPage, Page, ScanRequest, Topology, VerifyReport,
};
use trandb_cluster::{ClusterId, EncodedKey, Error, KeyspaceId, NodeId, PartitionId, Timestamp, TxnId};
use trandb_runtime::password::scram::Proof;

/// The progress of a node that does not serve yet. Clones share it.
#[derive(Debug, Clone)]
pub struct Startup(Arc<Mutex<Progress>>);

#[derive(Debug)]
struct Progress {
    reason: String,
    allows_monitoring: bool,
}

impl Startup {
    /// A node that waits for this reason. Only paths that need no sign-in are answered.
    pub fn new(reason: String) -> Self {
        Self(Arc::new(Mutex::new(Progress { reason, allows_monitoring: false })))
    }

    /// Why the node does not serve yet.
    pub fn reason(&self) -> String {
        self.progress().reason.clone()
    }

    /// Sets the reason that `/readyz` and refusals report.
    pub fn set_reason(&self, reason: String) {
        self.progress().reason = reason;
    }

    /// Answers `/metrics` and the other status paths without a sign-in from now on.
    pub fn allow_monitoring(&self) {
        self.progress().allows_monitoring = true;
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn refusal(&self) -> Error {
        Error::unavailable(self.reason())
    }

    fn refuse<T: Send + 'static>(&self) -> BoxFuture<'static, Result<T, Error>> {
        Box::pin(ready(Err(self.refusal())))
    }
}

impl KeyValue for Startup {
    fn keyspace(&self, _name: Option<&str>) -> Result<KeyspaceId, Error> {
        Err(self.refusal())
    }

    fn execute(&self, ops: Vec<KeyOp>, _context: RequestContext) -> BoxFuture<'static, Vec<OpReply>> {
        let refused = ops.iter().map(|_| OpReply { result: Err(self.refusal()), forwarded: false }).collect();
        Box::pin(ready(refused))
    }

    fn scan(&self, _scan: ScanRequest, _context: RequestContext) -> BoxFuture<'static, Result<Page, Error>> {
        self.refuse()
    }

    fn scan_packed(&self, _scan: &ScanRequest, _context: RequestContext) -> Option<PackedPage> {
        None
    }

    fn txn(
        &self,
        _request: TxnRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<TxnResponse, Error>> {
        self.refuse()
    }

    fn begin_session(
        &self,
        _begin: BeginOptions,
        _context: RequestContext,
    ) -> BoxFuture<'_, Result<Box<dyn Transaction>, Error>> {
        self.refuse()
    }

    fn ingest(
        &self,
        _batches: Vec<SortedBatch>,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<bool, Error>> {
        self.refuse()
    }

    fn changed_keys(
        &self,
        _start: (KeyspaceId, Bytes),
        _since: Timestamp,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<ChangedKeys, Error>> {
        self.refuse()
    }

    fn leads(&self, _keyspace: &str, _keys: &[Bytes]) -> bool {
        false
    }

    fn leave(&self, _txns: Vec<TxnId>, _user: Option<SignedIn>) {}
}

impl Authentication for Startup {
    fn sign_in(
        &self,
        _credentials: Option<Credentials>,
        _from: Option<IpAddr>,
    ) -> BoxFuture<'static, Result<Option<SignedIn>, Error>> {
        // Sign-in is impossible until the users are loaded.
        let allows_monitoring = self.progress().allows_monitoring;
        if allows_monitoring { Box::pin(ready(Ok(None))) } else { self.refuse() }
    }

    fn sign_in_method(&self, _user: &str) -> SignInMethod {
        SignInMethod::ClearText
    }

    fn check_proof(&self, _user: &str, _proof: &Proof) -> Result<(SignedIn, String), Error> {
        Err(Error::unauthenticated("there are no users"))
    }

    fn by_certificate(&self, _user: &str) -> Option<SignedIn> {
        None
    }

    fn enter(&self, _user: SignedIn) -> Result<Place, Error> {
        Ok(Box::new(()))
    }
}

impl Authorization for Startup {
    fn authorize_monitoring(&self, _user: Option<SignedIn>) -> Result<(), Error> {
        Ok(())
    }

    fn access(
        &self,
        _request: AccessRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<AccessResponse, Error>> {
        self.refuse()
    }

    fn change_roles(
        &self,
        _command: AccessCommand,
        _commit: Option<(TxnId, i64)>,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        self.refuse()
    }

    fn await_roles(
        &self,
        _catalog_version: i64,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        self.refuse()
    }

    fn rules_for(&self, _user: Option<SignedIn>) -> (Arc<Rules>, Option<UserId>) {
        (Arc::default(), None)
    }

    fn are_rules_current(&self, _known: &Rules, _signed: Option<SignedIn>, _user: Option<UserId>) -> bool {
        false
    }

    fn is_read_only(&self) -> bool {
        false
    }
}

impl Audit for Startup {
    fn report_refused_sign_in(&self, _user: &str, _from: IpAddr, _error: &Error) {}

    fn check_audit(&self) -> Result<(), Error> {
        Ok(())
    }

    fn audit_statement(&self, _statement: &str, _refusal: Option<&Error>, _context: RequestContext) {}
}

impl Administration for Startup {
    fn verify(&self, _context: RequestContext) -> BoxFuture<'static, Result<VerifyReport, Error>> {
        self.refuse()
    }

    fn checkpoint(&self, _context: RequestContext) -> BoxFuture<'static, Result<CheckpointReport, Error>> {
        self.refuse()
    }

    fn invitations(
        &self,
        _request: InvitationRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<InvitationResponse, Error>> {
        self.refuse()
    }

    fn keyspaces(
        &self,
        _request: KeyspaceRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<KeyspaceResponse, Error>> {
        self.refuse()
    }

    fn remove_node(&self, _node: NodeId, _context: RequestContext) -> BoxFuture<'static, Result<(), Error>> {
        self.refuse()
    }

    fn upgrade(
        &self,
        _request: UpgradeRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<UpgradeStatus, Error>> {
        Box::pin(async { Err(Error::unavailable("the node has not joined its cluster yet")) })
    }

    fn extension(
        &self,
        _request: Extension,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        Box::pin(async { Err(Error::unavailable("the node has not joined its cluster yet")) })
    }
}

impl ClusterStatus for Startup {
    fn cluster_version(&self) -> ClusterVersion {
        ClusterVersion::CURRENT
    }

    fn topology(&self) -> Topology {
        Topology::default()
    }

    fn endpoints(&self) -> Vec<Endpoint> {
        Vec::new()
    }

    fn cluster_view(&self) -> ClusterView {
        ClusterView::default()
    }

    fn health(&self) -> Health {
        Health { reasons: vec![self.progress().reason.clone()], ..Health::default() }
    }

    fn node(&self) -> NodeId {
        NodeId(0)
    }

    fn cluster_id(&self) -> Option<ClusterId> {
        None
    }
}

impl Resources for Startup {
    fn check_memory(&self, _bytes: u64) -> Result<(), Error> {
        Ok(())
    }

    fn transaction_bounds(&self) -> Bounds {
        Bounds::default()
    }

    fn is_under_pressure(&self) -> bool {
        false
    }
}

impl Notifications for Startup {
    fn announce(
        &self,
        _announcements: Vec<Announcement>,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::unavailable("notifications cannot be sent yet")) })
    }

    fn relay_cancel(&self, _request: Announcement, _context: RequestContext) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }

    fn report_gap(&self, _database: Option<String>) {}

    fn listeners(&self) -> Option<Arc<crate::Listeners>> {
        None
    }
}

impl RemoteSql for Startup {
    fn placed(&self, _scan: &ScanRequest) -> Result<Vec<(PartitionId, Option<NodeId>)>, Error> {
        Err(Error::unavailable("the partition map is not loaded yet"))
    }

    fn fragment(
        &self,
        _node: NodeId,
        _fragment: Bytes,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<Bytes, Error>> {
        Box::pin(async { Err(Error::unavailable("no other node can be reached yet")) })
    }

    fn sole_leader(
        &self,
        _keyspaces: &mut dyn Iterator<Item = &str>,
        _user: Option<SignedIn>,
    ) -> Option<Leader> {
        None
    }

    fn forward(
        &self,
        _leader: Leader,
        _statement: ForwardedStatement,
    ) -> BoxFuture<'_, Result<Option<Bytes>, Error>> {
        Box::pin(std::future::ready(Ok(None)))
    }

    fn query_sessions(
        &self,
        _node: NodeId,
        _request: SessionRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<Vec<Activity>, Error>> {
        Box::pin(async { Err(Error::unavailable("the node has not joined its cluster yet")) })
    }

    fn query_workload(&self, _node: NodeId, _within: std::time::Duration) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(std::future::ready(None))
    }
}

impl CatalogLeases for Startup {
    fn begin_commit(&self) -> Box<dyn Send> {
        Box::new(())
    }

    fn catalog_epoch(&self) -> (u64, u64) {
        (0, 0)
    }

    fn expire_catalogs(&self, _is_pending: bool) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }

    fn needs_catalog_leases(&self) -> bool {
        false
    }

    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

impl FaultInjection for Startup {
    fn flip_byte(&self, _key: EncodedKey, _with_digest: bool) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::not_found("there is no memory here")) })
    }

    fn kill_actors(&self, _kind: String) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::not_found("no such actor")) })
    }
}

impl SqlIdentity for Startup {
    fn for_sql(&self) -> Option<Arc<dyn Backend>> {
        None
    }
}
