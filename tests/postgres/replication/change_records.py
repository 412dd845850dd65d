"""Changes that the committed rows do not show, and where their records are stored. PostgreSQL is the judge."""

import contextlib
import itertools
import os
import random
import re
import threading

import psycopg

from tests.lab import eventually, main

from .publications import LARGE, Pair, changes, comparable, create_slot, kinds


def compare(pair, publications):
    query = changes(pair.name, publications, "peek")
    found, expected = (comparable(database.sql(query)) for database in (pair.source.through(-1), pair.target))
    assert expected
    for number, (one, other) in enumerate(zip(found, expected, strict=True)):
        assert one == other, (publications, number, str(one)[:200], str(other)[:200])


def outbox_rows_are_sent(lab):
    schema = """
        CREATE TABLE outbox (id int PRIMARY KEY, body text);
        CREATE TABLE bag (n int);
        ALTER TABLE bag REPLICA IDENTITY FULL;
        CREATE PUBLICATION p FOR ALL TABLES;
        CREATE PUBLICATION inserts FOR TABLE outbox WHERE (id > 1) WITH (publish = 'insert')"""
    pair = Pair(lab, "outbox", schema)

    def event(key, body="'x'"):
        return f"INSERT INTO outbox VALUES ({key}, {body}); DELETE FROM outbox WHERE id = {key};"

    pair.both(
        create_slot("outbox"),
        event(3) + event(1) + event(2, LARGE) + event(3, "'again'"),
        f"BEGIN; {event(4)} SAVEPOINT s; {event(5)} ROLLBACK TO s; {event(6)} COMMIT",
        "BEGIN; INSERT INTO outbox VALUES (7); SAVEPOINT s; DELETE FROM outbox; ROLLBACK TO s; COMMIT",
        f"BEGIN ISOLATION LEVEL SERIALIZABLE; DELETE FROM outbox; {event(7)} INSERT INTO outbox VALUES (7); COMMIT",
        f"TRUNCATE outbox; {event(8)}",
        f"ALTER TABLE outbox ADD n int DEFAULT 1; {event(9)}",
        f"DO $$ BEGIN FOR k IN REVERSE 1500..1 LOOP {event('k')} END LOOP; END $$",
        "INSERT INTO bag VALUES (1); DELETE FROM bag",
    )
    assert pair.source.sql("SELECT count(*) FROM outbox") == pair.source.sql("SELECT count(*) FROM bag") == [(0,)]
    compare(pair, "p")
    compare(pair, "inserts")
    pair.both("SELECT pg_drop_replication_slot('outbox')")


def partial_publications_send_every_change(lab):
    partial = {"i": "insert", "u": "update", "d": "delete", "iu": "insert, update", "id": "insert, delete", "ud": "update, delete"}
    schema = """
        CREATE TABLE t (id int PRIMARY KEY, n int UNIQUE, state text, during int4range, EXCLUDE USING gist (during WITH &&));
        CREATE TABLE tree (id int PRIMARY KEY, note text) PARTITION BY RANGE (id);
        CREATE TABLE low PARTITION OF tree FOR VALUES FROM (0) TO (10);
        CREATE TABLE high PARTITION OF tree DEFAULT;
        CREATE PUBLICATION whole FOR ALL TABLES;
        CREATE PUBLICATION fresh FOR TABLE t WHERE (state = 'new') WITH (publish = 'insert, truncate');"""
    for name, operations in partial.items():
        schema += f"CREATE PUBLICATION {name} FOR ALL TABLES WITH (publish = '{operations}, truncate', publish_via_partition_root);"
    pair = Pair(lab, "operations", schema)

    def life(key, note="'x'"):
        row = f"WHERE id = {key};"
        return f"INSERT INTO tree VALUES ({key}); UPDATE tree SET note = {note} {row} DELETE FROM tree {row}"

    pair.both(
        create_slot("operations"),
        "INSERT INTO t VALUES (1, 1, 'new', '[1,2)'); UPDATE t SET state = 'done'; INSERT INTO t VALUES (2, 2, 'old', '[10,11)')",
        "UPDATE t SET during = '[1,3)' WHERE id = 1; UPDATE t SET during = '[10,12)' WHERE id = 2",
        "UPDATE t SET n = 0 WHERE id = 1; UPDATE t SET n = 1 WHERE id = 2; UPDATE t SET n = 2 WHERE id = 1",
        "UPDATE t SET state = 'closed' WHERE id = 2; DELETE FROM t WHERE id = 2",
        "INSERT INTO t VALUES (3); UPDATE t SET id = 4 WHERE id = 3; DELETE FROM t WHERE id = 4",
        "INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING; INSERT INTO t VALUES (1), (5) ON CONFLICT (id) DO UPDATE SET n = 7",
        "INSERT INTO tree VALUES (11); UPDATE tree SET id = 1; UPDATE tree SET id = 12",
        f"BEGIN; SAVEPOINT s; {life(2)} ROLLBACK TO s; {life(3)} COMMIT",
        "ALTER TABLE t ADD m int DEFAULT 1; UPDATE t SET m = 2 WHERE id = 1; DELETE FROM t WHERE id = 1",
        f"TRUNCATE tree; INSERT INTO tree SELECT generate_series(100, 1300); {life(20)}",
        life(4, LARGE) + life(14, LARGE),
    )
    for publications in *partial, "fresh", "i, u", "iu, d":
        compare(pair, publications)

    pair.both("SELECT pg_replication_slot_advance('operations', pg_current_wal_lsn())", "INSERT INTO t VALUES (9); DELETE FROM t WHERE id = 9")
    compare(pair, "whole")
    pair.both("SELECT pg_drop_replication_slot('operations')")


