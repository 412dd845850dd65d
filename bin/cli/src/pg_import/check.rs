//! Finds the obstacles to an import. The cluster itself judges the schema: it runs every statement in a transaction that is rolled back.

use super::connection::{Connection, Result};
use super::dump::{Dump, summary};
use super::migration::{Migration, NAME_PREFIX};
use super::roles::Roles;
use super::settings;
use super::tables::RELATIONS;
use crate::args::Format;
use crate::failure::{Failure, UNAVAILABLE};
use crate::output::{Rows, escaped};
use std::io::Write;

pub(super) struct Problem {
    /// A statement, or the name of an object or setting.
    pub(super) object: String,
    reason: String,
    /// Whether the import can continue without the object.
    pub(super) is_skippable: bool,
}

impl Problem {
    fn new(object: &str, reason: &str, is_skippable: bool) -> Self {
        Self { object: object.to_owned(), reason: reason.to_owned(), is_skippable }
    }

    fn refused(statement: &str, failure: Failure, is_skippable: bool) -> Result<Self> {
        match failure.exit {
            UNAVAILABLE => Err(failure),
            _ => Ok(Self::new(statement, &failure.message.replace('\n', "; "), is_skippable)),
        }
    }
}

/// Checks the privileges and settings of the source, and the objects that the dump omits.
pub(super) fn of_source(source: &mut Connection, follows: bool) -> Result<Vec<Problem>> {
    let relations = |condition: &str| {
        format!("SELECT c.oid::regclass FROM {RELATIONS} AND {condition} ORDER BY nspname, relname")
    };
    let mut checks = vec![
        (
            relations("relkind IN ('r', 'S') AND NOT has_table_privilege(c.oid, 'SELECT')"),
            "the user cannot read it",
            false,
        ),
        (
            relations("relkind = 'r' AND row_security_active(c.oid)"),
            "row-level security hides rows: the user needs BYPASSRLS",
            false,
        ),
        (
            "SELECT 'subscription ' || subname FROM pg_subscription JOIN pg_database d ON d.oid = subdbid
             WHERE datname = current_database()"
                .to_owned(),
            "subscriptions are not imported, and a cutover cannot stop their writes",
            !follows,
        ),
    ];
    if follows {
        checks.extend([
            (
                "SELECT 'wal_level' WHERE current_setting('wal_level') <> 'logical'".to_owned(),
                "it must be logical",
                false,
            ),
            (
                // Managed services grant the attribute through a role.
                "SELECT 'role ' || rolname FROM pg_roles WHERE rolname = session_user AND NOT rolsuper AND NOT rolreplication
                 AND NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'rds_replication' AND pg_has_role(session_user, oid, 'USAGE'))"
                    .to_owned(),
                "it needs the attribute REPLICATION",
                false,
            ),
            (
                "SELECT 'database ' || current_database() WHERE NOT has_database_privilege(current_database(), 'CREATE')".to_owned(),
                "the user needs CREATE on it, for the publication",
                false,
            ),
            (
                format!("SELECT 'max_replication_slots' FROM pg_replication_slots
                 HAVING count(*) FILTER (WHERE slot_name !~ '^{NAME_PREFIX}') >= current_setting('max_replication_slots')::int"),
                "no replication slot is free",
                false,
            ),
            (
                relations("relkind IN ('r', 'p') AND NOT pg_has_role(relowner, 'USAGE')"),
                "only its owner can publish it",
                false,
            ),
            (
                format!("SELECT format('trigger %I on %s', tgname, tgrelid::regclass) FROM pg_trigger
                 WHERE tgenabled IN ('A', 'R') AND NOT tgisinternal AND tgname !~ '^{NAME_PREFIX}' ORDER BY 1"),
                "it would fire in TranDB for the replicated changes: until the cutover, enable it without ALWAYS or REPLICA",
                false,
            ),
            (
                relations(
                    "relkind = 'r' AND relpersistence = 'p' AND EXISTS (
                        SELECT FROM pg_index JOIN pg_attribute ON attrelid = indrelid AND attnum = ANY (indkey[:indnkeyatts - 1])
                        WHERE indrelid = c.oid AND attgenerated <> ''
                        AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END)",
                ),
                "its replica identity has a generated column, which PostgreSQL does not send: choose another one",
                false,
            ),
            // Publishing such a table would make the application's updates and deletes fail.
            (
                relations(
                    "relkind = 'r' AND relpersistence = 'p' AND relreplident <> 'f' AND NOT EXISTS (
                        SELECT FROM pg_index WHERE indrelid = c.oid AND indimmediate AND indisvalid
                        AND CASE relreplident WHEN 'd' THEN indisprimary WHEN 'i' THEN indisreplident END)",
                ),
                "it has no replica identity: add a primary key that is not deferrable, or set REPLICA IDENTITY FULL",
                false,
            ),
        ]);
    }
    // Both servers store an amount as a number of its smallest units, which are hundredths in TranDB.
    if settings::holds_for_currency("scale(1::money::numeric) <> 2", source)? {
        checks.push((
            "SELECT format('column %I of %s', attname, attrelid::regclass) FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
             WHERE atttypid IN ('money'::regtype, 'money[]'::regtype) AND relkind NOT IN ('i', 'I')
             UNION SELECT format('type %s', t.oid::regtype) FROM pg_type t LEFT JOIN pg_range ON rngtypid = t.oid
             WHERE coalesce(rngsubtype, typbasetype) IN ('money'::regtype, 'money[]'::regtype) ORDER BY 1"
                .to_owned(),
            "its amounts would change, because the currency of lc_monetary does not have two decimals: use numeric",
            false,
        ));
    }
    settings::warn_of_omissions(source)?;

    let configuration =
        "SELECT format('SELECT %L FROM (SELECT FROM %s %s) t LIMIT 1', id::regclass, id::regclass, condition)
        FROM pg_extension, unnest(extconfig, extcondition) AS t(id, condition)";
    for query in source.column(configuration)? {
        checks.push((query, "rows that were added to an extension's table are not imported", true));
    }

    let mut problems = Vec::new();
    for (query, reason, is_skippable) in checks {
        problems
            .extend(source.column(&query)?.iter().map(|object| Problem::new(object, reason, is_skippable)));
    }
    Ok(problems)
}

