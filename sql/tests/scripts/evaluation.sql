-- Volatile functions run in the order of the result, and only for the rows within the limit.
CREATE SEQUENCE s;
CREATE TABLE t (k int PRIMARY KEY, r int, name text);
INSERT INTO t VALUES (1, 30, 'abc'), (2, 20, 'abd'), (3, 10, 'ab');
CREATE INDEX ON t (name);
SELECT k, nextval('s') FROM t ORDER BY r;
SELECT k, nextval('s') FROM t ORDER BY r DESC LIMIT 1;
SELECT nextval('s') AS n, nextval('s') > 0 FROM t ORDER BY n DESC LIMIT 0;
SELECT nextval('s') AS n FROM t ORDER BY n DESC;
SELECT k, nextval('s') FROM t ORDER BY r LIMIT 1 OFFSET 1;
SELECT currval('s');
-- A volatile expression has one value for each row, wherever it is used.
SELECT count(*) FROM (SELECT gen_random_uuid() AS u FROM t) AS q WHERE u = u;
SELECT count(DISTINCT u) FROM (SELECT gen_random_uuid() AS u FROM t) AS q, t;
WITH w AS (SELECT nextval('s') AS n FROM t) SELECT count(*) FROM w WHERE n < 0;
SELECT currval('s');
SELECT count(*) FROM t WHERE k IN (SELECT nextval('s') - 12 FROM t);
SELECT currval('s');
-- A cast that cuts values cannot use the index.
SELECT k FROM t WHERE name::varchar(2) = 'ab' ORDER BY k;
-- Catalog tables are joined by their keys.
CREATE TABLE p (id int PRIMARY KEY);
CREATE TABLE c (p int REFERENCES p);
SELECT count(*) FROM (SELECT conrelid r, confrelid f, unnest(conkey) k FROM pg_constraint
  JOIN pg_class t ON t.oid = conrelid JOIN pg_namespace n ON n.oid = relnamespace WHERE contype = 'f' AND relname = 'c') s
JOIN pg_attribute a ON a.attrelid = r AND a.attnum = k JOIN pg_attribute b ON b.attrelid = f AND b.attnum = k JOIN pg_class x ON x.oid = f;
CREATE TEMP TABLE own (k int PRIMARY KEY, r int);
INSERT INTO own SELECT n, n % 7 FROM generate_series(1, 200) AS n;
CREATE INDEX ON own (r);
SELECT max(k), max(r) FROM own;
SELECT k FROM own WHERE k % 50 = 1 ORDER BY k DESC LIMIT 3;
SELECT count(*) FROM own WHERE r IN (1, 2, 9);
-- An index on local times serves comparisons with instants, also while the clocks change.
SET TIME ZONE 'Europe/Berlin';
CREATE TABLE times (s timestamp PRIMARY KEY);
INSERT INTO times SELECT day + n * interval '30 min' FROM generate_series(0, 8) AS n, unnest(ARRAY['2024-03-31', '2024-10-27']::timestamp[]) AS day;
-- With statistics, PostgreSQL reads the whole table. Its own index misses the times in the hour that is skipped.
ANALYZE times;
SELECT count(*) FROM times WHERE s >= '2024-10-27 02:45+02'::timestamptz;
SELECT count(*) FROM times WHERE s >= '2024-03-31 03:15+02'::timestamptz;
SELECT count(*) FROM times WHERE s = '2024-03-31 03:00+02'::timestamptz;
SELECT count(*) FROM times WHERE s < '2024-10-27 02:15+01'::timestamptz;
