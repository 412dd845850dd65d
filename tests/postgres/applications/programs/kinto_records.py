import os
import sys

import kinto
import webtest

BACKENDS = "storage", "permission", "cache"
settings = {"multiauth.policies": "basicauth", "kinto.userid_hmac_secret": "test", "kinto.includes": "kinto.plugins.history"}
for backend in BACKENDS:
    settings[f"kinto.{backend}_backend"] = f"kinto.core.{backend}.postgresql"
    settings[f"kinto.{backend}_url"] = os.environ["DATABASE_URL"].replace("postgresql:", "postgresql+psycopg2:")
server = kinto.main({}, **settings)

if sys.argv[1] == "migrate":
    for backend in BACKENDS * 2:
        getattr(server.registry, backend).initialize_schema()
    sys.exit()

client = webtest.TestApp(server)
client.authorization = "Basic", ("owner", "secret")
records = "/v1/buckets/shop/collections/items/records"


def found(query):
    return [record["id"] for record in client.get(f"{records}?{query}").json["data"]]


assert all(client.get("/v1/__heartbeat__").json.values())
client.put_json("/v1/buckets/shop", {})
client.put_json("/v1/buckets/shop/collections/items", {})
for name, price, tags in [("tea", 4, ["hot"]), ("soup", 10, ["hot", "salty"]), ("ice", 3, [])]:
    version = client.put_json(f"{records}/{name}", {"data": {"price": price, "tags": tags}}).json["data"]["last_modified"]
assert found("min_price=4&_sort=-price") == ["soup", "tea"]
assert found('contains_any_tags=["salty","sweet"]') == ["soup"]
client.patch_json(f"{records}/tea", {"data": {"price": 5}, "permissions": {"read": ["system.Everyone"]}})
client.delete(f"{records}/ice")
assert found(f"_since={version}") == ["ice", "tea"]
assert len(client.get("/v1/buckets/shop/history").json["data"]) == 7
client.authorization = "Basic", ("visitor", "secret")
assert found("") == ["tea"]
client.authorization = "Basic", ("owner", "secret")
client.delete("/v1/buckets/shop")
