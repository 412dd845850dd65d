SELECT count(*), md5(string_agg(k::text, ' ')) FROM pg_get_keywords() k;
SELECT count(*) FROM pg_get_keywords() WHERE (quote_ident(word) = word) <> (catcode = 'U');
SELECT count(*), md5(string_agg(k::text, ' ' ORDER BY k::text)) FROM pg_get_catalog_foreign_keys() k;
SELECT oidvectortypes('23 25 1043 1009 1 0'), oidvectortypes('');
SELECT string_agg(pg_encoding_to_char(n), ' '), sum(pg_char_to_encoding(pg_encoding_to_char(n))) FROM generate_series(-1, 42) n;
SELECT pg_char_to_encoding(name) FROM unnest('{utf-8,Unicode,ISO-8859-15,windows1252,Shift_JIS,other}'::name[]) name;
SELECT pg_settings_get_flags(name) FROM unnest('{work_mem,TimeZone,role,transaction_isolation,server_version,enable_sort,other}'::text[]) name;
SELECT current_setting('other', true), pg_safe_snapshot_blocking_pids(pg_backend_pid()), pg_jit_available();
SELECT current_setting('other', false);
SELECT * FROM pg_options_to_table('{a=1,b,c=d=e}');
SELECT database_block_size, max_identifier_length, max_index_columns FROM pg_control_init();
SELECT count(*) FROM pg_control_system(), pg_control_checkpoint(), pg_control_recovery();
SELECT pg_current_logfile(), pg_current_logfile('csvlog');
SELECT pg_current_logfile('other');
SELECT pg_ts_config_is_visible('english'::regconfig), pg_ts_config_is_visible(1), pg_ts_dict_is_visible(1), pg_ts_parser_is_visible(3722),
    pg_ts_template_is_visible(1), pg_conversion_is_visible(1), pg_opclass_is_visible(1), pg_opfamily_is_visible(1), pg_operator_is_visible(1);
SELECT pg_tablespace_location(1663), pg_tablespace_size(1), pg_tablespace_size('pg_default') >= 0;
SELECT count(*) FROM pg_tablespace_databases(1663) id JOIN pg_database ON oid = id WHERE datname = current_database();
SELECT pg_size_bytes('1'), pg_size_bytes(' 1.5 mb '), pg_size_bytes('-2e3kB'), pg_size_bytes('7 bytes');
SELECT pg_size_bytes('1 mile');
SELECT pg_size_bytes('9000 PB');
-- Privileges
SELECT has_language_privilege('public', 'sql', 'usage'), has_language_privilege('public', 'sql', 'usage with grant option'),
    has_language_privilege(1::oid, 'usage'), has_tablespace_privilege('pg_default', 'create'), has_tablespace_privilege('public', 1663::oid, 'create'),
    has_server_privilege(1::oid, 'usage'), has_foreign_data_wrapper_privilege(1::oid, 'usage'),
    has_parameter_privilege('work_mem', 'set'), has_parameter_privilege('public', 'work_mem', 'set, alter system'), pg_has_role(user, 'member');
SELECT has_language_privilege('other', 'usage');
SELECT has_server_privilege('other', 'usage');
SELECT has_language_privilege('sql', 'select');
SELECT has_parameter_privilege('work_mem', 'usage');
SELECT '{=r*w/trandb}'::aclitem[] @> '=r*/trandb'::aclitem, '{=r*w/trandb}'::aclitem[] @> '=w*/trandb'::aclitem;
-- Types and indexes
CREATE DOMAIN code AS varchar(7);
CREATE TABLE kinds (a int PRIMARY KEY, b code, c numeric(8, 3), d numeric, e real, f text, g char(2), h bit(3), i date, j timestamp(2), k timetz,
    l interval day to second(1), m interval, n int[], o tsvector);
