-- REFRESH MATERIALIZED VIEW CONCURRENTLY changes only the rows that differ.
CREATE TABLE fresh (id int, amount numeric, "Note" text);
INSERT INTO fresh VALUES (1, 1.0, 'one'), (2, 2, NULL), (3, 3, repeat('long', 50000)), (4, 4, 'four');
CREATE MATERIALIZED VIEW changed AS SELECT id, amount, "Note" AS digest FROM fresh;
CREATE UNIQUE INDEX ON changed (id);
CREATE INDEX ON changed (amount);
CREATE TABLE versions AS SELECT id, xmin::text AS version FROM changed;
UPDATE fresh SET amount = 1.00 WHERE id = 1;
DELETE FROM fresh WHERE id = 4;
INSERT INTO fresh VALUES (5, 5, 'five');
CREATE PUBLICATION everything FOR ALL TABLES;
REFRESH MATERIALIZED VIEW CONCURRENTLY changed;
DROP PUBLICATION everything;
SELECT id, amount, length(digest), changed.xmin::text = version FROM changed LEFT JOIN versions USING (id) ORDER BY id;
SELECT id FROM changed WHERE amount = 5;
DELETE FROM changed;
INSERT INTO fresh VALUES (5, 6, 'again');
REFRESH MATERIALIZED VIEW CONCURRENTLY changed;
BEGIN;
DELETE FROM fresh WHERE id = 5;
REFRESH MATERIALIZED VIEW CONCURRENTLY changed;
UPDATE fresh SET id = id + 1;
REFRESH MATERIALIZED VIEW CONCURRENTLY changed;
SELECT array_agg(id ORDER BY id) FROM changed;
ROLLBACK;
SELECT array_agg(id ORDER BY id) FROM changed;
-- The query runs once, as the view's owner.
CREATE SEQUENCE runs;
CREATE MATERIALIZED VIEW counted AS WITH one AS (SELECT nextval('runs') AS run) SELECT run, current_user = 'view_owner' AS is_owner FROM one ORDER BY 1;
CREATE UNIQUE INDEX ON counted (run);
CREATE ROLE view_owner;
GRANT USAGE ON SEQUENCE runs TO view_owner;
ALTER MATERIALIZED VIEW counted OWNER TO view_owner;
REFRESH MATERIALIZED VIEW CONCURRENTLY counted;
TABLE counted;
DROP OWNED BY view_owner;
DROP ROLE view_owner;
-- Duplicate rows, and a type without an equality.
CREATE MATERIALIZED VIEW loose AS SELECT json_build_array(id) AS document FROM fresh WHERE id IN (1, 5);
UPDATE fresh SET id = 1 WHERE id = 2 OR amount = 6;
-- differs: the view needs no unique index.
-- trandb:
REFRESH MATERIALIZED VIEW CONCURRENTLY loose;
-- differs: it is refreshed.
-- trandb: [1] [1] [1] [5]
SELECT string_agg(document::text, ' ' ORDER BY document::text) FROM loose;
-- differs: this is a plain refresh, as in earlier releases.
-- trandb:
REFRESH MATERIALIZED VIEW CONCURRENTLY loose WITH NO DATA;
-- differs: the same.
-- trandb:
REFRESH MATERIALIZED VIEW CONCURRENTLY loose;
