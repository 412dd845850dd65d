//! The schema of the source, as statements of `pg_dump` for the staging database.

use super::connection::{Connection, Result};
use super::migration::{Migration, names_import_object};
use super::source::finish;
use super::tables::RELATIONS;
use super::{fingerprint, settings};
use crate::failure::{FAILED, Failure};
use crate::sql::script::Script;

const WITHOUT_OWNERS: &str = " without owners";

/// The dump's statements that the import's sessions need not run, because they have the same settings or harmless others.
const SETTINGS_IN_FORCE: [&str; 14] = [
    "SET statement_timeout = 0",
    "SET lock_timeout = 0",
    "SET idle_in_transaction_session_timeout = 0",
    "SET transaction_timeout = 0",
    "SET client_encoding = 'UTF8'",
    "SET client_min_messages = warning",
    "SET standard_conforming_strings = on",
    "SELECT pg_catalog.set_config('search_path', '', false)",
    "SET check_function_bodies = false",
    "SET xmloption = content",
    "SET row_security = off",
    "SET default_tablespace = ''",
    "SET default_table_access_method = heap",
    "SET default_with_oids = false",
];

#[derive(Default)]
pub(super) struct Dump {
    /// Whether it sets owners and privileges.
    pub(super) has_owners: bool,
    pub(super) create_database: String,
    /// Includes the primary keys, because adding one later rewrites its table.
    pub(super) before_rows: Vec<String>,
    pub(super) after_rows: Vec<String>,
    /// The database's owner, privileges and settings. Except for its styles, these follow the rows, so that they do not affect the import's sessions.
    pub(super) properties: Vec<String>,
    /// The materialized views, in the order of their dependencies. They are refreshed under the database's settings.
    pub(super) refreshes: Vec<String>,
    /// Each table with the versions of its columns. `ALTER … TYPE … USING` can change all rows, and no statement of the dump.
    column_versions: Vec<[String; 2]>,
}

impl Dump {
    pub(super) fn read(migration: &Migration<'_>, source: &mut Connection, has_owners: bool) -> Result<Self> {
        let options: &[&str] = if has_owners { &[] } else { &["--no-owner", "--no-privileges"] };
        let original = format!(" DATABASE {} ", source.value("SELECT quote_ident(current_database())")?);
        let staging = format!(" DATABASE {} ", migration.name);
        let encoding = format!("ENCODING = '{}'", source.value("SHOW server_encoding")?);
        let common = [
            "--encoding=UTF8",
            "--no-blobs",
            "--no-subscriptions",
            "--no-tablespaces",
            "--lock-wait-timeout=60000",
        ];

        let server = settings::for_dump(&migration.source, source)?;
        let properties = settings::of_server(&migration.source, &migration.name)?;
        let column_versions = source.rows(&format!(
            "SELECT 'columns of ' || c.oid::regclass,
                ARRAY(SELECT xmin FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped ORDER BY attnum)
             FROM {RELATIONS} AND relkind = 'r'"
        ))?;
        let mut dump = Self { has_owners, properties, column_versions, ..Self::default() };
        for (section, is_early) in
            [(&["--section=pre-data", "--create"][..], true), (&["--section=post-data"][..], false)]
        {
            let text =
                finish(server.spawn("pg_dump", "", &[&common[..], section, options].concat())?, source)?;
            let (mut script, mut grantor) = (Script::new(&text[..]), None::<String>);
            while let Some(statement) = script.next()? {
                let (words, text) = (statement.words.join(" "), statement.text);
                if let Some(role) = text.strip_prefix("SET SESSION AUTHORIZATION ") {
                    grantor = Some(role.to_owned());
                    continue;
                } else if text == "RESET SESSION AUTHORIZATION" {
                    grantor = None;
                    continue;
                }
                // Comments and function bodies are the user's text, whatever they mention.
                let head = text.split(['\'', '\n']).next().unwrap_or_default();
                if text.starts_with('\\')
                    || SETTINGS_IN_FORCE.contains(&text.as_str())
                    || names_import_object(head)
                    || enables_fence(&text)
                {
                    continue;
                }
                // They are one step, so that the role does not outlast a grant that is skipped.
                let text = match &grantor {
                    Some(role) => format!("SET ROLE {role}; {text}; RESET ROLE"),
                    None => text,
                };

                let is_on_database = ["ALTER DATABASE ", " ON DATABASE ", " IN DATABASE "]
                    .iter()
                    .any(|part| words.contains(part));
                if words.starts_with("CREATE DATABASE ") {
                    dump.create_database =
                        text.replacen(&original, &staging, 1).replacen(&encoding, "ENCODING = 'UTF8'", 1);
                } else if is_on_database && text.contains(&original) {
                    dump.properties.push(text.replacen(&original, &staging, 1));
                } else if text.starts_with("REFRESH ") {
                    dump.refreshes.push(text);
                } else if is_early || words.starts_with("ALTER TABLE ") && words.contains(" PRIMARY KEY") {
                    dump.before_rows.push(text);
                } else {
                    dump.after_rows.push(text);
                }
            }
        }
        if !dump.create_database.contains(&staging) {
            return Err(Failure::new(FAILED, "the output of pg_dump does not create the database"));
        }
        Ok(dump)
    }

    /// The statements that follow `CREATE DATABASE`.
    pub(super) fn statements(&self) -> impl Iterator<Item = &String> {
        self.before_rows.iter().chain(&self.after_rows).chain(&self.properties).chain(&self.refreshes)
    }

    pub(super) fn remove(&mut self, statement: &str) {
        for list in [&mut self.before_rows, &mut self.after_rows, &mut self.properties, &mut self.refreshes] {
            list.retain(|own| own != statement);
        }
    }

    /// Changes with the definition, owner or privileges of the database or any object in it.
    pub(super) fn fingerprint(&self) -> String {
        // Every role can read a comment, and a literal may be a password.
        let line = |text: &String| {
            let name = text.split(['(', '\'']).next().unwrap_or_default();
            // Even a hash would let a weak password be guessed.
            fingerprint::line(name, if text.starts_with("CREATE USER MAPPING ") { name } else { text })
        };
        let columns = self.column_versions.iter().map(|[name, versions]| fingerprint::line(name, versions));
        let lines: String = self.statements().map(line).chain(columns).collect();
        let suffix = if self.has_owners { "" } else { WITHOUT_OWNERS };
        lines + suffix
    }

    pub(super) fn had_owners(fingerprint: &str) -> bool {
        !fingerprint.ends_with(WITHOUT_OWNERS)
    }
}

/// The trigger's name follows that of the table, which can contain any character.
fn enables_fence(statement: &str) -> bool {
    statement.starts_with("ALTER TABLE ")
        && statement.rsplit_once(" ENABLE ALWAYS TRIGGER ").is_some_and(|(_, name)| names_import_object(name))
}

/// The beginning of a statement, on one line. It ends before the first literal, which may have a password.
pub(super) fn summary(statement: &str) -> String {
    let mut is_in_name = false;
    let literal = statement.bytes().position(|byte| {
        is_in_name ^= byte == b'"';
        !is_in_name && matches!(byte, b'\'' | b'$')
    });
    let words =
        statement[..literal.unwrap_or(statement.len())].split_whitespace().chain(literal.map(|_| "..."));
    crate::output::escaped(&words.take(40).collect::<Vec<_>>().join(" "), 120)
}
