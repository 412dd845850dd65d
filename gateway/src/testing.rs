//! The backend for tests of the protocols: a single node in the test's process, with hooks to observe and delay its requests.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use trandb_actors::node::{self, DiskWork, NodeOptions, ProcessInfo, StorageSource};
use trandb_api::txn::{BeginOptions, Transaction};
use trandb_backend::{
    Activity, Administration, Audit, Authentication, Authorization, Backend, CatalogLeases, ChangedKeys,
    ClusterStatus, Endpoint, FaultInjection, ForwardedStatement, KeyValue, Leader, MemoryReservation,
    Notifications, OpReply, Place, RemoteSql, RequestContext, Resources, SessionRequest, SignInMethod,
    SqlIdentity,
};
use trandb_cluster::access::{
    AccessCommand, AccessRequest, AccessResponse, Credentials, Rules, SignedIn, UserId,
};
use trandb_cluster::extension::Extension;
use trandb_cluster::health::Health;
use trandb_cluster::ingest::SortedBatch;
use trandb_cluster::invitations::{InvitationRequest, InvitationResponse};
use trandb_cluster::keyspace::{KeyspaceRequest, KeyspaceResponse};
use trandb_cluster::txn::{Bounds, TxnRequest, TxnResponse};
use trandb_cluster::upgrade::{UpgradeRequest, UpgradeStatus};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::wire::{
    Announcement, CheckpointReport, ClusterView, KeyOp, PackedEntries, Page, ScanRequest, Topology,
    VerifyReport,
};
use trandb_cluster::{
    ClusterId, EncodedKey, Error, InstanceId, KeyspaceId, NodeId, PartitionId, Timestamp, TxnId,
};
use trandb_runtime::config::Config;
use trandb_runtime::datadir::Identity;
use trandb_runtime::disk::SimDisk;
use trandb_runtime::engine::MemoryEngine;
use trandb_runtime::memory::NoMeter;
use trandb_runtime::password::scram::Proof;
use trandb_sql_service::{Sessions, SqlEngine, SqlOptions, sql_service};

/// The removal of this node succeeds without reaching the backend, because a single node has no member that it could remove.
pub(crate) const LOST_MEMBER: NodeId = NodeId(3);

/// A decorator around a real backend.
pub(crate) struct TestBackend {
    inner: Arc<dyn Backend>,
    pub(crate) sql: SqlEngine,
    /// While false, calls of `execute` and `txn` wait.
    pub(crate) gate: watch::Sender<bool>,
    /// The context of each of these calls.
    pub(crate) calls: watch::Sender<Vec<RequestContext>>,
    /// Transactions whose connection has ended.
    pub(crate) left: watch::Sender<Vec<TxnId>>,
}

impl TestBackend {
    /// Starts a node with one partition on a simulated disk. It runs until the test's runtime is dropped.
    pub(crate) async fn serving() -> Arc<Self> {
        let options = node_options();
        let sql = SqlOptions {
            config: options.process.live_config(&options.config),
            bulk_rows: options.config.postgres.bulk_rows as usize,
            scratch: None,
            clock: options.clock.clone(),
            net: options.net.clone(),
            random: options.random.clone(),
            reference_copies: Arc::default(),
        };
        let (opened, _listeners) = node::open(options).await.expect("the node opens");
        let sessions = Arc::<Sessions>::default();
        let mut node =
            opened.start(sql_service(sessions.clone(), sql.clone())).await.expect("the node starts");
        node.set_serving(Vec::new());
        let backend = node.backend();
        tokio::spawn(async move {
            let _node = node;
            std::future::pending::<()>().await;
        });

        let ready = async {
            while !backend.health().ready {
                sleep(Duration::from_millis(10)).await;
            }
        };
        assert!(timeout(Duration::from_secs(30), ready).await.is_ok(), "{:?}", backend.health());
        let (calls, left) = (watch::Sender::new(Vec::new()), watch::Sender::new(Vec::new()));
        let sql = SqlEngine::new(backend.clone(), sessions, sql);
        Arc::new(Self { inner: backend, sql, gate: watch::Sender::new(true), calls, left })
    }

    /// Starts a node, and then pauses time.
    pub(crate) async fn paused() -> Arc<Self> {
        let backend = Self::serving().await;
        tokio::time::pause();
        backend
    }

