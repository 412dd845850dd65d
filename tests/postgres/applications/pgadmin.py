"""Drives pgAdmin 4 in Chromium as the plain owner of a database. `on_postgres` is the control, and logs every statement."""

import contextlib
import os
import re
import shutil
import sqlite3
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.lab import PASSWORD, ROOT, free_port, kill, main, wait_for_http

INSTALLED = ROOT / "target/applications/pgadmin"
PACKAGES = ["pgadmin4==9.18", "playwright==1.65.2"]

# Added to tests/postgres/catalogs/schema.sql.
SCHEMA = """
CREATE EXTENSION citext;
CREATE TABLE notes (id integer PRIMARY KEY, body text, written timestamptz NOT NULL DEFAULT now());
INSERT INTO notes VALUES (1, 'first'), (2, 'draft');
"""

# Paths in the object explorer. Each step is pgAdmin's node type and the start of the label.
SERVER = "server:keeper"
DATABASE = f"{SERVER}/database:shop"
SHOP = f"{DATABASE}/schema:shop"
PUBLIC = f"{DATABASE}/schema:public"

# Each object, with text that its SQL tab must contain.
OBJECTS = {
    DATABASE: "CREATE DATABASE shop",
    f"{SERVER}/role:keeper": "CREATE ROLE keeper",
    f"{SERVER}/tablespace:pg_default": "pg_default",
    f"{DATABASE}/extension:citext": "CREATE EXTENSION IF NOT EXISTS citext",
    f"{DATABASE}/language:plpgsql": "LANGUAGE plpgsql",
    f"{DATABASE}/publication:outbox": "CREATE PUBLICATION outbox",
    SHOP: "GRANT USAGE ON SCHEMA shop TO PUBLIC",
    f"{SHOP}/table:customers": "email text COLLATE pg_catalog.\"default\" NOT NULL",
    f"{SHOP}/table:customers/column:name": "SET STATISTICS 50",
    f"{SHOP}/table:customers/primary_key:customers_pkey": "PRIMARY KEY (id)",
    f"{SHOP}/table:customers/unique_constraint:customers_email_key": "UNIQUE (email)",
    f"{SHOP}/table:customers/index:customers_recent": "WHERE referrer IS NULL",
    f"{SHOP}/table:customers/trigger:touched": "BEFORE INSERT OR UPDATE OF",
    f"{SHOP}/table:orders": "GENERATED ALWAYS AS IDENTITY",
    f"{SHOP}/table:orders/foreign_key:orders_customer_fkey": "REFERENCES shop.customers (id)",
    f"{SHOP}/table:orders/row_security_policy:limited": "AS RESTRICTIVE",
    f"{SHOP}/table:lines/check_constraint:in_pairs": "CHECK (shop.is_even(quantity))",
    f"{SHOP}/table:bookings/exclusion_constraint:bookings_during_excl": "during WITH &&",
    f"{PUBLIC}/table:every_type": "a_decimal numeric(12,3)",
    f"{PUBLIC}/table:birds": "INHERITS (public.animals)",
    f"{PUBLIC}/table:events": "PARTITION BY RANGE (day)",
    f"{PUBLIC}/table:events/partition:events_2024": "FOR VALUES FROM ('2024-01-01') TO ('2025-01-01')",
    f"{SHOP}/view:sales": "GROUP BY c.email",
    f"{SHOP}/view:sales/column:email": "email",
    f"{SHOP}/view:sales/trigger:redirected": "INSTEAD OF INSERT",
    f"{SHOP}/mview:top_sales": "CREATE MATERIALIZED VIEW IF NOT EXISTS shop.top_sales",
    f"{SHOP}/sequence:tickets": "INCREMENT 5",
    f"{SHOP}/function:split": "OUT tail text[]",
    f"{SHOP}/function:is_even": "RETURN",
    f"{SHOP}/trigger_function:touch": "RETURNS trigger",
    f"{SHOP}/procedure:double": "INOUT n bigint",
    f"{SHOP}/aggregate:total": "SFUNC = shop.add",
    f"{SHOP}/domain:price": "AS numeric(10,2)",
    f"{SHOP}/domain:price/domain_constraints:price_check": "CHECK (VALUE >= 0::numeric)",
    f"{SHOP}/type:status": "'new', 'paid', 'packed', 'sent'",
    f"{SHOP}/type:address": "zip character(5)",
    f"{SHOP}/type:weights": "AS RANGE",
    f"{SHOP}/collation:caseless": "und-u-ks-level2",
    # pgAdmin reads the connection string, which only a superuser may.
    "server:admin/database:shop/subscription:inbox": "CREATE SUBSCRIPTION inbox",
}

