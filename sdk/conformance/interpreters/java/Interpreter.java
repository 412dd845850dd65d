import com.google.gson.FieldNamingPolicy;
import com.google.gson.GsonBuilder;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.function.BiFunction;
import java.util.function.Function;
import trandb.Client;
import trandb.Cursor;
import trandb.Entry;
import trandb.Result;
import trandb.Table;
import trandb.TranDbException;
import trandb.Transaction;
import trandb.TransactionBody;
import trandb.UnknownOutcomeException;
import trandb.Watch;

/** The conformance interpreter of the Java SDK. */
public final class Interpreter {
  private final ExecutorService threads = Executors.newCachedThreadPool();
  private final Locks locks = new Locks();
  private Client db;

  public static void main(String[] arguments) {
    var json = new GsonBuilder().serializeNulls()
        .setFieldNamingPolicy(FieldNamingPolicy.LOWER_CASE_WITH_UNDERSCORES).create();
    var output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    var interpreter = new Interpreter();
    try {
      new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).lines()
          .forEach(line -> output.println(json.toJson(interpreter.respond(json.fromJson(line, Request.class)))));
    } finally {
      interpreter.threads.shutdown();
    }
  }

  private Object respond(Request r) {
    var interrupt = r.cancelMs() == null ? null : CompletableFuture.runAsync(
        Thread.currentThread()::interrupt,
        CompletableFuture.delayedExecutor(r.cancelMs(), TimeUnit.MILLISECONDS, threads));
    try {
      return Collections.singletonMap("ok", run(r));
    } catch (UnknownOutcomeException error) {
      String id = error.transactionId().orElse("");
      return Map.of("error", "unknown", "sqlstate", error.sqlState(), "message", error.getMessage(), "id", id);
    } catch (TranDbException error) {
      return Map.of("error", error.code(), "sqlstate", error.sqlState(), "message", error.getMessage());
    } catch (IOException own) {
      return Map.of("error", "caller", "sqlstate", "");
    } finally {
      if (interrupt != null) {
        interrupt.join();
        Thread.interrupted();
      }
    }
  }

  private Object run(Request r) throws IOException {
    return switch (r.op()) {
      case "connect" -> {
        Optional.ofNullable(db).ifPresent(Client::close);
        db = Client.connect(r.addresses(), r.settings());
        yield null;
      }
      case "get" -> (r.staleness() == null ? db.get(r.key()) : db.get(r.key(), r.staleness()))
          .map(e -> List.of(hex(e.value()), Long.toString(e.version()), e.expiresAt() != 0)).orElse(null);
      case "put" -> Long.toString(db.put(r.key(), r.bytes(), r.options()));
      case "delete" -> {
        db.delete(r.key(), r.options());
        yield null;
      }
      case "increment" -> Long.toString(db.increment(r.key(), r.delta()));
      case "delete_range" -> db.deleteRange(r.range());
      case "scan" -> pairs(db.scan(r.scan()));
      case "watch" -> watch(r);
      case "batch" -> map(db.batch(map(r.steps(), Request::operation)).results(), Interpreter::value);
      case "transact" -> {
        TransactionBody<Transaction, Object, IOException> body =
            txn -> finish(r, Map.of("id", txn.id(), "results", map(r.steps(), s -> step(txn, s))));
        yield r.staleness() == null ? db.transact(body) : db.transactStale(r.staleness(), body);
      }
      case "outcome" -> db.outcome(r.id()).name().toLowerCase(Locale.ROOT);
      case "execute" -> SqlValues.table(db.execute(r.sql(), r.parameters()));
      case "prepare" -> SqlValues.table(db.prepare(r.sql()).execute(r.parameters()));
      case "bulk_insert" -> db.bulkInsert(new Table("", r.table(), r.columns()), map(r.rows(), SqlValues::parseRow));
      case "sql_transact" -> db.sqlTransact(txn -> finish(r, map(r.statements(), s -> statement(s, txn::execute))));
      case "session" -> {
        try (var session = r.staleness() == null ? db.session() : db.session(r.staleness())) {
          yield map(r.statements(), s -> statement(s, session::execute));
        }
      }
      case "relay" -> relay(r);
      case "parallel" -> map(
          map(r.requests(), s -> CompletableFuture.supplyAsync(() -> respond(s), threads)), CompletableFuture::join);
      default -> locks.run(db, r);
    };
  }

  private Object relay(Request r) {
    var rows = db.execute(r.statements().get(0).sql()).rows();
    try (var session = db.session()) {
      session.bulkInsert(Table.of(r.table()), rows);
    }
    return SqlValues.table(db.execute(r.statements().get(1).sql(), rows.get(0).toArray()));
  }

  private Object watch(Request r) {
    var events = new ArrayList<>();
    try (var feed = db.watch(Watch.prefix(r.prefix()).after(r.after()))) {
      while (events.size() < r.count()) {
        var event = feed.next();
        if (!event.changes().isEmpty()) {
          var changes = map(event.changes(), change -> pair(change.key(), change.value().orElse(null)));
          events.add(List.of(Long.toString(event.cursor()), changes));
        }
      }
    }
    return events;
  }

  private static Object step(Transaction txn, Request r) {
    Object result = null;
    switch (r.op()) {
      case "get" -> result = value(txn.get(r.key()));
      case "lock" -> result = value(txn.getForUpdate(r.key()));
      case "scan" -> result = pairs(txn.scan(r.scan()));
      case "put" -> txn.put(r.key(), r.bytes(), r.options());
      case "delete" -> txn.delete(r.key(), r.options());
      default -> txn.put(r.key(), HexFormat.of().parseHex(Objects.toString(value(txn.get(r.key())), "") + r.value()));
    }
    return result;
  }

  private static Object statement(Request r, BiFunction<String, Object[], Result> execute) {
    try {
      return SqlValues.table(execute.apply(r.sql(), r.parameters()));
    } catch (TranDbException error) {
      if (r.ignoreError()) {
        return null;
      }
      throw error;
    }
  }

  private static Object finish(Request r, Object result) throws IOException {
    if (r.end().equals("commit")) {
      return result;
    }
    if (r.end().equals("hold")) {
      System.out.println("{\"ok\": \"holding\"}");
      new CompletableFuture<>().completeOnTimeout(null, 1, TimeUnit.MINUTES).join();
    }
    throw new IOException("the closure failed");
  }

  private static Object pairs(Cursor<Entry> entries) {
    try (entries) {
      return map(entries, entry -> pair(entry.key(), entry.value()));
    }
  }

  private static Object pair(byte[] key, byte[] value) {
    return Arrays.asList(new String(key, StandardCharsets.UTF_8), hex(value));
  }

  private static String value(Optional<Entry> entry) {
    return hex(entry.map(Entry::value).orElse(null));
  }

  private static String hex(byte[] bytes) {
    return bytes == null ? null : HexFormat.of().formatHex(bytes);
  }

  private static <A, B> List<B> map(Iterable<A> items, Function<A, B> convert) {
    var all = new ArrayList<B>();
    items.forEach(item -> all.add(convert.apply(item)));
    return all;
  }
}
