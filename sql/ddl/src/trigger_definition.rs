//! Checks `CREATE TRIGGER` and builds the trigger's record.

use super::Schema;
use trandb_sql_catalog::definitions::{
    BuiltInTrigger, Deferral, ObjectId, Table, Trigger, TriggerEvent, TriggerMode, TriggerTiming,
};
use trandb_sql_planner::bind::{Binder, Stored};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::{self, CreateTrigger, QualifiedName};

/// Returns the error of the first rule that is violated.
fn check_all(rules: &[(bool, &'static str, &str)]) -> Result<()> {
    rules
        .iter()
        .find(|(is_violated, ..)| *is_violated)
        .map_or(Ok(()), |(_, state, message)| Err(SqlError::new(state, *message)))
}

fn events(create: &CreateTrigger) -> Result<Vec<TriggerEvent>> {
    let event = |event: &ast::TriggerEvent| match event {
        ast::TriggerEvent::Insert => TriggerEvent::Insert,
        ast::TriggerEvent::Update => TriggerEvent::Update,
        ast::TriggerEvent::Delete => TriggerEvent::Delete,
        ast::TriggerEvent::Truncate => TriggerEvent::Truncate,
    };
    let mut events: Vec<TriggerEvent> = create.events.iter().map(event).collect();
    events.sort();
    events.dedup();
    check_all(&[(
        events.len() < create.events.len(),
        state::SYNTAX_ERROR,
        "duplicate trigger events specified",
    )])?;
    Ok(events)
}

fn columns(create: &CreateTrigger, table: &Table) -> Result<Vec<u32>> {
    let mut ids = Vec::new();
    for ast::Ident { name, .. } in &create.columns {
        let column = table.column_named(name).ok_or_else(|| {
            SqlError::new(
                state::UNDEFINED_COLUMN,
                format!("column \"{name}\" of relation \"{}\" does not exist", table.name),
            )
        })?;
        if ids.contains(&column.id) {
            return Err(SqlError::new(
                state::DUPLICATE_COLUMN,
                format!("column \"{name}\" specified more than once"),
            ));
        }
        ids.push(column.id);
    }
    Ok(ids)
}

/// Checks that the timing, level and events fit each other and the kind of relation.
fn check_kind(trigger: &Trigger, table: &Table, is_view: bool) -> Result<()> {
    let (is_instead, truncates) =
        (trigger.timing == TriggerTiming::InsteadOf, trigger.events.contains(&TriggerEvent::Truncate));
    let misfit = match is_view {
        false if is_instead => Some("Tables cannot have INSTEAD OF triggers."),
        true if !is_instead && trigger.is_per_row => {
            Some("Views cannot have row-level BEFORE or AFTER triggers.")
        }
        true if truncates => Some("Views cannot have TRUNCATE triggers."),
        true if trigger.has_transition_tables() => Some("Triggers on views cannot have transition tables."),
        _ => None,
    };
    if let Some(detail) = misfit {
        let message = format!("\"{}\" is a {}", table.name, if is_view { "view" } else { "table" });
        return Err(SqlError::new(state::WRONG_OBJECT_TYPE, message).detail(detail));
    }
    let is_after_row =
        trigger.timing == TriggerTiming::After && trigger.is_per_row && !trigger.has_transition_tables();
    let unsupported = state::FEATURE_NOT_SUPPORTED;
    check_all(&[
        (
            trigger.deferral.is_some() && !is_after_row,
            state::SYNTAX_ERROR,
            "a constraint trigger must be AFTER and FOR EACH ROW, without REFERENCING",
        ),
        (truncates && trigger.is_per_row, unsupported, "TRUNCATE FOR EACH ROW triggers are not supported"),
        (is_instead && !trigger.is_per_row, unsupported, "INSTEAD OF triggers must be FOR EACH ROW"),
        (
            is_instead && trigger.condition.is_some(),
            unsupported,
            "INSTEAD OF triggers cannot have WHEN conditions",
        ),
        (
            is_instead && !trigger.columns.is_empty(),
            unsupported,
            "INSTEAD OF triggers cannot have column lists",
        ),
    ])
}

fn check_transition_tables(trigger: &Trigger, table: &Table) -> Result<()> {
    let (unsupported, invalid) = (state::FEATURE_NOT_SUPPORTED, state::INVALID_OBJECT_DEFINITION);
    let (has, is_in_hierarchy) =
        (|event| trigger.events.contains(&event), table.is_partitioned() || !table.parents.is_empty());
    check_all(&[
        (
            trigger.is_per_row && is_in_hierarchy,
            unsupported,
            "ROW triggers with transition tables are not supported on partitioned or child tables",
        ),
        (
            trigger.timing != TriggerTiming::After,
            invalid,
            "transition table name can only be specified for an AFTER trigger",
        ),
        (
            has(TriggerEvent::Truncate),
            unsupported,
            "TRUNCATE triggers with transition tables are not supported",
        ),
        (
            trigger.events.len() > 1,
            unsupported,
            "transition tables cannot be specified for triggers with more than one event",
        ),
        (
            !trigger.columns.is_empty(),
            unsupported,
            "transition tables cannot be specified for triggers with column lists",
        ),
        (
            trigger.new_table.is_some() && has(TriggerEvent::Delete),
            invalid,
            "NEW TABLE can only be specified for an INSERT or UPDATE trigger",
        ),
        (
            trigger.old_table.is_some() && has(TriggerEvent::Insert),
            invalid,
            "OLD TABLE can only be specified for a DELETE or UPDATE trigger",
        ),
        (
            trigger.old_table == trigger.new_table,
            invalid,
            "OLD TABLE name and NEW TABLE name cannot be the same",
        ),
    ])
}

impl Schema<'_> {
    /// Returns a new trigger, still without an OID. `table` may stand for a view.
    pub(super) fn define_trigger(
        &self,
        create: &CreateTrigger,
        table: &Table,
        is_view: bool,
    ) -> Result<Trigger> {
        let is_deferrable = create.is_deferrable || create.is_initially_deferred;
        check_all(&[
            (
                create.is_constraint && create.or_replace,
                state::FEATURE_NOT_SUPPORTED,
                "CREATE OR REPLACE CONSTRAINT TRIGGER is not supported",
            ),
            (
                !create.is_constraint && (is_deferrable || create.referenced.is_some()),
                state::SYNTAX_ERROR,
                "only a constraint trigger can have FROM or DEFERRABLE",
            ),
        ])?;
        let referenced = create
            .referenced
            .as_ref()
            .map(|name| self.catalog.relation(&self.catalog.object_name(name)?, &self.environment.path));
        let mut trigger = Trigger {
            id: 0,
            name: create.name.name.clone(),
            timing: match create.timing {
                ast::TriggerTiming::Before => TriggerTiming::Before,
                ast::TriggerTiming::After => TriggerTiming::After,
                ast::TriggerTiming::InsteadOf => TriggerTiming::InsteadOf,
            },
            events: events(create)?,
            columns: columns(create, table)?,
            is_per_row: create.for_each_row,
            condition: create.when.as_ref().map(ToString::to_string),
            function: 0,
            arguments: create.args.clone(),
            old_table: create.old_table.as_ref().map(|name| name.name.clone()),
            new_table: create.new_table.as_ref().map(|name| name.name.clone()),
            deferral: create.is_constraint.then_some(match (is_deferrable, create.is_initially_deferred) {
                (_, true) => Deferral::Always,
                (true, _) => Deferral::OnDemand,
                _ => Deferral::Never,
            }),
            referenced: referenced.transpose()?.map(|relation| relation.id()),
            mode: TriggerMode::Origin,
            parent: None,
            comment: None,
        };

        check_kind(&trigger, table, is_view)?;
        if trigger.has_transition_tables() {
            check_transition_tables(&trigger, table)?;
        }
        if let Some(condition) = &create.when {
            self.check_trigger_condition(&trigger, table, condition)?;
            trigger.condition =
                Some(Stored::Trigger(table).define(&condition.to_string(), self.environment)?);
        }
        trigger.function = self.trigger_function(&create.function)?;
        Ok(trigger)
    }

    fn check_trigger_condition(&self, trigger: &Trigger, table: &Table, condition: &ast::Expr) -> Result<()> {
        let binder = Binder::new(self.environment, Vec::new());
        let condition = binder.trigger_condition(table, condition)?;
        let (mut old, mut new, mut generated) = (false, false, false);
        condition.columns(0, &mut |place| match place.checked_sub(table.columns.len()) {
            None => old = true,
            Some(place) => (new, generated) = (true, generated || table.columns[place].generated.is_some()),
        });
        let (invalid, has_parameters) =
            (state::INVALID_OBJECT_DEFINITION, !binder.params.borrow().is_empty());
        check_all(&[
            (has_parameters, state::UNDEFINED_PARAMETER, "there is no parameter $1"),
            (
                condition.any(&mut |part| part.subplan().is_some()),
                state::FEATURE_NOT_SUPPORTED,
                "cannot use subquery in trigger WHEN condition",
            ),
            (
                !trigger.is_per_row && (old || new),
                invalid,
                "statement trigger's WHEN condition cannot reference column values",
            ),
            (
                old && trigger.events.contains(&TriggerEvent::Insert),
                invalid,
                "INSERT trigger's WHEN condition cannot reference OLD values",
            ),
            (
                new && trigger.events.contains(&TriggerEvent::Delete),
                invalid,
                "DELETE trigger's WHEN condition cannot reference NEW values",
            ),
            (
                generated && trigger.timing == TriggerTiming::Before,
                invalid,
                "BEFORE trigger's WHEN condition cannot reference NEW generated columns",
            ),
        ])
    }

    fn trigger_function(&self, written: &QualifiedName) -> Result<ObjectId> {
        let name = self.catalog.object_name(written)?;
        let may_be_built_in = name.schema.as_ref().is_none_or(|schema| schema == "pg_catalog");
        if let Some(function) =
            BuiltInTrigger::ALL.iter().find(|function| may_be_built_in && function.name == name.name)
        {
            return Ok(function.id);
        }
        match self
            .catalog
            .routines(&name, &self.environment.path)
            .into_iter()
            .find(|routine| routine.parameters.is_empty())
        {
            Some(routine) if routine.is_trigger() => Ok(routine.id),
            Some(_) => Err(SqlError::new(
                state::INVALID_OBJECT_DEFINITION,
                format!("function {name} must return type trigger"),
            )),
            None => {
                Err(SqlError::new(state::UNDEFINED_FUNCTION, format!("function {name}() does not exist")))
            }
        }
    }
}
