"""The documented commands and programs, and the protocol as a generic tool sees it."""

import json
import re

from tests.lab.node import GRPC

from .. import processes
from ..cluster import program, running
from ..install import ROOT, TOOLS, build
from ..processes import equal
from ..run import Run

GRPCURL = TOOLS / "grpcurl/bin/grpcurl"
# For each service: a method, a request and a part of the response.
CALLS = {
    "trandb.v1.KvService": ("Get", {"key": "aGVsbG8="}, "d29ybGQ="),
    "trandb.v1.SqlService": ("Session", {"execute": {"sql": "select 6 * 7"}}, '"42"'),
    "trandb.v1.ClusterService": ("GetTopology", {}, "127.0.0.1"),
    "grpc.health.v1.Health": ("Check", {}, '"SERVING"'),
    "grpc.reflection.v1.ServerReflection": ("ServerReflectionInfo", {"list_services": ""}, "KvService"),
}
FILES = {"python": "quickstart.py", "js": "quickstart.mjs", "go": "quickstart.go", "java": "Quickstart.java"}
OUTPUT = "hello, world\n42\n"
# For each language: the SDK's directory, and the file of the second program in its README.
READMES = {
    "python": ("python", "locks.py"),
    "js": ("node", "locks.mjs"),
    "go": ("go", "locks.go"),
    "java": ("java", "Locks.java"),
}


def blocks(document: str, language: str) -> list[str]:
    return re.findall(rf"^```{language}\b.*?\n(.*?)^```", (ROOT / document).read_text(), re.M | re.S)


def block(document: str, language: str) -> str:
    found = blocks(document, language)
    equal(len(found), 1, f"{language} blocks in {document}")
    return found[0]


def grpcurl_calls_every_service(run: Run) -> None:
    address = run.cluster.addresses(GRPC)[0]
    script = block("gateway/proto/README.md", "sh").replace("127.0.0.1:7404", address)
    assert "SELECT 1" in processes.run("bash", "-ec", f'PATH="$0:$PATH"\n{script}', GRPCURL.parent)

    services = processes.run(GRPCURL, "-plaintext", address, "list").split()
    equal(set(services), set(CALLS))
    for service, (method, message, expected) in CALLS.items():
        response = processes.run(GRPCURL, "-plaintext", "-d", json.dumps(message), address, f"{service}/{method}")
        assert expected in response, f"{service}: {response}"


def documented_programs_run(run: Run) -> None:
    folder = run.scratch / "documented"
    folder.mkdir()
    for language, name in FILES.items():
        (folder / name).write_text(block("docs/clients/README.md", language))
        equal(processes.run(*build(run.scratch, folder / name), run.cluster.addresses(GRPC)[0]), OUTPUT, name)
        equal(blocks(f"sdk/{READMES[language][0]}/README.md", language)[0], block("docs/clients/README.md", language))

    equal(block("docs/clients/README.md", "rust"), (ROOT / "client/examples/quickstart.rs").read_text())
    equal(processes.run(program("examples/quickstart"), run.cluster.addresses(0)[0]), OUTPUT)


def documented_lock_programs_run(run: Run) -> None:
    folder = run.scratch / "readmes"
    folder.mkdir()
    for language, (sdk, name) in READMES.items():
        (folder / name).write_text(blocks(f"sdk/{sdk}/README.md", language)[1])
        equal(processes.run(*build(run.scratch, folder / name), run.cluster.addresses(GRPC)[0]), "host-1\n", name)


def tutorial_program_runs(run: Run) -> None:
    with running(run.scratch / "tutorial", size=1, tls=True) as cluster:
        folder = cluster.folder
        (folder / "visit.py").write_text(block("docs/tutorial/cluster.md", "python"))
        (folder / "password").write_text("correct horse")
        cluster.cli("sql", "-c", "create table accounts as select generate_series(1, 1000)")
        cluster.cli("user", "create", "admin", "--roles", "admin", "--new-password-file", folder / "password")
        variables = [f"TRANDB_CERTS={folder}/certs", "TRANDB_USER=admin", "TRANDB_PASSWORD=correct horse"]
        output = processes.run("env", *variables, *build(run.scratch, folder / "visit.py"), *cluster.addresses(GRPC))
        equal(output, "visit 1\naccounts 1000\n")