    /// Waits for the first call of `execute` or `txn`.
    pub(crate) async fn called(&self) {
        let mut calls = self.calls.subscribe();
        let first = timeout(Duration::from_secs(5), calls.wait_for(|calls| !calls.is_empty()));
        first.await.expect("in time").expect("the sender lives");
    }

    /// Records a call, and runs it once the gate is open.
    fn gated<T: 'static>(
        &self,
        context: RequestContext,
        call: BoxFuture<'static, T>,
    ) -> BoxFuture<'static, T> {
        self.calls.send_modify(|calls| calls.push(context));
        let mut gate = self.gate.subscribe();
        Box::pin(async move {
            gate.wait_for(|open| *open).await.expect("the sender lives");
            call.await
        })
    }
}

fn node_options() -> NodeOptions {
    let mut config = Config::default();
    config.node.partitions = 1;
    config.native.addr = "127.0.0.1:0".into();
    config.peer.addr = "127.0.0.1:0".into();
    config.http.addr = "127.0.0.1:0".into();
    let process = ProcessInfo {
        machine: String::new(),
        metrics: Arc::new(String::new),
        version: "test".to_owned(),
        commit: "test".to_owned(),
        control: None,
    };
    let storage = StorageSource::Injected {
        disk: Arc::new(SimDisk::new()),
        engine: Arc::new(MemoryEngine::new()),
        identity: Arc::new(Mutex::new(Identity::fresh(InstanceId(5)))),
        work: DiskWork::Callers,
    };
    NodeOptions { meter: Arc::new(NoMeter), storage, ..NodeOptions::real(config, process) }
}

/// A key or value of the given size.
pub(crate) fn filled(bytes: usize) -> Bytes {
    Bytes::from(vec![b'x'; bytes])
}

type Reply<T> = BoxFuture<'static, Result<T, Error>>;

/// Defines methods, without their `&self`, that call the inner backend. Those with a default are listed only if a listener uses them.
macro_rules! delegate {
    ($(fn $name:ident($($argument:ident: $kind:ty),*) $(-> $result:ty)?;)*) => {
        $(fn $name(&self, $($argument: $kind),*) $(-> $result)? {
            self.inner.$name($($argument),*)
        })*
    };
}

impl KeyValue for TestBackend {
    fn keyspace(&self, name: Option<&str>) -> Result<KeyspaceId, Error> {
        match name {
            Some("panic") => panic!("asked to"),
            _ => self.inner.keyspace(name),
        }
    }

    fn execute(&self, ops: Vec<KeyOp>, context: RequestContext) -> BoxFuture<'static, Vec<OpReply>> {
        self.gated(context, self.inner.execute(ops, context))
    }

    fn txn(&self, request: TxnRequest, context: RequestContext) -> Reply<TxnResponse> {
        self.gated(context, self.inner.txn(request, context))
    }

    fn leave(&self, txns: Vec<TxnId>, user: Option<SignedIn>) {
        self.left.send_modify(|left| left.extend_from_slice(&txns));
        self.inner.leave(txns, user);
    }

    delegate! {
        fn scan(scan: ScanRequest, context: RequestContext) -> Reply<Page>;
        fn scan_packed(scan: &ScanRequest, context: RequestContext) -> Option<PackedEntries>;
        fn begin_session(begin: BeginOptions, context: RequestContext)
            -> BoxFuture<'_, Result<Box<dyn Transaction>, Error>>;
        fn ingest(batches: Vec<SortedBatch>, context: RequestContext) -> Reply<bool>;
        fn changed_keys(start: (KeyspaceId, Bytes), since: Timestamp, context: RequestContext)
            -> Reply<ChangedKeys>;
        fn leads(keyspace: &str, keys: &[Bytes]) -> bool;
    }
}

impl Administration for TestBackend {
    fn remove_node(&self, node: NodeId, context: RequestContext) -> Reply<()> {
        if node == LOST_MEMBER {
            return Box::pin(async { Ok(()) });
        }
        self.inner.remove_node(node, context)
    }

    delegate! {
        fn verify(context: RequestContext) -> Reply<VerifyReport>;
        fn checkpoint(context: RequestContext) -> Reply<CheckpointReport>;
        fn invitations(request: InvitationRequest, context: RequestContext) -> Reply<InvitationResponse>;
        fn keyspaces(request: KeyspaceRequest, context: RequestContext) -> Reply<KeyspaceResponse>;
        fn upgrade(request: UpgradeRequest, context: RequestContext) -> Reply<UpgradeStatus>;
        fn extension(request: Extension, context: RequestContext) -> Reply<Bytes>;
    }
}

