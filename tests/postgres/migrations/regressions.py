"""A statement's definitions match its rows: single cases, also of historical and stale reads. An advisory lock stands for a long statement."""

import time

from tests.lab import Database, main

from .scenes import TESTS, on_both, on_trandb

CLOSE_GATE, OPEN_GATE = "SELECT pg_advisory_lock(1)", "SELECT pg_advisory_unlock(1)"
GATE = "pg_advisory_xact_lock_shared(1)"
SERIALIZABLE = "BEGIN ISOLATION LEVEL SERIALIZABLE"

SEATS = "(id int PRIMARY KEY, seat int)"
TICKETS = "INSERT INTO tickets SELECT n, n FROM generate_series(1, 300) n; CREATE INDEX by_seat ON tickets (seat); ANALYZE tickets"
IS_FREE = "SELECT NOT EXISTS (SELECT FROM tickets WHERE seat = 600) AND NOT EXISTS (SELECT FROM holds WHERE seat = 600)"


def assert_no_write_skew(scene, change, tables=f"CREATE TABLE tickets {SEATS}", rival_table="tickets", around_read=((), ())):
    """Two serializable transactions each take a seat if it is free. The change runs after the first has read."""
    first, second = scene.clients(2)
    second.sql(f"DROP SCHEMA public CASCADE; CREATE SCHEMA public; CREATE TABLE holds (seat int); {tables}; {TICKETS}")
    first.sql(SERIALIZABLE, *around_read[0])
    assert first.value(IS_FREE)
    for statement in around_read[1]:
        first.sql(statement)

    def change_and_take():
        is_free = second.sql(*change, SERIALIZABLE, IS_FREE) == [(True,)]
        return second.attempt(*[f"INSERT INTO {rival_table} VALUES (600, 600)"] * is_free, "COMMIT")

    rival = second.until_blocked(scene.submit(change_and_take))
    results = first.attempt("INSERT INTO holds VALUES (600)", "COMMIT"), rival.result()
    assert all(result in ([], "40001") for result in results), (change, results)
    taken = first.value("SELECT (SELECT count(*) FROM tickets WHERE seat = 600) + (SELECT count(*) FROM holds)")
    assert taken == 1, f"the seat is taken {taken} times after {change}"


@on_both
def no_write_skew_after_a_dropped_index(scene):
    assert_no_write_skew(scene, ["DROP INDEX by_seat"])


@on_both
def no_write_skew_after_a_new_partition(scene):
    tables = f"CREATE TABLE tickets {SEATS} PARTITION BY RANGE (id); CREATE TABLE stalls PARTITION OF tickets FOR VALUES FROM (0) TO (500)"
    assert_no_write_skew(scene, ["CREATE TABLE balcony PARTITION OF tickets FOR VALUES FROM (500) TO (900)"], tables)


@on_both
def no_write_skew_after_a_swap_of_tables(scene):
    swap = "BEGIN", "ALTER TABLE tickets RENAME TO retired", "ALTER TABLE fresh RENAME TO tickets", "COMMIT"
    assert_no_write_skew(scene, swap, f"CREATE TABLE tickets {SEATS}; CREATE TABLE fresh {SEATS}")


# PostgreSQL commits these write skews, because its predicate locks do not cover a table that joins the one that was read.
@on_trandb
def no_write_skew_after_changes_that_do_not_wait(scene):
    assert_no_write_skew(scene, ["CREATE TABLE balcony () INHERITS (tickets)"], rival_table="balcony")
    tables = f"CREATE TABLE tickets {SEATS} PARTITION BY RANGE (id); CREATE TABLE stalls PARTITION OF tickets FOR VALUES FROM (0) TO (500)"
    assert_no_write_skew(scene, ["ALTER TABLE tickets ATTACH PARTITION balcony FOR VALUES FROM (500) TO (900)"], f"{tables}; CREATE TABLE balcony {SEATS}")


@on_both
def no_write_skew_after_a_rewrite_is_rolled_back(scene):
    assert_no_write_skew(scene, [], around_read=(["SAVEPOINT original", "ALTER TABLE tickets ALTER seat TYPE numeric"], ["ROLLBACK TO original"]))


@on_trandb
def no_write_skew_after_an_index_has_moved(scene):
    assert_no_write_skew(scene, ["ALTER INDEX by_seat SET (placement = 'local')"])


