import java.io.StringReader;
import java.math.BigDecimal;
import java.sql.*;
import java.time.LocalDate;
import java.util.*;
import org.postgresql.PGConnection;

/** What programs in Java do with a database: JDBC. */
public class Program {
    static void same(Object found, Object wanted) {
        if (!Objects.equals(found, wanted)) throw new AssertionError(found + " instead of " + wanted);
    }

    /** Columns of all rows. */
    static List<String> all(ResultSet rows, String... columns) throws SQLException {
        List<String> all = new ArrayList<>();
        while (rows.next()) {
            StringJoiner row = new StringJoiner(" ");
            for (String column : columns) row.add(rows.getString(column));
            all.add(row.toString());
        }
        return all;
    }

    public static void main(String[] args) throws Exception {
        Connection db = DriverManager.getConnection("jdbc:postgresql://" + args[0] + "/trandb", "ada", "");
        Statement ask = db.createStatement();
        ask.execute("CREATE TABLE people (id serial PRIMARY KEY, name varchar(20) NOT NULL, born date, paid numeric(10, 2), tags text[], at timestamptz)");
        ask.execute("CREATE TABLE orders (id int PRIMARY KEY, who int REFERENCES people ON DELETE CASCADE)");
        ask.execute("CREATE INDEX people_name ON people (name)");

        Timestamp at = new Timestamp(1700000000000L);
        String insert = "INSERT INTO people (name, born, paid, tags, at) VALUES (?, ?, ?, ?, ?)";
        PreparedStatement put = db.prepareStatement(insert, Statement.RETURN_GENERATED_KEYS);
        for (int i = 0; i < 3; i++) {
            put.setString(1, "p" + i);
            put.setObject(2, LocalDate.of(1990 + i, 2, 3));
            put.setBigDecimal(3, new BigDecimal("1.5" + i));
            put.setArray(4, db.createArrayOf("text", new String[] {"a", "b" + i}));
            put.setTimestamp(5, at);
            put.addBatch();
        }
        put.executeBatch();
        same(all(put.getGeneratedKeys(), "id"), List.of("1", "2", "3"));

        // After some runs the driver prepares it on the server, and asks for binary values.
        PreparedStatement get = db.prepareStatement("SELECT * FROM people WHERE id = ?");
        for (int i = 0; i < 8; i++) {
            get.setInt(1, 2);
            ResultSet row = get.executeQuery();
            row.next();
            same(row.getObject("born", LocalDate.class), LocalDate.of(1991, 2, 3));
            same(row.getBigDecimal("paid"), new BigDecimal("1.51"));
            same(Arrays.toString((Object[]) row.getArray("tags").getArray()), "[a, b1]");
            same(row.getTimestamp("at"), at);
        }

        db.setAutoCommit(false);
        ask.setFetchSize(2);
        same(all(ask.executeQuery("SELECT id FROM people ORDER BY id"), "id").size(), 3);
        Savepoint before = db.setSavepoint("before");
        ask.execute("DELETE FROM people");
        db.rollback(before);
        db.commit();
        db.setAutoCommit(true);
        try {
            ask.execute("INSERT INTO people (name) VALUES (NULL)");
            throw new AssertionError("a name is needed");
        } catch (SQLException error) {
            same(error.getSQLState(), "23502");
        }

        DatabaseMetaData about = db.getMetaData();
        same(all(about.getTables(null, "public", "%", new String[] {"TABLE"}), "TABLE_NAME"), List.of("orders", "people"));
        same(all(about.getColumns(null, "public", "orders", "%"), "COLUMN_NAME", "TYPE_NAME"), List.of("id int4", "who int4"));
        same(all(about.getPrimaryKeys(null, "public", "people"), "COLUMN_NAME", "PK_NAME"), List.of("id people_pkey"));
        same(all(about.getIndexInfo(null, "public", "people", false, true), "INDEX_NAME", "COLUMN_NAME"),
            List.of("people_pkey id", "people_name name"));
        same(all(about.getImportedKeys(null, "public", "orders"), "PKTABLE_NAME", "FKCOLUMN_NAME"), List.of("people who"));
        same(ask.executeQuery("SELECT id FROM people").getMetaData().isAutoIncrement(1), true);

        var copy = db.unwrap(PGConnection.class).getCopyAPI();
        same(copy.copyIn("COPY orders FROM STDIN", new StringReader("1\t1\n2\t2\n")), 2L);
        ask.setQueryTimeout(1);
        try {
            ask.execute("SELECT count(*) FROM generate_series(1, 100000) a, generate_series(1, 100000) b");
            throw new AssertionError("that takes longer");
        } catch (SQLException error) {
            same(error.getSQLState(), "57014");
        }
        db.close();
    }
}
