//! Who writes to a table waits while all its rows are written anew: each change would have that begin again.
//!
//! The table says until when they wait, so a node that dies meanwhile does not stop them for ever.

use super::{Answer, Planned, Prepared, Receiver, Session};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use trandb_sql_catalog::catalog::{Catalog, ForeignKey, Mark, ObjectId, Relation, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::plan::{Change, ChangeKind};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::ast::{AlterTableAction, CopyKind, Ddl, ObjectKind, QualifiedName, Statement};
use trandb_sql_types::value::Value;

/// How long writers wait at first. Where it was not enough, they wait for twice as long.
const PAUSE_MICROS: i64 = 30_000_000;

/// How often that is doubled at the most.
const DOUBLED_MAX: usize = 4;

/// How often a writer looks whether he may go on.
const LOOK_MICROS: u64 = 50_000;

/// After so many runs that came to nothing, writers wait.
const RUNS_BEFORE: usize = 2;

/// The table that a statement with this plan has to wait for before it writes there.
pub(super) fn paused(planned: &Planned, catalog: &Catalog, now: i64) -> Option<ObjectId> {
    let changes: Vec<&Change> = match planned {
        Planned::Query(query) => query.plan.changes(),
        Planned::Change(change, _) => std::iter::once(&**change).chain(change.source().changes()).collect(),
        Planned::Other => Vec::new(),
    };
    if changes.is_empty() {
        return None;
    }
    let is_written = |table: &Table| changes.iter().any(|change| writes_to(change, table, catalog));
    catalog
        .marked_tables(Mark::Paused)
        .find(|table| {
            table.is_paused(now)
                && catalog
                    .descendants(table.id)
                    .iter()
                    .chain(&catalog.ancestors(table))
                    .any(|related| is_written(related))
        })
        .map(|table| table.id)
}

/// Whether a change may write to a table, be it by way of foreign keys.
pub(super) fn writes_to(change: &Change, table: &Table, catalog: &Catalog) -> bool {
    let only_adds = matches!(change.kind, ChangeKind::Insert { conflict: None, .. });
    let (mut known, mut next) = (BTreeSet::from([table.id]), vec![table]);
    while let Some(table) = next.pop() {
        if table.id == change.table.id {
            return true;
        }
        let follows = |key: &&ForeignKey| !only_adds && (key.on_delete.changes() || key.on_update.changes());
        let followed = table.foreign_keys.iter().filter(follows).filter(|key| known.insert(key.to));
        next.extend(followed.filter_map(|key| catalog.table(key.to)).map(|table| &**table));
    }
    false
}

/// The same for a `COPY`.
pub(super) fn paused_copy(copy: &CopyKind, environment: &Environment) -> Option<ObjectId> {
    let CopyKind::FromStdin { table, .. } = copy else { return None };
    let name = environment.catalog.object_name(table).ok()?;
    match environment.catalog.relation(&name, &environment.path).ok()? {
        Relation::Table(table) if table.is_paused(environment.statement_time) => Some(table.id),
        _ => None,
    }
}

/// The tables that a statement may rewrite, with their descendants.
fn rewritten(statement: &Statement) -> Vec<&QualifiedName> {
    match statement.as_ddl() {
        Some(Ddl::AlterTable(alter)) => match &alter.actions[..] {
            [AlterTableAction::AttachPartition { name, .. }] => vec![&alter.name, name],
            _ => vec![&alter.name],
        },
        Some(Ddl::CreateTable(create)) => create.partition_of.iter().map(|(parent, _)| parent).collect(),
        Some(Ddl::Reindex { kind: ObjectKind::Table, name }) => vec![name],
        _ => Vec::new(),
    }
}

impl Session {
    /// Has writers of a table wait if a change of it has come to nothing again and again.
    pub(super) async fn pause_writers(&self, statement: &Statement, runs: usize) -> Result<()> {
        if runs < RUNS_BEFORE || rewritten(statement).is_empty() {
            return Ok(());
        }
        let pause = PAUSE_MICROS << (runs - RUNS_BEFORE).min(DOUBLED_MAX);
        self.set_pause(statement, Some(self.shared.database.now() + pause)).await?;
        self.shared.database.wait_for_nodes().await;
        Ok(())
    }

    /// Lets them go on after a change that has failed. One that is done has done that.
    pub(super) async fn end_pause(&mut self, statement: &Statement, runs: usize) {
        if runs > RUNS_BEFORE && !rewritten(statement).is_empty() {
            // It still keeps others from changing what there is.
            self.roll_back().await;
            // Should this fail as well, writers go on when their time is up.
            let _ = self.set_pause(statement, None).await;
        }
    }

    async fn set_pause(&self, statement: &Statement, until: Option<i64>) -> Result<()> {
        let environment = self.environment(self.catalog(true).await?);
        statement.as_ddl().map(|ddl| trandb_sql_ddl::access::authorize(ddl, &environment)).transpose()?;
        for name in rewritten(statement) {
            if let Ok(Relation::Table(table)) =
                environment.catalog.relation(&environment.catalog.object_name(name)?, &environment.path)
                && table.paused_until != until
            {
                self.change_table(table.id, |table| table.paused_until = until).await?;
            }
        }
        Ok(())
    }

    /// Runs a statement once its table may be written to.
    pub(super) async fn run_after_pause(
        &mut self,
        table: ObjectId,
        prepared: &Prepared,
        statement: &Statement,
        params: &[Value],
        receiver: Option<(&mut dyn Receiver, &mut u64)>,
    ) -> Result<Answer> {
        loop {
            let catalog = self.shared.catalog(true).await?;
            let now = self.shared.database.now();
            if !catalog.table(table).is_some_and(|table| table.is_paused(now)) {
                return Box::pin(self.run(prepared, statement, params, receiver)).await;
            }
            if self.is_cancelled.load(Ordering::Relaxed) {
                return Err(SqlError::canceled());
            }
            self.shared.database.sleep(LOOK_MICROS).await;
        }
    }
}
