//! Reads committed transactions in order, each by the catalog of its own time.

use super::command::PluginOption;
use super::history::read_catalog;
use super::options::Options;
use super::origins::{Origin, Origins};
use super::output::{Decoded, Described, Sink};
use super::published::PublishedTables;
use super::slots::require_decoding;
use super::subscribed::Subscribed;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use trandb_sql_catalog::definitions::subscriptions::OriginFilter;
use trandb_sql_catalog::definitions::{Catalog, Object, ObjectId, PUBLIC};
use trandb_sql_session::Session;
use trandb_sql_types::budget::yield_now;
use trandb_sql_types::error::{Result, SqlError, state};

/// Decodes the changes of some publications. A slot must hold its history, and it cannot continue after an error.
pub struct Decoder {
    pub(super) options: Options,
    pub(super) subscribed: Subscribed,
    pub(super) database: ObjectId,
    /// The transactions up to here have been sent. The catalog and the tables are those of this position.
    pub(super) position: u64,
    pub(super) catalog: Arc<Catalog>,
    pub(super) tables: PublishedTables,
    pub(super) described: Described,
    pub(super) origins: Origins,
    /// The session's role is known to have had the right to replicate under this catalog.
    is_authorized: bool,
}

/// The sink for a time at which the session's role could not replicate. The decoder passes that time only if it has no changes.
struct Refusal(SqlError);

impl Sink for Refusal {
    fn send(&mut self, _: Decoded) -> BoxFuture<'_, Result<()>> {
        Box::pin(std::future::ready(Err(self.0.clone())))
    }
}

impl Decoder {
    pub(super) async fn open(
        session: &Session,
        slot: &str,
        position: u64,
        options: &[PluginOption],
    ) -> Result<Self> {
        let (options, catalog) = (Options::parse(options)?, session.committed_catalog(false).await?);
        let past = read_catalog(catalog.emptied(0), position, true, session.shared.replication()?).await?;
        let database = catalog.find_database(catalog.database_name())?;
        let mut decoder = Self {
            origins: Origins::new(slot, options.origin.is_none()),
            subscribed: Subscribed::new(&options.publications, options.is_binary),
            options,
            database,
            position,
            catalog,
            tables: PublishedTables::new(),
            described: Described::new(),
            is_authorized: false,
        };
        decoder.adopt(past, position, session).await?;
        Ok(decoder)
    }

    /// The position up to which it has sent all transactions.
    pub fn position(&self) -> u64 {
        self.position
    }

    /// Sends the next page of transactions, up to a position or else up to the present. Returns whether it has reached that.
    ///
    /// # Errors
    /// `55000` if the history is gone, `42501` for changes that are older than the role's right to them, `42704` for a missing publication, and those of the sink.
    pub fn advance<'a>(
        &'a mut self,
        session: &'a Session,
        upto: Option<u64>,
        sink: &'a mut dyn Sink,
    ) -> BoxFuture<'a, Result<bool>> {
        Box::pin(async move {
            require_decoding(session).await?;
            let history = session.shared.replication()?;
            let upto = match upto {
                Some(upto) => upto,
                None => history.position().await?,
            };
            if self.position < upto {
                let mut refusal = self.authorize(session).await?;
                let sink: &mut dyn Sink = match &mut refusal {
                    Some(refusal) => refusal,
                    None => sink,
                };
                match history.next_schema_change(self.position, upto).await? {
                    Some(at) if at == self.position + 1 => self.send_schema_change(at, session, sink).await?,
                    next if self.catalog.has_legacy_decoding() => {
                        Box::pin(self.send_net_changes(next.map_or(upto, |at| at - 1), session, sink)).await?
                    }
                    next => self.replay(next.map_or(upto, |at| at - 1), session, sink).await?,
                }
            }
            yield_now().await;
            Ok(self.position >= upto)
        })
    }

    /// None if the session's role had the `REPLICATION` attribute at the position, or is a superuser.
    async fn authorize(&mut self, session: &Session) -> Result<Option<Refusal>> {
        if self.is_authorized || session.authority().is_superuser() {
            return Ok(None);
        }
        let present = session.committed_catalog(false).await?;
        let (authority, both) =
            (session.authority(), Catalog::clone(&present).reading(self.position, self.catalog.clone()));
        let rights = authority.rights(&both);
        self.is_authorized = rights.owns_everything || rights.earlier().is_some_and(|then| then.replicates);

        let message = "permission denied to read changes from before the role could use replication";
        let hint = "Read them with a role that could, or skip them with pg_replication_slot_advance.";
        Ok((!self.is_authorized).then(|| Refusal(authority.refusal(message).hint(hint))))
    }

    /// Switches to the catalog of a position, and returns the tables of the previous one.
    async fn adopt(&mut self, mut catalog: Catalog, at: u64, session: &Session) -> Result<PublishedTables> {
        catalog.database = match catalog.object(self.database) {
            _ if self.database == PUBLIC => None,
            Some(Object::Schema(schema)) => schema.database.clone(),
            _ => {
                return Err(SqlError::new(
                    state::INVALID_CATALOG_NAME,
                    "the database of the slot does not exist",
                ));
            }
        };
        (self.catalog, self.is_authorized) = (Arc::new(catalog), false);

        self.subscribed.resolve(&self.catalog, session).await?;

        let (environment, mut tables) =
            (Arc::new(session.unrestricted(self.catalog.clone())), PublishedTables::new());
        let published = Vec::from_iter(
            self.catalog.permanent_tables().filter(|table| self.subscribed.includes(table, &self.catalog)),
        );
        for table in published {
            let keyspace = session.shared.replication()?.keyspace_at(&table.rows.keyspace, at).await?;
            tables.extend(
                self.subscribed.present((table, keyspace), &environment)?.map(|table| (keyspace, table)),
            );
        }
        Ok(std::mem::replace(&mut self.tables, tables))
    }

    async fn send_schema_change(&mut self, at: u64, session: &Session, sink: &mut dyn Sink) -> Result<()> {
        let (history, before) = (session.shared.replication()?, self.catalog.clone());
        let after = read_catalog(Catalog::clone(&before), at, false, history).await?;
        Box::pin(self.subscribed.require_no_gap([&before, &after], at, session)).await?;
        let (changed, is_legacy) =
            (after.changed_ids(&before), before.has_legacy_decoding() || after.has_legacy_decoding());
        if !is_legacy {
            self.replay(at, session, sink).await?;
        }

        for id in changed {
            self.described.remove(&id);
        }
        let tables = self.adopt(after, at, session).await?;
        if is_legacy {
            Box::pin(self.send_net_schema_change((&before, &tables), at, session, sink)).await?;
        }
        Ok(())
    }

    pub(super) fn omits(&self, origin: Option<&Origin>) -> bool {
        origin.is_some() && self.options.origin == Some(OriginFilter::None)
    }
}