@on_both
def a_stable_function_ignores_a_newer_index(scene):
    admin, cleaner, migrator = scene.clients(3)
    admin.sql(f"""
        CREATE TABLE authors (id int PRIMARY KEY); INSERT INTO authors SELECT generate_series(0, 20);
        CREATE TABLE books (id int PRIMARY KEY, author int); INSERT INTO books SELECT n, 1 + n % 20 FROM generate_series(1, 1500) n; ANALYZE books;
        CREATE FUNCTION has_books(int) RETURNS boolean STABLE LANGUAGE plpgsql AS 'BEGIN RETURN EXISTS (SELECT FROM books WHERE author = $1); END';
        CREATE FUNCTION remove(int) RETURNS void LANGUAGE plpgsql AS 'BEGIN PERFORM {GATE}; DELETE FROM authors WHERE id = $1; END'""")
    admin.sql(CLOSE_GATE)
    cleanup = cleaner.start("SET enable_seqscan = off", "SELECT CASE WHEN NOT has_books(n) THEN remove(n) END FROM generate_series(0, 20) n")
    build = migrator.start("CREATE INDEX ON books (author)")
    assert build.result(0) == [], "an index build waits for no reader"
    admin.sql(OPEN_GATE)
    assert len(cleanup.result()) == 21, cleanup.result()
    assert admin.sql("SELECT min(id), count(*) FROM authors") == [(1, 20)]


@on_both
def a_moved_row_keeps_a_new_column(scene):
    admin, mover, migrator = scene.clients(3)
    admin.sql("""
        CREATE TABLE parcels (id int, is_sent boolean) PARTITION BY LIST (is_sent);
        CREATE TABLE stored PARTITION OF parcels FOR VALUES IN (false); CREATE TABLE sent PARTITION OF parcels FOR VALUES IN (true);
        INSERT INTO parcels SELECT generate_series(1, 10), false""")
    admin.sql(CLOSE_GATE)
    move = mover.start(f"UPDATE parcels SET is_sent = true WHERE NOT is_sent AND {GATE} IS NOT NULL")
    migration = migrator.start("ALTER TABLE parcels ADD grams int", "UPDATE parcels SET grams = 500")
    admin.sql(OPEN_GATE)
    assert (move.result(), migration.result()) == ([], [])
    assert admin.value("SELECT count(grams) FROM sent") == 10


@on_both
def a_waiting_update_knows_a_new_enum_label(scene):
    holder, waiter, migrator = scene.clients(3)
    holder.sql("""
        CREATE TYPE color AS ENUM ('red'); CREATE TABLE lamps (id int PRIMARY KEY, color color, uses int); INSERT INTO lamps VALUES (1, 'red', 0);
        CREATE FUNCTION name_of(color) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN $1::text; END'; CREATE INDEX ON lamps (name_of(color));
        CREATE TABLE audit (color text);
        CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit VALUES (new.color::text); RETURN NULL; END';
        CREATE TRIGGER audit AFTER UPDATE OF uses ON lamps FOR EACH ROW EXECUTE FUNCTION audit()""")
    holder.sql("BEGIN", "SELECT FROM lamps FOR UPDATE")
    update = waiter.start("UPDATE lamps SET uses = uses + 1 WHERE id = 1 RETURNING color")
    migrator.sql("ALTER TYPE color ADD VALUE 'green'")
    holder.sql("UPDATE lamps SET color = 'green'", "COMMIT")
    assert update.result() == holder.sql("TABLE audit") == [("green",)], update.result()
    assert holder.sql("SET enable_seqscan = off", "SELECT uses FROM lamps WHERE name_of(color) = 'green'") == [(1,)]


@on_both
def a_locking_cursor_knows_a_new_enum_label(scene):
    reader, migrator = scene.clients(2)
    reader.sql("CREATE TYPE color AS ENUM ('red'); CREATE TABLE lamps (id int PRIMARY KEY, color color); INSERT INTO lamps VALUES (1, 'red')")
    reader.sql("BEGIN", "DECLARE lamps CURSOR FOR SELECT color FROM lamps FOR UPDATE")
    migration = migrator.start("ALTER TYPE color ADD VALUE 'green'", "UPDATE lamps SET color = 'green'")
    expected = ([("green",)], "40001") if migration.done() else ([("red",)],)
    assert (found := reader.attempt("FETCH lamps")) in expected, found
    reader.sql("ROLLBACK")
    assert migration.result() == []


