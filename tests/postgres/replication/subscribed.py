"""A database on PostgreSQL, and its subscriber on TranDB."""

import contextlib

from tests.lab import eventually


class Pair:
    """Two databases with the same schema. The subscription and its slot have their name, and the publication is called everything."""

    def __init__(self, lab, *schema, postgres=None, cluster=None):
        self.name = f"db{next(lab.numbers)}"
        self.source = (postgres or lab.postgres).create_database(self.name)
        self.target = (cluster or lab.cluster).create_database(self.name)
        self.source.sql("CREATE PUBLICATION everything FOR ALL TABLES")
        self.both(*schema)

    def both(self, *statements):
        self.target.sql(*statements)
        self.source.sql(*statements)

    def create(self, options="enabled", publications="everything", connection=None):
        return f"CREATE SUBSCRIPTION {self.name} CONNECTION $${connection or self.source.url}$$ PUBLICATION {publications} WITH ({options})"

    @contextlib.contextmanager
    def subscribed(self, *arguments, **named):
        self.target.sql(self.create(*arguments, **named))
        yield
        self.target.sql(f"DROP SUBSCRIPTION {self.name}")
        assert not self.slot("true")

    def alter(self, *actions):
        self.target.sql(*(f"ALTER SUBSCRIPTION {self.name} {action}" for action in actions))

    def slot(self, condition):
        return self.source.sql(f"SELECT {condition} FROM pg_replication_slots WHERE slot_name = '{self.name}'") == [(True,)]

    def status(self, columns):
        return self.target.sql(f"SELECT {columns} FROM trandb_subscriptions JOIN pg_stat_subscription_stats USING (subid)")[0]

    def wait_for_error(self, text):
        self.target.wait_for(f"SELECT CASE WHEN strpos(last_error, $${text}$$) > 0 THEN '' ELSE last_error END FROM trandb_subscriptions", [("",)])

    def catch_up(self, may_fail=False):
        """Waits until the slot has passed all commits so far. Their rows must be visible from then on."""
        lsn = self.source.value("SELECT pg_logical_emit_message(true, 'test', '')::text")

        def has_passed():
            if not may_fail:
                errors, message = self.status("apply_error_count + sync_error_count, last_error")
                assert errors == 0, message
            return self.slot(f"confirmed_flush_lsn >= '{lsn}'")

        eventually("the subscriber", has_passed, 600)

    def agree(self, *tables, may_fail=False):
        self.catch_up(may_fail)
        for table in tables:
            query = f"SELECT left(r::text, 100), md5(r::text) FROM {table} r"
            expected, found = sorted(self.source.sql(query)), sorted(self.target.sql(query))
            assert found == expected, f"{table}: {len(found)} of {len(expected)} rows; {sorted(set(found) ^ set(expected))[:6]}"