/// Creates the staging database, and leaves it empty.
pub(super) fn of_target(
    migration: &Migration<'_>,
    roles: &Roles,
    dump: &Dump,
    follows: bool,
) -> Result<Vec<Problem>> {
    let exists = "one of these names exists in TranDB: if it is the same role, grant the membership yourself";
    let mut problems: Vec<Problem> =
        roles.withheld.iter().map(|grant| Problem::new(grant, exists, true)).collect();
    let elevated =
        "its objects would belong to a more privileged role of this name in TranDB: rename one of the two";
    problems.extend(roles.elevated.iter().map(|role| Problem::new(role, elevated, false)));

    let mut cluster = migration.cluster()?;
    if follows && cluster.value("SHOW is_superuser")? != "on" {
        problems.push(Problem::new(
            "--follow",
            "only a superuser of TranDB can create a subscription",
            false,
        ));
    }
    if let Err(failure) = cluster.execute(&dump.create_database) {
        problems.push(Problem::refused(&dump.create_database, failure, false)?);
        return Ok(problems);
    }

    let mut staging = migration.connect(&migration.name)?;
    staging.execute("BEGIN")?;
    for statement in roles.statements.iter().chain(dump.statements()) {
        // Its query may fail on empty tables.
        if statement.starts_with("REFRESH ") && problems.is_empty() {
            continue;
        }
        staging.execute("SAVEPOINT trial")?;
        if let Err(failure) = staging.execute(statement) {
            problems.push(Problem::refused(statement, failure, true)?);
            staging.execute("ROLLBACK TO trial")?;
        }
        staging.execute("RELEASE trial")?;
    }
    staging.execute("ROLLBACK")?;
    Ok(problems)
}

pub(super) fn print(problems: &[Problem], format: Format, out: &mut dyn Write) -> Result {
    let mut rows = Rows::new(&["object", "reason", "skippable"]);
    for Problem { object, reason, is_skippable } in problems {
        match format {
            // A table would cut off both texts.
            Format::Table => writeln!(out, "{}\n    {}", summary(object), escaped(reason, usize::MAX))?,
            _ => rows.push(vec![summary(object).into(), reason.as_str().into(), (*is_skippable).into()]),
        }
    }
    if format != Format::Table {
        rows.print(format, out)?;
    }
    Ok(())
}
