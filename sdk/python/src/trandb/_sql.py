"""Statements, loads and transactions on pooled sessions."""

import re
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from time import monotonic

from ._bulk import Load
from ._errors import Error
from ._pool import Pool
from ._session import Done, OpenSession, result, statement
from ._types import Isolation, Result
from .v1.sql_pb2 import SessionRequest

LEVELS = {"serializable": "serializable", "snapshot": "repeatable read", "read_committed": "read committed"}
COMMIT = re.compile(r"(?:commit|end)\b", re.IGNORECASE)
BLANK = re.compile(r"[\s;]+|--[^\r\n]*")
NEEDS_SESSION = "a pooled session cannot keep an open transaction or session state, so it was discarded; use session()"


async def execute(pool: Pool, sql: str, parameters: Sequence[object], timeout: float) -> Result:
    session, done = await pool.start(statement(sql, parameters), monotonic() + timeout, writes=True)
    clean = session.idle and not session.has_state
    pool.release(session)
    if not clean:
        raise Error("invalid", NEEDS_SESSION)
    return result(done)


async def prepare(pool: Pool, sql: str, timeout: float) -> Done:
    request = SessionRequest(prepare=SessionRequest.Prepare(sql=sql))
    session, done = await pool.start(request, monotonic() + timeout, writes=False)
    pool.release(session)
    return done


async def bulk_insert(pool: Pool, load: Load, timeout: float) -> int:
    first = await load.message()
    session, done = await pool.start(first, monotonic() + timeout, writes=not load.more)
    try:
        return await session.load(load, timeout) if load.more else done.row_count
    finally:
        pool.release(session)


def commits(sql: str) -> bool:
    """A function that committed by itself could be rerun after it took effect. Comments nest."""
    at = depth = 0
    while at < len(sql):
        if sql.startswith("/*", at):
            at, depth = at + 2, depth + 1
        elif depth and sql.startswith("*/", at):
            at, depth = at + 2, depth - 1
        elif depth:
            at += 1
        elif blank := BLANK.match(sql, at):
            at = blank.end()
        else:
            break
    return COMMIT.match(sql, at) is not None


class Block:
    """A transaction block's access to its session, which ends with the block."""

    def __init__(self, session: OpenSession, deadline: float) -> None:
        self._session = session
        self._deadline = deadline
        self.ended = False

    def check_open(self) -> None:
        if self.ended or self._session.idle:
            raise Error("invalid", "the transaction has ended")

    async def execute(self, sql: str, parameters: Sequence[object]) -> Result:
        self.check_open()
        if commits(sql):
            raise Error("invalid", "the transaction commits when its function returns")
        return result(await self._session.request(statement(sql, parameters), self._deadline, writes=False))


async def transact_once[T](
    pool: Pool, body: Callable[[Block], Awaitable[T]], isolation: Isolation, deadline: float
) -> T:
    session, _ = await pool.start(statement(f"begin isolation level {LEVELS[isolation]}"), deadline, writes=False)
    block = Block(session, deadline)
    try:
        value = await body(block)
        block.check_open()
        if (await session.request(statement("commit"), deadline, writes=True)).command == "ROLLBACK":
            raise Error("invalid", "the transaction was rolled back, because one of its statements failed", "25P02")
        return value
    except Exception:
        if not session.idle:
            # If this fails, the pool closes the stream, which also rolls back.
            with suppress(Error):
                await session.request(statement("rollback"), deadline, writes=False)
        raise
    finally:
        block.ended = True
        pool.release(session)
