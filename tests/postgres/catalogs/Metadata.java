import java.lang.reflect.*;
import java.sql.*;
import java.util.*;

/** Calls every method of DatabaseMetaData. Prints a line for each value or row: the method, its arguments and the result. */
public class Metadata {
    static final List<String> SCHEMAS = List.of("public", "shop", "Mixed Case");
    static final Set<String> OF_ONE_TABLE = Set.of(
        "getBestRowIdentifier", "getColumnPrivileges", "getCrossReference", "getExportedKeys", "getImportedKeys", "getIndexInfo", "getPrimaryKeys");
    static final List<Object> CONSTANTS = List.of(0, 1, 2, 4, 8, 1003, 1004, 1005, 1007, 1008);

    /** Methods on objects begin with a catalog, a schema and a name. Null matches everything. */
    static List<?> choices(DatabaseMetaData meta, Method method, List<Object> earlier) throws SQLException {
        Class<?> type = method.getParameterTypes()[earlier.size()];
        if (type == boolean.class) return List.of(false, true);
        if (type == int.class) return method.getReturnType() == ResultSet.class ? List.of(0) : CONSTANTS;
        if (type == Class.class) return List.of(DatabaseMetaData.class);
        if (earlier.size() == 1) return SCHEMAS;
        if (earlier.size() != 2 || !OF_ONE_TABLE.contains(method.getName())) return Collections.singletonList(null);

        var names = new ArrayList<String>();
        var kinds = new String[] {"TABLE", "PARTITIONED TABLE", "VIEW", "MATERIALIZED VIEW"};
        try (var tables = meta.getTables(null, (String) earlier.get(1), null, kinds)) {
            while (tables.next()) names.add(tables.getString("TABLE_NAME"));
        }
        return names;
    }

    static void call(DatabaseMetaData meta, Method method, List<Object> args) throws Exception {
        if (args.size() < method.getParameterCount()) {
            for (Object choice : choices(meta, method, args)) {
                var longer = new ArrayList<>(args);
                longer.add(choice);
                call(meta, method, longer);
            }
            return;
        }
        String label = method.getName() + "\t" + args;
        try {
            print(label, method.invoke(meta, args.toArray()));
        } catch (InvocationTargetException failure) {
            print(label, failure.getCause());
        }
    }

    static void print(String label, Object result) throws SQLException {
        if (!(result instanceof ResultSet rows)) {
            System.out.println(label + field("result", result instanceof Wrapper ? result.getClass() : result));
            return;
        }
        var columns = rows.getMetaData();
        var types = new StringBuilder();
        for (int at = 1; at <= columns.getColumnCount(); at++) types.append(columns.getColumnLabel(at) + ":" + columns.getColumnType(at) + " ");
        System.out.println(label + field("columns", types));
        while (rows.next()) {
            var line = new StringBuilder(label);
            for (int at = 1; at <= columns.getColumnCount(); at++) line.append(field(columns.getColumnLabel(at), rows.getString(at)));
            System.out.println(line);
        }
    }

    static String field(String name, Object value) {
        return "\t" + name.toLowerCase() + "=" + String.valueOf(value).replaceAll("\\s", " ");
    }

    public static void main(String[] args) throws Exception {
        var methods = DatabaseMetaData.class.getMethods();
        Arrays.sort(methods, Comparator.comparing(Method::toString));
        try (var connection = DriverManager.getConnection(args[0])) {
            for (Method method : methods) call(connection.getMetaData(), method, List.of());
        }
    }
}
