create extension postgis;
-- Coordinates are rounded from their shortest digits.
select st_astext(st_point(x, -x)), st_astext(st_point(x, -x), 2), st_asgeojson(st_point(x, x)), st_asewkt(st_point(x, x), 0), st_astext(st_point(x, x), 30)
from unnest('{0,1e-8,1.23456789e-9,1.1e-8,1e15,999999999999999.9,1.2345678912345678e20,0.30000000000000004,0.125,0.135,2.5,2.675,9.999e20,100.001,1e100}'::float8[]) x;
select md5(string_agg(st_astext(st_point(n / 7.0::float8, 1 / (n * n)::float8), n % 18), '' order by n)) from generate_series(1, 500) n;
create table shapes (id serial primary key, g geometry);
insert into shapes (g) values ('POINT(1 2)'), (' srid=4326;point z ( 1.5 -2e1 .3 ) '), ('POINTZ(1 2 3)'), ('POINT EMPTY'), ('POINT Z EMPTY'), ('SRID=3857;LINESTRING(0 0,1 1)'),
  ('LINESTRING EMPTY'), ('POLYGON((0 0,9 0,9 9,0 0),(5 1,6 1,6 2,5 1))'), ('POLYGON EMPTY'), ('MULTIPOINT(1 2,(3 4))'), ('MULTIPOINT Z (1 2 3)'), ('MULTIPOINT EMPTY'),
  ('MULTILINESTRING((0 0,1 1),EMPTY)'), ('MULTIPOLYGON(((0 0 1,1 0 2,1 1 3,0 0 1)))'), ('GEOMETRYCOLLECTION EMPTY'),
  ('SRID=4269;GEOMETRYCOLLECTION(POINT(1 2 3),MULTIPOINT(4 5 6))'), ('{"type":"Point","coordinates":[1,2]}'), ('SRID=4326;0101000000000000000000f03f0000000000000040'), (null);
select g, st_astext(g), st_asewkt(g) from shapes order by id;
select st_asbinary(g), st_asewkb(g, 'XDR') from shapes order by id;
select st_asgeojson(g), g::jsonb from shapes order by id;
select st_asgeojson(g, 1, 5), to_json(g) from shapes where not st_isempty(g) order by id;
select id from shapes where not (st_geomfromewkb(st_asewkb(g, 'xdr')) = g and st_geomfromwkb(st_asbinary(g), st_srid(g)) = g and g::bytea::geometry = g and g::text::geometry = g);
select geometrytype(g), st_geometrytype(g), st_srid(g), st_ndims(g), st_npoints(g), st_numgeometries(g), st_isempty(g), g::box2d, box3d(g), st_xmin(g), st_ymax(g) from shapes order by id;
select st_asewkt(st_multi(g)), st_asewkt(st_force2d(g)), st_asewkt(st_geometryn(g, 1)), st_asewkt(st_geometryn(g, 2)) from shapes order by id;
select st_x(g), st_y(g), st_z(g), g::point from shapes where id <= 5 order by id;
select st_x(g) from shapes where id = 6;
select st_asgeojson(s), st_asgeojson(s.*, 'g', 0) from (select id, g, 'a"b' as name, null::int as absent from shapes where id in (2, 6)) s order by id;
select st_asgeojson(g, maxdecimaldigits => 0), row_to_json(shapes), jsonb_build_object('g', g), json_build_array(g) from shapes where id = 2;
select st_astext('GEOMETRYCOLLECTION(GEOMETRYCOLLECTION(POINT EMPTY),MULTIPOINT(EMPTY,1 2))'), st_asgeojson('POINT(1 2)');
select st_asewkt(st_geomfromgeojson('{"type":"linestring","coordinates":[ [1 , 2 ],[1,2,3,4]]}')), st_asewkt(st_geomfromgeojson('{"type":"Polygon","coordinates":[[]]}'::jsonb));
select st_asewkt(st_geomfromgeojson('{"type":"Point","coordinates":[1,2],"crs":{"type":"name","properties":{"name":"EPSG:3857"}}}'::json));
select st_asewkt(g) from unnest(array[st_point(1, 2, 4326), st_makepoint(1, 2, 3), st_makeenvelope(3, 4, 1, 2, 3857), st_geomfromtext('POINT(1 2)', 4326),
  st_geomfromewkt('SRID=3857;POINT(1 2)'), st_setsrid('POINT(1 2)'::geometry, 4269), point(1, 2)::geometry, 'BOX(1 2,1 5)'::box2d::geometry, 'box(3 4, 1 2)'::box2d::geometry,
  'BOX3D(1 2 3,1 5 6)'::box3d::geometry, 'BOX3D(1 2,4 5)'::box3d::geometry]) g;
select 'SPHEROID["WGS 84",6378137,298.257223563]'::spheroid, 'BOX3D(1 2 3,4 5 6)'::box3d::box2d::box3d;
-- Malformed input.
select ''::geometry;
select 'POINT(1)'::geometry;
select 'POINT(1 2) x'::geometry;
select 'POINT(1 2,3 4)'::geometry;
select 'POINT Z (1 2)'::geometry;
select 'LINESTRING(1 2)'::geometry;
select 'LINESTRING(1 2,1 2 3)'::geometry;
select 'POLYGON((0 0,1 0,1 1,0 1))'::geometry;
select 'POLYGON((0 0,1 0,0 0))'::geometry;
select '0102000000FFFFFF00'::geometry;
select '010400000001000000010200000000000000'::geometry;
select '010'::geometry;
select st_geomfromgeojson('{"type":"Feature"}');
select st_geomfromgeojson('{"type":"Point","coordinates":[1]}');
select 'BOX(1 2)'::box2d;
