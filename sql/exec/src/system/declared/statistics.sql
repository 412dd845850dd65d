-- Tables, indexes and sequences. The session supplies the rows of the first.
VIEW 14147 pg_stat_xact_all_tables (relid oid, schemaname, relname, seq_scan int8, seq_tup_read int8, idx_scan int8,
    idx_tup_fetch int8, n_tup_ins int8, n_tup_upd int8, n_tup_del int8, n_tup_hot_upd int8);

VIEW 14157 pg_stat_xact_sys_tables (LIKE pg_stat_xact_all_tables) AS
SELECT * FROM pg_stat_xact_all_tables WHERE schemaname IN ('pg_catalog', 'information_schema');

VIEW 14166 pg_stat_xact_user_tables (LIKE pg_stat_xact_all_tables) AS
SELECT * FROM pg_stat_xact_all_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema');

VIEW 14152 pg_stat_sys_tables (LIKE pg_stat_all_tables) AS
SELECT * FROM pg_stat_all_tables WHERE schemaname IN ('pg_catalog', 'information_schema');

VIEW 12031 pg_stat_user_tables (LIKE pg_stat_all_tables) AS
SELECT * FROM pg_stat_all_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema');

VIEW 14188 pg_stat_sys_indexes (LIKE pg_stat_all_indexes) AS
SELECT * FROM pg_stat_all_indexes WHERE schemaname IN ('pg_catalog', 'information_schema');

VIEW 12032 pg_stat_user_indexes (LIKE pg_stat_all_indexes) AS
SELECT * FROM pg_stat_all_indexes WHERE schemaname NOT IN ('pg_catalog', 'information_schema');

-- There are no disk blocks to count.
VIEW 12035 pg_statio_all_tables (relid oid, schemaname, relname, heap_blks_read int8, heap_blks_hit int8,
    idx_blks_read int8, idx_blks_hit int8, toast_blks_read int8, toast_blks_hit int8, tidx_blks_read int8,
    tidx_blks_hit int8) AS
SELECT relid, schemaname, relname, 0, 0, idx_tup_fetch, idx_tup_fetch FROM pg_stat_all_tables
WHERE relid NOT IN (SELECT partrelid FROM pg_partitioned_table);

VIEW 14175 pg_statio_sys_tables (LIKE pg_statio_all_tables) AS
SELECT * FROM pg_statio_all_tables WHERE schemaname IN ('pg_catalog', 'information_schema');

VIEW 12036 pg_statio_user_tables (LIKE pg_statio_all_tables) AS
SELECT * FROM pg_statio_all_tables WHERE schemaname NOT IN ('pg_catalog', 'information_schema');

VIEW 14196 pg_statio_all_indexes (relid oid, indexrelid oid, schemaname, relname, indexrelname, idx_blks_read int8,
    idx_blks_hit int8) AS
SELECT relid, indexrelid, schemaname, relname, indexrelname, 0, 0 FROM pg_stat_all_indexes;

VIEW 14201 pg_statio_sys_indexes (LIKE pg_statio_all_indexes) AS
SELECT * FROM pg_statio_all_indexes WHERE schemaname IN ('pg_catalog', 'information_schema');

VIEW 14205 pg_statio_user_indexes (LIKE pg_statio_all_indexes) AS
SELECT * FROM pg_statio_all_indexes WHERE schemaname NOT IN ('pg_catalog', 'information_schema');

VIEW 14209 pg_statio_all_sequences (relid oid, schemaname, relname, blks_read int8, blks_hit int8) AS
SELECT c.oid, n.nspname, c.relname, 0, 0 FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relkind = 'S';

VIEW 14214 pg_statio_sys_sequences (LIKE pg_statio_all_sequences) AS
SELECT * FROM pg_statio_all_sequences WHERE schemaname IN ('pg_catalog', 'information_schema');

VIEW 14218 pg_statio_user_sequences (LIKE pg_statio_all_sequences) AS
SELECT * FROM pg_statio_all_sequences WHERE schemaname NOT IN ('pg_catalog', 'information_schema');

-- The slots have the most common values, if any, and then the histogram. pg_stats hides the columns that the user may not read.
VIEW 2619 pg_statistic (starelid oid, staattnum int2, stainherit bool, stanullfrac float4, stawidth int4,
    stadistinct float4, stakind1 int2, stakind2 int2, stakind3 int2, stakind4 int2, stakind5 int2, staop1 oid, staop2 oid,
    staop3 oid, staop4 oid, staop5 oid, stacoll1 oid, stacoll2 oid, stacoll3 oid, stacoll4 oid, stacoll5 oid,
    stanumbers1 _float4, stanumbers2 _float4, stanumbers3 _float4, stanumbers4 _float4, stanumbers5 _float4,
    stavalues1 anyarray, stavalues2 anyarray, stavalues3 anyarray, stavalues4 anyarray, stavalues5 anyarray) AS
SELECT c.oid, a.attnum, s.inherited, s.null_frac, coalesce(s.avg_width, 0), s.n_distinct,
    coalesce(s.kinds[1], 0), coalesce(s.kinds[2], 0), 0, 0, 0, 0, 0, 0, 0, 0, a.attcollation, a.attcollation, 0, 0, 0,
    s.most_common_freqs, NULL, NULL, NULL, NULL,
    coalesce(s.most_common_vals, s.histogram_bounds), CASE WHEN s.kinds[1] = 1 THEN s.histogram_bounds END
