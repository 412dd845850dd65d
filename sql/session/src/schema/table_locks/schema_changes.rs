//! The table locks of schema changes, in PostgreSQL's modes.
//!
//! A statement locks the tables that it names before it runs, and afterwards all others that it has changed.

use super::Wait;
use super::strong::request_tables;
use crate::Session;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, ObjectId, Relation, Table};
use trandb_sql_ddl::access::authorize;
use trandb_sql_ddl::truncated_tables;
use trandb_sql_exec::kv::Feature;
use trandb_sql_exec::locks::TableRequest;
use trandb_sql_expr::functions::Environment;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::LockMode::{
    self, AccessExclusive, Share, ShareRowExclusive, ShareUpdateExclusive,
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
                    Action::AttachPartition { .. } | Action::DetachPartition(_) | Action::Rename(_)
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
        Ddl::Drop(drop) if matches!(drop.kind, ObjectKind::Table | ObjectKind::MaterializedView) => {
            (drop.names.iter().filter_map(|name| find(name, false)).flatten().collect(), AccessExclusive)
        }
        Ddl::Drop(drop) if drop.kind == ObjectKind::Index => {
            (drop.names.iter().filter_map(owner_of_index).collect(), AccessExclusive)
        }
        Ddl::CreateTable(CreateTable { partition_of: Some((name, _)), .. })
        | Ddl::Refresh { name, .. }
        | Ddl::DropTrigger { table: name, .. }
        | Ddl::Reindex { kind: ObjectKind::Table, name }
        | Ddl::Rename { kind: ObjectKind::Table, name, .. }
        | Ddl::SetSchema { kind: ObjectKind::Table, name, .. } => (find(name, true)?, AccessExclusive),
        _ => return None,
    })
}

/// The mode for a change of a table's record. The record is taken back step by step, from the weakest changes on.
fn mode_of_change(old: &Table, new: &Table) -> Option<LockMode> {
    let (mut old, mut rest) = (old.clone(), new.clone());
    for table in [&mut old, &mut rest] {
        table.forget_automatic_indexes(|_| true);
        (table.statistics, table.dependencies, table.index_decisions) = (None, None, Vec::new());
        (table.generation, table.is_ingested) = (0, false);
    }
    if rest == old {
        return None;
    }

    for table in [&mut old, &mut rest] {
        (table.comments, table.options, table.statistics_objects) = Default::default();
        (table.clustered_on, table.jobs, table.publications, table.storage_origin) = Default::default();
        table
            .columns
            .iter_mut()
            .for_each(|column| (column.statistics_target, column.options) = Default::default());
        table
            .indexes_mut()
            .for_each(|index| (index.name, index.parent, index.options.parameters) = Default::default());
        table.checks.iter_mut().for_each(|check| check.is_not_valid = false);
        table.foreign_keys.iter_mut().for_each(|key| key.is_not_valid = false);
    }
    if rest == old {
        return Some(ShareUpdateExclusive);
    }

    rest.indexes.retain(|index| index.is_constraint || old.indexes.iter().any(|known| known.id == index.id));
    rest.columns.retain(|column| !column.is_computed() || old.column(column.id).is_some());
    rest.collation_version.clone_from(&old.collation_version);
    if rest == old {
        return Some(Share);
    }

    rest.foreign_keys.retain(|key| old.foreign_keys.iter().any(|known| known.id == key.id));
    rest.disabled_foreign_keys.clone_from(&old.disabled_foreign_keys);
    if rest.triggers.len() >= old.triggers.len() {
        rest.triggers.clone_from(&old.triggers);
    }
    Some(if rest == old { ShareRowExclusive } else { AccessExclusive })
}

/// The modes for the tables that a statement has changed, for their parents, and for the tables that their foreign keys refer to.
fn changed_tables(
    before: &Catalog,
    after: &Catalog,
    changed: &BTreeSet<ObjectId>,
) -> BTreeMap<ObjectId, LockMode> {
    let mut modes = BTreeMap::new();
    let mut add = |table: ObjectId, mode: LockMode| {
        modes.entry(table).and_modify(|known: &mut LockMode| *known = mode.max(*known)).or_insert(mode);
    };
    for &id in changed {
        let (old, new) = (before.table(id), after.table(id));
        match (old, new) {
            (Some(old), Some(new)) => mode_of_change(old, new).into_iter().for_each(|mode| add(id, mode)),
            (Some(_), None) => add(id, AccessExclusive),
            (None, _) => {}
        }
        for (one, other, mode) in [(new, old, ShareRowExclusive), (old, new, AccessExclusive)] {
            let Some(one) = one else { continue };
            let is_shared =
                |id: ObjectId| other.is_some_and(|other| other.foreign_keys.iter().any(|key| key.id == id));
            for key in one.foreign_keys.iter().filter(|key| !is_shared(key.id)) {
                before.descendants(key.to).iter().for_each(|table| add(table.id, mode));
            }
            let is_attached = mode == ShareRowExclusive && other.is_some();
            for parent in
                one.parents.iter().filter(|parent| other.is_none_or(|other| !other.parents.contains(parent)))
            {
                add(
                    *parent,
                    if one.is_partition() && !is_attached { AccessExclusive } else { ShareUpdateExclusive },
                );
            }
        }
    }
    modes
}

async fn request_for_change(
    session: &mut Session,
    tables: Vec<ObjectId>,
    mode: LockMode,
    is_online: bool,
) -> Result<bool> {
    let database = &session.shared.database;
    let request = match is_online {
        true if database.has_feature(Feature::AtomicSchemaChanges) => TableRequest::against_requests(mode),
        true => TableRequest::against_requests(ShareUpdateExclusive),
        false => TableRequest::against_writers(mode),
    };
    request_tables(session, tables, request, Wait::Yes).await
}

/// Locks the tables that a statement names. An online statement conflicts only with `LOCK TABLE` and with other schema changes.
pub(crate) async fn lock_named_tables(session: &mut Session, ddl: &Ddl, is_online: bool) -> Result<()> {
    // After a wait, a name may belong to another table.
    loop {
        let catalog = session.next_catalog().await?;
        let environment = session.environment(catalog);
        let Some((tables, mode)) = named_tables(ddl, &environment) else { return Ok(()) };
        // An unauthorized user takes no lock.
        authorize(ddl, &environment)?;
        if !request_for_change(session, tables, mode, is_online).await? {
            return Ok(());
        }
    }
}

/// Locks the tables that a statement has changed.
pub(crate) async fn lock_changed_tables(
    session: &mut Session,
    before: &Catalog,
    after: &Arc<Catalog>,
    changed: &BTreeSet<ObjectId>,
) -> Result<()> {
    let mut by_mode = BTreeMap::<LockMode, Vec<ObjectId>>::new();
    changed_tables(before, after, changed)
        .into_iter()
        .for_each(|(table, mode)| by_mode.entry(mode).or_default().push(table));
    for (mode, tables) in by_mode.into_iter().rev() {
        request_for_change(session, tables, mode, false).await?;
    }
    Ok(())
}

/// Locks a table before a statement scans or replaces its rows. Returns whether the lock is new.
pub(crate) async fn lock_rows_of(session: &mut Session, table: &Table, mode: LockMode) -> Result<bool> {
    let open = session.transaction();
    let is_shared =
        open.written_by.table(table.id).is_some_and(|known| known.rows.keyspace == table.rows.keyspace);
    match mode {
        _ if !is_shared => Ok(false),
        AccessExclusive => request_for_change(session, vec![table.id], mode, false).await,
        _ => request_tables(session, vec![table.id], TableRequest::against_writers(mode), Wait::Yes).await,
    }
}
