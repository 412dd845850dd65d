"""Generated migrations beside writers and other migrations, with a fault in each round.

After a round, the schema, the rows and the answers of the indexes must equal PostgreSQL's for some serial order of the transactions that
reported success. One with an unknown outcome may be in or out. $SEEDS is a range such as 1..41.
"""

import collections
import contextlib
import dataclasses
import os
import random
import socket
import threading
import time

import psycopg

from tests.lab import eventually, main

FIRST, END = map(int, os.environ.get("SEEDS", "1..41").split(".."))

# With more rows than this, an index is loaded from a snapshot.
BULK_ROWS = 20

SETUP = """
    CREATE TABLE parent (id int PRIMARY KEY); INSERT INTO parent SELECT generate_series(1, 90);
    CREATE TABLE versions (number int PRIMARY KEY);
    CREATE TABLE t (id int PRIMARY KEY, a int, b text CONSTRAINT old_b UNIQUE, c int);
    CREATE INDEX old_c ON t (c);
    INSERT INTO t SELECT n, n, 'b' || n, n % 3 FROM generate_series(1, {rows}) n"""

# Each of these locks t against writers, so the statements after it see no concurrent write.
SCHEMA_CHANGES = [
    "CREATE INDEX i{n} ON t (a)",
    "CREATE UNIQUE INDEX i{n} ON t (a)",
    "CREATE UNIQUE INDEX i{n} ON t (lower(b))",
    "CREATE INDEX i{n} ON t (a) WHERE c > 0",
    "DROP INDEX old_c",
    "ALTER TABLE t ADD CONSTRAINT k{n} UNIQUE (a)",
    "ALTER TABLE t ADD CONSTRAINT k{n} UNIQUE (c)",
    "ALTER TABLE t ADD CONSTRAINT k{n} CHECK (a > 0)",
    "ALTER TABLE t ADD CONSTRAINT k{n} FOREIGN KEY (a) REFERENCES parent",
    "ALTER TABLE t DROP CONSTRAINT old_b, ADD CONSTRAINT k{n} UNIQUE (b)",
    "ALTER TABLE t DROP c, ADD CONSTRAINT k{n} UNIQUE (a)",
    "ALTER TABLE t ALTER a SET NOT NULL",
    "ALTER TABLE t ALTER c SET NOT NULL, ADD CONSTRAINT k{n} CHECK (c < 3)",
    "ALTER TABLE t ALTER c SET DEFAULT 1",
    "ALTER TABLE t ADD d{n} int DEFAULT 5 CONSTRAINT k{n} CHECK (d{n} > c)",
    "ALTER TABLE t ADD d{n} int DEFAULT 90 CONSTRAINT k{n} REFERENCES parent",
    "ALTER TABLE t ADD d{n} int CONSTRAINT k{n} UNIQUE",
    "ALTER TABLE t ADD d{n} int GENERATED ALWAYS AS (id * 2) STORED",
    "ALTER TABLE t ALTER a TYPE bigint USING a + 1",
    "ALTER TABLE t RENAME c TO e",
    "ALTER TABLE t DROP c",
    "TRUNCATE t",
]
DATA_CHANGES = [
    "UPDATE t SET c = 2 WHERE c IS NULL",
    "UPDATE t SET b = b || 'x'",
    "DELETE FROM t WHERE a IS NULL OR a < 0",
    "CREATE TABLE copy{n} AS SELECT id, a FROM t",
    "DO $$ BEGIN CREATE UNIQUE INDEX i{n} ON t (c); EXCEPTION WHEN unique_violation THEN INSERT INTO versions VALUES (-{n}); END $$",
]
# These read the table before they lock it.
UNLOCKED_MIGRATIONS = [
    ["CREATE TABLE copy{n} AS SELECT id, c FROM t", "ALTER TABLE t DROP c"],
    ["CREATE TABLE copy{n} AS SELECT id, a FROM t", "TRUNCATE t"],
]
WRITES = [
    "INSERT INTO t (id, a, b) VALUES ({n}, {a}, 'w{n}')",
    "INSERT INTO t (id, a, b, c) VALUES ({n}, {a}, 'B{row}', 1)",
    "INSERT INTO t (id, a, b, c) VALUES ({n}, {a}, 'b6', 7)",
    "UPDATE t SET a = {a} WHERE id = {row}",
    "DELETE FROM t WHERE id = {row}",
]

SCHEMA = """
    SELECT relname || ' ' || attname || ' ' || format_type(atttypid, atttypmod) || ' ' || attnotnull || ' ' || atthasdef
    FROM pg_attribute JOIN pg_class c ON c.oid = attrelid
    WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' AND attnum > 0 AND NOT attisdropped
    UNION ALL SELECT pg_get_indexdef(indexrelid) || ' ' || indisvalid FROM pg_index WHERE indrelid = 't'::regclass
    UNION ALL SELECT conname || ' ' || contype::text || ' ' || convalidated FROM pg_constraint WHERE conrelid = 't'::regclass"""
