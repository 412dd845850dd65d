"""The conformance interpreter of the blocking client, whose calls are cancelled by their timeout."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

import codec
import trandb
from codec import Json, arguments, parse, table
from trandb import Client, Lock, Session, SqlTransaction, Transaction, connect


def step(txn: Transaction, r: Json) -> object:
    match r["op"]:
        case "get" | "lock":
            return codec.value(txn.get(r["key"], for_update=r["op"] == "lock"))
        case "scan":
            return [codec.pair(entry) for entry in txn.scan(**arguments(r))]
        case "put":
            txn.put(**arguments(r))
        case "delete":
            txn.delete(**arguments(r))
        case "append":
            txn.put(r["key"], bytes.fromhex((codec.value(txn.get(r["key"])) or "") + r["value"]))
    return None


def statement(target: Session | SqlTransaction, r: Json) -> object:
    try:
        return table(target.execute(r["sql"], parse(r["params"])))
    except trandb.Error:
        if r.get("ignore_error"):
            return None
        raise


def watch(db: Client, r: Json) -> object:
    events: list[object] = []
    with closing(db.watch(r["prefix"], after=int(r["after"]))) as feed:
        while len(events) < r["count"]:
            event = next(feed)
            if event.changes:
                events.append([str(event.cursor), [codec.pair(change) for change in event.changes]])
    return events


def run(db: Client, r: Json) -> object:
    def body(txn: Transaction) -> object:
        return codec.finish(r, {"id": txn.id, "results": [step(txn, s) for s in r["steps"]]})

    match r["op"]:
        case "get":
            found = db.get(r["key"], staleness=codec.staleness(r))
            return found and [found.value.hex(), str(found.version), found.expires_at is not None]
        case "put":
            return str(db.put(**arguments(r)))
        case "delete":
            db.delete(**arguments(r))
            return None
        case "increment":
            return str(db.increment(r["key"], int(r["delta"])))
        case "delete_range":
            return db.delete_range(**arguments(r))
        case "scan":
            return [codec.pair(entry) for entry in db.scan(**arguments(r), staleness=codec.staleness(r))]
        case "watch":
            return watch(db, r)
        case "batch":
            batch = db.batch(map(codec.operation, r["steps"]))
            return [codec.value(entry) for entry in batch.results]
        case "transact":
            return db.transact(body, staleness=codec.staleness(r))
        case "outcome":
            return db.outcome(r["id"])
    return run_sql(db, r)


def run_sql(db: Client, r: Json) -> object:
    def body(txn: SqlTransaction) -> object:
        return codec.finish(r, [statement(txn, s) for s in r["statements"]])

    match r["op"]:
        case "execute":
            return table(db.execute(r["sql"], parse(r["params"])))
        case "prepare":
            prepared = db.prepare(r["sql"])
            return table(prepared.execute(parse(r["params"])))
        case "bulk_insert":
            return db.bulk_insert(r["table"], r["columns"], map(parse, r["rows"]))
        case "sql_transact":
            return db.sql_transact(body)
        case "session":
            with db.session(staleness=codec.staleness(r)) as session:
                return [statement(session, s) for s in r["statements"]]
        case "relay":
            source = db.execute(r["statements"][0]["sql"])
            with db.session() as session:
                session.bulk_insert(r["table"], [], source.rows)
            return table(db.execute(r["statements"][1]["sql"], source.rows[0]))
    raise ValueError(r["op"])


class Locks:
    """The lock that was acquired last, and the leader that was read last."""

    lock: Lock
    known: trandb.Leader | None = None

    def run(self, db: Client, r: Json) -> object:
        def fenced(txn: Transaction) -> None:
            self.lock.check(txn)
            txn.put(r["key"], bytes.fromhex(r["value"]))

        match r["op"]:
            case "try_lock":
                return self.keep(db.try_lock(r["key"], ttl=r["ttl_ms"] / 1000))
            case "wait_lock":
                return self.keep(db.lock(r["key"], ttl=r["ttl_ms"] / 1000))
            case "campaign":
                value, ttl = bytes.fromhex(r["value"]), r["ttl_ms"] / 1000
                return self.keep(db.election(r["key"]).campaign(value, ttl=ttl, timeout=codec.cancel_after(r)))
            case "leader":
                self.known = db.election(r["key"]).leader()
                return codec.leader(self.known)
            case "leader_changed":
                return codec.leader(db.election(r["key"]).changed(self.known, timeout=codec.cancel_after(r)))
            case "held":
                return self.lock.held
            case "wait_lost":
                self.lock.wait_lost()
            case "fenced_put":
                db.with_keyspace(r["keyspace"]).transact(fenced, isolation=r["isolation"])
            case "release":
                self.lock.release()
            case _:
                return run(db, r)
        return None

    def keep(self, lock: Lock | None) -> str | None:
        if lock:
            self.lock = lock
        return str(lock.token) if lock else None


class Interpreter:
    db: Client | None = None
    locks = Locks()

    def respond(self, r: Json) -> Json:
        try:
            if r["op"] == "connect":
                self.close()
                self.db = connect(r["addresses"], **codec.settings(r))
                return {"ok": None}
            if r["op"] == "parallel":
                with ThreadPoolExecutor(len(r["requests"])) as threads:
                    return {"ok": list(threads.map(self.respond, r["requests"]))}
            assert self.db
            limit = codec.cancel_after(r)
            return {"ok": self.locks.run(self.db.with_timeout(limit) if limit else self.db, r)}
        except (trandb.Error, codec.CallerError) as error:
            return codec.failure(error)

    def close(self) -> None:
        if self.db:
            self.db.close()

    def serve(self) -> None:
        for line in sys.stdin:
            print(json.dumps(self.respond(json.loads(line))), flush=True)
        self.close()


Interpreter().serve()
