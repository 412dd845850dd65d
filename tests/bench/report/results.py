"""The results of sections, and their files."""

import dataclasses
import json
import statistics
import sys
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

RATE_UNITS = ("/s", "/min")
OTHER_SYSTEMS = ("etcd", "Redis", "PostgreSQL")


@dataclass
class Row:
    """One measurement, with a figure for each round. Rates are better if higher, and all other units if lower."""

    name: str
    unit: str
    ours: list[float]
    baseline: str = ""
    theirs: list[float] = field(default_factory=list)

    @property
    def ratio(self) -> float:
        return statistics.median(self.ours) / statistics.median(self.theirs)

    @property
    def advantage(self) -> float:
        """Below 1 if the baseline is better."""
        return self.ratio if self.unit in RATE_UNITS else 1 / self.ratio


@dataclass
class Result:
    """`provenance` names the programs, the machine and the settings, and must be equal in all sections of a page."""

    provenance: dict[str, str]
    date: str
    seconds: float
    rows: list[Row]


def result_file(directory: Path, section: str) -> Path:
    return directory / f"{section}.json"


def save(directory: Path, section: str, result: Result) -> None:
    for row in result.rows:
        if row.baseline and not all(row.ours + row.theirs):
            sys.exit(f"{section}: a round of '{row.name}' failed: {row.ours} against {row.theirs}")

    directory.mkdir(parents=True, exist_ok=True)
    partial = directory / f"{section}.partial"
    partial.write_text(json.dumps(dataclasses.asdict(result), indent=1))
    partial.replace(result_file(directory, section))


def load(directory: Path, section: str) -> Result | None:
    if not result_file(directory, section).exists():
        return None
    fields = json.loads(result_file(directory, section).read_text())
    return Result(**fields | {"rows": [Row(**row) for row in fields["rows"]]})


def load_run(directory: Path, sections: Iterable[str]) -> dict[str, Result]:
    """Exits unless all sections have results of the same provenance."""
    found = {section: load(directory, section) for section in sections}
    results = {section: result for section, result in found.items() if result}
    if missing := [section for section in found if section not in results]:
        sys.exit(f"nothing was written: {directory} has no results of {', '.join(missing)}")

    (first, expected), *others = results.items()
    for section, result in others:
        for key, value in expected.provenance.items():
            if result.provenance.get(key) != value:
                sys.exit(f"nothing was written: {key} is '{value}' in {first}, but '{result.provenance.get(key)}' in {section}")
    return results
