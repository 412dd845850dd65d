//! Gives the values of `regclass` and the other OID alias types their OIDs in a copy of a database. A plain `oid` is data, and stays.

use super::DatabaseCopy;
use std::collections::BTreeSet;
use std::sync::Arc;
use trandb_sql_catalog::definitions::{Catalog, Column, FIRST_ID, Name, OBJECT_ID_END, ObjectId, Table};
use trandb_sql_planner::bind::function_ids;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::parse::token::{Kind, Token, significant};
use trandb_sql_types::value::{Array, Cut, Range, Value, compare, from_text, to_text, typed_fields};

fn has_oids(ty: Type) -> bool {
    ty.contains(&Type::is_catalog_name)
}

/// Whether the stored rows of a table may contain OIDs.
pub(super) fn stores_oids(table: &Table) -> bool {
    !table.is_partitioned() && table.columns.iter().any(|column| !column.is_dropped && has_oids(column.ty()))
}

/// The type of the cast that follows a constant: `::type`, or `AS type` after `CAST (`.
fn cast_type(before: &[Token<'_>], after: &[Token<'_>], catalog: &Catalog) -> Option<Type> {
    let is = |token: &Token<'_>, text: &str| token.text.eq_ignore_ascii_case(text);
    let is_in_cast = before.iter().rfind(|token| token.text != "(").is_some_and(|token| is(token, "cast"));
    let written = match &after[after.iter().take_while(|token| token.text == ")").count()..] {
        [first, second, rest @ ..] if is(first, ":") && is(second, ":") => rest,
        [first, rest @ ..] if is_in_cast && is(first, "as") => rest,
        _ => return None,
    };
    let (name, rest) = match written {
        [schema, dot, name, rest @ ..] if is(dot, ".") => {
            (Name { schema: schema.name(), name: name.name()? }, rest)
        }
        [name, rest @ ..] => (Name { schema: None, name: name.name()? }, rest),
        [] => return None,
    };
    let ty = catalog.type_named(&name, &[])?;
    if rest.first().is_some_and(|token| is(token, "[")) { ty.array() } else { Some(ty) }
}

impl DatabaseCopy {
    /// The OID of a dropped object stays. It is below all new ones, so it names no object of the copy either.
    fn object_value(&self, old: ObjectId, ty: Type) -> Option<ObjectId> {
        let plain = old % OBJECT_ID_END;
        match ty {
            Type::Regrole => self.role_values.get(&old).copied(),
            _ if plain < FIRST_ID && ty != Type::Regnamespace => None,
            _ => self.ids.get(&plain).map(|new| old - plain + new),
        }
    }

    /// Adds the plain OIDs within a value that name an object of the original.
    pub(crate) fn find_stale_oids(&self, value: &Value, ty: Type, found: &mut BTreeSet<ObjectId>) {
        match (value, ty) {
            (Value::Int(old), Type::Oid) => {
                found.extend(self.object_value(*old as ObjectId, ty).map(|_| *old as ObjectId))
            }
            (Value::Array(array), Type::Array(element)) => {
                array.elements.iter().for_each(|value| self.find_stale_oids(value, *element, found))
            }
            (Value::Record(fields), _) => {
                typed_fields(fields, ty).for_each(|(value, ty)| self.find_stale_oids(value, ty, found))
            }
            _ => {}
        }
    }

    pub(super) fn map_value(&self, value: &Value, ty: Type) -> Value {
        match (value, ty) {
            _ if !has_oids(ty) => value.clone(),
            (Value::Int(old), _) => {
                Value::Int(self.object_value(*old as ObjectId, ty).map_or(*old, i64::from))
            }
            (Value::Array(array), Type::Array(element)) => {
                let elements = array.elements.iter().map(|value| self.map_value(value, *element)).collect();
                Array { dimensions: array.dimensions.clone(), elements }.into()
            }
            (Value::Record(fields), _) => {
                Value::Record(typed_fields(fields, ty).map(|(value, ty)| self.map_value(value, ty)).collect())
            }
            (Value::Range(ranges), Type::Range(own)) => Value::Range(self.map_ranges(ranges, own.subtype)),
            (Value::Multirange(ranges), Type::Multirange(own)) => {
                Value::Multirange(self.map_ranges(ranges, own.subtype))
            }
            _ => value.clone(),
        }
    }

    fn map_ranges(&self, ranges: &[Range], subtype: Type) -> Arc<[Range]> {
        let cut = |cut: &Cut| match cut {
            Cut::Below(value) => Cut::Below(self.map_value(value, subtype)),
            Cut::Above(value) => Cut::Above(self.map_value(value, subtype)),
            unbounded => unbounded.clone(),
        };
        ranges.iter().map(|range| Range { lower: cut(&range.lower), upper: cut(&range.upper) }).collect()
    }

    /// Maps the text of a value. One that has names instead of numbers stays.
    fn map_text(&self, text: &str, ty: Type) -> String {
        let old = has_oids(ty).then(|| from_text(text, ty).ok()).flatten();
        let new = old.and_then(|old| Some(self.map_value(&old, ty)).filter(|new| compare(new, &old).is_ne()));
        new.map_or_else(|| text.to_owned(), |new| to_text(&new, ty))
    }

    /// Maps the constants and function calls of a stored definition. `catalog` is that of the original.
    pub(super) fn map_definition(&self, text: &mut String, catalog: &Catalog) {
        let tokens: Vec<Token<'_>> = significant(text).collect();
        let (mut mapped, mut end) = (String::new(), 0);
        for (at, token) in tokens.iter().enumerate() {
            let old = if token.kind == Kind::Number { Some(token.text.to_owned()) } else { token.string() };
            let Some(old) = old else { continue };
            let Some(ty) = cast_type(&tokens[..at], &tokens[at + 1..], catalog) else { continue };
            let new = self.map_text(&old, ty);
            if new != old {
                mapped += &text[end..token.start];
                mapped +=
                    &if token.kind == Kind::Number { new } else { format!("'{}'", new.replace('\'', "''")) };
                end = token.range().end;
            }
        }
        *text = function_ids::renumbered(&(mapped + &text[end..]), |id| self.ids.get(&id).copied());
    }

    /// Maps the values in a table's record: partition bounds, statistics, and those of columns in older rows.
    pub(super) fn map_table_values(&self, table: &mut Table, catalog: &Catalog) {
        if let Some(parent) = table.partition_parent().and_then(|id| catalog.table(id)) {
            let map = |at: usize, text: &String| Ok(self.map_text(text, parent.partition_type(at)));
            table.bound = table.bound.take().map(|bound| bound.try_map(map).unwrap_or(bound));
        }
        for column in table.columns.iter_mut().filter(|column| !column.is_dropped) {
            column.missing = column.missing.as_deref().map(|text| self.map_text(text, column.ty()));
        }

        let Table { columns, statistics: Some(statistics), .. } = table else { return };
        let is_rewritten = columns.iter().any(|column| has_oids(column.ty()));
        Arc::make_mut(statistics).columns.retain_mut(|known| {
            let column: Option<&Column> = columns.iter().find(|column| column.id == known.column);
            let ty = column.map_or(Type::Unknown, Column::ty);
            for text in known.common.iter_mut().map(|(text, _)| text).chain(&mut known.bounds) {
                *text = self.map_text(text, ty);
            }
            // A generated column is computed again, from other values.
            !is_rewritten || column.is_some_and(|column| column.generated.is_none())
        });
    }
}
