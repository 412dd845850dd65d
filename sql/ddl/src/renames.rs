//! Keeps stored definitions valid when a schema, a function, a type, a label or a column is renamed.
//!
//! Defaults, checks, generated columns, index expressions, trigger conditions, policies and views are stored as SQL text, so the text is rewritten.

use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::catalog::{Catalog, Mark, Object, ObjectId, Table, UserType};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_planner::bind::{Stored, is_valid, map_definitions, with_absolute_times, with_new_names};
use trandb_sql_types::parse::token::{Token, tokens};
use trandb_sql_types::types::Type;
use trandb_sql_types::value::{Array, Value};

fn is_symbol(tokens: &[Token<'_>], at: Option<usize>, symbols: &[&str]) -> bool {
    at.and_then(|at| tokens.get(at)).is_some_and(|token| symbols.contains(&token.text))
}

/// Renames a column in an expression. Names of functions, tables and types stay. It goes by tokens alone, so the caller checks the result.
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
pub fn follow_renames(
    before: &Environment,
    after: &Catalog,
    changed: &BTreeSet<ObjectId>,
    environment_of: impl Fn(Catalog) -> Environment,
) -> Vec<Object> {
    let (mut renamed, mut affects_all, mut label) = (BTreeSet::new(), false, None);
    for pair in changed.iter().filter_map(|id| before.catalog.object(*id).zip(after.object(*id))) {
        match pair {
            (Object::Schema(old), Object::Schema(new)) => affects_all |= old.name != new.name,
            (old, new) if old.qualified_name() != new.qualified_name() => drop(renamed.insert(old.id())),
            (Object::Type(old), Object::Type(new)) => {
                label = label.or_else(|| RenamedLabel::find(old, new, before, &environment_of))
            }
            _ => {}
        }
    }
    if renamed.is_empty() && !affects_all && label.is_none() {
        return Vec::new();
    }

    let rewrite = |object: &Object| match &label {
        Some(label) => before
            .catalog
            .object(object.id())
            .and_then(|old| Some(label.follow(old)).filter(|new| new != old)),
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
    let candidates: Vec<&Object> = if affects_all || label.is_some() {
        after.objects().collect()
    } else {
        let users =
            renamed.iter().filter_map(|id| after.object(*id)).flat_map(|object| after.users_of(object));
        let ids: BTreeSet<ObjectId> = users.chain(after.marked(Mark::Legacy)).map(Object::id).collect();
        ids.into_iter().filter_map(|id| after.object(id)).collect()
    };
    candidates.into_iter().filter_map(|object| rewrite(object).filter(|new| new != object)).collect()
}

/// A label that `ALTER TYPE … RENAME VALUE` has changed.
struct RenamedLabel<'a> {
    /// The OIDs of the type and of its array type.
    types: [u32; 2],
    old: String,
    new: String,
    before: &'a Environment,
    /// As `before`, but the type has both labels.
    both: Environment,
}

impl<'a> RenamedLabel<'a> {
    fn find(
        old: &UserType,
        new: &UserType,
        before: &'a Environment,
        environment_of: &impl Fn(Catalog) -> Environment,
    ) -> Option<Self> {
        let renamed = |(number, label)| Some((label, new.labels.get(number).filter(|now| *now != label)?));
        let (from, to) = old.labels.iter().find_map(renamed)?;

        let mut both = old.clone();
        both.labels.insert(both.room(None).ok()?, to.clone());
        let mut catalog = (*before.catalog).clone();
        catalog.put(Object::Type(Arc::new(both)));

        let types = [old.id, old.array_id];
        Some(Self { types, old: from.clone(), new: to.clone(), before, both: environment_of(catalog) })
    }

    fn follow(&self, object: &Object) -> Object {
        let mut object = map_definitions(object, &self.before.catalog, |_, text, kind| {
            Some(self.in_definition(object, text, kind))
        });
        if let Object::Table(table) = &mut object {
            let table = Arc::make_mut(table);
            if let Some(parent) = table.partition_parent().and_then(|id| self.before.catalog.table(id)) {
                let has_type = |at| self.types.contains(&parent.partition_type(at).oid());
                let renamed = |at, text: &String| {
                    Ok(self.in_value(text).filter(|_| has_type(at)).unwrap_or_else(|| text.clone()))
                };
                table.bound = table.bound.as_ref().and_then(|bound| bound.try_map(renamed).ok());
            }
            for column in table.columns.iter_mut().filter(|column| self.types.contains(&column.type_id)) {
                if let Some(renamed) = column.missing.as_deref().and_then(|text| self.in_value(text)) {
                    column.missing = Some(renamed);
                }
                // Statistics list labels as text. The next `ANALYZE` replaces them.
                if let Some(statistics) = &mut table.statistics {
                    Arc::make_mut(statistics).columns.retain(|known| known.column != column.id);
                }
            }
        }
        object
    }

    /// Renames the label in the literals of this type. Only there does the new label bind with `both` and fail to bind with `before`.
    fn in_definition(&self, object: &Object, text: &str, kind: Stored<'_>) -> String {
        let tokens: Vec<Token<'_>> = tokens(text).collect();
        // From the end, so that the offsets of earlier tokens stay valid.
        let mut rewritten = text.to_owned();
        for token in tokens.iter().rev() {
            let Some(renamed) = token.string().and_then(|value| self.in_value(&value)) else { continue };
            let literal = format!("'{}'", renamed.replace('\'', "''"));
            let std::ops::Range { start, end } = token.range();
            let probe = format!("{}{literal}{}", &text[..start], &text[end..]);
            if !is_valid(&probe, kind, self.before) && self.binds_with_both(object, &probe, kind) {
                rewritten.replace_range(start..end, &literal);
            }
        }
        rewritten
    }

    fn binds_with_both(&self, object: &Object, text: &str, kind: Stored<'_>) -> bool {
        let catalog = &self.both.catalog;
        let type_of = |ty: Type| catalog.type_of(ty.oid()).unwrap_or(ty);
        let values =
            catalog.user_type(object.id()).and_then(|own| Some(Arc::new(own.domain()?.value_table(catalog))));
        let kind =
            match catalog.table(object.id()).or(values.as_ref()).map_or(kind, |table| kind.on_table(table)) {
                Stored::Generated(table, ty) => Stored::Generated(table, type_of(ty)),
                Stored::Default(ty) => Stored::Default(type_of(ty)),
                other => other,
            };
        is_valid(text, kind, &self.both)
    }

    /// The text of a value or of an array with the new label. None if it does not contain the old one.
    fn in_value(&self, text: &str) -> Option<String> {
        if text == self.old {
            return Some(self.new.clone());
        }
        let (mut array, old) = (Array::from_text(text, Type::Text).ok()?, Value::text(&*self.old));
        if !array.elements.contains(&old) {
            return None;
        }
        for element in array.elements.iter_mut().filter(|element| **element == old) {
            *element = Value::text(&*self.new);
        }
        Some(array.to_text(Type::Text))
    }
}
