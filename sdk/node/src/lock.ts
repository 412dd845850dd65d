/**
 * Locks. A lock is a key with a TTL that its holder renews.
 *
 * The value is the fencing token in decimal digits, a space, and the holder's payload. All clients share this format.
 */

import type { Cluster } from "./cluster.js";
import { Deadline } from "./deadline.js";
import { invalid, retryable, TranDBError, UnknownOutcomeError } from "./errors.js";
import { KvServiceService as kv } from "./generated/trandb/v1/kv.js";
import { CALL, type CallOptions, checkOptions } from "./options.js";
import { transact, type Transaction } from "./transaction.js";

/** A holder gives up this long before the TTL ends. A key may expire early by half a second plus the clock skew. */
const EXPIRY_MARGIN_MS = 1000;
const TTL_MIN_MS = 2000;
/** The same in all SDKs, and within the range of a timer. */
const TTL_MAX_MS = 24 * 86_400_000;
const RENEWALS_PER_TTL = 4;
/** How often a waiter reads the key, and a failed renewal is repeated. */
const POLL_INTERVAL_MS = 100;

export interface LockOptions extends CallOptions {
  /** The lock expires this long after its last renewal. At least 2,000. */
  ttlMs: number;
}

/** The leader of an election. */
export interface Leader {
  /** The value that it campaigned with. */
  value: Buffer;
  /** Its fencing token. */
  token: bigint;
}

/** A lock's key, with the settings of the client that uses it. */
export interface LockKey {
  cluster: Cluster;
  keyspace: string;
  key: Buffer;
  timeoutMs: number;
}

/**
 * A held lock. It is renewed until it is released or lost, or the client is closed.
 *
 * A paused or partitioned holder can lose the lock before it notices. Protect writes with `check`, or send `token` to a
 * resource that rejects tokens below the highest it has seen.
 */
export class Lock {
  readonly #ended = new AbortController();
  readonly #lost = new Promise<void>((resolve) => this.signal.addEventListener("abort", () => resolve()));
  #released = false;

  constructor(
    private readonly target: LockKey,
    /** The fencing token, which is greater than that of every earlier holder. */
    readonly token: bigint,
    private readonly ttlMs: number,
    /** Precedes the commit from which the TTL counts. */
    private writtenAt: number,
  ) {
    void this.#renewUntilLost();
  }

