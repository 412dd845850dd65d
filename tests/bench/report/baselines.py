"""Rejects a run whose baselines disagree, which shows that the machine's speed has changed meanwhile."""

import statistics
from collections.abc import Iterator

from .results import OTHER_SYSTEMS, Result, Row

FACTOR_MAX = 1.25

# Sections that measure the same PostgreSQL servers as another one, with the prefix of their rows.
REPEATED = [
    ("sql_three_nodes", "sql_six_partitions", ""),
    ("sql_three_nodes", "sql_profile_guided", "three nodes, "),
    ("sql_one_node", "sql_profile_guided", "one node, "),
]


def agree(one: float, other: float) -> bool:
    return max(one, other) <= FACTOR_MAX * min(one, other)


def is_steady(row: Row) -> bool:
    """Whether most rounds of the baseline agree with their median."""
    median = statistics.median(row.theirs)
    return 2 * sum(agree(figure, median) for figure in row.theirs) > len(row.theirs)


def disagreements(results: dict[str, Result]) -> Iterator[str]:
    for section, result in results.items():
        for row in result.rows:
            if row.baseline in OTHER_SYSTEMS and not is_steady(row):
                yield f"{section}: {row.baseline}'s rounds of '{row.name}' are {', '.join(f'{figure:.4g}' for figure in row.theirs)}"

    for first, second, prefix in REPEATED:
        if second not in results:
            continue
        repeated = {row.name: statistics.median(row.theirs) for row in results[second].rows}
        for row in results[first].rows:
            one, other = statistics.median(row.theirs), repeated.get(prefix + row.name)
            if other is not None and not agree(one, other):
                yield f"{row.baseline}'s '{row.name}' is {one:.0f} in {first}, but {other:.0f} in {second}"
