CREATE TYPE kind AS ENUM ('home', 'work');
CREATE TYPE address AS (kind kind, street text, since timestamptz, zip numeric(5));
CREATE TABLE people (id int PRIMARY KEY, main address, others address[]);
INSERT INTO people VALUES (1, ('work', 'a "b", c', '2024-01-01 00:00+00', 1.6), ARRAY[ROW('home', '', NULL, 2)::address, NULL]);
INSERT INTO people (id, main.street, main.kind) VALUES (2, 'x', 'home');
INSERT INTO people VALUES (3, '(,,,)'), (4, NULL);
UPDATE people SET others[2].street = 'new', main.zip = 7 WHERE id = 1;
SELECT *, main IS NULL, main IS NOT NULL, main = main FROM people ORDER BY main, id;
SELECT id, (main).*, (others[2]).street, to_json(main) FROM people ORDER BY id;
SELECT count(*), count(main), count(DISTINCT main) FROM people;
SELECT a.id, b.id FROM people a JOIN people b ON a.main = b.main ORDER BY 1;
SELECT id FROM people WHERE main IN (SELECT main FROM people) ORDER BY 1;
SELECT id FROM people WHERE main = ANY (ARRAY['(,,,)'::address]);
SELECT o.* FROM people, unnest(others) o;
SELECT '(home,a)'::address;
SELECT ROW(1, 2)::address;
SELECT (main).nothing FROM people;
SELECT ROW('home'::kind, '2024-01-01 00:00+00'::timestamptz, 1.1::real)::text;
-- Stored values follow their definitions.
ALTER TYPE kind RENAME VALUE 'home' TO 'private';
ALTER TYPE address DROP ATTRIBUTE since, ADD ATTRIBUTE floor int;
ALTER TYPE address RENAME ATTRIBUTE zip TO code;
SELECT to_json(p) FROM people p ORDER BY id;
ALTER TYPE address ALTER ATTRIBUTE street TYPE int;
ALTER TYPE address ADD ATTRIBUTE owner people;
DROP TYPE kind;
-- Keys.
CREATE UNIQUE INDEX ON people (main);
INSERT INTO people VALUES (5, '(private,x,,)');
SELECT id FROM people WHERE main = '(private,x,,)'::address;
SELECT id FROM people WHERE main IS NULL ORDER BY id;
CREATE TYPE version AS (major int, minor int);
CREATE TABLE releases (v version PRIMARY KEY);
INSERT INTO releases VALUES ((1, 10)), ((1, 2)), ((0, NULL)), ((NULL, NULL));
SELECT * FROM releases WHERE v > (1, 2)::version ORDER BY v;
SELECT * FROM releases WHERE v IS NULL;
SELECT min((v).minor) FROM releases WHERE v IS NOT NULL;
-- Row types of tables.
CREATE TABLE history (old people);
INSERT INTO history SELECT p FROM people p WHERE id < 3;
ALTER TABLE people DROP COLUMN others;
SELECT old, ((old).main).street, pg_typeof(old) FROM history ORDER BY 1;
ALTER TABLE people ALTER COLUMN id TYPE text;
DROP TABLE people;
-- Enough rows for a plan fragment.
CREATE TABLE many AS SELECT ROW(n % 3, n)::version AS v, ROW('work', n, 1, 1)::address AS a, int4range(n, n + 9) AS r FROM generate_series(1, 2500) n;
SELECT (v).major, (a).kind, count(*), max(a::text) FROM many WHERE r @> 100 GROUP BY 1, 2 ORDER BY 1;
SELECT enum_first(NULL::kind), enum_last(NULL::kind), enum_range('work'::kind, NULL), array_to_string(enum_range(NULL::kind), '/');