impl Authentication for TestBackend {
    delegate! {
        fn sign_in(credentials: Option<Credentials>, from: Option<IpAddr>) -> Reply<Option<SignedIn>>;
        fn sign_in_method(user: &str) -> SignInMethod;
        fn check_proof(user: &str, proof: &Proof) -> Result<(SignedIn, String), Error>;
        fn by_certificate(user: &str) -> Option<SignedIn>;
        fn enter(user: SignedIn) -> Result<Place, Error>;
    }
}

impl Authorization for TestBackend {
    delegate! {
        fn authorize_monitoring(user: Option<SignedIn>) -> Result<(), Error>;
        fn access(request: AccessRequest, context: RequestContext) -> Reply<AccessResponse>;
        fn change_roles(command: AccessCommand, commit: Option<(TxnId, i64)>, context: RequestContext) -> Reply<()>;
        fn await_roles(catalog_version: i64, context: RequestContext) -> Reply<()>;
        fn rules_for(user: Option<SignedIn>) -> (Arc<Rules>, Option<UserId>);
        fn are_rules_current(known: &Rules, signed: Option<SignedIn>, user: Option<UserId>) -> bool;
        fn is_read_only() -> bool;
    }
}

impl Audit for TestBackend {
    delegate! {
        fn report_refused_sign_in(user: &str, from: IpAddr, error: &Error);
        fn check_audit() -> Result<(), Error>;
        fn audit_statement(statement: &str, refusal: Option<&Error>, context: RequestContext);
    }
}

impl ClusterStatus for TestBackend {
    delegate! {
        fn cluster_version() -> ClusterVersion;
        fn topology() -> Topology;
        fn endpoints() -> Vec<Endpoint>;
        fn cluster_view() -> ClusterView;
        fn health() -> Health;
        fn node() -> NodeId;
        fn cluster_id() -> Option<ClusterId>;
    }
}

impl Resources for TestBackend {
    delegate! {
        fn check_memory(bytes: u64) -> Result<(), Error>;
        fn reserve_memory(bytes: u64) -> Result<MemoryReservation, Error>;
        fn memory_limit() -> Option<u64>;
        fn transaction_bounds() -> Bounds;
        fn is_under_pressure() -> bool;
    }
}

impl Notifications for TestBackend {
    delegate! {
        fn announce(announcements: Vec<Announcement>, context: RequestContext) -> Reply<()>;
        fn relay_cancel(request: Announcement, context: RequestContext) -> BoxFuture<'static, ()>;
        fn report_gap(database: Option<String>);
        fn listeners() -> Arc<trandb_backend::Listeners>;
    }
}

impl RemoteSql for TestBackend {
    delegate! {
        fn placed(scan: &ScanRequest) -> Result<Vec<(PartitionId, Option<NodeId>)>, Error>;
        fn fragment(node: NodeId, fragment: Bytes, context: RequestContext) -> Reply<Bytes>;
        fn sole_leader(keyspaces: &mut dyn Iterator<Item = &str>, user: Option<SignedIn>) -> Option<Leader>;
        fn forward(leader: Leader, statement: ForwardedStatement)
            -> BoxFuture<'_, Result<Option<Bytes>, Error>>;
        fn query_sessions(node: NodeId, request: SessionRequest, context: RequestContext)
            -> Reply<Vec<Activity>>;
        fn query_workload(node: NodeId, within: Duration) -> BoxFuture<'_, Option<Bytes>>;
    }
}

impl CatalogLeases for TestBackend {
    delegate! {
        fn begin_commit() -> Box<dyn Send>;
        fn catalog_epoch() -> (u64, u64);
        fn expire_catalogs(is_pending: bool) -> BoxFuture<'static, ()>;
        fn needs_catalog_leases() -> bool;
        fn wait_for_commits() -> BoxFuture<'static, ()>;
    }
}

impl FaultInjection for TestBackend {
    delegate! {
        fn flip_byte(key: EncodedKey, with_digest: bool) -> Reply<()>;
        fn kill_actors(kind: String) -> Reply<()>;
    }
}

impl SqlIdentity for TestBackend {
    delegate! {
        fn for_sql() -> Arc<dyn Backend>;
    }
}