def a_publication_that_becomes_partial_loses_no_open_write(lab):
    database = lab.cluster.create_database("narrowed")
    database.sql("CREATE TABLE t (id int PRIMARY KEY)", "CREATE PUBLICATION p FOR ALL TABLES", create_slot("narrowed"))
    with database.through(-1).connect() as writer:
        writer.execute("BEGIN; INSERT INTO t VALUES (1); SAVEPOINT s")
        database.sql("ALTER PUBLICATION p SET (publish = 'insert')")
        writer.execute("INSERT INTO t VALUES (2); ROLLBACK TO s; INSERT INTO t VALUES (3); COMMIT")
    assert kinds(database.sql(changes("narrowed"))) == "BRIIC"
    database.sql("SELECT pg_drop_replication_slot('narrowed')")


def transient_rows_violate_no_constraint_of_a_subscriber(lab):
    pair = Pair(lab, "transient", "CREATE TABLE t (id int PRIMARY KEY, rank int UNIQUE, pad text)")
    transient = "INSERT INTO t VALUES (0, 1); DELETE FROM t WHERE id = 0;"
    frees, takes = "UPDATE t SET rank = NULL WHERE id = 1;", "UPDATE t SET rank = 1 WHERE id = 1;"
    load = "INSERT INTO t SELECT n, n, repeat(md5(n::text), 50) FROM generate_series(2, 11000) n;"
    with pair.subscribed():
        pair.check(transient + "INSERT INTO t VALUES (1, 1)", frees + transient, transient + takes, frees + transient + takes)
        pair.source.sql(create_slot("large"))
        pair.check(frees + transient + takes + load, "TRUNCATE t;" + load + transient)
        assert kinds(pair.source.sql(changes("large"))).replace("R", "") == f"BUIDU{'I' * 10999}CBT{'I' * 11000}DC"
        pair.source.sql("SELECT pg_drop_replication_slot('large')")


def records_outlast_the_history_for_a_slot(lab):
    cluster = lab.new_cluster(1, TRANDB_STORAGE__HISTORY_MS="1000", TRANDB_TXN__SPILL_BYTES="65536")
    database = cluster.admin
    database.sql("CREATE TABLE t (id int PRIMARY KEY)", "CREATE PUBLICATION p FOR ALL TABLES", create_slot("held"))
    database.sql(*(f"INSERT INTO t SELECT generate_series(1, {rows}); DELETE FROM t" for rows in (1, 3000)))
    database.sql("SELECT pg_sleep(3)", "INSERT INTO t VALUES (1)")
    cluster.trandb("checkpoint")
    cluster.kill()
    cluster.start()
    found = kinds(database.sql(changes("held"))).replace("R", "")
    assert found == f"BIDCB{'I' * 3000}{'D' * 3000}CBIC", (len(found), found[:40])
    cluster.kill()


