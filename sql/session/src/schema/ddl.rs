//! Runs schema changes.

use super::database_clone::{clone_template, refuse_after_changes};
use super::discarded_writes::guard_discarded_tables;
use super::materialized_views::refresh_in_place;
use super::online::{can_stay_online, finish_online, may_run_online, runs_alone, strip_abandoned};
use super::table_locks::databases::lock_database;
use super::table_locks::schema_changes::{lock_changed_tables, lock_edited_tables, lock_named_tables};
use super::table_locks::turns::{Turns, end_turn};
use crate::errors::{concurrent_change, without_transaction};
use crate::{Session, Shared, StatementResult};
use futures_util::future::BoxFuture;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::change_log::Change;
use trandb_sql_catalog::definitions::{
    Catalog, Footprint, MaterializedView, Object, ObjectId, Resource, Table, TableStatistics, TriggerTiming,
};
use trandb_sql_catalog::store::LockMode;
use trandb_sql_ddl::access::authorize;
use trandb_sql_ddl::{
    Fill, Keyspaces, KeyspacesMark, Overloads, Schema, SubscriptionChange, Transaction, Writers,
    check_field_references, follow_relations, follow_renames, template_of, truncated_tables,
};
use trandb_sql_expr::functions::Environment;
use trandb_sql_planner::bind::{derive_dependencies, migrate_dependencies};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, Ddl, Dml, LockMode as TableMode, ObjectKind, Statement};

/// The outcome of a statement, before it has locked its footprint.
struct Attempt {
    fill: Option<Fill>,
    catalog: Arc<Catalog>,
    /// The permanent objects that it has changed.
    changed: BTreeSet<ObjectId>,
    notices: Vec<String>,
    /// The catalog that it ran on, which has no hidden objects.
    before: Arc<Catalog>,
    /// The attempt has left indexes to build or constraints to check.
    has_deferred: bool,
}

/// Runs a schema change, with its triggers and the statements that it contains.
pub fn run_ddl<'f>(session: &'f mut Session, what: Definition<'f>) -> BoxFuture<'f, Result<StatementResult>> {
    Box::pin(async move {
        let before = session.open_catalog()?;
        let (fill, truncated) = if runs_alone(session) && !what.is_verbatim() {
            session.transaction().ddl.turns = Some(Turns::new(session));
            let changed = Box::pin(change_in_turns(session, &what)).await;
            session.transaction().ddl.turns = None;
            changed?
        } else {
            lock_and_change(session, &what, false).await?
        };
        match (fill, &what) {
            (Some(fill), _) => {
                let Environment { catalog, path, .. } = session.environment(session.open_catalog()?);
                let find =
                    |_| Ok::<_, SqlError>(catalog.relation(&catalog.object_name(&fill.table)?, &path)?.id());
                let view = fill.holds.as_ref().map(find).transpose()?;
                let outer = std::mem::replace(&mut session.transaction().logged.filled_view, view);
                let answer = fill_new_table(session, what.tag(), fill).await;
                session.open.iter_mut().for_each(|open| open.logged.filled_view = outer);
                return answer;
            }
            (_, Definition::Statement(Ddl::Truncate(ast::Truncate { cascade, restarts_identity, .. }))) => {
                let open = session.transaction();
                if truncated.iter().filter_map(|id| open.catalog.table(*id)).any(|it| open.logs_changes(it)) {
                    let (tables, cascade, restarts_identity) =
                        (truncated.clone(), *cascade, *restarts_identity);
                    Box::pin(open.log(None, Change::Truncate { tables, cascade, restarts_identity })).await?;
                }
                Box::pin(session.fire_truncate_triggers(&truncated, TriggerTiming::After)).await?
            }
            (_, Definition::Statement(Ddl::CreateSchema { name, elements, .. })) => {
                create_elements(session, &name.name, elements).await?
            }
            (_, Definition::Statement(Ddl::CreateDatabase { name, options, .. }))
                if let Some(template) = template_of(options, &before) =>
            {
                if let Some(objects) =
                    Box::pin(clone_template(session, &before, template, &name.name)).await?
                {
                    change_catalog(session, &Definition::Copies(&objects), false).await?;
                }
            }
            _ => {}
        }
        Ok(StatementResult::Done(what.tag()))
    })
}

