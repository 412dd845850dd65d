"""Subscriptions of TranDB to a real PostgreSQL."""

import contextlib
import itertools
import random
import re
import shutil
import subprocess
from concurrent.futures import ThreadPoolExecutor

import psycopg

from tests.lab import PASSWORD, POSTGRES_BIN, authorization, eventually, free_port, kill, main, request

from .subscribed import Pair

ITEMS = "CREATE TABLE items (id int PRIMARY KEY, name text)"


def noise(kilobytes):
    """A text that PostgreSQL cannot compress."""
    return f"(SELECT string_agg(md5(random()::text), '') FROM generate_series(1, {32 * kilobytes}))"


def values_survive_the_copy_and_the_stream(lab):
    table = '"Odd ""schema"."it\'s"'
    insert = rf"""INSERT INTO {table} VALUES (DEFAULT, E'a\t\\N\n''é', 'ab', 1.500, 0.1::float8 + 0.2, '\x00ff', '2024-02-03 04:05+06',
        '-1 day 2 s', '[0:1]={{1,NULL}}', '{{"a":  1}}', '{{sad}}', 7, '(1,sad)', '[1,5)', '(1,2)', {noise(100)})"""
    for options in "binary = false", "binary = true":
        pair = Pair(
            lab,
            'CREATE SCHEMA "Odd ""schema"',
            "CREATE TYPE mood AS ENUM ('sad'); CREATE DOMAIN positive AS int CHECK (VALUE > 0); CREATE TYPE duo AS (a int, b mood)",
            f"""CREATE TABLE {table} (id int PRIMARY KEY GENERATED ALWAYS AS IDENTITY, "select" text, c char(3), n numeric, f float8, b bytea,
                at timestamptz, i interval, a int[], j json, m mood[], d positive, o duo, s int4range, p point, large text,
                twice int GENERATED ALWAYS AS (id * 2) STORED)""",
        )
        pair.source.sql(insert, insert)
        with pair.subscribed(options, connection=f"{pair.source.url}?options=-cDateStyle%3DGerman%20-cextra_float_digits%3D-3"):
            pair.agree(table)
            pair.source.sql(insert, f"INSERT INTO {table} DEFAULT VALUES", f"UPDATE {table} SET d = 8", f"UPDATE {table} SET id = DEFAULT WHERE id = 1")
            pair.agree(table)


def random_changes_agree_under_every_replica_identity(lab):
    columns = "id int NOT NULL, u int NOT NULL, j json, large text"
    tables = {
        "keyed": f"({columns}, PRIMARY KEY (id), UNIQUE (u))",
        "indexed": f"({columns}, CONSTRAINT pairs UNIQUE (u, id)); ALTER TABLE indexed REPLICA IDENTITY USING INDEX pairs",
        "whole": f"({columns}, PRIMARY KEY (id)); ALTER TABLE whole REPLICA IDENTITY FULL",
        "keyless": f"({columns}); ALTER TABLE keyless REPLICA IDENTITY FULL",
        "postponed": f"({columns}, PRIMARY KEY (id), UNIQUE (u) DEFERRABLE)",
    }
    pair = Pair(lab, *(f"CREATE TABLE {name} {definition}" for name, definition in tables.items()))
    for name, key, identity in ("split", ", PRIMARY KEY (id)", "DEFAULT"), ("split_keyless", "", "FULL"):
        pair.source.sql(f"CREATE TABLE {name} ({columns}{key}); ALTER TABLE {name} REPLICA IDENTITY {identity}")
        pair.target.sql(
            f"CREATE TABLE {name} ({columns}{key}) PARTITION BY RANGE (id)",
            f"CREATE TABLE {name}_low PARTITION OF {name} FOR VALUES FROM (0) TO (4); CREATE TABLE {name}_high PARTITION OF {name} DEFAULT",
        )
    names = [*tables, "split", "split_keyless"]
    changes = [
        "INSERT INTO {t} VALUES ({a}, {b})",
        "INSERT INTO {t} VALUES ({a}, {b}, '[{a}]', {large})",
        "UPDATE {t} SET u = {b} WHERE id = {a}",
        "UPDATE {t} SET id = {b} WHERE id = {a}",
        "UPDATE {t} SET large = {large} WHERE id = {a}",
        "UPDATE {t} SET u = -1 - u WHERE u IN ({a}, {b}); UPDATE {t} SET u = {a} + {b} + 1 + u WHERE u < 0",
        "DELETE FROM {t} WHERE ctid = (SELECT min(ctid) FROM {t} WHERE id = {a})",
    ]
    draw = random.Random(1)
    with pair.subscribed("copy_data = false"), pair.source.connect() as session:
        for _ in range(4):
            with session.transaction():
                for _ in range(150):
                    change = draw.choice(changes).format(t=draw.choice(names), a=draw.randrange(8), b=draw.randrange(8), large=noise(3))
                    with contextlib.suppress(psycopg.errors.UniqueViolation), session.transaction():
                        session.execute(change)
            pair.agree(*names)
        session.execute("UPDATE postponed SET u = 7 - u; UPDATE keyed SET j = '1'; TRUNCATE keyed, split; INSERT INTO keyed VALUES (1, 1)")
        pair.agree(*names)


