//! Runs a schema change while the writers of its tables go on.
//!
//! ```text
//! statement:  change its own catalog ──────────────────────────────────────────────────────────────────▶ lock ─▶ commit
//! steps:          publish hidden objects ─▶ wait for older writers ─▶ build indexes ─▶ check the rows ─┘
//! ```
//!
//! The statement's transaction stays open and holds the tables' records. Its commit replaces them, so that is the only visible step.
//! Hidden objects that outlive it are discarded by the session, by the next change of their table, or by the job `index_build`.

pub mod discard;
mod staging;

pub(crate) use discard::strip_abandoned;

use super::catalog_steps::{CatalogSteps, Records, RetryPolicy, table_record};
use super::ddl::open_schema;
use super::index_build::{Build, build_indexes};
use super::index_load::is_worth_loading;
use super::table_locks::schema_changes::lock_own_changes;
use super::table_locks::turns::require_schema_locks;
use crate::errors::{concurrent_change, without_transaction};
use crate::settings::ONLINE_DDL;
use crate::{Open, Session, Shared};
use discard::discard_staged;
use staging::{keeps_columns, with_additions};
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, LoadState, Object, ObjectId, TEMPORARY, Table};
use trandb_sql_catalog::store::{Isolation, ReadMode};
use trandb_sql_ddl::Writers;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{AlterColumn, AlterTableAction as Action, Ddl, LockMode};

/// The hidden objects that a transaction has published in a table.
pub(crate) struct Staged {
    table: ObjectId,
    owner: u64,
}

/// The definitions before and after a statement, for each changed table that other sessions know.
fn changes<'a>(
    before: &'a Catalog,
    after: &'a Catalog,
    changed: &'a BTreeSet<ObjectId>,
) -> impl Iterator<Item = (&'a Arc<Table>, Option<&'a Arc<Table>>)> {
    let tables = changed.iter().filter_map(|id| before.table(*id)).filter(|old| old.schema != TEMPORARY);
    tables.map(|old| (old, after.table(old.id)))
}

/// Whether nothing else in its transaction relies on a schema change. It can then give up its locks, and do long work without them.
pub(crate) fn runs_alone(session: &Session) -> bool {
    let is_requested = || session.settings.all().get(ONLINE_DDL).is_some_and(|value| value == "on");
    // A builder's steps outlive a rollback to a savepoint.
    session.open.as_ref().filter(|open| open.savepoints.is_empty() && !open.changes_schema()).is_some_and(
        |open| {
            if session.is_nested() {
                session.nesting.may_detach
            } else {
                open.store.is_single_statement() || session.batch.is_first || is_requested()
            }
        },
    )
}

/// Whether a statement may add an index or a constraint to existing rows.
pub(crate) fn may_run_online(ddl: &Ddl) -> bool {
    let may_scan = |action: &Action| match action {
        Action::AddColumn { column, .. } => {
            column.not_null && column.value.is_none() || !column.constraints.is_empty()
        }
        other => matches!(
            other,
            Action::AddConstraint(_) | Action::AlterColumn { action: AlterColumn::SetNotNull, .. }
        ),
    };
    matches!(ddl, Ddl::CreateIndex(_))
        || matches!(ddl, Ddl::AlterTable(alter) if alter.actions.iter().any(may_scan))
}

/// Whether writers can enforce a statement's additions under the old definitions of their tables.
pub(super) fn can_stay_online(
    open: &Open,
    before: &Catalog,
    after: &Catalog,
    changed: &BTreeSet<ObjectId>,
) -> bool {
    // A builder would wait for the transaction's own table locks.
    let has_locks = open.store.locks.tables.grants().any(|grant| grant.token.is_some());
    changes(before, after, changed).all(|(old, new)| {
        let Some(new) = new.filter(|_| !has_locks) else { return false };
        // A row that is routed to a partition has only the columns of the root.
        let adds_routed_column = old.is_partition()
            && new.columns.iter().skip(old.columns.len()).any(|column| column.is_visible());
        // A builder sees no rows of the transaction.
        let scanned = new.foreign_keys.iter().map(|key| key.to).chain([old.id]);
        let mut scanned = scanned.flat_map(|table| before.descendants(table));
        keeps_columns(old, new)
            && (&old.rows.keyspace, &old.parents) == (&new.rows.keyspace, &new.parents)
            && !adds_routed_column
            && !scanned.any(|table| open.store.written_tables().any(|written| written == table.id))
            // Only a lock protects what a block has read from being discarded.
            && !open.store.locks.tables.weak.has(old.id, LockMode::AccessShare)
    })
}

/// Does the work that an online statement has left, and takes its locks. `before` is the catalog that it ran on.
pub(super) async fn finish_online(session: &mut Session, before: &Catalog) -> Result<()> {
    require_schema_locks(session)?;
    let owner = session.shared.database.random();
    let mut done = build_additions(session, before, owner).await;
    if done.is_ok() {
        done = lock_own_changes(session).await;
    }
    if done.is_err() {
        let own = std::mem::take(&mut session.transaction().ddl.staged);
        discard_staged(session, own, false).await;
    }
    done
}

