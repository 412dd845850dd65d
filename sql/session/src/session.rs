//! The state of a connection, and the catalog that its statements run with.

use crate::access::identity::Chosen;
use crate::environment::SpareEnvironment;
use crate::errors::{check_cancelled, without_transaction};
use crate::forwarding::Forwarded;
use crate::notices::Notices;
use crate::planning::statement_cache::StatementCache;
use crate::routines::{Nesting, Routines};
use crate::schema::table_locks::Registration;
use crate::settings::{Known, zone_of};
use crate::statement::cursors::Cursors;
use crate::temporary::Temporary;
use crate::{Endpoints, Open, Prepared, Settings, Shared};
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, OnceLock};
use trandb_api::boxed;
use trandb_memory::{Account, Charge};
use trandb_sql_catalog::advisor::Hypotheticals;
use trandb_sql_catalog::counters::Counts;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, RetainedTypes};
use trandb_sql_catalog::privileges::Authority;
use trandb_sql_catalog::store::{Begin, TransactionList};
use trandb_sql_exec::kv::UsedTokens;
use trandb_sql_exec::kv::replication::OwnedSlot;
use trandb_sql_exec::locks::{Entry, HeldTables, Locks};
use trandb_sql_exec::sequences::SessionSequences;
use trandb_sql_expr::functions::access::role_id;
use trandb_sql_expr::functions::cast;
use trandb_sql_expr::functions::names::number_of;
use trandb_sql_expr::functions::seeded::SeededRandom;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::Statement;
use trandb_sql_types::parse::{Dialect, script_in};
use trandb_sql_types::value::zone::OwnZone;
use trandb_sql_types::value::{Value, from_text};

/// The transaction status of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// No transaction is open.
    Idle,
    /// A transaction is open.
    Open,
    /// The transaction has failed, and can only be rolled back.
    Failed,
}

/// A statement, with its position in the text.
pub type Parsed = (Statement, Range<usize>);

/// Takes a session's database, and all channels that it listens to.
pub type Subscribe = Box<dyn Fn(Option<&str>, &BTreeSet<String>) + Send + Sync>;

/// The place of the client's running statement among those that it has sent together.
#[derive(Debug, Default)]
pub(crate) struct Batch {
    /// See [`Session::set_extended_query`].
    pub(crate) is_extended_query: bool,
    /// The statement has begun its transaction, and means the same as if no other followed.
    pub(crate) is_first: bool,
    /// The statement cannot share its transaction with later ones.
    pub(crate) commits_at_once: bool,
    /// When the statement arrived, until a transaction takes that as its start.
    pub(crate) transaction_time: Option<i64>,
    /// The same, until the statement's first execution does. Row IDs rely on each execution having its own time.
    pub(crate) statement_time: Option<i64>,
}

/// One connection's SQL session.
pub struct Session {
    pub shared: Arc<Shared>,
    pub(crate) user: String,
    pub connection: i32,
    pub(crate) account: Account,
    /// The memory of its custom settings, once it has had any.
    pub(crate) settings_charge: Option<Charge>,
    /// The addresses of its connection.
    pub endpoints: Endpoints,
    /// The text of the client's running statement.
    pub(crate) query: Option<Arc<str>>,
    pub(crate) seeded: Arc<SeededRandom>,
    /// The current database. `None` for the built-in one.
    pub database: Option<String>,
    /// The OID of that database when the session entered it. Another one may take its name.
    pub(crate) database_id: Option<ObjectId>,
    /// A client's lock on that database.
    pub(crate) database_lock: Option<Entry>,
    /// The channels that it listens to.
    pub(crate) channels: BTreeSet<String>,
    /// Subscribes its client to these channels, whenever they change.
    pub subscribe: Option<Subscribe>,
    pub(crate) batch: Batch,
    pub settings: Settings,
    pub open: Option<Box<Open>>,
    pub is_failed: bool,
    /// See [`Self::set_pipelined`].
    pub(crate) is_pipelined: bool,
    pub(crate) sequence_values: SessionSequences,
    /// Set while the keys of its statement are recorded.
    pub(crate) used_tokens: Option<UsedTokens>,
    pub(crate) locks: Locks,
    /// Unset until its first table lock.
    pub(crate) table_user: OnceLock<Registration>,
    /// The locks of the statements that it has described to its client, which its next transaction takes over.
    pub(crate) parse_locks: HeldTables,
    /// See [`Self::statement_environment`].
    pub(crate) spare_environment: SpareEnvironment,
    /// The empty set that its transactions share until they change the schema.
    pub(crate) no_changes: Arc<BTreeSet<ObjectId>>,
    /// Identifies its latest transaction with table locks.
    pub(crate) lock_number: u32,
    /// If it builds the hidden objects of another session's statement, the transactions of that session.
    pub(crate) building_for: Option<TransactionList>,
    pub(crate) temporary: Temporary,
    /// Dropped types stay defined until the client's next transaction, for variables and for results that are sent after the commit.
    pub(crate) retained_types: Mutex<RetainedTypes>,
    /// The replication slots that the session keeps until it ends: temporary ones, and those of table copies.
    pub slots: BTreeMap<String, Arc<dyn OwnedSlot>>,
    pub(crate) hypothetical: Hypotheticals,
    pub(crate) prepared: BTreeMap<String, Arc<Prepared>>,
    pub(crate) statement_cache: StatementCache,
    pub(crate) cursors: Cursors,
    /// Cancels the running statement. The caller clears it before each statement.
    pub is_cancelled: Arc<AtomicBool>,
    pub(crate) counts: Counts,
    /// The role of the running function, if it is not the session's.
    pub acting: Option<Arc<Authority>>,
    pub(crate) chosen: Option<Chosen>,
    pub nesting: Nesting,
    pub routines: Routines,
    pub notices: Notices,
    /// Set while it runs a statement for a session of another node.
    pub(crate) forwarded: Option<Box<Forwarded>>,
    /// A setting that is reported to clients has changed.
    pub(crate) has_new_settings: bool,
    /// The session's time zone, within which it has to be polled.
    pub zone: OwnZone,
    /// The settings that `zone` was last given.
    zone_settings: Option<Arc<Known>>,
}

