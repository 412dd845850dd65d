//! The source and the target of an import, and the name of its objects.

use super::connection::{Connection, Result, Server, literal};
use super::source::Source;
use crate::args::Global;
use crate::failure::{FAILED, Failure, UNAVAILABLE, USAGE};
use std::path::PathBuf;

pub(super) const NAME_PREFIX: &str = "trandb_import_";
const BUILT_IN_DATABASE: &str = "trandb";
const IDENTIFIER_BYTES_MAX: usize = 63;

#[derive(clap::Args)]
pub(crate) struct Endpoints {
    /// The PostgreSQL database, as a URL or connection string. The password defaults to the variable PGPASSWORD.
    url: String,
    /// The name of the database in TranDB; defaults to its name in PostgreSQL.
    #[arg(long, short, value_name = "NAME")]
    database: Option<String>,
    /// Comma-separated SQL addresses of nodes. Defaults to those in --addr, with their ports plus 5.
    #[arg(long, env = "TRANDB_PG", value_name = "ADDR", value_delimiter = ',')]
    pg: Vec<String>,
    /// The directory with pg_dump and psql, if they are not in PATH.
    #[arg(long, value_name = "DIR")]
    postgres_bin: Option<PathBuf>,
}

pub(super) struct Migration<'a> {
    pub(super) global: &'a Global,
    nodes: &'a [String],
    pub(super) source: Source,
    /// The target's final name.
    pub(super) database: String,
    /// The name of the staging database, publication, slot, subscription and fence. It needs no quoting.
    pub(super) name: String,
}

impl<'a> Migration<'a> {
    pub(super) fn open(endpoints: &'a Endpoints, global: &'a Global) -> Result<Self> {
        let source = Source::new(&endpoints.url, endpoints.postgres_bin.clone())?;
        let mut connection = source.connect()?;
        let original = connection.value("SELECT current_database()")?;
        let database = endpoints.database.clone().unwrap_or_else(|| original.clone());
        if !(1..=IDENTIFIER_BYTES_MAX).contains(&database.len()) {
            return Err(Failure::new(
                USAGE,
                format!("--database must have 1 to {IDENTIFIER_BYTES_MAX} bytes"),
            ));
        }

        let mut migration = Self { global, nodes: &endpoints.pg, source, database, name: String::new() };
        let system = "SELECT system_identifier FROM pg_control_system()";
        let parts = [
            connection.value(system)?,
            original,
            migration.cluster()?.value(system)?,
            migration.database.clone(),
        ];
        migration.name =
            format!("{NAME_PREFIX}{:016x}", xxhash_rust::xxh3::xxh3_64(parts.join("\0").as_bytes()));
        if !has_import(&migration.name, &mut connection)? {
            for name in migration.inherited_names() {
                if has_import(&name, &mut connection)? {
                    migration.name = name;
                }
            }
        }
        Ok(migration)
    }

    /// The imports that the target has taken over from another cluster, by a switchover or a restore. None if it does not exist yet.
    fn inherited_names(&self) -> Vec<String> {
        let query = format!(
            "SELECT name FROM (SELECT subname::text FROM trandb_subscriptions WHERE state NOT IN ('suspended', 'disabled')
             UNION SELECT left(pubname, -5) FROM pg_publication WHERE pubname ~ '_back$') n (name) WHERE name ~ '^{NAME_PREFIX}[0-9a-f]{{16}}$'"
        );
        self.target().and_then(|mut target| target.column(&query)).unwrap_or_default()
    }

    /// Connects to PostgreSQL, and excludes other commands on this import until that session ends.
    pub(super) fn lock(&self) -> Result<Connection> {
        let mut source = self.source.connect()?;
        // The session of a previous attempt may still be ending.
        let lock = format!(
            "SET LOCAL lock_timeout = '3s'; SELECT pg_advisory_lock(hashtextextended('{}', 0))",
            self.name
        );
        source.client.batch_execute(&lock).map_err(|error| match error.code().map(|state| state.code()) {
            Some("55P03") => Failure::new(FAILED, "another command is working on this import"),
            _ => source.server.failure(&error),
        })?;
        Ok(source)
    }

    /// Connects to a database of TranDB, through the first node that responds.
    pub(super) fn connect(&self, database: &str) -> Result<Connection> {
        let mut nodes = self.nodes.iter().map(String::as_str);
        loop {
            let mut failure = match crate::sql::connect::connect(self.global, nodes.next(), database) {
                Ok((client, _)) => return Connection::new(client, Server("TranDB")),
                Err(failure) => failure,
            };
            let sqlstate = failure.sqlstate.as_deref().unwrap_or_default();
            if ["08", "40", "57P"].iter().any(|class| sqlstate.starts_with(class)) {
                failure.exit = UNAVAILABLE;
            }
            if failure.exit != UNAVAILABLE || nodes.len() == 0 {
                return Err(Failure::new(failure.exit, format!("TranDB: {}", failure.message)));
            }
        }
    }

    pub(super) fn cluster(&self) -> Result<Connection> {
        self.connect(BUILT_IN_DATABASE)
    }

    pub(super) fn target(&self) -> Result<Connection> {
        self.connect(&self.database)
    }

    pub(super) fn has_database(&self, name: &str) -> Result<bool> {
        Ok(name == "postgres"
            || self.cluster()?.exists(&format!("pg_database WHERE datname = {}", literal(name)))?)
    }
}

fn has_import(name: &str, source: &mut Connection) -> Result<bool> {
    source.exists(&format!(
        "pg_publication WHERE pubname = '{name}' UNION SELECT 1 FROM pg_namespace WHERE nspname = '{name}'"
    ))
}

/// Whether a statement names an object of any import.
pub(super) fn names_import_object(statement: &str) -> bool {
    statement
        .split(NAME_PREFIX)
        .skip(1)
        .any(|rest| rest.bytes().take_while(u8::is_ascii_hexdigit).count() == 16)
}
