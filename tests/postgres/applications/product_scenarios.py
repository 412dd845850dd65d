"""Servers and libraries that install a schema of their own."""

from tests.lab import JAVA, PASSWORD, free_port, request, wait_for_http

from .application import PROGRAMS
from .migration_scenarios import write
from .scenarios import library


def flowable(app):
    for node, step in enumerate(["migrate", "use"]):
        app.run(*JAVA, PROGRAMS / "FlowableReview.java", step, node=node)


def jupyterhub(app):
    port = free_port()
    settings = {
        "db_url": app.url("postgresql+psycopg2", node=1),
        "bind_url": f"http://127.0.0.1:{port}",
        "hub_bind_url": f"http://127.0.0.1:{free_port()}",
        "authenticator_class": "null",
        "services": [{"name": "test", "api_token": PASSWORD}],
        "load_roles": [{"name": "admin", "services": ["test"]}],
    }
    proxy = {"api_url": f"http://127.0.0.1:{free_port()}", "auth_token": PASSWORD, "should_start": False}
    write(app, {"hub.json": {"JupyterHub": settings, "ConfigurableHTTPProxy": proxy}})
    app.variables = {"CONFIGPROXY_AUTH_TOKEN": PASSWORD}
    addresses = "--ip=127.0.0.1", f"--port={port}", "--api-ip=127.0.0.1", f"--api-port={proxy['api_url'].rsplit(':')[-1]}"
    app.start(app.installed / "node_modules/.bin/configurable-http-proxy", *addresses)
    wait_for_http(f"http://127.0.0.1:{port}/hub/health", app.start("jupyterhub", "-f", "hub.json"))

    def api(method, path, body=None, token=PASSWORD):
        return request(method, f"http://127.0.0.1:{port}/hub/api{path}", body, f"token {token}")

    api("POST", "/users", {"usernames": ["ada", "grace"]})
    api("POST", "/groups/course", {"users": ["ada", "grace"]})
    assert api("GET", "/user", token=api("POST", "/users/ada/tokens", {"expires_in": 3600})["token"])["groups"] == ["course"]
    assert [user["name"] for user in api("GET", "/users?state=inactive&name_filter=RAC&sort=-last_activity")] == ["grace"]
    api("DELETE", "/users/ada")
    assert api("GET", "/groups/course")["users"] == ["grace"]
    app.run("jupyterhub", "upgrade-db", f"--db={app.url('postgresql+psycopg2')}")


def parse_server(app):
    def api(method, path, **body):
        envelope = {"_method": method, "_ApplicationId": "test", "_MasterKey": PASSWORD}
        return request("POST", f"http://127.0.0.1:{port}/parse{path}", envelope | body)

    def names(where):
        return [found["name"] for found in api("GET", "/classes/Game", where=where, order="-score")["results"]]

    port = free_port()
    options = "--appId=test", f"--masterKey={PASSWORD}", f"--databaseURI={app.url('postgres')}", "--host=127.0.0.1", f"--port={port}"
    wait_for_http(f"http://127.0.0.1:{port}/parse/health", app.start(app.installed / "node_modules/.bin/parse-server", *options))
    api("POST", "/users", username="ada", password=PASSWORD)
    assert api("POST", "/login", username="ada", password=PASSWORD)["sessionToken"]
    chess = api("POST", "/classes/Game", name="Chess", score=1, tags=["board"], rules={"players": 2})["objectId"]
    api("POST", "/classes/Game", name="Playing cards", score=3, tags=["old"])
    changes = {"score": {"__op": "Increment", "amount": 4}, "tags": {"__op": "AddUnique", "objects": ["old", "board"]}, "rules.clock": True}
    api("PUT", f"/classes/Game/{chess}", **changes)
    assert names({"tags": {"$in": ["old"]}}) == ["Chess", "Playing cards"]
    assert names({"tags": {"$all": ["old", "board"]}, "rules.players": 2, "name": {"$regex": "^Ch"}}) == ["Chess"]
    assert names({"name": {"$text": {"$search": {"$term": "card"}}}}) == ["Playing cards"]
    api("DELETE", f"/classes/Game/{chess}")
    assert api("GET", "/classes/Game", count=1, limit=0, where={"score": {"$gt": 0}})["count"] == 1


def trac(app):
    port = free_port()
    app.run("trac-admin", "site", "initenv", "Garden", app.url("postgres"))
    app.run("trac-admin", "site", "config", "set", "trac", "database", app.url("postgres", node=1))
    app.run("python", PROGRAMS / "trac_tickets.py")
    app.run("trac-admin", "site", "milestone", "rename", "milestone1", "spring")
    site = f"http://127.0.0.1:{port}"
    wait_for_http(site, app.start("tracd", "--single-env", "--hostname=127.0.0.1", f"--port={port}", "site"))
    for page in "ticket/1", "query?milestone=spring", "search?q=hose&noquickjump=1", "timeline", "report/1", "report/3", "report/6":
        assert "Water the roses" in request("GET", f"{site}/{page}"), page


def tryton(app):
    write(app, {"admin-password": PASSWORD})
    app.variables = {"TRYTONPASSFILE": "admin-password", "TRYTOND_DATABASE__URI": app.url().removesuffix("tryton")}
    app.run("trytond-admin", "--database=tryton", "--email=dev@example.com", "--activate-dependencies", "--update", "party")
    app.variables["TRYTOND_DATABASE__URI"] = app.url(node=1).removesuffix("tryton")
    app.run("python", PROGRAMS / "tryton_parties.py")


SCENARIOS = {
    "dbos": library("python", "dbos_workflows.py"),
    "flowable": flowable,
    "jupyterhub": jupyterhub,
    "parse-server": parse_server,
    "trac": trac,
    "tryton": tryton,
}
