//! Change feeds.

use crate::Error;
use crate::client::Client;
use bytes::Bytes;
use futures_util::stream::{self, Stream};
use std::collections::VecDeque;
use trandb_protocol::extension::Extension;
use trandb_protocol::feed::{FeedChange, FeedPosition, WatchPage, WatchRequest, Watched};
use trandb_protocol::{NodeId, Timestamp, codec};

/// The interval of progress events on an idle feed, unless the client's timeout is short.
const PROGRESS_MS: u128 = 1000;

/// An event of a change feed.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct WatchEvent {
    /// The commit timestamp. No later event has one at or below it, so [`Watch::after`] resumes from it.
    pub cursor: Timestamp,
    /// All writes of one transaction to the watched data, in key order. Empty for a progress mark.
    pub changes: Vec<FeedChange>,
    /// The transaction's change of the table's columns as a JSON object; see [`Watch::with_schema_events`]. `changes` may then be empty.
    pub schema: Option<String>,
}

impl WatchEvent {
    fn at(cursor: Timestamp) -> Self {
        Self { cursor, changes: Vec::new(), schema: None }
    }
}

/// A change feed; see [`Client::watch`]. It fetches a page only when its events are needed.
pub struct Watch {
    client: Client,
    request: WatchRequest,
    node: Option<NodeId>,
    ready: VecDeque<WatchEvent>,
    /// The start of a transaction that continues in the next page.
    incomplete: Option<WatchEvent>,
}

impl Client {
    /// Follows the keys with a prefix in this client's keyspace. Transactions arrive whole and in commit order.
    ///
    /// The feed starts at the first call of [`Watch::next`], which returns a progress mark.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::Error> {
    /// let mut feed = client.watch("order/");
    /// loop {
    ///     let event = feed.next().await?;
    ///     for change in &event.changes {
    ///         println!("{:?} is now {:?}", change.key, change.value);
    ///     }
    /// }
    /// # }
    /// ```
    pub fn watch(&self, prefix: impl Into<Bytes>) -> Watch {
        Watch::new(self, Watched::Keys { keyspace: self.keyspace.clone(), prefix: prefix.into() })
    }

    /// Follows a table; keys and rows are JSON objects. `database` is none for the built-in one.
    pub fn watch_table(&self, database: Option<&str>, table: &str) -> Watch {
        Watch::new(self, Watched::Table { database: database.map(str::to_owned), name: table.to_owned() })
    }
}

impl Watch {
    fn new(client: &Client, watched: Watched) -> Self {
        let wait_ms = (client.timeout.as_millis() / 4).min(PROGRESS_MS) as u32;
        let request = WatchRequest { watched, from: None, wait_ms, schema_events: false };
        Self { client: client.clone(), request, node: None, ready: VecDeque::new(), incomplete: None }
    }

    /// Starts after a cursor, or after the snapshot of a scan ([`Page::at`](crate::Page::at)).
    #[must_use]
    pub fn after(self, cursor: Timestamp) -> Self {
        let request = WatchRequest { from: Some(FeedPosition::after(cursor)), ..self.request };
        Self { request, ready: VecDeque::new(), incomplete: None, ..self }
    }

    /// Reports the schema changes of a table in [`WatchEvent::schema`]. Without this, one that alters existing rows ends the feed.
    #[must_use]
    pub fn with_schema_events(mut self) -> Self {
        self.request.schema_events = true;
        self
    }

    /// The next transaction, or a progress mark after a second without one. After an error or a cancellation it can be called again, and
    /// continues without a gap.
    ///
    /// # Errors
    /// `invalid` for a cursor that has expired, `not_found` if the keyspace or table was dropped or its rows were altered by a schema change,
    /// `denied`, and those of [`Client::get`].
    pub async fn next(&mut self) -> Result<WatchEvent, Error> {
        loop {
            if let Some(event) = self.ready.pop_front() {
                return Ok(event);
            }
            let page = self.client.extension(Extension::Watch(self.request.clone()), self.node).await?;
            let page: WatchPage = codec::decode(&page)?;
            if self.request.schema_events && !page.schema_events {
                return Err(Error::invalid(format!("{} has no schema events: upgrade it", page.node)));
            }
            self.add(page);
        }
    }

    fn add(&mut self, WatchPage { changes, position, node, schema, .. }: WatchPage) {
        if let Some(schema) = schema {
            self.incomplete =
                Some(WatchEvent { schema: Some(schema.json), ..WatchEvent::at(schema.version) });
        }
        for change in changes {
            self.ready.extend(self.incomplete.take_if(|event| event.cursor != change.version));
            let event = self.incomplete.get_or_insert(WatchEvent::at(change.version));
            event.changes.push(change);
        }
        if position.key.is_none() {
            self.ready.extend(self.incomplete.take());
            if self.ready.is_empty() {
                self.ready.push_back(WatchEvent::at(position.at));
            }
        }
        (self.request.from, self.node) = (Some(position), Some(node));
    }

    /// The events as a stream, which ends after the first error.
    pub fn into_stream(self) -> impl Stream<Item = Result<WatchEvent, Error>> + Send {
        stream::try_unfold(self, |mut watch| async move { Ok(Some((watch.next().await?, watch))) })
    }
}
