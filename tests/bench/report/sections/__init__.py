"""The sections, in the order of measurement. Each has a placeholder of its name in benchmarks.md.in."""

from collections.abc import Callable

from ..context import Run
from ..results import Row
from . import beyond_memory, key_value, metrics, operations, queries, resources, transactions, ycsb

# Measured only on request, because its build takes longer than all sections together.
PROFILE_GUIDED = "sql_profile_guided"

SECTIONS: dict[str, Callable[[Run], list[Row]]] = {
    "metrics": metrics.measure,
    "sql_three_nodes": lambda run: transactions.measure(run, 3),
    "sql_one_node": lambda run: transactions.measure(run, 1),
    "sql_six_partitions": lambda run: transactions.measure(run, 3, "--partitions=6", has_tpcc=False),
    PROFILE_GUIDED: transactions.measure_profile_guided,
    "beyond_memory": beyond_memory.measure,
    "ycsb": ycsb.measure,
    "resources": resources.measure,
    "queries": queries.measure,
    "operations": operations.measure,
    "key_value": key_value.measure,
}
