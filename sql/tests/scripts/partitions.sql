-- Ranges, with a second level, a default partition, and an attached table whose columns are in another order.
CREATE TABLE shop (id int PRIMARY KEY);
INSERT INTO shop VALUES (1), (2);
CREATE TABLE sale (id serial, day date, region text, shop int REFERENCES shop ON DELETE CASCADE, cents int CHECK (cents > 0), PRIMARY KEY (id, day, region)) PARTITION BY RANGE (day);
INSERT INTO sale (day, region) VALUES ('2024-01-01', 'n');
CREATE TABLE sale_old PARTITION OF sale FOR VALUES FROM (MINVALUE) TO ('2024-01-01');
CREATE TABLE sale_24 PARTITION OF sale (cents DEFAULT 24) FOR VALUES FROM ('2024-01-01') TO ('2025-01-01') PARTITION BY LIST (region);
CREATE TABLE sale_24_ns PARTITION OF sale_24 FOR VALUES IN ('n', 's');
CREATE TABLE sale_24_rest PARTITION OF sale_24 DEFAULT;
CREATE TABLE bad PARTITION OF sale FOR VALUES FROM ('2024-12-31') TO ('2026-01-01');
CREATE TABLE bad PARTITION OF sale FOR VALUES FROM ('2027-01-01') TO ('2027-01-01');
CREATE TABLE bad PARTITION OF sale FOR VALUES IN ('2027-01-01');
CREATE TABLE bad PARTITION OF sale_24 DEFAULT;
CREATE TABLE bad PARTITION OF shop DEFAULT;
INSERT INTO sale (day, region, shop, cents) VALUES ('2023-12-31', 'n', 1, 5), ('2024-01-01', 's', 2, 6), ('2024-12-31', 'w', 1, 7);
INSERT INTO sale_24_ns (day, region) VALUES ('2023-01-01', 'n');
INSERT INTO sale_24_rest (day, region) VALUES ('2024-02-01', 'n');
INSERT INTO sale (day, region, shop) VALUES ('2024-02-01', 'n', 3);
CREATE TABLE bad PARTITION OF sale_24 FOR VALUES IN ('w');
CREATE TABLE sale_24_e PARTITION OF sale_24 FOR VALUES IN ('e');
CREATE INDEX by_region ON sale (upper(region)) WHERE cents > 1;
CREATE UNIQUE INDEX ON sale (id, day);
CREATE TABLE sale_25 (gone int, cents int, shop int, region text NOT NULL, day date NOT NULL, id int NOT NULL);
INSERT INTO sale_25 VALUES (0, 8, 2, 'n', '2025-03-01', 100);
ALTER TABLE sale ATTACH PARTITION sale_25 FOR VALUES FROM ('2025-01-01') TO (MAXVALUE);
ALTER TABLE sale_25 DROP gone, ADD CONSTRAINT sale_cents_check CHECK (sale_25.cents > 0);
ALTER TABLE sale ATTACH PARTITION sale_25 FOR VALUES FROM ('2025-06-01') TO (MAXVALUE);
ALTER TABLE sale ATTACH PARTITION sale_25 FOR VALUES FROM ('2025-01-01') TO (MAXVALUE);
SELECT tableoid::regclass, * FROM sale ORDER BY id;
SELECT count(*) FROM ONLY sale;
SELECT relid, parentrelid, isleaf, level, pg_partition_root(relid), pg_get_partkeydef(relid) FROM pg_partition_tree('sale');
SELECT relname, relkind, pg_get_expr(relpartbound, oid) FROM pg_class WHERE relispartition ORDER BY 1;
SELECT inhrelid::regclass::text, inhparent::regclass FROM pg_inherits ORDER BY 1;

-- Pruning keeps the rows at the limits.
SELECT id FROM sale WHERE day >= '2023-12-31' AND day <= '2024-01-01' ORDER BY 1;
SELECT id FROM sale WHERE day < '2024-01-01' OR region IN ('w', 'e') ORDER BY 1;
SELECT id FROM sale WHERE day > timestamp '2024-12-30 12:00' AND region = ANY ('{w,n}') ORDER BY 1;
SELECT count(*), max(day) FROM sale WHERE day IS NULL;

