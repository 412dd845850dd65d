import { type Rows, split, type Table } from "./bulk.js";
import { Cluster } from "./cluster.js";
import { scan, watch, type WatchEvent, type WatchOptions } from "./cursors.js";
import { Deadline } from "./deadline.js";
import { Election } from "./election.js";
import { invalid } from "./errors.js";
import { KvServiceService as kv } from "./generated/trandb/v1/kv.js";
import { bytes, condition, operation, putRequest, range, ttl } from "./keys.js";
import type { Condition, Data, Entry, Operation, Range, ScanOptions, WriteOptions } from "./keys.js";
import { acquire, checkLockOptions, type Lock, type LockKey, type LockOptions, tryAcquire } from "./lock.js";
import { CALL, CONNECT, RANGE, SCAN, STALE, WRITE } from "./options.js";
import { authorization, checkOptions, isolation, security, staleness } from "./options.js";
import type { CallOptions, ConnectOptions, StaleOptions, TransactOptions } from "./options.js";
import { Pool } from "./pool.js";
import { type Column, OpenSession, type Result, result, statement } from "./session.js";
import { load, pooled, Session, sqlTransact, type SqlTransaction } from "./sql.js";
import { batch, type BatchResult, type Outcome, OUTCOMES, transact, type Transaction } from "./transaction.js";
import type { Parameter } from "./values.js";

/** A checked and described statement. Each pooled session caches its plan. */
export interface Statement {
  columns: Column[];
  parameterTypeOids: number[];
  /** Runs and commits the statement. */
  execute(parameters?: readonly Parameter[], options?: CallOptions): Promise<Result>;
}

/** Connects to the cluster to which most of the answering host:port addresses belong. */
export async function connect(addresses: string | readonly string[], options: ConnectOptions = {}): Promise<Client> {
  checkOptions(options, CONNECT);
  const { keyspace = "", database = "", timeoutMs = 10_000, poolSize = 10, discovery = true } = options;
  const cluster = new Cluster(security(options), authorization(options), discovery);
  const pool = new Pool(cluster, database, poolSize);
  await cluster.connect(typeof addresses === "string" ? addresses.split(",") : addresses, new Deadline(timeoutMs));
  return new Client(cluster, pool, keyspace, timeoutMs);
}

/** A connection to a cluster. Close it so that the process can exit. */
export class Client {
  constructor(
    private readonly cluster: Cluster,
    private readonly pool: Pool,
    private readonly keyspace: string,
    private readonly timeoutMs: number,
  ) {}

  /** Returns a client for another keyspace that shares this one's connections. */
  withKeyspace(keyspace: string): Client {
    return new Client(this.cluster, this.pool, keyspace, this.timeoutMs);
  }

  /** Reads a key, by default linearizably. */
  async get(key: Data, options?: StaleOptions & CallOptions): Promise<Entry | undefined> {
    const deadline = this.#deadline(options, STALE);
    const request = { keyspace: this.keyspace, key: bytes(key), forUpdate: false, stalenessMs: staleness(options) };
    return (await this.cluster.call(kv.get, request, deadline, "no effect", request.stalenessMs !== undefined)).entry;
  }

