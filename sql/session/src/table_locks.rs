//! `LOCK TABLE`, and the table locks of other statements. See `locks/tables.rs`.

use super::planning::Plans;
use super::{Answer, Planned, Prepared, Session, without_transaction};
use std::collections::{BTreeMap, BTreeSet};
use std::slice::from_ref;
use std::sync::Arc;
use std::time::Duration;
use trandb_sql_catalog::catalog::{
    AccessData, AccessRecord, Catalog, Lockers, Object, ObjectId, Relation, Table,
};
use trandb_sql_catalog::privileges::{Authority, Privileges, key_value};
use trandb_sql_catalog::store::{Begin, CATALOG, Lock, LockTarget};
use trandb_sql_exec::kv::{Fault, KvTransaction};
use trandb_sql_exec::locks::{excluded_by, table_keys};
use trandb_sql_expr::plan::{Change, Expr, Plan};
use trandb_sql_planner::bind::Binder;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{
    CopyKind, Ddl, LockMode, LockTables, ObjectKind, QualifiedName, Statement,
};

/// How many times `LockTimeout::STEP` a commit waits for a table lock before it fails with `40001`. The holder may be waiting for all
/// running commits, and no deadlock detection sees that.
const COMMIT_STEPS_MAX: usize = 25;

#[derive(Clone, Copy, PartialEq)]
enum Wait {
    No,
    Yes,
    AtCommit,
}

/// The mode that a statement needs on each table.
struct Needed<'a> {
    catalog: &'a Catalog,
    modes: BTreeMap<ObjectId, LockMode>,
    /// The uses of tables that need no lock yet.
    unlocked: Vec<(ObjectId, LockMode)>,
    /// A partitioned table may stand for its partitions in `unlocked`. From cluster version 10 on, `LOCK TABLE` looks for that.
    lists_roots: bool,
}

impl<'a> Needed<'a> {
    fn new(catalog: &'a Catalog) -> Self {
        Self { catalog, modes: BTreeMap::new(), unlocked: Vec::new(), lists_roots: false }
    }

    fn add(&mut self, table: ObjectId, mode: LockMode) {
        if self
            .catalog
            .access
            .lockers
            .get(&table)
            .is_some_and(|lockers| mode > LockMode::AccessShare || *lockers == Lockers::All)
        {
            self.modes.entry(table).and_modify(|known| *known = mode.max(*known)).or_insert(mode);
        } else {
            self.unlocked.push((table, mode));
        }
    }

    fn add_tree(&mut self, table: ObjectId, mode: LockMode) {
        let catalog = self.catalog;
        let is_within =
            |locked: &Arc<Table>| catalog.ancestors(locked).iter().any(|ancestor| ancestor.id == table);
        if self.lists_roots
            && catalog.table(table).is_some_and(|table| table.is_partitioned())
            && !catalog.access.lockers.keys().filter_map(|id| catalog.table(*id)).any(is_within)
        {
            return self.add(table, mode);
        }
        catalog.descendants(table).into_iter().for_each(|table| self.add(table.id, mode));
    }

    fn planned(&mut self, planned: &Planned) {
        match planned {
            Planned::Query(query) => self.plan(&query.plan),
            Planned::Change(change, _) => self.change(change),
            _ => {}
        }
    }

    /// The statements of a function lock their own tables.
    fn plan(&mut self, plan: &Plan) {
        match plan {
            Plan::Change(change) => return self.change(change),
            Plan::Scan(scan) => self.add(scan.table.id, LockMode::AccessShare),
            Plan::Partitioned(scan) => self.add_tree(scan.table.id, LockMode::AccessShare),
            Plan::Lock { tables, .. } => {
                tables.iter().for_each(|locked| self.add_tree(locked.table.id, LockMode::RowShare))
            }
            _ => {}
        }
        let (exprs, inputs) = plan.parts();
        self.subqueries(exprs);
        inputs.into_iter().for_each(|(input, _)| self.plan(input));
    }

    fn subqueries(&mut self, exprs: Vec<&Expr>) {
        for expr in exprs {
            expr.any(&mut |part| {
                part.subplan().into_iter().for_each(|plan| self.plan(plan));
                false
            });
        }
    }

    fn change(&mut self, change: &Change) {
        self.plan(change.source());
        self.subqueries(change.exprs());
        self.add_tree(change.table.id, LockMode::RowExclusive);
        for table in self.catalog.access.lockers.keys().filter_map(|id| self.catalog.table(*id)) {
            if super::pause::writes_to(change, table, self.catalog) {
                self.add(table.id, LockMode::RowExclusive);
            }
        }
    }
}

