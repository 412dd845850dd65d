//! Compares two definitions of a table.

use super::table_rows::TableRows;
use serde_json::Value as Json;
use trandb_sql_catalog::definitions::{Column, Table};
use trandb_sql_types::data_types::{Attribute, Type};
use trandb_sql_types::error::{Result, SqlError, state};

/// A change of a table's columns, or of their types.
#[derive(Debug)]
pub struct SchemaChange {
    /// The schema event, as a JSON object.
    pub json: String,
    /// Describes the first change that alters existing rows, if one does.
    pub alteration: Option<String>,
}

/// Collects the changes.
#[derive(Default)]
struct Changes {
    /// JSON objects.
    listed: Vec<String>,
    alteration: Option<String>,
}

impl Changes {
    fn list(&mut self, op: &str, names: &[(&str, &str)], value: Option<String>) {
        let mut object = format!(r#"{{"op":"{op}""#);
        for (member, name) in names {
            object += &format!(r#","{member}":{}"#, Json::from(*name));
        }
        object.extend(value.map(|value| format!(r#","value":{value}"#)));
        self.listed.push(object + "}");
    }

    fn alter(&mut self, column: &str, how: &str) {
        self.alteration.get_or_insert_with(|| format!("column \"{column}\" {how}"));
    }

    /// Lists the changes within a column's type. Returns whether its values are still read as the same type.
    fn compare_types(&mut self, column: &str, old: Type, new: Type) -> bool {
        let is_string = |ty: Type| matches!(ty, Type::Text | Type::Varchar | Type::Citext);
        match (old, new) {
            (Type::Array(old), Type::Array(new)) => return self.compare_types(column, *old, *new),
            _ if old != new => {
                return old.is_integer() && new.is_integer() || is_string(old) && is_string(new);
            }
            (Type::Enum(old), Type::Enum(new)) => {
                let (Ok(old), Ok(new)) = (old.enumeration(), new.enumeration()) else { return false };
                for (number, from) in &old.labels {
                    let to = new.label(*number);
                    if *from != to {
                        let names: [(&str, &str); 4] = [
                            ("column", column),
                            ("type", new.identity.name.as_str()),
                            ("from", from.as_str()),
                            ("to", to.as_str()),
                        ];
                        self.list("rename_label", &names, None);
                        self.alter(column, "has an enum type of which a label was renamed");
                    }
                }
            }
            (Type::Composite(old), Type::Composite(new)) => {
                let (Ok(old), Ok(new)) = (old.composite(), new.composite()) else { return false };
                self.compare_attributes((column, &*new.identity.name), &old.attributes, &new.attributes);
            }
            _ => {}
        }
        old.subtype().zip(new.subtype()).is_none_or(|(old, new)| self.compare_types(column, old, new))
    }

    fn compare_attributes(&mut self, (column, ty): (&str, &str), old: &[Attribute], new: &[Attribute]) {
        let mut changes: Vec<(&str, Vec<(&str, &str)>)> = Vec::new();
        for past in old {
            let Some(now) = new.iter().find(|now| now.id == past.id) else {
                changes.push(("drop_attribute", vec![("attribute", past.name.as_str())]));
                continue;
            };
            if past.name != now.name {
                changes.push((
                    "rename_attribute",
                    vec![("from", past.name.as_str()), ("to", now.name.as_str())],
                ));
            }
            if !self.compare_types(column, past.ty, now.ty) {
                changes.push(("alter_attribute", vec![("attribute", now.name.as_str())]));
            }
        }
        for now in new.iter().filter(|now| old.iter().all(|past| past.id != now.id)) {
            changes.push(("add_attribute", vec![("attribute", now.name.as_str())]));
        }

        for (op, names) in changes {
            self.list(op, &[vec![("column", column), ("type", ty)], names].concat(), None);
            self.alter(column, "has a composite type whose attributes were changed");
        }
    }
}

fn visible(table: &Table) -> impl Iterator<Item = &Column> {
    table.columns.iter().filter(|column| column.is_visible())
}

/// A feed deletes the rows of a replaced keyspace by their old keys, which a reader must still know after the schema event.
fn require_same_table(old: &Table, new: &Table) -> Result<()> {
    let keeps_form = |id: u32| {
        old.column(id).zip(new.column(id)).is_some_and(|(past, now)| {
            let mut changes = Changes::default();
            past.name == now.name
                && changes.compare_types(&now.name, past.ty(), now.ty())
                && changes.listed.is_empty()
        })
    };
    let keeps_key = || {
        old.rows.column_ids() == new.rows.column_ids() && old.rows.column_ids().into_iter().all(keeps_form)
    };
    let how = if old.id != new.id {
        "dropped or renamed"
    } else if old.rows.keyspace != new.rows.keyspace && !keeps_key() {
        "rewritten with another primary key"
    } else {
        return Ok(());
    };
    Err(SqlError::new(state::UNDEFINED_TABLE, format!("the table {} was {how} after the cursor", old.name)))
}

impl TableRows {
    /// The changes since an earlier definition, if a reader of its rows can notice any.
    ///
    /// # Errors
    /// `XX001` for a default that cannot be read, `42P01` if a feed cannot continue.
    pub fn changes_since(&self, earlier: &Self) -> Result<Option<SchemaChange>> {
        let (old, new, mut changes) = (earlier.definition(), self.definition(), Changes::default());
        require_same_table(old, new)?;
        for past in visible(old).filter(|past| visible(new).all(|now| now.id != past.id)) {
            changes.list("drop_column", &[("column", past.name.as_str())], None);
            changes.alter(&past.name, "was dropped");
        }
        for now in visible(new) {
            let name = now.name.as_str();
            let Some(past) = visible(old).find(|past| past.id == now.id) else {
                changes.list("add_column", &[("column", name)], self.missing_json(now.id)?);
                if now.missing.is_some() || old.column(now.id).is_some() {
                    changes.alter(name, "was added with a value");
                }
                continue;
            };
            if past.name != name {
                changes.list("rename_column", &[("from", past.name.as_str()), ("to", name)], None);
                changes.alter(&past.name, "was renamed");
            }
            let keeps_values = changes.compare_types(name, past.ty(), now.ty());
            if (past.type_id, past.modifier) != (now.type_id, now.modifier) {
                changes.list("alter_type", &[("column", name)], None);
            }
            if !keeps_values {
                changes.alter(name, "has another type");
            }
        }
        if old.rows.column_ids() != new.rows.column_ids() {
            changes.list("alter_key", &[], None);
            changes.alteration.get_or_insert_with(|| "the primary key was changed".to_owned());
        }
        if changes.listed.is_empty() {
            return Ok(None);
        }

        let column = |column: &Column| {
            let (name, ty) = (Json::from(column.name.as_str()), Json::from(self.type_name(column)));
            format!(r#"{{"name":{name},"type":{ty}}}"#)
        };
        let json = format!(
            r#"{{"alters_values":{},"changes":[{}],"columns":[{}]}}"#,
            changes.alteration.is_some(),
            changes.listed.join(","),
            visible(new).map(column).collect::<Vec<_>>().join(",")
        );
        Ok(Some(SchemaChange { json, alteration: changes.alteration }))
    }
}
