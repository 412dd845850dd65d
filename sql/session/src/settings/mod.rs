//! The settings of a session. `definitions.rs` has those that TranDB interprets, and `listed.rs` the others of PostgreSQL.

pub mod advisor;
mod definitions;
mod listed;
mod rules;
mod statements;
mod view;

pub(super) use definitions::quantity_of;
pub(crate) use rules::AsOf;
pub(crate) use rules::{Rules, is_for_superusers, zone_of};
pub(crate) use statements::show_fields;

use crate::Session;
use definitions::{MESSAGE_LEVELS, REPORTED, Values};
use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};
use std::time::Duration;
use trandb_sql_catalog::store::{Isolation, LockTimeout};
use trandb_sql_exec::kv::Database;
use trandb_sql_expr::functions::names::parse_name;
use trandb_sql_planner::optimize::RuleSet;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{DateOrder, OutputStyle, SettingValues};

/// The setting with which the first schema change of a transaction block runs online too.
pub(crate) const ONLINE_DDL: &str = "trandb.online_ddl";

const CANT_CHANGE_RUNTIME_PARAM: &str = "55P02";

/// The settings that are on while the cluster is read-only.
const RECOVERY: [&str; 2] = ["in_hot_standby", "transaction_read_only"];

/// The defaults of the settings that TranDB does not interpret.
static LISTED: LazyLock<Arc<SettingValues>> = LazyLock::new(|| {
    let mut all = SettingValues::default();
    listed::all().iter().for_each(|own| all.insert(own.name.to_lowercase(), &*own.default));
    Arc::new(all)
});

/// See the [module](self).
#[derive(Debug, Clone)]
pub struct Settings {
    all: Arc<SettingValues>,
    /// The values that `RESET` restores: the built-in ones, and those that the client gave at startup.
    defaults: Arc<SettingValues>,
    known: Arc<Known>,
    pub(crate) roles: Arc<NamedRoles>,
}

/// The roles that `session_authorization` and `role` name. A rollback restores this with the settings, so they can follow a rename again.
#[derive(Debug, Clone)]
pub(crate) struct NamedRoles {
    /// The name of the authenticated user.
    pub(crate) login: String,
    /// The names and OIDs of the others.
    pub(crate) chosen: Vec<(String, u32)>,
}

/// The parsed values of the settings that every statement needs.
#[derive(Debug, Clone, PartialEq)]
pub struct Known {
    pub(crate) session_user: String,
    /// Outside of functions with `SECURITY DEFINER`.
    pub(crate) current_user: String,
    /// False if a query that a policy would filter is to fail instead.
    pub(crate) row_security: bool,
    /// `synchronize_seqscans` is off, as in the sessions of `pg_dump`.
    pub(crate) may_be_dump: bool,
    /// `session_replication_role` is `replica`.
    pub(crate) is_replica: bool,
    /// The default isolation level of transactions.
    pub isolation: Isolation,
    /// Whether transactions are read-only by default.
    pub is_read_only: bool,
    /// `in_hot_standby`.
    pub is_in_recovery: bool,
    /// Statements that run longer are cancelled.
    pub statement_timeout: Option<Duration>,
    /// Transactions that are idle for longer are ended.
    pub idle_timeout: Option<Duration>,
    /// Sessions that are idle for longer outside of a transaction are ended.
    pub idle_session_timeout: Option<Duration>,
    /// `tcp_keepalives_idle`, `tcp_keepalives_interval`, `tcp_keepalives_count` and `tcp_user_timeout`.
    pub keepalives: [u32; 4],
    /// Statements that run longer are logged.
    pub slow_after: Option<Duration>,
    /// The search path.
    pub path: Arc<[String]>,
    /// The time zone's name.
    pub zone: String,
    /// The client sends and receives text in LATIN1 rather than UTF-8.
    pub is_latin1: bool,
    /// The field order of dates in input.
    pub date_order: DateOrder,
    /// The formats of values in results.
    pub style: OutputStyle,
    /// The past time at which transactions read.
    pub as_of: Option<AsOf>,
    /// How old the snapshot of a read-only transaction may be.
    pub(crate) staleness: Option<Duration>,
    /// `trandb.strict_subscriber`.
    pub has_strict_subscriber: bool,
    /// Optimizer rules that do not run.
    pub(crate) disabled_rules: RuleSet,
    pub(crate) lock_timeout: LockTimeout,
    /// `default_transaction_deferrable`.
    pub(crate) is_deferrable: bool,
    /// The setting `is_superuser`, once it is set.
    is_superuser: Option<bool>,
    /// `plpgsql.extra_errors` or `plpgsql.extra_warnings` may enable a check.
    pub(crate) has_extra_checks: bool,
    pub(crate) application_name: Option<String>,
}

