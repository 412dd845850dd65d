//! Adds and removes policies.

use super::actions::time_type;
use super::arguments::{invalid, named_job, period, refuse_unsupported, with_schedule};
use bytes::Bytes;
use std::sync::Arc;
use trandb_sql_catalog::definitions::continuous::BucketWidth;
use trandb_sql_catalog::definitions::jobs::{Action, Job, JobKind, Period, Timing};
use trandb_sql_catalog::definitions::{Object, ObjectId, TEMPORARY, Table};
use trandb_sql_ddl::Schema;
use trandb_sql_session::errors::concurrent_change;
use trandb_sql_session::natives::Call;
use trandb_sql_session::schema::ddl::edit_catalog;
use trandb_sql_session::{Open, Session, Shared};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{DAY, Interval, Value};

/// The counter of job IDs in the catalog's keyspace.
const ID_COUNTER: Bytes = Bytes::from_static(b"next-job");

/// As in TimescaleDB, IDs begin after this one.
const RESERVED_IDS: i64 = 999;

/// A restored job keeps no higher ID, so that enough are left for new jobs.
const RESTORED_ID_MAX: i64 = 1 << 30;

const RETRY_MICROS: i64 = 300_000_000;

/// Locks a table of the current user, and returns its newest definition.
pub(super) async fn lock_job_table(session: &mut Session, id: ObjectId) -> Result<Arc<Table>> {
    let find = |session: &mut Session| {
        let catalog = session.transaction().catalog.clone();
        let table = catalog
            .own_object(id)
            .and_then(Object::as_table)
            .filter(|table| table.time_dimension().is_some());
        let table = table.ok_or_else(|| {
            SqlError::new(
                state::WRONG_OBJECT_TYPE,
                "the relation is not a hypertable or a continuous aggregate",
            )
        })?;
        session.authority().require_owner(id, &catalog).map(|()| table.clone())
    };
    // An unauthorized user takes no lock.
    find(session)?;
    edit_catalog(session, &[id], |_| Box::pin(std::future::ready(Ok(())))).await?;
    find(session)
}

/// Replaces or removes the job of one kind in a locked table.
pub(super) async fn store_job(
    session: &mut Session,
    table: &Table,
    kind: JobKind,
    job: Option<Job>,
) -> Result<()> {
    let store = |schema: &mut Schema<'_>| {
        if schema.catalog.table(table.id).is_none_or(|now| now.jobs != table.jobs) {
            return Err(concurrent_change());
        }
        schema.edit_table(table.id, |table| {
            table.jobs.retain(|other| other.action.kind() != kind);
            table.jobs.extend(job);
        })
    };
    edit_catalog(session, &[table.id], |schema| Box::pin(std::future::ready(store(schema)))).await
}

async fn next_job_id(open: &Open, shared: &Shared) -> Result<i32> {
    let (database, catalog) = (&shared.database, &open.catalog);
    let mut id = RESERVED_IDS + database.allocate(ID_COUNTER, 1).await?;
    // A restored database keeps the IDs of another cluster.
    if let Some(highest) =
        catalog.jobs().map(|(_, job)| i64::from(job.id)).max().filter(|highest| *highest >= id)
    {
        id = RESERVED_IDS + database.allocate(ID_COUNTER, highest + 1 - id).await?;
    }
    i32::try_from(id)
        .map_err(|_| SqlError::new(state::PROGRAM_LIMIT_EXCEEDED, "no IDs are left for new jobs"))
}

/// Returns the new job's ID, or -1 if there is one already. `relation` is the name of the first parameter.
pub(super) async fn add(call: Call<'_>, relation: &str, kind: JobKind) -> Result<Value> {
    call.require_writable()?;
    refuse_unsupported(&call)?;
    let id = call.object(relation)?;
    let table = lock_job_table(call.session, id).await?;
    if table.schema == TEMPORARY {
        return Err(SqlError::unsupported("a policy on a temporary table"));
    }
    let defaults = Timing {
        interval: default_interval(&table, time_type(&table)?, kind),
        retry_period: Period::of_micros(RETRY_MICROS),
        requested_start: call.session.shared.database.cluster_time().await?,
        ..Timing::default()
    };
    let is_restore = call.session.current_environment().is_restore();
    let (action, timing) = (action(&call, &table, kind, is_restore)?, with_schedule(&call, defaults)?);

    if let Some(existing) = table.jobs.iter().find(|job| job.action.kind() == kind) {
        let message = format!("{} policy already exists for \"{}\"", kind.name(), table.name);
        let notice = match call.flag("if_not_exists") {
            false => return Err(SqlError::new(state::DUPLICATE_OBJECT, message)),
            true if existing.action == action => ("NOTICE", format!("{message}, skipping")),
            true => ("WARNING", format!("{message} with different arguments, skipping")),
        };
        call.session.notices.push(notice);
        return Ok(Value::Int(-1));
    }
    let id = next_job_id(call.session.require_open()?, &call.session.shared).await?;
    store_job(call.session, &table, kind, Some(Job { id, action, timing, is_scheduled: true })).await?;
    Ok(Value::Int(id.into()))
}

