//! Sends the requests that have a frame of their own.

use crate::Error;
use crate::channel::Body;
use crate::client::Client;
use crate::dispatch::Task;
use crate::routing::Target;
use crate::scan::{Pages, Source};
use bytes::Bytes;
use std::time::Duration;
use tokio::time::Instant;
use trandb_protocol::alterations::KeyspaceAlteration;
use trandb_protocol::codec;
use trandb_protocol::colocation::{DatabasePlacement, DatabaseRequest};
use trandb_protocol::extension::{Extension, Part, PartRequest};
use trandb_protocol::jobs::{JobRequest, JobResponse};
use trandb_protocol::keyspace::KeyspaceView;
use trandb_protocol::layout::{FollowerRead, LayoutReport, LayoutRequest};
use trandb_protocol::regions::{PolicyReport, PolicyRequest};
use trandb_protocol::replication::{ReplicationRequest, ReplicationResponse};
use trandb_protocol::wire::{Page, Response, ScanRequest, Versioned};
use trandb_protocol::{ErrorCode, NodeId, Timestamp, payload};

/// The size of a response that arrives in parts. A larger one is `too_large`.
const RESPONSE_BYTES_MAX: u64 = 256 << 20;

/// How often such a response is started if its node fails or discards it.
const STARTS_MAX: usize = 3;

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl Client {
    /// Returns the encoded response. The request goes to `node` if that is healthy.
    pub(crate) async fn extension(&self, extension: Extension, node: Option<NodeId>) -> Result<Bytes, Error> {
        let in_parts = extension.in_parts();
        match (self.one_frame(extension, node).await, in_parts) {
            (Err(refusal), Some(request)) if refusal.code == ErrorCode::TooLarge => {
                Box::pin(self.in_parts(request, node, refusal)).await
            }
            (response, _) => response,
        }
    }

    /// Repeats a request whose response exceeds a frame. If the node cannot decode that, its `refusal` stands.
    async fn in_parts(
        &self,
        request: PartRequest,
        node: Option<NodeId>,
        refusal: Error,
    ) -> Result<Bytes, Error> {
        for _ in 0..STARTS_MAX {
            let first: Part = match self.one_frame(Extension::Part(request.clone()), node).await {
                Err(error) if error.code == ErrorCode::Invalid => return Err(refusal),
                first => codec::decode(&first?)?,
            };
            if first.total > RESPONSE_BYTES_MAX {
                return Err(refusal);
            }
            match self.with_later_parts(first).await {
                Err(error) if error.code == ErrorCode::NotFound => {}
                response => return response,
            }
        }
        Err(Error::unavailable("a large response was interrupted"))
    }

    async fn with_later_parts(&self, first: Part) -> Result<Bytes, Error> {
        let mut response = Vec::with_capacity(first.total as usize);
        response.extend_from_slice(&first.bytes);
        while (response.len() as u64) < first.total {
            let next = Extension::Part(PartRequest::Next(first.id, response.len() as u64));
            let part: Part = codec::decode(&self.one_frame(next, Some(first.node)).await?)?;
            if part.bytes.is_empty() {
                return Err(Error::internal("the node sent an empty part of a response"));
            }
            response.extend_from_slice(&part.bytes);
        }
        Ok(response.into())
    }

    async fn one_frame(&self, extension: Extension, node: Option<NodeId>) -> Result<Bytes, Error> {
        self.frame_to(extension, node.map_or(Target::Any, Target::Node)).await
    }

    pub(crate) async fn frame_to(&self, extension: Extension, target: Target) -> Result<Bytes, Error> {
        let (request, deadline) = (Body::Extension(Box::new(extension)), Instant::now() + self.timeout);
        let response = self.dispatch.run(Task { request, target, deadline, trace: self.trace }).await?;
        payload!(response, Response::Value(Some(response)) => response.value)
    }

    /// For the command line; not a stable interface.
    #[doc(hidden)]
    pub async fn job(&self, request: JobRequest) -> Result<JobResponse, Error> {
        codec::decode(&self.extension(Extension::Job(request), None).await?)
    }

    /// For the command line; not a stable interface.
    #[doc(hidden)]
    pub async fn layout(&self, request: LayoutRequest) -> Result<LayoutReport, Error> {
        codec::decode(&self.extension(Extension::Layout(request), None).await?)
    }

    /// For the command line; not a stable interface.
    #[doc(hidden)]
    pub async fn databases(&self, request: DatabaseRequest) -> Result<Vec<DatabasePlacement>, Error> {
        codec::decode(&self.extension(Extension::Databases(request), None).await?)
    }

    /// For the command line; not a stable interface.
    #[doc(hidden)]
    pub async fn policies(&self, request: PolicyRequest) -> Result<Vec<PolicyReport>, Error> {
        codec::decode(&self.extension(Extension::Policies(request), None).await?)
    }

    /// For the command line; not a stable interface.
    #[doc(hidden)]
    pub async fn alter_keyspace(
        &self,
        name: String,
        alteration: KeyspaceAlteration,
    ) -> Result<KeyspaceView, Error> {
        codec::decode(&self.extension(Extension::AlterKeyspace(name, alteration), None).await?)
    }

    /// For the command line; not a stable interface.
    #[doc(hidden)]
    pub async fn ask_node(&self, node: NodeId, request: Bytes) -> Result<Bytes, Error> {
        self.extension(Extension::Node(node, request), None).await
    }

    /// Reads a key at the first node that this client was given. It is served by that node's replica, or by the nearest one.
    ///
    /// The value may lack the writes of the last `staleness`. With zero the read is linearizable, and costs one small message to the leader.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn get_nearby(
        &self,
        key: impl AsRef<[u8]>,
        staleness: Duration,
    ) -> Result<Option<Versioned>, Error> {
        let read = FollowerRead {
            keyspace: self.keyspace.clone(),
            key: Bytes::copy_from_slice(key.as_ref()),
            staleness_ms: millis(staleness),
        };
        codec::decode(&self.frame_to(Extension::Read(read), Target::FirstSeed).await?)
    }

    /// Returns one page of a range, through the same node as [`get_nearby`](Self::get_nearby). All pages of a scan read the same
    /// snapshot, which is at most `staleness` old, so that the nearest replicas can serve it.
    ///
    /// # Errors
    /// `invalid` if `at` is set or the node does not support it; otherwise as [`scan`](Self::scan).
    pub async fn scan_nearby(&self, mut scan: ScanRequest, staleness: Duration) -> Result<Page, Error> {
        if scan.at.is_some() {
            return Err(Error::invalid("at and staleness cannot be combined"));
        }
        if scan.keyspace.is_none() {
            scan.keyspace.clone_from(&self.keyspace);
        }
        codec::decode(&self.frame_to(Extension::StaleScan(scan, millis(staleness)), Target::FirstSeed).await?)
    }

    /// All pages of a [`scan_nearby`](Self::scan_nearby), fetched one by one. The request's `limit` is the page size.
    pub fn pages_nearby(&self, scan: ScanRequest, staleness: Duration) -> Pages {
        Pages::new(Source::Nearby(self.clone(), staleness), scan)
    }

    /// A snapshot that the nearest replicas can serve, if one is recent enough.
    pub(crate) async fn stale_snapshot(&self, staleness: Duration) -> Result<Option<Timestamp>, Error> {
        codec::decode(&self.frame_to(Extension::StaleSnapshot(millis(staleness)), Target::FirstSeed).await?)
    }

    /// For standby clusters; not a stable interface.
    #[doc(hidden)]
    pub async fn replicate(
        &self,
        request: ReplicationRequest,
        node: Option<NodeId>,
    ) -> Result<ReplicationResponse, Error> {
        codec::decode(&self.extension(Extension::Replication(request), node).await?)
    }
}
