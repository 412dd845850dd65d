"""Runs a schedule on a server, and records the outcome."""

import concurrent.futures
import contextlib
import dataclasses
import re
import time

import psycopg

from .schedule import HOLDER, MIGRATOR, PAUSED, SESSIONS, fragments

# A statement that is still running after this time has failed with 57014, which no reference outcome has.
STATEMENT_SECONDS = 120
# A session that neither ends its steps nor is listed as blocked for this time is assumed to wait.
PATIENCE_SECONDS = 20

RESET = "DROP SCHEMA IF EXISTS public, annex, attic CASCADE; CREATE SCHEMA public"
RELATIONS = """
    SELECT nspname || '.' || relname, relkind IN ('r', 'm') AND relispopulated FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace
    WHERE nspname IN ('public', 'annex', 'attic') AND relkind IN ('r', 'm', 'p', 'v', 'i', 'I')"""
CONSTRAINTS = "SELECT conname, contype, convalidated FROM pg_constraint WHERE connamespace = 'public'::regnamespace"
SEQUENCE_VALUE = re.compile(r"\b([12])00\d{4}\b")


@dataclasses.dataclass(frozen=True)
class Failure:
    sqlstate: str | None
    message: str = dataclasses.field(default="", compare=False)


@dataclasses.dataclass
class Outcome:
    # For each transaction, the results of its statements up to the first failure.
    results: dict = dataclasses.field(default_factory=dict)
    state: dict = dataclasses.field(default_factory=dict)
    # Whether the change has waited for another session, or the paused statement for the change.
    has_waited: bool = False
    has_unlisted_wait: bool = False

    def failed_with(self, *sqlstates):
        return {name for name, results in self.results.items() if isinstance(results[-1], Failure) and results[-1].sqlstate in sqlstates}


def result_of(connection, statement):
    """The sorted rows of a statement, its number of changed rows, or its failure."""
    try:
        cursor = connection.execute(statement, prepare=False)
    except psycopg.Error as error:
        return Failure(error.sqlstate, str(error).partition("\n")[0])
    if cursor.description is None:
        return cursor.rowcount if statement.startswith(("INSERT", "UPDATE", "DELETE", "WITH")) else "ok"
    rows = [tuple(SEQUENCE_VALUE.sub(r"\1 million", value) if isinstance(value, str) else value for value in row) for row in cursor]
    return sorted(rows, key=repr)


class Session(contextlib.AbstractContextManager):
    """A connection whose steps run in order, on a thread of its own."""

    def __init__(self, run, node):
        self.run, self.connection = run, run.connect(node)
        self.pid = self.connection.execute("SELECT pg_backend_pid()").fetchone()[0]
        self.thread = concurrent.futures.ThreadPoolExecutor(1)
        self.last = self.current = None

    def __exit__(self, *_):
        self.thread.shutdown(wait=False, cancel_futures=True)
        if self.is_busy():
            self.connection.cancel_safe()
            concurrent.futures.wait([self.last], PATIENCE_SECONDS)
        self.connection.close()

    def is_busy(self):
        return self.last is not None and not self.last.done()

    def submit(self, step):
        self.last = self.thread.submit(self.execute, step)

    def execute(self, step):
        results = self.run.outcome.results.setdefault(step.transaction, [])
        if results and isinstance(results[-1], Failure):
            return
        self.current = step
        results.append(result_of(self.connection, self.run.named(step.statement)))
        if isinstance(results[-1], Failure):
            result_of(self.connection, "ROLLBACK")


