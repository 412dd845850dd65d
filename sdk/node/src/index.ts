/** Client for TranDB. A write is retried only if it surely had no effect; otherwise it fails with `UnknownOutcomeError`. */

export type { Rows, Table } from "./bulk.js";
export { type Client, connect, type Statement } from "./client.js";
export type { Change, WatchEvent, WatchOptions } from "./cursors.js";
export type { Election } from "./election.js";
export { TranDBError, UnknownOutcomeError } from "./errors.js";
export type { Condition, Data, Entry, Operation, Range, ScanOptions, WriteOptions } from "./keys.js";
export type { Leader, Lock, LockOptions } from "./lock.js";
export type { CallOptions, ConnectOptions, Isolation, StaleOptions, TransactOptions } from "./options.js";
export type { Column, Result } from "./session.js";
export type { Session, SqlTransaction } from "./sql.js";
export type { BatchResult, Outcome, Transaction } from "./transaction.js";
export { Decimal, LocalDate, LocalTimestamp, type Parameter, Timestamp, type Value } from "./values.js";
