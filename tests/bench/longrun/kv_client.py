"""The key-value load, over HTTP.

Each write is conditional on the version of the last acknowledged one. That makes a retry safe, and no write can hide the loss of its predecessor.
"""

import http.client
import json
import time
from typing import NamedTuple

from .load import ATTEMPT_SECONDS_MAX, AttemptFailed, Client, Request, expect
from .users import ADMIN

KEYS_PER_CLIENT = 500
COUNTERS_PER_CLIENT = 20
# These statuses promise that the request had no effect.
REFUSALS = {409, 429, 503}
UNKNOWN_OUTCOME = 504


class Entry(NamedTuple):
    value: str
    etag: str


class Response(NamedTuple):
    status: int
    body: str
    etag: str


class KvClient(Client):
    def __init__(self, number: int, ports: list[int]) -> None:
        super().__init__(number)
        self.ports = ports
        self.connections_opened = 0
        self.connection: http.client.HTTPConnection | None = None
        self.keys = [f"value-{number}-{nth}" for nth in range(KEYS_PER_CLIENT)]
        self.counters = [f"counter-{number}-{nth}" for nth in range(COUNTERS_PER_CLIENT)]
        self.entries: dict[str, Entry] = {}

    def populate(self) -> None:
        for key, value in ({key: self.new_value() for key in self.keys} | dict.fromkeys(self.counters, "0")).items():
            self.complete(self._write("kv_put", "PUT", key, value, value), time.monotonic())

    def disconnect(self) -> None:
        if self.connection:
            self.connection.close()
        self.connection = None

    def next_request(self) -> Request:
        draw, key = self.random.random(), self.random.choice(self.keys)
        if draw < 0.29:
            value = self.new_value()
            return self._write("kv_put", "PUT", key, value, value)
        if draw < 0.3:
            return Request("kv_refused_put", lambda _: self._put_if_absent(key))
        if draw < 0.5:
            key = self.random.choice(self.counters)
            return self._write("kv_increment", "POST", key, '{"op": "increment"}', str(int(self.entries[key].value) + 1))
        return Request("kv_get", lambda _: expect(f"key {key}", self._get(key), self.entries[key]))

    def _send(self, method: str, key: str, body: str | None = None, headers: dict[str, str] | None = None) -> Response:
        if not self.connection:
            self.connections_opened += 1
            port = self.ports[(self.number + self.connections_opened) % len(self.ports)]
            self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=ATTEMPT_SECONDS_MAX)

        try:
            self.connection.request(method, f"/keys/{key}", body, ADMIN.http_headers() | (headers or {}))
            reply = self.connection.getresponse()
            response = Response(reply.status, reply.read().decode(), reply.getheader("ETag", ""))
        except (OSError, http.client.HTTPException) as error:
            self.disconnect()
            sent = not isinstance(error, ConnectionRefusedError)
            raise AttemptFailed("http_connection_lost" if sent else "http_connect", repr(error), in_doubt=sent) from error

        if response.status < 300 or response.status in (404, 412):
            return response
        self.disconnect()
        refused = response.status in REFUSALS
        transient = refused or response.status == UNKNOWN_OUTCOME
        raise AttemptFailed(f"http_{response.status}", response.body, in_doubt=not refused, transient=transient)

    def _get(self, key: str) -> Entry | None:
        response = self._send("GET", key)
        return None if response.status == 404 else Entry(response.body, response.etag)

    def _put_if_absent(self, key: str) -> None:
        expect(f"the status of creating {key} again", self._send("PUT", key, "refused", {"If-None-Match": "*"}).status, 412)

    def _write(self, kind: str, method: str, key: str, body: str, value: str) -> Request:
        condition = {"If-Match": self.entries[key].etag} if key in self.entries else {"If-None-Match": "*"}

        def attempt(in_doubt: bool) -> None:
            response = self._send(method, key, body, condition)
            if response.status == 412 and in_doubt:
                response = self._send("GET", key)
                expect(f"key {key}", response.body, value)
            else:
                expect(f"the success of {kind} on {key} with {condition} ({response.body})", response.status < 300, True)
                if method == "POST":
                    expect(f"counter {key}", json.loads(response.body)["result"], value)
            self.entries[key] = Entry(value, response.etag)

        return Request(kind, attempt)
