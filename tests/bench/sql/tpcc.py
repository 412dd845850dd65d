"""A workload derived from TPC-C: its tables, its mix of five transactions as PL/pgSQL functions, and its consistency conditions.

There are no think times, so the result is not comparable with published TPC-C results.
"""

import subprocess
import sys
import tempfile
import time
from pathlib import Path

from .servers import Database, Pair

HERE = Path(__file__).parent
CLIENTS = 8
SECONDS = 20
MIX = {"new_order": 45, "payment": 43, "order_status": 4, "delivery": 4, "stock_level": 4}
REFERENCE_TABLES = "ALTER TABLE item SET (placement = 'reference')"

# Each query returns the rows that violate its condition.
CONDITIONS = {
    "a warehouse's sales equal its districts'": "SELECT FROM warehouse h WHERE ytd <> (SELECT sum(ytd) FROM district WHERE w = h.w)",
    "a district's sales equal its payments": "SELECT w, d, ytd FROM district EXCEPT SELECT w, d, sum(amount) FROM history GROUP BY w, d",
    "orders are numbered without gaps": """
        SELECT w, d, next_order - 1, next_order - 1 FROM district EXCEPT SELECT w, d, max(o), count(*) FROM orders GROUP BY w, d""",
    "orders are delivered in sequence": "SELECT FROM new_orders GROUP BY w, d HAVING max(o) - min(o) + 1 <> count(*)",
    "undelivered orders are new": "SELECT FROM orders r LEFT JOIN new_orders n USING (w, d, o) WHERE (carrier IS NULL) = (n.o IS NULL)",
    "orders have their lines": """
        SELECT w, d, o, lines, CASE WHEN carrier IS NULL THEN 0 ELSE lines END FROM orders
        EXCEPT SELECT w, d, o, count(*), count(delivered) FROM order_line GROUP BY w, d, o""",
    "balances equal deliveries minus payments": """
        SELECT w, d, c, balance + paid FROM customer EXCEPT SELECT w, d, c, coalesce(sum(amount) FILTER (WHERE delivered IS NOT NULL), 0)
        FROM orders JOIN order_line USING (w, d, o) GROUP BY w, d, c""",
}


def load(pair: Pair, warehouses: int) -> None:
    pair.execute((HERE / "tpcc.sql").read_text())
    pair.trandb.connection.execute(REFERENCE_TABLES.encode())
    for warehouse in range(1, warehouses + 1):
        pair.execute(f"CALL load_warehouse({warehouse})")
        for district in range(1, 11):
            pair.execute(f"CALL load_district({warehouse}, {district})")


def count_orders(database: Database) -> int:
    """Counts the orders that were not loaded."""
    return database.connection.execute("SELECT FROM orders WHERE o > 3000").rowcount


def run(database: Database, warehouses: int, seconds: int = SECONDS) -> float:
    """Returns the new orders per minute."""
    orders = count_orders(database)
    command = ["pgbench", "-n", "-r", "-M", "prepared", "-c", str(CLIENTS), "-T", str(seconds), "--max-tries", "10"]
    with tempfile.TemporaryDirectory() as directory:
        for name, weight in MIX.items():
            script = Path(directory, name)
            script.write_text(f"\\set w 1 + :client_id % {warehouses}\n\\set d random(1, 10)\nSELECT {name}(:w, :d, {warehouses});\n")
            command += ["-f", f"{script}@{weight}"]
        began = time.monotonic()
        report = subprocess.run([*command, database.conninfo], stdout=subprocess.PIPE, text=True, check=True).stdout
        minutes = (time.monotonic() - began) / 60
    print(*(line for line in report.splitlines() if "SELECT" in line), sep="\n")
    return (count_orders(database) - orders) / minutes


def check(database: Database) -> None:
    """Exits if the data is inconsistent."""
    for name, query in CONDITIONS.items():
        if count := database.connection.execute(query.encode()).rowcount:
            sys.exit(f"tpcc: {count} rows violate the condition that {name}")
