"""The generator of `interleavings.py` finds planted faults. Only a debug node has them."""

from tests.lab import main

from .generator.campaign import Search
from .generator.selection import select
from .interleavings import NODE_SETTINGS, SEED, new_campaign

SAMPLE = 12


def assert_found(lab, test, pattern):
    """Some interleavings of the pattern have a wrong outcome with the fault that the test is named after, and none of them has without it."""
    fault = test.__name__.replace("_", "-")
    cluster = lab.new_cluster(1, TRANDB_PLANT=fault, **NODE_SETTINGS)
    with new_campaign(lab, cluster, test, Search) as search:
        [announcement] = [line for line in cluster.logs().splitlines() if "fault injection requested" in line]
        assert "true" in announcement, f"this node cannot plant {fault}"
        search.play_all(select(SEED, SAMPLE, pattern))
    assert search.wrong and not search.broken, f"{fault} was not found"

    with new_campaign(lab, lab.new_cluster(1, **NODE_SETTINGS), test) as control:
        control.play_all(search.wrong)
    control.conclude()


def queries_take_no_locks(lab):
    changes = r"AlterTableAction\.(AddColumn|RenameColumn)|Ddl\.Truncate"
    assert_found(lab, queries_take_no_locks, rf"^({changes})/\w+/(between_reads|cursor_before_fetch|query_before_read)/read_committed")


def index_build_skips_wait(lab):
    pauses = "writer_before_commit|between_writes|statement_before_commit"
    assert_found(lab, index_build_skips_wait, rf"^Ddl\.CreateIndex(\.bulk|\.unique\.violated)?/single/({pauses})/read_committed")


def definitions_unchecked(lab):
    new_label = r"AlterEnum\.AddLabel[\w.]*/single/(update|lock)_of_changed_row"
    new_partition = r"AlterTableAction\.AttachPartition/single/(query_before_read|lock_of_changed_row)"
    assert_found(lab, definitions_unchecked, rf"^({new_label}|{new_partition})/read_committed")


if __name__ == "__main__":
    main([queries_take_no_locks, index_build_skips_wait, definitions_unchecked])
