//! The names of extensions, and the spatial features that are refused. The scripts `geometry_*` compare the rest with PostGIS.

use super::with_client;

#[test]
fn existing_objects_keep_their_names() {
    with_client(|client| {
        client.execute(
            "create type geometry as enum ('flat');
            create table geography as select 1 as n;
            create table spatial_ref_sys as select 2 as srid;
            create function st_point(int, int) returns int language sql return 3;
            create view own as select 'flat'::geometry, '(1)'::geography, srid, st_point(1, 2) from spatial_ref_sys;
            create extension postgis;
            ",
        );
        assert_eq!(client.rows("table own"), ["flat|(1)|2|3"]);
        assert_eq!(
            client
                .rows("select 'flat'::geometry, '(1)'::geography, srid, st_point(1, 2) from spatial_ref_sys"),
            ["flat|(1)|2|3"]
        );
        assert_eq!(
            client.rows("select pg_typeof('POINT(1 2)'::pg_catalog.geometry)"),
            ["pg_catalog.geometry"]
        );
        client.rows("drop extension postgis");
    });
}

#[test]
fn later_objects_do_not_change_stored_definitions() {
    with_client(|client| {
        client.execute(
            "create extension postgis;
            create table t (wkt text check (st_x(wkt::geometry) > 0), srid int default st_srid('POINT(1 2)'::geography));
            create view v as select st_x(wkt::geometry(point)), auth_name from t join spatial_ref_sys using (srid);
            create table geometry (n int);
            create temporary table geography (n int);
            create table spatial_ref_sys (srid int, auth_name varchar);
            alter table t rename wkt to shape;
            alter table t rename to renamed;
            insert into renamed values ('POINT(1 2)');
            ",
        );
        assert_eq!(client.rows("table v"), ["1|EPSG"]);
        assert_eq!(client.error("insert into renamed values ('POINT(-1 2)')"), "23514");
    });
}

#[test]
fn the_schema_of_timescaledb_exists_only_with_the_extension() {
    with_client(|client| {
        let schemas = "select count(*) from pg_namespace where nspname = 'timescaledb_information'";
        client.rows("create extension timescaledb");
        assert_eq!(client.rows(schemas), ["1"]);
        assert_eq!(client.rows("select count(*) from timescaledb_information.hypertables"), ["0"]);
        assert_eq!(client.error("create table timescaledb_information.t (n int)"), "42501");

        client.rows("drop extension timescaledb");
        assert_eq!(client.rows(schemas), ["0"]);
        client.rows("create schema timescaledb_information");
        assert_eq!(client.error("table timescaledb_information.hypertables"), "42P01");
        assert_eq!(client.error("create extension timescaledb"), "42P06");
    });
}

#[test]
fn features_outside_of_the_subset_are_refused() {
    with_client(|client| {
        client.rows("create extension postgis");
        for expression in [
            "'POINT M (1 2 3)'::geometry",
            "'POINT(1 2 3 4)'::geometry",
            "'010200004000000000'::geometry",
            "'CIRCULARSTRING(0 0,1 1,2 0)'::geometry",
            "'010800000000000000'::geometry",
            "null::geometry(PointZM)",
            "null::geometry(Tin)",
            "null::raster",
            "st_point('NaN', 0)",
            "st_makepoint(1, 2, 3, 4)",
            "'BOX3D(0 0 0,1 1 1)'::box3d::geometry",
            "st_askml(st_point(1, 2))",
            "st_buffer(st_point(1, 2)::geography, 1)",
            "st_point(1, 2) << st_point(3, 4)",
        ] {
            assert_eq!(client.error(&format!("select {expression}")), "0A000", "{expression}");
        }
    });
}

#[test]
fn a_schema_is_not_dropped_while_its_extension_is_in_use() {
    with_client(|client| {
        client.execute(
            "create schema gis;
            create extension postgis schema gis;
            create table gis.inside (g geometry);
            create table outside (g gis.geometry);
            ",
        );
        assert_eq!(client.error("drop schema gis cascade"), "2BP01");
        client.rows("drop table outside");
        client.rows("drop schema gis cascade");
        assert_eq!(client.error("select null::geometry"), "42704");
    });
}

#[test]
fn distances_between_points_neither_overflow_nor_underflow() {
    with_client(|client| {
        client.rows("create extension postgis");
        assert_eq!(
            client
                .rows("select st_point(0, 0) <-> st_point(1e200, 0), st_point(0, 0) <-> st_point(0, 1e-200)"),
            ["1e+200|1e-200"]
        );
    });
}
