"""A loopback proxy that cuts a connection at a chosen request or reply."""

import socket
import threading
import time
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Literal

from .processes import PATIENCE_S

# A marker may span two reads.
OVERLAP_BYTES = 64
# A TransactRequest with `commit`, in gRPC's framing.
GRPC_COMMIT = bytes.fromhex("00000000021a00")


@dataclass
class Cut:
    """Applies once, to the connection on which `markers` have passed in order, each in a later read."""

    markers: list[bytes]
    drops: Literal["request", "reply", "stream"] = "reply"
    """`reply` delivers the marked request and discards what the node sends. `stream` looks for markers in replies."""
    hold_s: float = 0
    """How long the connection stays open after the first discarded reply, unless `released` is set."""
    released: threading.Event = field(default_factory=threading.Event)
    happened: bool = False


def commit_markers(uses_grpc: bool, last_key: str) -> list[bytes]:
    return [last_key.encode(), GRPC_COMMIT if uses_grpc else b""]


class Proxy:
    def __init__(self, targets: list[str]) -> None:
        self.cut: Cut | None = None
        self._is_down = False
        self._listeners = [socket.create_server(("127.0.0.1", 0)) for _ in targets]
        self._clients: set[socket.socket] = set()
        self._muted: dict[socket.socket, Cut] = {}
        self.addresses = [f"127.0.0.1:{listener.getsockname()[1]}" for listener in self._listeners]
        self.targets = list(targets)
        for index in range(len(targets)):
            threading.Thread(target=self._accept, args=(index,), daemon=True).start()

    def disconnect(self) -> None:
        _shut_down(*self._clients)

    def outage(self, seconds: float) -> None:
        """Closes all connections, and each new one for this long."""
        self._is_down = True
        self.disconnect()
        time.sleep(seconds)
        self._is_down = False

    def close(self) -> None:
        _shut_down(*self._listeners, *self._clients)

    def _accept(self, index: int) -> None:
        with suppress(OSError), self._listeners[index] as listener:
            while True:
                client, _ = listener.accept()
                threading.Thread(target=self._serve, args=(client, self.targets[index]), daemon=True).start()

    def _serve(self, client: socket.socket, target: str) -> None:
        self._clients.add(client)
        if self._is_down:
            _shut_down(client)
        with suppress(OSError), client, socket.create_connection(("127.0.0.1", int(target.split(":")[1]))) as node:
            replies = threading.Thread(target=self._forward, args=(node, client, True), daemon=True)
            replies.start()
            self._forward(client, node, False)
            replies.join(PATIENCE_S)
            self._muted.pop(node, None)
        self._clients.discard(client)

    def _forward(self, source: socket.socket, sink: socket.socket, replies: bool) -> None:
        tail = b""
        with suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                if cut := self._muted.get(source):
                    cut.happened = True
                    cut.released.wait(cut.hold_s)
                    break
                if cut := self._triggered(tail, data, replies):
                    if cut.drops != "reply":
                        cut.happened = True
                        break
                    self._muted[sink] = cut
                sink.sendall(data)
                tail = data[-OVERLAP_BYTES:]
        _shut_down(source, sink)

    def _triggered(self, tail: bytes, data: bytes, replies: bool) -> Cut | None:
        cut = self.cut
        if not cut or not cut.markers or replies != (cut.drops == "stream"):
            return None
        marker = cut.markers[0]
        if (tail + data).find(marker, max(0, len(tail) - len(marker) + 1)) >= 0:
            cut.markers = cut.markers[1:]
        return None if cut.markers else cut


def _shut_down(*sockets: socket.socket) -> None:
    for connection in sockets:
        with suppress(OSError):
            connection.shutdown(socket.SHUT_RDWR)
