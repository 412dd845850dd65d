//! The state of a session, as functions see it.

use super::routines::CallSignature;
use super::seeded::{SPLIT_MIX_STEP, SeededRandom, split_mix};
use super::variables::Frame;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use trandb_sql_catalog::deferred::Deferred;
use trandb_sql_catalog::definitions::{Catalog, Routine, Semantics, SystemTable, Table, UserType, View};
use trandb_sql_catalog::privileges::Authority;
use trandb_sql_catalog::statistics::{Builds, Statements};
use trandb_sql_catalog::store::Begin;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::zone::{OwnZone, Zone};
use trandb_sql_types::value::{Row, SettingValues, Value};

/// How a query is printed.
#[derive(Debug, Clone, Copy, Default)]
pub struct Layout {
    /// Omits the parentheses that are not needed.
    pub is_pretty: bool,
    /// The items of a list share a line up to this width. A negative one is unlimited.
    pub wrap_column: i32,
}

/// The text of a stored definition.
#[derive(Debug, Clone, Copy)]
pub enum StoredText<'a> {
    /// The query of a view.
    Query(&'a str),
    /// An expression on the rows of a table, if it has one, or the query of a policy.
    Expression(&'a str, Option<&'a Table>),
    /// The condition of a trigger on a table.
    Condition(&'a str, &'a Table),
}

/// Descriptions of the catalog that need the binder, which is a later layer.
pub trait Introspection: std::fmt::Debug + Sync {
    /// Returns a stored query in PostgreSQL's canonical form, with the names that a session needs.
    fn shown_query(&self, text: &str, layout: Layout, environment: &Environment) -> String;

    /// The same for a stored expression, or the stored query of a policy.
    fn shown_expression(
        &self,
        text: &str,
        table: Option<&Table>,
        is_pretty: bool,
        environment: &Environment,
    ) -> String;

    /// The same for the condition of a trigger on a table.
    fn shown_trigger_condition(
        &self,
        text: &str,
        table: &Table,
        is_pretty: bool,
        environment: &Environment,
    ) -> String;

    /// The same for the SQL-standard body of a routine.
    fn shown_body(&self, routine: &Routine, environment: &Environment) -> String;

    /// Reads the canonical form of a definition as the restore of a dump will.
    ///
    /// # Errors
    /// Those that the restore would get.
    fn check_restorable(&self, text: StoredText<'_>, environment: &Environment) -> Result<()>;

    /// Returns the statement that creates a property graph.
    ///
    /// # Errors
    /// Its record is malformed.
    fn graph_statement(&self, graph: &View, environment: &Environment) -> Result<String>;

    /// Returns the query that defines a system table, if there is one.
    fn system_query(&self, table: &SystemTable) -> Option<&'static str>;
    /// Computes the rows of a system table.
    fn rows(&self, table: &SystemTable, environment: &Environment) -> Vec<Row>;
    /// Computes those that have an OID or a name in a column.
    fn rows_with(
        &self,
        table: &SystemTable,
        column: usize,
        value: &Value,
        environment: &Environment,
    ) -> Vec<Row>;
    /// Returns their approximate number.
    fn estimated_rows(&self, table: &SystemTable, environment: &Environment) -> f64;

    /// Checks a value against the constraints of a domain.
    ///
    /// # Errors
    /// `23502` and `23514`.
    fn check_domain(&self, domain: &UserType, value: &Value, environment: &Environment) -> Result<()>;
}

/// Runs user-defined functions without a transaction.
pub trait DetachedSession: Send {
    fn call(
        &mut self,
        routine: &Arc<Routine>,
        types: &Arc<CallSignature>,
        args: &[Value],
        caller: &Environment,
    ) -> Result<Value>;
}

impl std::fmt::Debug for dyn DetachedSession {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("DetachedSession")
    }
}

/// The node's source of randomness, which the simulation seeds.
pub trait Entropy {
    /// A number from a cryptographic generator.
    fn entropy(&self) -> u64;
}

/// The node's clock.
pub trait Clock: Entropy + Send + Sync {
    /// Microseconds since 2000-01-01.
    fn now(&self) -> i64;
}

impl std::fmt::Debug for dyn Clock {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Clock")
    }
}

/// The definitions of settings, which belong to a later layer.
pub trait SettingRules: std::fmt::Debug + Sync {
    /// Checks that the current role may read a setting.
    ///
    /// # Errors
    /// `42501`.
    fn check_read(&self, name: &str, environment: &Environment) -> Result<()>;

    /// Whether the current role may change a setting.
    fn may_change(&self, name: &str, environment: &Environment) -> bool;

    /// The text that is stored for a value. None if it is invalid.
    fn stored_form(&self, name: &str, value: &str, environment: &Environment) -> Option<String>;

    /// The zone of a stored value of `TimeZone`.
    fn zone(&self, value: &str) -> Option<Zone>;
}

type OpenDetached = fn(&Environment) -> Box<dyn DetachedSession>;