/// The table that a statement has left to fill, and the tables that it has truncated.
type Changed = (Option<Fill>, Vec<ObjectId>);

/// Runs a schema change again whenever it has given up its place in the queue of a lock.
async fn change_in_turns(session: &mut Session, what: &Definition<'_>) -> Result<Changed> {
    let is_online = matches!(what, Definition::Statement(ddl) if may_run_online(ddl));
    loop {
        let savepoint = session.push_savepoint(String::new()).await?;
        let changed = lock_and_change(session, what, is_online).await;
        if let Some(changed) = end_turn(session, savepoint, changed).await? {
            return Ok(changed);
        }
    }
}

async fn lock_and_change(session: &mut Session, what: &Definition<'_>, is_online: bool) -> Result<Changed> {
    let mut truncated = Vec::new();
    if let Definition::Edit(targets, _) = what {
        lock_edited_tables(session, targets).await?;
    }
    if let Definition::Statement(ddl) = what {
        Box::pin(lock_named_tables(session, ddl, is_online)).await?;
        renew_snapshot(session).await?;

        // An unauthorized user takes no lock and fires no trigger.
        let environment = session.environment(session.open_catalog()?.without_hidden());
        authorize(ddl, &environment)?;
        if let Ddl::Truncate(truncate) = ddl {
            truncated.extend(truncated_tables(truncate, &environment)?.iter().map(|(table, _)| table.id));
            Box::pin(session.fire_truncate_triggers(&truncated, TriggerTiming::Before)).await?;
        }
        if matches!(ddl, Ddl::CreateDatabase { options, .. } if template_of(options, &environment.catalog).is_some())
        {
            refuse_after_changes(session)?;
        }
    }
    Ok((change_catalog(session, what, is_online).await?, truncated))
}

/// Creates the objects that `CREATE SCHEMA` lists, as the schema's owner.
async fn create_elements(session: &mut Session, schema: &str, elements: &[Ddl]) -> Result<()> {
    let (catalog, mut elements) = (session.open_catalog()?, Vec::from_iter(elements));
    elements.sort_by_key(|element| element_order(element).0);
    for element in elements {
        if let Some(other) =
            element_order(element).1.and_then(|name| name.qualifier()).filter(|other| *other != schema)
        {
            let message = format!(
                "CREATE specifies a schema ({other}) different from the one being created ({schema})"
            );
            return Err(SqlError::new(state::INVALID_SCHEMA_DEFINITION, message));
        }
        let outer = session.act_as_owner_of(catalog.schema(schema).ok_or_else(concurrent_change)?, &catalog);
        let created = change_catalog(session, &Definition::Element(element, schema), false).await;
        session.acting = outer;
        created?;
    }
    Ok(())
}

/// Changes the transaction's catalog. If another transaction commits a conflicting change meanwhile, it runs again on the new catalog.
async fn change_catalog(
    session: &mut Session,
    what: &Definition<'_>,
    tries_online: bool,
) -> Result<Option<Fill>> {
    if let Some(open) = session.open.as_mut().filter(|open| open.store.has_single_snapshot()) {
        open.ddl.snapshot_guard.get_or_insert_with(|| session.shared.node.snapshot_schema_changes.clone());
    }
    let mut online = None;
    if let Definition::Statement(ddl) = what
        && tries_online
    {
        // Table locks precede the locks on records, so a statement that needs them gives those back first.
        let savepoint = session.push_savepoint(String::new()).await?;
        let attempt = settled_attempt(session, what, true).await;
        if let Ok(Some(_)) = attempt {
            session.release_savepoint(savepoint).await?;
        } else if !session.abandon_savepoint(savepoint).await {
            return attempt.and(Err(concurrent_change()));
        }
        online = attempt?;
        if online.is_none() {
            Box::pin(lock_named_tables(session, ddl, false)).await?;
            renew_snapshot(session).await?;
        }
    }
    let is_online = online.is_some();
    let attempt = if is_online { online } else { settled_attempt(session, what, false).await? };
    let Attempt { fill, catalog, changed, notices, before, .. } = attempt.ok_or_else(concurrent_change)?;

    if !is_online {
        let truncates = matches!(what, Definition::Statement(Ddl::Truncate(_)));
        guard_discarded_tables(session.transaction(), (&before, &catalog), &changed, truncates).await?;
    }
    let open = session.open.as_mut().ok_or_else(without_transaction)?;
    Arc::make_mut(&mut open.changed).extend(changed);
    (open.catalog, open.has_new_catalog) = (catalog, true);
    Arc::make_mut(&mut open.catalog).version = open.written_by.version + i64::from(open.changes_schema());
    if is_online {
        Box::pin(finish_online(session, &before)).await?;
    }
    session.notices.extend(notices.into_iter().map(|notice| match notice.strip_prefix("WARNING: ") {
        Some(warning) => ("WARNING", warning.to_owned()),
        None => ("NOTICE", notice),
    }));
    Ok(fill)
}

