//! The names and columns of system tables. `trandb_sql_exec::system` computes their rows.

use super::types::standard;
use super::{INFORMATION_SCHEMA, ObjectId, PG_CATALOG};
use trandb_sql_types::data_types::{Modifier, Type};

/// The relations of `pg_catalog` that cluster version 11 adds.
const ADDED: &str = "pg_available_extension_versions pg_backend_memory_contexts pg_config pg_cursors pg_file_settings \
    pg_hba_file_rules pg_ident_file_mappings pg_largeobject pg_locks pg_prepared_statements pg_prepared_xacts \
    pg_publication_tables pg_replication_origin pg_replication_origin_status pg_replication_slots pg_rules \
    pg_shmem_allocations pg_stat_activity pg_stat_all_indexes pg_stat_all_tables pg_stat_archiver pg_stat_bgwriter \
    pg_stat_database pg_stat_database_conflicts pg_stat_gssapi pg_stat_progress_analyze \
    pg_stat_progress_basebackup pg_stat_progress_cluster pg_stat_progress_copy pg_stat_progress_vacuum \
    pg_stat_recovery_prefetch pg_stat_replication pg_stat_replication_slots pg_stat_slru pg_stat_ssl \
    pg_stat_subscription pg_stat_subscription_stats pg_stat_sys_indexes pg_stat_sys_tables pg_stat_user_functions \
    pg_stat_wal pg_stat_wal_receiver pg_stat_xact_all_tables pg_stat_xact_sys_tables pg_stat_xact_user_functions \
    pg_stat_xact_user_tables pg_statio_all_indexes pg_statio_all_sequences pg_statio_sys_indexes \
    pg_statio_sys_sequences pg_statio_sys_tables pg_statio_user_indexes pg_statio_user_sequences pg_statistic \
    pg_statistic_ext_data pg_stats_ext pg_stats_ext_exprs pg_subscription_rel trandb_memory";

/// The columns of `information_schema` that have the domain `yes_or_no`, beside those named `is_…`.
const YES_OR_NO: &str = "as_locator cycle_option enforced identity_cycle initially_deferred new_savepoint_level \
    nulls_distinct result_cast_as_locator schema_level_routine with_hierarchy";

/// PostgreSQL's catalogs have OIDs below this, and its views do not.
const FIRST_VIEW_ID: ObjectId = 10_000;

/// A table whose rows are computed.
pub struct SystemTable {
    /// Its fixed OID in PostgreSQL, if it has one.
    pub id: ObjectId,
    /// The schema that it is in.
    pub schema: ObjectId,
    /// Its name.
    pub name: &'static str,
    /// Its columns.
    pub columns: &'static [(&'static str, Type)],
}

impl SystemTable {
    /// The name, type and domain of each column.
    pub fn declared_columns(&self) -> impl Iterator<Item = (&'static str, Type, Modifier)> {
        self.columns.iter().map(|&(name, ty)| (name, ty, self.domain(name, ty).unwrap_or(Modifier::NONE)))
    }

    fn domain(&self, column: &str, ty: Type) -> Option<Modifier> {
        let name = match ty {
            _ if self.schema != INFORMATION_SCHEMA || self.name == "_pg_foreign_table_columns" => {
                return None;
            }
            Type::Name => "sql_identifier",
            Type::Int4 => "cardinal_number",
            Type::Timestamptz => "time_stamp",
            Type::Varchar
                if column.starts_with("is_") && !matches!(column, "is_generated" | "is_verified_by") =>
            {
                "yes_or_no"
            }
            Type::Varchar if YES_OR_NO.split(' ').any(|known| known == column) => "yes_or_no",
            Type::Varchar => "character_data",
            _ => return None,
        };
        standard::named(name).map(|own| Modifier::of_domain(own.id))
    }

    /// Whether it is a view in PostgreSQL.
    pub fn is_view(&self) -> bool {
        self.id >= FIRST_VIEW_ID && !self.name.starts_with("sql_") && self.name != "spatial_ref_sys"
    }

    /// Whether a user's relation of the same name is found first. That may be older than this one.
    pub(super) fn can_be_hidden(&self) -> bool {
        self.schema == PG_CATALOG && ADDED.split(' ').any(|name| name == self.name)
    }
}

impl std::fmt::Debug for SystemTable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

impl PartialEq for SystemTable {
    fn eq(&self, other: &Self) -> bool {
        (self.schema, self.name) == (other.schema, other.name)
    }
}