def rows_are_found_by_keys_that_are_equal_but_not_identical(lab):
    keys = {"folded": ("text COLLATE folding", "a", "A"), "scaled": ("numeric", "1.0", "1.00"), "padded": ("bpchar", "a", "a ")}
    pair = Pair(
        lab,
        "CREATE COLLATION folding (provider = icu, locale = 'und-u-ks-level2', deterministic = false); CREATE TABLE bare ()",
        *(f"CREATE TABLE {name} (k {type_} PRIMARY KEY); CREATE TABLE {name}_bag (k {type_})" for name, (type_, _, _) in keys.items()),
    )
    pair.source.sql("INSERT INTO bare DEFAULT VALUES")
    with pair.subscribed():
        pair.agree("bare")
        lab.cluster.admin.sql(f"ALTER DATABASE {pair.name} RENAME TO renamed")
        pair.target.name = "renamed"
        for name, (_, one, other) in keys.items():
            pair.source.sql(
                f"INSERT INTO {name} VALUES ('{one}'); UPDATE {name} SET k = '{other}'; ALTER TABLE {name}_bag REPLICA IDENTITY FULL",
                f"INSERT INTO {name}_bag VALUES ('{one}'), ('{other}'), ('{one}'); DELETE FROM {name}_bag WHERE ctid = '(0,2)'",
            )
            pair.agree(name, f"{name}_bag")


def only_replica_row_triggers_fire(lab):
    pair = Pair(lab, ITEMS, "CREATE TABLE parts (id int PRIMARY KEY, item int)")
    pair.target.sql(
        "ALTER TABLE parts ADD FOREIGN KEY (item) REFERENCES items ON DELETE CASCADE; CREATE TABLE events (n serial, event text)",
        """CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
           INSERT INTO public.events (event) SELECT concat_ws(' ', TG_NAME, TG_OP, count(*)) FROM public.parts; RETURN NULL; END $$""",
        *(
            f"CREATE TRIGGER {name} AFTER INSERT OR UPDATE OR DELETE ON items FOR EACH {level} EXECUTE FUNCTION note()"
            for name, level in (("ordinary", "ROW"), ("once", "STATEMENT"), ("replicated", "ROW"))
        ),
        "ALTER TABLE items ENABLE REPLICA TRIGGER replicated, ENABLE ALWAYS TRIGGER once",
    )
    with pair.subscribed("copy_data = false"):
        pair.source.sql("INSERT INTO items VALUES (1); INSERT INTO parts VALUES (1, 1), (2, 9); UPDATE items SET name = 'a'; DELETE FROM items")
        pair.agree("items", "parts")
    assert pair.target.value("SELECT array_agg(event ORDER BY n) FROM events") == ["replicated INSERT 0", "replicated UPDATE 2", "replicated DELETE 2"]


def refresh_follows_filters_and_column_lists(lab):
    pair = Pair(lab, ITEMS)
    pair.source.sql(
        "CREATE TABLE wide (id int PRIMARY KEY, secret text, n int) PARTITION BY LIST (id); CREATE TABLE rest PARTITION OF wide DEFAULT",
        "INSERT INTO wide SELECT n, 'x', n FROM generate_series(1, 4) n; CREATE PUBLICATION first FOR TABLE items",
        "CREATE PUBLICATION \"it's even\" FOR TABLE wide (id, n) WHERE (id % 2 = 0) WITH (publish_via_partition_root)",
    )
    pair.target.fails("42P01", pair.create())
    assert not pair.slot("true")

    pair.target.sql("CREATE TABLE wide (n bigint CONSTRAINT small CHECK (n < 3), own text DEFAULT 'local', id int PRIMARY KEY)")
    with pair.subscribed(publications="first"):
        pair.alter('ADD PUBLICATION "it\'s even"')
        pair.wait_for_error("initial copy of table public.wide")
        pair.both("ALTER TABLE items ADD added int")
        pair.source.sql("INSERT INTO items VALUES (1, 'a', 2); UPDATE wide SET n = n + 1")
        pair.agree("items", may_fail=True)

        pair.target.sql("ALTER TABLE wide DROP CONSTRAINT small")
        pair.target.wait_for("SELECT srsubstate FROM pg_subscription_rel", [("r",), ("r",)])
        pair.source.sql("UPDATE wide SET id = 6 WHERE id = 1; UPDATE wide SET id = 7 WHERE id = 2")
        pair.catch_up(may_fail=True)
        assert pair.target.sql("SELECT * FROM wide ORDER BY id") == [(5, "local", 4), (2, "local", 6)]
        assert pair.status("state, sync_error_count > 0, apply_error_count, last_error") == ("streaming", True, 0, None)

        pair.alter("DROP PUBLICATION first")
        pair.source.sql("INSERT INTO items VALUES (2)")
        pair.catch_up(may_fail=True)
        assert pair.target.sql("DELETE FROM items RETURNING id") == [(1,)]
        pair.alter("SET PUBLICATION first")
        pair.agree("items", may_fail=True)


