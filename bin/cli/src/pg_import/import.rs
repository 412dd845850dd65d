//! `trandb postgres import`: fills a staging database, which gets its final name once it is complete and verified.

use super::checksums::Comparison;
use super::connection::{Connection, Result, identifier, retry, sleep};
use super::dump::{Dump, summary};
use super::migration::{Endpoints, Migration};
use super::roles::Roles;
use super::{check, copy, fence, fingerprint, follow, large_objects, schema_comparison, settings, tables};
use crate::args::{Format, Global};
use crate::failure::{FAILED, Failure};
use crate::rows::Meter;
use std::time::Duration;

#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    endpoints: Endpoints,
    /// Only list the objects that cannot be imported; exit 1 if there are any.
    #[arg(long, conflicts_with_all = ["skip_unsupported", "detach"])]
    check: bool,
    /// After the copy, apply PostgreSQL's changes until `trandb postgres cutover`.
    #[arg(long)]
    follow: bool,
    /// Exit after the copy; the cluster keeps following.
    #[arg(long, requires = "follow")]
    detach: bool,
    /// Leave out the objects that --check lists, and only warn of differences in the imported schema.
    #[arg(long)]
    skip_unsupported: bool,
    /// Import no roles, owners or privileges: the TranDB user owns everything.
    #[arg(long)]
    no_owner: bool,
}

pub(super) fn run(args: &Args, global: &Global) -> Result {
    let migration = Migration::open(&args.endpoints, global)?;
    if let Some(comparison) = retry(|| attempt(args, &migration))? {
        comparison.report(global.output)?;
    }
    if args.follow && !args.check {
        retry(|| migration.target()?.execute(&format!("ALTER SUBSCRIPTION {} ENABLE", migration.name)))?;
        eprintln!(
            "trandb: following PostgreSQL until `trandb postgres cutover` or `abort`, also if this command ends"
        );
        if !args.detach {
            watch(&migration)?;
        }
    }
    Ok(())
}

/// Returns no comparison if there was nothing to copy.
fn attempt(args: &Args, migration: &Migration<'_>) -> Result<Option<Comparison>> {
    let Migration { name, database, .. } = migration;
    let mut lock = migration.lock()?;
    match follow::subscriber(name, &mut migration.cluster()?)?.filter(|subscriber| subscriber != name) {
        Some(subscriber) if subscriber == *database && args.follow && !args.check => {
            return follow::lag(name, "pg_current_wal_flush_lsn()", &mut lock).map(|_| None);
        }
        Some(subscriber) => {
            let message = format!(
                "the database {subscriber} already follows this source: run `trandb postgres cutover` or `abort`"
            );
            return Err(Failure::new(FAILED, message));
        }
        None if migration.has_database(database)? => {
            let message = format!(
                "the database {database} exists in TranDB: drop it, or choose another name with --database"
            );
            return Err(Failure::new(FAILED, message));
        }
        None => discard(migration, &mut lock)?,
    }

    let staged = stage(args, migration).and_then(|staged| lock.execute("SELECT 1").map(|()| staged));
    if matches!(&staged, Ok(Some(comparison)) if comparison.agrees()) {
        retry(|| match migration.has_database(database)? && !migration.has_database(name)? {
            true => Ok(()),
            false => migration
                .cluster()?
                .execute(&format!("ALTER DATABASE {name} RENAME TO {}", identifier(database))),
        })?;
        eprintln!("trandb: imported the database {database}");
    } else if let Err(failure) = lock.execute("SELECT 1").and_then(|()| discard(migration, &mut lock)) {
        eprintln!(
            "trandb: objects named {name} remain until the next attempt or `trandb postgres abort`: {}",
            failure.message
        );
    }
    staged
}

/// Stops following, and drops the staging database.
pub(super) fn discard(migration: &Migration<'_>, source: &mut Connection) -> Result {
    follow::unsubscribe(migration)?;
    follow::unpublish(&migration.name, source)?;
    migration.cluster()?.execute(&format!("DROP DATABASE IF EXISTS {}", migration.name))
}

fn stage(args: &Args, migration: &Migration<'_>) -> Result<Option<Comparison>> {
    let source = &mut migration.source.connect()?;
    let mut problems = check::of_source(source, args.follow)?;
    let mut dump = Dump::read(migration, source, !args.no_owner)?;
    let mut roles =
        if args.no_owner { Roles::default() } else { Roles::missing(source, &mut migration.cluster()?)? };
    problems.extend(check::of_target(migration, &roles, &dump, args.follow)?);

    let are_skippable = problems.iter().all(|problem| problem.is_skippable);
    let can_import = problems.is_empty() || args.skip_unsupported && are_skippable;
    if args.check || !can_import {
        let printed = check::print(&problems, migration.global.output, &mut std::io::stdout());
        if !can_import {
            let advice = if are_skippable { "; --skip-unsupported imports the rest" } else { "" };
            return Err(Failure::new(
                FAILED,
                format!("problems found: {}; nothing was changed{advice}", problems.len()),
            ));
        }
        eprintln!("trandb: the database can be imported");
        return printed.map(|()| None);
    }

    let fingerprint = dump.fingerprint();
    if !problems.is_empty() {
        eprintln!("trandb: warning: these objects are left out:");
        check::print(&problems, Format::Table, &mut std::io::stderr())?;
    }
    for problem in &problems {
        dump.remove(&problem.object);
        roles.statements.retain(|statement| *statement != problem.object);
    }
    migration.cluster()?.execute(&roles.statements.join(";"))?;
    for user in &roles.users {
        let user = summary(&identifier(user));
        eprintln!(
            "trandb: the new role {user} cannot log in until you run: ALTER ROLE {user} LOGIN PASSWORD '...'"
        );
    }
    fill(args, migration, (&dump, &fingerprint), source).map(Some)
}

