-- Keys that one transaction writes several times, with and without its write buffer in between.
CREATE TABLE seats (id int PRIMARY KEY, code text UNIQUE, holder text);
INSERT INTO seats SELECT n, 'c' || n, 'first' FROM generate_series(1, 100) n;

BEGIN;
DELETE FROM seats WHERE id = 1 RETURNING *;
INSERT INTO seats VALUES (101, 'c1', 'takes the code');
INSERT INTO seats VALUES (1, 'new', 'takes the key');
SAVEPOINT again;
INSERT INTO seats VALUES (102, 'c1', 'the code is taken again');
ROLLBACK TO again;
INSERT INTO seats VALUES (1, 'other', 'the key is taken again');
ROLLBACK TO again;
DELETE FROM seats WHERE id = 2;
ROLLBACK TO again;
INSERT INTO seats VALUES (103, 'c2', 'the deletion was undone');
ROLLBACK TO again;
DELETE FROM seats WHERE id = 3;
SAVEPOINT deleted;
INSERT INTO seats VALUES (3, 'c3', 'undone');
ROLLBACK TO deleted;
INSERT INTO seats VALUES (3, 'c3', 'kept');
UPDATE seats SET holder = holder || '!' WHERE id = 3 RETURNING *;
COMMIT;
SELECT * FROM seats WHERE holder <> 'first' OR id = 2 ORDER BY id;
SELECT id FROM seats WHERE code = 'c1';

-- A duplicate among the first keys of a statement, among later ones, and between the two.
BEGIN;
UPDATE seats SET holder = 'second' WHERE id = 4;
SAVEPOINT batch;
INSERT INTO seats SELECT 200 + n, 'd' || CASE n WHEN 3 THEN 1 ELSE n END FROM generate_series(1, 60) n;
ROLLBACK TO batch;
INSERT INTO seats SELECT 200 + n, 'd' || CASE n WHEN 50 THEN 49 ELSE n END FROM generate_series(1, 60) n;
ROLLBACK TO batch;
INSERT INTO seats SELECT 200 + n, 'd' || CASE n WHEN 50 THEN 1 ELSE n END FROM generate_series(1, 60) n;
ROLLBACK TO batch;
INSERT INTO seats SELECT 200 + n, 'd' || n FROM generate_series(1, 60) n;
DELETE FROM seats WHERE id IN (201, 260);
INSERT INTO seats VALUES (201, 'd60'), (260, 'd1');
COMMIT;
SELECT count(*), count(DISTINCT code) FROM seats WHERE id > 200;
SELECT id, code FROM seats WHERE code IN ('d1', 'd60') ORDER BY id;

-- A scan whose page ends before, at and after the transaction's writes and locks.
BEGIN;
SELECT count(*) FROM (SELECT FROM seats WHERE id BETWEEN 10 AND 40 FOR UPDATE) locked;
DELETE FROM seats WHERE id = 21;
UPDATE seats SET holder = 'third' WHERE id = 22;
SELECT id, holder FROM seats WHERE id > 18 ORDER BY id LIMIT 2;
SELECT id, holder FROM seats WHERE id > 18 ORDER BY id LIMIT 4;
SELECT id, holder FROM seats WHERE id < 25 ORDER BY id DESC LIMIT 2;
SELECT id, holder FROM seats WHERE id < 25 ORDER BY id DESC LIMIT 4;

-- A cursor keeps the rows that later statements overwrite.
DECLARE earlier CURSOR FOR SELECT id, holder FROM seats WHERE id BETWEEN 21 AND 24 ORDER BY id;
UPDATE seats SET holder = 'fourth' WHERE id = 22;
DELETE FROM seats WHERE id = 23;
INSERT INTO seats VALUES (21, 'c21', 'back'), (23, 'c23', 'back');
FETCH ALL earlier;
SELECT id, holder FROM seats WHERE id BETWEEN 21 AND 24 ORDER BY id;
COMMIT;
