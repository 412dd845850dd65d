//! `trandb postgres revert`. Lifting PostgreSQL's fence is its commit point. Until then a failure lets TranDB accept writes again.

use super::checksums::Comparison;
use super::connection::{Connection, Result, literal, retry, sleep};
use super::dump::Dump;
use super::migration::{Endpoints, Migration};
use super::tables::{self, Table};
use super::{
    copy, expression_comparison, fence, fingerprint, follow, large_objects, late_writes, schema_comparison,
    way_back,
};
use crate::args::Global;
use crate::confirm::Confirm;
use crate::failure::{FAILED, Failure};
use std::time::Duration;
use tokio::time::Instant;

/// The subscription's comment after the commit point. It distinguishes a revert from a fence that was lifted otherwise.
const REVERTED: &str = "reverted";

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    endpoints: Endpoints,
    /// Give up if PostgreSQL has not caught up, or a transaction has not finished, after this time.
    #[arg(long = "wait", default_value = "30s", value_name = "TIME", value_parser = trandb_cluster::times::parse_ms)]
    wait_ms: u64,
    /// Do not wait for the replication. Replace PostgreSQL's rows and large objects wherever they differ from TranDB's.
    #[arg(long)]
    overwrite: bool,
    /// Continue although the schemas or privileges of the two databases differ.
    #[arg(long)]
    allow_schema_differences: bool,
    #[command(flatten)]
    confirm: Confirm,
}

fn advise_overwrite(message: &str) -> Failure {
    Failure::new(FAILED, format!("{message}\ntrandb: --overwrite replaces PostgreSQL's data with TranDB's"))
}

pub(super) fn run(args: &Args, global: &Global) -> Result {
    let migration = Migration::open(&args.endpoints, global)?;
    args.confirm.ask("Stop all writes to the TranDB database, and return to PostgreSQL?")?;
    let mut postgres = migration.lock()?;
    let is_following = follow::subscriber(&migration.name, &mut migration.cluster()?)?.is_some();
    if is_following || !way_back::is_subscribed(&migration, &mut postgres)? {
        let message =
            "PostgreSQL does not follow TranDB: that needs a cutover with --way-back, and ends with a revert";
        return Err(Failure::new(FAILED, message));
    }

    // After the commit point of an earlier attempt, applications may have written to PostgreSQL.
    let name = way_back::name(&migration);
    let is_marked = format!("obj_description(oid, 'pg_subscription') = '{REVERTED}'");
    if !postgres.exists(&format!("pg_subscription WHERE subname = '{name}' AND {is_marked}"))? {
        if !fence::is_raised(&migration.name, &mut postgres)? {
            let message = "PostgreSQL accepts writes already, and may lack changes of TranDB: `trandb postgres abort` removes the way back";
            return Err(Failure::new(FAILED, message));
        }
        let mut revert = Revert {
            args,
            migration: &migration,
            name: &name,
            postgres: &mut postgres,
            trandb: migration.target()?,
        };
        let equalized = revert.drain().and_then(|()| revert.equalize());
        drop(revert);
        if let Err(failure) = equalized {
            let consequence = match retry(|| fence::lift(&migration.name, &mut migration.target()?)) {
                Ok(()) => "nothing was reverted: TranDB accepts writes".to_owned(),
                Err(cause) => format!("TranDB may still refuse writes: {}", cause.message),
            };
            return Err(Failure::new(failure.exit, format!("{}\ntrandb: {consequence}", failure.message)));
        }
        postgres.execute(&format!("BEGIN; COMMENT ON SUBSCRIPTION {name} IS '{REVERTED}'"))?;
        fence::lift(&migration.name, &mut postgres)?;
        postgres.execute("COMMIT")?;
    }
    eprintln!("trandb: applications can use PostgreSQL now");
    fence::remove(&migration.name, &mut postgres)?;
    way_back::remove(&migration, &mut postgres)
}

struct Revert<'a> {
    args: &'a Args,
    migration: &'a Migration<'a>,
    /// The name of the reverse replication's publication, slot and subscription.
    name: &'a str,
    postgres: &'a mut Connection,
    trandb: Connection,
}

