"""Times SQL workloads on TranDB and PostgreSQL, in turns, and compares their results.

  everyday  an application's statements with bound parameters (helpdesk.sql, statements.sql)
  growth    its indexed statements again with ten times the rows
  tpch      the 22 TPC-H queries, with indexes on primary and foreign keys
  pgbench   pgbench -S at scale 10 with 16 clients, over both protocols
  search    full-text and jsonb lookups with GIN indexes
  tpcc      the five TPC-C transactions and their consistency conditions (tpcc.py)

Exits with 1 if any result differs. Needs the packages in requirements.txt, micromamba for tpch, and pgbench for pgbench and tpcc.
"""

import functools
import json
import re
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import psycopg

from . import tpcc
from .servers import Database, Pair, Row, argument_parser, scratch_pair

HERE = Path(__file__).parent
DUCKDB = HERE.parents[2] / "target/tools/duckdb"
WORKLOADS = ("everyday", "growth", "tpch", "pgbench", "search", "tpcc")
ROUNDS_MAX = 9
SECONDS_PER_STATEMENT = 2

TPCH_KEYS = {
    "region": ["r_regionkey"],
    "nation": ["n_nationkey", "n_regionkey"],
    "supplier": ["s_suppkey", "s_nationkey"],
    "customer": ["c_custkey", "c_nationkey"],
    "part": ["p_partkey"],
    "partsupp": ["ps_partkey, ps_suppkey", "ps_suppkey"],
    "orders": ["o_orderkey", "o_custkey"],
    "lineitem": ["l_orderkey, l_linenumber", "l_partkey, l_suppkey", "l_suppkey"],
}


class Statement(NamedTuple):
    name: str
    text: str
    parameters: list[object] | None = None
    is_indexed: bool = False


class Timing(NamedTuple):
    name: str
    trandb: float
    postgres: float
    is_same: bool


def run(database: Database, statement: Statement) -> tuple[float, list[Row] | int]:
    start = time.perf_counter()
    cursor = database.connection.execute(statement.text.encode(), statement.parameters)
    result = cursor.fetchall() if cursor.description else cursor.rowcount
    return time.perf_counter() - start, result


def measure(pair: Pair, statement: Statement) -> Timing:
    """Returns each side's median time. The first round compares the results and is not counted."""
    ours, theirs = (run(database, statement)[1] for database in pair)
    rounds: list[list[float]] = []
    while len(rounds) < 3 or (len(rounds) < ROUNDS_MAX and sum(map(sum, rounds)) < SECONDS_PER_STATEMENT):
        rounds.append([run(database, statement)[0] for database in pair])
    trandb, postgres = (statistics.median(times) for times in zip(*rounds, strict=True))
    note = "" if ours == theirs else "RESULTS DIFFER: "
    print(f"{trandb * 1e3:9.2f} ms {postgres * 1e3:9.2f} ms {trandb / postgres:6.2f}  {note}{statement.name}", flush=True)
    return Timing(statement.name, trandb, postgres, ours == theirs)


def everyday_statements() -> list[Statement]:
    """Parses statements.sql: one statement per line, then optionally `-- ` and its parameters as a JSON array."""
    statements, is_indexed = [], False
    for line in (HERE / "statements.sql").read_text().splitlines():
        if line.startswith("--"):
            is_indexed = line.startswith("-- Indexed")
        elif line:
            text, _, parameters = line.partition("; -- ")
            statements.append(Statement(text[:110], text, json.loads(parameters or "null"), is_indexed))
    return statements


def analyze(pair: Pair) -> None:
    pair.execute("ANALYZE")
    pair.postgres.connection.execute("VACUUM")


def helpdesk(pair: Pair, tickets: int, statements: Sequence[Statement]) -> list[Timing]:
    for line in (HERE / "helpdesk.sql").read_text().splitlines():
        if line and not line.startswith("--"):
            pair.execute(line.replace(":tickets", str(tickets)))
    analyze(pair)
    return [measure(pair, statement) for statement in statements]


def duckdb_python() -> Path:
    """Installs the interpreter for generate_tpch.py, once."""
    python = DUCKDB / "bin/python"
    if not python.exists():
        create = ["micromamba", "create", "-q", "-y", "-p", str(DUCKDB), "--override-channels", "-c", "conda-forge"]
        subprocess.run([*create, "python-duckdb=1.1.3"], check=True)
    return python


def tpch(pair: Pair, scale: float) -> list[Timing]:
    with tempfile.TemporaryDirectory() as directory:
        source = json.loads(subprocess.check_output([duckdb_python(), "-I", HERE / "generate_tpch.py", str(scale), directory]))
        for table, definition in source["tables"]:
            primary, *foreign = TPCH_KEYS[table]
            pair.execute(f"{definition.removesuffix(');')}, PRIMARY KEY ({primary}))")
            file = Path(directory, f"{table}.csv")
            for database in pair:
                command = f"COPY {table} FROM STDIN (FORMAT csv)".encode()
                with database.connection.cursor().copy(command) as copy, file.open("rb") as rows:
                    while block := rows.read(1 << 16):
                        copy.write(block)
            for columns in foreign:
                pair.execute(f"CREATE INDEX ON {table} ({columns})")
    analyze(pair)
    return [measure(pair, Statement(f"query {number}", text)) for number, text in source["queries"]]


