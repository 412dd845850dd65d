-- Rows keep their column names and types.
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE TABLE t (id int PRIMARY KEY, "Full ""name""" text, at timestamptz, m mood, j json, b jsonb, a int[], f real, gone int);
ALTER TABLE t DROP gone;
INSERT INTO t VALUES (1, 'a', '2024-07-01 12:00+00', 'glad', '{"z": 1,  "a": 2}', '{"z": 1, "a": 2}', '{{1,2},{3,4}}', 1.1), (2, NULL, NULL, NULL, NULL, NULL, '{}', 'NaN');
SET timezone = 'Asia/Kolkata';
SELECT row_to_json(t), to_json(t), to_jsonb(t) FROM t ORDER BY id;
RESET timezone;
SELECT json_agg(t ORDER BY id), jsonb_agg(t ORDER BY id) FROM t;
SELECT row_to_json(s), row_to_json(s) ->> 'id' FROM (SELECT 7 id, 'x' AS label) s;
SELECT to_json(s) FROM (VALUES (1, 2)) s (a, b);
WITH w AS (SELECT id, m FROM t) SELECT json_object_agg(id, w ORDER BY id), jsonb_object_agg(id, w) FROM w;
SELECT array_to_json(array_agg(s ORDER BY id)) FROM (SELECT id, m FROM t) s;
SELECT to_json(ARRAY(SELECT s FROM (SELECT id FROM t ORDER BY id) s));
SELECT to_json(o) FROM (SELECT i AS nested, ROW(1, 'a', i) AS anonymous FROM (SELECT 1 AS k) i) o;
SELECT to_json(r), (r).k FROM (SELECT s AS r FROM (SELECT 1 AS k) s OFFSET 0) o;
SELECT to_json(CASE WHEN k = 1 THEN s END), to_json(coalesce(s, s)), (SELECT to_json(s)) FROM (VALUES (1), (2)) s (k);
SELECT to_json((SELECT s FROM (SELECT 1 AS k) s));
SELECT to_json(r) FROM (SELECT s AS r FROM (SELECT 1 AS k) s UNION ALL SELECT s FROM (SELECT 2 AS k) s) o;
SELECT to_json(r) FROM (VALUES (ROW(1, 'a')), (ROW(2, 'b'))) v (r);
SELECT json_agg(s) OVER (ORDER BY k) FROM (VALUES (1), (2)) s (k);
SELECT json_agg(DISTINCT k), jsonb_agg(DISTINCT s) FROM (VALUES (10), (9), (10)) s (k);
UPDATE t SET f = 2 WHERE id = 2 RETURNING to_jsonb(t) - 'a';
-- differs: the row type changes from row to row, and that is refused.
-- trandb: ERROR:  0A000
SELECT to_json(CASE WHEN true THEN a ELSE b END) FROM (SELECT 1 AS x) a, (SELECT 2 AS y) b;
-- The missing side of an outer join is NULL. A real row of NULLs is not.
CREATE TABLE c (id int);
INSERT INTO c VALUES (1), (NULL);
SELECT t.id, to_json(c), json_build_object('c', c) FROM t LEFT JOIN c USING (id) ORDER BY 1;
SELECT json_agg(c ORDER BY t.id), count(c) FROM c RIGHT JOIN t ON t.id = c.id;
SELECT to_json(c) FROM (SELECT 1) one LEFT JOIN c ON c.id IS NULL;
-- json within json is not a string.
SELECT json_build_object('a', json_build_object('b', 1), 'c', json_build_array(1, 'x', NULL, '[ 2 ]'::json), 'd', NULL);
SELECT jsonb_build_object('a', json_build_object('b', 1)), jsonb_build_array('{"b":1}'::json, '{"b":1}'), to_jsonb('{"b":1}'::json), to_json('{"b":1}'::jsonb);
SELECT json_build_object(), json_build_array(), json_build_object(1, 2, true, 3, 1.5, 4, date '2024-01-01', 5), jsonb_build_object(true, 1, 'glad'::mood, 2);
SELECT json_build_object(NULL, 1);
SELECT json_build_object(ARRAY[1], 1);
SELECT jsonb_build_object(ROW(1), 1);
SELECT json_build_object('a');
SELECT json_agg(j ORDER BY id), json_object_agg(id, j ORDER BY id), jsonb_object_agg(id, j), json_agg(m ORDER BY id), json_agg(a ORDER BY id) FROM t;
SELECT to_json(ARRAY['{"a":1}'::json]), to_jsonb(ARRAY['sad'::mood]), to_jsonb(ARRAY[timestamptz '2024-01-01 00:00+00']), to_jsonb('{{1},{2}}'::int[]);
SELECT to_json('infinity'::timestamptz), to_jsonb('-infinity'::timestamp), to_json(timestamptz '0044-03-15 12:00+00 BC'), to_json(date '2024-01-01');
SELECT to_json(1e20::float8), to_jsonb(1e20::float8), to_jsonb('Infinity'::float8), to_jsonb(0.1::real), to_json('c'::regclass), to_json('a'::char(3)), to_json('\x01'::bytea), to_json(NULL::int);
-- Parts of json keep their text.
SELECT j -> 'a', j ->> 'a', j #> '{a,z,-1}', j #>> '{a,z,0}', j -> 'd', j ->> 'n', j -> 'a' -> 'z' ->> 1, j #> '{x}', j -> 0
FROM (SELECT '{"a": {"z":["\u00e4", 1e3],  "b": 1}, "d": 1, "d": 2, "n": null}'::json) s (j);
SELECT * FROM json_each('{"z": [1,2], "a": "x", "z": null}');
SELECT * FROM json_each_text('{"z": [1,2], "a": "x", "z": null}');
SELECT json_object_keys('{"zz": 1, "a": 2}');
SELECT json_array_elements(j), json_array_elements_text(j) FROM (SELECT '[{"z":1,"a":2}, "x", null]'::json) s (j);
SELECT json_array_elements('{}');
SELECT count(*) FROM json_array_elements(NULL);
