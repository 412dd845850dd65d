"""Cluster selection, discovery, failure detection and load balancing."""

import os
import threading
from collections import Counter
from collections.abc import Iterable
from time import monotonic

import grpc

from ._errors import Error
from ._node import HEALTHY, UNREACHABLE, Node
from ._options import Settings
from ._runtime import TOPOLOGY, Runtime
from .v1.cluster_pb2 import GetTopologyResponse

# A frozen node is detected after one interval and two timeouts.
PROBE_INTERVAL_S = 0.25
PROBE_TIMEOUT_S = 1.0
MISSES_WHILE_OTHERS_ANSWER = 2
# If no node answers, the client itself may be busy, and cancelling its calls gains little.
MISSES_MAX = 20
# A first probe includes the handshake and the password check.
CONNECT_TIMEOUT_S = 5.0
# Each refused login is audited.
REFUSED_INTERVAL_S = 2.0
# How long silent addresses can delay the choice of a cluster.
VOTE_S = 2.0


class Cluster:
    def __init__(self, runtime: Runtime, settings: Settings) -> None:
        self.runtime = runtime
        self.metadata = settings.metadata()
        self._settings = settings
        self._credentials: grpc.ChannelCredentials | None = None
        self._id = ""
        self._pid = os.getpid()
        # Guards changes of the nodes and their channels. It is never held across an await.
        self._lock = threading.Lock()
        self._nodes: tuple[Node, ...] = ()
        self._next = 0
        # When the latest successful probe of any node was sent.
        self._answered_at = 0.0
        self._closed = False
        self._abandoned = False

    async def connect(self, addresses: str | Iterable[str]) -> None:
        began, timeout = monotonic(), self._settings.timeout
        try:
            self._credentials = self._settings.credentials()
            for address in addresses.split(",") if isinstance(addresses, str) else addresses:
                if not address.strip().rpartition(":")[2].isdigit():
                    raise Error("invalid", f"an address must be host:port: {address!r}")
                self._add(address.strip(), configured=True)
            if not self._nodes:
                raise Error("invalid", "no address given")

            while not self._pin(patient=monotonic() < began + min(VOTE_S, timeout / 2)):
                if monotonic() >= began + timeout:
                    raise self._unreachable()
                await self.runtime.sleep(0.005)
        except BaseException:
            await self.close()
            raise

    def check_usable(self) -> None:
        if self._closed:
            raise Error("invalid", "the client is closed")
        if self._pid != os.getpid():
            raise Error("invalid", "a client cannot be used after a fork; connect in the child process")

    def pick(self, near: bool = False) -> Node:
        """Returns the next of the healthiest nodes. With `near`, it is the first in the order of the addresses."""
        self.check_usable()
        nodes, best, best_rank = self._nodes, 0, UNREACHABLE
        first = 0 if near else self._next % len(nodes)
        for index in range(first - len(nodes), first):
            rank = nodes[index].rank()
            if rank < best_rank:
                best, best_rank = index, rank
                if rank == HEALTHY:
                    break
        if best_rank == UNREACHABLE:
            raise self._unreachable()
        if not near:
            self._next = best + 1
        return nodes[best]

    async def close(self) -> None:
        if self._pid != os.getpid():
            return
        with self._lock:
            self._closed = True
        await self.runtime.close()
        for node in self._nodes:
            await node.channel.close()

    def abandon(self) -> None:
        """Makes the next probe close the cluster. The garbage collector calls this, perhaps while holding the lock."""
        self._abandoned = True

    def _unreachable(self) -> Error:
        for node in self._nodes:
            if node.probe_error and node.probe_error.code in ("unauthenticated", "denied"):
                return Error(node.probe_error.code, node.probe_error.message)
        reasons = (f"{n.address}: {n.probe_error.message if n.probe_error else 'no response'}" for n in self._nodes)
        return Error("unavailable", f"no node is reachable ({'; '.join(reasons)})")

    def _pin(self, patient: bool) -> bool:
        with self._lock:
            votes = Counter(node.topology.cluster_id for node in self._nodes if node.reachable)
            pending = sum(patient and not node.reachable and not node.probe_error for node in self._nodes)
            (winner, most), (other, second) = [*votes.most_common(2), ("", 0), ("", 0)][:2]
            if most <= second + pending:
                if not pending and most:
                    raise Error("invalid", f"the addresses belong to different clusters: {winner} and {other}")
                if not pending and (refusal := self._unreachable()).code != "unavailable":
                    raise refusal
                return False

            self._id = winner
            self.metadata += (("trandb-cluster", winner),)
            for node in self._nodes:
                node.reachable &= node.topology.cluster_id == winner
            self._discover(next(node.topology for node in self._nodes if node.reachable))
            return True

    def _add(self, address: str, configured: bool) -> None:
        if all(node.address != address for node in self._nodes):
            node = Node(address, self.runtime.channel(address, self._credentials), configured)
            self._nodes += (node,)
            self.runtime.spawn(self._monitor(node), "trandb-probe")

    def _discover(self, topology: GetTopologyResponse) -> None:
        if not self._settings.discovery or self._closed:
            return
        covered = {node.topology.node_id for node in self._nodes if node.configured and node.reachable}
        wanted = {peer.grpc_address for peer in topology.nodes if peer.grpc_address and peer.id not in covered}
        for address in wanted:
            self._add(address, configured=False)
        for node in self._nodes:
            node.redundant = not node.configured and node.address not in wanted

    async def _monitor(self, node: Node) -> None:
        while not self._closed and (node.reachable or not node.redundant):
            await self.runtime.sleep(await self._probe(node))
            if self._abandoned:
                await self.close()
        with self._lock:
            if self._closed:
                return
            self._nodes = tuple(other for other in self._nodes if other is not node)
        await node.channel.close()

    async def _probe(self, node: Node) -> float:
        """Returns the delay before the next probe."""
        began, timeout = monotonic(), PROBE_TIMEOUT_S if node.reachable else CONNECT_TIMEOUT_S
        try:
            topology = await node.channel.unary(TOPOLOGY, b"", timeout, self.metadata)
        except Error as error:
            node.probe_error = error
            if error._transport_status == grpc.StatusCode.DEADLINE_EXCEEDED:
                await self._missed(node, began)
                return 0
            if error.code in ("unavailable", "unknown"):
                with self._lock:
                    node.reachable = False
            return REFUSED_INTERVAL_S if error.code == "unauthenticated" else PROBE_INTERVAL_S

        with self._lock:
            node.topology, node.probe_error, node.missed_probes = topology, None, 0
            node.reachable = self._id in ("", topology.cluster_id)
            self._answered_at = max(self._answered_at, began)
            if self._id == topology.cluster_id:
                self._discover(topology)
        return PROBE_INTERVAL_S

    async def _missed(self, node: Node, began: float) -> None:
        with self._lock:
            node.missed_probes += 1
            limit = MISSES_WHILE_OTHERS_ANSWER if self._answered_at > began else MISSES_MAX
            if node.missed_probes < limit or self._closed:
                return
            node.reachable, node.missed_probes = False, 0
            dead, node.channel = node.channel, self.runtime.channel(node.address, self._credentials)
        await dead.close()
