//! PostgreSQL's tables about things that do not exist here. They are empty, and there because tools look at them.

use super::Definition;
use super::pg::{TEXTS, none, table};
use trandb_sql_types::types::Type::{Bool, Int4, Name, Oid, OneChar, Regproc, Text};

pub(super) const TABLES: &[Definition] = &[
    table(
        2607,
        "pg_conversion",
        &[
            ("oid", Oid),
            ("conname", Name),
            ("connamespace", Oid),
            ("conowner", Oid),
            ("conforencoding", Int4),
            ("contoencoding", Int4),
            ("conproc", Regproc),
            ("condefault", Bool),
        ],
        none,
    ),
    table(
        2328,
        "pg_foreign_data_wrapper",
        &[
            ("oid", Oid),
            ("fdwname", Name),
            ("fdwowner", Oid),
            ("fdwhandler", Oid),
            ("fdwvalidator", Oid),
            ("fdwacl", TEXTS),
            ("fdwoptions", TEXTS),
        ],
        none,
    ),
    table(
        1417,
        "pg_foreign_server",
        &[
            ("oid", Oid),
            ("srvname", Name),
            ("srvowner", Oid),
            ("srvfdw", Oid),
            ("srvtype", Text),
            ("srvversion", Text),
            ("srvacl", TEXTS),
            ("srvoptions", TEXTS),
        ],
        none,
    ),
    table(3118, "pg_foreign_table", &[("ftrelid", Oid), ("ftserver", Oid), ("ftoptions", TEXTS)], none),
    table(6243, "pg_parameter_acl", &[("oid", Oid), ("parname", Text), ("paracl", TEXTS)], none),
    table(
        3596,
        "pg_seclabel",
        &[("objoid", Oid), ("classoid", Oid), ("objsubid", Int4), ("provider", Text), ("label", Text)],
        none,
    ),
    table(
        12_010,
        "pg_seclabels",
        &[
            ("objoid", Oid),
            ("classoid", Oid),
            ("objsubid", Int4),
            ("objtype", Text),
            ("objnamespace", Oid),
            ("objname", Text),
            ("provider", Text),
            ("label", Text),
        ],
        none,
    ),
    table(
        3592,
        "pg_shseclabel",
        &[("objoid", Oid), ("classoid", Oid), ("provider", Text), ("label", Text)],
        none,
    ),
    table(
        3603,
        "pg_ts_config_map",
        &[("mapcfg", Oid), ("maptokentype", Int4), ("mapseqno", Int4), ("mapdict", Oid)],
        none,
    ),
    table(
        1418,
        "pg_user_mapping",
        &[("oid", Oid), ("umuser", Oid), ("umserver", Oid), ("umoptions", TEXTS)],
        none,
    ),
    table(
        12_202,
        "pg_user_mappings",
        &[
            ("umid", Oid),
            ("srvid", Oid),
            ("srvname", Name),
            ("umuser", Oid),
            ("usename", Name),
            ("umoptions", TEXTS),
        ],
        none,
    ),
];
