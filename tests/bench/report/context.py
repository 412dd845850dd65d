"""The settings of a run, its servers, and the order in which they are measured."""

import argparse
import contextlib
import json
import os
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.bench import workloads
from tests.lab import Node, Postgres, eventually
from tests.lab.node import POSTGRES

PORTS = 500
POSTGRES_PORT_OFFSET = 50
TURN_PAUSE_SECONDS_MAX = 1
LOAD_PAUSE_SECONDS_MAX = 5


@dataclass(frozen=True)
class Run:
    programs: Path
    profile_guided_programs: Path
    postgres_programs: Path
    scratch: Path
    port: int
    rounds: int
    seconds: int
    is_trial: bool

    def size(self, full: int) -> int:
        """A trial loads a fiftieth of the data."""
        return max(1, full // 50) if self.is_trial else full

    def cluster(self, nodes: int, *flags: str) -> contextlib.AbstractContextManager[list[Node]]:
        return workloads.cluster(self.programs / "trandb-node", nodes, self.port, *flags)

    @contextlib.contextmanager
    def sql_servers(self, nodes: int, *flags: str) -> Iterator[argparse.Namespace]:
        """Starts as many TranDB nodes as PostgreSQL servers. Yields the URLs `trandb` and `postgres`, and the `ports` of all nodes."""
        primary = self.port + POSTGRES_PORT_OFFSET
        with self.cluster(nodes, *flags) as cluster, postgres_cluster(self.postgres_programs, primary, nodes) as postgres:
            ports = [node.port + POSTGRES for node in cluster]
            yield argparse.Namespace(trandb=cluster[0].url(), postgres=postgres, ports=ports)

    def cli(self, nodes: Sequence[Node], *arguments: str) -> str:
        addresses = ",".join(f"127.0.0.1:{node.port}" for node in nodes)
        return workloads.output(self.programs / "trandb", "--addr", addresses, "-o", "json", *arguments)

    def bench(self, nodes: Sequence[Node], arguments: str) -> dict[str, float]:
        """Runs `trandb bench`, and returns its figures for all kinds of requests together."""
        report = json.loads(self.cli(nodes, "bench", *arguments.split()))
        if report["errors"]:
            sys.exit(f"requests of trandb bench {arguments} failed: {report['errors']}")
        return {name: float(report["results"][-1][name]) for name in ("ops_per_second", "p50_us", "p99_us")}

    def alternate[Side](self, measure: Callable[[Side], float], sides: Sequence[Side]) -> list[list[float]]:
        """Returns the figures of each side. The order alternates, so that a drift in the machine's speed favors neither."""
        figures: list[list[float]] = [[] for _ in sides]
        for nth in range(self.rounds):
            for side, found in list(zip(sides, figures, strict=True))[:: -1 if nth % 2 else 1]:
                found.append(measure(side))
                wait_until_idle(TURN_PAUSE_SECONDS_MAX)
        return figures


@contextlib.contextmanager
def postgres_cluster(programs: Path, port: int, servers: int) -> Iterator[str]:
    """Yields the URL of the primary. With standbys, a commit waits until one of them has synced it."""
    settings = {"shared_buffers": "512MB"}
    quorum = {"synchronous_standby_names": "ANY 1 (*)" if servers > 1 else ""}
    with Postgres(settings | quorum, port=port, password=None, programs=programs) as primary:
        for nth in range(1, servers):
            primary.enter_context(Postgres(settings, port=port + nth, password=None, programs=programs, primary=primary.url()))
        eventually("the standbys", lambda: primary.admin.value("SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'quorum'") == servers - 1)
        os.sync()
        yield primary.url()


def busy_ticks() -> int:
    user, nice, system = Path("/proc/stat").read_text().split()[1:4]
    return int(user) + int(nice) + int(system)


def wait_until_idle(seconds_max: float = LOAD_PAUSE_SECONDS_MAX) -> None:
    """Waits until the machine uses at most a fifth of a core, so that one side's background work does not slow the other."""
    deadline = time.monotonic() + seconds_max
    while time.monotonic() < deadline:
        before = busy_ticks()
        time.sleep(0.15)
        if busy_ticks() - before <= 3:
            return
