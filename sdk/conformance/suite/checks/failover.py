"""Discovery, failure detection and the choice of a cluster."""

import itertools
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from ..cluster import running
from ..interpreter import Interpreter, connection, request, statement
from ..processes import PATIENCE_S, equal
from ..proxy import Proxy
from ..run import Run

RESUME_S = 3


def longest_pause(sdk: Interpreter, began: float, duration_s: float) -> float:
    """Returns the longest time between two rounds in which a write, a read and a statement all succeeded."""
    successes = [began]
    for n in itertools.count():
        key = f"failover/{sdk.name}/{n}"
        calls = [
            request("put", key=key, value="01"),
            request("get", key=key),
            request("execute", **statement("select 1")),
        ]
        responses = sdk.ok("parallel", requests=calls)
        if all("ok" in response for response in responses):
            successes.append(time.monotonic())
            if len(successes) > 3 and successes[-1] > began + duration_s:
                break
            time.sleep(0.05)
        assert time.monotonic() < began + PATIENCE_S, f"{sdk.name} does not resume: {responses}"
    return max(later - earlier for earlier, later in itertools.pairwise(successes))


def calls_resume_on_discovered_nodes(run: Run) -> None:
    pauses: list[float] = []
    for node, fault in itertools.product(range(3 if run.full else 1), [run.cluster.killed, run.cluster.frozen]):
        for sdk in run.sdks:
            # The client is given only the node that will fail.
            sdk.connect([run.addresses(sdk)[node]], discovery=True)
            longest_pause(sdk, time.monotonic(), 0)

        with fault(node), ThreadPoolExecutor(len(run.sdks)) as threads:
            began = time.monotonic()
            waits = {sdk.name: threads.submit(longest_pause, sdk, began, 4 if run.full else 0) for sdk in run.sdks}
        print(f"  {fault.__name__}:", ", ".join(f"{name} {wait.result():.2f} s" for name, wait in waits.items()))
        pauses += (wait.result() for wait in waits.values())
    assert not run.full or max(pauses) < RESUME_S, f"calls paused for {max(pauses):.2f} s"


def stalls_do_not_cancel_calls(run: Run, sdk: Interpreter) -> None:
    """Neither a stalled client nor its only node, frozen, is reason to give up on a call."""
    for discovery, process in (True, sdk.process), (False, run.cluster.nodes[0].process):
        sdk.connect(run.addresses(sdk)[:1], discovery=discovery)
        sdk.send(request("execute", **statement("select pg_sleep(4.5)")))
        time.sleep(0.5)
        process.send_signal(signal.SIGSTOP)
        time.sleep(3)
        process.send_signal(signal.SIGCONT)
        response = sdk.receive()
        assert "ok" in response, response


def clients_stay_with_their_cluster(run: Run) -> None:
    run.cluster.cli("put", "home", "1")
    with running(run.scratch / "foreign", size=1) as foreign:
        for sdk in run.sdks:
            ours, theirs = run.addresses(sdk), foreign.addresses(sdk.port_offset)
            # The vote counts only the nodes that answer in time.
            if run.full:
                sdk.fails("invalid", **connection(theirs + ours[:1]))
                sdk.connect(theirs + ours[:2])
                equal([sdk.value("home") for _ in range(6)], ["31"] * 6, sdk.name)

            with closing(Proxy(ours[:1])) as proxy:
                sdk.connect(proxy.addresses)
                proxy.targets = theirs
                proxy.disconnect()
                assert "error" in sdk.ask(request("get", key="home", cancel_ms=1000)), f"{sdk.name} changed clusters"
                proxy.targets = ours
                proxy.disconnect()
                equal(sdk.value("home"), "31", sdk.name)
