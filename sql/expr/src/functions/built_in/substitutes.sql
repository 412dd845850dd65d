-- The bodies of built-in functions: FUNCTION name[=part], … AS query. Each member of a family has its part in place of the percent sign.

-- The functions behind system views read those views.
FUNCTION pg_show_all_settings=pg_settings, pg_lock_status=pg_locks, pg_config=pg_config, pg_cursor=pg_cursors,
    pg_prepared_statement=pg_prepared_statements, pg_timezone_names=pg_timezone_names, pg_timezone_abbrevs=pg_timezone_abbrevs,
    pg_hba_file_rules=pg_hba_file_rules, pg_ident_file_mappings=pg_ident_file_mappings,
    pg_show_all_file_settings=pg_file_settings, pg_get_shmem_allocations=pg_shmem_allocations,
    pg_get_backend_memory_contexts=pg_backend_memory_contexts, pg_show_replication_origin_status=pg_replication_origin_status,
    pg_stat_get_archiver=pg_stat_archiver, pg_stat_get_wal=pg_stat_wal, pg_stat_get_wal_receiver=pg_stat_wal_receiver,
    pg_stat_get_slru=pg_stat_slru, pg_stat_get_recovery_prefetch=pg_stat_recovery_prefetch AS
SELECT * FROM pg_catalog.%;
FUNCTION pg_available_extensions AS SELECT name, default_version, comment FROM pg_catalog.pg_available_extensions;
FUNCTION pg_available_extension_versions AS
SELECT name, version, superuser, trusted, relocatable, schema, requires, comment FROM pg_catalog.pg_available_extension_versions;
FUNCTION pg_prepared_xact AS SELECT transaction, gid, prepared, NULL::oid, NULL::oid FROM pg_catalog.pg_prepared_xacts;
FUNCTION pg_get_replication_slots AS
SELECT slot_name, plugin, slot_type, datoid, temporary, active, active_pid, xmin, catalog_xmin, restart_lsn, confirmed_flush_lsn,
    wal_status, safe_wal_size, two_phase FROM pg_catalog.pg_replication_slots;
FUNCTION pg_stat_get_wal_senders AS
SELECT pid, state, sent_lsn, write_lsn, flush_lsn, replay_lsn, write_lag, flush_lag, replay_lag, sync_priority, sync_state,
    reply_time FROM pg_catalog.pg_stat_replication;
FUNCTION pg_stat_get_subscription AS
SELECT s.subid, relid, pid, received_lsn, last_msg_send_time, last_msg_receipt_time, latest_end_lsn, latest_end_time FROM
    pg_catalog.pg_stat_subscription s WHERE pid IS NOT NULL AND ($1 IS NULL OR s.subid = $1);
FUNCTION pg_stat_get_activity AS
SELECT datid, a.pid, usesysid, application_name, state, query, wait_event_type, wait_event, xact_start, query_start,
    backend_start, state_change, client_addr, client_hostname, client_port, backend_xid, backend_xmin, backend_type, s.ssl,
    s.version, s.cipher, s.bits, s.client_dn, s.client_serial, s.issuer_dn, false, NULL::text, false, leader_pid, query_id FROM
    pg_catalog.pg_stat_activity a LEFT JOIN pg_catalog.pg_stat_ssl s ON s.pid = a.pid WHERE $1 IS NULL OR a.pid = $1;
FUNCTION pg_sequence_parameters AS
SELECT seqstart, seqmin, seqmax, seqincrement, seqcycle, seqcache, seqtypid FROM pg_catalog.pg_sequence WHERE seqrelid = $1;

-- Statistics. The ID of a backend is its process ID.
FUNCTION pg_stat_get_tuples_returned=seq_tup_read, pg_stat_get_tuples_fetched=idx_tup_fetch,
    pg_stat_get_tuples_inserted=n_tup_ins, pg_stat_get_tuples_updated=n_tup_upd, pg_stat_get_tuples_deleted=n_tup_del,
    pg_stat_get_tuples_hot_updated=n_tup_hot_upd, pg_stat_get_live_tuples=n_live_tup, pg_stat_get_dead_tuples=n_dead_tup,
    pg_stat_get_mod_since_analyze=n_mod_since_analyze, pg_stat_get_ins_since_vacuum=n_ins_since_vacuum,
    pg_stat_get_vacuum_count=vacuum_count, pg_stat_get_autovacuum_count=autovacuum_count, pg_stat_get_analyze_count=analyze_count,
    pg_stat_get_autoanalyze_count=autoanalyze_count AS
