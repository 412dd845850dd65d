"""Nodes that can be stopped and restarted, and the schedule of kills."""

import json
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple, Self

from tests import lab
from tests.bench.workloads import READY_SECONDS_MAX, output

from .users import ADMIN

# A node drains requests for up to 30 seconds.
STOP_SECONDS_MAX = 60
ELECTION_SECONDS_MAX = 10
NODE_CAUSES = ["leader_kill", "follower_kill", "restart_after_kill", "rolling_restart"]
DISK_CAUSES = ["hung_disk", "slow_disk"]
CAUSES = [*NODE_CAUSES, *DISK_CAUSES, "hoarding"]

# Seconds from the start of the load, and what happens then.
Step = tuple[float, Callable[[], None]]


class Fault(NamedTuple):
    cause: str
    node: int
    start: float
    end: float


class Cluster:
    def __init__(self, programs: Path, home: Path, port: int, size: int, memory_mib: int) -> None:
        self.programs, self.home, self.memory_mib, self.library = programs, home, memory_mib, home / "sync_faults.so"
        self.servers = lab.Cluster(
            programs / "trandb-node",
            size,
            flags=["--end-with-parent"],
            environment={"TRANDB_MEMORY__LIMIT": f"{memory_mib}MiB", "LD_PRELOAD": str(self.library), "SYNC_FAULTS": str(home)},
            folder=home,
            first_port=port,
            password=ADMIN.password,
            ready_seconds=READY_SECONDS_MAX,
        )
        self.ports, self.nodes = self.servers.native, self.servers.nodes
        self.faults: list[Fault] = []

    def __enter__(self) -> Self:
        output("cc", "-O2", "-shared", "-fPIC", "-o", self.library, Path(__file__).with_name("sync_faults.c"))
        self.servers.__enter__()
        return self

    def __exit__(self, *_: object) -> None:
        self.servers.close()

    def command(self, *arguments: str | Path) -> str:
        return output(*self.servers.command("--output", "json", *arguments))

    def backups(self, destination: Path) -> list[dict[str, Any]]:
        return list(json.loads(self.command("backup", "list", destination)))

    def require_running(self) -> None:
        for node in self.nodes:
            if node.process.poll() is not None:
                sys.exit(f"a node exited with {node.process.returncode}:\n{node.log.read_text()[-4000:]}")

    def _status(self, index: int) -> dict[str, Any]:
        return dict(json.loads(self.nodes[index].http("/admin/cluster", seconds=10)))

    def oracle(self) -> int:
        """The node that leads the system group."""
        deadline = time.monotonic() + ELECTION_SECONDS_MAX
        while time.monotonic() < deadline:
            for index in range(len(self.nodes)):
                status = self._status(index)
                if status["partitions"][0]["leader"] == status["answered_by"]:
                    return index
            time.sleep(0.1)
        sys.exit("the system group has no leader")

    def has_unfit_node(self) -> bool:
        return any("is unfit to lead" in line for line in self._status(0)["health"]["details"])

    def sync_fault_file(self, index: int, suffix: str) -> Path:
        """The file whose existence delays a node's syncs."""
        pid = self.nodes[index].process.pid
        if self.library.name not in Path(f"/proc/{pid}/maps").read_text():
            sys.exit("trandb-node ignores LD_PRELOAD: disk faults need a dynamically linked program")
        return self.home / f"{pid}.{suffix}"

    def partitions_led(self, index: int) -> int:
        status = self._status(index)
        return sum(partition["leader"] == status["answered_by"] for partition in status["partitions"])

    def kill(self, index: int, down_seconds: int) -> None:
        cause = "leader_kill" if self.partitions_led(index) else "follower_kill"
        killed = time.monotonic()
        self.servers.kill(index)
        time.sleep(down_seconds)

        restarted = time.monotonic()
        self.servers.start(index)
        self.faults += [Fault(cause, index, killed, restarted), Fault("restart_after_kill", index, restarted, time.monotonic())]

    def rolling_restart(self) -> None:
        for index, node in enumerate(self.nodes):
            stopped = time.monotonic()
            node.process.terminate()
            if node.process.wait(STOP_SECONDS_MAX) != 0:
                sys.exit(f"a node exited with {node.process.returncode} after SIGTERM:\n{node.log.read_text()[-4000:]}")
            self.servers.start(index)
            self.faults.append(Fault("rolling_restart", index, stopped, time.monotonic()))

    def plan_faults(self, seconds: int, kill_every: int, down_seconds: int) -> list[Step]:
        """Kills in rotation, beginning with the node that leads now, and a rolling restart between the second kill and the third."""
        leader = max(range(len(self.nodes)), key=self.partitions_led)
        plan: list[Step] = []
        for nth, offset in enumerate(range(min(kill_every, seconds) // 2, seconds, kill_every)):
            plan.append((offset, partial(self.kill, (leader + nth) % len(self.nodes), down_seconds)))
        return [*plan, (min(2 * kill_every, seconds / 2), self.rolling_restart)]
