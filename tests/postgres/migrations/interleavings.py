"""Every kind of schema change runs beside a paused transaction, and the outcome must be acceptable to `generator/judge.py`.

$SAMPLE is the number of interleavings in each test, or `changes` for each change once, `pairs` for each change at each pause, or `all`.
$SEED chooses the sample and the nodes of the sessions. $ONLY is a regular expression that selects interleavings by their names.
$LANES is the number of interleavings that run side by side.
"""

import concurrent.futures
import contextlib
import os
import sys

import psycopg

from tests.lab import ROOT, main

from .generator import coverage
from .generator.campaign import Campaign, Search
from .generator.changes import CHANGES
from .generator.judge import agree, brief
from .generator.runner import Failure, Run
from .generator.schedule import PAUSED
from .generator.selection import select

SAMPLE = os.environ.get("SAMPLE", "24")
SEED = int(os.environ.get("SEED", "1"))
ONLY = os.environ.get("ONLY", "")
LANES = int(os.environ.get("LANES", "6"))

# Some changes have more rows than `bulk_rows`, and one names the region.
NODE_SETTINGS = {"TRANDB_POSTGRES__BULK_ROWS": "20", "TRANDB_NODE__REGION": "home"}


def new_postgres(lab):
    return lab.new_postgres(deadlock_timeout="200ms", autovacuum="off", max_connections=20 + 5 * LANES)


@contextlib.contextmanager
def new_campaign(lab, server, test, kind=Campaign):
    """A campaign with its own PostgreSQL. Both servers are killed at its end."""
    postgres = new_postgres(lab)
    module = sys.modules["__main__"].__spec__.name
    try:
        yield kind(server, postgres, LANES, SEED, f"python3 -m {module} --node {lab.program} {test.__name__}")
    finally:
        server.kill()
        postgres.kill()


def run_campaign(lab, server, test, is_wanted=lambda _: True, play=Campaign.play_all):
    with new_campaign(lab, server, test) as campaign:
        play(campaign, select(f"{SEED} {test.__name__}", SAMPLE, ONLY, is_wanted))
    campaign.conclude()


def every_kind_of_change_is_generated(_):
    reference = (ROOT / "docs/reference/statements.md").read_text()
    source = "".join(file.read_text() for file in (ROOT / "sql/parser/src/ast").rglob("*.rs"))
    missing = coverage.missing_from_reference(reference) + coverage.missing_from_parser(source)
    assert not missing, f"add these to tests/postgres/migrations/generator/changes: {missing}"
    assert len({change.name for change in CHANGES}) == len(CHANGES), "two changes have the same name"

    assert coverage.missing_from_reference(f"{reference}\n| `ALTER WIDGET` | none known |") == ["ALTER WIDGET"]
    extended = source.replace("pub enum AlterColumn {\n", "pub enum AlterColumn {\n    SetWidth(i64),\n")
    assert coverage.missing_from_parser(extended) == ["AlterColumn.SetWidth"]


def changes_succeed_alone(lab):
    """A change or a write that always failed, on both servers, would pass every interleaving."""

    def problems(interleaving):
        order = interleaving.serial_orders()[-1]
        try:
            with campaign.databases() as (ours, theirs):
                found = Run(ours, interleaving).play_serially(order)
                expected = found if interleaving.change.is_native else Run(theirs, interleaving).play_serially(order)
        except psycopg.Error as error:
            return f"{interleaving.name}: {error}"

        failures = [result for name, results in found.results.items() for result in results if name != PAUSED and isinstance(result, Failure)]
        if failures or not agree(found, expected):
            return f"{interleaving.name}: {[brief(failure) for failure in failures]}\n{found}\n{expected}"

    interleavings = select(SEED, SAMPLE, ONLY, lambda one: one.pause.name == "snapshot_before_write" and one.level == "repeatable_read")
    cluster = lab.new_cluster(1, **NODE_SETTINGS)
    with new_campaign(lab, cluster, changes_succeed_alone) as campaign, concurrent.futures.ThreadPoolExecutor(LANES) as pool:
        found = list(filter(None, pool.map(problems, interleavings)))
    assert not found, "\n".join(found)


def postgres_passes(lab):
    """The control. It omits the interleavings in which the judge demands more than PostgreSQL gives."""

    def is_wanted(one):
        reads_late = one.pause.name.startswith("snapshot_") or one.pause.name in ("trigger_of_other_table", "volatile_function_before_read")
        has_old_snapshot = one.level != "read_committed" and (reads_late or one.pause.follows)
        return not (one.needs_serial_order or has_old_snapshot or one.pause.name == "stable_function_before_read")

    run_campaign(lab, new_postgres(lab), postgres_passes, is_wanted)


def an_empty_table_is_wrong(lab):
    """PostgreSQL shows one to a snapshot that is older than a rewrite."""
    pattern = r"^(Ddl\.Truncate|Ddl\.Drop\.table|AlterColumn\.SetType\.rewrite)/\w+/(snapshot_of_other_table/repeatable_read|stable_function_before_read/read_committed/auto)"
    interleavings = select(SEED, "all", pattern)
    with new_campaign(lab, new_postgres(lab), an_empty_table_is_wrong, Search) as search:
        search.play_all(interleavings)
    assert set(search.wrong) == set(interleavings), f"only {len(search.wrong)} of {len(interleavings)} were rejected"


def on_one_node(lab):
    run_campaign(lab, lab.new_cluster(1, **NODE_SETTINGS), on_one_node)


def on_three_nodes(lab):
    run_campaign(lab, lab.new_cluster(3, **NODE_SETTINGS), on_three_nodes)


def on_three_nodes_with_spread_data(lab):
    cluster = lab.new_cluster(3, TRANDB_NODE__PARTITIONS="6", **NODE_SETTINGS)
    run_campaign(lab, cluster, on_three_nodes_with_spread_data)


def with_a_frozen_node(lab):
    run_campaign(lab, lab.new_cluster(3, **NODE_SETTINGS), with_a_frozen_node, lambda one: not one.pause.follows, Campaign.play_all_frozen)


if __name__ == "__main__":
    main(
        [
            every_kind_of_change_is_generated,
            changes_succeed_alone,
            postgres_passes,
            an_empty_table_is_wrong,
            on_one_node,
            on_three_nodes,
            on_three_nodes_with_spread_data,
            with_a_frozen_node,
        ]
    )
