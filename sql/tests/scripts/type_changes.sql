-- The type of a column stays while another definition depends on it.
CREATE TABLE t (id int PRIMARY KEY, viewed int, filtered int, stored int, guarded int, checked int, listed int, compared int, returned int, free int);
INSERT INTO t VALUES (1, 2, 3, 4, 5, 6, 7, 8, 9, 10);
CREATE TABLE other (id int, looked_up int);
CREATE VIEW v AS SELECT viewed FROM t WHERE filtered > 0;
CREATE MATERIALIZED VIEW m AS SELECT stored FROM t;
CREATE POLICY p ON t USING (guarded > 0 AND EXISTS (SELECT FROM other WHERE looked_up = 1)) WITH CHECK (checked > 0);
CREATE FUNCTION pass() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RETURN NEW; END $$;
CREATE TRIGGER on_list BEFORE UPDATE OF listed ON t FOR EACH ROW EXECUTE FUNCTION pass();
CREATE TRIGGER on_condition BEFORE UPDATE ON t FOR EACH ROW WHEN (OLD.compared <> NEW.compared) EXECUTE FUNCTION pass();
CREATE FUNCTION total() RETURNS bigint RETURN (SELECT sum(returned) FROM t);
ALTER TABLE t ALTER viewed TYPE text;
ALTER TABLE t ALTER viewed TYPE smallint;
ALTER TABLE t ALTER viewed TYPE bigint USING viewed + 1;
ALTER TABLE t ALTER filtered TYPE numeric;
ALTER TABLE t ALTER stored TYPE text;
ALTER TABLE t ALTER guarded TYPE bigint;
ALTER TABLE t ALTER checked TYPE bigint;
ALTER TABLE other ALTER looked_up TYPE bigint;
ALTER TABLE t ALTER listed TYPE bigint;
ALTER TABLE t ALTER compared TYPE bigint;
ALTER TABLE t ALTER returned TYPE numeric;
ALTER TABLE t ALTER free TYPE text, ALTER viewed TYPE text;
ALTER TABLE t ALTER free TYPE text;
SELECT * FROM t;
-- Stars, joins, subqueries and temporary views depend on columns too.
CREATE TABLE a (id int, x int, y int, z int);
CREATE TABLE b (id int, w int);
CREATE VIEW joined AS SELECT 1 AS one FROM a NATURAL JOIN b;
CREATE VIEW nested AS SELECT (SELECT max(x) FROM a) ORDER BY (SELECT min(y) FROM a);
CREATE TEMPORARY VIEW brief AS SELECT z FROM a;
CREATE VIEW star AS SELECT * FROM b;
ALTER TABLE a ALTER id TYPE numeric;
ALTER TABLE a ALTER x TYPE numeric;
ALTER TABLE a ALTER y TYPE numeric;
ALTER TABLE a ALTER z TYPE numeric;
ALTER TABLE b ALTER w TYPE numeric;
DROP VIEW nested;
ALTER TABLE a ALTER x TYPE numeric;
-- So do the definitions on a partition or a child.
CREATE TABLE whole (k int, n int, o int) PARTITION BY LIST (k);
CREATE TABLE part PARTITION OF whole DEFAULT;
CREATE VIEW of_part AS SELECT n FROM part;
CREATE TRIGGER on_part BEFORE UPDATE OF o ON part FOR EACH ROW EXECUTE FUNCTION pass();
ALTER TABLE whole ALTER n TYPE text;
ALTER TABLE whole ALTER o TYPE bigint;
CREATE TABLE parent (n int);
CREATE TABLE child () INHERITS (parent);
CREATE MATERIALIZED VIEW of_child AS SELECT n FROM child WITH NO DATA;
ALTER TABLE parent ALTER n TYPE text;
-- A view of the same transaction counts.
BEGIN;
CREATE TABLE fresh (n int);
CREATE VIEW of_fresh AS SELECT n FROM fresh;
ALTER TABLE fresh ALTER n TYPE text;
ROLLBACK;
-- Earlier releases accept these changes.
CREATE TABLE sized (n int, s varchar(3), base int, doubled bigint GENERATED ALWAYS AS (base * 2) STORED);
CREATE VIEW of_sized AS SELECT n FROM sized;
CREATE MATERIALIZED VIEW copy_of_sized AS SELECT s FROM sized;
-- differs: the view keeps its type.
-- trandb:
ALTER TABLE sized ALTER n TYPE bigint;
-- differs: the same.
-- trandb:
ALTER TABLE sized ALTER s TYPE varchar(9);
-- differs: the generated values are kept, or computed again.
-- trandb:
ALTER TABLE sized ALTER base TYPE bigint;
