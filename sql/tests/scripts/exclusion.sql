CREATE TABLE bookings (id int PRIMARY KEY, room int, during tsrange, EXCLUDE USING gist (room WITH =, during WITH &&));
CREATE EXTENSION btree_gist;
CREATE TABLE bookings (id int PRIMARY KEY, room int, during tsrange, EXCLUDE USING gist (room WITH =, during WITH &&));
CREATE FUNCTION attempt(command text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE detail text; name text;
BEGIN
  EXECUTE command;
  RETURN 'done';
EXCEPTION WHEN exclusion_violation THEN
  GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL, name = CONSTRAINT_NAME;
  RETURN concat_ws(' / ', SQLERRM, detail, name);
END $$;
INSERT INTO bookings VALUES (1, 1, '[2024-01-01 10:00,2024-01-01 11:00)'), (2, 1, '[2024-01-01 11:00,2024-01-01 12:00)'), (3, 2, '(,)');
INSERT INTO bookings VALUES (4, NULL, '(,)'), (5, NULL, '(,)'), (6, 2, NULL), (7, 2, 'empty'), (8, 2, 'empty'), (9, 1, '[2025-01-01,infinity]');
SELECT attempt($$INSERT INTO bookings VALUES (10, 1, '[2024-01-01 09:00,2024-01-01 10:00]')$$);
SELECT attempt($$INSERT INTO bookings VALUES (10, 3, '[2024-01-01,2024-01-03)'), (11, 3, '[2024-01-02,2024-01-04)')$$);
INSERT INTO bookings VALUES (10, 2, '[1900-01-01,1900-01-01]');
INSERT INTO bookings VALUES (10, 1, '[2999-01-01,)');
UPDATE bookings SET room = 2 WHERE id = 1;
UPDATE bookings SET during = '[2024-01-01 09:00,2024-01-01 11:00)', id = 100 WHERE id = 1;
INSERT INTO bookings VALUES (10, 2, '(,)'), (11, 3, '(,)'), (12, 3, '(,)'), (2, 4, '(,)'), (12, 4, '(,)') ON CONFLICT DO NOTHING RETURNING id, room;
INSERT INTO bookings VALUES (13, 2, '(,)') ON CONFLICT ON CONSTRAINT bookings_room_during_excl DO NOTHING RETURNING id;
INSERT INTO bookings VALUES (2, 5, '(,)') ON CONFLICT ON CONSTRAINT bookings_room_during_excl DO NOTHING;
INSERT INTO bookings VALUES (13, 2, '(,)') ON CONFLICT ON CONSTRAINT bookings_room_during_excl DO UPDATE SET room = 9;
INSERT INTO bookings VALUES (13, 2, '(,)') ON CONFLICT (room, during) DO NOTHING;
INSERT INTO bookings VALUES (13, 2, '(,)') ON CONFLICT (id) DO NOTHING;
INSERT INTO bookings VALUES (2, 7, '(,)') ON CONFLICT (id) DO UPDATE SET room = 2;
MERGE INTO bookings USING (VALUES (13)) s (id) ON s.id = bookings.id WHEN NOT MATCHED THEN INSERT VALUES (13, 2, '(,)');
WITH gone AS (DELETE FROM bookings WHERE id = 3 RETURNING room) INSERT INTO bookings SELECT 13, room, '(,)' FROM gone;
SELECT id FROM bookings WHERE room = 1 AND during @> '2024-01-01 11:00'::timestamp;
SELECT id FROM bookings WHERE room = 2 ORDER BY 1;
DROP INDEX bookings_room_during_excl;
DROP EXTENSION btree_gist;
CREATE TABLE notes (room int, during tsrange, FOREIGN KEY (room, during) REFERENCES bookings (room, during));
-- Rewrites keep the constraint, and validate it again.
ALTER TABLE bookings ALTER room TYPE bigint;
INSERT INTO bookings VALUES (14, 2, '(,)');
ALTER TABLE bookings ALTER room TYPE int USING 1;
-- differs: the operator class is checked before the operator
-- trandb: ERROR:  42704
ALTER TABLE bookings ALTER during TYPE text;
ALTER TABLE bookings ALTER room TYPE text, DROP CONSTRAINT bookings_pkey;
REINDEX TABLE bookings;
INSERT INTO bookings VALUES (14, '2', '(,)');
TRUNCATE bookings;
INSERT INTO bookings VALUES (14, '2', '(,)');
INSERT INTO bookings VALUES (15, '2', '(,)');
ALTER TABLE bookings DROP COLUMN room;
INSERT INTO bookings VALUES (15, '(,)');
-- Expressions and predicates, on a table with rows. The expression fails for a row outside the predicate.
CREATE TABLE leases (unit text, starts date, ends date, cancelled bool);
INSERT INTO leases VALUES ('a', '2024-01-01', '2024-02-01', false), ('A', '2024-02-01', '2024-03-01', false), ('a', '2024-02-01', '2024-01-01', true);
ALTER TABLE leases ADD EXCLUDE USING gist (lower(unit) WITH =, daterange(starts, ends, '[]') WITH &&) WHERE (NOT cancelled);
ALTER TABLE leases ADD EXCLUDE USING gist (lower(unit) WITH =, daterange(starts, ends) WITH &&) INCLUDE (ends) WITH (fillfactor = 80) WHERE (NOT cancelled);
INSERT INTO leases VALUES ('A', '2024-01-05', '2024-01-06', true);
SELECT attempt($$UPDATE leases SET cancelled = false WHERE starts = '2024-01-05'$$);
CREATE TEMPORARY TABLE copied (LIKE leases INCLUDING ALL);
INSERT INTO copied SELECT * FROM leases;
INSERT INTO copied SELECT * FROM leases;
ALTER TABLE leases RENAME starts TO begins;
-- The other operators and access methods.
CREATE TABLE zoo (cage int, animal text);
INSERT INTO zoo SELECT n % 2, 'kind ' || n % 2 FROM generate_series(1, 80) n;
ALTER TABLE zoo ADD EXCLUDE USING gist (animal WITH <>);
ALTER TABLE zoo ADD EXCLUDE USING gist (cage WITH =, animal WITH !=);
INSERT INTO zoo VALUES (1, 'kind 1'), (2, 'kind 1');
INSERT INTO zoo VALUES (1, 'kind 0');
INSERT INTO zoo VALUES (0, 'kind 1');
CREATE TABLE gaps (a int4range, b int4multirange, EXCLUDE USING gist (a WITH -|-), EXCLUDE USING gist (b WITH &&));
INSERT INTO gaps VALUES ('[0,256)', '{[1,2),[5,300)}'), ('[3,5)', '{[2,5),[300,301)}');
INSERT INTO gaps VALUES ('[256,257)', NULL);
INSERT INTO gaps VALUES ('[-1,0)', NULL);
INSERT INTO gaps VALUES (NULL, '{[-5,0),[299,300)}');
CREATE TABLE codes (a numeric, b text);
INSERT INTO codes VALUES (NULL, NULL), (NULL, NULL), (NULL, NULL), (1, 'x'), (2, 'x');
SELECT attempt('ALTER TABLE codes ADD EXCLUDE USING hash (b WITH =)');
UPDATE codes SET b = 'y' WHERE a = 2;
ALTER TABLE codes ADD EXCLUDE (a WITH =), ADD CONSTRAINT hashed EXCLUDE USING hash (b WITH =);
INSERT INTO codes VALUES (1.0, 'z');
INSERT INTO codes VALUES (3, 'y');
INSERT INTO codes VALUES (3, 'y'), (3, 'z'), (3, 'w'), (NULL, NULL) ON CONFLICT DO NOTHING RETURNING *;
ALTER TABLE codes ADD EXCLUDE (a WITH <>);
ALTER TABLE codes ADD EXCLUDE (a WITH <);
ALTER TABLE codes ADD EXCLUDE USING gist (a WITH &&);
ALTER TABLE codes ADD EXCLUDE USING gin (a WITH =);
ALTER TABLE codes ADD EXCLUDE USING hash (a WITH =, b WITH =);
ALTER TABLE codes ADD EXCLUDE (missing WITH =);
ALTER TABLE gaps ADD EXCLUDE (a WITH &&);
CREATE TABLE parted (a int, EXCLUDE (a WITH =)) PARTITION BY LIST (a);
CREATE COLLATION caseless (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
CREATE TABLE names (a text COLLATE caseless, b text, EXCLUDE USING gist (a WITH =), EXCLUDE (b COLLATE caseless WITH =));
INSERT INTO names VALUES ('a', 'b');
INSERT INTO names VALUES ('A', 'c');
INSERT INTO names VALUES ('c', 'B');
SELECT b FROM names WHERE a = 'A';
-- Deferred checks.
CREATE TABLE shifts (id int PRIMARY KEY, hours int4range, CONSTRAINT apart EXCLUDE USING gist (hours WITH &&) DEFERRABLE INITIALLY DEFERRED);
INSERT INTO shifts VALUES (1, '[0,8)'), (2, '[8,16)');
INSERT INTO shifts VALUES (3, '[7,9)');
INSERT INTO shifts VALUES (3, '[7,9)') ON CONFLICT DO NOTHING;
BEGIN;
UPDATE shifts SET hours = '[0,12)' WHERE id = 1;
UPDATE shifts SET hours = '[0,10)' WHERE id = 1;
UPDATE shifts SET hours = '[10,16)' WHERE id = 2;
COMMIT;
BEGIN;
INSERT INTO shifts VALUES (3, '[1,2)');
UPDATE shifts SET id = 4 WHERE id = 3;
SAVEPOINT kept;
DELETE FROM shifts WHERE id = 4;
SET CONSTRAINTS apart IMMEDIATE;
ROLLBACK TO kept;
COMMIT;
SELECT * FROM shifts ORDER BY 1;
SELECT conname, contype, conkey, conexclop, condeferred, pg_get_constraintdef(oid), pg_get_constraintdef(oid, true) FROM pg_constraint WHERE contype = 'x' ORDER BY 1;
SELECT pg_get_indexdef(indexrelid, 0, true), indisunique, indimmediate FROM pg_index WHERE indisexclusion ORDER BY 1;
SELECT constraint_name FROM information_schema.key_column_usage WHERE table_name = 'shifts';
-- Ranges of all sizes, and enough rows that whole groups are locked.
CREATE TABLE drawn AS SELECT n, n % 2 AS part, int8range(low, low + 1 + (n * 7919::bigint) % (1 << n % 13)) AS span
  FROM (SELECT n, (n * n * 104729::bigint) % 60013 - 30000 AS low FROM generate_series(1, 320) n) lows;
CREATE TABLE kept (n int PRIMARY KEY, part int, span int8range, EXCLUDE USING gist (part WITH =, span WITH &&));
INSERT INTO kept SELECT * FROM drawn ORDER BY n ON CONFLICT DO NOTHING;
SELECT count(*), sum(n) FROM kept;
ALTER TABLE kept ADD CONSTRAINT scaled EXCLUDE USING gist (part WITH =, numrange(lower(span) / 7.0, upper(span) / 7.0) WITH &&);
ALTER TABLE kept DROP CONSTRAINT kept_part_span_excl;
DELETE FROM kept;
INSERT INTO kept SELECT * FROM drawn ORDER BY n DESC ON CONFLICT DO NOTHING;
SELECT count(*), sum(n) FROM kept;
BEGIN;
CREATE TABLE loaded (span int4range, EXCLUDE USING gist (span WITH &&));
INSERT INTO loaded SELECT int4range(n % 1100, n % 1100 + 1) FROM generate_series(0, 1100) n;
ROLLBACK;
-- Queries through plain GiST indexes.
INSERT INTO drawn VALUES (1000, 0, 'empty'), (2000, NULL, '(,0)'), (4000, 1, NULL), (8000, 1, '[4096,)');
CREATE INDEX ON drawn USING gist (part gist_int4_ops, span range_ops);
SELECT pg_get_indexdef('drawn_part_span_idx'::regclass);
SELECT wanted, (SELECT sum(n) FROM drawn WHERE span && wanted), (SELECT sum(n) FROM drawn WHERE span @> wanted), (SELECT sum(n) FROM drawn WHERE span <@ wanted),
  (SELECT sum(n) FROM drawn WHERE wanted -|- span), (SELECT sum(n) FROM drawn WHERE span = wanted), (SELECT sum(n) FROM drawn WHERE part = 1 AND lower(wanted) <@ span)
  FROM unnest('{empty,"(,)","(,0)","[0,4096)","[-9000,-8999)","[20000,)",NULL}'::int8range[]) wanted;
SELECT sum(n) FROM drawn WHERE span && '{[-20000,-19000),[100,900)}'::int8multirange;
-- The columns of an expression or a predicate are dropped only with CASCADE.
CREATE TABLE slots (n int, starts int, ends int, is_active bool, EXCLUDE USING gist (int4range(starts, ends) WITH &&) WHERE (is_active));
ALTER TABLE slots DROP COLUMN is_active;
ALTER TABLE slots DROP COLUMN starts;
ALTER TABLE slots DROP COLUMN n;
SELECT conname FROM pg_constraint WHERE conrelid = 'slots'::regclass;
ALTER TABLE slots DROP COLUMN is_active CASCADE;
SELECT count(*) FROM pg_constraint WHERE conrelid = 'slots'::regclass;
ALTER TABLE slots ADD EXCLUDE (starts WITH =) WHERE (starts > 0);
ALTER TABLE slots DROP COLUMN starts;
SELECT count(*) FROM pg_constraint WHERE conrelid = 'slots'::regclass;
