//! The commands that a subscriber sends to its publisher.

use super::lineage::{Log, branch_lsn};
use super::position::WAIT_MICROS_MAX;
use futures_util::future::{BoxFuture, Either, select};
use trandb_sql_catalog::definitions::subscriptions::Subscription;
use trandb_sql_exec::kv::subscriptions::{SUBSCRIBED_SLOTS, Timeline, origin_name};
use trandb_sql_exec::kv::{PublisherConnection, TextRow};
use trandb_sql_expr::functions::text::quote_text;
use trandb_sql_session::Session;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Scalar;
use trandb_sql_types::value::scalars::Lsn;

/// Always quoted, because the publisher may have other keywords.
pub(super) fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

pub(super) fn list(names: &[String], quote: fn(&str) -> String) -> String {
    names.iter().map(|name| quote(name)).collect::<Vec<_>>().join(", ")
}

fn unexpected() -> SqlError {
    SqlError::new(state::PROTOCOL_VIOLATION, "the publisher has returned an unexpected result")
}

fn optional(row: &TextRow, column: usize) -> Option<&str> {
    row.get(column)?.as_deref()
}

fn field(row: &TextRow, column: usize) -> Result<String> {
    optional(row, column).map(str::to_owned).ok_or_else(unexpected)
}

fn first_lsn(rows: &[TextRow], column: usize) -> Result<u64> {
    Ok(Lsn::parse(&field(rows.first().ok_or_else(unexpected)?, column)?)?.0)
}

/// Waits for the publisher. Meanwhile the session can be cancelled, and its transaction stays alive.
async fn wait_for<T>(mut request: BoxFuture<'_, Result<T>>, session: &mut Session) -> Result<T> {
    loop {
        if let Either::Left((result, _)) =
            select(&mut request, session.shared.database.sleep(WAIT_MICROS_MAX)).await
        {
            return result;
        }
        session.check_cancelled()?;
    }
}

/// A connection on behalf of a subscription.
pub(super) struct Publisher {
    pub(super) connection: Box<dyn PublisherConnection>,
    publications: Vec<String>,
    slot: String,
}

impl Publisher {
    pub(super) async fn connect(subscription: &Subscription, session: &mut Session) -> Result<Self> {
        let database = session.shared.database.clone();
        let connection =
            wait_for(database.connect_to_publisher(&subscription.connection, &subscription.name), session)
                .await?;
        Ok(Self {
            connection,
            publications: subscription.publications.clone(),
            slot: subscription.slot.clone().unwrap_or_default(),
        })
    }

    async fn query(&mut self, command: &str, session: &mut Session) -> Result<Vec<TextRow>> {
        wait_for(self.connection.query(command), session).await
    }

    fn published(&self) -> String {
        format!(
            "pg_catalog.pg_publication_tables t WHERE pubname IN ({})",
            list(&self.publications, quote_text)
        )
    }

    pub(super) async fn missing_publications(&mut self, session: &mut Session) -> Result<Vec<String>> {
        let rows = self.query("SELECT pubname FROM pg_catalog.pg_publication", session).await?;
        Ok(self
            .publications
            .iter()
            .filter(|name| rows.iter().all(|row| optional(row, 0) != Some(name.as_str())))
            .cloned()
            .collect())
    }

    /// The schemas and names of the published tables.
    pub(super) async fn tables(&mut self, session: &mut Session) -> Result<Vec<(String, String)>> {
        let query = format!("SELECT DISTINCT schemaname, tablename FROM {}", self.published());
        self.query(&query, session).await?.iter().map(|row| Ok((field(row, 0)?, field(row, 1)?))).collect()
    }

    pub(super) async fn create_slot(&mut self, session: &mut Session) -> Result<()> {
        let command =
            format!("CREATE_REPLICATION_SLOT {} LOGICAL pgoutput NOEXPORT_SNAPSHOT", identifier(&self.slot));
        self.query(&command, session).await.map(drop)
    }

    /// Waits until the slot is not in use. Returns false if it does not exist.
    pub(super) async fn drop_slot(&mut self, session: &mut Session) -> Result<bool> {
        let command = format!("DROP_REPLICATION_SLOT {} WAIT", identifier(&self.slot));
        match self.query(&command, session).await {
            Err(error) if error.code() == state::UNDEFINED_OBJECT => Ok(false),
            other => other.map(|_| true),
        }
    }

    /// Describes its log to a subscription that has followed a timeline. None if it lacks the slot.
    pub(super) async fn log(
        &mut self,
        followed: Option<&Timeline>,
        session: &mut Session,
    ) -> Result<Option<Log>> {
        let query = format!(
            "SELECT confirmed_flush_lsn, extract(epoch FROM pg_catalog.pg_postmaster_start_time()) FROM pg_catalog.pg_replication_slots \
             WHERE slot_name = {} AND plugin = 'pgoutput' AND confirmed_flush_lsn IS NOT NULL",
            quote_text(&self.slot)
        );
        let slots = self.query(&query, session).await?;
        if slots.is_empty() {
            return Ok(None);
        }

        let rows = self.query("IDENTIFY_SYSTEM", session).await?;
        let row = rows.first().ok_or_else(unexpected)?;
        let number = field(row, 1)?.parse().map_err(|_| unexpected())?;
        let timeline = Timeline { system: optional(row, 0).unwrap_or_default().to_owned(), number };
        let branch_lsn = match followed.filter(|old| old.system == timeline.system && old.number < number) {
            Some(old) => {
                let files = self.query(&format!("TIMELINE_HISTORY {number}"), session).await?;
                branch_lsn(&field(files.first().ok_or_else(unexpected)?, 1)?, old.number)
            }
            None => None,
        };
        let (slot_lsn, end_lsn) = (first_lsn(&slots, 0)?, first_lsn(&rows, 2)?);
        let started = optional(&slots[0], 1).map(str::to_owned);
        Ok(Some(Log { timeline, slot_lsn, end_lsn, branch_lsn, started }))
    }

