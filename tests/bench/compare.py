"""Runs workloads on two trandb-node programs or configurations in turn, and prints the ratios of the candidate to the baseline."""

import argparse
import os
import statistics
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from tests.lab.node import NEXT_NODE, Node

from .workloads import WORKLOADS, Workload, argument_parser, cluster, positive, require, require_tools, run_script


class Measurement(NamedTuple):
    per_second: float
    cpu_microseconds: float
    disk_bytes: int

    def __str__(self) -> str:
        return f"{self.per_second:,.0f}/s at {self.cpu_microseconds:,.1f} µs of CPU, {self.disk_bytes >> 20} MiB on disk"


def disk_bytes(node: Node) -> int:
    return int(subprocess.run(["du", "-s", "-B1", node.data], capture_output=True, text=True).stdout.split()[0])


def measure(program: Path, settings: list[tuple[str, str]], name: str, options: argparse.Namespace) -> Measurement:
    flags = ["--partitions", str(options.partitions)] if options.partitions else []
    with cluster(program, options.nodes, options.port, *flags, settings=dict(settings)) as nodes:
        workload = Workload(name, nodes, options.cli, options)
        workload.prepare()

        before = sum(node.cpu_seconds() for node in nodes)
        rate = workload.run(options.seconds)
        used = sum(node.cpu_seconds() for node in nodes) - before
        return Measurement(rate, 1e6 * used / (rate * options.seconds), sum(disk_bytes(node) for node in nodes))


def measure_together(sides: list[tuple[Path, list[tuple[str, str]]]], name: str, options: argparse.Namespace) -> list[Measurement]:
    """Runs each side with its clients on a core of its own, so that both meet the same noise from other tenants of the machine."""
    cores = sorted(os.sched_getaffinity(0))
    if len(cores) < len(sides):
        sys.exit(f"--together needs {len(sides)} cores")

    def pinned(nth: int) -> Measurement:
        # This applies to the calling thread, and to the processes that it starts.
        os.sched_setaffinity(0, {cores[nth]})
        own = argparse.Namespace(**vars(options) | {"port": options.port + nth * options.nodes * NEXT_NODE})
        return measure(*sides[nth], name, own)

    with ThreadPoolExecutor(len(sides)) as pool:
        return list(pool.map(pinned, range(len(sides))))


def summary(ratios: list[float]) -> str:
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"


def compare(name: str, options: argparse.Namespace) -> str:
    throughput, cpu = [], []
    for nth in range(options.rounds):
        # The order alternates, so that a drift in the machine's speed favors neither program.
        order = -1 if nth % 2 else 1
        sides = [(options.baseline, options.baseline_env), (options.candidate, options.candidate_env)][::order]
        results = measure_together(sides, name, options) if options.together else [measure(*side, name, options) for side in sides]
        baseline, candidate = results[::order]

        print(f"{name}: baseline {baseline}, candidate {candidate}", flush=True)
        throughput.append(candidate.per_second / baseline.per_second)
        cpu.append(candidate.cpu_microseconds / baseline.cpu_microseconds)
    return f"{name:15} throughput {summary(throughput)}, CPU per operation {summary(cpu)}"


def absolute(text: str) -> Path:
    return Path(text).absolute()


def variable(text: str) -> tuple[str, str]:
    name, value = text.split("=", 1)
    return name, value


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("baseline", type=absolute)
    parser.add_argument("candidate", type=absolute)
    parser.add_argument("--workloads", nargs="+", choices=WORKLOADS, default=["puts", "pgbench"], help="the workloads to run")
    parser.add_argument("--rounds", type=positive, default=4, help="runs of each program")
    parser.add_argument("--together", action="store_true", help="run both at once, on a core each and with twice the ports")
    parser.add_argument("--partitions", type=positive, help="spread the data over so many partitions")
    for side in "baseline", "candidate":
        parser.add_argument(f"--{side}-env", type=variable, action="append", default=[], metavar="NAME=VALUE", help=f"a setting of the {side}")
    parser.add_argument("--cli", type=absolute, help="the trandb program that loads both, if it is not beside the candidate")
    options = parser.parse_args()

    options.cli = options.cli or options.candidate.with_name("trandb")
    require(options.baseline, "the baseline must be a trandb-node program")
    require(options.candidate, "the candidate must be a trandb-node program")
    require(options.cli, "name the trandb program with --cli")
    for name in options.workloads:
        require_tools(name)

    lines = [compare(name, options) for name in options.workloads]
    print("\ncandidate / baseline: median (range)", *lines, sep="\n")


if __name__ == "__main__":
    run_script(main)
