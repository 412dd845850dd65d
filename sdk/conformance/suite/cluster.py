"""Real nodes on loopback ports."""

import os
import random
import signal
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from .processes import PATIENCE_S, run, wait_for

PEER, HTTP, GRPC, POSTGRES = 1, 2, 4, 5
PORTS_PER_NODE = 6

# A stall of a saturated machine must not start an election, which would leave outcomes unknown.
STEADY = {
    "TRANDB_PEER__HEARTBEATS_MISSED": "100",
    "TRANDB_RAFT__ELECTION_MIN_MS": "4000",
    "TRANDB_RAFT__ELECTION_MAX_MS": "5000",
    "TRANDB_LIMITS__REQUEST_TIMEOUT_MS": "30000",
}


def program(name: str) -> Path:
    return Path(os.environ["TRANDB_BIN_DIR"]) / name


def free_ports(count: int) -> int:
    """Returns the first of adjacent free ports. They are not ephemeral, so they stay free while a node restarts."""
    for first in random.sample(range(10_100, 11_400), 100):
        with suppress(OSError), ExitStack() as sockets:
            for port in range(first, first + count):
                sockets.enter_context(socket.socket()).bind(("127.0.0.1", port))
            return first
    raise AssertionError("no free ports")


class Cluster:
    def __init__(self, folder: Path, size: int, settings: dict[str, str], tls: bool) -> None:
        folder.mkdir()
        first = free_ports(size * PORTS_PER_NODE)
        self.folder = folder
        self.ports = [first + node * PORTS_PER_NODE for node in range(size)]
        self.nodes: dict[int, subprocess.Popen[bytes]] = {}
        self._environment = {k: v for k, v in os.environ.items() if not k.startswith("TRANDB_")} | settings
        self._tls = ["--tls-dir", str(folder / "certs")] if tls else []
        self._cli = [str(program("trandb")), "--addr", ",".join(self.addresses(0)), *self._tls]
        if tls:
            run(program("trandb"), "cert", "create", "--dir", folder / "certs", "--hosts", "127.0.0.1,localhost")

    def addresses(self, offset: int) -> list[str]:
        return [f"127.0.0.1:{port + offset}" for port in self.ports]

    def cli(self, *arguments: str | Path) -> str:
        return run(*self._cli, *arguments)

    def start(self, node: int) -> None:
        command = [str(program("trandb-node")), "--port-base", str(self.ports[node]), *self._tls]
        command += ["--data-dir", str(self.folder / str(node)), "--seeds", ",".join(self.addresses(PEER))]
        with (self.folder / f"{node}.log").open("a") as log:
            self.nodes[node] = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self._environment
            )

    def kill(self, node: int) -> None:
        self.nodes[node].kill()
        self.nodes[node].wait()

    def wait_ready(self) -> None:
        def serves(address: str) -> bool:
            assert all(node.poll() is None for node in self.nodes.values()), "a node has exited"
            command = [str(program("trandb")), "--addr", address, *self._tls, "scan", "--prefix", "ready"]
            return subprocess.run(command, capture_output=True, timeout=PATIENCE_S).returncode == 0

        wait_for("the cluster", lambda: all(map(serves, self.addresses(0))), pause_s=0.3)

    @contextmanager
    def killed(self, node: int) -> Iterator[None]:
        self.kill(node)
        try:
            yield
        finally:
            self.start(node)
        self.wait_ready()

    @contextmanager
    def frozen(self, node: int) -> Iterator[None]:
        self.nodes[node].send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.nodes[node].send_signal(signal.SIGCONT)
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
        for node in cluster.nodes:
            cluster.kill(node)
