"""The SQL load, through psycopg: transfers between shared accounts, and each client's own queue of events."""

from collections import Counter
from collections.abc import Callable

import psycopg

from .load import ATTEMPT_SECONDS_MAX, AttemptFailed, Client, Request, Violation, expect
from .users import ADMIN, User

Connection = psycopg.Connection[tuple[object, ...]]

ACCOUNTS = 1000
OPENING_BALANCE = 1_000_000
EVENTS_PER_CLIENT = 1000
EVENT_IDS_PER_CLIENT = 10**12
SCHEMA = [
    "CREATE TABLE accounts (id int PRIMARY KEY, balance bigint NOT NULL CHECK (balance >= 0))",
    "CREATE TABLE clients (id int PRIMARY KEY, transfers bigint NOT NULL)",
    "CREATE TABLE events (id bigint PRIMARY KEY, payload text NOT NULL)",
    f"INSERT INTO accounts SELECT id, {OPENING_BALANCE} FROM generate_series(1, {ACCOUNTS}) AS id",
]
# These errors promise that the statement had no effect.
REFUSALS = {"40001", "40P01", "57P01", "57P03"}
UNKNOWN_OUTCOME = "40003"
ADD_TO_BALANCE = "UPDATE accounts SET balance = balance + %s WHERE id = %s"


def connect(ports: list[int], user: User = ADMIN, timeout_seconds: int = 2) -> Connection:
    return psycopg.connect(
        host=",".join("127.0.0.1" for _ in ports),
        port=",".join(map(str, ports)),
        user=user.name,
        password=user.password,
        dbname=user.database,
        load_balance_hosts="random",
        connect_timeout=timeout_seconds,
        options=f"-c statement_timeout={ATTEMPT_SECONDS_MAX}s",
        autocommit=True,
    )


class SqlClient(Client):
    def __init__(self, number: int, ports: list[int]) -> None:
        super().__init__(number)
        self.ports = ports
        self.connection: Connection | None = None
        self.transfers = 0
        self.balance_changes: Counter[int] = Counter()
        self.oldest_event = number * EVENT_IDS_PER_CLIENT
        self.events = {self.oldest_event + nth: self.new_value() for nth in range(EVENTS_PER_CLIENT)}

    def populate(self, connection: Connection) -> None:
        connection.execute("INSERT INTO clients VALUES (%s, 0)", [self.number])
        with connection.cursor().copy("COPY events FROM STDIN") as copy:
            for row in self.events.items():
                copy.write_row(row)

    def disconnect(self) -> None:
        if self.connection:
            self.connection.close()
        self.connection = None

    def next_request(self) -> Request:
        draw = self.random.random()
        if draw < 0.19:
            return self._transfer()
        if draw < 0.2:
            return self._overdraft()
        if draw < 0.5:
            return self._delete() if len(self.events) > EVENTS_PER_CLIENT else self._insert()
        return self._select()

    def _request(self, kind: str, body: Callable[[Connection, bool], None]) -> Request:
        def attempt(in_doubt: bool) -> None:
            try:
                self.connection = self.connection or connect(self.ports)
            except psycopg.OperationalError as error:
                raise AttemptFailed("sql_connect", str(error), in_doubt=False) from error

            try:
                body(self.connection, in_doubt)
            except psycopg.Error as error:
                state, broken = error.sqlstate, self.connection.broken
                if broken or state in ("57P01", "57P03"):
                    self.disconnect()
                if state is None and not broken:
                    raise
                transient = state is None or state == UNKNOWN_OUTCOME or state in REFUSALS
                code = f"sql_{state or 'connection_lost'}"
                raise AttemptFailed(code, str(error), in_doubt=state not in REFUSALS, transient=transient) from error

        return Request(kind, attempt)

    def _transfer(self) -> Request:
        # Accounts are locked in the order of their IDs, which avoids deadlocks.
        first, second = sorted(self.random.sample(range(1, ACCOUNTS + 1), 2))
        amount = self.random.choice((-1, 1)) * self.random.randint(1, 100)

        def body(connection: Connection, in_doubt: bool) -> None:
            with connection.transaction():
                # The counter makes a retry safe: it shows whether an earlier attempt has committed.
                count = "UPDATE clients SET transfers = transfers + 1 WHERE id = %s RETURNING transfers - 1"
                committed = connection.execute(count, [self.number]).fetchone()
                if in_doubt and committed == (self.transfers + 1,):
                    raise psycopg.Rollback
                expect("the number of transfers", committed, (self.transfers,))
                connection.execute(ADD_TO_BALANCE, [-amount, first])
                connection.execute(ADD_TO_BALANCE, [amount, second])
            self.transfers += 1
            self.balance_changes.update({first: -amount, second: amount})

        return self._request("sql_transfer", body)

    def _overdraft(self) -> Request:
        """A transfer that the constraint must refuse, after its first write."""
        first, second = sorted(self.random.sample(range(1, ACCOUNTS + 1), 2))
        amount = ACCOUNTS * OPENING_BALANCE + 1

        def body(connection: Connection, _in_doubt: bool) -> None:
            try:
                with connection.transaction():
                    connection.execute(ADD_TO_BALANCE, [amount, first])
                    connection.execute(ADD_TO_BALANCE, [-amount, second])
            except psycopg.errors.CheckViolation:
                return
            raise Violation(f"account {second} was overdrawn")

        return self._request("sql_overdraft", body)

    def _insert(self) -> Request:
        event, payload = self.oldest_event + len(self.events), self.new_value()

        def body(connection: Connection, in_doubt: bool) -> None:
            try:
                connection.execute("INSERT INTO events VALUES (%s, %s)", [event, payload])
            except psycopg.errors.UniqueViolation as error:
                if not in_doubt:
                    raise Violation(f"event {event} exists, although no insert of it was accepted") from error
            self.events[event] = payload

        return self._request("sql_insert", body)

    def _delete(self) -> Request:
        """Bounds the table, and checks each row before it is gone."""
        event = self.oldest_event

        def body(connection: Connection, in_doubt: bool) -> None:
            row = connection.execute("DELETE FROM events WHERE id = %s RETURNING payload", [event]).fetchone()
            if row or not in_doubt:
                expect(f"event {event}", row, (self.events[event],))
            del self.events[event]
            self.oldest_event += 1

        return self._request("sql_delete", body)

    def _select(self) -> Request:
        event = self.oldest_event + self.random.randrange(len(self.events))

        def body(connection: Connection, _in_doubt: bool) -> None:
            row = connection.execute("SELECT payload FROM events WHERE id = %s", [event]).fetchone()
            expect(f"event {event}", row, (self.events[event],))

        return self._request("sql_select", body)
