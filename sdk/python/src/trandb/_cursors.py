"""Scans and change feeds, which resume on another node after a failure."""

from collections.abc import Awaitable, Callable
from time import monotonic

from google.protobuf.message import Message

from ._calls import Stream, retry
from ._cluster import Cluster
from ._errors import Error
from ._messages import entry
from ._runtime import RESULT_BYTES_MAX, SCAN, WATCH, Method
from ._types import Change, Entry, Event, SchemaEvent
from .v1 import kv_pb2 as pb

# An idle feed is silent for this long, which does not count against the timeout.
PROGRESS_INTERVAL_S = 1.0


def advance(request: pb.ScanRequest, page: pb.ScanResponse) -> tuple[list[Entry], bool]:
    """Moves the request past the page. Returns the page's entries, and whether more may follow."""
    more = bool(page.cursor)
    request.cursor = page.cursor
    if request.limit:
        request.limit -= len(page.entries)
        more &= request.limit > 0
    return [entry(message) for message in page.entries], more


class Resumable[R: Message]:
    def __init__(self, cluster: Cluster, method: Method[R], timeout: float, *, near: bool = False) -> None:
        self._near = near
        self._cluster = cluster
        self._method = method
        self._timeout = timeout
        self._stream: Stream[R] | None = None

    async def _read[T](self, request: Message, read: Callable[[Stream[R], float], Awaitable[T]]) -> T:
        deadline = monotonic() + self._timeout

        async def attempt() -> T:
            self._stream = self._stream or Stream(self._cluster, self._method, request, near=self._near)
            try:
                return await read(self._stream, deadline)
            except BaseException:
                self.close()
                raise

        return await retry(self._cluster, deadline, attempt)

    def close(self) -> None:
        if self._stream:
            self._stream.close()
            self._stream = None


class Scan(Resumable[pb.ScanResponse]):
    def __init__(self, cluster: Cluster, request: pb.ScanRequest, timeout: float) -> None:
        super().__init__(cluster, SCAN, timeout, near=request.HasField("staleness_ms"))
        self._request = request
        self.more = True

    async def page(self) -> list[Entry]:
        entries, self.more = advance(self._request, await self._read(self._request, Stream.receive))
        return entries


class Feed(Resumable[pb.WatchResponse]):
    def __init__(self, cluster: Cluster, request: pb.WatchRequest, timeout: float) -> None:
        super().__init__(cluster, WATCH, timeout + PROGRESS_INTERVAL_S)
        self._request = request

    async def event(self) -> Event:
        return await self._read(self._request, self._assemble)

    async def _assemble(self, stream: Stream[pb.WatchResponse], deadline: float) -> Event:
        changes: list[Change] = []
        size = 0
        while size <= RESULT_BYTES_MAX:
            part = await stream.receive(deadline)
            if self._request.schema_events and not part.schema_events:
                raise Error("invalid", "the node has no schema events: upgrade it")
            changes += (
                Change(c.key, c.value if c.HasField("value") else None, c.expires_at or None) for c in part.changes
            )
            if not part.partial:
                self._request.after = part.cursor
                if not part.HasField("schema"):
                    return Event(part.cursor, changes)
                event = SchemaEvent(part.cursor, changes)
                event.json = part.schema
                return event
            size += part.ByteSize()
        raise Error("too_large", f"the transaction at {part.cursor} exceeds {RESULT_BYTES_MAX} bytes")
