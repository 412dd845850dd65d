create extension postgis;
create table shapes (id serial primary key, g geometry);
insert into shapes (g) values (null), ('POINT EMPTY'), ('MULTIPOLYGON EMPTY'), ('GEOMETRYCOLLECTION EMPTY'), ('POINT(1 1)'), ('MULTIPOINT(0 0,9 9)'),
    ('LINESTRING(0 0,4 0,4 3)'), ('POLYGON((0 0,4 0,4 4,0 4,0 0),(1 1,1 2,2 2,2 1,1 1))'), ('POLYGON((2 2,6 2,6 6,2 6,2 2))');
select a.id, b.id, a.g && b.g, a.g ~ b.g, a.g @ b.g, a.g ~= b.g, round((a.g <-> b.g)::numeric, 9), st_relate(a.g, b.g), st_equals(a.g, b.g),
    st_disjoint(a.g, b.g), st_touches(a.g, b.g), st_covers(a.g, b.g), st_dwithin(a.g, b.g, 1), geometrytype(st_intersection(a.g, b.g)),
    geometrytype(st_union(a.g, b.g)), geometrytype(st_difference(a.g, b.g)), geometrytype(st_symdifference(a.g, b.g)), geometrytype(st_collect(a.g, b.g))
    from shapes a, shapes b order by 1, 2;
select st_area(g), st_length(g), st_perimeter(g), st_astext(st_centroid(g), 9), st_astext(st_pointonsurface(g)), st_astext(st_envelope(g)),
    st_astext(st_convexhull(g)), st_astext(st_simplify(g, 9)), st_astext(st_simplify(g, 9, true)), round(st_area(st_buffer(g, 0.25))::numeric, 9)
    from shapes order by id;
-- The box operators have single precision and ignore the SRID.
select st_point(0.1, 0) ~= st_point(0.1000000001, 0), 'SRID=4326;POINT(1 1)'::geometry && 'POINT(1 1)';
select st_intersects('SRID=4326;POINT(1 1)'::geometry, 'POINT(5 5)');
select st_distance('SRID=4326;POINT(1 1)'::geometry, 'POINT EMPTY');
select st_collect(st_setsrid(g, id)) from shapes;
select st_collect('POINT(1 1 1)', 'POINT(1 1)');
select st_dwithin('POINT(1 1)'::geometry, 'POINT(1 1)', -1);
select st_relate('POINT(1 1)', 'POINT(1 1)', 't*f**fff*'), st_distance('POINT(0 0)', 'POINT(3 4)');
select st_relate('POINT(1 1)', 'POINT(1 1)', 'T');
select st_isvalid(g::geometry) from (values ('LINESTRING(1 1,1 1)'), ('POLYGON((0 0,2 2,2 0,0 2,0 0))'), ('POLYGON((0 0,4 0,4 4,2 0,0 4,0 0))'),
    ('POLYGON((0 0,4 0,4 4,0 4,0 0),(0 2,2 1,2 3,0 2))'), ('POLYGON((0 0,4 0,4 4,0 4,0 0),(0 2,2 1,4 2,0 2))'),
    ('MULTIPOLYGON(((0 0,9 0,9 9,0 0)),((5 1,6 1,6 2,5 1)))'), ('MULTIPOLYGON(((0 0,9 0,9 9,0 0),(3 1,8 1,8 6,3 1)),((5 1,8 3,5 3,5 1)))')) v(g);
-- Overlays keep the input's coordinates exactly, and interpolate Z.
select st_equals(st_intersection(g, st_makeenvelope(-180, -90, 180, 90)), g) from st_geomfromtext('POLYGON((0.1 0.1,0.7 0.3,0.3 0.9,0.1 0.1))') g;
select st_asewkt(st_intersection('SRID=3857;LINESTRING(0 0 1,2 0 3)'::geometry, 'SRID=3857;LINESTRING(1 -1,1 4)'));
select st_astext(st_union('LINESTRING(0 0,2 2)'::geometry, 'LINESTRING(0 2,2 0)'::geometry));
select st_astext(st_buffer('POINT(1 1)'::geometry, 1, 2), 6), st_astext(st_buffer('LINESTRING(0 0,1 1)'::geometry, -1));
select st_buffer('POINT(1 1)'::geometry, 1, 'join=none');
select round(st_area(st_buffer(st_makeenvelope(0, 0, width, 0), 1))::numeric, 6) from generate_series(0, 1) width;
-- Small operands survive beside large ones, and neighbours merge without slivers.
select st_area(st_intersection(st_makeenvelope(0.5, -1e12, 1e12, 1e12), st_makeenvelope(0, 0, 1, 1))), st_npoints(st_buffer('MULTIPOINT(0 0,1e7 0)'::geometry, 0.01));
select st_npoints(st_union(cell)) from (select st_convexhull(st_collect(st_point((x + i) * 0.7 + (y + j) * 0.13, (y + j) * 0.9 - (x + i) * 0.31))) cell
    from generate_series(1, 9) x, generate_series(1, 9) y, generate_series(0, 1) i, generate_series(0, 1) j group by x, y) cells;
-- Aggregates
select st_extent(g), st_area(st_union(g)), st_numgeometries(st_collect(g)), st_astext(st_makeline(g order by id desc)) from shapes;
select st_extent(g), st_union(g), st_collect(g), st_makeline(g) from shapes where id = 1;
select st_extent(g) filter (where id < 6), st_astext(st_collect(distinct st_point(id % 1, 0))) from shapes;
select st_extent(g) over w, st_area(st_union(g) over w) from shapes where id > 4 window w as (order by id rows 1 preceding) order by id;
select st_astext(st_makeline('LINESTRING(0 0,1 1)', 'LINESTRING(1 1,2 0)')), st_astext(st_makeline(array[st_point(0, 0), null, 'POINT(1 1 1)']));
select st_makeline(g, g) from shapes where id = 8;
-- Geography and reference systems
select round(st_distance('POINT(179 10)'::geography, 'MULTIPOINT(-179 10,0 0)')), round('POINT(0 90)'::geography <-> 'POINT(0 -90)');
select round(st_area(g) / 1e3), round(st_area(g, false) / 1e3), round(st_perimeter(g)) from st_geogfromtext('POLYGON((0 80,120 80,-120 80,0 80))') g;
select st_dwithin('POINT(180 10)'::geography, 'POINT(-180 10)', 0), st_dwithin('POINT EMPTY'::geography, 'POINT(0 0)', 1e9);
select st_distancesphere('SRID=3857;POINT(1 1)', 'SRID=3857;POINT(1 1)');
select st_asewkt(st_transform('SRID=4326;POINT(1 50 7)', srid), 2) from unnest(array[4326, 3857, 32631, 4978]) srid;
select st_transform('POINT(1 1)', 4326);
select st_transform('SRID=4326;POINT(1 1)', 1);
select st_transform('SRID=4326;POINT(1 91)', 3857);
