"""Measures what a publication of all tables costs TPC-B, and how the time of decoding grows with a slot's backlog.

It starts the nodes on this machine. Runs with and without the publication alternate.
"""

import argparse
import statistics
import subprocess
import time
from pathlib import Path

from tests.lab import POSTGRES_BIN, ROOT, Lab

from .subscription import pgbench, rate_of

CLIENTS = 4
SLOT = "SELECT pg_create_logical_replication_slot('measured', 'pgoutput')"
DECODE = "SELECT count(*) FROM pg_logical_slot_peek_binary_changes('measured', NULL, NULL, 'proto_version', '1', 'publication_names', 'p')"
UNPUBLISH = "SELECT pg_drop_replication_slot('measured')", "DROP PUBLICATION p"


def measure(lab: Lab, scale: int, seconds: int, rounds: int) -> None:
    database = lab.cluster.create_database("bank")
    subprocess.run([POSTGRES_BIN / "pgbench", "-iq", f"-s{scale}", database.url], check=True, capture_output=True)
    rate_of(pgbench(lab, database, CLIENTS, seconds))

    ratios = []
    for _ in range(rounds):
        plain = rate_of(pgbench(lab, database, CLIENTS, seconds))
        database.sql("CREATE PUBLICATION p FOR ALL TABLES", SLOT)
        published = rate_of(pgbench(lab, database, CLIENTS, seconds))
        database.sql(*UNPUBLISH)
        ratios.append(published / plain)
        print(f"TPC-B     {plain:.0f} transactions/s; published: {published:.0f}", flush=True)
    print(f"ratio     {statistics.median(ratios):.2f}")

    database.sql("CREATE PUBLICATION p FOR ALL TABLES", SLOT)
    for factor in 1, 1, 2:
        rate_of(pgbench(lab, database, CLIENTS, factor * seconds))
        began = time.monotonic()
        messages = database.value(DECODE)
        print(f"decoding  {messages} messages at {messages / (time.monotonic() - began):.0f}/s", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--node", type=Path, default=ROOT / "target/release/trandb-node", help="the server program")
    parser.add_argument("--size", type=int, default=3, help="the number of nodes")
    parser.add_argument("--scale", type=int, default=10, help="pgbench's scale factor")
    parser.add_argument("--seconds", type=int, default=10, help="the duration of a run")
    parser.add_argument("--rounds", type=int, default=5, help="the number of pairs of runs")
    options = parser.parse_args()
    with Lab(options.node.resolve(), options.size, timeouts={}) as lab:
        measure(lab, options.scale, options.seconds, options.rounds)


if __name__ == "__main__":
    main()
