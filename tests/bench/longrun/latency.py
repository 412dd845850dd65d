"""The share of requests that succeeded within a second, and the causes of the others."""

from collections import Counter

from .disks import SLOW
from .load import TARGET_SECONDS, Outcome
from .nodes import CAUSES, DISK_CAUSES, NODE_CAUSES, Fault

TARGET_PERCENT = 99.99
# Leaders and clients still move for a while after a node has become ready.
AFTERMATH_SECONDS = 5
# The p99 beside the hoarder, as a multiple of the usual one.
HOARDING_TARGET_FACTOR = 3


def cause_of(outcome: Outcome, faults: list[Fault]) -> str:
    """The latest fault that began before the request was due, unless it was over."""
    due = outcome.scheduled + min(outcome.seconds, TARGET_SECONDS)
    causes = (fault.cause for fault in reversed(faults) if fault.start <= due and outcome.scheduled <= fault.end + AFTERMATH_SECONDS)
    return next(causes, "no_fault")


def excuses(fault: Fault, outcome: Outcome) -> bool:
    """A disk fault excuses any error, and the loss of a node excuses those that an application retries. The hoarder excuses none."""
    end = fault.start + SLOW.recovery_target_seconds if fault.cause == SLOW.cause else fault.end + AFTERMATH_SECONDS
    overlaps = fault.start <= outcome.scheduled + outcome.seconds and outcome.started <= end
    return overlaps and (fault.cause in DISK_CAUSES or (fault.cause in NODE_CAUSES and not outcome.failed))


def unexcused_failures(outcomes: list[Outcome], faults: list[Fault]) -> list[Outcome]:
    return [outcome for outcome in outcomes if outcome.interrupted and not any(excuses(fault, outcome) for fault in faults)]


def percentile_ms(outcomes: list[Outcome], share: float) -> float:
    seconds = sorted(outcome.seconds for outcome in outcomes)
    return round(1000 * seconds[int(share * (len(seconds) - 1))], 1)


def figures(outcomes: list[Outcome], faults: list[Fault]) -> dict[str, float | bool]:
    by_cause: dict[str, list[Outcome]] = {cause: [] for cause in [*CAUSES, "no_fault"]}
    for outcome in outcomes:
        by_cause[cause_of(outcome, faults)].append(outcome)

    # Disk faults have targets of their own, which are longer than a second.
    judged = [outcome for cause, affected in by_cause.items() if cause not in DISK_CAUSES for outcome in affected]
    misses = [outcome for outcome in judged if outcome.missed()]
    percent = 100 * (1 - len(misses) / len(judged))
    result: dict[str, float | bool] = {
        "requests": len(outcomes),
        "requests_within_1s_percent": round(percent, 4),
        "target_percent": TARGET_PERCENT,
        "target_met": percent >= TARGET_PERCENT,
        "requests_missed": len(misses),
        "requests_failed": sum(outcome.failed for outcome in outcomes),
        "requests_failed_unexcused": len(unexcused_failures(outcomes, faults)),
        "requests_retried": sum(bool(outcome.errors) for outcome in outcomes),
    }

    for cause, affected in by_cause.items():
        result[f"missed_during_{cause}"] = sum(map(Outcome.missed, affected))
        result[f"latency_ms_max_during_{cause}"] = round(1000 * max((outcome.seconds for outcome in affected), default=0))

    by_interface = Counter(outcome.kind.partition("_")[0] for outcome in misses)
    result |= {f"missed_{interface}": by_interface[interface] for interface in ("sql", "kv")}

    for name, share in {"p50": 0.5, "p99": 0.99, "p99_9": 0.999, "p99_99": 0.9999, "max": 1}.items():
        result[f"latency_ms_{name}"] = percentile_ms(judged, share)

    if by_cause["hoarding"] and by_cause["no_fault"]:
        usual, beside = percentile_ms(by_cause["no_fault"], 0.99), percentile_ms(by_cause["hoarding"], 0.99)
        result["latency_ms_p99_without_hoarder"], result["latency_ms_p99_with_hoarder"] = usual, beside
        result["hoarding_target_met"] = beside <= HOARDING_TARGET_FACTOR * usual
    return result
