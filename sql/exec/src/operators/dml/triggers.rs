//! Firing triggers. `AFTER` triggers are queued until the end of the statement, and deferred ones until the commit.

use super::member::{Layout, Member, Members};
use super::transition::TransitionTable;
use crate::operators::queue::{Definitions, Queue, Queued, pop_number, pop_record, values_bytes};
use crate::operators::{Exec, TriggerCall};
use futures_util::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_api::fault::{Planted, is_planted};
use trandb_sql_catalog::deferred::TriggerCause;
use trandb_sql_catalog::definitions::{
    BuiltInTrigger, ObjectId, Table, Trigger, TriggerEvent, TriggerTiming,
};
use trandb_sql_catalog::stored::{row_key, row_value};
use trandb_sql_expr::functions::variables::TransitionRows;
use trandb_sql_expr::plan::TargetKind;
use trandb_sql_planner::bind::write_rules;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::{Row, Value};

/// A table, and the kind of change to it.
type Operation = (ObjectId, TriggerEvent);

/// The old and the new rows of an operation.
type Transition<T> = (T, T);

/// The `AFTER` triggers that a statement has yet to fire.
#[derive(Default)]
pub(super) struct TriggerQueue {
    causes: Queue<TriggerCause>,
    count: usize,
    /// The last position of each queued statement trigger, by its OID and event. It fires only there, after the last row.
    statements: BTreeMap<(ObjectId, TriggerEvent), usize>,
    /// The operations whose `BEFORE` statement triggers have fired.
    begun: BTreeSet<Operation>,
    transitions: BTreeMap<Operation, Transition<TransitionTable>>,
}

impl TriggerQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.causes.is_empty()
    }

    /// The queue's size in memory.
    pub(super) fn bytes(&self) -> usize {
        self.causes.bytes()
            + self.transitions.values().map(|(old, new)| old.bytes() + new.bytes()).sum::<usize>()
    }

    /// See [`Queue::settle`].
    pub(super) async fn settle(&mut self, is_full: bool, exec: &mut Exec<'_>) -> Result<()> {
        for (old, new) in self.transitions.values_mut() {
            old.settle(is_full, exec).await?;
            new.settle(is_full, exec).await?;
        }
        self.causes.settle(is_full, exec).await
    }
}

const EVENTS: [TriggerEvent; 4] =
    [TriggerEvent::Insert, TriggerEvent::Delete, TriggerEvent::Update, TriggerEvent::Truncate];

impl Queued for TriggerCause {
    type Shared = Definitions<Table>;

    fn bytes(&self) -> usize {
        size_of::<Self>() + self.old.iter().chain(&self.new).map(|row| values_bytes(row)).sum::<usize>()
    }

    fn into_row(self, tables: &mut Self::Shared) -> Row {
        let event = EVENTS.iter().position(|event| *event == self.event).unwrap_or_default();
        let [old, new] = [self.old, self.new].map(|row| row.map_or(Value::Null, Value::Record));
        let mut row = vec![old, new, Value::Int(event as i64), Value::Int(self.position as i64)];
        tables.push(self.table, &mut row);
        row
    }

    fn from_row(mut row: Row, tables: &Self::Shared) -> Option<Self> {
        Some(Self {
            table: tables.pop(&mut row)?,
            position: pop_number(&mut row)?,
            event: *EVENTS.get(pop_number(&mut row)?)?,
            new: pop_record(&mut row)?,
            old: pop_record(&mut row)?,
        })
    }
}

/// Queues an `AFTER` trigger.
fn enqueue(cause: TriggerCause, exec: &mut Exec<'_>) {
    let written = exec.pending();
    let queue = written.triggers();
    if !cause.trigger().is_per_row {
        queue.statements.insert((cause.trigger().id, cause.event), queue.count);
    }
    queue.count += 1;
    let bytes = queue.causes.push(cause);
    written.growth += bytes;
}

/// The properties of a statement that decide which triggers fire.
#[derive(Debug, Default)]
pub(super) struct Firing {
    /// The positions in the target of the columns in `SET`.
    pub(super) updated: Vec<usize>,
}

fn event_of<O, N>(old: &Option<O>, new: &Option<N>) -> TriggerEvent {
    match (old, new) {
        (None, _) => TriggerEvent::Insert,
        (_, None) => TriggerEvent::Delete,
        _ => TriggerEvent::Update,
    }
}