/// The tables that a statement without a plan names, and its mode.
fn named_tables(statement: &Statement) -> Option<(&[QualifiedName], LockMode)> {
    Some(match (statement, statement.as_ddl()) {
        (Statement::Copy(copy), _) if let CopyKind::FromStdin { table, .. } = &copy.kind => {
            (from_ref(table), LockMode::RowExclusive)
        }
        (_, Some(Ddl::CreateIndex(index))) => (from_ref(&index.table), LockMode::ShareUpdateExclusive),
        (_, Some(Ddl::AlterTable(alter))) => (from_ref(&alter.name), LockMode::ShareUpdateExclusive),
        (_, Some(Ddl::Truncate(truncate))) => (&truncate.tables, LockMode::AccessExclusive),
        (_, Some(Ddl::Drop(drop))) if drop.kind == ObjectKind::Table => {
            (&drop.names, LockMode::AccessExclusive)
        }
        _ => return None,
    })
}

/// Authorizes the lock of a relation, and returns its tables. Those of a view need the privileges of the view's owner.
fn tables_to_lock(
    (id, only): (ObjectId, bool),
    mode: LockMode,
    user: &Arc<Authority>,
    catalog: &Catalog,
) -> Result<Vec<ObjectId>> {
    let writing = Privileges::UPDATE | Privileges::DELETE | Privileges::TRUNCATE;
    let any_of = match mode {
        LockMode::AccessShare => Privileges::SELECT,
        LockMode::RowExclusive => writing | Privileges::INSERT,
        _ => writing,
    };
    let (mut tables, mut seen, mut pending) = (Vec::new(), BTreeSet::new(), vec![(id, only, user.clone())]);
    while let Some((id, only, role)) = pending.pop() {
        match catalog.object(id).filter(|_| seen.insert(id)) {
            Some(Object::View(view)) => {
                let reader = if view.option("security_invoker") == Some("true") {
                    user.clone()
                } else {
                    user.as_owner_of(id, catalog)
                };
                pending.extend(view.needs.iter().map(|id| (*id, false, reader.clone())));
            }
            Some(Object::Table(_)) if only => tables.push(id),
            Some(Object::Table(_)) => {
                tables.extend(catalog.descendants(id).into_iter().map(|table| table.id))
            }
            _ => continue,
        }
        role.require(id, any_of, catalog)?;
    }
    Ok(tables)
}

impl Session {
    pub(super) async fn lock_tables(&mut self, lock: &LockTables) -> Result<Answer> {
        if !self.is_nested()
            && self.open.as_ref().is_none_or(|open| open.is_implicit && open.store.is_single_statement())
        {
            return Err(SqlError::new(
                state::NO_ACTIVE_SQL_TRANSACTION,
                "LOCK TABLE can only be used in transaction blocks",
            ));
        }
        let catalog = self.statement_catalog().await?;
        let mut tables = self.resolve_locks(lock, &catalog)?;
        // No other session sees a temporary or an uncommitted table.
        let committed = self.shared.catalog(false).await?;
        tables.retain(|id| committed.table(*id).is_some());

        if let Some(lockers) = excluded_by(lock.mode) {
            self.require_lockers(&tables, lockers).await?;
        }
        for table in tables {
            self.lock_table(table, lock.mode, if lock.nowait { Wait::No } else { Wait::Yes }, true).await?;
        }
        Ok(Answer::Done("LOCK TABLE".to_owned()))
    }

    fn resolve_locks(&self, lock: &LockTables, catalog: &Arc<Catalog>) -> Result<Vec<ObjectId>> {
        let (environment, mut tables) = (self.environment(catalog.clone()), Vec::new());
        for (name, only) in lock.tables.iter().zip(&lock.only) {
            let name = catalog.object_name(name)?;
            Binder::new(&environment, Vec::new()).require_schema(&name)?;
            match catalog.relation(&name, &environment.path)? {
                Relation::System(_) if lock.mode > LockMode::AccessShare => {
                    return Err(SqlError::unsupported("locking a system catalog"));
                }
                Relation::Sequence(_) if lock.mode > LockMode::AccessShare => {
                    return Err(SqlError::new(
                        state::WRONG_OBJECT_TYPE,
                        format!("cannot lock relation \"{name}\""),
                    ));
                }
                relation => tables.extend(tables_to_lock(
                    (relation.id(), *only),
                    lock.mode,
                    &environment.authority,
                    catalog,
                )?),
            }
        }
        Ok(tables)
    }

