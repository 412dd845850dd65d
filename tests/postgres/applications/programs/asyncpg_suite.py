"""Runs asyncpg's tests on the server in PGHOST and PGPORT: asyncpg_suite.py DIRECTORY [MODULE…]"""

import os
import sys
import unittest

from asyncpg._testbase import TestCaseMeta
from skip_list import SkipList, test_cases

# By default, a test that awaits a missing message hangs.
TestCaseMeta.TEST_TIMEOUT = 120


def main(directory, *modules):
    assert os.environ["PGHOST"], "without PGHOST, the suite would start PostgreSQL"
    skips = SkipList("asyncpg")
    suite = skips.remove_from(unittest.defaultTestLoader.discover(f"{directory}/tests"))

    # One test covers all built-in types, so the list names its samples by type.
    samples = sys.modules["test_codecs"].type_samples
    samples[:] = [sample for sample in samples if not skips.skips(f"type_samples.{sample[0]}")]
    skips.check_all_exist()

    if modules:
        suite = unittest.TestSuite(test for test in test_cases(suite) if test.id().startswith(modules))
    result = unittest.TextTestRunner(verbosity=2).run(suite)
    sys.exit(0 if skips.report(result) else 1)


if __name__ == "__main__":
    main(*sys.argv[1:])
