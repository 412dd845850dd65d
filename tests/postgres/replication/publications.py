"""TranDB as a publisher, judged by a PostgreSQL subscriber, by pg_recvlogical, and by the messages that PostgreSQL sends itself."""

import contextlib
import random
import re
import shutil
import subprocess
import threading

import psycopg

from tests.lab import PASSWORD, POSTGRES_BIN, Database, eventually, main

SLOT_NAMES = "SELECT slot_name FROM pg_replication_slots WHERE database = current_database() ORDER BY 1"
LARGE = "(SELECT string_agg(md5(n::text), '') FROM generate_series(1, 40000) n)"


def create_slot(name):
    return f"SELECT pg_create_logical_replication_slot('{name}', 'pgoutput')"


def changes(slot, publications="p", action="get", limit="NULL", binary=False):
    options = f"'proto_version', '1', 'publication_names', '{publications}', 'binary', '{binary}'"
    return f"SELECT data FROM pg_logical_slot_{action}_binary_changes('{slot}', NULL, {limit}, {options})"


def kinds(rows):
    return "".join(chr(data[0]) for (data,) in rows)


class Pair:
    """A database of TranDB, and one of PostgreSQL with the same schema."""

    def __init__(self, lab, name, schema):
        self.name = name
        self.source, self.target = lab.cluster.create_database(name), lab.postgres.create_database(name)
        self.both(schema)

    def both(self, *statements):
        self.target.sql(*statements)
        self.source.sql(*statements)

    @contextlib.contextmanager
    def subscribed(self, options=""):
        self.source.sql(f"CREATE USER {self.name} REPLICATION PASSWORD '{PASSWORD}' IN ROLE pg_read_all_data", "CREATE PUBLICATION p FOR ALL TABLES")
        hosts = ",".join(f"127.0.0.1:{port}" for port in self.source.server.ports)
        self.target.sql("ALTER SYSTEM SET wal_retrieve_retry_interval = 300", "SELECT pg_reload_conf()")
        self.target.sql(f"CREATE SUBSCRIPTION {self.name} CONNECTION 'postgresql://{self.name}:{PASSWORD}@{hosts}/{self.name}' PUBLICATION p {options}")
        try:
            yield
        finally:
            self.target.sql(f"DROP SUBSCRIPTION {self.name}")
        assert (self.name,) not in self.source.sql(SLOT_NAMES)

    def check(self, *statements):
        """Runs statements on TranDB, and compares all tables once the subscriber has caught up."""
        self.target.wait_for("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel")
        [(position,)] = self.source.sql(*statements, "SELECT pg_current_wal_lsn()")
        self.source.wait_for(f"SELECT confirmed_flush_lsn >= '{position}' FROM pg_replication_slots WHERE slot_name = '{self.name}'")
        for (table,) in self.source.sql("SELECT tablename FROM pg_publication_tables"):
            query = f"SELECT count(*), md5(string_agg(hash, '' ORDER BY hash)) FROM (SELECT md5(r::text) AS hash FROM {table} r) hashes"
            assert self.source.sql(query) == self.target.sql(query), (table, statements)


def comparable(rows):
    """The messages without LSNs, times and OIDs. Each change has its table's description instead."""
    relations, messages = {}, []
    for (data,) in rows:
        if data[0] == ord("R"):
            relations[data[1:5]] = data[5:]
        elif data[0] == ord("T"):
            messages.append((data[:6], sorted(relations[data[at : at + 4]] for at in range(6, len(data), 4))))
        else:
            messages.append((data[:1], relations[data[1:5]], data[5:]) if data[0] in b"IUD" else data[:1])
    return messages