/// Runs a statement until it holds the locks on all that it has changed or depends on. None if it cannot run online.
async fn settled_attempt(
    session: &mut Session,
    what: &Definition<'_>,
    is_online: bool,
) -> Result<Option<Attempt>> {
    loop {
        lock_targets(session, what).await?;
        let keyspaces = session.transaction().ddl.keyspaces.mark();
        let Some(attempt) = Box::pin(run_attempt(session, what, is_online)).await? else { return Ok(None) };
        let Attempt { before, catalog, changed, has_deferred, .. } = &attempt;
        match what {
            _ if is_online
                && *has_deferred
                && can_stay_online(session.require_open()?, before, catalog, changed) => {}
            _ if is_online => return Ok(None),
            _ if what.is_verbatim() => {}
            Definition::Statement(Ddl::Drop(drop)) if drop.kind == ObjectKind::Database => {
                for name in &drop.names {
                    Box::pin(lock_database(session, name.name(), drop.cascade)).await?;
                }
            }
            Definition::Statement(Ddl::Rename { kind: ObjectKind::Database, name, .. }) => {
                Box::pin(lock_database(session, name.name(), false)).await?
            }
            _ => {
                // Queries can read the empty table until the `COPY` that fills it ends.
                let is_load = matches!(what, Definition::Rewrite(_));
                let strongest = if is_load { TableMode::Exclusive } else { TableMode::AccessExclusive };
                Box::pin(lock_changed_tables(session, (before, catalog), changed, strongest)).await?
            }
        }
        match lock_footprint(session, &attempt).await? {
            None => return Ok(Some(attempt)),
            // Its query was bound by an earlier statement.
            Some(_) if matches!(what, Definition::MaterializedView(..)) => {
                return Err(concurrent_change());
            }
            Some(committed) => undo_attempt(session, keyspaces, &committed).await?,
        }
    }
}

/// After a wait: the statement must see the rows that go with its new catalog.
pub(super) async fn renew_snapshot(session: &mut Session) -> Result<()> {
    let open = session.open.as_mut().ok_or_else(without_transaction)?;
    open.store.begin_statement();
    let catalog = open.catalog.clone();
    session.catalog_for_snapshot(&catalog);
    Ok(())
}

/// Locks the existing objects that a statement names, so that it waits before it reads their definitions or rows.
async fn lock_targets(session: &mut Session, what: &Definition<'_>) -> Result<()> {
    let mut locked = BTreeSet::new();
    loop {
        let open = session.open.as_mut().ok_or_else(without_transaction)?;
        let targets = what.targets(&open.catalog, &session.settings.known().path);
        if targets.is_subset(&locked) || !open.lock_resources(&targets, LockMode::Exclusive).await? {
            return Ok(());
        }
        locked.extend(targets);
        let committed = session.committed_catalog(true).await?;
        session.rebase(&committed).await?;
        renew_snapshot(session).await?;
    }
}

/// Locks everything that an attempt depends on. Returns the committed catalog if that has a conflicting change.
async fn lock_footprint(session: &mut Session, attempt: &Attempt) -> Result<Option<Arc<Catalog>>> {
    let open = session.open.as_mut().ok_or_else(without_transaction)?;
    let (own, base) =
        (Footprint::of(&open.catalog, &attempt.catalog, &attempt.changed), open.written_by.clone());
    let has_locked = open.lock_resources(&own.writes, LockMode::Exclusive).await?
        | open.lock_resources(&own.reads, LockMode::Share).await?;
    if !has_locked || !session.shared.database.compares_footprints() {
        return Ok(None);
    }
    let committed = session.committed_catalog(true).await?;
    let conflicts =
        committed.version > base.version && own.conflicts_with(&Footprint::between(&base, &committed));
    if !conflicts {
        session.transaction().ddl.share_locked.extend(own.reads);
    }
    Ok(conflicts.then_some(committed))
}

