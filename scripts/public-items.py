#!/usr/bin/env python3
"""Checks that `queuey` and `queuey-sqlx` export only what the manual teaches.

A type, function or constant is taught if the manual or an example names it, or if it is in the signature of
a taught item. The check reads the pages that `.ci/run rustdoc` has written.
"""

import os
import re
import sys
from pathlib import Path

CHECKOUT = Path(__file__).resolve().parent.parent
PAGES = Path(os.environ.get("CARGO_TARGET_DIR", CHECKOUT / "target")) / "doc"
CRATES = ["queuey", "queuey_sqlx"]

# The name of an item in the path of its page, such as `struct.Worker.html`.
ITEM = re.compile(r"\b(?:struct|enum|trait|type|fn|constant)\.(\w+)\.html")
# The declaration of an item, or the signature of a method.
SIGNATURE = re.compile(r'<pre class="rust item-decl">.*?</pre>|<h4 class="code-header">.*?</h4>', re.DOTALL)
# The part of a page that lists the implementations of other items' traits.
FOREIGN = re.compile(
    r'<h2 id="(?:trait-implementations|synthetic-implementations|foreign-impls|implementors)"'
)


def main() -> int:
    pages = {page: match[1] for page in exported_pages() if (match := ITEM.search(page.name))}
    taught = set(pages.values()) & words_of_the_manual()
    unread = list(taught)
    while unread:
        name = unread.pop()
        for page in (page for page, own in pages.items() if own == name):
            found = names_in_signatures(page) - taught
            taught |= found
            unread += found

    untaught = sorted(str(page.relative_to(PAGES)) for page, name in pages.items() if name not in taught)
    for path in untaught:
        print(f"{path} is neither in the manual nor in a documented signature: teach it, or make it private")
    print(f"{len(pages) - len(untaught)} of {len(pages)} public items are taught")
    return 1 if untaught or not pages else 0


def exported_pages() -> list[Path]:
    """Returns the pages of all items that the crates list."""
    pages = []
    for crate in CRATES:
        links = re.findall(r'<li><a href="([^"#]+)">', (PAGES / crate / "all.html").read_text())
        pages += [PAGES / crate / link for link in links]
    return pages


def words_of_the_manual() -> set[str]:
    """Returns the words in the examples, and in the code of all pages except those for upgrades."""
    code = [example.read_text() for example in CHECKOUT.glob("examples/**/*.rs")]
    for page in [CHECKOUT / "README.md", *CHECKOUT.glob("docs/**/*.md")]:
        if page.parent.name != "upgrading":
            code += re.findall(r"```.*?```|`[^`]+`", page.read_text(), re.DOTALL)
    return set(re.findall(r"\w+", " ".join(code)))


def names_in_signatures(page: Path) -> set[str]:
    """Reads the text too, because rustdoc links only to the crates that cargo happens to document first."""
    own = FOREIGN.split(page.read_text())[0]
    return set(re.findall(r"\b[A-Z]\w*", " ".join(SIGNATURE.findall(own))))


if __name__ == "__main__":
    sys.exit(main())
