"""Moves databases from a real PostgreSQL with `trandb postgres`, and back."""

import contextlib
import json
import os
import re
import shlex
import shutil
import subprocess
import threading
import time
import types
from unittest.mock import patch

import psycopg

from tests.lab import PASSWORD, POSTGRES_BIN, ROOT, Database, eventually, main

from .moves import command, run

ICU = "TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US'"

SHOP = '''
CREATE TYPE size AS ENUM ('small', 'large');
CREATE TABLE items (id serial PRIMARY KEY, name text UNIQUE, size size, price numeric, weight float8, added timestamptz, tags text[],
    doc jsonb, image bytea, twice numeric GENERATED ALWAYS AS (price * 2) STORED);
INSERT INTO items (name, size, price, weight, added, tags, doc, image)
    SELECT (ARRAY['a', 'B', 'ä', E'\\\\.\\n'])[n % 4 + 1] || n, 'small', n / 7.0, n / 7.0, now(), ARRAY['x y', NULL], '{"a": 1.50}', '\\x00ff'
    FROM generate_series(1, 1100) n;
CREATE TABLE sales (id int GENERATED ALWAYS AS IDENTITY, day date, item int REFERENCES items, PRIMARY KEY (id, day)) PARTITION BY RANGE (day);
CREATE TABLE early_sales PARTITION OF sales FOR VALUES FROM (MINVALUE) TO ('2020-01-01');
CREATE TABLE late_sales PARTITION OF sales DEFAULT;
INSERT INTO sales (day, item) VALUES ('2019-01-01', 1), ('2021-01-01', 2);
CREATE TABLE "odd'; ""name" ("a, b" serial PRIMARY KEY);
INSERT INTO "odd'; ""name" DEFAULT VALUES;
CREATE UNLOGGED TABLE cache (n int);
CREATE MATERIALIZED VIEW totals AS SELECT 100 / count(*) AS share FROM sales;
CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN INSERT INTO public.cache VALUES (new.id); RETURN new; END$$;
CREATE TRIGGER note AFTER INSERT ON items FOR EACH ROW EXECUTE FUNCTION note();
SELECT lo_from_bytea(4000, convert_to(repeat('large', 220000), 'UTF8')), lo_create(4001);
'''


def owned_database(lab, name, options=""):
    lab.postgres.admin.sql(f"CREATE USER {name} REPLICATION PASSWORD '{PASSWORD}'")
    return lab.postgres.create_database(name, f"OWNER {name} {options}").as_user(name)


def assert_clean(lab, source):
    assert not source.sql("SELECT slot_name FROM pg_replication_slots WHERE database = current_database()")
    assert not source.sql("SELECT pubname FROM pg_publication")
    assert not lab.cluster.admin.sql("SELECT datname FROM pg_database WHERE datname ~ '^trandb_import'")


def follows_until_a_cutover(lab):
    source, target = owned_database(lab, "shop", ICU), Database(lab.cluster, "shop")
    lab.postgres.admin.sql("CREATE ROLE clerks", "CREATE ROLE clerk IN ROLE clerks", 'ALTER ROLE shop SET search_path = "a B", public')
    source.sql(SHOP, "GRANT SELECT ON items TO clerks", "ALTER DATABASE shop SET timezone = 'Asia/Tokyo'")
    run(lab, "import", source, "--follow", "--detach")

    with source.connect() as application:
        application.execute("INSERT INTO items (name) VALUES ('new'); DELETE FROM sales WHERE item = 1; SELECT lo_put(4001, 0, 'changed')")
        compared = json.loads(run(lab, "cutover", source, "--output", "json").stdout)
        assert len(compared) == 6 and {row["checksum"] for row in compared} == {"equal"}, compared
        with contextlib.suppress(psycopg.errors.ReadOnlySqlTransaction):
            application.execute("BEGIN READ WRITE; DELETE FROM sales")
            raise AssertionError("PostgreSQL accepts writes after the cutover")

    target.sql(f"ALTER ROLE shop LOGIN PASSWORD '{PASSWORD}'")
    target = target.as_user("shop")
    for query in "SELECT * FROM items ORDER BY name", "TABLE cache", "SELECT md5(lo_get(4000)), lo_get(4001)", "SHOW timezone", "SHOW search_path":
        assert target.sql(query) == source.sql(query), query
    assert target.value("SELECT has_table_privilege('clerk', 'items', 'SELECT')")
    assert target.value("TABLE totals") == 100
    assert target.value("INSERT INTO items (name) VALUES ('moved') RETURNING id") == 1102

    assert "warning" not in run(lab, "cutover", source, fails="unchanged in PostgreSQL").stderr
    source.sql("SELECT nextval('items_id_seq'), lo_put(4001, 0, 'late'); CREATE TABLE late (n int)")
    report = run(lab, "cutover", source, fails="already taken place").stderr
    assert all(f"\n  {name}\n" in report for name in ("sequence public.items_id_seq", "large objects", "CREATE TABLE public.late")), report
    assert target.value("SELECT nextval('items_id_seq')") == 1103
    assert PASSWORD not in lab.cluster.logs()
    assert_clean(lab, source)


