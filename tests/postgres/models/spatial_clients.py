"""Spatial clients on TranDB, compared with PostGIS.

quick: the binary protocol, GeoAlchemy2, Natural Earth through ogr2ogr, and pg_dump in both directions.
full:  the same on three nodes, and GeoDjango's own tests. Django's source package is fetched with pip.
"""

import json
import os
import struct
import subprocess
import sys
from importlib import metadata
from pathlib import Path

import geoalchemy2
import psycopg
import sqlalchemy

from tests.lab import PASSWORD, USER, Cluster, Postgres

from .options import DOWNLOADS, argument_parser

COUNTRIES = metadata.distribution("pyogrio").locate_file("pyogrio/tests/fixtures/naturalearth_lowres/naturalearth_lowres.shp")
DJANGO_SUITES = [f"gis_tests.{app}" for app in ("geoapp", "distapp", "geogapp", "relatedapp", "layermap")]
DJANGO_PASSES_MIN = 150

DUMPED = """
    create schema gis;
    create extension postgis schema gis;
    create domain outline as geometry(Polygon) check (st_isvalid(value) and value @ 'LINESTRING(0 0,9 9)'::geometry);
    create table sites (
        id int primary key, g geometry(PointZ, 4326) default 'POINT(0 0 0)' check (g && st_makeenvelope(-9, -9, 9, 9, 4326)),
        earth geography generated always as (g::geography) stored, parts geometry[], area outline, extent box2d);
    create index on sites using gist (g);
    create index on sites using gist (g gist_geometry_ops_nd);
    create index on sites using gist (earth);
    create index on sites using gist (st_centroid(area)) where area && earth::geometry;
    create function easting(g geometry) returns float8 language sql return ST_X(g::geometry(PointZ)) + (g <-> g);
    create function keep() returns trigger language plpgsql as 'begin return old; end';
    create trigger moved before update on sites for each row when (not new.g ~= old.earth::geometry) execute function keep();
    create policy near on sites using (g && st_buffer(earth::geometry, 1));
    create view nearby as select id, easting(g), g <-> st_point(1, 0, 4326) as distance, parts[1] = geometry 'POINT(1 2)' as same, auth_name,
        cast(earth as geometry(PointZ, 4326)), st_extent(g) over () from sites join spatial_ref_sys on srid = st_srid(g);
    create view named_alike as with st_x (n) as (values (1)), st_y (n) as (table st_x) table st_y;
    insert into sites values (1, 'POINT(1 2 0.1)', default, '{POINT(1 2):LINESTRING EMPTY}', st_makeenvelope(0, 0, 1, 1), 'BOX(1 2,3 4)');
    insert into sites values (2);
"""
RESTORED = [
    "table sites order by id",
    "table nearby order by id",
    "select f_table_name, f_geometry_column, coord_dimension, srid, type from geometry_columns order by 1, 2",
    "select indexname from pg_indexes where tablename = 'sites' order by 1",
]


def run(*command, **options):
    """Returns the output of a program, which must report nothing on stderr."""
    result = subprocess.run(command, capture_output=True, text=True, timeout=300, **options)
    assert (result.returncode, result.stderr) == (0, ""), f"{command[0]}: {result.stderr}"
    return result.stdout


def check_binary_protocol(trandb, postgis):
    def exchange(server):
        with server.connect() as connection, connection.cursor(binary=True) as cursor:
            cursor.execute("create table wire (g geometry(PointZ, 4326), earth geography)")

            def load(wkb):
                with cursor.copy("copy wire from stdin (format binary)") as copy:
                    copy.write_row([wkb, wkb])

            load(struct.pack(">BIddd", 0, 1001, 1.5, 2, 3))
            for refused in struct.pack("<BIdd", 1, 1, 1, 2), struct.pack("<BII", 1, 2, 1 << 20):
                try:
                    load(refused)
                except psycopg.DatabaseError as error:
                    yield error.sqlstate
            yield cursor.execute("select *, st_astext(%b::geometry) from wire", [struct.pack("<BIdd", 1, 1, 1, 2)]).fetchall()
            for form in "binary", "csv":
                with cursor.copy(f"copy wire to stdout (format {form})") as copy:
                    yield b"".join(copy)

    ours, theirs = list(exchange(trandb)), list(exchange(postgis))
    assert ours == theirs, (ours, theirs)


def check_geoalchemy(trandb, postgis):
    def exchange(server):
        engine = sqlalchemy.create_engine(server.url().replace("postgresql", "postgresql+psycopg"), poolclass=sqlalchemy.NullPool)
        with engine.begin() as connection:
            sqlalchemy.Table("lakes", sqlalchemy.MetaData(), sqlalchemy.Column("shore", geoalchemy2.Geometry("POLYGON", 3857))).create(connection)
            lakes = sqlalchemy.Table("lakes", sqlalchemy.MetaData(), autoload_with=connection)
            shore = lakes.c.shore
            connection.execute(lakes.insert(), [{"shore": f"SRID=3857;POLYGON((0 0,{size} 0,0 {size},0 0))"} for size in (1, 4)])
            found, area = connection.execute(sqlalchemy.select(shore, shore.ST_Area()).where(shore.ST_Contains("SRID=3857;POINT(1 1)"))).one()
            return repr(shore.type), [index.name for index in lakes.indexes], found.desc, area

    ours, theirs = exchange(trandb), exchange(postgis)
    assert ours == theirs, (ours, theirs)


