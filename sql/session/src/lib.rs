//! An SQL session: the transaction, the settings and the statements of one connection.
//! The main type is [`Session`]: it runs a [`Prepared`] statement, and returns an [`Answer`]. Read `execute.rs` first.
//!
//! An autocommit statement is a transaction of its own. After a conflict it is retried here, so at the default isolation level clients
//! never see the error 40001 for such statements.
//!
//! Rare paths are awaited in `Box::pin`. Otherwise their state would be part of the future of every statement, which is copied when it begins.

mod activity;
mod advisor;
mod analyze;
mod answer;
mod authorize;
mod begin;
mod building;
mod catalog_changes;
mod catalog_copy;
mod change_log;
mod channels;
mod constraints;
mod continuous;
mod control;
mod copied_rows;
mod copy;
mod cursors;
mod data;
mod databases;
pub mod decoding;
mod define;
mod ending;
mod execute;
mod explain;
pub mod external;
mod fast_path;
pub mod forwarding;
mod hypertables;
mod identity;
mod index_load;
mod information;
mod ingest;
mod jobs;
mod large_copy;
mod large_objects;
mod memory;
mod migration;
mod modified_rows;
mod natives;
mod notices;
mod online;
mod orphans;
mod placement;
mod planning;
mod plpgsql;
mod prepared;
mod refresh;
mod renamed_roles;
mod roles;
mod routines;
mod savepoints;
mod schema_changes;
mod schema_host;
mod settings;
mod settings_statements;
mod shared;
mod snapshots;
mod stale_reads;
mod statement_cache;
mod subscriptions;
mod system_views;
mod table_locks;
mod table_steps;
mod temporary;
mod triggers;
mod utility;
mod vacuum;

pub use answer::{Answer, Receiver, shown};
pub use copy::{CopyIn, Format};
pub use information::Endpoints;
pub use jobs::{DueJob, JobPhase, JobRun, JobStatus, Schedule, list_jobs};
pub use placement::PolicyScope;
pub use prepared::Prepared;
pub use settings::Settings;
pub use shared::{OfNode, Shared};
pub use statement_cache::StatementKey;
pub use table_locks::TableUsers;

use channels::ChannelActions;
use futures_util::future::BoxFuture;
use planning::Planned;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, PoisonError};
use temporary::Temporary;
use trandb_memory::{Account, Charge};
use trandb_sql_catalog::catalog::{Catalog, ObjectId, Resource, RetainedTypes};
use trandb_sql_catalog::deferred::Deferred;
use trandb_sql_catalog::privileges::Authority;
use trandb_sql_catalog::store::{Begin, TransactionList};
use trandb_sql_ddl::{Keyspaces, OidAllocator};
use trandb_sql_exec::kv::SqlTransaction;
use trandb_sql_exec::lazy::LazySet;
use trandb_sql_exec::locks::Locks;
use trandb_sql_exec::sequences::Given;
use trandb_sql_expr::functions::access::role_id;
use trandb_sql_expr::functions::names::number_of;
use trandb_sql_expr::functions::seeded::SeededRandom;
use trandb_sql_expr::functions::{Environment, cast};
use trandb_sql_planner::bind::Field;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::Statement;
use trandb_sql_types::types::{Modifier, Type};
use trandb_sql_types::value::zone::OwnZone;
use trandb_sql_types::value::{DateOrder, OutputStyle, Value, from_text};

/// The limit on a session's named prepared statements.
const PREPARED_MAX: usize = 10_000;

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

