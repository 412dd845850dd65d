/** Scans and change feeds, which resume on another node after a failure. */

import type { MethodDefinition } from "@grpc/grpc-js";
import type { Cluster } from "./cluster.js";
import type { Deadline } from "./deadline.js";
import { TranDBError } from "./errors.js";
import * as pb from "./generated/trandb/v1/kv.js";
import { type Data, type Entry, range, type ScanOptions } from "./keys.js";
import { RESULT_BYTES_MAX, Stream } from "./stream.js";

/** An idle feed is silent for this long, which does not count against the timeout. */
const PROGRESS_INTERVAL_MS = 1000;

/** Selects the change feed of a key prefix, or of a table. */
export interface WatchOptions {
  prefix?: Data;
  table?: string;
  /** The cursor to resume from. Without it, the feed starts when the iteration does. */
  after?: bigint;
  /** Reports a table's schema changes. Otherwise one that alters existing rows ends the feed. */
  schemaEvents?: boolean;
}

/** A committed write. A delete has no value. */
export interface Change {
  key: Buffer;
  value?: Buffer;
  expiresAt?: bigint;
}

/** One transaction of a change feed, or a progress mark if it has no changes. */
export interface WatchEvent {
  cursor: bigint;
  changes: Change[];
  /** The transaction's change of the table's columns, as a JSON object. Needs `schemaEvents`. */
  schema?: string;
}

/** A server stream that the next `receive` reopens after a failure. */
class Resumable<Q, R> {
  stream?: Stream<Q, R>;

  constructor(
    private readonly cluster: Cluster,
    private readonly method: MethodDefinition<Q, R>,
    private readonly near = false,
  ) {}

  async receive(request: Q, deadline: Deadline): Promise<R> {
    const unsent = this.stream ? undefined : request;
    this.stream ??= new Stream(this.cluster.pick(this.near), this.method);
    try {
      return await this.stream.receive(deadline, "no effect", unsent);
    } catch (error) {
      this.stream.close();
      this.stream = undefined;
      throw error;
    }
  }
}

export async function* entries(
  keyspace: string,
  options: ScanOptions,
  nextPage: (request: pb.ScanRequest) => Promise<pb.ScanResponse | undefined>,
): AsyncGenerator<Entry, void> {
  const { reverse = false, limit = 0, at } = options;
  const cursor: Buffer = Buffer.alloc(0);
  const request = { keyspace, range: range(options), reverse, limit: BigInt(limit), keysOnly: false, at, cursor };
  do {
    const page = await nextPage(request);
    if (!page) throw new TranDBError("internal", "the response to a scan has no page");
    yield* page.entries;
    request.cursor = page.cursor;
    if (limit) request.limit -= BigInt(page.entries.length);
  } while (request.cursor.length && (!limit || request.limit > 0n));
}

export async function* scan(
  cluster: Cluster,
  keyspace: string,
  options: ScanOptions,
  limit: Deadline,
  stalenessMs?: bigint,
): AsyncGenerator<Entry, void> {
  const pages = new Resumable(cluster, pb.KvServiceService.scan, stalenessMs !== undefined);
  try {
    yield* entries(keyspace, options, (request) => {
      const deadline = limit.renewed();
      return deadline.retry(() => pages.receive({ ...request, stalenessMs }, deadline));
    });
  } finally {
    pages.stream?.close();
  }
}

export async function* watch(
  cluster: Cluster,
  request: pb.WatchRequest,
  limit: Deadline,
): AsyncGenerator<WatchEvent, void> {
  const feed = new Resumable(cluster, pb.KvServiceService.watch);
  const receivedBytes = () => feed.stream?.receivedBytes ?? 0;

  async function assemble(deadline: Deadline): Promise<WatchEvent> {
    const parts: Change[][] = [];
    for (const before = receivedBytes(); ;) {
      const { cursor, changes, partial, schema, schemaEvents } = await feed.receive(request, deadline);
      if (request.schemaEvents && !schemaEvents) {
        throw new TranDBError("invalid", "the node has no schema events: upgrade it");
      }
      parts.push(changes);
      if (!partial) {
        request.after = cursor;
        return { cursor, changes: parts.flat(), ...(schema === undefined ? {} : { schema }) };
      }
      if (receivedBytes() - before > RESULT_BYTES_MAX) {
        throw new TranDBError("too_large", `the transaction at ${cursor} exceeds ${RESULT_BYTES_MAX} bytes`);
      }
    }
  }

  try {
    for (;;) {
      const deadline = limit.renewed(PROGRESS_INTERVAL_MS);
      yield await deadline.retry(() => assemble(deadline));
    }
  } finally {
    feed.stream?.close();
  }
}