async fn build_additions(session: &mut Session, before: &Catalog, owner: u64) -> Result<()> {
    let open = session.transaction();
    let (after, changed) = (open.catalog.clone(), open.changed.clone());
    let tables: Vec<(Arc<Table>, Arc<Table>)> = changes(before, &after, &changed)
        .filter_map(|(old, new)| Some((old.clone(), new?.clone())))
        .collect();
    let mut staged = Vec::new();
    for (old, new) in &tables {
        let open = session.open.as_mut().ok_or_else(without_transaction)?;
        staged.extend(stage_table(open, &session.shared, old, new, owner).await?);
    }

    let mut builder = session.auxiliary();
    builder.building_for = Some(session.locks.transactions.clone());
    Box::pin(build_staged(&mut builder, before, &staged, &tables, &after)).await?;
    adopt_staged(session, &staged).await
}

/// Returns the record by which a table's writers must work, and makes the transaction responsible for discarding it.
async fn stage_table(
    open: &mut Open,
    shared: &Shared,
    old: &Table,
    new: &Table,
    owner: u64,
) -> Result<Option<Table>> {
    let Some(mut table) = with_additions(old, new, owner) else { return Ok(None) };
    let is_large =
        table.indexes.len() > old.indexes.len() && is_worth_loading(&*shared.database, old).await?;

    for index in &mut table.indexes[old.indexes.len()..] {
        index.load_state = if is_large { LoadState::Loading } else { LoadState::None };
        // Writers may use it until it is discarded.
        open.ddl.keyspaces.made.retain(|keyspace| **keyspace != *index.keyspace);
    }
    open.ddl.staged.push(Staged { table: old.id, owner });
    Ok(Some(table))
}

/// Runs in a session of its own, whose transactions commit while the statement's stays open.
async fn build_staged(
    session: &mut Session,
    before: &Catalog,
    staged: &[Table],
    tables: &[(Arc<Table>, Arc<Table>)],
    after: &Arc<Catalog>,
) -> Result<()> {
    // A record differs if the statement has lost its lock, or if an earlier attempt of this step has committed.
    let publish = |catalog: &Catalog| -> Records {
        let is_unchanged = |table: &&Table| {
            let mut current = catalog.table(table.id).map(|current| Table::clone(current));
            current.iter_mut().for_each(Table::discard_hidden);
            current.zip(before.table(table.id)).is_some_and(|(current, old)| is_same(&current, old))
        };
        let is_published =
            |table: &&Table| catalog.table(table.id).is_some_and(|current| current.hidden == table.hidden);
        let due = staged.iter().filter(|table| !is_published(table)).filter(is_unchanged);
        due.map(|table| (table.id, Some(table_record(table.clone())))).collect()
    };
    if !staged.is_empty() {
        CatalogSteps::of(session).take_step(None, &publish, RetryPolicy::UntilCancelled).await?;
    }

    let (mut builds, mut enforcing) = (Vec::<Build>::new(), Vec::new());
    for table in staged {
        let keys = table.foreign_keys.iter().filter(|key| table.hides(key.id));
        enforcing.extend(
            keys.flat_map(|key| before.descendants(key.to)).map(|parent| parent.id).chain([table.id]),
        );
        let known = before.table(table.id).map_or(0, |old| old.indexes.len());
        builds.extend(table.indexes[known..].iter().map(|index| (table.id, index.id)));
    }
    build_indexes(session, &builds, &enforcing).await?;

    for (old, new) in tables {
        let outer = session.act_as_owner_of(new.id, after);
        let environment = session.environment(after.clone());
        session.acting = outer;

        session.begin(Some(Isolation::ReadCommitted), Some(false), true, None).await?;
        session.begin_statement();
        let shared = session.shared.clone();
        let mut schema = open_schema(session, &shared, &environment, Catalog::clone(after))?;
        schema.writers = Writers::Enforcing;
        let checked = schema.check_new_rules(old, new, ReadMode::Snapshot).await;
        session.end_reading().await;
        checked?;
    }
    Ok(())
}

/// Bases the transaction's changes on the records with its hidden objects, so that its commit fails if they are discarded.
async fn adopt_staged(session: &mut Session, staged: &[Table]) -> Result<()> {
    let committed = session.committed_catalog(true).await?;
    let open = session.transaction();
    for table in staged {
        let (Some(current), Some(new)) = (committed.table(table.id), open.catalog.table(table.id)) else {
            return Err(concurrent_change());
        };
        let (mut expected, mut new) = (table.clone(), Table::clone(new));
        for index in expected.indexes.iter_mut().filter(|index| index.only_deletes && !index.is_automatic) {
            let Some(own) = new.indexes.iter_mut().find(|own| own.id == index.id && !own.only_deletes) else {
                continue;
            };
            // A load that began again has another keyspace.
            let built =
                current.indexes.iter().find(|built| built.id == index.id).ok_or_else(concurrent_change)?;
            (index.keyspace, index.only_deletes, index.load_state) =
                (built.keyspace.clone(), false, LoadState::None);
            (own.keyspace, own.is_building) = (built.keyspace.clone(), false);
        }
        if !is_same(current, &expected) {
            return Err(concurrent_change());
        }
        Arc::make_mut(&mut open.written_by).put(Object::Table(current.clone()));
        Arc::make_mut(&mut open.catalog).put(Object::Table(Arc::new(new)));
    }
    session.rebase(&committed).await
}

/// Compares two records without their derived data.
fn is_same(one: &Table, other: &Table) -> bool {
    let definition = |table: &Table| Table { statistics: None, dependencies: None, ..table.clone() };
    definition(one) == definition(other)
}