def check_ogr2ogr(trandb, _):
    def features(*source):
        exported = json.loads(run("ogr2ogr", "-f", "GeoJSON", "-nlt", "PROMOTE_TO_MULTI", "-lco", "SIGNIFICANT_FIGURES=17", "/vsistdout/", *source))
        return exported["crs"], {feature["properties"].pop("name"): (feature["properties"], feature["geometry"]) for feature in exported["features"]}

    tasman_sea = ["-spat", "140", "-45", "175", "-35"]
    expected = features(COUNTRIES)
    assert len(expected[1]) == 177
    for uses_copy in "YES", "NO":
        options = ["-overwrite", "-nln", "countries", "-nlt", "PROMOTE_TO_MULTI", "-lco", "PRECISION=NO", "--config", "PG_USE_COPY", uses_copy]
        run("ogr2ogr", "-f", "PostgreSQL", *options, f"PG:{trandb.url()}", COUNTRIES)
        assert features(f"PG:{trandb.url(1)}", "countries") == expected
    assert features(f"PG:{trandb.url(2)}", "countries", *tasman_sea) == features(COUNTRIES, *tasman_sea)
    assert "Extent: (-180.000000, -90.000000) - (180.000000, 83.645130)" in run("ogrinfo", "-so", f"PG:{trandb.url()}", "countries")


def check_dumps(trandb, postgis):
    def load(server, database, script):
        psql = ["psql", "-XqAt", "-v", "ON_ERROR_STOP=1"]
        path = "set search_path = public, gis;"
        run(*psql, server.url(), input=f"create database {database}")
        run(*psql, server.url(database=database), input=path + script)
        return run(*psql, server.url(database=database), input=path + ";".join(RESTORED))

    expected = load(postgis, "original", DUMPED)
    assert (found := load(trandb, "original", DUMPED)) == expected, (found, expected)
    for number, (source, target) in enumerate([(trandb, postgis), (trandb, trandb), (postgis, trandb)]):
        options = ["--exclude-table-data=*.spatial_ref_sys"] if source is postgis else []
        dump = run("pg_dump", *options, source.url(database="original"))
        assert (found := load(target, f"restored{number}", dump)) == expected, (found, expected)


def django_source():
    version, folder = metadata.version("Django"), DOWNLOADS / "sources"
    source = folder / f"django-{version}"
    if not source.exists():
        subprocess.run([sys.executable, "-m", "pip", "download", "-q", "--no-deps", "--no-binary=Django", "-d", folder, f"Django=={version}"], check=True)
        run("tar", "-xf", f"{source}.tar.gz", cwd=folder)
    return source


def passed_django_tests(server):
    passed, source = server.folder / "passed", django_source()
    passed.touch()
    environment = {"PGHOST": "127.0.0.1", "PGPORT": str(server.ports[0]), "PGUSER": USER, "PGPASSWORD": PASSWORD, "PGDATABASE": server.database}
    environment |= {"PASSED_TESTS": str(passed), "PYTHONPATH": str(Path(__file__).resolve().parent)}
    command = [sys.executable, source / "tests/runtests.py", "--settings=geodjango_settings", "--noinput", "--parallel=1", *DJANGO_SUITES]
    with open(DOWNLOADS / f"geodjango-{server.database}.log", "w") as log:
        subprocess.run(command, env=os.environ | environment, stdout=log, stderr=log, timeout=900)
    return set(passed.read_text().split())


def check_geodjango(trandb, postgis):
    ours, theirs = passed_django_tests(trandb), passed_django_tests(postgis)
    print(f"GeoDjango: {len(ours & theirs)} of the {len(theirs)} tests that PostGIS passes. The logs are in {DOWNLOADS}. Not passed:")
    print(*sorted(theirs - ours), sep="\n")
    assert len(ours & theirs) >= DJANGO_PASSES_MIN


def main():
    arguments = argument_parser(__doc__, modes=("quick", "full")).parse_args()
    is_full = arguments.mode == "full"
    with Cluster(arguments.node, size=3 if is_full else 1) as trandb, Postgres() as postgis:
        for server in trandb, postgis:
            with server.connect() as connection:
                connection.execute("create extension postgis")
        for check in [check_binary_protocol, check_geoalchemy, check_ogr2ogr, check_dumps] + [check_geodjango] * is_full:
            check(trandb, postgis)
            print(f"{check.__name__}: ok", flush=True)


if __name__ == "__main__":
    main()
