-- Comments, extensions, and the system tables about types, constraints and indexes.
CREATE SCHEMA addons;
CREATE EXTENSION citext SCHEMA addons;
CREATE EXTENSION citext;
CREATE EXTENSION IF NOT EXISTS plpgsql;
CREATE EXTENSION no_such_extension;
BEGIN;
CREATE EXTENSION pg_trgm;
ROLLBACK;
DROP EXTENSION pg_trgm;
CREATE EXTENSION "uuid-ossp" SCHEMA addons;
SELECT extname, extnamespace::regnamespace FROM pg_extension ORDER BY 1;
CREATE DOMAIN code AS varchar(4) NOT NULL CHECK (VALUE IS NOT NULL);
CREATE TYPE place AS (zip code, floors int[]);
CREATE TABLE sites (id int PRIMARY KEY, gone int, mail addons.citext, zip code, at place, term interval day, key uuid DEFAULT addons.uuid_nil(), UNIQUE (id, zip) INCLUDE (term)) PARTITION BY LIST (id);
ALTER TABLE sites DROP gone;
CREATE TABLE other_sites PARTITION OF sites DEFAULT;
DROP EXTENSION citext;
SELECT relname, relkind, relnatts, relispartition, reltype::regtype, pg_get_expr(relpartbound, oid) FROM pg_class WHERE relnamespace = 'public'::regnamespace ORDER BY 1;
SELECT typname, typtype, typcategory, typrelid::regclass, typelem::regtype, format_type(typbasetype, typtypmod) FROM pg_type WHERE typnamespace = 'public'::regnamespace ORDER BY 1;
SELECT attname, format_type(atttypid, atttypmod), attislocal, attinhcount FROM pg_attribute WHERE attrelid IN ('other_sites'::regclass, 'place'::regclass) AND attnum > 0 ORDER BY attrelid, attnum;
SELECT conname, contype, conislocal, conkey, pg_get_constraintdef(oid) FROM pg_constraint WHERE connamespace = 'public'::regnamespace ORDER BY 1;
SELECT indexdef FROM pg_indexes WHERE schemaname = 'public' ORDER BY 1;
SELECT column_name, ordinal_position, data_type, udt_schema, udt_name, domain_name, character_maximum_length, interval_type, is_nullable, column_default FROM information_schema.columns WHERE table_name = 'sites' ORDER BY 2;
SELECT 'varchar(3)[]'::regtype, 'char'::regtype, '"char"'::regtype, 'code[]'::regtype, 'float'::regtype, to_regtype('nothing');
CREATE VIEW zips AS SELECT zip FROM sites;
COMMENT ON VIEW zips IS 'kept';
COMMENT ON COLUMN zips.zip IS 'column';
COMMENT ON INDEX sites_pkey IS 'index';
COMMENT ON CONSTRAINT sites_pkey ON sites IS 'constraint';
COMMENT ON VIEW sites IS 'wrong kind';
COMMENT ON SCHEMA public IS NULL;
CREATE ROLE surveyor;
COMMENT ON ROLE surveyor IS 'role';
COMMENT ON DATABASE trandb IS 'database';
CREATE OR REPLACE VIEW zips AS SELECT zip, id FROM sites;
ALTER VIEW zips OWNER TO surveyor;
SELECT obj_description('zips'::regclass, 'pg_class'), col_description('zips'::regclass, 1), obj_description('public'::regnamespace, 'pg_namespace'), shobj_description('surveyor'::regrole, 'pg_authid');
SELECT shobj_description(oid, 'pg_database') FROM pg_database WHERE datname = current_database();
DROP VIEW zips;
SELECT classoid::regclass, description FROM pg_description WHERE description IN ('kept', 'column', 'index', 'constraint') ORDER BY 2;
SET ROLE surveyor;
CREATE EXTENSION unaccent;
COMMENT ON TYPE place IS 'not mine';
SELECT count(*) FROM information_schema.tables WHERE table_schema = 'public';
RESET ROLE;
DROP ROLE surveyor;
SELECT typname, typcategory, typelem, typinput = 'array_in'::regproc FROM pg_type WHERE typname IN ('int2vector', '_int2vector', 'oidvector', 'name', 'point') ORDER BY 1;
-- Built-in functions and operators have PostgreSQL's OIDs.
SELECT 'now'::regproc::oid, 'lower(text)'::regprocedure::oid, 870::regproc, 870::regprocedure, to_regproc('lower'), to_regprocedure('lower(int)');
SELECT 'lower'::regproc;
SELECT '+(int,int)'::regoperator::oid, 551::regoper, '-(NONE,int8)'::regoperator, '||/'::regoper, to_regoper('+'), to_regoperator('+(text,int)');
SELECT '+'::regoper;
SELECT '+'::regoperator;
SELECT proname, prokind, pg_get_function_arguments(oid), pg_get_function_result(oid), pg_function_is_visible(oid)
    FROM pg_proc WHERE proname IN ('jsonb_set', 'json_each', 'bool_or', 'ntile', 'concat') ORDER BY 1;