def messages_equal_those_of_postgres(lab):
    schema = """
        CREATE TABLE t (id numeric PRIMARY KEY, name varchar(9), at timestamptz, tags int[], doc jsonb, g numeric GENERATED ALWAYS AS (id) STORED);
        CREATE TABLE whole (a int, b text);
        CREATE TABLE coded (id int PRIMARY KEY, code text NOT NULL UNIQUE, n int);
        ALTER TABLE whole REPLICA IDENTITY FULL;
        ALTER TABLE coded REPLICA IDENTITY USING INDEX coded_code_key;
        CREATE TABLE tree (id int PRIMARY KEY, note text) PARTITION BY RANGE (id);
        CREATE TABLE low PARTITION OF tree FOR VALUES FROM (0) TO (10);
        CREATE TABLE high (note text, id int NOT NULL);
        ALTER TABLE tree ATTACH PARTITION high FOR VALUES FROM (10) TO (20);
        CREATE PUBLICATION p FOR ALL TABLES;
        CREATE PUBLICATION parts FOR TABLE t (id, name) WHERE (id < 5), whole WHERE (a > 1), tree WHERE (id <> 12) WITH (publish_via_partition_root);
        CREATE PUBLICATION kept FOR TABLE whole WHERE (b = 'x'), coded WITH (publish = 'insert, update')"""
    pair = Pair(lab, "messages", schema)
    pair.both(
        create_slot("messages"),
        """INSERT INTO t VALUES (1.50, 'é', '2020-01-01 10:00+02', '{1,NULL}', '{"a": 1}')""",
        "UPDATE t SET name = NULL",
        "UPDATE t SET name = name",
        *(f"UPDATE t SET id = {key}" for key in ["1.5", "2", "7", "3"]),
        "DELETE FROM t; INSERT INTO t VALUES (3, 'again')",
        "BEGIN; DELETE FROM t; ROLLBACK",
        "INSERT INTO whole VALUES (1, 'x')",
        "UPDATE whole SET a = 2, b = NULL",
        "DELETE FROM whole",
        "INSERT INTO coded VALUES (1, 'a', 0)",
        *(f"UPDATE coded SET {change}" for change in ["n = 1", "id = 2", "code = 'b'"]),
        "CREATE INDEX ON coded (upper(code))",
        "ALTER TABLE coded ALTER n TYPE text",
        "ALTER TABLE coded ALTER id TYPE text",
        "ALTER TABLE coded RENAME TO renamed",
        "ALTER TABLE renamed ADD extra int DEFAULT 7; UPDATE renamed SET n = '2'",
        "ALTER TABLE renamed ALTER n TYPE int USING n::int; UPDATE renamed SET n = 3",
        "DELETE FROM renamed",
        "DROP TABLE renamed",
        "INSERT INTO tree VALUES (1, 'one'), (12, 'twelve')",
        "UPDATE tree SET id = 11 WHERE id = 1",
        "TRUNCATE low",
        "TRUNCATE tree, t RESTART IDENTITY; INSERT INTO t VALUES (4)",
        "CREATE TABLE later AS SELECT 1 AS a",
        "ALTER PUBLICATION kept ADD TABLE later",
        "INSERT INTO later VALUES (2)",
    )
    for publications, binary in ("p", False), ("p", True), ("parts", False), ("kept", False), ('kept, "parts"', False):
        query = changes("messages", publications, "peek", binary=binary)
        found, expected = (comparable(database.sql(query)) for database in (pair.source.through(-1), pair.target))
        assert len(expected) > 20
        for number, (one, other) in enumerate(zip(found, expected, strict=True)):
            assert one == other, (publications, number, one, other)
    pair.both("SELECT pg_drop_replication_slot('messages')")


