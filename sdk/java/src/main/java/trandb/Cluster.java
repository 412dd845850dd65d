package trandb;

import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.List;
import java.util.Set;
import java.util.StringJoiner;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Collectors;
import trandb.v1.ClusterServiceGrpc;
import trandb.v1.GetTopologyRequest;
import trandb.v1.GetTopologyResponse;

/** Cluster selection, discovery, failure detection and load balancing. */
final class Cluster {
  // A frozen node is detected after one interval and two timeouts.
  private static final Duration PROBE_INTERVAL = Duration.ofMillis(250);
  private static final Duration PROBE_TIMEOUT = Duration.ofSeconds(1);
  private static final int MISSES_WHILE_OTHERS_ANSWER = 2;
  // If no node answers, the client itself may be busy, and cancelling its calls gains little.
  private static final int MISSES_MAX = 20;
  // A first probe includes the handshake and the password check.
  private static final Duration CONNECT_TIMEOUT = Duration.ofSeconds(5);
  // Each refused login is audited.
  private static final Duration REFUSED_INTERVAL = Duration.ofSeconds(2);
  // How long silent addresses can delay the choice of a cluster.
  private static final Duration VOTE = Duration.ofSeconds(2);

  private final Dialer dialer;
  private final boolean discovery;
  private final List<Node> nodes = new ArrayList<>();
  private final Set<Runnable> closeListeners = ConcurrentHashMap.newKeySet();
  private int next;
  /** When the latest successful probe of any node was sent. */
  private long answeredAtNanos = System.nanoTime();
  private boolean closed;

  Cluster(Options options) {
    dialer = new Dialer(options);
    discovery = options.discovery;
  }

  void connect(List<String> addresses, Duration timeout) {
    if (addresses.isEmpty() || !addresses.stream().allMatch(address -> address.matches(".+:\\d+"))) {
      throw Errors.invalid("addresses must be host:port: " + addresses);
    }
    try {
      addresses.forEach(address -> add(address, true));
      var deadline = new Deadline(timeout);
      var patience = new Deadline(Collections.min(List.of(VOTE, timeout.dividedBy(2))));
      while (!pin(!patience.ended())) {
        if (deadline.ended() || !Deadline.sleep(Duration.ofMillis(5))) {
          throw unreachable();
        }
      }
    } catch (RuntimeException error) {
      close();
      throw error;
    }
  }

  /** Returns the next of the healthiest nodes. */
  Node pick() {
    return pick(false);
  }

  /** With near, returns the first of them in the order of the addresses. */
  synchronized Node pick(boolean near) {
    if (closed) {
      throw Errors.invalid("the client is closed");
    }
    int best = 0;
    var bestRank = Node.Rank.UNREACHABLE;
    for (int step = 0; step < nodes.size() && bestRank != Node.Rank.HEALTHY; step++) {
      int index = ((near ? 0 : next) + step) % nodes.size();
      var rank = nodes.get(index).rank();
      if (rank.compareTo(bestRank) < 0) {
        best = index;
        bestRank = rank;
      }
    }
    if (bestRank == Node.Rank.UNREACHABLE) {
      throw unreachable();
    }
    if (!near) {
      next = best + 1;
    }
    return nodes.get(best);
  }

  synchronized void close() {
    closed = true;
    nodes.forEach(node -> node.channel.shutdownNow());
    closeListeners.forEach(Runnable::run);
  }

  /** Runs the listener once the client is closed, unless the returned action was run. */
  synchronized Runnable onClose(Runnable listener) {
    if (closed) {
      listener.run();
    } else {
      closeListeners.add(listener);
    }
    return () -> closeListeners.remove(listener);
  }

  private synchronized TranDbException unreachable() {
    var reasons = new StringJoiner("; ", "no node is reachable (", ")");
    TranDbException cause = null;
    for (Node node : nodes) {
      cause = node.probeError;
      if (cause != null && Set.of("unauthenticated", "denied").contains(cause.code())) {
        return Errors.from(cause.details(), cause);
      }
      reasons.add(node.address + ": " + (cause == null ? "no response" : cause.details().getMessage()));
    }
    return Errors.from(Errors.builder("unavailable", reasons.toString()).build(), cause);
  }