SELECT coalesce((SELECT % FROM pg_catalog.pg_stat_all_tables WHERE relid = $1), 0);
FUNCTION pg_stat_get_numscans AS
SELECT coalesce((SELECT idx_scan FROM pg_catalog.pg_stat_all_indexes WHERE indexrelid = $1),
    (SELECT seq_scan FROM pg_catalog.pg_stat_all_tables WHERE relid = $1), 0);
FUNCTION pg_stat_get_last_vacuum_time=last_vacuum, pg_stat_get_last_autovacuum_time=last_autovacuum,
    pg_stat_get_last_analyze_time=last_analyze, pg_stat_get_last_autoanalyze_time=last_autoanalyze AS
SELECT % FROM pg_catalog.pg_stat_all_tables WHERE relid = $1;
FUNCTION pg_stat_get_xact_numscans=seq_scan, pg_stat_get_xact_tuples_returned=seq_tup_read,
    pg_stat_get_xact_tuples_fetched=idx_tup_fetch, pg_stat_get_xact_tuples_inserted=n_tup_ins,
    pg_stat_get_xact_tuples_updated=n_tup_upd, pg_stat_get_xact_tuples_deleted=n_tup_del,
    pg_stat_get_xact_tuples_hot_updated=n_tup_hot_upd AS
SELECT coalesce((SELECT % FROM pg_catalog.pg_stat_xact_all_tables WHERE relid = $1), 0);
FUNCTION pg_stat_get_db_numbackends=numbackends, pg_stat_get_db_xact_commit=xact_commit,
    pg_stat_get_db_xact_rollback=xact_rollback, pg_stat_get_db_blocks_fetched=blks_read, pg_stat_get_db_blocks_hit=blks_hit,
    pg_stat_get_db_tuples_returned=tup_returned, pg_stat_get_db_tuples_fetched=tup_fetched,
    pg_stat_get_db_tuples_inserted=tup_inserted, pg_stat_get_db_tuples_updated=tup_updated,
    pg_stat_get_db_tuples_deleted=tup_deleted, pg_stat_get_db_conflict_all=conflicts, pg_stat_get_db_temp_files=temp_files,
    pg_stat_get_db_temp_bytes=temp_bytes, pg_stat_get_db_deadlocks=deadlocks, pg_stat_get_db_checksum_failures=checksum_failures,
    pg_stat_get_db_checksum_last_failure=checksum_last_failure, pg_stat_get_db_blk_read_time=blk_read_time,
    pg_stat_get_db_blk_write_time=blk_write_time, pg_stat_get_db_session_time=session_time,
    pg_stat_get_db_active_time=active_time, pg_stat_get_db_idle_in_transaction_time=idle_in_transaction_time,
    pg_stat_get_db_sessions=sessions, pg_stat_get_db_sessions_abandoned=sessions_abandoned,
    pg_stat_get_db_sessions_fatal=sessions_fatal, pg_stat_get_db_sessions_killed=sessions_killed,
    pg_stat_get_db_stat_reset_time=stats_reset AS
SELECT % FROM pg_catalog.pg_stat_database WHERE datid = $1;
FUNCTION pg_stat_get_db_conflict_tablespace=tablespace, pg_stat_get_db_conflict_lock=lock,
    pg_stat_get_db_conflict_snapshot=snapshot, pg_stat_get_db_conflict_bufferpin=bufferpin,
    pg_stat_get_db_conflict_startup_deadlock=deadlock AS
SELECT confl_% FROM pg_catalog.pg_stat_database_conflicts WHERE datid = $1;
FUNCTION pg_stat_get_bgwriter_timed_checkpoints=checkpoints_timed, pg_stat_get_bgwriter_requested_checkpoints=checkpoints_req,
    pg_stat_get_checkpoint_write_time=checkpoint_write_time, pg_stat_get_checkpoint_sync_time=checkpoint_sync_time,
    pg_stat_get_bgwriter_buf_written_checkpoints=buffers_checkpoint, pg_stat_get_bgwriter_buf_written_clean=buffers_clean,
    pg_stat_get_bgwriter_maxwritten_clean=maxwritten_clean, pg_stat_get_buf_written_backend=buffers_backend,
    pg_stat_get_buf_fsync_backend=buffers_backend_fsync, pg_stat_get_buf_alloc=buffers_alloc,
    pg_stat_get_bgwriter_stat_reset_time=stats_reset AS
