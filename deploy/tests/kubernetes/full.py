"""Runs the chart on a local control plane. Logs go to target/kubernetes-logs."""

import argparse
import os
import shutil
import signal
import sys
import tempfile
import threading
import time
import traceback
from contextlib import ExitStack
from pathlib import Path
from unittest.mock import patch

from common import REPOSITORY, run
from manual import Manual
from release import Release
from scenarios import integrations, lifecycle, scaling, volumes
from standin import control_plane
from standin.image import Image
from standin.kubelet import Kubelet
from standin.network import Network

LOGS = REPOSITORY / "target/kubernetes-logs"
SCENARIOS = {
    "install": lifecycle.install,
    "failed-install": lifecycle.failed_install,
    "upgrade": lifecycle.upgrade,
    "reinstall": lifecycle.reinstall,
    "lost-volume": volumes.lost_volume,
    "lost-majority": volumes.lost_majority,
    "scale": scaling.scale,
    "scale-guard": scaling.scale_guard,
    "rollback-guard": scaling.rollback_guard,
    "plain-manifests": scaling.plain_manifests,
    "backup": integrations.backup,
    "monitoring": integrations.monitoring,
}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog=".ci/kubernetes full", description=__doc__)
    parser.add_argument("scenarios", nargs="*", metavar="SCENARIO", help=f"{', '.join(SCENARIOS)} (default: all)")
    parser.add_argument("--megabytes", type=int, default=400, help="data stored in the scenarios under load (default: %(default)s)")
    parser.add_argument("--rate", type=int, default=300, help="writes per second, at most (default: %(default)s)")
    parser.add_argument("--ignore-timing", action="store_true", help="report missed time limits without failing")
    parser.add_argument("--manual", type=Path, default=REPOSITORY / "docs/administration/deployment.md", help="the page whose commands are run")
    options = parser.parse_args()
    if unknown := set(options.scenarios) - set(SCENARIOS):
        parser.error(f"unknown scenarios: {', '.join(unknown)}")
    if os.getpid() != 1:
        parser.error("this changes mounts and interfaces, so it needs the namespaces that .ci/kubernetes creates")
    return options


def start_cluster(directory: Path, cleanup: ExitStack) -> Kubelet:
    programs, path = Path(os.environ["TRANDB_BIN_DIR"]), os.environ["PATH"]
    # The caller's proxies, credentials and Helm settings must not apply.
    os.environ.clear()
    os.environ.update(PATH=path, HOME=str(directory))
    os.umask(0o022)
    os.chdir(directory)
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir(parents=True)
    (directory / "logs").symlink_to(LOGS)
    shutil.copytree(REPOSITORY / "deploy/helm", directory / "deploy/helm")
    shutil.copytree(REPOSITORY / "deploy/kubernetes", directory / "deploy/kubernetes")

    image, network = Image(directory / "image", programs), Network(directory)
    kubelet = Kubelet(control_plane.start(directory, cleanup), image, network, directory)
    cleanup.enter_context(patch("threading.excepthook", abort))
    kubelet.start()
    cleanup.callback(kubelet.stop)
    return kubelet


def passes(name: str, release: Release) -> bool:
    print(name)
    started = time.monotonic()
    try:
        SCENARIOS[name](release)
        print(f"  passed in {time.monotonic() - started:.0f} s")
        passed = True
    except Exception:
        traceback.print_exc()
        print(run("kubectl", "get", "pods,jobs,pvc"))
        passed = False
    release.destroy()
    (LOGS / name).mkdir(exist_ok=True)
    for log in LOGS.glob("trandb-*.log"):
        log.rename(LOGS / name / log.name)
    return passed


def abort(failure: threading.ExceptHookArgs) -> None:
    """Ends the test when a thread of the stand-in fails."""
    traceback.print_exception(failure.exc_value)
    os.kill(os.getpid(), signal.SIGINT)


def main() -> None:
    options = parse_options()
    text = options.manual.read_text()
    with tempfile.TemporaryDirectory(prefix="trandb-kubernetes-", ignore_cleanup_errors=True) as directory, ExitStack() as cleanup:
        kubelet = start_cluster(Path(directory), cleanup)
        release = Release(kubelet, Manual(text, kubelet), options.megabytes, options.rate)
        failures = [name for name in options.scenarios or SCENARIOS if not passes(name, release)]
    if not options.scenarios:
        failures += [f"the manual's block {block} was not run" for block in sorted(release.manual.unused)]
    if not options.ignore_timing:
        failures += release.missed_limits
    if failures:
        sys.exit("\n  ".join([f"failed (logs in {LOGS}):", *failures]))


if __name__ == "__main__":
    main()
