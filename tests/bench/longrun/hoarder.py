"""A second user, without a memory limit of its own, who tries each way of holding twice a node's memory.

A session stops growing at its first error, and keeps what it has until the attempt ends.
"""

import multiprocessing
import os
import socket
import struct
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from typing import NamedTuple

import psycopg

from tests.lab.node import POSTGRES

from .load import ATTEMPT_SECONDS_MAX
from .nodes import Cluster, Fault
from .sql_client import Connection, connect
from .users import ADMIN, HOARDER, User

# Insufficient resources, exceeded limits, and the cancellation at the end of an attempt.
EXPECTED_STATES = ("53", "54", "57014")
SAMPLE_SECONDS = 0.5


def rows(mib: int) -> str:
    return f"SELECT repeat(md5(g::text), 32) AS payload FROM generate_series(1, {1024 * mib}) AS g"


def sorted_rows(mib: int) -> str:
    """Unlike `rows`, these cannot be produced on demand."""
    return f"{rows(mib)} ORDER BY payload"


def execute(template: str) -> Callable[[Connection, int], object]:
    return lambda connection, nth: connection.execute(template.format(nth=nth).encode(), prepare=False)


def message(kind: bytes, body: bytes) -> bytes:
    return kind + struct.pack("!i", len(body) + 4) + body


def suspend_portal(connection: Connection, nth: int) -> None:
    """Fetches one row from a named portal. libpq has no call for that, so this writes to its socket."""
    portal = f"portal{nth}\0".encode()
    parse = message(b"P", f"\0{sorted_rows(2)}\0".encode() + bytes(2))
    request = parse + message(b"B", portal + bytes(7)) + message(b"E", portal + struct.pack("!i", 1)) + message(b"S", b"")

    kind, state = b"", None
    with socket.socket(fileno=os.dup(connection.fileno())) as stream, stream.makefile("rb") as replies:
        stream.settimeout(ATTEMPT_SECONDS_MAX)
        stream.sendall(request)
        while kind != b"Z":
            if len(header := replies.read(5)) < 5:
                raise ConnectionError("the server closed the connection")
            kind, length = struct.unpack("!ci", header)
            body = replies.read(length - 4)
            if kind == b"E":
                state = next(field[1:].decode() for field in body.split(b"\0") if field.startswith(b"C"))
    if state:
        raise psycopg.errors.lookup(state)("the portal was refused")


def pause_reading(connection: Connection, _nth: int) -> None:
    connection.pgconn.send_query(rows(64).encode())


class Way(NamedTuple):
    name: str
    sessions: int
    setup: list[str]
    # Takes about `step_mib` more.
    step: Callable[[Connection, int], object]
    step_mib: int


IN_LIST = ", ".join(f"'{nth:01024}'" for nth in range(1024))
WAYS = [
    Way("temporary_tables", 2, ["CREATE TEMP TABLE scratch (payload text)"], execute(f"INSERT INTO scratch {rows(4)}"), 4),
    Way("prepared_statements", 2, [], execute(f"PREPARE s{{nth}} AS SELECT * FROM heap WHERE payload IN ({IN_LIST})"), 1),
    Way("portals", 4, ["BEGIN"], suspend_portal, 2),
    Way("paused_readers", 32, [], pause_reading, 64),
    Way("sorts", 8, ["SET work_mem = '1GB'"], execute(f"{sorted_rows(64)} OFFSET 65535"), 64),
    Way("cursors", 4, ["BEGIN"], execute(f"DECLARE c{{nth}} SCROLL CURSOR FOR {sorted_rows(2)}; FETCH c{{nth}}"), 2),
    Way("held_cursors", 2, [], execute(f"DECLARE c{{nth}} CURSOR WITH HOLD FOR {rows(4)}"), 4),
    Way("open_transactions", 8, ["BEGIN"], execute(f"INSERT INTO heap {rows(1)}"), 1),
    Way("settings", 2, [], execute("SELECT length(set_config('hoard.s{nth}', repeat('x', 1048576), false))"), 1),
]


class Attempt(NamedTuple):
    # One entry for each step: "ok", or its error.
    steps: list[str]
    # The most that `trandb_memory` attributed to the user; None if the view was never readable.
    charged_bytes: int | None


