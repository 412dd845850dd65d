-- Output formats, and the forms of SET that drivers send when they connect.
CREATE TABLE t (i interval, b bytea, f float8, r real);
INSERT INTO t VALUES ('1 year 2 mons 3 days 04:05:06.5', '\x005c41ff20', 0.1::float8 + 0.2, 1.2345678), ('0', '', 1e15, 1e6),
    ('-1 day -00:00:00.25', 'x', 1e-5, 0), ('-14 mons 25:00', NULL, 999999999999999.9, 'NaN'), ('3 days', '\x7f', -123456.789, '-Infinity');
CREATE INDEX ON t ((f::text));
PREPARE casts AS SELECT i::text, b::text, f::text, r::varchar FROM t ORDER BY t.f;
EXECUTE casts;
SET intervalstyle = iso_8601;
SET bytea_output TO escape;
SET extra_float_digits = 0;
SELECT * FROM t ORDER BY f;
EXECUTE casts;
SELECT ARRAY[i], ARRAY[b], ARRAY[r], (i, f) FROM t ORDER BY f;
SELECT count(*) FROM t WHERE i::text::interval = i;
SET extra_float_digits = -12;
SELECT f, r FROM t ORDER BY f;
ALTER TABLE t ADD g float8 DEFAULT 1.23456789;
RESET ALL;
SELECT * FROM t ORDER BY f;
SET intervalstyle = nonsense;
SET bytea_output = octal;
SET extra_float_digits = 4;

SET TIME ZONE INTERVAL '+00:00' HOUR TO MINUTE;
SHOW timezone;
SET TIME ZONE INTERVAL '+05:30' HOUR TO MINUTE;
SELECT current_setting('timezone'), timestamptz '2020-01-01 00:00+00';
SET TIME ZONE INTERVAL '-8' HOUR;
SELECT current_setting('timezone'), timestamptz '2020-01-01 00:00+00';
SET timezone = '<+03>-3';
SELECT timestamptz '2020-01-01 00:00+00';
SET enable_seqscan = false;
SHOW enable_seqscan;
SET enable_seqscan = perhaps;
SET default_with_oids = false;

-- What ActiveRecord, pgcli and Sequelize look up.
SELECT 'array_in(cstring,oid,integer)'::regprocedure, 'array_in(cstring, oid, integer)'::regprocedure::oid, 'trigger'::regtype::oid, 2279::regtype;
SELECT typname FROM pg_type WHERE typinput = 'array_in(cstring,oid,integer)'::regprocedure AND typelem = 23;
SELECT 'missing(int)'::regprocedure;
SELECT schemaname, relname FROM pg_statio_all_tables WHERE relid = 't'::regclass;
SELECT unnest('23 25'::oidvector::regtype[]);
CREATE TYPE mood AS ENUM ('ok');
CREATE TABLE d (a jsonb DEFAULT '{}', b varchar(9) DEFAULT 'it''s', c char(3) DEFAULT 'abc', e mood DEFAULT 'ok', f text[] DEFAULT '{a}', g date DEFAULT '2020-01-01');
SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'd'::regclass ORDER BY adnum;
SELECT column_default FROM information_schema.columns WHERE table_name = 'd' ORDER BY ordinal_position;

-- An application's setting stays known once it has been set.
SELECT current_setting('shop.local', true);
BEGIN;
SET LOCAL shop.local = '1';
COMMIT;
BEGIN;
SET shop.undone = '1';
SAVEPOINT s;
SET shop.nested = '1';
ROLLBACK TO s;
SELECT '[' || current_setting('shop.nested') || ']';
ROLLBACK;
SET shop.reset = '1';
RESET ALL;
SET shop.discarded = '1';
DISCARD ALL;
SELECT name, current_setting('shop.' || name) FROM unnest('{local,undone,nested,reset,discarded}'::text[]) name;
