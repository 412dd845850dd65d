"""Schema changes during a rolling upgrade. TRANDB_PREVIOUS_NODE names the previous release's trandb-node.

It takes the variables of `interleavings.py`.
"""

import itertools

from tests.lab import eventually, main

from .generator.campaign import Campaign
from .generator.schedule import HOLDER, MIGRATOR, PAUSED
from .generator.selection import select
from .interleavings import NODE_SETTINGS, ONLY, SAMPLE, SEED, new_campaign
from .scenes import Scene

OLD, NEW = 0, (1, 2)


def restart(cluster, *nodes):
    for node in nodes:
        cluster.kill(node)
        cluster.start(node)


def upgrade(lab, cluster, *nodes):
    """Restarts the nodes with the new program. Other nodes still restart with the old one."""
    previous, cluster.program = cluster.program, lab.program
    restart(cluster, *nodes)
    cluster.program = previous


class MixedCampaign(Campaign):
    """The old node runs the changes, and waits for few of the new nodes' transactions."""

    expects_waits = False

    def nodes(self, interleaving, is_frozen=False):
        return {MIGRATOR: OLD, PAUSED: NEW[0], HOLDER: NEW[1]}


def an_old_node_changes_schemas_beside_paused_transactions(lab):
    cluster = lab.new_previous_cluster(**NODE_SETTINGS)
    upgrade(lab, cluster, *NEW)
    interleavings = select(SEED, SAMPLE, ONLY, lambda one: not one.pause.follows)
    with new_campaign(lab, cluster, an_old_node_changes_schemas_beside_paused_transactions, MixedCampaign) as campaign:
        campaign.play_all(interleavings[::2])
        # The old node has the leaders after the others' restarts, and loses them in its own.
        restart(cluster, OLD)
        campaign.play_all(interleavings[1::2] or interleavings)
    campaign.conclude()


def an_old_node_builds_complete_indexes_beside_new_writers(lab):
    def start_writer(node):
        writer = scene.client(node=node)

        def write():
            number = next(numbers)
            statements = f"INSERT INTO events VALUES ({number}, {number}, 1)", f"UPDATE events SET a = a + 1, b = b + 1 WHERE id = {node}"
            return number, writer.attempt("BEGIN", *statements, "SELECT pg_sleep(0.05)", "COMMIT")

        return scene.repeat(write)

    cluster, numbers = lab.new_previous_cluster(**NODE_SETTINGS), itertools.count(1000)
    upgrade(lab, cluster, *NEW)
    with Scene(cluster.create_database("mixed")) as scene:
        migrator = scene.client(node=OLD)
        migrator.sql("CREATE TABLE events (id int PRIMARY KEY, a int, b int); INSERT INTO events SELECT n, n, 1 FROM generate_series(1, 100) n")
        writers = [start_writer(node) for node in NEW]
        changes = ["CREATE INDEX by_a ON events (a)", "DROP INDEX by_a", "CREATE INDEX by_a ON events (a)", "BEGIN; CREATE INDEX ON events (b); COMMIT"]
        for change in [*changes, "ALTER TABLE events ADD UNIQUE (b, id)", "ALTER TABLE events ALTER a SET NOT NULL"]:
            migrator.sql("SELECT pg_sleep(0.5)", change, "SELECT pg_sleep(0.5)")
        scene.is_over.set()

        results = [result for writer in writers for result in writer.result()]
        assert all(result in ([], "40001") for _, result in results), results
        committed = sorted((number,) for number, result in results if result == [])
        assert len(committed) > len(results) / 2, results
        for reader in scene.client_of_each_node():
            assert reader.sql("SELECT id FROM events WHERE id >= 1000 ORDER BY id") == committed
            rows = sorted(reader.sql("TABLE events"))
            for column in "a", "b":
                assert sorted(reader.sql("SET enable_seqscan = off", f"SELECT * FROM events WHERE {column} > 0")) == rows, column
    cluster.kill()


def a_new_node_changes_schemas_only_after_finalize(lab):
    def assert_refused(node):
        for change in ["ALTER TABLE orders ADD note text"], ["CREATE INDEX ON orders (cents)"], ["BEGIN", "TRUNCATE orders"]:
            error = database.through(node).fails("0A000", *change)
            assert "finalize" in str(error), error
        assert database.through(node).sql("UPDATE orders SET cents = cents RETURNING *") == [(1, 10)]

    cluster = lab.new_previous_cluster(**NODE_SETTINGS)
    database = cluster.create_database("upgraded")
    database.sql("CREATE TABLE orders (id int PRIMARY KEY, cents int); INSERT INTO orders VALUES (1, 10)")
    for node in *NEW, OLD:
        upgrade(lab, cluster, node)
        assert_refused(node)

    cluster.program = lab.program
    with Scene(database) as scene:
        # This transaction has taken its locks before the cluster was finalized.
        reader, migrator = scene.clients(2)
        reader.sql("BEGIN", "TABLE orders")
        cluster.trandb("cluster", "upgrade", "finalize", "--yes")
        for node, client in enumerate(scene.client_of_each_node()):
            eventually("the new version", lambda client=client, node=node: client.attempt(f"CREATE INDEX by_cents_{node} ON orders (cents)") == [], 30)

        migration = migrator.start("ALTER TABLE orders ADD note text")
        assert not migration.done(), migration.result()
        assert reader.sql("TABLE orders") == [(1, 10)]
        reader.sql("COMMIT")
        assert migration.result() == []
        assert reader.sql("TABLE orders") == [(1, 10, None)]
    cluster.kill()


if __name__ == "__main__":
    main(
        [
            an_old_node_changes_schemas_beside_paused_transactions,
            an_old_node_builds_complete_indexes_beside_new_writers,
            a_new_node_changes_schemas_only_after_finalize,
        ]
    )
