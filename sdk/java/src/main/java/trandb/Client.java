package trandb;

import com.google.protobuf.ByteString;
import io.grpc.MethodDescriptor;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import trandb.v1.BatchRequest;
import trandb.v1.DeleteRangeRequest;
import trandb.v1.GetOutcomeRequest;
import trandb.v1.IncrementRequest;
import trandb.v1.KvServiceGrpc;
import trandb.v1.SessionRequest;

/**
 * A connection to a TranDB cluster. Threads can share it, and interrupting a thread cancels its call.
 *
 * <p>A write is retried only if it surely had no effect. Otherwise it fails with {@link UnknownOutcomeException}.
 */
public final class Client implements AutoCloseable {
  private final Cluster cluster;
  private final Pool pool;
  private final String keyspace;
  private final Duration timeout;

  private Client(Cluster cluster, Pool pool, String keyspace, Duration timeout) {
    this.cluster = cluster;
    this.pool = pool;
    this.keyspace = keyspace;
    this.timeout = timeout;
  }

  /** Connects with the default options. */
  public static Client connect(String... addresses) {
    return connect(List.of(addresses), new Options());
  }

  /** Connects to the cluster to which most of the answering host:port addresses belong. */
  public static Client connect(List<String> addresses, Options options) {
    var cluster = new Cluster(options);
    cluster.connect(addresses, options.timeout);
    return new Client(cluster, new Pool(cluster, options), options.keyspace, options.timeout);
  }

  /** Returns a client with another timeout that shares this one's connections. */
  public Client withTimeout(Duration limit) {
    return new Client(cluster, pool, keyspace, limit);
  }

  /** Returns a client for another keyspace that shares this one's connections. */
  public Client withKeyspace(String name) {
    return new Client(cluster, pool, name, timeout);
  }

  /** Reads a key, linearizably. */
  public Optional<Entry> get(byte[] key) {
    var request = Op.getRequest(key).setKeyspace(keyspace).build();
    return Entry.found(call(KvServiceGrpc.getGetMethod(), request, Effect.NONE));
  }

  /** The same, with the key as UTF-8 text. */
  public Optional<Entry> get(String key) {
    return get(Values.utf8(key));
  }

  /** Reads a key from the replica nearest to the first healthy address, at most this far behind. */
  public Optional<Entry> get(byte[] key, Duration staleness) {
    var request = Op.getRequest(key).setKeyspace(keyspace).setStalenessMs(Staleness.of(staleness).millis()).build();
    var deadline = new Deadline(timeout);
    return Entry.found(
        deadline.retry(() -> cluster.pick(true).call(KvServiceGrpc.getGetMethod(), request, deadline, Effect.NONE)));
  }

  /** The same, with the key as UTF-8 text. */
  public Optional<Entry> get(String key, Duration staleness) {
    return get(Values.utf8(key), staleness);
  }

  /** Sets a key and returns its version. */
  public long put(byte[] key, byte[] value, WriteOption... options) {
    var request = Op.putRequest(key, value, options).setKeyspace(keyspace).build();
    return call(KvServiceGrpc.getPutMethod(), request, Effect.MAY_COMMIT).getVersion();
  }

  /** The same, with the key as UTF-8 text. */
  public long put(String key, byte[] value, WriteOption... options) {
    return put(Values.utf8(key), value, options);
  }

  /** Deletes a key and returns whether it existed. */
  public boolean delete(byte[] key, WriteOption... options) {
    var request = Op.deleteRequest(key, options).setKeyspace(keyspace).build();
    return call(KvServiceGrpc.getDeleteMethod(), request, Effect.MAY_COMMIT).hasPreviousVersion();
  }

  /** The same, with the key as UTF-8 text. */
  public boolean delete(String key, WriteOption... options) {
    return delete(Values.utf8(key), options);
  }

  /** Adds to a counter and returns the sum. A TTL applies only to a new key. */
  public long increment(byte[] key, long delta, WriteOption... options) {
    var request = IncrementRequest.newBuilder().setKeyspace(keyspace).setKey(ByteString.copyFrom(key)).setDelta(delta);
    WriteOption.apply(options, request::setCondition, request::setTtlMs);
    return call(KvServiceGrpc.getIncrementMethod(), request.build(), Effect.MAY_COMMIT).getValue();
  }

  /** The same, with the key as UTF-8 text. */
  public long increment(String key, long delta, WriteOption... options) {
    return increment(Values.utf8(key), delta, options);
  }

  /** Deletes a range atomically and returns the number of keys. */
  public long deleteRange(Range range) {
    var request = DeleteRangeRequest.newBuilder().setKeyspace(keyspace).setRange(range.message).build();
    return call(KvServiceGrpc.getDeleteRangeMethod(), request, Effect.MAY_COMMIT).getDeleted();
  }

  /** Iterates over one snapshot of a range. The timeout applies to each page. */
  public Cursor<Entry> scan(Scan scan) {
    var pages = new Resumable<>(cluster, KvServiceGrpc.getScanMethod(), scan.isStale());
    return scan.open(keyspace, request -> {
      var deadline = new Deadline(timeout);
      return deadline.retry(() -> pages.receive(request, deadline));
    }, pages::close);
  }

  /** Iterates over committed transactions, in commit order. */
  public Cursor<Event> watch(Watch watch) {
    return watch.open(cluster, keyspace, pool.database, timeout);
  }

