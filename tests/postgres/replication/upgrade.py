"""Slots and subscriptions of the previous release continue through a rolling upgrade. TRANDB_PREVIOUS_NODE names its trandb-node."""

import contextlib
import os
import random
import subprocess
import tarfile
import threading
from pathlib import Path

import psycopg

from tests.lab import ROOT, SLOW_READY_SECONDS, Cluster, Database, main

from . import subscribed
from .publications import Pair, changes, create_slot, kinds

SCHEMA = "CREATE TABLE accounts (id int PRIMARY KEY, n int); CREATE TABLE history (account int); CREATE TABLE slow (id int PRIMARY KEY, rank int UNIQUE)"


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

    lab.cluster = lab.new_previous_cluster(3)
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
    cluster = lab.new_previous_cluster(1)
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


def at_version_11(lab):
    """A new database on three nodes of the previous release, which serve the data of b65120c at its cluster version."""
    program, folder = Path(os.environ["TRANDB_PREVIOUS_NODE"]).resolve(), lab.folder / f"trandb{next(lab.numbers)}"
    cluster = Cluster(program, environment=lab.timeouts, folder=folder, password="example", ready_seconds=SLOW_READY_SECONDS)
    with tarfile.open(ROOT / "tests/processes/upgrades/archives/b65120c-three.tar.xz") as archive:
        archive.extractall(folder)
    for number, node in enumerate(cluster.nodes):
        (folder / f"n{number}").rename(node.data)
    lab.enter_context(cluster)
    Database(cluster, "trandb", "ada").sql("CREATE DATABASE old")
    return Database(cluster, "old", "ada")


def restart_upgraded(lab, cluster):
    cluster.kill()
    cluster.program = lab.program
    cluster.start()


def unread_transactions_without_a_change_log_are_delivered(lab):
    old = at_version_11(lab)
    old.sql(SCHEMA, "CREATE PUBLICATION p FOR ALL TABLES", "CREATE PUBLICATION partial FOR TABLE slow WITH (publish = 'insert, delete')")
    old.sql(
        create_slot("unread"),
        "INSERT INTO slow VALUES (1, 1), (2, 2), (3, 3)",
        "UPDATE slow SET rank = -rank; UPDATE slow SET rank = 3 + rank WHERE id < 3; DELETE FROM slow WHERE id = 3",
        "INSERT INTO slow VALUES (9); DELETE FROM slow WHERE id = 9",
        "INSERT INTO history SELECT generate_series(1, 3000)",
        "ALTER TABLE history ALTER account TYPE bigint; INSERT INTO history VALUES (0)",
        "TRUNCATE history",
    )
    expected = {publication: old.sql(changes("unread", publication, "peek")) for publication in ["p", "partial"]}
    # A change log would have five updates, and not only the net changes.
    assert kinds(expected["p"]).count("U") < 5
    assert kinds(expected["p"]).count("I") > 3000

    restart_upgraded(lab, old.server)
    old.sql("INSERT INTO slow VALUES (9); UPDATE slow SET rank = 9 WHERE id = 9; DELETE FROM slow WHERE id = 9")
    for publication, later in [("p", "BIUDC"), ("partial", "BIDC")]:
        found, count = old.sql(changes("unread", publication, "peek")), len(expected[publication])
        assert found[:count] == expected[publication]
        assert kinds(found[count:]).replace("R", "") == later
    old.server.kill()


def old_results_are_migrated_beside_writers(lab):
    def write():
        while not stop.wait(0.01):
            with contextlib.suppress(psycopg.OperationalError):
                old.through(1).sql("INSERT INTO prices (text) VALUES ('7.25')")

    old, stop, part = at_version_11(lab), threading.Event(), r"substring(text, '\d+|\d+\.\d+')"
    old.sql(
        f"CREATE TABLE prices (id serial PRIMARY KEY, text text, part text GENERATED ALWAYS AS ({part}) STORED)",
        "INSERT INTO prices (text) SELECT n || '.50' FROM generate_series(1, 20000) n",
        f"CREATE INDEX ON prices ({part})",
        f"CREATE TABLE sorted (text text) PARTITION BY LIST (({part} = text))",
        "CREATE TABLE cut PARTITION OF sorted FOR VALUES IN (false); CREATE TABLE whole PARTITION OF sorted FOR VALUES IN (true)",
        "INSERT INTO sorted SELECT text FROM prices LIMIT 2000",
        r"CREATE TABLE codes (text text); CREATE UNIQUE INDEX rest ON codes (regexp_replace(text, '\d+|\d+\.\d+', ''))",
        "INSERT INTO codes VALUES ('10.50'), ('10.75')",
        r"CREATE VIEW words AS SELECT 'a cat' ~ '\bcat' AS is_found",
    )
    assert old.value("SELECT count(*) FROM prices WHERE part = text") == 0

    writer = threading.Thread(target=write, daemon=True)
    lab.callback(stop.set)
    restart_upgraded(lab, old.server)
    writer.start()
    old.wait_for("SELECT problem FROM trandb_pending_corrections WHERE object_name IS NOT NULL", [('index "rest" is violated by some row',)])
    old.sql("SELECT pg_sleep(1)")
    stop.set()
    writer.join()

    for node in old.server.running():
        through = old.through(node)
        assert through.sql("SELECT count(*) > 20000, count(*) FILTER (WHERE part <> text) FROM prices") == [(True, 0)]
        assert through.sql("SET enable_seqscan = off", f"SELECT text FROM prices WHERE {part} = '19999.50'") == [("19999.50",)]
        assert through.sql("SELECT tableoid::regclass::text, count(*) FROM sorted GROUP BY 1") == [("whole", 2000)]
        assert through.value("TABLE words")
        through.fails("23505", "INSERT INTO codes VALUES ('11')")
    old.server.kill()


def old_results_are_migrated_after_a_restore(lab):
    old, backup = at_version_11(lab), lab.folder / "old-backup"
    old.sql(
        r"CREATE TABLE prices (text text, part text GENERATED ALWAYS AS (substring(text, '\d+|\d+\.\d+')) STORED)",
        "INSERT INTO prices VALUES ('10.50')",
        r"CREATE VIEW words AS SELECT 'a cat' ~ '\bcat' AS is_found",
    )
    assert old.value("SELECT part FROM prices") == "10"
    client = [lab.program.with_name("trandb"), "--addr", f"127.0.0.1:{old.server.native[0]}", "--user", "ada"]
    subprocess.run([*client, "backup", "create", backup], env={"TRANDB_PASSWORD": "example"}, check=True, capture_output=True)
    old.server.kill()

    for name, scope in [("old", []), ("copy", ["--database", "old", "--as", "copy"])]:
        cluster = lab.new_cluster(1)
        cluster.trandb("restore", backup, *scope)
        restored = Database(cluster, name)
        restored.wait_for("SELECT part FROM prices", [("10.50",)])
        assert restored.value("TABLE words")
        assert restored.sql("SELECT correction FROM trandb_pending_corrections WHERE correction <> 'stemmers' LIMIT 1") == []
        cluster.kill()


if __name__ == "__main__":
    main([
        slots_continue_under_load,
        a_subscription_continues_with_a_backlog,
        unread_transactions_without_a_change_log_are_delivered,
        old_results_are_migrated_beside_writers,
        old_results_are_migrated_after_a_restore,
    ])
