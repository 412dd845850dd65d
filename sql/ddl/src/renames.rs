//! Keeps stored definitions valid when a schema, a function, a type, a label or a column is renamed.
//!
//! Defaults, checks, generated columns, index expressions, trigger conditions, policies and views are stored as SQL text, so the text is rewritten.

use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Mark, Object, ObjectId, Table};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_planner::bind::{
    Stored, map_definitions, with_absolute_times, with_new_labels, with_new_names,
};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::parse::token::{Token, tokens};
use trandb_sql_types::value::{from_text, to_text};

fn is_symbol(tokens: &[Token<'_>], at: Option<usize>, symbols: &[&str]) -> bool {
    at.and_then(|at| tokens.get(at)).is_some_and(|token| symbols.contains(&token.text))
}

/// Renames a column in an expression. Names of functions, tables and types stay. It uses only tokens, so the caller checks the result.
pub(super) fn with_column_renamed(text: &str, old: &str, new: &str) -> String {
    let (tokens, new): (Vec<Token<'_>>, _) = (tokens(text).collect(), quote_name(new));
    let follows = |at: usize, symbols: [&str; 2]| {
        is_symbol(&tokens, at.checked_sub(2), &symbols[..1])
            && is_symbol(&tokens, at.checked_sub(1), &symbols[1..])
    };
    let is_column = |at: usize| {
        let is_type =
            follows(at, [":", ":"]) || at >= 2 && tokens[at - 1].text == "." && follows(at - 2, [":", ":"]);
        let name_start =
            if is_symbol(&tokens, at.checked_sub(1), &["."]) { at.saturating_sub(2) } else { at };
        let is_collation = is_symbol(&tokens, name_start.checked_sub(2), &["COLLATE"]);
        let is_other = is_type
            || is_collation
            || follows(at, [")", "."])
            || is_symbol(&tokens, Some(at + 1), &["(", "."]);
        tokens[at].name().as_deref() == Some(old) && !is_other
    };
    (0..tokens.len()).map(|at| if is_column(at) { &*new } else { tokens[at].text }).collect()
}

/// Removes the table's name from the column references of an expression, which then also fits its children, and survives a rename.
pub(super) fn without_qualifier(text: &str, table: &Table, environment: &Environment) -> String {
    let tokens: Vec<Token<'_>> = tokens(text).collect();
    let is_qualifier = |at: usize| {
        tokens[at].name().as_deref() == Some(&table.name)
            && is_symbol(&tokens, Some(at + 1), &["."])
            && tokens
                .get(at + 2)
                .and_then(Token::name)
                .is_some_and(|name| table.column_named(&name).is_some())
            && !is_symbol(&tokens, Some(at + 3), &["("])
    };
    let kept =
        (0..tokens.len()).filter(|&at| !is_qualifier(at) && !at.checked_sub(1).is_some_and(is_qualifier));
    let shorter: String = kept.map(|at| tokens[at].text).collect();
    let columns = |text| Stored::OfRow(table).columns(text, environment);
    if shorter == text || columns(&shorter) != columns(text) { text.to_owned() } else { shorter }
}

/// Returns an object whose expressions mean the same under every search path, and the new ones also in every time zone. Older literals
/// stay: indexes were built from them.
pub(super) fn normalized(object: &Object, catalog: &Catalog, environment: &Environment) -> Object {
    let before = catalog.table(object.id());
    let mut old = catalog.object(object.id()).cloned();
    let known: BTreeSet<_> =
        old.iter_mut().flat_map(Object::definitions_mut).map(|(dependent, _)| dependent).collect();
    map_definitions(object, catalog, |dependent, text, kind| {
        let text = &match (before, kind) {
            (Some(before), Stored::OfRow(table) | Stored::Generated(table, _))
                if before.name != table.name =>
            {
                kind.on_table(before).with_row_renamed(text, (&before.name, &table.name), environment)
            }
            // A new column must not take the place of a whole row.
            (Some(before), Stored::OfRow(table) | Stored::Generated(table, _) | Stored::Trigger(table))
                if known.contains(&dependent) && hides_row(before, table) =>
            {
                kind.on_table(before).explicit(text, environment).unwrap_or_else(|_| text.to_owned())
            }
            _ => text.to_owned(),
        };
        let text = match (kind, object) {
            (Stored::Query, _) | (Stored::Default(_), Object::Table(_)) => return None,
            (Stored::OfRow(table) | Stored::Generated(table, _), _) => {
                without_qualifier(text, table, environment)
            }
            _ => text.to_owned(),
        };
        let text =
            if known.contains(&dependent) { text } else { with_absolute_times(&text, kind, environment) };
        Some(with_new_names(&text, kind, environment, &environment.catalog))
    })
}

/// Whether a column has been given the name of a whole row.
fn hides_row(before: &Table, after: &Table) -> bool {
    let is_added = |name| after.column_named(name).is_some() && before.column_named(name).is_none();
    [&*after.name, "old", "new"].into_iter().any(is_added)
}

/// The objects that must be stored again after a statement has changed the catalog of `before` into `after`.
pub fn follow_renames(before: &Environment, after: &Catalog, changed: &BTreeSet<ObjectId>) -> Vec<Object> {
    let (mut renamed, mut affects_all, mut relabeled_enum) = (BTreeSet::new(), false, None);
    for pair in changed.iter().filter_map(|id| before.catalog.object(*id).zip(after.object(*id))) {
        match pair {
            (Object::Schema(old), Object::Schema(new)) => affects_all |= old.name != new.name,
            (old, new) if old.qualified_name() != new.qualified_name() => drop(renamed.insert(old.id())),
            (Object::Type(old), Object::Type(new))
                if old.labels.iter().any(|(number, label)| new.labels.get(number) != Some(label)) =>
            {
                relabeled_enum = Some(old.id)
            }
            _ => {}
        }
    }
    if renamed.is_empty() && !affects_all && relabeled_enum.is_none() {
        return Vec::new();
    }

    let rewrite = |object: &Object| match relabeled_enum {
        Some(id) => before
            .catalog
            .object(object.id())
            .and_then(|old| Some(relabeled(old, id, before, after)).filter(|new| new != old)),
        None if affects_all
            || object
                .dependencies()
                .is_none_or(|all| all.iter().any(|one| renamed.contains(&one.object))) =>
        {
            Some(map_definitions(object, &before.catalog, |_, text, kind| {
                let kind = before.catalog.table(object.id()).map_or(kind, |table| kind.on_table(table));
                Some(with_new_names(text, kind, before, after))
            }))
        }
        None => None,
    };
    let candidates: Vec<&Object> = if affects_all || relabeled_enum.is_some() {
        after.objects().collect()
    } else {
        let users =
            renamed.iter().filter_map(|id| after.object(*id)).flat_map(|object| after.users_of(object));
        let ids: BTreeSet<ObjectId> = users.chain(after.marked(Mark::Legacy)).map(Object::id).collect();
        ids.into_iter().filter_map(|id| after.object(id)).collect()
    };
    candidates.into_iter().filter_map(|object| rewrite(object).filter(|new| new != object)).collect()
}

/// Returns an object of `before` with the enum labels of `after`, in its definitions and in the values that it stores as text.
fn relabeled(old: &Object, enum_id: ObjectId, before: &Environment, after: &Catalog) -> Object {
    let in_text = |text: &str, kind: Stored<'_>| with_new_labels(text, kind, before, after);
    let mut object = map_definitions(old, &before.catalog, |_, text, kind| Some(in_text(text, kind)));
    // A literal that is the default of a parameter has only that parameter's type.
    if let (Object::Function(old), Object::Function(new)) = (old, &mut object) {
        for (old, new) in old.declared.iter().zip(&mut Arc::make_mut(new).declared) {
            if let Some((ty, _)) = before.catalog.declared_type(old.ty).filter(|(ty, _)| !ty.is_polymorphic())
            {
                new.default = old.default.as_deref().map(|text| in_text(text, Stored::Default(ty)));
            }
        }
    }

    let Object::Table(table) = &mut object else { return object };
    let table = Arc::make_mut(table);
    let has_label = |ty: Type| ty.contains(&|ty| matches!(ty, Type::Enum(_)) && ty.oid() == enum_id);
    let in_value = |text: &String, ty: Type| {
        let value = has_label(ty).then(|| from_text(text, ty).ok()).flatten();
        value.zip(after.type_of(ty.oid())).map_or_else(|| text.clone(), |(value, ty)| to_text(&value, ty))
    };

    if let Some(parent) = table.partition_parent().and_then(|id| before.catalog.table(id)) {
        let renamed = |at, text: &String| Ok(in_value(text, parent.partition_type(at)));
        table.bound = table.bound.as_ref().and_then(|bound| bound.try_map(renamed).ok());
    }
    for column in table.columns.iter_mut().filter(|column| has_label(column.ty())) {
        column.missing = column.missing.as_ref().map(|text| in_value(text, column.ty()));
        // Statistics list labels as text. The next `ANALYZE` replaces them.
        if let Some(statistics) = &mut table.statistics {
            Arc::make_mut(statistics).columns.retain(|known| known.column != column.id);
        }
    }
    object
}
