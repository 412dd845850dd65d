"""The asyncio interface. Cancelling a task cancels its call; a cancelled write may still be applied."""

from collections.abc import AsyncGenerator, Awaitable, Callable, Iterable, Sequence
from contextlib import closing
from dataclasses import replace
from time import monotonic
from typing import Self, Unpack

from . import _locks, _sql
from ._asyncio import AsyncioRuntime
from ._bulk import AnyRows, Load
from ._core import Core, start
from ._errors import Error
from ._messages import key_range
from ._options import Options, Settings
from ._session import Done, OpenSession, result, statement
from ._transactions import OpenTransaction
from ._types import BatchResult, Condition, Data, Delete, Entry, Event, Get, Isolation, Leader, Outcome, Put, Result
from .v1.kv_pb2 import ScanRequest

__all__ = ["Client", "Election", "Lock", "Session", "SqlTransaction", "Statement", "Transaction", "connect"]


class Transaction:
    """A key-value transaction. It sees its own writes, and runs one operation at a time."""

    def __init__(self, transaction: OpenTransaction) -> None:
        self._open = transaction
        self.id = transaction.id

    async def get(self, key: Data, *, for_update: bool = False) -> Entry | None:
        """Reads a key. `for_update` locks it until the transaction ends."""
        return await self._open.get(key, for_update)

    async def put(self, key: Data, value: Data, *, only_if: Condition = None, ttl: float | None = None) -> None:
        """Sets a key. A failed condition leaves the transaction open."""
        await self._open.write(Put(key, value, only_if=only_if, ttl=ttl))

    async def delete(self, key: Data, *, only_if: Condition = None) -> None:
        """Deletes a key."""
        await self._open.write(Delete(key, only_if=only_if))

    async def scan(
        self,
        prefix: Data = b"",
        *,
        start: Data | None = None,
        end: Data | None = None,
        reverse: bool = False,
        limit: int = 0,
    ) -> AsyncGenerator[Entry]:
        """Iterates over a range, like `Client.scan`."""
        keys, more = key_range(prefix, start, end), True
        request = ScanRequest(keyspace=self._open.keyspace, range=keys, reverse=reverse, limit=limit)
        while more:
            entries, more = await self._open.page(request)
            for entry in entries:
                yield entry


class SqlTransaction:
    """A SQL transaction block."""

    def __init__(self, block: _sql.Block) -> None:
        self._block = block

    async def execute(self, sql: str, parameters: Sequence[object] = ()) -> Result:
        """Runs one statement in the transaction."""
        return await self._block.execute(sql, parameters)


class Statement:
    """A checked and described statement. Each pooled session caches its plan."""

    def __init__(self, core: Core, sql: str, description: Done) -> None:
        self._core = core
        self.sql = sql
        self.columns = result(description).columns
        self.parameter_type_oids = list(description.parameter_type_oids)

    async def execute(self, parameters: Sequence[object] = ()) -> Result:
        """Runs and commits the statement."""
        return await _sql.execute(self._core.pool, self.sql, parameters, self._core.timeout)


class Session:
    """A SQL session outside the pool. It retries nothing, and a timeout or a lost node ends it."""

    def __init__(self, session: OpenSession, core: Core) -> None:
        self._open = session
        # Keeps the connections open if the client is dropped.
        self._core = core
        self._timeout = core.timeout

    async def execute(self, sql: str, parameters: Sequence[object] = ()) -> Result:
        """Runs one statement."""
        done = await self._open.request(statement(sql, parameters), monotonic() + self._timeout, writes=True)
        return result(done)

    async def bulk_insert(self, table: str, columns: Sequence[str], rows: AnyRows, *, schema: str = "") -> int:
        """Like `Client.bulk_insert`. An exception from `rows` ends the session."""
        return await self._open.load(Load(table, columns, rows, schema), self._timeout)

    async def close(self) -> None:
        """Ends the session, and rolls back an open transaction."""
        self._open.stream.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


