/** Settings of a connection and of a call. */

import { existsSync, readFileSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { checkServerIdentity } from "node:tls";
import { type ChannelCredentials, type ChannelOptions, credentials, Metadata } from "@grpc/grpc-js";
import { invalid } from "./errors.js";

export interface ConnectOptions {
  /** A directory with ca.pem and, for mutual TLS, client.pem and client.key. */
  tlsDir?: string;
  user?: string;
  password?: string;
  token?: string;
  keyspace?: string;
  database?: string;
  /** The time for a call, including its retries. Default: 10,000. */
  timeoutMs?: number;
  /** The most pooled SQL sessions. Default: 10. */
  poolSize?: number;
  /** Whether to use the nodes that the cluster advertises, besides the given addresses. Default: true. */
  discovery?: boolean;
}

export interface CallOptions {
  /** Replaces the client's timeout. */
  timeoutMs?: number;
  /** Cancels the call. Its error then has the signal's reason as `cause`. */
  signal?: AbortSignal;
}

export interface StaleOptions {
  /** Lets the replicas nearest to the first healthy address serve data that is at most this old. */
  stalenessMs?: number;
}

export type Isolation = "serializable" | "snapshot" | "read_committed";

export interface TransactOptions extends CallOptions {
  /** Default: serializable. */
  isolation?: Isolation;
}

export const CONNECT = [
  "tlsDir",
  "user",
  "password",
  "token",
  "keyspace",
  "database",
  "timeoutMs",
  "poolSize",
  "discovery",
];
export const CALL = ["timeoutMs", "signal"];
export const WRITE = ["onlyIf", "ttlMs"];
export const STALE = ["stalenessMs"];
export const RANGE = ["prefix", "start", "end"];
export const SCAN = [...RANGE, "reverse", "limit", "at"];

/** Refuses options other than the known ones. Ignoring a misspelled one could drop a condition, a bound or TLS. */
export function checkOptions(options: object | undefined, ...known: (readonly string[])[]): void {
  if (options === undefined) return;
  if (typeof options !== "object") throw invalid("the options must be an object");
  for (const [name, value] of Object.entries(options)) {
    if (value !== undefined && !known.some((names) => names.includes(name)))
      throw invalid(`unknown option ${name}; expected one of ${known.flat().join(", ")}`);
  }
}

export function isolation({ isolation = "serializable" }: TransactOptions = {}): Isolation {
  if (["serializable", "snapshot", "read_committed"].includes(isolation)) return isolation;
  throw invalid(`unknown isolation level ${isolation}`);
}

export function staleness({ stalenessMs }: StaleOptions = {}): bigint | undefined {
  if (stalenessMs === undefined) return undefined;
  if (typeof stalenessMs === "number" && stalenessMs >= 0 && stalenessMs < 2 ** 64)
    return BigInt(Math.floor(stalenessMs));
  throw invalid(`stalenessMs must be a finite number that is not negative: ${stalenessMs}`);
}

export function authorization({ user, password, token }: ConnectOptions): Metadata {
  if (!user !== !password || (user && token)) throw invalid("give either a user and a password, or a token");
  if (token && /[^ -~]/.test(token)) throw invalid("the token must be printable ASCII");
  const metadata = new Metadata();
  if (user) metadata.set("authorization", `Basic ${Buffer.from(`${user}:${password}`).toString("base64")}`);
  if (token) metadata.set("authorization", `Bearer ${token}`);
  return metadata;
}

/** Returns the credentials and the TLS settings of a channel to a host:port address. */
export type Security = (address: string) => [ChannelCredentials, ChannelOptions];

export function security({ tlsDir }: ConnectOptions): Security {
  if (tlsDir === undefined) return () => [credentials.createInsecure(), {}];
  const read = (name: string) => readFileSync(join(tlsDir, name));
  const ca = read("ca.pem");
  const [key, chain] = existsSync(join(tlsDir, "client.pem")) ? [read("client.key"), read("client.pem")] : [];
  const byName = credentials.createSsl(ca, key, chain);

  return (address) => {
    const host = address.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");
    if (!isIP(host)) return [byName, {}];
    // grpc-js always sends a server name, and Node.js refuses an IP address as one. The certificate must have the address.
    const byAddress = credentials.createSsl(ca, key, chain, {
      checkServerIdentity: (_, certificate) => checkServerIdentity(host, certificate),
    });
    return [byAddress, { "grpc.ssl_target_name_override": "trandb.invalid" }];
  };
}
