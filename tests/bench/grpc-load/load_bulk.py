"""Reads `bulk_insert ROWS` or `copy ROWS`, loads a new table through one node, and prints the rows per second."""

import sys
from time import monotonic

import psycopg
import trandb

with (
    trandb.connect(sys.argv[1], discovery=False, timeout=120) as db,
    psycopg.connect(f"postgresql://trandb@{sys.argv[2]}/trandb", autocommit=True) as connection,
):
    for kind, count in map(str.split, sys.stdin):
        rows = [(n, f"name of row {n}", n / 7, n % 2 == 0) for n in range(int(count))]
        db.execute("create table loaded (id int8 primary key, name text, score float8, even bool)")

        began = monotonic()
        if kind == "bulk_insert":
            db.bulk_insert("loaded", [], rows)
        else:
            with connection.cursor().copy("copy loaded from stdin") as copy:
                for row in rows:
                    copy.write_row(row)
        elapsed = monotonic() - began

        assert db.execute("select count(*) from loaded").rows == [(len(rows),)]
        db.execute("drop table loaded")
        print(len(rows) / elapsed, flush=True)
