import io.debezium.embedded.Connect;
import io.debezium.engine.DebeziumEngine;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.connect.data.Struct;

/** Prints change events until one contains the argument, and stores the offset of that one. */
public class DebeziumEvents {
    public static void main(String[] args) throws Exception {
        var settings = new Properties();
        settings.put("name", "shop");
        settings.put("topic.prefix", "shop");
        settings.put("connector.class", "io.debezium.connector.postgresql.PostgresConnector");
        settings.put("plugin.name", "pgoutput");
        settings.put("publication.autocreate.mode", "filtered");
        settings.put("skipped.operations", "none");
        settings.put("tombstones.on.delete", "false");
        settings.put("offset.storage.file.filename", "offsets");
        settings.put("offset.flush.interval.ms", "0");
        settings.put("database.hostname", System.getenv("PGHOST"));
        settings.put("database.port", System.getenv("PGPORT"));
        settings.put("database.user", System.getenv("PGUSER"));
        settings.put("database.password", System.getenv("PGPASSWORD"));
        settings.put("database.dbname", System.getenv("PGDATABASE"));

        var done = new CountDownLatch(1);
        var engine = DebeziumEngine.create(Connect.class).using(settings).notifying((events, committer) -> {
            for (var event : events) {
                if (done.getCount() == 0) return;
                var value = (Struct) event.value().value();
                var line = value.get("op") + " " + value.get("before") + " " + value.get("after");
                System.out.println(line.replace("Struct", ""));
                committer.markProcessed(event);
                committer.markBatchFinished();
                if (line.contains(args[0])) done.countDown();
            }
        }).using((succeeded, message, error) -> {
            if (done.getCount() == 0) return;
            new Exception(message, error).printStackTrace();
            Runtime.getRuntime().halt(1);
        }).build();
        new Thread(engine).start();
        done.await();
        engine.close();
        System.exit(0);
    }
}