def a_conflict_stops_at_its_transaction_until_skipped_or_resolved(lab):
    pair = Pair(lab, ITEMS)
    pair.target.sql("INSERT INTO items VALUES (3, 'local'), (5, 'local')")
    ids = "SELECT array_agg(id ORDER BY id) FROM items WHERE name IS NULL"
    with pair.subscribed("enabled = false, copy_data = false, disable_on_error"):
        pair.source.sql(*(f"INSERT INTO items VALUES ({n}0), ({n})" for n in range(1, 7)))
        pair.alter("ENABLE")
        pair.target.wait_for("SELECT state = 'disabled' FROM trandb_subscriptions")
        errors, lsn, message = pair.status("apply_error_count, failed_lsn::text, last_error")
        assert errors == 1 and "23505" in message and lsn in message and pair.target.value(ids) == [1, 2, 10, 20]
        assert pair.slot(f"confirmed_flush_lsn <= '{lsn}'")

        pair.target.fails("22023", f"ALTER SUBSCRIPTION {pair.name} SKIP (lsn = '0/1')")
        pair.alter(f"SKIP (lsn = '{lsn}')", "SET (disable_on_error = false)", "ENABLE")
        pair.wait_for_error("(id)=(5)")
        pair.target.sql("DELETE FROM items WHERE id = 5")
        pair.catch_up(may_fail=True)
        assert pair.target.value(ids) == [1, 2, 4, 5, 6, 10, 20, 40, 50, 60]
        assert pair.target.through(-1).sql("SELECT last_error, subskiplsn::text FROM trandb_subscriptions JOIN pg_subscription ON oid = subid") == [
            (None, "0/0")
        ]


def a_blocked_worker_keeps_its_connection_and_can_be_dropped(lab):
    pair = Pair(lab, ITEMS, "INSERT INTO items VALUES (1)")
    with pair.target.connect() as blocker, pair.subscribed("copy_data = false"):
        pair.catch_up()
        blocker.execute("BEGIN; SELECT FROM items FOR UPDATE")
        [(lsn, now)] = pair.source.sql("UPDATE items SET name = 'a'", "SELECT pg_current_wal_lsn()::text, now()")
        replies = f"SELECT reply_time > '{now}'::timestamptz + '3 s' FROM pg_stat_replication WHERE application_name = '{pair.name}'"
        pair.source.wait_for(replies)
        assert pair.slot(f"confirmed_flush_lsn < '{lsn}'")
        pair.target.fails("25001", "BEGIN", f"DROP SUBSCRIPTION {pair.name}")
        pair.target.fails("25001", f"DO $$ BEGIN DROP SUBSCRIPTION {pair.name}; END $$")
        lab.cluster.admin.fails("55006", f"DROP DATABASE {pair.name}")
    assert pair.target.sql("SELECT name FROM items") == [(None,)]


def authenticates_and_verifies_certificates(lab):
    postgres = lab.new_postgres()
    pair = Pair(lab, ITEMS, postgres=postgres)
    base = f"hostaddr=127.0.0.1 port={pair.source.port} dbname={pair.name} user=admin password = '{PASSWORD}'"
    pair.target.fails("08006", pair.create(connection=f"{base} sslmode=require"))
    pair.source.sql(
        "SET password_encryption = md5", *(f"CREATE USER by_{method} REPLICATION PASSWORD '{PASSWORD}'" for method in ("md5", "password", "cert"))
    )

    data = postgres.data
    leaf = ["-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=DNS:localhost"]
    for name, options in ("ca", []), ("other", []), ("server", leaf), ("by_cert", leaf):
        key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", f"{name}.key"]
        subprocess.run(["openssl", "req", "-x509", *key, "-subj", f"/CN={name}", "-out", f"{name}.crt", *options], cwd=data, check=True, capture_output=True)
    shutil.chown(data / "server.key", data.owner())
    rules = [f"hostssl all by_{method} 127.0.0.1/32 {method}\n" for method in ("md5", "password", "cert")]
    (data / "pg_hba.conf").write_text("".join(rules) + "hostssl all admin 127.0.0.1/32 scram-sha-256\n")
    postgres.settings |= {"ssl": "on", "ssl_ca_file": "ca.crt"}
    postgres.kill()
    postgres.start()

    trusted = f"sslrootcert={data}/ca.crt"
    for refused in "sslmode=disable", "password=wrong", "password=''", "user=by_cert", f"sslmode=verify-full {trusted}", f"sslmode=require sslrootcert={data}/other.crt":
        pair.target.fails("08006", pair.create(connection=f"{base} {refused}"))
    for accepted in (
        "sslmode=allow",
        "sslmode=require user=by_md5",
        f"sslmode=verify-ca {trusted} user=by_password",
        f"sslmode=verify-full host=localhost {trusted} user=by_cert sslcert={data}/by_cert.crt sslkey={data}/by_cert.key",
        f"hostaddr=127.0.0.1,127.0.0.1 port={free_port()},{pair.source.port}",
    ):
        with pair.subscribed("copy_data = false", connection=f"{base} {accepted}"):
            pair.source.sql(f"INSERT INTO items SELECT count(*), {noise(100)} FROM items")
            pair.agree("items")
    postgres.kill()


