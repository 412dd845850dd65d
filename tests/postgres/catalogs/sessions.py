"""Compares what a driver sees of a session with PostgreSQL 15: descriptions, portals, timeouts and settings."""

import socket
import struct
import time
from pathlib import Path

import psycopg

from tests.lab import PASSWORD, main

FIRST_OWN_OID = 16384


def owned_databases(lab, name):
    for server in lab.postgres, lab.cluster:
        server.admin.sql(f"CREATE USER {name} PASSWORD '{PASSWORD}'")
        yield server.create_database(name, f"OWNER {name}").as_user(name)


def message(kind, *parts):
    body = b"".join(part.encode() + b"\0" if isinstance(part, str) else part for part in parts)
    return kind + struct.pack("!i", len(body) + 4) + body


def query(text):
    return message(b"Q", text)


def parse(text, name="", types=()):
    return message(b"P", name, text, struct.pack(f"!h{len(types)}I", len(types), *types))


def bind(portal, statement="", values=()):
    encoded = [struct.pack("!i", len(value)) + value for value in values]
    return message(b"B", portal, statement, struct.pack("!hh", 0, len(values)), *encoded, bytes(2))


def describe(kind, name=""):
    return message(b"D", kind + name)


def execute(portal, rows=0):
    return message(b"E", portal, struct.pack("!i", rows))


def close(portal):
    return message(b"C", "P" + portal)


def extended(*messages):
    return b"".join(messages) + message(b"S")


def summary(kind, body):
    """What must be equal in a message: no text of an error, origin of a column or OID of a user's type."""
    if kind == b"E":
        return next(field for field in body.split(b"\0") if field.startswith(b"C"))
    if kind == b"t":
        return [min(oid, FIRST_OWN_OID) for (oid,) in struct.iter_unpack("!I", body[2:])]
    if kind == b"T":
        columns, rest = [], body[2:]
        while rest:
            name, rest = rest.split(b"\0", 1)
            columns.append((name, *struct.unpack("!6xI6xh", rest[:18])))
            rest = rest[18:]
        return columns
    return body


def replies(database, requests):
    """Sends each request on the socket of a driver's connection, and yields the messages up to ReadyForQuery."""
    with psycopg.connect(database.url, sslmode="disable") as connection, socket.fromfd(connection.fileno(), socket.AF_INET, socket.SOCK_STREAM) as own:
        own.settimeout(60)
        stream = own.makefile("rb")
        for request in requests:
            own.sendall(request)
            messages = []
            while not messages or messages[-1][0] != b"Z":
                kind, length = struct.unpack("!ci", stream.read(5))
                messages.append((kind, summary(kind, stream.read(length - 4))))
            yield messages


