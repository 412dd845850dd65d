"""Adding and removing nodes."""

from common import refused, run, wait_for
from load import check_data, store_data, under_load
from release import Release

GUARD = "must be decommissioned first"


def _check_size(release: Release, size: int) -> None:
    wait_for("replicas on every node", lambda: all(member["replicas"] for member in release.members()))
    sizes = len(release.members()), len(release.ready()), len(release.uids("persistentvolumeclaims"))
    assert sizes == (size, size, size), f"members, ready pods and volumes: {sizes}"


def scale(release: Release) -> None:
    release.manual.run("Install")
    store_data(release)
    pods = release.uids("pods")
    with under_load(release, "3 to 5 to 3 to 5"):
        for block, size in ((0, 5), (1, 3), (0, 5)):
            release.manual.run("Scale", block)
            release.trandb("cluster", "rebalance")
            _check_size(release, size)
    assert pods.items() <= release.uids("pods").items(), "scaling restarted a pod"
    check_data(release)


def scale_guard(release: Release) -> None:
    release.install()
    release.upgrade("--set=replicas=4")
    claims = release.uids("persistentvolumeclaims")
    for replicas in (0, 3):
        refused(GUARD, run, "kubectl", "scale", "statefulset/trandb", f"--replicas={replicas}")
    refused(GUARD, run, "helm", "rollback", "trandb", "1")

    # A wrong user makes the decommissioning fail, also in a rollback to that revision.
    refused("trandb-decommission", release.upgrade, "--set=replicas=3,auth.adminUser=nobody")
    refused("trandb-decommission", run, "helm", "rollback", "trandb", "4")
    assert release.uids("persistentvolumeclaims") == claims and len(release.ready()) == 4

    release.manual.run("Uninstall")
    refused("set replicas=4", release.install)

    # The fifth pod never starts, so it never becomes a member.
    release.kubelet.held.add("trandb-4")
    release.install("--set=replicas=5", "--wait=hookOnly")
    wait_for("four nodes", lambda: len(release.ready()) == 4)
    release.manual.run("Scale", 1)
    _check_size(release, 3)

    # The annotation of the last scale-down does not permit another.
    run("kubectl", "scale", "statefulset/trandb", "--replicas=4")
    refused(GUARD, run, "kubectl", "patch", "statefulset/trandb", "-p", '{"spec": {"replicas": 3}}')


def rollback_guard(release: Release) -> None:
    release.install("--set=replicas=4")
    release.upgrade("--set=replicas=3")

    # The second revision decommissions only pod 3. Once there are more, a rollback to it must not touch that one either.
    release.kubelet.held.add("trandb-4")
    release.upgrade("--set=replicas=5", "--wait=hookOnly")
    wait_for("four nodes", lambda: len(release.ready()) == 4)
    refused(GUARD, run, "helm", "rollback", "trandb", "2")
    assert "decommission" not in run("kubectl", "get", "jobs") and len(release.members()) == 4


def plain_manifests(release: Release) -> None:
    release.manual.run("Without Helm")
    release.manual.run("Connect")
    run("kubectl", "scale", "statefulset/trandb", "--replicas=4")
    wait_for("four nodes", lambda: len(release.ready()) == 4)
    release.manual.run("Without Helm", 1)
    _check_size(release, 3)
