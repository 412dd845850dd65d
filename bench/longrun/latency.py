"""The share of requests that succeeded within a second, and the causes of the others."""

from collections import Counter

from .load import TARGET_SECONDS, Outcome
from .nodes import CAUSES, Fault

TARGET_PERCENT = 99.99
# Leaders and clients still move for a while after a node has become ready.
AFTERMATH_SECONDS = 5


def cause_of(outcome: Outcome, faults: list[Fault]) -> str:
    """The latest fault that began before the request was due, unless it was over."""
    due = outcome.scheduled + min(outcome.seconds, TARGET_SECONDS)
    causes = (fault.cause for fault in reversed(faults) if fault.start <= due and outcome.scheduled <= fault.end + AFTERMATH_SECONDS)
    return next(causes, "no_fault")


def figures(outcomes: list[Outcome], faults: list[Fault]) -> dict[str, float | bool]:
    misses = [outcome for outcome in outcomes if outcome.missed()]
    percent = 100 * (1 - len(misses) / len(outcomes))
    result: dict[str, float | bool] = {
        "requests": len(outcomes),
        "requests_within_1s_percent": round(percent, 4),
        "target_percent": TARGET_PERCENT,
        "target_met": percent >= TARGET_PERCENT,
        "requests_missed": len(misses),
        "requests_failed": sum(outcome.failed for outcome in outcomes),
        "requests_retried": sum(bool(outcome.errors) for outcome in outcomes),
    }

    by_cause: dict[str, list[Outcome]] = {cause: [] for cause in [*CAUSES, "no_fault"]}
    for outcome in outcomes:
        by_cause[cause_of(outcome, faults)].append(outcome)
    for cause, affected in by_cause.items():
        result[f"missed_during_{cause}"] = sum(map(Outcome.missed, affected))
        result[f"latency_ms_max_during_{cause}"] = round(1000 * max((outcome.seconds for outcome in affected), default=0))

    by_interface = Counter(outcome.kind.partition("_")[0] for outcome in misses)
    result |= {f"missed_{interface}": by_interface[interface] for interface in ("sql", "kv")}

    seconds = sorted(outcome.seconds for outcome in outcomes)
    for name, share in {"p50": 0.5, "p99": 0.99, "p99_9": 0.999, "p99_99": 0.9999, "max": 1}.items():
        result[f"latency_ms_{name}"] = round(1000 * seconds[int(share * (len(seconds) - 1))], 1)
    return result
