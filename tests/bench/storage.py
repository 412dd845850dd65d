"""Measures storage with nodes of its own, on loopback.

  kv          imports far more data than the memory limit, kills the node, exports it, and adds a replica
  sql         the same with COPY into one table
  overwrites  overwrites 100,000 keys without pause, and samples memory and disk
  ycsb        YCSB B on ten times the memory limit, against the same data all in memory

Exits with 1 if data differs or a node exceeds 1.15 times its limit. The sql workload needs psql.
"""

import argparse
import contextlib
import json
import os
import random
import subprocess
import sys
import time
import zlib
from collections.abc import Iterable, Iterator
from pathlib import Path

from tests import lab
from tests.lab.node import NEXT_NODE, PEER, wait_ready

MIB = 1 << 20
PEAK_MAX = 1.15
READY_SECONDS_MAX = 1800
IMPORT = ("import", "-", "--format", "csv", "--no-header")

Checksum = tuple[int, int]


class Node(lab.Node):
    def start(self, *flags: str) -> float:
        """Returns the seconds until the node was ready."""
        self.spawn(*flags)
        return wait_ready([self], READY_SECONDS_MAX)

    def cli(self, *arguments: str) -> list[str]:
        return [str(self.program.with_name("trandb")), "--addr", f"127.0.0.1:{self.port}", *arguments]

    def psql(self, *statements: str) -> list[str]:
        return ["psql", "-Xq", "-v", "ON_ERROR_STOP=1", self.url(), *(f"--command={statement}" for statement in statements)]

    def bench(self, *arguments: str) -> float:
        """Returns the requests per second."""
        report = json.loads(subprocess.run(self.cli("-o", "json", "bench", *arguments), stdout=subprocess.PIPE, check=True).stdout)
        if report["errors"]:
            sys.exit(f"requests failed: {report['errors']}")
        return float(report["results"][-1]["ops_per_second"])

    def disk_mib(self) -> float:
        """Without the write-ahead log."""
        total = 0
        for path in (*self.data.glob("sled/**/*"), *self.data.glob("runs/*")):
            with contextlib.suppress(FileNotFoundError):
                total += path.stat().st_blocks * 512
        return total / MIB


@contextlib.contextmanager
def scratch_nodes(options: argparse.Namespace, *settings: dict[str, str]) -> Iterator[list[Node]]:
    with lab.Processes() as scratch:
        nodes = []
        for nth, each in enumerate(settings):
            nodes.append(Node(options.programs / "trandb-node", scratch.folder / f"node{nth}", options.port + NEXT_NODE * nth, os.environ | each))
            scratch.callback(nodes[-1].kill)
        yield nodes


