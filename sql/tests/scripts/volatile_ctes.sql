-- A volatile WITH query runs only as far as it is read, however often it is read.
CREATE SEQUENCE s;
CREATE TABLE t (k int PRIMARY KEY);
INSERT INTO t SELECT generate_series(1, 3000);
WITH w AS (SELECT nextval('s') AS n FROM t) (SELECT n FROM w LIMIT 2) UNION ALL (SELECT n FROM w LIMIT 3);
SELECT currval('s');
WITH w AS (SELECT nextval('s') AS n FROM t) SELECT (SELECT n FROM w LIMIT 1), (SELECT n FROM w OFFSET 1 LIMIT 1);
SELECT currval('s');
WITH w AS (SELECT nextval('s') AS n FROM t) SELECT EXISTS (SELECT FROM w), EXISTS (SELECT FROM w WHERE n % 4 = 0);
SELECT currval('s');
WITH w AS (SELECT nextval('s') AS n FROM t) SELECT n FROM w UNION ALL SELECT n FROM w LIMIT 2;
SELECT currval('s');
WITH w AS (SELECT nextval('s') AS n FROM t) SELECT CASE WHEN k > 1 THEN (SELECT max(n) FROM w) END FROM t WHERE k = 1;
SELECT currval('s');
-- Through another WITH query.
WITH w AS (SELECT nextval('s') AS n FROM t), v AS (SELECT n + 1 AS m FROM w) (SELECT m FROM v LIMIT 1) UNION ALL (SELECT m FROM v LIMIT 2);
SELECT currval('s');
-- One reader stops early, and the other reads the same rows to the end.
WITH w AS (SELECT nextval('s') AS n FROM t) SELECT (SELECT n FROM w LIMIT 1), count(*), min(n), max(n) FROM w;
WITH w AS (SELECT nextval('s') AS n FROM t) (SELECT n FROM w LIMIT 1) UNION ALL SELECT sum(n) FROM w;
WITH w AS (SELECT nextval('s') AS n, repeat('x', 1000) AS filler FROM t) SELECT count(*), sum(a.n - b.n), max(length(b.filler)) FROM w a JOIN w b USING (n);
-- It runs again for each outer row.
SELECT k, (WITH w AS (SELECT nextval('s') + k AS n FROM generate_series(1, 9)) SELECT (SELECT n FROM w LIMIT 1) - (SELECT n FROM w OFFSET 1 LIMIT 1)) FROM t WHERE k < 4 ORDER BY k;
SELECT currval('s');
-- A recursive one ends through the limits of its readers.
WITH RECURSIVE w (n) AS (SELECT nextval('s') UNION ALL SELECT nextval('s') FROM w) (SELECT n FROM w LIMIT 1) UNION ALL (SELECT n FROM w LIMIT 2);
SELECT currval('s');
-- In a statement that changes rows.
WITH w AS (SELECT nextval('s') AS n FROM generate_series(1, 9)) INSERT INTO t (SELECT n FROM w LIMIT 1) UNION ALL (SELECT -n FROM w LIMIT 2);
SELECT currval('s');
WITH w AS (SELECT k, nextval('s') FROM t WHERE k > 2998) INSERT INTO t SELECT k + 20000 FROM w UNION ALL SELECT k + 40000 FROM w;
SELECT count(*), currval('s') FROM t;
-- In a cursor.
BEGIN;
DECLARE c CURSOR FOR WITH w AS (SELECT nextval('s') AS n FROM t) SELECT n FROM w UNION ALL SELECT n FROM w;
FETCH 2 FROM c;
SELECT currval('s');
MOVE 3009 IN c;
FETCH 1 FROM c;
SELECT currval('s');
COMMIT;