TABLES = "SELECT relname FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind = 'r' ORDER BY 1"
# They read the indexes, and reveal a constraint that is enforced although it is not listed.
PROBES = [
    "SELECT id FROM t WHERE a = ANY (ARRAY(SELECT generate_series(-1, 100))) ORDER BY 1",
    "SELECT id FROM t WHERE a BETWEEN -1 AND 100 AND c > 0 ORDER BY 1",
    "SELECT id FROM t WHERE lower(b) BETWEEN 'a' AND 'z' ORDER BY 1",
    "SELECT id FROM t WHERE b BETWEEN 'A' AND 'z' ORDER BY 1",
    "SELECT id FROM t WHERE c = 1 ORDER BY 1",
    "INSERT INTO t (id, a, b) SELECT id + 1000, a, 'p' || id FROM t ON CONFLICT DO NOTHING RETURNING id > 0",
    "INSERT INTO t (id, a, b, c) SELECT id + 1000, 90, upper(b), 1 FROM t ORDER BY id LIMIT 1 RETURNING id",
    "INSERT INTO t (id, a, b, c) VALUES (999, NULL, 'p', 1) RETURNING id",
    "INSERT INTO t (id, a, b, c) VALUES (999, -1, 'p', 1) RETURNING id",
    "INSERT INTO t (id, a, b, c) VALUES (999, 89, 'p', 9) RETURNING id",
]


@dataclasses.dataclass
class Transaction:
    statements: list
    # The pause before each message, in seconds.
    pauses: list
    form: str
    node: int
    outcome: str = "unknown"
    ended: float = 0

    def messages(self):
        joined = "; ".join(self.statements)
        forms = {"single": self.statements, "implicit": [joined], "function": [f"DO $f$ BEGIN {joined}; END $f$"]}
        return forms.get(self.form) or [self.form, *self.statements, "COMMIT"]


def generate(draw, size):
    """Returns migrations, and then writers. The writers do not conflict with each other, so PostgreSQL too would give a serial order."""

    def transaction(statements, form):
        pauses = [draw.choice([0, 0, draw.uniform(0, 0.15)]) for _ in range(len(statements) + 2)]
        return Transaction(statements, pauses, form, draw.randrange(size))

    all = []
    for number in range(1, draw.choice([2, 3, 3])):
        length = draw.choice([1, 1, 1, 2, 3, 4, 5])
        steps = [draw.choice(SCHEMA_CHANGES), *(draw.choice(SCHEMA_CHANGES + DATA_CHANGES * 3) for _ in range(length - 2))]
        if length > 1 and draw.random() < 0.15:
            steps = draw.choice(UNLOCKED_MIGRATIONS)
        steps = [step.format(n=10 * number + place) for place, step in enumerate(steps)]
        forms = ["BEGIN", "BEGIN", "implicit", "function"]
        if length > 1:
            steps.append(f"INSERT INTO versions VALUES ({number})")
        all.append(transaction(steps, draw.choice(forms + ["single"] * 8 * (length == 1))))
    for row in range(1, 4):
        write = draw.choice(WRITES).format(n=100 + row, row=row, a=draw.choice([70 + row, 70 + row, 5, -1, "NULL", 95]))
        all.append(transaction([write], draw.choice(["single", "BEGIN", "BEGIN", "BEGIN ISOLATION LEVEL REPEATABLE READ"])))
    return all


def play(transaction, connection, fault, inject):
    """Runs a transaction. `fault` is None, or its kind, the number of its message, and its delay."""
    timer = None
    try:
        for place, (message, pause) in enumerate(zip(transaction.messages(), transaction.pauses, strict=False)):
            if fault and place == 0 and fault[0] == "timeout":
                connection.execute(f"SET statement_timeout = {1 + int(fault[2] * 1000)}")
            time.sleep(pause)
            if fault and place == fault[1] and fault[0] != "timeout":
                timer = threading.Timer(fault[2], inject, [fault[0], connection, transaction.node])
                timer.start()
            connection.execute(message)
        transaction.outcome = "ok"
    except psycopg.Error as error:
        transaction.outcome = "unknown" if error.sqlstate in (None, "40003", "57P01") else error.sqlstate
    transaction.ended = time.monotonic()
    if timer:
        timer.join()
    connection.close()


def answer(connection, statement):
    """The rows or the SQLSTATE of a statement, which leaves no trace."""
    try:
        with connection.transaction(force_rollback=True):
            return sorted(connection.execute(statement).fetchall(), key=repr)
    except psycopg.Error as error:
        return error.sqlstate