impl Session {
    /// A new connection of a user.
    pub fn new(shared: Arc<Shared>, user: &str, connection: i32) -> Self {
        let mut settings = Settings::on(&*shared.database, user);
        settings.set_superuser(shared.database.authority().is_superuser());
        settings.set_in_recovery(shared.database.is_in_recovery());
        let account = shared.database.memory_account().for_session(connection);
        Self {
            temporary: Temporary::new(&account),
            account,
            settings_charge: None,
            lock_number: shared.database.random() as u32,
            shared,
            user: user.to_owned(),
            connection,
            endpoints: Endpoints::default(),
            query: None,
            seeded: Arc::default(),
            database: None,
            database_id: None,
            database_lock: None,
            channels: BTreeSet::new(),
            subscribe: None,
            batch: Batch::default(),
            settings,
            open: None,
            is_failed: false,
            is_pipelined: false,
            sequence_values: SessionSequences::default(),
            used_tokens: None,
            locks: Locks::default(),
            table_user: OnceLock::new(),
            parse_locks: HeldTables::default(),
            spare_environment: SpareEnvironment::default(),
            no_changes: Arc::default(),
            building_for: None,
            retained_types: Mutex::default(),
            slots: BTreeMap::new(),
            hypothetical: Default::default(),
            prepared: BTreeMap::new(),
            statement_cache: Default::default(),
            cursors: Cursors::default(),
            is_cancelled: Arc::default(),
            counts: Default::default(),
            acting: None,
            chosen: None,
            nesting: Default::default(),
            routines: Default::default(),
            notices: Default::default(),
            forwarded: None,
            has_new_settings: false,
            zone: OwnZone::default(),
            zone_settings: Default::default(),
        }
    }

    /// Applies the time zone, date order and output style of the settings.
    #[inline]
    pub fn apply_zone_settings(&mut self) {
        let known = self.settings.known();
        if self.zone_settings.as_ref().is_some_and(|given| Arc::ptr_eq(given, known))
            && !self.zone.is_anticipated()
        {
            return;
        }
        let given = self.zone_settings.replace(known.clone());
        if given.is_none_or(|given| !given.has_formats_of(known)) || self.zone.is_anticipated() {
            self.zone.set(zone_of(&known.zone).unwrap_or_default(), known.date_order, known.style);
        }
    }

    /// The session's transaction status.
    pub fn status(&self) -> Status {
        match &self.open {
            _ if self.is_failed => Status::Failed,
            Some(open) if !open.is_implicit => Status::Open,
            _ => Status::Idle,
        }
    }

    /// Whether it has a transaction, including an implicit one that waits for the end of its batch.
    pub fn is_in_transaction(&self) -> bool {
        self.open.is_some() || self.is_failed
    }

