//! Converts between the names of an object and its address: the OID of a system table, the object's OID, and a column number.

use super::declare::{Outputs, TEXTS, elements, record, scalar, text_array};
use super::identity::{Identifier, Identity, dotted};
use super::object_classes::{CLASSES, Naming, ObjectClass};
use crate::functions::names::number_of;
use crate::functions::system::optional;
use crate::functions::system_row::{SystemRow, system_table};
use crate::functions::text::quote_name;
use crate::functions::{Environment, Function, int_at, invalid, text_at};
use trandb_sql_types::data_types::Type::{
    self, Int4, Oid, Regclass, Regnamespace, Regprocedure, Regrole, Regtype, Text,
};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::value::Value;

fn class_oid(class: &ObjectClass, environment: &Environment) -> i64 {
    system_table(class.table, environment).map_or(-1, |table| table.id.into())
}

/// Returns the type of the object at an address, and its identity if it exists.
fn identify(args: &[Value], environment: &Environment) -> Result<(Value, Option<Identity>)> {
    let table = environment.catalog.system_tables().find(|table| i64::from(table.id) == int_at(args, 0));
    let class = table
        .and_then(|table| CLASSES.iter().find(|class| class.table == table.name))
        .ok_or_else(|| SqlError::unsupported(format!("describing an object of class {}", int_at(args, 0))))?;
    let row = SystemRow::by_oid(class.listing(), int_at(args, 1), environment);
    let identity = row.and_then(|row| Identifier(environment).identify(class, &row, int_at(args, 2)));
    Ok((Value::text(identity.as_ref().map_or(class.kind, |identity| &*identity.kind)), identity))
}

fn describe(args: &[Value], environment: &Environment) -> Result<Value> {
    if int_at(args, 0) == 0 && int_at(args, 1) == 0 {
        return Ok(Value::Null);
    }
    optional(identify(args, environment)?.1.map(|identity| identity.description))
}

fn identify_as_text(args: &[Value], environment: &Environment) -> Result<Value> {
    let quoted = |name: Option<String>| name.map_or(Value::Null, |name| Value::text(quote_name(&name)));
    let fields = match identify(args, environment)? {
        (kind, Some(found)) => [kind, quoted(found.schema), quoted(found.name), Value::text(found.qualified)],
        (kind, None) => [kind, Value::Null, Value::Null, Value::Null],
    };
    Ok(Value::Record(fields.into()))
}

fn identify_as_names(args: &[Value], environment: &Environment) -> Result<Value> {
    let fields = match identify(args, environment)? {
        (kind, Some(found)) => [kind, text_array(found.names), text_array(found.args)],
        (kind, None) => [kind, Value::Null, Value::Null],
    };
    Ok(Value::Record(fields.into()))
}

fn class_of_kind(kind: &str) -> Result<&'static ObjectClass> {
    let general = match kind {
        "table" | "index" | "sequence" | "view" | "materialized view" | "foreign table" | "table column" => {
            "relation"
        }
        "function" | "procedure" | "aggregate" => "routine",
        "table constraint" | "domain constraint" => "constraint",
        "large object"
        | "operator of access method"
        | "function of access method"
        | "transform"
        | "user mapping" => {
            return Err(SqlError::unsupported(format!("the object type \"{kind}\"")));
        }
        other => other,
    };
    let found = CLASSES.iter().find(|class| class.kind == general);
    found.ok_or_else(|| invalid(format!("unrecognized object type \"{kind}\"")))
}

fn strings(array: &Value) -> Result<Vec<String>> {
    let all: Option<Vec<String>> =
        elements(array).iter().map(|text| text.as_text().map(str::to_owned)).collect();
    all.ok_or_else(|| invalid("name or argument lists may not contain nulls"))
}

/// A call of `pg_get_object_address`.
struct Search<'a> {
    class: &'static ObjectClass,
    kind: &'a str,
    /// Never empty.
    names: Vec<String>,
    args: Vec<String>,
    environment: &'a Environment,
}

