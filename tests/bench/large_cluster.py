"""Takes three small nodes through the life of a table that is many times their memory, and prints the time of each step.

It loads the table, kills a node and deletes its data, replaces it, takes a backup, and restores that into three new nodes. Exits with 1 if
a checksum differs, or if a node exceeds 1.15 times its limit. It needs psql, and free disk space for six times the data.
"""

import argparse
import contextlib
import json
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from tests.lab import ROOT, eventually
from tests.lab.node import PEER, wait_ready

from .storage import PEAK_MAX, READY_SECONDS_MAX, Checksum, Node, dump, has_identical_replicas, load, rows, scratch_nodes


@contextlib.contextmanager
def step(name: str, nodes: Sequence[Node], limit_mib: int) -> Iterator[None]:
    began = time.monotonic()
    yield
    peak, disk = max(node.memory_mib("VmHWM") for node in nodes), max(node.disk_mib() for node in nodes)
    print(f"{name}: {time.monotonic() - began:.0f} s; peak {peak:.0f} MiB; up to {disk:.0f} MiB on a node's disk", flush=True)
    if peak > PEAK_MAX * limit_mib:
        sys.exit("a node exceeded its limit")


def trandb(node: Node, *arguments: str) -> str:
    return subprocess.run(node.cli("--yes", "-o", "json", *arguments), stdout=subprocess.PIPE, text=True, check=True).stdout


def found(nodes: Sequence[Node]) -> None:
    seeds = ",".join(f"127.0.0.1:{node.port + PEER}" for node in nodes)
    for node in nodes:
        node.spawn("--seeds", seeds)
    wait_ready(nodes, READY_SECONDS_MAX)


def require_rows(node: Node, expected: Checksum) -> None:
    if (actual := dump(node.psql("COPY t TO STDOUT (FORMAT csv, HEADER)"))) != expected:
        sys.exit(f"the count and checksum of the rows are {actual} instead of {expected}")


def replace(lost: Node, survivor: Node, new: Node) -> None:
    lost_id = json.loads(lost.http("/admin/cluster"))["answered_by"]
    lost.kill()
    shutil.rmtree(lost.data)
    removal = survivor.cli("--yes", "cluster", "remove", f"n{lost_id}")
    eventually("the removal", lambda: subprocess.run(removal, capture_output=True, check=False).returncode == 0, READY_SECONDS_MAX, pause=2)

    token = json.loads(survivor.http("/admin/invitations", b""))["token"]
    new.start("--join", token, "--seeds", f"127.0.0.1:{survivor.port + PEER}")
    eventually("three equal replicas of all partitions", lambda: has_identical_replicas(survivor, 3), READY_SECONDS_MAX, pause=2)


def run(options: argparse.Namespace, backups: str) -> None:
    settings, limit = {"TRANDB_MEMORY__LIMIT": f"{options.limit_mib}MiB"}, options.limit_mib
    with scratch_nodes(options, *[settings] * 4) as (first, second, third, new):
        found([first, second, third])
        with step("load", [first, second, third], limit):
            written = load(first.psql("CREATE TABLE t (k text PRIMARY KEY, v text)", "COPY t FROM STDIN (FORMAT csv)"), rows(options))
        print(f"{written[0]:,} rows with the checksum {written[1]:x}")

        remaining = [second, third, new]
        with step("replacement of a lost node", remaining, limit):
            replace(first, second, new)
        with step("read of all rows through the new node", remaining, limit):
            require_rows(new, written)
        with step("backup", remaining, limit):
            trandb(second, "backup", "create", backups)

    with scratch_nodes(options, *[settings] * 3) as restored:
        found(restored)
        with step("restore into a new cluster", restored, limit):
            trandb(restored[0], "restore", backups)
        with step("read of all restored rows", restored, limit):
            require_rows(restored[1], written)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--programs", type=Path, default=ROOT / "target/release")
    parser.add_argument("--port", type=int, default=21600, help="the first of 40 ports")
    parser.add_argument("--limit-mib", type=int, default=512)
    parser.add_argument("--gigabytes", type=float, default=8)
    parser.add_argument("--value-bytes", type=int, default=1000)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as backups:
        run(options, backups)


if __name__ == "__main__":
    main()
