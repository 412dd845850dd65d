//! `trandb postgres cutover` and `abort`.
//!
//! The rows are compared before the pause, at a position that both servers share. Dropping the subscription is the cutover's commit point. A failure before it lets PostgreSQL accept writes again. After it,
//! applications may write to TranDB, so no command changes the target, and only `abort` lifts the fence.

use super::checksums::Comparison;
use super::connection::{Connection, Result, literal, retry};
use super::dump::Dump;
use super::migration::{Endpoints, Migration};
use super::tables::{self, Table};
use super::{
    copy, expression_comparison, fence, fingerprint, follow, import, large_objects, late_writes,
    schema_comparison, stray_writes, way_back,
};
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
    /// Continue although TranDB lacks some objects, or its schema or privileges differ otherwise.
    #[arg(long)]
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
    /// The source's schema version, read before its schema is checked.
    schema_version: String,
    dump: Dump,
    /// The fingerprint of the sequences, from just before they were copied.
    sequence_values: String,
    wait: Duration,
    /// The replicated tables were compared before the pause, and only the subscription has written them since.
    are_replicated_verified: bool,
    /// The comparison of all rows, if it was made within the pause.
    verified: Option<Comparison>,
}

pub(super) fn run(args: &Args, global: &Global) -> Result {
    let migration = Migration::open(&args.endpoints, global)?;
    args.confirm.ask("Stop all writes to the PostgreSQL database?")?;
    let mut cutover = Cutover::prepare(args, &migration)?;
    cutover.get_ready(args, &migration).map_err(|failure| {
        explain(failure, "no cutover took place: PostgreSQL accepts writes; if TranDB does not follow it, repeat the cutover")
    })?;

    eprintln!(
        "trandb: stopping writes in PostgreSQL; if this command is interrupted, repeat it or run `trandb postgres abort`"
    );
    let paused = Instant::now();
    let drained =
        cutover.drain().and_then(|()| cutover.verify_in_pause(global)).and_then(|()| match args.way_back {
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
        let command = if args.way_back.is_some() { "revert" } else { "abort" };
        explain(
            failure,
            &format!(
                "the cutover took place; `trandb postgres {command}` would let PostgreSQL accept writes again"
            ),
        )
    })
}

fn explain(failure: Failure, consequence: &str) -> Failure {
    Failure::new(failure.exit, format!("{}\ntrandb: {consequence}", failure.message))
}