def slots_and_their_errors(lab):
    database = lab.cluster.create_database("slots")
    other_node = database.through(-1)
    database.sql(f"CREATE USER plain PASSWORD '{PASSWORD}'", "CREATE TABLE t (id int PRIMARY KEY)", "CREATE PUBLICATION p FOR TABLE t")
    database.sql(create_slot("one"), *(f"INSERT INTO t VALUES ({n})" for n in range(3)), "SELECT pg_copy_logical_replication_slot('one', 'two')")
    for statement in create_slot("three"), changes("one"), "SELECT pg_drop_replication_slot('one')":
        database.as_user("plain").fails("42501", statement)
    refused = subprocess.run(["psql", "-c", "IDENTIFY_SYSTEM", database.as_user("plain").url + "?replication=database"], capture_output=True, text=True)
    assert "REPLICATION attribute" in refused.stderr, refused
    other_node.fails("42710", create_slot("one"))
    other_node.fails("42602", create_slot("One"))
    other_node.fails("0A000", create_slot("three").replace("pgoutput", "wal2json"))
    other_node.fails("42704", changes("three"))
    other_node.fails("0A000", changes("one").replace("_binary_", "_"))
    other_node.fails("42704", changes("one", "missing"))
    lab.cluster.admin.fails("55000", changes("one"))

    assert [kinds(other_node.sql(changes("one", limit=limit))) for limit in (1, "NULL", "NULL")] == ["BRIC", "BRICBIC", ""]
    assert kinds(database.sql("ALTER PUBLICATION p RENAME TO q", changes("two", "q", "peek"))) == "BRICBICBIC"
    database.sql("ALTER PUBLICATION q RENAME TO p")
    assert database.sql("SELECT pg_replication_slot_advance('two', 'FFFFFFFF/0')", changes("two")) == []
    database.fails("55000", "SELECT pg_replication_slot_advance('two', '0/1')")

    with psycopg.connect(database.url, replication="database", autocommit=True) as connection:
        system = connection.execute("IDENTIFY_SYSTEM").fetchone()[0]
        assert system == other_node.value("SELECT system_identifier::text FROM pg_control_system()")
        snapshot = connection.execute("CREATE_REPLICATION_SLOT brief TEMPORARY LOGICAL pgoutput").fetchone()[2]
        at_snapshot = "BEGIN ISOLATION LEVEL REPEATABLE READ", f"SET TRANSACTION SNAPSHOT '{snapshot}'"
        assert other_node.sql("DELETE FROM t", *at_snapshot, "SELECT count(*) FROM t") == [(3,)]
        assert kinds(connection.execute(changes("brief"))) == "BRDDDC"
        other_node.fails("55006", changes("brief"))
        other_node.fails("55006", "SELECT pg_drop_replication_slot('brief')")
        lab.cluster.admin.fails("55006", "DROP DATABASE slots")
    database.wait_for(SLOT_NAMES, [("one",), ("two",)])

    end = database.value("SELECT pg_current_wal_lsn()")
    options = ["--start", "--no-loop", "--slot=one", f"--endpos={end}", "--file=-", "-o", "proto_version=1", "-o", "publication_names=p"]
    received = subprocess.run([POSTGRES_BIN / "pg_recvlogical", "-d", other_node.url, *options], stdout=subprocess.PIPE, check=True, timeout=120)
    assert received.stdout == b"".join(data + b"\n" for (data,) in database.sql(changes("two"))) != b""
    assert database.sql(changes("one")) == []
    assert lab.cluster.admin.sql("DROP DATABASE slots", "SELECT * FROM pg_replication_slots WHERE slot_name IN ('one', 'two')") == []


def subscriber_applies_every_order_of_keys(lab):
    schema = """
        CREATE TYPE mood AS ENUM ('calm', 'glad');
        CREATE TABLE t (id int PRIMARY KEY, rank int UNIQUE, name text, mood mood DEFAULT 'glad', body text);
        CREATE UNIQUE INDEX ON t (lower(name));
        CREATE TABLE stays (id int PRIMARY KEY, during int4range, EXCLUDE USING gist (during WITH &&));
        CREATE TABLE bag (n int, body text);
        ALTER TABLE bag REPLICA IDENTITY FULL"""
    pair = Pair(lab, "ordering", schema)
    pair.source.sql("INSERT INTO t SELECT n, n, 'n' || n FROM generate_series(1, 20) n", "INSERT INTO stays VALUES (1, '[1,3)'), (2, '[3,5)')")
    with pair.subscribed():
        pair.check(
            "UPDATE t SET rank = -rank; UPDATE t SET rank = 1 - rank",
            "UPDATE t SET rank = -rank; UPDATE t SET rank = 23 + rank",
            "UPDATE t SET id = -id, name = NULL; UPDATE t SET id = -id * 7 % 20 + 1, name = 'N' || -id * 3 % 20",
            "DELETE FROM t WHERE rank = 5; INSERT INTO t VALUES (0, 5)",
            "UPDATE stays SET during = NULL; UPDATE stays SET during = int4range(6 - 2 * id, 8 - 2 * id)",
            f"UPDATE t SET body = {LARGE} WHERE id = 0; INSERT INTO bag VALUES (1, NULL), (1, NULL), (2, NULL), (3, {LARGE})",
            "UPDATE bag SET n = n + 1; UPDATE t SET id = 99 WHERE id = 0",
        )
        senders = pair.source.through(-1).sql("SELECT usename, application_name, replay_lsn <= sent_lsn FROM pg_stat_replication")
        assert ("ordering", "ordering", True) in senders, senders
        assert pair.source.sql("SELECT backend_type, xact_start FROM pg_stat_activity WHERE usename = 'ordering'") == [("walsender", None)]