FROM (
    SELECT *, array_remove(ARRAY[(most_common_vals IS NOT NULL)::int4, 2 * (histogram_bounds IS NOT NULL)::int4], 0) AS kinds FROM pg_stats
) s
JOIN pg_namespace n ON n.nspname = s.schemaname
JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = s.tablename
JOIN pg_attribute a ON a.attrelid = c.oid AND a.attname = s.attname;

-- Sessions, and their running commands.
VIEW 14249 pg_stat_ssl (pid int4, ssl bool, version text, cipher text, bits int4, client_dn text, client_serial numeric,
    issuer_dn text) AS
SELECT pid FROM pg_stat_activity WHERE state IS NOT NULL;

VIEW 14253 pg_stat_gssapi (pid int4, gss_authenticated bool, principal text, encrypted bool) AS
SELECT pid, false, NULL, false FROM pg_stat_activity WHERE state IS NOT NULL;

VIEW 14297 pg_stat_progress_analyze (pid int4, datid oid, datname, relid oid, phase text, sample_blks_total int8,
    sample_blks_scanned int8, ext_stats_total int8, ext_stats_computed int8, child_tables_total int8,
    child_tables_done int8, current_child_table_relid oid) AS
SELECT pid, datid, datname FROM pg_stat_activity WHERE state = 'active' AND query ILIKE 'analy%';

VIEW 14307 pg_stat_progress_cluster (pid int4, datid oid, datname, relid oid, command text, phase text,
    cluster_index_relid oid, heap_tuples_scanned int8, heap_tuples_written int8, heap_blks_total int8,
    heap_blks_scanned int8, index_rebuild_count int8) AS
SELECT pid, datid, datname FROM pg_stat_activity WHERE state = 'active' AND query ILIKE 'cluster%';

VIEW 14322 pg_stat_progress_copy (pid int4, datid oid, datname, relid oid, command text, type text, bytes_processed int8,
    bytes_total int8, tuples_processed int8, tuples_excluded int8) AS
SELECT pid, datid, datname FROM pg_stat_activity WHERE state = 'active' AND query ILIKE 'copy%';

VIEW 14302 pg_stat_progress_vacuum (pid int4, datid oid, datname, relid oid, phase text, heap_blks_total int8,
    heap_blks_scanned int8, heap_blks_vacuumed int8, index_vacuum_count int8, max_dead_tuples int8, num_dead_tuples int8) AS
SELECT pid, datid, datname FROM pg_stat_activity WHERE state = 'active' AND query ILIKE 'vacuum%';

-- PostgreSQL's background processes do not exist. Monitoring agents cannot read NULL from the first two.
VIEW 14285 pg_stat_archiver (archived_count int8, last_archived_wal text, last_archived_time timestamptz, failed_count int8,
    last_failed_wal text, last_failed_time timestamptz, stats_reset timestamptz) AS
SELECT 0, NULL, NULL, 0, NULL, NULL, pg_postmaster_start_time();

VIEW 14289 pg_stat_bgwriter (checkpoints_timed int8, checkpoints_req int8, checkpoint_write_time float8,
    checkpoint_sync_time float8, buffers_checkpoint int8, buffers_clean int8, maxwritten_clean int8, buffers_backend int8,
    buffers_backend_fsync int8, buffers_alloc int8, stats_reset timestamptz) AS
SELECT 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, pg_postmaster_start_time();

VIEW 14271 pg_stat_database_conflicts (datid oid, datname, confl_tablespace int8, confl_lock int8, confl_snapshot int8,
    confl_bufferpin int8, confl_deadlock int8) AS
SELECT oid, datname, 0, 0, 0, 0, 0 FROM pg_database;

VIEW 14240 pg_stat_recovery_prefetch (stats_reset timestamptz, prefetch int8, hit int8, skip_init int8, skip_new int8,
    skip_fpw int8, skip_rep int8, wal_distance int4, block_distance int4, io_depth int4) AS
SELECT pg_postmaster_start_time(), 0, 0, 0, 0, 0, 0, 0, 0, 0;

VIEW 14293 pg_stat_wal (wal_records int8, wal_fpi int8, wal_bytes numeric, wal_buffers_full int8, wal_write int8,
    wal_sync int8, wal_write_time float8, wal_sync_time float8, stats_reset timestamptz) AS
SELECT 0, 0, 0, 0, 0, 0, 0, 0, pg_postmaster_start_time();

VIEW 14317 pg_stat_progress_basebackup (pid int4, phase text, backup_total int8, backup_streamed int8,
    tablespaces_total int8, tablespaces_streamed int8);
VIEW 14232 pg_stat_slru (name text, blks_zeroed int8, blks_hit int8, blks_read int8, blks_written int8, blks_exists int8,
    flushes int8, truncates int8, stats_reset timestamptz);
VIEW 14236 pg_stat_wal_receiver (pid int4, status text, receive_start_lsn pg_lsn, receive_start_tli int4,
    written_lsn pg_lsn, flushed_lsn pg_lsn, received_tli int4, last_msg_send_time timestamptz,
    last_msg_receipt_time timestamptz, latest_end_lsn pg_lsn, latest_end_time timestamptz, slot_name text, sender_host text,
    sender_port int4, conninfo text);

-- track_functions is none.
VIEW 14275 pg_stat_user_functions (funcid oid, schemaname, funcname, calls int8, total_time float8, self_time float8);
VIEW 14280 pg_stat_xact_user_functions (LIKE pg_stat_user_functions);
