-- Changes of many rows. The engine's tests also run this script with so little memory that every queue continues on disk.
CREATE TABLE log (n serial PRIMARY KEY, what text);
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    INSERT INTO log (what) VALUES (concat_ws(' ', TG_TABLE_NAME, TG_WHEN, TG_OP, OLD, NEW));
    RETURN coalesce(NEW, OLD);
END $$;

-- A scan that alternates with its writes, and scans that must not.
CREATE TABLE t (id int PRIMARY KEY, k int, v text);
CREATE INDEX ON t (k);
INSERT INTO t SELECT g, g, repeat('v', 60) FROM generate_series(1, 160) g;
CREATE VIEW totals AS SELECT count(*) AS rows, sum(id) AS ids, sum(k) AS ks, sum(length(v)) AS vs FROM t;
UPDATE t SET v = v || 'x';
UPDATE t SET k = k + 50 WHERE k > 40;
UPDATE t SET id = id + 1000 WHERE id > 40;
SELECT * FROM totals;
UPDATE t SET k = k + (SELECT max(k) FROM t) - (SELECT min(k) FROM t);
SELECT * FROM totals;
UPDATE t SET k = k + 1 FROM generate_series(1, 3) g;
UPDATE t SET k = k + (SELECT min(k) FROM t) FROM generate_series(1, 2) g;
SELECT * FROM totals;
BEGIN;
UPDATE t SET k = k + 1;
UPDATE t SET k = k + 1 FROM generate_series(1, 2) g;
SELECT * FROM totals;
WITH gone AS (DELETE FROM t USING generate_series(1, 2) g WHERE id % 2 = 0 RETURNING id) SELECT count(*), sum(id) FROM gone;
ROLLBACK;
CREATE TRIGGER rows AFTER UPDATE ON t FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER whole AFTER UPDATE ON t EXECUTE FUNCTION note();
UPDATE t SET k = id;
SELECT count(*), count(DISTINCT what), max(n) - max(n) FILTER (WHERE what = 't AFTER UPDATE') FROM log;
DROP TRIGGER rows ON t;
DROP TRIGGER whole ON t;
DELETE FROM log;

-- MERGE
MERGE INTO t USING generate_series(1, 120) g ON t.id = g
    WHEN MATCHED AND g % 4 = 0 THEN DELETE WHEN MATCHED THEN UPDATE SET k = -k WHEN NOT MATCHED THEN INSERT VALUES (g, 0, 'new');
SELECT * FROM totals;
MERGE INTO t USING (SELECT g FROM generate_series(41, 120) g UNION ALL SELECT 41) s ON t.id = g WHEN MATCHED THEN UPDATE SET k = 1;
MERGE INTO t USING (SELECT g FROM generate_series(41, 120) g UNION ALL SELECT 41) s ON t.id = g WHEN MATCHED THEN DELETE;
MERGE INTO t USING generate_series(41, 100) g ON t.id = g WHEN MATCHED THEN UPDATE SET k = (SELECT max(k) FROM t) + 1;
SELECT * FROM totals;

-- ON CONFLICT
CREATE TABLE u (id serial PRIMARY KEY, name text, code int UNIQUE, n int DEFAULT 0);
CREATE UNIQUE INDEX ON u (lower(name));
INSERT INTO u (name, code) SELECT 'n' || g, g FROM generate_series(1, 150, 2) g;
INSERT INTO u (name, code) SELECT 'N' || g % 100, g % 85 FROM generate_series(1, 200) g ON CONFLICT DO NOTHING;
SELECT count(*), sum(id), sum(code) FROM u;
INSERT INTO u (name) SELECT 'N' || g FROM generate_series(50, 200) g ON CONFLICT (lower(name)) DO UPDATE SET n = u.n + excluded.id;
SELECT count(*), sum(id), sum(n) FROM u;
INSERT INTO u (id) SELECT g FROM generate_series(1, 350) g UNION ALL SELECT 1 ON CONFLICT (id) DO UPDATE SET n = 1;
INSERT INTO u (id) VALUES (9001), (9002), (9001) ON CONFLICT (id) DO UPDATE SET n = 1;
INSERT INTO u (id) VALUES (1), (2), (1) ON CONFLICT (id) DO UPDATE SET n = 1 WHERE false RETURNING id;
-- The first row gives up the value that the second one proposes. Then it takes that value.
INSERT INTO u (id, code) VALUES (9001, 1), (9002, 1) ON CONFLICT (code) DO UPDATE SET code = 9000 RETURNING id, code;
INSERT INTO u (id, code) VALUES (9003, 3), (9004, 9100) ON CONFLICT (code) DO UPDATE SET code = 9100;
BEGIN ISOLATION LEVEL REPEATABLE READ;
INSERT INTO u (id, code) SELECT 10000 + g, g FROM generate_series(80, 90) g ON CONFLICT (code) DO UPDATE SET n = -1;
INSERT INTO u (id, code) SELECT 11000 + g, g FROM generate_series(85, 95) g ON CONFLICT (code) DO UPDATE SET n = -2;
INSERT INTO u (id) SELECT g FROM generate_series(70, 80) g ON CONFLICT DO NOTHING;
COMMIT;
SELECT count(*), sum(id), sum(n) FROM u;
-- A trigger deletes the row that a later proposal would meet.
CREATE FUNCTION remove_next() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    DELETE FROM u WHERE id = OLD.id + 1;
    RETURN NEW;