  /** Sets a key and returns its version. */
  async put(key: Data, value: Data, options: WriteOptions & CallOptions = {}): Promise<bigint> {
    const request = putRequest(this.keyspace, key, value, options);
    return (await this.cluster.call(kv.put, request, this.#deadline(options, WRITE), "may commit")).version;
  }

  /** Deletes a key and returns whether it existed. */
  async delete(key: Data, options: { onlyIf?: Condition } & CallOptions = {}): Promise<boolean> {
    const request = { keyspace: this.keyspace, key: bytes(key), condition: condition(options.onlyIf) };
    const { previousVersion } = await this.cluster.call(
      kv.delete,
      request,
      this.#deadline(options, ["onlyIf"]),
      "may commit",
    );
    return previousVersion !== undefined;
  }

  /** Adds to a counter and returns the sum. A TTL applies only to a new key. */
  async increment(key: Data, delta: bigint | number = 1n, options: WriteOptions & CallOptions = {}): Promise<bigint> {
    if (typeof delta !== "bigint" && !Number.isSafeInteger(delta))
      throw invalid("delta must be a bigint or a safe integer");
    const request = {
      keyspace: this.keyspace,
      key: bytes(key),
      delta: BigInt(delta),
      condition: condition(options.onlyIf),
      ttlMs: ttl(options.ttlMs),
    };
    return (await this.cluster.call(kv.increment, request, this.#deadline(options, WRITE), "may commit")).value;
  }

  /** Deletes a range atomically and returns the number of keys. It needs a prefix or a bound. */
  async deleteRange(options: Range & CallOptions): Promise<number> {
    const request = { keyspace: this.keyspace, range: range(options) };
    return Number(
      (await this.cluster.call(kv.deleteRange, request, this.#deadline(options, RANGE), "may commit")).deleted,
    );
  }

  /** Iterates over one snapshot of a range. The timeout applies to each page. */
  scan(options: ScanOptions & StaleOptions & CallOptions = {}): AsyncGenerator<Entry, void> {
    return scan(this.cluster, this.keyspace, options, this.#deadline(options, [...SCAN, ...STALE]), staleness(options));
  }

  /** Iterates over committed transactions, in commit order. */
  watch(options: WatchOptions & CallOptions = {}): AsyncGenerator<WatchEvent, void> {
    const { table = "", after, schemaEvents = false } = options;
    const source = table ? { keyspace: "", database: this.pool.database } : { keyspace: this.keyspace, database: "" };
    return watch(
      this.cluster,
      { ...source, prefix: range(options).prefix, table, after, schemaEvents },
      this.#deadline(options, ["prefix", "table", "after", "schemaEvents"]),
    );
  }

  /** Runs operations in order, as one serializable transaction. */
  async batch(operations: Iterable<Operation>, options?: CallOptions): Promise<BatchResult> {
    const messages = Array.from(operations, (step) => operation(this.keyspace, step));
    return batch(this.cluster, messages, this.#deadline(options));
  }

  /**
   * Runs `body` and commits. It is rerun after a conflict or a lost node; any other error rolls back.
   * With `stalenessMs`, it is read-only.
   */
  async transact<T>(body: (txn: Transaction) => Promise<T>, options?: TransactOptions & StaleOptions): Promise<T> {
    const deadline = this.#deadline(options, ["isolation", ...STALE]);
    return transact(this.cluster, this.keyspace, body, deadline, isolation(options), staleness(options));
  }

  /** Returns the outcome of a transaction or batch. */
  async outcome(id: string, options?: CallOptions): Promise<Outcome> {
    const { outcome } = await this.cluster.call(kv.getOutcome, { id }, this.#deadline(options), "no effect");
    return OUTCOMES[outcome] ?? "open";
  }

  /** Waits for the lock on a key, or fails with `unavailable` at the timeout. Waiters are not served in order. */
  async lock(key: Data, options: LockOptions): Promise<Lock> {
    checkLockOptions(options);
    return acquire(this.#lockKey(key), Buffer.alloc(0), { ...options, timeoutMs: options.timeoutMs ?? this.timeoutMs });
  }

  /** Takes the lock on a key, or returns undefined if it is held. */
  async tryLock(key: Data, options: LockOptions): Promise<Lock | undefined> {
    checkLockOptions(options);
    return tryAcquire(this.#lockKey(key), Buffer.alloc(0), options.ttlMs, this.#deadline(options, ["ttlMs"]));
  }

  /** Returns the election on a key. */
  election(key: Data): Election {
    return new Election(this.#lockKey(key));
  }

  /** Runs and commits one statement, with parameters for $1, $2 and so on. */
  async execute(sql: string, parameters: readonly Parameter[] = [], options?: CallOptions): Promise<Result> {
    return result(await pooled(this.pool, statement(sql, parameters), this.#deadline(options), "may commit"));
  }

  /** Checks and describes a statement without running it. */
  async prepare(sql: string, options?: CallOptions): Promise<Statement> {
    const done = await pooled(this.pool, { prepare: { sql } }, this.#deadline(options), "no effect");
    return { columns: done.columns, parameterTypeOids: done.parameterTypeOids, execute: this.execute.bind(this, sql) };
  }

  /** Inserts all rows or none, and returns their number. No columns means all. The timeout applies to each message. */
  async bulkInsert(table: Table, columns: readonly string[], rows: Rows, options?: CallOptions): Promise<number> {
    return load(this.pool, split(table, columns, rows, options?.signal), this.#deadline(options));
  }

  /** Like `transact`, for SQL. */
  async sqlTransact<T>(body: (txn: SqlTransaction) => Promise<T>, options?: TransactOptions): Promise<T> {
    return sqlTransact(this.pool, body, this.#deadline(options, ["isolation"]), isolation(options));
  }

  /**
   * Opens a dedicated session, for settings, temporary tables, cursors and advisory locks.
   * `stalenessMs` is its initial `trandb.staleness`.
   */
  async session(options?: StaleOptions & CallOptions): Promise<Session> {
    const deadline = this.#deadline(options, STALE);
    const stalenessMs = staleness(options);
    const open = await deadline.retry(() => OpenSession.open(this.cluster, this.pool.database, deadline, stalenessMs));
    return new Session(open, this.timeoutMs);
  }

  /** Closes the connections, and cancels the calls in flight. */
  close(): void {
    this.cluster.close();
  }

  #lockKey(key: Data): LockKey {
    // The caller may reuse its buffer.
    return { cluster: this.cluster, keyspace: this.keyspace, key: Buffer.from(bytes(key)), timeoutMs: this.timeoutMs };
  }

  #deadline(options?: CallOptions, others: readonly string[] = []): Deadline {
    checkOptions(options, others, CALL);
    return new Deadline(options?.timeoutMs ?? this.timeoutMs, options?.signal);
  }
}
