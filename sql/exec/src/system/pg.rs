//! The tables of `pg_catalog` about comments, extensions, encodings, time zones and text search.

use super::definition::{Definition, Rows, computed};
use super::listing::Lookup;
use trandb_sql_catalog::definitions::extensions::AVAILABLE;
use trandb_sql_catalog::definitions::{PG_CATALOG, SystemTable};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::definitions::{comments, large_object_comments, shared_comments};
use trandb_sql_expr::functions::system::OWNER;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::data_types::Type::{Bool, Int2, Int4, Interval, Name, Oid, Regproc, Text};
use trandb_sql_types::value::datetime::all_abbreviations;
use trandb_sql_types::value::text_search::parser::{Kind, Token};
use trandb_sql_types::value::text_search::{Configuration, configurations, dictionaries};
use trandb_sql_types::value::{Row, Value};

pub(super) const TEXTS: Type = Type::Array(&Text);
pub(super) const NUMBERS: Type = Type::Array(&Int2);
pub(super) const OIDS: Type = Type::Array(&Oid);
pub(super) const ACL: Type = Type::Array(&Type::Aclitem);

/// The OID of the only text search parser.
const PARSER: u32 = 3722;

/// The OIDs of the templates of dictionaries.
const SIMPLE: u32 = 3727;
const SNOWBALL: u32 = 13_499;
const UNACCENT: u32 = 13_498;

/// The numbers of encodings.
const UTF8: i32 = 6;
const LATIN1: i32 = 8;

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

/// The dictionary of each configuration and token type.
fn mappings() -> impl Iterator<Item = (u32, Kind, u32)> {
    configurations().flat_map(|(id, _)| {
        Kind::ALL.into_iter().filter_map(move |kind| {
            Some((id, kind, Configuration::of(id, true).ok()?.dictionary(Token { kind, text: "" })?.oid()))
        })
    })
}

fn template(dictionary: &str) -> u32 {
    match dictionary {
        "simple" => SIMPLE,
        "unaccent" => UNACCENT,
        _ => SNOWBALL,
    }
}

fn dictionary_options(name: &str) -> Option<String> {
    Some(match name.strip_suffix("_stem")? {
        "romanian" => "language = 'romanian'".to_owned(),
        language => format!("language = '{language}', stopwords = '{language}'"),
    })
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
        2607 PG_CATALOG.pg_conversion(_, _)
        for (id, name, from, to) in [(4518, "iso_8859_1_to_utf8", LATIN1, UTF8), (4519, "utf8_to_iso_8859_1", UTF8, LATIN1)];
        oid: Oid = id,
        conname: Name = name,
        connamespace: Oid = PG_CATALOG,
        conowner: Oid = OWNER,
        conforencoding: Int4 = from,
        contoencoding: Int4 = to,
        conproc: Regproc = 0,
        condefault: Bool = true,
    },
    computed! {
        1213 PG_CATALOG.pg_tablespace(_, _)
        for (id, name) in [(1663, "pg_default"), (1664, "pg_global")];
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
        3603 PG_CATALOG.pg_ts_config_map(_, _)
        for (configuration, kind, dictionary) in mappings();
        mapcfg: Oid = configuration,
        maptokentype: Int4 = kind as i32,
        mapseqno: Int4 = 1,
        mapdict: Oid = dictionary,
    },
    computed! {
        3600 PG_CATALOG.pg_ts_dict(_, _)
        for (id, name) in dictionaries();
        oid: Oid = id,
        dictname: Name = name,
        dictnamespace: Oid = PG_CATALOG,
        dictowner: Oid = OWNER,
        dicttemplate: Oid = template(&name),
        dictinitoption: Text = dictionary_options(&name),
    },
    computed! {
        3764 PG_CATALOG.pg_ts_template(_, _)
        for (id, name) in [(SIMPLE, "simple"), (SNOWBALL, "snowball"), (UNACCENT, "unaccent")];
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
