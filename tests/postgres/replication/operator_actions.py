"""An operator's actions and mistakes beside writers, in the chain PostgreSQL -> TranDB -> PostgreSQL. SEED and ROUNDS select a run.

After each action, a subscriber must have the acknowledged writes of its publisher, or have stopped with a message whose advice then works.
"""

import contextlib
import itertools
import os
import random
import re
import shutil
import subprocess
import threading

import psycopg

from tests.lab import eventually, main

# Writers fill `orders` upstream and `notes` in TranDB. The downstream server gets both.
TABLES = ["orders", "notes"]
SCHEMA = "".join(f"CREATE TABLE {table} (id bigint PRIMARY KEY, n int NOT NULL);" for table in TABLES)
PUBLISH = "CREATE PUBLICATION p FOR TABLE orders, notes"


class Writer:
    """Inserts rows, and counts them in row 0. `known` has those that must exist."""

    def __init__(self, database, table):
        self.database, self.table, self.known = database, table, set()
        self.ids, self.pause, self.stop = itertools.count(1), threading.RLock(), threading.Event()
        database.sql(f"INSERT INTO {table} VALUES (0, 0)")
        threading.Thread(target=self.run, daemon=True).start()

    def write(self, connection):
        with self.pause:
            row = next(self.ids)
            connection.execute(f"INSERT INTO {self.table} VALUES ({row}, 0); UPDATE {self.table} SET n = n + 1 WHERE id = 0")
            self.known.add(row)
            return row

    def run(self):
        while not self.stop.wait(0.1):
            with contextlib.suppress(psycopg.Error, IndexError), self.database.connect() as connection:
                while not self.stop.wait(0.1):
                    self.write(connection)

    def mark(self):
        """Writes a row. A subscriber that has it must have all earlier ones."""
        with self.database.connect() as connection:
            return self.write(connection)

    def rows(self, database):
        return database.sql(f"SELECT id, n FROM {self.table} ORDER BY id")

    def check(self, *subscribers):
        rows = self.rows(self.database)
        assert rows[0] == (0, len(rows) - 1) and self.known <= {row for row, _ in rows}, f"{self.table}: the publisher has lost a write"
        for subscriber in subscribers:
            found = self.rows(subscriber)
            assert found == rows, f"{self.table} at port {subscriber.port} differs: {sorted(set(found) ^ set(rows))[:9]}"


