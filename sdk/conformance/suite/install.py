"""Installs the packages that `.ci/sdk` has built into a directory outside the checkout, and builds programs there."""

import shutil
import sys
from pathlib import Path

from .processes import run

ROOT = Path(__file__).resolve().parents[3]
TOOLS = ROOT / "target/sdk"
PACKAGES = TOOLS / "packages"
QUICK_JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]


def _install(language: str, folder: Path) -> None:
    match language:
        case "py":
            run(sys.executable, "-m", "venv", "--without-pip", folder / "venv")
            pip = [sys.executable, "-m", "pip", "--python", str(folder / "venv/bin/python")]
            run(*pip, "install", "--no-compile", *PACKAGES.glob("*.whl"))
        case "mjs":
            (folder / "package.json").write_text("{}")
            run("npm", "install", "--prefer-offline", "--no-audit", "--no-fund", *PACKAGES.glob("*.tgz"), cwd=folder)
        case "go":
            shutil.copytree(ROOT / "sdk/go", folder / "sdk")
            shutil.copy(folder / "sdk/go.sum", folder)
            run("go", "mod", "init", "application", cwd=folder)
            run("go", "mod", "edit", "-replace", "trandb/sdk/go=./sdk", cwd=folder)
            run("go", "get", "trandb/sdk/go", cwd=folder)
        case "java":
            shutil.copytree(PACKAGES / "java", folder / "lib")


def build(scratch: Path, main: Path, *, quick: bool = True, jars: Path | None = None) -> list[str]:
    """Builds a program from `main` and its siblings in the same language. Returns the command that runs it.

    `jars` replaces the Java package and its dependencies.
    """
    language = main.suffix[1:]
    home = scratch / language
    if not home.exists():
        home.mkdir()
        _install(language, home)
    folder = home / f"{main.parent.name}-{main.stem}"
    folder.mkdir(exist_ok=True)
    sources = [shutil.copy(source, folder) for source in main.parent.glob(f"*.{language}")]

    match language:
        case "py":
            return [str(home / "venv/bin/python"), str(folder / main.name)]
        case "mjs":
            return ["node", str(folder / main.name)]
        case "go":
            run("go", "build", "-o", "program", cwd=folder)
            return [str(folder / "program")]
        case _:
            path = f"{jars or home / 'lib/*'}:{folder}"
            run("javac", *(f"-J{flag}" for flag in QUICK_JVM), "-Xlint:all", "-Werror", "-cp", path, *sources)
            return ["java", *(QUICK_JVM if quick else []), "-cp", path, main.stem]