/// An open transaction.
struct Open {
    store: Box<SqlTransaction>,
    begin: Begin,
    /// Its commit validates its reads, even if it has become read-only since it began.
    validates_reads: bool,
    /// It was not started by `BEGIN`, and ends with its statement.
    is_implicit: bool,
    /// A statement has read or written something.
    has_run: bool,
    now: i64,
    catalog: Arc<Catalog>,
    /// The catalog of its first statement, if all statements share one snapshot.
    first_catalog: Option<Arc<Catalog>>,
    /// The catalog that its written rows agree with.
    written_by: Arc<Catalog>,
    has_new_catalog: bool,
    /// The permanent objects in which `catalog` differs from `written_by`.
    changed: Arc<BTreeSet<ObjectId>>,
    logged: change_log::Logged,
    /// The resources that its schema changes have locked in share mode, and then found unchanged.
    share_locked: LazySet<Resource>,
    /// None until its first schema change.
    oids: Option<Arc<OidAllocator>>,
    keyspaces: Keyspaces,
    staged: Vec<online::Staged>,
    /// It is a block whose first schema change has run online.
    has_unlocked_change: bool,
    /// Its commit has begun to change the cluster's users.
    has_changed_roles: bool,
    own: Vec<ObjectId>,
    savepoints: Vec<savepoints::Savepoint>,
    descriptors: large_objects::Descriptors,
    /// Its pending `LISTEN`, `UNLISTEN` and `NOTIFY` actions.
    wanted: ChannelActions,
    /// The size of its notifications, once it has any.
    notified: Option<(usize, Charge)>,
    deferred: Arc<Deferred>,
    modified_rows: modified_rows::UncommittedRows,
    /// See [`OfNode::snapshot_schema_changes`].
    schema_change: Option<Arc<()>>,
    /// The settings before the transaction, for `SET LOCAL` and for a rollback.
    settings: Settings,
    /// Settings that stay after a commit.
    kept_settings: Settings,
}

impl Open {
    /// Whether it has changed objects that other sessions see.
    fn changes_schema(&self) -> bool {
        !self.changed.is_empty()
    }

    /// Whether its commit writes anything.
    fn writes(&self) -> bool {
        !self.store.is_clean() || self.changes_schema()
    }
}

/// A statement, with its position in the text.
pub type Parsed = (Statement, Range<usize>);

/// See the [module](self).
pub struct Session {
    shared: Arc<Shared>,
    user: String,
    connection: i32,
    account: Account,
    /// The memory of its custom settings, once it has had any.
    settings_charge: Option<Charge>,
    /// The addresses of its connection.
    pub endpoints: Endpoints,
    /// The text of the client's running statement.
    query: Option<Arc<str>>,
    seeded: Arc<SeededRandom>,
    /// The current database. `None` for the built-in one.
    database: Option<String>,
    /// The channels that it listens to.
    channels: BTreeSet<String>,
    settings: Settings,
    open: Option<Open>,
    is_failed: bool,
    given: Given,
    locks: Locks,
    /// None until its first table lock.
    table_user: Option<table_locks::Registration>,
    /// If it builds the hidden objects of another session's statement, the transactions of that session.
    building_for: Option<TransactionList>,
    temporary: Temporary,
    /// Dropped types stay defined until the client's next transaction, for variables and for results that are sent after the commit.
    retained_types: Mutex<RetainedTypes>,
    kept_slots: decoding::KeptSlots,
    hypothetical: trandb_sql_catalog::advisor::Hypotheticals,
    prepared: BTreeMap<String, Arc<Prepared>>,
    statement_cache: statement_cache::StatementCache,
    cursors: BTreeMap<String, cursors::Cursor>,
    /// Cancels the running statement. The caller clears it before each statement.
    pub is_cancelled: Arc<AtomicBool>,
    cursors_opened: u64,
    counts: trandb_sql_catalog::counters::Counts,
    /// The role of the running function, if it is not the session's.
    acting: Option<Arc<Authority>>,
    nesting: routines::Nesting,
    routines: routines::Routines,
    notices: notices::Notices,
    /// Set while it runs a statement for a session of another node.
    forwarded: Option<Box<forwarding::Forwarded>>,
    /// A setting that is reported to clients has changed.
    has_new_settings: bool,
    /// Its time zone, within which it has to be polled.
    pub zone: OwnZone,
    zone_name: String,
    date_order: DateOrder,
    style: OutputStyle,
}

