"""Compares the spatial functions with PostGIS on seeded random geometries.

Predicates must be equal, and measures equal to nine digits (areas on the sphere to five).
A constructed geometry must have the same type, SRID and dimensions, and be
valid if that of PostGIS is. Its Hausdorff distance from that one must be within the tolerance of its check, on shapes about 6 units wide.
"""

import math
import sys
from collections.abc import Callable
from dataclasses import dataclass

import shapely

from tests.lab import Cluster, Postgres

from .options import argument_parser
from .random_geometries import Generator

# PostGIS has no defined result for invalid operands, nor for collections whose members intersect.
DEFINED = "is_defined"
PLAIN = "is_defined and 'GEOMETRYCOLLECTION' not in (geometrytype(a), geometrytype(b))"
# In an overlay with points, GEOS 3.11 ignores members of a mixed collection, and misses points on a line whose crossings it has rounded.
POINT_OVERLAY_FAULT = """exists (select from (values (a, b), (b, a)) pair(points, other) where st_dimension(points) = 0
    and st_dimension(other) > 0 and (geometrytype(other) = 'GEOMETRYCOLLECTION' or not st_issimple(other)))"""
# Where three segments meet, GEOS can round their crossings differently. Its result then has a sliver, and may have a line twice.
SLIVER_FAULT = """st_hausdorffdistance(ours, theirs) <= 1e-9 and abs(st_area(ours) - st_area(theirs)) <= 1e-9
    and exists (select from st_dumppoints(theirs) x, st_dumppoints(theirs) y where x.geom <-> y.geom between 1e-300 and 1e-12)"""
# Rounding decides between two vertices that are equally far from the centroid.
TIE = "st_dimension(a) < 2 and st_intersects(ours, a) and abs((ours <-> st_centroid(a)) - (theirs <-> st_centroid(a))) < 1e-12"
REFERENCE_FUNCTIONS = """
create function is_defined(g geometry) returns boolean language sql return case
    when not st_isvalid(g, 0) then false
    when geometrytype(g) <> 'GEOMETRYCOLLECTION' then true
    else not exists (select from st_dump(g) x, st_dump(g) y where x.path < y.path and st_intersects(x.geom, y.geom)) end;

create function agree(ours geometry, theirs geometry, tolerance float8) returns boolean language sql return
    (geometrytype(ours), st_srid(ours), st_isempty(ours)) = (geometrytype(theirs), st_srid(theirs), st_isempty(theirs))
    and (st_isempty(ours) or st_ndims(ours) = st_ndims(theirs)
        and st_isvalid(ours, 0) >= st_isvalid(theirs, 0)
        and st_hausdorffdistance(ours, theirs) <= tolerance
        and abs(st_area(ours) - st_area(theirs)) <= tolerance * st_perimeter(theirs)
        and abs(st_3dlength(ours) - st_3dlength(theirs)) <= tolerance * st_npoints(theirs)
        and abs(st_zmax(ours) - st_zmax(theirs)) <= tolerance);
"""


@dataclass
class Check:
    expression: str
    where: str = DEFINED
    # Set for an expression that returns a geometry.
    tolerance: float | None = None
    is_aggregate: bool = False
    relative_error: float = 1e-9
    # A condition on a case and the results `ours` and `theirs` under which PostGIS is wrong or arbitrary. Such cases must be rare.
    reference_fault: str | None = None
    # An equivalent expression for PostGIS.
    reference: str | None = None
    # The same function in GEOS 3.14, which decides the rare cases in which 3.11 relates a collection incorrectly.
    arbiter: Callable | None = None

    def query(self, is_reference):
        expression = is_reference and self.reference or self.expression
        if self.is_aggregate:
            return f"select min(id), {expression} from cases where {self.where} group by id / 6"
        return f"select id, {expression} from cases where {self.where}"


