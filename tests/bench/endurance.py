"""Runs SQL and key-value load on three nodes, with backups, a rolling restart, kills, hung and slow disks, and a user who hoards memory.

Prints the share of requests that succeeded within a second. Exits with 1 if a write is lost, a refused one appears, a backup does not restore, a
node exits, memory grows, or a request fails without a fault that excuses it. Needs a C compiler, and the packages in tests/bench/sql/requirements.txt.
"""

import argparse
import contextlib
import dataclasses
import gc
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

import psycopg

from tests.lab.node import HTTP, NEXT_NODE, POSTGRES

from .longrun import disks, latency, memory, verify
from .longrun.hoarder import Hoarder
from .longrun.kv_client import KvClient
from .longrun.load import REQUEST_SECONDS_MAX, Client
from .longrun.nodes import Cluster, Step
from .longrun.sql_client import SCHEMA, SqlClient, connect
from .workloads import output, positive, require, run_script

NODES = 3
CLIENTS_PER_INTERFACE = 6
WRITES = {"sql_transfer", "sql_insert", "sql_delete", "kv_put", "kv_increment"}
BACKUP_SCHEDULE = ["--continuous=30s", "--full-every=10m", "--keep=15m"]
BACKUP_SECONDS_MAX = 180
# The trace omits faster requests, unless they were retried.
TRACE_SECONDS_MIN = 0.1
DIFFERENCES_PRINTED_MAX = 20
# A round has the hoarder, a hung disk and a slow disk. Only complete rounds are run.
ROUND_SECONDS_MIN, ROUND_SECONDS_MAX = 180, 300
# Shares of a round. By default, a kill falls in its middle.
HOARDING_AT, HOARDING_SHARE, HUNG_DISK_AT, SLOW_DISK_AT = 0.08, 0.35, 0.66, 0.83


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("programs", type=Path, help="the directory with trandb-node and trandb")
    parser.add_argument("--minutes", type=positive, default=60, help="the duration of the load; 3 are enough for every kind of fault")
    parser.add_argument("--kill-every", type=positive, default=300, metavar="SECONDS", help="the time between kills")
    parser.add_argument("--down", type=positive, default=10, metavar="SECONDS", help="the time until a killed node is restarted")
    parser.add_argument("--rate", type=positive, default=200, help="requests per second, half of them SQL")
    parser.add_argument("--memory", type=positive, default=256, metavar="MIB", help="the memory limit of each node")
    parser.add_argument("--port", type=positive, default=9600, help="the first of 40 ports")
    parser.add_argument("--json", type=Path, metavar="FILE", help="write the figures to this file")
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the data, the logs and trace.jsonl in this new directory")
    options = parser.parse_args()

    if options.down >= options.kill_every:
        parser.error("--down must be less than --kill-every")
    if options.port + NEXT_NODE * (NODES + 1) > 65536:
        parser.error("--port is too high")
    if options.json and (options.json.is_dir() or not os.access(options.json.parent, os.W_OK)):
        parser.error(f"cannot write {options.json}")
    options.programs = options.programs.absolute()
    for program in ("trandb-node", "trandb"):
        require(options.programs / program, "build it with cargo build --release -p trandb")
    require("cc", "install a C compiler")
    return options


def describe(options: argparse.Namespace) -> dict[str, object]:
    models = re.findall(r"model name\s*: (.*)", Path("/proc/cpuinfo").read_text())
    return {
        "commit": output(options.programs / "trandb-node", "--version").rpartition("(")[2].strip(")\n"),
        "date": datetime.now(UTC).date().isoformat(),
        "cpu_model": models[0] if models else None,
        "cpu_cores": os.cpu_count(),
        "minutes": options.minutes,
        "kill_every_seconds": options.kill_every,
        "down_seconds": options.down,
        "memory_limit_mib": options.memory,
        "requests_per_second": options.rate,
        "connections": 2 * CLIENTS_PER_INTERFACE,
    }


