"""Child processes, free ports, bounded waits and cleanup."""

import contextlib
import os
import random
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Self

ROOT = Path(__file__).resolve().parents[2]
JAVA = "java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"
# The number of adjacent ports that a node needs.
PORT_BLOCK = 6

Process = subprocess.Popen[bytes]

_blocks: list[int] = []


def use_ports(first: int, count: int) -> None:
    """Sets the range of `free_port`. Suites that run at the same time need disjoint ranges, below the ephemeral ports."""
    _blocks[:] = range(first, first + count - PORT_BLOCK + 1, PORT_BLOCK)
    random.SystemRandom().shuffle(_blocks)


use_ports(8000, 2000)


def free_port() -> int:
    """Returns the first of `PORT_BLOCK` free ports. No block is returned twice, so the ports of a killed node stay free."""
    while _blocks:
        first = _blocks.pop()
        with contextlib.suppress(OSError):
            for port in range(first, first + PORT_BLOCK):
                socket.create_server(("127.0.0.1", port)).close()
            return first
    raise AssertionError("no port is free")


def eventually[Found](what: str, probe: Callable[[], Found], seconds: float = 180, pause: float = 0.2) -> Found:
    """Returns the first true result of the probe."""
    deadline = time.monotonic() + seconds
    while not (result := probe()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(pause)
    return result


def stop(process: Process, how: signal.Signals = signal.SIGKILL) -> None:
    process.send_signal(how)
    process.wait()


def kill(process: subprocess.Popen[Any]) -> None:
    """Kills a process that was started in a new session, and its children."""
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


class Processes(contextlib.ExitStack):
    """A folder, with processes that run during a `with` block.

    The default folder is temporary. After a failure, the ends of its logs are printed before it is deleted.
    """

    def __init__(self, folder: Path | None = None) -> None:
        super().__init__()
        if folder:
            folder.mkdir(mode=0o700, exist_ok=True)
        else:
            folder = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="trandb-")))
            self.push(lambda failure, *_: self.print_logs() if failure else None)
        self.folder = folder.resolve()

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise
        return self

    def start(self) -> None:
        """Starts the processes of a subclass."""

    def spawn(self, name: str, command: Sequence[str | Path], stop_with: signal.Signals = signal.SIGKILL, user: str | None = None) -> Process:
        with open(self.folder / f"{name}.log", "a") as log:
            process = subprocess.Popen(command, cwd=self.folder, stdout=log, stderr=log, user=user)
        self.callback(stop, process, stop_with)
        return process

    def print_logs(self, pattern: str = "*.log", characters: int = 800) -> None:
        for log in sorted(self.folder.glob(pattern)):
            print(f"== {log.relative_to(self.folder)}\n{log.read_text(errors='replace')[-characters:]}", file=sys.stderr)
