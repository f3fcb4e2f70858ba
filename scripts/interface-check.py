#!/usr/bin/env python3
"""Fails if a public item of a release is missing from this checkout, or has changed.

    scripts/interface-check.py [COMMIT]    compares with the last release, or with another commit
    scripts/interface-check.py --update    lists the added items in tests/interface/unreleased.txt
    scripts/interface-check.py --record    lists the items of the last release in tests/interface/

rustdoc's JSON of both versions becomes a set of facts, such as the signature of a method or an implemented
trait. Each fact of the release must still hold. A hidden re-export counts, and a hidden definition doesn't.

The check builds the release only if a recorded fact is missing, because another rustdoc may word it
differently. Record again for a new release, a new kind of fact or a new JSON format.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import rust_notation as rust
from rust_notation import RENAMED, Json

# The last release. It has passed this check itself, so it stands for the releases before it.
RELEASE = "8b7a3141"

CHECKOUT = Path(__file__).resolve().parent.parent
RECORDS = CHECKOUT / "tests" / "interface"
UNRELEASED = RECORDS / "unreleased.txt"
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", CHECKOUT / "target")).resolve()

# Only rustdoc gets the variable, because it would make cargo compile the dependencies again. Tests
# and examples are skipped here, because another choice of packages would have the same effect.
RUSTDOC = """#!/bin/sh
case $1 in -vV | --version) exec rustdoc "$@" ;; esac
case $(basename "$CARGO_MANIFEST_DIR") in queuey*) ;; *) exit ;; esac
RUSTC_BOOTSTRAP=1 exec rustdoc "$@" -Zunstable-options --output-format json --cap-lints allow \\
  --document-hidden-items
