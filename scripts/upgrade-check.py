#!/usr/bin/env python3
"""Compiles the examples and the manual's programs of the last release against this checkout.

The programs come from the git history, and first get the steps of the upgrade page. The check fails if a
program doesn't compile, if the page lacks a step, or if a step changes no program. It runs no program.

The programs use the libraries that clippy has checked, so after `.ci/run clippy` no library is built again.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple


class Step(NamedTuple):
    """A step of the upgrade page, as an edit of the release's programs."""

    # The words with which the page asks for this edit.
    quote: str
    # The arguments of `re.sub`.
    pattern: str
    replacement: str


RELEASE = "c7b3426e"
PAGE = "docs/upgrading/v0.3.0.md"
STEPS: list[Step] = []

# Rustdoc ignores the code of these pages, because it needs the dependencies of `tests/libraries`. The blocks
# of a page form one module.
LIBRARY_PAGES = ["docs/recipes/record-a-failure.md", "docs/reference/database-libraries.md"]

CHECKOUT = Path(__file__).resolve().parent.parent
WORK = Path(os.environ.get("CARGO_TARGET_DIR", CHECKOUT / "target")).resolve() / "upgrade-check"
SERVICE = WORK / "examples/service/src"
AS_LIBRARY = ("--crate-type=lib",)


class Program(NamedTuple):
    file: Path
    # The folder of the checkout's package whose dependencies the program gets.
    package: str
    # Further options of rustc.
    options: tuple[str, ...] = ()


def main() -> int:
    if subprocess.run(["git", "cat-file", "-e", RELEASE], cwd=CHECKOUT, capture_output=True).returncode:
        print(f"this clone lacks commit {RELEASE}: the programs of the last release are NOT checked")
        return 0
    unpack_release()
    service = Program(SERVICE / "lib.rs", "examples/service", ("--crate-name=queuey_service", *AS_LIBRARY))
    programs = examples() + manual()
    problems = [problem for step in STEPS if (problem := take(step))]
    for problem in problems:
        print(problem)

    dependencies = Dependencies()
    # The programs of the service need its library.
    errors = [compile_program(service, dependencies)]
    with ThreadPoolExecutor(os.cpu_count()) as threads:
        errors += threads.map(lambda program: compile_program(program, dependencies), programs)
    print("".join(errors), end="")
    print(f"{errors.count('')} of {len(errors)} programs of {RELEASE} compile after the steps of {PAGE}")
    if any(errors):
        print(f"keep the programs in {WORK} working, or add a step to that page and to STEPS in {__file__}")
    return 1 if problems or any(errors) else 0


def unpack_release() -> None:
    shutil.rmtree(WORK, ignore_errors=True)
    WORK.mkdir(parents=True)
    archive = output("git", "archive", RELEASE, "README.md", "docs", "examples")
    subprocess.run(["tar", "-x"], input=archive, cwd=WORK, check=True)


def examples() -> list[Program]:
    """Returns the examples and the programs of the service."""
    programs = [Program(file, "examples") for file in sorted(WORK.glob("examples/*.rs"))]
    library = (f"--extern=queuey_service={SERVICE}/lib.rmeta",)
    return programs + [Program(file, "examples/service", library) for file in sorted(SERVICE.glob("bin/*"))]


def manual() -> list[Program]:
    """Writes the code of each page to files beside it, and returns those programs."""
    programs = []
    for page in [WORK / "README.md", *sorted(WORK.glob("docs/**/*.md"))]:
        for number, code in enumerate(blocks(page, "rust(?:,no_run)?"), 1):
            file = page.with_name(f"{page.stem}-{number}.rs")
            file.write_text(with_main(code))
            programs.append(Program(file, "tests/outside", ("--crate-name=rust_out",)))
    for name in LIBRARY_PAGES:
        file = (WORK / name).with_suffix(".rs")
        file.write_text("".join(blocks(WORK / name, "rust,ignore")))
        programs.append(Program(file, "tests/libraries", AS_LIBRARY))
    return programs


