package trandb;

import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/**
 * A held lock: a key with a TTL that a thread renews until the lock is released or lost, or the client is closed.
 *
 * <p>A paused or partitioned holder can lose the lock before it notices. Protect writes with {@link #check}, or send
 * the {@link #token} to a resource that rejects tokens below the highest it has seen.
 */
public final class Lock implements AutoCloseable {
  // A holder gives up this long before the TTL ends. A key may expire early by half a second plus the clock skew.
  private static final Duration EXPIRY_MARGIN = Duration.ofSeconds(1);
  private static final Duration TTL_MIN = Duration.ofSeconds(2);
  // The same in all SDKs, and within the range of a Node.js timer.
  private static final Duration TTL_MAX = Duration.ofDays(24);
  private static final int RENEWALS_PER_TTL = 4;

  private final LockKey target;
  private final long token;
  private final Duration ttl;
  private final CountDownLatch ended = new CountDownLatch(1);
  /** Precedes the commit from which the TTL counts. */
  private volatile long writtenAtNanos = System.nanoTime();
  private volatile boolean released;

  private Lock(LockKey target, long token, Duration ttl) {
    this.target = target;
    this.token = token;
    this.ttl = ttl;
  }

  static Optional<Lock> tryAcquire(LockKey target, byte[] payload, Duration ttl) {
    if (ttl.compareTo(TTL_MIN) < 0 || ttl.compareTo(TTL_MAX) > 0) {
      throw Errors.invalid("the TTL of a lock must be 2 seconds to 24 days: " + ttl);
    }
    if (target.holder().isPresent()) {
      return Optional.empty();
    }

    Optional<Lock> taken = target.transact(target.timeout(), txn -> {
      if (txn.get(target.key()).isPresent()) {
        return Optional.empty();
      }
      // This commits only if no holder has committed since the snapshot, so successive holders' snapshots increase.
      var lock = new Lock(target, txn.snapshot(), ttl);
      txn.put(target.key(), LockKey.format(lock.token, payload), WriteOption.ttl(ttl));
      return Optional.of(lock);
    });
    if (taken.isPresent() && !taken.get().held()) {
      throw Errors.of("unavailable", "the lock was confirmed too late to be used");
    }
    taken.ifPresent(Lock::startRenewing);
    return taken;
  }

  static Lock acquire(LockKey target, byte[] payload, Duration ttl, Duration limit) {
    return LockKey.poll(limit, "the lock was not released within the timeout", () -> tryAcquire(target, payload, ttl));
  }

  /** The fencing token, which is greater than that of every earlier holder. */
  public long token() {
    return token;
  }

  /** False after a release, once a renewal finds the key deleted, or a second before an unrenewed lock expires. */
  public boolean held() {
    // The renewal may not have run since a pause of the process.
    if (remainingNanos() <= 0) {
      ended.countDown();
    }
    return ended.getCount() > 0;
  }

  /** Waits until {@link #held} is false. */
  public void waitLost() throws InterruptedException {
    ended.await();
  }

  /** The same, but returns false if the timeout ends first. */
  public boolean waitLost(Duration timeout) throws InterruptedException {
    return ended.await(TimeUnit.NANOSECONDS.convert(timeout), TimeUnit.NANOSECONDS) || !held();
  }

  /** Makes a serializable transaction commit only under this lock. Fails with condition_failed if it is lost. */
  public void check(Transaction txn) {
    read(txn);
  }

  /**
   * Fails with condition_failed if the lock was lost. After another error, the lock expires with its TTL.
   *
   * <p>An earlier interrupt does not cancel this call, so that interrupted work releases its lock.
   */
  public void release() {
    ended.countDown();
    if (released) {
      return;
    }

    boolean interrupted = Thread.interrupted();
    try {
      target.transact(target.timeout(), txn -> {
        read(txn);
        txn.delete(target.key());
        return null;
      });
      released = true;
    } finally {
      if (interrupted) {
        Thread.currentThread().interrupt();
      }
    }
  }

  /** The same as {@link #release}. */
  @Override
  public void close() {
    release();
  }

  /** Returns the key's value if it is still this lock's. */
  private byte[] read(Transaction txn) {
    return txn.getSerializable(target.keyspace(), target.key()).map(Entry::value)
        .filter(value -> LockKey.parse(value).filter(holder -> holder.token() == token).isPresent())
        .orElseThrow(() -> Errors.of("condition_failed", "the lock was lost"));
  }

  private void startRenewing() {
    Runnable stopListening = target.cluster().onClose(ended::countDown);
    var thread = new Thread(() -> {
      try {
        renewUntilLost();
      } catch (InterruptedException interrupted) {
        Thread.currentThread().interrupt();
      } finally {
        ended.countDown();
        stopListening.run();
      }
    }, "trandb-lock");
    thread.setDaemon(true);
    thread.start();
  }

  private void renewUntilLost() throws InterruptedException {
    while (!waitLost(untilRenewal())) {
      var remaining = Duration.ofNanos(Math.max(1, remainingNanos()));
      try {
        long renewedAtNanos = target.transact(Collections.min(List.of(target.timeout(), remaining)), this::renew);
        if (held()) {
          writtenAtNanos = renewedAtNanos;
        }
      } catch (TranDbException error) {
        // A renewal with an unknown outcome does not count.
        if (error.code().equals("condition_failed")) {
          return;
        }
      }
    }
  }

  private long renew(Transaction txn) {
    byte[] value = read(txn);
    long nowNanos = System.nanoTime();
    txn.put(target.key(), value, WriteOption.ttl(ttl));
    return nowNanos;
  }

  private Duration untilRenewal() {
    long dueNanos = writtenAtNanos + ttl.toNanos() / RENEWALS_PER_TTL - System.nanoTime();
    return Duration.ofNanos(Math.min(remainingNanos(), Math.max(LockKey.POLL_INTERVAL.toNanos(), dueNanos)));
  }

  private long remainingNanos() {
    return writtenAtNanos + ttl.minus(EXPIRY_MARGIN).toNanos() - System.nanoTime();
  }
}
