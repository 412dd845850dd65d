package trandb;

import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.Optional;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import trandb.v1.KvServiceGrpc;

/**
 * A lock's key, with the settings of the client that uses it.
 *
 * <p>The value is the fencing token in decimal digits, a space, and the holder's payload. All clients share the format.
 */
record LockKey(Cluster cluster, String keyspace, byte[] key, Duration timeout) {
  /** How often a waiter reads the key, and a failed renewal is repeated. */
  static final Duration POLL_INTERVAL = Duration.ofMillis(100);
  private static final Pattern TOKEN = Pattern.compile("([0-9]{1,20}) ");
  private static final int TOKEN_BYTES_MAX = 21;

  LockKey {
    key = key.clone();
  }

  static byte[] format(long token, byte[] payload) {
    byte[] prefix = (Long.toUnsignedString(token) + " ").getBytes(StandardCharsets.US_ASCII);
    return ByteBuffer.allocate(prefix.length + payload.length).put(prefix).put(payload).array();
  }

  static Optional<Leader> parse(byte[] value) {
    var match = TOKEN.matcher(new String(value, 0, Math.min(value.length, TOKEN_BYTES_MAX), StandardCharsets.US_ASCII));
    if (!match.lookingAt()) {
      return Optional.empty();
    }
    try {
      long token = Long.parseUnsignedLong(match.group(1));
      return Optional.of(new Leader(Arrays.copyOfRange(value, match.end(), value.length), token));
    } catch (NumberFormatException tooLarge) {
      return Optional.empty();
    }
  }

  /** Returns nothing if the lock is free. */
  Optional<Leader> holder() {
    var request = Op.getRequest(key).setKeyspace(keyspace).build();
    var deadline = new Deadline(timeout);
    return Entry.found(
            deadline.retry(() -> cluster.pick().call(KvServiceGrpc.getGetMethod(), request, deadline, Effect.NONE)))
        .map(found -> parse(found.value()).orElseThrow(() -> Errors.invalid("the key has a value that is not a lock")));
  }

  <T> T transact(Duration limit, TransactionBody<Transaction, T, RuntimeException> body) {
    var deadline = new Deadline(limit);
    return deadline.retry(() -> Transaction.runOnce(cluster, keyspace, Isolation.SERIALIZABLE, body, deadline));
  }

  /**
   * Repeats an attempt until it has a result, through any outage. A key taken with an unknown outcome expires.
   *
   * <p>The limit does not interrupt an attempt, which could leave the key taken without a holder.
   */
  static <T> T poll(Duration limit, String message, Supplier<Optional<T>> attempt) {
    var deadline = new Deadline(limit);
    while (true) {
      TranDbException failure = null;
      try {
        Optional<T> result = attempt.get();
        if (result.isPresent()) {
          return result.get();
        }
      } catch (TranDbException error) {
        if (!Errors.retryable(error) && !(error instanceof UnknownOutcomeException)) {
          throw error;
        }
        failure = error;
      }
      long pauseNanos = Math.min(POLL_INTERVAL.toNanos(), deadline.remainingNanos());
      if (pauseNanos == 0 || !Deadline.sleep(Duration.ofNanos(pauseNanos))) {
        String reason = Thread.currentThread().isInterrupted() ? "interrupted" : message;
        throw failure != null ? failure : Errors.of("unavailable", reason);
      }
    }
  }
}