END $$;
CREATE TRIGGER remove_next BEFORE UPDATE ON u FOR EACH ROW EXECUTE FUNCTION remove_next();
INSERT INTO u (id) VALUES (5), (6), (7) ON CONFLICT (id) DO UPDATE SET n = 5 RETURNING id, n;
CREATE TABLE parts (id int PRIMARY KEY, n int) PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (75);
CREATE TABLE high PARTITION OF parts FOR VALUES FROM (75) TO (2000);
INSERT INTO parts SELECT g, 0 FROM generate_series(1, 150, 3) g;
INSERT INTO parts SELECT g * 7 % 150, g FROM generate_series(1, 150) g ON CONFLICT (id) DO UPDATE SET n = -excluded.n;
INSERT INTO parts VALUES (1, 0), (5000, 0) ON CONFLICT DO NOTHING;
UPDATE parts SET id = id + 1000 WHERE id % 2 = 0;
SELECT tableoid::regclass::text, count(*), sum(n) FROM parts GROUP BY 1 ORDER BY 1;

-- Foreign key actions, with and without indexes and over several levels
CREATE TABLE a (id int PRIMARY KEY, code text UNIQUE);
CREATE TABLE b (id int PRIMARY KEY, a bigint REFERENCES a ON DELETE CASCADE ON UPDATE CASCADE);
CREATE TABLE c (b int REFERENCES b ON DELETE CASCADE, line int, code varchar REFERENCES a (code) ON DELETE SET NULL ON UPDATE CASCADE, PRIMARY KEY (b, line));
CREATE TABLE links (one int REFERENCES a ON DELETE CASCADE ON UPDATE CASCADE, other int REFERENCES a ON DELETE CASCADE ON UPDATE CASCADE, PRIMARY KEY (one, other));
CREATE INDEX ON b (a DESC);
INSERT INTO a SELECT g, 'c' || g FROM generate_series(1, 120) g;
INSERT INTO b SELECT g, CASE WHEN g > 120 THEN 7 ELSE g END FROM generate_series(1, 220) g;
INSERT INTO c SELECT g, 1, 'c' || CASE WHEN g > 120 THEN 9 ELSE 121 - g END FROM generate_series(1, 220) g;
INSERT INTO links SELECT g, g * g % 117 + 3 FROM generate_series(1, 120) g;
CREATE VIEW family AS
    SELECT (SELECT (count(*), sum(a))::text FROM b) AS b, (SELECT (count(*), count(code), sum(length(code)))::text FROM c) AS c,
        (SELECT (count(*), sum(one), sum(other))::text FROM links) AS links;
UPDATE a SET id = id + 1000, code = code || '!';
SELECT * FROM family;
BEGIN ISOLATION LEVEL REPEATABLE READ;
UPDATE a SET id = id - 1000;
DELETE FROM a WHERE id % 2 = 1;
SELECT * FROM family;
ROLLBACK;
DELETE FROM a WHERE id % 3 <> 0;
SELECT * FROM family;

