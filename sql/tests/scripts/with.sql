CREATE TABLE jobs (id int PRIMARY KEY, what text);
CREATE TABLE done (id int PRIMARY KEY, what text, at int DEFAULT 1);
INSERT INTO jobs SELECT n, 'job ' || n FROM generate_series(1, 6) AS n;
WITH next AS (SELECT min(id) AS id FROM jobs) DELETE FROM jobs USING next WHERE jobs.id = next.id RETURNING what;
WITH moved AS (DELETE FROM jobs WHERE id < 4 RETURNING *) INSERT INTO done (id, what) SELECT id, what FROM moved;
SELECT * FROM done ORDER BY id;
WITH moved AS (DELETE FROM jobs WHERE id = 4 RETURNING id, what), kept AS (INSERT INTO done SELECT * FROM moved RETURNING id, at) SELECT kept.*, moved.what FROM kept JOIN moved USING (id);
WITH nobody AS (UPDATE done SET at = at + 1) SELECT 1;
SELECT * FROM done ORDER BY id;
WITH other AS (SELECT 9 AS n) UPDATE done SET at = n FROM other WHERE id = 2 RETURNING *;
WITH other AS (SELECT 8 AS n) UPDATE done SET at = (SELECT n FROM other) WHERE id = 3;
WITH new (id, what) AS (VALUES (5, 'five'), (7, 'seven')) MERGE INTO jobs USING new ON jobs.id = new.id WHEN MATCHED THEN UPDATE SET what = new.what WHEN NOT MATCHED THEN INSERT VALUES (new.id, new.what);
SELECT * FROM jobs ORDER BY id;
SELECT * FROM (WITH d AS (DELETE FROM jobs RETURNING *) SELECT * FROM d) AS s;
WITH d AS (DELETE FROM jobs WHERE id = 5 RETURNING id) SELECT count(*) FROM jobs;
WITH d AS (DELETE FROM jobs WHERE id = 99) INSERT INTO done VALUES (1, 'one', 1), (1, 'again', 1);
SELECT count(*) FROM done;
SELECT id, what INTO copied FROM done WHERE id > 2;
SELECT * FROM copied ORDER BY id;
SELECT id % 2 AS odd, what, grouping(id % 2), grouping(id % 2, what), count(*) FROM done GROUP BY ROLLUP (id % 2, what) ORDER BY 1, 2, 3;
SELECT grouping(id) FROM done GROUP BY what;
SELECT percentile_cont(0.5) WITHIN GROUP (ORDER BY id), percentile_disc(0.5) WITHIN GROUP (ORDER BY id), percentile_disc(0.9) WITHIN GROUP (ORDER BY what DESC), mode() WITHIN GROUP (ORDER BY at) FROM done;
SELECT percentile_cont(0.25) WITHIN GROUP (ORDER BY s), percentile_cont(0.3) WITHIN GROUP (ORDER BY n) FILTER (WHERE n > 1) FROM (VALUES (interval '1 hour', 1.5), ('2 hours', 2), (NULL, 4)) AS v (s, n);
SELECT percentile_cont(2) WITHIN GROUP (ORDER BY id) FROM done;
SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY id) FROM done WHERE false;
SELECT pg_sleep(0.01), num_nulls(1, NULL, NULL), num_nonnulls(1, NULL), regexp_count('banana', 'an');
-- Quotes stay where they are.
CREATE TABLE precious (a int);
SELECT '\''; DROP TABLE precious; --' AS a, 'a''''b' AS b INTO quoted;
SELECT * FROM quoted;
CREATE TABLE quoted_too AS SELECT '\''; DROP TABLE precious; --' AS a;
CREATE VIEW quotes AS SELECT '\''; DROP TABLE precious; --' AS a, 'x''''y' AS b, E'\\''z' AS c;
SELECT * FROM quotes;
SELECT count(*) FROM precious;
-- A view does not see what the statement names.
CREATE VIEW ids AS SELECT id FROM jobs;
WITH jobs AS (SELECT 99 AS id) INSERT INTO done (id) SELECT id FROM ids WHERE id = 99;
WITH gone AS (WITH jobs AS (SELECT 3 AS id) DELETE FROM done USING jobs WHERE done.id = jobs.id RETURNING done.id) SELECT * FROM gone;
INSERT INTO done VALUES (50) RETURNING (SELECT count(*) FROM done);
INSERT INTO done VALUES (51) RETURNING (SELECT count(*) FROM jobs WHERE id < 0);
-- differs: the query of an INSERT may have a data-modifying CTE too.
-- trandb:
INSERT INTO done WITH d AS (DELETE FROM jobs RETURNING id) SELECT 60 + count(*) FROM jobs;
