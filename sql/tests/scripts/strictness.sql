-- Statements that must not be accepted and then ignored, and names that must keep their case.
CREATE TABLE t (a int, b int GENERATED ALWAYS AS (a + 1) STORED);
CREATE VIEW v AS SELECT a FROM t;
-- differs: release 7e9e899 accepted this.
CREATE TABLE required (a int NOT NULL NULL);
-- differs: release 7e9e899 accepted this.
CREATE TABLE last_default (a int DEFAULT 1 DEFAULT 2);
CREATE TABLE bad (a int) WITH (fillfactor = 5);
CREATE TABLE good (a int NOT NULL NOT NULL) WITH (fillfactor = 70);
ALTER VIEW t SET SCHEMA public;
ALTER SEQUENCE v SET SCHEMA public;
ALTER MATERIALIZED VIEW t SET SCHEMA public;
ALTER TABLE v RENAME TO w;
VACUUM missing;
-- differs: release 7e9e899 accepted this.
VACUUM (bogus) t;
VACUUM (FULL, VERBOSE false, ANALYZE) t (a);
ANALYZE t (missing);
SELECT pg_get_viewdef('w') IS NOT NULL, pg_get_viewdef('public.w', true) IS NOT NULL, pg_get_viewdef('w'::regclass) IS NOT NULL;
SELECT INTERVAL '1.5' HOUR, INTERVAL '1.5' DAY, INTERVAL '90.5' MINUTE, INTERVAL '1.5' SECOND, INTERVAL '1.5' YEAR, INTERVAL '-1.5' MONTH;
CREATE SCHEMA "Mixed Case";
CREATE TABLE "Mixed Case".found (a int);
SET search_path = 'Mixed Case', Public;
SHOW search_path;
SELECT current_schema(), count(*) FROM found;
SELECT set_config('search_path', '"Mixed Case"', false);
SELECT count(*) FROM found;
