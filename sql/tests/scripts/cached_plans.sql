-- No plan keeps the value of a literal that depends on the time.
CREATE TYPE visit AS (name text, at timestamptz);
CREATE FUNCTION in_sql() RETURNS timestamptz LANGUAGE sql AS $$ SELECT 'now'::timestamptz $$;
CREATE FUNCTION nested() RETURNS boolean LANGUAGE sql AS $$
  SELECT ('{NOW}'::timestamptz[])[1] = now() AND lower('[now,)'::tstzrange) = now() AND ('(a,now)'::visit).at = now()
    AND lower('{[now,)}'::tstzmultirange) = now() AND 'now'::time = localtime AND 'now'::timestamp = localtimestamp FROM (SELECT) AS s $$;
CREATE FUNCTION in_plpgsql() RETURNS boolean LANGUAGE plpgsql AS $$
BEGIN RETURN 'now'::timestamptz = now() AND (SELECT 'now'::timestamptz) = now(); END $$;
PREPARE is_now AS SELECT 'now'::timestamptz = now();
PREPARE given (timestamptz) AS SELECT $1 = now();
SELECT in_sql() = now(), nested();
SELECT in_plpgsql();
SELECT pg_sleep(0.002);
SELECT in_sql() = now(), nested();
-- differs: PostgreSQL keeps the time at which it planned the statement.
-- trandb: t
SELECT in_plpgsql();
-- differs: the same.
-- trandb: t
EXECUTE is_now;
BEGIN;
EXECUTE given ('now');
COMMIT;
-- Nor one that depends on the time zone or the date style.
CREATE FUNCTION noon() RETURNS numeric LANGUAGE sql AS $$ SELECT extract(epoch FROM '2020-01-01 12:00'::timestamptz) $$;
CREATE FUNCTION local_day() RETURNS boolean LANGUAGE sql AS $$ SELECT 'today'::date = current_date AND 'tomorrow'::date = current_date + 1 $$;
CREATE FUNCTION month_of() RETURNS numeric LANGUAGE sql AS $$ SELECT extract(month FROM ('{01/02/2020}'::date[])[1]) FROM (SELECT) AS s $$;
CREATE FUNCTION shown() RETURNS text LANGUAGE sql AS $$ SELECT '2020-01-01 12:00+00'::timestamptz::text || ' ' || '-1 2:03:04'::interval::text $$;
SELECT noon(), local_day(), month_of(), shown();
SET timezone = 'Pacific/Kiritimati';
SELECT noon(), local_day(), month_of(), shown();
SET timezone = 'Pacific/Pago_Pago';
SELECT noon(), local_day(), month_of(), shown();
SET datestyle = 'ISO, DMY';
SELECT noon(), local_day(), month_of(), shown();
SET intervalstyle = sql_standard;
SELECT shown();
RESET ALL;
CREATE FUNCTION noon_in_tokyo() RETURNS numeric LANGUAGE sql SET timezone = 'Asia/Tokyo' AS $$ SELECT noon() $$;
SELECT noon_in_tokyo();
SELECT noon();
-- Nor the result of a function that reads the session.
CREATE SCHEMA first;
CREATE SCHEMA second;
CREATE TABLE first.t (k int);
CREATE TABLE second.t (k int);
SET search_path = first;
SET default_text_search_config = english;
PREPARE state AS SELECT current_schema, 't'::regclass::oid = 'first.t'::regclass::oid, to_tsquery('dogs'), plainto_tsquery('cats'), (1.5::float8 / 7)::text;
EXECUTE state;
SET default_text_search_config = simple;
EXECUTE state;
SET search_path = second;
SET extra_float_digits = -10;
EXECUTE state;
RESET ALL;
CREATE ROLE plan_reader;
PREPARE who AS SELECT current_user = session_user, lower(current_user) = 'plan_reader';
EXECUTE who;
SET ROLE plan_reader;
EXECUTE who;
RESET ROLE;
DROP ROLE plan_reader;
-- A prepared statement with such a literal is planned again for each execution.
CREATE TABLE visits (at timestamptz, during tstzrange);
PREPARE visit AS INSERT INTO visits VALUES ('now', '[now,)');
EXECUTE visit;
SELECT pg_sleep(0.002);
EXECUTE visit;
-- differs: PostgreSQL keeps the time at which it prepared the statement.
-- trandb: 2|2
SELECT count(DISTINCT at), count(DISTINCT during) FROM visits;