    /// Makes these statements lock the tables, on every node.
    async fn require_lockers(&self, tables: &[ObjectId], lockers: Lockers) -> Result<()> {
        let state =
            move |catalog: &Catalog, table| match catalog.access_data(AccessRecord::id_for_locks(table)) {
                Some(&AccessData::TableLocks { required, known }) => (required.max(lockers), known),
                _ => (lockers, None),
            };
        let catalog = self.shared.catalog(false).await?;
        let tables: Vec<ObjectId> =
            tables.iter().copied().filter(|table| state(&catalog, *table).1 < Some(lockers)).collect();
        if tables.is_empty() {
            return Ok(());
        }
        if !self.shared.database.has_extended_catalog() {
            return Err(key_value::needs_upgrade("this lock mode"));
        }

        for now_known in [None, Some(lockers)] {
            if now_known.is_some() {
                self.wait_for_writers().await?;
            }
            for &table in &tables {
                let id = AccessRecord::id_for_locks(table);
                let record = move |catalog: &Catalog| {
                    let (required, known) = state(catalog, catalog.table(table)?.id);
                    Some(AccessRecord::object(
                        id,
                        AccessData::TableLocks { required, known: known.max(now_known) },
                    ))
                };
                self.change_record(id, record).await?;
            }
        }
        Ok(())
    }

    async fn lock_table(
        &mut self,
        table: ObjectId,
        mode: LockMode,
        wait: Wait,
        is_explicit: bool,
    ) -> Result<()> {
        let database = self.shared.database.clone();
        let open = self.open.as_mut().ok_or_else(without_transaction)?;
        let reads_past = open.begin.at.is_some() && mode == LockMode::AccessShare;
        if open.store.locks.covers(table, mode)
            || reads_past
            || !is_explicit && database.is_planted(Fault::TableLocksIgnored)
        {
            return Ok(());
        }
        let keeps_snapshot_open = is_explicit && !open.has_run && open.store.has_single_snapshot();
        let is_in_companion = open
            .store
            .locks
            .is_in_companion(table)
            .unwrap_or(keeps_snapshot_open || open.begin.read_only || open.begin.once.is_some());
        if is_in_companion && open.store.locks.companion.is_none() {
            let companion = open.store.locks.companion.insert(database.begin(Begin::default()).await?);
            companion.join_session(&self.locks.transactions);
        }

        let _waiting = self.locks.list.add(LockTarget::table(table, mode), false);
        if is_explicit && excluded_by(mode).is_some() {
            let catalog = self.open_catalog()?;
            let partition = catalog.table(table).filter(|table| table.is_partition());
            let _with_ancestors: Vec<_> =
                (partition.map(|table| catalog.ancestors(table)).unwrap_or_default().into_iter())
                    .map(|ancestor| self.locks.list.add(LockTarget::table(ancestor.id, mode), false))
                    .collect();
            Box::pin(self.wait_for_earlier_users(table, wait == Wait::No)).await?;
        }
        match self.lock_table_keys(table, mode, wait, is_in_companion).await {
            // A standby has no locks, and so none to wait for.
            Err(error)
                if error.state() == state::READ_ONLY_SQL_TRANSACTION && mode == LockMode::AccessShare => {}
            result => result?,
        }
        self.open.as_mut().ok_or_else(without_transaction)?.store.locks.note_table(
            table,
            mode,
            is_in_companion,
        );
        Ok(())
    }

    async fn lock_table_keys(
        &mut self,
        table: ObjectId,
        mode: LockMode,
        wait: Wait,
        is_in_companion: bool,
    ) -> Result<()> {
        let mut lock_timeout = self.settings.known().lock_timeout;
        for (key, mode) in table_keys(table, mode) {
            for steps in 1.. {
                let open = self.open.as_mut().ok_or_else(without_transaction)?;
                let (keyspace, step) = (
                    CATALOG.into(),
                    match wait {
                        Wait::No => Duration::ZERO,
                        Wait::AtCommit => lock_timeout.step()?,
                        Wait::Yes => lock_timeout.wait()?,
                    },
                );
                let values = match open.store.locks.companion.as_mut().filter(|_| is_in_companion) {
                    Some(companion) => {
                        companion.try_lock(&keyspace, from_ref(&key), Lock::Any(mode), step).await?
                    }
                    None => open.store.try_lock(&keyspace, from_ref(&key), Lock::Any(mode), step).await?,
                };
                if values.is_some() {
                    break;
                }
                if wait == Wait::No || wait == Wait::AtCommit && steps == COMMIT_STEPS_MAX {
                    let name = open.catalog.table(table).map(|table| table.name.as_str()).unwrap_or_default();
                    let state = if wait == Wait::No {
                        state::LOCK_NOT_AVAILABLE
                    } else {
                        state::SERIALIZATION_FAILURE
                    };
                    return Err(SqlError::new(
                        state,
                        format!("could not obtain lock on relation \"{name}\""),
                    ));
                }
                KvTransaction::keep_alive(&mut *open.store).await;
                self.go_on().await?;
            }
        }
        Ok(())
    }

    pub(super) fn needs_table_locks(&self, planned: &Planned, catalog: &Catalog) -> bool {
        let mut needed = Needed { lists_roots: true, ..Needed::new(catalog) };
        if !catalog.access.lockers.is_empty() {
            needed.planned(planned);
        }
        !needed.modes.is_empty()
    }

