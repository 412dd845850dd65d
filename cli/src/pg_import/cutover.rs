//! `trandb postgres cutover` and `abort`.
//!
//! Dropping the subscription is the cutover's commit point. A failure before it lets PostgreSQL accept writes again. After it,
//! applications may write to TranDB, so no command changes the target, and only `abort` lifts the fence.

use super::checksums::Comparison;
use super::connection::{Connection, Result, literal, retry};
use super::dump::Dump;
use super::migration::{Endpoints, Migration};
use super::settings::RESET_STYLES;
use super::tables::{self, Table};
use super::{copy, fence, fingerprint, follow, import, large_objects, late_writes};
use crate::args::Global;
use crate::confirm::Confirm;
use crate::failure::{FAILED, Failure};
use std::time::Duration;
use tokio::time::Instant;

/// The pause begins once the target is no further behind than this.
const LAG_MAX: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    endpoints: Endpoints,
    /// Give up if TranDB has not caught up, or a writer has not finished, after this time.
    #[arg(long = "wait", default_value = "30s", value_name = "TIME", value_parser = trandb_cluster::times::parse_ms)]
    wait_ms: u64,
    /// Continue although the schema in PostgreSQL has changed, because you have made the same changes in TranDB.
    #[arg(long)]
    allow_schema_changes: bool,
    /// After schema changes, continue although TranDB lacks some tables or sequences.
    #[arg(long, requires = "allow_schema_changes")]
    skip_missing: bool,
    /// Compare the checksums while writes are paused, and cut over only if they agree.
    #[arg(long)]
    verify_first: bool,
    #[command(flatten)]
    confirm: Confirm,
}

struct Cutover<'a> {
    name: &'a str,
    source: Connection,
    target: Connection,
    tables: Vec<Table>,
    sequences: Vec<Table>,
    /// The OIDs of all tables and sequences of the source, from before the check of its schema.
    relations: Vec<String>,
    dump: Dump,
    /// The fingerprint of the sequences, from just before they were copied.
    sequence_values: String,
    wait: Duration,
    /// The result of `--verify-first`.
    verified: Option<Comparison>,
}

pub(super) fn run(args: &Args, global: &Global) -> Result {
    let migration = Migration::open(&args.endpoints, global)?;
    args.confirm.ask("Stop all writes to the PostgreSQL database?")?;
    let mut cutover = Cutover::prepare(args, &migration)?;
    cutover.catch_up()?;

    eprintln!(
        "trandb: stopping writes in PostgreSQL; if this command is interrupted, repeat it or run `trandb postgres abort`"
    );
    let paused = Instant::now();
    let drained =
        cutover.drain().and_then(|()| if args.verify_first { cutover.verify(global) } else { Ok(()) });
    if let Err(failure) = drained {
        // This needs no answer from TranDB. Only if the lock's session was lost can another cutover have committed.
        let lifted = cutover
            .source
            .execute("ROLLBACK")
            .and_then(|()| fence::lift(&migration.name, &mut cutover.source));
        drop(cutover);
        let lifted = lifted.or_else(|_| {
            retry(|| {
                let mut source = migration.lock()?;
                require_following(&migration)?;
                fence::lift(&migration.name, &mut source)
            })
        });
        return Err(match lifted {
            Ok(()) => {
                explain(failure, "no cutover took place: PostgreSQL accepts writes, and TranDB follows it")
            }
            Err(cause) => explain(failure, &format!("PostgreSQL may still refuse writes: {}", cause.message)),
        });
    }
    retry(|| follow::unsubscribe(&migration)).map_err(|failure| {
        explain(failure, "PostgreSQL refuses writes, and the outcome is unknown: repeat the cutover")
    })?;
    eprintln!(
        "trandb: applications can use TranDB now; writes were paused for {:.1} s",
        paused.elapsed().as_secs_f64()
    );

    cutover.finish(&migration).map_err(|failure| {
        explain(
            failure,
            "the cutover took place; `trandb postgres abort` would let PostgreSQL accept writes again",
        )
    })
}

fn relation_ids() -> String {
    format!("SELECT c.oid FROM {} AND relkind IN ('r', 'S') ORDER BY 1", tables::RELATIONS)
}

fn explain(failure: Failure, consequence: &str) -> Failure {
    Failure::new(failure.exit, format!("{}\ntrandb: {consequence}", failure.message))
}

fn require_following(migration: &Migration<'_>) -> Result {
    let Migration { name, database, .. } = migration;
    let subscriber = follow::subscriber(name, &mut migration.cluster()?)?;
    if subscriber.as_ref() == Some(database) {
        return Ok(());
    }
    let mut source = migration.source.connect()?;
    if subscriber.is_none() && fence::is_raised(name, &mut source)? {
        follow::unpublish(name, &mut source)?;
        let message = "the cutover has already taken place";
        late_writes::check(migration, &mut source).map_err(|failure| explain(failure, message))?;
        return Err(Failure::new(FAILED, message));
    }
    Err(Failure::new(
        FAILED,
        format!("no database {database} follows this source: check --database, or import with --follow"),
    ))
}

