"""The blocking interface."""

from collections.abc import Callable, Generator, Iterable, Sequence
from contextlib import closing
from dataclasses import replace
from inspect import isasyncgen, isawaitable, isgenerator
from time import monotonic
from typing import Self, Unpack

from . import _locks, _sql
from ._blocking import BlockingRuntime, run
from ._bulk import Load, Rows
from ._core import Core, start
from ._errors import Error
from ._messages import key_range
from ._options import Options, Settings
from ._session import Done, OpenSession, result, statement
from ._transactions import OpenTransaction
from ._types import BatchResult, Condition, Data, Delete, Entry, Event, Get, Isolation, Leader, Outcome, Put, Result
from .v1.kv_pb2 import ScanRequest


def _finished[T](value: T) -> T:
    if isawaitable(value):
        raise TypeError("an async transaction function needs trandb.aio")
    if isgenerator(value) or isasyncgen(value):
        raise TypeError("a transaction function must not return a generator, which would run after the commit")
    return value


class Transaction:
    """A key-value transaction. It sees its own writes, and runs one operation at a time."""

    def __init__(self, transaction: OpenTransaction) -> None:
        self._open = transaction
        self.id = transaction.id

    def get(self, key: Data, *, for_update: bool = False) -> Entry | None:
        """Reads a key. `for_update` locks it until the transaction ends."""
        return run(self._open.get(key, for_update))

    def put(self, key: Data, value: Data, *, only_if: Condition = None, ttl: float | None = None) -> None:
        """Sets a key. A failed condition leaves the transaction open."""
        run(self._open.write(Put(key, value, only_if=only_if, ttl=ttl)))

    def delete(self, key: Data, *, only_if: Condition = None) -> None:
        """Deletes a key."""
        run(self._open.write(Delete(key, only_if=only_if)))

    def scan(
        self,
        prefix: Data = b"",
        *,
        start: Data | None = None,
        end: Data | None = None,
        reverse: bool = False,
        limit: int = 0,
    ) -> Generator[Entry]:
        """Iterates over a range, like `Client.scan`."""
        keys, more = key_range(prefix, start, end), True
        request = ScanRequest(keyspace=self._open.keyspace, range=keys, reverse=reverse, limit=limit)
        while more:
            entries, more = run(self._open.page(request))
            yield from entries


class SqlTransaction:
    """A SQL transaction block."""

    def __init__(self, block: _sql.Block) -> None:
        self._block = block

    def execute(self, sql: str, parameters: Sequence[object] = ()) -> Result:
        """Runs one statement in the transaction."""
        return run(self._block.execute(sql, parameters))


class Statement:
    """A checked and described statement. Each pooled session caches its plan."""

    def __init__(self, core: Core, sql: str, description: Done) -> None:
        self._core = core
        self.sql = sql
        self.columns = result(description).columns
        self.parameter_type_oids = list(description.parameter_type_oids)

    def execute(self, parameters: Sequence[object] = ()) -> Result:
        """Runs and commits the statement."""
        return run(_sql.execute(self._core.pool, self.sql, parameters, self._core.timeout))