/// An attempt writes rows only to the keyspaces that it creates.
async fn undo_attempt(
    session: &mut Session,
    keyspaces: KeyspacesMark,
    committed: &Arc<Catalog>,
) -> Result<()> {
    let open = session.open.as_mut().ok_or_else(without_transaction)?;
    for keyspace in &open.ddl.keyspaces.made[keyspaces.made..] {
        open.store.discard(keyspace).await?;
    }
    open.ddl.keyspaces.back_to(keyspaces);
    session.check_cancelled()?;
    session.rebase(committed).await?;
    renew_snapshot(session).await
}

/// Runs a statement on a copy of the transaction's catalog. None if it is to run online, and needs the rows of a table.
async fn run_attempt(
    session: &mut Session,
    what: &Definition<'_>,
    is_online: bool,
) -> Result<Option<Attempt>> {
    let (original, is_verbatim) = (session.open_catalog()?, what.is_verbatim());
    let visible = if is_verbatim { original.clone() } else { original.without_hidden() };
    let (overloads, catalog) = find_overloads(session, what, visible.clone());
    let mut before = session.environment(catalog);
    if let Definition::Element(_, schema) = *what {
        before.path = [schema.to_owned()].into_iter().chain(before.path.iter().cloned()).collect();
    }
    if let Definition::Statement(ddl) | Definition::Element(ddl, _) = what {
        before.authority = authorize(ddl, &before)?;
    }
    let catalog = match what {
        Definition::Statement(Ddl::Drop(_) | Ddl::AlterTable(_)) | Definition::Access(_) => {
            migrate_dependencies(&session.unrestricted(before.catalog.clone()))
        }
        _ => Catalog::clone(&before.catalog),
    };
    let shared = session.shared.clone();
    let mut schema = open_schema(session, &shared, &before, catalog)?;
    if is_online {
        schema.writers = Writers::Running { has_deferred: false, needs_lock: false };
    }
    let result = what.apply(&mut schema).await.and_then(|fill| {
        if is_verbatim {
            return Ok(fill);
        }
        schema
            .check_hypertables()
            .and(schema.check_published_tables())
            .and(schema.check_collated_keys())
            .map(|()| fill)
    });
    let Schema { mut catalog, keyspaces, notices, writers, own, mut changed, .. } = schema;
    // New keyspaces are dropped with the transaction, also after an error.
    let open = session.open.as_mut().ok_or_else(without_transaction)?;
    open.ddl.keyspaces.append(keyspaces);
    open.ddl.created = own;
    open.store.read_latest(false).await?;
    if matches!(writers, Writers::Running { needs_lock: true, .. }) {
        return Ok(None);
    }
    let fill = result?;

    if !is_verbatim {
        update_dependents(session, &before.catalog, &mut catalog, &mut changed)?;
    }
    overloads.finish(&catalog, &mut changed, |catalog| session.unrestricted(catalog))?;
    if !is_verbatim {
        let abandoned = strip_abandoned(&original, &mut catalog, &mut changed);
        session.transaction().ddl.keyspaces.dropped.extend(abandoned);
    }
    changed.retain(|&id| {
        catalog.object(id).or(before.catalog.object(id)).is_some_and(|object| !object.is_temporary())
    });
    let catalog = Arc::new(catalog);
    for object in changed.iter().filter_map(|id| catalog.object(*id)) {
        catalog.refuse_temporary_requirements(object, &before.catalog)?;
    }
    let has_deferred = matches!(writers, Writers::Running { has_deferred: true, .. });
    Ok(Some(Attempt { fill, catalog, changed, notices, before: visible, has_deferred }))
}

/// Finds the definitions that a statement on a function could affect. Also returns the catalog on which it runs.
fn find_overloads(
    session: &Session,
    what: &Definition<'_>,
    catalog: Arc<Catalog>,
) -> (Overloads, Arc<Catalog>) {
    let Definition::Statement(ddl) = what else { return (Overloads::default(), catalog) };
    Overloads::of(ddl, catalog, |catalog| session.unrestricted(catalog))
}

