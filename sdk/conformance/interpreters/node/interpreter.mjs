// The conformance interpreter of the Node.js SDK.

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { connect, Decimal, Timestamp, TranDBError, UnknownOutcomeError } from "trandb";

const callerError = new Error("the closure failed");
let db;
// The lock that was acquired last, and the leader that was read last.
let lock, known;

const unhex = (text) => Buffer.from(text, "hex");
const value = (entry) => entry?.value?.toString("hex") ?? null;
const pair = (entry) => [entry.key.toString(), value(entry)];
const range = ({ prefix, start, end, reverse, limit }) => ({ prefix, start, end, reverse, limit });
const stale = (r, call) => ({ stalenessMs: r.staleness_ms, ...call });
const writeOptions = (r) => ({ onlyIf: /^\d/.test(r.if) ? BigInt(r.if) : r.if, ttlMs: r.ttl_ms });

const PARSERS = {
  bool: (text) => text === "true",
  int4: Number,
  int8: BigInt,
  float8: (text) => unhex(text).readDoubleBE(),
  text: String,
  bytea: unhex,
  numeric: (text) => new Decimal(text),
  timestamptz: (text) => new Timestamp(BigInt(text)),
};
const parse = (values) => values.map((tagged) => tagged && PARSERS[tagged[0]](tagged[1]));

function format(item) {
  if (item === null) return null;
  if (item instanceof Buffer) return ["bytea", item.toString("hex")];
  if (item instanceof Decimal) return ["numeric", item.digits];
  if (item instanceof Timestamp) return ["timestamptz", String(item.micros)];
  if (typeof item !== "number") return [{ boolean: "bool", bigint: "int8", string: "text" }[typeof item], String(item)];
  const bits = Buffer.alloc(8);
  bits.writeDoubleBE(item);
  return ["float8", bits.toString("hex")];
}

const table = (result) => ({ rows: result.rows.map((row) => row.map(format)), count: result.rowCount });

async function collect(items, convert) {
  const all = [];
  for await (const item of items) all.push(await convert(item));
  return all;
}

async function finish(r, result) {
  if (r.end === "commit") return result;
  if (r.end === "hold") {
    console.log('{"ok": "holding"}');
    await sleep(60_000);
  }
  throw callerError;
}

function statements(r, target, call) {
  return collect(r.statements, (s) =>
    target
      .execute(s.sql, parse(s.params), call)
      .then(table, (error) => (s.ignore_error ? null : Promise.reject(error))),
  );
}

function keep(acquired) {
  lock = acquired ?? lock;
  return acquired?.token.toString();
}

const leader = (found) => found && [value(found), String(found.token)];

const STEPS = {
  get: (txn, r) => txn.get(r.key).then(value),
  lock: (txn, r) => txn.get(r.key, { forUpdate: true }).then(value),
  put: (txn, r) => txn.put(r.key, unhex(r.value), writeOptions(r)),
  delete: (txn, r) => txn.delete(r.key, writeOptions(r)),
  scan: (txn, r) => collect(txn.scan(range(r)), pair),
  append: async (txn, r) => txn.put(r.key, unhex((value(await txn.get(r.key)) ?? "") + r.value)),
};

const OPERATIONS = {
  async connect(r) {
    db?.close();
    const { user, password, token, keyspace, database, discovery } = r;
    db = await connect(r.addresses, {
      user,
      password,
      token,
      keyspace,
      database,
      discovery,
      tlsDir: r.tls_dir,
      timeoutMs: r.timeout_ms,
      poolSize: r.pool_size,
    });
  },
  async get(r, call) {
    const entry = await db.get(r.key, stale(r, call));
    return entry && [value(entry), String(entry.version), entry.expiresAt !== undefined];
  },
  put: (r, call) => db.put(r.key, unhex(r.value), { ...writeOptions(r), ...call }).then(String),
  delete: (r, call) => db.delete(r.key, { ...writeOptions(r), ...call }).then(() => null),
  increment: (r, call) => db.increment(r.key, BigInt(r.delta), call).then(String),
  delete_range: (r, call) => db.deleteRange({ ...range(r), ...call }),
  scan: (r, call) => collect(db.scan({ ...range(r), ...stale(r, call) }), pair),
  async watch(r, call) {
    const events = [];
    for await (const { cursor, changes } of db.watch({ prefix: r.prefix, after: BigInt(r.after), ...call })) {
      if (changes.length && events.push([String(cursor), changes.map(pair)]) === r.count) return events;
    }
  },
  async batch(r, call) {
    const operations = r.steps.map((s) => ({
      op: s.op,
      key: s.key,
      ...writeOptions(s),
      value: s.op === "put" ? unhex(s.value) : undefined,
    }));
    return (await db.batch(operations, call)).results.map(value);
  },
  transact(r, call) {
    const body = async (txn) => finish(r, { id: txn.id, results: await collect(r.steps, (s) => STEPS[s.op](txn, s)) });
    return db.transact(body, stale(r, call));
  },
  outcome: (r, call) => db.outcome(r.id, call),
  execute: (r, call) => db.execute(r.sql, parse(r.params), call).then(table),
  prepare: async (r, call) => (await db.prepare(r.sql, call)).execute(parse(r.params), call).then(table),
  bulk_insert: (r, call) => db.bulkInsert(r.table, r.columns, r.rows.map(parse), call),
  sql_transact: (r, call) => db.sqlTransact(async (txn) => finish(r, await statements(r, txn)), call),
  async session(r, call) {
    const session = await db.session(stale(r, call));
    return statements(r, session, call).finally(() => session.close());
  },
  async relay(r) {
    const { rows } = await db.execute(r.statements[0].sql);
    const session = await db.session();
    await session.bulkInsert(r.table, [], rows).finally(() => session.close());
    return table(await db.execute(r.statements[1].sql, rows[0]));
  },
  try_lock: (r, call) => db.tryLock(r.key, { ttlMs: r.ttl_ms, ...call }).then(keep),
  wait_lock: (r, call) => db.lock(r.key, { ttlMs: r.ttl_ms, ...call }).then(keep),
  campaign: async (r, call) => keep(await db.election(r.key).campaign(unhex(r.value), { ttlMs: r.ttl_ms, ...call })),
  leader: async (r, call) => leader((known = await db.election(r.key).leader(call))),
  leader_changed: (r, call) => db.election(r.key).changed(known, call).then(leader),
  held: () => lock.held,
  wait_lost: () => lock.waitLost(),
  fenced_put(r, call) {
    const body = (txn) => lock.check(txn).then(() => txn.put(r.key, unhex(r.value)));
    return db.withKeyspace(r.keyspace).transact(body, { isolation: r.isolation, ...call });
  },
  release: (r, call) => lock.release(call),
  parallel: (r) => Promise.all(r.requests.map(respond)),
};

async function respond(r) {
  try {
    return { ok: (await OPERATIONS[r.op](r, { signal: r.cancel_ms && AbortSignal.timeout(r.cancel_ms) })) ?? null };
  } catch (error) {
    if (error === callerError) return { error: "caller", sqlstate: "" };
    if (!(error instanceof TranDBError)) throw error;
    const code = error instanceof UnknownOutcomeError ? "unknown" : error.code;
    return { error: code, sqlstate: error.sqlstate, message: error.message, id: error.transactionId };
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  console.log(JSON.stringify(await respond(JSON.parse(line))));
}
db?.close();
