package trandb;

import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import trandb.v1.SessionRequest;
import trandb.v1.SessionResponse;
import trandb.v1.SqlServiceGrpc;
import trandb.v1.TransactionStatus;

/** A SQL session. It retries nothing, and a timeout or a lost node ends it. */
public final class Session implements AutoCloseable {
  final CallStream<SessionRequest, SessionResponse> stream;
  boolean idle = true;
  boolean hasState;
  long usedAtNanos;
  private final Duration timeout;

  Session(Node node, String database, Duration timeout, Deadline deadline) {
    this(node, database, Map.of(), timeout, deadline);
  }

  Session(Node node, String database, Map<String, String> settings, Duration timeout, Deadline deadline) {
    var open = SessionRequest.newBuilder()
        .setOpen(SessionRequest.Open.newBuilder().setDatabase(database).putAllSettings(settings));
    this.timeout = timeout;
    stream = new CallStream<>(node, SqlServiceGrpc.getSessionMethod());
    try {
      request(open.build(), deadline, Effect.NONE);
    } catch (TranDbException error) {
      close();
      throw error;
    }
  }

  /** Runs one statement. */
  public Result execute(String sql, Object... parameters) {
    return Result.of(request(statement(sql, parameters), new Deadline(timeout), Effect.MAY_COMMIT));
  }

  /** Like {@code Client.bulkInsert}. An exception from the rows ends the session. */
  public long bulkInsert(Table table, Iterable<? extends List<?>> rows) {
    return load(new Load(table, rows), timeout);
  }

  /** Ends the session, and rolls back an open transaction. */
  @Override
  public void close() {
    stream.close();
  }

  static SessionRequest statement(String sql, Object... parameters) {
    var execute = SessionRequest.Execute.newBuilder().setSql(Values.wellFormed(sql))
        .addAllParameters(Values.encodeRow(Arrays.asList(parameters)).getValuesList());
    return SessionRequest.newBuilder().setExecute(execute).build();
  }

  /** Sends the remaining messages of a load. */
  synchronized long load(Load load, Duration messageTimeout) {
    while (true) {
      SessionRequest message;
      try {
        message = load.next();
      } catch (RuntimeException | Error error) {
        // The protocol has no other way to abandon a load.
        close();
        throw error;
      }
      var done = request(message, new Deadline(messageTimeout), load.effect());
      if (!load.more()) {
        return done.getRowCount();
      }
    }
  }

  synchronized SessionResponse.Done request(SessionRequest request, Deadline deadline, Effect effect) {
    var whole = SessionResponse.Done.newBuilder();
    idle = false;
    var response = stream.exchange(request, deadline, effect);
    var columns = response.hasRows() ? response.getRows().getColumnsList() : response.getDone().getColumnsList();
    for (long size = 0; response.hasRows(); response = stream.receive(deadline, effect)) {
      size += response.getSerializedSize();
      if (size > CallStream.RESULT_BYTES_MAX) {
        close();
        String message = "the result exceeds " + CallStream.RESULT_BYTES_MAX + " bytes";
        throw effect.classify(Errors.unknown("too_large", message));
      }
      whole.addAllRows(response.getRows().getRowsList());
    }

    idle = response.getStatus() == TransactionStatus.TRANSACTION_STATUS_IDLE;
    hasState = response.getHasSessionState();
    usedAtNanos = System.nanoTime();
    if (response.hasError()) {
      throw effect.classify(Errors.from(response.getError(), null));
    }
    return whole.mergeFrom(response.getDone()).clearColumns().addAllColumns(columns).build();
  }

  /** Runs a statement without effect, and returns whether it succeeded. */
  boolean attempt(String sql, Deadline deadline) {
    try {
      request(statement(sql), deadline, Effect.NONE);
      return true;
    } catch (TranDbException error) {
      return false;
    }
  }
}
