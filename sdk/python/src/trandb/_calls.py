"""Unary calls, streams and their retries."""

import random
from collections.abc import Awaitable, Callable
from time import monotonic

from google.protobuf.message import Message

from ._cluster import Cluster
from ._errors import Error, retryable, without_effect
from ._node import Node
from ._runtime import Method

BACKOFF_FIRST_S = 0.01
BACKOFF_MAX_S = 0.3


async def back_off(cluster: Cluster, deadline: float, failures: int) -> bool:
    """Waits before another attempt, or returns False if too little time would be left for it."""
    pause = min(BACKOFF_MAX_S, BACKOFF_FIRST_S * 2 ** min(failures, 10)) * random.uniform(0.5, 1)
    if monotonic() + 2 * pause >= deadline:
        return False
    await cluster.runtime.sleep(pause)
    return True


async def retry[T](cluster: Cluster, deadline: float, attempt: Callable[[], Awaitable[T]]) -> T:
    failures = 0
    while True:
        try:
            return await attempt()
        except Error as error:
            if not retryable(error) or not await back_off(cluster, deadline, failures):
                raise
        failures += 1


async def call_node[R: Message](
    cluster: Cluster, node: Node, method: Method[R], request: Message, deadline: float, *, writes: bool
) -> R:
    try:
        response = await node.channel.unary(
            method, request.SerializeToString(), deadline - monotonic(), cluster.metadata
        )
    except Error as error:
        node.record(error)
        raise (error if writes else without_effect(error)) from None
    node.record(None)
    return response


def call[R: Message](
    cluster: Cluster, method: Method[R], request: Message, timeout: float, *, writes: bool, near: bool = False
) -> Awaitable[R]:
    deadline = monotonic() + timeout
    return retry(
        cluster, deadline, lambda: call_node(cluster, cluster.pick(near), method, request, deadline, writes=writes)
    )


class Stream[R: Message]:
    """A streaming call to one node. Any failure closes it, including a timeout or a cancellation."""

    def __init__(
        self, cluster: Cluster, method: Method[R], request: Message | None = None, *, near: bool = False
    ) -> None:
        self.node = cluster.pick(near)
        encoded = None if request is None else request.SerializeToString()
        self._call = self.node.channel.stream(method, encoded, cluster.metadata)
        self._failure: Error | None = None
        self.busy = False

    def alive(self) -> bool:
        return self._failure is None and not self._call.done()

    async def receive(self, deadline: float, request: Message | None = None, *, writes: bool = False) -> R:
        if self.busy:
            raise Error("invalid", "a transaction or session runs one operation at a time")
        if request is not None and monotonic() >= deadline:
            self.close(Error("unavailable", "timed out"))
        if self._failure:
            raise self._failure

        if writes and request is not None and self._call.done():
            # The request cannot be sent. The read only finds out why.
            request, writes = None, False

        self.busy = True
        try:
            response = await self._call.receive(deadline, None if request is None else request.SerializeToString())
        except Error as error:
            self.node.record(error)
            self.close(without_effect(error))
            raise (error if writes else without_effect(error)) from None
        except BaseException:
            self.close()
            raise
        finally:
            self.busy = False
        self.node.record(None)
        return response

    def close(self, reason: Error | None = None) -> None:
        self._failure = self._failure or reason or Error("invalid", "the transaction or session has ended")
        self._call.cancel()
