-- Values that are stored out of line, through every way to read and write a row.
CREATE FUNCTION doc(n int) RETURNS text LANGUAGE sql IMMUTABLE AS $$ SELECT repeat(md5(n::text), 8) $$;
CREATE TABLE t (id int PRIMARY KEY, n int, doc text NOT NULL, j jsonb, a numeric[]) WITH (toast_tuple_target = 128);
INSERT INTO t SELECT g, g % 3, doc(g), jsonb_build_object('k', doc(-g), 'n', 1.0), array_fill(1.0, ARRAY[40]) FROM generate_series(1, 20) g;
INSERT INTO t VALUES (21, 0, repeat('x', 700000), NULL, NULL), (22, 1, repeat('y', 700000), NULL, NULL), (23, 2, 'short', '1', '{}');
CREATE VIEW digest AS SELECT count(*), sum(n), md5(string_agg(t::text, ',' ORDER BY id)) FROM t;
TABLE digest;
SELECT id, length(doc) FROM t WHERE id = 21;
SELECT id, length(doc) FROM t ORDER BY id DESC LIMIT 4;
SELECT id, md5(doc) FROM t WHERE n = 1 AND doc > 'c' ORDER BY id;
SELECT n, count(doc), sum(length(doc)), min(j->>'k') = min(doc(-id)) FROM t GROUP BY n ORDER BY n;
SELECT count(*) FROM t WHERE doc IS NULL OR j IS NULL;
SELECT a.id, b.id FROM t a JOIN t b ON a.doc = doc(b.id + 1) WHERE b.id < 3 ORDER BY 1;

UPDATE t SET n = n + 1 WHERE id = 1;
UPDATE t SET n = n + 1;
UPDATE t SET n = length(doc) WHERE id IN (2, 21) RETURNING id, n, left(j->>'k', 4);
UPDATE t SET doc = 'small' WHERE id = 3;
UPDATE t SET doc = doc(0) WHERE doc = 'short';
UPDATE t SET j = NULL, doc = j->>'k' WHERE id = 4;
UPDATE t SET j = jsonb_set(j, '{n}', '1.00'), a[1] = 1.00 WHERE id = 5 RETURNING j->'n', a[1];
SELECT j->'n', a[1] FROM t WHERE id = 5;
UPDATE t SET doc = NULL WHERE id = 6;
UPDATE t SET id = id + 100 WHERE id IN (6, 7);
INSERT INTO t VALUES (6, 0, doc(6));
DELETE FROM t WHERE id = 6;
UPDATE t SET n = length(u.doc) FROM t u WHERE u.id = t.id + 1 AND t.id IN (8, 9);
DELETE FROM t WHERE id = 10 RETURNING doc = doc(10);
TABLE digest;

INSERT INTO t VALUES (11, 5, 'new') ON CONFLICT (id) DO UPDATE SET n = t.n + excluded.n;
INSERT INTO t VALUES (12, 5, 'new') ON CONFLICT (id) DO UPDATE SET doc = t.doc || excluded.doc WHERE t.j ? 'k' RETURNING a[40];
INSERT INTO t VALUES (13, 5, doc(99)) ON CONFLICT DO NOTHING;
MERGE INTO t USING (VALUES (14), (15), (50)) s (id) ON t.id = s.id WHEN MATCHED AND t.doc = doc(14) THEN DELETE
  WHEN MATCHED THEN UPDATE SET n = -1 WHEN NOT MATCHED THEN INSERT VALUES (s.id, 0, doc(s.id));
BEGIN;
SELECT n FROM t WHERE id = 16 FOR UPDATE;
SELECT md5(doc) FROM t WHERE id = 16 FOR UPDATE;
SELECT id, md5(doc) FROM t WHERE id BETWEEN 17 AND 18 ORDER BY id FOR SHARE;
SAVEPOINT s;
UPDATE t SET doc = doc(1000) WHERE id = 16;
UPDATE t SET doc = doc || '!' WHERE id = 16;
SELECT md5(doc) FROM t WHERE id = 16;
ROLLBACK TO s;
COMMIT;
WITH gone AS (DELETE FROM t WHERE id = 17 RETURNING id) SELECT md5(doc) FROM t JOIN gone USING (id);
TABLE digest;

-- Constraints, indexes and triggers read what the statement does not.
ALTER TABLE t ADD CHECK (length(doc) > n OR n > 100), ADD size int GENERATED ALWAYS AS (length(j::text)) STORED;
UPDATE t SET n = 50 WHERE id = 3;
UPDATE t SET n = 50 WHERE id = 18 RETURNING size;
CREATE INDEX ON t (md5(doc));
CREATE INDEX ON t USING gin (j);
UPDATE t SET id = 118 WHERE id = 18;
SET enable_seqscan = off;
SELECT id FROM t WHERE md5(doc) = md5(doc(18));
SELECT id, md5(doc) FROM t WHERE j @> jsonb_build_object('k', doc(-18));
RESET enable_seqscan;
CREATE TABLE log (r text);
CREATE FUNCTION logged() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO log VALUES (md5(old.doc) || old.a[40]); RETURN coalesce(new, old); END $$;
CREATE TRIGGER logged BEFORE UPDATE OR DELETE ON t FOR EACH ROW EXECUTE FUNCTION logged();
UPDATE t SET n = 0 WHERE id = 19;
DELETE FROM t WHERE id = 20;
SELECT * FROM log ORDER BY 1;
DROP VIEW digest;
ALTER TABLE t DROP a, ALTER n TYPE numeric, ADD extra text DEFAULT 'old';
DROP TRIGGER logged ON t;
UPDATE t SET extra = doc(id) WHERE id = 1;
UPDATE t SET n = 1 WHERE id < 3;
ANALYZE t;
SELECT count(*), md5(string_agg(t::text, ',' ORDER BY id)) FROM t;

-- Table partitions and cascades.
CREATE TABLE owners (id int PRIMARY KEY);
INSERT INTO owners VALUES (1), (2), (11);
CREATE TABLE p (owner int REFERENCES owners ON DELETE CASCADE ON UPDATE CASCADE, n int, doc text) PARTITION BY RANGE (owner);
CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10) WITH (toast_tuple_target = 128);
CREATE TABLE p2 (doc text, n int, owner int) WITH (toast_tuple_target = 128);
ALTER TABLE p ATTACH PARTITION p2 FOR VALUES FROM (10) TO (20);
INSERT INTO p VALUES (1, 1, doc(1)), (1, 2, doc(2)), (2, 3, doc(3)), (11, 4, doc(4));
UPDATE p SET n = n + 10;
UPDATE p SET owner = 11 WHERE n = 11;
UPDATE owners SET id = 12 WHERE id = 2;
DELETE FROM owners WHERE id = 1;
SELECT tableoid::regclass, owner, n, md5(doc) FROM p ORDER BY n;