def only_superusers_see_the_password(lab):
    cluster, secret = lab.new_cluster(1), "only-for-the-publisher"
    pair = Pair(lab, ITEMS, cluster=cluster)
    pair.source.sql(f"CREATE USER feeder REPLICATION PASSWORD '{secret}'")
    pair.target.sql(f"CREATE USER eve PASSWORD '{PASSWORD}' IN ROLE pg_trandb_reader")
    eve, server = pair.target.as_user("eve"), f"host=127.0.0.1 port={pair.source.port} dbname={pair.name}"

    def reads_catalog():
        try:
            return bool(request("GET", f"http://127.0.0.1:{cluster.http[0]}/keys?keyspace=sql-catalog", authorization=authorization("eve")))
        except AssertionError as error:
            assert ": 403 " in str(error), error
            return False

    assert reads_catalog()
    shown = [
        eve.fails("42501", pair.create(connection=f"{server} password={secret}")),
        pair.target.fails("42601", pair.create(connection=f"{server} password=a {secret}")),
        pair.target.fails("42601", f"ALTER SUBSCRIPTION a 'password={secret}'").diag.message_primary,
        pair.target.fails("42704", f"DO $$ BEGIN ALTER SUBSCRIPTION a CONNECTION 'password={secret}'; END $$"),
        pair.target.fails("08006", pair.create(connection=f"{server} password=a user= password={secret}")),
    ]
    with pair.subscribed(connection=f"{server} user=feeder password={secret}"):
        pair.wait_for_error("permission denied")
        assert secret in pair.target.value("SELECT subconninfo FROM pg_subscription")
        assert eve.sql("SELECT subname, last_error FROM pg_subscription JOIN trandb_subscriptions USING (subname)") == [(pair.name, "<insufficient privilege>")]
        eve.fails("42501", "SELECT subconninfo FROM pg_subscription")
        eve.fails("42501", "SELECT s::text FROM pg_subscription s")
        shown += [pair.target.sql(f"SELECT * FROM {view}") for view in ("pg_stat_activity", "pg_stat_statements", "trandb_subscriptions")]
        shown.append(cluster.trandb("job", "list"))
    assert not reads_catalog()
    cluster.kill()
    assert secret not in f"{shown}{cluster.logs()}"


def copies_of_the_cluster_leave_the_slot_alone(lab):
    original, restored, backups = lab.new_cluster(1), lab.new_cluster(1), lab.folder / "backups"
    pair = Pair(lab, ITEMS, cluster=original)
    with pair.subscribed():
        pair.catch_up()
        original.trandb("backup", "create", backups)
        pair.source.sql("INSERT INTO items VALUES (1)")
        pair.agree("items")
        original.trandb("restore", backups, "--database", pair.name, "--as", "recovered")
        assert pair.target.value("SELECT count(*) FROM pg_subscription") == 1

        pair.alter("DISABLE")
        restored.trandb("restore", backups)
        pair.target.server = restored
        assert pair.status("state") == ("suspended",)
        with pair.target.connect() as session, session.transaction(force_rollback=True):
            session.execute(f"DROP SUBSCRIPTION {pair.name}")
        assert pair.slot("true")

        pair.source.sql("INSERT INTO items VALUES (2)")
        pair.alter("ENABLE")
        pair.wait_for_error("may be missing")
        pair.alter(f"SET (slot_name = {pair.name})")
        pair.target.wait_for("SELECT id FROM items", [(2,)])
    original.kill()
    restored.kill()


def a_promoted_standby_continues_once_enabled(lab):
    primary, standby = lab.new_cluster(1), lab.new_cluster(1)
    pair = Pair(lab, ITEMS, cluster=primary)
    with pair.subscribed():
        pair.source.sql("INSERT INTO items VALUES (1)")
        pair.catch_up()
        credentials = ["--primary-user", "admin", "--primary-password-file", primary.folder / "password"]
        standby.trandb("standby", "start", f"127.0.0.1:{primary.native[0]}", "--plaintext", *credentials)
        pair.target.server = standby
        pair.target.wait_for("SELECT state FROM trandb_subscriptions", [("suspended",)])
        pair.target.fails("25006", f"DROP SUBSCRIPTION {pair.name}")

        pair.source.sql("INSERT INTO items VALUES (2)")
        pair.target.wait_for("SELECT count(*) = 2 FROM items")
        primary.kill()
        standby.trandb("standby", "promote", "--yes")
        assert pair.status("state") == ("suspended",)
        pair.source.sql("INSERT INTO items VALUES (3)")
        pair.alter(f"SET (slot_name = {pair.name})", "ENABLE")
        pair.agree("items")
    standby.kill()


def wait_until_stopped(pair, reason):
    pair.wait_for_error(reason)
    pair.target.wait_for("SELECT state FROM trandb_subscriptions", [("stopped",)])


def a_slot_that_advances_before_its_first_use_is_a_gap(lab):
    pair = Pair(lab, ITEMS)
    with pair.subscribed("enabled = false, copy_data = false"):
        pair.source.sql("INSERT INTO items VALUES (1)", f"SELECT pg_replication_slot_advance('{pair.name}', pg_current_wal_flush_lsn())")
        pair.source.sql("INSERT INTO items VALUES (2)")
        pair.alter("ENABLE")
        wait_until_stopped(pair, "may be missing")
        pair.alter("DISABLE", "ENABLE")
        assert pair.status("state") == ("stopped",)
        pair.alter(f"SET (slot_name = {pair.name})")
        pair.target.wait_for("SELECT id FROM items", [(2,)])


def another_server_stops_it_until_the_connection_is_corrected(lab):
    pair, other = Pair(lab, ITEMS), lab.new_postgres()
    other.admin.sql(f"SELECT pg_create_logical_replication_slot('{pair.name}', 'pgoutput')")
    with pair.subscribed():
        pair.alter(f"CONNECTION '{other.admin.url}'")
        wait_until_stopped(pair, "system identifier")
        pair.source.sql("INSERT INTO items VALUES (1)")
        pair.alter(f"CONNECTION '{pair.source.url}'")
        pair.agree("items", may_fail=True)
    other.kill()


