"""The conformance interpreter of the asyncio client."""

import asyncio
import json
import sys
from contextlib import aclosing

import codec
import trandb
from codec import Json, arguments, parse, table
from trandb.aio import Client, Lock, Session, SqlTransaction, Transaction, connect


async def step(txn: Transaction, r: Json) -> object:
    match r["op"]:
        case "get" | "lock":
            return codec.value(await txn.get(r["key"], for_update=r["op"] == "lock"))
        case "scan":
            return [codec.pair(entry) async for entry in txn.scan(**arguments(r))]
        case "put":
            await txn.put(**arguments(r))
        case "delete":
            await txn.delete(**arguments(r))
        case "append":
            await txn.put(r["key"], bytes.fromhex((codec.value(await txn.get(r["key"])) or "") + r["value"]))
    return None


async def statement(target: Session | SqlTransaction, r: Json) -> object:
    try:
        return table(await target.execute(r["sql"], parse(r["params"])))
    except trandb.Error:
        if r.get("ignore_error"):
            return None
        raise


async def watch(db: Client, r: Json) -> object:
    events: list[object] = []
    async with aclosing(db.watch(r["prefix"], after=int(r["after"]))) as feed:
        while len(events) < r["count"]:
            event = await anext(feed)
            if event.changes:
                events.append([str(event.cursor), [codec.pair(change) for change in event.changes]])
    return events


async def run(db: Client, r: Json) -> object:
    async def body(txn: Transaction) -> object:
        return codec.finish(r, {"id": txn.id, "results": [await step(txn, s) for s in r["steps"]]})

    match r["op"]:
        case "get":
            found = await db.get(r["key"], staleness=codec.staleness(r))
            return found and [found.value.hex(), str(found.version), found.expires_at is not None]
        case "put":
            return str(await db.put(**arguments(r)))
        case "delete":
            await db.delete(**arguments(r))
            return None
        case "increment":
            return str(await db.increment(r["key"], int(r["delta"])))
        case "delete_range":
            return await db.delete_range(**arguments(r))
        case "scan":
            return [codec.pair(entry) async for entry in db.scan(**arguments(r), staleness=codec.staleness(r))]
        case "watch":
            return await watch(db, r)
        case "batch":
            batch = await db.batch(map(codec.operation, r["steps"]))
            return [codec.value(entry) for entry in batch.results]
        case "transact":
            return await db.transact(body, staleness=codec.staleness(r))
        case "outcome":
            return await db.outcome(r["id"])
    return await run_sql(db, r)


async def run_sql(db: Client, r: Json) -> object:
    async def body(txn: SqlTransaction) -> object:
        return codec.finish(r, [await statement(txn, s) for s in r["statements"]])

    match r["op"]:
        case "execute":
            return table(await db.execute(r["sql"], parse(r["params"])))
        case "prepare":
            prepared = await db.prepare(r["sql"])
            return table(await prepared.execute(parse(r["params"])))
        case "bulk_insert":
            return await db.bulk_insert(r["table"], r["columns"], map(parse, r["rows"]))
        case "sql_transact":
            return await db.sql_transact(body)
        case "session":
            async with await db.session(staleness=codec.staleness(r)) as session:
                return [await statement(session, s) for s in r["statements"]]
        case "relay":
            source = await db.execute(r["statements"][0]["sql"])
            async with await db.session() as session:
                await session.bulk_insert(r["table"], [], source.rows)
            return table(await db.execute(r["statements"][1]["sql"], source.rows[0]))
    raise ValueError(r["op"])


class Locks:
    """The lock that was acquired last, and the leader that was read last."""

    lock: Lock
    known: trandb.Leader | None = None

    async def run(self, db: Client, r: Json) -> object:
        async def fenced(txn: Transaction) -> None:
            await self.lock.check(txn)
            await txn.put(r["key"], bytes.fromhex(r["value"]))

        match r["op"]:
            case "try_lock":
                return self.keep(await db.try_lock(r["key"], ttl=r["ttl_ms"] / 1000))
            case "wait_lock":
                return self.keep(await db.lock(r["key"], ttl=r["ttl_ms"] / 1000))
            case "campaign":
                value, ttl = bytes.fromhex(r["value"]), r["ttl_ms"] / 1000
                return self.keep(await db.election(r["key"]).campaign(value, ttl=ttl))
            case "leader":
                self.known = await db.election(r["key"]).leader()
                return codec.leader(self.known)
            case "leader_changed":
                return codec.leader(await db.election(r["key"]).changed(self.known))
            case "held":
                return self.lock.held
            case "wait_lost":
                await self.lock.wait_lost()
            case "fenced_put":
                await db.with_keyspace(r["keyspace"]).transact(fenced, isolation=r["isolation"])
            case "release":
                await self.lock.release()
            case _:
                return await run(db, r)
        return None

    def keep(self, lock: Lock | None) -> str | None:
        if lock:
            self.lock = lock
        return str(lock.token) if lock else None


class Interpreter:
    db: Client | None = None
    locks = Locks()

    async def respond(self, r: Json) -> Json:
        try:
            if r["op"] == "connect":
                await self.close()
                self.db = await connect(r["addresses"], **codec.settings(r))
                return {"ok": None}
            if r["op"] == "parallel":
                return {"ok": await asyncio.gather(*map(self.respond, r["requests"]))}
            assert self.db
            async with asyncio.timeout(codec.cancel_after(r)):
                return {"ok": await self.locks.run(self.db, r)}
        except (trandb.Error, codec.CallerError, TimeoutError) as error:
            return codec.failure(error)

    async def close(self) -> None:
        if self.db:
            await self.db.close()

    async def serve(self) -> None:
        while line := await asyncio.to_thread(sys.stdin.readline):
            print(json.dumps(await self.respond(json.loads(line))), flush=True)
        await self.close()


asyncio.run(Interpreter().serve())
