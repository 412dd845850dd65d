//! The table locks of schema changes, in PostgreSQL's modes.
//!
//! A statement locks the relations that it names before it runs, and afterwards all others that its changes concern.

use super::turns::{end_turn, request_for_change};
use crate::Session;
use std::collections::{BTreeMap, BTreeSet};
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Relation, Table};
use trandb_sql_ddl::access::authorize;
use trandb_sql_ddl::truncated_tables;
use trandb_sql_exec::locks::{Changes, TableRequest};
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::LockMode::{
    self, AccessExclusive, Exclusive, Share, ShareRowExclusive, ShareUpdateExclusive,
};
use trandb_sql_types::parse::ast::{
    AlterColumn, AlterTableAction as Action, ConstraintKind, CreateTable, Ddl, ObjectKind, QualifiedName,
};

fn action_mode(action: &Action) -> LockMode {
    match action {
        Action::ValidateConstraint(_)
        | Action::SetOptions(_)
        | Action::ResetOptions(_)
        | Action::ClusterOn(_)
        | Action::AttachPartition { .. }
        | Action::AlterColumn {
            action: AlterColumn::SetStatistics(_) | AlterColumn::SetOptions(_) | AlterColumn::ResetOptions(_),
            ..
        } => ShareUpdateExclusive,
        Action::AddConstraint(constraint) if matches!(constraint.kind, ConstraintKind::ForeignKey(_)) => {
            ShareRowExclusive
        }
        Action::SetTriggerState { .. } => ShareRowExclusive,
        _ => AccessExclusive,
    }
}

/// The existing tables that a statement names, and their mode. The statement itself reports wrong names.
fn named_tables(ddl: &Ddl, environment: &Environment) -> Option<(Vec<ObjectId>, LockMode)> {
    let Environment { catalog, path, .. } = environment;
    let find =
        |name: &QualifiedName, only: bool| match catalog.relation(&catalog.object_name(name).ok()?, path) {
            Ok(Relation::Table(table)) if only => Some(vec![table.id]),
            Ok(Relation::Table(table)) => {
                Some(catalog.descendants(table.id).iter().map(|table| table.id).collect())
            }
            Ok(Relation::View(view)) => Some(vec![view.id]),
            _ => None,
        };
    let owner_of_index = |name: &QualifiedName| {
        let name = catalog.object_name(name).ok()?;
        let mut schemas = catalog.schemas_of(&name, path).into_iter();
        schemas.find_map(|schema| Some(catalog.index_named(schema, &name.name)?.0.id))
    };
    Some(match ddl {
        Ddl::AlterTable(alter) => {
            let is_local = |action: &Action| {
                matches!(
                    action,
                    Action::AttachPartition { .. }
                        | Action::DetachPartition(_)
                        | Action::Rename(_)
                        | Action::SetOwner(_)
                )
            };
            let only = alter.only || alter.actions.iter().all(is_local);
            (find(&alter.name, only)?, alter.actions.iter().map(action_mode).max()?)
        }
        Ddl::CreateIndex(create) => (find(&create.table, true)?, Share),
        Ddl::CreateTrigger(create) => (find(&create.table, true)?, ShareRowExclusive),
        Ddl::Truncate(truncate) => (
            truncated_tables(truncate, environment).ok()?.iter().map(|(table, _)| table.id).collect(),
            AccessExclusive,
        ),
        Ddl::Drop(drop)
            if matches!(drop.kind, ObjectKind::Table | ObjectKind::MaterializedView | ObjectKind::View) =>
        {
            let mut all = Vec::from_iter(drop.names.iter().filter_map(|name| find(name, false)).flatten());
            let sequences =
                all.iter().flat_map(|table| catalog.sequences_of(*table)).map(|sequence| sequence.id);
            all.append(&mut sequences.collect());
            (all, AccessExclusive)
        }
        Ddl::Refresh { name, is_concurrent: true, .. } => (find(name, true)?, Exclusive),
        // Queries go on while the new indexes are built.
        Ddl::Reindex { kind: ObjectKind::Table, name } => (find(name, true)?, Share),
        Ddl::Reindex { kind: ObjectKind::Index, name } => (vec![owner_of_index(name)?], Share),
        Ddl::CreateView(create) if create.or_replace && !create.is_temporary => {
            let (schema, name) = catalog.place(&catalog.object_name(&create.name).ok()?, path).ok()?;
            (vec![catalog.named(schema, &name)?.id()], AccessExclusive)
        }
        Ddl::Drop(drop) if drop.kind == ObjectKind::Index => {
            (drop.names.iter().filter_map(owner_of_index).collect(), AccessExclusive)
        }
        Ddl::CreateTable(CreateTable { partition_of: Some((name, _)), .. })
        | Ddl::Refresh { name, .. }
        | Ddl::DropTrigger { table: name, .. }
        | Ddl::SetOwner { kind: ObjectKind::Table | ObjectKind::View, name, .. }
        | Ddl::Rename { kind: ObjectKind::Table, name, .. }
        | Ddl::SetSchema { kind: ObjectKind::Table, name, .. } => (find(name, true)?, AccessExclusive),
        _ => return None,
    })
}

