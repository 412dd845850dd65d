"""The runtime of the asyncio client: tasks and `grpc.aio`."""

import asyncio
from collections.abc import Coroutine
from contextlib import suppress
from functools import lru_cache
from time import monotonic
from typing import Any, cast
from weakref import WeakSet

import grpc
import grpc.aio
from google.protobuf.message import Message

from ._errors import Error, from_status, lost
from ._runtime import CHANNEL_OPTIONS, Metadata, Method, unary_stubs


def _interpret(cancelled: asyncio.CancelledError) -> BaseException:
    """grpcio raises CancelledError also when only the call was cancelled, which must not end the caller's task."""
    task = asyncio.current_task()
    return cancelled if task is not None and task.cancelling() else lost("the connection was closed")


class Call[R: Message]:
    def __init__(self, call: Any) -> None:
        self._call = call

    async def receive(self, deadline: float, request: bytes | None) -> R:
        try:
            async with asyncio.timeout(deadline - monotonic()):
                if request is not None:
                    # If the call has ended, the read reports why.
                    with suppress(asyncio.InvalidStateError):
                        await self._call.write(request)
                response = await self._call.read()
        except grpc.RpcError as status:
            raise from_status(status) from None
        except TimeoutError:
            raise lost("timed out") from None
        except asyncio.CancelledError as cancelled:
            raise _interpret(cancelled) from None

        # The end of the stream is a false sentinel.
        if not response:
            raise lost("the stream ended")
        return cast(R, response)

    def done(self) -> bool:
        return bool(self._call.done())

    def cancel(self) -> None:
        self._call.cancel()


class Channel:
    def __init__(self, channel: grpc.aio.Channel) -> None:
        self._channel = channel
        self._unary = unary_stubs(channel)
        # Closing a channel of grpc.aio does not reliably cancel its calls.
        self._calls: set[Any] = set()
        # grpcio would convert a tuple for every call.
        self._convert = lru_cache(maxsize=1)(grpc.aio.Metadata)

    async def unary[R: Message](self, method: Method[R], request: bytes, timeout: float, metadata: Metadata) -> R:
        try:
            call = self._unary[method](request, timeout=timeout, metadata=self._convert(*metadata))
        except grpc.aio.UsageError as closed:
            raise Error("unavailable", str(closed)) from None

        self._calls.add(call)
        try:
            response: R = await call
            return response
        except grpc.RpcError as status:
            raise from_status(status) from None
        except asyncio.CancelledError as cancelled:
            raise _interpret(cancelled) from None
        finally:
            self._calls.discard(call)

    def stream[R: Message](self, method: Method[R], request: bytes | None, metadata: Metadata) -> Call[R]:
        start: Any = self._channel.stream_stream if request is None else self._channel.unary_stream
        try:
            call = start(method.path, None, method.parse)(request, metadata=metadata)
        except grpc.aio.UsageError as closed:
            raise Error("unavailable", str(closed)) from None
        self._calls.add(call)
        call.add_done_callback(self._calls.discard)
        return Call(call)

    async def close(self) -> None:
        for call in list(self._calls):
            call.cancel()
        await self._channel.close(None)


class Semaphore:
    def __init__(self, size: int) -> None:
        self._semaphore = asyncio.BoundedSemaphore(size)

    async def acquire(self, timeout: float) -> bool:
        try:
            async with asyncio.timeout(timeout):
                return await self._semaphore.acquire()
        except TimeoutError:
            return False

    def release(self) -> None:
        self._semaphore.release()


class Event:
    def __init__(self) -> None:
        self._event = asyncio.Event()

    def set(self) -> None:
        self._event.set()

    def is_set(self) -> bool:
        return self._event.is_set()

    async def wait(self, timeout: float) -> None:
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout):
                await self._event.wait()


class AsyncioRuntime:
    def __init__(self) -> None:
        self._tasks: set[asyncio.Task[None]] = set()
        self._events: WeakSet[Event] = WeakSet()
        self._closed = False

    def channel(self, address: str, credentials: grpc.ChannelCredentials | None) -> Channel:
        if credentials is None:
            return Channel(grpc.aio.insecure_channel(address, CHANNEL_OPTIONS))
        return Channel(grpc.aio.secure_channel(address, credentials, CHANNEL_OPTIONS))

    def semaphore(self, size: int) -> Semaphore:
        return Semaphore(size)

    def event(self) -> Event:
        event = Event()
        self._events.add(event)
        if self._closed:
            event.set()
        return event

    def spawn(self, task: Coroutine[Any, Any, None], name: str) -> None:
        started = asyncio.create_task(task, name=name)
        self._tasks.add(started)
        started.add_done_callback(self._tasks.discard)

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    async def close(self) -> None:
        self._closed = True
        for event in self._events:
            event.set()
        others = self._tasks - {asyncio.current_task()}
        for task in others:
            task.cancel()
        await asyncio.gather(*others, return_exceptions=True)