def rewrites_and_large_transactions(lab):
    pair = Pair(lab, "rewrites", "CREATE TABLE t (id int PRIMARY KEY, rank int UNIQUE, n int, pad text); CREATE TABLE log (id int)")
    load = "INSERT INTO t SELECT n, n, n, repeat(md5(n::text), 50) FROM generate_series(1, {}) n"
    with pair.subscribed():
        pair.check("TRUNCATE t;" + load.format(11000))
        pair.check("UPDATE t SET rank = -rank WHERE id % 9 = 0; UPDATE t SET n = 0, rank = CASE WHEN rank < 0 THEN 9 - rank ELSE rank END")

        # The keyspaces of these changes are dropped before they are read.
        pair.target.sql("ALTER SUBSCRIPTION rewrites DISABLE")
        pair.source.wait_for("SELECT NOT active FROM pg_replication_slots WHERE slot_name = 'rewrites'")
        pair.source.sql(
            "TRUNCATE t;" + load.format(1100),
            f"UPDATE t SET pad = {LARGE} WHERE id = 9; INSERT INTO log VALUES (1)",
            "DELETE FROM t WHERE id < 4; UPDATE t SET n = -1 WHERE id = 5; ALTER TABLE t ALTER n TYPE text; INSERT INTO t VALUES (2)",
            "INSERT INTO log VALUES (2); ALTER TABLE log ADD PRIMARY KEY (id)",
            "REINDEX TABLE t",
        )
        pair.target.sql("ALTER SUBSCRIPTION rewrites ENABLE")
        pair.check()
        pair.check("DELETE FROM t WHERE id = 7; ALTER TABLE t ALTER id TYPE text; UPDATE t SET n = '8' WHERE id = '20'")


def migrations_that_also_change_rows(lab):
    pair = Pair(lab, "migrations", "CREATE TABLE t (id int PRIMARY KEY, n int); CREATE TABLE bag (n int, s text); ALTER TABLE bag REPLICA IDENTITY FULL")
    with pair.subscribed():
        pair.check("INSERT INTO t VALUES (1, 1), (2, 2), (3, 3); INSERT INTO bag VALUES (1, 'a'), (2, 'b')")
        migration = "ALTER TABLE bag ALTER n TYPE int USING n + 5; ALTER TABLE bag ADD d int DEFAULT 4"
        pair.target.sql(migration)
        pair.check(f"{migration}; UPDATE bag SET s = 'x' WHERE n = 6")
        pair.target.sql("ALTER TABLE t ALTER id TYPE int USING id + 1")
        pair.check("ALTER TABLE t ALTER id TYPE int USING id + 1; DELETE FROM t WHERE n = 3")
        pair.check("INSERT INTO t VALUES (9); TRUNCATE t")


def unpublished_operations_are_never_sent(lab):
    database = lab.cluster.create_database("partial")
    database.sql(
        "CREATE TABLE t (id int PRIMARY KEY, n int UNIQUE); INSERT INTO t VALUES (1, 1), (2, 2)",
        "CREATE TABLE bag AS TABLE t; ALTER TABLE bag REPLICA IDENTITY FULL",
        "CREATE PUBLICATION p FOR ALL TABLES WITH (publish = 'insert, update')",
        create_slot("partial"),
    )
    database.sql("ALTER TABLE t ALTER id TYPE text; UPDATE t SET n = 7 WHERE n = 1; DELETE FROM t WHERE n = 9")
    database.sql("ALTER TABLE bag ALTER n TYPE int USING n + 5; UPDATE bag SET id = 0; DELETE FROM bag; TRUNCATE bag")
    assert kinds(database.sql(changes("partial"))) == "BRUCBRUUC"
    assert kinds(database.sql("UPDATE t SET n = n + 10", changes("partial"))) == "BRUUC"


