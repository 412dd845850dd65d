"""pgbench, sysbench and TPC-C, beside as many PostgreSQL servers as TranDB has nodes."""

import dataclasses
import functools
import random
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from tests.bench.sql import tpcc
from tests.bench.sql.servers import Database, scratch_pair
from tests.bench.workloads import output

from ..context import Run, wait_until_idle
from ..provenance import extract
from ..results import Row

CLIENTS = 12
PGBENCH_SCALE = 5
PGBENCH_ROWS_PER_SCALE = 100_000
PGBENCH_SCRIPTS = {"`pgbench -S`": "select-only", "`pgbench -N`": "simple-update", "TPC-B": "tpcb-like"}
SYSBENCH_ROWS = 50_000
WAREHOUSES = 2
TPCC_TABLES = "warehouse, district, customer, history, orders, new_orders, order_line, item, stock"


class Side(NamedTuple):
    database: Database
    # One for each process of the load generator. Both sides have equally many.
    conninfos: list[str]


def total_rate(side: Side, generate: Callable[[str, int], float]) -> float:
    with ThreadPoolExecutor(len(side.conninfos)) as pool:
        return sum(pool.map(lambda conninfo: generate(conninfo, CLIENTS // len(side.conninfos)), side.conninfos))


def load_pgbench(run: Run, side: Side) -> float:
    scale, began = run.size(PGBENCH_SCALE), time.monotonic()
    output("pgbench", "--initialize", "--quiet", f"--scale={scale}", side.database.conninfo)
    rate = scale * PGBENCH_ROWS_PER_SCALE / (time.monotonic() - began)
    wait_until_idle()
    return rate


def run_pgbench(run: Run, script: str, side: Side) -> float:
    def generate(conninfo: str, clients: int) -> float:
        load = [f"--builtin={script}", f"--client={clients}", f"--time={run.seconds}", "--max-tries=10", "--random-seed=rand"]
        return float(extract(r"tps = ([\d.]+)", output("pgbench", "--no-vacuum", "--protocol=prepared", *load, conninfo)))

    return total_rate(side, generate)


def sysbench(run: Run, conninfo: str, *arguments: str) -> str:
    address = conninfo_to_dict(conninfo)
    server = [f"--pgsql-{flag}={address[key]}" for flag, key in {"host": "host", "port": "port", "user": "user", "db": "dbname"}.items()]
    # The default seed is the time, which processes that start together would share.
    data = [f"--table-size={run.size(SYSBENCH_ROWS)}", "--rand-type=uniform", f"--rand-seed={random.randrange(1, 1 << 30)}"]
    return output("sysbench", "oltp_read_write", "--db-driver=pgsql", *server, *data, *arguments)


def run_sysbench(run: Run, side: Side) -> float:
    def generate(conninfo: str, clients: int) -> float:
        report = sysbench(run, conninfo, f"--threads={clients}", f"--time={run.seconds}", "run")
        return float(extract(r"transactions: +\d+ +\(([\d.]+)", report))

    return total_rate(side, generate)


def measure(run: Run, nodes: int, *flags: str, has_tpcc: bool = True) -> list[Row]:
    with run.sql_servers(nodes, *flags) as servers, scratch_pair(servers) as pair:
        conninfos = [make_conninfo(pair.trandb.conninfo, port=port) for port in servers.ports]
        sides = [Side(pair.trandb, conninfos), Side(pair.postgres, [pair.postgres.conninfo] * nodes)]

        def compare(name: str, unit: str, turn: Callable[[Side], float]) -> Row:
            ours, theirs = run.alternate(turn, sides)
            return Row(name, unit, ours, "PostgreSQL", theirs)

        def analyze(tables: str) -> None:
            pair.execute(f"ANALYZE {tables}")
            pair.postgres.connection.execute(f"VACUUM {tables}".encode())
            wait_until_idle()

        rows = [compare("`pgbench -i`, rows", "/s", functools.partial(load_pgbench, run))]
        rows += [compare(name, "/s", functools.partial(run_pgbench, run, script)) for name, script in PGBENCH_SCRIPTS.items()]

        for database in pair:
            sysbench(run, database.conninfo, "prepare")
        analyze("sbtest1")
        rows.append(compare("sysbench `oltp_read_write`", "/s", functools.partial(run_sysbench, run)))

        if has_tpcc:
            warehouses = run.size(WAREHOUSES)
            tpcc.load(pair, warehouses)
            analyze(TPCC_TABLES)
            rows.append(compare("TPC-C, new orders", "/min", lambda side: tpcc.run(side.database, warehouses, run.seconds)))
            for database in pair:
                tpcc.check(database)
    return rows


def measure_profile_guided(run: Run) -> list[Row]:
    run = dataclasses.replace(run, programs=run.profile_guided_programs)
    sizes = {"one node": 1, "three nodes": 3}
    return [dataclasses.replace(row, name=f"{size}, {row.name}") for size, nodes in sizes.items() for row in measure(run, nodes)]
