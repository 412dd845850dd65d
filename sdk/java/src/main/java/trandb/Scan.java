package trandb;

import java.time.Duration;
import java.util.function.Function;
import trandb.v1.ScanRequest;
import trandb.v1.ScanResponse;

/** An immutable description of a scan, such as {@code Scan.of(range).reverse().limit(10)}. */
public final class Scan {
  private final ScanRequest message;

  private Scan(ScanRequest.Builder builder) {
    message = builder.build();
  }

  /** Reads a whole range in ascending order. */
  public static Scan of(Range range) {
    return new Scan(ScanRequest.newBuilder().setRange(range.message));
  }

  /** Reads in descending order. */
  public Scan reverse() {
    return new Scan(message.toBuilder().setReverse(true));
  }

  /** Limits the number of entries. Zero means no limit. */
  public Scan limit(long entries) {
    if (entries < 0) {
      throw Errors.invalid("the limit must not be negative");
    }
    return new Scan(message.toBuilder().setLimit(entries));
  }

  /** Reads the snapshot of a version or of a feed's cursor. Not allowed in a transaction. */
  public Scan at(long version) {
    return new Scan(message.toBuilder().setAt(version));
  }

  /** Accepts a snapshot that is at most this old, from the nearest replicas. Not allowed in a transaction. */
  public Scan staleness(Duration staleness) {
    return new Scan(message.toBuilder().setStalenessMs(Staleness.of(staleness).millis()));
  }

  boolean isStale() {
    return message.hasStalenessMs();
  }

  Cursor<Entry> open(String keyspace, Function<ScanRequest, ScanResponse> nextPage, Runnable release) {
    var request = message.toBuilder().setKeyspace(keyspace);
    return new Cursor<>(release, () -> {
      ScanResponse page = nextPage.apply(request.build());
      boolean more = !page.getCursor().isEmpty();
      request.setCursor(page.getCursor());
      if (message.getLimit() > 0) {
        more &= request.setLimit(request.getLimit() - page.getEntriesCount()).getLimit() > 0;
      }
      return new Cursor.Page<>(page.getEntriesList().stream().map(Entry::of).toList(), more);
    });
  }
}
