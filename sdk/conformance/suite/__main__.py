"""Runs the checks, and exits with 1 if any failed."""

import argparse
import os
import re
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

from .checks import (
    abandonment,
    documents,
    failover,
    history,
    keys,
    languages,
    locks,
    lost_replies,
    misuse,
    model,
    security,
    sql,
    stale_reads,
    streams,
)
from .cluster import program, running
from .install import ROOT, build
from .interpreter import Interpreter
from .run import Run

INTERPRETERS = {
    "python": "python/blocking.py",
    "asyncio": "python/asynchronous.py",
    "node": "node/interpreter.mjs",
    "go": "go/main.go",
    "java": "java/Interpreter.java",
}
EACH_SDK = [
    model.seeded_operations,
    keys.scans_and_feeds_span_pages_and_resume,
    keys.expiry_and_refusals,
    keys.conflicts_are_rerun,
    sql.large_loads_are_exact_and_atomic,
    sql.session_state_stays_out_of_the_pool,
    sql.failed_blocks_do_not_commit,
    sql.pool_is_bounded_and_replaces_dead_sessions,
    lost_replies.lost_key_writes_apply_once,
    failover.stalls_do_not_cancel_calls,
    abandonment.cancellations_release_everything,
    abandonment.killed_client_rolls_back,
]
# The Rust client runs SQL over the PostgreSQL protocol, with the types of tokio-postgres.
# Its stale reads are tested in tests/processes/grpc.
EACH_GRPC_SDK = [
    sql.further_types_round_trip,
    sql.parameters_keep_their_type,
    lost_replies.lost_sql_writes_apply_once,
    sql.results_are_bounded,
    lost_replies.unresolved_commits_have_an_id,
    stale_reads.stale_reads_are_near_and_consistent,
]
FULL_ONLY = [
    failover.stalls_do_not_cancel_calls,
    sql.results_are_bounded,
    lost_replies.unresolved_commits_have_an_id,
    documents.documented_lock_programs_run,
    locks.paused_lock_holders_are_fenced,
]
TOGETHER = {
    "steady": [
        locks.locks_refuse_and_fence,
        locks.languages_contend_for_one_lock,
        locks.elections_span_languages,
        locks.lock_waits_are_bounded,
        locks.elections_outlast_outages,
        locks.locks_are_renewed_until_lost,
        locks.lost_lock_replies_are_resolved,
        locks.paused_lock_holders_are_fenced,
        failover.clients_stay_with_their_cluster,
        documents.grpcurl_calls_every_service,
        documents.documented_programs_run,
        documents.tutorial_program_runs,
        documents.documented_lock_programs_run,
        misuse.mistakes_are_refused,
        languages.usual_values_are_parameters,
        languages.dropped_python_clients_end,
        languages.shaded_jar_connects,
        streams.open_feeds_leave_room_for_calls,
        # Last, because it ends the interpreters.
        locks.locks_of_killed_holders_expire,
    ],
    "faulty": [failover.calls_resume_on_discovered_nodes, history.histories_are_strictly_serializable],
    "secure": [security.the_wrong_port_names_the_right_one, security.largest_value_over_mutual_tls],
}

Case = tuple[Callable[..., None], list[Interpreter]]


def cases(kind: str, sdks: list[Interpreter], full: bool) -> list[Case]:
    result: list[Case] = []
    for sdk in sdks if kind == "steady" else []:
        checks = (EACH_GRPC_SDK if sdk.uses_grpc else []) + EACH_SDK
        result += [(check, [sdk]) for check in checks if full or check not in FULL_ONLY]
    return result + [(check, []) for check in TOGETHER[kind] if full or check not in FULL_ONLY]


def passes(run: Run, check: Callable[..., None], arguments: list[Interpreter]) -> bool:
    began, passed = time.monotonic(), True
    try:
        check(run, *arguments)
    except Exception:
        passed = False
        traceback.print_exc(file=sys.stdout)
        for sdk in [*run.sdks, run.observer]:
            sdk.kill()
    names = " ".join([check.__name__, *(sdk.name for sdk in arguments)])
    print(f"{'ok' if passed else 'FAILED'} {names} ({time.monotonic() - began:.1f} s)", flush=True)
    return passed


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/sdk", description=__doc__)
    parser.add_argument("form", choices=["test", "full"])
    parser.add_argument("--checks", default="", help="a regular expression that selects checks by name")
    parser.add_argument("--sdks", nargs="+", choices=[*INTERPRETERS, "rust"], default=[*INTERPRETERS, "rust"])
    options = parser.parse_args()
    full, results = options.form == "full", []
    # grpcio would log each handshake that a check makes fail.
    os.environ.setdefault("GRPC_VERBOSITY", "NONE")
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    with ExitStack() as cleanup:
        scratch = Path(cleanup.enter_context(tempfile.TemporaryDirectory(prefix="trandb-sdk-")))
        commands = {"rust": [str(program("examples/conformance"))]}
        for name in INTERPRETERS.keys() & {"python", *options.sdks}:
            commands[name] = build(scratch, ROOT / "sdk/conformance/interpreters" / INTERPRETERS[name])
        sdks, observer = (
            [Interpreter(name, commands[name]) for name in options.sdks],
            Interpreter("observer", commands["python"]),
        )
        for sdk in [*sdks, observer]:
            cleanup.callback(sdk.kill)

        for kind in TOGETHER:
            if selected := [case for case in cases(kind, sdks, full) if re.search(options.checks, case[0].__name__)]:
                with running(scratch / kind, steady=kind != "faulty", tls=kind == "secure") as cluster:
                    results += [passes(Run(full, scratch, cluster, sdks, observer), *case) for case in selected]

    print(f"{results.count(True)} passed, {results.count(False)} failed")
    return 0 if results and all(results) else 1


sys.exit(main())