    /// The slot of the publisher's own subscription that has this origin.
    pub(super) async fn slot_of_origin(
        &mut self,
        origin: &str,
        session: &mut Session,
    ) -> Result<Option<String>> {
        let rows = self.query(SUBSCRIBED_SLOTS, session).await?;
        // The origin of an initial copy ends with the OID of its table.
        let has_origin = |oid| format!("{origin}_").starts_with(&format!("{}_", origin_name(oid)));
        let row = rows.iter().find(|row| optional(row, 0).is_some_and(has_origin));
        Ok(row.and_then(|row| optional(row, 1)).map(str::to_owned))
    }

    async fn holds(&mut self, condition: &str, session: &mut Session) -> Result<bool> {
        let rows = self.query(&format!("SELECT {condition}"), session).await?;
        Ok(rows.iter().any(|row| optional(row, 0) == Some("t")))
    }

    pub(super) async fn is_trandb(&mut self, session: &mut Session) -> Result<bool> {
        self.holds("pg_catalog.version() LIKE '%TranDB%'", session).await
    }

    async fn knows_origin_option(&mut self, session: &mut Session) -> Result<bool> {
        let is_recent = "pg_catalog.current_setting('server_version_num')::int >= 160000";
        Ok(self.holds(is_recent, session).await? || self.is_trandb(session).await?)
    }

    pub(super) fn missing_slot(&self) -> SqlError {
        let message =
            format!("the publisher has no replication slot \"{}\" with the plugin pgoutput", self.slot);
        SqlError::new(state::UNDEFINED_OBJECT, message)
    }

    pub(super) async fn start_streaming(
        &mut self,
        lsn: u64,
        subscription: &Subscription,
        session: &mut Session,
    ) -> Result<()> {
        let origin = match subscription.origin {
            Some(origin) if self.knows_origin_option(session).await? => {
                format!(", origin '{}'", origin.name())
            }
            _ => String::new(),
        };
        let command = format!(
            "START_REPLICATION SLOT {} LOGICAL {} (proto_version '1', publication_names '{}'{}{origin})",
            identifier(&self.slot),
            Lsn(lsn),
            list(&self.publications, identifier).replace('\'', "''"),
            if subscription.is_binary { ", binary 'true'" } else { "" },
        );
        self.query(&command, session).await.map(drop)
    }

    /// Begins a transaction that sees exactly the commits before the returned LSN.
    pub(super) async fn begin_snapshot(&mut self, session: &mut Session) -> Result<u64> {
        self.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ", session).await?;
        let slot = format!("trandb_sync_{:x}", session.shared.database.random());
        let command = format!("CREATE_REPLICATION_SLOT {slot} TEMPORARY LOGICAL pgoutput USE_SNAPSHOT");
        first_lsn(&self.query(&command, session).await?, 1)
    }

    /// Starts to copy the published rows of a table. Returns the names of their columns.
    pub(super) async fn start_copy(
        &mut self,
        schema: &str,
        table: &str,
        session: &mut Session,
    ) -> Result<Vec<String>> {
        // Before PostgreSQL 15, the view lacks these two columns.
        let query = format!(
            "SELECT DISTINCT to_json(t) ->> 'attnames', to_json(t) ->> 'rowfilter' FROM {} AND schemaname = {} AND tablename = {}",
            self.published(),
            quote_text(schema),
            quote_text(table)
        );
        let (listed, filter) = restrictions(&self.query(&query, session).await?)?;

        let name = format!("{}.{}", identifier(schema), identifier(table));
        let query = format!(
            "SELECT attname, relkind FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_class c ON c.oid = attrelid \
             WHERE attrelid = {}::regclass AND attnum > 0 AND NOT attisdropped AND attgenerated = '' ORDER BY attnum",
            quote_text(&name)
        );
        let rows = self.query(&query, session).await?;
        let only = if rows.iter().any(|row| optional(row, 1) == Some("p")) { "" } else { "ONLY " };
        let mut columns: Vec<String> = rows.iter().map(|row| field(row, 0)).collect::<Result<_>>()?;
        columns.retain(|column| listed.as_ref().is_none_or(|listed| listed.contains(column)));

        let copy = format!(
            "COPY (SELECT {} FROM {only}{name} WHERE {filter}) TO STDOUT",
            list(&columns, identifier)
        );
        self.query(&copy, session).await?;
        Ok(columns)
    }
}

/// Combines the column lists and the row filters that the publications have for a table.
fn restrictions(rows: &[TextRow]) -> Result<(Option<Vec<String>>, String)> {
    let Some(first) = rows.first() else {
        let error = SqlError::new(state::UNDEFINED_TABLE, "the table is not published");
        return Err(error.hint("Run ALTER SUBSCRIPTION ... REFRESH PUBLICATION."));
    };
    if rows.iter().any(|row| optional(row, 0) != optional(first, 0)) {
        return Err(SqlError::unsupported("a table whose publications have different column lists"));
    }
    let columns = optional(first, 0).map(serde_json::from_str).transpose().map_err(|_| unexpected())?;
    let filters: Vec<String> =
        rows.iter().map(|row| format!("({})", optional(row, 1).unwrap_or("true"))).collect();
    Ok((columns, filters.join(" OR ")))
}