def rows_before_attach_partition_are_not_sent(lab):
    schema = """
        CREATE TABLE tree (id int PRIMARY KEY, note text) PARTITION BY RANGE (id);
        CREATE TABLE a (LIKE tree INCLUDING ALL);
        CREATE TABLE b (note text, id int NOT NULL);
        CREATE TABLE plain (LIKE tree INCLUDING ALL);
        CREATE PUBLICATION p FOR TABLE tree;
        CREATE PUBLICATION root FOR TABLE tree WHERE (id <> 23) WITH (publish_via_partition_root);
        CREATE PUBLICATION early FOR TABLE a"""
    pair = Pair(lab, "attach", schema)

    def attach(table, start, rows=10):
        return f"ALTER TABLE tree ATTACH PARTITION {table} FOR VALUES FROM ({start}) TO ({start + rows});"

    pair.both(
        create_slot("attach"),
        f"INSERT INTO a VALUES (1); {attach('a', 0)} INSERT INTO tree VALUES (2)",
        f"INSERT INTO b VALUES ('b', 11); {attach('b', 10)}",
        f"""CREATE TABLE c (LIKE tree); INSERT INTO c VALUES (20), (21), (22); {attach("c", 20)}
            INSERT INTO c VALUES (25, {LARGE}); UPDATE tree SET id = 23 WHERE id = 21; DELETE FROM c WHERE id IN (22, 25)""",
        f"""CREATE TABLE d (LIKE tree INCLUDING ALL); INSERT INTO d SELECT generate_series(100, 5000); {attach("d", 100, 9000)}
            UPDATE d SET note = 'd' WHERE id = 100; INSERT INTO d SELECT generate_series(6000, 8000)""",
        "ALTER TABLE tree ADD n int; UPDATE tree SET n = 1 WHERE id = 11",
        "INSERT INTO c VALUES (26)",
        """BEGIN; INSERT INTO plain VALUES (1); SAVEPOINT s; ALTER PUBLICATION early ADD TABLE plain; INSERT INTO plain VALUES (2); ROLLBACK TO s;
            ALTER PUBLICATION p ADD TABLE plain; INSERT INTO plain SELECT generate_series(3, 200);
            ALTER PUBLICATION root ADD TABLE plain; INSERT INTO plain VALUES (0); COMMIT""",
    )
    for publications in "p", "root", "early", "p, early":
        compare(pair, publications)
    pair.both("SELECT pg_drop_replication_slot('attach')")


def materialized_views_are_not_published(lab):
    pair = Pair(lab, "views", "CREATE TABLE t (id int PRIMARY KEY); CREATE PUBLICATION p FOR ALL TABLES")
    pair.both(
        create_slot("views"),
        "INSERT INTO t VALUES (1); CREATE MATERIALIZED VIEW m AS TABLE t; REFRESH MATERIALIZED VIEW m",
        "CREATE UNIQUE INDEX ON m (id)",
        "INSERT INTO t VALUES (2); REFRESH MATERIALIZED VIEW CONCURRENTLY m",
    )
    assert pair.source.sql("TABLE m ORDER BY 1") == [(1,), (2,)]
    compare(pair, "p")
    pair.both("SELECT pg_drop_replication_slot('views')")


def changes_survive_the_replacement_of_a_publication(lab):
    pair = Pair(lab, "replaced", "CREATE TABLE t (id int PRIMARY KEY, n int)")
    create, drop, keys = "CREATE PUBLICATION p FOR TABLE t;", "DROP PUBLICATION p;", itertools.count(6)
    pair.both(
        create_slot("replaced"),
        f"ALTER TABLE t ALTER n TYPE text; {create} INSERT INTO t VALUES (1)",
        f"INSERT INTO t VALUES (2); {drop} {create} INSERT INTO t VALUES (3)",
        f"{drop} ALTER TABLE t ALTER n TYPE int USING 7; {create} INSERT INTO t VALUES (4)",
        "ALTER PUBLICATION p DROP TABLE t",
        "TRUNCATE t; ALTER PUBLICATION p ADD TABLE t; INSERT INTO t VALUES (5)",
    )
    for change in "INSERT INTO t VALUES ({})", "TRUNCATE t":
        for narrowing in (
            "ALTER PUBLICATION p DROP TABLE t",
            "ALTER PUBLICATION p SET (publish = 'update')",
            f"{drop} CREATE PUBLICATION p",
            "CREATE PUBLICATION q; ALTER PUBLICATION p RENAME TO old; ALTER PUBLICATION q RENAME TO p; DROP PUBLICATION old",
        ):
            pair.both(f"{change.format(next(keys))}; {narrowing}; {change.format(next(keys))}", drop + create)
    pair.both("TRUNCATE t; DROP TABLE t")
    compare(pair, "p")
    pair.both("SELECT pg_drop_replication_slot('replaced')")


