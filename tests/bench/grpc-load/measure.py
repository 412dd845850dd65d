"""Runs both sides of each comparison in alternating turns, and prints their median rates and median ratio.

A load generator reads lines such as `sdk-get 1000`: a kind of call, and the milliseconds for which 64 workers repeat
it. It answers with the calls per second, and exits at any error. Values have 100 bytes, over 1,000 keys.
Stubs have a channel per node and a deadline per call, as the SDKs do. Against etcd, each worker has a connection.
"""

import argparse
import select
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from statistics import median

from suite.cluster import Cluster, running
from suite.install import TOOLS, build
from suite.processes import PATIENCE_S, run, wait_for
from tests.lab import free_port
from tests.lab.node import GRPC, POSTGRES

HERE = Path(__file__).resolve().parent
GENERATORS = {
    "go": "load.go",
    "python": "load.py",
    "asyncio": "load_asyncio.py",
    "node": "load.mjs",
    "java": "Load.java",
}
# Turns that are discarded while a compiler or cache warms up.
WARM_UP_ROUNDS = {"java": 8, "node": 2}

Turn = Callable[[str, int], float]


@contextmanager
def generator(command: list[str]) -> Iterator[Turn]:
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:

        def turn(kind: str, amount: int) -> float:
            print(kind, amount, file=process.stdin, flush=True)
            assert process.stdout and select.select([process.stdout], [], [], PATIENCE_S)[0], f"{kind} hangs"
            return float(process.stdout.readline())

        try:
            yield turn
        finally:
            process.kill()


@contextmanager
def etcd(folder: Path) -> Iterator[list[str]]:
    first = free_port()
    addresses = [f"127.0.0.1:{first + n}" for n in range(3)]
    peers = [f"http://127.0.0.1:{first + 3 + n}" for n in range(3)]
    with ExitStack() as cleanup:
        for n, (address, peer) in enumerate(zip(addresses, peers, strict=True)):
            command = [str(TOOLS / "etcd/bin/etcd"), f"--name=n{n}", f"--data-dir={folder}/etcd{n}"]
            command += [f"--listen-client-urls=http://{address}", f"--advertise-client-urls=http://{address}"]
            command += [f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}"]
            command += ["--initial-cluster", ",".join(f"n{i}={url}" for i, url in enumerate(peers))]
            process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            cleanup.callback(cleanup.enter_context(process).kill)
        health = [str(TOOLS / "etcd/bin/etcdctl"), "--endpoints", ",".join(addresses), "endpoint", "health"]
        wait_for("etcd", lambda: subprocess.run(health, capture_output=True).returncode == 0, pause_s=0.5)
        yield addresses


def compare(name: str, turn: Turn, sides: tuple[str, str], amount: int, rounds: int, target: float) -> None:
    rates: dict[str, list[float]] = {side: [] for side in sides}
    for number in range(WARM_UP_ROUNDS.get(name, 1) + rounds):
        for side in sides[:: -1 if number % 2 else 1]:
            rates[side].append(turn(side, amount))

    ours, theirs = (rates[side][-rounds:] for side in sides)
    ratios = [a / b for a, b in zip(ours, theirs, strict=True)]
    print(
        f"| {name}: {sides[0]} / {sides[1]} | {median(ours):,.0f} | {median(theirs):,.0f} | {median(ratios):.2f} "
        f"| {min(ratios):.2f} to {max(ratios):.2f} | {target}, {'met' if median(ratios) >= target else 'MISSED'} |",
        flush=True,
    )


def measure(name: str, scratch: Path, cluster: Cluster, options: argparse.Namespace) -> None:
    addresses = cluster.addresses(GRPC)
    source = (GENERATORS | {"etcd": "load.go", "bulk": "load_bulk.py"})[name]
    command = build(scratch, HERE / source, quick=False)
    if name == "bulk":
        run(sys.executable, "-m", "pip", "--python", command[0], "install", "psycopg[binary]==3.3.*")
        with generator([*command, addresses[0], cluster.addresses(POSTGRES)[0]]) as turn:
            compare(name, turn, ("bulk_insert", "copy"), options.rows, options.rounds, 0.5)
        return

    ours, theirs, target = ("trandb", "etcd", 2) if name == "etcd" else ("sdk", "stub", 0.9)
    with ExitStack() as cleanup:
        addresses += cleanup.enter_context(etcd(scratch)) if name == "etcd" else []
        turn = cleanup.enter_context(generator(command + addresses))
        for call in "put", "get":
            compare(name, turn, (f"{ours}-{call}", f"{theirs}-{call}"), options.turn_ms, options.rounds, target)


def main() -> None:
    names = ["etcd", *GENERATORS, "bulk"]
    parser = argparse.ArgumentParser(prog="tests/bench/grpc", description=__doc__)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--turn-ms", type=int, default=700)
    parser.add_argument("--rows", type=int, default=100_000)
    parser.add_argument("--only", nargs="+", choices=names, default=names)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    print("| comparison | per second | baseline | ratio | range | target |\n|---|---|---|---|---|---|")
    with tempfile.TemporaryDirectory(prefix="trandb-bench-") as scratch:
        for name in options.only:
            with running(Path(scratch) / f"cluster-{name}") as cluster:
                measure(name, Path(scratch), cluster, options)


main()
