"""Each application's migration and everyday work. Later steps use other nodes than the migration."""

import json
import re
import shutil

from tests.lab import PASSWORD, authorization, eventually, free_port, kill, request, wait_for_http

from .application import PROGRAMS

JOBS = 150


def library(interpreter, program):
    def scenario(app):
        for node, step in enumerate(["migrate", "use"]):
            app.run(interpreter, PROGRAMS / program, step, node=node)

    return scenario


def job_queue(interpreter, program):
    """Kills a node and its worker. The program appends job numbers to the files `acknowledged` and `executed`."""

    def scenario(app):
        def numbers(name):
            return set((app.folder / name).read_text().split()) if (app.folder / name).exists() else set()

        def is_finished():
            for node in range(2):
                if workers[node].poll() is not None:
                    workers[node] = app.start(*command, "work", node=node)
            return producer.poll() is not None and app.run(*command, "recover").strip() == "0"

        library(interpreter, program)(app)
        command = interpreter, PROGRAMS / program
        workers = [app.start(*command, "work", node=node) for node in range(3)]
        producer = app.start(*command, "produce", str(JOBS))
        eventually("the first jobs", lambda: len(numbers("executed")) >= 10)
        with app.server.without_node(2):
            assert len(numbers("executed")) < JOBS, "the node was killed too late"
            kill(workers[2])
            eventually("all jobs", is_finished)
        assert producer.returncode == 0 and len(numbers("acknowledged")) == JOBS
        assert numbers("executed") == numbers("acknowledged")

    return scenario


def gitea(app):
    port = free_port()
    (app.folder / "gitea.ini").write_text(f"""I_AM_BEING_UNSAFE_RUNNING_AS_ROOT = true
WORK_PATH = {app.folder}
[database]
DB_TYPE = postgres
HOST = 127.0.0.1:{app.server.ports[0]}
NAME = gitea
USER = gitea
PASSWD = {PASSWORD}
[server]
HTTP_ADDR = 127.0.0.1
HTTP_PORT = {port}
DISABLE_SSH = true
OFFLINE_MODE = true
[security]
INSTALL_LOCK = true
[indexer]
ISSUE_INDEXER_TYPE = db
[cron.update_checker]
ENABLED = false
""")
    command = "gitea", "--config", app.folder / "gitea.ini"
    app.run(*command, "migrate")
    app.run(*command, "admin", "user", "create", "--admin", "--username=dev", f"--password={PASSWORD}", "--email=dev@example.com")
    wait_for_http(f"http://127.0.0.1:{port}/api/healthz", app.start(*command, "web"))

    def api(method, path, body=None):
        return request(method, f"http://127.0.0.1:{port}/api/v1{path}", body, authorization("dev"))

    repo = "/repos/dev/notes"
    api("POST", "/user/repos", {"name": "notes", "auto_init": True, "default_branch": "main"})
    label = api("POST", f"{repo}/labels", {"name": "bug", "color": "#ff0000"})
    for title in "Crash on start", "Slow search":
        api("POST", f"{repo}/issues", {"title": title, "labels": [label["id"]], "assignees": ["dev"]})
    api("POST", f"{repo}/issues/1/comments", {"body": "See #2"})
    api("PATCH", f"{repo}/issues/1", {"state": "closed"})
    api("POST", f"{repo}/contents/a.txt", {"content": "YQ==", "new_branch": "change"})
    assert api("POST", f"{repo}/pulls", {"title": "Add a", "head": "change", "base": "main"})["number"] == 3
    assert [issue["number"] for issue in api("GET", "/repos/issues/search?q=slow")] == [2]
    assert api("GET", repo)["open_issues_count"] == 1
    assert api("GET", "/users/dev/heatmap")
    assert "Slow search" in request("GET", f"http://127.0.0.1:{port}/dev/notes/issues")
    api("DELETE", repo)
    assert app.sql("SELECT count(*) FROM issue") == "0"
    assert not re.search(r"\bpq: ", app.log.read_text()), "Gitea logged a database error"


def airflow(app):
    port = free_port()
    (app.folder / "airflow/dags").mkdir(parents=True)
    shutil.copy(PROGRAMS / "airflow_dag.py", app.folder / "airflow/dags")
    app.variables = {
        "AIRFLOW__DATABASE__SQL_ALCHEMY_CONN": app.url("postgresql+psycopg2"),
        "AIRFLOW__CORE__LOAD_EXAMPLES": "false",
        "AIRFLOW__CORE__PARALLELISM": "2",
        "AIRFLOW__API__BASE_URL": f"http://127.0.0.1:{port}",
    }
    app.run("airflow", "db", "migrate")
    app.run("airflow", "dags", "reserialize")
    wait_for_http(f"http://127.0.0.1:{port}/api/v2/version", app.start("airflow", "api-server", "--host", "127.0.0.1", "--port", str(port)))
    app.variables["AIRFLOW__DATABASE__SQL_ALCHEMY_CONN"] = app.url("postgresql+psycopg2", node=1)
    scheduler = app.start("airflow", "scheduler", "--skip-serve-logs")
    ended = "SELECT state FROM dag_run WHERE state IN ('success', 'failed')"
    assert eventually("the workflow", lambda: scheduler.poll() or app.sql(ended), 600) == "success"
    assert app.sql("SELECT value FROM xcom WHERE task_id = 'total'") == "13"


def wagtail(app):
    app.run("wagtail", "start", "website", ".")
    (app.folder / "website/settings/local.py").write_text(
        "from .base import INSTALLED_APPS\n"
        "INSTALLED_APPS = list(dict.fromkeys(INSTALLED_APPS + ['django.contrib.postgres']))\n"
        "DATABASES = {'default': {'ENGINE': 'django.db.backends.postgresql', 'NAME': 'wagtail'}}\n"
    )
    app.run("python", "manage.py", "migrate")
    app.run("python", "manage.py", "shell", "--command", (PROGRAMS / "wagtail_site.py").read_text(), node=1)