  /** False after a release, once a renewal finds the key deleted, or a second before an unrenewed lock expires. */
  get held(): boolean {
    // No timer has fired if the event loop was blocked.
    if (this.#remainingMs() <= 0) this.#end();
    return !this.signal.aborted;
  }

  /** Is aborted when `held` becomes false. */
  get signal(): AbortSignal {
    return this.#ended.signal;
  }

  /** Resolves when `held` becomes false. */
  waitLost(): Promise<void> {
    return this.#lost;
  }

  /** Makes a serializable transaction commit only under this lock. Fails with `condition_failed` if it is lost. */
  async check(txn: Transaction): Promise<void> {
    await this.#read(txn);
  }

  /** Fails with `condition_failed` if the lock was lost. After another error, the lock expires with its TTL. */
  async release(options?: CallOptions): Promise<void> {
    checkOptions(options, CALL);
    const { cluster, keyspace, key, timeoutMs } = this.target;
    const deadline = new Deadline(options?.timeoutMs ?? timeoutMs, options?.signal);
    this.#end();
    if (this.#released) return;
    await transact(cluster, keyspace, (txn) => this.#read(txn).then(() => txn.delete(key)), deadline);
    this.#released = true;
  }

  /** Returns the key's value if it is still this lock's. */
  async #read(txn: Transaction): Promise<Buffer> {
    if (txn.isolation !== "serializable") throw invalid("only a serializable transaction can check a lock");
    const get = { keyspace: this.target.keyspace, key: this.target.key, forUpdate: false };
    const value = (await txn.request({ operation: { get } })).result?.get?.entry?.value;
    if (!value || parse(value)?.token !== this.token) throw new TranDBError("condition_failed", "the lock was lost");
    return value;
  }

  async #renewUntilLost(): Promise<void> {
    const stopListening = this.target.cluster.onClose(() => this.#end());
    while (this.held) {
      try {
        const writtenAt = await this.#renew();
        if (this.held) this.writtenAt = writtenAt;
      } catch (error) {
        // A renewal with an unknown outcome does not count.
        if (error instanceof TranDBError && error.code === "condition_failed") this.#end();
      }
    }
    stopListening();
  }

  /** Waits until a renewal is due, and attempts it while the lock is valid. */
  async #renew(): Promise<number> {
    const { cluster, keyspace, key, timeoutMs } = this.target;
    const dueMs = this.writtenAt + this.ttlMs / RENEWALS_PER_TTL - performance.now();
    await pause(Math.min(this.#remainingMs(), Math.max(POLL_INTERVAL_MS, dueMs)), this.signal);

    const body = async (txn: Transaction) => {
      const value = await this.#read(txn);
      const writtenAt = performance.now();
      await txn.put(key, value, { ttlMs: this.ttlMs });
      return writtenAt;
    };
    const limitMs = Math.max(1, Math.min(timeoutMs, this.#remainingMs()));
    return transact(cluster, keyspace, body, new Deadline(limitMs, this.signal));
  }

  #remainingMs(): number {
    return this.writtenAt + this.ttlMs - EXPIRY_MARGIN_MS - performance.now();
  }

  #end(): void {
    this.#ended.abort(new TranDBError("condition_failed", "the lock is no longer held"));
  }
}

function parse(value: Buffer): Leader | undefined {
  const digits = /^(\d{1,20}) /.exec(value.toString("latin1", 0, 21))?.[1];
  if (!digits || BigInt(digits) >> 64n) return undefined;
  return { value: value.subarray(digits.length + 1), token: BigInt(digits) };
}

/** Throws if the signal is aborted. */
async function pause(delayMs: number, signal?: AbortSignal): Promise<void> {
  const deadline = new Deadline(Math.max(1, delayMs), signal);
  if (!signal?.aborted) await new Promise<void>((resolve) => deadline.onEnd(resolve));
  if (signal?.aborted) deadline.check();
}

/** Returns undefined if the lock is free. */
export async function holder({ cluster, keyspace, key }: LockKey, deadline: Deadline): Promise<Leader | undefined> {
  const { entry } = await cluster.call(kv.get, { keyspace, key, forUpdate: false }, deadline, "no effect");
  const found = entry && parse(entry.value);
  if (entry && !found) throw invalid("the key has a value that is not a lock");
  return found;
}

export function checkLockOptions(options: LockOptions | undefined): void {
  checkOptions(options, ["ttlMs"], CALL);
  const ttlMs = options?.ttlMs;
  if (typeof ttlMs !== "number" || !(ttlMs >= TTL_MIN_MS && ttlMs <= TTL_MAX_MS))
    throw invalid(`ttlMs of a lock must be 2 seconds to 24 days: ${ttlMs}`);
}

export async function tryAcquire(
  target: LockKey,
  payload: Buffer,
  ttlMs: number,
  deadline: Deadline,
): Promise<Lock | undefined> {
  if (await holder(target, deadline)) return undefined;

  const take = async (txn: Transaction) => {
    if (await txn.get(target.key)) return undefined;
    // This commits only if no holder has committed since the snapshot, so successive holders' snapshots increase.
    const taken = { token: txn.snapshot, writtenAt: performance.now() };
    await txn.put(target.key, Buffer.concat([Buffer.from(`${taken.token} `), payload]), { ttlMs });
    return taken;
  };
  const taken = await transact(target.cluster, target.keyspace, take, deadline.renewed());
  const lock = taken && new Lock(target, taken.token, ttlMs, taken.writtenAt);
  if (lock && !lock.held) throw new TranDBError("unavailable", "the lock was confirmed too late to be used");
  return lock;
}

/**
 * Repeats an attempt until it has a result, through any outage. Without a timeout, only the signal ends the wait.
 * A key that was taken with an unknown outcome expires.
 *
 * Each attempt has a timeout of its own, because interrupting one could leave the key taken without a holder.
 */
export async function poll<T>(
  target: LockKey,
  { timeoutMs, signal }: CallOptions,
  message: string,
  attempt: (deadline: Deadline) => Promise<T | undefined>,
): Promise<T> {
  const wait = timeoutMs === undefined ? undefined : new Deadline(timeoutMs);
  for (;;) {
    let failure: unknown;
    try {
      const result = await attempt(new Deadline(Math.min(target.timeoutMs, timeoutMs ?? Infinity), signal));
      if (result !== undefined) return result;
    } catch (error) {
      if (signal?.aborted || !(retryable(error) || error instanceof UnknownOutcomeError)) throw error;
      failure = error;
    }
    const remainingMs = wait?.remainingMs() ?? Infinity;
    if (!remainingMs) throw failure ?? new TranDBError("unavailable", message);
    await pause(Math.min(POLL_INTERVAL_MS, remainingMs), signal);
  }
}

export function acquire(target: LockKey, payload: Buffer, options: LockOptions): Promise<Lock> {
  return poll(target, options, "the lock was not released within the timeout", (deadline) =>
    tryAcquire(target, payload, options.ttlMs, deadline),
  );
}
