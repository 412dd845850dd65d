package trandb;

import java.util.Optional;
import trandb.v1.KvServiceGrpc;
import trandb.v1.Operation;
import trandb.v1.OperationResult;
import trandb.v1.TransactRequest;
import trandb.v1.TransactResponse;

/** A key-value transaction. It sees its own writes. */
public final class Transaction {
  private final CallStream<TransactRequest, TransactResponse> stream;
  private final String keyspace;
  private final Deadline deadline;
  private String id;
  private long snapshot;
  private Isolation isolation;

  private Transaction(CallStream<TransactRequest, TransactResponse> stream, String keyspace, Deadline deadline) {
    this.stream = stream;
    this.keyspace = keyspace;
    this.deadline = deadline;
  }

  static <T, E extends Exception> T runOnce(
      Cluster cluster, String keyspace, Isolation isolation, TransactionBody<Transaction, T, E> body, Deadline deadline)
      throws E {
    return runOnce(cluster, keyspace, isolation, null, body, deadline);
  }

  /** With a staleness, which may be null, the transaction is read-only. */
  static <T, E extends Exception> T runOnce(
      Cluster cluster, String keyspace, Isolation isolation, Staleness staleness,
      TransactionBody<Transaction, T, E> body, Deadline deadline) throws E {
    try (var stream = new CallStream<>(cluster.pick(staleness != null), KvServiceGrpc.getTransactMethod())) {
      var txn = new Transaction(stream, keyspace, deadline);
      var begin = TransactRequest.Begin.newBuilder().setIsolation(isolation.message);
      if (staleness != null) {
        begin.setReadOnly(true).setStalenessMs(staleness.millis());
      }
      var begun = txn.request(TransactRequest.newBuilder().setBegin(begin)).getBegun();
      txn.id = begun.getId();
      txn.snapshot = begun.getAt();
      txn.isolation = isolation;
      T result = body.run(txn);

      try {
        txn.request(TransactRequest.newBuilder().setCommit(TransactRequest.Commit.getDefaultInstance()));
      } catch (UnknownOutcomeException lost) {
        Commits.resolve(cluster, txn.id, lost, deadline);
      }
      return result;
    }
  }

  /** Identifies the transaction to {@code Client.outcome}. */
  public String id() {
    return id;
  }

  /** Reads a key. */
  public Optional<Entry> get(byte[] key) {
    return Entry.found(operate(Op.get(key).message(keyspace)).getGet());
  }

  /** The same, with the key as UTF-8 text. */
  public Optional<Entry> get(String key) {
    return get(Values.utf8(key));
  }

  /** Locks a key until the transaction ends, and reads its latest value. */
  public Optional<Entry> getForUpdate(byte[] key) {
    var get = Op.getRequest(key).setKeyspace(keyspace).setForUpdate(true);
    return Entry.found(operate(Operation.newBuilder().setGet(get)).getGet());
  }

  /** The same, with the key as UTF-8 text. */
  public Optional<Entry> getForUpdate(String key) {
    return getForUpdate(Values.utf8(key));
  }

  /** Sets a key. A failed condition leaves the transaction open. */
  public void put(byte[] key, byte[] value, WriteOption... options) {
    operate(Op.put(key, value, options).message(keyspace));
  }

  /** The same, with the key as UTF-8 text. */
  public void put(String key, byte[] value, WriteOption... options) {
    put(Values.utf8(key), value, options);
  }

  /** Deletes a key. */
  public void delete(byte[] key, WriteOption... options) {
    operate(Op.delete(key, options).message(keyspace));
  }

  /** The same, with the key as UTF-8 text. */
  public void delete(String key, WriteOption... options) {
    delete(Values.utf8(key), options);
  }

  /** Iterates over a range. */
  public Cursor<Entry> scan(Scan scan) {
    return scan.open(keyspace, page -> operate(Operation.newBuilder().setScan(page)).getScan(), () -> {});
  }

  long snapshot() {
    return snapshot;
  }

  /** Reads a key of any keyspace, so that the commit fails if the key has changed. */
  Optional<Entry> getSerializable(String otherKeyspace, byte[] key) {
    if (isolation != Isolation.SERIALIZABLE) {
      throw Errors.invalid("only a serializable transaction can check a lock");
    }
    return Entry.found(operate(Op.get(key).message(otherKeyspace)).getGet());
  }

  private OperationResult operate(Operation.Builder operation) {
    return request(TransactRequest.newBuilder().setOperation(operation)).getResult();
  }

  private synchronized TransactResponse request(TransactRequest.Builder request) {
    for (int failures = 0; ; failures++) {
      var response = stream.exchange(request.build(), deadline, request.hasCommit() ? Effect.MAY_COMMIT : Effect.NONE);
      if (!response.hasError()) {
        return response;
      }
      // The transaction is still open, and a repeated lock request keeps its place in the queue.
      deadline.backOff(Errors.from(response.getError(), null), failures);
    }
  }
}