def search(pair: Pair, rows: int) -> list[Timing]:
    """Each article has a common, a medium and a rare word, and three JSON fields of similar frequencies."""
    pair.execute("CREATE TABLE articles (id int PRIMARY KEY, words tsvector, data jsonb)")
    for first in range(0, rows, 50_000):
        pair.execute(f"""INSERT INTO articles SELECT n,
            to_tsvector('english', format('common%s medium%s rare%s', n % 7, n % 1009, n % 100003)),
            jsonb_build_object('kind', n % 7, 'shop', n % 1009, 'author', n % 100003)
            FROM generate_series({first}, {min(first + 50_000, rows) - 1}) n""")
    pair.execute("CREATE INDEX ON articles USING gin (words)")
    pair.execute("CREATE INDEX ON articles USING gin (data jsonb_path_ops)")
    analyze(pair)
    queries = ["rare77", "medium5", "rare77 & common0", "medium5 & common3", "rare77 | rare78", "rare7777:*"]
    documents = [{"author": 77}, {"shop": 5}, {"author": 77, "kind": 0}, {"shop": 5, "kind": 3}]
    conditions = [f"words @@ to_tsquery('english', '{query}')" for query in queries]
    conditions += [f"data @> '{json.dumps(document)}'" for document in documents]
    return [measure(pair, Statement(text, f"SELECT count(*), sum(id) FROM articles WHERE {text}")) for text in conditions]


def pgbench(database: Database, *options: str) -> str:
    return subprocess.run(["pgbench", *options, database.conninfo], stdout=subprocess.PIPE, text=True, check=True).stdout


def throughput(database: Database, protocol: str) -> float:
    report = pgbench(database, "-S", "-n", "-c", "16", "-T", "4", "-M", protocol)
    return float(re.findall(r"tps = ([\d.]+)", report)[0])


def main() -> int:
    parser = argument_parser(__doc__)
    parser.add_argument("--only", action="append", choices=WORKLOADS, help="default: all workloads")
    parser.add_argument("--tickets", type=int, default=300_000, help="rows of the largest everyday table")
    parser.add_argument("--scale", type=float, default=0.1, help="TPC-H scale factor")
    parser.add_argument("--articles", type=int, default=1_000_000, help="rows for search")
    parser.add_argument("--warehouses", type=int, default=2, help="TPC-C scale factor")
    parser.add_argument("--json", type=Path, metavar="FILE", help="receives the seconds of each statement, by workload")
    arguments = parser.parse_args()
    chosen, scratch = arguments.only or WORKLOADS, functools.partial(scratch_pair, arguments)
    summary: list[str] = []
    timings: dict[str, list[Timing]] = {}

    print("   TranDB   PostgreSQL  ratio")
    if "everyday" in chosen:
        with scratch() as pair:
            found = helpdesk(pair, arguments.tickets, everyday_statements())
        ratios = [timing.trandb / timing.postgres for timing in found]
        summary.append(f"everyday, time: geometric mean {statistics.geometric_mean(ratios):.2f}, worst {max(ratios):.2f}")
        timings["everyday"] = found
    if "growth" in chosen:
        indexed = [statement for statement in everyday_statements() if statement.is_indexed]
        with scratch() as few, scratch() as many:
            small, large = helpdesk(few, arguments.tickets // 10, indexed), helpdesk(many, arguments.tickets, indexed)
        ratios = [after.trandb / before.trandb for before, after in zip(small, large, strict=True)]
        summary.append(
            f"growth, TranDB against itself: geometric mean {statistics.geometric_mean(ratios):.2f}, worst {max(ratios):.2f}"
        )
        timings["growth"] = small + large
    if "tpch" in chosen:
        with scratch() as pair:
            found = tpch(pair, arguments.scale)
        ours, theirs = sum(timing.trandb for timing in found), sum(timing.postgres for timing in found)
        summary.append(f"tpch, total time: {ours / theirs:.2f} ({ours:.2f} s against {theirs:.2f} s)")
        timings["tpch"] = found
    if "pgbench" in chosen:
        with scratch() as pair:
            for database in pair:
                pgbench(database, "-i", "-q", "-s", "10")
            for protocol in ("prepared", "simple"):
                ratios = [throughput(pair.trandb, protocol) / throughput(pair.postgres, protocol) for _ in range(3)]
                summary.append(
                    f"pgbench -S, {protocol}, throughput: {statistics.median(ratios):.2f}"
                    f" ({min(ratios):.2f} to {max(ratios):.2f})"
                )
    if "search" in chosen:
        with scratch() as pair:
            found = search(pair, arguments.articles)
        ratios = [timing.trandb / timing.postgres for timing in found]
        summary.append(f"search, time: geometric mean {statistics.geometric_mean(ratios):.2f}, worst {max(ratios):.2f}")
        timings["search"] = found
    if "tpcc" in chosen:
        with scratch() as pair:
            tpcc.load(pair, arguments.warehouses)
            analyze(pair)
            ours, theirs = (tpcc.run(database, arguments.warehouses) for database in pair)
            for database in pair:
                tpcc.check(database)
        summary.append(f"tpcc, throughput: {ours / theirs:.2f} ({ours:.0f} against {theirs:.0f} new orders per minute)")

    if arguments.json:
        arguments.json.write_text(json.dumps({name: [timing._asdict() for timing in found] for name, found in timings.items()}))
    compared = [timing for found in timings.values() for timing in found]
    differing = sum(not timing.is_same for timing in compared)
    print("", "Ratios of TranDB to PostgreSQL:", *summary, f"{differing} of {len(compared)} results differ", sep="\n")
    return int(differing > 0)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (psycopg.Error, OSError, subprocess.CalledProcessError) as error:
        sys.exit(f"race.py: {error}")
