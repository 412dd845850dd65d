"""Client for TranDB. `trandb.aio` has the same interface for asyncio.

with trandb.connect(["db1:7404", "db2:7404"]) as db:
    db.put("hello", b"world")
    db.execute("select $1::int", [1])
"""

from ._client import Client, Election, Lock, Session, SqlTransaction, Statement, Transaction, connect
from ._errors import Error, UnknownOutcomeError
from ._options import Options
from ._types import BatchResult, Change, Column, Delete, Entry, Event, Get, Leader, Outcome, Put, Result

__all__ = [
    "BatchResult",
    "Change",
    "Client",
    "Column",
    "Delete",
    "Election",
    "Entry",
    "Error",
    "Event",
    "Get",
    "Leader",
    "Lock",
    "Options",
    "Outcome",
    "Put",
    "Result",
    "Session",
    "SqlTransaction",
    "Statement",
    "Transaction",
    "UnknownOutcomeError",
    "connect",
]