# Each tab, with the action in the URL that it loads, and the flag of the node types that have it.
TABS = {
    "Properties": ("obj", None),
    "SQL": ("sql", "hasSQL"),
    "Statistics": ("stats", "hasStatistics"),
    "Dependencies": ("dependency", "hasDepends"),
    "Dependents": ("dependent", "hasDepends"),
}

# The explorer renders only its visible rows, so nodes are found and selected through pgAdmin's tree object.
PAGE_SCRIPT = """
window.pendingRequests = 0;
const send = XMLHttpRequest.prototype.send;
XMLHttpRequest.prototype.send = function (...body) {
    window.pendingRequests++;
    this.addEventListener('loadend', () => setTimeout(() => window.pendingRequests--));
    return send.apply(this, body);
};

// Error toasts and dialogs. The check itself opens no modal dialog.
const errors = '.FormFooter-containerError[data-test=notifier-message], .MuiDialog-root';
new MutationObserver(() => {
    for (const element of document.querySelectorAll(errors)) {
        if (element.reported || !element.textContent) continue;
        element.reported = true;
        if (element.closest('.notistack-SnackbarContainer, .MuiDialog-root')) window.reportProblem(element.textContent);
    }
}).observe(document, {childList: true, subtree: true});

const dataOf = item => pgAdmin.Browser.tree.itemData(item);
window.childrenOf = async item => {
    await pgAdmin.Browser.tree.open(item);
    await item.ensureLoaded();
    return item.children ?? [];
};
window.findNode = async path => {
    let item = pgAdmin.Browser.tree.first();
    for (const step of path.split('/')) {
        const [type, label] = step.split(':');
        let children = await childrenOf(item);
        const collection = [`coll-${type}`, 'coll-constraints'].map(name => children.find(child => dataOf(child)._type == name)).find(Boolean);
        if (collection) children = await childrenOf(collection);
        item = children.find(child => dataOf(child)._type == type && dataOf(child)._label.split(/[ (]/)[0] == label);
        if (!item) throw new Error(`the explorer lacks ${step}`);
    }
    return item;
};
window.nodeType = item => pgAdmin.Browser.Nodes[dataOf(item)._type];
"""


def install():
    marker = INSTALLED / "installed"
    if not shutil.which("chromium"):
        subprocess.run("apt-get update -qq && apt-get install -y -qq --no-install-recommends chromium", shell=True, check=True)
    if not marker.exists() or marker.read_text().split() != PACKAGES:
        subprocess.run([sys.executable, "-m", "venv", "--clear", "--without-pip", INSTALLED], check=True)
        # pip would leave out the dependencies that it finds on PYTHONPATH.
        pip = ["env", "-u", "PYTHONPATH", sys.executable, "-m", "pip", "--python", INSTALLED / "bin/python"]
        subprocess.run([*pip, "install", "-q", "--no-compile", *PACKAGES], check=True)
        marker.write_text(" ".join(PACKAGES))


def create_database(server):
    server.admin.sql(f"CREATE USER keeper PASSWORD '{PASSWORD}'")
    admin = server.create_database("shop", "OWNER keeper TEMPLATE template0 LOCALE 'C'")
    admin.sql(f"CREATE SUBSCRIPTION inbox CONNECTION 'host=127.0.0.1 port={admin.port} dbname=shop' PUBLICATION outbox WITH (connect = false)")
    owner = admin.as_user("keeper")
    owner.sql((ROOT / "tests/postgres/catalogs/schema.sql").read_text(), SCHEMA)
    assert owner.value("SHOW is_superuser") == "off"
    return owner


