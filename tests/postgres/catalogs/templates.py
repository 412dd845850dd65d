"""Tests CREATE DATABASE ... TEMPLATE. `time_small_tables` prints the time that a clone of 100 small tables takes."""

import concurrent.futures
import contextlib
import random
import re
import subprocess
import threading
import time
from pathlib import Path

import psycopg

from tests.lab import PASSWORD, POSTGRES_BIN, Database, main

HERE = Path(__file__).resolve().parent

ROWS = """
CREATE TABLE big (id serial PRIMARY KEY, n int UNIQUE, body text, at timestamptz DEFAULT '2020-01-01');
CREATE INDEX ON big (at);
INSERT INTO big (n) SELECT n FROM generate_series(1, 12000) n;
UPDATE big SET body = (SELECT string_agg(md5(n::text || id), '') FROM generate_series(1, 9000) n) WHERE id % 3000 = 0;
CREATE TABLE keyless (n int, body text);
INSERT INTO keyless VALUES (1, NULL), (1, NULL), (2, repeat(md5('a'), 9000));
CREATE TABLE audit (relation regclass PRIMARY KEY, kind regtype);
CREATE TYPE mood AS ENUM ('calm');
INSERT INTO audit VALUES ('big', 'mood'), ('keyless', 'int');
CREATE SEQUENCE unused START 7;
SELECT lo_from_bytea(4242, 'large');
"""

TRANDB_ONLY = """
CREATE TABLE country (code text PRIMARY KEY) WITH (placement = 'reference');
INSERT INTO country VALUES ('de'), ('fr');
CREATE TABLE reading (at timestamptz NOT NULL, sensor int, value float8);
SELECT create_hypertable('reading', 'at');
INSERT INTO reading SELECT '2020-01-01'::timestamptz + n * interval '1 hour', n % 3, n FROM generate_series(1, 500) n;
ALTER TABLE reading SET (timescaledb.compress, timescaledb.compress_segmentby = 'sensor');
SELECT compress_chunk(c) FROM show_chunks('reading') c;
"""


def creator(server, name):
    server.admin.sql(f"CREATE USER {name} CREATEDB PASSWORD '{PASSWORD}'")
    return server.admin.as_user(name)


def create(user, name, options=""):
    user.sql(f"CREATE DATABASE {name} {options}")
    return Database(user.server, name, user.user)


def dump(database):
    text = subprocess.run([POSTGRES_BIN / "pg_dump", database.as_user("admin").url], capture_output=True, text=True, check=True).stdout
    return sorted(line for line in text.splitlines() if not re.match(r"\\(un)?restrict", line))


def a_clone_equals_its_template(lab):
    user = creator(lab.cluster, "shop")
    template = create(user, "shop")
    template.sql((HERE / "schema.sql").read_text(), ROWS, "CREATE EXTENSION timescaledb", *TRANDB_ONLY.strip().splitlines())
    clone = create(user, "shop_clone", "TEMPLATE shop")
    expected = dump(template)
    assert not set(expected) ^ set(dump(clone)), set(expected) ^ set(dump(clone))

    user.sql("DROP DATABASE shop")
    for node in lab.cluster.running():
        assert dump(clone.through(node)) == expected
    assert clone.sql("INSERT INTO big (n) VALUES (0) RETURNING id, nextval('unused')") == [(12001, 7)]
    assert clone.sql("SELECT kind::text FROM audit WHERE relation = 'big'::regclass") == [("mood",)]
    assert clone.sql("INSERT INTO keyless VALUES (1)", "SELECT count(*) FROM keyless") == [(4,)]
    assert clone.sql("INSERT INTO country VALUES ('it')", "SELECT count(*) FROM country") == [(3,)]
    clone.fails("23505", "INSERT INTO big (n) VALUES (11000)")


def the_rules_are_those_of_postgres(lab):
    for server in lab.postgres, lab.cluster:
        owner, other = creator(server, "first"), creator(server, "second")
        template = create(owner, "model", "CONNECTION LIMIT 7")
        template.sql(
            "CREATE TABLE granted AS SELECT 1 AS n; CREATE TABLE private (n int); GRANT SELECT ON granted TO second",
            "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO second",
            "ALTER DATABASE model SET work_mem = '7MB'; REVOKE CONNECT ON DATABASE model FROM PUBLIC",
        )
        other.fails("42501", "CREATE DATABASE refused TEMPLATE model")
        other.fails("3D000", "CREATE DATABASE refused TEMPLATE missing")
        owner.fails("42P04", "CREATE DATABASE model TEMPLATE model")
        owner.fails("22023", "CREATE DATABASE refused TEMPLATE model LOCALE_PROVIDER icu ICU_LOCALE 'de'")
        owner.fails("25001", "BEGIN", "ALTER DATABASE model CONNECTION LIMIT 8", "CREATE DATABASE refused TEMPLATE model")
        owner.sql("ALTER DATABASE model IS_TEMPLATE true ALLOW_CONNECTIONS false")
        owner.fails("42809", "DROP DATABASE model")

        clone = create(other, "copied", "TEMPLATE model")
        properties = "SELECT datdba::regrole::text, datistemplate, datallowconn, datconnlimit, datacl FROM pg_database WHERE datname = 'copied'"
        assert clone.sql(properties) == [("second", False, True, -1, None)]
        assert clone.sql("SELECT n, current_setting('work_mem') = '7MB' FROM granted") == [(1, False)]
        clone.fails("42501", "SELECT * FROM private")
        clone.sql("CREATE TABLE own (n int)")
        assert clone.value("SELECT count(*) FROM pg_default_acl") == 1
        owner.sql("ALTER DATABASE model IS_TEMPLATE false", "DROP DATABASE model")
        server.admin.fails("2BP01", "DROP USER first")


