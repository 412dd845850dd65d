"""Large objects, hstore, ltree and money through real clients, on three nodes."""

import random
import socket
import struct
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import psycopg
from psycopg.types import TypeInfo
from psycopg.types.hstore import register_hstore

from tests.lab import PASSWORD, POSTGRES_BIN, Database, main

INV_READ = 0x40000
LISTING = """SELECT oid, lomowner::regrole::text, lomacl::text, obj_description(oid, 'pg_largeobject'), md5(lo_get(oid))
             FROM pg_largeobject_metadata ORDER BY 1"""


def run(*command):
    done = subprocess.run(command, capture_output=True, text=True, timeout=600)
    assert done.returncode == 0, done.stderr
    return done.stdout


def owned_database(server, name):
    server.admin.sql(f"CREATE USER {name} PASSWORD '{PASSWORD}'")
    return server.create_database(name, f"OWNER {name}").as_user(name)


def dumps_move_them_in_and_out(lab):
    source, target = (owned_database(server, "mover") for server in (lab.postgres, lab.cluster))
    source.sql(
        """CREATE SCHEMA addons; CREATE EXTENSION hstore; CREATE EXTENSION ltree SCHEMA addons; SET search_path = public, addons;
        CREATE TABLE t (path ltree PRIMARY KEY CHECK (path ~ 'a.*'), tags hstore DEFAULT 'k=>v', price money DEFAULT 1234.5);
        CREATE INDEX ON t USING gist (path); CREATE INDEX ON t USING gin (tags); CREATE INDEX ON t ((tags -> 'k'));
        CREATE VIEW v AS SELECT nlevel(path), tags['k'], price FROM t WHERE path <@ 'a'; INSERT INTO t VALUES ('a.b');
        SELECT lo_create(7), lo_from_bytea(8, repeat('abc', 20000)::bytea);
        GRANT SELECT ON LARGE OBJECT 8 TO PUBLIC; COMMENT ON LARGE OBJECT 8 IS 'letters'"""
    )
    back, dump = lab.postgres.create_database("back", "OWNER mover").as_user("mover"), lab.folder / "dump"
    for old, new in (source, target), (target.through(1), back):
        run(POSTGRES_BIN / "pg_dump", "-Fc", "-f", dump, old.url)
        run(POSTGRES_BIN / "pg_restore", "--single-transaction", "-d", new.url, dump)
        for query in LISTING, "TABLE v":
            assert new.sql(query) == source.sql(query)


def psql_and_jdbc_use_the_fast_path(lab):
    database = owned_database(lab.cluster, "client")
    original, copy = lab.folder / "original", lab.folder / "copy"
    original.write_bytes(random.Random(1).randbytes(100_001))
    oid = run("psql", "-X", database.url, "-c", f"\\lo_import {original} noise").split()[-1]
    commands = f"\\lo_export {oid} {copy}", "\\lo_list+", f"\\lo_unlink {oid}"
    assert run("psql", "-XqAt", database.through(1).url, *(f"--command={text}" for text in commands)) == f"{oid}|client||noise\n"
    assert copy.read_bytes() == original.read_bytes()
    assert database.sql(LISTING) == []

    database.sql("CREATE EXTENSION hstore; CREATE TABLE files (contents oid, tags hstore)")
    url = f"jdbc:postgresql://127.0.0.1:{database.through(2).port}/client?user=client&password={PASSWORD}"
    output = run("java", "-cp", "/usr/share/java/postgresql.jar", Path(__file__).with_name("LargeObjects.java"), url)
    assert output == '50000 true {kind=a "b"}\n'
    with database.connect() as connection:
        register_hstore(TypeInfo.fetch(connection, "hstore"), connection)
        assert connection.execute("SELECT tags || %s FROM files", [{"n": None}]).fetchone() == ({"kind": 'a "b"', "n": None},)


def binary_formats_are_those_of_postgresql(lab):
    query = """SELECT 'bb=>ä, a=>NULL'::hstore, 'a.b'::ltree, '!a*.*{2}'::lquery, 'a|b&!c'::ltxtquery, '-1.5'::money, '1/A'::pg_lsn,
               '3:9:4,5'::pg_snapshot, '3:3:'::txid_snapshot"""
    rows = []
    for server in lab.postgres, lab.cluster:
        with server.create_database("formats").connect() as connection:
            connection.execute("CREATE EXTENSION hstore; CREATE EXTENSION ltree")
            rows.append(connection.execute(query, binary=True).fetchone())
    assert rows[0] == rows[1]