SELECT attname, information_schema._pg_char_max_length(id, mod), information_schema._pg_char_octet_length(id, mod),
    information_schema._pg_numeric_precision(id, mod), information_schema._pg_numeric_precision_radix(id, mod),
    information_schema._pg_numeric_scale(id, mod), information_schema._pg_datetime_precision(id, mod), information_schema._pg_interval_type(id, mod)
    FROM pg_attribute a JOIN pg_type t ON t.oid = atttypid, information_schema._pg_truetypid(a.*, t.*) id, information_schema._pg_truetypmod(a, t) mod
    WHERE attrelid = 'kinds'::regclass AND attnum > 0 ORDER BY attnum;
SELECT nameconcatoid('f', 12), nameconcatoid(repeat('é', 31)::name, 123);
CREATE INDEX by_btree ON kinds (f DESC, i NULLS FIRST) INCLUDE (b);
CREATE INDEX by_hash ON kinds USING hash (f);
CREATE INDEX by_gin ON kinds USING gin (n);
CREATE INDEX by_gist ON kinds USING gist (o);
CREATE INDEX by_brin ON kinds USING brin (i);
SELECT relname, n, array_agg(pg_index_column_has_property(oid, n, p) ORDER BY p) FROM pg_class, generate_series(1, 3) n,
    unnest('{ASC,desc,nulls_first,nulls_last,orderable,distance_orderable,returnable,search_array,search_nulls,other}'::text[]) p
    WHERE relname ~ '^(by_|kinds)' GROUP BY 1, 2 ORDER BY 1, 2;
SELECT relname, array_agg(pg_index_has_property(oid, p) ORDER BY p), array_agg(pg_indexam_has_property(relam, p) ORDER BY p) FROM pg_class,
    unnest('{clusterable,index_scan,bitmap_scan,backward_scan,can_order,can_unique,can_multi_col,can_exclude,can_include}'::text[]) p
    WHERE relname ~ '^(by_|kinds)' GROUP BY 1 ORDER BY 1;
SELECT information_schema._pg_index_position('by_btree'::regclass, n) FROM unnest('{1,2,6,9}'::int2[]) n;
INSERT INTO kinds (a, f) VALUES (1, 'one');
ANALYZE kinds;
SELECT pg_database_size(current_database()) >= pg_total_relation_size('kinds'), pg_relation_size('kinds', 'main') > 0, pg_relation_size('kinds', 'init');
SELECT pg_database_size('other');
CREATE VIEW v_plain AS SELECT a, a + 1 AS next FROM kinds;
CREATE VIEW v_computed AS SELECT next FROM v_plain;
CREATE VIEW v_grouped AS SELECT count(*) FROM kinds;
CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NEW; END';
CREATE TRIGGER kept INSTEAD OF INSERT ON v_grouped FOR EACH ROW EXECUTE FUNCTION keep();
SELECT relname, pg_relation_is_updatable(oid, false), pg_relation_is_updatable(oid, true), pg_column_is_updatable(oid, 1::int2, false),
    pg_column_is_updatable(oid, 2::int2, true) FROM pg_class WHERE relname ~ '^(v_|kinds)' ORDER BY 1;
-- The session
CREATE SEQUENCE numbers START 5;
SELECT pg_sequence_last_value('numbers'), pg_sequence_last_value(NULL);
SELECT nextval('numbers'), pg_sequence_last_value('numbers');
SELECT pg_sequence_last_value('kinds');
CREATE FUNCTION caller() RETURNS text LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT current_query()); END';
SELECT left(caller(), 25), left(current_query(), 6);
ALTER TABLE kinds ADD client inet DEFAULT inet_client_addr();
INSERT INTO kinds (a) VALUES (2);
SELECT client IS NOT DISTINCT FROM inet_client_addr() FROM kinds;
LISTEN first;
BEGIN;
LISTEN second;
SELECT pg_listening_channels();
COMMIT;
SELECT * FROM pg_listening_channels();
SELECT setseed(0.5), random();
SELECT random() FROM generate_series(1, 3);
SELECT setseed(-1);
INSERT INTO kinds (a) VALUES (random() * 1000000) RETURNING a;
SELECT setseed(1.5);
SET search_path = public, pg_catalog;
SELECT current_schemas(true);