impl Session {
    /// A new connection of a user.
    pub fn new(shared: Arc<Shared>, user: &str, connection: i32) -> Self {
        let mut settings = Settings::new(user);
        settings.set_superuser(shared.database.authority().is_superuser());
        settings.set_in_recovery(shared.database.is_in_recovery());
        let account = shared.database.memory_account().for_session(connection);
        Self {
            temporary: Temporary::new(&account),
            account,
            settings_charge: None,
            shared,
            user: user.to_owned(),
            connection,
            endpoints: Endpoints::default(),
            query: None,
            seeded: Arc::default(),
            database: None,
            channels: BTreeSet::new(),
            settings,
            open: None,
            is_failed: false,
            given: Given::default(),
            locks: Locks::default(),
            table_user: None,
            building_for: None,
            retained_types: Mutex::default(),
            kept_slots: BTreeMap::new(),
            hypothetical: Default::default(),
            prepared: BTreeMap::new(),
            statement_cache: Default::default(),
            cursors: BTreeMap::new(),
            is_cancelled: Arc::default(),
            cursors_opened: 0,
            counts: Default::default(),
            acting: None,
            nesting: Default::default(),
            routines: Default::default(),
            notices: Default::default(),
            forwarded: None,
            has_new_settings: false,
            zone: OwnZone::default(),
            zone_name: String::new(),
            date_order: DateOrder::default(),
            style: OutputStyle::default(),
        }
    }

    /// Applies the time zone, date order and output style of the settings.
    fn follow_zone(&mut self) {
        let known = self.settings.known();
        if known.zone != self.zone_name || known.date_order != self.date_order || known.style != self.style {
            self.zone.set(settings::zone_of(&known.zone).unwrap_or_default(), known.date_order, known.style);
            (self.zone_name, self.date_order, self.style) =
                (known.zone.clone(), known.date_order, known.style);
        }
    }

    /// Its transaction status.
    pub fn status(&self) -> Status {
        match &self.open {
            _ if self.is_failed => Status::Failed,
            Some(open) if !open.is_implicit => Status::Open,
            _ => Status::Idle,
        }
    }

    /// Whether it has state that outlives a transaction, so that a pool cannot share it.
    pub fn has_session_state(&self) -> bool {
        self.settings.differ_from_defaults()
            || self.seeded.is_seeded()
            || !self.temporary.is_empty()
            || !self.kept_slots.is_empty()
            || !self.cursors.is_empty()
            || !self.hypothetical.all().is_empty()
            || self.locks.are_held()
    }

    /// Makes `currval` and `lastval` undefined again.
    pub fn discard_sequence_values(&mut self) {
        self.given = Given::default();
    }

    /// Rolls back and releases all resources, after the client has disconnected.
    pub fn end(&mut self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.roll_back().await;
            self.locks.release_all().await;
            self.kept_slots.clear();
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

    /// Its settings.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Takes the pending notices, each with its severity.
    pub fn take_notices(&mut self) -> Vec<(&'static str, SqlError)> {
        self.notices.take()
    }

    /// Whether a setting that is reported to clients has changed since the last call.
    pub fn takes_new_settings(&mut self) -> bool {
        self.follow_recovery();
        std::mem::take(&mut self.has_new_settings)
    }

    /// Updates the settings that show whether the cluster is read-only.
    fn follow_recovery(&mut self) {
        self.has_new_settings |= self.settings.set_in_recovery(self.shared.database.is_in_recovery());
    }

    /// Changes a setting, as a client's startup parameters do.
    ///
    /// # Errors
    /// See [`Settings::set`].
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        self.authorize_setting(name, Some(value))?;
        self.settings.set(name, Some(value)).map(drop)?;
        self.follow_zone();
        Ok(())
    }

    /// The modes of the open transaction, or else of the next one.
    fn modes(&self) -> Begin {
        let known = self.settings.known();
        let next = Begin { isolation: known.isolation, read_only: known.is_read_only, ..Begin::default() };
        self.open.as_ref().map_or(next, |open| open.begin)
    }

