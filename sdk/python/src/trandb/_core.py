"""The operations that the blocking and the asyncio client share."""

import weakref
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass
from time import monotonic

from . import _messages as messages
from . import _sql, _transactions
from ._calls import call, retry
from ._cluster import Cluster
from ._cursors import Feed, Scan
from ._options import Settings
from ._pool import Pool
from ._runtime import DELETE, DELETE_RANGE, GET, INCREMENT, OUTCOME, PUT, Runtime
from ._session import OpenSession, open_session
from ._types import BatchResult, Condition, Data, Delete, Entry, Get, Isolation, Outcome, Put
from .v1 import kv_pb2 as pb

OUTCOMES: dict[int, Outcome] = {
    pb.OUTCOME_COMMITTED: "committed",
    pb.OUTCOME_ABORTED: "aborted",
    pb.OUTCOME_EXPIRED: "expired",
}


@dataclass(frozen=True)
class Core:
    cluster: Cluster
    pool: Pool
    database: str
    keyspace: str
    timeout: float

    async def get(self, key: Data, staleness: float | None = None) -> Entry | None:
        staleness_ms, near = messages.staleness_ms(staleness), staleness is not None
        request = pb.GetRequest(keyspace=self.keyspace, key=messages.data(key), staleness_ms=staleness_ms)
        return messages.found(await call(self.cluster, GET, request, self.timeout, writes=False, near=near))

    async def put(self, key: Data, value: Data, only_if: Condition, ttl: float | None) -> int:
        request = messages.put(self.keyspace, key, value, only_if, ttl)
        return (await call(self.cluster, PUT, request, self.timeout, writes=True)).version

    async def delete(self, key: Data, only_if: Condition) -> bool:
        request = messages.delete(self.keyspace, key, only_if)
        return (await call(self.cluster, DELETE, request, self.timeout, writes=True)).HasField("previous_version")

    async def increment(self, key: Data, delta: int, only_if: Condition, ttl: float | None) -> int:
        request = pb.IncrementRequest(
            keyspace=self.keyspace,
            key=messages.data(key),
            delta=delta,
            condition=messages.condition(only_if),
            ttl_ms=messages.ttl_ms(ttl),
        )
        return (await call(self.cluster, INCREMENT, request, self.timeout, writes=True)).value

    async def delete_range(self, keys: pb.Range) -> int:
        request = pb.DeleteRangeRequest(keyspace=self.keyspace, range=keys)
        return (await call(self.cluster, DELETE_RANGE, request, self.timeout, writes=True)).deleted

    def scan(self, keys: pb.Range, reverse: bool, limit: int, at: int | None, staleness: float | None) -> Scan:
        request = pb.ScanRequest(
            keyspace=self.keyspace,
            range=keys,
            reverse=reverse,
            limit=limit,
            at=at,
            staleness_ms=messages.staleness_ms(staleness),
        )
        return Scan(self.cluster, request, self.timeout)

    def watch(self, prefix: Data, table: str, after: int | None, schema_events: bool) -> Feed:
        request = pb.WatchRequest(prefix=messages.data(prefix), table=table, after=after, schema_events=schema_events)
        if table:
            request.database = self.database
        else:
            request.keyspace = self.keyspace
        return Feed(self.cluster, request, self.timeout)

    async def batch(self, operations: Iterable[Get | Put | Delete]) -> BatchResult:
        request = pb.BatchRequest(operations=[messages.operation(self.keyspace, step) for step in operations])
        return await _transactions.batch(self.cluster, request, self.timeout)

    async def transact[T](
        self,
        body: Callable[[_transactions.OpenTransaction], Awaitable[T]],
        isolation: Isolation,
        staleness: float | None = None,
    ) -> T:
        begin = pb.TransactRequest.Begin(
            isolation=f"ISOLATION_{isolation.upper()}",
            read_only=staleness is not None,
            staleness_ms=messages.staleness_ms(staleness),
        )
        return await _transactions.transact(self.cluster, self.keyspace, begin, body, self.timeout)

    async def outcome(self, transaction_id: str) -> Outcome:
        request = pb.GetOutcomeRequest(id=transaction_id)
        return OUTCOMES.get((await call(self.cluster, OUTCOME, request, self.timeout, writes=False)).outcome, "open")

    async def sql_transact[T](self, body: Callable[[_sql.Block], Awaitable[T]], isolation: Isolation) -> T:
        deadline = monotonic() + self.timeout
        return await retry(self.cluster, deadline, lambda: _sql.transact_once(self.pool, body, isolation, deadline))

    async def session(self, staleness: float | None) -> OpenSession:
        deadline, staleness_ms = monotonic() + self.timeout, messages.staleness_ms(staleness)
        return await retry(
            self.cluster, deadline, lambda: open_session(self.cluster, self.database, deadline, staleness_ms)
        )


async def start(addresses: str | Iterable[str], settings: Settings, runtime: Runtime) -> Core:
    cluster = Cluster(runtime, settings)
    await cluster.connect(addresses)
    # Everything that the application can hold refers to the pool, and the probes do not.
    pool = Pool(cluster, settings)
    weakref.finalize(pool, cluster.abandon).atexit = False
    return Core(cluster, pool, settings.database, settings.keyspace, settings.timeout)
