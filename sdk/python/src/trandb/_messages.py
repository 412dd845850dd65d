"""Conversion between key-value arguments and protocol messages."""

import math

from ._errors import Error
from ._types import Condition, Data, Delete, Entry, Get, Put
from .v1 import kv_pb2 as pb


def data(value: Data) -> bytes:
    if isinstance(value, bytes):
        return value
    if isinstance(value, str):
        return value.encode()
    raise TypeError(f"a key or value must be bytes or str, not {type(value).__name__}")


def condition(only_if: Condition) -> pb.Condition | None:
    if only_if is None:
        return None
    if only_if in ("present", "absent"):
        return pb.Condition(exists=only_if == "present")
    if type(only_if) is not int:
        raise Error("invalid", f"only_if must be 'present', 'absent' or a version: {only_if!r}")
    return pb.Condition(version=only_if)


def ttl_ms(ttl: float | None) -> int | None:
    if ttl is None:
        return None
    # A remaining lifetime that has run down to zero must not turn into "never".
    if not ttl > 0:
        raise Error("invalid", f"ttl must be positive: {ttl}")
    return 0 if ttl == math.inf else math.ceil(ttl * 1000)


def staleness_ms(staleness: float | None) -> int | None:
    if staleness is None:
        return None
    if not 0 <= staleness * 1000 < 2**64:
        raise Error("invalid", f"staleness must be finite and not negative: {staleness}")
    return int(staleness * 1000)


def put(keyspace: str, key: Data, value: Data, only_if: Condition, ttl: float | None) -> pb.PutRequest:
    return pb.PutRequest(
        keyspace=keyspace, key=data(key), value=data(value), condition=condition(only_if), ttl_ms=ttl_ms(ttl)
    )


def delete(keyspace: str, key: Data, only_if: Condition) -> pb.DeleteRequest:
    return pb.DeleteRequest(keyspace=keyspace, key=data(key), condition=condition(only_if))


def operation(keyspace: str, step: Get | Put | Delete) -> pb.Operation:
    if isinstance(step, Put):
        return pb.Operation(put=put(keyspace, step.key, step.value, step.only_if, step.ttl))
    if isinstance(step, Delete):
        return pb.Operation(delete=delete(keyspace, step.key, step.only_if))
    return pb.Operation(get=pb.GetRequest(keyspace=keyspace, key=data(step.key)))


def key_range(prefix: Data, start: Data | None, end: Data | None) -> pb.Range:
    return pb.Range(
        prefix=data(prefix), start=None if start is None else data(start), end=None if end is None else data(end)
    )


def entry(message: pb.Entry) -> Entry:
    return Entry(message.key, message.value, message.version, message.expires_at or None)


def found(response: pb.GetResponse) -> Entry | None:
    return entry(response.entry) if response.HasField("entry") else None
