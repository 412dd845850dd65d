"""Automatic indexes on three nodes.

quick: recommendations, builds beside writes, schema changes and open transactions, and a planted regression. Needs a debug node.
full:  the workload in FOLDER (schema.sql, queries.sql) without its indexes, against the reference set. Needs a release node.
"""

import contextlib
import itertools
import random
import statistics
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from psycopg.errors import SerializationFailure

from tests.lab import Cluster, eventually

from .options import WAIT_SECONDS, argument_parser

# Dexter's choice for this workload on PostgreSQL.
REFERENCE = ["created", "total", "user_id", "status, id", "status, user_id"]
ROWS = 2000


def create_database(cluster, name, mode):
    """Returns a connection to each node."""
    with cluster.connect() as admin:
        admin.execute(f"CREATE DATABASE {name}")
        if mode:
            admin.execute(f"ALTER DATABASE {name} SET trandb.auto_index = {mode}")
    return [cluster.enter_context(cluster.connect(node, name)) for node in range(len(cluster.ports))]


def create_table(cluster, name, mode="on"):
    nodes = create_database(cluster, name, mode)
    nodes[0].execute(f"""CREATE TABLE t (id int PRIMARY KEY, a int, s text);
        INSERT INTO t SELECT n, n, 's' || n FROM generate_series(1, {ROWS}) n; ANALYZE t""")
    return nodes


def states(node):
    return [state for (state,) in node.execute("SELECT state FROM trandb_auto_indexes")]


def query_until(nodes, query, *wanted):
    def probe():
        for node in nodes:
            node.execute(query, prepare=False)
        return set(states(nodes[0])) & set(wanted)

    eventually(f"{wanted} in {nodes[0].info.dbname}", probe, WAIT_SECONDS)


def plan(node, query):
    return str(node.execute(f"EXPLAIN {query}").fetchall())


@contextlib.contextmanager
def meanwhile(*tasks):
    """Repeats each task in a thread of its own. An error in one fails the test."""
    done = threading.Event()

    def repeat(task):
        task()
        while not done.wait(0.1):
            task()

    with ThreadPoolExecutor(len(tasks)) as pool:
        running = [pool.submit(repeat, task) for task in tasks]
        try:
            yield
        finally:
            done.set()
            for task in running:
                task.result()


def recommends_from_all_nodes(cluster):
    nodes = create_table(cluster, "recommends", None)
    for node in nodes[1:] * 2:
        node.execute("SELECT * FROM t WHERE s = 'secret'")
        node.execute("SELECT * FROM t WHERE s = %s", ["secret"], prepare=True)
    ((definition, calls, queries),) = nodes[0].execute("SELECT definition, calls, queries FROM trandb_auto_indexes")
    assert (definition, calls) == ("CREATE INDEX ON public.t (s)", 8), (definition, calls)
    assert sorted(queries) == ["SELECT * FROM t WHERE s = $1", "SELECT * FROM t WHERE s = ?"], queries


def writes_build_nothing(cluster, seconds=8):
    nodes, ids = create_table(cluster, "writes"), itertools.count(ROWS + 1)

    def write():
        key = next(ids)
        for statement in "INSERT INTO t VALUES (%s)", "UPDATE t SET a = 1 WHERE id = %s", "DELETE FROM t WHERE id = %s - 9":
            nodes[key % 3].execute(statement, [key])

    with meanwhile(write):
        time.sleep(seconds)
    assert states(nodes[0]) == []


def writer(connection, isolation, ids):
    """A task that changes its own rows, and must find each by its new value."""
    generator = random.Random(ids.start)

    def write():
        key, value = generator.choice(ids), f"w{generator.random()}"
        connection.execute(f"BEGIN ISOLATION LEVEL {isolation}")
        connection.execute("SELECT FROM t WHERE id = %s FOR UPDATE NOWAIT", [key])
        connection.execute("UPDATE t SET s = %s WHERE id = %s", [value, key])
        connection.execute("COMMIT")
        assert connection.execute("SELECT id FROM t WHERE s = %s", [value]).fetchall() == [(key,)]

    return write


