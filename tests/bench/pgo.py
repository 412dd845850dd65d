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
from .training import SHARES, Programs
from .workloads import output, positive, require_tools, run_script

PROFILE = ROOT / ".cargo" / "trandb-node.profdata"
PROFILE_BYTES_MAX = 5_000_000
MATCHING_MIN = 0.9
BUILD = TARGET / "instrumented"
NODE, CLI = BUILD / "release" / "trandb-node", BUILD / "release" / "trandb"

# The sum of all counts after they are weighted. It is large, so that whole numbers are precise enough as weights.
WEIGHTED_TOTAL = 10**13


class Function(NamedTuple):
    """A record in the text format of llvm-profdata."""

    symbol: str
    control_flow: int
    counts: list[int]
    text: str


def profdata(*arguments: str | Path) -> str:
    output("rustup", "component", "add", "llvm-tools")
    return output(Path(output("rustc", "--print", "target-libdir").strip()).parent / "bin" / "llvm-profdata", *arguments)


def read(*profiles: str | Path) -> list[Function]:
    functions = []
    for record in profdata("merge", "--text", "--output=-", *profiles).split("\n\n"):
        lines = [line for line in record.splitlines() if not line.startswith(("#", ":"))]
        if lines:
            counts = [int(count) for count in lines[3 : 3 + int(lines[2])]]
            functions.append(Function(lines[0], int(lines[1]), counts, "\n".join(lines)))
    return functions


def total(functions: list[Function]) -> int:
    return sum(sum(function.counts) for function in functions)


def count_in(folder: Path) -> Path:
    """Has the nodes that start from now on add their counts to one file, and returns it."""
    folder.mkdir()
    # Each program has a file of its own, which is named by the program's signature.
    os.environ["LLVM_PROFILE_FILE"] = f"{folder}/%m.profraw"
    output(NODE, "--version")
    [counts] = folder.iterdir()
    return counts


def train(folder: Path, port: int) -> list[Function]:
    weighted = []
    for part, share in SHARES.items():
        counts = count_in(folder / part.__name__)
        part(Programs(NODE, CLI, port))
        weighted.append(f"--weighted-input={round(share * WEIGHTED_TOTAL / total(read(counts)))},{counts}")
    return read(*weighted)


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
    print(f"{PROFILE}: {len(kept)} of {len(functions)} functions")


def check(functions: list[Function]) -> None:
    present, stored = {function[:2] for function in functions}, read(PROFILE)
    matching = [function for function in stored if function[:2] in present]
    share = total(matching) / total(stored)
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
        if options.action == "check":
            check(read(count_in(Path(directory) / "counts")))
        else:
            write(train(Path(directory), options.port), Path(directory))


if __name__ == "__main__":
    run_script(main)