def start_pgadmin(folder, stack):
    """Returns its URL. It runs in desktop mode, which has no login."""
    port = free_port()
    settings = {
        "SERVER_MODE": False,
        "DATA_DIR": str(folder),
        "DEFAULT_SERVER_PORT": port,
        "MASTER_PASSWORD_REQUIRED": False,
        "USE_OS_SECRET_STORAGE": False,
        "UPGRADE_CHECK_ENABLED": False,
        "SHOW_GRAVATAR_IMAGE": False,
        "AUTO_DISCOVER_SERVERS": False,
        "LLM_ENABLED": False,
        "COMPRESS_MIMETYPES": [],
    }
    (folder / "config_distro.py").write_text("".join(f"{name} = {value!r}\n" for name, value in settings.items()))
    environment = {"HOME": str(folder), "LANG": "C.UTF-8", "CONFIG_DISTRO_FILE_PATH": str(folder / "config_distro.py")}
    with open(folder / "node.log", "w") as log:
        process = subprocess.Popen([INSTALLED / "bin/pgadmin4"], env=environment, stdout=log, stderr=log, start_new_session=True)
    stack.callback(kill, process)
    wait_for_http(f"http://127.0.0.1:{port}/misc/ping", process)

    with contextlib.closing(sqlite3.connect(folder / "pgadmin4.db")) as preferences, preferences:
        for name, value in ("show_node_aggregate", "True"), ("auto_expand_sole_children", "False"), ("browser_tree_state_save_interval", "-1"):
            preferences.execute("INSERT INTO user_preferences (pid, uid, value) SELECT id, 1, ? FROM preferences WHERE name = ?", (value, name))
    return f"http://127.0.0.1:{port}/browser/"


def open_page(stack):
    from playwright.sync_api import sync_playwright

    offline = ["--disable-background-networking", "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"]
    browser = stack.enter_context(sync_playwright()).chromium.launch(executable_path=shutil.which("chromium"), args=[*offline, "--disable-gpu"])
    stack.callback(browser.close)
    page = browser.new_page(viewport={"width": 1280, "height": 800}, reduced_motion="reduce", bypass_csp=True)
    page.set_default_timeout(30_000)
    return page


class PgAdmin:
    """A browser page. It collects errors and continues, so that one run reports all of them."""

    def __init__(self, page, url):
        self.page, self.problems, self.step = page, [], "start"
        page.expose_function("reportProblem", self.report)
        page.add_init_script(PAGE_SCRIPT)
        page.on("response", lambda response: response.status < 400 or self.report(f"{response.status} {response.url}: {response.text()}"))
        page.goto(url)
        page.locator(".file-entry").first.wait_for()

    def report(self, problem):
        self.problems.append(f"{self.step}: {problem[:600]}")

    @contextlib.contextmanager
    def checking(self, step):
        self.step = step
        try:
            yield
            self.settle()
        except Exception as error:
            self.report(str(error))
        for _ in range(self.page.locator(".MuiDialog-root").count()):
            self.page.locator(".MuiDialog-root button").last.click()

    def settle(self):
        self.page.wait_for_function("pendingRequests == 0", polling=20)

    def loading(self, pattern):
        return self.page.expect_response(lambda response: re.search(pattern, response.url) and response.status != 308)

    def select(self, path):
        self.page.evaluate("async path => pgAdmin.Browser.tree.select(await findNode(path))", path)

    def open_tab(self, name):
        """Selects the server group first, because it loads nothing from the database."""
        self.page.evaluate("pgAdmin.Browser.tree.select(pgAdmin.Browser.tree.first())")
        self.page.locator(".dock-tab").get_by_text(name, exact=True).click()
        self.page.wait_for_timeout(500)
        self.settle()

    def connect(self, database):
        page = self.page
        self.open_tab("Dashboard")
        page.get_by_text("Add New Server").click()
        page.locator("input[name=name]:visible").fill(database.user)
        page.get_by_role("tab", name="Connection", exact=True).click()
        for name, value in {"host": "127.0.0.1", "port": database.port, "db": database.name, "username": database.user, "password": PASSWORD}.items():
            page.locator(f"input[name={name}]:visible").fill(str(value))
        with self.loading("/browser/server/obj/") as saved:
            page.locator("button[data-test=Save]:visible").click()
        assert saved.value.ok, f"pgAdmin cannot connect: {saved.value.text()}"
        page.locator(".file-entry").get_by_text(database.user, exact=True).wait_for()
        self.settle()

    def show_dashboard(self, path):
        page = self.page
        tabs = page.locator(".Dashboard-mainTabs")
        ids = r"\d+" if path == SERVER else r"\d+/\d+"
        with self.loading(f"/dashboard/dashboard_stats/{ids}.chart_names=.*session_stats") as graphs:
            self.select(path)
            tabs.get_by_role("tab", name="Activity").click()
        assert graphs.value.ok and graphs.value.json(), "the graphs have no data"
        tabs.locator("canvas").first.wait_for()

        with self.loading("/dashboard/activity/") as state:
            tabs.get_by_role("tab", name="State").click()
        [content] = state.value.json()
        assert any("pgAdmin" in session["application_name"] for session in content["activity"]), "pgAdmin's session is not listed"
        assert any(lock["locktype"] == "advisory" for lock in content["locks"]), "the advisory lock is not listed"

        with self.loading("/dashboard/config/") as configuration:
            tabs.get_by_role("tab", name="Configuration").click()
        settings = [setting["name"] for setting in configuration.value.json()]
        assert "work_mem" in settings, "work_mem is not listed"
        tabs.get_by_text(settings[0], exact=True).wait_for()
        tabs.get_by_role("tab", name="Activity").click()

    def expand_collections(self, path):
        self.page.evaluate("async path => { for (const child of await childrenOf(await findNode(path))) await childrenOf(child) }", path)

    def show(self, tab, path):
        action, flag = TABS[tab]
        if flag and not self.page.evaluate("async ([path, flag]) => nodeType(await findNode(path))[flag]", [path, flag]):
            return
        kind, label = path.split("/")[-1].split(":")
        module = "(partition|table)" if kind == "partition" else kind
        with self.loading(f"/browser/{module}/{action}/") as response:
            self.select(path)
        if not response.value.ok:
            return

        if tab == "Properties":
            shown = "label => [...document.querySelectorAll('#id-properties input')].some(input => input.value.startsWith(label))"
            self.page.wait_for_function(shown, arg=label, polling=20, timeout=20_000)
        elif tab == "SQL":
            assert OBJECTS[path] in response.value.json(), f"expected {OBJECTS[path]} in {response.value.json()}"
            self.page.locator("#id-sql .cm-content", has_text=label).wait_for(timeout=20_000)

    def edit_row(self, path, old, new):
        page = self.page
        self.select(path)
        page.get_by_role("button", name="All Rows").click()
        tool = page.frame_locator("iframe").last
        tool.get_by_role("gridcell", name=old, exact=True).dblclick()
        tool.locator(".Editors-textarea").fill(new)
        tool.get_by_role("button", name="OK", exact=True).click()
        with self.loading("/sqleditor/save/") as saved:
            tool.get_by_role("button", name="Save Data Changes").click()
        assert saved.value.json()["data"]["status"], saved.value.text()


