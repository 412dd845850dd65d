"""Reads with a staleness."""

from collections.abc import Callable
from contextlib import closing
from http.client import HTTPConnection
from itertools import count

from tests.lab.node import HTTP

from ..interpreter import Interpreter, request, statement
from ..processes import PATIENCE_S, equal, wait_for
from ..run import Run

STALENESS_MS = 60_000
KEYS = 8
# The node that the client is given first.
NEAR = 1
# Round-robin reaches that node too, but not several times in a row.
READS_IN_A_ROW = 3


def metric(run: Run, name: str) -> float:
    """The sum of the near node's samples that begin with `name`."""
    with closing(HTTPConnection(run.cluster.addresses(HTTP)[NEAR], timeout=PATIENCE_S)) as connection:
        connection.request("GET", "/metrics")
        lines = connection.getresponse().read().decode().splitlines()
    return sum(float(line.split()[-1]) for line in lines if line.startswith(name))


def stale_reads_are_near_and_consistent(run: Run, sdk: Interpreter) -> None:
    name, rounds = f"stale_{sdk.name}", count(1)
    keys = [f"{name}/{n}" for n in range(KEYS)]
    addresses = run.addresses(sdk)
    sdk.connect(addresses[NEAR:] + addresses[:NEAR])
    sdk.rows(f"create table {name} as select n, 0 as round from generate_series(1, {KEYS}) as n")

    def write_keys(number: int) -> None:
        sdk.ok("batch", steps=[request("put", key=key, value=f"{number:08}") for key in keys])

    def write_rows(number: int) -> None:
        sdk.rows(f"update {name} set round = {number}")

    def scan() -> list[str | None]:
        return [value for _, value in sdk.ok("scan", prefix=name, reverse=False, limit=0, staleness_ms=STALENESS_MS)]

    def transact() -> list[str | None]:
        steps = [request("get", key=key) for key in keys]
        return list(sdk.ok("transact", steps=steps, end="commit", staleness_ms=STALENESS_MS)["results"])

    def query(*first: object, **options: object) -> list[str | None]:
        results = sdk.ok("session", statements=[*first, statement(f"select round from {name}")], **options)
        return [row[0][1] for row in results[-1]["rows"]]

    def is_stale(write: Callable[[int], None], read: Callable[[], list[str | None]]) -> bool:
        latest = next(rounds)
        write(latest)
        values = read()
        assert not values or values == values[:1] * KEYS, f"not one snapshot: {values}"
        return bool(values and values[0] and int(values[0]) < latest)

    def verify(what: str, write: Callable[[int], None], read: Callable[[], list[str | None]]) -> None:
        def is_stale_and_near() -> bool:
            closed = 'trandb_stale_snapshots_total{outcome="closed"'
            before = metric(run, closed)
            stale = [is_stale(write, read) for _ in range(READS_IN_A_ROW)]
            return any(stale) and metric(run, closed) >= before + READS_IN_A_ROW

        wait_for(f"{what} that is stale and near", is_stale_and_near, pause_s=0.2)

    verify("a scan", write_keys, scan)
    verify("a transaction", write_keys, transact)
    verify("a query", write_rows, lambda: query(staleness_ms=STALENESS_MS))
    setting = statement("set trandb.staleness = '1min'")
    wait_for("a stale query after SET", lambda: is_stale(write_rows, lambda: query(setting)), pause_s=0.2)

    # A get is stale only at a follower, and the near node may lead. So only its route is checked.
    sdk.ok("put", key=keys[0], value="ff")
    equal(sdk.ok("get", key=keys[0], staleness_ms=0)[0], "ff")

    def gets_are_near() -> bool:
        gets = 'trandb_requests_total{kind="get"'
        before = metric(run, gets)
        found = [sdk.ok("get", key=keys[0], staleness_ms=STALENESS_MS) for _ in range(READS_IN_A_ROW)]
        return all(entry and entry[0] == "ff" for entry in found) and metric(run, gets) >= before + READS_IN_A_ROW

    wait_for("gets that are near", gets_are_near, pause_s=0.2)

    sdk.fails("invalid", "get", key=keys[0], staleness_ms=-1)
    put = request("put", key=keys[0], value="00")
    sdk.fails("invalid", "transact", steps=[put], end="commit", staleness_ms=STALENESS_MS)
