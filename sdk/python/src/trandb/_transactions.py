"""Key-value transactions and batches, and the resolution of lost commit responses."""

from collections.abc import Awaitable, Callable
from contextlib import closing
from time import monotonic

from . import _messages as messages
from ._calls import Stream, back_off, call_node, retry
from ._cluster import Cluster
from ._cursors import advance
from ._errors import Error, UnknownOutcomeError, from_message, retryable, without_effect
from ._runtime import BATCH, OUTCOME, RESERVE, TRANSACT
from ._types import BatchResult, Data, Delete, Entry, Put
from .v1 import kv_pb2 as pb


class OpenTransaction:
    def __init__(self, cluster: Cluster, keyspace: str, deadline: float, near: bool) -> None:
        self.id = ""
        self.snapshot = 0
        self._serializable = False
        self.keyspace = keyspace
        self._cluster = cluster
        self._deadline = deadline
        self._stream = Stream(cluster, TRANSACT, near=near)

    async def begin(self, begin: pb.TransactRequest.Begin) -> None:
        begun = (await self._request(pb.TransactRequest(begin=begin))).begun
        self.id, self.snapshot = begun.id, begun.at
        self._serializable = begin.isolation == pb.ISOLATION_SERIALIZABLE and not begin.HasField("staleness_ms")

    async def get(self, key: Data, for_update: bool) -> Entry | None:
        request = pb.GetRequest(keyspace=self.keyspace, key=messages.data(key), for_update=for_update)
        return messages.found((await self._operate(pb.Operation(get=request))).get)

    async def get_serializable(self, keyspace: str, key: bytes) -> Entry | None:
        """Reads a key of any keyspace, so that the commit fails if the key has changed."""
        if not self._serializable:
            raise Error("invalid", "only a serializable transaction without a staleness can check a lock")
        return messages.found((await self._operate(pb.Operation(get=pb.GetRequest(keyspace=keyspace, key=key)))).get)

    async def write(self, step: Put | Delete) -> None:
        await self._operate(messages.operation(self.keyspace, step))

    async def page(self, request: pb.ScanRequest) -> tuple[list[Entry], bool]:
        return advance(request, (await self._operate(pb.Operation(scan=request))).scan)

    async def commit(self) -> None:
        try:
            await self._request(pb.TransactRequest(commit=pb.TransactRequest.Commit()))
        except UnknownOutcomeError as error:
            await resolve(self._cluster, self.id, error, self._deadline)

    def close(self) -> None:
        self._stream.close()

    async def _operate(self, operation: pb.Operation) -> pb.OperationResult:
        return (await self._request(pb.TransactRequest(operation=operation))).result

    async def _request(self, request: pb.TransactRequest) -> pb.TransactResponse:
        failures = 0
        while True:
            response = await self._stream.receive(self._deadline, request, writes=request.HasField("commit"))
            if not response.HasField("error"):
                return response

            # The transaction is still open, and a repeated lock request keeps its place in the queue.
            error = from_message(response.error)
            if not retryable(error) or not await back_off(self._cluster, self._deadline, failures):
                raise error
            failures += 1


async def transact[T](
    cluster: Cluster,
    keyspace: str,
    begin: pb.TransactRequest.Begin,
    body: Callable[[OpenTransaction], Awaitable[T]],
    timeout: float,
) -> T:
    deadline = monotonic() + timeout

    async def attempt() -> T:
        with closing(OpenTransaction(cluster, keyspace, deadline, begin.HasField("staleness_ms"))) as transaction:
            await transaction.begin(begin)
            result = await body(transaction)
            await transaction.commit()
            return result

    return await retry(cluster, deadline, attempt)


async def batch(cluster: Cluster, request: pb.BatchRequest, timeout: float) -> BatchResult:
    deadline = monotonic() + timeout
    writes = not all(operation.HasField("get") for operation in request.operations)

    async def attempt() -> BatchResult:
        node = cluster.pick()
        if writes:
            request.id = (
                await call_node(cluster, node, RESERVE, pb.ReserveBatchIdRequest(), deadline, writes=False)
            ).id
        try:
            response = await call_node(cluster, node, BATCH, request, deadline, writes=writes)
        except UnknownOutcomeError as error:
            return BatchResult(await resolve(cluster, request.id, error, deadline), [])
        return BatchResult(response.version, [messages.found(result.get) for result in response.results])

    return await retry(cluster, deadline, attempt)


async def resolve(cluster: Cluster, transaction_id: str, error: UnknownOutcomeError, deadline: float) -> int:
    """Returns the commit timestamp. Otherwise raises `error`, as one without effect if the transaction aborted."""
    error.transaction_id = transaction_id
    request = pb.GetOutcomeRequest(id=transaction_id)

    async def attempt() -> pb.GetOutcomeResponse:
        response = await call_node(cluster, cluster.pick(), OUTCOME, request, deadline, writes=False)
        if response.outcome == pb.OUTCOME_OPEN:
            raise Error("unavailable", "the transaction is undecided")
        return response

    try:
        response = await retry(cluster, deadline, attempt)
    except Error as cause:
        raise error from cause
    if response.outcome == pb.OUTCOME_COMMITTED:
        return response.version
    raise without_effect(error) if response.outcome == pb.OUTCOME_ABORTED else error