def a_publisher_that_returns_to_a_copy_stops_it(lab):
    """The subscription reconnects only when the log has grown past its position again."""
    cases = [(False, True, "", "differ from those"), (True, True, "", "timeline 2"), (True, False, "", None)]
    for is_promoted, loses_rows, change, reason in [*cases, (False, True, "ADD PUBLICATION other WITH (refresh = false)", "whether it was restored")]:
        postgres = lab.new_postgres()
        pair, copy = Pair(lab, ITEMS, "CREATE TABLE filler (n int)", postgres=postgres), postgres.folder / "copy"
        pair.target.sql(pair.create("copy_data = false"))
        pair.source.sql("CREATE PUBLICATION other", "INSERT INTO items VALUES (1)")
        pair.agree("items")
        if not loses_rows:
            pair.alter("DISABLE")
        postgres.kill()
        subprocess.run(["cp", "-a", postgres.data, copy], check=True)

        if loses_rows:
            postgres.start()
            pair.source.sql("INSERT INTO items VALUES (2)")
            pair.agree("items", may_fail=True)
            pair.alter("DISABLE", *filter(None, [change]))
            postgres.kill()
        shutil.rmtree(postgres.data)
        copy.rename(postgres.data)
        if is_promoted:
            (postgres.data / "standby.signal").touch()
        postgres.start()
        if is_promoted:
            postgres.admin.sql("SELECT pg_promote()")

        pair.source.sql("INSERT INTO items VALUES (3)", "INSERT INTO filler SELECT generate_series(1, 3000)")
        pair.alter("ENABLE")
        if reason:
            wait_until_stopped(pair, reason)
            assert pair.target.sql("SELECT id FROM items ORDER BY 1") == [(1,), (2,)]
            pair.target.sql(f"DROP SUBSCRIPTION {pair.name}", "TRUNCATE items", pair.create())
        pair.agree("items", "filler", may_fail=True)
        pair.target.sql(f"DROP SUBSCRIPTION {pair.name}")
        postgres.kill()


def a_publisher_that_returns_to_a_copy_between_two_initial_copies_stops_it(lab):
    postgres = lab.new_postgres()
    pair, copy = Pair(lab, ITEMS, "CREATE TABLE slow (n int)", postgres=postgres), postgres.folder / "copy"
    pair.target.sql(pair.create("enabled = false"))
    pair.source.sql("INSERT INTO slow VALUES (1)")
    postgres.kill()
    subprocess.run(["cp", "-a", postgres.data, copy], check=True)
    postgres.start()
    pair.source.sql("INSERT INTO items VALUES (1)")
    with pair.target.connect() as blocker, blocker.transaction():
        blocker.execute("LOCK slow")
        pair.alter("ENABLE")
        pair.target.wait_for("SELECT id FROM items", [(1,)])
        postgres.kill()
        shutil.rmtree(postgres.data)
        copy.rename(postgres.data)
        postgres.start()
        pair.source.sql("INSERT INTO slow SELECT generate_series(1, 3000)")
    wait_until_stopped(pair, "create the subscription again")
    pair.target.sql(f"DROP SUBSCRIPTION {pair.name}")
    postgres.kill()


def the_slot_of_another_server_is_applied_from_its_start(lab):
    pair, other = Pair(lab, ITEMS), lab.new_postgres()
    pair.source.sql("SELECT pg_switch_wal()", "INSERT INTO items VALUES (1)")
    new = other.create_database(pair.name)
    new.sql(ITEMS, "CREATE PUBLICATION everything FOR ALL TABLES", f"SELECT pg_create_logical_replication_slot('{pair.name}', 'pgoutput')", "INSERT INTO items VALUES (2)")
    pair.target.sql(pair.create())
    pair.agree("items")
    pair.alter(f"CONNECTION '{new.url}'", f"SET (slot_name = {pair.name})")
    pair.target.wait_for("SELECT id FROM items ORDER BY 1", [(1,), (2,)])
    pair.target.sql(f"DROP SUBSCRIPTION {pair.name}")
    pair.source.sql(f"SELECT pg_drop_replication_slot('{pair.name}')")
    other.kill()


def disables_itself_at_a_position(lab):
    pair = Pair(lab, ITEMS)
    with pair.subscribed("enabled = false, copy_data = false"):
        pair.source.sql("INSERT INTO items VALUES (1)")
        position = pair.source.value("SELECT pg_current_wal_flush_lsn()::text")
        pair.source.sql("INSERT INTO items VALUES (2)")
        pair.alter(f"SET (disable_at_lsn = '{position}')", "ENABLE")
        pair.target.wait_for("SELECT state, applied_lsn::text FROM trandb_subscriptions", [("disabled", position)])
        assert pair.target.sql("SELECT id FROM items") == [(1,)]
        pair.alter("ENABLE")
        pair.agree("items")
        pair.target.fails("22023", f"ALTER SUBSCRIPTION {pair.name} SET (disable_at_lsn = '{position}')")


