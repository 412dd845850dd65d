"""Arguments and results."""

from dataclasses import KW_ONLY, dataclass
from typing import Any, Literal, NamedTuple

Data = bytes | str
"""A key or value. Text is stored as UTF-8."""
Condition = Literal["present", "absent"] | int | None
"""The state that a key must have for a write to apply. A number is a version."""
Isolation = Literal["serializable", "snapshot", "read_committed"]
Outcome = Literal["open", "committed", "aborted", "expired"]


class Entry(NamedTuple):
    """A key with its value. Only gets report `expires_at`, a timestamp like `version`."""

    key: bytes
    value: bytes
    version: int
    expires_at: int | None


class Change(NamedTuple):
    """A committed write. `value` is None for a delete."""

    key: bytes
    value: bytes | None
    expires_at: int | None


class Event(NamedTuple):
    """One transaction of a change feed, or a progress mark if it has no changes."""

    cursor: int
    changes: list[Change]

    @property
    def schema(self) -> str | None:
        """The transaction's change of the table's columns, as a JSON object. Needs `schema_events`."""
        return None


class SchemaEvent(Event):
    """Keeps the schema change outside the tuple, which programs unpack."""

    json: str

    @property
    def schema(self) -> str | None:
        return self.json


@dataclass(frozen=True)
class Get:
    """A read in a batch."""

    key: Data


@dataclass(frozen=True)
class Put:
    """A write in a batch."""

    key: Data
    value: Data
    _: KW_ONLY
    only_if: Condition = None
    ttl: float | None = None


@dataclass(frozen=True)
class Delete:
    """A delete in a batch."""

    key: Data
    _: KW_ONLY
    only_if: Condition = None


class BatchResult(NamedTuple):
    """A committed batch. `results` has one item per operation, or is empty if the response was lost."""

    version: int
    results: list[Entry | None]


class Leader(NamedTuple):
    """The leader of an election: the value that it campaigned with, and its fencing token."""

    value: bytes
    token: int


class Column(NamedTuple):
    """A result column, with its type's OID in pg_type."""

    name: str
    type_oid: int


@dataclass(frozen=True)
class Result:
    """A statement's result. `row_count` counts the rows returned or changed; `command` is the command tag."""

    columns: list[Column]
    rows: list[tuple[Any, ...]]
    row_count: int
    command: str
    notices: list[str]
