/** One SQL session on one stream. */

import type { Cluster } from "./cluster.js";
import type { Deadline } from "./deadline.js";
import { classify, type Effect, fromMessage, UnknownOutcomeError } from "./errors.js";
import * as pb from "./generated/trandb/v1/sql.js";
import { RESULT_BYTES_MAX, Stream } from "./stream.js";
import { decode, encode, type Parameter, type Value, wellFormed } from "./values.js";

export interface Column {
  name: string;
  /** The OID in pg_type. */
  typeOid: number;
}

export interface Result {
  columns: Column[];
  rows: Value[][];
  /** The number of rows returned or changed. */
  rowCount: number;
  /** PostgreSQL's command tag. */
  command: string;
  notices: string[];
}

export type Done = pb.SessionResponse_Done;

export function statement(sql: string, parameters: readonly Parameter[] = []): pb.SessionRequest {
  return { execute: { sql: wellFormed(sql), parameters: parameters.map(encode) } };
}

export function result({ columns, rows, rowCount, command, notices }: Done): Result {
  return { columns, rows: rows.map((row) => row.values.map(decode)), rowCount: Number(rowCount), command, notices };
}

/** Runs one request at a time; its users take turns. */
export class OpenSession {
  idle = true;
  hasState = false;
  loading = false;
  usedAt = 0;

  private constructor(readonly stream: Stream<pb.SessionRequest, pb.SessionResponse>) {}

  static async open(
    cluster: Cluster,
    database: string,
    deadline: Deadline,
    stalenessMs?: bigint,
  ): Promise<OpenSession> {
    const near = stalenessMs !== undefined;
    const settings: Record<string, string> = near ? { "trandb.staleness": `${stalenessMs}ms` } : {};
    const session = new OpenSession(new Stream(cluster.pick(near), pb.SqlServiceService.session));
    try {
      await session.request({ open: { database, settings } }, deadline, "no effect");
      return session;
    } catch (error) {
      session.stream.close();
      throw error;
    }
  }

  async request(request: pb.SessionRequest, deadline: Deadline, effect: Effect): Promise<Done> {
    const before = this.stream.receivedBytes;
    const parts: pb.SessionResponse_Rows[] = [];
    let response = await this.stream.receive(deadline, effect, request);
    for (; response.rows; response = await this.stream.receive(deadline, effect)) {
      if (this.stream.receivedBytes - before > RESULT_BYTES_MAX) {
        this.stream.close();
        throw classify(new UnknownOutcomeError("too_large", `the result exceeds ${RESULT_BYTES_MAX} bytes`), effect);
      }
      parts.push(response.rows);
    }

    this.idle = response.status === pb.TransactionStatus.TRANSACTION_STATUS_IDLE;
    this.hasState = response.hasSessionState;
    this.loading = Boolean(response.done && request.bulkInsert?.more);
    this.usedAt = performance.now();
    const { done, error } = response;
    if (!done)
      throw classify(error ? fromMessage(error) : new UnknownOutcomeError("internal", "empty response"), effect);
    if (!parts[0]) return done;
    return { ...done, columns: parts[0].columns, rows: [...parts, done].flatMap((part) => part.rows) };
  }
}