/// The state of a statement's calls of user-defined functions.
#[derive(Debug, Default)]
pub struct Calls {
    /// The built-in routines that the session runs.
    pub natives: &'static [Arc<Routine>],
    pub(super) setting_rules: Option<&'static dyn SettingRules>,
    pub(super) zone: Option<OwnZone>,
    open_detached: Option<OpenDetached>,
    detached: Mutex<Option<Box<dyn DetachedSession>>>,
    /// The session's settings after the last call.
    settings: Mutex<Option<Arc<SettingValues>>>,
    /// How often `set_config` or a function has changed them.
    setting_changes: AtomicU64,
}

impl Calls {
    pub fn new(
        open_detached: OpenDetached,
        natives: &'static [Arc<Routine>],
        setting_rules: &'static dyn SettingRules,
        zone: OwnZone,
    ) -> Self {
        Self {
            natives,
            open_detached: Some(open_detached),
            setting_rules: Some(setting_rules),
            zone: Some(zone),
            ..Self::default()
        }
    }
}

/// The calls of a statement that its session applies when it ends.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct SideEffects {
    /// Of `set_config`: the name, the new value, and whether it is local to the transaction.
    pub settings: Vec<(String, Option<String>, bool)>,
    /// Of `pg_notify`: channel and payload.
    pub notifications: Vec<(String, String)>,
}

/// The session state that functions can read.
#[derive(Debug)]
pub struct Environment {
    /// The catalog.
    pub catalog: Arc<Catalog>,
    /// The session's user.
    pub user: String,
    /// That user's privileges.
    pub authority: Arc<Authority>,
    /// The search path.
    pub path: Arc<[String]>,
    /// When the transaction began.
    pub now: i64,
    /// The transaction's modes.
    pub modes: Begin,
    /// When the statement began.
    pub statement_time: i64,
    /// None where a plan fragment runs.
    pub clock: Option<Arc<dyn Clock>>,
    /// The connection ID.
    pub connection: i32,
    /// The session's hypothetical indexes.
    pub hypothetical: trandb_sql_catalog::advisor::Hypotheticals,
    /// Settings by name.
    pub settings: Arc<SettingValues>,
    /// `session_replication_role` disables ordinary triggers and foreign keys.
    pub is_replica: bool,
    /// The state of the random number generator.
    pub random: AtomicU64,
    /// The generator of `setseed`. None outside of a session.
    pub seeded: Option<Arc<SeededRandom>>,
    /// Unset until the first one.
    pub side_effects: OnceLock<Mutex<SideEffects>>,
    /// The number of row IDs that the statement has generated.
    pub rows_made: Arc<AtomicU64>,
    /// The function in which the statement runs.
    pub frame: Frame,
    /// The functions that it calls.
    pub calls: Calls,
    /// Deferred foreign key checks.
    pub deferred: Arc<Deferred>,
    /// This node's statement statistics.
    pub statements: Arc<Statements>,
    /// Indexes that this node is building.
    pub builds: Arc<Builds>,
    /// None where a plan fragment runs, which needs no catalog.
    pub introspection: Option<&'static dyn Introspection>,
    /// See [`Self::semantics`]. A plan fragment brings them along.
    pub known_semantics: OnceLock<Semantics>,
}

impl Environment {
    /// An environment for plan fragments, which know only the start times of the transaction and the statement.
    pub fn of_times((now, statement_time): (i64, i64)) -> Self {
        Self {
            catalog: Arc::default(),
            user: String::new(),
            authority: Authority::internal(),
            path: Arc::default(),
            now,
            modes: Begin::default(),
            statement_time,
            clock: None,
            connection: 0,
            hypothetical: trandb_sql_catalog::advisor::Hypotheticals::default(),
            settings: Arc::default(),
            random: AtomicU64::default(),
            seeded: None,
            side_effects: OnceLock::new(),
            is_replica: false,
            rows_made: Arc::default(),
            frame: Frame::default(),
            calls: Calls::default(),
            deferred: Arc::default(),
            statements: Arc::default(),
            builds: Arc::default(),
            introspection: None,
            known_semantics: OnceLock::new(),
        }
    }

    /// The meaning of the corrected functions in the database.
    pub fn semantics(&self) -> Semantics {
        *self.known_semantics.get_or_init(|| self.catalog.semantics())
    }

    /// Whether the cluster was read-only when the statement began.
    pub fn is_in_recovery(&self) -> bool {
        self.settings.get("in_hot_standby").is_some_and(|value| value == "on")
    }

    /// Checks that the current role may read a setting.
    ///
    /// # Errors
    /// `42501`.
    pub fn check_setting_access(&self, name: &str) -> Result<()> {
        self.calls.setting_rules.map_or(Ok(()), |rules| rules.check_read(&name.to_lowercase(), self))
    }

