"""Feeds at the limit of their connection."""

from ..cluster import running
from ..interpreter import request
from ..processes import equal
from ..run import Run

LIMIT = 2
FEEDS = 6 * LIMIT


def open_feeds_leave_room_for_calls(run: Run) -> None:
    """More feeds than a connection allows wait for a write of their own client, as a unary call or as a stream."""
    settings = {"TRANDB_LIMITS__IN_FLIGHT_PER_CONNECTION": str(LIMIT)}
    with running(run.scratch / "limited", size=1, steady=True, settings=settings) as cluster:
        for sdk in run.sdks:
            sdk.connect(cluster.addresses(sdk.port_offset))
            put = request("put", key="awaited", value="00")
            for write in put, request("transact", steps=[put], end="commit"):
                feed = request("watch", prefix="awaited", after=sdk.ok("put", key="start", value=""), count=1)
                *feeds, written = sdk.ok("parallel", requests=[*[feed] * FEEDS, write])
                assert all("ok" in response for response in [written, *feeds]), (sdk.name, written, feeds)
                equal([response["ok"][0][1] for response in feeds], [[["awaited", "00"]]] * FEEDS, sdk.name)