def state(connection):
    tables = [name for (name,) in connection.execute(TABLES).fetchall()]
    return {statement: answer(connection, statement) for statement in [SCHEMA, *(f"TABLE {name}" for name in tables)]}


def probes(connection):
    # If a row violates several constraints, either may be reported.
    answers = {statement: answer(connection, statement) for statement in PROBES}
    return {statement: "23" if isinstance(found, str) and found[:2] == "23" else found for statement, found in answers.items()}


def serial_orders(judge, transactions, wanted):
    """Yields the probes' answers for each order that leads PostgreSQL to the wanted state."""
    if all(one.outcome != "ok" for one in transactions) and state(judge) == wanted:
        yield probes(judge)
    for one in transactions:
        with contextlib.suppress(psycopg.Error), judge.transaction(force_rollback=True):
            for statement in one.statements:
                judge.execute(statement)
            yield from serial_orders(judge, [other for other in transactions if other is not one], wanted)


def run_round(seed, cluster, ours, theirs):
    draw, size = random.Random(seed), len(cluster.ports)
    setup = "DROP SCHEMA public CASCADE; CREATE SCHEMA public;" + SETUP.format(rows=draw.choice([6, 3 * BULK_ROWS]))
    for database in ours, theirs:
        database.sql(setup)

    def inject(kind, connection, node):
        with contextlib.suppress(psycopg.Error, OSError):
            if kind == "cancel":
                connection.cancel()
            elif kind == "disconnect":
                with socket.fromfd(connection.fileno(), socket.AF_INET, socket.SOCK_STREAM) as link:
                    link.shutdown(socket.SHUT_RDWR)
            else:
                cluster.kill(node)

    transactions = generate(draw, size)
    kind = draw.choice([None] * 4 + ["timeout", "cancel", "disconnect"] * 2 + ["kill"])
    fault = kind and (kind, draw.randrange(len(transactions[0].messages())), draw.uniform(0, 0.3) * draw.random())
    connections = [ours.through(one.node).connect() for one in transactions]
    threads = [threading.Thread(target=play, args=(one, connections[place], None if place else fault, inject)) for place, one in enumerate(transactions)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(120)
    story = f"seed {seed}, fault {fault}\n" + "\n".join(f"{one.outcome:8}node {one.node}: {one.messages()}" for one in transactions)
    assert not any(thread.is_alive() for thread in threads), f"a transaction is stuck: {story}"
    if stopped := set(range(size)) - set(cluster.running()):
        cluster.start(*stopped)

    # A commit whose client is gone may still be running.
    ours.wait_for("SELECT count(*) = 1 FROM pg_stat_activity WHERE datname = current_database()")
    assert not any(one.outcome == "XX000" for one in transactions), story
    if kind != "kill":
        failed = [one for one in transactions if one.outcome == "40001" and "REPEATABLE" not in one.form and "copy" not in one.statements[0]]
        assert not failed, f"PostgreSQL would have waited: {story}"

    candidates = sorted((one for one in transactions if one.outcome in ("ok", "unknown")), key=lambda one: one.ended)
    with ours.through(draw.randrange(size)).connect() as connection, theirs.connect() as judge:
        connection.execute("SET enable_seqscan = off")
        found = state(connection)
        orders = serial_orders(judge, candidates, found)
        expected = next(orders, None)
        orders.close()
        assert expected, f"no serial order: {story}\n" + "\n".join(map(str, found.values()))
        try:
            # A job discards the hidden objects of a killed node.
            eventually("the probes", lambda: probes(connection) == expected, 60 if kind == "kill" else 0)
        except AssertionError:
            wrong = {probe: (own, expected[probe]) for probe, own in probes(connection).items() if own != expected[probe]}
            raise AssertionError(f"wrong answers: {story}\n{wrong}") from None
    return [one.outcome for one in transactions]


def run_rounds(lab, size, **environment):
    cluster = lab.new_cluster(size, TRANDB_POSTGRES__BULK_ROWS=str(BULK_ROWS), **environment)
    ours, theirs = cluster.create_database("rounds"), lab.postgres.create_database(f"rounds{next(lab.numbers)}")
    outcomes = collections.Counter(outcome for seed in range(FIRST, END) for outcome in run_round(seed, cluster, ours, theirs))
    cluster.kill()
    print(dict(outcomes))
    assert outcomes["ok"] > outcomes.total() / 3, "too few transactions have committed"


def on_one_node(lab):
    run_rounds(lab, 1)


def on_three_nodes(lab):
    run_rounds(lab, 3)


def on_three_nodes_with_spread_data(lab):
    run_rounds(lab, 3, TRANDB_NODE__PARTITIONS="6")


if __name__ == "__main__":
    main([on_one_node, on_three_nodes, on_three_nodes_with_spread_data])
