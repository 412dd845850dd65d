//! The steps of changing one row: triggers, checks, the write itself, and the work that it queues.

use super::member::{Member, Members};
use super::triggers::{self, Firing};
use super::write::Patched;
use super::{change_log, exclusion, large, movement, references, unique, write};
use crate::operators::key_set::row_key_in;
use crate::operators::{Exec, WRITE_OBSERVERS, table_access};
use crate::row_ids::place_beside_writes;
use std::sync::Arc;
use trandb_api::Immediate;
use trandb_sql_catalog::counters::Event;
use trandb_sql_catalog::definitions::publications::Operation;
use trandb_sql_catalog::definitions::{Catalog, Table, TriggerEvent};
use trandb_sql_catalog::store::{Lock, LockMode};
use trandb_sql_catalog::stored::{StoredRow, row_key};
use trandb_sql_expr::plan::{Change, CheckedRow, RowCheck, TargetKind};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value, equal};

/// A row that is locked, as it was then.
pub(super) struct Locked {
    pub(super) member: Arc<Member>,
    pub(super) row: StoredRow,
    /// [`Exec::nested_rewrites`] at that time.
    pub(super) rewrites: u64,
}

/// Changes the rows of one target. Its methods return the target's version of a new row, or None if a trigger has skipped the row.
pub(super) struct Writer<'a> {
    pub(super) members: Members,
    checks: &'a [RowCheck],
    pub(super) firing: Firing,
    /// An update may move a row to another partition.
    pub(super) may_move: bool,
    /// Set if the row that is being updated is written with a patch.
    pub(super) patched: Option<Patched<'a>>,
}

impl<'a> Writer<'a> {
    pub(super) fn new(members: Members, firing: Firing) -> Self {
        Self { members, checks: &[], firing, may_move: true, patched: None }
    }

    pub(super) fn of_change(change: &'a Change, catalog: &Arc<Catalog>) -> Self {
        let members = Members::of_change(change, catalog);
        let may_fire = change.target != TargetKind::Table || !change.table.triggers.is_empty();
        let updated = if may_fire { change.updated_places() } else { Vec::new() };
        Self { checks: &change.checks, ..Self::new(members, Firing { updated }) }
    }

    fn is_view(&self) -> bool {
        self.members.kind == TargetKind::View
    }

    /// Evaluates the policies or check options of one kind on a row of the target.
    pub(super) async fn check(&self, kind: CheckedRow, row: &[Value], exec: &mut Exec<'_>) -> Result<()> {
        for check in self.checks.iter().filter(|check| check.row == kind) {
            if !exec.of_row(&check.condition, row).await?.is_true() {
                return Err(check.error.clone());
            }
        }
        Ok(())
    }

