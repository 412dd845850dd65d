//! Buffers the publisher's changes by table, and executes them in the session's transaction.
//!
//! Foreign keys are not checked in a replica session, so only a trigger can observe the order of changes to different tables.

use super::batch::{self, RowChange, Step};
use super::loops::{Suspect, check_returned_change};
use super::target::{Identity, Target, local_table, quoted_name};
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Table};
use trandb_sql_catalog::store::Isolation;
use trandb_sql_exec::kv::subscriptions::StartPositions;
use trandb_sql_exec::operators::dml::run;
use trandb_sql_planner::bind::{Binder, ReplicatedRows};
use trandb_sql_session::errors::concurrent_change;
use trandb_sql_session::planning::automatic_indexes::note_writes;
use trandb_sql_session::schema::table_locks::weak::{lock_for_writing, use_bound};
use trandb_sql_session::{Session, StatementResult};
use trandb_sql_types::budget::{check_refused, yield_now};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::pgoutput::{Message, OldTuple, Relation};

/// At either limit, the buffered changes are executed. The transaction spills them to disk if it must.
const BUFFERED_VALUES_MAX: usize = 32 << 10;
const BUFFERED_BYTES_MAX: usize = 4 << 20;

fn violation(reason: &str) -> SqlError {
    SqlError::new(state::PROTOCOL_VIOLATION, format!("the publisher has sent a change {reason}"))
}

/// The buffered changes of one table.
struct Pending {
    table: Arc<Table>,
    has_triggers: bool,
    changes: Vec<RowChange>,
}

impl Pending {
    fn new(relation: &Relation, catalog: &Catalog) -> Result<Self> {
        let table = local_table(&relation.schema, &relation.name, catalog)?;
        let mut triggers = catalog.descendants(table.id).into_iter().flat_map(|table| &table.triggers);
        let has_triggers = triggers.any(|trigger| trigger.is_per_row && trigger.is_enabled(true));
        Ok(Self { table, has_triggers, changes: Vec::new() })
    }
}

/// Applies the messages of one stream. Both maps are by the publisher's OIDs.
#[derive(Default)]
pub(super) struct Applier {
    /// The publisher has received the current transaction from this database.
    pub(super) has_local_origin: bool,
    pub(super) suspect: Option<Suspect>,
    pub(super) start_positions: StartPositions,
    relations: BTreeMap<u32, Relation>,
    pending: BTreeMap<u32, Pending>,
    values: usize,
    bytes: usize,
}

impl Applier {
    pub(super) fn new(start_positions: StartPositions) -> Self {
        Self { start_positions, ..Self::default() }
    }

    /// Counts a message. Buffered values share their memory with the messages around them.
    pub(super) fn count(&mut self, bytes: usize) {
        self.bytes += bytes;
    }

    pub(super) fn is_full(&self) -> bool {
        self.values >= BUFFERED_VALUES_MAX || self.bytes >= BUFFERED_BYTES_MAX
    }

    pub(super) async fn define(&mut self, relation: Relation, session: &mut Session) -> Result<()> {
        if self.pending.contains_key(&relation.oid) && self.relations.get(&relation.oid) != Some(&relation) {
            self.flush(session).await?;
        }
        self.relations.insert(relation.oid, relation);
        Ok(())
    }

    /// None if the table is not subscribed, or if its initial copy includes the transaction.
    async fn pending_of(
        &mut self,
        oid: u32,
        commit_lsn: u64,
        session: &Session,
    ) -> Result<Option<&mut Pending>> {
        if let Entry::Vacant(entry) = self.pending.entry(oid) {
            let relation = self.relations.get(&oid).ok_or_else(|| violation("of an unknown table"))?;
            let catalog = session.catalog(false).await?;
            entry.insert(Pending::new(relation, &catalog)?);
        }
        let start = self.start_positions.get(&self.pending[&oid].table.id).copied().flatten();
        let pending = self.pending.get_mut(&oid).filter(|_| start.is_some_and(|start| start <= commit_lsn));
        if let Some(pending) = pending.as_ref().filter(|_| self.has_local_origin) {
            check_returned_change(&pending.table, &session.cached_catalog())?;
        }
        Ok(pending)
    }

