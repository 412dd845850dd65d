"""Nodes with default settings that can be stopped and restarted, and the schedule of faults."""

import json
import subprocess
import sys
import time
import urllib.request
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

from workloads import HTTP, NEXT_NODE, PEER, Node, output

# A node drains requests for up to 30 seconds.
STOP_SECONDS_MAX = 60
CAUSES = ["leader_kill", "follower_kill", "restart_after_kill", "rolling_restart"]


class Fault(NamedTuple):
    cause: str
    node: int
    start: float
    end: float


def get(port: int, path: str) -> str:
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://127.0.0.1:{port + HTTP}{path}", timeout=10) as response:
        return str(response.read().decode())


class Cluster:
    def __init__(self, programs: Path, home: Path, port: int, size: int) -> None:
        self.programs, self.home = programs, home
        self.ports = [port + NEXT_NODE * nth for nth in range(size)]
        self.nodes: list[Node] = []
        self.faults: list[Fault] = []

    def __enter__(self) -> "Cluster":
        self.home.mkdir()
        try:
            for port in self.ports:
                self.nodes.append(self._start(port))
            for node in self.nodes:
                node.wait_ready()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.nodes:
            node.process.kill()
            node.process.wait()

    def _start(self, port: int) -> Node:
        command = [f"{self.programs}/trandb-node", "--data-dir", f"{self.home}/{port}", "--port-base", str(port), "--end-with-parent"]
        if len(self.ports) > 1:
            command += ["--seeds", ",".join(f"127.0.0.1:{seed + PEER}" for seed in self.ports)]
        log = self.home / f"{port}.log"
        with log.with_suffix(".out").open("wb") as out, log.open("ab") as errors:
            return Node(subprocess.Popen(command, stdout=out, stderr=errors), port, log)

    def _restart(self, index: int) -> None:
        self.nodes[index] = self._start(self.ports[index])
        self.nodes[index].wait_ready()

    def command(self, *arguments: str | Path) -> str:
        addresses = ",".join(f"127.0.0.1:{port}" for port in self.ports)
        return output(self.programs / "trandb", "--addr", addresses, "--output", "json", *arguments)

    def backups(self, destination: Path) -> list[dict[str, Any]]:
        return list(json.loads(self.command("backup", "list", destination)))

    def require_running(self) -> None:
        for node in self.nodes:
            if node.process.poll() is not None:
                sys.exit(f"a node exited with {node.process.returncode}:\n{node.log.read_text()[-4000:]}")

    def partitions_led(self, index: int) -> int:
        status = json.loads(get(self.ports[index], "/admin/cluster"))
        return sum(partition["leader"] == status["answered_by"] for partition in status["partitions"])

    def kill(self, index: int, down_seconds: int) -> None:
        cause = "leader_kill" if self.partitions_led(index) else "follower_kill"
        killed = time.monotonic()
        self.nodes[index].process.kill()
        self.nodes[index].process.wait()
        time.sleep(down_seconds)

        restarted = time.monotonic()
        self._restart(index)
        self.faults += [Fault(cause, index, killed, restarted), Fault("restart_after_kill", index, restarted, time.monotonic())]

    def rolling_restart(self) -> None:
        for index, node in enumerate(self.nodes):
            stopped = time.monotonic()
            node.process.terminate()
            if node.process.wait(STOP_SECONDS_MAX) != 0:
                sys.exit(f"a node exited with {node.process.returncode} after SIGTERM:\n{node.log.read_text()[-4000:]}")
            self._restart(index)
            self.faults.append(Fault("rolling_restart", index, stopped, time.monotonic()))

    def plan_faults(self, seconds: int, kill_every: int, down_seconds: int) -> list[tuple[float, Callable[[], None]]]:
        """Kills in rotation, beginning with the node that leads now, and a rolling restart between the second kill and the third."""
        leader = max(range(len(self.nodes)), key=self.partitions_led)
        plan: list[tuple[float, Callable[[], None]]] = [(min(2 * kill_every, seconds / 2), self.rolling_restart)]
        for nth, offset in enumerate(range(kill_every // 2, seconds, kill_every)):
            plan.append((offset, partial(self.kill, (leader + nth) % len(self.nodes), down_seconds)))
        return sorted(plan, key=lambda step: step[0])