fn visible<T: FromIterator<Value>>(table: &Table, row: &[Value]) -> T {
    table
        .columns
        .iter()
        .zip(row)
        .filter(|(column, _)| column.is_visible())
        .map(|(_, value)| value.clone())
        .collect()
}

pub(super) fn has_inherited_before_insert(table: &Table) -> bool {
    let is_before_insert = |trigger: &Trigger| {
        trigger.timing == TriggerTiming::Before && trigger.events.contains(&TriggerEvent::Insert)
    };
    table.triggers.iter().any(|trigger| trigger.parent.is_some() && is_before_insert(trigger))
}

/// The positions of a table's triggers of one level, which fire either after their event or not.
fn positions(table: &Table, is_per_row: bool, is_after: bool) -> impl Iterator<Item = usize> {
    let fits = move |trigger: &Trigger| {
        trigger.is_per_row == is_per_row && (trigger.timing == TriggerTiming::After) == is_after
    };
    (0..table.triggers.len()).filter(move |position| fits(&table.triggers[*position]))
}

impl Firing {
    /// Whether `SET` names a column, or one that it is generated from.
    fn updates(&self, member: &Member, column: u32) -> bool {
        let is_set =
            |place: usize| self.updated.iter().any(|updated| member.layout.place(*updated) == Some(place));
        let Some(place) = member.table().place(column) else { return false };
        let mut updates = is_set(place);
        for (_, expr) in member.rules.generated.iter().filter(|(generated, _)| *generated == place) {
            expr.columns(0, &mut |source| updates |= is_set(source));
        }
        updates
    }

    /// Returns the call of the trigger at a position, if it fires for this change.
    async fn cause(
        &self,
        member: &Member,
        position: usize,
        event: TriggerEvent,
        (old, new): Transition<Option<&[Value]>>,
        exec: &mut Exec<'_>,
    ) -> Result<Option<TriggerCause>> {
        let (table, trigger) = (member.table(), &member.table().triggers[position]);
        let needs_column = event == TriggerEvent::Update && !trigger.columns.is_empty();
        if !trigger.events.contains(&event)
            || !trigger.is_enabled(exec.environment.is_replica)
            || needs_column && !trigger.columns.iter().any(|column| self.updates(member, *column))
        {
            return Ok(None);
        }
        if let Some((_, condition)) = member.rules.trigger_conditions.iter().find(|(id, _)| *id == trigger.id)
        {
            // The condition cannot name a row that the event lacks.
            let both = [old.or(new).unwrap_or_default(), new.unwrap_or_default()].concat();
            if !exec.of_row(condition, &both).await?.is_true() {
                return Ok(None);
            }
        }
        let (old, new) = (old.map(|row| visible(table, row)), new.map(|row| visible(table, row)));
        Ok(Some(TriggerCause { table: table.clone(), position, event, old, new }))
    }

    /// Fires the `BEFORE` statement triggers of the target, unless another part of the statement has.
    pub(super) async fn before_statement(
        &self,
        target: &Member,
        event: TriggerEvent,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        if target.table().triggers.is_empty()
            || !exec.pending().triggers().begun.insert((target.table().id, event))
        {
            return Ok(());
        }
        for position in positions(target.table(), false, false) {
            if let Some(cause) = self.cause(target, position, event, (None, None), exec).await?
                && call(&cause, &[], exec).await?.is_some()
            {
                return Err(SqlError::new(
                    state::TRIGGER_PROTOCOL_VIOLATED,
                    "BEFORE STATEMENT trigger cannot return a value",
                ));
            }
        }
        Ok(())
    }

    /// Queues the `AFTER` statement triggers of the target.
    pub(super) async fn after_statement(
        &self,
        target: &Member,
        event: TriggerEvent,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        for position in positions(target.table(), false, true) {
            if let Some(cause) = self.cause(target, position, event, (None, None), exec).await? {
                enqueue(cause, exec);
            }
        }
        Ok(())
    }

