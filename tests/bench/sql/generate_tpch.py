"""Writes TPC-H's tables as CSV files into a directory, and prints their definitions and the queries: generate_tpch.py SCALE DIRECTORY

race.py runs this in an environment of its own. Releases of DuckDB after 1.1 download the generator instead of including it,
and 1.1 has no build for the project's Python.
"""

import json
import sys

import duckdb  # type: ignore[import-not-found, unused-ignore]

scale, directory = sys.argv[1:]
source = duckdb.connect(config={"autoinstall_known_extensions": False})
source.execute(f"CALL dbgen(sf = {float(scale)})")
tables = source.execute("SELECT table_name, sql FROM duckdb_tables()").fetchall()
for table, _ in tables:
    source.table(table).write_csv(f"{directory}/{table}.csv", header=False)
print(json.dumps({"tables": tables, "queries": source.execute("SELECT query_nr, query FROM tpch_queries()").fetchall()}))
