import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.ResultSetMetaData;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.Vector;
import site.ycsb.ByteIterator;
import site.ycsb.DB;
import site.ycsb.DBException;
import site.ycsb.Status;
import site.ycsb.StringByteIterator;

/**
 * Runs each YCSB operation as one prepared statement in autocommit mode, on the JDBC URL in the property {@code url}.
 * YCSB creates one instance for each thread. An SQL error ends that thread, and the benchmark with it.
 */
public final class SqlBinding extends DB {
    private final Map<String, PreparedStatement> statements = new HashMap<>();
    private Connection connection;

    @Override
    public void init() throws DBException {
        try {
            connection = DriverManager.getConnection(getProperties().getProperty("url"));
        } catch (SQLException error) {
            throw new DBException(error);
        }
    }

    @Override
    public void cleanup() throws DBException {
        try {
            connection.close();
        } catch (SQLException error) {
            throw new DBException(error);
        }
    }

    @Override
    public Status read(String table, String key, Set<String> fields, Map<String, ByteIterator> result) {
        Vector<HashMap<String, ByteIterator>> rows = new Vector<>();
        Status status = query(select(table, fields) + " WHERE ycsb_key = ?", List.of(key), rows);
        rows.forEach(result::putAll);
        return status;
    }

    @Override
    public Status scan(String table, String first, int count, Set<String> fields, Vector<HashMap<String, ByteIterator>> result) {
        return query(select(table, fields) + " WHERE ycsb_key >= ? ORDER BY ycsb_key LIMIT ?", List.of(first, count), result);
    }

    @Override
    public Status update(String table, String key, Map<String, ByteIterator> values) {
        return write("UPDATE " + table + " SET " + String.join(" = ?, ", values.keySet()) + " = ? WHERE ycsb_key = ?", values, key);
    }

    @Override
    public Status insert(String table, String key, Map<String, ByteIterator> values) {
        String columns = String.join(", ", values.keySet());
        return write("INSERT INTO " + table + " (" + columns + ", ycsb_key) VALUES (" + "?, ".repeat(values.size()) + "?)", values, key);
    }

    @Override
    public Status delete(String table, String key) {
        return write("DELETE FROM " + table + " WHERE ycsb_key = ?", Map.of(), key);
    }

    private static String select(String table, Set<String> fields) {
        return "SELECT " + (fields == null ? "*" : String.join(", ", fields)) + " FROM " + table;
    }

    private PreparedStatement prepare(String text) throws SQLException {
        if (!statements.containsKey(text)) {
            statements.put(text, connection.prepareStatement(text));
        }
        return statements.get(text);
    }

    private Status query(String text, List<Object> parameters, List<HashMap<String, ByteIterator>> result) {
        try {
            PreparedStatement statement = prepare(text);
            for (int index = 0; index < parameters.size(); index++) {
                statement.setObject(index + 1, parameters.get(index));
            }

            try (ResultSet rows = statement.executeQuery()) {
                ResultSetMetaData columns = rows.getMetaData();
                while (rows.next()) {
                    HashMap<String, ByteIterator> row = new HashMap<>();
                    for (int column = 1; column <= columns.getColumnCount(); column++) {
                        row.put(columns.getColumnLabel(column), new StringByteIterator(rows.getString(column)));
                    }
                    result.add(row);
                }
            }
            return result.isEmpty() ? Status.NOT_FOUND : Status.OK;
        } catch (SQLException error) {
            throw new IllegalStateException(text, error);
        }
    }

    /** The key is the last parameter. */
    private Status write(String text, Map<String, ByteIterator> values, String key) {
        try {
            PreparedStatement statement = prepare(text);
            int index = 1;
            for (ByteIterator value : values.values()) {
                statement.setString(index++, value.toString());
            }
            statement.setString(index, key);
            return statement.executeUpdate() == 1 ? Status.OK : Status.NOT_FOUND;
        } catch (SQLException error) {
            throw new IllegalStateException(text, error);
        }
    }
}