"""

# Auto traits that stable Rust can't name.
UNSTABLE = {"Freeze", "UnsafeUnpin", "StructuralPartialEq", "TrivialClone"}

# Hidden re-exports that no release has documented, because only this project's crates use them.
INTERNAL = {
    "queuey::__private",
    "queuey_core::metrics",
    "queuey_sqlx::advise_on_certificates",
    "queuey_sqlx::with_demanded_tls",
}

# In a record, the traits of a type share one line.
IMPLEMENTS = " implements "
SEPARATOR = " | "


class Crate:
    """The JSON of one crate."""

    def __init__(self, file: Path, crates: dict[str, "Crate"]) -> None:
        self.crates = crates
        document = json.loads(file.read_text())
        self.items: dict[int, Json] = {int(key): item for key, item in document["index"].items()}
        self.paths: dict[int, Json] = {int(key): path for key, path in document["paths"].items()}
        self.root: int = document["root"]

    def facts(self, number: int, parent: str, name: str | None = None) -> Iterator[str]:
        """Yields the facts of an item, and of all items inside it."""
        item = self.items[number]
        ((kind, inner),) = item["inner"].items()
        path = f"{parent}::{name or item['name']}"
        if kind == "use":
            yield from self.export_facts(inner, parent)
        elif is_hidden(item) and not item["deprecation"]:
            return
        elif kind == "module":
            yield f"{path} mod"
            yield from self.all_facts(inner["items"], path)
        elif kind in ("struct", "enum", "variant"):
            yield from self.type_facts(item, inner, path)
        elif kind == "type_alias" and inner["type"].get("resolved_path", {}).get("path") in RENAMED:
            yield from self.facts(inner["type"]["resolved_path"]["id"], parent, name or item["name"])
        elif kind == "trait":
            required = [one for one in inner["items"] if is_required(self.items[one])]
            yield f"{path} {declaration('trait', inner)}"
            yield f"{path} requires exactly {self.names(required)}"
            if inner["is_dyn_compatible"]:
                yield f"{path} is dyn compatible"
            yield from self.all_facts(inner["items"], path)
        else:
            yield f"{path} {describe(kind, inner)}"

    def names(self, numbers: list[int]) -> str:
        return "{" + ", ".join(sorted(self.items[number]["name"] for number in numbers)) + "}"

    def all_facts(self, numbers: list[int], parent: str) -> Iterator[str]:
        for number in numbers:
            yield from self.facts(number, parent)

    def export_facts(self, export: Json, parent: str) -> Iterator[str]:
        target = self.items.get(export["id"])
        path = f"{parent}::{export['name']}"
        if path.removeprefix("::") in INTERNAL:
            return
        if target is None or target["crate_id"] != 0:
            yield from self.foreign_facts(self.paths.get(export["id"]), path)
        elif export["is_glob"]:
            yield from self.all_facts(target["inner"].get("module", {}).get("items", []), parent)
        else:
            yield from self.facts(export["id"], parent, export["name"])

    def foreign_facts(self, origin: Json, path: str) -> Iterator[str]:
        """Yields the paths that a re-export provides. The other crate has the facts of their items."""
        if origin is None or origin["kind"] != "module" or origin["path"][0] not in self.crates:
            yield f"{path} from another crate"
            return
        crate = self.crates[origin["path"][0]]
        number = next(key for key, own in crate.paths.items() if own == {**origin, "crate_id": 0})
        yield f"{path} mod"
        for fact in crate.all_facts(crate.items[number]["inner"]["module"]["items"], ""):
            name = fact.split()[0].split("::")[1]
            yield f"{path}::{name} from another crate"

    def type_facts(self, item: Json, inner: Json, path: str) -> Iterator[str]:
        form = inner.get("kind")
        form = next(iter(form.values())) if isinstance(form, dict) else inner
        parts = form if isinstance(form, list) else form.get("fields", form.get("variants", []))
        is_partial = None in parts or isinstance(form, dict) and form.get("has_stripped_fields")
        parts = [part for part in parts if part is not None]
        yield f"{path} {declaration(rust.variant(item['inner'])[0], inner)}"
        if not is_partial and "non_exhaustive" not in item["attrs"]:
            yield f"{path} has exactly {self.names(parts)}"
        yield from self.all_facts(parts, path)
        for block in (self.items[number]["inner"]["impl"] for number in inner.get("impls", [])):
            if block["trait"] is None:
                yield from self.all_facts(block["items"], path)
            elif not (block["blanket_impl"] or block["is_negative"] or block["trait"]["path"] in UNSTABLE):
                yield f"{path}{IMPLEMENTS}{rust.path(block['trait'])}"


def describe(kind: str, inner: Json) -> str:
    """Returns the declaration of an item that contains no others."""
    match kind:
        case "function":
            return rust.function(inner)
        case "struct_field":
            return f"field: {rust.rust_type(inner)}"
        case "constant" | "assoc_const":
            return f"const: {rust.rust_type(inner['type'])}"
        case "static":
            return f"static: {rust.rust_type(inner['type'])}"
        case "type_alias":
            return f"{declaration('type', inner)} = {rust.rust_type(inner['type'])}"
        case "assoc_type":
            return declaration("type", inner)
        case "proc_macro":
            return " ".join([inner["kind"], "macro", *inner["helpers"]])
    return kind


def declaration(keyword: str, inner: Json) -> str:
    generics = inner.get("generics")
    if generics is None:
        return keyword
    name = keyword + rust.parameters(generics["params"])
    return rust.bounded(name, inner.get("bounds", [])) + rust.where(generics)


def is_hidden(item: Json) -> bool:
    return "doc(hidden)" in str(item["attrs"])


def is_required(item: Json) -> bool:
    """Returns true for an item of a trait that has no default."""
    ((kind, inner),) = item["inner"].items()
    return not inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[kind]]


def interface(source: Path, work: Path) -> set[str]:
    """Returns the facts of the product's crates in a checkout."""
    rustdoc = work / "rustdoc"
    rustdoc.write_text(RUSTDOC)
    rustdoc.chmod(0o755)
    for file in TARGET.glob("doc/*.json"):
        file.unlink()
    command = ["cargo", "doc", "--quiet", "--workspace", "--no-deps", "--all-features"]
    environment = {**os.environ, "RUSTDOC": str(rustdoc), "CARGO_TARGET_DIR": str(TARGET)}
    subprocess.run(command, cwd=source, env=environment, check=True)
    crates: dict[str, Crate] = {}
    for folder in source.glob("queuey*/"):
        name = folder.name.replace("-", "_")
        crates[name] = Crate(TARGET / "doc" / f"{name}.json", crates)
    return {fact[2:] for crate in crates.values() for fact in crate.facts(crate.root, "")}


