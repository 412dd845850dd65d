"""The runtime of the blocking client: threads and grpcio's blocking calls."""

import math
import queue
import threading
from collections.abc import Coroutine
from time import monotonic
from typing import Any
from weakref import WeakSet

import grpc
from google.protobuf.message import Message

from ._errors import Error, from_status, lost
from ._runtime import CHANNEL_OPTIONS, Metadata, Method, unary_stubs


def run[T](task: Coroutine[Any, Any, T]) -> T:
    try:
        task.send(None)
    except StopIteration as finished:
        result: T = finished.value
        return result
    raise AssertionError("the blocking runtime never suspends")


class Watchdog:
    """Cancels overdue reads from streams, for which grpcio has no timeout."""

    def __init__(self) -> None:
        self._changed = threading.Condition()
        self._deadlines: dict[grpc.Call, float] = {}
        self._wake_at = math.inf
        self._closed = False
        threading.Thread(target=self._watch, name="trandb-watchdog", daemon=True).start()

    def add(self, call: grpc.Call, deadline: float) -> None:
        with self._changed:
            self._deadlines[call] = deadline
            if deadline < self._wake_at:
                self._changed.notify()

    def remove(self, call: grpc.Call) -> None:
        with self._changed:
            self._deadlines.pop(call, None)

    def close(self) -> None:
        with self._changed:
            self._closed = True
            self._changed.notify()

    def _watch(self) -> None:
        with self._changed:
            while not self._closed:
                now = monotonic()
                for call in [call for call, deadline in self._deadlines.items() if deadline <= now]:
                    del self._deadlines[call]
                    call.cancel()
                self._wake_at = min(self._deadlines.values(), default=now + 1)
                self._changed.wait(self._wake_at - now)


class Call[R: Message]:
    def __init__(self, call: Any, requests: queue.SimpleQueue[bytes | None], watchdog: Watchdog) -> None:
        self._call = call
        self._requests = requests
        self._watchdog = watchdog
        # Ends the thread in which grpcio waits for the next request.
        call.add_done_callback(lambda _: requests.put(None))

    async def receive(self, deadline: float, request: bytes | None) -> R:
        self._watchdog.add(self._call, deadline)
        try:
            if request is not None:
                self._requests.put(request)
            response: R = next(self._call)
            return response
        except StopIteration, ValueError:
            raise lost("the stream ended") from None
        except grpc.RpcError as status:
            raise (lost("timed out") if monotonic() >= deadline else from_status(status)) from None
        finally:
            self._watchdog.remove(self._call)

    def done(self) -> bool:
        return bool(self._call.done())

    def cancel(self) -> None:
        self._call.cancel()


class Channel:
    def __init__(self, channel: grpc.Channel, watchdog: Watchdog) -> None:
        self._channel = channel
        self._watchdog = watchdog
        self._unary = unary_stubs(channel)

    async def unary[R: Message](self, method: Method[R], request: bytes, timeout: float, metadata: Metadata) -> R:
        try:
            response: R = self._unary[method](request, timeout, metadata)
            return response
        except grpc.RpcError as status:
            raise from_status(status) from None
        except ValueError as closed:
            raise Error("unavailable", str(closed)) from None

    def stream[R: Message](self, method: Method[R], request: bytes | None, metadata: Metadata) -> Call[R]:
        # Holds at most one request, because each is answered before the next is sent.
        requests: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        start: Any = self._channel.stream_stream if request is None else self._channel.unary_stream
        argument = iter(requests.get, None) if request is None else request
        try:
            return Call(start(method.path, None, method.parse)(argument, metadata=metadata), requests, self._watchdog)
        except ValueError as closed:
            raise Error("unavailable", str(closed)) from None

    async def close(self) -> None:
        self._channel.close()


class Semaphore:
    def __init__(self, size: int) -> None:
        self._semaphore = threading.BoundedSemaphore(size)

    async def acquire(self, timeout: float) -> bool:
        return self._semaphore.acquire(timeout=timeout)

    def release(self) -> None:
        self._semaphore.release()


class Event:
    def __init__(self) -> None:
        self._event = threading.Event()

    def set(self) -> None:
        self._event.set()

    def is_set(self) -> bool:
        return self._event.is_set()

    async def wait(self, timeout: float) -> None:
        self._event.wait(timeout)


class BlockingRuntime:
    def __init__(self) -> None:
        self._watchdog = Watchdog()
        self._closed = threading.Event()
        self._events: WeakSet[Event] = WeakSet()
        self._events_lock = threading.Lock()

    def channel(self, address: str, credentials: grpc.ChannelCredentials | None) -> Channel:
        if credentials is None:
            return Channel(grpc.insecure_channel(address, CHANNEL_OPTIONS), self._watchdog)
        return Channel(grpc.secure_channel(address, credentials, CHANNEL_OPTIONS), self._watchdog)

    def semaphore(self, size: int) -> Semaphore:
        return Semaphore(size)

    def event(self) -> Event:
        event = Event()
        with self._events_lock:
            self._events.add(event)
        if self._closed.is_set():
            event.set()
        return event

    def spawn(self, task: Coroutine[Any, Any, None], name: str) -> None:
        threading.Thread(target=run, args=(task,), name=name, daemon=True).start()

    async def sleep(self, seconds: float) -> None:
        self._closed.wait(seconds)

    async def close(self) -> None:
        self._closed.set()
        with self._events_lock:
            for event in self._events:
                event.set()
        self._watchdog.close()
