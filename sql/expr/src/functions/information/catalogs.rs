//! The visibility of built-in objects, rules, tablespaces, and the references between system tables.

use super::declare::{Outputs, TEXTS, elements, scalar, text_array};
use crate::functions::built_in::operators;
use crate::functions::environment::Layout;
use crate::functions::names::{name_of, object, relation_name};
use crate::functions::rows::{self, Rows, RowsFunction};
use crate::functions::system::optional;
use crate::functions::system_row::{SystemRow, system_table};
use crate::functions::{Environment, Function, int_at};
use trandb_sql_catalog::definitions::PG_CATALOG;
use trandb_sql_types::data_types::Type::{Aclitem, Array, Bool, Oid, OidVector, Regclass, Regtype, Text};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::Value;

/// One line per reference: the table and its columns, the referenced table and its columns, and flags.
const FOREIGN_KEYS: &str = include_str!("foreign_keys.txt");

/// Users cannot create objects of these classes, so none hides another.
fn is_visible(table: &str, schema: &str, args: &[Value], environment: &Environment) -> Result<Value> {
    let Some(row) = SystemRow::by_oid(table, int_at(args, 0), environment) else { return Ok(Value::Null) };
    let schema = row.int(schema) as u32;
    Ok(Value::Bool(
        schema == PG_CATALOG || environment.path.contains(&environment.catalog.schema_name(schema)),
    ))
}

macro_rules! visibility {
    ($name:literal, $table:literal, $schema:literal) => {
        scalar($name, &[Oid], Bool, |args, environment| is_visible($table, $schema, args, environment))
    };
}

/// The only rules are those of views.
fn rule_definition(args: &[Value], environment: &Environment) -> Option<String> {
    let rule = SystemRow::by_oid("pg_rewrite", int_at(args, 0), environment)?;
    let view = object(rule.int("ev_class"), environment)?;
    let is_pretty = args.get(1).is_some_and(Value::is_true);
    let name =
        relation_name(view.id(), &environment.catalog, if is_pretty { &environment.path[..] } else { &[] })?;
    let query = environment.introspection?.shown_query(
        view.query()?,
        Layout { is_pretty, wrap_column: 0 },
        environment,
    );
    Some(format!("CREATE RULE \"_RETURN\" AS\n    ON SELECT TO {name} DO INSTEAD {query};"))
}

fn type_list(args: &[Value], environment: &Environment) -> Result<Value> {
    let name = |id: i64| match name_of(id, Regtype, Some(environment)) {
        name if name == id.to_string() => "???".to_owned(),
        name => name,
    };
    let names: Vec<String> = elements(&args[0]).iter().filter_map(Value::as_int).map(name).collect();
    Ok(Value::text(names.join(", ")))
}

fn foreign_keys(_: &[Value], environment: &Environment) -> Result<Rows> {
    let oid = |name: &str| system_table(name, environment).map(|table| Value::Int(table.id.into()));
    let row = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let [from, to] = [words[1], words[3]].map(|columns| text_array(columns.split(',')));
        let [is_array, is_optional] = ["array", "optional"].map(|flag| Value::Bool(words.contains(&flag)));
        Some(vec![oid(words[0])?, from, oid(words[2])?, to, is_array, is_optional])
    };
    let all: Vec<Vec<Value>> = FOREIGN_KEYS.lines().filter_map(row).collect();
    rows::rows(all.into_iter())
}

fn tablespace_databases(args: &[Value], environment: &Environment) -> Result<Rows> {
    let databases = SystemRow::with("pg_database", "dattablespace", &args[0], environment);
    rows::one(databases.into_iter().map(|database| Value::Int(database.int("oid"))))
}

pub(super) const FUNCTIONS: &[Function] = &[
    visibility!("pg_conversion_is_visible", "pg_conversion", "connamespace"),
    visibility!("pg_opclass_is_visible", "pg_opclass", "opcnamespace"),
    // Operators, also those of extensions, are found with any search path.
    scalar("pg_operator_is_visible", &[Oid], Bool, |args, _| {
        let exists = operators().iter().any(|operator| i64::from(operator.id) == int_at(args, 0));
        Ok(if exists { Value::Bool(true) } else { Value::Null })
    }),
    visibility!("pg_opfamily_is_visible", "pg_opfamily", "opfnamespace"),
    visibility!("pg_ts_config_is_visible", "pg_ts_config", "cfgnamespace"),
    visibility!("pg_ts_dict_is_visible", "pg_ts_dict", "dictnamespace"),
    visibility!("pg_ts_parser_is_visible", "pg_ts_parser", "prsnamespace"),
    visibility!("pg_ts_template_is_visible", "pg_ts_template", "tmplnamespace"),
    scalar("pg_get_ruledef", &[Oid], Text, |args, environment| optional(rule_definition(args, environment))),
    scalar("pg_get_ruledef", &[Oid, Bool], Text, |args, environment| {
        optional(rule_definition(args, environment))
    }),
    scalar("oidvectortypes", &[OidVector], Text, type_list),
    scalar("aclcontains", &[Array(&Aclitem), Aclitem], Bool, crate::functions::access::contains_item),
    // Built-in tablespaces have an empty location, and zero means the database's default one.
    scalar("pg_tablespace_location", &[Oid], Text, |args, environment| {
        let id = int_at(args, 0);
        optional((id == 0 || SystemRow::by_oid("pg_tablespace", id, environment).is_some()).then(String::new))
    }),
];

const REFERENCE: Outputs = &[
    ("fktable", Regclass),
    ("fkcols", TEXTS),
    ("pktable", Regclass),
    ("pkcols", TEXTS),
    ("is_array", Bool),
    ("is_opt", Bool),
];

pub(in crate::functions) const ROWS: &[RowsFunction] = &[
    rows::f("pg_get_catalog_foreign_keys", &[], 0, REFERENCE, foreign_keys),
    rows::f("pg_tablespace_databases", &[Oid], 0, &[("pg_tablespace_databases", Oid)], tablespace_databases),
];
