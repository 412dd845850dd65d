//! The settings of the PostgreSQL server that change the results of queries. `pg_dump` has only those of the database.

use super::connection::{Connection, Result, STYLES, identifier};
use super::source::Source;

/// The `value` of the setting `name`, as `SET` takes it. Each element of a search path is a literal of its own.
pub(super) const QUOTED_VALUE: &str = r#"CASE WHEN name <> 'search_path' THEN quote_literal(value) ELSE (
    SELECT coalesce(string_agg(quote_literal(coalesce(replace(part[1], '""', '"'), lower(part[2]))), ', '), quote_literal(''))
    FROM regexp_matches(value, '"((?:[^"]|"")*)"|([^",\s]+)', 'g') part) END"#;

/// The settings that become those of the new database, if the server's configuration has them.
const CARRIED: &str = "'TimeZone', 'DateStyle', 'IntervalStyle', 'extra_float_digits', 'bytea_output', 'search_path',
    'default_text_search_config', 'default_transaction_isolation', 'standard_conforming_strings', 'transform_null_equals',
    'array_nulls', 'timezone_abbreviations', 'xmloption', 'xmlbinary'";

/// Each setting, with the origin of the value that the session began with.
fn origins(session: &mut Connection) -> Result<Vec<[String; 2]>> {
    // `pg_settings` shows the origin only of a current value. This query runs under the user's search path, so it has no operator.
    session.rows("BEGIN; RESET ALL; SELECT name, source FROM pg_catalog.pg_settings; ROLLBACK")
}

/// The statements that give a database the server's settings.
pub(super) fn of_server(source: &Source, database: &str) -> Result<Vec<String>> {
    let mut session = source.connect()?;
    let origins = origins(&mut session)?;
    let is_of_server = |name: &String| {
        let origin = origins.iter().find(|[known, _]| known == name).map(|[_, origin]| origin.as_str());
        matches!(origin, Some("configuration file" | "command line" | "environment variable" | "global"))
    };

    let values = session.rows::<2>(&format!(
        "SELECT name, {QUOTED_VALUE} FROM (SELECT name, reset_val AS value FROM pg_settings) s WHERE name IN ({CARRIED}) ORDER BY 1"
    ))?;
    let carried = values.iter().filter(|[name, _]| is_of_server(name));
    Ok(carried
        .map(|[name, value]| format!("ALTER DATABASE {database} SET {} TO {value}", identifier(name)))
        .collect())
}

/// Whether a statement gives the database one of the [`STYLES`] or a custom setting.
pub(super) fn sets_style(statement: &str, database: &str) -> bool {
    let setting = statement.strip_prefix(&format!("ALTER DATABASE {database} SET "));
    setting
        .and_then(|rest| rest.split(' ').next())
        .is_some_and(|name| name.contains('.') || STYLES.contains(&name.trim_matches('"')))
}

/// The source with the settings under which `pg_dump` writes literals as the import reads them. A pooler may refuse any, so each is set only
/// if it differs.
pub(super) fn for_dump(server: &Source, source: &mut Connection) -> Result<Source> {
    let mut server = server.clone();
    if !holds_for_currency("(-1000)::money::text = '-$1,000.00'", source)? {
        server = server.with_setting("lc_monetary=C");
    }
    if source.exists("pg_settings WHERE name = 'standard_conforming_strings' AND reset_val = 'off'")? {
        server = server.with_setting("standard_conforming_strings=on");
    }
    Ok(server)
}

/// Evaluates a condition under the source's own `lc_monetary`.
pub(super) fn holds_for_currency(condition: &str, source: &mut Connection) -> Result<bool> {
    Ok(source.value(&format!("RESET lc_monetary; SELECT {condition}; SET lc_monetary = 'C'"))? == "t")
}

/// Warns of the server's styles that the user's own hide, and of the locales that TranDB replaces with that of C.
pub(super) fn warn_of_omissions(source: &mut Connection) -> Result {
    for [name, origin] in origins(source)? {
        if STYLES.contains(&name.as_str()) && ["user", "database user", "client"].contains(&origin.as_str()) {
            eprintln!(
                "trandb: warning: the server's {name} is not imported, because this user has its own: if the database does not set it, use another user"
            );
        }
    }
    let query = "SELECT name FROM pg_settings WHERE name IN ('lc_monetary', 'lc_numeric', 'lc_time')
        AND reset_val !~ '^(C|POSIX|en_US)([.].*)?$' ORDER BY 1";
    for name in source.column(query)? {
        eprintln!(
            "trandb: warning: {name} is not imported: TranDB reads and formats values as in the C locale"
        );
    }
    Ok(())
}