@on_both
def an_integer_column_stores_no_bigint(scene):
    holder, waiter, migrator = scene.clients(3)
    holder.sql("CREATE TABLE counters (id int PRIMARY KEY, latest int, saved int); INSERT INTO counters VALUES (1, 7, 0)")
    holder.sql("BEGIN", "SELECT FROM counters FOR UPDATE")
    update = waiter.start("UPDATE counters SET saved = latest")
    migration = migrator.start("ALTER TABLE counters ALTER latest TYPE bigint")
    assert holder.attempt("UPDATE counters SET latest = 6000000000", "COMMIT") == "22003"
    assert (update.result(), migration.result()) == ([], [])
    assert holder.sql("SELECT latest, saved FROM counters") == [(7, 7)]


WALLETS = """
    CREATE TABLE wallets (id int PRIMARY KEY, coins int) PARTITION BY RANGE (id); CREATE TABLE early PARTITION OF wallets FOR VALUES FROM (0) TO (5);
    CREATE TABLE late (id int PRIMARY KEY, coins int); INSERT INTO wallets VALUES (1, 90)"""
TRANSFER_TO_NEW_PARTITION = (
    "ALTER TABLE wallets ATTACH PARTITION late FOR VALUES FROM (5) TO (9)",
    "UPDATE wallets SET coins = 20; INSERT INTO wallets VALUES (6, 70)",
)


@on_both
def a_query_sees_a_whole_transfer_to_a_new_partition(scene):
    admin, reader, migrator = scene.clients(3)
    admin.sql(WALLETS, CLOSE_GATE)
    query = reader.start(f"SELECT {GATE}, (SELECT sum(coins) FROM wallets)")
    migrator.sql(*TRANSFER_TO_NEW_PARTITION)
    admin.sql(OPEN_GATE)
    assert query.result() == [("", 90)], query.result()


@on_both
def a_trigger_sees_a_whole_transfer_to_a_new_partition(scene):
    admin, writer, migrator = scene.clients(3)
    admin.sql(f"""{WALLETS}; CREATE TABLE audits (total int);
        CREATE FUNCTION total() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM {GATE}; new.total := sum(coins) FROM wallets; RETURN new; END';
        CREATE TRIGGER total BEFORE INSERT ON audits FOR EACH ROW EXECUTE FUNCTION total()""")
    admin.sql(CLOSE_GATE)
    insert = writer.start("INSERT INTO audits VALUES (0) RETURNING total")
    migrator.sql(*TRANSFER_TO_NEW_PARTITION)
    admin.sql(OPEN_GATE)
    assert insert.result() == [(90,)], insert.result()


@on_both
def a_schema_change_commits_beside_its_own_cursor(scene):
    client = scene.client()
    client.sql("CREATE TABLE listed (id int PRIMARY KEY); INSERT INTO listed VALUES (1); CREATE TABLE scratch AS SELECT 1 AS id")
    client.sql("BEGIN ISOLATION LEVEL REPEATABLE READ", "DECLARE listing CURSOR FOR SELECT (SELECT count(*) FROM listed WHERE id < l.id) FROM listed l")
    client.sql("TRUNCATE scratch", "INSERT INTO scratch VALUES (2)", "COMMIT")
    assert client.sql("TABLE scratch") == [(2,)]


@on_both
def a_clone_enforces_only_listed_indexes(scene):
    writer, builder = scene.clients(2)
    writer.sql("CREATE TABLE members (id int PRIMARY KEY, name text); INSERT INTO members VALUES (1, 'ann'), (2, 'bo')")
    writer.sql("BEGIN", "UPDATE members SET name = 'cy' WHERE id = 2")
    build = builder.start("CREATE UNIQUE INDEX ON members (name)")
    assert not build.done()

    # PostgreSQL refuses a template that is in use.
    name = f"{scene.database.name}_clone"
    cloning = scene.client(scene.server.admin).start(f"CREATE DATABASE {name} TEMPLATE {scene.database.name}")
    if not cloning.done():
        writer.sql("COMMIT")
    if cloning.result() != "55006":
        assert cloning.result() == []
        clone = scene.client(Database(scene.server, name))
        inserted = clone.attempt("INSERT INTO members VALUES (3, 'ann')")
        assert (inserted, clone.value("SELECT count(*) FROM pg_indexes WHERE tablename = 'members'")) in [([], 1), ("23505", 2)], inserted
    writer.sql("COMMIT")
    assert build.result() == []