def browse(pgadmin, database):
    pgadmin.connect(database.as_user("admin"))
    pgadmin.connect(database)
    with database.connect() as holder:
        holder.execute("SELECT pg_advisory_lock(1)")
        for path in SERVER, DATABASE:
            with pgadmin.checking(f"dashboard of {path}"):
                pgadmin.show_dashboard(path)

    pgadmin.open_tab("Processes")
    for path in SERVER, DATABASE, SHOP, f"{SHOP}/table:orders", f"{SHOP}/view:sales", f"{SHOP}/mview:top_sales":
        with pgadmin.checking(f"children of {path}"):
            pgadmin.expand_collections(path)
    for tab in TABS:
        pgadmin.open_tab(tab)
        for path in OBJECTS:
            with pgadmin.checking(f"{tab} of {path}"):
                pgadmin.show(tab, path)

    with pgadmin.checking("View/Edit Data"):
        pgadmin.edit_row(f"{PUBLIC}/table:notes", "draft", "it's final")
        rows = database.sql("SELECT id, body FROM notes ORDER BY id")
        assert rows == [(1, "first"), (2, "it's final")], f"the table holds {rows}"


def check(lab, server):
    database = create_database(server)
    folder = Path(tempfile.mkdtemp(prefix="pgadmin", dir=lab.folder))
    with contextlib.ExitStack() as stack:
        url = start_pgadmin(folder, stack)
        pgadmin = PgAdmin(open_page(stack), url)
        stack.callback(pgadmin.page.screenshot, path=folder / "last.png")
        browse(pgadmin, database)

    # pgAdmin only logs the failures of some statements.
    logged = re.findall(r"Failed to execute query.*\nError Message:(.*)", (folder / "node.log").read_text())
    problems = pgadmin.problems + [f"pgAdmin's log: {message}" for message in dict.fromkeys(logged)]
    assert not problems, "\n".join(problems)


def on_trandb(lab):
    check(lab, lab.cluster)


def on_postgres(lab):
    check(lab, lab.new_postgres(log_statement="all"))


if __name__ == "__main__":
    # Playwright is installed in pgAdmin's virtual environment.
    if Path(sys.prefix).resolve() != INSTALLED.resolve():
        install()
        os.execv(INSTALLED / "bin/python", [INSTALLED / "bin/python", *sys.orig_argv[1:]])
    main([on_trandb, on_postgres])
