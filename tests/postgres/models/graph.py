"""SQL/PGQ on WordNet (Debian's wordnet-base) and three nodes, against networkx, recursive SQL on PostgreSQL, and Ladybug.

quick  a connected part of 1,500 vertices
full   all of WordNet, with the time limit for a distinct {1,40} pattern
race   the time of shortest paths
"""

import itertools
import json
import random
import re
import statistics
import time
from collections import Counter
from pathlib import Path

import ladybug
import networkx
import psycopg

from tests.lab import Cluster, Postgres, eventually

from .options import WAIT_SECONDS, argument_parser

PARTS = {"n": 1, "v": 2, "a": 3, "s": 3, "r": 4}
HYPERNYM = "@"

GRAPH = """CREATE PROPERTY GRAPH wordnet VERTEX TABLES (synset)
    EDGE TABLES (pointer SOURCE KEY (source) REFERENCES synset (id) DESTINATION KEY (target) REFERENCES synset (id))"""
WALKS = "GRAPH_TABLE (wordnet MATCH (a WHERE a.id = %s){}(b) COLUMNS (b.id, count(e) AS hops, array_agg(e.target) AS path))"
ENDS = "GRAPH_TABLE (wordnet MATCH (a WHERE a.id = %s){}(b) COLUMNS (b.id, count(e) AS hops))"
SHORTEST = f"SELECT min(hops) FROM {ENDS.format('-[e]->{1,30}')} WHERE id = %s"

# PostgreSQL evaluates the levels in order, and stops at the first row.
RECURSIVE_SHORTEST = """WITH RECURSIVE r (id, hops) AS (SELECT %s::int, 0
    UNION SELECT target, hops + 1 FROM r JOIN pointer ON source = id WHERE hops < 30) SELECT hops FROM r WHERE id = %s LIMIT 1"""
RECURSIVE_WALKS = """WITH RECURSIVE r (id, hops) AS (SELECT %s::int, 0
    UNION ALL SELECT source + target - id, hops + 1 FROM r JOIN pointer ON {} WHERE hops < %s) SELECT * FROM r WHERE hops >= %s"""
CYPHER_SHORTEST = "MATCH (a:synset {id: $a})-[e:pointer* SHORTEST 1..30]->(b:synset {id: $b}) RETURN length(e)"


def wordnet():
    """Returns the synsets and their pointers. The key of an edge is the pointer's symbol."""
    graph = networkx.MultiDiGraph()
    for path in sorted(Path("/usr/share/wordnet").glob("data.*")):
        for fields in (line.split() for line in path.read_text().splitlines() if not line.startswith(" ")):
            synset, count = PARTS[fields[2]] * 10**8 + int(fields[0]), 4 + 2 * int(fields[3], 16)
            graph.add_node(synset, word=fields[4])
            for at in range(count + 1, count + 1 + 4 * int(fields[count]), 4):
                graph.add_edge(synset, PARTS[fields[at + 2]] * 10**8 + int(fields[at + 1]), fields[at])
    assert len(graph) > 100_000, "install wordnet-base"
    return graph


def load(db, graph, indexing):
    with db.transaction():
        db.execute("CREATE TABLE synset (id int PRIMARY KEY, word text)")
        db.execute("CREATE TABLE pointer (source int, target int, kind text, PRIMARY KEY (source, target, kind))")
        for table, rows in ("synset", graph.nodes(data="word")), ("pointer", graph.edges(keys=True)):
            with db.cursor().copy(f"COPY {table} FROM STDIN") as copy:
                for row in rows:
                    copy.write_row(row)
    db.execute(indexing)
    db.execute("ANALYZE")


def load_ladybug(folder, graph):
    db = ladybug.Connection(ladybug.Database(str(folder / "ladybug"), buffer_pool_size=512 << 20, max_db_size=1 << 30))
    db.execute("CREATE NODE TABLE synset (id INT64 PRIMARY KEY)")
    db.execute("CREATE REL TABLE pointer (FROM synset TO synset)")
    for table, lines in ("synset", map(str, graph)), ("pointer", (f"{a},{b}" for a, b in graph.edges())):
        (folder / f"{table}.csv").write_text("\n".join(lines) + "\n")
        db.execute(f"COPY {table} FROM '{folder / table}.csv' (header = false)")
    return db


def value(db, query, *parameters):
    return db.execute(query, parameters).fetchone()[0]


def check_shortest(systems, graph, pairs):
    """Returns the milliseconds that each system takes for each pair."""
    times = {name: [] for name in systems}
    for a, b in pairs:
        for name, shortest in systems.items():
            began = time.perf_counter()
            hops = shortest(a, b)
            times[name].append(1000 * (time.perf_counter() - began))
            assert hops == networkx.shortest_path_length(graph, a, b), (name, a, b, hops)
    return times