@on_both
def one_message_declares_and_fetches_a_cursor(scene):
    cursor = scene.client().connection.execute("DECLARE few CURSOR FOR SELECT generate_series(5, 9); FETCH 2 FROM few")
    assert cursor.nextset() and cursor.fetchall() == [(5,), (6,)]


@on_both
def many_enum_labels_fit_before_one(scene):
    client, labels = scene.client(), [f"step {number}" for number in range(40)]
    client.sql("CREATE TYPE stage AS ENUM ('begin', 'end')", *(f"ALTER TYPE stage ADD VALUE '{label}' BEFORE 'end'" for label in labels))
    assert client.value("SELECT enum_range(NULL::stage)::text[]") == ["begin", *labels, "end"]


LENGTHS = "CREATE TABLE lengths (id int PRIMARY KEY, meters int); INSERT INTO lengths VALUES (1, 2)"
CONVERSIONS = (
    "BEGIN; ALTER TABLE lengths RENAME meters TO millimeters; UPDATE lengths SET millimeters = millimeters * 1000; COMMIT",
    "BEGIN; ALTER TABLE lengths RENAME millimeters TO meters; UPDATE lengths SET meters = meters / 1000; COMMIT",
)
WHOLE_LENGTHS = [({"id": 1, "meters": 2},)], [({"id": 1, "millimeters": 2000},)]


def assert_whole_migrations(scene, settings, errors, rounds=20, pause=0.02):
    """A reader with each setting gets the row before or after a conversion, or one of the errors."""
    migrator = scene.client()
    migrator.sql(LENGTHS)
    time.sleep(2 * pause)

    def start_reader(setting):
        reader = scene.client()
        reader.sql(setting)
        return scene.repeat(lambda: reader.attempt("SELECT to_jsonb(lengths) FROM lengths"), 0.002)

    readers = {setting: start_reader(setting) for setting in settings}
    for conversion in CONVERSIONS * rounds:
        migrator.sql(conversion)
        time.sleep(pause)
    scene.is_over.set()
    for setting, reader in readers.items():
        results = reader.result()
        wrong = [result for result in results if result not in (*WHOLE_LENGTHS, *errors)]
        assert not wrong, f"{setting}: {len(wrong)} of {len(results)} results are like {wrong[0]}"
        assert all(row in results for row in WHOLE_LENGTHS), f"{setting}: the reader has not seen both definitions"


@on_both
def a_query_sees_a_whole_migration(scene):
    assert_whole_migrations(scene, ["SET default_transaction_isolation = 'read committed'"], [])


# PostgreSQL takes these snapshots before it waits for the migration, and then shows the old rows under the new definition.
@on_trandb
def a_snapshot_sees_a_whole_migration(scene):
    assert_whole_migrations(scene, [f"SET default_transaction_isolation = '{level}'" for level in ("repeatable read", "serializable")], ["40001"])


@on_both
def a_query_sees_rows_only_with_their_policy(scene):
    migrator, reader = scene.clients(2)
    role = f"{scene.database.name}_guest"
    migrator.sql(f"""CREATE ROLE {role}; CREATE TABLE notes (body text); INSERT INTO notes VALUES ('open'); GRANT SELECT ON notes TO {role};
        CREATE POLICY open_notes ON notes USING (body = 'open')""")
    reader.sql(f"SET ROLE {role}")
    reads = scene.repeat(lambda: reader.attempt("TABLE notes"), 0.002)
    for _ in range(20):
        migrator.sql("ALTER TABLE notes ENABLE ROW LEVEL SECURITY; INSERT INTO notes VALUES ('secret')", "SELECT pg_sleep(0.02)")
        migrator.sql("ALTER TABLE notes DISABLE ROW LEVEL SECURITY; DELETE FROM notes WHERE body = 'secret'", "SELECT pg_sleep(0.02)")
    scene.is_over.set()
    assert set(map(str, reads.result())) == {"[('open',)]"}, set(map(str, reads.result()))


@on_both
def a_backfill_includes_an_open_writer(scene):
    writer, migrator = scene.clients(2)
    writer.sql("CREATE TABLE devices (id int PRIMARY KEY, key int); INSERT INTO devices VALUES (1)")
    writer.sql("BEGIN", "INSERT INTO devices VALUES (2)")
    migration = migrator.start("ALTER TABLE devices ALTER key SET DEFAULT 5", "UPDATE devices SET key = 5 WHERE key IS NULL")
    writer.sql("COMMIT")
    assert migration.result() == []
    assert writer.sql("SELECT id, key FROM devices ORDER BY id") == [(1, 5), (2, 5)]


