//! The routines for jobs, with TimescaleDB's names and parameters.

use super::actions::run_job;
use super::alter::{alter_job, delete_job};
use super::policies::{add, remove};
use trandb_sql_catalog::definitions::jobs::JobKind::{Compression, Refresh, Retention};
use trandb_sql_session::natives::{Input, Native, Returns, optional, required};
use trandb_sql_types::data_types::Type::{
    Any, Bool, Int4, Interval, Jsonb, Regclass, Regproc, Text, Timestamptz, Void,
};

const IF_EXISTS: Input = optional("if_exists", Bool, "false");
const IF_NOT_EXISTS: Input = optional("if_not_exists", Bool, "false");
const SCHEDULE_INTERVAL: Input = optional("schedule_interval", Interval, "NULL");
const INITIAL_START: Input = optional("initial_start", Timestamptz, "NULL");
const TIMEZONE: Input = optional("timezone", Text, "NULL");

/// The routines that add, alter, run and remove jobs.
pub const NATIVES: &[Native] = &[
    Native {
        name: "add_retention_policy",
        inputs: &[
            required("relation", Regclass),
            optional("drop_after", Any, "NULL"),
            IF_NOT_EXISTS,
            SCHEDULE_INTERVAL,
            INITIAL_START,
            TIMEZONE,
            optional("drop_created_before", Interval, "NULL"),
        ],
        returns: Returns::Value(Int4),
        body: |call| Box::pin(add(call, "relation", Retention)),
    },
    Native {
        name: "add_compression_policy",
        inputs: &[
            required("hypertable", Regclass),
            optional("compress_after", Any, "NULL"),
            IF_NOT_EXISTS,
            SCHEDULE_INTERVAL,
            INITIAL_START,
            TIMEZONE,
            optional("compress_created_before", Interval, "NULL"),
        ],
        returns: Returns::Value(Int4),
        body: |call| Box::pin(add(call, "hypertable", Compression)),
    },
    Native {
        name: "add_continuous_aggregate_policy",
        inputs: &[
            required("continuous_aggregate", Regclass),
            required("start_offset", Any),
            required("end_offset", Any),
            required("schedule_interval", Interval),
            IF_NOT_EXISTS,
            INITIAL_START,
            TIMEZONE,
        ],
        returns: Returns::Value(Int4),
        body: |call| Box::pin(add(call, "continuous_aggregate", Refresh)),
    },
    Native {
        name: "remove_retention_policy",
        inputs: &[required("relation", Regclass), IF_EXISTS],
        returns: Returns::Value(Void),
        body: |call| Box::pin(remove(call, "relation", Retention)),
    },
    Native {
        name: "remove_compression_policy",
        inputs: &[required("hypertable", Regclass), IF_EXISTS],
        returns: Returns::Value(Bool),
        body: |call| Box::pin(remove(call, "hypertable", Compression)),
    },
    Native {
        name: "remove_continuous_aggregate_policy",
        // The second parameter is the older name of the third.
        inputs: &[required("continuous_aggregate", Regclass), IF_NOT_EXISTS, IF_EXISTS],
        returns: Returns::Value(Void),
        body: |call| Box::pin(remove(call, "continuous_aggregate", Refresh)),
    },
    Native {
        name: "run_job",
        inputs: &[required("job_id", Int4)],
        returns: Returns::Procedure,
        body: |call| Box::pin(run_job(call)),
    },
    Native {
        name: "delete_job",
        inputs: &[required("job_id", Int4)],
        returns: Returns::Value(Void),
        body: |call| Box::pin(delete_job(call)),
    },
    Native {
        name: "alter_job",
        inputs: &[
            required("job_id", Int4),
            SCHEDULE_INTERVAL,
            optional("max_runtime", Interval, "NULL"),
            optional("max_retries", Int4, "NULL"),
            optional("retry_period", Interval, "NULL"),
            optional("scheduled", Bool, "NULL"),
            optional("config", Jsonb, "NULL"),
            optional("next_start", Timestamptz, "NULL"),
            IF_EXISTS,
            optional("check_config", Regproc, "NULL"),
            optional("fixed_schedule", Bool, "NULL"),
            INITIAL_START,
            TIMEZONE,
        ],
        returns: Returns::Table(&[
            ("job_id", Int4),
            ("schedule_interval", Interval),
            ("max_runtime", Interval),
            ("max_retries", Int4),
            ("retry_period", Interval),
            ("scheduled", Bool),
            ("config", Jsonb),
            ("next_start", Timestamptz),
        ]),
        body: |call| Box::pin(alter_job(call)),
    },
];

/// The routines that dumps call.
pub const DUMP_NATIVES: &[Native] = &[Native {
    name: "trandb_restore_job_id",
    inputs: &[required("job_id", Int4), required("dumped_id", Int4)],
    returns: Returns::Value(Int4),
    body: |call| Box::pin(super::policies::restore_job_id(call)),
}];
