/** Exact conversion between JavaScript values and SQL values. */

import { invalid } from "./errors.js";
import type * as pb from "./generated/trandb/v1/sql.js";

const DAY_MS = 86_400_000;

/** A numeric, as decimal digits or NaN. */
export class Decimal {
  constructor(readonly digits: string) {}

  toString(): string {
    return this.digits;
  }
}

/** A timestamp with time zone, in microseconds since 1970-01-01 00:00 UTC. */
export class Timestamp {
  constructor(readonly micros: bigint) {}

  /** Rounds down to milliseconds. */
  toDate(): Date {
    return new Date(Number(this.micros / 1000n) - (this.micros % 1000n < 0n ? 1 : 0));
  }
}

/** A timestamp without time zone, in microseconds since 1970-01-01 00:00. */
export class LocalTimestamp {
  constructor(readonly micros: bigint) {}
}

/** A date, in days since 1970-01-01. */
export class LocalDate {
  constructor(readonly days: number) {}
}

/** A result value. All integer types are bigint, and types without a class of their own are PostgreSQL's text. */
export type Value =
  null | boolean | bigint | number | string | Buffer | Decimal | Timestamp | LocalTimestamp | LocalDate | Value[];

/** Both null and undefined are NULL. */
export type Parameter = Value | undefined | Uint8Array | Date | readonly Parameter[];

export function wellFormed(text: string): string {
  if (!text.isWellFormed()) throw invalid("text with a lone surrogate has no UTF-8 form");
  return text;
}

/** JavaScript represents a date as its midnight, either locally or in UTC. Returns that zone's offset in seconds. */
function midnightOffset(time: Date): number | undefined {
  if (time.getTime() % DAY_MS === 0) return 0;
  const start = new Date(time);
  if (start.setHours(0, 0, 0, 0) !== time.getTime()) return undefined;
  // Unlike getTimezoneOffset, this includes the seconds of historical offsets.
  const utcStart = new Date(0).setUTCFullYear(time.getFullYear(), time.getMonth(), time.getDate());
  return (utcStart - time.getTime()) / 1000;
}

export function encode(value: Parameter): pb.Value {
  switch (typeof value) {
    case "boolean":
      return { boolValue: value };
    case "bigint":
      return BigInt.asIntN(64, value) === value ? { intValue: value } : { decimalValue: value.toString() };
    case "number":
      return Number.isSafeInteger(value) && !Object.is(value, -0) ? { intValue: BigInt(value) } : { floatValue: value };
    case "string":
      return { textValue: wellFormed(value) };
  }
  if (value === null || value === undefined) return {};
  if (value instanceof Uint8Array) return { bytesValue: Buffer.from(value) };
  if (value instanceof Decimal) return { decimalValue: value.digits };
  if (value instanceof Timestamp) return { timestampValue: value.micros };
  if (value instanceof LocalTimestamp) return { localTimestampValue: value.micros };
  if (value instanceof LocalDate) return { dateValue: value.days };
  if (value instanceof Date && !Number.isNaN(value.getTime()))
    return { timestampValue: BigInt(value.getTime()) * 1000n, utcOffset: midnightOffset(value) };
  if (Array.isArray(value)) return { arrayValue: { values: Array.from(value, encode) } };
  throw invalid(`no SQL type for the value ${String(value)}`);
}

export function decode(value: pb.Value): Value {
  if (value.decimalValue !== undefined) return new Decimal(value.decimalValue);
  if (value.timestampValue !== undefined) return new Timestamp(value.timestampValue);
  if (value.localTimestampValue !== undefined) return new LocalTimestamp(value.localTimestampValue);
  if (value.dateValue !== undefined) return new LocalDate(value.dateValue);
  if (value.arrayValue) return value.arrayValue.values.map(decode);
  return value.boolValue ?? value.intValue ?? value.floatValue ?? value.textValue ?? value.bytesValue ?? null;
}
