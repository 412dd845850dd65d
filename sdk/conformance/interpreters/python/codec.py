"""The JSON forms that the two Python interpreters share."""

import struct
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from decimal import Decimal
from typing import Any

import trandb

Json = dict[str, Any]
EPOCH = datetime(1970, 1, 1, tzinfo=UTC)

PARSERS: dict[str, Callable[[str], object]] = {
    "bool": lambda text: text == "true",
    "int4": int,
    "int8": int,
    "float8": lambda text: struct.unpack(">d", bytes.fromhex(text))[0],
    "text": str,
    "bytea": bytes.fromhex,
    "numeric": Decimal,
    "timestamptz": lambda text: EPOCH + timedelta(microseconds=int(text)),
}
FORMATS: dict[type, Callable[[Any], object]] = {
    type(None): lambda _: None,
    bool: lambda v: ["bool", str(v).lower()],
    int: lambda v: ["int8", str(v)],
    float: lambda v: ["float8", struct.pack(">d", v).hex()],
    str: lambda v: ["text", v],
    bytes: lambda v: ["bytea", v.hex()],
    Decimal: lambda v: ["numeric", format(v, "f")],
    datetime: lambda v: ["timestamptz", str((v - EPOCH) // timedelta(microseconds=1))],
}


class CallerError(Exception):
    pass


def parse(values: list[Any]) -> list[object]:
    return [tagged and PARSERS[tagged[0]](tagged[1]) for tagged in values]


def table(result: trandb.Result) -> Json:
    return {"rows": [[FORMATS[type(v)](v) for v in row] for row in result.rows], "count": result.row_count}


def value(entry: trandb.Entry | trandb.Change | None) -> str | None:
    return None if entry is None or entry.value is None else entry.value.hex()


def pair(entry: trandb.Entry | trandb.Change) -> list[str | None]:
    return [entry.key.decode(), value(entry)]


def leader(found: trandb.Leader | None) -> list[str] | None:
    return [found.value.hex(), str(found.token)] if found else None


def cancel_after(r: Json) -> float | None:
    return r["cancel_ms"] / 1000 if "cancel_ms" in r else None


def staleness(r: Json) -> float | None:
    return r["staleness_ms"] / 1000 if "staleness_ms" in r else None


def settings(r: Json) -> Json:
    return {name: r[name] for name in trandb.Options.__annotations__ if name in r} | {"timeout": r["timeout_ms"] / 1000}


def arguments(r: Json) -> Json:
    """The keyword arguments of a key-value call."""
    result: Json = {name: r[name] for name in ("key", "prefix", "start", "end", "reverse", "limit") if name in r}
    if "value" in r:
        result["value"] = bytes.fromhex(r["value"])
    if "if" in r:
        result["only_if"] = int(r["if"]) if r["if"].isdigit() else r["if"]
    if "ttl_ms" in r:
        result["ttl"] = r["ttl_ms"] / 1000
    return result


def operation(r: Json) -> Any:
    return {"get": trandb.Get, "put": trandb.Put, "delete": trandb.Delete}[r["op"]](**arguments(r))


def finish(r: Json, result: object) -> object:
    if r["end"] == "commit":
        return result
    if r["end"] == "hold":
        print('{"ok": "holding"}', flush=True)
        time.sleep(60)
    raise CallerError


def failure(error: Exception) -> Json:
    if not isinstance(error, trandb.Error):
        return {"error": "caller" if isinstance(error, CallerError) else "unknown", "sqlstate": ""}
    response = {"error": error.code, "sqlstate": error.sqlstate, "message": error.message}
    if isinstance(error, trandb.UnknownOutcomeError):
        return response | {"error": "unknown", "id": error.transaction_id or ""}
    return response
