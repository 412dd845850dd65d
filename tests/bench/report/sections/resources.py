"""Loading, memory, disk and restart of one node beside Redis, and the cost of an idle cluster."""

import argparse
import contextlib
import itertools
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from tests.bench import storage
from tests.bench.workloads import output

from ..context import Run, wait_until_idle
from ..provenance import extract
from ..results import Row

KEYS = 1_000_000
IDLE_SECONDS = 5
READY_SECONDS_MAX = 60
LOAD_SECONDS_MAX = 300


class Usage(NamedTuple):
    load_seconds: float
    memory_mib: float
    disk_mib: float
    restart_seconds: float


def time_load(command: list[str], source: Path) -> float:
    with source.open("rb") as lines:
        began = time.monotonic()
        subprocess.run(command, stdin=lines, stdout=subprocess.DEVNULL, check=True, timeout=LOAD_SECONDS_MAX)
        seconds = time.monotonic() - began
    wait_until_idle()
    return seconds


def memory_mib(pid: int) -> float:
    return int(extract(r"VmRSS:\s*(\d+)", Path(f"/proc/{pid}/status").read_text())) / 1024


def disk_mib(directory: Path) -> float:
    total = 0
    for path in directory.rglob("*"):
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total / storage.MIB


def trandb_usage(run: Run, lines: list[bytes]) -> Usage:
    source = run.scratch / "rows.csv"
    source.write_bytes(b"".join(lines))
    with storage.scratch_nodes(argparse.Namespace(programs=run.programs, port=run.port), {}) as (node,):
        node.start()
        loaded = time_load(node.cli(*storage.IMPORT), source), node.memory_mib("VmRSS"), disk_mib(node.data)
        node.kill()
        usage = Usage(*loaded, node.start())
        if storage.dump(node.cli("export", "--format", "csv", "--no-ttl")) != storage.checksum(lines):
            sys.exit("TranDB's data differs after the restart")
    return usage


@contextlib.contextmanager
def redis(port: int, home: str) -> Iterator[int]:
    """Yields the process ID once the server has loaded its data, and kills it afterwards."""
    settings = ["--bind", "127.0.0.1", "--port", str(port), "--dir", home, "--save", "", "--appendonly", "yes", "--appendfsync", "always"]
    with subprocess.Popen(["redis-server", *settings], stdout=subprocess.DEVNULL) as process:
        try:
            deadline = time.monotonic() + READY_SECONDS_MAX
            while subprocess.run(["redis-cli", "-p", str(port), "ping"], capture_output=True).stdout != b"PONG\n":
                if process.poll() is not None or time.monotonic() > deadline:
                    sys.exit("Redis did not start")
                time.sleep(0.05)
            yield process.pid
        finally:
            process.kill()


def redis_usage(run: Run, lines: list[bytes]) -> Usage:
    source, cli = run.scratch / "rows.redis", ["redis-cli", "-p", str(run.port)]
    pairs = (line.rstrip().split(b",") for line in lines)
    source.write_bytes(b"".join(b"*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n" % (len(key), key, len(value), value) for key, value in pairs))
    with tempfile.TemporaryDirectory() as home:
        with redis(run.port, home) as pid:
            loaded = time_load([*cli, "--pipe"], source), memory_mib(pid), disk_mib(Path(home))
        began = time.monotonic()
        with redis(run.port, home):
            usage = Usage(*loaded, time.monotonic() - began)
            if int(output(*cli, "dbsize")) != len(lines):
                sys.exit("Redis has lost keys in the restart")
    return usage


def idle_cluster(run: Run) -> list[Row]:
    with run.cluster(3) as nodes:
        time.sleep(2)
        before = sum(node.cpu_seconds() for node in nodes)
        time.sleep(IDLE_SECONDS)
        share = (sum(node.cpu_seconds() for node in nodes) - before) / len(nodes) / IDLE_SECONDS
        return [
            Row("memory of each node of an empty three-node cluster", "MiB", [memory_mib(node.process.pid) for node in nodes]),
            Row(f"its share of a core while idle, over {IDLE_SECONDS} s", "%", [100 * share]),
        ]


def measure(run: Run) -> list[Row]:
    lines = list(itertools.islice(storage.rows(argparse.Namespace(gigabytes=1, value_bytes=100)), run.size(KEYS)))
    columns = [("time to load", "s"), ("memory", "MiB"), ("disk, with the log", "MiB"), ("time until ready after `kill -9`", "s")]
    compared = zip(columns, trandb_usage(run, lines), redis_usage(run, lines), strict=True)
    rows = [Row(name, unit, [ours], "Redis", [theirs]) for (name, unit), ours, theirs in compared]
    return [*rows, *idle_cluster(run), Row("size of `trandb-node`", "MB", [(run.programs / "trandb-node").stat().st_size / 1e6])]