/// Settings with their new values. One without a value is removed.
pub(crate) type Changes = Vec<(String, Option<String>)>;

fn changes(old: &Arc<SettingValues>, new: &Arc<SettingValues>) -> Changes {
    if Arc::ptr_eq(old, new) {
        return Vec::new();
    }
    let set = new.iter().filter(|(name, value)| old.get(name) != Some(value));
    let removed = old.iter().filter(|(name, _)| !new.has_own(name));
    set.map(|(name, value)| (name.to_owned(), Some(value.to_owned())))
        .chain(removed.map(|(name, _)| (name.to_owned(), None)))
        .collect()
}

/// Whether a name has TranDB's prefix, but is unknown. It is stored like an application's setting.
fn is_misspelled(name: &str) -> bool {
    name.split_once('.').is_some_and(|(prefix, _)| prefix.eq_ignore_ascii_case("trandb"))
        && definitions::find(name).is_none()
}

fn parse_path(text: &str, user: &str) -> Arc<[String]> {
    let names =
        text.split(',').filter(|name| !name.trim().is_empty()).filter_map(|name| parse_name(name).ok());
    names.map(|name| if name.name == "$user" { user.to_owned() } else { name.name }).collect()
}

impl Known {
    /// Whether values are read and shown in the same way.
    pub(crate) fn has_formats_of(&self, other: &Self) -> bool {
        (&self.zone, self.date_order, self.style) == (&other.zone, other.date_order, other.style)
    }

    /// Whether statements get the same plans.
    pub(crate) fn has_plans_of(&self, other: &Self) -> bool {
        let flags = |known: &Self| (known.row_security, known.as_of.is_some(), known.may_be_dump);
        self.has_formats_of(other)
            && (&self.path, self.disabled_rules, flags(self))
                == (&other.path, other.disabled_rules, flags(other))
    }

    fn of(all: &SettingValues) -> Self {
        let text = |name: &str| all.get(name).unwrap_or_default();
        let time = |name: &str| text(name).parse().ok().map(Duration::from_millis);
        let current_user = text(if text("role") == "none" { "session_authorization" } else { "role" });
        Self {
            session_user: text("session_authorization").to_owned(),
            current_user: current_user.to_owned(),
            row_security: text("row_security") == "on",
            may_be_dump: text("synchronize_seqscans") == "off",
            is_replica: all.get("session_replication_role") == Some("replica"),
            isolation: match text("default_transaction_isolation") {
                "serializable" => Isolation::Serializable,
                "repeatable read" => Isolation::RepeatableRead,
                "read uncommitted" => Isolation::ReadUncommitted,
                _ => Isolation::ReadCommitted,
            },
            is_in_recovery: text("in_hot_standby") == "on",
            is_read_only: text("default_transaction_read_only") == "on",
            statement_timeout: time("statement_timeout").filter(|limit| !limit.is_zero()),
            idle_timeout: time("idle_in_transaction_session_timeout").filter(|limit| !limit.is_zero()),
            idle_session_timeout: time("idle_session_timeout").filter(|limit| !limit.is_zero()),
            keepalives: [
                "tcp_keepalives_idle",
                "tcp_keepalives_interval",
                "tcp_keepalives_count",
                "tcp_user_timeout",
            ]
            .map(|name| text(name).parse().unwrap_or_default()),
            slow_after: time("log_min_duration_statement"),
            path: parse_path(text("search_path"), current_user),
            zone: text("timezone").to_owned(),
            is_latin1: text("client_encoding") == "LATIN1",
            date_order: DateOrder::Mdy.of_style(text("datestyle")).unwrap_or_default(),
            style: OutputStyle::of_settings(all),
            as_of: Some(text("trandb.as_of")).filter(|text| !text.is_empty()).and_then(AsOf::parse),
            staleness: time("trandb.staleness").filter(|age| !age.is_zero()),
            has_strict_subscriber: text("trandb.strict_subscriber") == "on",
            disabled_rules: RuleSet::parse(text("trandb.disabled_rules")).unwrap_or_default(),
            lock_timeout: LockTimeout::new(all.get("lock_timeout")),
            is_deferrable: text("default_transaction_deferrable") == "on",
            is_superuser: all.get("is_superuser").map(|value| value == "on"),
            has_extra_checks: ["plpgsql.extra_errors", "plpgsql.extra_warnings"]
                .into_iter()
                .any(|name| !matches!(text(name), "" | "none")),
            application_name: all.get("application_name").map(str::to_owned),
        }
    }
}

