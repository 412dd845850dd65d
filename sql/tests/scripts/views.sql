-- Views keep their meaning when the relations that they read change.
CREATE TABLE a (id int, x int, spare text);
CREATE TABLE b (id int, y int);
INSERT INTO a VALUES (1, 10, 'a'), (2, 20, 'b');
INSERT INTO b VALUES (1, 100), (3, 300);
CREATE VIEW joined AS SELECT x, y FROM a JOIN b USING (id);
CREATE VIEW natural_join AS SELECT x, y FROM a NATURAL JOIN b;
CREATE VIEW correlated AS SELECT x FROM a WHERE EXISTS (SELECT FROM b WHERE y = x * 10);
CREATE VIEW grouped AS SELECT y / 1000 AS z, count(*) FROM b GROUP BY z;
CREATE VIEW aliased AS SELECT p, q FROM a AS t (p, q, r);
CREATE VIEW self_join AS SELECT l.x, r.x AS next FROM a l JOIN a r ON r.id = l.id + 1;
CREATE VIEW star AS SELECT * FROM b;
CREATE VIEW nested AS SELECT s.id, x FROM star s JOIN a ON a.id = s.id;
CREATE MATERIALIZED VIEW stored AS SELECT x, y FROM a, b WHERE a.id = b.id;
CREATE VIEW everything AS
    SELECT 'joined' AS name, x, y::bigint FROM joined UNION ALL SELECT 'natural', * FROM natural_join
    UNION ALL SELECT 'correlated', x, 0 FROM correlated UNION ALL SELECT 'grouped', * FROM grouped
    UNION ALL SELECT 'aliased', * FROM aliased UNION ALL SELECT 'self', * FROM self_join
    UNION ALL SELECT 'star', * FROM star UNION ALL SELECT 'nested', * FROM nested UNION ALL SELECT 'stored', * FROM stored;
SELECT * FROM everything ORDER BY 1, 2;

-- New columns capture no names.
ALTER TABLE b ADD x int DEFAULT 7, ADD z serial, ADD x_1 int;
ALTER TABLE a ADD z int DEFAULT 9, ADD y int;
CREATE OR REPLACE VIEW star AS SELECT id, y, x FROM b;
CREATE OR REPLACE VIEW star AS SELECT id FROM b;
REFRESH MATERIALIZED VIEW stored;
SELECT * FROM everything ORDER BY 1, 2;

-- Only the columns that a view uses depend on it.
ALTER TABLE a ALTER spare TYPE int USING 1;
ALTER TABLE a DROP spare, DROP z;
ALTER TABLE a DROP x;
ALTER TABLE a DROP id;
ALTER TABLE a ALTER x TYPE text;
SELECT * FROM everything ORDER BY 1, 2;

-- Renames, also those that exchange names.
ALTER TABLE a RENAME x TO "Old X";
ALTER TABLE a RENAME id TO x;
ALTER TABLE b RENAME y TO id2;
ALTER TABLE a RENAME TO c;
ALTER TABLE b RENAME TO a;
ALTER TABLE c RENAME TO b;
ALTER VIEW star RENAME TO moon;
ALTER MATERIALIZED VIEW stored RENAME TO kept;
CREATE TABLE c (id int);
REFRESH MATERIALIZED VIEW kept;
SELECT * FROM everything ORDER BY 1, 2;
BEGIN;
ALTER TABLE a DROP id2 CASCADE;
SELECT viewname FROM pg_views WHERE schemaname = 'public' ORDER BY 1;
ROLLBACK;
SELECT count(*) FROM everything;

-- A dropped column leaves a list of aliases.
CREATE TABLE wide (a int, b int, c int);
INSERT INTO wide VALUES (1, 2, 3);
CREATE VIEW last_one AS SELECT r FROM wide w (p, q, r);
ALTER TABLE wide DROP a;
ALTER TABLE wide DROP b, ADD r int, ADD a int;
SELECT * FROM last_one;

-- A record has the columns that its table has now.
CREATE VIEW records AS SELECT to_jsonb(wide) FROM wide;
ALTER TABLE wide RENAME c TO d;
ALTER TABLE wide DROP a;
SELECT * FROM records, last_one;

CREATE SCHEMA s;
CREATE TYPE s.mood AS ENUM ('sad', 'glad');
CREATE TABLE s.t (m s.mood);
INSERT INTO s.t VALUES ('sad'), ('glad');
CREATE VIEW s.inner_view AS SELECT t.m FROM s.t WHERE m > 'sad'::s.mood;
CREATE VIEW outer_view AS SELECT * FROM s.inner_view;
ALTER SCHEMA s RENAME TO r;
SELECT * FROM outer_view;
CREATE TEMP TABLE scratch (a int);
CREATE TEMP VIEW of_scratch AS SELECT * FROM scratch;
ALTER TABLE scratch RENAME TO pad;
ALTER TABLE pad RENAME a TO b;
SELECT count(a) FROM of_scratch;
