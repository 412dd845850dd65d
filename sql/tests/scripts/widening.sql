-- A wider type keeps a column's values, but not always those of the expressions over it.
CREATE TABLE devices (id int PRIMARY KEY, code int);
INSERT INTO devices SELECT n, -n FROM generate_series(1, 200) n;
CREATE UNIQUE INDEX ON devices (to_hex(code));
ALTER TABLE devices ALTER code TYPE bigint;
SELECT id FROM devices WHERE to_hex(code) = 'fffffffffffffffb';
SELECT id FROM devices WHERE to_hex(code) = 'fffffffb';
INSERT INTO devices VALUES (0, -5);
-- Predicates
CREATE TABLE flags (id int PRIMARY KEY, bits int, tag text);
INSERT INTO flags SELECT n, n, 'tag' || n FROM generate_series(1, 200) n;
CREATE UNIQUE INDEX ON flags (tag) WHERE bits << 31 > 0;
ALTER TABLE flags ALTER bits TYPE bigint;
SELECT id FROM flags WHERE tag = 'tag7' AND bits << 31 > 0;
INSERT INTO flags VALUES (0, 1, 'tag7');
CREATE TABLE twins (bits int, tag text);
INSERT INTO twins VALUES (1, 'same'), (2, 'same');
CREATE UNIQUE INDEX ON twins (tag) WHERE bits << 31 > 0;
ALTER TABLE twins ALTER bits TYPE bigint;
SELECT DISTINCT pg_typeof(bits) FROM twins;
-- Checks, unless they are not valid.
CREATE TABLE masks (n int CONSTRAINT short CHECK (length(to_hex(n)) <= 8));
INSERT INTO masks VALUES (-1);
ALTER TABLE masks ALTER n TYPE bigint;
ALTER TABLE masks DROP CONSTRAINT short, ADD CHECK (length(to_hex(n)) <= 8) NOT VALID;
ALTER TABLE masks ALTER n TYPE bigint;
-- As text, a value is compared with its trailing spaces.
CREATE TABLE codes (a varchar(5), b char(5), CHECK (a = b));
INSERT INTO codes VALUES ('x ', 'x');
ALTER TABLE codes ALTER a TYPE varchar(9);
-- differs: the check is bound again, where PostgreSQL has stored a cast to character.
-- trandb: ERROR:  23514
ALTER TABLE codes ALTER a TYPE text;
-- Partitions and children have expressions of their own.
CREATE TABLE readings (day int, code int) PARTITION BY LIST (day);
CREATE TABLE readings_1 PARTITION OF readings DEFAULT;
CREATE UNIQUE INDEX ON readings_1 (to_hex(code));
CREATE INDEX ON readings ((code << 31));
INSERT INTO readings SELECT 1, -n FROM generate_series(1, 200) n;
ALTER TABLE readings ALTER code TYPE bigint;
SELECT code FROM readings WHERE code << 31 = -2::bigint << 31;
INSERT INTO readings VALUES (1, -5);
CREATE TABLE parent (code int);
CREATE TABLE child (CHECK (length(to_hex(code)) <= 8)) INHERITS (parent);
INSERT INTO child VALUES (-1);
ALTER TABLE parent ALTER code TYPE bigint;
-- Exclusion constraints
CREATE TABLE slots (code int, EXCLUDE (to_hex(code) WITH =));
INSERT INTO slots VALUES (-1);
ALTER TABLE slots ALTER code TYPE bigint;
INSERT INTO slots VALUES (-1);
-- An expression must accept the new type.
CREATE TABLE spans (low int, CHECK (NOT isempty(int4range(low, 100))));
ALTER TABLE spans ALTER low TYPE bigint;