def no_change_returns_to_its_source(lab):
    pair = Pair(lab, ITEMS, "CREATE TABLE outbox (id int PRIMARY KEY)")
    pair.target.sql("CREATE PUBLICATION back FOR TABLE items", "SELECT pg_create_logical_replication_slot('reader', 'pgoutput')")
    pair.source.sql(f"CREATE SUBSCRIPTION back CONNECTION '{pair.target.url}' PUBLICATION back WITH (copy_data = false)")

    def kinds(options=""):
        changes = f"pg_logical_slot_peek_binary_changes('reader', NULL, NULL, 'proto_version', '1', 'publication_names', 'back'{options})"
        return pair.target.value(f"SELECT string_agg(chr(get_byte(data, 0)), '') FROM {changes}")

    with pair.subscribed("copy_data = false"):
        pair.source.sql("INSERT INTO outbox VALUES (1)")
        pair.agree("outbox")
        pair.target.sql("INSERT INTO items VALUES (1, 'local')")
        pair.wait_for_error("has received from this database")
        pair.alter("SET (origin = none)")
        pair.agree("items", may_fail=True)

        pair.source.sql("UPDATE items SET name = 'first'", "UPDATE items SET name = 'second'")
        pair.agree("items", may_fail=True)
        eventually("the refusal", lambda: "would return to their publisher" in lab.postgres.logs())
        pair.source.sql("TRUNCATE items")
        pair.agree("items", may_fail=True)
        assert re.fullmatch("BRIC(BOR?U+C)+BOR?TC", kinds()), kinds()
        assert kinds(", 'origin', 'none'") == "BRIC"
    pair.source.sql("DROP SUBSCRIPTION back")
    pair.target.sql("SELECT pg_drop_replication_slot('reader')")


def a_loop_stays_refused_when_one_side_is_dropped(lab):
    pair = Pair(lab, ITEMS)
    pair.target.sql("CREATE PUBLICATION back FOR TABLE items", "INSERT INTO items VALUES (1)")
    back = f"CREATE SUBSCRIPTION back CONNECTION '{pair.target.url}' PUBLICATION back"
    with pair.subscribed("copy_data = false"):
        pair.source.sql(back)
        eventually("the refusal", lambda: 'the initial copy of table "items" would return' in lab.postgres.logs())
        pair.source.sql("DROP SUBSCRIPTION back", f"{back} WITH (copy_data = false)")
        pair.target.sql("INSERT INTO items VALUES (2)")
        pair.wait_for_error("has received from this database")
        pair.source.sql("DROP SUBSCRIPTION back")
        pair.target.sql("DELETE FROM items WHERE id = 2")
        errors = pair.status("apply_error_count")[0]
        eventually("two more attempts", lambda: pair.status("apply_error_count")[0] > errors + 1)
        assert pair.target.sql("SELECT id FROM items") == [(1,)]


@contextlib.contextmanager
def chain(lab, servers, is_ring):
    """Each database subscribes to the one before it."""
    databases = [server.create_database(f"link{next(lab.numbers)}") for server in servers]
    for database in databases:
        database.sql("CREATE TABLE items (id int PRIMARY KEY, n float8, at timestamptz DEFAULT now())", "CREATE PUBLICATION p FOR TABLE items")
    links = list(itertools.pairwise(databases + databases[:is_ring]))
    for publisher, subscriber in links:
        publisher.sql(f"SELECT pg_create_logical_replication_slot('{subscriber.name}', 'pgoutput')")
        subscriber.sql(f"CREATE SUBSCRIPTION {subscriber.name} CONNECTION '{publisher.url}' PUBLICATION p WITH (copy_data = false, create_slot = false)")
    yield databases
    for _, subscriber in links:
        subscriber.sql(f"DROP SUBSCRIPTION IF EXISTS {subscriber.name}")


def a_ring_stops_before_a_change_returns(lab):
    trandb, postgres = lab.cluster, lab.postgres
    rows = "INSERT INTO items VALUES (1, 1); DELETE FROM items; INSERT INTO items VALUES (2, 2)"
    for servers, change in [
        ([trandb, postgres, postgres], rows),
        ([trandb, postgres, postgres], "INSERT INTO items VALUES (1, 'NaN')"),
        ([trandb, postgres, postgres], "TRUNCATE items"),
        ([trandb, trandb, postgres], rows),
        ([trandb, postgres, trandb, postgres], rows),
    ]:
        with chain(lab, servers, True) as (first, *_):
            first.sql(change)
            first.wait_for("SELECT last_error ~ 'has received from this database' FROM trandb_subscriptions WHERE subname = current_database()")


def a_ring_stops_although_a_trigger_alters_each_change(lab):
    trandb, postgres = lab.cluster, lab.postgres
    for writer, altered in (0, "n"), (1, "n"), (0, "id"):
        with chain(lab, [trandb, postgres, postgres], True) as databases:
            databases[2].sql(
                f"CREATE FUNCTION alter_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN new.{altered} = new.{altered} + 1; RETURN new; END'",
                f"CREATE TRIGGER altering BEFORE {'INSERT' if altered == 'id' else 'UPDATE'} ON items FOR EACH ROW EXECUTE FUNCTION alter_row()",
            )
            if altered == "n":
                for database in databases:
                    database.sql("ALTER PUBLICATION p SET (publish = 'update')", "INSERT INTO items VALUES (1, 0)")
            for database in databases[0], databases[2]:
                database.sql("CREATE TABLE beats (id int PRIMARY KEY, n int)", "INSERT INTO beats VALUES (1, 0)")
            databases[2].sql("ALTER TABLE items ENABLE ALWAYS TRIGGER altering", "ALTER PUBLICATION p ADD TABLE beats")
            databases[0].sql(f"ALTER SUBSCRIPTION {databases[0].name} REFRESH PUBLICATION WITH (copy_data = false)")
            databases[writer].sql("UPDATE items SET n = 1" if altered == "n" else "INSERT INTO items VALUES (1, 0)")
            # The publisher's own transactions share the worker's commits with the circling one.
            def has_stopped(databases=databases):
                databases[2].sql(*["UPDATE beats SET n = n + 1"] * 10)
                return databases[0].value("SELECT last_error ~ 'has received from this database' FROM trandb_subscriptions WHERE subname = current_database()")

            eventually("the error", has_stopped, 120)


