"""Run by the conformance suite, with a node's address."""

import sys
from datetime import UTC, date, datetime, time, timedelta, timezone
from decimal import Decimal

import trandb

CASES = [
    ("7 / $1", 2.0, 3.5),
    ("7 / $1", 2, 3),
    ("1 / $1", Decimal(4), Decimal("0.25")),
    ("date '2024-03-10' < $1", datetime(2024, 3, 10, 12, tzinfo=UTC), True),
    ("date '2024-03-10' + $1", time(1, 2, 3, 4), datetime(2024, 3, 10, 1, 2, 3, 4)),
    ("date '2024-03-10' - $1", timedelta(microseconds=-1), datetime(2024, 3, 10, 0, 0, 0, 1)),
    ("$1 + 1", date(2024, 3, 10), date(2024, 3, 11)),
    ("$1", time(1, tzinfo=timezone(timedelta(hours=2))), "01:00:00+02"),
    ("$1", [timedelta(days=1), None], ["1 day", None]),
]

with trandb.connect([sys.argv[1]], timeout=60) as db:
    for expression, parameter, expected in CASES:
        actual = db.execute(f"select {expression}", [parameter]).rows[0][0]
        assert (actual, type(actual)) == (expected, type(expected)), (expression, parameter, actual)

    with db.session() as session:
        session.execute("create temporary table durations (t time, i interval)")
        session.bulk_insert("durations", [], [[time(1), timedelta(days=2, seconds=3)]])
        assert session.execute("select * from durations").rows == [("01:00:00", "2 days 00:00:03")]
