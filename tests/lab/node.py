"""One TranDB node."""

import os
import re
import subprocess
import time
import urllib.request
from collections.abc import Mapping, Sequence
from pathlib import Path

from .database import USER
from .processes import Process, stop
from .web import OPENER, authorization, responds

# Offsets from --port-base. Nodes with fixed ports are `NEXT_NODE` apart.
PEER, HTTP, GRPC, POSTGRES, NEXT_NODE = 1, 2, 4, 5, 10


class Node:
    """A node that can be killed and restarted. `port` is its native port. Its log and standard output are beside its data directory."""

    def __init__(self, program: Path, data: Path, port: int, environment: Mapping[str, str], password: str | None = None) -> None:
        self.program, self.data, self.port, self.environment, self.password = program, data, port, environment, password
        self.log, self.output = data.with_suffix(".log"), data.with_suffix(".out.log")
        self._process: Process | None = None
        self._earlier_output = 0

    @property
    def process(self) -> Process:
        assert self._process, "the node was never started"
        return self._process

    def spawn(self, *flags: str | Path) -> None:
        command = [self.program, "--data-dir", self.data, "--port-base", str(self.port), *flags]
        with self.output.open("ab") as output, self.log.open("ab") as log:
            self._earlier_output = output.tell()
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=log, env=self.environment)

    def is_running(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def is_ready(self) -> bool:
        # The node prints a line once it listens. Until then, the port may belong to another database.
        return self.output.stat().st_size > self._earlier_output and responds(f"http://127.0.0.1:{self.port + HTTP}/readyz")

    def kill(self) -> None:
        if self._process:
            stop(self._process)

    def url(self) -> str:
        """The PostgreSQL URL of a node that has no password."""
        return f"postgresql://trandb@127.0.0.1:{self.port + POSTGRES}/trandb"

    def http(self, path: str, body: bytes | None = None, seconds: float = 30) -> str:
        """Returns the response of a route, as the superuser."""
        headers = {"Authorization": authorization(USER, self.password)} if self.password else {}
        with OPENER.open(urllib.request.Request(f"http://127.0.0.1:{self.port + HTTP}{path}", body, headers), timeout=seconds) as response:
            return str(response.read().decode())

    def cpu_seconds(self) -> float:
        user, system = Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()[11:13]
        return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")

    def memory_mib(self, field: str) -> float:
        """`VmRSS` is the resident memory, and `VmHWM` its peak."""
        return int(re.findall(rf"{field}:\s*(\d+)", Path(f"/proc/{self.process.pid}/status").read_text())[0]) / 1024


def wait_ready(nodes: Sequence[Node], seconds: float) -> float:
    """Returns the seconds until all nodes were ready."""
    began, pending = time.monotonic(), list(nodes)
    while pending := [node for node in pending if not node.is_ready()]:
        exited = [node for node in nodes if not node.is_running()]
        if exited or time.monotonic() - began > seconds:
            log = (exited or pending)[0].log
            raise ChildProcessError(f"{log.stem} did not start:\n{log.read_text(errors='replace')[-4000:]}")
        time.sleep(0.05)
    return time.monotonic() - began
