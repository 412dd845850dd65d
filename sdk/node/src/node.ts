/** One node's channel, health and circuit breaker. */

import { Client, connectivityState, type Metadata, type MethodDefinition } from "@grpc/grpc-js";
import type { Deadline } from "./deadline.js";
import { classify, type Effect, fromStatus, invalid, type TranDBError } from "./errors.js";
import { ClusterServiceService, type GetTopologyResponse } from "./generated/trandb/v1/cluster.js";
import type { Security } from "./options.js";

/** After this many consecutive failures, a node is avoided for a time that grows with each further failure. */
const BREAKER_FAILURES = 3;
const BREAKER_STEP_MS = 200;
const BREAKER_MAX_MS = 2000;

const CHANNEL_OPTIONS = {
  "grpc.enable_retries": 0,
  "grpc.enable_http_proxy": 0,
  "grpc.enable_channelz": 0,
  "grpc.service_config_disable_resolution": 1,
  "grpc.use_local_subchannel_pool": 1,
  "grpc.max_receive_message_length": 256 << 20,
  "grpc.initial_reconnect_backoff_ms": 100,
  "grpc.max_reconnect_backoff_ms": 1000,
  "grpc.dns_min_time_between_resolutions_ms": 1000,
};

export enum Rank {
  Healthy,
  Avoided,
  Silent,
  Unreachable,
}

const unchanged = (bytes: Buffer): Buffer => bytes;

/** Requests are serialized before the call, so that a failure to do so is not mistaken for a lost response. */
export function serialize<Q, R>(method: MethodDefinition<Q, R>, request: Q): Buffer {
  try {
    return method.requestSerialize(request);
  } catch (error) {
    throw invalid(`cannot encode the request: ${String(error)}`);
  }
}

export class Node {
  channel: Client;
  /** Closing a channel does not cancel its calls. */
  readonly calls = new Set<{ cancel(): void }>();
  reachable = false;
  /** A discovered address that is no longer advertised, or that duplicates a configured one. */
  redundant = false;
  topology: GetTopologyResponse = { clusterId: "", nodeId: 0, ready: false, nodes: [] };
  probeError?: TranDBError;
  /** Probes that timed out since the node's last response of any kind. */
  missedProbes = 0;
  #failures = 0;
  #openUntil = 0;

  constructor(
    readonly address: string,
    readonly configured: boolean,
    private readonly security: Security,
    readonly metadata: Metadata,
  ) {
    this.channel = this.#open();
  }

  #open(): Client {
    const [credentials, options] = this.security(this.address);
    return new Client(this.address, credentials, { ...CHANNEL_OPTIONS, ...options });
  }

  rank(): Rank {
    // A write that waits for a connection and fails would look like one whose response was lost.
    const connected = this.channel.getChannel().getConnectivityState(false) === connectivityState.READY;
    if (!this.reachable || !connected) return Rank.Unreachable;
    if (this.missedProbes) return Rank.Silent;
    const breakerOpen = this.#failures >= BREAKER_FAILURES && performance.now() < this.#openUntil;
    return breakerOpen || this.redundant || !this.topology.ready ? Rank.Avoided : Rank.Healthy;
  }

  record(error?: TranDBError): void {
    if (error && ["unavailable", "unknown", "overloaded"].includes(error.code)) {
      const excess = ++this.#failures - BREAKER_FAILURES;
      this.#openUntil = performance.now() + Math.min(BREAKER_MAX_MS, BREAKER_STEP_MS * (excess + 1));
    } else {
      this.#failures = this.missedProbes = 0;
    }
  }

  call<Q, R>(method: MethodDefinition<Q, R>, request: Q, deadline: Deadline, effect: Effect): Promise<R> {
    return new Promise((resolve, reject) => {
      deadline.check();
      const { signal } = deadline;
      const cancel = () => call.cancel();
      const call = this.channel.makeUnaryRequest(
        method.path,
        unchanged,
        method.responseDeserialize,
        serialize(method, request),
        this.metadata,
        { deadline: Date.now() + Math.ceil(deadline.remainingMs()) },
        (status, response) => {
          this.calls.delete(call);
          signal?.removeEventListener("abort", cancel);
          if (status && signal?.aborted) return reject(classify(deadline.error(), effect));

          const error = status ? fromStatus(status) : undefined;
          // A node that answers only probes must not close its breaker.
          if (method.path !== ClusterServiceService.getTopology.path) this.record(error);
          if (error) reject(classify(error, effect));
          else resolve(response as R);
        },
      );
      this.calls.add(call);
      signal?.addEventListener("abort", cancel);
    });
  }

  /** Cancels the calls in flight, and starts over with a new connection. */
  reset(): void {
    this.close();
    this.missedProbes = 0;
    this.channel = this.#open();
  }

  close(): void {
    this.reachable = false;
    for (const call of this.calls) call.cancel();
    this.channel.close();
  }
}
