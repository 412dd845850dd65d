//! The rows of `pg_settings`.

use super::Settings;
use super::definitions::{self, Definition, Values, quantity_of};
use super::listed;
use super::rules::{is_for_superusers, may_read, parse};
use trandb_sql_catalog::definitions::{PUBLIC_ROLE, SessionDefaults};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::system::shown_setting;
use trandb_sql_types::value::{Array, Row, Value};

/// Only `SHOW` displays these, because PostgreSQL 15 does not list them.
const UNLISTED: [&str; 5] =
    ["default_with_oids", "is_superuser", "role", "session_authorization", "transaction_timeout"];

fn description(&(name, _, values): &Definition) -> &'static str {
    let own =
        include_str!("descriptions.txt").lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    own.unwrap_or(match values {
        Values::Listed(listed) if listed.is_unchangeable() => "TranDB supports only the default.",
        Values::Listed(listed) if !listed.is_settable() => {
            "Configures PostgreSQL's server, and has no meaning in TranDB."
        }
        _ => "Tunes PostgreSQL, and has no effect in TranDB.",
    })
}

/// The type and the unit.
fn type_of(&(name, _, values): &Definition) -> (&'static str, &'static str) {
    match (values, listed::named(&name.to_lowercase())) {
        (Values::Duration, _) => ("integer", "ms"),
        (_, Some(listed)) => (listed.vartype, listed.unit),
        (Values::Switch, _) => ("bool", ""),
        (Values::OneOf(_), _) => ("enum", ""),
        (Values::Real(_), _) => ("real", ""),
        (Values::Memory, _) => ("integer", "kB"),
        _ => ("string", ""),
    }
}

fn optional(text: &str) -> Value {
    if text.is_empty() { Value::Null } else { text.into() }
}

fn limits(&(name, _, values): &Definition) -> [Value; 3] {
    let labels = |names: &[&str]| match names {
        [] => Value::Null,
        _ => Array::of(names.iter().map(|&name| name.into()).collect()).into(),
    };
    match (values, listed::named(&name.to_lowercase())) {
        (Values::OneOf(names), _) => [Value::Null, Value::Null, labels(names)],
        (_, Some(own)) => [optional(own.limits[0]), optional(own.limits[1]), labels(&own.labels)],
        (Values::Real(max), _) => ["0".into(), max.to_string().into(), Value::Null],
        _ => [Value::Null, Value::Null, Value::Null],
    }
}

/// The settings that the current role may read.
fn visible(environment: &Environment) -> impl Iterator<Item = &'static Definition> {
    let all = definitions::all().iter().filter(|(name, _)| {
        !UNLISTED.contains(&name.as_str()) && may_read(name, &environment.authority, &environment.catalog)
    });
    all.map(|(_, definition)| definition)
}

impl Settings {
    pub(crate) fn rows(&self, environment: &Environment) -> Vec<Row> {
        visible(environment).map(|definition| self.row(definition, environment)).collect()
    }

    /// The rows of `SHOW ALL`.
    pub(super) fn shown_rows(&self, environment: &Environment) -> Vec<Row> {
        let row = |definition @ &(name, ..): &Definition| {
            let value = shown_setting(name, &environment.setting(name).unwrap_or_default());
            vec![name.into(), value.into(), description(definition).into()]
        };
        visible(environment).map(row).collect()
    }

    fn row(&self, definition: &Definition, environment: &Environment) -> Row {
        let (&(name, default, values), key) = (definition, definition.0.to_lowercase());
        let (current, listed) = (environment.setting(name).unwrap_or_default(), listed::named(&key));
        let initial = self.defaults.get(&key).unwrap_or(default);
        let context = match values {
            Values::Fixed => "internal",
            Values::Listed(listed) => listed.context,
            _ if is_for_superusers(&key) => "superuser",
            _ => "user",
        };
        let source = match context {
            "user" | "superuser" if current != initial => "session",
            "user" | "superuser" if initial != default => {
                self.initial_source(definition, initial, environment)
            }
            "internal" => "default",
            _ if initial != default => "configuration file",
            _ => "default",
        };

        let in_unit = |text: &str| match (values, listed.filter(|own| !own.unit.is_empty())) {
            (Values::Duration, _) => Value::from(text),
            (_, Some(listed)) if let Some(number) = listed.number(text) => number.to_string().into(),
            (Values::Memory, _) => quantity_of(name, Some(text)).to_string().into(),
            _ => Value::from(text),
        };
        let ((ty, unit), category) =
            (type_of(definition), listed.map_or("Customized Options", |own| own.category));
        let mut row = vec![name.into(), in_unit(&current)];
        row.extend([unit, category, description(definition), "", context, ty, source].map(optional));
        row.extend(limits(definition));
        row.extend([in_unit(default), in_unit(initial), Value::Null, Value::Null, false.into()]);
        row
    }

    /// Finds the `ALTER ROLE` or `ALTER DATABASE` that explains the value at the start of the session.
    fn initial_source(
        &self,
        definition: &Definition,
        value: &str,
        environment: &Environment,
    ) -> &'static str {
        let (catalog, directory) = (&environment.catalog, environment.directory());
        let stored = catalog.database_access(catalog.own_database_key()).settings;
        let user = directory.named(&environment.user).ok();
        let sets_it = |defaults: &SessionDefaults| {
            let mut own = defaults.iter().filter(|(name, _)| name.eq_ignore_ascii_case(definition.0));
            own.any(|(_, text)| parse(definition, text, &self.all).is_ok_and(|parsed| parsed == value))
        };
        let sources = [
            ("database user", user.and_then(|user| stored.get(&user.id))),
            ("user", user.map(|user| &user.role.settings)),
            ("database", stored.get(&PUBLIC_ROLE)),
        ];
        sources
            .into_iter()
            .find(|(_, defaults)| defaults.is_some_and(sets_it))
            .map_or("client", |(source, _)| source)
    }
}