    /// Whether the next statements arrive one by one, as in the extended query protocol, instead of in one text.
    ///
    /// It is then unknown whether another statement will follow, so that must not change a statement's meaning. As in PostgreSQL, the
    /// first one runs as if it were alone, except that it commits with the batch. `CALL` and `DO` may commit at any position.
    pub fn set_extended_query(&mut self, is_extended: bool) {
        self.batch.is_extended_query = is_extended;
    }

    /// Reads the clock for a client's statement that begins now, and for the transaction that it may begin.
    pub fn note_arrival(&mut self) {
        let now = Some(self.shared.database.now());
        (self.batch.transaction_time, self.batch.statement_time) = (now.filter(|_| self.open.is_none()), now);
    }

    /// Follows that statement, and precedes any work that its transaction must not seem to predate.
    pub fn forget_arrival(&mut self) {
        (self.batch.transaction_time, self.batch.statement_time) = (None, None);
    }

    /// Whether its running statement is part of a block, of a function, or of a message with several statements.
    pub(crate) fn is_in_block(&self) -> bool {
        self.is_nested() || !self.batch.is_first
    }

    /// Whether it has state that outlives a transaction, so that a pool cannot share it.
    pub fn has_session_state(&self) -> bool {
        self.settings.differ_from_defaults()
            || self.seeded.is_seeded()
            || !self.temporary.is_empty()
            || !self.slots.is_empty()
            || !self.cursors.by_name.is_empty()
            || !self.hypothetical.all().is_empty()
            || self.locks.are_held()
    }

    /// Makes `currval` and `lastval` undefined again.
    pub fn discard_sequence_values(&mut self) {
        self.sequence_values = SessionSequences::default();
    }