def planar_checks():
    yield Check("st_isvalid(a)", "true")
    for operator in "&&", "~", "@", "~=", "<->":
        yield Check(f"a {operator} b")
    for name in "intersects", "disjoint", "distance":
        yield Check(f"st_{name}(a, b)")
    for name in "contains contains_properly within covers covered_by touches crosses overlaps equals".split():
        yield Check(f"st_{name.replace('_', '')}(a, b)", arbiter=getattr(shapely, name))
    yield Check("st_relate(a, b)", PLAIN)
    # Adding one of its own points makes a geometry a mixed collection, and changes no relationship.
    mixed = "st_collect(st_force2d(a), st_force2d(st_pointonsurface(a)))"
    yield Check(f"st_relate({mixed}, b)", PLAIN, reference="st_relate(a, b)", arbiter=shapely.relate)
    yield Check("st_equals(a, st_multi(a))")
    yield Check("st_dwithin(a, b, 1.01)")
    for name in "area", "length", "perimeter":
        yield Check(f"st_{name}(a)")


def construction_checks():
    yield Check("st_pointonsurface(a)", tolerance=1e-9, reference_fault=TIE)
    for call in "centroid(a)", "envelope(a)", "convexhull(a)", "translate(a, 1.5, -2, 3)":
        yield Check(f"st_{call}", tolerance=1e-9)
    for arguments in "0.01", "1", "3, true":
        yield Check(f"st_simplify(a, {arguments})", tolerance=0)
    for name in "intersection", "difference", "symdifference", "union":
        yield Check(f"st_{name}(a, b)", tolerance=1e-9, reference_fault=f"{POINT_OVERLAY_FAULT} or {SLIVER_FAULT}")
    for distance in 0.37, -0.23, 4.1:
        # GEOS sometimes leaves a hole or a notch that is closer to the input than the distance.
        fault = f"{0.985 * distance} between st_distance(a, st_boundary(theirs)) and st_distance(a, st_boundary(ours))"
        yield Check(f"st_buffer(a, {distance})", f"{DEFINED} and st_ndims(a) = 2", 0.02 * abs(distance), reference_fault=fault)
    for style in "quad_segs=2", "endcap=square join=mitre mitre_limit=2", "endcap=flat join=bevel":
        yield Check(f"st_buffer(st_convexhull(a), 0.1, '{style}')", f"{DEFINED} and st_ndims(a) = 2", tolerance=0.002)
    flat = f"{DEFINED} and st_ndims(a) = 2 and not st_isempty(a)"
    yield Check("st_union(a)", flat, 1e-9, is_aggregate=True, reference_fault=SLIVER_FAULT)
    for call in "collect(a order by id)", "extent(a)::geometry":
        yield Check(f"st_{call}", flat, 1e-9, is_aggregate=True)
    yield Check("st_makeline(a order by id)", "st_ndims(a) = 2 and st_npoints(a) > 1", 0, is_aggregate=True)


def geodetic_checks():
    for call in "distancesphere(p, q)", "distancespheroid(p, q, 'SPHEROID[\"Bessel\",6377397.155,299.1528128]')":
        yield Check(f"st_{call}")
    yield Check("p::geography <-> q::geography")
    yield Check("st_distance(st_setsrid(p, 4267)::geography, st_setsrid(q, 4267)::geography)")
    for on_spheroid in True, False:
        yield Check(f"st_distance(p::geography, q::geography, {on_spheroid})")
        yield Check(f"st_dwithin(p::geography, q::geography, 9e6, {on_spheroid})")
        for name in "area", "length", "perimeter":
            error = 1e-5 if name == "area" and not on_spheroid else 1e-9
            yield Check(f"st_{name}(st_translate(a, 177, id % 160 - 80)::geography, {on_spheroid})", PLAIN, relative_error=error)
    for srid, x, y in (3857, 170, 70), (32632, 6, 45), (2278, -100, 26), (3035, 5, 50), (5070, -110, 35), (3413, 0, 80), (2154, 0, 43):
        projected = f"st_transform(st_setsrid(st_translate(a, {x}, {y}), 4326), {srid})"
        yield Check(projected, "st_area(a) = 0 and is_defined", tolerance=0.001)
        yield Check(f"st_transform({projected}, 4326)", "st_area(a) = 0 and is_defined", tolerance=1e-7)