def a_slot_passes_a_dropped_publication_only_without_changes(lab):
    database = lab.cluster.create_database("gaps")
    create, drop = "CREATE PUBLICATION p FOR ALL TABLES", "DROP PUBLICATION p"
    database.sql("CREATE TABLE t (id int)", create, create_slot("gaps"), "INSERT INTO t VALUES (1)", drop)
    database.fails("42704", changes("gaps"))
    assert kinds(database.sql(create, "INSERT INTO t VALUES (2)", changes("gaps"))) == "BRICBIC"
    writes = "INSERT INTO t VALUES (3)", "TRUNCATE t", "DROP TABLE IF EXISTS u; CREATE TABLE u AS SELECT generate_series(1, 5000)"
    for missed, (before, after) in itertools.product(writes, itertools.product(";|", repeat=2)):
        transactions = f"{drop}{before}{missed}{after}{create}".split("|")
        error = database.fails("55000", *transactions, "INSERT INTO t VALUES (4)", changes("gaps"))
        [position] = re.findall(r"advance the slot to (\S+)\.", error.diag.message_hint)
        assert kinds(database.sql(f"SELECT pg_replication_slot_advance('gaps', '{position}')", changes("gaps"))) == "BRIC"
    database.sql("SELECT pg_drop_replication_slot('gaps')")


def a_commit_beside_the_creation_of_a_publication_is_sent_or_reported(lab):
    database, dice = lab.cluster.create_database("races"), random.Random(1)
    database.sql("CREATE TABLE t (id int)", "CREATE PUBLICATION p FOR ALL TABLES", create_slot("races"))
    with database.connect() as creator, database.through(lab.size - 1).connect() as writer:
        for _ in range(int(os.environ.get("ROUNDS", "20"))):
            creator.execute("DROP PUBLICATION p")
            writer.execute("BEGIN; INSERT INTO t VALUES (1)")
            commit = threading.Timer(dice.uniform(0, 0.05), writer.execute, ["COMMIT"])
            commit.start()
            creator.execute("BEGIN; CREATE PUBLICATION p FOR ALL TABLES; COMMIT")
            commit.join()
            try:
                assert kinds(creator.execute(changes("races")).fetchall()) == "BRIC"
            except psycopg.errors.ObjectNotInPrerequisiteState:
                creator.execute("SELECT pg_replication_slot_advance('races', pg_current_wal_lsn())")
    database.sql("SELECT pg_drop_replication_slot('races')")


def a_key_that_changes_to_an_equal_value_is_sent(lab):
    pair = Pair(lab, "equal_keys", "CREATE TABLE t (f float8, n numeric, v int, PRIMARY KEY (f, n))")
    updates = [f"UPDATE t SET {change}" for change in ("f = '-0'", "n = 1.00", "v = 1", "f = f, n = n")]
    for database in pair.source, pair.target:
        messages = database.sql("CREATE PUBLICATION p FOR TABLE t", create_slot("equal_keys"), "INSERT INTO t VALUES (0, 1.0)", *updates, changes("equal_keys"))
        assert bytes(data[5] for (data,) in messages if data.startswith(b"U")) == b"KKNN"
        database.sql("SELECT pg_drop_replication_slot('equal_keys')")


def a_publication_may_be_widened_after_writes(lab):
    schema = "CREATE TABLE t (id int PRIMARY KEY, n int); CREATE PUBLICATION p FOR TABLE t WHERE (id < 5) WITH (publish = 'insert')"
    pair = Pair(lab, "widened", schema)
    pair.both(
        create_slot("widened"),
        "INSERT INTO t VALUES (1), (7); ALTER PUBLICATION p SET TABLE t; INSERT INTO t VALUES (8)",
        "DELETE FROM t WHERE id = 7; ALTER PUBLICATION p SET (publish = 'insert, delete'); DELETE FROM t WHERE id = 8",
        "TRUNCATE t; ALTER PUBLICATION p SET (publish = 'insert, truncate'); INSERT INTO t VALUES (9); TRUNCATE t",
    )
    compare(pair, "p")
    pair.both("SELECT pg_drop_replication_slot('widened')")