-- Changes recurse.
ALTER TABLE sale ADD note text NOT NULL DEFAULT 'none', ALTER cents TYPE numeric(6, 1);
ALTER TABLE sale RENAME region TO area;
ALTER TABLE sale DROP area;
ALTER TABLE sale_25 ADD extra int;
ALTER TABLE sale_25 DROP CONSTRAINT sale_shop_fkey;
ALTER TABLE sale_25 ALTER note DROP NOT NULL;
ALTER TABLE sale ADD CHECK (cents < 8);
DROP INDEX sale_25_upper_idx;
DROP INDEX by_region;
UPDATE sale SET day = day + 1;
SELECT tableoid::regclass, * FROM sale ORDER BY id;
CREATE TABLE refund (id int, day date, area text, FOREIGN KEY (id, day, area) REFERENCES sale);
INSERT INTO refund VALUES (100, '2025-03-02', 'n');
ALTER TABLE sale DETACH PARTITION sale_25;
DROP TABLE sale_25;
TRUNCATE sale_25;
DELETE FROM refund;
ALTER TABLE sale DETACH PARTITION sale_25;
DELETE FROM shop WHERE id = 2;
DROP TABLE sale, refund;
SELECT id, note FROM sale_25;
SELECT relname FROM pg_class WHERE relname LIKE 'sale%' ORDER BY 1;

-- Hash partitions hold the same rows as in PostgreSQL.
CREATE TABLE spread (n bigint, t text, u uuid, d date, s timestamp, b bool, f float8, c char(4)) PARTITION BY HASH (n, t, u, d, s, b, f, c);
CREATE TABLE spread_0 PARTITION OF spread FOR VALUES WITH (MODULUS 3, REMAINDER 0);
CREATE TABLE spread_1 PARTITION OF spread FOR VALUES WITH (MODULUS 3, REMAINDER 1);
CREATE TABLE spread_2 PARTITION OF spread FOR VALUES WITH (MODULUS 6, REMAINDER 2);
CREATE TABLE bad PARTITION OF spread FOR VALUES WITH (MODULUS 4, REMAINDER 3);
CREATE TABLE bad PARTITION OF spread FOR VALUES WITH (MODULUS 6, REMAINDER 4);
CREATE TABLE spread_5 PARTITION OF spread FOR VALUES WITH (MODULUS 6, REMAINDER 5);
INSERT INTO spread SELECT (i - 15) * 1000000007::bigint, left(md5(i::text), i), md5(i::text)::uuid, date '1999-12-20' + i, date '1999-12-20' + i, nullif(i % 3, 2) = 0, i / 4.0, i FROM generate_series(0, 30) i;
SELECT string_agg(right(tableoid::regclass::text, 1), '' ORDER BY n) FROM spread;
INSERT INTO spread_0 SELECT * FROM spread_0;
INSERT INTO spread_0 SELECT * FROM spread_1;

-- Keys of several columns, expressions and enums. Indexes as a dump creates them.
CREATE TYPE size AS ENUM ('s', 'm', 'l');
CREATE TABLE grid (k size, x int) PARTITION BY RANGE (k, abs(x));
CREATE TABLE grid_a PARTITION OF grid FOR VALUES FROM ('s', MINVALUE) TO ('m', 10);
CREATE TABLE grid_b PARTITION OF grid FOR VALUES FROM ('m', 10) TO ('l', MAXVALUE);
ALTER TYPE size RENAME VALUE 'm' TO 'medium';
ALTER TABLE grid RENAME x TO y;
INSERT INTO grid VALUES ('s', 99), ('medium', -9), ('medium', -10), ('l', 0);
INSERT INTO grid VALUES ('l', NULL);
SELECT tableoid::regclass, * FROM grid WHERE k >= 'medium' ORDER BY k, y;
CREATE INDEX grid_y ON ONLY grid (y);
CREATE INDEX grid_a_y ON grid_a (y);
CREATE INDEX grid_b_y ON grid_b (y);
ALTER INDEX grid_y ATTACH PARTITION grid_a_y;
SELECT indisvalid FROM pg_index WHERE indexrelid = 'grid_y'::regclass;
ALTER INDEX grid_y ATTACH PARTITION grid_b_y;
SELECT indisvalid FROM pg_index WHERE indexrelid = 'grid_y'::regclass;
TRUNCATE grid;
SELECT count(*) FROM grid_b;
DROP TYPE size CASCADE;
SELECT count(*) FROM pg_class WHERE relname LIKE 'grid%';
