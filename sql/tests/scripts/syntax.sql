-- Syntax beyond the common forms.
CREATE TABLE t (id int PRIMARY KEY GENERATED ALWAYS AS IDENTITY, a int, b text, live boolean);
INSERT INTO t (a, b, live) VALUES (1, 'Ada', true), (2, 'Bob', false), (3, NULL, true);
INSERT INTO t (id, a) VALUES (10, 4);
INSERT INTO t (id, a) OVERRIDING SYSTEM VALUE VALUES (10, 4) RETURNING id;
SELECT -2 ^ 2, ~ 1 + 2, @ -3 + 1, 2 * 3 ^ 2, 1 IS NULL = false, 'a' || 'b' ~ 'ab', 1 << 2 + 1, 1 | 2 & 4;
SELECT '{"x": 1}'::jsonb || '{"x": 2}'::jsonb -> 'x';
SELECT 'a' ~ 'a' || 'b';
SELECT 2 OPERATOR(pg_catalog.*) 3 + 4;
SELECT id FROM t WHERE a::bigint BETWEEN 2 AND 3 AND live ORDER BY 1;
SELECT id FROM t WHERE a BETWEEN SYMMETRIC 3 AND 2 ORDER BY 1;
SELECT id FROM t WHERE a NOT BETWEEN SYMMETRIC 3 AND 2 ORDER BY 1;
SELECT id FROM t WHERE b COLLATE "C" BETWEEN 'A' AND 'B' ORDER BY 1;
SELECT id FROM t WHERE b ISNULL AND a NOTNULL ORDER BY id USING >;
SELECT id FROM t WHERE b LIKE ANY (ARRAY['A%', 'C%']) OR b NOT ILIKE ALL (ARRAY['a%', 'c%']) ORDER BY 1;
SELECT id FROM t WHERE id IN ((SELECT a FROM t WHERE a > 1)) ORDER BY 1;
SELECT ((SELECT 2) UNION SELECT 2), substring('abcde' FOR 2), substring('abcde' FOR 2 FROM 3), trim(LEADING FROM ' a '), trim('xax', 'x');
SELECT 'con'
  'tinued', E'\x41\u00e9', U&'d\0061t', $q$it's$q$;
SELECT current_schema, count(t.*) FROM t;
SELECT a, live, count(*) FROM t GROUP BY GROUPING SETS (ROLLUP (live), (a), ()) ORDER BY 1, 2, 3;
SELECT a, live FROM t GROUP BY (a, live) ORDER BY 1;
SELECT x.id, y.id, z.id FROM t x LEFT JOIN t y JOIN t z ON z.id = y.id + 1 ON y.id = x.id + 1 ORDER BY 1;
SELECT count(*) FROM t x CROSS JOIN t y RIGHT JOIN t z ON z.id = x.id + 1;
WITH w AS (SELECT 1 AS n) (TABLE w) UNION ALL SELECT n + 1 FROM w ORDER BY 1 DESC FETCH FIRST (1 + 1) ROWS ONLY;
SELECT DEFAULT;
SELECT 1 LIMIT 1 LIMIT 2;
SELECT abs(*);
SELECT sum(DISTINCT a) OVER () FROM t;
SELECT sum(a) OVER (ROWS BETWEEN UNBOUNDED FOLLOWING AND CURRENT ROW) FROM t;
UPDATE t SET (a, b) = ROW(a + 10, DEFAULT) WHERE id = 10 RETURNING a, b;

-- ON CONFLICT infers expression indexes and partial indexes.
CREATE TABLE u (name text, n int, live boolean);
CREATE UNIQUE INDEX u_lower ON u (lower(name));
CREATE UNIQUE INDEX u_live ON u (n) WHERE live AND n > 0;
INSERT INTO u VALUES ('Ada', 1, true);
INSERT INTO u VALUES ('ADA', 2, true) ON CONFLICT (lower(name)) DO UPDATE SET n = excluded.n RETURNING *;
INSERT INTO u VALUES ('ada', 3, true) ON CONFLICT ((LOWER(u.name))) DO NOTHING RETURNING *;
INSERT INTO u VALUES ('Bob', 2, true) ON CONFLICT (n) WHERE n > 0 AND live DO UPDATE SET name = excluded.name RETURNING *;
INSERT INTO u VALUES ('Cy', 2, false) ON CONFLICT (n) WHERE live AND n > 0 DO NOTHING RETURNING *;
INSERT INTO u VALUES ('Di', 2, true) ON CONFLICT (n) WHERE live DO NOTHING;
INSERT INTO u VALUES ('Di', 2, true) ON CONFLICT (upper(name)) DO NOTHING;
INSERT INTO u VALUES ('Di', 2, true) ON CONFLICT (lower(name)) DO NOTHING;

-- Stored definitions mean what the statement meant.
CREATE TABLE p (a int CHECK (-a ^ 2 > 0), b int DEFAULT ~ 1 + 2, c float8 GENERATED ALWAYS AS (-a ^ 2) STORED);
INSERT INTO p (a) VALUES (3) RETURNING *;
CREATE VIEW v AS SELECT -a ^ 2 AS s, - - a AS n, position('b' IN 'ab') AS p, overlay('abc' PLACING 'x' FROM 2) AS o FROM p;
TABLE v;
CREATE VIEW changing AS WITH d AS (DELETE FROM p RETURNING a) SELECT a FROM d;
CREATE TABLE copied (x, y) AS SELECT 1, 2, 3 AS z;
SELECT x, y, z FROM copied;
CREATE TABLE twice AS SELECT 1 AS a, 2 AS a;
CREATE SEQUENCE s CYCLE MAXVALUE 9 START 5 AS smallint;
ALTER SEQUENCE s INCREMENT -1 RESTART 7;
ALTER SEQUENCE s RENAME TO r;
SELECT nextval('r'), nextval('r');
ALTER INDEX IF EXISTS nothing RENAME TO other;
ANALYZE t, u;

BEGIN;
DECLARE c SCROLL CURSOR FOR SELECT id FROM t ORDER BY id;
MOVE FORWARD 2 IN c;
FETCH c;
MOVE LAST IN c;
FETCH -1 FROM c;
COMMIT;
SELECT 1 BETWEEN 2 AND 3 OR NOT true, 1 NOT BETWEEN 0 AND 2 OR false OR NOT EXISTS (SELECT WHERE false);
SELECT a + b FROM (SELECT t.* AS q FROM (VALUES (1, 2)) AS t (a, b)) AS z;
CREATE TABLE twice (id int PRIMARY KEY, up int REFERENCES twice ON DELETE CASCADE ON DELETE RESTRICT);