def synapse(app):
    port, unlimited = free_port(), {"per_second": 1000, "burst_count": 1000}
    settings = {
        "server_name": "localhost",
        "report_stats": False,
        "trusted_key_servers": [],
        "federation_domain_whitelist": [],
        "listeners": [{"port": port, "bind_addresses": ["127.0.0.1"], "type": "http", "resources": [{"names": ["client"]}]}],
        "database": {"name": "psycopg2", "args": {"dbname": "synapse"}},
        "background_updates": {"sleep_enabled": False},
        "signing_key_path": "signing.key",
        "macaroon_secret_key": PASSWORD,
        "enable_registration": True,
        "enable_registration_without_verification": True,
        "rc_message": unlimited,
    }
    (app.folder / "synapse.yaml").write_text(json.dumps(settings))
    app.run("generate_signing_key", "-o", "signing.key")
    wait_for_http(f"http://127.0.0.1:{port}/health", app.start("synapse_homeserver", "-c", "synapse.yaml"))

    def check_log():
        errors = re.findall(r"(?m)^psycopg2\.(?!errors.SerializationFailure).*", app.log.read_text())
        assert not errors, errors[:5]

    def api(token, method, path, body=None):
        return request(method, f"http://127.0.0.1:{port}/_matrix/client/v3{path}", body, token and f"Bearer {token}")

    def register(name):
        return api("", "POST", "/register", {"username": name, "password": PASSWORD, "auth": {"type": "m.login.dummy"}})["access_token"]

    eventually("background migrations", lambda: check_log() or app.sql("SELECT count(*) FROM background_updates") == "0", 900)
    host, guest = register("host"), register("guest")
    room = api(host, "POST", "/createRoom", {"name": "Garden", "invite": ["@guest:localhost"]})["room_id"]
    api(guest, "POST", f"/join/{room}", {})
    texts = ["The roses are blooming", "Water the tomatoes"]
    sent = [api(host, "PUT", f"/rooms/{room}/send/m.room.message/{at}", {"msgtype": "m.text", "body": text}) for at, text in enumerate(texts)]
    timeline = api(guest, "GET", "/sync")["rooms"]["join"][room]["timeline"]["events"]
    assert [event["content"]["body"] for event in timeline if event["type"] == "m.room.message"] == texts
    api(guest, "POST", f"/rooms/{room}/receipt/m.read/{sent[1]['event_id']}", {})
    found = api(guest, "POST", "/search", {"search_categories": {"room_events": {"search_term": "rose blooms"}}})["search_categories"]["room_events"]
    assert [hit["result"]["event_id"] for hit in found["results"]] == [sent[0]["event_id"]]
    assert sorted(found["highlights"]) == ["blooming", "roses"]
    eventually("the user directory", lambda: api(guest, "POST", "/user_directory/search", {"search_term": "hos"})["results"])
    api(host, "PUT", f"/rooms/{room}/redact/{sent[1]['event_id']}/r", {})
    assert api(guest, "GET", f"/rooms/{room}/messages?dir=b")["chunk"][1]["content"] == {}
    api(guest, "POST", f"/rooms/{room}/leave", {})
    api(guest, "POST", "/logout", {})
    check_log()


def prefect(app):
    port = free_port()
    app.variables = {
        "PREFECT_API_DATABASE_CONNECTION_URL": app.url("postgresql+asyncpg"),
        "PREFECT_API_URL": f"http://127.0.0.1:{port}/api",
        "PREFECT_SERVER_ANALYTICS_ENABLED": "false",
        "PREFECT_UI_ENABLED": "false",
    }
    app.run("prefect", "server", "database", "upgrade", "--yes")
    wait_for_http(f"http://127.0.0.1:{port}/api/health", app.start("prefect", "server", "start", "--host", "127.0.0.1", "--port", str(port)))
    app.run("python", PROGRAMS / "prefect_flow.py")
    wanted = {"flows": {"name": {"like_": "quar"}}, "flow_runs": {"tags": {"all_": ["nightly"]}}}
    assert [run["state_type"] for run in request("POST", f"http://127.0.0.1:{port}/api/flow_runs/filter", wanted)] == ["COMPLETED"]
    eventually("the task runs", lambda: app.sql("SELECT count(*) FROM task_run WHERE state_type = 'COMPLETED'") == "2")
    assert "asyncpg.exceptions" not in app.log.read_text(), "Prefect logged a database error"


def pghistory(app):
    (app.folder / "shop/migrations").mkdir(parents=True)
    (app.folder / "shop/migrations/__init__.py").touch()
    shutil.copy(PROGRAMS / "pghistory_models.py", app.folder / "shop/models.py")
    app.variables = {"PYTHONPATH": str(app.folder)}
    library("python", "pghistory_shop.py")(app)


SCENARIOS = {
    "activerecord": library("ruby", "activerecord.rb"),
    "airflow": airflow,
    "gitea": gitea,
    "graphile-worker": library("node", "graphile-worker.cjs"),
    "kinto": library("python", "kinto_records.py"),
    "pg-boss": job_queue("node", "pg-boss.cjs"),
    "pghistory": pghistory,
    "pgqueuer": library("python", "pgqueuer_jobs.py"),
    "prefect": prefect,
    "procrastinate": job_queue("python", "procrastinate_jobs.py"),
    "sequelize": library("node", "sequelize.cjs"),
    "synapse": synapse,
    "typeorm": library("node", "typeorm.cjs"),
    "wagtail": wagtail,
}