SELECT typinput, typreceive::text, typsend = 'array_send'::regproc FROM pg_type WHERE typname IN ('uuid', '_uuid') ORDER BY oid;
-- The domains of information_schema.
CREATE TABLE listed AS SELECT column_name, ordinal_position, is_nullable FROM information_schema.columns WHERE table_name = 'pg_group';
SELECT pg_typeof(column_name), pg_typeof(ordinal_position), pg_typeof(is_nullable), * FROM listed ORDER BY ordinal_position;
UPDATE listed SET is_nullable = 'MAY';
UPDATE listed SET ordinal_position = -1;
SELECT 'a'::information_schema.sql_identifier, '{1}'::information_schema.cardinal_number[], 'information_schema.time_stamp'::regtype;
SET search_path = information_schema;
CREATE VIEW public.answered AS SELECT 'NO'::yes_or_no AS answer, table_name FROM tables WHERE table_name = 'listed';
RESET search_path;
SELECT *, pg_get_viewdef('answered') FROM answered;
CREATE FUNCTION first_column() RETURNS information_schema.sql_identifier LANGUAGE plpgsql AS $$
DECLARE found_name information_schema.columns.column_name%TYPE; method pg_am%ROWTYPE;
BEGIN SELECT min(column_name::text) INTO found_name FROM listed; SELECT * INTO method FROM pg_am WHERE oid = 403;
RETURN found_name || method.amname; END $$;
SELECT first_column();
SELECT alias, mapdict::regdictionary FROM pg_ts_config_map JOIN ts_token_type(3722) ON tokid = maptokentype
    WHERE mapcfg = 'russian'::regconfig AND tokid < 4 ORDER BY 1;
-- The types of catalog columns.
GRANT SELECT ON listed TO PUBLIC;
ANALYZE listed;
SELECT pg_typeof(relacl), array_to_string(relacl, ' '), coalesce(relacl, acldefault('r', relowner)) @> '{=r/trandb}'::aclitem[] FROM pg_class WHERE relname = 'listed';
SELECT pg_typeof(histogram_bounds), histogram_bounds::text::int[] FROM pg_stats WHERE tablename = 'listed' AND attname = 'ordinal_position';
-- A system view does not read a temporary table of the same name as its source.
CREATE TEMPORARY TABLE pg_roles (rolname name);
SELECT usename FROM pg_user WHERE usename = current_user;
DROP TABLE pg_temp.pg_roles;
CREATE TABLE public.pg_cursors AS SELECT 'own' AS name;
-- differs: earlier releases had no such view, so the user's table is still found first.
-- trandb: own
SELECT name FROM pg_cursors;
CREATE VIEW open_cursors AS SELECT name FROM pg_catalog.pg_cursors;
-- The state of the session.
BEGIN;
DECLARE forward NO SCROLL CURSOR FOR SELECT 1;
SELECT * FROM open_cursors;
SELECT name, is_holdable, is_scrollable FROM pg_catalog.pg_cursors;
SET LOCAL statement_timeout = '1h';
SELECT setting, unit, vartype, source, reset_val FROM pg_settings WHERE name = 'statement_timeout';
CREATE TABLE counted (n int);
INSERT INTO counted VALUES (1), (2), (3);
DELETE FROM counted WHERE n = 1;
SELECT seq_scan, idx_scan, n_tup_ins, n_tup_upd, n_tup_del FROM pg_stat_xact_user_tables WHERE relname = 'counted';
ROLLBACK;
SELECT count(*) FROM open_cursors;
SELECT name FROM pg_settings WHERE short_desc IS NULL;
