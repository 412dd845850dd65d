"""Key-value requests beside etcd and Redis, measured by tests/bench/race."""

import json
import os
import subprocess
import sys

from tests.lab import ROOT

from ..context import Run
from ..results import Row

SYSTEMS = {"etcd": "etcd", "redis": "Redis"}
# Selects the rows of tests/bench/race.
ROWS = "^three nodes, (puts, 64|gets|one put|one transaction)|^one node, (puts|gets|one put)"


def parse(line: str) -> Row:
    row = json.loads(line)
    column, unit, divisor = (0, "/s", 1) if row["compared"] == "rate" else (1, "ms", 1000)
    ours, theirs = ([figures[first + column] / divisor for figures in row["rounds"]] for first in (0, 2))
    baseline = SYSTEMS.get(row["other"], "itself")
    return Row(row["name"], unit, ours, baseline, theirs)


def measure(run: Run) -> list[Row]:
    report = run.scratch / "race.json"
    settings = {"NOW": run.programs, "ETCD_LOAD": run.programs / "etcd-load", "DIR": run.scratch, "JSON": report}
    settings_of_load = {"PORTS": run.port, "ROUNDS": run.rounds, "SECONDS": run.seconds}
    environment = os.environ | {f"RACE_{name}": str(value) for name, value in (settings | settings_of_load).items()}

    # The exit status is also 1 if a row misses its target, which is a result like any other.
    with subprocess.Popen([ROOT / "tests/bench/race", ROWS], env=environment) as race:
        try:
            race.wait()
        finally:
            race.terminate()
    if not report.exists():
        logs = "".join(f"\n{log.name}:\n{log.read_text()[-1000:]}" for log in run.scratch.glob("race/*.log"))
        sys.exit(f"tests/bench/race did not finish{logs}")
    return [parse(line) for line in report.read_text().splitlines()]