def a_long_chain_is_no_ring(lab):
    trandb, postgres = lab.cluster, lab.postgres
    for servers in [postgres, postgres, trandb, postgres], [trandb, postgres, trandb, postgres]:
        with chain(lab, servers, False) as (first, *_, last):
            first.sql("INSERT INTO items VALUES (1, 0)", *["UPDATE items SET n = n + 1", "UPDATE items SET at = NULL", "UPDATE items SET at = now()"] * 1500)
            last.wait_for("SELECT n FROM items", [(1500,)])


def local_writes_beside_a_chain_are_no_ring(lab):
    trandb, postgres = lab.cluster, lab.postgres
    with chain(lab, [trandb, postgres, trandb, postgres], False) as (first, _, third, last):

        def write(database, row):
            database.sql(f"INSERT INTO items VALUES ({row}, 0)", *[f"UPDATE items SET n = n + 1 WHERE id = {row}"] * 1000)

        with ThreadPoolExecutor() as pool:
            list(pool.map(write, [first, third], [1, 2]))
        last.wait_for("SELECT n FROM items", [(1000,), (1000,)])


def a_change_whose_origin_is_forgotten_does_not_return(lab):
    pair = Pair(lab, ITEMS)
    pair.target.sql("INSERT INTO items VALUES (1, 'first')", "CREATE PUBLICATION back FOR TABLE items")
    pair.source.sql("INSERT INTO items VALUES (1, 'first')")
    with pair.subscribed("copy_data = false, enabled = false"):
        pair.source.sql(f"CREATE SUBSCRIPTION back CONNECTION '{pair.target.url}' PUBLICATION back WITH (copy_data = false)")
        pair.target.sql("UPDATE items SET name = 'second'")
        pair.source.wait_for("SELECT name FROM items", [("second",)])
        pair.source.sql("DROP SUBSCRIPTION back")
        pair.target.sql("UPDATE items SET name = 'third'")
        pair.alter("ENABLE")
        pair.wait_for_error("has received from this database")
        assert pair.target.value("SELECT name FROM items") == "third"


def a_change_older_than_the_history_does_not_return(lab):
    cluster = lab.new_cluster(1, TRANDB_STORAGE__HISTORY_MS="1000")
    error = "SELECT last_error ~ 'too old to be checked' FROM trandb_subscriptions WHERE subname = current_database()"

    def delay_a_change(first, last):
        first.sql(f"ALTER SUBSCRIPTION {first.name} DISABLE", "INSERT INTO items VALUES (1, 1)")
        last.wait_for("SELECT n FROM items", [(1,)])
        [(lsn, time)] = first.sql("SELECT pg_current_wal_lsn()::text, now()::text")
        first.wait_for(f"SELECT bool_and(confirmed_flush_lsn >= '{lsn}') FROM pg_replication_slots WHERE database = current_database()")

        def is_gone():
            try:
                first.sql("UPDATE items SET n = 2", f"SET trandb.as_of = '{time}'", "TABLE items")
            except psycopg.Error:
                return True

        eventually("the end of the history", is_gone, 120)

    with chain(lab, [cluster, lab.postgres, lab.postgres], True) as (first, _, last):
        delay_a_change(first, last)
        first.sql(f"ALTER SUBSCRIPTION {first.name} ENABLE")
        first.wait_for(error)
        assert first.value("SELECT n FROM items") == 2

    with chain(lab, [cluster, lab.postgres], True) as (first, last):
        delay_a_change(first, last)
        last.sql(f"DROP SUBSCRIPTION {last.name}")
        first.sql("DELETE FROM items", f"ALTER SUBSCRIPTION {first.name} ENABLE")
        first.wait_for(error)
        assert first.sql("TABLE items") == []
        first.sql(f"ALTER SUBSCRIPTION {first.name} SET (origin = any)")
        first.wait_for("SELECT count(*) FROM items", [(1,)])


def a_slot_asks_a_publisher_with_the_latest_connection(lab):
    pair = Pair(lab, ITEMS)
    peek = "SELECT count(*) > 0 FROM pg_logical_slot_peek_binary_changes('reader', NULL, NULL, 'proto_version', '1', 'publication_names', 'p')"
    pair.source.sql(f"CREATE USER temporary REPLICATION PASSWORD '{PASSWORD}'")
    pair.target.sql("CREATE PUBLICATION p FOR TABLE items", "SELECT pg_create_logical_replication_slot('reader', 'pgoutput')")
    with pair.subscribed("copy_data = false", connection=pair.source.as_user("temporary").url):
        pair.source.sql("INSERT INTO items VALUES (1)")
        pair.agree("items")
        pair.alter(f"CONNECTION '{pair.source.url}'")
        pair.source.sql("DROP USER temporary")
        assert pair.target.value(peek)
    pair.target.fails("08006", peek)
    pair.target.sql("SELECT pg_drop_replication_slot('reader')")


