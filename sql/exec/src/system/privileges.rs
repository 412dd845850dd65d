//! The system tables that list privileges.

use super::pg::{ACL, table};
use super::roles::yes_or_no;
use super::{Definition, id, standard, text};
use trandb_sql_catalog::definitions::{AclItem, AclKind, DefaultAcl, Object, PUBLIC_ROLE};
use trandb_sql_catalog::privileges::{Privileges, acl};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::access::{acl_items, owner_oid, shown_acl};
use trandb_sql_types::data_types::Type::{self, Name, Oid, OneChar, Varchar};
use trandb_sql_types::value::{Row, Value};

/// The objects of a kind, each with its privileges. The standard has no materialized views.
fn objects(kind: AclKind, environment: &Environment) -> impl Iterator<Item = (&Object, Vec<AclItem>)> {
    let all = environment
        .catalog
        .objects()
        .filter(|object| object.as_table().is_none_or(|table| table.holds.is_none()));
    all.filter(move |object| AclKind::of(object) == Some(kind)).map(move |object| {
        (
            object,
            acl_items(object.id(), environment)
                .unwrap_or_else(|| kind.default_acl(owner_oid(object.id(), environment))),
        )
    })
}

fn full_name(object: &Object, name: &str, environment: &Environment) -> Vec<Value> {
    let catalog = &environment.catalog;
    vec![text(catalog.database_name()), text(catalog.schema_name(object.schema())), text(name)]
}

fn relation_name(object: &Object, environment: &Environment) -> Vec<Value> {
    full_name(object, &object.qualified_name().unwrap_or_default().1, environment)
}

/// The grantor, the grantee, the names, the privilege and its grant option, for each privilege that concerns the current user.
fn rows(
    object: &Object,
    names: &[Value],
    items: &[AclItem],
    with_public: bool,
    environment: &Environment,
) -> Vec<Row> {
    let (rights, owner, mut rows) = (environment.rights(), owner_oid(object.id(), environment), Vec::new());
    let name = |role| if role == PUBLIC_ROLE { text("PUBLIC") } else { text(rights.directory.name(role)) };
    let is_shown = |item: &&AclItem| {
        rights.inherits(item.grantor)
            || rights.inherits(item.grantee) && (with_public || item.grantee != PUBLIC_ROLE)
    };
    for item in items.iter().filter(is_shown) {
        for (one, keyword, _) in
            Privileges::EACH.into_iter().filter(|(one, ..)| item.privileges.contains(*one))
        {
            let privilege = [text(keyword), yes_or_no(item.grantee == owner || item.grantable.contains(one))];
            rows.push([&[name(item.grantor), name(item.grantee)], names, &privilege].concat());
        }
    }
    rows
}

fn of_tables(with_public: bool, environment: &Environment) -> Vec<Row> {
    let mut all = Vec::new();
    for (object, items) in objects(AclKind::Relation, environment) {
        all.extend(rows(object, &relation_name(object, environment), &items, with_public, environment));
    }
    for row in &mut all {
        row.push(yes_or_no(row[row.len() - 2] == text("SELECT")));
    }
    all
}

fn of_columns(with_public: bool, environment: &Environment) -> Vec<Row> {
    let (catalog, mut all) = (&environment.catalog, Vec::new());
    for (object, whole) in objects(AclKind::Relation, environment) {
        for (number, name) in catalog.column_names(object.id()) {
            let own = catalog.stored_access(object.id()).and_then(|access| access.columns.get(&number));
            let mut items = own.cloned().unwrap_or_default();
            for item in &whole {
                acl::grant(
                    &mut items,
                    AclItem { privileges: item.privileges & Privileges::OF_COLUMN, ..*item },
                );
            }
            let names = [relation_name(object, environment), vec![text(name)]].concat();
            all.extend(rows(object, &names, &items, with_public, environment));
        }
    }
    all
}

fn of_routines(with_public: bool, environment: &Environment) -> Vec<Row> {
    let mut all = Vec::new();
    for (object, items) in objects(AclKind::Function, environment) {
        let Object::Function(routine) = object else { continue };
        let names = [format!("{}_{}", routine.name, routine.id), routine.name.clone()]
            .map(|name| full_name(object, &name, environment));
        all.extend(rows(object, &names.concat(), &items, with_public, environment));
    }
    all
}

fn defaults(environment: &Environment) -> Vec<Row> {
    let catalog = &environment.catalog;
    let database = catalog.find_database(catalog.database_name()).map(|key| catalog.database_access(key));
    let row = |default: &DefaultAcl| {
        let letter = match default.kind {
            AclKind::Relation => "r",
            AclKind::Sequence => "S",
            AclKind::Function => "f",
            AclKind::Type => "T",
            AclKind::Schema | AclKind::Database => "n",
        };
        let role = environment.directory().entry(default.role)?.id;
        Some(vec![
            id(default.id),
            id(role),
            id(default.schema.unwrap_or(0)),
            text(letter),
            shown_acl(Some(&default.acl), environment),
        ])
    };
    database.unwrap_or_default().default_acls.iter().filter_map(row).collect()
}

const OF_TABLES: &[(&str, Type)] = &[
    ("grantor", Name),
    ("grantee", Name),
    ("table_catalog", Name),
    ("table_schema", Name),
    ("table_name", Name),
    ("privilege_type", Varchar),
    ("is_grantable", Varchar),
    ("with_hierarchy", Varchar),
];

const OF_COLUMNS: &[(&str, Type)] = &[
    ("grantor", Name),
    ("grantee", Name),
    ("table_catalog", Name),
    ("table_schema", Name),
    ("table_name", Name),
    ("column_name", Name),
    ("privilege_type", Varchar),
    ("is_grantable", Varchar),
];

const OF_ROUTINES: &[(&str, Type)] = &[
    ("grantor", Name),
    ("grantee", Name),
    ("specific_catalog", Name),
    ("specific_schema", Name),
    ("specific_name", Name),
    ("routine_catalog", Name),
    ("routine_schema", Name),
    ("routine_name", Name),
    ("privilege_type", Varchar),
    ("is_grantable", Varchar),
];

pub(super) const TABLES: &[Definition] = &[
    table(
        826,
        "pg_default_acl",
        &[
            ("oid", Oid),
            ("defaclrole", Oid),
            ("defaclnamespace", Oid),
            ("defaclobjtype", OneChar),
            ("defaclacl", ACL),
        ],
        defaults,
    ),
    standard::table(13_050, "table_privileges", OF_TABLES, |environment| of_tables(true, environment)),
    standard::table(13_051, "role_table_grants", OF_TABLES, |environment| of_tables(false, environment)),
    standard::table(13_702, "column_privileges", OF_COLUMNS, |environment| of_columns(true, environment)),
    standard::table(13_703, "role_column_grants", OF_COLUMNS, |environment| of_columns(false, environment)),
    standard::table(13_704, "routine_privileges", OF_ROUTINES, |environment| of_routines(true, environment)),
    standard::table(13_705, "role_routine_grants", OF_ROUTINES, |environment| {
        of_routines(false, environment)
    }),
];