@on_both
def a_conversion_includes_an_open_writer(scene):
    writer, migrator = scene.clients(2)
    writer.sql(LENGTHS)
    writer.sql("BEGIN", "INSERT INTO lengths VALUES (2, 3)")
    migration = migrator.start("ALTER TABLE lengths RENAME meters TO millimeters", "UPDATE lengths SET millimeters = millimeters * 1000")
    writer.sql("COMMIT")
    assert migration.result() == []
    assert writer.sql("SELECT millimeters FROM lengths ORDER BY id") == [(2000,), (3000,)]


# The changes that the past must survive. After those marked true, the old rows may be gone.
LATER_CHANGES = [
    (False, ["CREATE INDEX ON wallets (coins)"]),
    (False, TRANSFER_TO_NEW_PARTITION),
    (False, ["ALTER TABLE wallets RENAME coins TO cents; ALTER TABLE wallets ADD coins int DEFAULT 0; UPDATE wallets SET coins = 90, cents = 1"]),
    (False, ["ALTER TABLE wallets DETACH PARTITION early; INSERT INTO late VALUES (6, 90); ALTER TABLE wallets ATTACH PARTITION late DEFAULT"]),
    (True, ["ALTER TABLE wallets ALTER coins TYPE numeric"]),
    (True, ["TRUNCATE wallets; INSERT INTO wallets VALUES (2, 90)"]),
]
TOTAL = "SELECT sum(coins) FROM wallets WHERE coins > 0"


def before_each_change(scene):
    """Yields a session, and each change after it has created the tables."""
    migrator = scene.client()
    for discards_rows, change in LATER_CHANGES:
        migrator.sql(f"DROP TABLE IF EXISTS wallets, early, late; {WALLETS}")
        yield migrator, discards_rows, change


@on_trandb
def a_historical_read_has_the_definitions_of_its_time(scene):
    for migrator, discards_rows, change in before_each_change(scene):
        moment = migrator.sql("SELECT pg_sleep(0.1)", "SELECT clock_timestamp()::text")[0][0]
        migrator.sql("SELECT pg_sleep(0.1)", *change)
        for reader in scene.client_of_each_node():
            found = reader.attempt("SET enable_seqscan = off", f"SET trandb.as_of = '{moment}'", "SELECT * FROM wallets WHERE coins > 0")
            assert found == [(1, 90)] or (discards_rows and found == "72000"), (change, found)


@on_trandb
def an_imported_snapshot_has_its_rows(scene):
    for migrator, _, change in before_each_change(scene):
        [(snapshot,)] = migrator.sql("BEGIN ISOLATION LEVEL REPEATABLE READ", "SELECT pg_export_snapshot()")
        migrator.sql("COMMIT", *change)
        for reader in scene.client_of_each_node():
            found = reader.attempt("SET enable_seqscan = off", "BEGIN ISOLATION LEVEL REPEATABLE READ", f"SET TRANSACTION SNAPSHOT '{snapshot}'", TOTAL)
            assert found in ([(90,)], "40001", "72000"), (change, found)
            reader.sql("ROLLBACK")


@on_trandb
def a_stale_read_has_its_rows(scene):
    readers = scene.client_of_each_node()
    for reader in readers:
        reader.sql("SET enable_seqscan = off", "SET trandb.staleness = '5s'")

    def read_for(seconds):
        deadline, results = time.monotonic() + seconds, []
        while time.monotonic() < deadline:
            results += [reader.attempt(TOTAL, "SELECT pg_sleep(0.05)", TOTAL) for reader in readers]
        return results

    for migrator, _, change in before_each_change(scene):
        # Reads are ordinary ones for a second after a schema change.
        before = read_for(1.5)
        migration = scene.submit(migrator.sql, *change)
        results = before + read_for(2)
        migration.result()
        assert all(result == [(90,)] for result in results), (change, results)


@on_trandb
def historical_and_stale_reads_see_whole_migrations(scene):
    assert_whole_migrations(scene, ["SET trandb.as_of = '-1 s'", "SET trandb.staleness = '5s'"], [], rounds=3, pause=1.3)


if __name__ == "__main__":
    main(TESTS)
