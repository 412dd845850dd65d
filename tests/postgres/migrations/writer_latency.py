"""No client fails or waits for a second while single statements add indexes and constraints to a table of $ROWS rows, a million by default."""

import concurrent.futures
import itertools
import os
import random
import threading
import time

from tests.lab import main

ROWS = int(os.environ.get("ROWS", "1000000"))
ROWS_PER_INSERT = 100_000
WAIT_MAX = 1.0

CHANGES = [
    "CREATE INDEX ON t (a)",
    "ALTER TABLE t ADD CONSTRAINT b_is_unique UNIQUE (b)",
    "ALTER TABLE t ADD CONSTRAINT a_is_positive CHECK (a > 0)",
    "ALTER TABLE t ADD CONSTRAINT a_has_parent FOREIGN KEY (a) REFERENCES parent",
]


def write(database, new_ids, is_over, in_blocks):
    """Returns the duration of each transaction. Writers of either kind update rows of their own."""
    draw, durations = random.Random(in_blocks), []
    with database.connect() as connection:
        while not is_over.wait(0.02):
            new, old = next(new_ids), draw.randrange(1 + in_blocks, ROWS, 2)
            statements = [f"INSERT INTO t VALUES ({new}, 1, {new})", f"UPDATE t SET a = a % 100 + 1, b = -b WHERE id = {old}"]
            began = time.monotonic()
            for statement in ["BEGIN", *statements, "COMMIT"] if in_blocks else [draw.choice(statements)]:
                connection.execute(statement)
            durations.append(time.monotonic() - began)
    return durations


def read(database, is_over):
    """Returns the duration of each query."""
    draw, durations = random.Random(2), []
    with database.connect() as connection:
        while not is_over.wait(0.02):
            began = time.monotonic()
            assert connection.execute(f"SELECT count(*) FROM t WHERE id = {draw.randrange(1, ROWS)}").fetchone() == (1,)
            durations.append(time.monotonic() - began)
    return durations


def writers_go_on(lab):
    cluster = lab.new_cluster(lab.size)
    database = cluster.create_database("large")
    database.sql("CREATE TABLE parent (id int PRIMARY KEY)", "INSERT INTO parent SELECT generate_series(1, 100)")
    database.sql("CREATE TABLE t (id int PRIMARY KEY, a int, b int)")
    for first in range(1, ROWS + 1, ROWS_PER_INSERT):
        database.sql(f"INSERT INTO t SELECT n, n % 100 + 1, n FROM generate_series({first}, {min(ROWS, first + ROWS_PER_INSERT - 1)}) n")

    new_ids, longest = itertools.count(ROWS + 1), 0
    for change in CHANGES:
        is_over, began = threading.Event(), time.monotonic()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            clients = [pool.submit(write, database.through(kind % lab.size), new_ids, is_over, kind) for kind in (0, 1)]
            clients.append(pool.submit(read, database.through(2 % lab.size), is_over))
            try:
                database.sql(change)
            finally:
                is_over.set()
        durations = [duration for client in clients for duration in client.result()]
        print(f"{change}: {time.monotonic() - began:.1f} s, beside {len(durations)} transactions of at most {max(durations):.2f} s", flush=True)
        longest = max(longest, *durations)
    assert longest < WAIT_MAX, f"a client has waited for {longest:.2f} s"


if __name__ == "__main__":
    main([writers_go_on])
