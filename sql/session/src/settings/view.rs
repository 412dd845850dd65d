//! The rows of `pg_settings`.

use super::Settings;
use super::definitions::{self, Definition, HINTS, Values, quantity_of};
use trandb_sql_catalog::definitions::{PUBLIC_ROLE, SessionDefaults};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::value::{Array, Row, Value};

/// As in PostgreSQL, only `SHOW` displays these.
const UNLISTED: [&str; 4] = ["default_with_oids", "is_superuser", "role", "session_authorization"];

/// The category and the description of a setting.
fn description(name: &str) -> Option<(&'static str, &'static str)> {
    if HINTS.iter().any(|(known, ..)| *known == name) {
        return Some((
            "Version and Platform Compatibility",
            "Tunes PostgreSQL, and has no effect in TranDB.",
        ));
    }
    include_str!("descriptions.txt").split("\n\n").find_map(|section| {
        let (category, lines) = section.split_once('\n')?;
        Some((category, lines.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))?))
    })
}

/// The type and the unit.
fn type_of(&(name, default, values): &Definition) -> (&'static str, Option<&'static str>) {
    match values {
        Values::Switch => ("bool", None),
        Values::OneOf(_) => ("enum", None),
        Values::Integer(..) => ("integer", None),
        Values::Real(_) => ("real", None),
        Values::Duration => ("integer", Some("ms")),
        Values::Memory => ("integer", Some("kB")),
        Values::Fixed if matches!(default, "on" | "off") => ("bool", None),
        Values::Fixed if name.ends_with("_timeout") => ("integer", Some("ms")),
        Values::Fixed if default.parse::<i64>().is_ok() => ("integer", None),
        _ => ("string", None),
    }
}

fn limits(values: Values) -> [Value; 3] {
    match values {
        Values::Integer(min, max) => [min.to_string().into(), max.to_string().into(), Value::Null],
        Values::Real(max) => ["0".into(), format!("{max:?}").trim_end_matches(".0").into(), Value::Null],
        Values::OneOf(names) => {
            [Value::Null, Value::Null, Array::of(names.iter().map(|&name| name.into()).collect()).into()]
        }
        _ => [Value::Null, Value::Null, Value::Null],
    }
}

impl Settings {
    pub(crate) fn rows(&self, environment: &Environment) -> Vec<Row> {
        let listed = definitions::all().filter(|(name, ..)| !UNLISTED.contains(name));
        let mut rows: Vec<Row> = listed.map(|definition| self.row(definition, environment)).collect();
        rows.sort_by_cached_key(|row| row[0].as_text().map(str::to_lowercase));
        rows
    }

    fn row(&self, definition: &Definition, environment: &Environment) -> Row {
        let &(name, default, values) = definition;
        let current = environment.setting(name).unwrap_or_default();
        let initial = self.defaults.get(&name.to_lowercase()).unwrap_or(default);
        let is_fixed = matches!(values, Values::Fixed);
        let source = match is_fixed {
            false if current != initial => "session",
            false if initial != default => self.initial_source(definition, initial, environment),
            _ => "default",
        };

        let optional = |text: Option<&str>| text.map_or(Value::Null, Value::from);
        let in_unit = |text: &str| match values {
            Values::Memory => Value::from(quantity_of(name, Some(text)).to_string()),
            Values::Fixed if name.ends_with("_timeout") => {
                Value::from(quantity_of(name, Some(text)).to_string())
            }
            _ => Value::from(text),
        };
        let ((ty, unit), (category, summary)) = (type_of(definition), description(name).unzip());
        let context = match name {
            _ if is_fixed => "internal",
            "session_replication_role" => "superuser",
            _ => "user",
        };
        let mut row = vec![name.into(), in_unit(&current)];
        row.extend([unit, category, summary, None, Some(context), Some(ty), Some(source)].map(optional));
        row.extend(limits(values));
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
            own.any(|(_, text)| self.parse(definition, text).is_ok_and(|parsed| parsed == value))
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