def check_walks(db, postgres, graph, start):
    directions = [
        ("-[e]->", "source = id", graph.out_edges, 1, 3),
        ("<-[e]-", "target = id", graph.in_edges, 2, 2),
        ("-[e]-", "id IN (source, target)", lambda at: [*graph.out_edges(at), *(edge for edge in graph.in_edges(at) if edge[0] != at)], 0, 2),
        (
            f"-[e WHERE e.kind = '{HYPERNYM}']->",
            f"source = id AND kind = '{HYPERNYM}'",
            lambda at: [(a, b) for a, b, kind in graph.out_edges(at, keys=True) if kind == HYPERNYM],
            1,
            20,
        ),
    ]
    for edge, join, edges_at, low, high in directions:
        levels = [[start]]
        for _ in range(high):
            levels.append([a + b - at for at in levels[-1] for a, b in edges_at(at)])
        expected = Counter((at, hops) for hops in range(low, high + 1) for at in levels[hops])
        assert Counter(db.execute("SELECT * FROM " + ENDS.format(f"{edge}{{{low},{high}}}"), [start])) == expected, (edge, start)
        assert Counter(postgres.execute(RECURSIVE_WALKS.format(join), [start, high, low])) == expected, (edge, start)

    fixed = db.execute("SELECT * FROM GRAPH_TABLE (wordnet MATCH (a WHERE a.id = %s)->()<-(c) COLUMNS (c.id))", [start])
    assert Counter(fixed) == Counter((c,) for _, b in graph.out_edges(start) for c, _ in graph.in_edges(b)), start


def check_path(db, graph, a, b):
    path = value(db, f"SELECT path FROM {WALKS.format('-[e]->{1,30}')} WHERE id = %s ORDER BY hops LIMIT 1", a, b)
    assert networkx.is_path(graph, [a, *path]) and path[-1] == b and len(path) == networkx.shortest_path_length(graph, a, b), (a, b, path)


def check_reachability(db, graph, start):
    """Returns the median seconds of a distinct {1,40} pattern. The start lies on a cycle."""
    distances, times = networkx.single_source_shortest_path_length(graph, start, 40), []
    assert dict(db.execute(f"SELECT id, min(hops) FROM {ENDS.format('-[e]->{0,40}')} GROUP BY id", [start]).fetchall()) == distances
    for _ in range(25 if len(distances) > 10_000 else 1):
        began = time.perf_counter()
        assert value(db, f"SELECT count(DISTINCT id) FROM {ENDS.format('-[e]->{1,40}')}", start) == len(distances)
        times.append(time.perf_counter() - began)
    print(f"distinct {{1,40}}: {len(distances)} vertices in {statistics.median(times):.2f} s")
    return statistics.median(times)


def sees_spread_leaders(node):
    """Whether the node knows all leaders, and they are evenly spread. A cluster is ready before that."""
    view = json.loads(node.http("/admin/cluster"))
    leads = [member["leads"] for member in view["nodes"]]
    return sum(leads) == len(view["partitions"]) and max(leads) - min(leads) <= 1


def check_requests(cluster, db, graph, start):
    """Each level takes one request to each other node, however many vertices it has."""

    def requests():
        pages = (node.http("/metrics") for node in cluster.nodes)
        return sum(int(count) for page in pages for count in re.findall(r"^trandb_sql_errands_total\S* (\d+)", page, re.MULTILINE))

    # While one node leads all partitions, it runs the whole statement.
    eventually("leaders that are spread", lambda: all(map(sees_spread_leaders, cluster.nodes)), WAIT_SECONDS)
    before, end = requests(), min(networkx.descendants_at_distance(graph, start, 3))
    assert value(db, f"SELECT max(hops) FROM {ENDS.format('-[e]->{0,3}')} WHERE id = %s", start, end) == 3
    sent, expanded = requests() - before, len(networkx.single_source_shortest_path_length(graph, start, 2))
    print(f"3 levels with {expanded} vertices: {sent} requests to other nodes")
    assert 0 < sent <= 3 * 2 < expanded, (sent, expanded)


def fails_with(db, query, *parameters):
    try:
        db.execute(query, parameters)
    except psycopg.Error as error:
        return error.sqlstate
    return None


def check_limits(db, start, is_full):
    walks = WALKS.format("-[e]->{1,40}")
    if is_full:
        assert fails_with(db, f"SELECT array_agg(path::text) FROM {walks}", start) == "53200"
    db.execute("SET statement_timeout = '1s'")
    began = time.monotonic()
    assert fails_with(db, f"SELECT count(*) FROM {walks}", start) == "57014"
    assert time.monotonic() - began < 10
    db.execute("RESET statement_timeout")


