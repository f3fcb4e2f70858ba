#!/usr/bin/env python3
"""Fails if a public item of a release is missing from this checkout, or has changed.

    scripts/interface-check.py [COMMIT…]
    scripts/interface-check.py --record [COMMIT…]

rustdoc's JSON of both versions becomes a set of facts, such as the signature of a method or an implemented
trait. Each fact of the release must still hold.

`--record` stores a digest of each fact of a release in tests/interface/. The check then builds that release
only if a digest has no current fact. Record again for a new release, a new kind of fact or a new JSON format.
"""

import hashlib
import json
import os
import re
import subprocess
import sys
import tempfile
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

# The first of these has passed this check itself, so it stands for the releases before it.
RELEASES = ["6f2723ef", "19ec9117"]

CHECKOUT = Path(__file__).resolve().parent.parent
RECORDS = CHECKOUT / "tests" / "interface"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", CHECKOUT / "target")).resolve()

# Only rustdoc gets the variable, because it would make cargo compile the dependencies again. Tests
# and examples are skipped here, because another choice of packages would have the same effect.
RUSTDOC = """#!/bin/sh
case $1 in -vV | --version) exec rustdoc "$@" ;; esac
case $(basename "$CARGO_MANIFEST_DIR") in queuey*) ;; *) exit ;; esac
RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Zunstable-options --output-format json --cap-lints allow {options}
"""

# Keys that don't concern a caller.
IGNORED = {"id", "impls", "has_body", "value", "const", "provided_trait_methods", "implementations"}

# Auto traits that stable Rust can't name.
UNSTABLE = {"Freeze", "UnsafeUnpin", "StructuralPartialEq"}

# The former name of each renamed type. The checkout must still have that name as an alias.
RENAMED = {"BulkEnqueue": "Batch", "DeadLetterMode": "DeadLetters", "OperationProgress": "Progress"}

Json = Any


def shape(node: Json) -> Json:
    """Returns a type or a signature without ids, module paths and the names of parameters."""
    if isinstance(node, list):
        return [shape(child) for child in node]
    if not isinstance(node, dict):
        return node
    node = {
        key: value for key, value in node.items() if key not in IGNORED and value not in (None, [], False)
    }
    if "path" in node:
        name = node["path"].rpartition("::")[2]
        node["path"] = RENAMED.get(name, name)
    if "is_c_variadic" in node or "output" in node or "inputs" in node:
        node["inputs"] = [one[1] if isinstance(one, list) else one for one in node.get("inputs", [])]
    return {key: shape(value) for key, value in node.items()}


class Crate:
    """The JSON of one crate."""

    def __init__(self, file: Path) -> None:
        document = json.loads(file.read_text())
        self.items: dict[int, Json] = {int(key): item for key, item in document["index"].items()}
        self.root: int = document["root"]

    def facts(self, number: int, parent: str, name: str | None = None) -> Iterator[str]:
        """Yields the facts of an item, and of all items inside it."""
        item = self.items[number]
        ((kind, inner),) = item["inner"].items()
        path = f"{parent}::{name or item['name']}"
        if kind == "use":
            yield from self.export_facts(inner, parent)
        elif kind == "module":
            yield path
            yield from self.all_facts(inner["items"], path)
        elif kind in ("struct", "enum", "variant"):
            yield from self.type_facts(item, inner, path)
        elif kind == "type_alias" and inner["type"].get("resolved_path", {}).get("path") in RENAMED:
            yield from self.facts(inner["type"]["resolved_path"]["id"], parent, name or item["name"])
        elif kind == "trait":
            required = [one for one in inner["items"] if is_required(self.items[one])]
            rest = shape({**inner, "items": sorted(self.items[one]["name"] for one in required)})
            yield f"{path} {rest}"
            yield from self.all_facts(inner["items"], path)
        else:
            yield f"{path} {kind} {shape(inner) if kind != 'macro' else ''}"

    def all_facts(self, numbers: list[int], parent: str) -> Iterator[str]:
        for number in numbers:
            yield from self.facts(number, parent)

    def export_facts(self, export: Json, parent: str) -> Iterator[str]:
        target = self.items.get(export["id"])
        if target is None or target["crate_id"] != 0:
            yield f"{parent}::{export['name']} from another crate"
        elif export["is_glob"]:
            yield from self.all_facts(target["inner"].get("module", {}).get("items", []), parent)
        else:
            yield from self.facts(export["id"], parent, export["name"])

    def type_facts(self, item: Json, inner: Json, path: str) -> Iterator[str]:
        form = inner.get("kind")
        form = next(iter(form.values())) if isinstance(form, dict) else inner
        parts = form if isinstance(form, list) else form.get("fields", form.get("variants", []))
        is_partial = None in parts or isinstance(form, dict) and form.get("has_stripped_fields")
        parts = [part for part in parts if part is not None]
        yield f"{path} {shape(inner.get('generics'))}"
        if not is_partial and "non_exhaustive" not in item["attrs"]:
            yield f"{path} has exactly {sorted(self.items[part]['name'] for part in parts)}"
        yield from self.all_facts(parts, path)
        for block in (self.items[number]["inner"]["impl"] for number in inner.get("impls", [])):
            if block["trait"] is None:
                yield from self.all_facts(block["items"], path)
            elif not (block["blanket_impl"] or block["is_negative"] or block["trait"]["path"] in UNSTABLE):
                yield f"{path} implements {shape(block['trait'])}"