impl Search<'_> {
    fn name(&self) -> &str {
        &self.names[self.names.len() - 1]
    }

    fn qualifiers(&self) -> &[String] {
        &self.names[..self.names.len() - 1]
    }

    fn oid(&self, text: &str, ty: Type) -> Result<i64> {
        number_of(text, ty, Some(self.environment))
    }

    /// The relation that the object belongs to.
    fn parent(&self) -> Result<i64> {
        if self.qualifiers().is_empty() {
            return Err(SqlError::new(state::SYNTAX_ERROR, "must specify relation and object name"));
        }
        self.oid(&dotted(self.qualifiers()), Regclass)
    }

    fn column(&self) -> Result<i64> {
        let columns = Identifier(self.environment).columns(self.parent()?);
        let found = columns.iter().find(|row| row.text("attname") == self.name());
        found.map(|row| row.int("attnum")).ok_or_else(|| self.missing(state::UNDEFINED_COLUMN))
    }

    fn missing(&self, code: &'static str) -> SqlError {
        SqlError::new(code, format!("{} \"{}\" does not exist", self.kind, self.names.join(".")))
    }

    /// The arguments as [`Identity::args`] has them.
    fn canonical_args(&self) -> Result<Vec<String>> {
        if !matches!(self.class.naming, Naming::Routine | Naming::Operator | Naming::Cast) {
            return Ok(self.args.clone());
        }
        let types = self.args.iter().filter(|name| !name.eq_ignore_ascii_case("none"));
        types.map(|name| Ok(Identifier(self.environment).qualified_type(self.oid(name, Regtype)?))).collect()
    }

    /// A column of the class's table, and the value that the object has there.
    fn key(&self) -> Result<(&'static str, Value)> {
        let (column, id) = match self.class.naming {
            Naming::Global(_) | Naming::Type | Naming::Cast if self.names.len() > 1 => {
                return Err(invalid("name list length must be exactly 1"));
            }
            Naming::Global(name) | Naming::InSchema(name, _) | Naming::OfMethod(name, ..) => {
                return Ok((name, Value::text(self.name())));
            }
            Naming::Operator => return Ok(("oprname", Value::text(self.name()))),
            Naming::OnRelation(_, relation) => (relation, self.parent()?),
            Naming::Relation => ("oid", self.oid(&dotted(&self.names), Regclass)?),
            Naming::Type => ("oid", self.oid(self.name(), Regtype)?),
            Naming::Routine => {
                let signature = format!("{}({})", dotted(&self.names), self.canonical_args()?.join(","));
                ("oid", self.oid(&signature, Regprocedure)?)
            }
            Naming::Cast => ("castsource", self.oid(self.name(), Regtype)?),
            Naming::Constraint if self.kind == "domain constraint" => {
                ("contypid", self.oid(self.name(), Regtype)?)
            }
            Naming::Constraint => ("conrelid", self.parent()?),
            Naming::ColumnDefault => ("adrelid", self.parent()?),
            Naming::DefaultAcl => ("defaclrole", self.oid(&quote_name(&self.names[0]), Regrole)?),
            Naming::PublishedRelation => ("prrelid", self.oid(&dotted(&self.names), Regclass)?),
            Naming::PublishedSchema => ("pnnspid", self.oid(&dotted(&self.names), Regnamespace)?),
        };
        Ok((column, Value::Int(id)))
    }

    /// Whether an object with the right key has the right names, and the position of its schema in the search path.
    fn rank(&self, found: &Identity) -> Option<usize> {
        let in_schema = |qualifiers: &[String]| {
            let schema = found.schema.as_ref()?;
            if !qualifiers.is_empty() {
                return (qualifiers == std::slice::from_ref(schema)).then_some(0);
            }
            let position = self.environment.path.iter().position(|listed| listed == schema);
            position.map(|at| at + 1).or((schema == "pg_catalog").then_some(0))
        };
        match self.class.naming {
            Naming::InSchema(..) | Naming::Operator => in_schema(self.qualifiers()),
            Naming::OfMethod(..) => in_schema(self.qualifiers().strip_prefix(&found.names[..1])?),
            Naming::OnRelation(..) | Naming::ColumnDefault | Naming::Constraint if found.args.is_empty() => {
                (found.names.last() == self.names.last()).then_some(0)
            }
            Naming::DefaultAcl => (found.names == self.names).then_some(0),
            _ => Some(0),
        }
    }

    fn object(&self) -> Result<i64> {
        let ((column, value), args) = (self.key()?, self.canonical_args()?);
        let rows = SystemRow::with(self.class.listing(), column, &value, self.environment);
        let matches = rows.iter().filter_map(|row| {
            let found = Identifier(self.environment)
                .identify(self.class, row, 0)
                .filter(|found| found.args == args)?;
            Some((self.rank(&found)?, row.int("oid"), found.kind))
        });
        match matches.min() {
            Some((_, id, kind)) if kind == self.kind => Ok(id),
            Some(_) => Err(SqlError::new(
                state::WRONG_OBJECT_TYPE,
                format!("\"{}\" is not of type {}", self.name(), self.kind),
            )),
            None => Err(self.missing(match self.kind {
                "schema" => state::INVALID_SCHEMA_NAME,
                "database" => state::INVALID_CATALOG_NAME,
                "operator" => state::UNDEFINED_FUNCTION,
                "default value" => state::UNDEFINED_COLUMN,
                _ => state::UNDEFINED_OBJECT,
            })),
        }
    }
}

fn address(args: &[Value], environment: &Environment) -> Result<Value> {
    let (kind, names) = (text_at(args, 0), strings(&args[1])?);
    if names.is_empty() {
        return Err(invalid("name list length must be at least 1"));
    }
    let search = Search { class: class_of_kind(kind)?, kind, names, args: strings(&args[2])?, environment };
    let (id, column) =
        if kind == "table column" { (search.parent()?, search.column()?) } else { (search.object()?, 0) };
    Ok(Value::Record([class_oid(search.class, environment), id, column].map(Value::Int).into()))
}

const ADDRESS: Outputs = &[("classid", Oid), ("objid", Oid), ("objsubid", Int4)];
const IDENTITY: Outputs = &[("type", Text), ("schema", Text), ("name", Text), ("identity", Text)];
const NAMES: Outputs = &[("type", Text), ("object_names", TEXTS), ("object_args", TEXTS)];

pub(super) const FUNCTIONS: &[Function] = &[
    scalar("pg_describe_object", &[Oid, Oid, Int4], Text, describe),
    record("pg_identify_object", &[Oid, Oid, Int4], IDENTITY, identify_as_text),
    record("pg_identify_object_as_address", &[Oid, Oid, Int4], NAMES, identify_as_names),
    record("pg_get_object_address", &[Text, TEXTS, TEXTS], ADDRESS, address),
];