    fn environment(&self, catalog: Arc<Catalog>) -> Environment {
        self.environment_as(self.authority(), catalog)
    }

    /// The same for a caller that has the result of [`Self::authority`] already.
    fn environment_as(&self, authority: Arc<Authority>, catalog: Arc<Catalog>) -> Environment {
        let now = self.shared.database.now();
        let seed = now as u64 ^ u64::from(self.connection as u32) << 32 ^ self.shared.database.random();
        let (statement_time, rows_made) =
            self.nesting.outermost.clone().unwrap_or_else(|| (now, Arc::default()));
        let began = self.open.as_ref().map_or(now, |open| open.now);
        self.zone.set_now(began);
        self.retained_types.lock().unwrap_or_else(PoisonError::into_inner).add(&catalog);
        Environment {
            clock: Some(self.shared.clone()),
            path: self.search_path(&authority, &catalog),
            catalog,
            user: self.user.clone(),
            authority,
            now: began,
            modes: self.modes(),
            statement_time,
            connection: self.connection,
            hypothetical: self.hypothetical.clone(),
            settings: self.settings.all().clone(),
            random: AtomicU64::new(seed),
            seeded: Some(self.seeded.clone()),
            pending_settings: Mutex::default(),
            notifications: Mutex::default(),
            rows_made,
            frame: self.nesting.frame.clone(),
            calls: trandb_sql_expr::functions::environment::Calls::new(
                routines::detached_session,
                natives::declarations(),
            ),
            deferred: self.open.as_ref().map_or_else(Arc::default, |open| open.deferred.clone()),
            builds: self.shared.of_node.builds.clone(),
            statements: self.shared.of_node.statements.clone(),
            introspection: Some(&trandb_sql_exec::system::Describer),
            known_semantics: std::sync::OnceLock::new(),
        }
    }

    /// The catalog as its transaction sees it.
    async fn catalog(&self, now: bool) -> Result<Arc<Catalog>> {
        match &self.open {
            Some(open) if open.has_new_catalog || self.nesting.is_catalog_fixed => Ok(open.catalog.clone()),
            _ => self.committed_catalog(now).await,
        }
    }

    /// The catalog without its transaction's changes.
    async fn committed_catalog(&self, now: bool) -> Result<Arc<Catalog>> {
        let catalog = self.shared.catalog(now).await?;
        Ok(self.temporary.with(self.shared.of_database(catalog, self.database.as_ref())))
    }

    /// The current definition of the type with this OID, if there is one.
    ///
    /// # Errors
    /// The catalog cannot be read.
    pub fn type_of(&self, oid: u32) -> BoxFuture<'_, Result<Option<Type>>> {
        Box::pin(async move {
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
        Box::pin(async move {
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
        Box::pin(async move {
            let mut script = trandb_sql_types::parse::script(text, &|_| false)?;
            if !script.long_names.is_empty() {
                // Release 7e9e899 stored long names whole.
                let environment = self.environment(Box::pin(self.catalog(false)).await?);
                let stored = environment.catalog.long_names();
                script = trandb_sql_types::parse::script(text, &|name| {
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
    fn note_failure<T>(&mut self, result: Result<T>) -> Result<T> {
        if result.is_err() && self.open.as_ref().is_some_and(|open| !open.is_implicit) {
            self.is_failed = true;
        }
        result.map_err(|error| self.redacted(error))
    }
}

fn without_transaction() -> SqlError {
    SqlError::internal("a statement has no transaction")
}

fn failed() -> SqlError {
    let message = "current transaction is aborted, commands ignored until end of transaction block";
    SqlError::new(state::IN_FAILED_SQL_TRANSACTION, message)
}

/// Describes the only column of a text result.
fn text_field(name: &str) -> Vec<Field> {
    vec![Field::new(name, Type::Text, Modifier::NONE)]
}