class Chain:
    def __init__(self, lab):
        self.lab, self.columns = lab, itertools.count()
        self.source, self.cluster, self.sink = lab.new_postgres(), lab.new_cluster(lab.size), lab.new_postgres(wal_retrieve_retry_interval=300)
        self.upstream, self.middle, self.downstream = self.source.admin, self.cluster.admin, self.sink.admin
        for database in self.upstream, self.middle, self.downstream:
            database.sql(SCHEMA)
        self.upstream.sql("CREATE PUBLICATION p FOR TABLE orders")
        self.middle.sql(PUBLISH)
        self.orders, self.notes = Writer(self.upstream, "orders"), Writer(self.middle, "notes")
        lab.callback(self.orders.stop.set)
        lab.callback(self.notes.stop.set)
        self.log_position = 0
        self.subscribe_middle()
        self.subscribe_downstream()

    def subscribe_middle(self):
        self.middle.sql(f"CREATE SUBSCRIPTION from_upstream CONNECTION '{self.upstream.url}' PUBLICATION p")

    def subscribe_downstream(self):
        hosts = ",".join(f"127.0.0.1:{port}" for port in self.cluster.ports)
        url = re.sub(r"@[^/]*", f"@{hosts}", self.middle.url)
        self.downstream.sql(f"CREATE SUBSCRIPTION from_middle CONNECTION '{url}' PUBLICATION p")

    @staticmethod
    def unsubscribe(subscriber, publisher, name):
        subscriber.sql(f"ALTER SUBSCRIPTION {name} DISABLE", f"ALTER SUBSCRIPTION {name} SET (slot_name = NONE)", f"DROP SUBSCRIPTION {name}")
        slots = f"FROM pg_replication_slots WHERE slot_name = '{name}'"
        publisher.wait_for(f"SELECT 1 {slots} AND active", [])
        publisher.sql(f"SELECT pg_drop_replication_slot(slot_name) {slots}")

    def has_row(self, database, table, row):
        return database.value(f"SELECT EXISTS (SELECT FROM {table} WHERE id = {row})")

    def add_missing_columns(self, publisher, subscriber):
        query = "SELECT table_name::text, column_name::text FROM information_schema.columns WHERE table_schema = 'public'"
        for table, column in set(publisher.sql(query)) - set(subscriber.sql(query)):
            subscriber.sql(f"ALTER TABLE {table} ADD {column} int")

    def settle_middle(self):
        """Follows the subscription's advice until it has caught up. Returns what was necessary."""
        row, remedies = self.orders.mark(), []

        def has_caught_up():
            state, error = self.middle.sql("SELECT state, coalesce(last_error, '') FROM trandb_subscriptions")[0]
            if state == "suspended":
                remedies.append("enable")
                self.middle.sql("ALTER SUBSCRIPTION from_upstream ENABLE")
            elif "column" in error:
                remedies.append("add column")
                self.add_missing_columns(self.upstream, self.middle)
            elif re.search("[Cc]opy the data again|create the subscription again", error):
                remedies.append("copy")
                self.unsubscribe(self.middle, self.upstream, "from_upstream")
                self.middle.sql("TRUNCATE orders")
                self.subscribe_middle()
            return self.has_row(self.middle, "orders", row)

        try:
            eventually("TranDB's subscription", has_caught_up, 120)
        except AssertionError:
            raise AssertionError(self.middle.sql("TABLE trandb_subscriptions")) from None
        return set(remedies)

    def settle_downstream(self):
        row, remedies = self.notes.mark(), []

        def has_caught_up():
            log = self.sink.logs()
            news, self.log_position = log[self.log_position :], len(log)
            if "missing replicated column" in news:
                remedies.append("add column downstream")
                self.add_missing_columns(self.middle, self.downstream)
            elif re.search('HINT: .*copy the tables again|slot "from_middle" does not exist', news):
                remedies.append("copy downstream")
                self.unsubscribe(self.downstream, self.middle, "from_middle")
                self.downstream.sql("TRUNCATE orders, notes")
                self.log_position = len(self.sink.logs())
                self.subscribe_downstream()
            is_ready = self.downstream.value("SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel")
            return is_ready and self.has_row(self.downstream, "notes", row)

        eventually("PostgreSQL's subscription", has_caught_up, 120)
        return set(remedies)

    def settle(self):
        with self.orders.pause, self.notes.pause:
            remedies = self.settle_middle() | self.settle_downstream()
            self.orders.check(self.middle, self.downstream)
            self.notes.check(self.downstream)
        return sorted(remedies)

    def write_a_little(self):
        for writer in self.orders, self.notes:
            for _ in range(5):
                writer.mark()

    def roll_back(self, server, writer, folders):
        """Returns a server to a copy of its files, after its subscribers have received later writes."""
        with writer.pause:
            server.kill()
            known = set(writer.known)
            for folder in folders:
                subprocess.run(["cp", "-a", folder, f"{folder}.copy"], check=True)
            server.start()
        self.write_a_little()
        self.settle()
        if server is self.sink:
            # Otherwise the slot just sends the lost transactions again.
            lsn = self.middle.value("SELECT pg_current_wal_lsn()::text")
            self.middle.wait_for(f"SELECT confirmed_flush_lsn >= '{lsn}' FROM pg_replication_slots WHERE slot_name = 'from_middle'")
        with writer.pause:
            server.kill()
            for folder in folders:
                shutil.rmtree(folder)
                os.rename(f"{folder}.copy", folder)
            if server is not self.sink:
                writer.known = known
            server.start()

    def node_folders(self):
        return [self.cluster.folder / f"node{node}" for node in range(len(self.cluster.ports))]


def kill(chain, dice):
    server = dice.choice([chain.source, chain.cluster, chain.sink])
    server.kill()
    server.start()


