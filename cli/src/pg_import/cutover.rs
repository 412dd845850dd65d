//! `trandb postgres cutover` and `abort`.
//!
//! The rows are compared before the pause, at a position that both servers share. Dropping the subscription is the cutover's commit point. A failure before it lets PostgreSQL accept writes again. After it,
//! applications may write to TranDB, so no command changes the target, and only `abort` lifts the fence.

use super::checksums::Comparison;
use super::connection::{Connection, Result, literal, retry};
use super::dump::Dump;
use super::migration::{Endpoints, Migration};
use super::tables::{self, Table};
use super::{copy, fence, fingerprint, follow, import, large_objects, late_writes, way_back};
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
    /// Compare all rows while writes are paused, instead of just before.
    #[arg(long)]
    verify_first: bool,
    /// Keep PostgreSQL up to date for `trandb postgres revert`. It connects to the TranDB database with this URL, as a superuser.
    #[arg(long, env = "TRANDB_WAY_BACK", hide_env_values = true, value_name = "URL")]
    way_back: Option<String>,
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
    /// The comparison of all rows, if it was made within the pause.
    verified: Option<Comparison>,
}

pub(super) fn run(args: &Args, global: &Global) -> Result {
    let migration = Migration::open(&args.endpoints, global)?;
    args.confirm.ask("Stop all writes to the PostgreSQL database?")?;
    let mut cutover = Cutover::prepare(args, &migration)?;
    let is_verified = cutover.get_ready(args, &migration).map_err(|failure| {
        explain(failure, "no cutover took place: PostgreSQL accepts writes; if TranDB does not follow it, repeat the cutover")
    })?;

    eprintln!(
        "trandb: stopping writes in PostgreSQL; if this command is interrupted, repeat it or run `trandb postgres abort`"
    );
    let paused = Instant::now();
    let drained =
        cutover.drain().and_then(|()| cutover.verify_in_pause(is_verified, global)).and_then(|()| match args
            .way_back
        {
            Some(_) => way_back::create_slot(&migration, &mut migration.target()?),
            None => Ok(()),
        });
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

    let enable = |_| retry(|| way_back::enable(&migration, &mut migration.source.connect()?));
    args.way_back.iter().try_for_each(enable).and_then(|()| cutover.finish(&migration)).map_err(|failure| {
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

    /// Catches up, and returns whether the replicated tables have been compared.
    fn get_ready(&mut self, args: &Args, migration: &Migration<'_>) -> Result<bool> {
        // An interrupted cutover may have left the subscription disabled, or a part of the way back.
        follow::resume(migration)?;
        way_back::remove(migration, &mut self.source)?;
        if let Some(url) = &args.way_back {
            way_back::prepare(migration, url, &self.tables, &mut self.source)?;
        }
        self.catch_up()?;
        if args.verify_first {
            return Ok(false);
        }

        eprintln!("trandb: comparing the rows, after the open transactions in PostgreSQL have ended");
        let replicated: Vec<Table> =
            self.tables.iter().filter(|table| table.is_replicated).cloned().collect();
        let Self { source, target, .. } = self;
        let begun = follow::begin_common_snapshot(migration, self.wait, source, target);
        retry(|| follow::resume(migration))?;
        let comparison = match begun.and_then(|()| tables::lock(&replicated, source)) {
            Ok(()) => Some(Comparison::of(&replicated, source, target)?),
            Err(failure) => {
                eprintln!(
                    "trandb: warning: the rows will be compared while writes are paused: {}",
                    failure.message
                );
                None
            }
        };
        source.execute("ROLLBACK")?;
        target.execute("ROLLBACK")?;
        comparison.iter().try_for_each(|comparison| comparison.require_agreement(migration.global.output))?;
        self.catch_up().map(|()| comparison.is_some())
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
        let end = fence::raise(self.name, fence::MOVED_TO_TRANDB, source)?;
        fence::wait_for_other_writers(Instant::now() + self.wait, source)?;
        follow::wait_for(self.name, &end, Instant::now() + self.wait, source, target)?;

        source.begin_snapshot()?;
        if source.column(&relation_ids())? != self.relations {
            return Err(Failure::new(FAILED, "a table or sequence was created or dropped in PostgreSQL"));
        }
        for table in self.tables.iter().filter(|table| !table.is_replicated) {
            copy::replace(table, source, target)?;
        }
        large_objects::copy(source, target, self.dump.has_owners)?;
        self.sequence_values = late_writes::sequences(source)?;
        copy::sequences(&self.sequences, source, target)?;
        source.execute("SELECT 1")?;
        target.begin_snapshot()
    }

    fn compare(&mut self) -> Result<Comparison> {
        Comparison::of_all(&self.tables, &mut self.source, &mut self.target)
    }

    /// Compares what has not been compared before the pause.
    fn verify_in_pause(&mut self, are_replicated_verified: bool, global: &Global) -> Result {
        let is_due = |table: &&Table| !(are_replicated_verified && table.is_replicated);
        let tables: Vec<Table> = self.tables.iter().filter(is_due).cloned().collect();
        let comparison = Comparison::of_all(&tables, &mut self.source, &mut self.target)?;
        comparison.require_agreement(global.output)?;
        self.verified = Some(comparison).filter(|_| tables.len() == self.tables.len());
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
                let refresh = format!("REFRESH MATERIALIZED VIEW {view}");
                retry(|| migration.target()?.with_own_styles(|target| target.execute(&refresh)))?;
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
        || source.exists(&format!("pg_subscription WHERE starts_with(subname, '{name}')"))?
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
    way_back::remove(migration, &mut source)?;
    import::discard(migration, &mut source)?;
    eprintln!("trandb: aborted; PostgreSQL accepts writes");
    if migration.has_database(&migration.database)? {
        eprintln!("trandb: the database {} remains in TranDB until you drop it", migration.database);
    }
    Ok(())
}
