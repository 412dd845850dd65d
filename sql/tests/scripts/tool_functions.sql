CREATE TABLE t (id serial PRIMARY KEY, name text, n numeric);
SELECT name, setting, unit, vartype FROM pg_show_all_settings() WHERE name IN ('bytea_output', 'autovacuum_vacuum_threshold') ORDER BY 1;
SELECT name FROM pg_available_extensions() WHERE name = 'citext';
SELECT count(*) >= 0 FROM pg_lock_status();
SELECT CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() END;
SELECT pg_stat_clear_snapshot();
SELECT pg_column_size(1), pg_column_size(1::int8), pg_column_size('abc'::text), pg_column_size(NULL::int);
SELECT like_escape('a#%b\c##', '#'), like_escape('a\b', '');
SELECT like_escape('a', 'xy');
SELECT int4pl(1, 2), textcat('a', 'b'), float8larger(1, 2), int4send(258), int4out(7), int4in('12'), textlen('abc'), int8inc(1);
SELECT (pg_sequence_parameters('t_id_seq'::regclass)).increment;
SELECT n_live_tup, n_dead_tup, n_tup_hot_upd, seq_tup_read, pg_stat_get_live_tuples(relid) FROM pg_stat_user_tables;
SELECT count(*) FROM pg_stat_database WHERE datname = current_database() AND blks_hit + blks_read + tup_returned + temp_bytes + conflicts >= 0;
SELECT pg_typeof(xmin), xmin::text::bigint > 0, age(xmin) >= 0 FROM pg_class WHERE relname = 't';
SELECT count(DISTINCT xmin::text) FROM pg_attribute WHERE attrelid = 't'::regclass AND attname = 'id';
SELECT age(datfrozenxid) >= 0 FROM pg_database WHERE datname = current_database();
SELECT to_json(n) ->> 'xmin' FROM pg_namespace n WHERE nspname = 'public';
SELECT lanname, proname FROM pg_language JOIN pg_proc p ON p.oid = lanplcallfoid;
SELECT amname, amhandler FROM pg_am WHERE amname IN ('btree', 'gist', 'heap') ORDER BY 1;
SELECT castfunc::regprocedure FROM pg_cast WHERE castsource = 'varchar'::regtype AND casttarget = castsource;
SELECT 'xml'::regtype, 'box[]'::regtype::oid, 'xmlcomment'::regproc, 'pg_switch_wal()'::regprocedure;
SELECT CASE WHEN id < 0 THEN xmlcomment(name)::text ELSE name END, NULL::box FROM (VALUES (1, 'a')) v (id, name);
-- differs: The function is unsupported.
-- trandb: ERROR:  0A000
SELECT xmlcomment('a');
-- differs: The type is unsupported.
-- trandb: ERROR:  0A000
SELECT '(1,1),(0,0)'::box;
-- differs: The type is unsupported.
-- trandb: ERROR:  0A000
CREATE TABLE stored_column (b box);
-- differs: The type is unsupported.
-- trandb: ERROR:  0A000
CREATE TABLE stored_query AS SELECT NULL::xml AS x;
-- differs: The type is unsupported.
-- trandb: ERROR:  0A000
CREATE DOMAIN stored_domain AS macaddr8;
-- differs: The function is unsupported.
-- trandb: ERROR:  0A000
CREATE TABLE stored_default (x bool DEFAULT xml_is_well_formed('a'));
-- differs: The function is unsupported.
-- trandb: ERROR:  0A000
CREATE TABLE stored_check (x text CHECK (x IS NULL OR xml_is_well_formed(x)));
-- differs: The function is unsupported.
-- trandb: ERROR:  0A000
CREATE INDEX ON t (hashtext(name), xml_is_well_formed_content(name));
-- differs: The type is unsupported.
-- trandb: ERROR:  0A000
CREATE VIEW stored_view AS SELECT id FROM t WHERE name::xml IS NULL;
CREATE TYPE path AS ENUM ('left');
CREATE TABLE walk (p public.path);
CREATE FUNCTION crypt(int) RETURNS text LANGUAGE sql AS 'SELECT ''own''';
CREATE FUNCTION any_value(int) RETURNS text LANGUAGE sql AS 'SELECT ''own''';
SELECT crypt(1), any_value(1);
CREATE FUNCTION textlen(text) RETURNS int LANGUAGE sql AS 'SELECT 42';
-- differs: A built-in function that earlier releases lack takes no call from a user's function.
-- trandb: 42
SELECT textlen('abc'::text);
CREATE DOMAIN html AS text;
CREATE FUNCTION step(html, int) RETURNS html LANGUAGE sql AS 'SELECT $1 || $2::text';
CREATE AGGREGATE page(int) (sfunc = step, stype = html, initcond = '');
SELECT prorettype::regtype, aggtranstype::regtype FROM pg_proc JOIN pg_aggregate ON aggfnoid = oid WHERE proname = 'page';
SELECT page(n) FROM generate_series(1, 3) n;
SELECT '{1,2}'::int[]::anyarray::text, '{{{{{{1}}}}}}'::int[];
SELECT '{{{{{{{1}}}}}}}'::int[];
SELECT charsend(''), charsend('a'), charsend('\377');
SET geqo_threshold = 20;
SET temp_buffers = '16384kB';
SET gin_pending_list_limit = 2048;
SELECT current_setting('geqo_threshold'), current_setting('gin_pending_list_limit'), set_config('cpu_operator_cost', '0.50', false);
SET geqo_threshold = 1;
SET enable_seqscan = maybe;
SET shared_buffers = '1GB';
SET checkpoint_timeout = '1min';
SHOW autovacuum_vacuum_scale_factor;
SELECT max_val FROM pg_settings WHERE name = 'random_page_cost';
BEGIN;
SELECT set_config('idle_session_timeout', '60000', true), current_setting('idle_session_timeout');
COMMIT;
SHOW idle_session_timeout;
VACUUM t;
SELECT pg_stat_force_next_flush();
SELECT last_vacuum <= now(), vacuum_count FROM pg_stat_user_tables WHERE relname = 't';
CREATE FUNCTION json_array(int, int) RETURNS int LANGUAGE sql AS 'SELECT $1 + $2';
SELECT json_array(1, 2);
