//! The text of triggers, for `pg_get_triggerdef` and `information_schema`.

use super::Environment;
use super::names::{name_in, relation_name};
use super::text::{quote_name, quote_text};
use trandb_sql_catalog::definitions::{BuiltInTrigger, Deferral, Object, Trigger, TriggerEvent};

/// The names of the columns of `UPDATE OF`.
pub fn column_names<'a>(relation: &'a Object, trigger: &Trigger) -> Vec<&'a str> {
    let name = |id: &u32| match relation {
        Object::Table(table) => Some(&*table.column(*id)?.name),
        Object::View(view) => Some(&*view.columns.get(*id as usize - 1)?.0),
        _ => None,
    };
    trigger.columns.iter().filter_map(name).collect()
}

pub fn condition(
    relation: &Object,
    trigger: &Trigger,
    is_pretty: bool,
    environment: &Environment,
) -> Option<String> {
    trigger.condition.as_ref().map(|text| match (relation, environment.introspection) {
        (Object::Table(table), Some(layer)) => {
            layer.shown_trigger_condition(text, table, is_pretty, environment)
        }
        _ => environment.shown_expression(text, None, is_pretty),
    })
}

/// The `EXECUTE FUNCTION` clause.
pub fn action(trigger: &Trigger, environment: &Environment) -> String {
    let arguments: Vec<String> = trigger.arguments.iter().map(|argument| quote_text(argument)).collect();
    let name = match environment.catalog.routine(trigger.function) {
        Some(routine) => name_in(routine.schema, &routine.name, &environment.catalog, &environment.path),
        None => BuiltInTrigger::with_id(trigger.function).map_or("", |function| function.name).to_owned(),
    };
    format!("EXECUTE FUNCTION {name}({})", arguments.join(", "))
}

/// The statement that creates a trigger. Unless `is_pretty`, the table's name has its schema.
pub fn trigger_definition(id: i64, is_pretty: bool, environment: &Environment) -> Option<String> {
    let Environment { catalog, path, .. } = environment;
    let (relation, trigger) = catalog.trigger(id.try_into().ok()?)?;
    let columns: Vec<String> = column_names(relation, trigger).into_iter().map(quote_name).collect();
    let event = |event: &TriggerEvent| match event {
        TriggerEvent::Update if !columns.is_empty() => format!("UPDATE OF {}", columns.join(", ")),
        _ => event.keyword().to_owned(),
    };
    let mut clauses = vec![format!(
        "CREATE {}TRIGGER {} {} {} ON {}",
        if trigger.deferral.is_some() { "CONSTRAINT " } else { "" },
        quote_name(&trigger.name),
        trigger.timing.keyword(),
        trigger.events.iter().map(event).collect::<Vec<_>>().join(" OR "),
        relation_name(relation.id(), catalog, if is_pretty { path } else { &[] })?,
    )];

    clauses.extend(
        trigger.referenced.and_then(|id| relation_name(id, catalog, path)).map(|name| format!("FROM {name}")),
    );
    clauses.extend(trigger.deferral.map(|deferral| {
        String::from(match deferral {
            Deferral::Never => "NOT DEFERRABLE INITIALLY IMMEDIATE",
            Deferral::OnDemand => "DEFERRABLE INITIALLY IMMEDIATE",
            Deferral::Always => "DEFERRABLE INITIALLY DEFERRED",
        })
    }));
    clauses.extend(trigger.has_transition_tables().then(|| "REFERENCING".to_owned()));
    clauses.extend(trigger.old_table.as_ref().map(|name| format!("OLD TABLE AS {}", quote_name(name))));
    clauses.extend(trigger.new_table.as_ref().map(|name| format!("NEW TABLE AS {}", quote_name(name))));
    clauses.push(format!("FOR EACH {}", trigger.level()));
    clauses.extend(
        condition(relation, trigger, is_pretty, environment).map(|condition| format!("WHEN ({condition})")),
    );
    clauses.push(action(trigger, environment));
    Some(clauses.join(" "))
}