    /// Fires the `BEFORE` or `INSTEAD OF` row triggers, which may change the new row. Returns false if one skips the row.
    pub(super) async fn before_row(
        &self,
        member: &Member,
        old: Option<&[Value]>,
        mut new: Option<&mut Row>,
        exec: &mut Exec<'_>,
    ) -> Result<bool> {
        for position in positions(member.table(), true, false) {
            if !Box::pin(self.fire_before_row(member, position, old, new.as_deref_mut(), exec)).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    async fn fire_before_row(
        &self,
        member: &Member,
        position: usize,
        old: Option<&[Value]>,
        mut new: Option<&mut Row>,
        exec: &mut Exec<'_>,
    ) -> Result<bool> {
        let (table, event) = (member.table(), event_of(&old, &new));
        if let Some(new) = &mut new {
            member.rules.generated.iter().for_each(|(place, _)| new[*place] = Value::Null);
        }
        let rows = (old, new.as_deref().map(Vec::as_slice));
        let Some(cause) = self.cause(member, position, event, rows, exec).await? else { return Ok(true) };
        if let (Some(function), Some(new)) = (BuiltInTrigger::with_id(cause.trigger().function), &mut new) {
            return call_built_in(function, member, &cause, (old, new), exec);
        }

        let Some(result) = call(&cause, &[], exec).await? else { return Ok(false) };
        let values = new.into_iter().flatten().zip(&table.columns).filter(|(_, column)| column.is_visible());
        values.zip(&*result).for_each(|((value, _), returned)| value.clone_from(returned));
        Ok(true)
    }

    /// Queues the `AFTER` row triggers.
    pub(super) async fn after_row(
        &self,
        member: &Member,
        old: Option<&[Value]>,
        new: Option<&[Value]>,
        exec: &mut Exec<'_>,
    ) -> Result<()> {
        for position in positions(member.table(), true, true) {
            if new.is_none() && is_planted(Planted::TriggersIgnoreDeletes) {
                break;
            }
            if let Some(cause) =
                Box::pin(self.cause(member, position, event_of(&old, &new), (old, new), exec)).await?
            {
                enqueue(cause, exec);
            }
        }
        Ok(())
    }
}

/// Adds a change to the transition tables that the target's triggers have. `new` is a row of the target.
pub(super) fn capture(
    target: &Table,
    old: Option<(&Layout, &[Value])>,
    new: Option<&[Value]>,
    exec: &mut Exec<'_>,
) {
    let operation = (target.id, event_of(&old, &new));
    let triggers = || target.triggers.iter().filter(|trigger| trigger.events.contains(&operation.1));
    if let Some((layout, old)) = old.filter(|_| triggers().any(|trigger| trigger.old_table.is_some())) {
        let (row, written) = (visible(target, &layout.in_target(old)), exec.pending());
        let bytes = written.triggers().transitions.entry(operation).or_default().0.push(row);
        written.growth += bytes;
    }
    if let Some(new) = new.filter(|_| triggers().any(|trigger| trigger.new_table.is_some())) {
        let (row, written) = (visible(target, new), exec.pending());
        let bytes = written.triggers().transitions.entry(operation).or_default().1.push(row);
        written.growth += bytes;
    }
}

/// Fires the statement's `AFTER` triggers, or defers them.
pub(super) async fn fire_queued(exec: &mut Exec<'_>) -> Result<()> {
    let Some(queue) = exec.pending().triggers.take() else { return Ok(()) };
    let TriggerQueue { mut causes, statements, transitions, .. } = *queue;
    let transitions: BTreeMap<Operation, Transition<Arc<TransitionTable>>> = transitions
        .into_iter()
        .map(|(operation, (old, new))| (operation, (old.into(), new.into())))
        .collect();
    let (mut batch, mut positions) = (Vec::<TriggerCause>::new().into_iter(), 0_usize..);
    loop {
        if batch.len() == 0 {
            batch = causes.next(exec).await?.unwrap_or_default().into_iter();
        }
        let Some((cause, position)) = batch.next().zip(positions.next()) else { return Ok(()) };
        let trigger = cause.trigger();
        if statements.get(&(trigger.id, cause.event)).is_some_and(|last| *last != position) {
            continue;
        }
        if exec.environment.deferred.defers_trigger(trigger) {
            exec.environment.deferred.push_trigger(cause, exec.memory_max)?;
            continue;
        }
        let (old, new) = transitions.get(&(cause.table.id, cause.event)).cloned().unwrap_or_default();
        let named = [(&trigger.old_table, old), (&trigger.new_table, new)];
        let tables: Vec<_> = named
            .into_iter()
            .filter_map(|(name, rows)| Some((name.clone()?, rows as Arc<dyn TransitionRows>)))
            .collect();
        call(&cause, &tables, exec).await?;
    }
}

/// Fires the deferred triggers, including those that they cause: all, or those that `SET CONSTRAINTS` has made immediate.
pub fn fire_deferred_triggers<'f>(all: bool, exec: &'f mut Exec<'_>) -> BoxFuture<'f, Result<()>> {
    Box::pin(async move {
        exec.end_scans();
        let mut next = 0;
        while let Some(cause) = exec.environment.deferred.take_trigger(&mut next, all) {
            let has_trigger =
                |table: &&Arc<Table>| table.triggers.iter().any(|trigger| trigger.id == cause.trigger().id);
            let Some(table) = exec.environment.catalog.table(cause.table.id).filter(has_trigger) else {
                continue;
            };
            let shape = |table: &Table| {
                table.visible_columns().map(|column| (column.id, column.type_id)).collect::<Vec<_>>()
            };
            if shape(table) != shape(&cause.table) {
                return Err(crate::kv::replaced(&table.name));
            }
            call(&cause, &[], exec).await?;
        }
        Ok(())
    })
}

/// Fires the `BEFORE` or the `AFTER` triggers of a `TRUNCATE`.
pub fn fire_truncate_triggers<'f>(
    table: &'f Arc<Table>,
    timing: TriggerTiming,
    exec: &'f mut Exec<'_>,
) -> BoxFuture<'f, Result<()>> {
    Box::pin(async move {
        exec.end_scans();
        let target =
            Members::new(table, TargetKind::Table, write_rules(table, false, exec.environment)?.into()).root;
        if timing == TriggerTiming::Before {
            return Firing::default().before_statement(&target, TriggerEvent::Truncate, exec).await;
        }
        Firing::default().after_statement(&target, TriggerEvent::Truncate, exec).await?;
        fire_queued(exec).await
    })
}