    /// Evaluates the policies or check options of one kind on a new row of one of the target's tables.
    #[inline]
    fn check_new<'f>(
        &'f self,
        kind: CheckedRow,
        member: &'f Member,
        row: &'f [Value],
        exec: &'f mut Exec<'_>,
    ) -> Immediate<'f, Result<()>> {
        if self.checks.iter().all(|check| check.row != kind) {
            return Immediate::ready(Ok(()));
        }
        Immediate::waiting(|| async move {
            let mut row = member.layout.in_target(row).into_owned();
            row.push(write::own_version(exec).into());
            self.check(kind, &row, exec).await
        })
    }

    pub(super) async fn insert(&mut self, row: Row, exec: &mut Exec<'_>) -> Result<Option<Row>> {
        let Some((member, row)) = self.prepare_insert(row, TriggerEvent::Insert, exec).await? else {
            return Ok(None);
        };
        self.finish_insert(&member, row, exec).await.map(Some)
    }

    /// Routes a row of the target, fires the `BEFORE` triggers and checks the result. `command` selects the policies.
    pub(super) async fn prepare_insert(
        &mut self,
        row: Row,
        command: TriggerEvent,
        exec: &mut Exec<'_>,
    ) -> Result<Option<(Arc<Member>, Row)>> {
        let (member, mut row) = self.members.route(row, exec).await?;
        if !member.table().triggers.is_empty()
            && !self.firing.before_row(&member, None, Some(&mut row), exec).await?
        {
            return Ok(None);
        }
        let (table, rules) = (member.table(), &*member.rules);
        exec.sequences.row_ids.assign(table, &mut row, exec.environment);
        place_beside_writes(table, &mut row, &mut exec.store);
        if !rules.generated.is_empty() {
            write::generate(rules, &mut row, exec).await?;
        }
        self.check_new(CheckedRow::New(command), &member, &row, exec).await?;
        write::check_patched(table, rules, (&row, None), exec).await?;

        let is_routed = !Arc::ptr_eq(&member, &self.members.root);
        if (!is_routed || !table.triggers.is_empty())
            && !exec.condition_holds(rules.partition.as_ref(), &row).await?
        {
            return Err(match is_routed && triggers::has_inherited_before_insert(table) {
                true => SqlError::new(
                    state::FEATURE_NOT_SUPPORTED,
                    "moving row to another partition during a BEFORE FOR EACH ROW trigger is not supported",
                ),
                false => write::outside_partition(table, &row),
            });
        }
        Ok(Some((member, row)))
    }

    /// Writes a row of [`Self::prepare_insert`].
    pub(super) async fn finish_insert(&self, member: &Member, row: Row, exec: &mut Exec<'_>) -> Result<Row> {
        self.add(member, &row, exec).await?;
        self.written(member, None, row, exec).await
    }

    async fn add(&self, member: &Member, row: &Row, exec: &mut Exec<'_>) -> Result<()> {
        if self.is_view() {
            return Ok(());
        }
        write::insert(member.table(), row, exec).await?;
        if change_log::is_logged(member.table(), exec) {
            Box::pin(change_log::insert(member.table(), row, exec)).await?;
        }
        exec.count_events(member.table(), Event::Insert, 1);
        note_new_row(member.table(), None, row, exec).await?;
        if member.table().triggers.is_empty() {
            return Ok(());
        }
        self.firing.after_row(member, None, Some(row), exec).await
    }

    /// The last steps for a new row.
    #[inline]
    pub(super) fn written<'f>(
        &'f self,
        member: &'f Member,
        old: Option<&'f Locked>,
        row: Row,
        exec: &'f mut Exec<'_>,
    ) -> Immediate<'f, Result<Row>> {
        let finish = move |row: Row, exec: &mut Exec<'_>| {
            let (target, row) = (self.members.root.table(), member.layout.in_target(row).into_owned());
            if !target.triggers.is_empty() {
                let old = old.map(|old| (&old.member.layout, &old.row.values[..]));
                triggers::capture(target, old, Some(&row), exec);
            }
            row
        };
        if self.checks.iter().all(|check| check.row != CheckedRow::Written) {
            return Immediate::ready(Ok(finish(row, exec)));
        }
        Immediate::waiting(|| async move {
            self.check_new(CheckedRow::Written, member, &row, exec).await?;
            Ok(finish(row, exec))
        })
    }

    /// `row` has the columns of the old row's table.
    pub(super) async fn update(
        &mut self,
        old: &mut Locked,
        row: Row,
        exec: &mut Exec<'_>,
    ) -> Result<Option<Row>> {
        let Some((member, row)) = self.replace(old, row, exec).await? else { return Ok(None) };
        self.written(&member, Some(old), row, exec).await.map(Some)
    }

    /// [`Self::update`] without [`Self::written`]. Returns the new row with the columns of its own table.
    pub(super) async fn replace(
        &mut self,
        old: &mut Locked,
        mut row: Row,
        exec: &mut Exec<'_>,
    ) -> Result<Option<(Arc<Member>, Row)>> {
        if has_work_before_change(old, exec) && !self.before_change(old, Some(&mut row), exec).await? {
            return Ok(None);
        }
        let member = old.member.clone();
        let (table, rules) = (member.table(), &*member.rules);
        if !self.is_view() {
            if !rules.generated.is_empty() {
                write::generate(rules, &mut row, exec).await?;
            }
            if let Some(partition) = &rules.partition
                && !exec.of_row(partition, &row).await?.is_true()
            {
                return Box::pin(self.move_row(old, row, exec)).await;
            }
            self.check_new(CheckedRow::New(TriggerEvent::Update), &member, &row, exec).await?;
            write::check_patched(table, rules, (&row, self.patched.as_ref()), exec).await?;
            self.require_unchanged(old, "updated", exec).await?;

            member.require_replica_identity(Operation::Update, &exec.environment.catalog)?;
            if change_log::is_logged(table, exec) {
                Box::pin(change_log::update(table, &mut old.row, &mut row[..], exec)).await?;
            }
            write::update(table, &old.row, (&row, self.patched.as_ref()), exec).await?;
            exec.count_events(table, Event::Update, 1);
            exec.count_rewrite();
            if write::keeps_keys(self.patched.as_ref()) {
                // A table with write observers is not patched.
                touch(table, &row, exec);
                return Ok(Some((member, row)));
            }
            references::note_parent(&member, &old.row.values, Some((&member, &row)), exec);
            note_new_row(table, Some(&old.row.values), &row, exec).await?;
            self.firing.after_row(&member, Some(&old.row.values), Some(&row), exec).await?;
        }
        Ok(Some((member, row)))
    }

    /// Deletes a row from its partition and inserts it into another. Transition tables and foreign keys see an update.
    async fn move_row(
        &mut self,
        old: &mut Locked,
        mut row: Row,
        exec: &mut Exec<'_>,
    ) -> Result<Option<(Arc<Member>, Row)>> {
        if !self.may_move {
            return Err(SqlError::new(state::FEATURE_NOT_SUPPORTED, "invalid ON UPDATE specification")
                .detail("The result tuple would appear in a different partition than the original tuple."));
        }
        if Arc::ptr_eq(&old.member, &self.members.root) {
            return Err(write::outside_partition(old.member.table(), &row));
        }
        large::complete(old.member.table(), (&mut old.row, Some(&mut row[..])), |_| true, exec).await?;
        if !self.remove(old, exec).await? {
            return Ok(None);
        }
        references::note_rekeyed(old.member.table(), old.row.key.clone(), exec);
        movement::record(old.member.table(), &old.row, None, exec).await?;

        let moved = self
            .prepare_insert(old.member.layout.in_target(row).into_owned(), TriggerEvent::Update, exec)
            .await?;
        references::note_parent(
            &old.member,
            &old.row.values,
            moved.as_ref().map(|(member, row)| (&**member, &row[..])),
            exec,
        );
        let Some((member, row)) = moved else { return Ok(None) };
        references::check_movable(&old.member, &member, exec)?;
        self.add(&member, &row, exec).await?;
        Ok(Some((member, row)))
    }

    /// Returns false if a trigger has skipped the row.
    pub(super) async fn delete(&self, old: &mut Locked, exec: &mut Exec<'_>) -> Result<bool> {
        let is_deleted = self.remove(old, exec).await?;
        if is_deleted {
            references::note_parent(&old.member, &old.row.values, None, exec);
            triggers::capture(
                self.members.root.table(),
                Some((&old.member.layout, &old.row.values)),
                None,
                exec,
            );
        }
        Ok(is_deleted)
    }

    async fn remove(&self, old: &mut Locked, exec: &mut Exec<'_>) -> Result<bool> {
        let goes_on = !has_work_before_change(old, exec) || self.before_change(old, None, exec).await?;
        if goes_on && !self.is_view() {
            self.require_unchanged(old, "deleted", exec).await?;
            old.member.require_replica_identity(Operation::Delete, &exec.environment.catalog)?;
            if change_log::is_logged(old.member.table(), exec) {
                Box::pin(change_log::delete(old.member.table(), &mut old.row, exec)).await?;
            }
            write::delete(old.member.table(), &old.row, exec).await?;
            exec.count_events(old.member.table(), Event::Delete, 1);
            exec.count_rewrite();
            touch(old.member.table(), &old.row.values, exec);
            exclusion::note_row(old.member.table(), Some(&old.row.values), None, exec);
            for observer in WRITE_OBSERVERS {
                observer.row_deleted(old.member.table(), &old.row.values, exec);
            }
            self.firing.after_row(&old.member, Some(&old.row.values), None, exec).await?;
        }
        Ok(goes_on)
    }

    async fn before_change(
        &self,
        old: &mut Locked,
        mut new: Option<&mut Row>,
        exec: &mut Exec<'_>,
    ) -> Result<bool> {
        self.require_unchanged(old, "updated", exec).await?;
        if !old.row.large.is_empty() {
            let tables = (&**self.members.root.table(), &*old.member);
            let rows = (&mut old.row, new.as_deref_mut().map(|new| &mut new[..]));
            Box::pin(large::complete_for_rules(tables, rows, exec)).await?;
        }
        self.firing.before_row(&old.member, Some(&old.row.values), new, exec).await
    }

    /// Fails if a trigger or function has changed a row since it was locked. Writing it would lose that change.
    #[inline]
    fn require_unchanged<'f>(
        &self,
        old: &'f mut Locked,
        action: &'f str,
        exec: &'f mut Exec<'_>,
    ) -> Immediate<'f, Result<()>> {
        let rewrites = exec.nested_rewrites();
        if std::mem::replace(&mut old.rewrites, rewrites) == rewrites || self.is_view() {
            return Immediate::ready(Ok(()));
        }
        Immediate::waiting(|| async move {
            let (table, key) = (old.member.table(), &old.row.key);
            let value = exec.lock(&table.rows.keyspace, key, Lock::Present(LockMode::Update)).await?;
            let is_wanted = |column| large::is_loaded(table, &old.row.values, column);
            if let Some(now) = large::read_locked(table, key.clone(), value, is_wanted, exec).await?
                && equal(&now.values, &old.row.values)
            {
                // The same values may be stored under other keys by now.
                old.row.large = now.large;
                return Ok(());
            }
            Err(already_modified(action))
        })
    }
}

