-- Changes and joins that find their rows through a secondary index.
CREATE TABLE teams (id int PRIMARY KEY, name text UNIQUE);
CREATE TABLE tasks (id int PRIMARY KEY, team int, code text UNIQUE, rank int, is_open bool, note text);
CREATE TABLE shifts (team int, day int, hours int, PRIMARY KEY (team, day));
CREATE INDEX ON tasks (team);
CREATE INDEX ON tasks (rank) WHERE is_open;
CREATE INDEX ON tasks (lower(note));
INSERT INTO teams SELECT n, 'team' || n FROM generate_series(0, 99) n;
INSERT INTO tasks SELECT n, CASE WHEN n <= 150 THEN 0 ELSE n % 98 + 1 END, 'c' || n, n, n % 2 = 0, 'Note' || n FROM generate_series(1, 9000) n;
INSERT INTO shifts SELECT id, day, day % 9 FROM teams, generate_series(1, 70) day WHERE id < 20;
ANALYZE teams, tasks, shifts;

-- One left row, whose matches fill no page, one page or three.
SELECT t.name, k.id FROM teams t LEFT JOIN tasks k ON k.team = t.id WHERE t.name = 'team99';
SELECT count(*), sum(k.rank), min(k.note) FROM teams t JOIN tasks k ON k.team = t.id WHERE t.name = 'team0';
SELECT k.id, k.code FROM teams t JOIN tasks k ON k.team = t.id AND k.rank % 31 = 0 AND k.is_open WHERE t.name = 'team0' ORDER BY 1;
SELECT t.id FROM teams t WHERE name = 'team0' AND EXISTS (SELECT FROM tasks k WHERE k.team = t.id AND k.rank = 149);
SELECT t.id FROM teams t WHERE name = 'team0' AND NOT EXISTS (SELECT FROM tasks k WHERE k.team = t.id AND k.rank = 151);
SELECT count(*), sum(s.hours) FROM teams t JOIN shifts s ON s.team = t.id AND s.hours > 2 WHERE t.name = 'team7';

-- Other columns, the scanned column, the primary key, and a partial index's predicate.
UPDATE tasks SET rank = rank + 1 WHERE code = 'c8' RETURNING *;
UPDATE tasks SET code = 'c9' WHERE code = 'c8';
UPDATE tasks SET code = 'moved' WHERE code = 'c8' RETURNING id;
WITH changed AS (UPDATE tasks SET id = -id WHERE team = 0 AND rank < 3 RETURNING id) SELECT sum(id) FROM changed;
UPDATE tasks SET is_open = false WHERE is_open AND rank BETWEEN 10 AND 13;
UPDATE tasks SET note = note || '!' WHERE lower(note) = 'note20' RETURNING note;
SELECT id FROM tasks WHERE is_open AND rank < 15 ORDER BY 1;
SELECT id FROM tasks WHERE lower(note) IN ('note20', 'note20!') OR code IN ('c8', 'moved') ORDER BY 1;

-- Rows that move ahead in the index are changed once, also beyond one batch. The statistics do not know the teams from 200 on.
WITH changed AS (UPDATE tasks SET team = team + 1 WHERE team BETWEEN 1 AND 3 RETURNING team) SELECT count(*), sum(team) FROM changed;
UPDATE tasks SET team = 200 WHERE id > 4500;
UPDATE tasks SET team = team + 1 WHERE team >= 200;
UPDATE tasks SET rank = rank + 1 WHERE team = 201;
SELECT team, count(*), sum(rank) FROM tasks WHERE team >= 200 GROUP BY 1;

-- Large values, added and dropped columns, and the transaction's own writes.
UPDATE tasks SET note = NULL WHERE team = 0;
ALTER TABLE tasks ADD body text, ADD size int DEFAULT 5, DROP note;
UPDATE tasks SET body = (SELECT string_agg(md5(n::text), '') FROM generate_series(1, 3000) n) WHERE code = 'c70';
UPDATE tasks SET size = size + 1 WHERE team = 0;
SELECT sum(k.size), max(md5(k.body)) FROM teams t JOIN tasks k ON k.team = t.id WHERE t.name = 'team0';
BEGIN;
INSERT INTO tasks (id, team) VALUES (10001, 99), (10002, 99);
UPDATE tasks SET team = 99 WHERE code = 'c70';
SAVEPOINT kept;
DELETE FROM tasks WHERE team = 99 AND size = 5;
SELECT k.id FROM teams t JOIN tasks k ON k.team = t.id WHERE t.name = 'team99';
ROLLBACK TO kept;
UPDATE tasks SET size = size * 2 WHERE team = 99;
SELECT k.id, k.size, length(k.body) FROM teams t JOIN tasks k ON k.team = t.id WHERE t.name = 'team99' ORDER BY 1;
COMMIT;
DELETE FROM tasks WHERE team = 99;
SELECT count(*), count(code), count(body), sum(size) FROM tasks;
