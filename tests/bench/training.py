"""The work from which pgo.py derives the release build's profile. sysbench and YCSB are left out, so that they show whether it generalizes."""

import argparse
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from tests.lab import ROOT, Node

from .sql.bulk import measure
from .sql.bulk_jobs import JOBS
from .workloads import MIXES, PGBENCH_SCRIPTS, Workload, cluster, output

APPLICATIONS = ["pg-boss", "procrastinate", "sequelize", "typeorm", "wagtail"]
QUERIES = ["--only=everyday", "--only=search", "--only=tpch", "--tickets=60000", "--articles=50000", "--scale=0.02"]
SECONDS = 4


class Programs(NamedTuple):
    """The instrumented programs, and the first port of their clusters."""

    node: Path
    cli: Path
    port: int

    def clusters(self) -> Iterator[list[Node]]:
        for size in (1, 3):
            with cluster(self.node, size, self.port) as nodes:
                yield nodes

    def run(self, name: str, nodes: list[Node]) -> None:
        options = argparse.Namespace(clients=12, scale=4, protocol="prepared")
        workload = Workload(name, nodes, self.cli, options)
        workload.prepare()
        print(f"{name}, on {len(nodes)}: {workload.run(SECONDS if name in MIXES else 3 * SECONDS):,.0f} operations per second", flush=True)
        if name not in MIXES:
            options.protocol = "simple"
            workload.run(SECONDS // 2)


def run_module(module: str, *arguments: str | Path) -> None:
    if subprocess.run([sys.executable, "-m", module, *arguments], cwd=ROOT).returncode != 0:
        sys.exit(f"{module} failed")


def keys(programs: Programs) -> None:
    for nodes in programs.clusters():
        for name in MIXES:
            programs.run(name, nodes)
        addresses = ",".join(f"127.0.0.1:{node.port}" for node in nodes)
        output(programs.cli, "--addr", addresses, "bench", "--mix=get:1,put:1", "--connections=12", "--pipeline=1", f"--seconds={SECONDS}")


def statements(programs: Programs) -> None:
    for nodes in programs.clusters():
        for name in PGBENCH_SCRIPTS:
            programs.run(name, nodes)


def functions(programs: Programs) -> None:
    for nodes in programs.clusters():
        for name in ("tpcc", "forum"):
            programs.run(name, nodes)


def bulk(programs: Programs) -> None:
    for nodes in programs.clusters():
        # This suite compares two servers. Here both are TranDB.
        run_module("tests.bench.sql.race", "--trandb", nodes[0].url(), "--postgres", nodes[-1].url(), *QUERIES)
        for name, job in JOBS.items():
            if isinstance(result := measure(nodes[0].url(), "", job, job.size).result, Exception):
                sys.exit(f"{name} failed: {result}")


def applications(programs: Programs) -> None:
    run_module("tests.postgres.applications.run", "--node", programs.node, *APPLICATIONS)


# Each part's share of the counts, which decide what the compiler treats as hot. Without weights, loops over many rows would have most of them.
SHARES: dict[Callable[[Programs], None], float] = {keys: 0.2, statements: 0.35, functions: 0.25, bulk: 0.19, applications: 0.01}
