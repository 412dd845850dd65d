import java.sql.DriverManager;
import java.util.Arrays;
import java.util.Map;
import java.util.Random;

/** Writes and reads a Blob and an hstore. The argument is a JDBC URL. */
public class LargeObjects {
    public static void main(String[] args) throws Exception {
        var bytes = new byte[50_000];
        new Random(1).nextBytes(bytes);
        try (var connection = DriverManager.getConnection(args[0])) {
            connection.setAutoCommit(false);
            var insert = connection.prepareStatement("INSERT INTO files VALUES (?, ?)");
            insert.setBlob(1, new java.io.ByteArrayInputStream(bytes));
            insert.setObject(2, Map.of("kind", "a \"b\""));
            insert.execute();
            connection.commit();

            connection.setReadOnly(true);
            var row = connection.createStatement().executeQuery("SELECT * FROM files");
            row.next();
            var blob = row.getBlob(1);
            System.out.println(blob.length() + " " + Arrays.equals(blob.getBinaryStream().readAllBytes(), bytes) + " " + row.getObject(2));
            connection.commit();
        }
    }
}
