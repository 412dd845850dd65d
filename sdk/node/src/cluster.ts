/** Cluster selection, discovery, failure detection and load balancing. */

import { setTimeout as sleep } from "node:timers/promises";
import { type Metadata, type MethodDefinition, status, type StatusObject } from "@grpc/grpc-js";
import { Deadline } from "./deadline.js";
import { type Effect, invalid, TranDBError } from "./errors.js";
import { ClusterServiceService, type GetTopologyResponse } from "./generated/trandb/v1/cluster.js";
import { Node, Rank } from "./node.js";
import type { Security } from "./options.js";

/** A frozen node is detected after one interval and two timeouts. */
const PROBE_INTERVAL_MS = 250;
const PROBE_TIMEOUT_MS = 1000;
const MISSES_WHILE_OTHERS_ANSWER = 2;
/** If no node answers, the client itself may be busy, and cancelling its calls gains little. */
const MISSES_MAX = 20;
/** A first probe includes the handshake and the password check. */
const CONNECT_TIMEOUT_MS = 5000;
/** Each refused login is audited. */
const REFUSED_INTERVAL_MS = 2000;
/** How long silent addresses can delay the choice of a cluster. */
const VOTE_MS = 2000;

export class Cluster {
  readonly #metadata: Metadata;
  #id = "";
  #nodes: Node[] = [];
  #next = 0;
  /** When the latest successful probe of any node was sent. */
  #answeredAt = 0;
  #closed = false;
  readonly #closeListeners = new Set<() => void>();

  constructor(
    private readonly security: Security,
    metadata: Metadata,
    private readonly discovery: boolean,
  ) {
    this.#metadata = metadata;
  }

  async connect(addresses: readonly string[], deadline: Deadline): Promise<void> {
    if (!addresses.length || !addresses.every((address) => /:\d+$/.test(address))) {
      throw invalid(`addresses must be host:port: ${JSON.stringify(addresses)}`);
    }
    const patience = new Deadline(Math.min(VOTE_MS, deadline.timeoutMs / 2));
    try {
      for (const address of addresses) this.#add(address.trim(), true);
      while (!this.#pin(patience.remainingMs() > 0)) {
        if (!deadline.remainingMs()) throw this.#unreachable();
        await sleep(5);
      }
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Returns the next of the healthiest nodes. With `near`, it is the first in the order of the addresses. */
  pick(near = false): Node {
    if (this.#closed) throw invalid("the client is closed");
    const first = near ? 0 : this.#next;
    let best: Node | undefined;
    for (let step = 0, bestRank = Rank.Unreachable; step < this.#nodes.length && bestRank !== Rank.Healthy; step++) {
      const index = (first + step) % this.#nodes.length;
      const rank = this.#nodes[index]?.rank() ?? Rank.Unreachable;
      if (rank < bestRank) {
        best = this.#nodes[index];
        bestRank = rank;
        if (!near) this.#next = index + 1;
      }
    }
    if (!best) throw this.#unreachable();
    return best;
  }

  call<Q, R>(
    method: MethodDefinition<Q, R>,
    request: NoInfer<Q>,
    deadline: Deadline,
    effect: Effect,
    near = false,
  ): Promise<R> {
    return deadline.retry(() => this.pick(near).call(method, request, deadline, effect));
  }

  close(): void {
    this.#closed = true;
    for (const node of this.#nodes.splice(0)) node.close();
    for (const listener of this.#closeListeners) listener();
  }

  /** Calls `listener` once the client is closed, unless the returned function was called. */
  onClose(listener: () => void): () => void {
    if (this.#closed) listener();
    else this.#closeListeners.add(listener);
    return () => this.#closeListeners.delete(listener);
  }

  #unreachable(): TranDBError {
    const refused = this.#nodes.find((node) => ["unauthenticated", "denied"].includes(node.probeError?.code ?? ""));
    const reasons = this.#nodes.map((node) => `${node.address}: ${node.probeError?.message ?? "no response"}`);
    return refused?.probeError ?? new TranDBError("unavailable", `no node is reachable (${reasons.join("; ")})`);
  }

  #pin(patient: boolean): boolean {
    const answers = this.#nodes.filter((node) => node.reachable).map((node) => node.topology);
    const votes = (answer?: GetTopologyResponse) => answers.filter((a) => a.clusterId === answer?.clusterId).length;
    const [winner, ...others] = answers.toSorted((a, b) => votes(b) - votes(a));
    const second = others.find((answer) => answer.clusterId !== winner?.clusterId);
    const pending = this.#nodes.filter((node) => patient && !node.reachable && !node.probeError).length;
    if (!winner || votes(winner) <= votes(second) + pending) {
      if (pending) return false;
      if (second)
        throw invalid(`the addresses belong to different clusters: ${winner?.clusterId} and ${second.clusterId}`);
      if (this.#unreachable().code !== "unavailable") throw this.#unreachable();
      return false;
    }

    this.#id = winner.clusterId;
    this.#metadata.set("trandb-cluster", this.#id);
    for (const node of this.#nodes) node.reachable &&= node.topology.clusterId === this.#id;
    this.#discover(winner);
    return true;
  }

  #add(address: string, configured: boolean): void {
    if (this.#nodes.some((node) => node.address === address)) return;
    const node = new Node(address, configured, this.security, this.#metadata);
    this.#nodes.push(node);
    void this.#monitor(node);
  }

  #discover({ nodes }: GetTopologyResponse): void {
    if (!this.discovery || this.#closed) return;
    const covered = this.#nodes.filter((node) => node.configured && node.reachable).map((node) => node.topology.nodeId);
    const wanted = nodes
      .filter((peer) => peer.grpcAddress && !covered.includes(peer.id))
      .map((peer) => peer.grpcAddress);
    for (const address of wanted) this.#add(address, false);
    for (const node of this.#nodes) node.redundant = !node.configured && !wanted.includes(node.address);
  }

  async #monitor(node: Node): Promise<void> {
    while (node.reachable || !node.redundant) {
      await sleep(await this.#probe(node), undefined, { ref: false });
      if (this.#closed) return;
    }
    this.#nodes = this.#nodes.filter((other) => other !== node);
    node.close();
  }

  /** Returns the delay before the next probe. */
  async #probe(node: Node): Promise<number> {
    const began = performance.now();
    const deadline = new Deadline(node.reachable ? PROBE_TIMEOUT_MS : CONNECT_TIMEOUT_MS);
    try {
      node.topology = await node.call(ClusterServiceService.getTopology, {}, deadline, "no effect");
      node.probeError = undefined;
      node.missedProbes = 0;
      node.reachable = ["", node.topology.clusterId].includes(this.#id);
      this.#answeredAt = Math.max(this.#answeredAt, began);
      if (this.#id === node.topology.clusterId) this.#discover(node.topology);
    } catch (error) {
      node.probeError = error instanceof TranDBError ? error : new TranDBError("internal", String(error));
      if ((node.probeError.cause as StatusObject | undefined)?.code === status.DEADLINE_EXCEEDED) {
        const limit = this.#answeredAt > began ? MISSES_WHILE_OTHERS_ANSWER : MISSES_MAX;
        if (++node.missedProbes >= limit && !this.#closed) node.reset();
        return 0;
      }
      if (node.probeError.code === "unavailable") node.reachable = false;
      if (node.probeError.code === "unauthenticated") return REFUSED_INTERVAL_MS;
    }
    return PROBE_INTERVAL_MS;
  }
}
