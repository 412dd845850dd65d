"""Tools that work from the catalog of an existing schema."""

from tests.lab import JAVA, PASSWORD, free_port, request, wait_for_http

from .application import PROGRAMS
from .migration_scenarios import LIBRARY


def migra(app):
    app.sql(LIBRARY)
    app.server.psql("CREATE DATABASE migra_copy OWNER migra")
    command = "migra", "--unsafe", "--with-privileges", app.url("postgresql+psycopg2", 1) + "_copy", app.url("postgresql+psycopg2", 2)
    # Status 2 means that the schemas differ.
    script = app.run("sh", "-c", '"$@"; [ $? = 2 ]', "sh", *command)
    # migra does not create domains.
    domain = next(line for line in LIBRARY.splitlines() if line.startswith("CREATE DOMAIN"))
    app.server.psql(domain, script, "SELECT * FROM novels", user="migra", database="migra_copy")
    assert app.run(*command) == ""


def pgcli(app):
    app.sql(LIBRARY)
    app.run("python", PROGRAMS / "pgcli_session.py", node=1)


def postgraphile(app):
    def graphql(query):
        response = request("POST", f"http://127.0.0.1:{port}/graphql", {"query": query})
        assert "errors" not in response, response
        return response["data"]

    app.sql(LIBRARY)
    port = free_port()
    options = "--connection", app.url(node=1), "--host", "127.0.0.1", "--port", str(port), "--no-ignore-rbac"
    wait_for_http(f"http://127.0.0.1:{port}/graphiql", app.start(app.installed / "node_modules/.bin/postgraphile", *options))
    created = graphql('mutation { createBook(input: {book: {authorId: 2, title: "Odes", genre: POETRY, tags: ["a"]}}) { book { id tags } } }')
    assert created["createBook"]["book"] == {"id": "3", "tags": ["a"]}
    graphql('mutation { updateBookById(input: {id: "3", bookPatch: {price: "7.5"}}) { book { authorByAuthorId { name } } } }')
    books = "booksByAuthorId(first: 1, orderBy: PRICE_DESC) { totalCount nodes { title } pageInfo { hasNextPage } }"
    page = graphql('{ authorByName(name: "Keats") { ' + books + " } }")["authorByName"]["booksByAuthorId"]
    assert page == {"totalCount": 2, "nodes": [{"title": "Odes"}], "pageInfo": {"hasNextPage": True}}
    assert graphql('{ discounted(amount: "10", percent: 5) allNovels { totalCount } }') == {"discounted": "9.50", "allNovels": {"totalCount": 1}}


def schemacrawler(app):
    app.sql(LIBRARY)
    options = f"--url={app.jdbc_url(1)}", "--user=schemacrawler", f"--password={PASSWORD}", "--schemas=public", "--routines=.*", "--sequences=.*"
    report = app.run(*JAVA, "schemacrawler.Main", *options, "--info-level=maximum", "--command=details", "--log-level=WARNING")
    for text in "Books in print", "books_by_author", "books_author_id_fkey", "touched", "shelves", "discounted", "genre":
        assert text in report, text
    errors = [line for line in app.log.read_text().splitlines() if "PSQLException" in line and "permission denied" not in line]
    assert not errors, errors


SCENARIOS = {
    "migra": migra,
    "pgcli": pgcli,
    "postgraphile": postgraphile,
    "schemacrawler": schemacrawler,
}
