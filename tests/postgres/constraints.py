"""Tests exclusion constraints, deferrable primary keys and renamed roles with concurrent sessions on three nodes.

Its argument is the trandb-node program. It needs psycopg 3 and psql.
"""

import contextlib
import itertools
import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg

from tests.lab import PASSWORD, SLOW_READY_SECONDS, Cluster, authorization, eventually, request

LEVELS = "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"
EXCLUDE = "EXCLUDE USING gist (room WITH =, during WITH &&)"


def connect(cluster, node, user="hotel"):
    return cluster.connect(node, "hotel", user)


def outcome(session, sql):
    """Returns "ok" or the SQLSTATE. An error ends the transaction."""
    try:
        session.execute(sql)
    except psycopg.Error as error:
        session.execute("ROLLBACK")
        return error.sqlstate
    return "ok"


def expect(session, sql, *allowed):
    actual = outcome(session, sql)
    assert actual in allowed, f"{sql}: {actual} instead of {allowed}"


def row(session, sql):
    return session.execute(sql).fetchone()


def assert_no_overlaps(session, table):
    rows = session.execute(f"SELECT room, lower(during), upper(during) FROM {table} ORDER BY 1, 2").fetchall()
    assert rows
    for earlier, later in itertools.pairwise(rows):
        assert earlier[0] != later[0] or earlier[2] <= later[1], f"{earlier} overlaps {later}"


def after_waiting(pool, holder, end, waiter, sql):
    """Returns the outcome of a statement that must wait until the holder's transaction ends."""
    blockers = f"SELECT pg_blocking_pids({waiter.info.backend_pid})"
    waiting = pool.submit(outcome, waiter, sql)
    eventually("a lock wait", lambda: waiting.done() or row(holder, blockers)[0])
    assert not waiting.done(), f"{sql} did not wait: {waiting.result()}"
    holder.execute(end)
    return waiting.result()


def test_waits(cluster, sessions, pool):
    first, second, third = sessions
    first.execute(f"CREATE TABLE waits (id int PRIMARY KEY DEFERRABLE, room int, during int4range, {EXCLUDE})")
    for held, end, sql, expected in [
        ("INSERT INTO waits VALUES (1, 1, '[0,10)')", "COMMIT", "INSERT INTO waits VALUES (2, 1, '[5,)')", "23P01"),
        ("INSERT INTO waits VALUES (3, 2, '(,)')", "ROLLBACK", "INSERT INTO waits VALUES (4, 2, '[5,6)')", "ok"),
        ("DELETE FROM waits WHERE id = 4", "COMMIT", "INSERT INTO waits VALUES (5, 2, '[0,9)')", "ok"),
        ("INSERT INTO waits VALUES (6, 3, 'empty')", "COMMIT", "INSERT INTO waits VALUES (6, 4, 'empty')", "23505"),
    ]:
        first.execute(f"BEGIN; {held}")
        assert after_waiting(pool, first, end, second, f"BEGIN; {sql}; COMMIT") == expected, sql

    # Distant ranges of one room neither wait nor conflict, so no check has read the whole room.
    for number, (session, level) in enumerate(zip(sessions, LEVELS, strict=True), 10):
        insert = f"INSERT INTO waits VALUES ({number}, 1, '[{number}000,{number}010)')"
        session.execute(f"BEGIN ISOLATION LEVEL {level}; SET LOCAL lock_timeout = '20s'; {insert}")
    for session in sessions:
        session.execute("COMMIT")

    # The snapshot hides the rival, whose locks are gone. With 300 rows, the check covers the whole room.
    for room, (level, rows) in enumerate(itertools.product(LEVELS[1:], (1, 300)), 20):
        third.execute(f"BEGIN ISOLATION LEVEL {level}; SELECT FROM waits WHERE id = 1")
        first.execute(f"INSERT INTO waits VALUES ({room}, {room}, '[0,2)')")
        expect(third, f"INSERT INTO waits SELECT -n, {room}, int4range(n, n + 1) FROM generate_series(1, {rows}) n; COMMIT", "40001")


