"""Single statements beside PostgreSQL, measured by tests/bench/sql/race.py."""

import json
import statistics
import subprocess
import sys
from collections.abc import Callable

from tests.lab import ROOT

from ..context import Run
from ..results import Row

TICKETS = 300_000
TPCH_SCALE_PERCENT = 10


def measure(run: Run) -> list[Row]:
    report = run.scratch / "queries.json"
    with run.sql_servers(1) as servers:
        sizes = [f"--tickets={run.size(TICKETS)}", f"--scale={run.size(TPCH_SCALE_PERCENT) / 100}"]
        urls = [f"--trandb={servers.trandb}", f"--postgres={servers.postgres}"]
        race = [sys.executable, "-m", "tests.bench.sql.race"]
        subprocess.run([*race, *urls, *sizes, "--only=everyday", "--only=tpch", "--json", report], cwd=ROOT, check=True)
    timings = json.loads(report.read_text())

    def summary(name: str, workload: str, combine: Callable[[list[float]], float]) -> Row:
        ours, theirs = (combine([1000 * timing[side] for timing in timings[workload]]) for side in ("trandb", "postgres"))
        return Row(name, "ms", [ours], "PostgreSQL", [theirs])

    def worst(workload: str, label: str) -> Row:
        timing = max(timings[workload], key=lambda timing: timing["trandb"] / timing["postgres"])
        return Row(label.format(timing["name"]), "ms", [1000 * timing["trandb"]], "PostgreSQL", [1000 * timing["postgres"]])

    return [
        summary(f"{len(timings['everyday'])} application statements, geometric mean", "everyday", statistics.geometric_mean),
        worst("everyday", "the application statement with the worst ratio"),
        summary("TPC-H, total of 22 queries", "tpch", sum),
        worst("tpch", "TPC-H {}, which has the worst ratio"),
    ]
