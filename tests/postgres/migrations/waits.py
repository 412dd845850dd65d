"""How schema changes wait: for the transactions that use their table, and for the sessions that use their database."""

import os
import signal
import time

from tests.lab import eventually, main

from .scenes import TESTS, Scene, on_both, on_trandb, timed

TABLE = "CREATE TABLE sales (id int PRIMARY KEY, cents int); INSERT INTO sales VALUES (1, 10), (2, 20)"
ADD_COLUMN = "ALTER TABLE sales ADD note text"
QUERY = "SELECT * FROM sales WHERE id = 1"

REPORT_SECONDS = int(os.environ.get("REPORT_SECONDS", "8"))
# The longest that a waiting single statement may delay another.
DELAY_MAX = 1.0
# How long a change of a database waits for its sessions, and the allowance for a busy machine.
DATABASE_WAIT, SLACK = 5, 5


def start_report(scene):
    """Starts a query on the table, which runs until the returned function is called."""
    admin, reporter = scene.clients(2)
    admin.sql(TABLE, "SELECT pg_advisory_lock(1)")
    report = reporter.start("SELECT sum(cents), pg_advisory_xact_lock_shared(1) FROM sales")

    def finish():
        admin.sql("SELECT pg_advisory_unlock(1)")
        assert report.result() == [(30, "")], report.result()

    return finish


@on_trandb
def a_single_statement_lets_others_pass_while_it_waits(scene):
    def start_load(client, statement):
        client.sql(statement)
        return scene.repeat(lambda: timed(client.sql, statement)[1], 0.05)

    finish_report, migrator = start_report(scene), scene.client()
    loads = [start_load(reader, QUERY) for reader in scene.client_of_each_node()]
    loads.append(start_load(scene.client(), "UPDATE sales SET cents = 20 WHERE id = 2"))
    migration = migrator.start(ADD_COLUMN)
    time.sleep(REPORT_SECONDS)
    assert not migration.done(), f"the change has not waited for the report: {migration.result()}"

    finish_report()
    assert migration.result(30) == []
    scene.is_over.set()
    durations = [duration for load in loads for duration in load.result()]
    print(f"{len(durations)} statements, the slowest in {max(durations):.2f} s")
    assert max(durations) <= DELAY_MAX
    assert migrator.sql(QUERY) == [(1, 10, None)]


@on_both
def a_single_statement_gets_through_on_a_table_that_is_never_idle(scene):
    """The transactions overlap, and each outlasts the moment for which the statement first keeps its place."""

    def start_load(client):
        time.sleep(0.6)
        return scene.repeat(lambda: client.sql("BEGIN", QUERY, "SELECT pg_sleep(1.8)", "COMMIT"), 0)

    migrator = scene.client()
    migrator.sql(TABLE)
    loads = [start_load(client) for client in scene.clients(3)]
    _, seconds = timed(migrator.sql, "SET lock_timeout = '60s'", ADD_COLUMN)
    print(f"the change took {seconds:.1f} s")
    scene.is_over.set()
    assert all(load.result() for load in loads)
    assert migrator.sql(QUERY) == [(1, 10, None)]


@on_both
def lock_timeout_ends_the_wait(scene):
    finish_report, (migrator, reader) = start_report(scene), scene.clients(2)
    migrator.sql("SET lock_timeout = '2s'")
    for statements in [ADD_COLUMN], ["BEGIN", ADD_COLUMN]:
        result, seconds = timed(migrator.attempt, *statements)
        assert result == "55P03" and 1.9 < seconds < 2 + SLACK, (statements, result, seconds)
        assert reader.sql("SET lock_timeout = '5s'", QUERY) == [(1, 10)]
    finish_report()


@on_both
def a_block_keeps_its_place_in_the_queue(scene):
    finish_report, migrator = start_report(scene), scene.client()
    migration = migrator.start("BEGIN", ADD_COLUMN, "UPDATE sales SET note = 'new'", "COMMIT")
    queries = [reader.start(QUERY) for reader in scene.client_of_each_node()]
    time.sleep(3 * DELAY_MAX)
    assert not any(future.done() for future in [migration, *queries])

    finish_report()
    assert migration.result() == []
    assert all(query.result() == [(1, 10, "new")] for query in queries)


def database_changes(scene):
    name = scene.database.name
    return f"DROP DATABASE {name}", f"ALTER DATABASE {name} RENAME TO {name}_renamed"


def create_successor(scene):
    """Creates another database with the name of the scene's."""
    scene.server.create_database(scene.database.name).sql(TABLE, "UPDATE sales SET cents = -1")