class Session:
    """A SQL session outside the pool. It retries nothing, and a timeout or a lost node ends it."""

    def __init__(self, session: OpenSession, core: Core) -> None:
        self._open = session
        # Keeps the connections open if the client is dropped.
        self._core = core
        self._timeout = core.timeout

    def execute(self, sql: str, parameters: Sequence[object] = ()) -> Result:
        """Runs one statement."""
        done = run(self._open.request(statement(sql, parameters), monotonic() + self._timeout, writes=True))
        return result(done)

    def bulk_insert(self, table: str, columns: Sequence[str], rows: Rows, *, schema: str = "") -> int:
        """Like `Client.bulk_insert`. An exception from `rows` ends the session."""
        return run(self._open.load(Load(table, columns, rows, schema), self._timeout))

    def close(self) -> None:
        """Ends the session, and rolls back an open transaction."""
        self._open.stream.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Lock:
    """A held lock. A background thread renews it until it is released or lost, or the client is closed.

    A paused or partitioned holder can lose the lock before it notices. Protect writes with `check`, or send `token`,
    which is greater than that of every earlier holder, to a resource that rejects tokens below the highest it has seen.
    """

    def __init__(self, claim: _locks.Claim) -> None:
        self._claim = claim
        self.token = claim.token

    @property
    def held(self) -> bool:
        """False after a release, once a renewal finds the key deleted, or a second before an unrenewed lock expires."""
        return self._claim.held()

    def wait_lost(self, timeout: float | None = None) -> bool:
        """Waits until `held` is false. Returns False if the timeout ends first."""
        return run(self._claim.wait_lost(timeout))

    def check(self, transaction: Transaction) -> None:
        """Makes a serializable transaction commit only under this lock. Raises `condition_failed` if it is lost."""
        run(self._claim.read(transaction._open))

    def release(self) -> None:
        """Raises `condition_failed` if the lock was lost. After another error, the lock expires with its TTL."""
        run(self._claim.release())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, _type: object, raised: BaseException | None, _traceback: object) -> None:
        try:
            self.release()
        except Error as error:
            if raised is None:
                raise
            raised.add_note(f"releasing the lock failed: {error}")


class Election:
    """An election on one key: a lock whose holder publishes a value."""

    def __init__(self, core: Core, key: Data) -> None:
        self._core = core
        self._key = key

    def campaign(self, value: Data, *, ttl: float, timeout: float | None = None) -> Lock:
        """Waits until it is elected, or raises `unavailable` at the timeout. Releasing the result resigns."""
        return Lock(run(_locks.acquire(self._core, self._key, value, ttl, timeout)))

    def leader(self) -> Leader | None:
        """Returns the current leader."""
        return run(_locks.leader(self._core, self._key))

    def changed(self, known: Leader | None, *, timeout: float | None = None) -> Leader | None:
        """Waits until the leader differs from `known`, and returns it. A term under 100 ms may be missed."""
        return run(_locks.changed(self._core, self._key, known, timeout))


