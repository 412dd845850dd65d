//! How `pg_dump` is made to write the definitions that PostgreSQL does not have. `docs/internals/dumps.md` has the design.

use super::index_definition;
use crate::functions::Environment;
use crate::functions::names::relation_name;
use crate::functions::text::quote_text;
use trandb_sql_catalog::definitions::{Index, ObjectId, PLACEMENT_OPTION, Table};
use trandb_sql_catalog::store::POLICY_OPTIONS;

/// The function by which `pg_dump` reads the statement of a trigger. In a dump it runs in the session, where it can read a table's state.
pub const TRIGGER_DEFINITION: &str = "pg_get_triggerdef";

/// Precedes the name of a placement policy's option, where a dump has it as a setting of the database.
pub const POLICY_SETTING_PREFIX: &str = "trandb.";

/// Precedes the option `origin` of a subscription, where a dump has it as one of the publications.
pub const ORIGIN_PUBLICATION_PREFIX: &str = "trandb: origin = ";

impl Environment {
    /// Whether the session has the settings with which `pg_dump` reads a database.
    pub fn is_dump(&self) -> bool {
        self.has_empty_path_without("synchronize_seqscans")
    }

    /// Like `is_dump`, but also while `pg_dump` expands the patterns of `-t` and `-T`, for which it resets `search_path`.
    pub fn may_be_dump(&self) -> bool {
        self.settings.get("synchronize_seqscans").is_some_and(|value| value == "off")
    }

    /// Whether the session has the settings with which every dump begins.
    pub fn is_restore(&self) -> bool {
        self.has_empty_path_without("check_function_bodies")
    }

    fn has_empty_path_without(&self, switch: &str) -> bool {
        self.path.iter().all(String::is_empty)
            && self.settings.get(switch).is_some_and(|value| value == "off")
    }
}

/// Whether PostgreSQL would reject a storage parameter.
pub fn is_own_option(name: &str) -> bool {
    name == PLACEMENT_OPTION || POLICY_OPTIONS.contains(&name)
}

fn dollar_quoted(tag: &str, text: &str) -> String {
    let mut opening = format!("${tag}");
    while text.contains(&opening) {
        opening.push('_');
    }
    format!("{opening}${text}{opening}$")
}

/// A PL/pgSQL statement that runs a statement without parsing it in advance.
pub fn executed(statement: &str) -> String {
    format!("EXECUTE {}", dollar_quoted("sql", statement))
}

/// A `DO` block that runs some PL/pgSQL statements in TranDB, and others in PostgreSQL.
pub fn by_server(trandb: &[String], postgresql: &[String]) -> String {
    let lines =
        |statements: &[String]| String::from_iter(statements.iter().map(|text| format!("    {text};\n")));
    let other = if postgresql.is_empty() { String::new() } else { format!("ELSE\n{}", lines(postgresql)) };
    let body =
        format!(" BEGIN IF pg_catalog.version() LIKE '%TranDB%' THEN\n{}{other}END IF; END ", lines(trandb));
    format!("DO {}", dollar_quoted("trandb", &body))
}

/// The qualified name of a relation.
pub fn qualified(id: ObjectId, environment: &Environment) -> String {
    relation_name(id, &environment.catalog, &[]).unwrap_or_default()
}

/// The literal by which a function's argument names a relation.
pub fn relation_literal(id: ObjectId, environment: &Environment) -> String {
    format!("{}::pg_catalog.regclass", quote_text(&qualified(id, environment)))
}

/// The statement that creates an index. It names the placement if the restored index would otherwise get another one.
pub(super) fn index_statement(table: &Table, index: &Index, environment: &Environment) -> String {
    let (mut own, mut portable) = (index.clone(), index.clone());
    portable.options.parameters.retain(|(name, _)| !is_own_option(name));
    let is_default_local = table.continuous.is_none() && table.is_local_by_default(index);
    if own == portable && index.options.is_local != is_default_local {
        let placement = if index.options.is_local { "local" } else { "global" };
        own.options.parameters.push((PLACEMENT_OPTION.to_owned(), placement.to_owned()));
    }

    let [own, portable] = [own, portable].map(|index| index_definition(table, &index, false, environment));
    if own == portable { portable } else { by_server(&[executed(&own)], &[executed(&portable)]) }
}

/// A part of a table's definition that is restored after its rows. `pg_dump` sees each one as a trigger.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RestoreStep {
    /// Enables compression, turns a table into a continuous aggregate, or places a table that has no column.
    Settings,
    /// Compresses the chunks that were compressed.
    Chunks,
    /// Adds the retention, compression and refresh policies.
    Jobs,
}

impl RestoreStep {
    const ALL: [Self; 3] = [Self::Settings, Self::Chunks, Self::Jobs];

    /// The steps that a table needs, in their order.
    pub fn of(table: &Table) -> impl Iterator<Item = Self> {
        Self::ALL.into_iter().filter(move |step| match step {
            Self::Settings if table.visible_columns().next().is_none() => {
                table.options.iter().any(|(name, _)| is_own_option(name))
            }
            Self::Settings => table.compression().is_some() || table.continuous.is_some(),
            Self::Chunks => table.compression().is_some(),
            Self::Jobs => !table.jobs.is_empty(),
        })
    }

    pub fn trigger_name(self) -> &'static str {
        match self {
            Self::Settings => "trandb_restore_settings",
            Self::Chunks => "trandb_restore_chunks",
            Self::Jobs => "trandb_restore_jobs",
        }
    }

    pub fn is_trigger_name(name: &str) -> bool {
        Self::ALL.iter().any(|step| step.trigger_name() == name)
    }

    /// No real trigger has an OID with the highest bit.
    pub fn trigger_id(self, table: ObjectId) -> ObjectId {
        1 << 31 | (self as u32) << TABLE_BITS | table
    }

    /// The inverse of [`Self::trigger_id`].
    pub fn with_trigger_id(id: ObjectId) -> Option<(Self, ObjectId)> {
        let table = id % (1 << TABLE_BITS);
        Self::ALL.into_iter().find(|step| step.trigger_id(table) == id).map(|step| (step, table))
    }
}

/// The bits of a step's OID that hold the OID of its table.
const TABLE_BITS: u32 = 29;