SERIES = "SELECT n FROM generate_series(1, 9) n"
REQUESTS = [
    query("CREATE DOMAIN code AS int CHECK (VALUE > 0); CREATE TABLE t (id int PRIMARY KEY, c code)"),
    query("CREATE FUNCTION twice(a int, OUT b int) LANGUAGE sql AS 'SELECT 2 * a'"),
    extended(parse("SELECT $1::code, $2::int + 1"), describe("S")),
    extended(parse("INSERT INTO t VALUES ($1, $2) RETURNING c"), describe("S"), bind("", values=[b"2", b"3"]), execute("")),
    extended(parse("SELECT * FROM twice($1, $2)", types=[23, 2278]), bind("", values=[b"4", b""]), describe("P"), execute("")),
    # EXECUTE
    query("PREPARE by_sql (int) AS SELECT $1 AS a, 'x'::text AS b; PREPARE change AS INSERT INTO t VALUES (1, 1)"),
    extended(parse("SELECT 1 AS one", "by_protocol")),
    *(extended(parse(f"EXECUTE {call}"), describe("S"), bind(""), describe("P"), execute("")) for call in ("by_sql(1)", "by_protocol", "change")),
    # A portal is a cursor.
    query("BEGIN"),
    extended(parse(SERIES), bind("p"), execute("p", 2)),
    query("MOVE FORWARD 2 p"),
    query("FETCH 1 p"),
    extended(execute("p", 1)),
    extended(parse("FETCH 1 p"), describe("S"), bind(""), execute("")),
    query("SELECT name, statement FROM pg_cursors"),
    query("CLOSE p"),
    extended(execute("p")),
    query("ROLLBACK; BEGIN"),
    extended(parse(SERIES), bind("fresh")),
    query("MOVE 7 fresh"),
    extended(execute("fresh")),
    query(f"DECLARE fresh CURSOR FOR {SERIES}"),
    query("ROLLBACK; BEGIN"),
    extended(parse("SELECT count(*) FROM t"), bind("early")),
    query("DELETE FROM t"),
    extended(execute("early")),
    # A cursor is a portal.
    query(f"ROLLBACK; BEGIN; DECLARE c CURSOR FOR {SERIES}"),
    extended(describe("P", "c"), execute("c", 2)),
    query("FETCH 1 c"),
    extended(close("c")),
    query("FETCH 1 c"),
    query(f"ROLLBACK; BEGIN; DECLARE c CURSOR FOR {SERIES}"),
    extended(parse(SERIES), bind("c")),
    query(f"ROLLBACK; BEGIN; DECLARE b BINARY CURSOR FOR {SERIES}"),
    query("FETCH 2 b"),
    extended(describe("P", "b"), execute("b", 1)),
    extended(parse("FETCH 1 b"), bind(""), describe("P"), execute("")),
    # Their lifetimes
    query("SAVEPOINT s"),
    extended(parse(SERIES), bind("later")),
    query("ROLLBACK TO s"),
    query("FETCH 1 later"),
    query("ROLLBACK; BEGIN"),
    extended(parse(SERIES), bind("p"), execute("p", 1)),
    query("CLOSE ALL"),
    extended(execute("p")),
    query("ROLLBACK"),
    query(f"DECLARE held CURSOR WITH HOLD FOR {SERIES}"),
    extended(execute("held", 2)),
    extended(execute("held", 1)),
    extended(parse(f"DECLARE outside BINARY CURSOR FOR {SERIES}"), bind(""), execute("")),
]


def messages_equal_those_of_postgres(lab):
    expected, found = (list(replies(database, REQUESTS)) for database in owned_databases(lab, "described"))
    different = [f"{request}\n  PostgreSQL: {old}\n  TranDB:     {new}" for request, old, new in zip(REQUESTS, expected, found, strict=True) if old != new]
    assert not different, "\n".join(different)


def a_restricted_setting_cannot_be_copied(lab):
    for database in owned_databases(lab, "curious"):
        database.fails("42501", "ALTER ROLE curious SET data_directory FROM CURRENT")
        database.fails("42501", "CREATE FUNCTION f() RETURNS int LANGUAGE sql SET data_directory FROM CURRENT AS 'SELECT 1'")


def a_user_cannot_reset_a_default_that_needs_a_superuser(lab):
    for server, database in zip((lab.postgres, lab.cluster), owned_databases(lab, "logged"), strict=True):
        for target in "ROLE logged", "DATABASE logged", "ROLE logged IN DATABASE logged":
            server.admin.sql(f"ALTER {target} SET session_replication_role = local", f"ALTER {target} SET lock_timeout = 1000")
            database.fails("42501", f"ALTER {target} RESET session_replication_role")
            database.sql(f"ALTER {target} RESET ALL")
            assert database.sql("SELECT current_setting('session_replication_role'), current_setting('lock_timeout')") == [("local", "0")]
            server.admin.sql(f"ALTER {target} RESET ALL")
            assert database.sql("SHOW session_replication_role") == [("origin",)]


def copy_rejects_options_that_it_would_ignore_or_confuse(lab):
    rejected = {
        "42601": ["FORMAT binary, DELIMITER ','", "FORMAT binary, NULL 'x'"],
        "0A000": ["QUOTE '\"'", "ESCAPE '!'", "FORMAT binary, HEADER", "DELIMITER ',', NULL 'a,b'", "FORMAT csv, NULL '\"'"],
        "22023": [r"DELIMITER E'\n'", r"NULL E'\r'", "DELIMITER 'n'", r"DELIMITER '\'", "FORMAT csv, DELIMITER '\"'"],
    }
    for database in owned_databases(lab, "copier"):
        database.sql("CREATE TABLE t (a text)")
        for state, lists in rejected.items():
            for options in lists:
                database.fails(state, f"COPY t TO STDOUT ({options})")
                database.fails(state, f"COPY t FROM STDIN ({options})")


