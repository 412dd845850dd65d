"""Builds the `profiling` profile, runs a workload on temporary nodes, and prints perf's report."""

import argparse
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.lab import ROOT

from .workloads import WORKLOADS, Workload, argument_parser, cluster, output, require, require_tools, run_script

TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")


def build() -> Path:
    command = ["cargo", "build", "--profile", "profiling", "--bin", "trandb-node", "--bin", "trandb"]
    if subprocess.run(command, cwd=ROOT).returncode != 0:
        sys.exit("the build failed")
    return TARGET / "profiling"


def record(programs: Path, options: argparse.Namespace) -> float:
    """Returns the operations per second."""
    # Each sample with a stack takes 8 KiB.
    sampling = ["--freq=199", "--call-graph=dwarf"] if options.call_graph else ["--freq=1999"]
    with cluster(programs / "trandb-node", options.nodes, options.port) as nodes, ThreadPoolExecutor() as pool:
        workload = Workload(options.workload, nodes, programs / "trandb", options)
        workload.prepare()

        pids = ",".join(str(node.process.pid) for node in nodes)
        rate = pool.submit(workload.run, options.seconds)
        output("perf", "record", *sampling, "--no-buildid-cache", "-p", pids, "-o", options.output, "sleep", str(options.seconds))
        return rate.result()


def main() -> None:
    parser = argument_parser(__doc__)
    parser.add_argument("workload", choices=WORKLOADS)
    parser.add_argument("--call-graph", action="store_true", help="record stacks, and include the time of callees")
    parser.add_argument("--programs", type=Path, help="a directory with trandb-node and trandb, instead of building them")
    parser.add_argument("--output", type=Path, default=TARGET / "perf.data", help="the file for the samples")
    options = parser.parse_args()

    require("perf", "install it (Debian: apt-get install linux-perf)")
    require_tools(options.workload)
    options.output.parent.mkdir(parents=True, exist_ok=True)
    # Fails before the build if the kernel does not allow sampling.
    output("perf", "record", "--no-buildid-cache", "-o", options.output, "true")

    programs = options.programs.resolve() if options.programs else build()
    for name in ("trandb-node", "trandb"):
        require(programs / name, "check --programs")
    rate = record(programs, options)

    layout = ["--stdio", "--sort=symbol", "--call-graph=none", "--no-inline", "--percent-limit=0.3"]
    report = output("perf", "report", "-i", options.output, *layout)
    print("\n".join(line.rstrip(" -.") for line in report.splitlines() if line.strip("# .")))
    print(f"\n{options.workload}: {rate:,.0f} operations per second. For details: perf report -i {options.output}")


if __name__ == "__main__":
    run_script(main)