impl Settings {
    /// The settings of a new session.
    pub fn new(user: &str) -> Self {
        static BUILT_IN: LazyLock<SettingValues> = LazyLock::new(|| {
            let mut all = SettingValues::default();
            for &(name, value, _) in definitions::own() {
                all.insert(&*name.to_lowercase().leak(), value);
            }
            all.inherit(LISTED.clone());
            all
        });
        let mut all = BUILT_IN.clone();
        all.insert("session_authorization", user.to_owned());
        let (known, all) = (Arc::new(Known::of(&all)), Arc::new(all));
        let roles = Arc::new(NamedRoles { login: user.to_owned(), chosen: Vec::new() });
        Self { known, defaults: all.clone(), all, roles }
    }

    /// The settings of a new session, including those that describe a node.
    pub(crate) fn on(database: &dyn Database, user: &str) -> Self {
        let mut of_node = SettingValues::default();
        database.server_settings().into_iter().for_each(|(name, value)| of_node.insert(name, value));
        of_node.inherit(LISTED.clone());

        let Self { defaults, mut all, known, roles } = Self::new(user);
        drop(defaults);
        Arc::make_mut(&mut all).inherit(Arc::new(of_node));
        Self { defaults: all.clone(), all, known, roles }
    }

    /// Restores all defaults, except those of the session's roles.
    fn reset_all(&mut self) {
        let old = std::mem::replace(&mut self.all, self.defaults.clone());
        self.keep_placeholders(&old);
        self.take_identity(&old);
    }

    /// Returns to earlier values.
    pub(crate) fn restore(&mut self, earlier: Self) {
        let old = std::mem::replace(self, earlier);
        self.keep_placeholders(&old.all);
    }

    /// As in PostgreSQL, an application's setting is empty rather than unknown once the session has used it.
    fn keep_placeholders(&mut self, old: &Arc<SettingValues>) {
        if Arc::ptr_eq(old, &self.all) {
            return;
        }
        for (name, _) in old.iter().filter(|(name, _)| name.contains('.')) {
            if self.all.get(name).is_none() {
                Arc::make_mut(&mut self.all).insert(name.to_owned(), "");
            }
        }
    }

    /// Undoes `SET ROLE` and `SET SESSION AUTHORIZATION`.
    pub(crate) fn reset_identity(&mut self) {
        self.take_identity(&self.defaults.clone());
    }

    fn take_identity(&mut self, from: &SettingValues) {
        let entries =
            ["role", "session_authorization"].into_iter().filter_map(|name| Some((name, from.get(name)?)));
        self.change(|all| entries.for_each(|(name, value)| all.insert(name, value.to_owned())));
    }

