package trandb;

import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.Optional;

/** An election on one key: a lock whose holder publishes a value. An interrupt ends its waits. */
public final class Election {
  private static final Duration NO_TIMEOUT = ChronoUnit.CENTURIES.getDuration();

  private final LockKey target;

  Election(LockKey target) {
    this.target = target;
  }

  /** Waits until it is elected. Releasing the result resigns. */
  public Lock campaign(byte[] value, Duration ttl) {
    return campaign(value, ttl, NO_TIMEOUT);
  }

  /** The same, but fails with unavailable at the timeout. */
  public Lock campaign(byte[] value, Duration ttl, Duration timeout) {
    return Lock.acquire(target, value, ttl, timeout);
  }

  /** Returns the current leader. */
  public Optional<Leader> leader() {
    return target.holder();
  }

  /** Waits until the leader differs from the known one, and returns it. A term under 100 ms may be missed. */
  public Optional<Leader> changed(Optional<Leader> known) {
    return changed(known, NO_TIMEOUT);
  }

  /** The same, but fails with unavailable at the timeout. */
  public Optional<Leader> changed(Optional<Leader> known, Duration timeout) {
    return LockKey.poll(timeout, "the leader did not change within the timeout",
        () -> Optional.of(leader()).filter(current -> !known.equals(current)));
  }
}
