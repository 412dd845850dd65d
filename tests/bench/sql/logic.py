"""Runs files in SQLite's sqllogictest format on TranDB.

A record passes if TranDB returns the file's result. Otherwise PostgreSQL decides: if it returns the same rows or the same
SQLSTATE as TranDB, the record is a shared difference. Exits with 1 if any other record fails.
"""

import hashlib
import sys
from collections import Counter
from collections.abc import Iterator
from decimal import Decimal
from pathlib import Path
from typing import NamedTuple

import psycopg

from .servers import Database, Pair, argument_parser, scratch_pair


class Record(NamedTuple):
    line: int
    header: list[str]
    sql: str
    expected: list[str]


def records(path: Path) -> Iterator[Record]:
    number = 1
    for block in path.read_text().split("\n\n"):
        start, number = number, number + block.count("\n") + 2
        lines = [line for line in block.split("\n") if line and not line.startswith("#")]
        is_skipped = False
        while lines and lines[0].startswith(("skipif", "onlyif")):
            condition, engine = lines.pop(0).split()[:2]
            is_skipped |= (condition == "skipif") == (engine == "postgresql")
        if is_skipped or not lines:
            continue
        if lines[0] == "halt":
            return
        if lines[0].startswith(("statement", "query")):
            end = lines.index("----") if "----" in lines else len(lines)
            yield Record(start, lines[0].split(), "\n".join(lines[1:end]), lines[end + 1 :])


def formatted(value: object, column_type: str) -> str:
    if value is None:
        return "NULL"
    if isinstance(value, int | float | Decimal) and column_type != "T":
        return f"{value:.3f}" if column_type == "R" else str(int(value))
    return str(value) or "(empty)"


def outcome(database: Database, record: Record) -> list[str] | str:
    """Returns the values in the record's order, or the SQLSTATE of an error."""
    try:
        cursor = database.connection.execute(record.sql.encode())
    except psycopg.Error as error:
        if error.sqlstate is None:
            raise
        return error.sqlstate
    if record.header[0] == "statement":
        return []
    types, order = record.header[1], record.header[2:3]
    rows = [[formatted(value, types[at : at + 1]) for at, value in enumerate(row)] for row in cursor]
    values = [value for row in (sorted(rows) if order == ["rowsort"] else rows) for value in row]
    return sorted(values) if order == ["valuesort"] else values


def matches(found: list[str] | str, record: Record) -> bool:
    if isinstance(found, str) or record.header[:2] == ["statement", "error"]:
        return isinstance(found, str) and record.header[:2] == ["statement", "error"]
    digest = hashlib.md5("".join(f"{value}\n" for value in found).encode(), usedforsecurity=False).hexdigest()
    return record.expected in (found, [f"{len(found)} values hashing to {digest}"])


def check(pair: Pair, path: Path, lists_shared: bool) -> Counter[str]:
    counts: Counter[str] = Counter()
    pair.execute("SET statement_timeout = '20s'")
    for record in records(path):
        ours = outcome(pair.trandb, record)
        # PostgreSQL runs every statement, so that it has the same tables.
        theirs = outcome(pair.postgres, record) if record.header[0] == "statement" or not matches(ours, record) else None
        verdict = "passed" if matches(ours, record) else "shared" if ours == theirs else "failed"
        counts[verdict] += 1
        if verdict == "failed" or (verdict == "shared" and lists_shared):
            print(f"{path.name}:{record.line}: {verdict}: TranDB {str(ours)[:80]}, PostgreSQL {str(theirs)[:80]}")
    return counts


def main() -> int:
    parser = argument_parser(__doc__)
    parser.add_argument("--list-shared", action="store_true", help="also print the differences that PostgreSQL shares")
    parser.add_argument("files", nargs="+", type=Path)
    arguments = parser.parse_args()
    has_failed = False
    for path in arguments.files:
        with scratch_pair(arguments) as pair:
            counts = check(pair, path, arguments.list_shared)
        print(f"{path.name}: {counts['passed']} passed, {counts['shared']} shared, {counts['failed']} failed", flush=True)
        has_failed |= counts["failed"] > 0 or not counts
    return int(has_failed)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except (psycopg.Error, OSError) as error:
        sys.exit(f"logic.py: {error}")
