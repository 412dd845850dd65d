"""Measures one commit on one machine, and writes docs/benchmarks.md and the headline table of the README.

It needs an otherwise idle machine. Each section's result is saved when it finishes. The pages are written only if all sections
have results of the same programs, machine and settings, and if their baselines agree.
"""

import argparse
import datetime
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

import psycopg

from tests.bench.workloads import positive
from tests.lab import ROOT

from . import pages, provenance, results
from .context import PORTS, Run, wait_until_idle
from .sections import PROFILE_GUIDED, SECTIONS

SECONDS_MIN = 10


def absolute(text: str) -> Path:
    return Path(text).absolute()


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="just benchmarks", description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--programs", type=absolute, help="a directory with release builds of trandb-node, trandb and etcd-load")
    parser.add_argument("--profile-guided", type=absolute, help="also measure the programs of deploy/packaging/build in this directory")
    parser.add_argument("--rounds", type=positive, default=3, help="turns of each system")
    parser.add_argument("--seconds", type=positive, default=SECONDS_MIN, help="the duration of a turn; shorter only with --trial")
    parser.add_argument("--trial", action="store_true", help="test the sections with little data, and write the pages to --results")
    selection = parser.add_mutually_exclusive_group()
    selection.add_argument("--only", nargs="+", choices=SECTIONS, metavar="SECTION", help=f"measure some of {', '.join(SECTIONS)}")
    selection.add_argument("--resume", action="store_true", help="measure the sections that have no matching result")
    selection.add_argument("--render", action="store_true", help="only write the pages, from the saved results")
    parser.add_argument("--results", type=absolute, help="the directory of the results, if not target/benchmarks (benchmarks-trial)")
    parser.add_argument("--data", type=absolute, default=Path("/var/tmp"), help="a directory on the disk to measure")
    parser.add_argument("--postgres", type=absolute, default=Path("/usr/lib/postgresql/15/bin"), help="PostgreSQL's programs")
    parser.add_argument("--port", type=positive, default=21000, help=f"the first of {PORTS} ports")

    options = parser.parse_args()
    if options.seconds < SECONDS_MIN and not options.trial:
        parser.error(f"turns of less than {SECONDS_MIN} s are too noisy to publish")
    if PROFILE_GUIDED in (options.only or []) and not options.profile_guided:
        parser.error(f"{PROFILE_GUIDED} needs --profile-guided")
    options.results = options.results or ROOT / "target" / ("benchmarks-trial" if options.trial else "benchmarks")
    return options


def require_free_ports(first: int) -> None:
    """The load must never reach a server that this run did not start."""
    for port in range(first, first + PORTS):
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except (OSError, OverflowError) as error:
            sys.exit(f"port {port} is not available ({error}): choose others with --port")


def measure_section(section: str, run: Run, described: dict[str, str], directory: Path) -> bool:
    """Returns whether it succeeded. A failure does not stop the other sections."""
    print(f"\n=== {section}")
    results.result_file(directory, section).unlink(missing_ok=True)
    began = time.monotonic()
    try:
        os.sync()
        wait_until_idle(2)
        rows = SECTIONS[section](run)
        result = results.Result(described, datetime.date.today().isoformat(), time.monotonic() - began, rows)
        results.save(directory, section, result)
    except (SystemExit, AssertionError, OSError, psycopg.Error, subprocess.SubprocessError):
        traceback.print_exc(limit=-1)
        return False

    for row in rows:
        print(f"{row.name}: {'; '.join(cell for cell in pages.cells(row) if cell)}")
    print(f"=== {section} took {result.seconds:.0f} s")
    return True


def measure(options: argparse.Namespace) -> None:
    provenance.require_tools(options.postgres)
    require_free_ports(options.port)
    programs = options.programs or provenance.build()
    profile_guided = options.profile_guided or programs

    with tempfile.TemporaryDirectory(dir=options.data) as scratch:
        # All servers keep their data here, and PostgreSQL may run as another user.
        os.chmod(scratch, 0o711)
        tempfile.tempdir = scratch
        run = Run(programs, profile_guided, options.postgres, Path(scratch), options.port, options.rounds, options.seconds, options.trial)
        described = provenance.describe(run)

        def is_saved(section: str) -> bool:
            saved = results.load(options.results, section)
            return saved is not None and saved.provenance == described

        chosen = [section for section in options.only or SECTIONS if not (options.resume and is_saved(section))]
        if not options.only:
            for section in chosen:
                results.result_file(options.results, section).unlink(missing_ok=True)
        chosen = [section for section in chosen if section != PROFILE_GUIDED or options.profile_guided]
        failed = [section for section in chosen if not measure_section(section, run, described, options.results)]
    if failed:
        sys.exit(f"failed sections: {', '.join(failed)}; repeat them with --resume")


def main() -> None:
    options = parse_arguments()
    # These variables would change the settings of nodes, or the targets of clients.
    for name in [name for name in os.environ if name.startswith(("TRANDB_", "RACE_", "PG", "ETCD_", "OTEL_"))]:
        del os.environ[name]
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    if not options.render:
        measure(options)
    has_profile_guided = options.profile_guided or results.result_file(options.results, PROFILE_GUIDED).exists()
    sections = [section for section in SECTIONS if section != PROFILE_GUIDED or has_profile_guided]
    pages.write(results.load_run(options.results, sections), options.results)


try:
    main()
except OSError as failure:
    sys.exit(str(failure))
except KeyboardInterrupt:
    sys.exit("interrupted; continue with --resume")