    /// Replaces old names of roles by new ones.
    pub(crate) fn rename_roles(&mut self, renames: &BTreeMap<String, String>) {
        let rename =
            |name: &mut String| renames.get(name.as_str()).into_iter().for_each(|new| name.clone_from(new));
        let rename_in = |all: &mut SettingValues| {
            for setting in ["role", "session_authorization"] {
                if let Some(new) = all.get(setting).and_then(|name| renames.get(name)) {
                    all.insert(setting, new.clone());
                }
            }
        };
        rename_in(Arc::make_mut(&mut self.defaults));
        self.change(rename_in);

        let NamedRoles { login, chosen } = Arc::make_mut(&mut self.roles);
        chosen.iter_mut().map(|(name, _)| name).chain([login]).for_each(rename);
    }

    /// The search path, with `$user` standing for this role.
    pub(crate) fn path_for(&self, user: &str) -> Arc<[String]> {
        parse_path(self.get("search_path").unwrap_or_default(), user)
    }

    /// Whether `client_min_messages` lets notices of this severity through.
    pub fn shows_messages_of(&self, severity: &str) -> bool {
        let rank = |name: &str| MESSAGE_LEVELS.iter().position(|level| level.eq_ignore_ascii_case(name));
        severity == "INFO" || rank(severity) >= self.get("client_min_messages").and_then(rank)
    }

    /// The parsed values that every statement needs.
    #[inline]
    pub fn known(&self) -> &Arc<Known> {
        &self.known
    }

    fn change(&mut self, change: impl FnOnce(&mut SettingValues)) {
        change(Arc::make_mut(&mut self.all));
        self.known = Arc::new(Known::of(&self.all));
    }

    /// Shows the `LC_COLLATE` and `LC_CTYPE` of the session's database.
    pub(crate) fn set_locale(&mut self, (collate, ctype): (Option<String>, Option<String>)) {
        for (name, value) in [("lc_collate", collate), ("lc_ctype", ctype)] {
            let Some(value) = value else { continue };
            Arc::make_mut(&mut self.defaults).insert(name, value.clone());
            self.change(|all| all.insert(name, value));
        }
    }

    /// Sets `is_superuser`, and returns whether that changed it.
    pub(crate) fn set_superuser(&mut self, is_superuser: bool) -> bool {
        let value = if is_superuser { "on" } else { "off" };
        let differs = self.known.is_superuser != Some(is_superuser);
        if differs {
            self.change(|all| all.insert("is_superuser", value));
        }
        differs
    }

    /// Sets `in_hot_standby`, and `transaction_read_only` as `pg_settings` shows it. Returns whether that changed them.
    pub(crate) fn set_in_recovery(&mut self, is_in_recovery: bool) -> bool {
        let differs = self.known.is_in_recovery != is_in_recovery;
        if differs {
            let value = if is_in_recovery { "on" } else { "off" };
            self.change(|all| RECOVERY.into_iter().for_each(|name| all.insert(name, value)));
        }
        differs
    }

    /// Whether the client has changed a setting since startup.
    pub(crate) fn differ_from_defaults(&self) -> bool {
        let differs = |(name, value): (&str, &str)| {
            name != "is_superuser"
                && !RECOVERY.contains(&name)
                && self.defaults.get(name).unwrap_or_default() != value
        };
        !Arc::ptr_eq(&self.all, &self.defaults) && self.all.iter().any(differs)
    }

    /// The changes that turn the current values of `base` into these.
    pub(crate) fn changes_from(&self, base: &Self) -> Changes {
        changes(&base.all, &self.all)
    }

    /// Like `changes_from`, for the values that `RESET` restores.
    pub(crate) fn default_changes_from(&self, base: &Self) -> Changes {
        changes(&base.defaults, &self.defaults)
    }

    /// Applies changes that another node has validated.
    pub(crate) fn apply(&mut self, changes: Changes) {
        self.change(|all| {
            for (name, value) in changes {
                match value {
                    Some(value) => all.insert(name, value),
                    None => all.remove(&name),
                }
            }
        });
    }

    /// All settings.
    pub fn all(&self) -> &Arc<SettingValues> {
        &self.all
    }

