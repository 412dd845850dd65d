//! [`Client`], the main interface for applications.

use crate::Error;
use crate::dispatch::{Dispatch, Task};
use crate::options::{Addresses, Builder, DURATION_MAX, Options};
use crate::routing::Target;
use crate::scan::{Pages, Source};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use trandb_protocol::access::{AccessRequest, AccessResponse};
use trandb_protocol::change::{Append, Change, Increment};
use trandb_protocol::condition::Condition;
use trandb_protocol::invitations::{InvitationRequest, InvitationResponse};
use trandb_protocol::keyspace::{KeyspaceRequest, KeyspaceResponse};
use trandb_protocol::limits::VALUE_BYTES_MAX;
use trandb_protocol::times::Lifetime;
use trandb_protocol::wire::{
    CheckpointReport, ClusterView, Page, Request, Response, ScanRequest, Topology, TraceContext,
    VerifyReport, Versioned,
};
use trandb_protocol::{NodeId, Timestamp, payload};

/// A handle to a cluster. Clones are cheap and share connections; use one from as many tasks as you like.
///
/// ```no_run
/// # async fn example() -> Result<(), trandb_client::Error> {
/// use trandb_client::Client;
/// let client = Client::connect("127.0.0.1:7400").await?;
/// client.put("greeting", "hello").await?;
/// let found = client.get("greeting").await?.expect("just written");
/// assert_eq!(found.value, "hello");
///
/// // Fails if the key has changed since the get.
/// client.compare_and_set("greeting", found.version, "hello, world").await?;
/// # Ok(()) }
/// ```
///
/// Requests that had no effect are retried until the timeout. A write that may have been applied is never sent again, and fails with `unknown`.
#[derive(Clone)]
pub struct Client {
    pub(crate) dispatch: Arc<Dispatch>,
    pub(crate) timeout: Duration,
    pub(crate) keyspace: Option<String>,
    pub(crate) trace: Option<TraceContext>,
    #[cfg(feature = "sql")]
    pub(crate) pool: Arc<crate::sql::Pool>,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let routes = self.dispatch.routes();
        let addresses: Vec<_> = routes.seeds().iter().map(|node| node.addr()).collect();
        f.debug_struct("Client")
            .field("addresses", &addresses)
            .field("keyspace", &self.keyspace)
            .field("timeout", &self.timeout)
            .finish_non_exhaustive()
    }
}

/// Rejects an oversized value before it is sent.
pub(crate) fn check_value(value: &Bytes) -> Result<(), Error> {
    if value.len() > VALUE_BYTES_MAX {
        return Err(Error::too_large(format!(
            "the value has {} bytes, the limit is {VALUE_BYTES_MAX}",
            value.len()
        )));
    }
    Ok(())
}

/// The result of a write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Written {
    /// The key's new version: the commit timestamp.
    pub version: Timestamp,
    /// The version that it replaced; none if the key had no live value.
    pub previous: Option<Timestamp>,
}

/// The result of an atomic update.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Changed {
    /// The sum of an increment, or the value's new length.
    pub result: i64,
    /// The new and the previous version.
    pub written: Written,
}

impl Client {
    /// Connects to a cluster through one or more native addresses, and discovers the other nodes.
    ///
    /// # Errors
    /// As [`Builder::connect`].
    pub async fn connect(addrs: impl Addresses) -> Result<Self, Error> {
        Self::builder().connect(addrs).await
    }

    /// Returns a builder, for options other than the defaults.
    pub fn builder() -> Builder {
        Builder::default()
    }

    pub(crate) fn new(addrs: Vec<String>, options: Options) -> Result<Self, Error> {
        if addrs.is_empty() {
            return Err(Error::invalid("no address to connect to"));
        }
        let timeout = options.timeout;
        let dispatch = Dispatch::new(addrs, options);
        Ok(Self {
            #[cfg(feature = "sql")]
            pool: crate::sql::Pool::new(dispatch.clone()),
            dispatch,
            timeout,
            keyspace: None,
            trace: None,
        })
    }

    /// Returns the counters of this client and its clones.
    pub fn metrics(&self) -> crate::metrics::Metrics {
        *crate::node::lock(&self.dispatch.metrics)
    }