def add_column(chain, dice):
    """Only the first order is right."""
    table = dice.choice(TABLES)
    databases = [chain.downstream, chain.middle, chain.upstream][: 3 if table == "orders" else 2]
    statement = f"ALTER TABLE {table} ADD c{next(chain.columns)} int"
    for database in dice.choice([databases, databases[-1:]]):
        database.sql(statement)


def roll_back_upstream(chain, _dice):
    chain.roll_back(chain.source, chain.orders, [chain.source.data])


def roll_back_trandb(chain, _dice):
    chain.roll_back(chain.cluster, chain.notes, chain.node_folders())


def roll_back_downstream(chain, _dice):
    chain.settle()
    chain.roll_back(chain.sink, chain.notes, [chain.sink.data])


def restore(chain, _dice):
    backups = chain.lab.folder / f"backups{next(chain.lab.numbers)}"
    known = set(chain.notes.known)
    chain.cluster.trandb("backup", "create", backups)
    chain.write_a_little()
    with chain.notes.pause:
        chain.cluster.kill()
        for folder in chain.node_folders():
            shutil.rmtree(folder)
        chain.cluster.start()
        chain.cluster.trandb("restore", backups)
        chain.notes.known = known


def switch_over_and_back(chain, _dice):
    standby = chain.lab.new_cluster(1)
    credentials = ["--primary-user", "admin", "--primary-password-file", chain.cluster.folder / "password"]
    standby.trandb("standby", "start", f"127.0.0.1:{chain.cluster.native[0]}", "--plaintext", *credentials)
    standby.trandb("standby", "switchover", "--yes")
    with standby.admin.connect() as connection:
        chain.notes.write(connection)
    chain.cluster.trandb("standby", "switchover", "--yes")
    standby.kill()


def recreate_upstream_slot(chain, _dice):
    chain.middle.sql("ALTER SUBSCRIPTION from_upstream DISABLE")
    chain.upstream.wait_for("SELECT 1 FROM pg_replication_slots WHERE active", [])
    chain.write_a_little()
    chain.upstream.sql("SELECT pg_drop_replication_slot('from_upstream')", "SELECT pg_create_logical_replication_slot('from_upstream', 'pgoutput')")
    chain.middle.sql("ALTER SUBSCRIPTION from_upstream ENABLE")


def recreate_publication(chain, dice):
    database, create = dice.choice([(chain.upstream, "CREATE PUBLICATION p FOR TABLE orders"), (chain.middle, PUBLISH)])
    if dice.random() < 0.3:
        database.sql(f"DROP PUBLICATION p; {create}")
    else:
        database.sql("DROP PUBLICATION p")
        chain.write_a_little()
        database.sql(create)


def loop(chain, _dice):
    """The upstream server subscribes to its own rows. No write may return to it."""
    position = len(chain.source.logs())
    chain.add_missing_columns(chain.middle, chain.upstream)
    chain.upstream.sql(f"CREATE SUBSCRIPTION back CONNECTION '{chain.middle.url}' PUBLICATION p WITH (copy_data = false)")
    eventually("the refusal", lambda: "would return to their publisher" in chain.source.logs()[position:])
    chain.unsubscribe(chain.upstream, chain.middle, "back")
    chain.upstream.sql("TRUNCATE notes")


ACTIONS = [kill, kill, add_column, roll_back_upstream, roll_back_trandb, roll_back_downstream, restore, switch_over_and_back]
ACTIONS += [recreate_upstream_slot, recreate_publication, loop]


def subscribers_agree_or_say_why_not(lab):
    dice, rounds = random.Random(int(os.environ.get("SEED", "1"))), int(os.environ.get("ROUNDS", "100"))
    chain, actions = Chain(lab), []
    chain.settle()
    for number in range(rounds):
        actions = actions or dice.sample(ACTIONS, len(ACTIONS))
        action = actions.pop()
        print(f"round {number}: {action.__name__}", end="", flush=True)
        action(chain, dice)
        chain.write_a_little()
        print(f"; remedies: {chain.settle()}", flush=True)


if __name__ == "__main__":
    main([subscribers_agree_or_say_why_not])