@on_both
def a_database_in_use_is_neither_dropped_nor_renamed(scene):
    scene.database.sql(TABLE)
    for node in range(len(scene.server.ports)):
        user = scene.client(node=node)
        for change in database_changes(scene):
            result, seconds = timed(scene.observer.attempt, change)
            assert result == "55006" and DATABASE_WAIT - 1 < seconds < DATABASE_WAIT + SLACK, (node, change, result, seconds)
            assert user.sql(QUERY) == [(1, 10)]
        user.connection.close()


@on_both
def a_database_change_succeeds_when_the_session_leaves(scene):
    for change in database_changes(scene):
        user = scene.client()
        waiting = scene.submit(scene.observer.attempt, change)
        time.sleep(1.5)
        assert not waiting.done(), (change, waiting.result())
        user.connection.close()
        assert waiting.result() == []
        create_successor(scene)


@on_trandb
def idle_workers_and_jobs_do_not_use_a_database(scene):
    """The statements of nodes that lead nothing leave idle workers at the leader. Those must not serve the database's successor with old definitions."""
    scene.database.sql(TABLE, "UPDATE sales SET cents = -1")
    for change in database_changes(scene):
        scene.database.sql(
            "CREATE EXTENSION timescaledb",
            "CREATE TABLE samples (time timestamptz NOT NULL)",
            "SELECT create_hypertable('samples', 'time')",
            "SELECT add_retention_policy('samples', drop_after => interval '1 day', schedule_interval => interval '1 second')",
        )
        scene.database.wait_for("SELECT last_run_status IS NOT NULL FROM timescaledb_information.job_stats")
        for user in scene.client_of_each_node():
            assert user.sql(*["UPDATE sales SET cents = cents WHERE id = 1 RETURNING cents"] * 3) == [(-1,)]
            user.connection.close()
        assert scene.observer.attempt(change) == []
        create_successor(scene)
    assert all(user.sql("UPDATE sales SET cents = 0 WHERE id = 1 RETURNING id") == [(1,)] for user in scene.client_of_each_node())


@on_both
def force_ends_the_sessions_of_a_database(scene):
    scene.database.sql(TABLE)
    idle, in_block, running = (scene.client_of_each_node() for _ in range(3))
    for number, user in enumerate(in_block, 3):
        user.sql("BEGIN", f"INSERT INTO sales VALUES ({number}, 0)")
    queries = [scene.submit(user.attempt, "SELECT pg_sleep(100) FROM sales") for user in running]
    active = f"SELECT count(*) FROM pg_stat_activity WHERE datname = '{scene.database.name}' AND state = 'active'"
    eventually("the queries", lambda: scene.observer.value(active) == len(running))

    scene.observer.sql(f"DROP DATABASE {scene.database.name} WITH (FORCE)")
    create_successor(scene)
    results = [query.result(30) for query in queries] + [user.attempt(QUERY) for user in idle] + [user.attempt("COMMIT") for user in in_block]
    assert set(map(str, results)) == {"closed"}, results
    assert scene.database.sql("SELECT count(*) FROM sales") == [(2,)]


def a_session_of_a_stopped_node_never_enters_a_successor(lab):
    """The change cannot ask that node about its sessions. It may fail, but otherwise the session must not follow the name."""
    cluster = lab.new_cluster(3)
    with Scene(cluster.create_database("shop")) as scene:
        scene.database.sql(TABLE)
        drop, rename = database_changes(scene)
        for change in f"{drop} WITH (FORCE)", rename:
            user, process = scene.client(node=2), scene.server.nodes[2].process
            user.sql("UPDATE sales SET cents = 10 WHERE id = 1")
            process.send_signal(signal.SIGSTOP)
            try:
                scene.server.admin.wait_for("SELECT count(*) > 0 FROM pg_database")
                result = scene.observer.attempt(change)
                if result == []:
                    create_successor(scene)
            finally:
                process.send_signal(signal.SIGCONT)

            assert result == [] or (result == "55006" and change == rename), (change, result)
            for _ in range(10):
                assert user.attempt("SELECT pg_sleep(0.3)", QUERY) != [(1, -1)], f"the session has followed the name after {change}"
            user.connection.close()
            scene.database.through(2).wait_for(QUERY, [(1, 10 if result else -1)])
    cluster.kill()


if __name__ == "__main__":
    main([*TESTS, a_session_of_a_stopped_node_never_enters_a_successor])
