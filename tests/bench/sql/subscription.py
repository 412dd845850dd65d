"""Measures how three nodes with default settings follow PostgreSQL 15 under pgbench, and the pause of a cutover.

It starts all servers on this machine, with fsync. It fails if the subscription falls behind at half of PostgreSQL's peak, if the pause
is too long, or if the checksums differ.
"""

import argparse
import re
import subprocess
import sys
import time
from pathlib import Path

import psycopg

from tests.lab import POSTGRES_BIN, ROOT, Database, Lab
from tests.postgres.replication.moves import run

CLIENTS = (4, 8, 16)
LAG_SECONDS_MAX = 2
PAUSE_SECONDS_MAX = 1
WAIT_SECONDS_MAX = 120


def pgbench(lab: Lab, source: Database, clients: int, seconds: int, *options: str) -> subprocess.Popen[str]:
    command = [str(POSTGRES_BIN / "pgbench"), "-n", "-Mprepared", "-j2", f"-c{clients}", f"-T{seconds}", *options, source.url]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    lab.callback(process.kill)
    return process


def rate_of(process: subprocess.Popen[str]) -> float:
    output = process.communicate()[0]
    assert process.returncode == 0, output
    return float(re.findall(r"tps = ([\d.]+)", output)[0])


def lag(connection: psycopg.Connection[tuple[object, ...]]) -> float:
    """The seconds until the subscription has durably applied all that is committed now."""
    began = time.monotonic()
    position = connection.execute("SELECT pg_current_wal_flush_lsn()").fetchone()
    while connection.execute("SELECT FROM pg_replication_slots WHERE confirmed_flush_lsn < %s::pg_lsn", position).rowcount:
        assert time.monotonic() - began < WAIT_SECONDS_MAX, "the subscription does not catch up"
        time.sleep(0.02)
    return time.monotonic() - began


def measure(lab: Lab, scale: int, seconds: int) -> bool:
    source, target = lab.new_postgres(fsync="on").create_database("bank"), Database(lab.cluster, "bank")
    subprocess.run([POSTGRES_BIN / "pgbench", "-iq", f"-s{scale}", source.url], check=True, capture_output=True)
    source.sql("ALTER TABLE pgbench_history REPLICA IDENTITY FULL")
    run(lab, "import", source, "--follow", "--detach")
    name, monitor = target.value("SELECT subname FROM pg_subscription"), lab.enter_context(source.connect())

    # The runs that find the peak leave the backlog.
    target.sql(f"ALTER SUBSCRIPTION {name} DISABLE")
    rates = {clients: round(rate_of(pgbench(lab, source, clients, 5))) for clients in CLIENTS}
    peak, backlog = max(rates.values()), source.value("SELECT count(*) FROM pgbench_history")
    print(f"peak     {peak} transactions/s; by clients: {rates}")
    target.sql(f"ALTER SUBSCRIPTION {name} ENABLE")
    applied = backlog / lag(monitor)
    print(f"backlog  {backlog} transactions at {applied:.0f}/s, {applied / peak:.2f} of the peak")

    load, lags = pgbench(lab, source, max(CLIENTS), seconds, f"-R{peak / 2}"), []
    while load.poll() is None:
        lags.append(lag(monitor))
        time.sleep(max(0, 1 - lags[-1]))
    rate = rate_of(load)
    print(f"load     {rate:.0f} transactions/s, {rate / peak:.2f} of the peak")
    print(f"lag      at most {max(lags):.2f} s:", *(f"{sample:.2f}" for sample in lags))

    load = pgbench(lab, source, max(CLIENTS), WAIT_SECONDS_MAX, f"-R{peak / 2}")
    time.sleep(2)
    cutover = run(lab, "cutover", source)
    assert "moved to TranDB" in load.communicate()[0], "pgbench did not run until the cutover"
    pause = float(re.findall(r"paused for ([\d.]+)", cutover.stderr)[0])
    print(f"cutover  paused writes for {pause} s\n{cutover.stdout}")

    # The schedule of pgbench is random, so its rate varies a little.
    return rate >= 0.49 * peak and max(lags) < LAG_SECONDS_MAX and pause < PAUSE_SECONDS_MAX


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--node", type=Path, default=ROOT / "target/release/trandb-node", help="the server program, with trandb beside it")
    parser.add_argument("--scale", type=int, default=10, help="pgbench's scale factor")
    parser.add_argument("--seconds", type=int, default=25, help="the duration of the load at half of the peak")
    options = parser.parse_args()
    with Lab(options.node.resolve(), timeouts={}) as lab:
        is_met = measure(lab, options.scale, options.seconds)
    sys.exit(0 if is_met else "a target was missed")


if __name__ == "__main__":
    main()