def kills_on_both_sides(lab):
    def write(node):
        numbers = random.Random(node)
        while not stop.wait(0.05):
            with contextlib.suppress(psycopg.OperationalError), pair.source.through(node).connect() as connection:
                while not stop.wait(0.05):
                    account = numbers.randrange(3000)
                    connection.execute(f"UPDATE accounts SET n = n + 1 WHERE id = {account}; INSERT INTO history VALUES ({account})")

    def progresses():
        count = pair.target.value("SELECT count(*) FROM history")
        pair.target.wait_for(f"SELECT count(*) > {count + 20} FROM history")

    # Without a key, a transaction that is applied twice leaves an extra row.
    pair = Pair(lab, "kills", "CREATE TABLE accounts (id int PRIMARY KEY, n int); CREATE TABLE history (account int)")
    pair.source.sql("INSERT INTO accounts SELECT n, 0 FROM generate_series(0, 2999) n")
    stop, nodes = threading.Event(), lab.cluster.running()
    writers = [threading.Thread(target=write, args=[node], daemon=True) for node in nodes]
    lab.callback(stop.set)
    for writer in writers:
        writer.start()
    with pair.subscribed("WITH (binary, streaming)"):
        progresses()
        for node in nodes[:-1]:
            lab.cluster.kill(node)
            progresses()
            lab.cluster.start(node)
        for server in lab.postgres, lab.cluster:
            server.kill()
            server.start()
            progresses()
        stop.set()
        for writer in writers:
            writer.join()
        pair.check()


def slot_outlasts_history_splits_and_restarts(lab):
    cluster = lab.new_cluster(1, TRANDB_STORAGE__HISTORY_MS="1000", TRANDB_TXN__SPILL_BYTES="65536")
    database = cluster.admin
    database.sql("CREATE TABLE t (id int PRIMARY KEY, n int)", "CREATE TABLE ordered (id int PRIMARY KEY) WITH (placement = range)")
    database.sql("CREATE PUBLICATION p FOR ALL TABLES", create_slot("held"), "INSERT INTO t SELECT generate_series(1, 2000)")
    snapshot = database.sql("BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT pg_export_snapshot()")[0][0]
    database.sql("UPDATE t SET n = 1", "INSERT INTO ordered VALUES (1)", "DELETE FROM ordered", "DROP TABLE ordered")
    database.sql("SELECT pg_sleep(3)", "DELETE FROM t WHERE id > 10", "TRUNCATE t")
    [partition] = re.findall(r"^(\d+),.*sql-group", cluster.trandb("cluster", "partitions", "--output", "csv"), re.MULTILINE)
    cluster.trandb("cluster", "split", partition)
    cluster.trandb("checkpoint")
    cluster.kill()
    cluster.start()
    expected = f"B{'I' * 2000}C B{'U' * 2000}C BIC BDC B{'D' * 1990}C BTC"
    assert kinds(database.sql(changes("held"))).replace("R", "") == expected.replace(" ", "")

    def is_released():
        try:
            database.sql("COMMENT ON TABLE t IS NULL", "BEGIN ISOLATION LEVEL REPEATABLE READ", f"SET TRANSACTION SNAPSHOT '{snapshot}'")
        except psycopg.errors.InvalidParameterValue:
            return True
        return False

    eventually("the end of the consumed history", is_released, 60)
    cluster.kill()


def replace_folder(postgres, folder, original):
    postgres.kill()
    shutil.rmtree(folder, ignore_errors=True)
    subprocess.run(["cp", "-a", original, folder], check=True)
    postgres.start()