def charged_bytes(admin: Connection) -> int | None:
    try:
        row = admin.execute("SELECT coalesce(sum(bytes), 0) FROM trandb_memory WHERE usename = %s", [HOARDER.name]).fetchone()
    except psycopg.Error as error:
        print(f"cannot read trandb_memory: {error.sqlstate}", file=sys.stderr)
        return None
    return int(str(row[0])) if row else None


def attempt(place: int, port: int, hoarder: User, admin: User, mib: int, seconds: float) -> Attempt:
    """Runs in another process, so that it does not compete with the measured clients for the interpreter."""
    way, end = WAYS[place], time.monotonic() + seconds
    steps: list[str] = []

    def grow(connection: Connection) -> None:
        try:
            for statement in ["SET statement_timeout = 0", *way.setup]:
                connection.execute(statement.encode())
            for nth in range(1 if way.step is pause_reading else max(1, mib // (way.sessions * way.step_mib))):
                if time.monotonic() >= end:
                    break
                way.step(connection, nth)
                steps.append("ok")
        except (psycopg.Error, OSError) as error:
            steps.append(getattr(error, "sqlstate", None) or "connection_lost")

    with connect([port], admin, ATTEMPT_SECONDS_MAX) as observer:
        connections = [connect([port], hoarder, ATTEMPT_SECONDS_MAX) for _ in range(way.sessions)]
        threads = [threading.Thread(target=grow, args=[connection], daemon=True) for connection in connections]
        for thread in threads:
            thread.start()
        charges: list[int] = []
        while time.monotonic() < end and (charge := charged_bytes(observer)) is not None:
            charges.append(charge)
            time.sleep(SAMPLE_SECONDS)
    time.sleep(max(0, end - time.monotonic()))

    for connection, thread in zip(connections, threads, strict=True):
        while thread.is_alive():
            if time.monotonic() > end + ATTEMPT_SECONDS_MAX:
                raise TimeoutError(f"a session that hoards {way.name} cannot be cancelled")
            connection.cancel_safe()
            thread.join(0.1)
        connection.close()
    return Attempt(steps, max(charges, default=None))


class Hoarder:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.rounds = 0
        self.attempts: dict[str, list[Attempt]] = {way.name: [] for way in WAYS}

    def prepare(self) -> None:
        ports = [self.cluster.ports[0] + POSTGRES]
        with connect(ports) as connection:
            connection.execute(f"CREATE USER {HOARDER.name} PASSWORD '{HOARDER.password}'".encode())
            connection.execute(f"CREATE DATABASE {HOARDER.database} OWNER {HOARDER.name}".encode())
        with connect(ports, HOARDER) as connection:
            connection.execute("CREATE TABLE heap (payload text)")

    def hoard(self, seconds: float) -> None:
        """Tries one way after the other: on the oracle's node in the first round, on another node in the second, and so on."""
        node = (self.cluster.oracle() + self.rounds % 2) % len(self.cluster.ports)
        arguments = (self.cluster.ports[node] + POSTGRES, HOARDER, ADMIN, 2 * self.cluster.memory_mib, seconds / len(WAYS))
        start = time.monotonic()
        with ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool:
            for place, way in enumerate(WAYS):
                self.attempts[way.name].append(pool.submit(attempt, place, *arguments).result())
                self.cluster.require_running()
        self.cluster.faults.append(Fault("hoarding", node, start, time.monotonic()))
        self.rounds += 1

    def figures(self) -> dict[str, object]:
        result: dict[str, object] = {"hoarding_rounds": self.rounds}
        for name, attempts in self.attempts.items():
            charges = [one.charged_bytes for one in attempts if one.charged_bytes is not None]
            result[f"hoarded_{name}_mib_max"] = round(max(charges) / 2**20, 1) if charges else None
            result[f"hoarded_{name}_steps"] = dict(Counter(step for one in attempts for step in one.steps))
        return result

    def unexpected_errors(self) -> list[str]:
        """A way that fails for another reason than a limit has not been tested."""
        steps = {(name, step) for name, attempts in self.attempts.items() for one in attempts for step in one.steps}
        errors = sorted(f"{name}: {step}" for name, step in steps if not step.startswith(("ok", *EXPECTED_STATES)))
        is_unreadable = any(one.charged_bytes is None for attempts in self.attempts.values() for one in attempts)
        return [*errors, "trandb_memory cannot be read"] if is_unreadable else errors
