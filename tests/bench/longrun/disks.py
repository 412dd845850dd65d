"""Hangs or slows the disk of the oracle's node, and measures how soon the other nodes recover."""

import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

import psycopg

from tests.lab.node import POSTGRES

from .load import ATTEMPT_SECONDS_MAX
from .nodes import Cluster, Fault
from .sql_client import Connection, connect

SCHEMA = ["CREATE TABLE probes (id uuid PRIMARY KEY DEFAULT gen_random_uuid())"]
# A node has recovered at the first of so many consecutive probes that each take less than a slow sync.
FAST_PROBES, FAST_SECONDS_MAX = 10, 0.25
PROBE_PAUSE_SECONDS = 0.05
# The longest wait for a node to become fit after the previous fault. The next fault is injected anyway.
FIT_SECONDS_MAX = 30


class DiskFault(NamedTuple):
    cause: str
    # Selects the fault in sync_faults.c.
    suffix: str
    seconds: int
    recovery_target_seconds: int


HUNG = DiskFault("hung_disk", "hung", 10, 3)
SLOW = DiskFault("slow_disk", "slow", 25, 15)


def probe_is_fast(connection: Connection) -> bool:
    began = time.monotonic()
    try:
        row = connection.execute("INSERT INTO probes DEFAULT VALUES RETURNING id").fetchone()
        connection.execute("SELECT id FROM probes WHERE id = %s", row)
    except psycopg.Error:
        return False
    return time.monotonic() - began < FAST_SECONDS_MAX


def recovery_seconds(connection: Connection, start: float, end: float) -> float:
    """Returns the whole duration of the fault if the node does not recover before its end."""
    fast: list[float] = []
    while len(fast) < FAST_PROBES and (began := time.monotonic()) < end:
        fast = [*fast, began] if probe_is_fast(connection) else []
        time.sleep(PROBE_PAUSE_SECONDS)
    return (fast[0] if len(fast) == FAST_PROBES else end) - start


class Disks:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.recoveries: dict[DiskFault, list[float]] = {HUNG: [], SLOW: []}

    def inject(self, fault: DiskFault) -> None:
        deadline = time.monotonic() + FIT_SECONDS_MAX
        while self.cluster.has_unfit_node() and time.monotonic() < deadline:
            time.sleep(0.5)

        sick = self.cluster.oracle()
        marker = self.cluster.sync_fault_file(sick, fault.suffix)
        connections = [connect([port + POSTGRES], timeout_seconds=ATTEMPT_SECONDS_MAX) for index, port in enumerate(self.cluster.ports) if index != sick]
        for connection in connections:
            connection.execute("SET statement_timeout = '500ms'")

        with ThreadPoolExecutor() as pool:
            start = time.monotonic()
            marker.touch()
            recoveries = [pool.submit(recovery_seconds, connection, start, start + fault.seconds) for connection in connections]
            time.sleep(fault.seconds)
            marker.unlink()
            self.cluster.faults.append(Fault(fault.cause, sick, start, time.monotonic()))
        self.recoveries[fault].append(max(recovery.result() for recovery in recoveries))
        for connection in connections:
            connection.close()

    def figures(self) -> dict[str, float | bool]:
        result: dict[str, float | bool] = {}
        for fault, seconds in self.recoveries.items():
            result[f"{fault.cause}s"] = len(seconds)
            if seconds:
                result[f"{fault.cause}_recovery_seconds_median"] = round(statistics.median(seconds), 1)
                result[f"{fault.cause}_recovery_seconds_max"] = round(max(seconds), 1)
                result[f"{fault.cause}_target_met"] = max(seconds) <= fault.recovery_target_seconds
        return result