def test_contention_and_failover(cluster, sessions, pool):
    def book(session, level, rooms, allowed):
        draw = random.Random(level)
        for room in rooms:
            for clause in "", "ON CONFLICT DO NOTHING":
                start = draw.randrange(300)
                insert = f"INSERT INTO bookings VALUES ({room}, '[{start},{start + draw.randrange(1, 200)})') {clause}"
                expect(session, f"BEGIN ISOLATION LEVEL {level}; {insert}; COMMIT", *allowed)

    sessions[0].execute(f"CREATE TABLE bookings (room int, during int4range, {EXCLUDE})")
    list(pool.map(lambda session, level: book(session, level, range(20), ("ok", "23P01", "40001")), sessions, LEVELS))

    sessions[0].execute("BEGIN; INSERT INTO bookings VALUES (100, '[0,10)')")
    sessions[1].execute("BEGIN; INSERT INTO bookings VALUES (101, '[0,10)')")
    with cluster.without_node(0):
        eventually("the dead node's locks", lambda: outcome(sessions[2], "INSERT INTO bookings VALUES (100, '[5,6)')") in ("ok", "23P01"))
        rival = pool.submit(outcome, sessions[2], "INSERT INTO bookings VALUES (101, '[5,6)')")
        assert (outcome(sessions[1], "COMMIT"), rival.result()) != ("ok", "ok")
        assert_no_overlaps(sessions[2], "bookings")


def test_add_beside_writers(cluster, sessions, pool):
    def write(session):
        written = []
        for start in itertools.takewhile(lambda _: not is_added.is_set(), itertools.count()):
            if outcome(session, f"INSERT INTO filled VALUES (0, '[{start},{start}]')") == "ok":
                written.append(start)
            is_writing.set()
        return written

    first, second, third = sessions
    first.execute("CREATE TABLE filled AS SELECT 1 AS room, int4range(n, n + 1) AS during FROM generate_series(1, 200) n")
    second.execute("BEGIN; INSERT INTO filled VALUES (1, '[5,7)')")
    assert after_waiting(pool, second, "COMMIT", first, f"ALTER TABLE filled ADD {EXCLUDE}") == "23P01"
    second.execute("DELETE FROM filled WHERE during = '[5,7)'")

    is_writing, is_added = threading.Event(), threading.Event()
    writer = pool.submit(write, third)
    try:
        assert is_writing.wait(60)
        first.execute(f"ALTER TABLE filled ADD {EXCLUDE}")
    finally:
        is_added.set()

    # Every acknowledged row is in the index.
    again = "INSERT INTO filled SELECT 0, int4range(n, n + 1) FROM unnest(%s::int[]) n ON CONFLICT DO NOTHING"
    assert writer.result() and second.execute(again, [writer.result()]).rowcount == 0
    with contextlib.suppress(psycopg.errors.ExclusionViolation), third.cursor().copy("COPY filled FROM STDIN") as copy:
        copy.write("".join(f"2\t[{number % 1100},{number % 1100}]\n" for number in range(1101)))
    assert_no_overlaps(first, "filled")


def test_renamed_roles(cluster, sessions, pool):
    cluster.psql("CREATE ROLE staff", f"CREATE USER porter PASSWORD '{PASSWORD}' IN ROLE staff, pg_trandb_reader")
    sessions[0].execute("CREATE TABLE visits (who text); GRANT INSERT ON visits TO staff")
    with connect(cluster, 1, "porter") as plain, connect(cluster, 2, "porter") as switched:
        plain.execute("BEGIN; INSERT INTO visits VALUES (current_user)")
        switched.execute("SET ROLE staff")
        cluster.psql("ALTER USER porter RENAME TO concierge", "ALTER GROUP staff RENAME TO crew", "CREATE ROLE staff", "CREATE USER porter")
        assert cluster.psql("SELECT count(*) FROM pg_stat_activity WHERE usename = 'concierge'") == "2"

        for session, then, current in (plain, "ROLLBACK", "concierge"), (switched, "RESET ROLE", "crew"):
            session.execute("INSERT INTO visits VALUES (%s)", [current])
            assert row(session, "SELECT session_user, current_user") == ("concierge", current)
            session.execute(then)
            session.execute("INSERT INTO visits VALUES (current_user)")
            assert row(session, "SELECT session_user, current_user") == ("concierge", "concierge")
            expect(session, "SET ROLE porter", "42501")

    assert cluster.psql("SELECT count(*) FROM visits", user="concierge", database="hotel") == "3"
    url = f"http://127.0.0.1:{cluster.http[1]}/keys/floors"
    request("PUT", url, 7, authorization())
    assert str(request("GET", url, authorization=authorization("concierge"))) == "7"


def main():
    with ThreadPoolExecutor() as pool, Cluster(Path(sys.argv[1]).resolve(), ready_seconds=SLOW_READY_SECONDS) as cluster:
        cluster.psql(f"CREATE USER hotel PASSWORD '{PASSWORD}'", "CREATE DATABASE hotel OWNER hotel")
        cluster.psql("CREATE EXTENSION btree_gist", user="hotel", database="hotel")
        sessions = [connect(cluster, node) for node in range(3)]
        for test in test_waits, test_add_beside_writers, test_renamed_roles, test_contention_and_failover:
            test(cluster, sessions, pool)
            print(test.__name__, "passed", flush=True)


if __name__ == "__main__":
    main()
