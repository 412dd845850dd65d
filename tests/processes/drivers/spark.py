"""Spark reads a table in parallel from all nodes at one snapshot, while transfers commit.

Arguments: the nodes' addresses. POSTGRES_JAR names the JDBC driver, if it is not Debian's.
"""

import functools
import itertools
import os
import sys
import threading

import psycopg
from pyspark.sql import DataFrame, SparkSession
from pyspark.sql.functions import count, sum_distinct
from pyspark.sql.functions import sum as total

ACCOUNTS = 30_000
nodes = sys.argv[1:]


def connect():
    return psycopg.connect(f"postgresql://trandb@{nodes[0]}/trandb", autocommit=True)


def transfer(is_done):
    """Moves money between the two ends of the table, which different Spark tasks read."""
    with connect() as connection:
        for number in itertools.takewhile(lambda _: not is_done.wait(0.01), itertools.cycle(range(100))):
            connection.execute(
                "UPDATE accounts SET balance = balance + CASE WHEN id < 100 THEN -1 ELSE 1 END WHERE id IN (%s, %s)",
                [number, ACCOUNTS - 1 - number],
            )


def read(spark, number, snapshot):
    start, end = (ACCOUNTS * bound // len(nodes) for bound in (number, number + 1))
    return spark.read.format("jdbc").load(
        url=f"jdbc:postgresql://{nodes[number]}/trandb",
        driver="org.postgresql.Driver",
        user="trandb",
        dbtable=f"(SELECT * FROM accounts WHERE id >= {start} AND id < {end}) AS part",
        partitionColumn="id",
        lowerBound=start,
        upperBound=end,
        numPartitions=4,
        sessionInitStatement=f"BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '{snapshot}'",
    )


with connect() as connection:
    connection.execute("CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL)")
    connection.execute("INSERT INTO accounts SELECT n, 100 FROM generate_series(0, %s - 1) AS n", [ACCOUNTS])
    (snapshot,) = connection.execute("SELECT pg_export_snapshot()").fetchone()

    is_done = threading.Event()
    threading.Thread(target=transfer, args=[is_done], daemon=True).start()
    os.environ["SPARK_LOCAL_IP"] = "127.0.0.1"
    spark = (
        SparkSession.builder.master("local[3]")
        .config("spark.ui.enabled", "false")
        .config("spark.driver.extraClassPath", os.environ.get("POSTGRES_JAR", "/usr/share/java/postgresql.jar"))
        .getOrCreate()
    )
    accounts = functools.reduce(DataFrame.union, (read(spark, number, snapshot) for number in range(len(nodes))))
    assert accounts.rdd.getNumPartitions() == 4 * len(nodes)
    found = tuple(accounts.agg(count("id"), total("balance"), sum_distinct("balance")).first())
    is_done.set()
    spark.stop()

    assert found == (ACCOUNTS, 100 * ACCOUNTS, 100), found
    (changed,) = connection.execute("SELECT count(*) FROM accounts WHERE balance <> 100").fetchone()
    assert changed > 0, "no transfer committed during the read"
