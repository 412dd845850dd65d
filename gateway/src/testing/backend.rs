//! The traits of the backend on the in-memory database.

use super::{FakeDatabase, lock};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::net::IpAddr;
use std::sync::Arc;
use tokio::sync::broadcast;
use trandb_backend::{
    Activity, Administration, Audit, Authentication, Authorization, Backend, BeginSession, CatalogLease,
    CatalogLeases, ChangedKeys, ClusterStatus, Endpoint, FaultInjection, ForwardedStatement, KeyValue,
    Leader, Notifications, OpReply, Place, RemoteSql, RequestContext, Resources, SessionRequest,
    SessionTransaction, SignInMethod, SqlIdentity,
};
use trandb_cluster::access::{
    AccessRequest, AccessResponse, AccessView, AclChange, Credentials, Grant, Hidden, Login, Proof, Rules,
    SignedIn, TokenView, UserId, UserLimits, UserView,
};
use trandb_cluster::extension::Extension;
use trandb_cluster::health::{Health, PartitionsHealth};
use trandb_cluster::ingest::SortedBatch;
use trandb_cluster::invitations::{InvitationRequest, InvitationResponse, InvitationView, MadeInvitation};
use trandb_cluster::keyspace::{
    KeyKind, KeyspaceRequest, KeyspaceResponse, KeyspaceSettings, KeyspaceView, NewKeyspace, Placement,
};
use trandb_cluster::txn::{Bounds, TxnId, TxnRequest, TxnResponse};
use trandb_cluster::upgrade::{UpgradeRequest, UpgradeStatus};
use trandb_cluster::version::ClusterVersion;
use trandb_cluster::wire::{
    Announcement, CheckpointReport, ClusterView, Entry, KeyOp, NodeView, PackedPage, Page, ScanRequest,
    Topology, VerifiedPartition, VerifyReport,
};
use trandb_cluster::{ClusterId, EncodedKey, Epoch, Error, KeyspaceId, NodeId, PartitionId, Timestamp};
use trandb_runtime::password::scram;

impl KeyValue for FakeDatabase {
    fn keyspace(&self, name: Option<&str>) -> Result<KeyspaceId, Error> {
        match name {
            None | Some("default") => Ok(KeyspaceId::DEFAULT),
            Some("other") => Ok(KeyspaceId(2)),
            Some("panic") => panic!("asked to"),
            Some(name) => Err(Error::not_found(format!("no keyspace {name:?}"))),
        }
    }

    fn execute(&self, ops: Vec<KeyOp>, context: RequestContext) -> BoxFuture<'static, Vec<OpReply>> {
        let this = self.clone();
        Box::pin(async move {
            assert!(context.deadline > tokio::time::Instant::now(), "the deadline is over before it begins");
            *lock(&this.last_trace) = context.trace;
            this.calls.send_modify(|calls| *calls += 1);
            this.gate.subscribe().wait_for(|open| *open).await.expect("the sender lives");
            ops.into_iter().map(|op| OpReply { result: this.run(op), forwarded: false }).collect()
        })
    }

    fn scan(&self, scan: ScanRequest, _context: RequestContext) -> BoxFuture<'static, Result<Page, Error>> {
        let map = lock(&self.map);
        let after = scan.cursor.unwrap_or_default();
        let mut entries = map
            .iter()
            .map(|(key, found)| (key.user_key(), found))
            .filter(|(key, _)| key.starts_with(&scan.prefix) && *key > after)
            .map(|(key, found)| Entry { key, value: found.value.clone(), version: found.version });
        let page: Vec<Entry> = entries.by_ref().take(scan.limit as usize).collect();
        let cursor = entries.next().and_then(|_| page.last().map(|entry| entry.key.clone()));
        Box::pin(std::future::ready(Ok(Page { entries: page, cursor, at: Timestamp(7) })))
    }

    fn scan_packed(&self, _scan: &ScanRequest, _context: RequestContext) -> Option<PackedPage> {
        None
    }

    fn txn(
        &self,
        request: TxnRequest,
        context: RequestContext,
    ) -> BoxFuture<'static, Result<TxnResponse, Error>> {
        let this = self.clone();
        Box::pin(async move {
            *lock(&this.last_trace) = context.trace;
            this.calls.send_modify(|calls| *calls += 1);
            this.gate.subscribe().wait_for(|open| *open).await.expect("the sender lives");
            if let Some(error) = lock(&this.failure).clone() {
                return Err(error);
            }
            this.transactions.run(&this.map, request, context.deadline).await
        })
    }

    fn begin_session(
        &self,
        _begin: BeginSession,
        _context: RequestContext,
    ) -> BoxFuture<'_, Result<Box<dyn SessionTransaction>, Error>> {
        Box::pin(std::future::ready(Err(Error::invalid("this database runs no SQL"))))
    }

    fn ingest(
        &self,
        _batches: Vec<SortedBatch>,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<bool, Error>> {
        Box::pin(std::future::ready(Err(Error::denied("the fake database has no SQL"))))
    }

    fn changed_keys(
        &self,
        _start: (KeyspaceId, Bytes),
        _since: Timestamp,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<ChangedKeys, Error>> {
        Box::pin(std::future::ready(Err(Error::denied("the fake database has no SQL"))))
    }

    fn leads(&self, _keyspace: &str, _keys: &[Bytes]) -> bool {
        true
    }

    fn leave(&self, txns: Vec<TxnId>, _user: Option<SignedIn>) {
        lock(&self.left).extend(txns);
    }
}

impl Authentication for FakeDatabase {
    fn sign_in(
        &self,
        credentials: Option<Credentials>,
        _from: Option<IpAddr>,
    ) -> BoxFuture<'static, Result<Option<SignedIn>, Error>> {
        // Any credentials are accepted.
        let signed = credentials.map(|_| SignedIn { user: UserId(1), proof: Proof::Password([0; 8]) });
        Box::pin(std::future::ready(Ok(signed)))
    }

    fn sign_in_method(&self, _user: &str) -> SignInMethod {
        SignInMethod::Trust
    }

    fn check_proof(&self, _user: &str, _proof: &scram::Proof) -> Result<(SignedIn, String), Error> {
        Err(Error::unauthenticated("there are no users"))
    }

    fn by_certificate(&self, _user: &str) -> Option<SignedIn> {
        None
    }

    fn enter(&self, _user: SignedIn) -> Result<Place, Error> {
        Ok(Box::new(()))
    }
}