class Run:
    def __init__(self, cluster: Cluster, home: Path, options: argparse.Namespace) -> None:
        self.cluster, self.home, self.options = cluster, home, options
        self.destination = home / "backups"
        numbers = range(CLIENTS_PER_INTERFACE)
        self.sql_clients = [SqlClient(number, [port + POSTGRES for port in cluster.ports]) for number in numbers]
        self.kv_clients = [KvClient(number, [port + HTTP for port in cluster.ports]) for number in numbers]
        self.clients: list[Client] = [*self.sql_clients, *self.kv_clients]
        self.disks, self.hoarder = disks.Disks(cluster), Hoarder(cluster)
        self.samples: list[memory.Sample] = []
        self.start = self.end = 0.0

    def prepare(self) -> None:
        with connect([port + POSTGRES for port in self.cluster.ports]) as connection:
            for statement in [*SCHEMA, *disks.SCHEMA]:
                connection.execute(statement.encode())
            for sql_client in self.sql_clients:
                sql_client.populate(connection)
        for kv_client in self.kv_clients:
            kv_client.populate()
        self.hoarder.prepare()
        self.cluster.command("backup", "schedule", self.destination, *BACKUP_SCHEDULE)

    def _check_progress(self) -> None:
        self.cluster.require_running()
        if problems := [client.problem for client in self.clients if client.problem]:
            sys.exit("\n".join(problems))

    def _wait_until(self, moment: float) -> None:
        while (remaining := moment - time.monotonic()) > 0:
            time.sleep(min(remaining, 1))
            # A full garbage collection over all outcomes would pause the clients.
            gc.freeze()
            self._check_progress()

    def _plan(self) -> list[Step]:
        seconds = 60 * self.options.minutes
        plan = self.cluster.plan_faults(seconds, self.options.kill_every, self.options.down)
        length = min(max(seconds, ROUND_SECONDS_MIN), ROUND_SECONDS_MAX)
        for start in range(0, seconds - length + 1, length):
            plan.append((start + HOARDING_AT * length, partial(self.hoarder.hoard, HOARDING_SHARE * length)))
            plan.append((start + HUNG_DISK_AT * length, partial(self.disks.inject, disks.HUNG)))
            plan.append((start + SLOW_DISK_AT * length, partial(self.disks.inject, disks.SLOW)))
        return sorted(plan, key=lambda step: step[0])

    def apply_load(self) -> None:
        plan = self._plan()
        self.start = time.monotonic()
        self.end = self.start + 60 * self.options.minutes
        schedule = (self.start, self.end, self.options.rate / len(self.clients))
        threads = [threading.Thread(target=client.run, args=schedule, daemon=True) for client in self.clients]
        stop = threading.Event()
        for thread in [*threads, threading.Thread(target=memory.sample, args=(self.cluster, self.samples, stop), daemon=True)]:
            thread.start()

        for offset, inject in plan:
            self._wait_until(self.start + offset)
            injected = len(self.cluster.faults)
            inject()
            misses = sum(client.misses for client in self.clients)
            print(f"{offset:5.0f} s: {self.cluster.faults[injected].cause}; {misses} requests have missed so far", file=sys.stderr)

        self._wait_until(self.end)
        deadline = time.monotonic() + 2 * REQUEST_SECONDS_MAX
        for thread in threads:
            thread.join(max(0, deadline - time.monotonic()))
        stop.set()
        self._check_progress()
        if any(thread.is_alive() for thread in threads):
            sys.exit("the clients did not finish: a request hangs, or --rate is too high for this machine")

    def _await_backup(self, moment: datetime) -> int:
        """Returns the number of the first scheduled backup that covers the moment."""
        deadline = time.monotonic() + BACKUP_SECONDS_MAX
        while time.monotonic() < deadline:
            for backup in self.cluster.backups(self.destination):
                if datetime.fromisoformat(backup["to"]) > moment:
                    return int(backup["backup"])
            time.sleep(2)
        sys.exit(f"the schedule took no backup for {BACKUP_SECONDS_MAX} s:\n{self.cluster.command('job', 'list')}")

    def _fresh_node(self, name: str) -> Cluster:
        return Cluster(self.options.programs, self.home / name, self.options.port + NEXT_NODE * NODES, 1, self.options.memory)

    def check_data(self) -> dict[str, int | bool]:
        finished = datetime.now(UTC)
        expected = verify.expected_contents(self.sql_clients, self.kv_clients)
        wrong = sorted({difference for node in self.cluster.nodes for difference in verify.differences(node, expected)})
        invariant = all(verify.invariant_holds(port) for port in self.cluster.ports)
        self.cluster.command("cluster", "verify")

        # The last backup must equal the model. The one before it was taken during transfers, so only the invariant applies.
        last = self._await_backup(finished)
        with self._fresh_node("restored") as node:
            node.command("restore", self.destination, "--backup", str(last))
            wrong_in_backup = verify.differences(node.nodes[0], expected)
        with self._fresh_node("restored-under-load") as node:
            node.command("restore", self.destination, "--backup", str(last - 1))
            invariant_in_backup = verify.invariant_holds(node.ports[0])

        for place, found in (("cluster", wrong), ("last backup", wrong_in_backup)):
            for difference in found[:DIFFERENCES_PRINTED_MAX]:
                print(f"in the {place}, {difference}", file=sys.stderr)
        return {
            "nothing_lost": not wrong and not wrong_in_backup and invariant and invariant_in_backup,
            "rows_and_keys_compared": len(expected),
            "rows_and_keys_wrong": len(wrong),
            "invariant_holds": invariant,
            "backups_taken": last,
            "rows_and_keys_wrong_in_last_backup": len(wrong_in_backup),
            "invariant_holds_in_backup_under_load": invariant_in_backup,
        }

    def figures(self) -> dict[str, object]:
        outcomes = [outcome for client in self.clients for outcome in client.outcomes]
        for outcome in latency.unexcused_failures(outcomes, self.cluster.faults)[:DIFFERENCES_PRINTED_MAX]:
            print(f"{outcome.started - self.start:5.0f} s: {outcome.kind} failed {outcome.errors[0]}", file=sys.stderr)

        causes = Counter(fault.cause for fault in self.cluster.faults)
        retries = sum((client.retries for client in self.clients), Counter[str]())
        return {
            "kills": causes["leader_kill"] + causes["follower_kill"],
            "kills_of_a_leader": causes["leader_kill"],
            "rolling_restarts": causes["rolling_restart"] // NODES,
            "writes_acknowledged": sum(outcome.kind in WRITES for outcome in outcomes),
            **latency.figures(outcomes, self.cluster.faults),
            **{f"retries_after_{code}": count for code, count in sorted(retries.items())},
            **self.disks.figures(),
            **self.hoarder.figures(),
            **memory.figures(self.samples, self.cluster, self.start, self.end),
        }

    def write_trace(self) -> None:
        """Writes the faults, slow requests and memory samples, with the time in UTC as in the nodes' logs."""
        records = [(fault.start, fault._asdict()) for fault in self.cluster.faults]
        records += [(sample.time, sample._asdict()) for sample in self.samples]
        for client in self.clients:
            slow = [outcome for outcome in client.outcomes if outcome.errors or outcome.seconds >= TRACE_SECONDS_MIN]
            records += [(outcome.scheduled, {"client": client.number, **dataclasses.asdict(outcome)}) for outcome in slow]

        epoch = time.time() - time.monotonic()
        with (self.home / "trace.jsonl").open("w") as trace:
            for moment, record in sorted(records, key=lambda record: record[0]):
                print(json.dumps({"timestamp": datetime.fromtimestamp(epoch + moment, UTC).isoformat(), **record}), file=trace)