class Client:
    """A connection to a cluster, from `connect`. Threads can share it."""

    def __init__(self, core: Core) -> None:
        self._core = core

    def with_timeout(self, timeout: float) -> Client:
        """Returns a client with another timeout, in seconds, that shares this one's connections."""
        return Client(replace(self._core, timeout=Settings(timeout=timeout).timeout))

    def with_keyspace(self, keyspace: str) -> Client:
        """Returns a client for another keyspace that shares this one's connections."""
        return Client(replace(self._core, keyspace=keyspace))

    def get(self, key: Data, *, staleness: float | None = None) -> Entry | None:
        """Reads a key, linearizably. With `staleness`, the nearest replica serves it, up to so many seconds behind."""
        return run(self._core.get(key, staleness))

    def put(self, key: Data, value: Data, *, only_if: Condition = None, ttl: float | None = None) -> int:
        """Sets a key and returns its version. `ttl` is in seconds; `math.inf` overrides the keyspace's TTL."""
        return run(self._core.put(key, value, only_if, ttl))

    def delete(self, key: Data, *, only_if: Condition = None) -> bool:
        """Deletes a key and returns whether it existed."""
        return run(self._core.delete(key, only_if))

    def increment(self, key: Data, delta: int = 1, *, only_if: Condition = None, ttl: float | None = None) -> int:
        """Adds to a counter and returns the sum. `ttl` applies only to a new key."""
        return run(self._core.increment(key, delta, only_if, ttl))

    def delete_range(self, prefix: Data = b"", *, start: Data | None = None, end: Data | None = None) -> int:
        """Deletes a range atomically and returns the number of keys. It needs a prefix or a bound."""
        return run(self._core.delete_range(key_range(prefix, start, end)))

    def scan(
        self,
        prefix: Data = b"",
        *,
        start: Data | None = None,
        end: Data | None = None,
        reverse: bool = False,
        limit: int = 0,
        at: int | None = None,
        staleness: float | None = None,
    ) -> Generator[Entry]:
        """Iterates over one snapshot of a range: the current one, or that of the version `at`. `end` is exclusive.

        With `staleness`, the nearest replicas serve a snapshot that is at most so many seconds old.
        """
        with closing(self._core.scan(key_range(prefix, start, end), reverse, limit, at, staleness)) as scan:
            while scan.more:
                yield from run(scan.page())

    def watch(
        self, prefix: Data = b"", *, table: str = "", after: int | None = None, schema_events: bool = False
    ) -> Generator[Event]:
        """Iterates over commits to a prefix or a table. Without `after`, it starts when the iteration does."""
        with closing(self._core.watch(prefix, table, after, schema_events)) as feed:
            while True:
                yield run(feed.event())

    def batch(self, operations: Iterable[Get | Put | Delete]) -> BatchResult:
        """Runs operations in order, as one serializable transaction."""
        return run(self._core.batch(operations))

    def transact[T](
        self, body: Callable[[Transaction], T], *, isolation: Isolation = "serializable", staleness: float | None = None
    ) -> T:
        """Runs `body` and commits. It is rerun after a conflict or a lost node; any other exception rolls back.

        With `staleness`, it is read-only, and reads a snapshot like that of `scan`.
        """

        async def adapted(transaction: OpenTransaction) -> T:
            return _finished(body(Transaction(transaction)))

        return run(self._core.transact(adapted, isolation, staleness))

    def outcome(self, transaction_id: str) -> Outcome:
        """Returns the outcome of a transaction or batch."""
        return run(self._core.outcome(transaction_id))

    def lock(self, key: Data, *, ttl: float) -> Lock:
        """Waits for the lock on a key, or raises `unavailable` at the timeout. Waiters are not served in order."""
        return Lock(run(_locks.acquire(self._core, key, b"", ttl, self._core.timeout)))

    def try_lock(self, key: Data, *, ttl: float) -> Lock | None:
        """Takes the lock on a key, or returns None if it is held. It expires `ttl` seconds after its last renewal."""
        claim = run(_locks.try_acquire(self._core, key, b"", ttl))
        return Lock(claim) if claim else None

    def election(self, key: Data) -> Election:
        """Returns the election on a key."""
        return Election(self._core, key)

    def execute(self, sql: str, parameters: Sequence[object] = ()) -> Result:
        """Runs and commits one statement, with parameters for $1, $2 and so on."""
        return run(_sql.execute(self._core.pool, sql, parameters, self._core.timeout))

    def prepare(self, sql: str) -> Statement:
        """Checks and describes a statement without running it."""
        description = run(_sql.prepare(self._core.pool, sql, self._core.timeout))
        return Statement(self._core, sql, description)

    def bulk_insert(self, table: str, columns: Sequence[str], rows: Rows, *, schema: str = "") -> int:
        """Inserts all rows or none, and returns their number. Names are unquoted; no columns means all."""
        return run(_sql.bulk_insert(self._core.pool, Load(table, columns, rows, schema), self._core.timeout))

    def sql_transact[T](self, body: Callable[[SqlTransaction], T], *, isolation: Isolation = "serializable") -> T:
        """Like `transact`, for SQL."""

        async def adapted(block: _sql.Block) -> T:
            return _finished(body(SqlTransaction(block)))

        return run(self._core.sql_transact(adapted, isolation))

    def session(self, *, staleness: float | None = None) -> Session:
        """Opens a dedicated session, for settings, temporary tables, cursors and advisory locks.

        With `staleness`, it is on the first healthy address, and starts with that value of `trandb.staleness`.
        """
        session = run(self._core.session(staleness))
        return Session(session, self._core)

    def close(self) -> None:
        """Closes the connections, and cancels the calls in flight."""
        run(self._core.cluster.close())

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


def connect(addresses: str | Iterable[str], **options: Unpack[Options]) -> Client:
    """Connects to the cluster to which most of the answering host:port addresses belong."""
    core = run(start(addresses, Settings(**options), BlockingRuntime()))
    return Client(core)