def reverts_to_postgres_without_loss(lab):
    source, target = lab.postgres.create_database("trial"), Database(lab.cluster, "trial")
    source.sql(SHOP)
    run(lab, "import", source, "--follow", "--detach")
    run(lab, "revert", source, fails="needs a cutover with --way-back")
    run(lab, "cutover", source, "--way-back", lab.cluster.admin.url, fails="does not lead to the database trial")
    source.sql("UPDATE items SET price = 1 WHERE id = 1")
    run(lab, "cutover", source, "--way-back", target.url)

    target.sql("INSERT INTO items (name) VALUES ('moved'); DELETE FROM sales WHERE item = 1; SELECT lo_put(4001, 0, 'changed')")
    target.sql("CREATE TABLE later (n int); INSERT INTO later VALUES (1)")
    run(lab, "revert", source, fails="create public.later in PostgreSQL\ntrandb: nothing was reverted")
    source.fails("25006", "DELETE FROM cache")
    target.sql("INSERT INTO items (name) VALUES ('last')")
    source.sql("CREATE TABLE later (n int)")
    run(lab, "revert", source)

    target.fails("25006", "DELETE FROM later")
    for query in "SELECT * FROM items ORDER BY id", "SELECT * FROM cache ORDER BY n", "TABLE sales", "TABLE later", "SELECT lo_get(4001)":
        assert source.sql(query) == target.sql(query), query
    assert source.value("TABLE totals") == 100
    assert source.value("INSERT INTO items (name) VALUES ('back') RETURNING id") > target.value("SELECT max(id) FROM items")
    assert not source.sql("TABLE pg_subscription") and not target.sql("TABLE pg_publication")
    assert_clean(lab, source)
    assert_clean(lab, target)


def the_examples_of_the_manual_work(lab):
    page = (ROOT / "docs/sql/moving-from-postgresql.md").read_text()
    move, way_back = re.findall(r"```sh\n(.*?)```", page, re.DOTALL)
    trandb = shlex.join(map(str, lab.cluster.command("--yes")))
    addresses = ",".join(f"127.0.0.1:{port}" for port in lab.cluster.ports)

    def run_example(script, source):
        script = re.sub(r"postgresql://admin:[^']*", Database(lab.cluster, source.name).url, script)
        script = re.sub(r"postgresql://\w+@db.example.com/shop", source.url.replace(f":{PASSWORD}", ""), script)
        script = f'trandb() {{ {trandb} "$@" --pg {addresses}; }}\n{script.replace("battery staple", PASSWORD)}'
        subprocess.run(["bash", "-e", "-c", script], env=os.environ | {"PGPASSWORD": PASSWORD}, check=True, timeout=900)

    owned, reverted = owned_database(lab, "manual"), lab.postgres.create_database("manual_reverted")
    for source in owned, reverted:
        source.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (7)")
    run_example(move, owned)
    assert Database(lab.cluster, owned.name).value("TABLE t") == 7
    owned.fails("25006", "DELETE FROM t")

    run(lab, "import", reverted, "--follow", "--detach")
    run_example(way_back, reverted)
    Database(lab.cluster, reverted.name).fails("25006", "DELETE FROM t")
    assert reverted.value("DELETE FROM t RETURNING id") == 7


def moved_with_a_way_back(lab, name, schema):
    source, target = lab.postgres.create_database(name), Database(lab.cluster, name)
    source.sql(schema)
    run(lab, "import", source, "--follow", "--detach")
    return source, target, run(lab, "cutover", source, "--way-back", target.url).stderr


def abort_does_not_bypass_the_way_back(lab):
    source, target, _ = moved_with_a_way_back(lab, "undecided", "CREATE TABLE t (id serial PRIMARY KEY)")
    name = source.value("SELECT subname FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid WHERE datname = 'undecided'")
    # A cutover that is killed after its commit point leaves this state.
    source.sql(f"ALTER SUBSCRIPTION {name} DISABLE")
    run(lab, "cutover", source, fails="already taken place")
    target.sql("INSERT INTO t DEFAULT VALUES")
    source.wait_for("TABLE t", [(1,)])

    run(lab, "abort", source, fails="run `trandb postgres revert`")
    source.sql(f"DROP SCHEMA {name.removesuffix('_back')} CASCADE")
    run(lab, "revert", source, fails="may lack changes of TranDB")
    run(lab, "abort", source)
    assert_clean(lab, source)


