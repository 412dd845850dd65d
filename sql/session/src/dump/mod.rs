//! The routines that write and restore the parts of a dump which PostgreSQL does not have. See `docs/internals/dumps.md`.

mod restore;
mod steps;

use crate::natives::{Input, Native, Returns, required};
use trandb_sql_expr::functions::definitions::dump::TRIGGER_DEFINITION;
use trandb_sql_types::data_types::Type::{Array, Bool, Int8, Oid, Regclass, Text, Void};

const RELATION: Input = required("relation", Regclass);

pub const NATIVES: &[Native] = &[
    Native {
        name: TRIGGER_DEFINITION,
        inputs: &[required("trigger_oid", Oid), required("pretty", Bool)],
        returns: Returns::Value(Text),
        body: |call| Box::pin(steps::definition(call)),
    },
    Native {
        name: "trandb_restore_placement",
        inputs: &[RELATION, required("options", Array(&Text)), required("database_options", Array(&Text))],
        returns: Returns::Value(Void),
        body: |call| Box::pin(restore::placement(call)),
    },
    Native {
        name: "trandb_restore_chunk_intervals",
        inputs: &[RELATION, required("ends", Array(&Int8)), required("widths", Array(&Int8))],
        returns: Returns::Value(Void),
        body: |call| Box::pin(restore::chunk_intervals(call)),
    },
    Native {
        name: "trandb_restore_aggregate",
        inputs: &[
            RELATION,
            required("query", Text),
            required("materialized_only", Bool),
            required("state", Text),
        ],
        returns: Returns::Value(Void),
        body: |call| Box::pin(restore::aggregate(call)),
    },
];