def a_newly_published_table_is_rewritten(lab):
    pair = Pair(lab, "rewritten", "CREATE TABLE t (id int PRIMARY KEY, n int); CREATE PUBLICATION p")
    publish, rewrite = "ALTER PUBLICATION p ADD TABLE t;", "ALTER TABLE t ALTER n TYPE int USING n + 1;"
    change = "UPDATE t SET n = 5 WHERE id = 1; DELETE FROM t WHERE id = 2;"
    pair.both(create_slot("rewritten"))
    for statements in itertools.permutations([publish, rewrite, change]):
        pair.both("DELETE FROM t; INSERT INTO t VALUES (1, 1), (2, 2)", "".join(statements), "ALTER PUBLICATION p DROP TABLE t")
    compare(pair, "p")
    pair.both("SELECT pg_drop_replication_slot('rewritten')")


def writes_from_before_a_publication_reach_a_new_subscriber(lab):
    pair = Pair(lab, "spanning", "CREATE TABLE t (id int PRIMARY KEY, rank int UNIQUE, body text); CREATE TABLE emptied (id int)")
    pair.source.sql(f"INSERT INTO t SELECT n, n, CASE n WHEN 3 THEN {LARGE} END FROM generate_series(1, 1200) n")
    with pair.source.through(-1).connect() as writer:
        writer.execute("BEGIN; UPDATE t SET rank = -rank WHERE id < 3; UPDATE t SET rank = 3 + rank WHERE id < 3; DELETE FROM t WHERE id % 5 = 0")
        writer.execute(f"UPDATE t SET body = coalesce(body, '') || 'x' WHERE id > 2; INSERT INTO t VALUES (0, 5, {LARGE}); SAVEPOINT s")
        pair.source.fails("55P03", "SET lock_timeout = 500", "CREATE PUBLICATION p FOR ALL TABLES")
        commit = threading.Timer(1, writer.execute, ["INSERT INTO t VALUES (-1); ROLLBACK TO s; INSERT INTO t VALUES (-2); COMMIT"])
        commit.start()
        with pair.subscribed():
            commit.join()
            pair.check()

        pair.source.sql("DROP PUBLICATION p")
        writer.execute("BEGIN; TRUNCATE emptied")
        pair.source.fails("55P03", "SET lock_timeout = 500", "CREATE PUBLICATION p FOR ALL TABLES")
        writer.execute("COMMIT")


def an_open_transaction_fails_unless_its_records_are_right(lab):
    schema = "CREATE SCHEMA s; CREATE TABLE t (id int PRIMARY KEY, u int UNIQUE); CREATE TABLE v (id int); INSERT INTO t VALUES (1, 1)"
    moved = "ALTER TABLE t SET SCHEMA s; INSERT INTO s.t VALUES (2)"
    for number, (publication, written, other) in enumerate([
        ("", moved, "ALTER PUBLICATION p ADD TABLES IN SCHEMA s"),
        ("FOR TABLES IN SCHEMA s", moved, "CREATE PUBLICATION q FOR ALL TABLES"),
        ("WITH (publish = 'insert, update')", "UPDATE t SET u = 2", "ALTER PUBLICATION p ADD TABLE t"),
    ]):
        database = lab.cluster.create_database(f"raced{number}")
        database.sql(schema, f"CREATE PUBLICATION p {publication}")
        with database.connect() as writer:
            writer.execute(f"BEGIN; {written}")
            try:
                database.sql("SET lock_timeout = 500", other)
                with contextlib.suppress(psycopg.errors.SerializationFailure):
                    writer.execute("COMMIT")
            except psycopg.errors.LockNotAvailable:
                writer.execute("ROLLBACK")
                database.sql(other)
        assert database.sql("TABLE t") == [(1, 1)], other

    database.sql("ALTER PUBLICATION p SET (publish = 'insert, update, delete')", create_slot("raced"))
    with database.connect() as writer:
        writer.execute("BEGIN; DELETE FROM t; INSERT INTO v VALUES (1)")
        database.fails("55P03", "SET lock_timeout = 200", "ALTER TABLE t REPLICA IDENTITY FULL")
        database.sql("ALTER PUBLICATION p DROP TABLE t")
        writer.execute("SELECT 1")
        database.fails("55P03", "SET lock_timeout = 500", "ALTER PUBLICATION p ADD TABLE v")
        writer.execute("COMMIT")
    database.sql("ALTER PUBLICATION p ADD TABLE v", "INSERT INTO v VALUES (2)")
    assert kinds(database.sql(changes("raced"))) == "BRIC"
    database.sql("SELECT pg_drop_replication_slot('raced')")