pub fn open_schema<'a>(
    session: &'a mut Session,
    shared: &'a Shared,
    environment: &'a Environment,
    catalog: Catalog,
) -> Result<Schema<'a>> {
    let open = session.open.as_mut().ok_or_else(without_transaction)?;
    Ok(Schema {
        oids: open.ddl.oids.get_or_insert_default().clone(),
        database: &*shared.database,
        sequences: &shared.sequences,
        environment,
        catalog,
        keyspaces: Keyspaces::default(),
        notices: Vec::new(),
        writers: Writers::Excluded,
        own: open.ddl.created.clone(),
        changed: BTreeSet::new(),
        store: Transaction(session),
    })
}

/// Rewrites the stored definitions whose text a change would invalidate, and records the dependencies of all changed objects.
fn update_dependents(
    session: &Session,
    before: &Arc<Catalog>,
    catalog: &mut Catalog,
    changed: &mut BTreeSet<ObjectId>,
) -> Result<()> {
    changed.iter().try_for_each(|id| catalog.check_type_change(before, *id))?;
    let before = session.unrestricted(before.clone());
    for object in follow_renames(&before, catalog, changed) {
        changed.insert(object.id());
        catalog.put(object);
    }
    for object in follow_relations(&before, catalog, |catalog| session.unrestricted(catalog))? {
        changed.insert(object.id());
        catalog.put(object);
    }

    let after = session.unrestricted(Arc::new(catalog.clone()));
    check_field_references(&before, &after, changed)?;
    for object in changed.iter().filter_map(|id| after.catalog.object(*id)) {
        catalog.put(object.clone().with_dependencies(Some(derive_dependencies(object, &after))));
    }
    Ok(())
}

async fn fill_new_table(session: &mut Session, tag: String, fill: Fill) -> Result<StatementResult> {
    let Fill { table, query, holds, is_new, keeps_rows } = fill;
    let mut answer = StatementResult::Done(tag);
    match query {
        Some(query) if is_new => answer = insert_query(session, query, &table).await?,
        Some(query) => {
            let Environment { catalog, path, .. } = session.environment(session.open_catalog()?);
            let outer = session
                .act_as_owner_of(catalog.relation(&catalog.object_name(&table)?, &path)?.id(), &catalog);
            let filled = match keeps_rows {
                true => Box::pin(refresh_in_place(session, &query, &table)).await,
                false => insert_query(session, query, &table).await.map(drop),
            };
            session.acting = outer;
            filled?;
        }
        None => {}
    }
    if let Some(held) = holds {
        change_catalog(session, &Definition::MaterializedView(&table, held), false).await?;
    }
    Ok(answer)
}

/// Fills a table that was made for a query.
async fn insert_query(
    session: &mut Session,
    query: Box<ast::Query>,
    table: &ast::QualifiedName,
) -> Result<StatementResult> {
    let statement = Statement::Dml(Box::new(Dml::insert(table.clone(), query)));
    let prepared = session.prepare_statement(Some(statement.clone()), Vec::new()).await?;
    match Box::pin(session.run(&prepared, &statement, &[], None)).await? {
        StatementResult::Done(tag) => Ok(StatementResult::Done(tag.replace("INSERT 0", "SELECT"))),
        other => Ok(other),
    }
}

/// Changes the catalog like a DDL statement, after locking `targets`. `edit` runs again after a concurrent change. It must read the
/// objects from its `Schema`, and check privileges itself.
pub async fn edit_catalog(
    session: &mut Session,
    targets: &[ObjectId],
    edit: impl for<'s, 't> Fn(&'s mut Schema<'t>) -> BoxFuture<'s, Result<()>> + Send + Sync,
) -> Result<()> {
    run_ddl(session, Definition::Edit(targets, &edit)).await.map(drop)
}