def a_subscriber_stops_after_skipped_transactions_unless_gaps_are_accepted(lab):
    postgres = lab.new_postgres(wal_retrieve_retry_interval=300)
    source, target = lab.cluster.create_database("rolled_back"), postgres.admin
    for database in source, target:
        database.sql("CREATE TABLE t (n int)", "CREATE TABLE unsubscribed (n int)")
    source.sql("CREATE PUBLICATION p FOR TABLE t")
    target.sql(f"CREATE SUBSCRIPTION rolled_back CONNECTION '{source.url}' PUBLICATION p WITH (copy_data = false)")
    source.sql("ALTER PUBLICATION p ADD TABLE unsubscribed")

    def write(table, *numbers):
        for number in numbers:
            lsn = source.sql(f"INSERT INTO {table} VALUES ({number})", "SELECT pg_current_wal_lsn()::text")[0][0]
            source.wait_for(f"SELECT confirmed_flush_lsn >= '{lsn}' FROM pg_replication_slots WHERE slot_name = 'rolled_back'")
        return target.value(f"SELECT array_agg(n ORDER BY n) FROM {table}")

    assert write("t", 1, 2) == [1, 2] and write("unsubscribed", 1, 2) is None
    target.sql("ALTER SUBSCRIPTION rolled_back REFRESH PUBLICATION WITH (copy_data = false)")
    postgres.kill()
    postgres.start()
    eventually("the error", lambda: "may have lost transactions" in postgres.logs())
    source.sql("ALTER ROLE CURRENT_USER IN DATABASE rolled_back SET trandb.strict_subscriber = off")
    assert write("unsubscribed", 3) == [3] and write("t", 3) == [1, 2, 3] and "does not send again" in postgres.logs()
    target.sql("DROP SUBSCRIPTION rolled_back")
    postgres.kill()


def a_subscriber_survives_kills_during_its_initial_copy(lab):
    pair = Pair(lab, "copying", "CREATE TABLE t (n int)")
    pair.target.sql(
        "CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN new; END'",
        "CREATE TRIGGER pause BEFORE INSERT ON t FOR EACH ROW EXECUTE FUNCTION pause()",
        "ALTER TABLE t ENABLE ALWAYS TRIGGER pause",
    )
    pair.source.sql("INSERT INTO t VALUES (0)")
    position = len(lab.postgres.logs())
    with pair.target.connect() as blocker:
        blocker.execute("SELECT pg_advisory_lock(1)")
        with pair.subscribed():
            for _ in range(2):
                for number in range(30):
                    pair.source.sql(f"INSERT INTO t VALUES ({number})", "SELECT pg_sleep(0.1)")
                pair.target.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_subscription WHERE relid IS NULL AND subname = 'copying'")
            blocker.execute("SELECT pg_advisory_unlock(1)")
            pair.check()
            pair.target.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_subscription WHERE subname = 'copying'")
            pair.check("INSERT INTO t VALUES (-1)")
    assert "lost transactions" not in lab.postgres.logs()[position:]


def a_restored_subscriber_stops(lab):
    postgres = lab.new_postgres(wal_retrieve_retry_interval=300)
    source, target, copy = lab.cluster.create_database("doubted"), postgres.admin, postgres.folder / "copy"
    for database in source, target:
        database.sql("CREATE TABLE t (n int)")
    source.sql("CREATE PUBLICATION p FOR TABLE t")
    target.sql(f"CREATE SUBSCRIPTION doubted CONNECTION '{source.url}' PUBLICATION p WITH (copy_data = false, synchronous_commit = on, slot_name = pg_doubted_sync_eu)", "CHECKPOINT")

    def write(number):
        lsn = source.sql(f"INSERT INTO t VALUES ({number})", "SELECT pg_current_wal_lsn()::text")[0][0]
        source.wait_for(f"SELECT confirmed_flush_lsn >= '{lsn}' FROM pg_replication_slots WHERE slot_name = 'pg_doubted_sync_eu'")
        return target.value("SELECT array_agg(n ORDER BY n) FROM t")

    replace_folder(postgres, copy, postgres.data)
    assert write(1) == [1]
    postgres.kill()
    postgres.start()
    assert write(2) == [1, 2] and "lost transactions" not in postgres.logs()

    replace_folder(postgres, postgres.data, copy)
    eventually("the error", lambda: "may have lost transactions" in postgres.logs())
    source.wait_for(re.findall(r"run (SELECT pg_replication_slot_advance.*)\.", postgres.logs())[-1] + " IS NOT NULL")
    assert write(3) == [3]

    target.sql("ALTER SUBSCRIPTION doubted DISABLE")
    source.wait_for("SELECT active FROM pg_replication_slots WHERE slot_name = 'pg_doubted_sync_eu'", [(False,)])
    source.sql("SELECT pg_drop_replication_slot('pg_doubted_sync_eu')", "INSERT INTO t VALUES (4)", create_slot("pg_doubted_sync_eu"))
    position = len(postgres.logs())
    target.sql("ALTER SUBSCRIPTION doubted ENABLE")
    eventually("the error for a recreated slot", lambda: "may have lost transactions" in postgres.logs()[position:])
    source.wait_for(re.findall(r"run (SELECT pg_replication_slot_advance.*)\.", postgres.logs())[-1] + " IS NOT NULL")
    assert write(5) == [3, 5]
    target.sql("DROP SUBSCRIPTION doubted")
    postgres.kill()