/// Whether [`Writer::before_change`] has anything to do.
#[inline]
fn has_work_before_change(old: &Locked, exec: &mut Exec<'_>) -> bool {
    !old.member.table().triggers.is_empty()
        || !old.row.large.is_empty()
        || old.rewrites != exec.nested_rewrites()
}

pub(super) fn already_modified(action: &str) -> SqlError {
    let message =
        format!("tuple to be {action} was already modified by an operation triggered by the current command");
    SqlError::new(state::TRIGGERED_DATA_CHANGE_VIOLATION, message).hint(
        "Consider using an AFTER trigger instead of a BEFORE trigger to propagate changes to other rows.",
    )
}

#[inline]
fn touch(table: &Table, row: &[Value], exec: &mut Exec<'_>) {
    let written = exec.pending();
    written.tables.insert(table.id);
    if let Some(touched) = &mut written.touched {
        written.growth += touched.insert(row_key_in(table.id, &row_key(table, row)));
    }
}

fn note_written(table: &Arc<Table>, row: &Row, exec: &mut Exec<'_>) {
    touch(table, row, exec);
    WRITE_OBSERVERS.iter().for_each(|observer| observer.row_written(table, row, exec));
}

/// Queues the checks of a row that was written.
async fn note_new_row(table: &Arc<Table>, old: Option<&Row>, row: &Row, exec: &mut Exec<'_>) -> Result<()> {
    old.into_iter().chain([row]).for_each(|row| note_written(table, row, exec));
    if let Some(checks) = table_access(table).queue_checks(table, old, row, exec) {
        checks.await?;
    }
    references::note_child(table, old, row, exec);
    unique::note_row(table, old, row, exec);
    exclusion::note_row(table, old, Some(row), exec);
    Ok(())
}