/// Gives a new job the ID that it has in a dump, unless that is taken. Returns the job's ID.
pub(crate) async fn restore_job_id(call: Call<'_>) -> Result<Value> {
    call.require_writable()?;
    let (table, _) = named_job(&call, &*call.session.open_catalog()?)?;
    lock_job_table(call.session, table.id).await?;

    let catalog = call.session.open_catalog()?;
    let (table, job) = named_job(&call, &catalog)?;
    let is_free = |id: &i64| {
        (RESERVED_IDS + 1..=RESTORED_ID_MAX).contains(id)
            && catalog.jobs().all(|(_, job)| i64::from(job.id) != *id)
    };
    let Some(id) = call.arg("dumped_id").as_int().filter(is_free) else {
        return Ok(Value::Int(job.id.into()));
    };
    call.session.shared.database.raise(ID_COUNTER, id - RESERVED_IDS).await?;
    store_job(call.session, &table, job.action.kind(), Some(Job { id: id as i32, ..job })).await?;
    Ok(Value::Int(id))
}

pub(super) async fn remove(call: Call<'_>, relation: &str, kind: JobKind) -> Result<Value> {
    call.require_writable()?;
    let id = call.object(relation)?;
    let table = lock_job_table(call.session, id).await?;
    let exists = table.jobs.iter().any(|job| job.action.kind() == kind);

    let message = format!("{} policy not found for \"{}\"", kind.name(), table.name);
    if exists {
        store_job(call.session, &table, kind, None).await?;
    } else if call.flag("if_exists") || call.flag("if_not_exists") {
        call.session.notices.push(("NOTICE", format!("{message}, skipping")));
    } else {
        return Err(SqlError::new(state::UNDEFINED_OBJECT, message));
    }
    Ok(if kind == JobKind::Compression { Value::Bool(exists) } else { Value::text("") })
}

/// A day. For compression half of that, or half a chunk if that is shorter.
fn default_interval(table: &Table, ty: Type, kind: JobKind) -> Period {
    let chunk = table
        .hypertable
        .as_ref()
        .filter(|_| ty != Type::Date)
        .map_or(DAY, |hypertable| hypertable.chunk_width);
    match kind {
        JobKind::Compression => Period::of_micros(chunk.clamp(2, DAY) / 2),
        _ => Period::of(Interval { days: 1, ..Interval::default() }),
    }
}

/// A dump may have the compression policy of a table whose compression was turned off later.
fn action(call: &Call<'_>, table: &Table, kind: JobKind, is_restore: bool) -> Result<Action> {
    let age = |name| period(call, name)?.ok_or_else(|| invalid(format!("{name} cannot be NULL")));
    match (kind, &table.continuous) {
        (JobKind::Refresh, Some(aggregate)) => {
            let (start_offset, end_offset) = (period(call, "start_offset")?, period(call, "end_offset")?);
            let bucket = match aggregate.grid.width {
                BucketWidth::Fixed(micros) => micros,
                BucketWidth::Months { count, .. } => count.saturating_mul(30 * DAY),
            };
            if start_offset
                .zip(end_offset)
                .is_some_and(|(start, end)| start.micros().saturating_sub(end.micros()) / 2 < bucket)
            {
                return Err(
                    invalid("policy refresh window too small").detail("It must cover at least two buckets.")
                );
            }
            Ok(Action::Refresh { start_offset, end_offset })
        }
        (JobKind::Refresh, None) => Err(invalid(format!("\"{}\" is not a continuous aggregate", table.name))),
        (JobKind::Compression, Some(_)) => {
            Err(SqlError::unsupported("a compression policy on a continuous aggregate"))
        }
        (JobKind::Retention, _) => Ok(Action::Retention { drop_after: age("drop_after")? }),
        (JobKind::Compression, None) if table.compression().is_some() || is_restore => {
            Ok(Action::Compression { compress_after: age("compress_after")? })
        }
        (JobKind::Compression, None) => {
            let message = format!("compression is not enabled on \"{}\"", table.name);
            Err(SqlError::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message)
                .hint("Use ALTER TABLE ... SET (timescaledb.compress)."))
        }
    }
}