class Run(contextlib.ExitStack):
    """One use of a database: it creates the objects of an interleaving, plays one schedule, and removes the objects."""

    def __init__(self, database, interleaving, nodes=None):
        super().__init__()
        self.database, self.interleaving, self.outcome = database, interleaving, Outcome()
        self.nodes = nodes or dict.fromkeys(SESSIONS, 0)
        self.sessions = {}

    def named(self, statement):
        return statement.replace("{db}", self.database.name).replace("{port}", str(self.database.port))

    def connect(self, node):
        connection = self.database.through(node).connect()
        connection.execute(f"SET statement_timeout = '{STATEMENT_SECONDS}s'")
        return connection

    def execute(self, connection, statements):
        for statement in statements:
            connection.execute(self.named(statement), prepare=False)

    def prepare(self, steps):
        self.observer = self.enter_context(self.connect(self.nodes[MIGRATOR]))
        self.callback(self.execute, self.observer, [RESET, *self.interleaving.change.cleanup])
        self.execute(self.observer, self.interleaving.setup())
        for name in {step.session for step in steps}:
            self.sessions[name] = self.enter_context(Session(self, self.nodes[name]))
        if PAUSED in self.sessions:
            self.execute(self.sessions[PAUSED].connection, self.interleaving.prelude())

    def play_serially(self, order):
        transactions = self.interleaving.transactions()
        steps = [step for name in order for step in transactions[name]]
        with self:
            self.prepare(steps)
            for step in steps:
                self.sessions[step.session].execute(step)
            return self.finish()

    def play_interleaved(self, without=(), freezer=None):
        """`freezer` is a context manager, in which the paused session's node is stopped."""
        phases = [(phase, [step for step in phase.steps if step.transaction not in without]) for phase in self.interleaving.phases()]
        with self:
            self.prepare([step for _, steps in phases for step in steps])
            for number, (phase, steps) in enumerate(phases, 1):
                is_frozen = phase.freezes and freezer is not None
                with freezer if is_frozen else contextlib.nullcontext():
                    for step in steps:
                        self.sessions[step.session].submit(step)
                    if number < len(phases):
                        self.settle(is_frozen)
            return self.finish()

    def settle(self, is_frozen):
        """Returns when each session has ended its steps, or waits for another of this run. A frozen session is expected to lose its locks."""
        live = {name: session for name, session in self.sessions.items() if not (is_frozen and name == PAUSED)}
        names = {session.pid: name for name, session in live.items()}
        deadline, interval = time.monotonic() + PATIENCE_SECONDS, 0.02
        while True:
            concurrent.futures.wait([session.last for session in live.values() if session.is_busy()], interval)
            busy = {name: session for name, session in live.items() if session.is_busy()}
            if not busy:
                return

            calls = ", ".join(f"pg_blocking_pids({session.pid})" for session in busy.values())
            pids = self.observer.execute(f"SELECT {calls}", prepare=False).fetchone()
            blockers = {name: {names[pid] for pid in found if pid in names} for name, found in zip(busy, pids, strict=True)}
            if all(blockers.values()):
                is_change_blocked = MIGRATOR in busy and busy[MIGRATOR].current.is_change
                self.outcome.has_waited |= is_change_blocked or MIGRATOR in blockers.get(PAUSED, set()) | blockers.get(HOLDER, set())
                return
            if time.monotonic() > deadline:
                self.outcome.has_unlisted_wait |= not is_frozen
                return
            interval = min(interval * 1.5, 0.3)

    def finish(self):
        for session in self.sessions.values():
            if session.last:
                session.last.result(2 * STATEMENT_SECONDS)
        self.outcome.state = self.final_state()
        return self.outcome

    def final_state(self):
        """The relations, their rows, the answer of the change's index, and whether its constraint is enforced."""
        change = self.interleaving.change
        state = {statement: result_of(self.observer, statement) for statement in change.final_statements}
        relations = self.observer.execute(RELATIONS, prepare=False).fetchall()
        state["relations"], state["constraints"] = sorted(name for name, _ in relations), result_of(self.observer, CONSTRAINTS)
        scans = [f"SELECT '{name}', left(to_jsonb(t)::text, 2000) FROM ONLY {name} t" for name, has_rows in relations if has_rows]
        state["rows"] = result_of(self.observer, " UNION ALL ".join(scans))

        # No index serves a condition within CASE.
        read = fragments(change)["read"]
        state["sequential scan"] = result_of(self.observer, f"{read.removesuffix(change.search)}CASE WHEN {change.search} THEN true END")
        self.observer.execute("SET enable_seqscan = off")
        state["index scan"] = result_of(self.observer, read)
        self.observer.execute("RESET enable_seqscan")
        if change.violation:
            state["violation"] = result_of(self.observer, f"INSERT INTO items {change.violation.replace('(10', '(11')}")
        return state
