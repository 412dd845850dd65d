import java.util.Map;
import org.flywaydb.core.Flyway;

/** Runs a command on the migrations in the working directory, and prints the number of pending ones before and after it. */
public class FlywaySteps {
    public static void main(String[] args) {
        var flyway = Flyway.configure()
            .dataSource(System.getenv("JDBC_URL"), null, null)
            // CREATE INDEX CONCURRENTLY would wait for the transaction that holds the lock.
            .configuration(Map.of("flyway.postgresql.transactional.lock", "false"))
            .locations("filesystem:migrations")
            .cleanDisabled(false)
            .load();
        int before = flyway.info().pending().length;
        if (args[0].equals("clean")) {
            flyway.clean();
        } else {
            flyway.migrate();
            flyway.validate();
        }
        System.out.println(before + " " + flyway.info().pending().length);
    }
}