fn require_following(migration: &Migration<'_>) -> Result {
    let Migration { name, database, .. } = migration;
    let subscriber = follow::subscriber(name, &mut migration.cluster()?)?;
    let mut source = migration.source.connect()?;
    if subscriber.as_ref() == Some(database) {
        return follow::require_own_publisher(migration, &mut source);
    }
    if subscriber.is_none() && fence::is_raised(name, &mut source)? {
        if way_back::is_subscribed(migration, &mut source)? {
            way_back::enable(migration, &mut source)?;
        }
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

        let schema_version = schema_comparison::version(&mut source)?;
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
            table.is_replicated = tables::is_replicated(table, name, &mut source, &mut target)?;
        }
        let sequences = tables::imported('S', &mut source, &mut target)?;
        let mut differences = schema_comparison::differences(dump.has_owners, &mut source, &mut target)?;
        differences.extend(expression_comparison::differences(&mut source, &mut target)?);
        if !differences.is_empty() {
            let message = fingerprint::listed("the schemas differ", &differences);
            if !args.skip_missing && (imported.starts_with(follow::COMPLETE) || !changes.is_empty()) {
                return Err(explain(Failure::new(FAILED, message), "make them equal, or use --skip-missing"));
            }
            eprintln!("trandb: warning: {message}");
        }

        source.execute(&format!("SET lock_timeout = {}", args.wait_ms.max(1)))?;
        Ok(Self {
            name,
            source,
            target,
            tables,
            sequences,
            schema_version,
            dump,
            sequence_values: String::new(),
            wait: Duration::from_millis(args.wait_ms),
            are_replicated_verified: false,
            verified: None,
        })
    }

    /// Catches up, and compares the replicated tables if it can.
    fn get_ready(&mut self, args: &Args, migration: &Migration<'_>) -> Result {
        // An interrupted cutover may have left the subscription disabled, or a part of the way back.
        follow::resume(migration)?;
        way_back::remove(migration, &mut self.source)?;
        if let Some(url) = &args.way_back {
            way_back::prepare(migration, url, &self.tables, &mut self.source)?;
        }
        self.catch_up()?;
        if !self.dump.refreshes.is_empty() {
            // A view may depend on an unlogged table, which is copied later.
            if let Err(failure) = self.refresh_views(migration) {
                eprintln!(
                    "trandb: warning: materialized views are stale until after the pause: {}",
                    failure.message
                );
            }
            self.catch_up()?;
        }
        if args.verify_first {
            return Ok(());
        }

        eprintln!("trandb: comparing the rows, after the open transactions in PostgreSQL have ended");
        let replicated: Vec<Table> =
            self.tables.iter().filter(|table| table.is_replicated).cloned().collect();
        let Self { source, target, .. } = self;
        let begun = stray_writes::watch(&migration.name, &replicated, target)
            .and_then(|()| follow::begin_common_snapshot(migration, self.wait, source, target));
        let has_snapshots = begun.is_ok();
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
        if has_snapshots {
            target.execute("ROLLBACK")?;
        }
        comparison.iter().try_for_each(|comparison| comparison.require_agreement(migration.global.output))?;
        self.are_replicated_verified = comparison.is_some();
        self.notice_stray_writes()?;
        self.catch_up()
    }

    fn notice_stray_writes(&mut self) -> Result {
        if self.are_replicated_verified && stray_writes::have_occurred(self.name, &mut self.target)? {
            eprintln!(
                "trandb: warning: a client has written to TranDB, so the rows are compared again while writes are paused"
            );
            self.are_replicated_verified = false;
        }
        Ok(())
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
        fence::wait_for(fence::WRITERS_IN_POSTGRES, self.wait, source)?;
        follow::wait_for(self.name, &end, Instant::now() + self.wait, source, target)?;

        source.begin_snapshot()?;
        if schema_comparison::version(source)? != self.schema_version {
            return Err(Failure::new(FAILED, "the schema in PostgreSQL has changed during the cutover"));
        }
        for table in self.tables.iter().filter(|table| !table.is_replicated) {
            copy::replace(table, source, target)?;
        }
        large_objects::copy(source, target, self.dump.has_owners)?;
        self.sequence_values = late_writes::sequences(source)?;
        copy::sequences(&self.sequences, source, target)?;
        self.notice_stray_writes()?;
        self.source.execute("SELECT 1")?;
        self.target.begin_snapshot()
    }

    fn compare(&mut self) -> Result<Comparison> {
        Comparison::of_all(&self.tables, &mut self.source, &mut self.target)
    }

    /// Compares the data that was not compared before the pause.
    fn verify_in_pause(&mut self, global: &Global) -> Result {
        let is_due = |table: &&Table| !(self.are_replicated_verified && table.is_replicated);
        let tables: Vec<Table> = self.tables.iter().filter(is_due).cloned().collect();
        let comparison = Comparison::of_all(&tables, &mut self.source, &mut self.target)?;
        comparison.require_agreement(global.output)?;
        self.verified = (tables.len() == self.tables.len()).then_some(comparison);
        Ok(())
    }

    fn refresh_views(&mut self, migration: &Migration<'_>) -> Result {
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
        Ok(())
    }

    /// Runs the remaining steps, while applications already use TranDB.
    fn finish(&mut self, migration: &Migration<'_>) -> Result {
        retry(|| follow::unpublish(self.name, &mut migration.source.connect()?))?;
        let comparison = self.verified.take().map_or_else(|| self.compare(), Ok)?;
        self.target.execute("COMMIT")?;

        self.refresh_views(migration)?;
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
    follow::require_own_publisher(migration, &mut source)?;
    let is_following = follow::subscriber(name, &mut migration.cluster()?)?.is_some();
    if !is_following
        && fence::is_raised(name, &mut source)?
        && way_back::is_subscribed(migration, &mut source)?
    {
        let message = format!(
            "the cutover has taken place with a way back: run `trandb postgres revert`, or first drop the subscription {} in PostgreSQL",
            way_back::name(migration)
        );
        return Err(Failure::new(FAILED, message));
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
