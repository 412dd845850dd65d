"""Maintains the profile that guides the optimization of the release build.

  refresh  builds an instrumented node, trains it, and rewrites the profile
  check    builds that node, and reports how much of the profile still matches it

Training needs pgbench, npm, micromamba and the packages in tests/bench/sql/requirements.txt.
"""

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import NamedTuple

from tests.lab import ROOT

from .profile_nodes import TARGET
from .sql.bulk import measure
from .sql.bulk_jobs import JOBS
from .workloads import MIXES, WORKLOADS, Workload, cluster, output, positive, require_tools, run_script

PROFILE = ROOT / ".cargo" / "trandb-node.profdata"
PROFILE_BYTES_MAX = 5_000_000
MATCHING_MIN = 0.9
BUILD = TARGET / "instrumented"
NODE, CLI = BUILD / "release" / "trandb-node", BUILD / "release" / "trandb"

# sysbench and YCSB are left out, so that they show whether the profile generalizes.
APPLICATIONS = ["pg-boss", "procrastinate", "sequelize", "typeorm", "wagtail"]
QUERIES = ["--only=everyday", "--only=search", "--only=tpch", "--tickets=60000", "--articles=50000", "--scale=0.02"]
SECONDS = 4


class Function(NamedTuple):
    """A record in the text format of llvm-profdata."""

    symbol: str
    control_flow: int
    counts: list[int]
    text: str


def profdata(*arguments: str | Path) -> str:
    output("rustup", "component", "add", "llvm-tools")
    return output(Path(output("rustc", "--print", "target-libdir").strip()).parent / "bin" / "llvm-profdata", *arguments)


def read(*profiles: Path) -> list[Function]:
    functions = []
    for record in profdata("merge", "--text", "--output=-", *profiles).split("\n\n"):
        lines = [line for line in record.splitlines() if not line.startswith(("#", ":"))]
        if lines:
            counts = [int(count) for count in lines[3 : 3 + int(lines[2])]]
            functions.append(Function(lines[0], int(lines[1]), counts, "\n".join(lines)))
    return functions


def write(functions: list[Function], folder: Path) -> None:
    """Keeps the most executed functions that fit. The compiler treats the others as unknown instead of cold, so no feature is optimized for size."""
    text, indexed = folder / "kept.proftext", folder / "kept.profdata"
    kept = sorted((function for function in functions if any(function.counts)), key=lambda function: max(function.counts), reverse=True)
    while True:
        text.write_text(":ir\n" + "".join(f"{function.text}\n\n" for function in kept))
        profdata("merge", "--output", indexed, text)
        if indexed.stat().st_size <= PROFILE_BYTES_MAX:
            break
        del kept[len(kept) * 98 // 100 :]
    shutil.copyfile(indexed, PROFILE)
    print(f"{PROFILE}: {len(kept)} of {len(functions)} functions, each with a count of at least {max(kept[-1].counts)}")


def run_module(module: str, *arguments: str | Path) -> None:
    if subprocess.run([sys.executable, "-m", module, *arguments], cwd=ROOT).returncode != 0:
        sys.exit(f"{module} failed")


def train(port: int) -> None:
    for size in (1, 3):
        with cluster(NODE, size, port) as nodes:
            for name in WORKLOADS:
                options = argparse.Namespace(clients=12, scale=2, protocol="prepared")
                workload = Workload(name, nodes, CLI, options)
                workload.prepare()
                print(f"{name}, on {size}: {workload.run(SECONDS if name in MIXES else 2 * SECONDS):,.0f} operations per second", flush=True)
                if name not in MIXES:
                    options.protocol = "simple"
                    workload.run(SECONDS)
            addresses = ",".join(f"127.0.0.1:{node.port}" for node in nodes)
            output(CLI, "--addr", addresses, "bench", "--mix=get:1,put:1", "--connections=12", "--pipeline=1", f"--seconds={SECONDS}")

            # This suite compares two servers. Here both are TranDB.
            run_module("tests.bench.sql.race", "--trandb", nodes[0].url(), "--postgres", nodes[-1].url(), *QUERIES)
            for name, job in JOBS.items():
                if isinstance(result := measure(nodes[0].url(), "", job, job.size).result, Exception):
                    sys.exit(f"{name} failed: {result}")
    run_module("tests.postgres.applications.run", "--node", NODE, *APPLICATIONS)


def check(functions: list[Function]) -> None:
    present, stored = {function[:2] for function in functions}, read(PROFILE)
    matching = [function for function in stored if function[:2] in present]
    share = sum(sum(function.counts) for function in matching) / sum(sum(function.counts) for function in stored)
    print(f"{len(matching)} of {len(stored)} functions still match, with {share:.1%} of the counts")
    if share < MATCHING_MIN:
        sys.exit("the profile is outdated: run just pgo refresh")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("action", choices=("refresh", "check"))
    parser.add_argument("--port", type=positive, default=9600, help="the first of 30 ports")
    options = parser.parse_args()
    if options.action == "refresh":
        require_tools("pgbench")

    build = ["cargo", "build", "--release", "--locked", "--package=trandb", f"--target-dir={BUILD}"]
    if subprocess.run(build, cwd=ROOT, env=os.environ | {"TRANDB_PGO": "instrument"}).returncode != 0:
        sys.exit("the build failed")

    with tempfile.TemporaryDirectory() as directory:
        # All processes of a program add to one file, which is named by the program's signature.
        os.environ["LLVM_PROFILE_FILE"] = f"{directory}/%m.profraw"
        output(NODE, "--version")
        [counts] = Path(directory).iterdir()
        if options.action == "check":
            check(read(counts))
        else:
            train(options.port)
            write(read(counts), Path(directory))


if __name__ == "__main__":
    run_script(main)