impl<'a> Cutover<'a> {
    fn prepare(args: &Args, migration: &'a Migration<'_>) -> Result<Self> {
        let (name, mut source) = (migration.name.as_str(), migration.lock()?);
        require_following(migration)?;
        let mut target = migration.target()?;

        let relations = source.column(&relation_ids())?;
        let imported = source.value(&format!(
            "SELECT obj_description(oid, 'pg_publication') FROM pg_publication WHERE pubname = '{name}'"
        ))?;
        let dump = Dump::read(migration, &mut source, Dump::had_owners(&imported))?;
        let changes = fingerprint::changes(&imported, &dump.fingerprint());
        if !changes.is_empty() && !args.allow_schema_changes {
            let advice = "make the same changes in TranDB and use --allow-schema-changes, or import again";
            let message =
                fingerprint::listed("the schema in PostgreSQL has changed since the import", &changes);
            return Err(explain(Failure::new(FAILED, message), advice));
        }

        // A table that was created later on either server is not replicated, and is copied like an unlogged one.
        let mut tables = tables::imported('r', &mut source, &mut target)?;
        for table in &mut tables {
            table.is_replicated = source.exists(&format!(
                "pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE pubname = '{name}' AND prrelid = {}::regclass",
                literal(&table.name)
            ))? && target.exists(&format!(
                "pg_subscription_rel JOIN pg_subscription s ON s.oid = srsubid WHERE subname = '{name}' AND srrelid = {}::regclass",
                literal(&table.name)
            ))?;
        }
        let sequences = tables::imported('S', &mut source, &mut target)?;
        if !changes.is_empty() && tables.len() + sequences.len() < relations.len() && !args.skip_missing {
            return Err(Failure::new(
                FAILED,
                "create the missing relations in TranDB, or use --skip-missing",
            ));
        }

        source.execute(&format!("SET lock_timeout = {}", args.wait_ms.max(1)))?;
        Ok(Self {
            name,
            source,
            target,
            tables,
            sequences,
            relations,
            dump,
            sequence_values: String::new(),
            wait: Duration::from_millis(args.wait_ms),
            verified: None,
        })
    }

    fn catch_up(&mut self) -> Result {
        let deadline = Instant::now() + self.wait;
        loop {
            let (began, position) = (Instant::now(), self.source.value("SELECT pg_current_wal_flush_lsn()")?);
            follow::wait_for(self.name, &position, deadline, &mut self.source, &mut self.target)?;
            if began.elapsed() <= LAG_MAX {
                return Ok(());
            }
        }
    }

    /// Stops the source's writers, makes the target equal, and begins a snapshot on both.
    fn drain(&mut self) -> Result {
        let Self { source, target, .. } = self;
        let end = fence::raise(self.name, source)?;
        fence::wait_for_other_writers(Instant::now() + self.wait, source)?;
        follow::wait_for(self.name, &end, Instant::now() + self.wait, source, target)?;

        source.begin_snapshot()?;
        if source.column(&relation_ids())? != self.relations {
            return Err(Failure::new(FAILED, "a table or sequence was created or dropped in PostgreSQL"));
        }
        for table in self.tables.iter().filter(|table| !table.is_replicated) {
            target.execute(&format!(
                "BEGIN; SET LOCAL session_replication_role = replica; DELETE FROM ONLY {}",
                table.name
            ))?;
            copy::rows(table, source, target)?;
            target.execute("COMMIT")?;
        }
        large_objects::copy(source, target, self.dump.has_owners)?;
        self.sequence_values = late_writes::sequences(source)?;
        copy::sequences(&self.sequences, source, target)?;
        source.execute("SELECT 1")?;
        target.begin_snapshot()
    }

    fn compare(&mut self) -> Result<Comparison> {
        Comparison::of(&self.tables, &mut self.source, &mut self.target)
    }

    fn verify(&mut self, global: &Global) -> Result {
        let comparison = self.compare()?;
        if !comparison.agrees() {
            return comparison.report(global.output);
        }
        self.verified = Some(comparison);
        Ok(())
    }

    /// The steps that run beside the applications.
    fn finish(&mut self, migration: &Migration<'_>) -> Result {
        retry(|| follow::unpublish(self.name, &mut migration.source.connect()?))?;
        let comparison = self.verified.take().map_or_else(|| self.compare(), Ok)?;
        self.target.execute("COMMIT")?;

        for view in self
            .dump
            .refreshes
            .iter()
            .filter_map(|statement| statement.strip_prefix("REFRESH MATERIALIZED VIEW "))
        {
            if self.target.exists(&format!("pg_class WHERE oid = to_regclass({})", literal(view)))? {
                retry(|| {
                    migration.target()?.execute(&format!("{RESET_STYLES}; REFRESH MATERIALIZED VIEW {view}"))
                })?;
            }
        }
        // Without this record, a repeated command reports the cutover as unverified.
        if comparison.agrees() {
            late_writes::record(self.name, &self.sequence_values, &self.dump, &mut self.source)?;
        }
        comparison.report(migration.global.output)?;
        late_writes::check(migration, &mut self.source)
    }
}

pub(super) fn abort(migration: &Migration<'_>) -> Result {
    let (name, mut source) = (&migration.name, migration.lock()?);
    let is_known = fence::exists(name, &mut source)?
        || source.exists(&format!("pg_publication WHERE pubname = '{name}'"))?
        || migration.has_database(name)?
        || follow::subscriber(name, &mut migration.cluster()?)?.is_some();
    if !is_known {
        return Err(Failure::new(
            FAILED,
            format!("there is no import from this source into {}", migration.database),
        ));
    }

    fence::lift(name, &mut source)?;
    fence::remove(name, &mut source)
        .map_err(|failure| explain(failure, "PostgreSQL accepts writes; repeat the command"))?;
    import::discard(migration, &mut source)?;
    eprintln!("trandb: aborted; PostgreSQL accepts writes");
    if migration.has_database(&migration.database)? {
        eprintln!("trandb: the database {} remains in TranDB until you drop it", migration.database);
    }
    Ok(())
}