def a_revert_names_what_it_would_lose(lab):
    function = "CREATE OR REPLACE FUNCTION price() RETURNS int LANGUAGE sql AS 'SELECT {}'"
    source, target, _ = moved_with_a_way_back(lab, "drifted", f"{SHOP}; {function.format(1)}; GRANT SELECT ON cache TO PUBLIC")
    migration = [function.format(2), "CREATE UNIQUE INDEX one ON cache (n)", "REVOKE SELECT ON cache FROM PUBLIC", "DROP TABLE early_sales"]
    target.sql(*migration)
    report = run(lab, "revert", source, fails="the schemas differ").stderr
    for finding in "public.price(), kind", "public.cache, unique indexes", "public.cache, privileges", "public.sales, partitions":
        assert finding in report, report

    source.sql(*migration, "CREATE TABLE later (n int); INSERT INTO later VALUES (1); SELECT lo_create(7)")
    target.sql("CREATE TABLE later (n int); INSERT INTO later VALUES (2)")
    run(lab, "revert", source, fails="since the cutover:\n  public.later\n  large objects\n")
    source.sql("DELETE FROM later; SELECT lo_unlink(7)")
    with target.connect() as writer, writer.transaction():
        writer.execute("SELECT lo_create(8)")
        run(lab, "revert", source, "--wait", "10s", fails=f"process {writer.info.backend_pid} is still open in TranDB")
    target.sql("DROP TABLE cache; CREATE TABLE cache (n int CONSTRAINT one UNIQUE); INSERT INTO cache VALUES (5)")
    run(lab, "revert", source, "--allow-schema-differences")
    assert source.sql("SELECT * FROM later, cache, lo_get(8)") == [(2, 5, b"")]


def a_revert_compares_whole_definitions(lab):
    schema = """
        CREATE TABLE t (id serial PRIMARY KEY, n int DEFAULT 1 CONSTRAINT small CHECK (n < 5), m int, label varchar(9), other int CONSTRAINT link REFERENCES t);
        CREATE INDEX partial ON t (id) WHERE n > 1; CREATE INDEX plain ON t (n); CREATE VIEW v AS SELECT id FROM t WHERE n > 1;
        CREATE ROLE defined_reader; GRANT SELECT ON t TO defined_reader; CREATE POLICY p ON t USING (n > 1); CREATE POLICY q ON t USING (true);
        CREATE DOMAIN few AS int CONSTRAINT low CHECK (VALUE < 3); CREATE INDEX two ON t ((n + 1), (m + 1));
        CREATE INDEX words ON t USING gin (setweight(to_tsvector('english', label), 'A'));
        CREATE TRIGGER lazy BEFORE UPDATE ON t FOR EACH ROW WHEN (old.n > 1 AND old.label IN ('a', 'b') AND old.* IS DISTINCT FROM new.*)
            EXECUTE FUNCTION suppress_redundant_updates_trigger();
        CREATE TABLE names (name text COLLATE "en-x-icu" DEFAULT '' PRIMARY KEY); INSERT INTO names VALUES ('a'), ('B')"""
    source, target, _ = moved_with_a_way_back(lab, "defined", schema)
    assert target.value("SELECT min(name) FROM names") == "a"
    migration = {
        "public.v, query": "CREATE OR REPLACE VIEW v AS SELECT id FROM t WHERE n > 2 AND label IN ('a', 'b')",
        "default or generation of n": "ALTER TABLE t ALTER n SET DEFAULT 2, ALTER label SET DEFAULT 'a'",
        "check small": "ALTER TABLE t DROP CONSTRAINT small, ADD CONSTRAINT small CHECK (n BETWEEN 0 AND 6)",
        "predicate of public.partial": "DROP INDEX partial; CREATE INDEX partial ON t (id) WHERE m > 1",
        "public.plain, table, columns": "DROP INDEX plain; CREATE INDEX plain ON t (m)",
        "foreign keys": "ALTER TABLE t DROP CONSTRAINT link, ADD CONSTRAINT link FOREIGN KEY (other) REFERENCES t ON DELETE CASCADE",
        "public.few, check low": "ALTER DOMAIN few DROP CONSTRAINT low; ALTER DOMAIN few ADD CONSTRAINT low CHECK (VALUE < 4)",
        "keys of public.two": "DROP INDEX two; CREATE INDEX two ON t ((n + 1), (m + 2))",
        "WHEN of lazy": """CREATE OR REPLACE TRIGGER lazy BEFORE UPDATE ON t FOR EACH ROW
            WHEN (old.n > 2 AND old.label IN ('a', 'b') AND old.* IS DISTINCT FROM new.*) EXECUTE FUNCTION suppress_redundant_updates_trigger()""",
        "security_invoker": "ALTER VIEW v SET (security_invoker)",
        "USING of p": "ALTER POLICY p ON t USING (n >= 1)",
        "roles of policies": "ALTER POLICY q ON t TO defined_reader",
        "label, collation": 'ALTER TABLE t ADD COLUMN sorted_label text COLLATE "C"',
        "increment": "ALTER SEQUENCE t_id_seq INCREMENT 2",
        "default privileges": "ALTER DEFAULT PRIVILEGES GRANT SELECT ON TABLES TO defined_reader",
    }
    target.sql(*migration.values())
    report = run(lab, "revert", source, fails="the schemas differ").stderr
    assert not [finding for finding in migration if finding not in report], report
    source.sql(*migration.values())
    assert "warning" not in run(lab, "revert", source).stderr


def a_revert_can_overwrite_what_postgres_cannot_apply(lab):
    schema = "CREATE TABLE log (n int, doc json); ALTER TABLE log REPLICA IDENTITY FULL; INSERT INTO log VALUES (1, '{}')"
    source, target, report = moved_with_a_way_back(lab, "stuck", schema)
    assert "public.log would stop the way back" in report, report
    target.sql("UPDATE log SET n = 2")
    run(lab, "revert", source, "--wait", "3s", fails="--overwrite")
    run(lab, "revert", source, "--overwrite")
    assert source.sql("SELECT n FROM log") == [(2,)]
    assert_clean(lab, target)


