-- database: ENCODING = 'UTF8' LOCALE_PROVIDER = icu LOCALE = 'en_US.UTF-8' ICU_LOCALE = 'en-US'
SELECT datlocprovider, datcollate, datctype, daticulocale, datcollversion = pg_database_collation_actual_version(oid), current_setting('lc_collate')
FROM pg_database WHERE datname = current_database();
CREATE EXTENSION citext;
CREATE TABLE t (w text PRIMARY KEY, n int);
INSERT INTO t SELECT w, n % 3 FROM unnest('{a,A,b,B,é,E,f,Z,_z,10,9,a/b,a.b,""}'::text[]) WITH ORDINALITY u (w, n);
SELECT ARRAY(SELECT w FROM t ORDER BY w), ARRAY(SELECT w FROM t ORDER BY w COLLATE "C"), ARRAY(SELECT w FROM t ORDER BY w::name DESC);
SELECT ARRAY(SELECT w FROM t ORDER BY w::citext, n), ARRAY(SELECT w FROM t ORDER BY to_jsonb(w)), ARRAY(SELECT w FROM t ORDER BY ARRAY[w]);
SELECT ARRAY(SELECT w FROM t ORDER BY (n, w)), ARRAY(SELECT w FROM t ORDER BY t), ARRAY(SELECT w FROM t ORDER BY (SELECT w));
SELECT 'a' < 'B', 'a'::name < 'B', 'B' BETWEEN 'a' AND 'c', greatest('a', 'B'), least('a', 'B', NULL), 'B' > ALL ('{a,b}'), width_bucket('B', '{a,b,c}'::text[]);
SELECT upper('éß'), upper('éß' COLLATE "C"), 'É' ILIKE 'é', 'É' ILIKE 'é' COLLATE "C";
SELECT 'B' UNION SELECT 'a' ORDER BY 1;
VALUES ('B'), ('a') ORDER BY 1;
SELECT min(w), max(w), max(DISTINCT w), max(ARRAY[w]), array_agg(DISTINCT w), json_agg(DISTINCT w), string_agg(w, '' ORDER BY w DESC) FROM t;
SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY w), percentile_disc('{0.4,1}'::float8[]) WITHIN GROUP (ORDER BY w), rank('c') WITHIN GROUP (ORDER BY w) FROM t;
SELECT w, rank() OVER (ORDER BY w), max(w) OVER (PARTITION BY n), min(w) OVER (ORDER BY n, w ROWS 1 PRECEDING) FROM t ORDER BY 1;
SELECT n, max(w) FROM t GROUP BY n HAVING max(w) > 'b' ORDER BY max(w);
SELECT DISTINCT left(w, 1) FROM t ORDER BY 1 OFFSET 4 FETCH FIRST 2 ROWS WITH TIES;
SELECT DISTINCT ON (upper(w)) w FROM t ORDER BY upper(w), w DESC;
SELECT w FROM t WHERE w >= ALL (SELECT w FROM t) ORDER BY w FOR UPDATE;
WITH RECURSIVE r (w) AS (SELECT w FROM t WHERE n = 1 UNION ALL SELECT w || 'x' FROM r WHERE w = 'a') SEARCH DEPTH FIRST BY w SET o SELECT w FROM r ORDER BY o;

-- Indexes, statistics and fragments.
CREATE TABLE big (k text PRIMARY KEY, v varchar(20), n int, unindexed text);
INSERT INTO big SELECT w || i, i % 50 || w, i, w || i % 7 FROM t, generate_series(100, 299) i;
CREATE INDEX ordered ON big (v, k);
ANALYZE big;
CREATE FUNCTION reads(query text, index text) RETURNS bool LANGUAGE plpgsql SET enable_seqscan = off SET trandb.disabled_rules = '' AS $$
DECLARE line text; plan text := '';
BEGIN
  FOR line IN EXECUTE 'EXPLAIN ' || query LOOP plan := plan || line; END LOOP;
  RETURN plan ~ index AND plan !~ 'Sort';