def blocks(page: Path, language: str) -> list[str]:
    return re.findall(rf"^ *```{language}\n(.*?)^ *```", page.read_text(), re.MULTILINE | re.DOTALL)


def with_main(code: str) -> str:
    """Wraps a block without `main` in that function, as rustdoc does."""
    if "fn main(" in code:
        return code
    result = "-> Result<(), impl std::fmt::Debug> " if code.rstrip().endswith("(())") else ""
    return f"fn main() {result}{{ {code}}}\n"


def take(step: Step) -> str | None:
    """Applies a step to all programs. Returns its problem, or `None` if the step is documented and used."""
    edits = 0
    for file in WORK.rglob("*.rs"):
        code, count = re.subn(step.pattern, step.replacement, file.read_text())
        file.write_text(code)
        edits += count
    if step.quote not in " ".join((CHECKOUT / PAGE).read_text().split()):
        return f"{PAGE} lacks this step: {step.quote}"
    if edits == 0:
        return f"this step changes no program of {RELEASE}: {step.quote}"
    return None


class Dependencies:
    """The checked libraries of this checkout and of its dependencies."""

    def __init__(self) -> None:
        everything = ("--locked", "--all-features")
        metadata = json.loads(output("cargo", "metadata", "--format-version=1", *everything))
        folders = {package["id"]: Path(package["manifest_path"]).parent for package in metadata["packages"]}
        self.edges = {folders[node["id"]]: node["deps"] for node in metadata["resolve"]["nodes"]}
        # A test among the targets gives all packages the features that they have in `.ci/run clippy`.
        targets = ("--workspace", "--lib", "--test=libraries")
        as_json = "--message-format=json-render-diagnostics"
        printed = output("cargo", "clippy", *everything, *targets, as_json)
        messages = [json.loads(line) for line in printed.splitlines()]
        self.files = {it["package_id"]: it["filenames"][0] for it in messages if is_checked_library(it)}
        # Cargo gives each library a folder of its own, and rustc also loads the indirect dependencies.
        self.folders = {Path(file).parent for it in messages for file in it.get("filenames", [])}

    def options(self, package: str) -> list[str]:
        """Returns the options with which rustc finds the dependencies of the package in that folder."""
        files = {edge["name"]: self.files.get(edge["pkg"]) for edge in self.edges[CHECKOUT / package]}
        folders = [f"-Ldependency={folder}" for folder in self.folders]
        return folders + [f"--extern={name}={it}" for name, it in files.items() if it]


def is_checked_library(message: dict[str, Any]) -> bool:
    """Returns false for other messages of cargo, and for a library that was built for macros."""
    if message["reason"] != "compiler-artifact":
        return False
    is_library = "lib" in message["target"]["kind"] or "rlib" in message["target"]["kind"]
    return is_library and all(file.endswith(".rmeta") for file in message["filenames"])


def compile_program(program: Program, dependencies: Dependencies) -> str:
    """Returns the errors of the compiler, which are empty if the program compiles."""
    command = ["rustc", "--edition=2024", "--cap-lints=allow", str(program.file), *program.options]
    command += [f"--emit=metadata={program.file.with_suffix('.rmeta')}"]
    command += dependencies.options(program.package)
    # The macros look queuey up in the manifest, and record the name and the version of the program.
    package = {"CARGO_MANIFEST_DIR": str(CHECKOUT / program.package), "CARGO": "cargo"}
    package |= {"CARGO_PKG_NAME": program.file.stem, "CARGO_PKG_VERSION": "1.0.0"}
    result = subprocess.run(command, cwd=CHECKOUT, env=os.environ | package, capture_output=True, text=True)
    return "" if result.returncode == 0 else f"--- {program.file.relative_to(WORK)}\n{result.stderr}"


def output(*command: str) -> bytes:
    """Returns the standard output of a command. Ends the check if the command fails."""
    result = subprocess.run(command, cwd=CHECKOUT, stdout=subprocess.PIPE)
    if result.returncode != 0:
        sys.exit(f"`{' '.join(command)}` has failed")
    return result.stdout


if __name__ == "__main__":
    sys.exit(main())
