//! The rows of `pg_trigger`, and of the views of `information_schema` about triggers.

use super::listing::Listing;
use super::rows::{flag, vector};
use super::{id, optional, text};
use trandb_sql_catalog::definitions::{Deferral, Object, Trigger, TriggerEvent, TriggerMode, TriggerTiming};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::definitions::dump::RestoreStep;
use trandb_sql_expr::functions::triggers::{action, column_names, condition};
use trandb_sql_types::value::{Row, Value};

/// The bits of `tgtype`.
fn type_bits(trigger: &Trigger) -> u32 {
    let timing = match trigger.timing {
        TriggerTiming::After => 0,
        TriggerTiming::Before => 2,
        TriggerTiming::InsteadOf => 64,
    };
    let event = |event: &TriggerEvent| match event {
        TriggerEvent::Insert => 4,
        TriggerEvent::Delete => 8,
        TriggerEvent::Update => 16,
        TriggerEvent::Truncate => 32,
    };
    u32::from(trigger.is_per_row) + timing + trigger.events.iter().map(event).sum::<u32>()
}

pub(super) fn pg_trigger(listing: Listing<'_>) -> Vec<Row> {
    let row = |(relation, trigger): (&Object, &Trigger)| {
        let arguments: Vec<u8> =
            trigger.arguments.iter().flat_map(|argument| argument.bytes().chain([0])).collect();
        vec![
            id(trigger.id),
            id(relation.id()),
            id(trigger.parent.unwrap_or(0)),
            text(&trigger.name),
            id(trigger.function),
            id(type_bits(trigger)),
            text(match trigger.mode {
                TriggerMode::Origin => "O",
                TriggerMode::Replica => "R",
                TriggerMode::Always => "A",
                TriggerMode::Disabled => "D",
            }),
            flag(false),
            id(trigger.referenced.unwrap_or(0)),
            id(0),
            id(trigger.deferral.map_or(0, |_| trigger.id)),
            flag(trigger.deferral.is_some_and(|deferral| deferral != Deferral::Never)),
            flag(trigger.deferral == Some(Deferral::Always)),
            Value::Int(trigger.arguments.len() as i64),
            vector(trigger.columns.iter().map(|column| i64::from(*column))),
            Value::Bytes(arguments.into()),
            optional(trigger.condition.as_ref()),
            optional(trigger.old_table.as_ref()),
            optional(trigger.new_table.as_ref()),
        ]
    };
    let mut rows = Vec::from_iter(listing.triggers().map(row));
    for object in listing.objects().filter(|_| listing.environment.is_dump()) {
        for step in object.as_table().into_iter().flat_map(|table| RestoreStep::of(table)) {
            let (id, name) = (step.trigger_id(object.id()), step.trigger_name().to_owned());
            rows.push(row((object, &Trigger { id, name, ..Trigger::default() })));
        }
    }
    rows
}

/// The database, schema and name of a trigger, and those of its relation.
fn names(relation: &Object, trigger: &Trigger, environment: &Environment) -> Row {
    let (schema, name) = relation.qualified_name().unwrap_or_default();
    let (database, schema) = (environment.catalog.database_name(), environment.catalog.schema_name(schema));
    [database, &schema, &trigger.name, database, &schema, &name].map(text).to_vec()
}

/// One row for each event but `TRUNCATE`.
pub(super) fn triggers(environment: &Environment) -> Vec<Row> {
    let mut rows = Vec::new();
    for (relation, trigger) in Listing::all(environment).triggers() {
        for event in trigger.events.iter().filter(|event| **event != TriggerEvent::Truncate) {
            let fires_no_later = |other: &&Trigger| {
                (other.timing, other.is_per_row) == (trigger.timing, trigger.is_per_row)
                    && other.events.contains(event)
                    && other.name <= trigger.name
            };
            let mut row = names(relation, trigger, environment);
            row.insert(3, text(event.keyword()));
            row.extend([
                Value::Int(relation.triggers().iter().filter(fires_no_later).count() as i64),
                optional(condition(relation, trigger, false, environment)),
                text(action(trigger, environment)),
                text(trigger.level()),
                text(trigger.timing.keyword()),
                optional(trigger.old_table.as_ref()),
                optional(trigger.new_table.as_ref()),
                Value::Null,
                Value::Null,
                Value::Null,
            ]);
            rows.push(row);
        }
    }
    rows
}

pub(super) fn triggered_update_columns(environment: &Environment) -> Vec<Row> {
    let rows = Listing::all(environment).triggers().flat_map(|(relation, trigger)| {
        column_names(relation, trigger)
            .into_iter()
            .map(|column| [names(relation, trigger, environment), vec![text(column)]].concat())
    });
    rows.collect()
}
