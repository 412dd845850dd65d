"""The driver's side of the interpreter protocol."""

import json
import select
import subprocess
from typing import Any

from tests.lab.node import GRPC

from .processes import PATIENCE_S, equal

Json = dict[str, Any]


def request(op: str, **fields: object) -> Json:
    return {"op": op, **fields}


def statement(sql: str, *params: object, **fields: object) -> Json:
    return {"sql": sql, "params": params, **fields}


def integer(value: int) -> list[str]:
    return ["int8", str(value)]


def connection(addresses: list[str], **options: object) -> Json:
    return request("connect", addresses=addresses, discovery=False, timeout_ms=60_000, pool_size=2) | options


class Interpreter:
    def __init__(self, name: str, command: list[str]) -> None:
        self.name = name
        self.uses_grpc = name != "rust"
        self.port_offset = GRPC if self.uses_grpc else 0
        self._command = command
        self._process: subprocess.Popen[bytes] | None = None

    @property
    def process(self) -> subprocess.Popen[bytes]:
        self._process = self._process or subprocess.Popen(self._command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        return self._process

    def kill(self) -> None:
        """The next request starts a new process."""
        if self._process:
            self._process.kill()
            self._process.communicate()
            self._process = None

    def send(self, message: Json) -> None:
        assert self.process.stdin
        self.process.stdin.write(json.dumps(message).encode() + b"\n")
        self.process.stdin.flush()

    def receive(self) -> Json:
        assert self.process.stdout
        assert select.select([self.process.stdout], [], [], PATIENCE_S)[0], f"{self.name} does not respond"
        line = self.process.stdout.readline()
        assert line, f"{self.name} has exited"
        response: Json = json.loads(line)
        return response

    def ask(self, message: Json) -> Json:
        self.send(message)
        return self.receive()

    def ok(self, op: str, **fields: object) -> Any:
        response = self.ask(request(op, **fields))
        assert "ok" in response, f"{self.name}: {op} {fields!s:.400}: {response}"
        return response["ok"]

    def fails(self, code: str, op: str, **fields: object) -> Json:
        response = self.ask(request(op, **fields))
        equal(response.get("error"), code, f"{self.name}: {response!s:.300} for {op} {fields}")
        return response

    def connect(self, addresses: list[str], **options: object) -> None:
        self.ok(**connection(addresses, **options))

    def value(self, key: str) -> Any:
        entry = self.ok("get", key=key)
        return entry and entry[0]

    def rows(self, sql: str, *params: object) -> Any:
        return self.ok("execute", sql=sql, params=params)["rows"]
