"""The history that a slot holds: table feeds that read it, and its loss when it fills a disk. The latter mounts a tmpfs, which takes root."""

import json
import random
import subprocess

import psycopg

from tests.lab import SLOW_READY_SECONDS, Cluster, eventually, main

from .publications import LARGE, changes, create_slot, kinds

DISK_MIB = 200


def cursor(database):
    return int(database.value("SELECT pg_current_wal_lsn() - '0/0'")) // 8


def watch(database, table, start, *options):
    """The transactions since a cursor, and the error that has ended the feed."""
    arguments = ["--database", database.name, "--table", str(table), "--from", str(start), "--until", str(cursor(database)), "-o", "json"]
    done = subprocess.run(database.server.command("watch", *arguments, *options), capture_output=True, text=True, timeout=600)
    events = [json.loads(line) for line in done.stdout.splitlines()]
    return [event for event in events if event["changes"] or "schema" in event], done.stderr


def feed_survives_truncations_rewrites_and_renames(lab):
    database = lab.cluster.create_database("feed")
    database.sql("CREATE TABLE t (id numeric PRIMARY KEY, n int, pad text)", create_slot("feed"))
    oid, start, states = database.value("SELECT 't'::regclass::oid"), cursor(database), []
    for transaction in [
        f"INSERT INTO t VALUES (1.50, 1, {LARGE}), (2, 2, '')",
        "UPDATE t SET n = n + 1",
        "ALTER TABLE t ALTER n TYPE text; DELETE FROM t WHERE id = 2",
        "TRUNCATE t; INSERT INTO t SELECT n, n, repeat(md5(n::text), 30) FROM generate_series(1, 5000) n",
        "ALTER TABLE t ALTER n TYPE int USING n::int * 2",
        "TRUNCATE t",
        "ALTER TABLE t ADD extra int",
        "ALTER TABLE t RENAME TO other; CREATE TABLE t (id int); INSERT INTO other VALUES (7)",
    ]:
        database.sql(transaction)
        name = database.value(f"SELECT {oid}::regclass::text")
        states.append({row["id"]: row for (row,) in database.sql(f"SELECT to_jsonb(r) FROM {name} r")})

    events, error = watch(database, oid, start, "--schema-events")
    assert error == "", error
    rows = {}
    for event, state in zip(events, states, strict=True):
        for change in event["changes"]:
            if change["op"] == "put":
                rows[change["key"]["id"]] = change["row"]
            else:
                del rows[change["key"]["id"]]
        assert rows == state, event["cursor"]

    by_name, error = watch(database, "t", events[4]["cursor"])
    assert by_name == [events[5]] and "dropped or renamed" in error, error
    assert "has no schema events" in watch(database, oid, start)[1]
    assert "does not exist" in watch(lab.cluster.admin, oid, start)[1]

    start = cursor(database)
    database.sql("ALTER TABLE other ALTER id TYPE text")
    assert "another primary key" in watch(database, oid, start, "--schema-events")[1]

    start = cursor(database)
    database.sql("TRUNCATE other", f"SELECT pg_replication_slot_advance('feed', '0/7'::pg_lsn + 8 * {start}::numeric)")
    [event], _ = watch(database, oid, start)
    assert event["changes"] == [{"op": "delete", "key": {"id": "7"}}]
    database.sql("SELECT pg_drop_replication_slot('feed')")
    eventually("the end of the feed", lambda: "no replication slot" in watch(database, oid, start)[1], 30)


def forgotten_slot_gives_way_on_a_full_disk(lab):
    cluster = Cluster(lab.program, 1, folder=lab.folder / "trandb-small", ready_seconds=SLOW_READY_SECONDS)
    disk = cluster.folder / "node0"
    disk.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MIB}m,mode=700", "tmpfs", disk], check=True)
    lab.callback(subprocess.run, ["umount", disk], check=True)
    database = lab.enter_context(cluster).admin
    database.sql("CREATE TABLE t (id int PRIMARY KEY, n int, body bytea); INSERT INTO t VALUES (1, 0)", "CREATE PUBLICATION p FOR ALL TABLES")
    database.sql(create_slot("forgotten"))
    noise, updates = random.Random(1), 2 * DISK_MIB

    with database.connect() as connection:

        def update():
            try:
                return connection.execute("UPDATE t SET n = n + 1, body = %b", [noise.randbytes(1 << 20)])
            except psycopg.Error as error:
                assert "disk" in str(error), error
                return None

        # The history of these updates is twice as large as the disk.
        for _ in range(updates):
            eventually("disk space", update, 300)

    assert database.sql("SELECT wal_status, n FROM pg_replication_slots, t") == [("lost", updates)]
    assert "its history filled a node's disk" in str(database.fails("55000", changes("forgotten")))
    database.sql("SELECT pg_drop_replication_slot('forgotten')", create_slot("forgotten"))
    assert kinds(database.sql("DELETE FROM t", changes("forgotten"))) == "BRDC"
    cluster.kill()


if __name__ == "__main__":
    main([feed_survives_truncations_rewrites_and_renames, forgotten_slot_gives_way_on_a_full_disk])