def clients_do_not_notice(cluster):
    nodes, query = create_table(cluster, "busy", None), "SELECT id FROM t WHERE s LIKE 'long%'"
    first, second, migrator, old, late = (cluster.enter_context(cluster.connect(node, "busy")) for node in range(5))
    old.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM t WHERE id = 1")
    nodes[0].execute("ALTER DATABASE busy SET trandb.auto_index = on")

    def migrate():
        # These change the table's record or take the index's name, and wait for no open transaction.
        migrator.execute("CREATE VIEW t_s_auto AS SELECT s FROM t")
        migrator.execute("COMMENT ON COLUMN t.a IS 'busy'")
        migrator.execute("DROP VIEW t_s_auto")
        migrator.execute("COMMENT ON COLUMN t.a IS NULL")
        time.sleep(0.5)

    with meanwhile(writer(first, "READ COMMITTED", range(10, ROWS, 2)), writer(second, "SERIALIZABLE", range(11, ROWS, 2)), migrate):
        query_until(nodes, "SELECT id FROM t WHERE s = 's1'", "verifying", "kept")
        late.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        entries = "SELECT count(*) FROM t x WHERE (SELECT id FROM t WHERE s = x.s) = id AND id % 20 = 0"
        assert "t_s_auto" in plan(late, entries) and "t_s_auto" in plan(late, query)
        assert late.execute(entries).fetchone() == (ROWS // 20,)
        assert late.execute("UPDATE t SET s = 'late' WHERE s = 's2'").rowcount == 1
        assert old.execute("UPDATE t SET s = 'old' WHERE s = 's1'").rowcount == 1
        old.execute("COMMIT")

        nodes[1].execute("INSERT INTO t (id, s) VALUES (0, repeat('long', 1000))")
        assert [node.execute(query).fetchall() for node in nodes] == [[(0,)]] * 3
        query_until(nodes, query, "dropped", "reverted")
        assert late.execute("SELECT id FROM t WHERE s IN ('late', 's1') ORDER BY id").fetchall() == [(1,), (2,)]
        late.execute("COMMIT")


def schema_changes_overtake_a_build(cluster):
    nodes = create_table(cluster, "overtaken")
    with cluster.connect(0, "overtaken") as holder:
        # The build waits for an open writer.
        holder.execute("BEGIN; UPDATE t SET s = 'held' WHERE id = 700")
        query_until(nodes, "SELECT id FROM t WHERE a = 1", "building")
        dump = subprocess.check_output(["pg_dump", "--schema-only", cluster.url(1, "overtaken")], text=True)
        assert "CREATE TABLE" in dump and "INDEX" not in dump, dump
        holder.execute("SET statement_timeout = '20s'")
        holder.execute("ALTER TABLE t DROP a; COMMIT")
    assert states(nodes[2]) == []


def a_build_gets_the_rows_of_an_open_writer(cluster):
    nodes, query = create_table(cluster, "awaited"), "SELECT id FROM t WHERE a = 0"
    with cluster.connect(1, "awaited") as older:
        older.execute("BEGIN; INSERT INTO t VALUES (0, 0)")
        query_until(nodes, query, "building")
        time.sleep(3)
        assert states(nodes[0]) == ["building"]
        older.execute("COMMIT")
    query_until(nodes, query, "verifying", "kept")
    assert "t_a_auto" in plan(nodes[0], query) and nodes[0].execute(query).fetchall() == [(0,)]


def removal_fails_no_serializable_writer(cluster):
    nodes = create_table(cluster, "removal")
    query_until(nodes, "SELECT id FROM t WHERE a = 1", "verifying", "kept")
    with cluster.connect(1, "removal") as client:
        client.execute("BEGIN ISOLATION LEVEL SERIALIZABLE; UPDATE t SET a = -1 WHERE a = 1")
        nodes[0].execute("ALTER DATABASE removal SET trandb.auto_index_budget = 0")
        query_until(nodes, "SELECT", "dropped", "reverted")
        client.execute("COMMIT")
    assert nodes[2].execute("SELECT id FROM t WHERE a = -1").fetchall() == [(1,)]


def truncate_discards_no_write_that_a_removed_index_hid(cluster):
    nodes, query = create_table(cluster, "truncation"), "SELECT id FROM t WHERE a = -1"
    query_until(nodes, query, "verifying", "kept")
    with cluster.connect(1, "truncation") as client:
        eventually("the index is used", lambda: "t_a_auto" in plan(client, query), WAIT_SECONDS)
        client.execute(f"BEGIN; SELECT id FROM t WHERE id = 0; {query}")
        nodes[0].execute("ALTER DATABASE truncation SET trandb.auto_index_budget = 0")
        query_until(nodes, "SELECT", "dropped", "reverted")
        nodes[0].execute("UPDATE t SET a = -1 WHERE id = 1")
        with contextlib.suppress(SerializationFailure):
            client.execute("TRUNCATE t")
        client.execute("COMMIT")
    assert nodes[2].execute(query).fetchall() == [(1,)]


def entries_do_not_use_up_the_size_limit(program, limit=5000):
    """A new row takes two operations, and its entry would take a third."""
    count = limit // 2 - 100
    insert = f"INSERT INTO t SELECT -n, -n FROM generate_series(1, {count}) n"
    with Cluster(program, 1, environment={"TRANDB_TXN__OPS_MAX": str(limit)}) as cluster:
        nodes, query = create_table(cluster, "limited"), f"SELECT id FROM t WHERE a = -{count}"
        with cluster.connect(0, "limited") as older:
            older.execute(f"BEGIN; {insert}")
            query_until(nodes * 3, query, "building")
            assert older.execute(query).fetchall() == [(-count,)]
            older.execute("ROLLBACK")
        query_until(nodes * 3, query, "verifying", "kept")

        nodes[0].execute(f"BEGIN; SAVEPOINT s; {insert}; ROLLBACK TO s; INSERT INTO t VALUES (0, -{count})")
        assert nodes[0].execute(query).fetchall() == [(0,)]
        nodes[0].execute("ROLLBACK")
        assert "t_a_auto" in plan(nodes[0], f"ANALYZE {query}")
        nodes[0].execute(insert)
        assert nodes[0].execute(query).fetchall() == [(-count,)]


def regression_is_reverted(program):
    with Cluster(program, 1, environment={"TRANDB_PLANT": "automatic-index-regresses"}) as cluster:
        nodes, query = create_table(cluster, "planted"), "SELECT id FROM t WHERE a = 1"
        query_until(nodes * 3, query, "reverted", "kept")
        cluster.kill(0)
        cluster.start(0)
        with cluster.connect(0, "planted") as node:
            query_until([node] * 20, query, "reverted", "kept")
            assert node.execute("SELECT state, ms_after > ms_before FROM trandb_auto_indexes").fetchall() == [("reverted", True)]
            assert "Seq Scan" in plan(node, query)


def quick(program):
    shared = [
        clients_do_not_notice,
        schema_changes_overtake_a_build,
        a_build_gets_the_rows_of_an_open_writer,
        removal_fails_no_serializable_writer,
        truncate_discards_no_write_that_a_removed_index_hid,
        writes_build_nothing,
    ]
    separate = [regression_is_reverted, entries_do_not_use_up_the_size_limit]
    with Cluster(program) as cluster, ThreadPoolExecutor(len(shared + separate)) as pool:
        # It counts executions, and a concurrent schema change makes statements run again.
        recommends_from_all_nodes(cluster)
        for check in [pool.submit(check, cluster if check in shared else program) for check in shared + separate]:
            check.result()


def bulk_write_abandons_the_index(program, last=2_100_000):
    with Cluster(program, 1) as cluster:
        nodes, query = create_table(cluster, "bulk"), f"SELECT id FROM t WHERE a = {last}"
        query_until(nodes, query, "verifying", "kept")
        nodes[0].execute(f"BEGIN; INSERT INTO t SELECT n, n FROM generate_series({ROWS + 1}, {last}) n")
        assert nodes[0].execute(query).fetchall() == [(last,)]
        assert "Seq Scan" in plan(nodes[0], f"ANALYZE {query}")
        nodes[0].execute("COMMIT")
        query_until(nodes, query, "dropped")


def statements(path, orders):
    text = path.read_text().replace(":orders", str(orders)).replace(":users", str(orders // 10))
    return [line for line in text.splitlines() if line and not line.startswith(("--", "create index"))]


def timed(node, statement):
    start = time.perf_counter()
    cursor = node.execute(statement, prepare=False)
    return time.perf_counter() - start, cursor.fetchall() if cursor.description else cursor.rowcount


def totals(sides, queries, rounds):
    """For each side, the sum of the statements' median times in milliseconds. All sides must return the same rows."""
    medians = []
    for query in queries:
        runs = [[timed(nodes[turn % 3], query) for nodes in sides] for turn in range(rounds)]
        assert all(rows == run[0][1] for run in runs for _, rows in run), query
        medians.append([statistics.median(seconds for seconds, _ in side) for side in zip(*runs, strict=True)])
    return [1000 * sum(side) for side in zip(*medians, strict=True)]


def full(program, folder, orders, seconds):
    with Cluster(program) as cluster:
        sides = automatic, reference = create_database(cluster, "automatic", "on"), create_database(cluster, "reference", "off")
        for nodes, statement in itertools.product(sides, statements(folder / "schema.sql", orders)):
            nodes[0].execute(statement)
        for key in REFERENCE:
            reference[0].execute(f"CREATE INDEX ON orders ({key})")

        queries, deadline = statements(folder / "queries.sql", orders), time.monotonic() + seconds
        (began,) = automatic[0].execute("SELECT now()").fetchone()
        print("without indexes {:.0f} ms, reference {:.0f} ms".format(*totals(sides, queries, 3)))
        for node in itertools.takewhile(lambda _: time.monotonic() < deadline, itertools.cycle(automatic)):
            for query in queries:
                timed(node, query)
            time.sleep(1)
        automatic[0].execute("ALTER DATABASE automatic RESET trandb.auto_index")

        decisions = "SELECT decided_at - %s, state, definition FROM trandb_auto_indexes WHERE state <> 'recommended' ORDER BY 1"
        built = automatic[0].execute(decisions, [began]).fetchall()
        for decision in built:
            print(*decision)
        own, other = totals(sides, queries, 15)
        print(f"{len(built)} automatic indexes {own:.0f} ms, reference {other:.0f} ms: {own / other:.2f} x")
        assert 0 < len(built) <= 8 and own <= 1.25 * other
        writes_build_nothing(cluster, 20)
    bulk_write_abandons_the_index(program)


if __name__ == "__main__":
    parser = argument_parser(__doc__, ("quick", "full"))
    parser.add_argument("folder", nargs="?", type=Path, metavar="FOLDER")
    parser.add_argument("--orders", type=int, default=300_000)
    parser.add_argument("--seconds", type=int, default=300, help="how long the advisor sees the workload")
    arguments = parser.parse_args()
    if arguments.mode == "quick":
        quick(arguments.node)
    elif arguments.folder:
        full(arguments.node, arguments.folder, arguments.orders, arguments.seconds)
    else:
        parser.error("full needs FOLDER")
    print("automatic indexes: passed")
