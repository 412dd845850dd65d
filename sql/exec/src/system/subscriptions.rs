//! `pg_subscription` and the views of its progress. The progress is not in the catalog, so the executor fetches it.

use super::definition::{Cell, computed};
use super::pg::{TEXTS, none, table};
use super::{Definition, id, optional, text};
use crate::kv::Database;
use crate::kv::jobs::{read_states, state_key};
use crate::kv::subscriptions::{JOB_KIND, Progress, origin_name, start_positions};
use trandb_sql_catalog::definitions::subscriptions::Subscription;
use trandb_sql_catalog::definitions::{BUILT_IN_DATABASE_OID, ObjectId, PUBLIC, SystemTable};
use trandb_sql_expr::functions::Environment;
use trandb_sql_expr::functions::definitions::dump::ORIGIN_PUBLICATION_PREFIX;
use trandb_sql_types::data_types::Type::{Bool, Int4, Int8, Name, Oid, OneChar, PgLsn, Text, Timestamptz};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::scalars::Lsn;
use trandb_sql_types::value::{Row, Value};

const RELATIONS_ID: ObjectId = 6102;
const WORKERS_ID: ObjectId = 14_244;
const ORIGINS_ID: ObjectId = 14_332;
const ERRORS_ID: ObjectId = 14_336;
const STATUS_ID: ObjectId = 14_957;

const SUSPENDED: &str = "the subscription was copied from another cluster: ALTER SUBSCRIPTION ... ENABLE takes over its replication slot";

/// `pg_dump` does not know the option `origin`, so it sees the option as one more publication.
fn shown_publications(subscription: &Subscription, environment: &Environment) -> Vec<String> {
    let origin = subscription.origin.filter(|_| environment.is_dump());
    let origin = origin.map(|origin| format!("{ORIGIN_PUBLICATION_PREFIX}{}", origin.name()));
    subscription.publications.iter().cloned().chain(origin).collect()
}

pub(super) const TABLES: &[Definition] = &[
    computed! {
        6100 PG_CATALOG.pg_subscription(environment, catalog)
        for (database, subscription) in catalog.all_subscriptions();
        oid: Oid = subscription.id,
        subdbid: Oid = if database == PUBLIC { BUILT_IN_DATABASE_OID } else { database },
        subskiplsn: PgLsn = Value::from(Lsn(subscription.skip_lsn)),
        subname: Name = subscription.name,
        subowner: Oid = environment.authority.directory(catalog).current_id(subscription.owner),
        subenabled: Bool = subscription.is_enabled,
        subbinary: Bool = subscription.is_binary,
        substream: Bool = false,
        subtwophasestate: OneChar = 'd',
        subdisableonerr: Bool = subscription.disables_on_error,
        subconninfo: Text = is_superuser(environment).then_some(&subscription.connection),
        subslotname: Name = subscription.slot,
        subsynccommit: Text = subscription.synchronous_commit,
        subpublications: TEXTS = shown_publications(subscription, environment),
    },
    computed! {
        6000 PG_CATALOG.pg_replication_origin(_, catalog)
        for (_, subscription) in catalog.all_subscriptions();
        roident: Oid = subscription.id,
        roname: Text = origin_name(subscription.id),
    },
    table(
        RELATIONS_ID,
        "pg_subscription_rel",
        &[("srsubid", Oid), ("srrelid", Oid), ("srsubstate", OneChar), ("srsublsn", PgLsn)],
        none,
    ),
    table(
        WORKERS_ID,
        "pg_stat_subscription",
        &[
            ("subid", Oid),
            ("subname", Name),
            ("pid", Int4),
            ("relid", Oid),
            ("received_lsn", PgLsn),
            ("last_msg_send_time", Timestamptz),
            ("last_msg_receipt_time", Timestamptz),
            ("latest_end_lsn", PgLsn),
            ("latest_end_time", Timestamptz),
        ],
        none,
    ),
    table(
        ORIGINS_ID,
        "pg_replication_origin_status",
        &[("local_id", Oid), ("external_id", Text), ("remote_lsn", PgLsn), ("local_lsn", PgLsn)],
        none,
    ),
    table(
        ERRORS_ID,
        "pg_stat_subscription_stats",
        &[
            ("subid", Oid),
            ("subname", Name),
            ("apply_error_count", Int8),
            ("sync_error_count", Int8),
            ("stats_reset", Timestamptz),
        ],
        none,
    ),
    table(
        STATUS_ID,
        "trandb_subscriptions",
        &[
            ("subid", Oid),
            ("subname", Name),
            ("state", Text),
            ("applied_lsn", PgLsn),
            ("failed_lsn", PgLsn),
            ("last_error", Text),
        ],
        none,
    ),
];