def a_statement_publishes_its_target_and_drops_a_type(lab):
    schema = """
        CREATE TYPE e AS ENUM ('a');
        CREATE TABLE t (id int PRIMARY KEY, v e DEFAULT 'a', n int);
        CREATE PUBLICATION p;
        CREATE FUNCTION f(n int) RETURNS int LANGUAGE plpgsql AS 'BEGIN IF n = 2 THEN ALTER PUBLICATION p ADD TABLE t; END IF; RETURN n; END'"""
    pair = Pair(lab, "nested", schema)
    pair.both(create_slot("nested"), "INSERT INTO t SELECT f(2)")
    # The OIDs of the type differ.
    assert kinds(pair.source.sql(changes("nested"))) == kinds(pair.target.sql(changes("nested"))) == "BYRIC"
    pair.both("DROP TYPE e CASCADE", "UPDATE t SET n = 1 RETURNING *")
    compare(pair, "p")
    pair.both("SELECT pg_drop_replication_slot('nested')")


def messages_need_no_published_table(lab):
    database = lab.cluster.create_database("messages")
    database.sql("CREATE PUBLICATION p", create_slot("messages"), *(f"SELECT pg_logical_emit_message({kind}, 'p', 'x')" for kind in (False, True)))
    options = "'proto_version', '1', 'publication_names', 'p', 'messages', 'true'"
    assert kinds(database.sql(f"SELECT data FROM pg_logical_slot_get_binary_changes('messages', NULL, NULL, {options})")) == "MBMC"
    database.sql("SELECT pg_drop_replication_slot('messages')")


def large_values_and_transactions_fit_their_limits(lab):
    cluster = lab.new_cluster(1, TRANDB_TXN__OPS_MAX="3000", TRANDB_TXN__BYTES_MAX=str(16 << 20))
    database = cluster.admin
    database.sql("CREATE TABLE t (id int PRIMARY KEY, n int, body text)", "ALTER TABLE t REPLICA IDENTITY FULL")
    database.sql("CREATE PUBLICATION p FOR ALL TABLES", create_slot("limits"))
    database.sql("INSERT INTO t VALUES (0, 0, repeat('x', 12 << 20))", "UPDATE t SET body = repeat('y', 12 << 20)", "UPDATE t SET n = 1; UPDATE t SET n = 2")
    database.sql("INSERT INTO t SELECT generate_series(1, 1400)", "CREATE TABLE loaded AS SELECT n, repeat('z', 1000) FROM generate_series(1, 20000) n")
    found = [database.sql(changes("limits", limit=1).replace("data", "lsn - '0/0', get_byte(data, 0), length(data)", 1)) for _ in range(5)]
    assert [sum(length for *_, length in rows) >> 20 for rows in found] == [12, 24, 48, 0, 19]
    lsns = [lsn for rows in found for lsn, kind, _ in rows if kind in b"IUC"]
    assert len(lsns) == 21404 + 5 and lsns == sorted(set(lsns))
    database.fails("54000", "SELECT pg_logical_emit_message(true, 'p', repeat('x', 1 << 20)) FROM generate_series(1, 20)")
    cluster.kill()