    /// Whether the current role may change a setting, or remove its stored default.
    pub fn may_change_setting(&self, name: &str) -> bool {
        self.calls.setting_rules.is_none_or(|rules| rules.may_change(&name.to_lowercase(), self))
    }

    /// Returns a setting, including changes by this statement.
    pub fn setting(&self, name: &str) -> Option<String> {
        let name = name.to_lowercase();
        if let Some(mode) = self.modes.shown(self.is_in_recovery()).setting(&name) {
            return Some(mode.to_owned());
        }
        let pending = self.side_effects();
        let setting = pending.settings.iter().rfind(|(wanted, ..)| wanted.to_lowercase() == name);
        let newer = self.calls.settings.lock().unwrap_or_else(PoisonError::into_inner);
        setting
            .and_then(|(_, value, _)| value.clone())
            .or_else(|| newer.as_ref().unwrap_or(&self.settings).get(&name).map(str::to_owned))
    }

    /// Makes [`Self::setting`] show the changes of a function that the statement has called.
    pub fn follow_settings(&self, settings: &Arc<SettingValues>) {
        let before =
            self.calls.settings.lock().unwrap_or_else(PoisonError::into_inner).replace(settings.clone());
        let before = before.as_ref().unwrap_or(&self.settings);
        if !Arc::ptr_eq(before, settings) && before != settings {
            self.calls.setting_changes.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Discards what the calls of a finished statement have left behind.
    #[inline]
    pub fn forget_calls(&mut self) {
        let Calls {
            natives: _,
            setting_rules: _,
            zone: _,
            open_detached: _,
            detached,
            settings,
            setting_changes,
        } = &mut self.calls;
        (*detached, *settings, *setting_changes) = Default::default();
        self.side_effects.take();
    }

    pub(crate) fn side_effects(&self) -> MutexGuard<'_, SideEffects> {
        self.side_effects.get_or_init(Mutex::default).lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes the calls that the session has yet to apply, if there are any.
    #[inline]
    pub fn take_side_effects(&self) -> Option<SideEffects> {
        self.side_effects.get()?;
        Some(std::mem::take(&mut *self.side_effects())).filter(|taken| *taken != SideEffects::default())
    }

    /// Records a call of `set_config`.
    pub(crate) fn change_setting(&self, setting: (String, Option<String>, bool)) {
        self.side_effects().settings.push(setting);
        self.calls.setting_changes.fetch_add(1, Ordering::Relaxed);
    }

    /// A number that changes whenever the statement changes a setting.
    pub fn setting_changes(&self) -> u64 {
        self.calls.setting_changes.load(Ordering::Relaxed)
    }

    /// Calls a user-defined function without an executor. It fails if it uses the database.
    pub(crate) fn call_detached(
        &self,
        routine: &Arc<Routine>,
        types: &Arc<CallSignature>,
        args: &[Value],
    ) -> Result<Value> {
        let open = self
            .calls
            .open_detached
            .ok_or_else(|| SqlError::unsupported("a user-defined function outside of a session"))?;
        let mut session = self.calls.detached.lock().unwrap_or_else(PoisonError::into_inner);
        session.get_or_insert_with(|| open(self)).call(routine, types, args, self)
    }

    /// Returns a stored query as the session would write it.
    pub fn shown_query(&self, text: &str) -> String {
        self.introspection
            .map_or_else(|| text.to_owned(), |layer| layer.shown_query(text, Layout::default(), self))
    }

    /// The same for an expression, over the rows of a table if there is one.
    pub fn shown_expression(&self, text: &str, table: Option<&Table>, is_pretty: bool) -> String {
        self.introspection
            .map_or_else(|| text.to_owned(), |layer| layer.shown_expression(text, table, is_pretty, self))
    }

    /// Returns the rows of a system table that this node knows by itself.
    pub fn system_rows(&self, table: &SystemTable) -> Vec<Row> {
        self.introspection.map(|layer| layer.rows(table, self)).unwrap_or_default()
    }

    /// The current time.
    pub(crate) fn clock(&self) -> i64 {
        self.clock.as_ref().map_or(self.statement_time, |clock| clock.now())
    }

    /// A number that no other random number reveals.
    pub(crate) fn secure_random(&self) -> Result<u64> {
        let node =
            self.clock.as_ref().ok_or_else(|| SqlError::internal("a UUID generator was pushed down"))?;
        Ok(node.entropy())
    }

    /// A random number from a fast generator. One result determines the statement's others.
    pub fn random(&self) -> u64 {
        split_mix(self.random.fetch_add(SPLIT_MIX_STEP, Ordering::Relaxed).wrapping_add(SPLIT_MIX_STEP))
    }

    /// Generates an increasing ID for a row of a table without a primary key.
    pub fn row_id(&self) -> [u8; 16] {
        let number = self.rows_made.fetch_add(1, Ordering::Relaxed) as u32;
        let parts = u128::from(self.statement_time as u64) << 64
            | u128::from(number) << 32
            | u128::from(self.random() as u32);
        parts.to_be_bytes()
    }
}