def is_required(item: Json) -> bool:
    """Returns true for an item of a trait that has no default."""
    ((kind, inner),) = item["inner"].items()
    return not inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]


def interface(source: Path, work: Path, options: str) -> set[str]:
    """Returns the facts of the product's crates in a checkout."""
    rustdoc = work / "rustdoc"
    rustdoc.write_text(RUSTDOC.format(options=options))
    rustdoc.chmod(0o755)
    for file in TARGET.glob("doc/*.json"):
        file.unlink()
    command = ["cargo", "doc", "--quiet", "--workspace", "--no-deps", "--all-features"]
    environment = {**os.environ, "RUSTDOC": str(rustdoc), "CARGO_TARGET_DIR": str(TARGET)}
    subprocess.run(command, cwd=source, env=environment, check=True)
    crates = [Crate(TARGET / "doc" / f"{it.name.replace('-', '_')}.json") for it in source.glob("queuey*/")]
    return {fact[2:] for crate in crates for fact in crate.facts(crate.root, "")}


def extract(commit: str, folder: Path) -> None:
    """Writes the files of a commit. Its crates get another version, because they share the target folder."""
    archive = subprocess.run(["git", "archive", commit], cwd=CHECKOUT, capture_output=True, check=True)
    folder.mkdir()
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    (folder / "Cargo.lock").write_bytes((CHECKOUT / "Cargo.lock").read_bytes())
    use_current_dependencies(folder / "Cargo.toml")
    reveal_former_names(folder)
    number = int(subprocess.check_output(["git", "rev-parse", commit], cwd=CHECKOUT)[:7], 16)
    for manifest in folder.rglob("Cargo.toml"):
        own = r'(?m)^(version = "|.*\bpath = .*\bversion = "=?)[0-9.]+"'
        manifest.write_text(re.sub(own, rf'\g<1>0.0.{number}"', manifest.read_text()))


def reveal_former_names(folder: Path) -> None:
    """Makes the former names of renamed types part of a release's interface, although it hides them."""
    hidden = re.compile(rf"#\[doc\(hidden\)\]\n(?=(#.*\n)*pub use .*\b({'|'.join(RENAMED.values())});)")
    for root in folder.glob("queuey*/src/lib.rs"):
        root.write_text(hidden.sub("", root.read_text()))


def use_current_dependencies(manifest: Path) -> None:
    """Gives a workspace this checkout's versions and features of other crates, to build them only once."""
    dependency = re.compile(r'(?m)^(?!queuey|version|rust-version)([\w-]+) = (?:\{ version = )?"[\d>].*$')
    current = {line[1]: line[0] for line in dependency.finditer((CHECKOUT / "Cargo.toml").read_text())}
    manifest.write_text(dependency.sub(lambda line: current.get(line[1], line[0]), manifest.read_text()))


def digests(facts: set[str]) -> set[str]:
    return {hashlib.sha256(fact.encode()).hexdigest()[:12] for fact in facts}


def record(commit: str, work: Path) -> None:
    """Stores the digests of the facts of a release."""
    extract(commit, work / commit)
    released = digests(interface(work / commit, work, ""))
    RECORDS.mkdir(exist_ok=True)
    (RECORDS / f"{commit}.txt").write_text(textwrap.fill(" ".join(sorted(released)), 110) + "\n")


def matches_record(commit: str, current: set[str]) -> bool:
    """Returns true if a release has a record, and each of its facts holds."""
    file = RECORDS / f"{commit}.txt"
    recorded = set(file.read_text().split()) if file.exists() else set()
    if recorded and recorded <= digests(current):
        print(f"all {len(recorded)} recorded facts about the interface of {commit} hold")
        return True
    print(f"no record of {commit} matches, so that release is built; if its facts hold, use --record")
    return False


def is_compatible(commit: str, current: set[str], work: Path) -> bool:
    """Compares the facts of a release with the current facts, and prints the result."""
    if subprocess.run(["git", "cat-file", "-e", commit], cwd=CHECKOUT, check=False).returncode != 0:
        print(f"the git history lacks {commit}: the interface is NOT compared")
        return True
    extract(commit, work / commit)
    released = interface(work / commit, work, "")
    broken = sorted(released - current)
    for fact in broken:
        print(f"no longer true: {fact[:300]}")
    print(f"{len(released) - len(broken)} of {len(released)} facts about the interface of {commit} hold")
    return bool(released) and not broken


def main(arguments: list[str]) -> int:
    commits = [argument for argument in arguments if argument != "--record"] or RELEASES
    with tempfile.TemporaryDirectory() as folder:
        work = Path(folder)
        if "--record" in arguments:
            for commit in commits:
                record(commit, work)
            return 0
        current = interface(CHECKOUT, work, "--document-hidden-items")
        results = [matches_record(it, current) or is_compatible(it, current, work) for it in commits]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