def malformed_function_calls_leave_the_session_usable(lab):
    with lab.cluster.admin.connect() as connection, socket.socket(fileno=socket.dup(connection.fileno())) as stream:
        [oid] = connection.execute("SELECT 'abs(int)'::regprocedure::oid").fetchone()
        stream.settimeout(60)

        def call(body):
            stream.sendall(struct.pack("!cI", b"F", 4 + len(body)) + body)
            response = b""
            while not response.endswith(b"Z\0\0\0\5I"):
                response += (part := stream.recv(4096))
                assert part, "the connection was closed"
            return response

        valid = struct.pack("!Ihhhiih", oid, 1, 1, 1, 4, -7, 0)
        assert all(b"C08P01" in call(valid[:length]) for length in range(len(valid)))
        assert b"C42883" in call(bytes(4) + valid[4:])
        draw = random.Random(1)
        for _ in range(100):
            at = draw.randrange(4, len(valid))
            call(valid[:at] + draw.choice([b"\0", b"\1", b"\2", b"\xff"]) + valid[at + 1 :])
        assert call(valid).startswith(struct.pack("!cIic", b"V", 9, 1, b"7"))


def concurrent_sessions_lose_no_write(lab):
    database = owned_database(lab.cluster, "racer")
    with ThreadPoolExecutor(6) as pool:
        first = "BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT lo_from_bytea(0, 'x')", "COMMIT"
        list(pool.map(lambda n: database.through(n % 3).sql(*first), range(6)))
        assert len(database.sql(LISTING)) == 6

        database.sql("SELECT lo_create(1)")
        list(pool.map(lambda n: database.through(n % 3).sql(*(f"SELECT lo_put(1, {at}, 'x')" for at in range(n, 60, 6))), range(6)))
        assert database.value("SELECT lo_get(1)") == b"x" * 60

    with database.through(1).connect() as reader, database.through(2).connect() as writer:
        reader.execute(f"BEGIN; SELECT lo_open(1, {INV_READ})")
        writer.execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT lo_get(1)")
        for change in "lo_put(1, 0, 'new')", "lo_unlink(1)":
            database.sql(f"SELECT {change}")
            assert reader.execute("SELECT loread(0, 3)").fetchone() == (b"xxx",)
        try:
            writer.execute("SELECT lo_put(1, 9, 'y')")
            raise AssertionError("a removed object was written")
        except psycopg.errors.SerializationFailure:
            writer.execute("ROLLBACK")
    assert lab.cluster.admin.sql(LISTING) == []


def a_past_snapshot_needs_present_privileges(lab):
    database = owned_database(lab.cluster, "historian")
    admin = database.as_user("admin")
    admin.sql("SELECT lo_from_bytea(1, 'old')", "GRANT SELECT ON LARGE OBJECT 1 TO historian")
    admin.sql("SELECT lo_from_bytea(2, 'old'), lo_from_bytea(3, 'old')", "CREATE ROLE archivists", "GRANT SELECT ON LARGE OBJECT 3 TO archivists")
    with database.connect() as exporter:
        exporter.execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        [snapshot] = exporter.execute("SELECT pg_export_snapshot()").fetchone()
        read = "BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY", f"SET TRANSACTION SNAPSHOT '{snapshot}'", "SELECT lo_get(1)"
        admin.sql("SELECT lo_put(1, 0, 'new')")
        assert database.sql(*read) == [(b"old",)]
        admin.sql("GRANT SELECT ON LARGE OBJECT 2 TO historian", "GRANT archivists TO historian")
        for granted_since in (2, 3):
            database.fails("42501", *read[:2], f"SELECT lo_get({granted_since})")
        admin.sql("REVOKE SELECT ON LARGE OBJECT 1 FROM historian")
        database.fails("42501", *read)


def a_restored_database_keeps_contents_and_owners(lab):
    cluster, backups = lab.cluster, lab.folder / "backups"
    cluster.trandb("user", "create", "keeper", "--new-password-file", cluster.folder / "password")
    database = cluster.create_database("kept").as_user("keeper")
    database.sql(
        "SELECT lo_from_bytea(n, repeat('k', n)::bytea) FROM generate_series(1000, 5000, 1000) n",
        "GRANT SELECT ON LARGE OBJECT 1000 TO PUBLIC",
        "COMMENT ON LARGE OBJECT 2000 IS 'kept'",
    )
    expected = database.sql(LISTING)
    cluster.trandb("backup", "create", backups)
    cluster.admin.fails("2BP01", "DROP USER keeper")

    keyspaces = cluster.trandb("keyspace", "list").count("sql-")
    cluster.admin.sql("DROP DATABASE kept", "DROP USER keeper", f"CREATE USER keeper PASSWORD '{PASSWORD}'")
    assert cluster.trandb("keyspace", "list").count("sql-") == keyspaces - 2
    cluster.trandb("restore", backups, "--database", "kept", "--as", "restored")
    assert Database(cluster, "restored", "keeper").sql(LISTING) == expected


if __name__ == "__main__":
    main(
        [
            dumps_move_them_in_and_out,
            psql_and_jdbc_use_the_fast_path,
            binary_formats_are_those_of_postgresql,
            malformed_function_calls_leave_the_session_usable,
            concurrent_sessions_lose_no_write,
            a_past_snapshot_needs_present_privileges,
            a_restored_database_keeps_contents_and_owners,
        ]
    )
