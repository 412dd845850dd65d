#!/usr/bin/env python3
"""Runs workloads on two trandb-node programs in turn, and prints the ratios of the candidate to the baseline."""

import argparse
import statistics
from pathlib import Path
from typing import NamedTuple

from workloads import WORKLOADS, Workload, argument_parser, cluster, positive, require, require_tools, run_script


class Measurement(NamedTuple):
    per_second: float
    cpu_microseconds: float

    def __str__(self) -> str:
        return f"{self.per_second:,.0f}/s at {self.cpu_microseconds:,.1f} µs of CPU"


def measure(program: Path, name: str, options: argparse.Namespace) -> Measurement:
    with cluster(program, options) as nodes:
        workload = Workload(name, nodes, options.cli, options)
        workload.prepare()

        before = sum(node.cpu_seconds() for node in nodes)
        rate = workload.run(options.seconds)
        used = sum(node.cpu_seconds() for node in nodes) - before
    return Measurement(rate, 1e6 * used / (rate * options.seconds))


def summary(ratios: list[float]) -> str:
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"


def compare(name: str, options: argparse.Namespace) -> str:
    throughput, cpu = [], []
    for nth in range(options.rounds):
        # The order alternates, so that a drift in the machine's speed favors neither program.
        order = -1 if nth % 2 else 1
        programs = [options.baseline, options.candidate][::order]
        baseline, candidate = [measure(program, name, options) for program in programs][::order]

        print(f"{name}: baseline {baseline}, candidate {candidate}", flush=True)
        throughput.append(candidate.per_second / baseline.per_second)
        cpu.append(candidate.cpu_microseconds / baseline.cpu_microseconds)
    return f"{name:15} throughput {summary(throughput)}, CPU per operation {summary(cpu)}"


def absolute(text: str) -> Path:
    return Path(text).absolute()


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("baseline", type=absolute)
    parser.add_argument("candidate", type=absolute)
    parser.add_argument("--workloads", nargs="+", choices=WORKLOADS, default=["puts", "pgbench"], help="the workloads to run")
    parser.add_argument("--rounds", type=positive, default=4, help="runs of each program")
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
