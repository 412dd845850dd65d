//! Derives the names of an object from its row in a system table.

use super::declare::elements;
use super::object_classes::{Naming, ObjectClass};
use crate::functions::Environment;
use crate::functions::access::role_name;
use crate::functions::keywords::needs_quotes;
use crate::functions::names::{name_in, name_in_path, name_of};
use crate::functions::system_row::SystemRow;
use crate::functions::text::quote_name;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::Value;

/// All forms of an object's name.
#[derive(Default)]
pub(super) struct Identity {
    pub(super) kind: String,
    pub(super) schema: Option<String>,
    /// Its name, if that is unique in the schema.
    pub(super) name: Option<String>,
    /// A text that does not depend on the search path.
    pub(super) qualified: String,
    /// The result of `pg_describe_object`.
    pub(super) description: String,
    /// These two are the arguments of `pg_get_object_address`.
    pub(super) names: Vec<String>,
    pub(super) args: Vec<String>,
}

pub(super) fn dotted(names: &[String]) -> String {
    names.iter().map(|name| quote_name(name)).collect::<Vec<_>>().join(".")
}

/// Identifies objects. A method returns None if its object does not exist.
#[derive(Clone, Copy)]
pub(super) struct Identifier<'a>(pub(super) &'a Environment);

impl Identifier<'_> {
    pub(super) fn identify(self, class: &ObjectClass, row: &SystemRow, column: i64) -> Option<Identity> {
        let kind = class.kind;
        let mut identity = match class.naming {
            Naming::Global(name) => global(kind, row.text(name)),
            Naming::InSchema(name, schema) => self.in_schema(kind, row.text(name), row.int(schema)),
            Naming::OfMethod(name, schema, method) => {
                self.of_method(self.in_schema(kind, row.text(name), row.int(schema)), row.int(method))?
            }
            Naming::OnRelation(name, relation) => {
                self.on_relation(kind, row.text(name), row.int(relation))?
            }
            Naming::Relation if column == 0 => self.relation(row.int("oid"))?,
            Naming::Relation => self.column(row.int("oid"), column)?,
            Naming::Type => self.data_type(row),
            Naming::Routine => self.routine(row)?,
            Naming::Operator => self.operator(row),
            Naming::Cast => self.cast(row),
            Naming::Constraint => self.constraint(row)?,
            Naming::ColumnDefault => self.column_default(row)?,
            Naming::DefaultAcl => self.default_acl(row),
            Naming::PublishedRelation => {
                self.published(self.relation(row.int("prrelid"))?, row.int("prpubid"))?
            }
            Naming::PublishedSchema => {
                self.published(global("schema", &self.schema(row.int("pnnspid"))), row.int("pnpubid"))?
            }
        };
        if identity.kind.is_empty() {
            identity.kind = kind.to_owned();
        }
        Some(identity)
    }

    fn schema(self, id: i64) -> String {
        self.0.catalog.schema_name(id as u32)
    }

    fn shown(self, id: i64, ty: Type) -> String {
        name_of(id, ty, Some(self.0))
    }

    /// The name of a type with its schema, unless it consists of key words.
    pub(super) fn qualified_type(self, id: i64) -> String {
        let name = name_in_path(id, Type::Regtype, Some(self.0), &[]);
        if name.contains(['.', ' ']) || needs_quotes(name.trim_end_matches("[]")) {
            name
        } else {
            format!("pg_catalog.{name}")
        }
    }

    fn in_schema(self, kind: &str, name: &str, schema: i64) -> Identity {
        let names = vec![self.schema(schema), name.to_owned()];
        Identity {
            kind: kind.to_owned(),
            schema: Some(self.schema(schema)),
            name: Some(name.to_owned()),
            qualified: dotted(&names),
            description: format!("{kind} {}", name_in(schema as u32, name, &self.0.catalog, &self.0.path)),
            names,
            args: Vec::new(),
        }
    }

    fn of_method(self, mut identity: Identity, method: i64) -> Option<Identity> {
        let method = SystemRow::by_oid("pg_am", method, self.0)?.text("amname").to_owned();
        identity.qualified += &format!(" USING {method}");
        identity.description += &format!(" for access method {method}");
        identity.names.insert(0, method);
        Some(identity)
    }

    pub(super) fn relation(self, id: i64) -> Option<Identity> {
        let row = SystemRow::by_oid("pg_class", id, self.0)?;
        let kind = match row.text("relkind") {
            "r" | "p" => "table",
            "i" | "I" => "index",
            "S" => "sequence",
            "v" => "view",
            "m" => "materialized view",
            "c" => "composite type",
            "g" => "property graph",
            _ => "relation",
        };
        let description = format!("{kind} {}", self.shown(id, Type::Regclass));
        Some(Identity { description, ..self.in_schema(kind, row.text("relname"), row.int("relnamespace")) })
    }

    pub(super) fn columns(self, relation: i64) -> Vec<SystemRow> {
        SystemRow::with("pg_attribute", "attrelid", &Value::Int(relation), self.0)
    }

    fn column(self, relation: i64, number: i64) -> Option<Identity> {
        let column = self.columns(relation).into_iter().find(|row| row.int("attnum") == number)?;
        let (mut identity, name) = (self.relation(relation)?, column.text("attname"));
        identity.kind += " column";
        identity.names.push(name.to_owned());
        identity.qualified = dotted(&identity.names);
        identity.description.insert_str(0, &format!("column {name} of "));
        Some(identity)
    }

    fn column_default(self, row: &SystemRow) -> Option<Identity> {
        let Identity { qualified, description, names, .. } =
            self.column(row.int("adrelid"), row.int("adnum"))?;
        Some(Identity {
            qualified: format!("for {qualified}"),
            description: format!("default value for {description}"),
            names,
            ..Identity::default()
        })
    }

    fn on_relation(self, kind: &str, name: &str, relation: i64) -> Option<Identity> {
        let Identity { qualified, description, mut names, .. } = self.relation(relation)?;
        names.push(name.to_owned());
        Some(Identity {
            qualified: format!("{} on {qualified}", quote_name(name)),
            description: format!("{kind} {name} on {description}"),
            names,
            ..Identity::default()
        })
    }

    fn constraint(self, row: &SystemRow) -> Option<Identity> {
        let (name, schema) = (row.text("conname"), Some(self.schema(row.int("connamespace"))));
        if row.int("contypid") == 0 {
            let identity = self.on_relation("constraint", name, row.int("conrelid"))?;
            return Some(Identity { kind: "table constraint".to_owned(), schema, ..identity });
        }
        let domain = self.qualified_type(row.int("contypid"));
        Some(Identity {
            kind: "domain constraint".to_owned(),
            schema,
            name: None,
            qualified: format!("{} on {domain}", quote_name(name)),
            description: format!("constraint {name}"),
            names: vec![domain],
            args: vec![name.to_owned()],
        })
    }

    fn data_type(self, row: &SystemRow) -> Identity {
        let qualified = self.qualified_type(row.int("oid"));
        Identity {
            description: format!("type {}", self.shown(row.int("oid"), Type::Regtype)),
            names: vec![qualified.clone()],
            qualified,
            ..self.in_schema("type", row.text("typname"), row.int("typnamespace"))
        }
    }

    fn routine(self, row: &SystemRow) -> Option<Identity> {
        let kind = match row.text("prokind") {
            "a" => "aggregate",
            "p" => "procedure",
            _ => "function",
        };
        let types = elements(row.get("proargtypes")?).iter().filter_map(Value::as_int);
        let args: Vec<String> = types.map(|id| self.qualified_type(id)).collect();
        let named = self.in_schema(kind, row.text("proname"), row.int("pronamespace"));
        Some(Identity {
            name: None,
            qualified: format!("{}({})", named.qualified, args.join(",")),
            description: format!("function {}", self.shown(row.int("oid"), Type::Regprocedure)),
            args,
            ..named
        })
    }

    fn operator(self, row: &SystemRow) -> Identity {
        let (sign, schema) = (row.text("oprname"), row.int("oprnamespace"));
        let types = || [row.int("oprleft"), row.int("oprright")].into_iter().filter(|id| *id != 0);
        let args: Vec<String> = types().map(|id| self.qualified_type(id)).collect();
        let shown: Vec<String> = types().map(|id| self.shown(id, Type::Regtype)).collect();
        let none = if args.len() == 1 { "NONE," } else { "" };
        Identity {
            name: None,
            qualified: format!("{}.{sign}({none}{})", quote_name(&self.schema(schema)), args.join(",")),
            description: format!("operator {sign}({none}{})", shown.join(",")),
            args,
            ..self.in_schema("operator", sign, schema)
        }
    }

    fn cast(self, row: &SystemRow) -> Identity {
        let types = [row.int("castsource"), row.int("casttarget")];
        let [source, target] = types.map(|id| self.qualified_type(id));
        Identity {
            qualified: format!("({source} AS {target})"),
            description: format!("cast from {}", types.map(|id| self.shown(id, Type::Regtype)).join(" to ")),
            names: vec![source],
            args: vec![target],
            ..Identity::default()
        }
    }

    fn default_acl(self, row: &SystemRow) -> Identity {
        let (code, schema) = (row.text("defaclobjtype"), row.int("defaclnamespace"));
        let objects = match code {
            "r" => "tables",
            "S" => "sequences",
            "f" => "functions",
            "T" => "types",
            _ => "schemas",
        };
        let mut names = vec![role_name(row.int("defaclrole"), self.0)];
        names.extend((schema != 0).then(|| self.schema(schema)));
        let quoted: Vec<String> = names.iter().map(|name| quote_name(name)).collect();
        Identity {
            qualified: format!("for role {} on {objects}", quoted.join(" in schema ")),
            description: format!(
                "default privileges on new {} belonging to role {}",
                if code == "r" { "relations" } else { objects },
                names.join(" in schema ")
            ),
            names,
            args: vec![code.to_owned()],
            ..Identity::default()
        }
    }

    fn published(self, member: Identity, publication: i64) -> Option<Identity> {
        let name = SystemRow::by_oid("pg_publication", publication, self.0)?.text("pubname").to_owned();
        Some(Identity {
            qualified: format!("{} in publication {name}", member.qualified),
            description: format!("publication of {} in publication {name}", member.description),
            names: member.names,
            args: vec![name],
            ..Identity::default()
        })
    }
}

fn global(kind: &str, name: &str) -> Identity {
    Identity {
        name: Some(name.to_owned()),
        qualified: quote_name(name),
        description: format!("{kind} {name}"),
        names: vec![name.to_owned()],
        ..Identity::default()
    }
}
