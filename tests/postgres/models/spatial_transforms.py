"""Compares ST_Transform with PostGIS, from and to WGS 84, at five points in each reference system's area of use.

quick: every 100th system.
full:  all systems. Those that it reports belong in sql/extensions/src/spatial/inaccurate_srids.rs.
"""

import contextlib
import math
import sqlite3

import psycopg

from tests.lab import Cluster, Postgres

from .options import argument_parser

# Published shifts of one datum differ by about this much.
ERROR_METRES_MAX = 20

PROJECT = "select st_transform(g::geometry, %s::int)::text from unnest(%s::text[]) g"
ERROR = """
    select max(greatest(st_distancesphere(g, st_transform(theirs, 4326)), st_distancesphere(g, st_transform(st_transform(g, st_srid(theirs)), 4326))))
    from unnest(%s::text[]::geometry[], %s::text[]::geometry[]) points(g, theirs)
"""


def sample_points():
    """Maps each EPSG code to points in its area of use, according to the database of PostGIS's PROJ."""
    query = """
        select object_code, west_lon, east_lon, south_lat, north_lat from usage join extent on (extent.auth_name, extent.code) = (extent_auth_name, extent_code)
        where object_auth_name = 'EPSG' and object_table_name like '%_crs' and west_lon is not null
    """
    shares = [(0.5, 0.5), (0.2, 0.2), (0.2, 0.8), (0.8, 0.2), (0.8, 0.8)]
    with contextlib.closing(sqlite3.connect("file:/usr/share/proj/proj.db?mode=ro", uri=True)) as database:
        for code, west, east, south, north in database.execute(query):
            width = east - west + 360 * (east < west)
            yield int(code), [f"SRID=4326;POINT({math.remainder(west + x * width, 360)} {south + y * (north - south)} 0)" for x, y in shares]


def error_metres(ours, theirs, srid, points):
    """None if TranDB refuses the system. Infinite if it accepts one that cannot be compared."""
    try:
        ours.execute(PROJECT, [srid, ["SRID=4326;POINT EMPTY"]])
        projected = [row[0] for row in theirs.execute(PROJECT, [srid, points])]
        return ours.execute(ERROR, [points, projected]).fetchone()[0] if points else math.inf
    except psycopg.NotSupportedError:
        return None
    except psycopg.InternalError:
        return math.inf


def main():
    arguments = argument_parser(__doc__, modes=("quick", "full")).parse_args()
    points = dict(sample_points())
    with Cluster(arguments.node, size=1) as cluster, Postgres() as postgres, cluster.connect() as ours, postgres.connect() as theirs:
        for connection in ours, theirs:
            connection.execute("create extension postgis")
        srids = [row[0] for row in ours.execute("select srid from spatial_ref_sys order by srid")][:: 100 if arguments.mode == "quick" else 1]
        errors = {srid: error for srid in srids if (error := error_metres(ours, theirs, srid, points.get(srid, []))) is not None}

    print(f"{len(errors)} of {len(srids)} systems are accepted; {sum(error <= 0.01 for error in errors.values())} agree within 1 cm")
    wrong = {srid: error for srid, error in errors.items() if not error <= ERROR_METRES_MAX}
    assert not wrong, wrong
    assert len(errors) > len(srids) / 2


if __name__ == "__main__":
    main()
