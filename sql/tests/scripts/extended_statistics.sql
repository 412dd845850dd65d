CREATE TABLE places AS SELECT n % 20 AS zip, n % 10 AS city, nullif(n % 2, 0)::varchar AS state, '{}'::json AS extra FROM generate_series(1, 400) n;
CREATE FUNCTION estimate(query text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE line text;
BEGIN
  EXECUTE 'EXPLAIN ' || query INTO line;
  RETURN substring(line FROM 'rows=(\d+)');
END $$;
CREATE FUNCTION half(n int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS 'BEGIN RETURN n / 2; END';
CREATE VIEW estimates AS SELECT estimate('SELECT * FROM places WHERE zip = 3 AND city = 3') AS consistent,
  estimate('SELECT * FROM places WHERE zip = 3 AND city = 4') AS contradictory,
  estimate('SELECT * FROM places WHERE city IN (1, 3) AND state = ''1''') AS listed,
  estimate('SELECT count(*) FROM places GROUP BY city, state') AS groups;
CREATE STATISTICS related (dependencies, ndistinct) ON state, zip, city FROM places;
SELECT count(*) FROM pg_stats_ext;
ANALYZE places;
SELECT * FROM estimates;
CREATE STATISTICS frequent (mcv) ON zip, city FROM places;
CREATE STATISTICS difference ON (zip - city) FROM places;
CREATE STATISTICS mixed ON half(city), state FROM places;
ANALYZE places;
SELECT * FROM estimates;
SELECT estimate('SELECT * FROM places WHERE zip - city = 10'), estimate('SELECT count(*) FROM places GROUP BY zip - city');
SELECT estimate('SELECT * FROM places WHERE zip < 5 AND city < 5');
SELECT stxname, stxkeys, stxkind, stxstattarget, pg_get_statisticsobjdef(oid), pg_get_statisticsobjdef_columns(oid), pg_get_statisticsobjdef_expressions(oid)
  FROM pg_statistic_ext ORDER BY 1;
SELECT * FROM pg_stats_ext ORDER BY statistics_name;
SELECT statistics_name, expr, null_frac, n_distinct, most_common_vals, most_common_freqs FROM pg_stats_ext_exprs ORDER BY 1;
CREATE STATISTICS related ON zip, city FROM places;
CREATE STATISTICS IF NOT EXISTS related ON zip, city FROM places;
CREATE STATISTICS bad ON zip FROM places;
CREATE STATISTICS bad ON zip, zip FROM places;
CREATE STATISTICS bad ON zip, missing FROM places;
CREATE STATISTICS bad ON zip, extra FROM places;
CREATE STATISTICS bad (other) ON zip, city FROM places;
CREATE STATISTICS bad (mcv) ON (zip + 1) FROM places;
CREATE STATISTICS bad ON zip, ((SELECT 1)) FROM places;
CREATE STATISTICS bad ON zip, sum(city) FROM places;
CREATE STATISTICS bad ON zip, city, state, (zip + 1), (zip + 2), (zip + 3), (zip + 4), (zip + 5), (zip + 6) FROM places;
CREATE STATISTICS bad ON listed, groups FROM estimates;
CREATE STATISTICS bad ON a, b FROM missing;
ALTER STATISTICS frequent SET STATISTICS -2;
ALTER STATISTICS frequent SET STATISTICS 3;
ANALYZE places;
SELECT most_common_freqs FROM pg_stats_ext WHERE statistics_name = 'frequent';
ALTER STATISTICS frequent SET STATISTICS -1;
ALTER STATISTICS frequent RENAME TO related;
ALTER STATISTICS frequent RENAME TO places;
COMMENT ON STATISTICS places IS 'by zip code';
CREATE SCHEMA apart;
ALTER STATISTICS related SET SCHEMA apart;
ALTER TABLE places RENAME city TO town;
ALTER TABLE places ALTER zip TYPE numeric;
ALTER TABLE places ALTER zip TYPE text;
CREATE TABLE copied (first int, LIKE places INCLUDING ALL);
SELECT pg_get_statisticsobjdef(oid), stxkeys, stxstattarget, obj_description(oid, 'pg_statistic_ext'), pg_statistics_obj_is_visible(oid) FROM pg_statistic_ext ORDER BY 1;
DROP SCHEMA apart;
DROP SCHEMA apart CASCADE;
DROP FUNCTION half;
DROP FUNCTION half CASCADE;
ALTER TABLE copied DROP COLUMN zip;
DROP STATISTICS missing;
DROP STATISTICS IF EXISTS missing, nowhere.missing;
-- An object has its own owner. Only the owner of the table sees the data.
ANALYZE places;
CREATE ROLE statistician;
ALTER STATISTICS places OWNER TO statistician;
SELECT stxname, stxowner::regrole FROM pg_statistic_ext ORDER BY 1;
SET ROLE statistician;
SELECT (SELECT count(*) FROM pg_stats_ext), (SELECT count(*) FROM pg_stats_ext_exprs);
CREATE STATISTICS bad ON zip, town FROM places;
DROP STATISTICS difference;
COMMENT ON STATISTICS difference IS 'mine';
ALTER STATISTICS places SET STATISTICS 5;
RESET ROLE;
DROP ROLE statistician;
REASSIGN OWNED BY statistician TO trandb;
ALTER STATISTICS difference OWNER TO statistician;
DROP OWNED BY statistician;
DROP ROLE statistician;
SELECT stxname, stxowner::regrole, stxstattarget FROM pg_statistic_ext;
DROP STATISTICS places;
SELECT count(*) FROM pg_statistic_ext_data;
CREATE TABLE parted (zip int, city int) PARTITION BY LIST (zip);
CREATE TABLE rest PARTITION OF parted DEFAULT;
INSERT INTO parted SELECT zip, town FROM places;
CREATE STATISTICS inherited ON zip, city FROM parted;
ANALYZE parted;
-- differs: the object of a partitioned table is collected for each partition
-- trandb: 20
SELECT estimate('SELECT * FROM rest WHERE zip = 3 AND city = 3');