impl Revert<'_> {
    fn wait(&self) -> Duration {
        Duration::from_millis(self.args.wait_ms.max(1))
    }

    /// Stops TranDB's writers, and lets PostgreSQL apply their last changes.
    fn drain(&mut self) -> Result {
        let action = if self.args.overwrite { "DISABLE" } else { "ENABLE" };
        self.postgres.execute(&format!("ALTER SUBSCRIPTION {} {action}", self.name))?;
        self.trandb.execute(&format!("SET lock_timeout = {}", self.wait().as_millis()))?;
        self.catch_up()?;

        eprintln!("trandb: stopping writes in TranDB; if this command is interrupted, repeat it");
        fence::raise(&self.migration.name, "this database has moved back to PostgreSQL", &mut self.trandb)?;
        fence::wait_for(fence::WRITERS_IN_TRANDB, self.wait(), &mut self.trandb)?;
        self.catch_up()
    }

    /// Waits until PostgreSQL has applied all changes so far, or with `--overwrite` until it applies none.
    fn catch_up(&mut self) -> Result {
        let worker = format!("pg_stat_subscription WHERE subname = '{}' AND pid IS NOT NULL", self.name);
        if self.args.overwrite {
            let query = format!("SELECT 'the worker of the subscription', pid FROM {worker}");
            return fence::wait_for(&query, self.wait(), self.postgres);
        }

        let slot = format!("pg_replication_slots WHERE slot_name = '{}'", self.name);
        let (position, deadline) =
            (literal(&self.trandb.value("SELECT pg_current_wal_flush_lsn()")?), Instant::now() + self.wait());
        // The slot's consumer may be another copy of this server.
        while !(self.trandb.exists(&format!("{slot} AND confirmed_flush_lsn >= {position}"))?
            && self.postgres.exists(&format!("{worker} AND received_lsn >= {position}"))?)
        {
            if !self.trandb.exists(&format!("{slot} AND wal_status <> 'lost'"))? {
                return Err(advise_overwrite("TranDB has lost the slot, so PostgreSQL lacks changes"));
            }
            if Instant::now() >= deadline {
                return Err(advise_overwrite(
                    "PostgreSQL has not caught up: its log has the errors of its subscription",
                ));
            }
            sleep(follow::POLL);
        }
        Ok(())
    }

    /// Copies the data that is not replicated, and compares both databases.
    fn equalize(&mut self) -> Result {
        self.trandb.begin_snapshot()?;
        let tables = tables::list('r', &mut self.trandb, self.postgres)?;
        let sequences = tables::list('S', &mut self.trandb, self.postgres)?;
        if let Some(missing) = tables.iter().chain(&sequences).find(|table| !table.is_in_target) {
            return Err(Failure::new(FAILED, format!("create {} in PostgreSQL", missing.label)));
        }
        let recorded = late_writes::recorded(&self.migration.name, self.postgres)?;
        let dump = Dump::read(self.migration, self.postgres, Dump::had_owners(&recorded))?;
        self.compare_schemas(dump.has_owners)?;
        if !self.args.overwrite {
            self.require_no_late_writes(&tables, &recorded)?;
        }

        fence::add_triggers(&self.migration.name, self.postgres)?;
        fence::admit_session(&self.migration.name, self.postgres)?;
        for table in &tables {
            if !self.is_replicated(table)? || self.args.overwrite && !self.agrees(table)? {
                copy::replace(table, &mut self.trandb, self.postgres)?;
            }
        }
        large_objects::copy(&mut self.trandb, self.postgres, dump.has_owners)?;
        late_writes::record_large_objects(&self.migration.name, &recorded, self.postgres)?;
        copy::sequences(&sequences, &mut self.trandb, self.postgres)?;

        self.postgres.begin_snapshot()?;
        let comparison = Comparison::of_all(&tables, self.postgres, &mut self.trandb)?;
        self.postgres.execute("COMMIT")?;
        let advise =
            |failure: Failure| if comparison.agrees() { failure } else { advise_overwrite(&failure.message) };
        comparison.report(self.migration.global.output).map_err(advise)?;
        self.postgres.with_own_styles(|postgres| {
            dump.refreshes.iter().try_for_each(|refresh| postgres.execute(refresh))
        })
    }

    fn compare_schemas(&mut self, has_owners: bool) -> Result {
        let mut differences = schema_comparison::differences(has_owners, &mut self.trandb, self.postgres)?;
        differences.extend(expression_comparison::differences(self.postgres, &mut self.migration.target()?)?);
        if !differences.is_empty() {
            let message = fingerprint::listed("the schemas differ", &differences);
            if !self.args.allow_schema_differences {
                return Err(Failure::new(
                    FAILED,
                    format!("{message}\ntrandb: make them equal, or use --allow-schema-differences"),
                ));
            }
            eprintln!("trandb: warning: {message}");
        }
        Ok(())
    }

    /// The fence does not cover large objects, or the tables that were created after it.
    fn require_no_late_writes(&mut self, tables: &[Table], recorded: &str) -> Result {
        let mut written = Vec::new();
        for table in tables {
            let trigger = format!(
                "pg_trigger WHERE tgname = '{}' AND tgrelid = {}::regclass",
                self.migration.name,
                literal(&table.name)
            );
            if !self.postgres.exists(&trigger)?
                && self.postgres.exists(&format!("ONLY {}", table.name))?
                && !self.agrees(table)?
            {
                written.push(table.label.clone());
            }
        }
        let objects = late_writes::large_objects(self.postgres)?;
        if !recorded.contains(&objects) && objects != late_writes::large_objects(&mut self.trandb)? {
            written.push("large objects".to_owned());
        }
        match written.is_empty() {
            true => Ok(()),
            false => Err(advise_overwrite(&fingerprint::listed(
                "PostgreSQL has been written since the cutover",
                &written,
            ))),
        }
    }

    fn is_replicated(&mut self, table: &Table) -> Result<bool> {
        tables::is_replicated(table, self.name, &mut self.trandb, self.postgres)
    }

    fn agrees(&mut self, table: &Table) -> Result<bool> {
        Ok(Comparison::of(std::slice::from_ref(table), self.postgres, &mut self.trandb)?.agrees())
    }
}