-- The order of triggers
CREATE TABLE boss (id int PRIMARY KEY);
CREATE TABLE desk (id int PRIMARY KEY, boss int DEFAULT 4 REFERENCES boss ON DELETE SET DEFAULT);
CREATE TABLE staff (id int PRIMARY KEY, boss int REFERENCES boss ON DELETE CASCADE);
INSERT INTO boss SELECT generate_series(1, 4);
INSERT INTO desk SELECT g, 4 - g % 3 - 1 FROM generate_series(1, 6) g;
INSERT INTO staff SELECT g, g % 3 + 1 FROM generate_series(1, 6) g;
CREATE TRIGGER note BEFORE UPDATE ON desk FOR EACH ROW EXECUTE FUNCTION note();
CREATE TRIGGER note BEFORE DELETE ON staff FOR EACH ROW EXECUTE FUNCTION note();
DELETE FROM boss;
DELETE FROM boss WHERE id < 4;
SELECT what FROM log ORDER BY n;
-- A trigger takes a child from a parent whose turn comes later.
INSERT INTO boss SELECT generate_series(1, 3);
INSERT INTO staff VALUES (1, 1), (2, 2), (3, 3);
CREATE FUNCTION rescue() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    UPDATE staff SET boss = 4 WHERE id = 3 AND OLD.id = 1;
    RETURN OLD;
END $$;
CREATE TRIGGER rescue BEFORE DELETE ON staff FOR EACH ROW EXECUTE FUNCTION rescue();
DELETE FROM boss WHERE id < 4;
SELECT * FROM staff ORDER BY id;

-- Self-references and partitioned children
CREATE TABLE tree (id int PRIMARY KEY, parent int REFERENCES tree ON DELETE CASCADE ON UPDATE CASCADE);
INSERT INTO tree SELECT g, nullif(g / 4, 0) FROM generate_series(1, 160) g;
UPDATE tree SET id = id + 1000;
SELECT count(*), sum(id), sum(parent) FROM tree;
DELETE FROM tree WHERE id IN (1001, 1002, 1009);
SELECT count(*), sum(id), sum(parent) FROM tree;
CREATE TABLE leaves (tree int REFERENCES tree ON DELETE CASCADE ON UPDATE CASCADE, n int) PARTITION BY RANGE (tree);
CREATE TABLE near PARTITION OF leaves FOR VALUES FROM (0) TO (1000);
CREATE TABLE far PARTITION OF leaves FOR VALUES FROM (1000) TO (2000);
INSERT INTO leaves SELECT id, 1 FROM tree;
UPDATE tree SET id = id - 1000 WHERE id % 2 = 0;
DELETE FROM tree WHERE id = 12;
SELECT tableoid::regclass::text, count(*), sum(tree) FROM leaves GROUP BY 1 ORDER BY 1;

-- Deferred constraints
CREATE TABLE head (id int PRIMARY KEY);
CREATE TABLE line (id int PRIMARY KEY, head int REFERENCES head DEFERRABLE INITIALLY DEFERRED, place int UNIQUE DEFERRABLE);
BEGIN;
INSERT INTO line SELECT g, g, g FROM generate_series(1, 120) g;
INSERT INTO head SELECT generate_series(1, 119);
COMMIT;
BEGIN;
INSERT INTO line SELECT g, g, g FROM generate_series(1, 120) g;
INSERT INTO head SELECT generate_series(1, 120);
COMMIT;
UPDATE line SET place = 121 - place;
UPDATE line SET place = least(place + 1, 120);
BEGIN;
SET CONSTRAINTS ALL DEFERRED;
UPDATE line SET place = place - 60 WHERE id <= 60;
UPDATE line SET place = place + 60 WHERE id > 60;
COMMIT;
BEGIN;
DELETE FROM head;
DELETE FROM line WHERE id <> 99;
COMMIT;
BEGIN;
DELETE FROM head WHERE id > 10;
DELETE FROM line WHERE id > 10;
COMMIT;
SELECT count(*), sum(place) FROM line;

-- Validation: a scan of the parent's index, lookups, and both
CREATE TABLE many (id int PRIMARY KEY);
INSERT INTO many SELECT g FROM generate_series(1, 1100) g WHERE g NOT IN (20, 1090);
CREATE TABLE refs AS SELECT 1101 - g AS id, g AS n FROM generate_series(1, 1100) g;
ALTER TABLE refs ADD FOREIGN KEY (id) REFERENCES many;
UPDATE refs SET id = NULL WHERE id = 20;
ALTER TABLE refs ADD FOREIGN KEY (id) REFERENCES many;
INSERT INTO many VALUES (1090);
ALTER TABLE refs ADD FOREIGN KEY (id) REFERENCES many;
ALTER TABLE refs ADD CHECK (n < 1100);
ALTER TABLE refs ALTER id SET NOT NULL;
ALTER TABLE refs ALTER n SET NOT NULL, ADD CHECK (n + id = 1101);
