package trandb;

import io.grpc.MethodDescriptor;

/** A server stream that the next receive reopens after a failure. */
final class Resumable<Q, R> {
  private final Cluster cluster;
  private final MethodDescriptor<Q, R> method;
  private final boolean near;
  private volatile CallStream<Q, R> stream;
  private boolean closed;

  Resumable(Cluster cluster, MethodDescriptor<Q, R> method, boolean near) {
    this.cluster = cluster;
    this.method = method;
    this.near = near;
  }

  R receive(Q request, Deadline deadline) {
    try {
      var current = stream;
      return current == null ? open().exchange(request, deadline, Effect.NONE) : current.receive(deadline, Effect.NONE);
    } catch (TranDbException error) {
      stream = null;
      throw error;
    }
  }

  private synchronized CallStream<Q, R> open() {
    if (closed) {
      throw Errors.invalid("the cursor is closed");
    }
    stream = new CallStream<>(cluster.pick(near), method);
    return stream;
  }

  synchronized void close() {
    var current = stream;
    closed = true;
    stream = null;
    if (current != null) {
      current.close();
    }
  }
}
