"""The I/O that the policy code needs.

All policy is written once, as coroutines. The asyncio runtime suspends them. The blocking runtime blocks inside
them instead, so they finish in a single step without an event loop. Deadlines are values of `time.monotonic`.
"""

from collections.abc import Coroutine
from typing import Any, Protocol

import grpc
from google.protobuf.message import Message

from .v1 import cluster_pb2, kv_pb2, sql_pb2

Metadata = tuple[tuple[str, str], ...]

# One SQL result or feed transaction is held in memory. A larger one fails with `too_large`.
RESULT_BYTES_MAX = 256 << 20

CHANNEL_OPTIONS = (
    ("grpc.enable_retries", 0),
    ("grpc.enable_http_proxy", 0),
    ("grpc.service_config_disable_resolution", 1),
    ("grpc.use_local_subchannel_pool", 1),
    ("grpc.max_receive_message_length", 256 << 20),
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 1000),
    ("grpc.dns_min_time_between_resolutions_ms", 1000),
)


class Method[R: Message]:
    """An RPC. Requests are serialized by the caller, so that a failure to do so is not mistaken for a lost response."""

    def __init__(self, name: str, response: type[R]) -> None:
        self.path = f"/trandb.v1.{name}"
        self.parse = response.FromString


TOPOLOGY = Method("ClusterService/GetTopology", cluster_pb2.GetTopologyResponse)
GET = Method("KvService/Get", kv_pb2.GetResponse)
PUT = Method("KvService/Put", kv_pb2.PutResponse)
DELETE = Method("KvService/Delete", kv_pb2.DeleteResponse)
INCREMENT = Method("KvService/Increment", kv_pb2.IncrementResponse)
DELETE_RANGE = Method("KvService/DeleteRange", kv_pb2.DeleteRangeResponse)
RESERVE = Method("KvService/ReserveBatchId", kv_pb2.ReserveBatchIdResponse)
BATCH = Method("KvService/Batch", kv_pb2.BatchResponse)
OUTCOME = Method("KvService/GetOutcome", kv_pb2.GetOutcomeResponse)
UNARY = (TOPOLOGY, GET, PUT, DELETE, INCREMENT, DELETE_RANGE, RESERVE, BATCH, OUTCOME)
SCAN = Method("KvService/Scan", kv_pb2.ScanResponse)
WATCH = Method("KvService/Watch", kv_pb2.WatchResponse)
TRANSACT = Method("KvService/Transact", kv_pb2.TransactResponse)
SESSION = Method("SqlService/Session", sql_pb2.SessionResponse)


def unary_stubs(channel: Any) -> dict[object, Any]:
    """Registers the methods as generated stubs do, which makes each call cheaper."""
    return {method: channel.unary_unary(method.path, None, method.parse, _registered_method=True) for method in UNARY}


class Call[R: Message](Protocol):
    async def receive(self, deadline: float, request: bytes | None) -> R:
        """Sends the request, if any, and returns the next response."""

    def done(self) -> bool: ...
    def cancel(self) -> None: ...


class Channel(Protocol):
    async def unary[R: Message](self, method: Method[R], request: bytes, timeout: float, metadata: Metadata) -> R: ...

    def stream[R: Message](self, method: Method[R], request: bytes | None, metadata: Metadata) -> Call[R]:
        """Starts a server stream, or without a request a bidirectional one."""

    async def close(self) -> None:
        """Also cancels the calls in flight."""


class Semaphore(Protocol):
    async def acquire(self, timeout: float) -> bool: ...
    def release(self) -> None: ...


class Event(Protocol):
    def set(self) -> None: ...
    def is_set(self) -> bool: ...
    async def wait(self, timeout: float) -> None: ...


class Runtime(Protocol):
    def channel(self, address: str, credentials: grpc.ChannelCredentials | None) -> Channel: ...
    def semaphore(self, size: int) -> Semaphore: ...

    def event(self) -> Event:
        """Returns an event that closing the runtime also sets."""

    def spawn(self, task: Coroutine[Any, Any, None], name: str) -> None: ...
    async def sleep(self, seconds: float) -> None: ...
    async def close(self) -> None: ...