fn fill(
    args: &Args,
    migration: &Migration<'_>,
    (dump, fingerprint): (&Dump, &str),
    source: &mut Connection,
) -> Result<Comparison> {
    for statement in
        dump.properties.iter().filter(|statement| settings::sets_style(statement, &migration.name))
    {
        migration.cluster()?.execute(statement)?;
    }
    let target = &mut migration.connect(&migration.name)?;
    apply(&dump.before_rows, "tables", target)?;

    let tables = tables::imported('r', source, target)?;
    if args.follow {
        let mark = if args.skip_unsupported { "" } else { follow::COMPLETE };
        follow::publish(migration, &tables, &format!("{mark}{fingerprint}"), source)?;
        follow::subscribe(migration, target)?;
    } else {
        source.begin_snapshot()?;
    }
    tables::lock(&tables, source)?;
    let changes =
        fingerprint::changes(fingerprint, &Dump::read(migration, source, !args.no_owner)?.fingerprint());
    if !changes.is_empty() {
        let message = fingerprint::listed("the schema has changed in PostgreSQL", &changes);
        return Err(Failure::new(FAILED, format!("{message}\ntrandb: import again")));
    }

    target.with_own_styles(|target| {
        tables.iter().try_for_each(|table| copy::load(table, source, target))?;
        large_objects::copy(source, target, !args.no_owner)?;
        copy::sequences(&tables::imported('S', source, target)?, source, target)?;
        target.execute("ANALYZE")?;
        apply(&dump.after_rows, "indexes and constraints", target)
    })?;

    let differences = schema_comparison::differences(dump.has_owners, source, target)?;
    if !differences.is_empty() {
        let message = fingerprint::listed("the imported schema differs from PostgreSQL's", &differences);
        if !args.skip_unsupported {
            return Err(Failure::new(
                FAILED,
                format!("{message}\ntrandb: --skip-unsupported accepts the differences"),
            ));
        }
        eprintln!("trandb: warning: {message}");
    }
    let comparison = Comparison::of_all(&tables, source, target)?;
    target.execute(&dump.properties.join(";"))?;
    if !dump.refreshes.is_empty() {
        let target = &mut migration.connect(&migration.name)?;
        target.with_own_styles(|target| apply(&dump.refreshes, "materialized views", target))?;
    }
    Ok(comparison)
}

fn apply(statements: &[String], objects: &str, target: &mut Connection) -> Result {
    eprintln!("trandb: creating {objects}");
    let bar =
        indicatif::ProgressBar::new(statements.len() as u64).with_finish(indicatif::ProgressFinish::AndClear);
    bar.wrap_iter(statements.iter()).try_for_each(|statement| {
        let result = target.execute(statement);
        result.map_err(|failure| {
            Failure::new(failure.exit, format!("{}: {}", summary(statement), failure.message))
        })
    })
}

/// Shows the lag and the subscription's errors until it is dropped.
fn watch(migration: &Migration<'_>) -> Result {
    let (name, meter) = (&migration.name, Meter::new(None));
    let mut reported = String::new();
    let mut sessions: Option<(Connection, Connection)> = None;
    let mut is_following = || -> Result<bool> {
        let (mut source, mut target) = match sessions.take() {
            Some(open) => open,
            None => (migration.source.connect()?, migration.target()?),
        };
        // The slot is dropped after the subscription, so it is read first.
        let lag = follow::lag(name, "pg_current_wal_flush_lsn()", &mut source);
        if follow::subscriber(name, &mut target)?.is_none() {
            return match fence::is_raised(name, &mut source)? {
                true => Ok(false),
                false => Err(Failure::new(FAILED, "the import ended without a cutover")),
            };
        }
        meter.show(lag?, "behind PostgreSQL".to_owned());

        let error = follow::last_error(name, &mut target)?;
        if error != reported {
            meter.say(if error.is_empty() { "following again" } else { &error });
            reported = error;
        }
        sessions = Some((source, target));
        Ok(true)
    };
    while retry(&mut is_following)? {
        sleep(Duration::from_secs(1));
    }
    meter.say("the cutover has ended the import");
    Ok(())
}