    /// Takes a change of the transaction that commits at `commit_lsn`.
    pub(super) async fn add(
        &mut self,
        message: Message,
        commit_lsn: u64,
        session: &mut Session,
    ) -> Result<()> {
        let tuple = |(OldTuple::Key(tuple) | OldTuple::Full(tuple)): OldTuple| tuple;
        let (oid, old, new) = match message {
            Message::Insert { relation, new } => (relation, None, Some(new)),
            Message::Update { relation, old, new } => {
                (relation, Some(old.map_or_else(|| new.clone(), tuple)), Some(new))
            }
            Message::Delete { relation, old } => (relation, Some(tuple(old)), None),
            Message::Truncate { relations, restart_identity, .. } => {
                return Box::pin(self.truncate(&relations, restart_identity, commit_lsn, session)).await;
            }
            _ => return Err(violation("of an unknown kind")),
        };
        let Some(pending) = self.pending_of(oid, commit_lsn, session).await? else { return Ok(()) };
        let triggered = pending.has_triggers.then(|| pending.table.clone());
        let width = self.relations[&oid].columns.len();
        if old.iter().chain(&new).any(|tuple| tuple.len() != width) {
            return Err(violation("with a wrong number of columns"));
        }

        let change = RowChange { old, new };
        if self.suspect.is_some() {
            Box::pin(self.check_suspect(oid, Some(&change), session)).await?;
        }
        if let Some(table) = triggered {
            self.flush(session).await?;
            return Box::pin(apply_changes(session, &self.relations[&oid], table, &[change])).await;
        }
        self.pending.entry(oid).and_modify(|pending| pending.changes.push(change));
        self.values += width + 1;
        Ok(())
    }

    /// Refuses a change of a pending table that this database has sent. A truncation has no row.
    async fn check_suspect(&mut self, oid: u32, change: Option<&RowChange>, session: &Session) -> Result<()> {
        let (table, change) =
            (&self.pending[&oid].table, change.map(|change| (&self.relations[&oid], change)));
        if let Some(suspect) = &mut self.suspect
            && suspect.was_sent(change, table, session).await?
        {
            self.has_local_origin = true;
            check_returned_change(table, &session.cached_catalog())?;
        }
        Ok(())
    }

    /// The publisher lists the tables that `CASCADE` has reached, so further local ones are not emptied.
    async fn truncate(
        &mut self,
        oids: &[u32],
        restarts: bool,
        commit_lsn: u64,
        session: &mut Session,
    ) -> Result<()> {
        self.flush(session).await?;
        let mut tables = BTreeMap::new();
        for oid in oids {
            if let Some(Pending { table, .. }) = self.pending_of(*oid, commit_lsn, session).await? {
                tables.insert(table.id, table.clone());
                self.check_suspect(*oid, None, session).await?;
            }
        }
        self.pending.clear();

        // The publisher lists a partitioned table by its partitions, but its foreign keys need the table itself.
        let catalog = session.cached_catalog();
        let is_emptied = |table: &&Arc<Table>| {
            table.is_partitioned()
                && catalog
                    .descendants(table.id)
                    .iter()
                    .all(|part| part.is_partitioned() || tables.contains_key(&part.id))
        };
        let referencing = tables.values().flat_map(|table| {
            [catalog.references_to(table.id), catalog.references_through_ancestors(table)].concat()
        });
        let referencing = BTreeSet::from_iter(referencing.map(|(from, _)| from.id));
        let emptied = referencing.iter().filter_map(|id| catalog.table(*id)).filter(is_emptied);
        let name = |table: &Arc<Table>| {
            format!("{}{}", if table.is_partitioned() { "" } else { "ONLY " }, quoted_name(table, &catalog))
        };
        let names = Vec::from_iter(tables.values().chain(emptied).map(name));

        if !names.is_empty() {
            let identity = if restarts { "RESTART" } else { "CONTINUE" };
            begin_applying(session).await?;
            execute_in_open(session, &format!("TRUNCATE {} {identity} IDENTITY", names.join(", "))).await?;
        }
        Ok(())
    }

