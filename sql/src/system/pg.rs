//! `pg_catalog`.

use super::depend::{dependencies, rules};
use super::roles::{classes, roles, users};
use super::rows::{
    BTREE, DATABASE_ID, HEAP, attributes, collation, constraints, defaults, descriptions, each_index, flag,
    indexes, int, labels, sequences, settings, types, zones,
};
use super::{Definition, id, text};
use crate::DATABASE;
use crate::bind::shown_query;
use crate::catalog::{Index, Object, PG_CATALOG, Table};
use crate::functions::Environment;
use crate::functions::access::{owner_name, rights, role_name};
use crate::functions::system::{OWNER, PUBLIC_OWNER};
use crate::types::Type::{
    self, Bool, Float4, Int2, Int2Vector, Int4, Int8, Name, Oid, OidVector, OneChar, Regproc, Text,
    Timestamptz,
};
use crate::value::Value;
use std::sync::Arc;

pub(super) fn none(_: &Environment) -> Vec<Vec<Value>> {
    Vec::new()
}

/// The columns of `pg_roles`.
const ROLES: &[(&str, Type)] = &[
    ("oid", Oid),
    ("rolname", Name),
    ("rolsuper", Bool),
    ("rolinherit", Bool),
    ("rolcreaterole", Bool),
    ("rolcreatedb", Bool),
    ("rolcanlogin", Bool),
    ("rolreplication", Bool),
    ("rolbypassrls", Bool),
    ("rolconnlimit", Int4),
    ("rolpassword", Text),
    ("rolvaliduntil", Timestamptz),
    ("rolconfig", TEXTS),
];

pub(super) const fn table(
    number: u32,
    name: &'static str,
    columns: &'static [(&'static str, Type)],
    rows: fn(&Environment) -> Vec<Vec<Value>>,
) -> Definition {
    Definition { table: crate::catalog::SystemTable { id: number, schema: PG_CATALOG, name, columns }, rows }
}

const NUMBERS: Type = Type::Array(&Int2);
pub(super) const TEXTS: Type = Type::Array(&Text);

