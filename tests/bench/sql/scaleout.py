"""Projects what more nodes would gain, from the CPU time of each node of a cluster on one machine.

With a machine for each node, the busiest node limits the cluster. The projected speed-up is therefore the CPU time per transaction of one
unreplicated node, divided by that of the cluster's busiest node. It ignores lock waits, disks and the network. Every node has four
partitions and eight clients, so all cluster sizes batch alike. The idle cost is subtracted. The single node and the cluster take turns,
because a machine's speed drifts. Prints a Markdown table of the medians.

Needs pgbench, and the packages in requirements.txt.
"""

import argparse
import contextlib
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

import psycopg

from tests.lab import Cluster, Node
from tests.lab.node import NEXT_NODE

from . import tpcc

PARTITIONS_PER_NODE = 4
CLIENTS_PER_NODE = 8
TENANTS_PER_NODE = 8

# Slow heartbeats keep the idle cost small, and prevent elections among nodes that share their cores.
TIMERS = {
    "TRANDB_PEER__HEARTBEAT_MS": "500",
    "TRANDB_RAFT__HEARTBEAT_MS": "1250",
    "TRANDB_RAFT__ELECTION_MIN_MS": "2500",
    "TRANDB_RAFT__ELECTION_MAX_MS": "3000",
    "TRANDB_RAFT__SLEEP_AFTER_MS": "0",
}

# TPC-C with 200 items and six customers per district, so that there can be many warehouses.
TPCC_SIZES = {"100000": "200", "3000": "6", "3001": "7", "2100": "4", "2101": "5", "1000": "2", "999": "1"}

SHOP = """
CREATE TABLE buyers (shop int, id int, spent bigint, PRIMARY KEY (shop, id));
CREATE TABLE sales (shop int, id bigserial, buyer int, cents int, PRIMARY KEY (shop, id), FOREIGN KEY (shop, buyer) REFERENCES buyers);
CREATE INDEX ON sales (shop, buyer, id);
CREATE TABLE deliveries (shop int, id int, day int, PRIMARY KEY (shop, id));
CREATE TABLE parcels (shop int, delivery int, number int, grams int, PRIMARY KEY (shop, delivery, number));
CREATE FUNCTION sell(seller int, who int) RETURNS bigint LANGUAGE sql AS $$
    INSERT INTO sales (shop, buyer, cents) VALUES (seller, who, 5);
    UPDATE buyers SET spent = spent + 5 WHERE shop = seller AND id = who;
    SELECT id FROM sales WHERE shop = seller AND buyer = who ORDER BY id DESC LIMIT 1 $$;
INSERT INTO buyers SELECT shop, id, 0 FROM generate_series(1, {tenants}) shop, generate_series(1, 10) id;
INSERT INTO sales (shop, buyer, cents) SELECT shop, id, 1 FROM buyers;
INSERT INTO deliveries SELECT shop, id, shop * id % 30 FROM generate_series(1, 250) shop, generate_series(1, 60) id;
INSERT INTO parcels SELECT shop, id, number, id * number FROM deliveries, generate_series(1, 4) number
"""


class Workload(NamedTuple):
    name: str
    # Statements with their weights. :t is a tenant, :n is from 1 to 10, and :tenants is the number of tenants.
    scripts: list[tuple[str, int]]
    # It has one client in the whole cluster.
    is_report: bool = False


WORKLOADS = [
    Workload("a tenant's read", [("SELECT id, cents FROM sales WHERE shop = :t AND buyer = :n ORDER BY id DESC LIMIT 3", 1)]),
    Workload("a tenant's function", [("SELECT sell(:t, :n)", 1)]),
    Workload("TPC-C", [(f"SELECT {name}(:t, :n, :tenants)", weight) for name, weight in tpcc.MIX.items()]),
    Workload(
        "a report that joins by tenant",
        [("SELECT day, sum(grams) FROM deliveries d JOIN parcels p ON p.shop = d.shop AND delivery = d.id GROUP BY day", 1)],
        is_report=True,
    ),
]


def counters(node: Node) -> list[float]:
    """The node's CPU seconds, the messages that it has sent, and its clients' statements."""
    page, names = node.http("/metrics"), ("trandb_peer_messages_total", "trandb_sql_statements_total")
    return [node.cpu_seconds(), *(sum(map(float, re.findall(rf"^{name}(?:{{.*}})? (\S+)$", page, re.MULTILINE))) for name in names)]


