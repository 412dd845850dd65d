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
from harness import Cluster, eventually, main
from publications import Pair, assert_that_a_recovery_loses_slots, changes, create_slot, kinds, replace_folder

SCHEMA = "CREATE TABLE accounts (id int PRIMARY KEY, n int); CREATE TABLE history (account int); CREATE TABLE slow (id int PRIMARY KEY, rank int UNIQUE)"


def previous_cluster(lab, size):
    program = os.environ.get("TRANDB_PREVIOUS_NODE") or sys.exit("set TRANDB_PREVIOUS_NODE")
    return lab.started(Cluster(lab.folder / f"trandb{next(lab.numbers)}", Path(program).resolve(), size, lab.timeouts))


def upgrade_nodes(lab, cluster):
    cluster.program = lab.program
    for node in cluster.running():
        cluster.kill(node)
        cluster.start(node)


def await_change_log(database):
    def has_started():
        with contextlib.suppress(psycopg.errors.ObjectNotInPrerequisiteState, psycopg.errors.FeatureNotSupported):
            return database.sql("SELECT pg_logical_emit_message(true, 'test', '')")

    eventually("the change log", has_started)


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
        pair.source.sql("INSERT INTO slow VALUES (9); DELETE FROM slow WHERE id = 9", "ALTER TABLE history ADD CHECK (account >= 0)")

        # This transaction begins under the old rules, and commits under the new ones.
        with pair.source.through(1).connect() as spanning:
            spanning.execute("BEGIN; UPDATE slow SET rank = -rank; UPDATE slow SET rank = 3 + rank WHERE id < 3; DELETE FROM slow WHERE id = 3")
            lab.cluster.trandb("cluster", "upgrade", "finalize", "--yes")
            await_change_log(pair.source)
            spanning.execute("INSERT INTO slow VALUES (3, 3); COMMIT")
        pair.source.sql("SELECT pg_sleep(2)")
        stop.set()
        for writer in writers:
            writer.join()
        pair.check()

        rows = pair.source.value("SELECT count(*) FROM history")
        found = kinds(pair.source.sql(changes("backlog"))).replace("R", "")
        assert found.count("BUIC") == rows > 100, (rows, found.count("BUIC"))
        assert "BDDDIIIC" in found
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


def subscribers_are_checked_after_finalize(lab):
    cluster, postgres = previous_cluster(lab, 1), lab.new_postgres(wal_retrieve_retry_interval=300)
    source, target, copy = cluster.create_database("checked"), postgres.admin, postgres.folder / "copy"
    for database in source, target:
        database.sql("CREATE TABLE restored (n int)", "CREATE TABLE behind (n int)")

    def subscribe(table):
        source.sql(f"CREATE PUBLICATION {table} FOR TABLE {table}")
        target.sql(f"CREATE SUBSCRIPTION {table} CONNECTION '{source.url}' PUBLICATION {table} WITH (copy_data = false, synchronous_commit = on)")

    def write(table):
        lsn = source.sql(f"INSERT INTO {table} VALUES (0)", "SELECT pg_current_wal_lsn()::text")[0][0]
        source.wait_for(f"SELECT confirmed_flush_lsn >= '{lsn}' FROM pg_replication_slots WHERE slot_name = '{table}'")

    subscribe("restored")
    subscribe("behind")
    write("behind")
    replace_folder(postgres, copy, postgres.data)
    write("restored")
    target.sql("ALTER SUBSCRIPTION behind DISABLE")
    source.wait_for("SELECT active FROM pg_replication_slots WHERE slot_name = 'behind'", [(False,)])
    source.sql(*(f"INSERT INTO behind VALUES ({n})" for n in range(1, 100)))
    upgrade_nodes(lab, cluster)
    source.wait_for("SELECT active FROM pg_replication_slots WHERE slot_name = 'restored'")
    cluster.trandb("cluster", "upgrade", "finalize", "--yes")
    source.sql("SELECT pg_sleep(3)")

    replace_folder(postgres, postgres.data, copy)
    eventually("the error", lambda: 'which replication slot "restored" no longer has' in postgres.logs())
    target.wait_for("SELECT count(*) FROM behind", [(100,)])
    assert 'slot "behind" no longer has' not in postgres.logs()
    postgres.kill()
    cluster.kill()


def a_switchover_before_finalize_invalidates_slots(lab):
    primary, standby = previous_cluster(lab, 3), previous_cluster(lab, 3)
    primary.admin.sql("CREATE TABLE t (id int)", "CREATE PUBLICATION p FOR TABLE t", create_slot("left_behind"))
    for cluster in primary, standby:
        upgrade_nodes(lab, cluster)
    primary.admin.fails("0A000", "CREATE VIEW v AS SELECT pg_logical_emit_message(true, 'a', 'b')")
    credentials = ["--primary-user", "admin", "--primary-password-file", primary.folder / "password"]
    standby.trandb("standby", "start", f"127.0.0.1:{primary.native[0]}", "--plaintext", *credentials)
    assert "left_behind" in standby.trandb("standby", "switchover", "--yes")
    standby.admin.sql("INSERT INTO t VALUES (1)")
    primary.trandb("standby", "switchover", "--yes")
    primary.admin.fails("55000", changes("left_behind"))
    for cluster in primary, standby:
        cluster.kill()


def a_recovery_before_finalize_invalidates_slots(lab):
    cluster = previous_cluster(lab, 3)
    upgrade_nodes(lab, cluster)
    assert_that_a_recovery_loses_slots(cluster)


if __name__ == "__main__":
    main(
        [
            slots_continue_under_load,
            a_subscription_continues_with_a_backlog,
            subscribers_are_checked_after_finalize,
            a_switchover_before_finalize_invalidates_slots,
            a_recovery_before_finalize_invalidates_slots,
        ]
    )
