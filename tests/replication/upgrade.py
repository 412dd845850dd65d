#!/usr/bin/env python3
"""Slots and subscriptions of the previous release continue through a rolling upgrade. TRANDB_PREVIOUS_NODE names its trandb-node."""

import contextlib
import os
import random
import sys
import threading
from pathlib import Path

import psycopg
import subscribed
from harness import Cluster, main
from publications import Pair, changes, create_slot, kinds

SCHEMA = "CREATE TABLE accounts (id int PRIMARY KEY, n int); CREATE TABLE history (account int); CREATE TABLE slow (id int PRIMARY KEY, rank int UNIQUE)"


def previous_cluster(lab, size):
    program = os.environ.get("TRANDB_PREVIOUS_NODE") or sys.exit("set TRANDB_PREVIOUS_NODE")
    return lab.started(Cluster(lab.folder / f"trandb{next(lab.numbers)}", Path(program).resolve(), size, lab.timeouts))


def upgrade_nodes(lab, cluster):
    cluster.program = lab.program
    for node in cluster.running():
        cluster.kill(node)
        cluster.start(node)


def slots_continue_under_load(lab):
    def write(node):
        numbers = random.Random(node)
        while not stop.wait(0.05):
            with contextlib.suppress(psycopg.OperationalError), pair.source.through(node).connect() as connection:
                while not stop.wait(0.01):
                    account = numbers.randrange(100)
                    connection.execute(f"UPDATE accounts SET n = n + 1 WHERE id = {account}; INSERT INTO history VALUES ({account})")

    lab.cluster = previous_cluster(lab, 3)
    pair, stop = Pair(lab, "upgraded", SCHEMA), threading.Event()
    lab.callback(stop.set)
    with pair.subscribed():
        pair.source.sql(create_slot("backlog"), "INSERT INTO accounts SELECT n, 0 FROM generate_series(0, 99) n", "INSERT INTO slow VALUES (1, 1), (2, 2), (3, 3)")
        writers = [threading.Thread(target=write, args=[node], daemon=True) for node in lab.cluster.running()]
        for writer in writers:
            writer.start()
        upgrade_nodes(lab, lab.cluster)
        pair.source.sql("INSERT INTO slow VALUES (9); DELETE FROM slow WHERE id = 9")

        # This transaction begins at the previous cluster version, and commits at the new one.
        with pair.source.through(1).connect() as spanning:
            spanning.execute("BEGIN; UPDATE slow SET rank = -rank; UPDATE slow SET rank = 3 + rank WHERE id < 3; DELETE FROM slow WHERE id = 3")
            lab.cluster.trandb("cluster", "upgrade", "finalize", "--yes")
            spanning.execute("INSERT INTO slow VALUES (3, 3); COMMIT")
        pair.source.sql("ALTER TABLE history ADD CHECK (account >= 0)", "SELECT pg_sleep(2)")
        stop.set()
        for writer in writers:
            writer.join()
        pair.check()

        rows = pair.source.value("SELECT count(*) FROM history")
        found = kinds(pair.source.sql(changes("backlog"))).replace("R", "")
        assert found.count("BUIC") == rows > 100, (rows, found.count("BUIC"))
        assert "BUUUUUDIC" in found
        pair.source.sql("INSERT INTO slow VALUES (9); UPDATE slow SET rank = 9 WHERE id = 9; DELETE FROM slow WHERE id = 9")
        assert kinds(pair.source.sql(changes("backlog"))) == "BRIUDC"
    lab.cluster.kill()


def a_subscription_continues_with_a_backlog(lab):
    cluster = previous_cluster(lab, 1)
    pair = subscribed.Pair(lab, SCHEMA, cluster=cluster)
    with pair.subscribed():
        pair.source.sql("INSERT INTO history VALUES (0)")
        pair.agree("history")
        cluster.kill()
        pair.source.sql(*(f"INSERT INTO history VALUES ({n})" for n in range(200)))
        cluster.program = lab.program
        cluster.start()
        pair.agree("history")
    cluster.kill()


if __name__ == "__main__":
    main([slots_continue_under_load, a_subscription_continues_with_a_backlog])