def main() -> None:
    options = parse_options()
    result, began = describe(options), time.monotonic()
    with contextlib.ExitStack() as stack:
        if options.keep:
            options.keep.mkdir()
        home = options.keep.absolute() if options.keep else Path(stack.enter_context(tempfile.TemporaryDirectory()))
        run = Run(stack.enter_context(Cluster(options.programs, home / "cluster", options.port, NODES, options.memory)), home, options)
        stack.callback(run.write_trace)
        run.prepare()
        run.apply_load()
        result |= run.figures() | run.check_data()
    result["cpu_cores_used"] = round(sum(os.times()[:4]) / (time.monotonic() - began), 2)

    for name, value in result.items():
        print(f"{name:45}{json.dumps(value)}")
    if options.json:
        options.json.write_text(json.dumps(result, indent=2) + "\n")
    if not result["nothing_lost"]:
        sys.exit("the data differs from the acknowledged writes")
    if result["memory_is_level"] is False:
        sys.exit("memory grows")
    if not result["memory_is_bounded"]:
        sys.exit("a node used so much more than its memory limit that it would have been killed")
    if result["requests_failed_unexcused"]:
        sys.exit("requests failed without a fault that excuses them")
    if errors := run.hoarder.unexpected_errors():
        sys.exit(f"the hoarder got errors that no limit explains: {', '.join(errors)}")


if __name__ == "__main__":
    try:
        run_script(main)
    except (psycopg.Error, subprocess.TimeoutExpired) as error:
        sys.exit(str(error))