def a_move_continues_after_switchovers(lab):
    first, second = lab.new_cluster(1), lab.new_cluster(1)
    on = {cluster: types.SimpleNamespace(cluster=cluster) for cluster in (first, second)}
    source = lab.postgres.create_database("switched")
    source.sql("CREATE TABLE t (id serial PRIMARY KEY)")
    run(on[first], "import", source, "--follow", "--detach")
    second.trandb("standby", "start", f"127.0.0.1:{first.native[0]}", "--plaintext", "--primary-user", "admin", "--primary-password-file", first.folder / "password")
    second.trandb("standby", "switchover", "--yes")
    target = Database(second, "switched")
    assert Database(first, "switched").value("SELECT state FROM trandb_subscriptions") == "suspended"
    target.sql(f"ALTER SUBSCRIPTION {target.value('SELECT subname FROM trandb_subscriptions')} ENABLE")
    run(on[second], "cutover", source, "--way-back", target.url)

    first.trandb("standby", "switchover", "--yes")
    Database(first, "switched").sql("INSERT INTO t DEFAULT VALUES")
    run(on[first], "revert", source, fails="has lost the slot")
    run(on[first], "revert", source, "--overwrite")
    assert source.sql("INSERT INTO t DEFAULT VALUES", "SELECT count(*) FROM t") == [(2,)]
    for cluster in on:
        cluster.kill()


def a_copy_of_the_source_is_not_taken_for_it(lab):
    postgres, copy = lab.new_postgres(), lab.new_postgres()
    source = postgres.create_database("cloned")
    run(lab, "import", source, "--follow", "--detach")
    copy.kill()
    shutil.rmtree(copy.data)
    subprocess.run([POSTGRES_BIN / "pg_basebackup", "-d", source.url, "-D", copy.data, "-c", "fast"], check=True, user=copy.OWNER, cwd=copy.folder)
    copy.start()
    Database(lab.cluster, "cloned").wait_for("SELECT state FROM trandb_subscriptions", [("streaming",)])
    for action in "cutover", "abort":
        run(lab, action, Database(copy, "cloned"), fails="this one is a copy")
    run(lab, "cutover", source)
    for server in postgres, copy:
        server.kill()


def indexes_are_built_under_the_settings_of_the_database(lab):
    source, target = lab.postgres.create_database("zoned"), Database(lab.cluster, "zoned")
    source.sql("ALTER DATABASE zoned SET timezone = 'Asia/Tokyo'", "ALTER DATABASE zoned SET app.days = 10")
    source.sql("""CREATE FUNCTION due(timestamptz) RETURNS date IMMUTABLE LANGUAGE sql AS $$SELECT $1::date + coalesce(current_setting('app.days', true), '0')::int$$;
        CREATE TABLE t (at timestamptz PRIMARY KEY); CREATE INDEX ON t (due(at)); INSERT INTO t VALUES ('2024-01-01 20:00+00');
        CREATE ROLE first; CREATE ROLE second; SELECT lo_create(9); GRANT SELECT ON LARGE OBJECT 9 TO first WITH GRANT OPTION;
        SET ROLE first; GRANT SELECT ON LARGE OBJECT 9 TO second""")
    lab.cluster.admin.sql("ALTER ROLE admin SET timezone = 'America/Lima'")
    run(lab, "import", source, "--follow", "--detach")
    lab.cluster.admin.sql("ALTER ROLE admin RESET timezone")
    source.sql("INSERT INTO t VALUES ('2024-01-01 21:00+00')")
    run(lab, "cutover", source)
    assert target.sql("SET enable_seqscan = off", "SELECT count(*) FROM t WHERE due(at) = '2024-01-12'") == [(2,)]
    assert "second=r/first" in target.value("SELECT lomacl::text FROM pg_largeobject_metadata")


def keeps_the_settings_of_the_server(lab):
    settings = {
        "timezone": "Europe/Berlin", "datestyle": "ISO, DMY", "search_path": '"a B", public',
        "default_text_search_config": "pg_catalog.german", "default_transaction_isolation": "serializable",
    }
    postgres = lab.new_postgres(idle_session_timeout="1s", **settings)
    source, target = postgres.create_database("berlin"), Database(lab.cluster, "berlin")
    source.sql(
        "CREATE TABLE t (at timestamptz PRIMARY KEY); INSERT INTO t VALUES ('2020-03-02 00:30')",
        "CREATE MATERIALIZED VIEW days AS SELECT at::date FROM t",
    )
    for action, *options in ("import", "--follow", "--detach"), ("cutover",):
        run(lab, action, source, *options)
        for query in "TABLE days", "SELECT to_tsvector('Häuser'), '01/02/2020'::date", *(f"SHOW {name}" for name in settings):
            assert target.sql(query) == source.sql(query), (action, query)
    postgres.kill()


