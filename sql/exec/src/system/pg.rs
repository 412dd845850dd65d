//! The tables of `pg_catalog` about comments, extensions, settings, time zones and text search.

use super::definition::{Definition, Rows, computed};
use super::listing::Lookup;
use trandb_sql_catalog::catalog::extensions::AVAILABLE;
use trandb_sql_catalog::catalog::{PG_CATALOG, SystemTable};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::definitions::{comments, large_object_comments, shared_comments};
use trandb_sql_expr::functions::system::OWNER;
use trandb_sql_types::types::Type;
use trandb_sql_types::types::Type::{Bool, Int2, Int4, Interval, Name, Oid, Regproc, Text};
use trandb_sql_types::value::datetime::all_abbreviations;
use trandb_sql_types::value::text_search::{configurations, dictionaries};
use trandb_sql_types::value::{Row, Value};

pub(super) const TEXTS: Type = Type::Array(&Text);
pub(super) const NUMBERS: Type = Type::Array(&Int2);
pub(super) const OIDS: Type = Type::Array(&Oid);
pub(super) const ACL: Type = TEXTS;

/// The OID of the only text search parser.
const PARSER: u32 = 3722;

/// The OIDs of the templates of dictionaries.
const SIMPLE: u32 = 3727;
const SNOWBALL: u32 = 13_499;

pub(super) const fn table(
    id: u32,
    name: &'static str,
    columns: &'static [(&'static str, Type)],
    rows: fn(&Environment) -> Vec<Row>,
) -> Definition {
    Definition { table: SystemTable { id, schema: PG_CATALOG, name, columns }, rows: Rows::Whole(rows) }
}

/// The same for a table in which objects can be looked up.
pub(super) const fn keyed(
    id: u32,
    name: &'static str,
    columns: &'static [(&'static str, Type)],
    lookup: Lookup,
) -> Definition {
    Definition { table: SystemTable { id, schema: PG_CATALOG, name, columns }, rows: Rows::Listed(lookup) }
}

pub(super) fn none(_: &Environment) -> Vec<Row> {
    Vec::new()
}

fn offset(seconds: i32) -> Value {
    Value::Interval(trandb_sql_types::value::Interval {
        months: 0,
        days: 0,
        micros: i64::from(seconds) * 1_000_000,
    })
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        2609 PG_CATALOG.pg_description(_, catalog, listing)
        by [objoid: Object] density 0.1
        for comment in comments(listing.objects(), catalog).into_iter().chain(large_object_comments(.., catalog));
        objoid: Oid = comment.object,
        classoid: Oid = comment.class,
        objsubid: Int4 = comment.column,
        description: Text = comment.text,
    },
    computed! {
        2396 PG_CATALOG.pg_shdescription(environment, _)
        for comment in shared_comments(environment);
        objoid: Oid = comment.object,
        classoid: Oid = comment.class,
        description: Text = comment.text,
    },
    computed! {
        3079 PG_CATALOG.pg_extension(_, catalog)
        for (extension, installed) in catalog.extensions();
        oid: Oid = extension.id,
        extname: Name = extension.name,
        extowner: Oid = OWNER,
        extnamespace: Oid = installed.schema,
        extrelocatable: Bool = false,
        extversion: Text = extension.version,
        extconfig: OIDS,
        extcondition: TEXTS,
    },
    computed! {
        12_033 PG_CATALOG.pg_available_extensions(_, catalog)
        for extension in AVAILABLE;
        name: Name = extension.name,
        default_version: Text = extension.version,
        installed_version: Text = catalog.extension(extension.name).map(|_| extension.version),
        comment: Text = extension.description,
    },
    computed! {
        12_002 PG_CATALOG.pg_settings(environment, _)
        for (name, value) in environment.settings.iter();
        name: Text = name,
        setting: Text = value,
        unit: Text,
        category: Text = "Settings",
        context: Text = "user",
        vartype: Text = "string",
        source: Text = "default",
        boot_val: Text = value,
        reset_val: Text = value,
    },
    computed! {
        1213 PG_CATALOG.pg_tablespace(_, _)
        for (id, name) in [(1663, "pg_default")];
        oid: Oid = id,
        spcname: Name = name,
        spcowner: Oid = OWNER,
        spcacl: ACL,
        spcoptions: TEXTS,
    },
    computed! {
        12_008 PG_CATALOG.pg_timezone_names(environment, _)
        for (name, abbreviation, seconds, is_dst) in trandb_sql_types::value::zone::all(environment.now);
        name: Text = name,
        abbrev: Text = abbreviation,
        utc_offset: Interval = offset(seconds),
        is_dst: Bool = is_dst,
    },
    computed! {
        12_201 PG_CATALOG.pg_timezone_abbrevs(environment, _)
        for (abbreviation, seconds, is_dst) in all_abbreviations(environment.now);
        abbrev: Text = abbreviation,
        utc_offset: Interval = offset(seconds),
        is_dst: Bool = is_dst,
    },
    computed! {
        3602 PG_CATALOG.pg_ts_config(_, _)
        for (id, name) in configurations();
        oid: Oid = id,
        cfgname: Name = name,
        cfgnamespace: Oid = PG_CATALOG,
        cfgowner: Oid = OWNER,
        cfgparser: Oid = PARSER,
    },
    computed! {
        3600 PG_CATALOG.pg_ts_dict(_, _)
        for (id, name) in dictionaries();
        oid: Oid = id,
        dictname: Name = name,
        dictnamespace: Oid = PG_CATALOG,
        dictowner: Oid = OWNER,
        dicttemplate: Oid = if name == "simple" { SIMPLE } else { SNOWBALL },
        dictinitoption: Text,
    },
    computed! {
        3764 PG_CATALOG.pg_ts_template(_, _)
        for (id, name) in [(SIMPLE, "simple"), (SNOWBALL, "snowball")];
        oid: Oid = id,
        tmplname: Name = name,
        tmplnamespace: Oid = PG_CATALOG,
        tmplinit: Regproc = 0,
        tmpllexize: Regproc = 0,
    },
    computed! {
        3601 PG_CATALOG.pg_ts_parser(_, _)
        for id in [PARSER];
        oid: Oid = id,
        prsname: Name = "default",
        prsnamespace: Oid = PG_CATALOG,
        prsstart: Regproc = 0,
        prstoken: Regproc = 0,
        prsend: Regproc = 0,
        prsheadline: Regproc = 0,
        prslextype: Regproc = 0,
    },
];
