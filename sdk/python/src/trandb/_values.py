"""Exact conversion between Python values and SQL values."""

from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from typing import Any
from uuid import UUID

from ._errors import Error
from .v1.sql_pb2 import Row, Value

EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
LOCAL_EPOCH = datetime(1970, 1, 1)
MICROSECOND = timedelta(microseconds=1)
TIME_OID, TIMETZ_OID, INTERVAL_OID = 1083, 1266, 1186


def encode(value: object) -> Value:
    match value:
        case None:
            return Value()
        case bool():
            return Value(bool_value=value)
        case int():
            return Value(int_value=value) if -(2**63) <= value < 2**63 else Value(decimal_value=str(value))
        case float():
            return Value(float_value=value)
        case str():
            return Value(text_value=value)
        case UUID():
            return Value(text_value=str(value))
        case bytes() | bytearray() | memoryview():
            return Value(bytes_value=bytes(value))
        case Decimal():
            return Value(decimal_value=format(value, "f"))
        case datetime() if value.utcoffset() is None:
            return Value(local_timestamp_value=(value - LOCAL_EPOCH) // MICROSECOND)
        case datetime():
            return Value(timestamp_value=(value - EPOCH) // MICROSECOND)
        case date():
            return Value(date_value=(value - EPOCH.date()).days)
        case time():
            return Value(text_value=value.isoformat(), type_oid=_time_oid(value))
        case timedelta():
            text = f"{value.days} days {value.seconds:+} seconds {value.microseconds:+} microseconds"
            return Value(text_value=text, type_oid=INTERVAL_OID)
        case list() | tuple():
            return Value(array_value=Row(values=map(encode, value)))
    raise Error("invalid", f"no SQL type for a value of type {type(value).__name__}")


def _time_oid(value: time) -> int:
    if value.tzinfo is None:
        return TIME_OID
    if value.utcoffset() is None:
        raise Error("invalid", f"a time needs a fixed offset, not the time zone {value.tzinfo}")
    return TIMETZ_OID


def decode(value: Value) -> Any:
    try:
        match value.WhichOneof("kind"):
            case None:
                return None
            case "decimal_value":
                return Decimal(value.decimal_value)
            case "timestamp_value":
                return EPOCH + value.timestamp_value * MICROSECOND
            case "local_timestamp_value":
                return LOCAL_EPOCH + value.local_timestamp_value * MICROSECOND
            case "date_value":
                return EPOCH.date() + timedelta(days=value.date_value)
            case "array_value":
                return [decode(item) for item in value.array_value.values]
            case kind:
                return getattr(value, kind)
    except OverflowError:
        raise Error("invalid", "the statement ran, but returned a year outside 1 to 9999; cast it to text") from None
