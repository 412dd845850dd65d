"""What is particular to one language: its values, its garbage collector and its packaging."""

from tests.lab.node import GRPC

from .. import processes
from ..install import PACKAGES, ROOT, build
from ..run import Run

VALUES = ["python/tests/values.py", "node/tests/values.mjs", "go/tests/values.go", "java/tests/Values.java"]


def usual_values_are_parameters(run: Run) -> None:
    for program in VALUES:
        processes.run(*build(run.scratch, ROOT / "sdk" / program), run.cluster.addresses(GRPC)[0])


def dropped_python_clients_end(run: Run) -> None:
    processes.run(*build(run.scratch, ROOT / "sdk/python/tests/dropped.py"), run.cluster.addresses(GRPC)[0])


def shaded_jar_connects(run: Run) -> None:
    command = build(run.scratch, ROOT / "sdk/java/tests/Values.java", jars=PACKAGES / "shaded/application-1.jar")
    processes.run(*command, run.cluster.addresses(GRPC)[0].replace("127.0.0.1", "localhost"))
