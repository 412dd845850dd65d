//! `trandb migrate`: versioned SQL migrations. `runner.rs` explains why each runs exactly once.

mod directory;
mod error;
mod history;
mod runner;
mod statements;

use crate::args::{Format, Global};
use crate::confirm::Confirm;
use crate::failure::{Failure, USAGE};
use crate::output::{Rows, print_fields};
use crate::sql::Target;
use crate::sql::connect::failure;
use directory::{Migration, Migrations};
use history::History;
use runner::{Direction, Runner};
use serde_json::json;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;
use tokio::time::Instant;

#[derive(clap::Subcommand)]
pub(crate) enum Command {
    /// Create the empty files of the next migration.
    New {
        /// The directory of the migrations. It is created if necessary.
        dir: PathBuf,
        /// The name of the migration, such as add_orders.
        name: String,
    },
    /// Apply the pending migrations in order, each in one transaction.
    Up {
        #[command(flatten)]
        run: Run,
        /// Stop after this version.
        #[arg(long, value_name = "VERSION")]
        to: Option<i64>,
    },
    /// Revert the newest applied migration.
    Down {
        #[command(flatten)]
        run: Run,
        /// Revert all migrations after this version instead.
        #[arg(long, value_name = "VERSION")]
        to: Option<i64>,
        /// Revert all migrations instead.
        #[arg(long, conflicts_with = "to")]
        all: bool,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// List the migrations and their states; exit 1 if a file is edited, renamed, missing or out of order.
    Status(Source),
}

#[derive(clap::Args)]
pub(crate) struct Source {
    /// The directory of the migrations, which are named like 0001_name.up.sql and 0001_name.down.sql.
    dir: PathBuf,
    #[command(flatten)]
    target: Target,
}

#[derive(clap::Args)]
pub(crate) struct Run {
    #[command(flatten)]
    source: Source,
    /// How long to wait for another runner: 30s, 10m.
    #[arg(long = "wait", default_value = "10m", value_name = "TIME", value_parser = trandb_cluster::times::parse_ms)]
    wait_ms: u64,
}

pub(crate) fn run(command: Command, global: &Global) -> Result<ExitCode, Failure> {
    if global.keyspace.is_some() {
        return Err(Failure::new(USAGE, "--keyspace does not apply to migrations: use --database"));
    }
    match command {
        Command::New { dir, name } => new(&dir, &name, global),
        Command::Status(source) => status(&source, global),
        Command::Up { run, to } => {
            let (migrations, history) = run.read(to, global)?;
            let is_due =
                |version: i64| !history.applied.contains_key(&version) && to.is_none_or(|to| version <= to);
            let plan: Vec<&Migration> =
                migrations.values().filter(|migration| is_due(migration.version)).collect();
            check_files(&plan, Direction::Up)?;
            execute(&run.runner(&migrations, Direction::Up, global), &plan)
        }
        Command::Down { run, to, all, confirm } => {
            let (migrations, history) = run.read(to, global)?;
            let applied = history.applied.keys().rev().filter(|version| Some(**version) > to);
            let count = if all || to.is_some() { usize::MAX } else { 1 };
            let plan: Vec<&Migration> = applied.take(count).map(|version| &migrations[version]).collect();
            check_files(&plan, Direction::Down)?;
            if !plan.is_empty() {
                let names: Vec<String> = plan
                    .iter()
                    .map(|migration| format!("{} {}", migration.version, migration.name))
                    .collect();
                confirm.ask(&format!(
                    "Revert {} in the database {}? This can delete data.",
                    names.join(", "),
                    run.source.target.database
                ))?;
            }
            execute(&run.runner(&migrations, Direction::Down, global), &plan)
        }
    }?;
    Ok(ExitCode::SUCCESS)
}

impl Source {
    fn read(&self, global: &Global) -> Result<(Migrations, History), Failure> {
        let migrations = directory::read(&self.dir)?;
        if migrations.is_empty() {
            eprintln!("warning: {} has no migrations", self.dir.display());
        }
        let history = History::read(&mut self.target.connect(global)?.0).map_err(|error| failure(&error))?;
        Ok((migrations, history))
    }
}

impl Run {
    /// Fails unless the files agree with the records, and include the version `to`.
    fn read(&self, to: Option<i64>, global: &Global) -> Result<(Migrations, History), Failure> {
        let (migrations, history) = self.source.read(global)?;
        history.check(&migrations)?;
        match to.filter(|to| !migrations.contains_key(to)) {
            Some(to) => {
                Err(Failure::new(USAGE, format!("{} has no version {to}", self.source.dir.display())))
            }
            None => Ok((migrations, history)),
        }
    }

    fn runner<'a>(
        &'a self,
        migrations: &'a Migrations,
        direction: Direction,
        global: &'a Global,
    ) -> Runner<'a> {
        Runner {
            global,
            target: &self.source.target,
            migrations,
            direction,
            wait: Duration::from_millis(self.wait_ms),
        }
    }
}

/// Finds a malformed file before the first one runs.
fn check_files(plan: &[&Migration], direction: Direction) -> Result<(), Failure> {
    plan.iter().try_for_each(|migration| direction.statements(migration).map(drop))
}

/// Prints the migrations that it has run, also if a later one fails.
fn execute(runner: &Runner<'_>, plan: &[&Migration]) -> Result<(), Failure> {
    let (mut rows, mut is_idle) = (Rows::new(&["version", "name", "action", "seconds"]), true);
    let action = runner.direction.past_tense();
    let result = plan.iter().try_for_each(|migration| -> Result<(), Failure> {
        let started = Instant::now();
        if runner.run(migration)? {
            let seconds = started.elapsed().as_millis() as f64 / 1000.0;
            rows.push(vec![json!(migration.version), json!(migration.name), json!(action), json!(seconds)]);
            is_idle = false;
        }
        Ok(())
    });
    if is_idle && result.is_ok() {
        eprintln!("no migration needs to be {action}");
    }
    let has_output = !is_idle || runner.global.output != Format::Table;
    let printed =
        if has_output { rows.print(runner.global.output, &mut std::io::stdout().lock()) } else { Ok(()) };
    result.and(printed.map_err(Failure::from))
}

fn status(source: &Source, global: &Global) -> Result<(), Failure> {
    let (migrations, history) = source.read(global)?;
    let mut rows = Rows::new(&["version", "name", "state", "applied_at", "applied_by"]);
    for (version, state) in history.states(&migrations) {
        let record = history.applied.get(&version);
        let name = migrations.get(&version).map(|file| &file.name).or(record.map(|record| &record.name));
        let (at, by) = record.map(|record| (&record.applied_at, &record.applied_by)).unzip();
        rows.push(vec![json!(version), json!(name), json!(state.name()), json!(at), json!(by)]);
    }
    let printed = rows.print(global.output, &mut std::io::stdout().lock());
    history.check(&migrations).and(printed.map_err(Failure::from))
}

fn new(dir: &Path, name: &str, global: &Global) -> Result<(), Failure> {
    let paths = directory::create(dir, name)?.map(|path| json!(path.display().to_string()));
    Ok(print_fields(&["up", "down"], paths.into(), global.output, &mut std::io::stdout().lock())?)
}
