"""One SQL session on one stream."""

from collections.abc import Sequence
from time import monotonic

from ._bulk import Load
from ._calls import Stream
from ._cluster import Cluster
from ._errors import Error, UnknownOutcomeError, from_message, without_effect
from ._runtime import RESULT_BYTES_MAX, SESSION
from ._types import Column, Result
from ._values import decode, encode
from .v1 import sql_pb2 as pb

Done = pb.SessionResponse.Done


def statement(sql: str, parameters: Sequence[object] = ()) -> pb.SessionRequest:
    if isinstance(parameters, (str, bytes, dict, set)):
        raise Error("invalid", "parameters must be a sequence of values for $1, $2 and so on")
    return pb.SessionRequest(execute=pb.SessionRequest.Execute(sql=sql, parameters=[encode(p) for p in parameters]))


def result(done: Done) -> Result:
    columns = [Column(column.name, column.type_oid) for column in done.columns]
    rows = [tuple(map(decode, row.values)) for row in done.rows]
    return Result(columns, rows, done.row_count, done.command, list(done.notices))


class OpenSession:
    def __init__(self, cluster: Cluster, near: bool) -> None:
        self.stream = Stream(cluster, SESSION, near=near)
        self.idle = True
        self.has_state = False
        self.used_at = monotonic()

    async def request(self, request: pb.SessionRequest, deadline: float, *, writes: bool) -> Done:
        # An interruption between two responses must keep the session out of the pool.
        self.idle = False
        response = await self.stream.receive(deadline, request, writes=writes)
        earlier, size = pb.SessionResponse.Rows(), 0
        while response.HasField("rows"):
            size += response.ByteSize()
            if size > RESULT_BYTES_MAX:
                self.stream.close()
                kind = UnknownOutcomeError if writes else Error
                raise kind("too_large", f"the result exceeds {RESULT_BYTES_MAX} bytes")
            earlier.rows.extend(response.rows.rows)
            if not earlier.columns:
                earlier.columns.extend(response.rows.columns)
            response = await self.stream.receive(deadline, writes=writes)

        self.idle = response.status == pb.TRANSACTION_STATUS_IDLE
        self.has_state, self.used_at = response.has_session_state, monotonic()
        if response.HasField("error"):
            error = from_message(response.error)
            raise error if writes else without_effect(error)
        if not size:
            return response.done
        whole = Done(rows=earlier.rows, columns=None if response.done.columns else earlier.columns)
        whole.MergeFrom(response.done)
        return whole

    async def load(self, load: Load, timeout: float) -> int:
        """Sends the remaining messages of a load."""
        while True:
            try:
                message = await load.message()
            except BaseException:
                # The protocol has no other way to abandon a load.
                self.stream.close()
                raise
            done = await self.request(message, monotonic() + timeout, writes=not load.more)
            if not load.more:
                return done.row_count


async def open_session(
    cluster: Cluster, database: str, deadline: float, staleness_ms: int | None = None
) -> OpenSession:
    settings = {} if staleness_ms is None else {"trandb.staleness": f"{staleness_ms}ms"}
    request = pb.SessionRequest(open=pb.SessionRequest.Open(database=database, settings=settings))
    session = OpenSession(cluster, near=staleness_ms is not None)
    try:
        await session.request(request, deadline, writes=False)
    except BaseException:
        session.stream.close()
        raise
    return session
