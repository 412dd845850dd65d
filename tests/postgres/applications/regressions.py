"""Faults that applications have shown, and that a script of one session cannot reproduce. Each test also runs on PostgreSQL."""

import struct

from tests.lab import main


def binary_copy_may_end_after_any_whole_row(lab):
    def copy(data):
        connection.pgconn.exec_(b"COPY counts FROM STDIN (FORMAT binary)")
        connection.pgconn.put_copy_data(data)
        connection.pgconn.put_copy_end()
        [result] = iter(connection.pgconn.get_result, None)
        return result.command_status

    data = b"PGCOPY\n\xff\r\n\0" + struct.pack("!iihii", 0, 0, 1, 4, 7)
    for server in lab.postgres, lab.cluster:
        with server.admin.connect() as connection:
            connection.execute("CREATE TABLE counts (n int)")
            connection.pgconn.nonblocking = 0
            assert [copy(data[:end]) for end in (5, 19, 27, 29)] == [b"", b"COPY 0", b"", b"COPY 1"]


def long_migration_at_repeatable_read_conflicts_only_on_rows(lab):
    for server in lab.postgres, lab.cluster:
        other = server.create_database("migrated")
        other.sql("CREATE TABLE items (id int PRIMARY KEY, n int)", "INSERT INTO items VALUES (1, 0)", "CREATE TABLE notes (id int PRIMARY KEY)")
        # These scans are more than a transaction tracks singly.
        begin = "BEGIN ISOLATION LEVEL REPEATABLE READ;" + "".join(f"SELECT FROM notes WHERE id > {-n};" for n in range(100)) + "TABLE items"
        with other.connect() as migration:
            migration.execute(begin)
            other.sql("ANALYZE items", "CREATE TABLE unrelated (n int)")
            migration.execute("ALTER TABLE items ADD note text; COMMIT")

            migration.execute(begin)
            other.sql("UPDATE items SET n = 1")
            assert migration.pgconn.exec_(b"UPDATE items SET n = 2 WHERE id = 1; COMMIT").error_field(ord("C")) == b"40001"


if __name__ == "__main__":
    main([binary_copy_may_end_after_any_whole_row, long_migration_at_repeatable_read_conflicts_only_on_rows])