def keeps_amounts_of_money_or_refuses_them(lab):
    for locale, refusal in ("ja_JP", "column price of public.t"), ("de_DE", None):
        subprocess.run(["localedef", "-i", locale, "-f", "UTF-8", lab.folder / f"{locale}.UTF-8"], check=True)
        with patch.dict(os.environ, LOCPATH=str(lab.folder)):
            postgres = lab.new_postgres(lc_monetary=f"{locale}.UTF-8")
        source = postgres.create_database("prices")
        source.sql("CREATE TABLE t (price money DEFAULT '1500'); INSERT INTO t DEFAULT VALUES")
        assert "lc_monetary is not imported" in run(lab, "import", source, fails=refusal).stderr
        postgres.kill()
    assert Database(lab.cluster, "prices").sql("INSERT INTO t DEFAULT VALUES", "SELECT price::numeric FROM t") == [(1500,), (1500,)]


def a_cutover_names_differing_rows_and_copies_a_recreated_table(lab):
    source, target = owned_database(lab, "mistakes"), Database(lab.cluster, "mistakes")
    source.sql(*(f"CREATE TABLE {table} (id int PRIMARY KEY, n int); INSERT INTO {table} VALUES (1), (2)" for table in "ab"))
    run(lab, "import", source, "--follow", "--detach")
    target.sql("DROP TABLE a", "CREATE TABLE a (id int PRIMARY KEY, n int)")
    run(lab, "cutover", source, fails="public.a, owner: only PostgreSQL has mistakes")
    target.sql("ALTER TABLE a OWNER TO mistakes", "UPDATE b SET n = 0", "UPDATE b SET id = 3 WHERE id = 1")
    report = run(lab, "cutover", source, fails="checksums differ\ntrandb: no cutover took place").stderr
    assert "stopping writes" not in report, report
    for finding in "(id)=(1) is missing in TranDB", "(id)=(2) differs", "(id)=(3) is only in TranDB":
        assert f"public.b: {finding}" in report, report

    target.sql("DELETE FROM b", "INSERT INTO b VALUES (1), (2)", f"ALTER SUBSCRIPTION {target.value('SELECT subname FROM trandb_subscriptions')} DISABLE")
    assert "warning" not in run(lab, "cutover", source).stderr
    assert target.sql("SELECT id FROM a ORDER BY 1") == [(1,), (2,)]