pub(super) const TABLES: &[Definition] = &[
    table(
        1259,
        "pg_class",
        &[
            ("oid", Oid),
            ("relname", Name),
            ("relnamespace", Oid),
            ("reltype", Oid),
            ("reloftype", Oid),
            ("relowner", Oid),
            ("relam", Oid),
            ("relfilenode", Oid),
            ("reltablespace", Oid),
            ("relpages", Int4),
            ("reltuples", Float4),
            ("relallvisible", Int4),
            ("reltoastrelid", Oid),
            ("relhasindex", Bool),
            ("relisshared", Bool),
            ("relpersistence", OneChar),
            ("relkind", OneChar),
            ("relnatts", Int2),
            ("relchecks", Int2),
            ("relhasrules", Bool),
            ("relhastriggers", Bool),
            ("relhassubclass", Bool),
            ("relrowsecurity", Bool),
            ("relforcerowsecurity", Bool),
            ("relispopulated", Bool),
            ("relreplident", OneChar),
            ("relispartition", Bool),
            ("relrewrite", Oid),
            ("relfrozenxid", Oid),
            ("relminmxid", Oid),
            ("relacl", TEXTS),
            ("reloptions", TEXTS),
            ("relpartbound", Text),
        ],
        classes,
    ),
    table(
        1249,
        "pg_attribute",
        &[
            ("attrelid", Oid),
            ("attname", Name),
            ("atttypid", Oid),
            ("attstattarget", Int4),
            ("attlen", Int2),
            ("attnum", Int2),
            ("attndims", Int4),
            ("attcacheoff", Int4),
            ("atttypmod", Int4),
            ("attbyval", Bool),
            ("attstorage", OneChar),
            ("attalign", OneChar),
            ("attcompression", OneChar),
            ("attnotnull", Bool),
            ("atthasdef", Bool),
            ("atthasmissing", Bool),
            ("attidentity", OneChar),
            ("attgenerated", OneChar),
            ("attisdropped", Bool),
            ("attislocal", Bool),
            ("attinhcount", Int4),
            ("attcollation", Oid),
            ("attacl", TEXTS),
            ("attoptions", TEXTS),
            ("attfdwoptions", TEXTS),
            ("attmissingval", TEXTS),
        ],
        attributes,
    ),
    table(
        2615,
        "pg_namespace",
        &[("oid", Oid), ("nspname", Name), ("nspowner", Oid), ("nspacl", TEXTS)],
        |environment| {
            environment
                .catalog
                .schemas()
                .into_iter()
                .map(|(number, name)| match name.as_str() {
                    // Whoever owns the database makes objects there, and everybody uses them.
                    "public" => {
                        let owner = role_name(PUBLIC_OWNER.into(), environment);
                        vec![
                            id(number),
                            text(name),
                            id(PUBLIC_OWNER),
                            rights(&[(&owner, "UC"), ("", "U")], &owner),
                        ]
                    }
                    _ => vec![id(number), text(name), id(OWNER), Value::Null],
                })
                .collect()
        },
    ),
    table(
        1247,
        "pg_type",
        &[
            ("oid", Oid),
            ("typname", Name),
            ("typnamespace", Oid),
            ("typowner", Oid),
            ("typlen", Int2),
            ("typbyval", Bool),
            ("typtype", OneChar),
            ("typcategory", OneChar),
            ("typispreferred", Bool),
            ("typisdefined", Bool),
            ("typdelim", OneChar),
            ("typrelid", Oid),
            ("typelem", Oid),
            ("typarray", Oid),
            ("typnotnull", Bool),
            ("typbasetype", Oid),
            ("typtypmod", Int4),
            ("typndims", Int4),
            ("typcollation", Oid),
            ("typdefault", Text),
            ("typinput", Regproc),
            ("typoutput", Text),
            ("typalign", OneChar),
            ("typstorage", OneChar),
            ("typacl", TEXTS),
        ],
        types,
    ),
    table(
        2610,
        "pg_index",
        &[
            ("indexrelid", Oid),
            ("indrelid", Oid),
            ("indnatts", Int2),
            ("indnkeyatts", Int2),
            ("indisunique", Bool),
            ("indnullsnotdistinct", Bool),
            ("indisprimary", Bool),
            ("indisexclusion", Bool),
            ("indimmediate", Bool),
            ("indisclustered", Bool),
            ("indisvalid", Bool),
            ("indcheckxmin", Bool),
            ("indisready", Bool),
            ("indislive", Bool),
            ("indisreplident", Bool),
            ("indkey", Int2Vector),
            ("indcollation", OidVector),
            ("indclass", OidVector),
            ("indoption", Int2Vector),
            ("indexprs", Text),
            ("indpred", Text),
        ],
        indexes,
    ),
    table(
        2606,
        "pg_constraint",
        &[
            ("oid", Oid),
            ("conname", Name),
            ("connamespace", Oid),
            ("contype", OneChar),
            ("condeferrable", Bool),
            ("condeferred", Bool),
            ("convalidated", Bool),
            ("conrelid", Oid),
            ("contypid", Oid),
            ("conindid", Oid),
            ("conparentid", Oid),
            ("confrelid", Oid),
            ("confupdtype", OneChar),
            ("confdeltype", OneChar),
            ("confmatchtype", OneChar),
            ("conislocal", Bool),
            ("coninhcount", Int4),
            ("connoinherit", Bool),
            ("conkey", NUMBERS),
            ("confkey", NUMBERS),
            ("conbin", Text),
        ],
        constraints,
    ),
    table(2604, "pg_attrdef", &[("oid", Oid), ("adrelid", Oid), ("adnum", Int2), ("adbin", Text)], defaults),
    table(
        2609,
        "pg_description",
        &[("objoid", Oid), ("classoid", Oid), ("objsubid", Int4), ("description", Text)],
        descriptions,
    ),
    table(
        2224,
        "pg_sequence",
        &[
            ("seqrelid", Oid),
            ("seqtypid", Oid),
            ("seqstart", Int8),
            ("seqincrement", Int8),
            ("seqmax", Int8),
            ("seqmin", Int8),
            ("seqcache", Int8),
            ("seqcycle", Bool),
        ],
        sequences,
    ),
    table(
        2608,
        "pg_depend",
        &[
            ("classid", Oid),
            ("objid", Oid),
            ("objsubid", Int4),
            ("refclassid", Oid),
            ("refobjid", Oid),
            ("refobjsubid", Int4),
            ("deptype", OneChar),
        ],
        dependencies,
    ),
    table(
        2618,
        "pg_rewrite",
        &[
            ("oid", Oid),
            ("rulename", Name),
            ("ev_class", Oid),
            ("ev_type", OneChar),
            ("ev_enabled", OneChar),
            ("is_instead", Bool),
            ("ev_qual", Text),
            ("ev_action", Text),
        ],
        rules,
    ),
    table(
        1262,
        "pg_database",
        &[
            ("oid", Oid),
            ("datname", Name),
            ("datdba", Oid),
            ("encoding", Int4),
            ("datlocprovider", OneChar),
            ("datistemplate", Bool),
            ("datallowconn", Bool),
            ("datconnlimit", Int4),
            ("dattablespace", Oid),
            ("datcollate", Text),
            ("datctype", Text),
            ("daticulocale", Text),
            ("datcollversion", Text),
            ("datacl", TEXTS),
            ("datfrozenxid", Oid),
            ("datminmxid", Oid),
        ],
        |environment| {
            let first = (DATABASE_ID, DATABASE.to_owned());
            let row = |(number, name): (u32, String)| {
                vec![
                    id(number),
                    text(name),
                    id(OWNER),
                    int(6),
                    text("c"),
                    flag(false),
                    flag(true),
                    int(-1),
                    id(1663),
                    text("C"),
                    text("C.UTF-8"),
                    Value::Null,
                    Value::Null,
                    Value::Null,
                    id(0),
                    id(0),
                ]
            };
            std::iter::once(first).chain(environment.catalog.databases()).map(row).collect()
        },
    ),
    table(12_013, "pg_roles", ROLES, |environment| {
        let roles = roles(environment).into_iter();
        roles.map(|role| role.into_iter().chain([Value::Null]).collect()).collect()
    }),
    table(
        1260,
        "pg_authid",
        // Settings stand elsewhere.
        ROLES.split_at(12).0,
        roles,
    ),
    table(
        12_001,
        "pg_user",
        &[("usename", Name), ("usesysid", Oid), ("usecreatedb", Bool), ("usesuper", Bool)],
        users,
    ),
    table(
        2601,
        "pg_am",
        &[("oid", Oid), ("amname", Name), ("amhandler", Regproc), ("amtype", OneChar)],
        |_| {
            vec![
                vec![id(HEAP), text("heap"), id(0), text("t")],
                vec![id(BTREE), text("btree"), id(0), text("i")],
            ]
        },
    ),
    table(
        3456,
        "pg_collation",
        &[
            ("oid", Oid),
            ("collname", Name),
            ("collnamespace", Oid),
            ("collowner", Oid),
            ("collprovider", OneChar),
            ("collisdeterministic", Bool),
            ("collencoding", Int4),
            ("collcollate", Text),
            ("collctype", Text),
            ("colliculocale", Text),
            ("collversion", Text),
        ],
        |_| vec![collation(100, "default", "d"), collation(950, "C", "c")],
    ),
    table(
        12_002,
        "pg_settings",
        &[
            ("name", Text),
            ("setting", Text),
            ("unit", Text),
            ("category", Text),
            ("context", Text),
            ("vartype", Text),
            ("source", Text),
            ("boot_val", Text),
            ("reset_val", Text),
        ],
        settings,
    ),
    table(
        12_003,
        "pg_tables",
        &[
            ("schemaname", Name),
            ("tablename", Name),
            ("tableowner", Name),
            ("tablespace", Name),
            ("hasindexes", Bool),
            ("hasrules", Bool),
            ("hastriggers", Bool),
            ("rowsecurity", Bool),
        ],
        |environment| {
            let row = |table: &Arc<Table>| {
                vec![
                    text(environment.catalog.schema_name(table.schema)),
                    text(table.name.clone()),
                    text(owner_name(environment)),
                    Value::Null,
                    flag(table.all_indexes().next().is_some()),
                    flag(false),
                    flag(false),
                    flag(false),
                ]
            };
            environment.catalog.tables().filter(|table| table.holds.is_none()).map(row).collect()
        },
    ),
    table(
        12_006,
        "pg_matviews",
        &[
            ("schemaname", Name),
            ("matviewname", Name),
            ("matviewowner", Name),
            ("tablespace", Name),
            ("hasindexes", Bool),
            ("ispopulated", Bool),
            ("definition", Text),
        ],
        |environment| {
            let row = |table: &Arc<Table>| {
                let held = table.holds.as_ref()?;
                Some(vec![
                    text(environment.catalog.schema_name(table.schema)),
                    text(table.name.clone()),
                    text(owner_name(environment)),
                    Value::Null,
                    flag(table.all_indexes().next().is_some()),
                    flag(held.is_there),
                    text(shown_query(&held.query, environment)),
                ])
            };
            environment.catalog.tables().filter_map(row).collect()
        },
    ),
    table(
        12_004,
        "pg_views",
        &[("schemaname", Name), ("viewname", Name), ("viewowner", Name), ("definition", Text)],
        |environment| {
            let row = |object: &Object| match object {
                Object::View(view) => Some(vec![
                    text(environment.catalog.schema_name(view.schema)),
                    text(view.name.clone()),
                    text(owner_name(environment)),
                    text(shown_query(&view.query, environment)),
                ]),
                _ => None,
            };
            environment.catalog.objects().filter_map(row).collect()
        },
    ),
    table(
        12_005,
        "pg_indexes",
        &[
            ("schemaname", Name),
            ("tablename", Name),
            ("indexname", Name),
            ("tablespace", Name),
            ("indexdef", Text),
        ],
        |environment| {
            let definition = crate::functions::resolve("pg_get_indexdef", &[Oid]).ok();
            let row = |(table, index, _): (&Arc<Table>, &Index, bool)| {
                vec![
                    text(environment.catalog.schema_name(table.schema)),
                    text(table.name.clone()),
                    text(index.name.clone()),
                    Value::Null,
                    definition
                        .and_then(|function| (function.run)(&[id(index.id)], environment).ok())
                        .unwrap_or(Value::Null),
                ]
            };
            each_index(environment).map(row).collect()
        },
    ),
    table(
        3501,
        "pg_enum",
        &[("oid", Oid), ("enumtypid", Oid), ("enumsortorder", Float4), ("enumlabel", Name)],
        labels,
    ),
    table(
        1213,
        "pg_tablespace",
        &[("oid", Oid), ("spcname", Name), ("spcowner", Oid), ("spcacl", TEXTS), ("spcoptions", TEXTS)],
        |_| vec![vec![id(1663), text("pg_default"), id(OWNER), Value::Null, Value::Null]],
    ),
    table(
        12_008,
        "pg_timezone_names",
        &[("name", Text), ("abbrev", Text), ("utc_offset", Type::Interval), ("is_dst", Bool)],
        zones,
    ),
    table(
        12_009,
        "pg_locks",
        &[("locktype", Text), ("relation", Oid), ("pid", Int4), ("mode", Text), ("granted", Bool)],
        none,
    ),
];