fn misplaced(function: BuiltInTrigger) -> SqlError {
    let events =
        if function == BuiltInTrigger::SUPPRESS_REDUNDANT_UPDATES { "UPDATE" } else { "INSERT or UPDATE" };
    SqlError::new(
        state::TRIGGER_PROTOCOL_VIOLATED,
        format!("{}: must be fired for each row before {events}", function.name),
    )
}

/// Returns false to skip the row.
fn call_built_in(
    function: BuiltInTrigger,
    member: &Member,
    cause: &TriggerCause,
    (old, new): (Option<&[Value]>, &mut Row),
    exec: &Exec<'_>,
) -> Result<bool> {
    let table = member.table();
    if function != BuiltInTrigger::SUPPRESS_REDUNDANT_UPDATES {
        return trandb_sql_expr::functions::update_trigger(
            function.name,
            table,
            &cause.trigger().arguments,
            new,
            exec.environment,
        )
        .map(|()| true);
    }
    let old = old.ok_or_else(|| misplaced(function))?;
    member.rules.generated.iter().for_each(|(place, _)| new[*place].clone_from(&old[*place]));
    Ok(row_key(table, old) != row_key(table, new)
        || row_value(table, old, &[])? != row_value(table, new, &[])?)
}

async fn call(
    cause: &TriggerCause,
    transition_tables: &[(String, Arc<dyn TransitionRows>)],
    exec: &mut Exec<'_>,
) -> Result<Option<Arc<[Value]>>> {
    let (trigger, catalog) = (cause.trigger(), &exec.environment.catalog);
    let Some((function, row_type)) = catalog.routine(trigger.function).zip(catalog.row_type(cause.table.id))
    else {
        let missing = || {
            SqlError::new(
                state::UNDEFINED_FUNCTION,
                format!("the function of trigger \"{}\" does not exist", trigger.name),
            )
        };
        return Err(BuiltInTrigger::with_id(trigger.function).map_or_else(missing, misplaced));
    };
    let call = TriggerCall {
        function,
        name: &trigger.name,
        when: trigger.timing.keyword(),
        operation: cause.event.keyword(),
        is_for_each_row: trigger.is_per_row,
        relation: cause.table.id,
        row_type,
        args: &trigger.arguments,
        old: cause.old.clone(),
        new: cause.new.clone(),
        transition_tables,
    };
    exec.call_trigger(&call).await
}
