-- The order of a statement's writes, as its volatile functions and its CTEs see it.
CREATE TABLE bills (id int PRIMARY KEY, number int, note text);
CREATE FUNCTION next_number(int DEFAULT 0) RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN (SELECT coalesce(max(number), 0) + 1 FROM bills); END $$;
CREATE FUNCTION stable_count() RETURNS bigint STABLE LANGUAGE sql AS 'SELECT count(*) FROM bills';
CREATE VIEW numbers AS SELECT array_agg(number ORDER BY number) FROM bills;
ALTER TABLE bills ALTER number SET DEFAULT next_number();
-- MERGE
MERGE INTO bills USING generate_series(1, 3) n ON id = n WHEN NOT MATCHED THEN INSERT (id) VALUES (n);
TABLE numbers;
MERGE INTO bills USING generate_series(2, 5) n ON id = n WHEN MATCHED THEN UPDATE SET number = next_number()
WHEN NOT MATCHED THEN INSERT VALUES (n, next_number(), stable_count() || ' ' || (SELECT count(*) FROM bills WHERE id < n));
TABLE numbers;
SELECT id, note FROM bills WHERE note IS NOT NULL ORDER BY id;
MERGE INTO bills USING generate_series(6, 20) n ON id = n WHEN NOT MATCHED AND next_number() < 10 THEN INSERT (id) VALUES (n);
TABLE numbers;
MERGE INTO bills USING (VALUES (1), (1)) v (n) ON id = n WHEN MATCHED THEN UPDATE SET number = next_number();
MERGE INTO bills USING (VALUES (1), (1)) v (n) ON id = n WHEN MATCHED AND next_number() > 0 THEN DELETE;
MERGE INTO bills USING (VALUES (30), (30)) v (n) ON id = n WHEN MATCHED THEN DELETE WHEN NOT MATCHED THEN INSERT (id) VALUES (n);
TRUNCATE bills;
MERGE INTO bills USING generate_series(1, 3) n ON id = n WHEN NOT MATCHED THEN INSERT VALUES (n, (SELECT next_number(n)));
TABLE numbers;
MERGE INTO bills USING (SELECT n, next_number() AS fresh FROM generate_series(4, 6) n) s ON id = n WHEN NOT MATCHED THEN INSERT VALUES (n, fresh);
TABLE numbers;
WITH s AS (SELECT n, next_number() AS fresh FROM generate_series(7, 9) n) MERGE INTO bills USING s ON id = n WHEN NOT MATCHED THEN INSERT VALUES (n, fresh);
TABLE numbers;
-- Subqueries do not see the earlier batches of a large one.
TRUNCATE bills;
MERGE INTO bills USING generate_series(1, 5000) n ON id = n WHEN NOT MATCHED THEN INSERT VALUES (n, (SELECT count(*) FROM bills WHERE id = n - 4500));
SELECT count(*), sum(number) FROM bills;
-- INSERT
TRUNCATE bills;
WITH s AS (SELECT n, next_number() FROM generate_series(1, 2) n) INSERT INTO bills TABLE s RETURNING number;
INSERT INTO bills WITH s AS MATERIALIZED (SELECT n, next_number() FROM generate_series(3, 4) n) TABLE s RETURNING number;
WITH s AS (SELECT n, next_number() AS fresh FROM generate_series(5, 7) n), t AS (SELECT * FROM s WHERE n <> 6) INSERT INTO bills TABLE t RETURNING number;
WITH s AS (VALUES (8, next_number()), (9, next_number())) INSERT INTO bills TABLE s RETURNING number;
WITH s AS (SELECT n, next_number() FROM generate_series(10, 11) n) INSERT INTO bills TABLE s UNION ALL SELECT 12, next_number() RETURNING number;
INSERT INTO bills SELECT n, (SELECT next_number(n)) FROM generate_series(13, 14) n RETURNING number;
INSERT INTO bills SELECT n, fresh FROM generate_series(15, 16) n, next_number(n) fresh RETURNING number;
CREATE TABLE drafts (id int PRIMARY KEY);
INSERT INTO drafts VALUES (21), (22);
WITH gone AS (DELETE FROM drafts RETURNING id) INSERT INTO bills SELECT id, next_number() FROM gone RETURNING number;
WITH s AS (SELECT n, next_number() FROM generate_series(23, 24) n), added AS (INSERT INTO bills TABLE s RETURNING number) TABLE added;
-- A data-modifying CTE that the main statement does not read runs after it.
CREATE TABLE homes (id int PRIMARY KEY, is_main boolean);
INSERT INTO homes VALUES (1, true), (2, false), (3, false);
WITH cleared AS (UPDATE homes SET is_main = false) UPDATE homes SET is_main = true WHERE id = 2;
SELECT id FROM homes WHERE is_main;
WITH cleared AS (UPDATE homes SET is_main = false RETURNING id) UPDATE homes SET is_main = true WHERE id = 3 AND (SELECT count(*) FROM cleared) > 0;
SELECT id FROM homes WHERE is_main;
WITH gone AS (DELETE FROM homes) INSERT INTO homes VALUES (1, true);
WITH gone AS (DELETE FROM homes WHERE id > 1) INSERT INTO homes VALUES (4, true);
TABLE homes ORDER BY id;
WITH added AS (INSERT INTO homes VALUES (4, false)) DELETE FROM homes WHERE id = 4;
TABLE homes ORDER BY id;
WITH copied AS (INSERT INTO drafts SELECT id FROM homes) DELETE FROM homes;
TABLE drafts ORDER BY id;
WITH copied AS (INSERT INTO drafts SELECT id + 10 FROM homes) INSERT INTO homes VALUES (5, true);
TABLE drafts ORDER BY id;
WITH gone AS (DELETE FROM homes) MERGE INTO homes USING (VALUES (5)) v (n) ON id = n WHEN MATCHED THEN UPDATE SET is_main = false;
TABLE homes;
-- The last one runs first, after those that it reads.
CREATE TABLE steps (position serial, name text);
WITH a AS (INSERT INTO steps (name) VALUES ('a')), b AS (INSERT INTO steps (name) VALUES ('b') RETURNING name), c AS (INSERT INTO steps (name) VALUES ('c') RETURNING name),
plain AS MATERIALIZED (SELECT name || 'd' AS name FROM b), d AS (INSERT INTO steps (name) TABLE plain), e AS (INSERT INTO steps (name) VALUES ('e'))
INSERT INTO steps (name) SELECT name || ' main' FROM c;
SELECT string_agg(name, ', ' ORDER BY position) FROM steps;
WITH a AS (INSERT INTO steps (name) VALUES ('late')) SELECT nextval('steps_position_seq');
WITH s AS MATERIALIZED (SELECT 'unread'), a AS (INSERT INTO steps (name) TABLE s) SELECT 1 LIMIT 0;
SELECT position, name FROM steps WHERE position > 6 ORDER BY position;
CREATE FUNCTION note_step() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN INSERT INTO steps (name) VALUES (TG_WHEN || ' ' || TG_OP); RETURN NULL; END $$;
CREATE TRIGGER first BEFORE INSERT OR DELETE ON homes EXECUTE FUNCTION note_step();
CREATE TRIGGER last AFTER INSERT OR DELETE ON homes EXECUTE FUNCTION note_step();
TRUNCATE steps;
WITH gone AS (DELETE FROM homes) INSERT INTO homes VALUES (6, true);
SELECT string_agg(name, ', ' ORDER BY position) FROM steps;