impl Authorization for FakeDatabase {
    fn authorize_monitoring(&self, _user: Option<SignedIn>) -> Result<(), Error> {
        Ok(())
    }

    fn access(
        &self,
        request: AccessRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<AccessResponse, Error>> {
        let response = match request {
            AccessRequest::List => AccessResponse::All(AccessView {
                users: vec![UserView {
                    name: "ada".to_owned(),
                    roles: vec!["admin".to_owned()],
                    has_password: true,
                    external: false,
                    limits: UserLimits::default(),
                }],
                roles: [("reader".to_owned(), vec![Grant::default()])].into(),
                tokens: vec![TokenView { id: 7, user: "ada".to_owned(), ends_ms: Some(1) }],
            }),
            AccessRequest::MakeToken { .. } => {
                AccessResponse::Token { id: 7, token: Hidden("secret".to_owned()) }
            }
            _ => AccessResponse::Done,
        };
        Box::pin(std::future::ready(Ok(response)))
    }

    fn set_login(
        &self,
        _name: String,
        _login: Login,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::invalid("this database has no SQL")) })
    }

    fn rename_role(
        &self,
        _name: String,
        _to: String,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::invalid("this database has no SQL")) })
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

    fn change_acls(
        &self,
        _changes: Vec<AclChange>,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::unavailable("the node has not joined its cluster yet")) })
    }
}

impl Audit for FakeDatabase {
    fn report_refused_sign_in(&self, _user: &str, _from: IpAddr, _error: &Error) {}

    fn audit_statement(&self, _statement: &str, _refusal: Option<&Error>, _context: RequestContext) {}
}

