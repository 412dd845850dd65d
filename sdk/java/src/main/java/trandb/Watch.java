package trandb;

import com.google.protobuf.ByteString;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;
import trandb.v1.KvServiceGrpc;
import trandb.v1.WatchRequest;
import trandb.v1.WatchResponse;

/** An immutable description of a change feed. Without a cursor, the feed starts when the iteration does. */
public final class Watch {
  // An idle feed is silent for this long, which does not count against the timeout.
  private static final Duration PROGRESS_INTERVAL = Duration.ofSeconds(1);

  private final WatchRequest message;

  private Watch(WatchRequest.Builder builder) {
    message = builder.build();
  }

  /** Follows the keys that begin with these bytes. */
  public static Watch prefix(byte[] prefix) {
    return new Watch(WatchRequest.newBuilder().setPrefix(ByteString.copyFrom(prefix)));
  }

  /** The same, with the prefix as UTF-8 text. */
  public static Watch prefix(String prefix) {
    return prefix(Values.utf8(prefix));
  }

  /** Follows a table. Keys and values are JSON objects. */
  public static Watch table(String name) {
    return new Watch(WatchRequest.newBuilder().setTable(name));
  }

  /** Resumes after a cursor. */
  public Watch after(long cursor) {
    return new Watch(message.toBuilder().setAfter(cursor));
  }

  Cursor<Event> open(Cluster cluster, String keyspace, String database, Duration timeout) {
    return open(cluster, keyspace, database, timeout, event -> new Event(event.cursor(), event.changes()));
  }

  Watch withSchemaEvents() {
    return new Watch(message.toBuilder().setSchemaEvents(true));
  }

  <T> Cursor<T> open(
      Cluster cluster, String keyspace, String database, Duration timeout, Function<TableEvent, T> convert) {
    var request = message.getTable().isEmpty()
        ? message.toBuilder().setKeyspace(keyspace)
        : message.toBuilder().setDatabase(database);
    var feed = new Resumable<>(cluster, KvServiceGrpc.getWatchMethod(), false);
    return new Cursor<>(feed::close, () -> {
      var deadline = new Deadline(timeout.plus(PROGRESS_INTERVAL));
      TableEvent event = deadline.retry(() -> assemble(feed, request.build(), deadline));
      request.setAfter(event.cursor());
      return new Cursor.Page<>(List.of(convert.apply(event)), true);
    });
  }

  private static TableEvent assemble(
      Resumable<WatchRequest, WatchResponse> feed, WatchRequest request, Deadline deadline) {
    var changes = new ArrayList<Event.Change>();
    for (long size = 0; size <= CallStream.RESULT_BYTES_MAX; ) {
      WatchResponse part = feed.receive(request, deadline);
      if (request.getSchemaEvents() && !part.getSchemaEvents()) {
        feed.close();
        throw Errors.of("invalid", "the node has no schema events: upgrade it");
      }
      part.getChangesList().forEach(change -> changes.add(Event.Change.of(change)));
      if (!part.getPartial()) {
        Optional<String> schema = part.hasSchema() ? Optional.of(part.getSchema()) : Optional.empty();
        return new TableEvent(part.getCursor(), changes, schema);
      }
      size += part.getSerializedSize();
    }
    feed.close();
    throw Errors.of("too_large", "a transaction exceeds " + CallStream.RESULT_BYTES_MAX + " bytes");
  }
}