  private synchronized boolean pin(boolean patient) {
    var answers = nodes.stream().filter(node -> node.reachable).map(node -> node.topology)
        .collect(Collectors.groupingBy(GetTopologyResponse::getClusterId));
    var votes = new ArrayList<>(answers.values());
    votes.sort(Comparator.comparingInt(vote -> -vote.size()));
    votes.addAll(List.of(List.of(), List.of()));
    long pending = nodes.stream().filter(node -> patient && !node.reachable && node.probeError == null).count();
    if (votes.get(0).size() <= votes.get(1).size() + pending) {
      if (pending == 0 && !answers.isEmpty()) {
        throw Errors.invalid("the addresses belong to different clusters: " + answers.keySet());
      }
      if (pending == 0 && !Errors.retryable(unreachable())) {
        throw unreachable();
      }
      return false;
    }

    var winner = votes.get(0).get(0);
    dialer.clusterId = winner.getClusterId();
    nodes.forEach(node -> node.reachable &= node.topology.getClusterId().equals(dialer.clusterId));
    discover(winner);
    return true;
  }

  private synchronized void add(String address, boolean configured) {
    if (closed || nodes.stream().anyMatch(node -> node.address.equals(address))) {
      return;
    }
    var node = new Node(address, configured, dialer.dial(address));
    nodes.add(node);
    var monitor = new Thread(() -> monitor(node), "trandb-probe-" + address);
    monitor.setDaemon(true);
    monitor.start();
  }

  private void discover(GetTopologyResponse topology) {
    if (!discovery) {
      return;
    }
    var covered = nodes.stream().filter(node -> node.configured && node.reachable)
        .map(node -> node.topology.getNodeId()).toList();
    var wanted = topology.getNodesList().stream().filter(peer -> !covered.contains(peer.getId()))
        .map(peer -> peer.getGrpcAddress()).filter(address -> !address.isEmpty()).toList();
    for (String address : wanted) {
      try {
        add(address, false);
      } catch (IllegalArgumentException malformed) {
        // An advertised name that Java rejects is as good as unreachable.
      }
    }
    nodes.forEach(node -> node.redundant = !node.configured && !wanted.contains(node.address));
  }

  private void monitor(Node node) {
    while (keep(node) && Deadline.sleep(probe(node))) {
      if (!node.reachable) {
        // The library's own delay grows to two minutes.
        node.channel.resetConnectBackoff();
      }
    }
    node.channel.shutdownNow();
  }

  private synchronized boolean keep(Node node) {
    if (node.redundant && !node.reachable) {
      nodes.remove(node);
      return false;
    }
    return !closed;
  }

  /** Returns the delay before the next probe. */
  private Duration probe(Node node) {
    long beganNanos = System.nanoTime();
    var deadline = new Deadline(node.reachable ? PROBE_TIMEOUT : CONNECT_TIMEOUT);
    try {
      var request = GetTopologyRequest.getDefaultInstance();
      answered(node, node.invoke(ClusterServiceGrpc.getGetTopologyMethod(), request, deadline), beganNanos);
      return PROBE_INTERVAL;
    } catch (TranDbException error) {
      node.probeError = Effect.NONE.classify(error);
      if (deadline.ended()) {
        missed(node, beganNanos);
        return Duration.ZERO;
      }
      if (node.probeError.code().equals("unavailable")) {
        node.reachable = false;
      }
      return error.code().equals("unauthenticated") ? REFUSED_INTERVAL : PROBE_INTERVAL;
    }
  }

  private synchronized void answered(Node node, GetTopologyResponse topology, long beganNanos) {
    boolean member = topology.getClusterId().equals(dialer.clusterId);
    node.topology = topology;
    node.probeError = null;
    node.missedProbes.set(0);
    node.reachable = member || dialer.clusterId == null;
    answeredAtNanos += Math.max(0, beganNanos - answeredAtNanos);
    if (member) {
      discover(topology);
    }
  }

  private synchronized void missed(Node node, long beganNanos) {
    int limit = answeredAtNanos - beganNanos > 0 ? MISSES_WHILE_OTHERS_ANSWER : MISSES_MAX;
    if (node.missedProbes.incrementAndGet() >= limit) {
      node.reachable = false;
      node.missedProbes.set(0);
      node.channel.shutdownNow();
      node.channel = dialer.dial(node.address);
    }
  }
}