def a_subscriber_without_a_position_notices_a_recreated_slot(lab):
    postgres = lab.new_postgres(wal_retrieve_retry_interval=300)
    source, target = lab.cluster.create_database("quiet"), postgres.admin
    for database in source, target:
        database.sql("CREATE TABLE t (n int)")
    source.sql("CREATE PUBLICATION p FOR TABLE t")
    is_active = "SELECT active FROM pg_replication_slots WHERE slot_name = 'quiet'"

    def subscribe(options):
        target.sql(f"CREATE SUBSCRIPTION quiet CONNECTION '{source.url}' PUBLICATION p WITH (copy_data = false, {options})")
        source.wait_for(is_active)

    subscribe("create_slot = true")
    target.sql("DROP SUBSCRIPTION quiet")
    source.sql(create_slot("quiet"))
    subscribe("create_slot = false")
    target.sql("ALTER SUBSCRIPTION quiet DISABLE")
    source.wait_for(is_active, [(False,)])
    assert "lost transactions" not in postgres.logs()

    source.sql("SELECT pg_drop_replication_slot('quiet')", "INSERT INTO t VALUES (1)", create_slot("quiet"))
    target.sql("ALTER SUBSCRIPTION quiet ENABLE")
    eventually("the error", lambda: "may have lost transactions" in postgres.logs())

    target.sql("ALTER SUBSCRIPTION quiet DISABLE", "ALTER SUBSCRIPTION quiet SET (slot_name = NONE)", "DROP SUBSCRIPTION quiet")
    source.wait_for("SELECT pg_drop_replication_slot('quiet') IS NOT NULL")
    subscribe("create_slot = true")
    source.sql("INSERT INTO t VALUES (2)")
    target.wait_for("SELECT n FROM t", [(2,)])
    target.sql("DROP SUBSCRIPTION quiet")
    postgres.kill()


def unused_slot_expires(lab):
    cluster = lab.new_cluster(1)
    cluster.trandb("setting", "set", "replication.idle_slot_timeout", "1s")
    cluster.admin.sql("CREATE PUBLICATION p", create_slot("idle"))
    cluster.admin.wait_for("SELECT wal_status, restart_lsn FROM pg_replication_slots", [("lost", None)])
    assert "unused for longer than replication.idle_slot_timeout" in str(cluster.admin.fails("55000", changes("idle")))
    assert "slot idle" in cluster.trandb("job", "list")
    cluster.admin.sql("SELECT pg_drop_replication_slot('idle')")
    assert "slot idle" not in cluster.trandb("job", "list")
    cluster.kill()


def a_switchover_loses_slots_and_names_them(lab):
    first, second = lab.new_cluster(1), lab.new_cluster(1)
    first.admin.sql("CREATE TABLE t (id int PRIMARY KEY)", "CREATE PUBLICATION p FOR TABLE t", create_slot("outbox"))
    credentials = ["--primary-user", "admin", "--primary-password-file", first.folder / "password"]
    second.trandb("standby", "start", f"127.0.0.1:{first.native[0]}", "--plaintext", *credentials)
    done = subprocess.run(second.command("standby", "switchover", "--yes"), capture_output=True, text=True, check=True)
    assert "must copy again: outbox" in done.stdout + done.stderr, done
    first.trandb("standby", "switchover", "--yes")
    assert first.admin.value("SELECT wal_status FROM pg_replication_slots") == "lost"
    assert "became a standby" in str(first.admin.fails("55000", changes("outbox")))

    first.admin.sql("SELECT pg_drop_replication_slot('outbox')", create_slot("outbox"), "INSERT INTO t VALUES (1)")
    assert kinds(first.admin.sql(changes("outbox"))) == "BRIC"
    first.kill()
    second.kill()


