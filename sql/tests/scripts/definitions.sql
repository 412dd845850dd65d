-- Stored expressions mean the same in every time zone.
SET timezone = 'UTC';
CREATE TABLE t (
    k int PRIMARY KEY, u int, ts timestamptz CHECK (ts < '2030-01-01'), since timestamptz DEFAULT '2020-01-01',
    is_late boolean GENERATED ALWAYS AS (ts > timestamptz '2020-01-01 01:00') STORED, note text DEFAULT '2020-01-01');
CREATE UNIQUE INDEX ON t (u) WHERE ts >= '2020-01-01';
CREATE VIEW v AS SELECT k, '2020-01-01' AS label FROM t WHERE ts = ANY ('{"2020-01-01 02:00"}') OR ts BETWEEN '2029-12-31' AND '2029-12-31 23:30';
INSERT INTO t (k, u, ts) VALUES (1, 1, '2020-01-01 02:00+00');
SET timezone = 'America/Lima';
INSERT INTO t (k, u, ts) VALUES (2, 1, '2020-01-01 03:00+00');
INSERT INTO t (k, u, ts) VALUES (3, 3, '2030-01-01 01:00+00');
INSERT INTO t (k, u, ts) VALUES (4, 4, '2029-12-31 01:00+00'), (5, 5, '2020-01-01 03:00+00');
SELECT * FROM t ORDER BY k;
SELECT * FROM v ORDER BY k;

-- Index expressions cannot depend on the session.
CREATE TABLE i (ts timestamptz, plain timestamp, d date, s text);
CREATE INDEX ON i ((ts::date));
CREATE INDEX ON i ((ts::text));
CREATE INDEX ON i ((plain::timestamptz));
CREATE INDEX ON i ((s::timestamptz));
CREATE INDEX ON i (date_trunc('day', ts));
CREATE INDEX ON i (extract(year FROM ts));
CREATE INDEX ON i ((ts + interval '1 day'));
CREATE INDEX ON i (to_char(ts, 'YYYY'));
CREATE INDEX ON i (concat(s, ts));
CREATE INDEX ON i (to_jsonb(ts));
CREATE INDEX ON i (age(ts));
CREATE INDEX ON i ((s || current_setting('search_path')));
CREATE INDEX ON i (s) WHERE ts > d;
CREATE INDEX ON i (s) WHERE ts > now();
CREATE INDEX ON i (((ts AT TIME ZONE 'UTC')::date));
CREATE INDEX ON i (coalesce(ts, '2020-01-01'));
CREATE INDEX ON i ((plain::date));
ALTER TABLE i ALTER plain TYPE timestamptz;

-- A default follows its column's type, or prevents the change.
CREATE TABLE d (a text DEFAULT 'x', b numeric DEFAULT '1.5', c int DEFAULT 7, e text DEFAULT lower('X'), f timestamp DEFAULT '2020-01-01');
ALTER TABLE d ALTER a TYPE int USING a::int;
ALTER TABLE d ALTER e TYPE int USING e::int;
ALTER TABLE d ALTER c TYPE boolean USING c > 0;
ALTER TABLE d ALTER b TYPE int, ALTER c TYPE text, ALTER f TYPE date;
ALTER TABLE d ALTER a TYPE int USING a::int, ALTER a DROP DEFAULT;
INSERT INTO d DEFAULT VALUES;
SELECT * FROM d;

-- Identifiers count up to 63 bytes.
CREATE TABLE aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaBCDEF (id serial PRIMARY KEY, "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaä" int UNIQUE);
CREATE TABLE aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaabxyz ();
INSERT INTO aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaab (aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa) VALUES (1);
SELECT "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaö" FROM aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaabcd;
SELECT relname FROM pg_class WHERE oid = 'aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaabcdef'::regclass;
SELECT count(*) FROM pg_class WHERE octet_length(relname::text) > 63;