    /// The settings that are reported to clients.
    pub fn reported(&self) -> impl Iterator<Item = (&'static str, &str)> {
        REPORTED.iter().filter_map(|name| Some((*name, self.get(name)?)))
    }

    /// The value of a setting.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.all.get(name).or_else(|| self.all.get(&name.to_lowercase()))
    }

    /// Changes a setting, or resets it for `None`. Returns whether the setting is reported to clients.
    ///
    /// # Errors
    /// `42704` for an unknown name, `22023` for an invalid value.
    pub fn set(&mut self, name: &str, value: Option<&str>) -> Result<bool> {
        let defaults = self.defaults.clone();
        let value = value.or_else(|| defaults.get(&name.to_lowercase()));
        let Some(definition @ &(name, default, values)) = definitions::find(name) else {
            // Names with a dot belong to applications.
            if name.contains('.') {
                self.change(|all| all.insert(name.to_lowercase(), value.unwrap_or_default().to_owned()));
                return Ok(false);
            }
            return Err(SqlError::new(
                state::UNDEFINED_OBJECT,
                format!("unrecognized configuration parameter \"{name}\""),
            ));
        };
        if matches!(values, Values::Listed(listed) if !listed.is_settable()) && value != self.get(name) {
            let message = format!("parameter \"{name}\" cannot be changed");
            return Err(SqlError::new(CANT_CHANGE_RUNTIME_PARAM, message));
        }
        if name == "is_superuser" {
            return if value == self.get(name) {
                Ok(false)
            } else {
                Err(SqlError::unsupported(format!("changing {name}")))
            };
        }

        let value = value.unwrap_or(default);
        let stored = rules::parse(definition, value, &self.all).map_err(|hint| {
            SqlError::new(
                state::INVALID_PARAMETER_VALUE,
                format!("invalid value for parameter \"{name}\": \"{value}\""),
            )
            .hint(hint)
        })?;
        self.change(|all| {
            all.insert(name.to_lowercase(), stored);
            if name == "session_authorization" {
                all.insert("role", "none");
            }
        });
        Ok(REPORTED.contains(&name))
    }
}

impl Session {
    /// Makes the current settings those that `RESET` restores.
    pub fn keep_settings_as_defaults(&mut self) {
        self.settings.defaults = self.settings.all.clone();
    }

    /// Restores the settings from before a transaction that was rolled back.
    pub fn restore_settings(&mut self, settings: Settings) {
        self.settings.restore(settings);
        self.has_new_settings = true;
        self.apply_zone_settings();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_settings_are_rejected_by_name() {
        let mut settings = Settings::new("ada");
        assert_eq!(settings.set("nonsense", Some("1")).expect_err("unknown").state(), "42704");
        assert_eq!(settings.set("timezone", Some("Nowhere/Else")).expect_err("unknown").state(), "22023");
        assert_eq!(settings.set("timezone", Some("europe/berlin")), Ok(true));
        assert_eq!(settings.get("TimeZone"), Some("Europe/Berlin"));
        assert_eq!(
            settings.set("client_encoding", Some("EUC_JP")).expect_err("unsupported").state(),
            "22023"
        );
        assert_eq!(settings.set("client_encoding", Some("'utf-8'")), Ok(true));
        assert_eq!(settings.set("statement_timeout", Some("2s")), Ok(false));
        assert_eq!(settings.set("trandb.as_of", Some("soon")).expect_err("is no time").state(), "22023");
        settings.set("trandb.as_of", Some("-10 min")).expect("is a time");
        assert_eq!(settings.known().as_of.map(|as_of| as_of.at(601_000_000)), Some(1_000_000));
        assert_eq!(settings.known().statement_timeout, Some(Duration::from_secs(2)));
        settings.set("search_path", Some("\"$user\", Shop, public")).expect("is a path");
        assert_eq!(settings.known().path[..], ["ada", "shop", "public"]);
        settings.set("search_path", None).expect("has a first value");
        assert_eq!(settings.known().path[..], ["ada", "public"]);
    }
}