  /** The same for a table, with its schema changes. Without them, one that alters existing rows ends the feed. */
  public Cursor<TableEvent> watchWithSchemaEvents(Watch watch) {
    return watch.withSchemaEvents().open(cluster, keyspace, pool.database, timeout, event -> event);
  }

  /** Runs operations in order, as one serializable transaction. */
  public BatchResult batch(List<Op> operations) {
    var request = BatchRequest.newBuilder();
    operations.forEach(operation -> request.addOperations(operation.message(keyspace)));
    var deadline = new Deadline(timeout);
    return deadline.retry(() -> Commits.batchOnce(cluster, request, deadline));
  }

  /** Runs the body in a serializable transaction and commits. It is rerun after a conflict or a lost node. */
  public <T, E extends Exception> T transact(TransactionBody<Transaction, T, E> body) throws E {
    return transact(Isolation.SERIALIZABLE, body);
  }

  /** The same, at another isolation level. */
  public <T, E extends Exception> T transact(Isolation level, TransactionBody<Transaction, T, E> body) throws E {
    var deadline = new Deadline(timeout);
    return deadline.retry(() -> Transaction.runOnce(cluster, keyspace, level, body, deadline));
  }

  /** Runs the body in a read-only transaction, on a snapshot like that of {@link Scan#staleness}. */
  public <T, E extends Exception> T transactStale(Duration staleness, TransactionBody<Transaction, T, E> body)
      throws E {
    var bound = Staleness.of(staleness);
    var deadline = new Deadline(timeout);
    return deadline.retry(() -> Transaction.runOnce(cluster, keyspace, Isolation.SNAPSHOT, bound, body, deadline));
  }

  /** Returns the outcome of a transaction or batch. */
  public Outcome outcome(String id) {
    var request = GetOutcomeRequest.newBuilder().setId(id).build();
    return Outcome.of(call(KvServiceGrpc.getGetOutcomeMethod(), request, Effect.NONE));
  }

  /** Waits for the lock on a key, or fails with unavailable at the timeout. Waiters are not served in order. */
  public Lock lock(byte[] key, Duration ttl) {
    return Lock.acquire(new LockKey(cluster, keyspace, key, timeout), new byte[0], ttl, timeout);
  }

  /** The same, with the key as UTF-8 text. */
  public Lock lock(String key, Duration ttl) {
    return lock(Values.utf8(key), ttl);
  }

  /** Takes the lock on a key, unless it is held. The TTL counts from its last renewal. */
  public Optional<Lock> tryLock(byte[] key, Duration ttl) {
    return Lock.tryAcquire(new LockKey(cluster, keyspace, key, timeout), new byte[0], ttl);
  }

  /** The same, with the key as UTF-8 text. */
  public Optional<Lock> tryLock(String key, Duration ttl) {
    return tryLock(Values.utf8(key), ttl);
  }

  /** Returns the election on a key. */
  public Election election(byte[] key) {
    return new Election(new LockKey(cluster, keyspace, key, timeout));
  }

  /** The same, with the key as UTF-8 text. */
  public Election election(String key) {
    return election(Values.utf8(key));
  }

  /** Runs and commits one statement, with parameters for $1, $2 and so on. */
  public Result execute(String sql, Object... parameters) {
    return Result.of(pool.run(Session.statement(sql, parameters), new Deadline(timeout), Effect.MAY_COMMIT));
  }

  /** Checks and describes a statement without running it. */
  public Statement prepare(String sql) {
    var request = SessionRequest.newBuilder().setPrepare(SessionRequest.Prepare.newBuilder().setSql(sql)).build();
    return new Statement(pool.run(request, new Deadline(timeout), Effect.NONE), values -> execute(sql, values));
  }

  /** Inserts all rows or none, and returns their number. The timeout applies to each message. */
  public long bulkInsert(Table table, Iterable<? extends List<?>> rows) {
    var load = new Load(table, rows);
    SessionRequest first = load.next();
    try (var lease = pool.start(first, new Deadline(timeout), load.effect())) {
      return load.more() ? lease.session().load(load, timeout) : lease.done().getRowCount();
    }
  }

  /** Like {@link #transact(TransactionBody)}, for SQL. */
  public <T, E extends Exception> T sqlTransact(TransactionBody<SqlTransaction, T, E> body) throws E {
    return sqlTransact(Isolation.SERIALIZABLE, body);
  }

  /** The same, at another isolation level. */
  public <T, E extends Exception> T sqlTransact(Isolation level, TransactionBody<SqlTransaction, T, E> body) throws E {
    var deadline = new Deadline(timeout);
    return deadline.retry(() -> SqlTransaction.runOnce(pool, level, body, deadline));
  }

  /** Opens a session outside the pool, for settings, temporary tables, cursors and advisory locks. */
  public Session session() {
    var deadline = new Deadline(timeout);
    return deadline.retry(() -> new Session(cluster.pick(), pool.database, timeout, deadline));
  }

  /** The same, on the first healthy address, with an initial value of {@code trandb.staleness}. */
  public Session session(Duration staleness) {
    var settings = Map.of("trandb.staleness", Staleness.of(staleness).millis() + "ms");
    var deadline = new Deadline(timeout);
    return deadline.retry(() -> new Session(cluster.pick(true), pool.database, settings, timeout, deadline));
  }

  /** Closes the connections, and cancels the calls in flight. */
  @Override
  public void close() {
    cluster.close();
  }

  private <Q, R> R call(MethodDescriptor<Q, R> method, Q request, Effect effect) {
    var deadline = new Deadline(timeout);
    return deadline.retry(() -> cluster.pick().call(method, request, deadline, effect));
  }
}
