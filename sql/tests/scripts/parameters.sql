-- The differential test also runs these statements with their literals as parameters.
CREATE TABLE posts (id int PRIMARY KEY, title varchar(20), tags text[], scores int[], price numeric(6, 2), at timestamptz, body jsonb, key uuid);
INSERT INTO posts VALUES (1, 'one', '{red}', '{1}', 1.5, '2020-01-01', '{"a": [1]}', NULL);
-- Beside an array, a parameter is an array.
PREPARE push AS UPDATE posts SET tags = tags || $1, scores = $2 || scores RETURNING tags, scores;
EXECUTE push ('{green,blue}', '{2,3}');
UPDATE posts SET tags = tags || '{x}', scores = array_append(scores, 4) || 5 RETURNING tags, array_remove(scores, 1), array_position(tags, 'x');
SELECT tags @> '{red}', '{1}' <@ scores, 2 = ANY (scores), title = ANY ('{one}'), id <> ALL ('{2}'), title LIKE ANY ('{o%}') FROM posts;
-- A selected parameter has the type of its target column, or of the other side of a set operation.
PREPARE add AS INSERT INTO posts (id, at, tags, key) SELECT $1, $2, $3, $4 WHERE NOT EXISTS (SELECT FROM posts WHERE id = $1) RETURNING id, at, tags, key;
EXECUTE add (2, timestamptz '2020-01-02', ARRAY['a'], 'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11'::uuid);
INSERT INTO posts (id, title, price, at, body) SELECT 3, 'three', 2.555, '2020-01-03', '{}' FROM posts ORDER BY id LIMIT 1 RETURNING price, at;
INSERT INTO posts (id, at) (SELECT 4, '2020-01-04') RETURNING at;
WITH w AS (SELECT 5 AS id) INSERT INTO posts (id, at) SELECT id, '2020-01-05' FROM w ON CONFLICT (id) DO UPDATE SET price = 1.5 RETURNING at;
SELECT id, at FROM posts WHERE id = 1 UNION ALL SELECT 7, '2021-01-01' UNION ALL (SELECT 8, '2022-01-01' LIMIT 1);
SELECT 1, '1.5' INTERSECT SELECT id, price FROM posts;
WITH RECURSIVE r (n, at) AS (SELECT id, at FROM posts WHERE id = 1 UNION ALL SELECT n + 1, '2021-01-01' FROM r WHERE n < 2) TABLE r;
-- Branches, rows and clauses.
SELECT CASE WHEN id = 1 THEN price ELSE 0 END, CASE title WHEN 'one' THEN at ELSE '2020-02-02' END, coalesce(price, 0), nullif(id, 2), least(at, '2020-01-02')
FROM posts ORDER BY id LIMIT 2 OFFSET 1;
SELECT * FROM (VALUES (1::bigint, 'a'), (2, 'b')) AS v WHERE (column1, column2) > (1, 'a');
SELECT id FROM posts WHERE title IN ('one', 'three') AND price BETWEEN 1 AND 2.5 AND title IS DISTINCT FROM 'x' AND id IN (SELECT 1);
SELECT body -> 'a' -> 0, body #> '{a,0}', body || '{"b": 1}', body - 'a', body ? 'a', at + '1 day', at - '2019-01-01', price * 2, scores[1:2] FROM posts WHERE id = 1;
SELECT lag(price, 1, 0) OVER w, ntile(2) OVER w, sum(id) OVER (ORDER BY id ROWS 1 PRECEDING) FROM posts WINDOW w AS (ORDER BY id);
MERGE INTO posts USING (SELECT 9 AS id) AS s ON posts.id = s.id WHEN NOT MATCHED THEN INSERT (id, at) VALUES (s.id, '2020-01-09');
SELECT time '10:00' + '1 hour', (timestamp '2020-01-01', '2020-01-03') OVERLAPS (timestamp '2020-01-02', '2020-01-04'), +1.5, string_agg('a', ','::bytea);
INSERT INTO posts (id, scores[1]) SELECT 10, 5 RETURNING scores;
SELECT 23::oid = ANY ('{int,int8}'::regtype[]), '{posts}'::regclass[];
-- The first use of a parameter decides its type, and later ones see that type.
PREPARE scaled AS SELECT price * $1 FROM posts WHERE id < $1 ORDER BY id;
EXECUTE scaled (1.4);
PREPARE page AS SELECT id, pg_typeof($1) FROM (SELECT id FROM posts WHERE id > $1 ORDER BY id LIMIT $1) AS s;
EXECUTE page (1);
PREPARE within AS SELECT id FROM posts WHERE $1 BETWEEN id AND price;
EXECUTE within (1);
-- differs: PostgreSQL makes text of the parameter, and cannot compare it then.
PREPARE echo AS SELECT $1::text FROM posts WHERE id = $1;
-- differs: the same.
-- trandb: 1
EXECUTE echo (1);
-- differs: the same.
PREPARE derived AS SELECT given || '!' FROM (SELECT $1 AS given) AS s, posts WHERE id = $1;
-- differs: the same.
-- trandb: 1!
EXECUTE derived (1);