def an_idle_session_ends(lab):
    for database in owned_databases(lab, "idle"):
        with database.connect() as connection:
            connection.execute("SET idle_session_timeout = '1s'")
            connection.execute("SELECT pg_sleep(1.5)")
            with connection.transaction():
                time.sleep(1.5)
                connection.execute("SELECT pg_advisory_lock(1)")
            database.wait_for("SELECT pg_try_advisory_lock(1)", seconds=30)
            try:
                connection.execute("SELECT 1")
                raise AssertionError("the session is still open")
            except psycopg.errors.IdleSessionTimeout:
                pass


def keepalive_seconds(connection):
    """The time until the kernel sends the first probe on the server's socket. None while another timer is running."""
    with socket.fromfd(connection.fileno(), socket.AF_INET, socket.SOCK_STREAM) as own:
        ends = [f"0100007F:{address[1]:04X}" for address in (own.getpeername(), own.getsockname())]
    fields = next(fields for line in Path("/proc/net/tcp").read_text().splitlines() if (fields := line.split())[1:3] == ends)
    timer, ticks = fields[5].split(":")
    return int(ticks, 16) / 100 if timer == "02" else None


def keepalives_follow_their_settings(lab):
    def seconds(connection):
        connection.execute("SELECT 1")
        while (found := keepalive_seconds(connection)) is None:
            time.sleep(0.05)
        return found

    for database in owned_databases(lab, "alive"):
        with psycopg.connect(database.url, autocommit=True, options="-c tcp_keepalives_idle=500") as connection:
            assert 400 < seconds(connection) <= 500
            connection.execute("SET tcp_keepalives_idle = '15min'")
            assert 800 < seconds(connection) <= 900
            connection.execute("RESET tcp_keepalives_idle")
            assert 400 < seconds(connection) <= 500


# Earlier releases let every role set these.
UNRESTRICTED = {"deadlock_timeout", "lc_messages", "log_min_duration_statement", "track_counts", "track_functions"}


def is_intended(name, expected, found):
    """A setting that cannot be changed accepts its present value. Only SET changes the modes of a transaction."""
    is_accepted = found[2] is None and (expected[2] == "55P02" or name in UNRESTRICTED)
    return expected[:2] == found[:2] and (is_accepted or (name.startswith("transaction_") and found[2] == "0A000"))


def settings_have_the_same_rules(lab):
    """As a plain owner, each setting is shown and set to its own value."""

    def outcomes(database, names):
        with database.connect() as connection:
            shown = {row[0] for row in connection.execute("SHOW ALL")}
            for name in names:
                states = [name in shown]
                for statement in "SELECT current_setting(%(name)s)", "SELECT set_config(%(name)s, current_setting(%(name)s), true)":
                    states.append(None)
                    try:
                        connection.execute(statement, {"name": name})
                    except psycopg.Error as error:
                        states[-1] = error.sqlstate
                yield states

    postgres, trandb = owned_databases(lab, "configured")
    listed = "SELECT name FROM pg_settings"
    names = sorted(name for (name,) in set(lab.postgres.admin.sql(listed)) & set(lab.cluster.admin.sql(listed)))
    assert len(names) > 340
    outcome_pairs = zip(names, outcomes(postgres, names), outcomes(trandb, names), strict=True)
    different = [(name, old, new) for name, old, new in outcome_pairs if old != new and not is_intended(name, old, new)]
    assert not different, "\n".join(map(str, different))


if __name__ == "__main__":
    main(
        [
            messages_equal_those_of_postgres,
            a_restricted_setting_cannot_be_copied,
            a_user_cannot_reset_a_default_that_needs_a_superuser,
            copy_rejects_options_that_it_would_ignore_or_confuse,
            an_idle_session_ends,
            keepalives_follow_their_settings,
            settings_have_the_same_rules,
        ]
    )