    /// Rolls back and releases all resources, after the client has disconnected.
    pub fn end(&mut self) -> BoxFuture<'_, ()> {
        boxed(|| async move {
            self.roll_back().await;
            self.locks.release_all().await;
            self.slots.clear();
            (self.parse_locks, self.database_lock) = Default::default();
        })
    }

    /// The node's time, in microseconds since 2000.
    pub fn clock_time(&self) -> i64 {
        self.shared.database.now()
    }

    /// The memory limit of a statement, in bytes.
    pub fn bytes_max(&self) -> usize {
        self.shared.statement_bytes_max
    }

    /// The session's settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Takes the pending notices, each with its severity.
    #[inline]
    pub fn take_notices(&mut self) -> Vec<(&'static str, SqlError)> {
        self.notices.take()
    }

    /// Whether a setting that is reported to clients has changed since the last call.
    pub fn takes_new_settings(&mut self) -> bool {
        self.follow_recovery();
        std::mem::take(&mut self.has_new_settings)
    }

    /// Updates the settings that show whether the cluster is read-only.
    pub(crate) fn follow_recovery(&mut self) {
        self.has_new_settings |= self.settings.set_in_recovery(self.shared.database.is_in_recovery());
    }

    /// Changes a setting, as a client's startup parameters do.
    ///
    /// # Errors
    /// See [`Settings::set`].
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        self.authorize_setting(name, Some(value))?;
        self.settings.set(name, Some(value)).map(drop)?;
        self.apply_zone_settings();
        Ok(())
    }

    /// The modes of the open transaction, or else of the next one.
    pub(crate) fn modes(&self) -> Begin {
        let known = self.settings.known();
        let next = Begin { isolation: known.isolation, read_only: known.is_read_only, ..Begin::default() };
        self.open.as_ref().map_or(next, |open| open.begin)
    }

    /// The catalog as its transaction sees it.
    pub async fn catalog(&self, now: bool) -> Result<Arc<Catalog>> {
        match &self.open {
            _ if let Some(catalog) = &self.nesting.shared_catalog => Ok(catalog.clone()),
            Some(open) if open.has_new_catalog || self.nesting.is_catalog_fixed => Ok(open.catalog.clone()),
            _ => self.committed_catalog(now).await,
        }
    }

    /// The catalog without its transaction's changes.
    pub async fn committed_catalog(&self, now: bool) -> Result<Arc<Catalog>> {
        let catalog = self.catalog_view(match (!now).then(|| self.shared.unexpired_catalog()).flatten() {
            Some(catalog) => catalog,
            None => boxed(|| self.shared.catalog(now)).await?,
        });
        self.require_own_database(&catalog)?;
        Ok(catalog)
    }

    /// The current definition of the type with this OID, if there is one.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn type_of(&self, oid: u32) -> BoxFuture<'_, Result<Option<Type>>> {
        boxed(|| async move {
            match Type::of_oid(oid) {
                None => Ok(self.catalog(false).await?.type_of(oid)),
                built_in => Ok(built_in),
            }
        })
    }

    /// Parses a parameter in text format.
    ///
    /// # Errors
    /// The text is not a valid value of the type.
    pub fn read<'f>(&'f self, text: &'f str, ty: Type) -> BoxFuture<'f, Result<Value>> {
        boxed(|| async move {
            if ty.is_object_number() && ty != Type::Oid {
                let environment = self.environment(self.catalog(false).await?);
                return number_of(text, ty, Some(&environment)).map(Value::Int);
            }
            if ty.element().is_some_and(Type::is_catalog_name) {
                let environment = self.environment(self.catalog(false).await?);
                return cast(Value::text(text), Type::Text, ty, Modifier::NONE, false, Some(&environment));
            }
            // `now` and `today` must not mean the time of an earlier transaction.
            if !ty.is_text() && text.contains(['w', 'W', 'y', 'Y']) {
                self.zone
                    .set_now(self.open.as_ref().map_or_else(|| self.shared.database.now(), |open| open.now));
            }
            // Labels may have changed since the statement was prepared.
            let current = if ty.is_user_defined() { self.type_of(ty.oid()).await? } else { None };
            from_text(text, current.unwrap_or(ty))
        })
    }

    /// Parses the statements of a text. Returns each with its bytes in the text.
    ///
    /// # Errors
    /// `42601`.
    pub fn parse<'f>(&'f mut self, text: &'f str) -> BoxFuture<'f, Result<Vec<Parsed>>> {
        self.parse_in(Dialect::Postgres, text)
    }

    /// Parses statements by the rules of a dialect.
    pub(crate) fn parse_in<'f>(
        &'f mut self,
        dialect: Dialect,
        text: &'f str,
    ) -> BoxFuture<'f, Result<Vec<Parsed>>> {
        boxed(|| async move {
            let mut script = script_in(dialect, text, &|_| false)?;
            if !script.long_names.is_empty() {
                // A catalog of cluster version 1 may have names that exceed the limit.
                let environment = self.environment(Box::pin(self.catalog(false)).await?);
                let stored = environment.catalog.long_names();
                script = script_in(dialect, text, &|name| {
                    stored.contains(name) || role_id(name, &environment).is_ok()
                })?;
                let notice = |name: &String| {
                    format!(
                        "identifier \"{name}\" will be truncated to \"{}\"",
                        trandb_sql_types::parse::truncated(name)
                    )
                };
                self.notices.extend(script.long_names.iter().map(|name| ("NOTICE", notice(name))));
            }
            Ok(script.statements)
        })
    }

    /// Marks the open transaction as failed, so that it can only be rolled back.
    pub(crate) fn note_failure<T>(&mut self, result: Result<T>) -> Result<T> {
        if result.is_err() && self.open.as_ref().is_some_and(|open| !open.is_implicit) {
            self.is_failed = true;
        }
        result.map_err(|error| self.redacted(error))
    }

    /// The open transaction of a running statement.
    #[inline]
    pub fn transaction(&mut self) -> &mut Open {
        self.open.as_mut().expect("a statement runs in a transaction")
    }

    pub fn open_catalog(&self) -> Result<Arc<Catalog>> {
        Ok(self.require_open()?.catalog.clone())
    }

    /// The newest catalog that the session has without a request.
    pub fn cached_catalog(&self) -> Arc<Catalog> {
        match &self.open {
            Some(open) if open.has_new_catalog => open.catalog.clone(),
            _ => {
                let committed = self.shared.copy().catalog.clone();
                self.catalog_view(committed)
            }
        }
    }

    /// Between two steps of long work: ends it if the statement is cancelled.
    pub fn check_cancelled(&self) -> Result<()> {
        check_cancelled(&self.is_cancelled)
    }

    pub fn require_open(&self) -> Result<&Open> {
        self.open.as_deref().ok_or_else(without_transaction)
    }

    /// The session's database within a catalog of the node, with its temporary objects.
    pub(crate) fn catalog_view(&self, catalog: Arc<Catalog>) -> Arc<Catalog> {
        self.temporary.with(self.shared.of_database(catalog, self.database.as_ref()))
    }

    /// A session for work in separate transactions. It has the same user, database and settings, and is cancelled with this one.
    pub(crate) fn auxiliary(&self) -> Box<Self> {
        let mut other = Box::new(Self::new(self.shared.clone(), &self.user, self.connection));
        (other.database, other.settings) = (self.database.clone(), self.settings.clone());
        (other.database_id, other.is_cancelled) = (self.database_id, self.is_cancelled.clone());
        other
    }
}