def row(number: int, generator: random.Random, options: argparse.Namespace) -> bytes:
    """A CSV line. LZ4 cannot compress its value."""
    return b"k%015d,%s\n" % (number, generator.randbytes(options.value_bytes // 2).hex().encode())


def rows(options: argparse.Namespace) -> Iterator[bytes]:
    generator = random.Random(1)
    return (row(number, generator, options) for number in range(int(options.gigabytes * 1e9) // options.value_bytes))


def checksum(lines: Iterable[bytes]) -> Checksum:
    """Does not depend on their order."""
    count = total = 0
    for line in lines:
        count, total = count + 1, total + zlib.crc32(line.rstrip())
    return count, total


def load(command: list[str], lines: Iterable[bytes]) -> Checksum:
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, bufsize=MIB) as process:
        pipe = process.stdin
        assert pipe
        written = checksum(line for line in lines if pipe.write(line))
    if process.returncode:
        sys.exit("the load failed")
    return written


def dump(command: list[str]) -> Checksum:
    with subprocess.Popen(command, stdout=subprocess.PIPE, bufsize=MIB) as process:
        assert process.stdout
        process.stdout.readline()
        return checksum(process.stdout)


def beyond_memory(options: argparse.Namespace) -> None:
    settings = {"TRANDB_MEMORY__LIMIT": f"{options.limit_mib}MiB"}
    began = time.monotonic()

    def report(step: str, node: Node, is_right: bool = True) -> None:
        nonlocal began
        peak = node.memory_mib("VmHWM") / options.limit_mib
        print(f"{step}: {time.monotonic() - began:.1f} s, peak {peak:.2f} times the limit, {node.disk_mib():.0f} MiB on disk", flush=True)
        if peak > PEAK_MAX or not is_right:
            sys.exit("the node exceeded its limit" if is_right else "the data differs")
        began = time.monotonic()

    with scratch_nodes(options, settings, settings) as (first, second):
        if options.workload == "kv":
            loader = first.cli(*IMPORT)
            dumper = first.cli("export", "--format", "csv", "--no-ttl")
        else:
            loader = first.psql("CREATE TABLE t (k text PRIMARY KEY, v text)", "COPY t FROM STDIN (FORMAT csv)")
            dumper = first.psql("COPY t TO STDOUT (FORMAT csv, HEADER)")
        first.start()
        written = load(loader, rows(options))
        report(f"load of {written[0]:,} rows", first)
        first.kill()
        first.start()
        report("restart after kill -9", first)
        report("read of all rows", first, dump(dumper) == written)

        token = json.loads(first.http("/admin/invitations", b""))["token"]
        second.start("--join", token, "--seeds", f"127.0.0.1:{first.port + PEER}")
        while not has_identical_replicas(first, 2):
            if time.monotonic() - began > READY_SECONDS_MAX:
                sys.exit(f"the replica did not catch up:\n{second.log.read_text()[-4000:]}")
            time.sleep(2)
        report("new replica", second)
        report("its leader", first)


def has_identical_replicas(node: Node, replicas: int) -> bool:
    result = subprocess.run(node.cli("-o", "json", "cluster", "verify"), capture_output=True, check=False)
    return result.returncode == 0 and all(len(each["replicas"]) == replicas for each in json.loads(result.stdout)["partitions"])


def overwrites(options: argparse.Namespace) -> None:
    keys = 100_000
    live_mib = keys * (16 + options.value_bytes) / MIB
    with scratch_nodes(options, {"TRANDB_STORAGE__HISTORY_MS": str(options.history_ms)}) as (node,):
        node.start()
        samples: list[tuple[float, float]] = []

        def sampled_rows() -> Iterator[bytes]:
            generator, began = random.Random(1), time.monotonic()
            while (elapsed := time.monotonic() - began) < options.seconds:
                if elapsed > len(samples) / 2:
                    samples.append((node.memory_mib("VmRSS"), node.disk_mib() / live_mib))
                yield row(generator.randrange(keys), generator, options)

        count, _ = load(node.cli(*IMPORT), sampled_rows())
        print(f"{count / options.seconds:.0f} puts/s")
        for tenth in range(10):
            memory, disk = zip(*samples[len(samples) * tenth // 10 : len(samples) * (tenth + 1) // 10], strict=True)
            print(f"{tenth + 1}/10: memory up to {max(memory):.0f} MiB; disk {sum(disk) / len(disk):.1f} times the live data, up to {max(disk):.1f}")
        time.sleep(10)
        print(f"10 s later: disk {node.disk_mib() / live_mib:.1f} times the live data")


def ycsb(options: argparse.Namespace) -> None:
    keys = 10 * options.limit_mib * MIB // (16 + options.value_bytes)
    arguments = ["--workload", "b", "--keys", str(keys), "--value-bytes", str(options.value_bytes)]
    with scratch_nodes(options, {"TRANDB_MEMORY__LIMIT": f"{options.limit_mib}MiB"}, {}) as nodes:
        for node in nodes:
            node.start()
            node.bench(*arguments, "-s", "10")
        for seed in "234":
            limited, resident = (node.bench(*arguments, "--no-fill", "--seed", seed, "-s", "5") for node in nodes)
            print(f"{keys:,} keys: {limited:.0f}/s against {resident:.0f}/s in memory: {limited / resident:.2f}", flush=True)


def main() -> None:
    workloads = {"kv": beyond_memory, "sql": beyond_memory, "overwrites": overwrites, "ycsb": ycsb}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("workload", choices=workloads)
    parser.add_argument("--programs", type=Path, default=lab.ROOT / "target/release")
    parser.add_argument("--port", type=int, default=21600, help="the first of 20 ports")
    parser.add_argument("--value-bytes", type=int, default=100)
    parser.add_argument("--limit-mib", type=int, default=512, help="for kv, sql and ycsb")
    parser.add_argument("--gigabytes", type=float, default=5, help="for kv and sql")
    parser.add_argument("--seconds", type=int, default=600, help="for overwrites")
    parser.add_argument("--history-ms", type=int, default=3_600_000, help="for overwrites")
    options = parser.parse_args()
    workloads[options.workload](options)


if __name__ == "__main__":
    main()
