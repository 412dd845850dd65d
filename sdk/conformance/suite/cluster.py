"""Real nodes on loopback ports."""

import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.lab import Node, free_port, use_ports
from tests.lab.node import PEER

from .processes import PATIENCE_S, run, wait_for

use_ports(10_100, 1_300)

# A stall of a saturated machine must not start an election, which would leave outcomes unknown.
STEADY = {
    "TRANDB_PEER__HEARTBEATS_MISSED": "100",
    "TRANDB_RAFT__ELECTION_MIN_MS": "4000",
    "TRANDB_RAFT__ELECTION_MAX_MS": "5000",
    "TRANDB_LIMITS__REQUEST_TIMEOUT_MS": "30000",
}


def program(name: str) -> Path:
    return Path(os.environ["TRANDB_BIN_DIR"]) / name


class Cluster:
    def __init__(self, folder: Path, size: int, settings: dict[str, str], tls: bool) -> None:
        folder.mkdir()
        environment = {k: v for k, v in os.environ.items() if not k.startswith("TRANDB_")} | settings
        self.folder = folder
        self.nodes = [Node(program("trandb-node"), folder / str(nth), free_port(), environment) for nth in range(size)]
        self._tls = ["--tls-dir", str(folder / "certs")] if tls else []
        self._cli = [str(program("trandb")), "--addr", ",".join(self.addresses(0)), *self._tls]
        if tls:
            run(program("trandb"), "cert", "create", "--dir", folder / "certs", "--hosts", "127.0.0.1,localhost")

    def addresses(self, offset: int) -> list[str]:
        return [f"127.0.0.1:{node.port + offset}" for node in self.nodes]

    def cli(self, *arguments: str | Path) -> str:
        return run(*self._cli, *arguments)

    def start(self, node: int) -> None:
        self.nodes[node].spawn("--seeds", ",".join(self.addresses(PEER)), *self._tls)

    def wait_ready(self) -> None:
        def serves(address: str) -> bool:
            assert all(node.is_running() for node in self.nodes), "a node has exited"
            command = [str(program("trandb")), "--addr", address, *self._tls, "scan", "--prefix", "ready"]
            return subprocess.run(command, capture_output=True, timeout=PATIENCE_S).returncode == 0

        wait_for("the cluster", lambda: all(map(serves, self.addresses(0))), pause_s=0.3)

    @contextmanager
    def killed(self, node: int) -> Iterator[None]:
        self.nodes[node].kill()
        try:
            yield
        finally:
            self.start(node)
        self.wait_ready()

    @contextmanager
    def frozen(self, node: int) -> Iterator[None]:
        self.nodes[node].process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.nodes[node].process.send_signal(signal.SIGCONT)
        self.wait_ready()


@contextmanager
def running(
    folder: Path, *, size: int = 3, steady: bool = False, tls: bool = False, settings: dict[str, str] | None = None
) -> Iterator[Cluster]:
    cluster = Cluster(folder, size, (STEADY if steady else {}) | (settings or {}), tls)
    try:
        for node in range(size):
            cluster.start(node)
        cluster.wait_ready()
        yield cluster
    except Exception as error:
        for log in sorted(folder.glob("*.log")):
            error.add_note(f"end of {log.name}: {log.read_text()[-1000:]}")
        raise
    finally:
        for member in cluster.nodes:
            member.kill()
