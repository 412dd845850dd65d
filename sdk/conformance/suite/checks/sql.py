"""Loads, sessions and the pool."""

import struct
import time
from random import Random

from ..interpreter import Interpreter, integer, request, statement
from ..processes import equal, wait_for
from ..run import Run
from ..values import COLUMNS, DEFINITION, PLACEHOLDERS, random_row

FURTHER_VALUES = {
    "date": "1969-07-20",
    "timestamp": "1969-12-31 23:59:59.999999",
    "timestamptz": "infinity",
    "int8[]": "{9007199254740993,NULL}",
    "text[]": r'{"a,\"b\\",NULL,"NULL",""}',
    "bytea[]": r'{"\\x00ff"}',
    "uuid": "00112233-4455-6677-8899-aabbccddeeff",
    "jsonb": '{"a": [1, null]}',
    "uuid[]": "{00112233-4455-6677-8899-aabbccddeeff,NULL}",
    "jsonb[]": r'{"{\"a\": [1, null]}","null"}',
    "time[]": "{{10:00:00},{NULL}}",
}


def large_loads_are_exact_and_atomic(run: Run, sdk: Interpreter) -> None:
    run.connect(sdk, pool_size=1)
    table, random = f"load_{sdk.name}", Random(0)
    sdk.rows(f"create table {table} ({DEFINITION}, padding text)")
    # The full form exceeds the limit of a single request.
    rows = [[*random_row(random, n), ["text", "x" * 3000]] for n in range(1500 if run.full else 200)]
    load = request("bulk_insert", table=table, columns=[*COLUMNS, "padding"])

    sdk.fails("condition_failed", **load, rows=[*rows, rows[0]])
    equal(sdk.rows(f"select count(*) from {table}"), [[integer(0)]])
    equal(sdk.ok(**load, rows=rows), len(rows))
    equal(sdk.rows(f"select * from {table} order by id"), rows)
    for row in rows[:30]:
        equal(sdk.rows(f"select {PLACEHOLDERS}", *row[:-1]), [row[:-1]])


def results_are_bounded(run: Run, sdk: Interpreter) -> None:
    run.connect(sdk, pool_size=1)
    query = statement("select repeat('x', 10000) from generate_series(1, 27000)")
    assert "result exceeds" in sdk.fails("too_large", "sql_transact", statements=[query], end="commit")["message"]
    equal(sdk.rows("select 1"), [[integer(1)]])


def further_types_round_trip(run: Run, sdk: Interpreter) -> None:
    run.connect(sdk)
    table = f"types_{sdk.name}"
    columns = list(enumerate(FURTHER_VALUES, 1))
    sdk.rows(f"create table {table} ({', '.join(f'c{n} {kind}' for n, kind in columns)})")
    source = ", ".join(f"'{text}'::{kind}" for kind, text in FURTHER_VALUES.items())
    texts = ", ".join(f"c{n}::text, ${n}::{kind}::text" for n, kind in columns)

    result = sdk.ok(
        "relay", table=table, statements=[statement(f"select {source}"), statement(f"select {texts} from {table}")]
    )
    equal(result["rows"], [[["text", text] for text in FURTHER_VALUES.values() for _ in range(2)]])


def parameters_keep_their_type(run: Run, sdk: Interpreter) -> None:
    run.connect(sdk)
    noon = ["timestamptz", str(12 * 3600 * 10**6)]
    statements = [
        statement("select (7 * $1)::text", ["float8", struct.pack(">d", 1.5).hex()]),
        statement("select (7 / $1)::float8::text", ["numeric", "2"]),
        statement("select (date '1970-01-01' < $1)::text", noon),
        statement("select (date '1970-01-01' + $1)::text", integer(1)),
        # This does not bind with the value's type, which must not fail the transaction.
        statement("select substr('abc', $1)", ["numeric", "2"]),
    ]
    results = sdk.ok("sql_transact", statements=statements, end="commit")
    equal([result["rows"][0][0][1] for result in results], ["10.5", "3.5", "true", "1970-01-02", "bc"])


def session_state_stays_out_of_the_pool(run: Run, sdk: Interpreter) -> None:
    run.connect(sdk, pool_size=1)
    change, show = statement("set lock_timeout = '7s'"), statement("select current_setting('lock_timeout')")
    for stateful in change, statement("begin"), statement("create temporary table scratch (n int)"):
        assert "session" in sdk.fails("invalid", "execute", **stateful)["message"].lower()

    for setting in statement("set local lock_timeout = '7s'"), change:
        equal(sdk.ok("sql_transact", statements=[setting, show], end="commit")[1]["rows"], [[["text", "7s"]]])
    equal(sdk.ok("session", statements=[change, show])[1]["rows"], [[["text", "7s"]]])
    equal(sdk.rows(show["sql"]), [[["text", "0"]]])
    equal(sdk.fails("not_found", "prepare", **statement("select * from scratch"))["sqlstate"], "42P01")


def failed_blocks_do_not_commit(run: Run, sdk: Interpreter) -> None:
    run.connect(sdk)
    table = f"blocks_{sdk.name}"
    sdk.rows(f"create table {table} (n int)")
    insert = statement(f"/* /* */ commit */ insert into {table} values (1)")
    for rest in (
        [statement("select 1 / 0", ignore_error=True)],
        [statement("/* /* -- */ */ Commit")],
        [statement("-- /*\nend")],
        [statement("rollback"), insert],
    ):
        sdk.fails("invalid", "sql_transact", statements=[insert, *rest], end="commit")
        equal(sdk.rows(f"select n from {table}"), [], rest)
    equal(sdk.ok("sql_transact", statements=[insert], end="commit"), [{"rows": [], "count": 1}])


def pool_is_bounded_and_replaces_dead_sessions(run: Run, sdk: Interpreter) -> None:
    run.connect(sdk, pool_size=2)
    run.connect(run.observer)
    table = f"pool_{sdk.name}"
    sdk.rows(f"create table {table} (began timestamptz, ended timestamptz)")
    block = [statement("select pg_sleep(0.05)"), statement(f"insert into {table} values (now(), clock_timestamp())")]
    sdk.ok("parallel", requests=[request("sql_transact", statements=block, end="commit")] * 8)
    # The margin allows for the resolution of the clocks.
    spans = [(int(began[1]) + 20_000, int(ended[1])) for began, ended in sdk.rows(f"select * from {table}")]
    equal(len(spans), 8)
    assert max(sum(began <= at < ended for began, ended in spans) for at, _ in spans) <= 2, spans

    run.connect(sdk, pool_size=1)
    pid = sdk.rows("select pg_backend_pid()")[0][0][1]
    equal(run.observer.rows(f"select pg_terminate_backend({pid})"), [[["bool", "true"]]])
    wait_for("the session's end", lambda: not run.observer.rows(f"select 1 from pg_stat_activity where pid = {pid}"))
    time.sleep(0.1 if run.full else 0.6)
    equal(sdk.ok("execute", **statement(f"delete from {table}"))["count"], 8)