fn is_superuser(environment: &Environment) -> bool {
    environment.authority.rights(&environment.catalog).is_superuser()
}

/// NULL for zero.
fn lsn(lsn: u64) -> Value {
    if lsn == 0 { Value::Null } else { Lsn(lsn).into() }
}

/// The rows of one of these views. None for any other table.
pub(super) async fn rows(
    view: &SystemTable,
    environment: &Environment,
    database: &dyn Database,
) -> Result<Option<Vec<Row>>> {
    let catalog = &*environment.catalog;
    let subscriptions: Vec<&Subscription> = match view.id {
        RELATIONS_ID | STATUS_ID => catalog.subscriptions().iter().collect(),
        WORKERS_ID | ORIGINS_ID | ERRORS_ID => {
            catalog.all_subscriptions().map(|(_, subscription)| subscription).collect()
        }
        _ => return Ok(None),
    };

    let mut rows = Vec::new();
    for subscription in subscriptions {
        let status = Status::read(subscription, database).await?;
        match view.id {
            RELATIONS_ID => {
                let positions = start_positions(database, subscription, catalog).await?;
                rows.extend(positions.into_iter().map(|(table, start)| status.table_row(table, start)));
            }
            WORKERS_ID => rows.push(status.worker_row()),
            ORIGINS_ID => rows.push(status.origin_row()),
            ERRORS_ID => rows.push(status.errors_row()),
            _ => rows.push(status.summary_row(is_superuser(environment))),
        }
    }
    Ok(Some(rows))
}

struct Status<'a> {
    subscription: &'a Subscription,
    progress: Progress,
    /// It is enabled on this cluster.
    is_scheduled: bool,
    is_running: bool,
}

impl<'a> Status<'a> {
    async fn read(subscription: &'a Subscription, database: &dyn Database) -> Result<Self> {
        let progress = Progress::read(database, subscription.id).await?;
        let job = read_states(database, vec![state_key(subscription.id, JOB_KIND)])
            .await?
            .pop()
            .unwrap_or_default();
        let is_scheduled = subscription.runs_on(&database.cluster_identity()) && !database.is_in_recovery();
        let is_running = is_scheduled && progress.pid != 0 && job.leased_until > Some(database.now());
        Ok(Self { subscription, progress, is_scheduled, is_running })
    }

    fn named(&self, rest: impl IntoIterator<Item = Value>) -> Row {
        [id(self.subscription.id), text(&self.subscription.name)].into_iter().chain(rest).collect()
    }

    fn table_row(&self, table: ObjectId, start: Option<u64>) -> Row {
        let state = match start {
            Some(start) if start <= self.progress.lsn => "r",
            Some(_) => "s",
            None if self.is_running && self.progress.copying == Some(table) => "d",
            None => "i",
        };
        vec![id(self.subscription.id), id(table), text(state), lsn(start.unwrap_or(0))]
    }

    fn worker_row(&self) -> Row {
        let progress = &self.progress;
        let (sent, received) = progress.message_times.unzip();
        let time = |micros: Option<i64>| micros.map_or(Value::Null, Value::Timestamp);
        let values = [
            progress.pid.cell(),
            progress.copying.cell(),
            lsn(progress.lsn),
            time(sent),
            time(received),
            lsn(progress.lsn),
            time(received),
        ];
        self.named(values.map(|value| if self.is_running { value } else { Value::Null }))
    }

    fn origin_row(&self) -> Row {
        vec![
            id(self.subscription.id),
            text(origin_name(self.subscription.id)),
            Lsn(self.progress.lsn).into(),
            Value::Null,
        ]
    }

    fn errors_row(&self) -> Row {
        self.named([
            Value::Int(self.progress.apply_errors),
            Value::Int(self.progress.sync_errors),
            Value::Null,
        ])
    }

    /// An error may contain values of any table.
    fn summary_row(&self, shows_error: bool) -> Row {
        let progress = &self.progress;
        let (state, error) = match progress.last_error.as_deref() {
            error if !self.subscription.is_enabled => ("disabled", error),
            _ if !self.is_scheduled => ("suspended", Some(SUSPENDED)),
            error if progress.is_stopped => ("stopped", error),
            Some(error) => ("retrying", Some(error)),
            None if !self.is_running => ("starting", None),
            None if progress.copying.is_some() => ("copying", None),
            None => ("streaming", None),
        };
        let failed = progress.last_error.as_ref().map_or(0, |_| progress.failed_lsn);
        let error = error.map(|error| if shows_error { error } else { "<insufficient privilege>" });
        self.named([text(state), lsn(progress.lsn), lsn(failed), optional(error)])
    }
}
