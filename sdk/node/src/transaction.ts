/** Key-value transactions and batches, and the resolution of lost commit responses. */

import type { Cluster } from "./cluster.js";
import { entries } from "./cursors.js";
import type { Deadline } from "./deadline.js";
import { classify, fromMessage, TranDBError, UnknownOutcomeError } from "./errors.js";
import * as pb from "./generated/trandb/v1/kv.js";
import {
  bytes,
  type Condition,
  type Data,
  type Entry,
  operation,
  type ScanOptions,
  type WriteOptions,
} from "./keys.js";
import { checkOptions, type Isolation, SCAN } from "./options.js";
import { Semaphore } from "./semaphore.js";
import { Stream } from "./stream.js";

const kv = pb.KvServiceService;

const LEVELS = {
  serializable: pb.Isolation.ISOLATION_SERIALIZABLE,
  snapshot: pb.Isolation.ISOLATION_SNAPSHOT,
  read_committed: pb.Isolation.ISOLATION_READ_COMMITTED,
};

export type Outcome = "open" | "committed" | "aborted" | "expired";

export const OUTCOMES: Partial<Record<pb.Outcome, Outcome>> = {
  [pb.Outcome.OUTCOME_COMMITTED]: "committed",
  [pb.Outcome.OUTCOME_ABORTED]: "aborted",
  [pb.Outcome.OUTCOME_EXPIRED]: "expired",
};

/** A committed batch. */
export interface BatchResult {
  version: bigint;
  /** One item per operation, or empty if the response was lost. */
  results: (Entry | undefined)[];
}

/** A key-value transaction. It sees its own writes, and runs its operations in the order of the calls. */
export class Transaction {
  /** Identifies the transaction to `Client.outcome`. */
  id = "";
  /** @internal */
  snapshot = 0n;
  /** @internal */
  isolation: Isolation = "serializable";
  readonly #turn = new Semaphore(1, "the transaction's previous operation");

  constructor(
    private readonly stream: Stream<pb.TransactRequest, pb.TransactResponse>,
    private readonly keyspace: string,
    private readonly deadline: Deadline,
  ) {}

  /** Reads a key. `forUpdate` locks it until the transaction ends. */
  async get(key: Data, options: { forUpdate?: boolean } = {}): Promise<Entry | undefined> {
    checkOptions(options, ["forUpdate"]);
    const get = { keyspace: this.keyspace, key: bytes(key), forUpdate: options.forUpdate ?? false };
    return (await this.request({ operation: { get } })).result?.get?.entry;
  }

  /** Sets a key. A failed condition leaves the transaction open. */
  async put(key: Data, value: Data, options: WriteOptions = {}): Promise<void> {
    await this.request({ operation: operation(this.keyspace, { ...options, op: "put", key, value }) });
  }

  /** Deletes a key. */
  async delete(key: Data, options: { onlyIf?: Condition } = {}): Promise<void> {
    await this.request({ operation: operation(this.keyspace, { ...options, op: "delete", key }) });
  }

  /** Iterates over a range. */
  scan(options: ScanOptions = {}): AsyncGenerator<Entry, void> {
    checkOptions(options, SCAN);
    return entries(this.keyspace, options, async (scan) => (await this.request({ operation: { scan } })).result?.scan);
  }

  /** @internal */
  request(request: pb.TransactRequest): Promise<pb.TransactResponse> {
    return this.#turn.run(this.deadline, async () => {
      for (let failures = 0; ; failures++) {
        const response = await this.stream.receive(this.deadline, request.commit ? "may commit" : "no effect", request);
        if (!response.error) return response;
        // The transaction is still open, and a repeated lock request keeps its place in the queue.
        await this.deadline.backOff(fromMessage(response.error), failures);
      }
    });
  }
}

export function transact<T>(
  cluster: Cluster,
  keyspace: string,
  body: (txn: Transaction) => Promise<T>,
  deadline: Deadline,
  isolation: Isolation = "serializable",
  stalenessMs?: bigint,
): Promise<T> {
  const stale = stalenessMs !== undefined;
  return deadline.retry(async () => {
    const stream = new Stream(cluster.pick(stale), kv.transact);
    try {
      const txn = new Transaction(stream, keyspace, deadline);
      const { begun } = await txn.request({ begin: { isolation: LEVELS[isolation], readOnly: stale, stalenessMs } });
      txn.id = begun?.id ?? "";
      txn.snapshot = begun?.at ?? 0n;
      // An earlier snapshot cannot show that a lock is still held.
      txn.isolation = stale ? "snapshot" : isolation;
      const result = await body(txn);
      await txn.request({ commit: {} }).catch((error: unknown) => resolve(cluster, txn.id, error, deadline));
      return result;
    } finally {
      stream.close();
    }
  });
}

export function batch(cluster: Cluster, operations: pb.Operation[], deadline: Deadline): Promise<BatchResult> {
  const effect = operations.every((step) => step.get) ? "no effect" : "may commit";
  return deadline.retry(async () => {
    const node = cluster.pick();
    const id = effect === "no effect" ? "" : (await node.call(kv.reserveBatchId, {}, deadline, "no effect")).id;
    try {
      const response = await node.call(kv.batch, { id, operations, isolation: LEVELS.serializable }, deadline, effect);
      return { version: response.version, results: response.results.map((result) => result.get?.entry) };
    } catch (error) {
      return { version: await resolve(cluster, id, error, deadline), results: [] };
    }
  });
}

/** Replaces a commit's unknown outcome with its version, or with a plain error if it aborted. */
async function resolve(cluster: Cluster, id: string, error: unknown, deadline: Deadline): Promise<bigint> {
  if (!(error instanceof UnknownOutcomeError)) throw error;
  error.transactionId = id;

  const decided = deadline.retry(async () => {
    const response = await cluster.pick().call(kv.getOutcome, { id }, deadline, "no effect");
    if (!OUTCOMES[response.outcome]) throw new TranDBError("unavailable", "the transaction is undecided");
    return response;
  });
  const { outcome, version } = await decided.catch(() => Promise.reject(error));
  if (outcome === pb.Outcome.OUTCOME_COMMITTED) return version;
  throw outcome === pb.Outcome.OUTCOME_ABORTED ? classify(error, "no effect") : error;
}
