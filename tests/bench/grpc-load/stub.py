"""The calls that a generated Python stub consists of."""

from collections.abc import Callable
from typing import Any

from trandb.v1 import kv_pb2 as pb

WORKERS = 64
VALUE = bytes(100)


def key(n: int) -> bytes:
    return b"bench/%d" % (n % 1000)


def stub_calls(dial: Callable[..., Any], addresses: list[str]) -> dict[str, Callable[[int], Any]]:
    channels = [dial(address, [("grpc.enable_http_proxy", 0), ("grpc.enable_retries", 0)]) for address in addresses]

    def methods(name: str, request: Any, response: Any) -> list[Any]:
        path = f"/trandb.v1.KvService/{name}"
        return [
            c.unary_unary(path, request.SerializeToString, response.FromString, _registered_method=True)
            for c in channels
        ]

    gets, puts = methods("Get", pb.GetRequest, pb.GetResponse), methods("Put", pb.PutRequest, pb.PutResponse)
    return {
        "stub-get": lambda n: gets[n % len(channels)](pb.GetRequest(key=key(n)), timeout=10),
        "stub-put": lambda n: puts[n % len(channels)](pb.PutRequest(key=key(n), value=VALUE), timeout=10),
    }
