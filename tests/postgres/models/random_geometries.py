"""Seeded random geometries as WKT. Some polygons are invalid."""

import math
import random

SIMPLE = ("POINT", "LINESTRING", "POLYGON")
KINDS = (*SIMPLE, *(f"MULTI{kind}" for kind in SIMPLE))


def listed(items):
    return f"({','.join(items)})"


class Generator(random.Random):
    """Draws coordinates from 0 to 6. On the integer grid most pairs of geometries touch or share segments."""

    on_grid = True
    has_z = False

    def vertex(self, low=0, high=6):
        draw = self.randint if self.on_grid else self.uniform
        return draw(low, high), draw(low, high)

    def path(self, vertices):
        # Z is a linear function of X and Y, so interpolating it along any segment gives the same value.
        return listed(f"{x} {y} {x + 2 * y}" if self.has_z else f"{x} {y}" for x, y in vertices)

    def ring(self, *limits):
        vertices = [self.vertex(*limits) for _ in range(self.choice([2, 3, 3, 4, 7]))]
        if len(vertices) == 2:
            (left, bottom), (right, top) = vertices
            vertices = [(left, bottom), (right, bottom), (right, top), (left, top)]
        else:
            x, y = (sum(axis) / len(vertices) for axis in zip(*vertices, strict=True))
            vertices.sort(key=lambda at: math.atan2(at[1] - y, at[0] - x), reverse=self.random() < 0.5)
        return self.path(vertices + vertices[:1])

    def body(self, kind):
        if kind == "POINT":
            return self.path([self.vertex()])
        if kind == "LINESTRING":
            return self.ring() if self.random() < 0.1 else self.path(self.vertex() for _ in range(self.randint(2, 4)))
        if kind == "POLYGON" and self.random() < 0.3:
            shell = self.path([(0, 0), (6, 0), (6, 6), (0, 6), (0, 0)])
            return listed([shell, *(self.ring(0, 5) for _ in range(self.randint(1, 2)))])
        if kind == "POLYGON":
            return listed([self.ring()])
        if kind == "GEOMETRYCOLLECTION":
            return listed(self.geometry(KINDS, empty=0) for _ in range(self.randint(1, 3)))
        return listed(self.body(kind.removeprefix("MULTI")) for _ in range(self.randint(1, 3)))

    def geometry(self, kinds=(*KINDS, "POLYGON", "MULTIPOLYGON", "GEOMETRYCOLLECTION"), empty=0.02):
        kind = self.choice(kinds)
        return f"{kind} EMPTY" if self.random() < empty else kind + self.body(kind)

    def coast(self):
        """A jagged polygon with hundreds of vertices."""
        (x, y), count = self.vertex(), self.randint(70, 200)
        polar = [(self.uniform(2.5, 3), math.tau * step / count) for step in range(count)]
        vertices = [(x + radius * math.cos(angle), y + radius * math.sin(angle)) for radius, angle in polar]
        return f"POLYGON({self.path(vertices + vertices[:1])})"

    def location(self):
        """A point on the globe, often at a pole or on the antimeridian."""
        x, y = (self.choice([-limit, 0, limit]) if self.random() < 0.2 else self.uniform(-limit, limit) for limit in (180, 90))
        return f"POINT({x} {y})"
