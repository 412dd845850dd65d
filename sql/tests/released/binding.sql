CREATE TABLE t (a int PRIMARY KEY, b text, d date, j jsonb, r int[], ts timestamptz);
INSERT INTO t VALUES (1, 'one', '2024-03-01', '{"k": "o"}', '{1,2}', '2024-01-01'), (2, 'two', '2024-04-02', '{"k": "x"}', '{3}', '2024-02-01');
SELECT a FROM t WHERE b ~ '^' || 'o';
SELECT a FROM t WHERE b ~* j ->> 'k' || 'N' AND a > 0;
SELECT a FROM t WHERE b ~~ 'o' || '%';
CREATE VIEW matching AS SELECT a FROM t WHERE a > 0 AND NOT b ~ '^' || 't' || 'w';
SELECT * FROM matching;
CREATE TABLE checked (a text, b text, CHECK (a ~ '^' || b));
INSERT INTO checked VALUES ('ab', 'a') RETURNING a;
UPDATE checked SET a = 'ac' WHERE a ~ b || 'b' RETURNING a;
DELETE FROM checked WHERE a ~ b || 'c' RETURNING a;
SELECT CASE WHEN b !~ 'o' || 'n' THEN 1 END FROM t ORDER BY a;
SELECT a FROM t WHERE b LIKE 'o%' = true;
SELECT a FROM t WHERE a OPERATOR(pg_catalog.=) 1 | 0;
SELECT a FROM t WHERE a OPERATOR(pg_catalog.=) 0 | 1 AND b OPERATOR(pg_catalog.~) 'o' || 'n';
SELECT a FROM t WHERE a OPERATOR(pg_catalog.=) 1 IS TRUE;
SELECT a FROM t WHERE @ a + 1 = 2;
SELECT a FROM t WHERE a IS DISTINCT FROM 1 AND true;
SELECT a FROM t WHERE a BETWEEN 1 AND 1 IS TRUE;
SELECT a FROM t WHERE NOT a = 1 IS TRUE;
SELECT - 1::int2, -2147483648, -(2147483648), -9223372036854775808;
SELECT '1 day 2'::interval, '1.5 years'::interval, '1 mon -1'::interval, 'P1D'::interval, '1d'::interval, '1 day ago'::interval;
SELECT '2024-1-1'::date, '20240101'::date, '2024/01/02'::date;
SELECT '2024-01-01T10:00'::date, '2024-01-01 10:00Z'::timestamp, '2024-01-01 24:00'::timestamp, '2024-01-01 10:00:60'::timestamp;
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: 2003-01-02
SELECT '1-2-3'::date;
SELECT '10:00+02'::time, '2024-01-01 10:00'::time;
SELECT 'epoch'::date, 'infinity'::date, '-infinity'::timestamp;
SELECT ' 1 '::int, '+1'::int, '1e2'::numeric, 'inf'::float8, '1.'::numeric;
SELECT 'tr'::bool, 'y'::bool, 'of'::bool;
-- differs: the release's result was wrong.
-- trandb: ERROR:  22P02
SELECT '{1,{2}}'::int[];
SELECT '0000-0000000000000000-000000000000'::uuid;
SELECT '0-0000000000000000000000000000000'::uuid;
SELECT '\x 61'::bytea, 'a\\b'::bytea;
SELECT '{"a":1,"a":2}'::jsonb, '"\u0000"'::json;
SELECT '"\u0000"'::jsonb IS NULL;
SELECT '1 day, 2 hours'::interval;
SELECT '1 day 1 day'::interval;
SELECT '1 hour 1:00'::interval;
SELECT '1 ms 1 us 1 sec 1 min 1 hr 1 yr'::interval;
SELECT 'abc' ~ '(?P<x>a)';
SELECT 'abc' ~ '(?<x>a)';
SELECT 'abc' ~ 'c\z';
-- differs: `\b` is a backspace, as in PostgreSQL
-- trandb: f
SELECT 'a b' ~ '\bb';
SELECT 'abc' ~ 'a(?i)B';
SELECT 'abc' ~ '(?i:A)b';
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: f
SELECT 'abc' ~ '[a-z&&[^b]]';
SELECT 'abc' ~ '\x{61}';
SELECT 'abc' ~ 'a{1,300}';
SELECT 'abc' ~ 'a**';
SELECT regexp_replace('abc', '(b)', '$1'), regexp_replace('abc', 'B', 'x', 'gi');
SELECT regexp_match('abc', 'b', 'g');
SELECT 'a' SIMILAR TO 'a|b', 'a.' SIMILAR TO 'a.';
SELECT to_char(ts, 'YYYY-MM-DD"T"HH24 Mon Dy FMMonth'), to_char(1234.5, '9,999.99') FROM t;
SELECT ts AT TIME ZONE '+02', ts AT TIME ZONE 'europe/berlin', ts AT TIME ZONE 'UTC+2', ts AT TIME ZONE '+02:00' FROM t;
SELECT format('%s %I %L %%', 1, 'a b', NULL), format('%s', 1, 2);
SELECT lpad('a', -1), repeat('a', -1), left('abc', -1);
SELECT 1 << 40, 1::int2 << 2;
SELECT j -> 'k' ->> 0, j #> '{k}', j - 'k', j || '1' FROM t ORDER BY a;
-- differs: the release's result was wrong.
-- trandb: ERROR:  22023
SELECT jsonb_build_object(ARRAY[1], 1);
-- differs: PostgreSQL's reading succeeds with another result.
-- trandb: NULL|NULL|{1,2}|{1,2,3}|{1,2}|NULL
-- trandb: NULL|NULL|{3}|{3,3}|{3}|NULL
SELECT r[1][1], r[0], r[1:5], r || 3, r || NULL, array_length(r, 2) FROM t ORDER BY a;
SELECT ARRAY[];
SELECT ARRAY[] = r FROM t;
SELECT a FROM t WHERE a = ANY(ARRAY[]);
SELECT cardinality(ARRAY[]), array_length('{}', 1), unnest('{1}');
SELECT to_json('a'), to_jsonb(NULL), array_to_string('{1}', ',');
SELECT max('a'::bytea);
SELECT count(DISTINCT j::json) FROM t;
SELECT CASE WHEN a = 1 THEN generate_series(1, 2) END FROM t;
SELECT coalesce(unnest(r), 0) FROM t;
SELECT a FROM t ORDER BY generate_series(1, 1), a;
SELECT sum(a) OVER (PARTITION BY count(*)) FROM t GROUP BY a;
SELECT b FROM t GROUP BY a ORDER BY 1;
SELECT a + 1 x FROM t GROUP BY x ORDER BY x;
SELECT * FROM t x, t y WHERE x.a = 1 AND y.a = 1 ORDER BY 1;
SELECT x.* FROM (SELECT 1 a, 2 a) x;
SELECT 1 FROM t, (SELECT 1), (SELECT 2) LIMIT 1;
SELECT 1 FROM t x JOIN t y ON x.a = y.a, t z JOIN t v ON z.a = v.a LIMIT 1;
SELECT 1 FROM t x FULL JOIN t y ON x.a < y.a LIMIT 1;
SELECT (1, 2) = (SELECT (1, 2));
SELECT ROW(1, 2) IN (ROW(1, 2)), ROW() = ROW();
-- differs: the release's result was wrong.
-- trandb: (1,one,2024-03-01,"{""k"": ""o""}","{1,2}","2024-01-01 00:00:00+00")
SELECT t FROM t ORDER BY a LIMIT 1;
VALUES ('1') UNION SELECT 1;
INSERT INTO t (a, d) SELECT 3, '2024-01-01';
INSERT INTO t (a, d) (SELECT 4, '2024-01-01' ORDER BY 1 LIMIT 1);
INSERT INTO t (a, d) SELECT DISTINCT 5, '2024-01-01';
INSERT INTO t (a, d) VALUES (6, '2024-01-01') LIMIT 1;
INSERT INTO t (a, d) VALUES (9, NULL), (10, NULL) ORDER BY 1;
INSERT INTO t (a, d) SELECT 11, NULL GROUP BY 1, 2;
UPDATE t SET b = 5, d = now() WHERE a = 3;
WITH x AS (DELETE FROM t WHERE false) SELECT count(*) FROM x;
SELECT nextval('nothing'::text) WHERE false;
SET datestyle = 'ISO';
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  22023
SET client_min_messages = 'x';
-- differs: the release ignored a part of the statement, so its result was wrong.
-- trandb: ERROR:  22023
SET extra_float_digits = 9;
SET extra_float_digits = 1;
SET statement_timeout = 0;
SET TIME ZONE 'europe/berlin';
SET TIME ZONE '+02:00';
SELECT timestamptz '2024-01-01 00:00Z';
SET TIME ZONE -2;
SELECT timestamptz '2024-01-01 00:00Z';
SET TIME ZONE 'UTC';