class Lock:
    """A held lock. A background task renews it until it is released or lost, or the client is closed.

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

    async def wait_lost(self, timeout: float | None = None) -> bool:
        """Waits until `held` is false. Returns False if the timeout ends first."""
        return await self._claim.wait_lost(timeout)

    async def check(self, transaction: Transaction) -> None:
        """Makes a serializable transaction commit only under this lock. Raises `condition_failed` if it is lost."""
        await self._claim.read(transaction._open)

    async def release(self) -> None:
        """Raises `condition_failed` if the lock was lost. After another error, the lock expires with its TTL."""
        await self._claim.release()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, _type: object, raised: BaseException | None, _traceback: object) -> None:
        try:
            await self.release()
        except Error as error:
            if raised is None:
                raise
            raised.add_note(f"releasing the lock failed: {error}")


class Election:
    """An election on one key: a lock whose holder publishes a value."""

    def __init__(self, core: Core, key: Data) -> None:
        self._core = core
        self._key = key

    async def campaign(self, value: Data, *, ttl: float, timeout: float | None = None) -> Lock:
        """Waits until it is elected, or raises `unavailable` at the timeout. Releasing the result resigns."""
        return Lock(await _locks.acquire(self._core, self._key, value, ttl, timeout))

    async def leader(self) -> Leader | None:
        """Returns the current leader."""
        return await _locks.leader(self._core, self._key)

    async def changed(self, known: Leader | None, *, timeout: float | None = None) -> Leader | None:
        """Waits until the leader differs from `known`, and returns it. A term under 100 ms may be missed."""
        return await _locks.changed(self._core, self._key, known, timeout)


class Client:
    """A connection to a cluster, from `connect`. The tasks of one event loop can share it."""

    def __init__(self, core: Core) -> None:
        self._core = core

    def with_timeout(self, timeout: float) -> Client:
        """Returns a client with another timeout, in seconds, that shares this one's connections."""
        return Client(replace(self._core, timeout=Settings(timeout=timeout).timeout))

    def with_keyspace(self, keyspace: str) -> Client:
        """Returns a client for another keyspace that shares this one's connections."""
        return Client(replace(self._core, keyspace=keyspace))

    async def get(self, key: Data, *, staleness: float | None = None) -> Entry | None:
        """Reads a key, linearizably. With `staleness`, the nearest replica serves it, up to so many seconds behind."""
        return await self._core.get(key, staleness)

    async def put(self, key: Data, value: Data, *, only_if: Condition = None, ttl: float | None = None) -> int:
        """Sets a key and returns its version. `ttl` is in seconds; `math.inf` overrides the keyspace's TTL."""
        return await self._core.put(key, value, only_if, ttl)

    async def delete(self, key: Data, *, only_if: Condition = None) -> bool:
        """Deletes a key and returns whether it existed."""
        return await self._core.delete(key, only_if)

    async def increment(self, key: Data, delta: int = 1, *, only_if: Condition = None, ttl: float | None = None) -> int:
        """Adds to a counter and returns the sum. `ttl` applies only to a new key."""
        return await self._core.increment(key, delta, only_if, ttl)

    async def delete_range(self, prefix: Data = b"", *, start: Data | None = None, end: Data | None = None) -> int:
        """Deletes a range atomically and returns the number of keys. It needs a prefix or a bound."""
        return await self._core.delete_range(key_range(prefix, start, end))

    async def scan(
        self,
        prefix: Data = b"",
        *,
        start: Data | None = None,
        end: Data | None = None,
        reverse: bool = False,
        limit: int = 0,
        at: int | None = None,
        staleness: float | None = None,
    ) -> AsyncGenerator[Entry]:
        """Iterates over one snapshot of a range: the current one, or that of the version `at`. `end` is exclusive.

        With `staleness`, the nearest replicas serve a snapshot that is at most so many seconds old.
        """
        with closing(self._core.scan(key_range(prefix, start, end), reverse, limit, at, staleness)) as scan:
            while scan.more:
                for entry in await scan.page():
                    yield entry

    async def watch(
        self, prefix: Data = b"", *, table: str = "", after: int | None = None, schema_events: bool = False
    ) -> AsyncGenerator[Event]:
        """Iterates over commits to a prefix or a table. Without `after`, it starts when the iteration does."""
        with closing(self._core.watch(prefix, table, after, schema_events)) as feed:
            while True:
                yield await feed.event()

    async def batch(self, operations: Iterable[Get | Put | Delete]) -> BatchResult:
        """Runs operations in order, as one serializable transaction."""
        return await self._core.batch(operations)

    async def transact[T](
        self,
        body: Callable[[Transaction], Awaitable[T]],
        *,
        isolation: Isolation = "serializable",
        staleness: float | None = None,
    ) -> T:
        """Runs `body` and commits. It is rerun after a conflict or a lost node; any other exception rolls back.

        With `staleness`, it is read-only, and reads a snapshot like that of `scan`.
        """
        return await self._core.transact(lambda transaction: body(Transaction(transaction)), isolation, staleness)

    async def outcome(self, transaction_id: str) -> Outcome:
        """Returns the outcome of a transaction or batch."""
        return await self._core.outcome(transaction_id)

    async def lock(self, key: Data, *, ttl: float) -> Lock:
        """Waits for the lock on a key, or raises `unavailable` at the timeout. Waiters are not served in order."""
        return Lock(await _locks.acquire(self._core, key, b"", ttl, self._core.timeout))

    async def try_lock(self, key: Data, *, ttl: float) -> Lock | None:
        """Takes the lock on a key, or returns None if it is held. It expires `ttl` seconds after its last renewal."""
        claim = await _locks.try_acquire(self._core, key, b"", ttl)
        return Lock(claim) if claim else None

    def election(self, key: Data) -> Election:
        """Returns the election on a key."""
        return Election(self._core, key)

    async def execute(self, sql: str, parameters: Sequence[object] = ()) -> Result:
        """Runs and commits one statement, with parameters for $1, $2 and so on."""
        return await _sql.execute(self._core.pool, sql, parameters, self._core.timeout)

    async def prepare(self, sql: str) -> Statement:
        """Checks and describes a statement without running it."""
        description = await _sql.prepare(self._core.pool, sql, self._core.timeout)
        return Statement(self._core, sql, description)

    async def bulk_insert(self, table: str, columns: Sequence[str], rows: AnyRows, *, schema: str = "") -> int:
        """Inserts all rows or none, and returns their number. Names are unquoted; no columns means all."""
        return await _sql.bulk_insert(self._core.pool, Load(table, columns, rows, schema), self._core.timeout)

    async def sql_transact[T](
        self, body: Callable[[SqlTransaction], Awaitable[T]], *, isolation: Isolation = "serializable"
    ) -> T:
        """Like `transact`, for SQL."""
        return await self._core.sql_transact(lambda block: body(SqlTransaction(block)), isolation)

    async def session(self, *, staleness: float | None = None) -> Session:
        """Opens a dedicated session, for settings, temporary tables, cursors and advisory locks.

        With `staleness`, it is on the first healthy address, and starts with that value of `trandb.staleness`.
        """
        session = await self._core.session(staleness)
        return Session(session, self._core)

    async def close(self) -> None:
        """Closes the connections, and cancels the calls in flight."""
        await self._core.cluster.close()

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()


async def connect(addresses: str | Iterable[str], **options: Unpack[Options]) -> Client:
    """Connects to the cluster to which most of the answering host:port addresses belong."""
    core = await start(addresses, Settings(**options), AsyncioRuntime())
    return Client(core)
