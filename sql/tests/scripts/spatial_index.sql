CREATE EXTENSION postgis;
CREATE TABLE sites (id int PRIMARY KEY, name text, g geometry, place geography);
CREATE INDEX ON sites USING gist (g);
INSERT INTO sites VALUES (1, 'a', 'POINT(1 1)', 'POINT(179.9 0)'), (2, 'b', 'LINESTRING(0 4,4 0)', 'POINT(-179.95 0)'),
  (3, 'c', 'POINT EMPTY', 'POINT(0 89.9)'), (4, 'd', NULL, 'POINT(180 89.95)'), (5, 'e', 'POINT(1.00000001 1)', NULL);
CREATE INDEX ON sites USING gist (place gist_geography_ops) WITH (fillfactor = 90);
CREATE INDEX flat ON sites USING gist (g gist_geometry_ops_2d) INCLUDE (name);
CREATE INDEX solid ON sites USING gist (g gist_geometry_ops_nd);
SELECT indexdef FROM pg_indexes WHERE tablename = 'sites' ORDER BY indexname;
DROP INDEX flat, solid;
CREATE UNIQUE INDEX ON sites USING gist (g);
CREATE INDEX ON sites USING gist (g DESC);
CREATE INDEX ON sites USING gist (id gist_geometry_ops_2d);
CREATE INDEX ON sites USING gist (place gist_geometry_ops_2d);

-- Box operators round to real.
SELECT id FROM sites WHERE g && 'POINT(1 1)' ORDER BY id;
SELECT id FROM sites WHERE g && 'BOX(2 2,3 3)'::box2d ORDER BY id;
SELECT id FROM sites WHERE st_intersects(g, 'POINT(1 1)') ORDER BY id;
SELECT id FROM sites WHERE st_dwithin(g, 'POINT(1 1)', NULL) ORDER BY id;
SELECT id FROM sites ORDER BY g <-> 'POINT(0 0)', id LIMIT 10;
SELECT id FROM sites WHERE st_dwithin(place, 'POINT(180 0)', 20000) ORDER BY id;
SELECT id FROM sites ORDER BY place <-> 'POINT(10 89.99)' LIMIT 2;
SELECT id FROM sites ORDER BY g <-> 'POINT(4 0)' LIMIT 1 FOR UPDATE SKIP LOCKED;

-- A transaction finds its own writes, and an update does not find its rows again.
BEGIN;
UPDATE sites SET g = st_translate(g, 10, 0) WHERE g && st_makeenvelope(0, 0, 100, 100);
SAVEPOINT moved;
DELETE FROM sites WHERE st_dwithin(g, 'POINT(11 1)', 0.1);
SELECT id FROM sites WHERE g && 'POINT(11 1)' ORDER BY id;
ROLLBACK TO moved;
UPDATE sites a SET name = b.name FROM sites b WHERE b.id = 2 AND b.g ~ a.g;
SELECT id, name FROM sites WHERE g && 'POINT(11 1)' ORDER BY id;
COMMIT;

-- The entry keeps its key, and changes its value.
UPDATE sites SET g = 'SRID=3857;POINT(11.000000000001 1)' WHERE id = 1;
SELECT st_asewkt(g) FROM sites WHERE g @ st_makeenvelope(10, 0, 12, 2) ORDER BY id;

ALTER TABLE sites ALTER g TYPE geometry(Geometry, 4326) USING st_setsrid(g, 4326);
SELECT st_srid(g) FROM sites WHERE g @ st_makeenvelope(10, 0, 12, 2, 4326);
ALTER TABLE sites ALTER place TYPE geometry USING place::geometry;
SELECT id FROM sites WHERE st_dwithin(place, 'SRID=4326;POINT(180 0)', 1);
CREATE TEMP TABLE copied (LIKE sites INCLUDING ALL);
INSERT INTO copied TABLE sites;
TRUNCATE sites;
SELECT count(*) FROM sites WHERE g && 'SRID=4326;POINT(11 1)';
SELECT id FROM copied ORDER BY g <-> 'SRID=4326;POINT(20 20)' LIMIT 3;

CREATE TABLE tracks (day int, g geometry) PARTITION BY RANGE (day);
CREATE TABLE early PARTITION OF tracks FOR VALUES FROM (0) TO (10);
CREATE INDEX ON tracks USING gist (g);
CREATE TABLE late PARTITION OF tracks FOR VALUES FROM (10) TO (20);
INSERT INTO tracks SELECT n, st_point(n, 0) FROM generate_series(0, 19) n;
SELECT day FROM tracks ORDER BY g <-> 'POINT(9.6 0)' LIMIT 4;
SELECT day FROM tracks WHERE st_dwithin(g, 'POINT(9.6 0)', 1) ORDER BY day;
