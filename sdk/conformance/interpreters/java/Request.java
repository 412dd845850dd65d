import com.google.gson.annotations.SerializedName;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Optional;
import trandb.Op;
import trandb.Options;
import trandb.Range;
import trandb.Scan;
import trandb.WriteOption;

/** One line of the interpreter protocol. Gson, which comes with gRPC, fills it. */
record Request(
    String op, String key, String value, @SerializedName("if") String condition, Long ttlMs, long delta,
    String prefix, String start, String end, boolean reverse, long limit, long after, int count, String id,
    String sql, List<List<String>> params, boolean ignoreError, Long cancelMs, Long stalenessMs,
    String table, List<String> columns, List<List<List<String>>> rows,
    List<Request> steps, List<Request> statements, List<Request> requests,
    List<String> addresses, boolean discovery, long timeoutMs, int poolSize,
    String keyspace, String database, String tlsDir, String user, String password, String token, String isolation) {

  Options settings() {
    var options = new Options().discovery(discovery).timeout(Duration.ofMillis(timeoutMs)).poolSize(poolSize);
    Optional.ofNullable(keyspace).ifPresent(options::keyspace);
    Optional.ofNullable(database).ifPresent(options::database);
    Optional.ofNullable(token).ifPresent(options::token);
    Optional.ofNullable(tlsDir).map(Path::of).ifPresent(options::tlsDirectory);
    return user == null ? options : options.user(user, password);
  }

  byte[] bytes() {
    return HexFormat.of().parseHex(value);
  }

  WriteOption[] options() {
    var options = new ArrayList<WriteOption>();
    if (ttlMs != null) {
      options.add(WriteOption.ttl(Duration.ofMillis(ttlMs)));
    }
    if (condition != null) {
      options.add(switch (condition) {
        case "present" -> WriteOption.ifPresent();
        case "absent" -> WriteOption.ifAbsent();
        default -> WriteOption.ifVersion(Long.parseLong(condition));
      });
    }
    return options.toArray(WriteOption[]::new);
  }

  Range range() {
    return prefix == null ? Range.all().from(start).before(end) : Range.prefix(prefix);
  }

  Duration staleness() {
    return stalenessMs == null ? null : Duration.ofMillis(stalenessMs);
  }

  Scan scan() {
    var scan = Scan.of(range()).limit(limit);
    if (stalenessMs != null) {
      scan = scan.staleness(staleness());
    }
    return reverse ? scan.reverse() : scan;
  }

  Op operation() {
    return switch (op) {
      case "get" -> Op.get(key);
      case "put" -> Op.put(key, bytes(), options());
      default -> Op.delete(key, options());
    };
  }

  Object[] parameters() {
    return SqlValues.parseRow(params).toArray();
  }
}
