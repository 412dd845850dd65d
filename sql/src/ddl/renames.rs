//! Keeps stored definitions valid when a schema, a type or one of its labels is renamed.
//!
//! Defaults, checks, generated columns, index expressions and views are stored as SQL text, so the text is rewritten.

use crate::bind::{Stored, is_valid, with_absolute_times, with_new_names};
use crate::catalog::{Catalog, Object};
use crate::functions::Environment;
use crate::parse::token::{Token, tokens};
use crate::types::{Enum, Type};
use crate::value::{Array, Value};
use std::sync::Arc;

/// An object with each stored definition replaced.
fn map_definitions(object: &Object, map: impl Fn(&str, Stored<'_>) -> String) -> Object {
    let mut mapped = object.clone();
    match (&mut mapped, object) {
        (Object::View(view), _) => {
            let query = map(&view.query, Stored::Query);
            Arc::make_mut(view).query = query;
        }
        (Object::Table(table), Object::Table(before)) => {
            let table = Arc::make_mut(table);
            for column in table.columns.iter_mut().filter(|column| !column.is_dropped) {
                column.default = column.default.as_ref().map(|text| map(text, Stored::Default(column.ty())));
                column.generated =
                    column.generated.as_ref().map(|text| map(text, Stored::Generated(before, column.ty())));
            }
            for check in &mut table.checks {
                check.expression = map(&check.expression, Stored::OfRow(before));
            }
            if let Some(held) = &mut table.holds {
                held.query = map(&held.query, Stored::Query);
            }
        }
        _ => {}
    }
    mapped
}

/// A table whose row expressions name their types with the schema and their sequences by OID, so that they mean the same under every search path.
pub(super) fn with_qualified_types(object: Object, catalog: &Catalog, environment: &Environment) -> Object {
    map_definitions(&object, |text, kind| match kind {
        Stored::OfRow(_) | Stored::Generated(..) => with_new_names(text, kind, environment, catalog),
        Stored::Query | Stored::Default(_) => text.to_owned(),
    })
}

/// A table whose new row expressions mean the same in every time zone. Older ones stay: their indexes were built from them.
pub(super) fn with_fixed_literals(
    mut object: Object,
    catalog: &Catalog,
    environment: &Environment,
) -> Object {
    let Object::Table(table) = &mut object else { return object };
    let (old, new) = (catalog.table(table.id), table.clone());
    let table = Arc::make_mut(table);
    for column in &mut table.columns {
        if old.is_none_or(|old| old.column(column.id).is_none()) {
            let kind = Stored::Generated(&new, column.ty());
            column.generated =
                column.generated.as_ref().map(|text| with_absolute_times(text, kind, environment));
        }
    }
    for check in &mut table.checks {
        if old.is_none_or(|old| old.checks.iter().all(|known| known.id != check.id)) {
            check.expression = with_absolute_times(&check.expression, Stored::OfRow(&new), environment);
        }
    }
    object
}

/// The objects that must be stored again after a statement has changed the catalog of `before` into `after`.
pub(crate) fn follow_renames(
    before: &Environment,
    after: &Catalog,
    environment_of: impl Fn(Catalog) -> Environment,
) -> Vec<Object> {
    let mut has_new_names = before.catalog.schemas() != after.schemas();
    let mut label = None;
    for object in before.catalog.objects() {
        if let (Object::Type(old), Some(Object::Type(new))) = (object, after.object(object.id())) {
            has_new_names |= old.name != new.name;
            label = label.or_else(|| RenamedLabel::find(old, new, before, &environment_of));
        }
    }

    let rewrite = |object: &Object| match &label {
        Some(label) => label.follow(object),
        None if has_new_names => {
            map_definitions(object, |text, kind| with_new_names(text, kind, before, after))
        }
        None => object.clone(),
    };
    before.catalog.objects().filter_map(|object| Some(rewrite(object)).filter(|new| new != object)).collect()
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
        old: &Enum,
        new: &Enum,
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
        let mut object = map_definitions(object, |text, kind| self.in_definition(text, kind));
        if let Object::Table(table) = &mut object {
            let table = Arc::make_mut(table);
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
    fn in_definition(&self, text: &str, kind: Stored<'_>) -> String {
        let tokens: Vec<Token<'_>> = tokens(text).collect();
        // From the end, so that the offsets of earlier tokens stay valid.
        let mut rewritten = text.to_owned();
        for token in tokens.iter().rev() {
            let Some(renamed) = token.string().and_then(|value| self.in_value(&value)) else { continue };
            let literal = format!("'{}'", renamed.replace('\'', "''"));
            let std::ops::Range { start, end } = token.range();
            let probe = format!("{}{literal}{}", &text[..start], &text[end..]);
            if !is_valid(&probe, kind, self.before) && self.binds_with_both(&probe, kind) {
                rewritten.replace_range(start..end, &literal);
            }
        }
        rewritten
    }

    fn binds_with_both(&self, text: &str, kind: Stored<'_>) -> bool {
        let catalog = &self.both.catalog;
        let type_of = |ty: Type| catalog.type_of(ty.oid()).unwrap_or(ty);
        let kind = match kind {
            Stored::Query => kind,
            Stored::OfRow(table) => catalog.table(table.id).map_or(kind, |table| Stored::OfRow(table)),
            Stored::Generated(table, ty) => {
                Stored::Generated(catalog.table(table.id).map_or(table, |table| table), type_of(ty))
            }
            Stored::Default(ty) => Stored::Default(type_of(ty)),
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