def generate(seed, count):
    generator = Generator(seed)
    for number in range(count):
        generator.on_grid, generator.has_z = number < count * 0.7, number % 10 == 0
        a = generator.coast() if number % 200 == 1 else generator.geometry()
        yield number, a, generator.geometry(), generator.location(), generator.location()


def load(ours, theirs, cases):
    for server in ours, theirs:
        server.execute("create extension postgis")
        server.execute("create table cases (id int primary key, a geometry, b geometry, p geometry, q geometry, is_defined boolean)")
    theirs.execute(REFERENCE_FUNCTIONS)
    rows = [case + theirs.execute("select is_defined(%s) and is_defined(%s)", case[1:3]).fetchone() for case in cases]
    for server in ours, theirs:
        with server.cursor().copy("copy cases from stdin") as copy:
            for row in rows:
                copy.write_row(row)


def agree(theirs, check, actual, expected):
    if actual == expected or actual is None or expected is None:
        return actual == expected
    if check.tolerance is not None:
        return theirs.execute("select agree(%s, %s, %s)", [actual, expected, check.tolerance]).fetchone()[0]
    return isinstance(expected, float) and math.isclose(actual, expected, rel_tol=check.relative_error, abs_tol=1e-8)


def is_reference_fault(theirs, check, case, actual, expected):
    if check.arbiter:
        return check.arbiter(*shapely.from_wkt(case[1:3])) == actual
    query = f"select {check.reference_fault or 'false'} from cases, (values (%s::geometry, %s::geometry)) results(ours, theirs) where id = %s"
    return check.tolerance is not None and theirs.execute(query, [actual, expected, case[0]]).fetchone()[0]


def compare(ours, theirs, check, cases):
    """Prints the shortest cases that differ. Returns the numbers of results and of differences."""
    actual, expected = (dict(server.execute(check.query(server is theirs)).fetchall()) for server in (ours, theirs))
    assert expected and actual.keys() == expected.keys(), check
    wrong = [number for number in expected if not agree(theirs, check, actual[number], expected[number])]
    faults = [number for number in wrong if is_reference_fault(theirs, check, cases[number], actual[number], expected[number])]
    if faults:
        print(f"{check.expression}: known faults of PostGIS in cases {faults}")
        assert len(faults) <= 1 + len(expected) / 300
        wrong = [number for number in wrong if number not in faults]
    for number in sorted(wrong, key=lambda number: len(str(cases[number][1:3])))[:2]:
        results = [actual[number], expected[number]]
        if check.tolerance is not None:
            results = theirs.execute("select st_asewkt(%s::geometry, 4), st_asewkt(%s::geometry, 4)", results).fetchone()
        print(f"{check.expression}: {len(wrong)} differ, such as {cases[number]}\n  TranDB:  {results[0]}\n  PostGIS: {results[1]}")
    return len(expected), len(wrong)


def run(ours, theirs, seed, count):
    cases = list(generate(seed, count))
    load(ours, theirs, cases)
    counts = [compare(ours, theirs, check, cases) for check in (*planar_checks(), *construction_checks(), *geodetic_checks())]
    results, wrong = map(sum, zip(*counts, strict=True))
    print(f"seed {seed}: {wrong} of {results} results differ from those of PostGIS")
    return wrong


def main():
    parser = argument_parser(__doc__, modes=("quick", "full"))
    parser.add_argument("--seed", type=int, default=1)
    options = parser.parse_args()
    with Cluster(options.node, size=1) as cluster, Postgres() as postgres, cluster.connect() as ours, postgres.connect() as theirs:
        wrong = run(ours, theirs, options.seed, 400 if options.mode == "quick" else 20_000)
    sys.exit(wrong > 0)


if __name__ == "__main__":
    main()
