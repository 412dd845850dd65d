import java.time.Duration;
import java.util.HexFormat;
import java.util.List;
import java.util.Locale;
import java.util.Optional;
import trandb.Client;
import trandb.Isolation;
import trandb.Leader;
import trandb.Lock;

/** The lock that was acquired last, and the leader that was read last. */
final class Locks {
  private Lock lock;
  private Optional<Leader> known = Optional.empty();

  Object run(Client db, Request r) {
    return switch (r.op()) {
      case "try_lock" -> db.tryLock(r.key(), Duration.ofMillis(r.ttlMs())).map(this::keep).orElse(null);
      case "wait_lock" -> keep(db.lock(r.key(), Duration.ofMillis(r.ttlMs())));
      case "campaign" -> keep(db.election(r.key()).campaign(r.bytes(), Duration.ofMillis(r.ttlMs())));
      case "leader" -> {
        known = db.election(r.key()).leader();
        yield format(known);
      }
      case "leader_changed" -> format(db.election(r.key()).changed(known));
      case "held" -> lock.held();
      case "wait_lost" -> waitLost();
      case "fenced_put" -> db.withKeyspace(r.keyspace())
          .transact(Isolation.valueOf(r.isolation().toUpperCase(Locale.ROOT)), txn -> {
            lock.check(txn);
            txn.put(r.key(), r.bytes());
            return null;
          });
      case "release" -> {
        lock.close();
        yield null;
      }
      default -> throw new IllegalArgumentException(r.op());
    };
  }

  private String keep(Lock acquired) {
    lock = acquired;
    return Long.toString(lock.token());
  }

  private Object waitLost() {
    try {
      lock.waitLost();
      return null;
    } catch (InterruptedException interrupted) {
      throw new IllegalStateException(interrupted);
    }
  }

  private static Object format(Optional<Leader> found) {
    return found.map(leader -> List.of(HexFormat.of().formatHex(leader.value()), Long.toString(leader.token())))
        .orElse(null);
  }
}