END $$;
SELECT query, reads('SELECT * FROM big ' || query, index) FROM (VALUES
  ('WHERE k = ''a100''', 'big_pkey'), ('ORDER BY k DESC LIMIT 3', 'big_pkey'), ('WHERE v IN (''1a'', ''1A'')', 'ordered'),
  ('WHERE v BETWEEN ''1a'' AND ''1B''', 'ordered'), ('WHERE (v, k) > (''1a'', ''a201'') ORDER BY v, k LIMIT 3', 'ordered'),
  ('WHERE v = ''1a'' ORDER BY k LIMIT 1', 'ordered'), ('ORDER BY v COLLATE "C" LIMIT 1', 'ordered')) c (query, index);
SELECT reads('SELECT max(v) FROM big', 'ordered');
SELECT v, k FROM big WHERE (v, k) > ('1a', 'a201') ORDER BY v, k LIMIT 3;
SELECT v, k FROM big WHERE v > '1a' OR v = '1a' AND k > 'a201' ORDER BY v, k LIMIT 3;
SELECT v, k FROM big WHERE (v, k COLLATE "C") > ('1a', 'B') ORDER BY v, k LIMIT 1;
SELECT count(*) FROM big WHERE v BETWEEN '1a' AND '1B';
SELECT count(*) FROM big WHERE k COLLATE "C" BETWEEN 'A' AND 'a';
SELECT count(*) FROM big WHERE k LIKE 'Z%';
SELECT min(k), max(k), max(v) FROM big;
CREATE INDEX pattern ON big (k text_pattern_ops);
CREATE INDEX lowered ON big (lower(k)) WHERE v > '4B';
SELECT reads('SELECT * FROM big WHERE k LIKE ''a19%''', 'pattern'), count(*) FROM big WHERE k LIKE 'a19%';
SELECT k FROM big WHERE lower(k) = 'b104' AND v > '4a' ORDER BY k;
SELECT n % 2, min(unindexed), max(unindexed), count(*) FROM big WHERE unindexed > 'b' GROUP BY 1 ORDER BY 1;
SELECT unindexed, n FROM big ORDER BY unindexed DESC, n LIMIT 2;
SELECT md5(string_agg(k, '')) FROM (SELECT k FROM big ORDER BY unindexed, n DESC) s;
SELECT bounds[cardinality(bounds)] FROM (SELECT histogram_bounds::text::text[] bounds FROM pg_stats WHERE tablename = 'big' AND attname = 'k') s;
DELETE FROM big WHERE k > 'b';
SELECT count(*), max(k) FROM big;

-- Partitions.
CREATE TABLE ranged (w text PRIMARY KEY) PARTITION BY RANGE (w);
CREATE TABLE low PARTITION OF ranged FOR VALUES FROM ('a') TO ('B');
CREATE TABLE high PARTITION OF ranged FOR VALUES FROM ('b') TO (MAXVALUE);
CREATE TABLE high PARTITION OF ranged FOR VALUES FROM ('B') TO (MAXVALUE);
CREATE TABLE rest PARTITION OF ranged DEFAULT;
INSERT INTO ranged SELECT w FROM t;
INSERT INTO low VALUES ('Bb');
INSERT INTO low VALUES ('Ab');
SELECT tableoid::regclass::text, array_agg(w ORDER BY w) FROM ranged GROUP BY 1 ORDER BY 1;
SELECT ARRAY(SELECT w FROM ranged WHERE w >= 'b' ORDER BY 1), ARRAY(SELECT w FROM ranged WHERE w COLLATE "C" < 'a' ORDER BY 1),
  ARRAY(SELECT w FROM ranged WHERE w LIKE 'Z%'), ARRAY(SELECT w FROM ranged WHERE w IN ('b', 'é') ORDER BY 1);
SELECT pg_get_expr(relpartbound, oid) FROM pg_class WHERE relname = 'low';
CREATE TABLE by_bytes (w text) PARTITION BY RANGE (w COLLATE "C");
CREATE TABLE capitals PARTITION OF by_bytes FOR VALUES FROM ('A') TO ('a');
INSERT INTO by_bytes VALUES ('Z');
INSERT INTO by_bytes VALUES ('b');
SELECT *, pg_get_partkeydef('by_bytes'::regclass) FROM by_bytes WHERE w > 'b';
-- differs: ranges compare their bounds by bytes.
-- trandb: ERROR:  0A000
CREATE TYPE span AS RANGE (subtype = text);
CREATE TYPE byte_span AS RANGE (subtype = text, collation = "C");
SELECT byte_span('B', 'a') @> 'Z'::text;
