//! The same client for programs without an async runtime.

#[cfg(feature = "sql")]
mod sql;
mod txn;

pub use txn::Txn;

use crate::options::{Addresses, Builder};
use crate::{
    AccessRequest, AccessResponse, Batch, Change, Changed, CheckpointReport, ClusterView, Committed,
    Condition, Error, FromValue, InvitationRequest, InvitationResponse, KeyspaceRequest, KeyspaceResponse,
    Lifetime, Metrics, NodeId, Page, Pages, ScanRequest, Timestamp, ToValue, Topology, TxnId, TxnOutcome,
    VerifyReport, Versioned, Watch, WatchEvent, Written,
};
use bytes::Bytes;
use futures_util::StreamExt;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Runtime;

/// A blocking [`Client`](crate::Client). It has its own runtime, and must not be called inside another. Connections make progress
/// only during calls.
///
/// ```no_run
/// # fn example() -> Result<(), trandb_client::Error> {
/// let client = trandb_client::blocking::Client::connect("127.0.0.1:7400")?;
/// client.put("greeting", "hello")?;
/// assert!(client.get("greeting")?.is_some());
/// # Ok(()) }
/// ```
#[derive(Debug, Clone)]
pub struct Client {
    client: crate::Client,
    runtime: Arc<Runtime>,
}

macro_rules! forwards {
    ($($name:ident($($arg:ident: $type:ty),*) -> $output:ty),* $(,)?) => {
        $(
            #[doc = concat!("See [`Client::", stringify!($name), "`](crate::Client::", stringify!($name), ").")]
            ///
            /// # Errors
            /// As for the async method.
            pub fn $name(&self, $($arg: $type),*) -> Result<$output, Error> {
                wait(&self.runtime, self.client.$name($($arg),*))
            }
        )*
    };
}

/// Waits for a call.
fn wait<T>(runtime: &Runtime, call: impl Future<Output = T>) -> T {
    runtime.block_on(async {
        // Lets connections process events that occurred between calls, such as a node's shutdown notice, before anything is sent on them.
        tokio::task::yield_now().await;
        call.await
    })
}

fn iterate(runtime: &Runtime, pages: Pages) -> impl Iterator<Item = Result<Page, Error>> {
    let mut pages = Box::pin(pages.into_stream());
    std::iter::from_fn(move || wait(runtime, pages.next()))
}

impl Client {
    /// See [`Client::connect`](crate::Client::connect).
    ///
    /// # Errors
    /// As for the async method.
    pub fn connect(addrs: impl Addresses) -> Result<Self, Error> {
        Self::connect_with(Builder::default(), addrs)
    }