def two_databases_exchange_changes_with_origin_none(lab):
    first, second = (lab.cluster.create_database(name) for name in ("east", "west"))
    for database in first, second:
        database.sql(ITEMS, "CREATE PUBLICATION p FOR TABLE items")
    for database, other in (first, second), (second, first):
        database.sql(f"CREATE SUBSCRIPTION {database.name} CONNECTION '{other.url}' PUBLICATION p WITH (origin = none, copy_data = false)")
    for number, (writer, reader) in enumerate([(first, second), (second, first)] * 2, 1):
        writer.sql(f"INSERT INTO items VALUES ({number})")
        reader.wait_for("SELECT count(*), max(last_error) FROM items, trandb_subscriptions", [(number, None)])
    for database in first, second:
        database.sql(f"DROP SUBSCRIPTION {database.name}")


def a_transaction_that_spills_is_atomic(lab):
    cluster = lab.new_cluster(1, TRANDB_TXN__SPILL_BYTES=str(1 << 20))
    pair = Pair(lab, ITEMS, cluster=cluster)
    with pair.subscribed("copy_data = false"):
        pair.source.sql(
            "INSERT INTO items SELECT n, repeat('x', 200) FROM generate_series(1, 24000) n;"
            "UPDATE items SET name = id WHERE id % 2 = 0; DELETE FROM items WHERE id % 3 = 0"
        )
        assert eventually("the rows", lambda: pair.target.value("SELECT count(*) FROM items")) == 16000
        pair.agree("items")
    cluster.kill()


def transactions_apply_once_across_kills(lab):
    cluster, postgres = lab.cluster, lab.postgres
    pair = Pair(
        lab,
        "CREATE TABLE accounts (id int PRIMARY KEY, balance int)",
        "CREATE TABLE history (id int, delta int); ALTER TABLE history REPLICA IDENTITY NOTHING",
    )
    pair.source.sql("INSERT INTO accounts SELECT generate_series(1, 2000), 0")
    script = lab.folder / "deposit.sql"
    script.write_text("\\set id random(1, 2000)\nBEGIN;\nUPDATE accounts SET balance = balance + 1 WHERE id = :id;\nINSERT INTO history VALUES (:id, 1);\nEND;")

    def start_load():
        command = [POSTGRES_BIN / "pgbench", "-n", "-c2", "-R50", "-T3600", "-f", script, pair.source.url]
        process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)
        lab.callback(kill, process)
        return process

    def advances():
        count = pair.source.value("SELECT count(*) FROM history")
        pair.target.wait_for(f"SELECT count(*) > {count} FROM history")
        assert pair.target.value("SELECT sum(balance) - (SELECT sum(delta) FROM history) FROM accounts") == 0

    start_load()
    with pair.subscribed():
        pair.catch_up()
        pair.target.wait_for("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel")
        for nodes in [*([node] for node in cluster.running()), cluster.running()]:
            advances()
            cluster.kill(*nodes)
            cluster.start(*nodes)
        advances()
        postgres.kill()
        pair.wait_for_error("08006")
        postgres.start()
        load = start_load()
        advances()
        kill(load)
        pair.source.wait_for("SELECT count(*) = 0 FROM pg_stat_activity WHERE application_name = 'pgbench'")
        pair.agree("accounts", "history")
        assert pair.status("last_error") == (None,)


if __name__ == "__main__":
    main(
        [
            values_survive_the_copy_and_the_stream,
            random_changes_agree_under_every_replica_identity,
            rows_are_found_by_keys_that_are_equal_but_not_identical,
            only_replica_row_triggers_fire,
            refresh_follows_filters_and_column_lists,
            a_conflict_stops_at_its_transaction_until_skipped_or_resolved,
            a_blocked_worker_keeps_its_connection_and_can_be_dropped,
            authenticates_and_verifies_certificates,
            only_superusers_see_the_password,
            copies_of_the_cluster_leave_the_slot_alone,
            a_promoted_standby_continues_once_enabled,
            a_slot_that_advances_before_its_first_use_is_a_gap,
            another_server_stops_it_until_the_connection_is_corrected,
            a_publisher_that_returns_to_a_copy_stops_it,
            a_publisher_that_returns_to_a_copy_between_two_initial_copies_stops_it,
            the_slot_of_another_server_is_applied_from_its_start,
            a_loop_stays_refused_when_one_side_is_dropped,
            a_ring_stops_before_a_change_returns,
            a_ring_stops_although_a_trigger_alters_each_change,
            a_change_older_than_the_history_does_not_return,
            a_long_chain_is_no_ring,
            local_writes_beside_a_chain_are_no_ring,
            a_change_whose_origin_is_forgotten_does_not_return,
            a_slot_asks_a_publisher_with_the_latest_connection,
            disables_itself_at_a_position,
            no_change_returns_to_its_source,
            two_databases_exchange_changes_with_origin_none,
            a_transaction_that_spills_is_atomic,
            transactions_apply_once_across_kills,
        ]
    )