/// A schema change.
pub enum Definition<'a> {
    Statement(&'a Ddl),
    /// A statement within `CREATE SCHEMA`, and that schema.
    Element(&'a Ddl, &'a str),
    /// A statement about roles or privileges.
    Access(&'a ast::Access),
    Subscription(&'a SubscriptionChange),
    /// The statistics that `ANALYZE` has collected.
    Statistics(Vec<(ObjectId, TableStatistics)>),
    /// The objects of a database that is being cloned.
    Copies(&'a [Object]),
    /// Turns a filled table into a materialized view.
    MaterializedView(&'a ast::QualifiedName, MaterializedView),
    /// Moves a table's rows to new keyspaces, unless its definition differs from this one.
    Rewrite(&'a Table),
    /// A built-in routine's change of these objects.
    Edit(&'a [ObjectId], &'a Edit<'a>),
}

type Edit<'a> = dyn for<'s, 't> Fn(&'s mut Schema<'t>) -> BoxFuture<'s, Result<()>> + Send + Sync + 'a;

impl Definition<'_> {
    /// Whether it writes no new definition. Its objects may belong to another database, in which no name can be resolved.
    fn is_verbatim(&self) -> bool {
        matches!(self, Self::Statistics(_) | Self::Copies(_))
    }

    fn tag(&self) -> String {
        match self {
            Self::Statement(ddl) => ddl.command(),
            Self::Access(access) => access.command().to_owned(),
            _ => String::new(),
        }
    }

    async fn apply(&self, schema: &mut Schema<'_>) -> Result<Option<Fill>> {
        match self {
            Self::Statement(ddl) | Self::Element(ddl, _) => {
                let fill = schema.run(ddl).await?;
                schema.reconcile_access(ddl).await?;
                return Ok(fill);
            }
            Self::Access(access) => schema.access_statement(access).await?,
            Self::Subscription(change) => schema.change_subscription(change).await?,
            Self::Statistics(found) => schema.remember(found.clone())?,
            Self::Copies(objects) => {
                schema.changed.extend(objects.iter().map(Object::id));
                objects.iter().for_each(|object| schema.catalog.put(object.clone()));
            }
            Self::Edit(_, edit) => edit(schema).await?,
            Self::MaterializedView(name, held) => schema.hold(name, held.clone())?,
            Self::Rewrite(table) => {
                schema.rewrite_unchanged(table).await?.then_some(()).ok_or_else(concurrent_change)?
            }
        }
        Ok(None)
    }

    /// The existing permanent objects that it names.
    fn targets(&self, catalog: &Catalog, path: &[String]) -> BTreeSet<Resource> {
        let permanent = |id: &ObjectId| {
            catalog.object(*id).filter(|object| !object.is_temporary()).map(|_| Resource::Object(*id))
        };
        let names = match self {
            Self::Statistics(found) => return found.iter().filter_map(|(id, _)| permanent(id)).collect(),
            Self::Edit(targets, _) => return targets.iter().filter_map(permanent).collect(),
            Self::Rewrite(table) => return BTreeSet::from([Resource::Object(table.id)]),
            Self::Statement(
                Ddl::AlterTable(ast::AlterTable { name, .. })
                | Ddl::CreateIndex(ast::CreateIndex { table: name, .. })
                | Ddl::CreateTable(ast::CreateTable { partition_of: Some((name, _)), .. })
                | Ddl::AlterSequence { name, .. }
                | Ddl::AlterEnum { name, .. }
                | Ddl::Refresh { name, .. },
            ) => std::slice::from_ref(name),
            Self::Statement(Ddl::Drop(drop))
                if !matches!(drop.kind, ObjectKind::Schema | ObjectKind::Database) =>
            {
                &drop.names
            }
            Self::Statement(Ddl::Truncate(truncate)) => &truncate.tables,
            _ => &[],
        };
        let find = |name| {
            let name = catalog.object_name(name).ok()?;
            catalog.schemas_of(&name, path).into_iter().find_map(|schema| catalog.named(schema, &name.name))
        };
        names.iter().filter_map(find).filter_map(|object| permanent(&object.id())).collect()
    }
}

/// Returns when an element of `CREATE SCHEMA` runs, and the relation that it names.
fn element_order(element: &Ddl) -> (u8, Option<&ast::QualifiedName>) {
    match element {
        Ddl::CreateSequence { name, .. } => (0, Some(name)),
        Ddl::CreateTable(create) => (1, Some(&create.name)),
        Ddl::CreateView(create) => (2, Some(&create.name)),
        Ddl::CreateIndex(create) => (3, Some(&create.table)),
        _ => (4, None),
    }
}