    /// Connects with other settings than the defaults.
    ///
    /// # Errors
    /// As [`Builder::connect`]; `internal` if the runtime cannot be created.
    pub fn connect_with(builder: Builder, addrs: impl Addresses) -> Result<Self, Error> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| Error::internal(format!("cannot start the async runtime: {error}")))?;
        let client = runtime.block_on(builder.connect(addrs))?;
        Ok(Self { client, runtime: Arc::new(runtime) })
    }

    /// Changes the time limit of each call from here on, retries included.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.client = self.client.with_timeout(timeout);
    }

    /// Changes the keyspace from here on.
    pub fn set_keyspace(&mut self, keyspace: impl Into<String>) {
        self.client = self.client.with_keyspace(keyspace);
    }

    /// See [`Client::watch`](crate::Client::watch) and [`Watch::after`](crate::Watch::after). The iterator never ends.
    pub fn watch(
        &self,
        prefix: impl Into<Bytes>,
        after: Option<Timestamp>,
    ) -> impl Iterator<Item = Result<WatchEvent, Error>> {
        self.events(self.client.watch(prefix), after)
    }

    /// The same for [`Client::watch_table`](crate::Client::watch_table).
    pub fn watch_table(
        &self,
        database: Option<&str>,
        table: &str,
        after: Option<Timestamp>,
    ) -> impl Iterator<Item = Result<WatchEvent, Error>> {
        self.events(self.client.watch_table(database, table), after)
    }

    /// The same with [`Watch::with_schema_events`](crate::Watch::with_schema_events).
    pub fn watch_table_with_schema_events(
        &self,
        database: Option<&str>,
        table: &str,
        after: Option<Timestamp>,
    ) -> impl Iterator<Item = Result<WatchEvent, Error>> {
        self.events(self.client.watch_table(database, table).with_schema_events(), after)
    }

    fn events(
        &self,
        watch: Watch,
        after: Option<Timestamp>,
    ) -> impl Iterator<Item = Result<WatchEvent, Error>> {
        let mut watch = after.into_iter().fold(watch, Watch::after);
        std::iter::repeat_with(move || wait(&self.runtime, watch.next()))
    }

    /// See [`Client::get_as`](crate::Client::get_as).
    pub fn get_as<T: FromValue>(&self, key: impl AsRef<[u8]>) -> Result<Option<T>, Error> {
        wait(&self.runtime, self.client.get_as(key))
    }

    /// See [`Client::pages`](crate::Client::pages). The iterator ends after an error.
    pub fn pages(&self, scan: ScanRequest) -> impl Iterator<Item = Result<Page, Error>> {
        iterate(&self.runtime, self.client.pages(scan))
    }

    /// See [`Client::pages_nearby`](crate::Client::pages_nearby). The iterator ends after an error.
    pub fn pages_nearby(
        &self,
        scan: ScanRequest,
        staleness: Duration,
    ) -> impl Iterator<Item = Result<Page, Error>> {
        iterate(&self.runtime, self.client.pages_nearby(scan, staleness))
    }

    /// See [`Client::metrics`](crate::Client::metrics).
    pub fn metrics(&self) -> Metrics {
        self.client.metrics()
    }

    forwards! {
        get(key: impl AsRef<[u8]>) -> Option<Versioned>,
        get_at(key: impl AsRef<[u8]>, at: Timestamp) -> Option<Versioned>,
        get_nearby(key: impl AsRef<[u8]>, staleness: Duration) -> Option<Versioned>,
        exists(key: impl AsRef<[u8]>) -> Option<Timestamp>,
        put(key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> Written,
        compare_and_set(key: impl AsRef<[u8]>, expected: Timestamp, value: impl Into<Bytes>) -> Written,
        put_if_absent(key: impl AsRef<[u8]>, value: impl Into<Bytes>) -> Written,
        put_if(key: impl AsRef<[u8]>, value: impl Into<Bytes>, condition: Condition) -> Written,
        put_for(key: impl AsRef<[u8]>, value: impl Into<Bytes>, ttl: Duration) -> Written,
        delete(key: impl AsRef<[u8]>) -> Written,
        delete_if(key: impl AsRef<[u8]>, condition: Condition) -> Written,
        increment(key: impl AsRef<[u8]>, by: i64) -> i64,
        append(key: impl AsRef<[u8]>, bytes: impl Into<Bytes>) -> usize,
        change_if(key: impl AsRef<[u8]>, change: Change, condition: Condition) -> Changed,
        change_as(key: impl AsRef<[u8]>, change: Change, condition: Condition, lifetime: Option<Lifetime>) -> Changed,
        set(key: impl AsRef<[u8]>, value: impl ToValue) -> Written,
        delete_range(range: ScanRequest) -> u64,
        scan(scan: ScanRequest) -> Page,
        scan_nearby(scan: ScanRequest, staleness: Duration) -> Page,
        topology() -> Topology,
        cluster_status() -> ClusterView,
        verify() -> VerifyReport,
        checkpoint() -> CheckpointReport,
        invitations(request: InvitationRequest) -> InvitationResponse,
        remove_node(node: NodeId) -> (),
        keyspaces(request: KeyspaceRequest) -> KeyspaceResponse,
        access(request: AccessRequest) -> AccessResponse,
        ping() -> (),
        outcome(txn: TxnId) -> TxnOutcome,
        batch(batch: Batch) -> Committed,
    }
}