def assert_that_a_recovery_loses_slots(cluster):
    cluster.admin.sql("CREATE TABLE t (id int PRIMARY KEY)", "CREATE PUBLICATION p FOR TABLE t", create_slot("outbox"))
    cluster.admin.through(0).sql("INSERT INTO t VALUES (1)", "TABLE pg_replication_slots", "SELECT pg_sleep(1)")
    cluster.kill()
    recover = [cluster.program, "--data-dir", cluster.folder / "node0"]
    report = subprocess.run([*recover, "--recover-from-minority"], capture_output=True, text=True)
    [confirmation] = re.findall(r"--recover-from-minority=\w+", report.stdout + report.stderr)
    subprocess.run([*recover, confirmation], capture_output=True, check=True)
    cluster.start(0)
    assert cluster.admin.sql("SELECT id, wal_status FROM t, pg_replication_slots") == [(1, "lost")]
    cluster.admin.fails("55000", changes("outbox"))
    cluster.kill()


def a_recovery_and_a_restore_lose_slots(lab):
    original, restored = lab.new_cluster(3), lab.new_cluster(1)
    original.trandb("backup", "create", lab.folder / "without_slots")
    restored.admin.sql(create_slot("early"))
    restored.trandb("restore", lab.folder / "without_slots")
    assert restored.admin.value("SELECT wal_status FROM pg_replication_slots") == "lost"
    restored.kill()
    assert_that_a_recovery_loses_slots(original)


def dump_and_restored_database_keep_publications(lab):
    source = lab.cluster.create_database("original")
    source.sql(
        "CREATE TABLE t (id int PRIMARY KEY, a int, b int)",
        "CREATE PUBLICATION p FOR TABLE t (id, b) WHERE (id > 1) WITH (publish = 'insert')",
        "CREATE PUBLICATION q FOR TABLES IN SCHEMA public",
        "COMMENT ON PUBLICATION q IS 'all'",
    )
    query = "SELECT t.*, pubupdate, obj_description(oid, 'pg_publication') FROM pg_publication_tables t JOIN pg_publication USING (pubname) ORDER BY 1"
    target = lab.postgres.create_database("original")
    dump = subprocess.check_output([POSTGRES_BIN / "pg_dump", source.url])
    subprocess.run(["psql", "-Xq", "-v", "ON_ERROR_STOP=1", target.url], input=dump, stdout=subprocess.DEVNULL, check=True)
    assert target.sql(query) == source.sql(query)
    described = [subprocess.check_output(["psql", "-X", "-c", r"\d t", "-c", r"\dRp+", database.url]) for database in (source, target)]
    assert described[0] == described[1], described

    backups = str(lab.folder / "backups")
    lab.cluster.trandb("backup", "create", backups)
    lab.cluster.trandb("restore", backups, "--database", "original", "--as", "restored")
    restored = Database(lab.cluster, "restored")
    assert restored.sql(query) == source.sql(query)
    assert kinds(restored.sql(create_slot("restored"), "INSERT INTO t VALUES (1), (2)", changes("restored"))) == "BRIC"


if __name__ == "__main__":
    main(
        [
            messages_equal_those_of_postgres,
            slots_and_their_errors,
            subscriber_applies_every_order_of_keys,
            migrations_that_also_change_rows,
            unpublished_operations_are_never_sent,
            rewrites_and_large_transactions,
            dump_and_restored_database_keep_publications,
            slot_outlasts_history_splits_and_restarts,
            a_subscriber_stops_after_skipped_transactions_unless_gaps_are_accepted,
            a_subscriber_survives_kills_during_its_initial_copy,
            a_restored_subscriber_stops,
            a_subscriber_without_a_position_notices_a_recreated_slot,
            unused_slot_expires,
            a_switchover_loses_slots_and_names_them,
            a_recovery_and_a_restore_lose_slots,
            kills_on_both_sides,
        ]
    )