    pub(crate) async fn reach(&self) -> Result<(), Error> {
        self.dispatch.reach().await
    }

    /// Returns a clone with another timeout for each call, including retries.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(DURATION_MAX), ..self.clone() }
    }

    /// Returns a clone that uses another keyspace.
    #[must_use]
    pub fn with_keyspace(&self, keyspace: impl Into<String>) -> Self {
        Self { keyspace: Some(keyspace.into()), ..self.clone() }
    }

    /// Returns a clone that sends a trace context with its key-value requests.
    #[must_use]
    pub fn with_trace(&self, trace: TraceContext) -> Self {
        Self { trace: Some(trace), ..self.clone() }
    }

    /// Reads a key, linearizably. Returns `None` if it does not exist.
    ///
    /// # Errors
    /// `invalid` for a bad key; `unavailable` or `overloaded` when no node answered in time.
    pub async fn get(&self, key: impl AsRef<[u8]>) -> Result<Option<Versioned>, Error> {
        self.read(key.as_ref(), None).await
    }

    /// Reads a key at a past timestamp, which must be within the retained history.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn get_at(&self, key: impl AsRef<[u8]>, at: Timestamp) -> Result<Option<Versioned>, Error> {
        self.read(key.as_ref(), Some(at)).await
    }

    async fn read(&self, key: &[u8], at: Option<Timestamp>) -> Result<Option<Versioned>, Error> {
        let (key, target) = self.locate(key)?;
        let request = Request::Get { key, at, keyspace: self.keyspace.clone() };
        payload!(self.run(request, target).await?, Response::Value(value) => value)
    }

    /// Returns a key's version, or `None` if it does not exist.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn exists(&self, key: impl AsRef<[u8]>) -> Result<Option<Timestamp>, Error> {
        let (key, target) = self.locate(key.as_ref())?;
        let response = self.run(Request::Exists { key, keyspace: self.keyspace.clone() }, target).await?;
        payload!(response, Response::Exists(version) => version)
    }

    /// Sets a key.
    ///
    /// # Errors
    /// `invalid` for a malformed key, `too_large` for a value over 4 MiB, `unavailable` or `overloaded` if it was not applied in time,
    /// and `unknown` if it may have been applied.
    pub async fn put(&self, key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> Result<Written, Error> {
        self.put_if(key, value, Condition::Any).await
    }

    /// Sets a key if its version is `expected`.
    ///
    /// # Errors
    /// `condition_failed` if it has another one or none; otherwise as [`put`](Self::put).
    pub async fn compare_and_set(
        &self,
        key: impl AsRef<[u8]>,
        expected: Timestamp,
        value: impl Into<Bytes>,
    ) -> Result<Written, Error> {
        self.put_if(key, value, Condition::Version(expected)).await
    }

    /// Sets a key if it does not exist.
    ///
    /// # Errors
    /// `condition_failed` if it exists; otherwise as [`put`](Self::put).
    pub async fn put_if_absent(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<Bytes>,
    ) -> Result<Written, Error> {
        self.put_if(key, value, Condition::Absent).await
    }

    /// Sets the key if `condition` holds.
    ///
    /// # Errors
    /// `condition_failed` if it does not; else as [`put`](Self::put).
    pub async fn put_if(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<Bytes>,
        condition: Condition,
    ) -> Result<Written, Error> {
        self.put_as(key, value, condition, None).await
    }

    /// Sets a key that expires after `ttl`.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::Error> {
    /// client.put_for("session/7", "ada", std::time::Duration::from_secs(1800)).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub async fn put_for(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<Bytes>,
        ttl: Duration,
    ) -> Result<Written, Error> {
        self.put_as(key, value, Condition::Any, Some(ttl.into())).await
    }

    /// Sets a key with a condition and a TTL. `None` uses the keyspace's TTL.
    ///
    /// # Errors
    /// As [`put_if`](Self::put_if).
    pub async fn put_as(
        &self,
        key: impl AsRef<[u8]>,
        value: impl Into<Bytes>,
        condition: Condition,
        lifetime: Option<Lifetime>,
    ) -> Result<Written, Error> {
        let (key, target) = self.locate(key.as_ref())?;
        let value = value.into();
        check_value(&value)?;
        let keyspace = self.keyspace.clone();
        self.write(Request::Put { key, value, condition, keyspace, lifetime }, target).await
    }

    /// Deletes a key. Deleting an absent key succeeds.
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub async fn delete(&self, key: impl AsRef<[u8]>) -> Result<Written, Error> {
        self.delete_if(key, Condition::Any).await
    }

    /// Deletes a key if `condition` holds.
    ///
    /// # Errors
    /// `condition_failed` if it does not; otherwise as [`put`](Self::put).
    pub async fn delete_if(&self, key: impl AsRef<[u8]>, condition: Condition) -> Result<Written, Error> {
        let (key, target) = self.locate(key.as_ref())?;
        self.write(Request::Delete { key, condition, keyspace: self.keyspace.clone() }, target).await
    }

    /// Adds to a value in decimal digits, and returns the sum. An absent key counts as zero.
    ///
    /// # Errors
    /// `invalid` if the value or the sum is not a 64-bit integer; otherwise as [`put`](Self::put).
    pub async fn increment(&self, key: impl AsRef<[u8]>, by: i64) -> Result<i64, Error> {
        let change = Change::Increment(Increment { by });
        Ok(self.change_if(key, change, Condition::Any).await?.result)
    }

    /// Appends to a value, and returns its new length.
    ///
    /// # Errors
    /// `too_large` for a value that would be over 4 MiB; otherwise as [`put`](Self::put).
    pub async fn append(&self, key: impl AsRef<[u8]>, bytes: impl Into<Bytes>) -> Result<usize, Error> {
        let change = Change::Append(Append { bytes: bytes.into() });
        Ok(self.change_if(key, change, Condition::Any).await?.result as usize)
    }

    /// Updates a value atomically on the server, if `condition` holds.
    ///
    /// # Errors
    /// `condition_failed` if it does not, or if the bytes to overwrite differ; `invalid` or `too_large` if the update does not apply to
    /// the value; otherwise as [`put`](Self::put).
    pub async fn change_if(
        &self,
        key: impl AsRef<[u8]>,
        change: Change,
        condition: Condition,
    ) -> Result<Changed, Error> {
        self.change_as(key, change, condition, None).await
    }

    /// Like [`change_if`](Self::change_if), with a TTL for a key that does not exist yet. An existing key keeps its expiry.
    ///
    /// # Errors
    /// As [`change_if`](Self::change_if).
    pub async fn change_as(
        &self,
        key: impl AsRef<[u8]>,
        change: Change,
        condition: Condition,
        lifetime: Option<Lifetime>,
    ) -> Result<Changed, Error> {
        let (key, target) = self.locate(key.as_ref())?;
        let request = Request::Change { key, change, condition, keyspace: self.keyspace.clone(), lifetime };
        let response = self.run(request, target).await?;
        payload!(response, Response::Changed { version, previous, result } => {
            Changed { result, written: Written { version, previous } }
        })
    }

    async fn write(&self, request: Request, target: Target) -> Result<Written, Error> {
        let response = self.run(request, target).await?;
        payload!(response, Response::Written { version, previous } => Written { version, previous })
    }

    /// Returns one page of a range, in key order. All pages of a scan read the same snapshot.
    ///
    /// # Errors
    /// `invalid` for a bad range or cursor; otherwise as [`get`](Self::get).
    pub async fn scan(&self, mut scan: ScanRequest) -> Result<Page, Error> {
        if scan.keyspace.is_none() {
            scan.keyspace.clone_from(&self.keyspace);
        }
        let target = self.dispatch.routes().locate_prefix(scan.keyspace.as_deref(), &scan.prefix);
        payload!(self.run(Request::Scan(scan), target).await?, Response::Page(page) => page)
    }

    /// All pages of a scan, fetched one by one. The request's `limit` is the page size.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::Error> {
    /// use trandb_client::ScanRequest;
    /// let mut pages = client.pages(ScanRequest { prefix: "user/".into(), ..Default::default() });
    /// while let Some(page) = pages.next().await? {
    ///     for entry in page.entries {
    ///         println!("{:?} at {}", entry.key, entry.version);
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    pub fn pages(&self, scan: ScanRequest) -> Pages {
        Pages::new(Source::Client(self.clone()), scan)
    }

    /// Returns the partition map. The client refreshes its own copy automatically.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn topology(&self) -> Result<Topology, Error> {
        match self.run(Request::Topology, Target::Any).await? {
            Response::Topology(topology) => {
                self.dispatch.install(topology.clone());
                Ok(topology)
            }
            _ => Err(Error::unexpected_response()),
        }
    }

    /// Returns the nodes and partitions, as one node sees them.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn cluster_status(&self) -> Result<ClusterView, Error> {
        self.cluster_status_from(Target::Any).await
    }

    /// Returns the nodes and partitions as the first address that the client was given sees them, or another node if that one fails.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn cluster_status_nearby(&self) -> Result<ClusterView, Error> {
        self.cluster_status_from(Target::FirstSeed).await
    }

    async fn cluster_status_from(&self, target: Target) -> Result<ClusterView, Error> {
        payload!(self.run(Request::ClusterStatus, target).await?, Response::Cluster(view) => view)
    }

    /// Compares all replicas' contents, partition by partition.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn verify(&self) -> Result<VerifyReport, Error> {
        payload!(self.run(Request::Verify, Target::Any).await?, Response::Verified(report) => report)
    }

    /// Writes a checkpoint on every replica, which shortens the next restart.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn checkpoint(&self) -> Result<CheckpointReport, Error> {
        payload!(self.run(Request::Checkpoint, Target::Any).await?, Response::Checkpointed(report) => report)
    }

    /// Creates, lists and revokes invitations for new nodes.
    ///
    /// # Errors
    /// As [`get`](Self::get); `not_found` for an invitation that does not exist.
    pub async fn invitations(&self, request: InvitationRequest) -> Result<InvitationResponse, Error> {
        let response = self.run(Request::Invitations(request), Target::Any).await?;
        payload!(response, Response::Invitations(response) => response)
    }

    /// Permanently removes a node that is down. Other nodes take over its replicas.
    ///
    /// # Errors
    /// `not_found` for a node that never was a member, `condition_failed` for one that is up or still needed; otherwise as
    /// [`get`](Self::get).
    pub async fn remove_node(&self, node: NodeId) -> Result<(), Error> {
        payload!(self.run(Request::RemoveNode(node), Target::Any).await?, Response::NodeRemoved => ())
    }

    /// Manages users, roles and tokens.
    ///
    /// # Errors
    /// `invalid` for a malformed request; otherwise as [`get`](Self::get).
    pub async fn access(&self, request: AccessRequest) -> Result<AccessResponse, Error> {
        let response = self.run(Request::Access(request), Target::Any).await?;
        payload!(response, Response::Access(response) => response)
    }

    /// Creates, alters, lists and drops keyspaces.
    ///
    /// # Errors
    /// `not_found` for a missing keyspace, `invalid` for invalid settings; otherwise as [`get`](Self::get).
    pub async fn keyspaces(&self, request: KeyspaceRequest) -> Result<KeyspaceResponse, Error> {
        let changes = request.is_write();
        match self.run(Request::Keyspaces(request), Target::Any).await? {
            Response::Keyspaces(response) => {
                if changes {
                    self.topology().await?;
                }
                Ok(response)
            }
            _ => Err(Error::unexpected_response()),
        }
    }

    /// Checks that a node responds.
    ///
    /// # Errors
    /// As [`get`](Self::get).
    pub async fn ping(&self) -> Result<(), Error> {
        payload!(self.run(Request::Ping, Target::Any).await?, Response::Pong => ())
    }

    fn locate(&self, key: &[u8]) -> Result<(Bytes, Target), Error> {
        let key = Bytes::copy_from_slice(key);
        let target = self.dispatch.routes().locate(self.keyspace.as_deref(), &key)?;
        Ok((key, target))
    }

    async fn run(&self, request: Request, target: Target) -> Result<Response, Error> {
        let deadline = Instant::now() + self.timeout;
        self.dispatch.run(Task { request: request.into(), target, deadline, trace: self.trace }).await
    }
}