ACCOUNTS = """
CREATE TABLE account (id int PRIMARY KEY, balance int);
CREATE INDEX ON account (balance);
INSERT INTO account SELECT n, 0 FROM generate_series(1, 6000) n;
CREATE TABLE transfer (id serial PRIMARY KEY, amount int);
"""
TRANSFER = "WITH t AS (INSERT INTO transfer (amount) VALUES (1)) UPDATE account SET balance = balance + 1 WHERE id = %s"
IS_CONSISTENT = """
SELECT count(*) = 6000 AND sum(balance) = (SELECT count(*) FROM transfer)
    AND count(*) FILTER (WHERE balance = 1) = (SELECT count(*) FROM account WHERE balance = 1)
    AND nextval('transfer_id_seq') > (SELECT coalesce(max(id), 0) FROM transfer) FROM account
"""


def a_busy_template_is_copied_at_one_snapshot(lab):
    template, stop = lab.cluster.create_database("busy"), threading.Event()
    template.sql(ACCOUNTS)

    def write(node):
        with template.through(node).connect() as connection:
            while not stop.is_set():
                connection.execute(TRANSFER, [random.randint(1, 6000)])

    with concurrent.futures.ThreadPoolExecutor() as pool:
        writers = [pool.submit(write, node) for node in lab.cluster.running()]
        try:
            template.wait_for("SELECT count(*) > 20 FROM transfer")
            clones = list(pool.map(lambda number: lab.cluster.create_database(f"busy{number}", "TEMPLATE busy"), range(4)))
        finally:
            stop.set()
    for writer in writers:
        writer.result()
    assert all(clone.value(IS_CONSISTENT) for clone in clones)


def a_crash_leaves_all_or_nothing(lab):
    cluster = lab.new_cluster(lab.size)
    cluster.create_database("source").sql(ACCOUNTS, *(f"CREATE TABLE t{n} AS SELECT {n} AS n" for n in range(20)))
    began = time.monotonic()
    cluster.create_database("timed", "TEMPLATE source")
    seconds = time.monotonic() - began

    def clone(name):
        with contextlib.suppress(psycopg.Error):
            return cluster.create_database(name, "TEMPLATE source")

    for step in range(1, 6):
        name = f"clone{step}"
        with concurrent.futures.ThreadPoolExecutor() as pool:
            running = pool.submit(clone, name)
            time.sleep(seconds * step / 5)
            cluster.kill()
        cluster.start()
        if cluster.admin.sql(f"SELECT 1 FROM pg_database WHERE datname = '{name}'"):
            database = Database(cluster, name)
        else:
            assert not running.result(), "an acknowledged database is lost"
            database = cluster.create_database(name, "TEMPLATE source")
        assert database.value(IS_CONSISTENT) and database.value("SELECT n FROM t19") == 19


def time_small_tables(lab):
    table = "CREATE TABLE t{0} (id serial PRIMARY KEY, name text UNIQUE); INSERT INTO t{0} (name) SELECT n FROM generate_series(1, 20) n"
    for server in lab.postgres, lab.cluster:
        server.create_database("small").sql(*map(table.format, range(100)))
        seconds = []
        for number in range(5):
            with server.admin.connect() as connection:
                began = time.monotonic()
                connection.execute(f"CREATE DATABASE small{number} TEMPLATE small")
                seconds.append(time.monotonic() - began)
        assert Database(server, "small4").value("INSERT INTO t99 (name) VALUES ('') RETURNING id") == 21
        print(f"{type(server).__name__}: {sorted(seconds)[2]:.2f} s")


if __name__ == "__main__":
    main(
        [
            a_clone_equals_its_template,
            the_rules_are_those_of_postgres,
            a_busy_template_is_copied_at_one_snapshot,
            a_crash_leaves_all_or_nothing,
            time_small_tables,
        ]
    )