/// Locks the relations that a statement names. Until its work is done, an online statement conflicts only with other strong locks.
pub(crate) async fn lock_named_tables(session: &mut Session, ddl: &Ddl, is_online: bool) -> Result<()> {
    // After a wait, a name may belong to another table.
    loop {
        let catalog = session.next_catalog().await?;
        let environment = session.environment(catalog);
        let Some((tables, mode)) = named_tables(ddl, &environment) else { return Ok(()) };
        // An unauthorized user takes no lock.
        authorize(ddl, &environment)?;
        let request = if is_online { TableRequest::against_requests(mode) } else { TableRequest::of(mode) };
        if !request_for_change(session, tables, request).await? {
            return Ok(());
        }
    }
}

/// Keeps other schema changes away from tables whose records a built-in routine is about to lock.
pub(crate) async fn lock_edited_tables(session: &mut Session, objects: &[ObjectId]) -> Result<()> {
    let catalog = session.open_catalog()?;
    let tables = objects.iter().copied().filter(|id| catalog.table(*id).is_some()).collect();
    request_for_change(session, tables, TableRequest::against_requests(ShareUpdateExclusive)).await.map(drop)
}

/// Takes the locks that the changes of these records need, but none in a mode above `strongest`.
pub(crate) async fn lock_changed_tables(
    session: &mut Session,
    (before, after): (&Catalog, &Catalog),
    changed: &BTreeSet<ObjectId>,
    strongest: LockMode,
) -> Result<()> {
    let mut by_mode = BTreeMap::<LockMode, Vec<ObjectId>>::new();
    for (table, mode) in Changes::of(before, after, changed.iter().copied()).modes {
        by_mode.entry(mode.min(strongest)).or_default().push(table);
    }
    for (mode, tables) in by_mode.into_iter().rev() {
        request_for_change(session, tables, TableRequest::of(mode)).await?;
    }
    Ok(())
}

/// After long work under a weaker lock: takes all locks that the transaction's changes need, in turns if it has any.
pub(crate) async fn lock_own_changes(session: &mut Session) -> Result<()> {
    loop {
        let savepoint = session.push_savepoint(String::new()).await?;
        let open = session.transaction();
        let (before, after, changed) = (open.written_by.clone(), open.catalog.clone(), open.changed.clone());
        let locked = lock_changed_tables(session, (&before, &after), &changed, AccessExclusive).await;
        if end_turn(session, savepoint, locked).await?.is_some() {
            return Ok(());
        }
    }
}

/// Locks a table against writers before a statement scans or replaces its rows. Returns whether the lock is new.
pub(crate) async fn lock_rows_of(session: &mut Session, table: &Table, mode: LockMode) -> Result<bool> {
    let open = session.transaction();
    let is_shared =
        open.written_by.table(table.id).is_some_and(|known| known.rows.keyspace == table.rows.keyspace);
    if !is_shared || open.store.locks.tables.excludes_writers(table.id) {
        return Ok(false);
    }
    request_for_change(session, vec![table.id], TableRequest::of(mode.min(Exclusive))).await
}