def check_transactions(db, other, a, b):
    """A new vertex gives a path of two edges. A traversal sees it as any other read would."""
    hops = value(db, SHORTEST, a, b)
    assert hops > 2
    other.execute("INSERT INTO synset VALUES (1, 'shortcut')")
    add, remove = f"INSERT INTO pointer VALUES ({a}, 1, ''), (1, {b}, '')", "DELETE FROM pointer WHERE source = 1 OR target = 1"
    for level in "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE":
        db.execute(f"BEGIN ISOLATION LEVEL {level}; {add}")
        assert (value(db, SHORTEST, a, b), value(other, SHORTEST, a, b)) == (2, hops), level
        db.execute("DELETE FROM synset WHERE id = 1")
        assert value(db, SHORTEST, a, b) == hops, level
        db.execute(f"ROLLBACK; BEGIN ISOLATION LEVEL {level}")
        assert value(db, SHORTEST, a, b) == hops, level
        other.execute(f"SELECT FROM synset WHERE id = 1; {add}")
        assert value(db, SHORTEST, a, b) == (2 if level == "READ COMMITTED" else hops), level
        state = fails_with(db, "UPDATE synset SET word = 'changed' WHERE id = 1; COMMIT")
        assert state == ("40001" if level == "SERIALIZABLE" else None), (level, state)
        db.execute("ROLLBACK")
        other.execute(remove)


def check_own_writes(db, graph, start):
    """A batch of ranges sees the transaction's writes, whether they are few or many."""
    edges = sorted(set(graph.edges(networkx.single_source_shortest_path_length(graph, start, 4))))
    near = sorted(set(graph.edges(networkx.descendants_at_distance(graph, start, 1))))
    for removed in near[::3], random.Random(2).sample(edges, 1100):
        rest = networkx.DiGraph(sorted(set(edges) - set(removed)))
        with db.transaction(force_rollback=True):
            db.execute("DELETE FROM pointer WHERE (source, target) IN (VALUES " + ", ".join(map(str, removed)) + ")")
            found = db.execute(f"SELECT id, min(hops) FROM {ENDS.format('-[e]->{0,3}')} GROUP BY id", [start]).fetchall()
        assert dict(found) == networkx.single_source_shortest_path_length(rest, start, 3), len(removed)


def report(times):
    for name, average in ("median", statistics.median), ("mean", statistics.mean):
        ms = {system: average(each) for system, each in times.items()}
        print(f"shortest path, {name}:", ", ".join(f"{system} {each:.1f} ms" for system, each in ms.items()))
        print(f"  {ms['TranDB'] / ms['Ladybug']:.2f} of Ladybug (target 1), {ms['TranDB'] / ms['PostgreSQL']:.2f} of PostgreSQL (target 0.33)")


def main():
    options = argument_parser(__doc__).parse_args()
    graph = wordnet()
    dog = next(synset for synset, word in graph.nodes(data="word") if word == "dog" and graph.out_degree(synset) > 20)
    if options.mode == "quick":
        graph = graph.subgraph(itertools.islice(itertools.chain.from_iterable(networkx.bfs_layers(graph, dog)), 1500)).copy()
    connected, chance = sorted(networkx.descendants(graph, dog) & networkx.ancestors(graph, dog)), random.Random(1)
    pairs = [chance.sample(connected, 2) for _ in range(3 if options.mode == "quick" else 30)]
    print(f"{len(graph)} vertices, {graph.number_of_edges()} edges")

    # Traversals cross nodes only if the tables are spread.
    with Cluster(options.node, flags=["--partitions", "3"]) as cluster, Postgres() as server, server.connect() as postgres:
        dbs = [cluster.enter_context(cluster.connect(node)) for node in range(3)]
        load(dbs[0], graph, GRAPH)
        load(postgres, graph, "CREATE INDEX ON pointer (target, source)")
        postgres.execute("VACUUM")
        embedded, turns = load_ladybug(cluster.folder, graph), itertools.cycle(dbs)
        systems = {
            "TranDB": lambda a, b: value(next(turns), SHORTEST, a, b),
            "PostgreSQL": lambda a, b: value(postgres, RECURSIVE_SHORTEST, a, b),
            "Ladybug": lambda a, b: embedded.execute(CYPHER_SHORTEST, {"a": a, "b": b}).get_next()[0],
        }
        times = check_shortest(systems, graph, pairs)
        seconds = check_reachability(dbs[1], graph, dog)
        report(times)
        if options.mode == "race":
            return

        for a, b in pairs:
            check_walks(next(turns), postgres, graph, a)
            check_path(next(turns), graph, a, b)
        check_requests(cluster, dbs[2], graph, dog)
        check_limits(dbs[0], dog, options.mode == "full")
        check_transactions(dbs[0], dbs[1], dog, min(networkx.descendants_at_distance(graph, dog, 4)))
        check_own_writes(dbs[0], graph, dog)
        cluster.kill(2)
        for a, b in pairs:
            check_path(dbs[0], graph, a, b)
        assert seconds < 1 or options.mode == "quick", "the distinct {1,40} pattern is too slow"
    print("ok")


if __name__ == "__main__":
    main()