def load(node: Node, tenants: int) -> None:
    schema = re.sub(r"\b\d+\b", lambda number: TPCC_SIZES.get(number[0], number[0]), (tpcc.HERE / "tpcc.sql").read_text())
    warehouses = (f"DO $$ BEGIN CALL load_warehouse({w}); FOR d IN 1..10 LOOP CALL load_district({w}, d); END LOOP; END $$" for w in range(1, tenants + 1))
    with psycopg.connect(node.url(), autocommit=True) as connection:
        for script in (schema, tpcc.REFERENCE_TABLES, *warehouses, SHOP.replace("{tenants}", str(tenants)), "ANALYZE"):
            connection.execute(script.encode())


def rates(nodes: list[Node], wait: Callable[[], object]) -> list[list[float]]:
    """The increase of each node's counters per second."""
    before, began = [counters(node) for node in nodes], time.monotonic()
    wait()
    after, seconds = [counters(node) for node in nodes], time.monotonic() - began
    return [[(late - early) / seconds for early, late in zip(*pair, strict=True)] for pair in zip(before, after, strict=True)]


def measure(nodes: list[Node], workload: Workload, idle: list[list[float]], seconds: int) -> tuple[float, float]:
    """The CPU seconds of the busiest node and the messages of all, per transaction."""
    tenants = TENANTS_PER_NODE * len(nodes)
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        clients = 1 if workload.is_report else CLIENTS_PER_NODE
        command = ["pgbench", "-n", "-M", "prepared", "-c", str(clients), "-T", "3600", "--max-tries", "10", "-D", f"tenants={tenants}"]
        for number, (statement, weight) in enumerate(workload.scripts):
            script = Path(folder, str(number))
            script.write_text(f"\\set t random(1, {tenants})\n\\set n random(1, 10)\n{statement};\n")
            command += ["-f", f"{script}@{weight}"]
        generators = []
        for node in nodes[-1:] if workload.is_report else nodes:
            generators.append(stack.enter_context(subprocess.Popen([*command, node.url()], stdout=subprocess.DEVNULL)))
            stack.callback(generators[-1].kill)
        time.sleep(seconds / 2)
        busy = rates(nodes, lambda: time.sleep(seconds))
        if any(generator.poll() is not None for generator in generators):
            sys.exit(f"{workload.name} has failed")

    net = [[used - base for used, base in zip(*pair, strict=True)] for pair in zip(busy, idle, strict=True)]
    cpu, messages, transactions = zip(*net, strict=True)
    return max(cpu) / sum(transactions), max(0.0, sum(messages)) / sum(transactions)


@contextlib.contextmanager
def loaded_cluster(arguments: argparse.Namespace, size: int) -> Iterator[Callable[[Workload], tuple[float, float]]]:
    """Returns the function that measures it."""
    flags = ["--partitions", str(PARTITIONS_PER_NODE * size)] if size > 1 else []
    port = arguments.first_port + NEXT_NODE * (size > 1)
    with Cluster(arguments.node, size, flags=flags, environment=TIMERS, first_port=port, password=None) as cluster:
        nodes = cluster.nodes
        load(nodes[0], TENANTS_PER_NODE * size)
        time.sleep(arguments.seconds)
        idle = rates(nodes, lambda: time.sleep(arguments.seconds))
        yield lambda workload: measure(nodes, workload, idle, arguments.seconds)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--node", type=Path, default="target/release/trandb-node", help="the program")
    parser.add_argument("--sizes", type=int, nargs="+", default=[3, 6, 9], help="the clusters beside the single node")
    parser.add_argument("--seconds", type=int, default=10, help="of each measurement")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--first-port", type=int, default=27000)
    arguments = parser.parse_args()

    alone: dict[str, list[float]] = {workload.name: [] for workload in WORKLOADS}
    cells: dict[str, list[str]] = {workload.name: [] for workload in WORKLOADS}
    with loaded_cluster(arguments, 1) as measure_one:
        for size in arguments.sizes:
            with loaded_cluster(arguments, size) as measure_many:
                for workload in WORKLOADS:
                    rounds = [(measure_one(workload)[0], *measure_many(workload)) for _ in range(arguments.rounds)]
                    alone[workload.name] += [single for single, _, _ in rounds]
                    speed_up = statistics.median(single / busiest for single, busiest, _ in rounds)
                    cells[workload.name].append(f"{speed_up:.1f} ({statistics.median(messages for _, _, messages in rounds):.1f})")

    print("| workload | 1 node |", *(f"{size} nodes |" for size in arguments.sizes))
    print("|---" * (len(arguments.sizes) + 2) + "|")
    for name, row in cells.items():
        print(f"| {name} | {statistics.median(alone[name]) * 1e6:,.0f} µs |", *(f"{cell} |" for cell in row))


if __name__ == "__main__":
    main()