SELECT % FROM pg_catalog.pg_stat_bgwriter;
FUNCTION pg_stat_get_blocks_fetched=read, pg_stat_get_blocks_hit=hit, pg_stat_get_xact_blocks_fetched=read,
    pg_stat_get_xact_blocks_hit=hit AS
SELECT coalesce((SELECT heap_blks_% FROM pg_catalog.pg_statio_all_tables WHERE relid = $1), 0);
FUNCTION pg_stat_get_function_calls=calls, pg_stat_get_function_total_time=total_time, pg_stat_get_function_self_time=self_time,
    pg_stat_get_xact_function_calls=calls, pg_stat_get_xact_function_total_time=total_time,
    pg_stat_get_xact_function_self_time=self_time AS
SELECT % FROM pg_catalog.pg_stat_user_functions WHERE funcid = $1;
FUNCTION pg_stat_get_backend_idset AS SELECT pid FROM pg_catalog.pg_stat_activity;
FUNCTION pg_stat_get_backend_pid=pid, pg_stat_get_backend_dbid=datid, pg_stat_get_backend_userid=usesysid,
    pg_stat_get_backend_activity=query, pg_stat_get_backend_activity_start=query_start, pg_stat_get_backend_xact_start=xact_start,
    pg_stat_get_backend_start=backend_start, pg_stat_get_backend_client_addr=client_addr,
    pg_stat_get_backend_client_port=client_port, pg_stat_get_backend_wait_event=wait_event,
    pg_stat_get_backend_wait_event_type=wait_event_type AS
SELECT % FROM pg_catalog.pg_stat_activity WHERE pid = $1;

-- Statistics are never cached, and a standby never pauses.
FUNCTION pg_stat_clear_snapshot, pg_stat_force_next_flush AS SELECT;
FUNCTION pg_stat_get_snapshot_timestamp AS SELECT NULL::timestamptz;
FUNCTION pg_is_wal_replay_paused AS SELECT false;
FUNCTION pg_get_wal_replay_pause_state AS SELECT 'not paused';

-- There are no such files.
FUNCTION pg_ls_waldir, pg_ls_archive_statusdir, pg_ls_logdir, pg_ls_tmpdir AS SELECT NULL::text, NULL::int8, NULL::timestamptz WHERE false;

-- A relation has no file, and a value no compression of its own.
FUNCTION pg_relation_filenode AS SELECT nullif(relfilenode, 0::oid) FROM pg_catalog.pg_class WHERE oid = $1;
FUNCTION pg_relation_filepath, pg_column_compression AS SELECT NULL::text;
FUNCTION pg_column_size AS SELECT pg_catalog."::column_size"($1);

-- Other names of functions and operators.
FUNCTION dexp=exp, dlog1=ln, dlog10=log10, dround=round, dtrunc=trunc, numeric_exp=exp, numeric_ln=ln, numeric_sqrt=sqrt,
    textlen=length AS
SELECT pg_catalog.%($1);
FUNCTION numeric_log=log, numeric_div_trunc=div AS SELECT pg_catalog.%($1, $2);
FUNCTION int4inc=+, int8inc=+, numeric_inc=+, int8dec=- AS SELECT $1 % 1;
FUNCTION booland_statefunc=AND, boolor_statefunc=OR, like=LIKE, notlike=NOT LIKE AS SELECT $1 % $2;
FUNCTION int4range_subdiff, int8range_subdiff, numrange_subdiff AS SELECT $1::numeric - $2;
FUNCTION daterange_subdiff AS SELECT $1 - $2;
FUNCTION tsrange_subdiff, tstzrange_subdiff AS SELECT extract(epoch FROM $1 - $2);
FUNCTION position AS SELECT position($2 IN $1);
FUNCTION like_escape AS SELECT pg_catalog."::like_escape"($1, $2);
FUNCTION similar_escape AS SELECT pg_catalog.similar_to_escape($1, coalesce($2, '\'));
FUNCTION getpgusername AS SELECT current_user;
FUNCTION pg_sleep_until AS SELECT pg_catalog.pg_sleep_for($1 - pg_catalog.clock_timestamp());
FUNCTION pg_encoding_max_length AS
SELECT CASE WHEN $1 IN (1, 2, 3, 5, 40) THEN 3 WHEN $1 IN (4, 6, 7, 39) THEN 4 WHEN $1 BETWEEN 35 AND 41 THEN 2 WHEN $1 BETWEEN 0
    AND 34 THEN 1 END;