    /// Lists the tables that a statement uses without a lock. The only statement of a transaction is simply ordered before a `LOCK TABLE`.
    pub(super) fn note_unlocked_tables(&mut self, plans: &Plans, planned: &Arc<Planned>, catalog: &Catalog) {
        if !self.outlasts_statement() {
            return;
        }
        let lists_roots = catalog.has_hierarchies() && self.shared.database.has_version_10();
        let find = || {
            let mut needed = Needed { lists_roots, ..Needed::new(catalog) };
            needed.planned(planned);
            needed.unlocked
        };
        match Arc::ptr_eq(planned, &plans.generic) {
            true => self.note_unlocked(plans.summary.unlocked_tables.get_or_init(find)),
            false => self.note_unlocked(&find()),
        }
    }

    /// The same for `COPY`, which reports its own errors.
    pub(super) fn note_copied_tables(
        &mut self,
        prepared: &Prepared,
        copy: &Statement,
        catalog: &Arc<Catalog>,
    ) {
        if self.outlasts_statement()
            && let Ok(needed) = self.locks_of(prepared, copy, catalog)
        {
            self.note_unlocked(&needed.unlocked);
        }
    }

    fn outlasts_statement(&self) -> bool {
        self.open.as_ref().is_some_and(|open| !open.store.is_single_statement() && open.begin.at.is_none())
    }

    fn note_unlocked(&mut self, tables: &[(ObjectId, LockMode)]) {
        for &(table, mode) in tables {
            self.transaction().store.locks.note_unlocked_table(table, mode);
        }
    }

    fn locks_of<'a>(
        &self,
        prepared: &Prepared,
        statement: &Statement,
        catalog: &'a Arc<Catalog>,
    ) -> Result<Needed<'a>> {
        let mut needed = Needed::new(catalog);
        if let Some((names, mode)) = named_tables(statement) {
            let environment = self.environment(catalog.clone());
            statement.as_ddl().map(|ddl| trandb_sql_ddl::access::authorize(ddl, &environment)).transpose()?;
            let found = names.iter().filter_map(|name| {
                catalog.relation(&catalog.object_name(name).ok()?, &environment.path).ok()
            });
            found.for_each(|relation| needed.add_tree(relation.id(), mode));
        } else if let Statement::Copy(copy) = statement
            && let CopyKind::ToStdout(query) = &copy.kind
        {
            needed
                .plan(&Binder::new(&self.environment(catalog.clone()), Vec::new()).whole_query(query)?.plan);
        } else if matches!(statement, Statement::Query(_) | Statement::Dml(_) | Statement::Declare(_)) {
            let is_new = self.open.as_ref().is_some_and(|open| open.has_new_catalog);
            needed.planned(&self.planned(prepared, catalog, is_new)?.generic);
        }
        Ok(needed)
    }

    /// Locks the tables of a statement, before it takes its snapshot. Returns the catalog, which may have changed during a wait.
    pub(super) async fn lock_for_statement(
        &mut self,
        prepared: &Prepared,
        statement: &Statement,
        mut catalog: Arc<Catalog>,
    ) -> Result<Arc<Catalog>> {
        self.open.as_mut().ok_or_else(without_transaction)?.store.locks.keep_alive().await;
        loop {
            let needed = self.locks_of(prepared, statement, &catalog)?.modes;
            if needed.is_empty() {
                return Ok(catalog);
            }
            for (table, mode) in needed {
                self.lock_table(table, mode, Wait::Yes, false).await?;
            }
            if self.nesting.is_catalog_fixed
                || std::mem::replace(&mut catalog, self.statement_catalog().await?).version == catalog.version
            {
                return Ok(catalog);
            }
        }
    }

    /// Takes the lock of a statement that writes a table, if the table needs one.
    pub(super) async fn lock_for_writing(&mut self, table: ObjectId) -> Result<()> {
        match self.transaction().catalog.access.lockers.contains_key(&table) {
            true => Box::pin(self.lock_table(table, LockMode::RowExclusive, Wait::Yes, false)).await,
            false => Ok(()),
        }
    }

    /// Before a commit: locks the tables that the transaction has written before that needed a lock.
    pub(super) async fn lock_written_tables(&mut self) -> Result<()> {
        let Some(open) = &self.open else { return Ok(()) };
        let catalog = &open.written_by;
        let is_written = |id: &ObjectId| {
            catalog.table(*id).is_some_and(|table| open.store.has_written(&table.rows.keyspace))
        };
        for table in catalog.access.lockers.keys().copied().filter(is_written).collect::<Vec<_>>() {
            Box::pin(self.lock_table(table, LockMode::RowExclusive, Wait::AtCommit, false)).await?;
        }
        Ok(())
    }
}