    /// Executes the buffered changes.
    pub(super) async fn flush(&mut self, session: &mut Session) -> Result<()> {
        (self.values, self.bytes) = (0, 0);
        while let Some((oid, Pending { table, changes, .. })) = self.pending.pop_first() {
            if !changes.is_empty() {
                Box::pin(apply_changes(session, &self.relations[&oid], table, &changes)).await?;
            }
        }
        Ok(())
    }
}

/// Begins a transaction unless one is open.
pub(super) async fn begin_applying(session: &mut Session) -> Result<()> {
    if session.open.is_none() {
        session.begin(Some(Isolation::ReadCommitted), Some(false), false, None).await?;
        // The publisher's statements end at other rows than these.
        session.transaction().deferred.set(None, true);
    }
    Ok(())
}

/// Runs a statement without committing it.
pub(super) async fn execute_in_open(session: &mut Session, text: &str) -> Result<StatementResult> {
    let prepared = session.prepare(text, Vec::new()).await?;
    session.execute(&prepared, &[], false, None).await
}

async fn apply_changes(
    session: &mut Session,
    relation: &Relation,
    table: Arc<Table>,
    changes: &[RowChange],
) -> Result<()> {
    let in_table =
        |error: SqlError| error.in_function(&format!("table {}.{}", relation.schema, relation.name));
    let target = Target::new(relation, table)?;
    begin_applying(session).await?;

    // Merged updates can violate a unique constraint that their original order satisfies.
    if let Identity::Key(key) = &target.identity
        && changes.len() > 1
        && changes.iter().any(|change| change.old.is_some())
    {
        let savepoint = session.push_savepoint(String::new()).await?;
        match apply_steps(session, &target, batch::merged(changes, key)).await {
            Ok(()) => return session.release_savepoint(savepoint).await,
            Err(error) if !error.state().starts_with("23") => return Err(in_table(error)),
            Err(_) => {
                session.abandon_savepoint(savepoint).await.then_some(()).ok_or_else(concurrent_change)?
            }
        }
    }
    apply_steps(session, &target, batch::in_order(changes)).await.map_err(in_table)
}

async fn apply_steps(session: &mut Session, target: &Target, steps: Vec<Step>) -> Result<()> {
    for step in steps {
        for rows in target.statements(&step)? {
            apply_rows(session, &target.table, &rows).await?;
            yield_now().await;
            session.check_cancelled()?;
        }
    }
    Ok(())
}

/// `matched` is the definition whose positions `rows` has.
async fn apply_rows(session: &mut Session, matched: &Table, rows: &ReplicatedRows) -> Result<()> {
    lock_for_writing(session, matched.id).await?;
    let (environment, mut change) = loop {
        let catalog = session.next_catalog().await?;
        session.begin_statement();
        let environment = session.environment(catalog.clone());
        let table = catalog.table(matched.id).ok_or_else(concurrent_change)?;
        if table.columns != matched.columns {
            return Err(concurrent_change());
        }
        let change = Binder::new(&environment, Vec::new()).replicated_change(table, rows)?;
        if !use_bound(session, (None, Some(&change)), &[], &catalog).await? {
            break (environment, change);
        }
    };
    let table = environment.catalog.table(matched.id).ok_or_else(concurrent_change)?;
    session.optimizer(&environment).change(&mut change);
    check_refused()?;
    session.describe_statement(Arc::from([table.id]), true, false);
    let changed = run(&change, &mut session.exec(&environment, &[])).await;
    session.end_statement();
    session.routines.environments.clear();
    session.notices.truncate(0);

    change.table = table.clone();
    note_writes(session, &change, check_refused().and(changed)?.count, &environment);
    session.apply_side_effects(&environment).await
}
