package trandb;

import java.time.Duration;

/** The validated staleness of a read, rounded down to milliseconds. */
record Staleness(long millis) {
  private static final Duration MAX = Duration.ofMillis(Long.MAX_VALUE);

  static Staleness of(Duration staleness) {
    if (staleness.isNegative() || staleness.compareTo(MAX) > 0) {
      throw Errors.invalid("the staleness is negative or too large: " + staleness);
    }
    return new Staleness(staleness.toMillis());
  }
}
