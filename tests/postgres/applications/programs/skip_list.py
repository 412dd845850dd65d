"""The tests of another project's suite that do not run here, and the report of a run."""

import sys
import unittest
from pathlib import Path

LISTS = Path(__file__).resolve().parents[1] / "skipped"


def test_cases(suite):
    for test in suite:
        yield from test_cases(test) if isinstance(test, unittest.TestSuite) else [test]


class SkipList:
    """In the file, an unindented line is a reason. The indented lines below it name modules, classes or tests."""

    def __init__(self, suite_name):
        self.reasons = {}
        self.matched = set()
        self.skipped = 0

        reason = None
        for line in (LISTS / f"{suite_name}.txt").read_text().splitlines():
            if line.startswith(" "):
                assert reason, f"no reason to skip {line.strip()}"
                self.reasons[line.strip()] = reason
            else:
                reason = line

    def skips(self, test_id):
        names = [name for name in self.reasons if f"{test_id}.".startswith(f"{name}.")]
        if names:
            print(f"skipping {test_id}: {self.reasons[names[0]]}", file=sys.stderr)
            self.matched.update(names)
            self.skipped += 1
        return bool(names)

    def remove_from(self, suite):
        return unittest.TestSuite(test for test in test_cases(suite) if not self.skips(test.id()))

    def check_all_exist(self):
        if unknown := sorted(self.reasons.keys() - self.matched):
            sys.exit(f"the skip list names tests that do not exist: {' '.join(unknown)}")

    def report(self, result):
        """Prints the failed tests and the counts. Returns whether tests ran and none failed."""
        failures = [test for test, _ in result.failures + result.errors] + result.unexpectedSuccesses
        failed = sorted({getattr(test, "test_case", test).id() for test in failures})
        for name in failed:
            print(f"failed: {name}")

        # Skipped subtests and class fixtures are not counted in `testsRun`.
        skipped = sum(isinstance(test, unittest.TestCase) and not hasattr(test, "test_case") for test, _ in result.skipped)
        ran = result.testsRun - skipped
        print(f"{ran} tests ran, {len(failed)} failed; {self.skipped} skipped by our list, {skipped} by the suite")
        return ran > 0 and not failed
