"""The CPU time of pgbench's transactions when most rows have been evicted from a node's memory."""

import functools
import os
import resource

from tests.bench.sql.servers import Database, scratch_pair
from tests.bench.workloads import output

from ..context import Run, busy_ticks, wait_until_idle
from ..provenance import extract
from ..results import Row
from .transactions import CLIENTS

SCALE = 20
MEMORY_LIMIT = "200MiB"
SCRIPTS = {"a point read": "select-only", "TPC-B": "tpcb-like"}
COMPACTION_SECONDS_MAX = 30


def server_seconds() -> float:
    """The CPU time of the machine, without that of the load generators that have ended."""
    clients = resource.getrusage(resource.RUSAGE_CHILDREN)
    return busy_ticks() / os.sysconf("SC_CLK_TCK") - clients.ru_utime - clients.ru_stime


def cpu_microseconds(run: Run, script: str, database: Database) -> float:
    before = server_seconds()
    load = [f"--builtin={script}", f"--client={CLIENTS}", f"--time={run.seconds}", "--max-tries=10", "--random-seed=rand"]
    report = output("pgbench", "--no-vacuum", "--protocol=prepared", *load, database.conninfo)
    wait_until_idle()
    return 1e6 * (server_seconds() - before) / int(extract(r"actually processed: (\d+)", report))


def measure(run: Run) -> list[Row]:
    with run.sql_servers(1, f"--memory-limit={MEMORY_LIMIT}") as servers, scratch_pair(servers) as pair:
        for database in pair:
            output("pgbench", "--initialize", "--quiet", f"--scale={run.size(SCALE)}", database.conninfo)
        wait_until_idle(COMPACTION_SECONDS_MAX)

        rows = []
        for name, script in SCRIPTS.items():
            ours, theirs = run.alternate(functools.partial(cpu_microseconds, run, script), [pair.trandb, pair.postgres])
            rows.append(Row(f"CPU time of {name}", "µs", ours, "PostgreSQL", theirs))
    return rows