def monitoring_queries_show_the_backlog(lab):
    database = lab.new_cluster(1).admin
    current = "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_lsn() END"
    forms = ["pg_wal_lsn_diff(pg_current_wal_lsn(), restart_lsn)", "pg_current_wal_flush_lsn() - confirmed_flush_lsn", f"{current} - restart_lsn"]
    forms[1] = f"least({forms[1]}, -(confirmed_flush_lsn - pg_current_wal_lsn()))"
    forms[2] = f"greatest({forms[2]}, (SELECT pg_current_wal_lsn()) - restart_lsn)"
    query = "SELECT {} AS a, {} AS b, {} AS c FROM pg_replication_slots".format(*forms)
    database.sql("CREATE TABLE t (id int, body text)", "CREATE PUBLICATION p FOR ALL TABLES", create_slot("watched"), f"CREATE VIEW backlog AS {query}")
    assert database.sql("SELECT pg_sleep(1)", query) == [(0, 0, 0)]
    for megabytes in 6, 12:
        database.sql("INSERT INTO t SELECT n, repeat('x', 1000) FROM generate_series(1, 6000) n")
        [sizes] = database.sql("TABLE backlog")
        assert {size // 10**6 for size in sizes} == {megabytes}, sizes
    assert database.value("WITH now AS (SELECT pg_current_wal_lsn() lsn) SELECT lsn - restart_lsn FROM now, pg_replication_slots") // 10**6 == 12
    assert "trandb_" not in database.value("SELECT pg_get_viewdef('backlog')")
    assert database.sql(changes("watched", limit=1), query)[0][0] // 10**6 == 6
    assert database.sql("SELECT pg_replication_slot_advance('watched', pg_current_wal_lsn())", query) == [(0, 0, 0)]
    assert database.value("SELECT pg_current_wal_lsn() - later < 0 FROM (VALUES ('FFFFFFFF/0'::pg_lsn)) v (later)")
    assert database.value("SELECT pg_current_wal_lsn() - '0/0' > 2::numeric ^ 60")
    database.server.kill()


def records_follow_their_rows(lab):
    def partitions(keyspace):
        return re.findall(rf"^(\d+),.*,sql-(?:{keyspace})$", cluster.trandb("cluster", "partitions", "--output", "csv"), re.MULTILINE)

    cluster = lab.new_cluster(1, TRANDB_TXN__SPILL_BYTES="65536")
    database, expected = cluster.admin, ""
    database.sql("CREATE TABLE hashed (id int PRIMARY KEY)", "CREATE TABLE ordered (id int PRIMARY KEY) WITH (placement = range)")
    database.sql("CREATE PUBLICATION p FOR ALL TABLES", create_slot("moved"))
    for start in range(4):
        rows = f"SELECT generate_series({start}, 8000, 4)"
        database.sql(f"INSERT INTO hashed {rows}; INSERT INTO ordered {rows}", f"DELETE FROM ordered WHERE id = {start}")
        expected += f"B{'I' * 2 * len(range(start, 8001, 4))}CBDC"
        cluster.trandb("checkpoint")
        if start < 3:
            for partition in partitions(r"group-\d+|\d+\.\d+"):
                cluster.trandb("cluster", "split", partition)
        else:
            assert len(partitions(r"\d+\.\d+")) > 1, "the ordered table was not split"
            cluster.trandb("cluster", "gather", "trandb")
            eventually("the gather", lambda: len(partitions(".*")) == 1)
        assert kinds(database.sql(changes("moved", action="peek"))).replace("R", "") == expected
    cluster.kill()


if __name__ == "__main__":
    main(
        [
            outbox_rows_are_sent,
            partial_publications_send_every_change,
            a_publication_that_becomes_partial_loses_no_open_write,
            transient_rows_violate_no_constraint_of_a_subscriber,
            records_outlast_the_history_for_a_slot,
            rows_before_attach_partition_are_not_sent,
            materialized_views_are_not_published,
            changes_survive_the_replacement_of_a_publication,
            a_slot_passes_a_dropped_publication_only_without_changes,
            a_commit_beside_the_creation_of_a_publication_is_sent_or_reported,
            a_key_that_changes_to_an_equal_value_is_sent,
            a_publication_may_be_widened_after_writes,
            a_newly_published_table_is_rewritten,
            writes_from_before_a_publication_reach_a_new_subscriber,
            an_open_transaction_fails_unless_its_records_are_right,
            a_statement_publishes_its_target_and_drops_a_type,
            messages_need_no_published_table,
            large_values_and_transactions_fit_their_limits,
            monitoring_queries_show_the_backlog,
            records_follow_their_rows,
        ]
    )