def extract(commit: str, folder: Path) -> None:
    """Writes the files of a commit. Its crates get another version, because they share the target folder."""
    archive = subprocess.run(["git", "archive", commit], cwd=CHECKOUT, capture_output=True, check=True)
    folder.mkdir()
    subprocess.run(["tar", "-x"], cwd=folder, input=archive.stdout, check=True)
    (folder / "Cargo.lock").write_bytes((CHECKOUT / "Cargo.lock").read_bytes())
    use_current_dependencies(folder / "Cargo.toml")
    number = int(subprocess.check_output(["git", "rev-parse", commit], cwd=CHECKOUT)[:7], 16)
    for manifest in folder.rglob("Cargo.toml"):
        own = r'(?m)^(version = "|.*\bpath = .*\bversion = "=?)[0-9.]+"'
        manifest.write_text(re.sub(own, rf'\g<1>0.0.{number}"', manifest.read_text()))


def use_current_dependencies(manifest: Path) -> None:
    """Gives a workspace this checkout's versions and features of other crates, to build them only once."""
    dependency = re.compile(r'(?m)^(?!queuey|version|rust-version)([\w-]+) = (?:\{ version = )?"[\d>].*$')
    current = {line[1]: line[0] for line in dependency.finditer((CHECKOUT / "Cargo.toml").read_text())}
    manifest.write_text(dependency.sub(lambda line: current.get(line[1], line[0]), manifest.read_text()))


def write_record(file: Path, facts: set[str]) -> None:
    lines: dict[str, list[str]] = {}
    for fact in sorted(facts):
        item, verb, trait = fact.partition(IMPLEMENTS)
        lines.setdefault(item + verb, []).append(trait)
    file.write_text("".join(f"{start}{SEPARATOR.join(traits)}\n" for start, traits in lines.items()))


def read_record(file: Path) -> set[str]:
    """Returns no facts for a missing file."""
    facts: set[str] = set()
    for line in file.read_text().splitlines() if file.exists() else []:
        item, verb, traits = line.partition(IMPLEMENTS)
        facts.update(item + verb + trait for trait in traits.split(SEPARATOR))
    return facts


def build_release(commit: str, work: Path) -> set[str]:
    extract(commit, work / commit)
    return interface(work / commit, work)


def is_compatible(commit: str, current: set[str], work: Path) -> bool:
    """Compares the facts of a release with the current facts, and prints the result."""
    released = read_record(RECORDS / f"{commit}.txt")
    has_commit = subprocess.run(["git", "cat-file", "-e", commit], cwd=CHECKOUT, check=False).returncode == 0
    if has_commit and not (released and released <= current):
        print(f"no record of {commit} matches, so that release is built; if its facts hold, use --record")
        released = build_release(commit, work)
    broken = sorted(released - current)
    for fact in broken:
        print(f"no longer true: {fact}")
    print(f"{len(released) - len(broken)} of {len(released)} facts about the interface of {commit} hold")
    return bool(released) and not broken


def are_listed(added: set[str]) -> bool:
    """Returns true if the record of the additions is up to date, and otherwise prints the difference."""
    changed = sorted(added ^ read_record(UNRELEASED))
    for fact in changed:
        print("+" if fact in added else "-", fact)
    if changed:
        print("the public items have changed: run scripts/interface-check.py --update, and commit the result")
    return not changed


def main(arguments: list[str]) -> int:
    record = RECORDS / f"{RELEASE}.txt"
    with tempfile.TemporaryDirectory() as folder:
        work = Path(folder)
        match arguments:
            case ["--record"]:
                write_record(record, build_release(RELEASE, work))
            case ["--update"]:
                write_record(UNRELEASED, interface(CHECKOUT, work) - read_record(record))
            case [commit] if not commit.startswith("-"):
                return 0 if is_compatible(commit, interface(CHECKOUT, work), work) else 1
            case []:
                current = interface(CHECKOUT, work)
                added = current - read_record(record)
                return 0 if is_compatible(RELEASE, current, work) and are_listed(added) else 1
            case _:
                print(__doc__, file=sys.stderr)
                return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