impl Administration for FakeDatabase {
    fn verify(&self, _context: RequestContext) -> BoxFuture<'static, Result<VerifyReport, Error>> {
        let partition = VerifiedPartition {
            id: PartitionId(1),
            applied: 9,
            replicas: vec![(NodeId(1), Ok("00ff".to_owned())), (NodeId(2), Err("down".to_owned()))],
            keys: 3,
            identical: false,
        };
        Box::pin(std::future::ready(Ok(VerifyReport { identical: false, partitions: vec![partition] })))
    }

    fn checkpoint(&self, _context: RequestContext) -> BoxFuture<'static, Result<CheckpointReport, Error>> {
        let at = |node, reached| (PartitionId(1), NodeId(node), reached);
        let replicas = vec![at(1, Ok(7)), at(2, Err("down".to_owned()))];
        Box::pin(std::future::ready(Ok(CheckpointReport { complete: false, replicas })))
    }

    fn invitations(
        &self,
        request: InvitationRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<InvitationResponse, Error>> {
        let response = match request {
            InvitationRequest::Make { directory, .. } => {
                let given = |what: &str| directory.is_none().then(|| what.to_owned());
                let (token, command) = (given("t0ken"), given("trandb-node --join t0ken"));
                InvitationResponse::Made(MadeInvitation { id: 17, token, command })
            }
            InvitationRequest::List => InvitationResponse::List(vec![InvitationView {
                id: 17,
                state: "open".to_owned(),
                directory: None,
                uses_left: Some(1),
                ends_ms: Some(1_800_000_000_000),
            }]),
            InvitationRequest::Revoke { id: 17 } => InvitationResponse::Revoked,
            InvitationRequest::Revoke { id } => {
                let error = Error::not_found(format!("there is no invitation {id}"));
                return Box::pin(std::future::ready(Err(error)));
            }
        };
        Box::pin(std::future::ready(Ok(response)))
    }

    fn keyspaces(
        &self,
        request: KeyspaceRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<KeyspaceResponse, Error>> {
        let id = |placement, keys| KeyspaceId::new(2, placement, keys);
        let view = |name: String, id, settings: KeyspaceSettings| {
            let partitions = settings.replicas.map_or(Vec::new(), |_| vec![PartitionId(17)]);
            KeyspaceView { name, id, settings, partitions }
        };
        let response = match request {
            KeyspaceRequest::Make(NewKeyspace { name, placement, keys, settings, .. }) => {
                Ok(KeyspaceResponse::Is(view(name, id(placement, keys), settings)))
            }
            KeyspaceRequest::Alter { name, settings } => {
                Ok(KeyspaceResponse::Is(view(name, id(Placement::Hash, KeyKind::Text), settings)))
            }
            KeyspaceRequest::List => Ok(KeyspaceResponse::List(vec![view(
                "default".to_owned(),
                KeyspaceId::DEFAULT,
                KeyspaceSettings::default(),
            )])),
            KeyspaceRequest::Drop { name } if name == "other" => Ok(KeyspaceResponse::Dropped),
            KeyspaceRequest::Drop { name } => Err(Error::not_found(format!("no keyspace {name:?}"))),
        };
        Box::pin(std::future::ready(response))
    }

    fn remove_node(&self, node: NodeId, _context: RequestContext) -> BoxFuture<'static, Result<(), Error>> {
        let result = match node {
            NodeId(3) => Ok(()),
            node => Err(Error::condition_failed(format!("{node} is up"))),
        };
        Box::pin(std::future::ready(result))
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

impl ClusterStatus for FakeDatabase {
    fn cluster_version(&self) -> ClusterVersion {
        ClusterVersion::CURRENT
    }

    fn topology(&self) -> Topology {
        Topology { epoch: Epoch(4), ..Topology::default() }
    }

    fn endpoints(&self) -> Vec<Endpoint> {
        Vec::new()
    }

    fn cluster_view(&self) -> ClusterView {
        let node = NodeView {
            id: NodeId(1),
            state: "up".to_owned(),
            peer: "127.0.0.1:7401".to_owned(),
            http: "127.0.0.1:7402".to_owned(),
            native: "127.0.0.1:7400".to_owned(),
            leads: 17,
            group: "europe".to_owned(),
        };
        ClusterView { cluster_id: Some(ClusterId(10)), nodes: vec![node], ..ClusterView::default() }
    }

    fn health(&self) -> Health {
        let failure = lock(&self.failure);
        Health {
            ready: failure.is_none(),
            reasons: failure.iter().map(|error| error.message.clone()).collect(),
            details: vec!["all is made up".to_owned()],
            partitions: PartitionsHealth::default(),
        }
    }

    fn node(&self) -> NodeId {
        NodeId(1)
    }

    fn cluster_id(&self) -> Option<ClusterId> {
        Some(ClusterId(10))
    }
}

impl Resources for FakeDatabase {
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

impl Notifications for FakeDatabase {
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

    fn announcements(&self) -> Option<broadcast::Receiver<Arc<Announcement>>> {
        None
    }
}

impl RemoteSql for FakeDatabase {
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

    fn ask_sessions(
        &self,
        _node: NodeId,
        _request: SessionRequest,
        _context: RequestContext,
    ) -> BoxFuture<'static, Result<Vec<Activity>, Error>> {
        Box::pin(async { Err(Error::unavailable("the node has not joined its cluster yet")) })
    }

    fn ask_workload(&self, _node: NodeId, _within: std::time::Duration) -> BoxFuture<'_, Option<Bytes>> {
        Box::pin(std::future::ready(None))
    }
}

impl CatalogLeases for FakeDatabase {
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

    fn set_catalog_lease(&self, _txn: TxnId, _lease: CatalogLease) {}

    fn wait_for_commits(&self) -> BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}

impl FaultInjection for FakeDatabase {
    fn flip_byte(&self, _key: EncodedKey, _with_digest: bool) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::not_found("there is no memory here")) })
    }

    fn kill_actors(&self, _kind: String) -> BoxFuture<'static, Result<(), Error>> {
        Box::pin(async { Err(Error::not_found("no such actor")) })
    }
}

impl SqlIdentity for FakeDatabase {
    fn for_sql(&self) -> Option<Arc<dyn Backend>> {
        None
    }
}