def a_change_after_the_comparison_stops_the_cutover(lab):
    def cutover_beside(change):
        with source.connect() as blocker:
            # The fence waits for this lock, and the comparison does not.
            blocker.execute("BEGIN; LOCK t IN ROW EXCLUSIVE MODE")
            cutover = subprocess.Popen(command(lab.cluster, "cutover", source), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
            source.wait_for("SELECT count(*) > 0 FROM pg_locks WHERE relation = 't'::regclass AND NOT granted")
            change(blocker)
            blocker.execute("COMMIT")
        report = cutover.communicate()[0]
        assert cutover.returncode and "no cutover took place" in report, report
        return report

    source, target = owned_database(lab, "strays"), Database(lab.cluster, "strays")
    source.sql("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
    run(lab, "import", source, "--follow", "--detach")
    assert "(id)=(1) is missing in TranDB" in cutover_beside(lambda _: target.sql("DELETE FROM t"))
    target.sql("INSERT INTO t VALUES (1)")
    assert "has changed during the cutover" in cutover_beside(lambda blocker: blocker.execute("ALTER TABLE t ALTER id TYPE int USING id * 100"))
    target.sql("UPDATE t SET id = 100")
    assert "warning" not in run(lab, "cutover", source, "--allow-schema-changes").stderr
    assert not target.sql("TABLE pg_publication")


def keeps_literals_grantors_floats_and_results_in_the_time_zone(lab):
    source, target = lab.postgres.create_database("legacy"), Database(lab.cluster, "legacy")
    source.sql("ALTER DATABASE legacy SET timezone = 'Asia/Tokyo'", "CREATE ROLE manager; CREATE ROLE contractor")
    source.sql(
        "CREATE FUNCTION day_of(timestamptz) RETURNS date IMMUTABLE LANGUAGE sql AS 'SELECT $1::date'; CREATE DOMAIN amounts AS real[]",
        r"""CREATE TABLE events (id real PRIMARY KEY, more amounts DEFAULT '{225735.625}', folder text DEFAULT 'C:\data',
            at timestamptz DEFAULT '2024-01-02 03:00', day date GENERATED ALWAYS AS (public.day_of(at)) STORED CHECK (day = '2024-01-02'))""",
        "CREATE UNLOGGED TABLE cache (LIKE events INCLUDING ALL); INSERT INTO events VALUES (225735.625); INSERT INTO cache VALUES (1)",
        "GRANT SELECT ON events TO manager WITH GRANT OPTION; SET ROLE manager; GRANT SELECT ON events TO contractor; RESET ROLE",
        "ALTER DATABASE legacy SET standard_conforming_strings = off",
    )
    run(lab, "import", source, "--follow", "--detach", "--skip-unsupported")
    source.sql("INSERT INTO events VALUES (2)")
    run(lab, "cutover", source)
    assert target.value("INSERT INTO events VALUES (3) RETURNING folder") == "C:\\data"
    assert not target.sql("REVOKE SELECT ON events FROM manager CASCADE", "SELECT 1 WHERE has_table_privilege('contractor', 'events', 'SELECT')")


def a_cutover_notices_a_rewrite_and_survives_the_loss_of_trandb(lab):
    source = owned_database(lab, "converted")
    source.sql("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 1)")
    run(lab, "import", source, "--follow", "--detach")
    source.sql("VACUUM FULL t")
    with source.connect() as writer, writer.transaction(force_rollback=True):
        writer.execute("SELECT lo_create(0)")
        cutover = subprocess.Popen(command(lab.cluster, "cutover", source, "--verify-first"), stderr=subprocess.PIPE, text=True)
        source.wait_for("SELECT count(*) > 0 FROM pg_trigger")
        lab.cluster.kill()
    report = cutover.communicate(timeout=120)[1]
    lab.cluster.start()
    assert "no cutover took place" in report, report

    source.sql("INSERT INTO t VALUES (2, 2)", "ALTER TABLE t ALTER n TYPE int USING n * 100")
    run(lab, "cutover", source, fails="since the import:\n  columns of public.t")
    run(lab, "abort", source)


def refuses_a_privileged_namesake_and_a_generated_key(lab):
    source = owned_database(lab, "boss")
    source.sql("CREATE TABLE t (n int, id int GENERATED ALWAYS AS (n + 1) STORED PRIMARY KEY)")
    lab.cluster.admin.sql("CREATE ROLE boss BYPASSRLS")
    problems = json.loads(run(lab, "import", source, "--check", "--follow", "--output", "json", fails="more privileged").stdout)
    assert [problem["object"] for problem in problems] == ["public.t", 'role "boss"'], problems

    lab.cluster.admin.sql("ALTER ROLE boss RENAME TO chief")
    lab.postgres.admin.sql("ALTER ROLE boss CONNECTION LIMIT 20")
    run(lab, "import", source)
    assert lab.cluster.admin.value("SELECT rolconnlimit FROM pg_roles WHERE rolname = 'boss'") == 20


def lists_problems_before_it_changes_anything(lab):
    source, target = owned_database(lab, "rules"), Database(lab.cluster, "rules")
    source.sql("CREATE TABLE t (n int, r regclass DEFAULT 'pg_class', a regtype[] DEFAULT array[23]::oid[])")
    source.sql("INSERT INTO t VALUES (1), (1); CREATE RULE keep AS ON DELETE TO t DO INSTEAD NOTHING")
    problems = json.loads(run(lab, "import", source, "--check", "--follow", "--output", "json", fails="replica identity").stdout)
    assert [(problem["object"][:16], problem["skippable"]) for problem in problems] == [("public.t", False), ("CREATE RULE keep", True)], problems
    lab.postgres.admin.sql("CREATE ROLE namesake IN ROLE rules")
    lab.cluster.admin.sql("CREATE ROLE namesake")
    run(lab, "import", source, fails='GRANT "rules" TO "namesake"')
    assert not lab.cluster.admin.sql("SELECT 1 FROM pg_database WHERE datname = 'rules' UNION SELECT 1 FROM pg_roles WHERE rolname = 'rules'")
    assert_clean(lab, source)

    run(lab, "import", source, "--skip-unsupported", "--no-owner")
    run(lab, "import", source, fails="exists in TranDB")
    run(lab, "cutover", source, fails="--follow")
    run(lab, "verify", source)
    target.sql("UPDATE t SET n = 2")
    run(lab, "verify", source, fails="checksums differ")


def the_check_names_missing_rights(lab):
    lab.postgres.admin.sql(f"CREATE USER plain PASSWORD '{PASSWORD}'")
    source = lab.postgres.create_database("unowned").as_user("plain")
    report = run(lab, "import", source, "--follow", "--check", fails="it needs the attribute REPLICATION")
    assert "the user needs CREATE on it" in report.stdout + report.stderr
    run(lab, "import", source, "--check")


def compares_the_schema(lab):
    source = lab.postgres.create_database("every_kind")
    source.sql((ROOT / "tests/postgres/catalogs/schema.sql").read_text())
    for table in "animals", "birds", "every_type", "shards_0", "shop.addresses", "shop.bookings":
        source.sql(f"ALTER TABLE {table} REPLICA IDENTITY FULL")
    assert "differ" not in run(lab, "import", source, "--follow", "--detach").stderr
    assert "compare" not in run(lab, "cutover", source, "--verify-first").stderr

    # The view is left out, because its column has no type in TranDB.
    source = lab.postgres.create_database("with_xml")
    source.sql("CREATE VIEW v AS SELECT '<a/>'::xml AS x")
    assert "public.v, kind, persistence and row security: only PostgreSQL has" in run(lab, "import", source, "--skip-unsupported").stderr


def follows_a_truncation_that_cascades_to_partitions(lab):
    source, target = lab.postgres.create_database("cascade"), Database(lab.cluster, "cascade")
    source.sql("""
        CREATE TABLE items (id int PRIMARY KEY);
        CREATE TABLE sales (id int PRIMARY KEY, item int REFERENCES items) PARTITION BY RANGE (id);
        CREATE TABLE early PARTITION OF sales FOR VALUES FROM (0) TO (10) PARTITION BY HASH (id);
        CREATE TABLE earliest PARTITION OF early FOR VALUES WITH (MODULUS 1, REMAINDER 0);
        CREATE TABLE late PARTITION OF sales DEFAULT;
        CREATE TABLE refunds (sale int PRIMARY KEY REFERENCES sales) PARTITION BY RANGE (sale);
        INSERT INTO items VALUES (1);
        INSERT INTO sales VALUES (1, 1), (11, 1)""")
    run(lab, "import", source, "--follow", "--detach")
    source.sql("TRUNCATE items CASCADE; INSERT INTO items VALUES (2); INSERT INTO sales VALUES (2, 2)", "TRUNCATE sales CASCADE; INSERT INTO sales VALUES (3, 2)")
    run(lab, "cutover", source)
    assert target.sql("TABLE sales") == [(3, 2)]


def refuses_replica_triggers_and_shows_no_password(lab):
    source = lab.postgres.create_database("remote")
    source.sql(
        "CREATE FOREIGN DATA WRAPPER w; CREATE SERVER s FOREIGN DATA WRAPPER w",
        f"CREATE USER MAPPING FOR admin SERVER s OPTIONS (password '{PASSWORD}')",
        "CREATE TABLE t (id int PRIMARY KEY); CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN new; END'",
        *(f"CREATE TRIGGER {name} AFTER INSERT ON t FOR EACH ROW EXECUTE FUNCTION f()" for name in "abc"),
        "ALTER TABLE t ENABLE ALWAYS TRIGGER a, ENABLE REPLICA TRIGGER b",
    )
    options = "--follow", "--detach", "--skip-unsupported", "--output", "json"
    problems = json.loads(run(lab, "import", source, *options, fails="CREATE USER MAPPING FOR admin").stdout)
    assert [problem["object"] for problem in problems if not problem["skippable"]] == ["trigger a on public.t", "trigger b on public.t"], problems
    assert "CREATE USER MAPPING FOR admin" in run(lab, "import", source, "--skip-unsupported").stderr


def a_failed_cutover_leaves_postgres_writable(lab):
    source, target = owned_database(lab, "busy", "TEMPLATE template0 ENCODING LATIN1"), Database(lab.cluster, "busy")
    source.sql("CREATE TABLE a (n int PRIMARY KEY); CREATE TABLE b (n int PRIMARY KEY, city text DEFAULT 'Malmö')")
    run(lab, "import", source, "--follow", "--detach")
    with source.connect() as writer, writer.transaction():
        writer.execute("INSERT INTO b VALUES (1)")
        run(lab, "cutover", source, "--wait", "15s", fails="no cutover took place")
        writer.execute("INSERT INTO a VALUES (1)")
    target.wait_for("SELECT * FROM a, b", [(1, 1, "Malmö")])
    with source.as_user("admin").connect() as writer, writer.transaction(force_rollback=True):
        writer.execute("SELECT lo_create(0)")
        run(lab, "cutover", source, "--wait", "5s", fails=f"process {writer.info.backend_pid} is still open")

    source.sql("ALTER DATABASE busy SET timezone = 'Asia/Tokyo'")
    run(lab, "cutover", source, fails='SET "TimeZone" TO')
    source.sql("ALTER DATABASE busy RESET timezone")

    source.sql("CREATE TABLE c (n int); INSERT INTO c VALUES (3)")
    run(lab, "cutover", source, fails="since the import:\n  ALTER TABLE public.c OWNER TO busy\n  CREATE TABLE public.c\n  columns of public.c\ntrandb:")
    run(lab, "cutover", source, "--allow-schema-changes", fails="public.c is not imported")
    target.sql("CREATE TABLE c (n int); ALTER TABLE c OWNER TO busy; INSERT INTO a VALUES (2)")
    run(lab, "cutover", source, "--allow-schema-changes", "--verify-first", fails="differ\ntrandb: no cutover took place")
    with source.connect() as writer, writer.transaction():
        writer.execute("INSERT INTO b VALUES (2)")
        run(lab, "cutover", source, "--allow-schema-changes", "--verify-first", "--wait", "15s", fails="writers of public.b")
    run(lab, "cutover", source, "--allow-schema-changes", fails="public.a: (n)=(2) is only in TranDB")
    target.sql("DELETE FROM a WHERE n = 2")
    run(lab, "cutover", source, "--allow-schema-changes")
    assert target.value("TABLE c") == 3

    source.fails("25006", "TRUNCATE a")
    run(lab, "abort", source)
    source.sql("TRUNCATE a")
    assert not source.sql("TABLE pg_trigger")
    assert_clean(lab, source)


@contextlib.contextmanager
def pgbench(lab, database):
    """Runs TPC-B and changes large values, and connects again after each failure."""
    script, stop = lab.folder / "documents.sql", threading.Event()
    script.write_text("\\set n random(1, 6)\nUPDATE documents SET n = n + 1, body = CASE n % 3 WHEN 0 THEN body || n ELSE body END WHERE id = :n;\n")

    def work():
        while not stop.wait(0.1):
            options = ["-n", "-c2", "-R20", "-T2", "-btpcb-like@10", f"-f{script}@1"]
            subprocess.run([POSTGRES_BIN / "pgbench", *options, database.url], capture_output=True, timeout=300)

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def survive_kills(lab, subscriber):
    def advances():
        count = subscriber.value("SELECT count(*) FROM pgbench_history")
        subscriber.wait_for(f"SELECT count(*) > {count} + 30 FROM pgbench_history")

    for server, nodes in [(lab.cluster, [0]), (lab.postgres, []), (lab.cluster, [1]), (lab.cluster, [2])]:
        advances()
        server.kill(*nodes)
        time.sleep(2)
        server.start(*nodes)
        subscriber.wait_for("SELECT count(*) > 0 FROM pgbench_history")
    advances()


def moves_in_and_out_under_load_and_kills(lab):
    source, target = lab.postgres.create_database("bank", ICU).through(0), Database(lab.cluster, "bank")
    subprocess.run([POSTGRES_BIN / "pgbench", "-iq", source.url], check=True, capture_output=True)
    source.sql(
        "ALTER TABLE pgbench_history REPLICA IDENTITY FULL",
        'CREATE TABLE documents (title text COLLATE "sv-x-icu" PRIMARY KEY, id int, n int, body text)',
        """INSERT INTO documents SELECT title, id, 0, (SELECT string_agg(md5(title || n), '') FROM generate_series(1, 10000) n)
           FROM unnest('{Öl,zebra,Ärta,apa,Åka,Zink}'::text[]) WITH ORDINALITY t(title, id)""",
    )
    log = lab.folder / "import.log"
    with pgbench(lab, source), open(log, "w") as output:
        importer = subprocess.Popen(command(lab.cluster, "import", source, "--follow"), stdout=output, stderr=output)
        lab.callback(importer.kill)

        def reports(text, times=1):
            assert importer.poll() is None, log.read_text()
            return log.read_text().count(text) >= times

        for attempt, (server, nodes) in enumerate([(lab.cluster, [0]), (lab.postgres, [])], 1):
            eventually("the copy", lambda: reports("copied public.documents", attempt) or reports("following"))
            server.kill(*nodes)
            server.start(*nodes)
        eventually("the end of the copy", lambda: reports("following"), 900)
        survive_kills(lab, target)
        report = run(lab, "cutover", source, "--wait", "3m").stderr
        assert "will be compared while writes are paused" not in report, report
        print(re.search("writes were paused.*", report)[0])
        assert importer.wait(60) == 0, log.read_text()

    back = lab.postgres.create_database("back", ICU)
    schema = subprocess.run([POSTGRES_BIN / "pg_dump", "--schema-only", target.url], check=True, stdout=subprocess.PIPE).stdout
    subprocess.run([POSTGRES_BIN / "psql", "-Xq", "--set=ON_ERROR_STOP=1", back.url], input=schema, check=True, stdout=subprocess.DEVNULL)
    target.sql("CREATE PUBLICATION everything FOR ALL TABLES")
    with pgbench(lab, target):
        nodes = ",".join(f"127.0.0.1:{port}" for port in lab.cluster.ports)
        back.sql(f"CREATE SUBSCRIPTION back CONNECTION 'postgresql://admin:{PASSWORD}@{nodes}/bank' PUBLICATION everything")
        back.wait_for("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel", seconds=600)
        survive_kills(lab, back)
    target.sql("INSERT INTO documents (title) VALUES ('last')")
    back.wait_for("SELECT true FROM documents WHERE title = 'last'")

    run(lab, "verify", back, "--database", "bank")
    assert back.sql("SELECT title FROM documents ORDER BY 1") == target.sql("SELECT title FROM documents ORDER BY 1")
    assert back.value("SELECT (SELECT sum(abalance) FROM pgbench_accounts) = (SELECT sum(delta) FROM pgbench_history)")


if __name__ == "__main__":
    main([follows_until_a_cutover, lists_problems_before_it_changes_anything, a_failed_cutover_leaves_postgres_writable,
          keeps_the_settings_of_the_server, keeps_amounts_of_money_or_refuses_them, a_cutover_names_differing_rows_and_copies_a_recreated_table,
            a_change_after_the_comparison_stops_the_cutover,
          keeps_literals_grantors_floats_and_results_in_the_time_zone, reverts_to_postgres_without_loss,
          abort_does_not_bypass_the_way_back, the_examples_of_the_manual_work,
            a_revert_names_what_it_would_lose,
            a_revert_compares_whole_definitions,
            a_revert_can_overwrite_what_postgres_cannot_apply,
            a_move_continues_after_switchovers,
            a_copy_of_the_source_is_not_taken_for_it,
            indexes_are_built_under_the_settings_of_the_database,
          a_cutover_notices_a_rewrite_and_survives_the_loss_of_trandb, refuses_a_privileged_namesake_and_a_generated_key,
          the_check_names_missing_rights,
          compares_the_schema, follows_a_truncation_that_cascades_to_partitions, refuses_replica_triggers_and_shows_no_password, moves_in_and_out_under_load_and_kills])
