-- A generated column depends only on the other stored values of its row.
CREATE TABLE t (net int, gross int GENERATED ALWAYS AS (net + tax) STORED, tax int GENERATED ALWAYS AS (net / 5) STORED);
CREATE TABLE t (net int, tax int GENERATED ALWAYS AS (net / 5) STORED, gross int GENERATED ALWAYS AS (net + tax) STORED);
CREATE TABLE t (a int GENERATED ALWAYS AS (a + 1) STORED);
CREATE TABLE t (a int, b bool GENERATED ALWAYS AS (t IS NULL) STORED);
CREATE TABLE t (a int, b int GENERATED ALWAYS AS (num_nulls(t.*)) STORED);
CREATE TABLE t (a int, b bool GENERATED ALWAYS AS (ctid IS NULL) STORED);
CREATE TABLE t (a int, b bool GENERATED ALWAYS AS (xmin IS NULL) STORED);
CREATE TABLE t (a int, b int GENERATED ALWAYS AS ((SELECT 1)) STORED);
CREATE TABLE t (a int, b int GENERATED ALWAYS AS (sum(a)) STORED);
CREATE TABLE t (a int, b int GENERATED ALWAYS AS (generate_series(1, a)) STORED);
CREATE TABLE t (a int, b int GENERATED ALWAYS AS (missing) STORED);
CREATE TABLE t (a int, b float8 GENERATED ALWAYS AS (random()) STORED);
CREATE TABLE t (a int, b uuid GENERATED ALWAYS AS (gen_random_uuid()) STORED);
CREATE TABLE t (a int, b timestamptz GENERATED ALWAYS AS (now()) STORED);
CREATE TABLE t (a date, b int GENERATED ALWAYS AS (current_date - a) STORED);
CREATE TABLE t (a int, b text GENERATED ALWAYS AS (current_user) STORED);
CREATE TABLE t (a text, b text GENERATED ALWAYS AS (current_setting(a)) STORED);
CREATE TABLE t (at timestamptz, b date GENERATED ALWAYS AS (at::date) STORED);
CREATE TABLE t (at timestamptz, b text GENERATED ALWAYS AS (at::text) STORED);
CREATE TABLE t (at timestamptz, b text GENERATED ALWAYS AS (concat(at)) STORED);
CREATE TABLE t (at timestamptz, b text GENERATED ALWAYS AS (to_char(at, 'DD')) STORED);
CREATE TABLE t (at timestamptz, b int GENERATED ALWAYS AS (extract(day FROM at)) STORED);
CREATE TABLE t (at timestamptz, b timestamptz GENERATED ALWAYS AS (at + interval '1 day') STORED);
CREATE TABLE t (at timestamptz, d date, b bool GENERATED ALWAYS AS (at > d) STORED);
CREATE TABLE t (at timestamp, b timestamptz GENERATED ALWAYS AS (at::timestamptz) STORED);
CREATE TABLE t (a text, b date GENERATED ALWAYS AS (a::date) STORED);
CREATE TABLE t (a jsonb, b timestamp GENERATED ALWAYS AS ((a ->> 'at')::timestamp) STORED);
CREATE TABLE t (a text, b oid GENERATED ALWAYS AS (a::regclass) STORED);
CREATE TABLE t (a text, b tsvector GENERATED ALWAYS AS (to_tsvector(a)) STORED);
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TABLE t (a mood, b text GENERATED ALWAYS AS (a::text) STORED);
CREATE SEQUENCE numbers;
CREATE TABLE t (a int, b int GENERATED ALWAYS AS (nextval('numbers')) STORED);
CREATE FUNCTION steady(int) RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1; END';
CREATE TABLE t (a int, b int GENERATED ALWAYS AS (steady(a)) STORED);
CREATE TABLE t (
    id int GENERATED ALWAYS AS IDENTITY, at timestamptz, doc jsonb, m mood,
    day date GENERATED ALWAYS AS ((at AT TIME ZONE 'UTC')::date) STORED,
    n int GENERATED ALWAYS AS ((doc ->> 'n')::int + id) STORED,
    words tsvector GENERATED ALWAYS AS (to_tsvector('english', doc ->> 'words')) STORED,
    label text GENERATED ALWAYS AS (CASE m WHEN 'sad' THEN 'no. ' || id END) STORED,
    recent bool GENERATED ALWAYS AS (at > '2020-01-01 00:00+00') STORED
);
INSERT INTO t (at, doc, m) VALUES ('2024-01-01 23:00-05', '{"n": 2, "words": "cats"}', 'sad') RETURNING day, n, words, label, recent;
-- Later columns, children and copies.
ALTER TABLE t ADD x int GENERATED ALWAYS AS (n + 1) STORED;
ALTER TABLE t ADD x int GENERATED ALWAYS AS (x + 1) STORED;
ALTER TABLE t ADD x date GENERATED ALWAYS AS (at::date) STORED;
ALTER TABLE t ADD x bool GENERATED ALWAYS AS (t IS NULL) STORED;
ALTER TABLE t ADD x int GENERATED ALWAYS AS (id + 1) STORED, ADD y int GENERATED ALWAYS AS (x + 1) STORED;
ALTER TABLE t ADD x bool GENERATED ALWAYS AS (ctid IS NULL) STORED;
CREATE TABLE nothing (a int);
ALTER TABLE nothing ADD x float8 GENERATED ALWAYS AS (random()) STORED;
CREATE TABLE child (x int GENERATED ALWAYS AS (n + 1) STORED) INHERITS (t);
CREATE TABLE copied (LIKE t INCLUDING GENERATED, x int GENERATED ALWAYS AS (n + 1) STORED);
CREATE TABLE copied (LIKE t, x int GENERATED ALWAYS AS (n + 1) STORED);
CREATE TABLE parted (a int, b float8 GENERATED ALWAYS AS (random()) STORED) PARTITION BY RANGE (a);
ALTER TABLE t ALTER n DROP EXPRESSION;
ALTER TABLE t ADD x int GENERATED ALWAYS AS (n + 1) STORED;
SELECT x FROM t;
CREATE TABLE local_times (at timestamp, day date GENERATED ALWAYS AS (at::date) STORED);
-- differs: the type of a column that a generated column reads may change, if the expression stays immutable.
-- trandb: ERROR:  42P17
ALTER TABLE local_times ALTER at TYPE timestamptz;
