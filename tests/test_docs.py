"""Tests that the references to documents lead somewhere, and that the lists in the manual are complete. `documented.py` has the tests that
need the programs."""

import os
import re
import runpy
import unittest
from collections import Counter
from functools import cache
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
# Not the project's own text.
FOREIGN = {".git", "target", ".state", "__pycache__", "corpus", "found", "vendor", "golden", "pictures"}


@cache
def files():
    found = []
    for directory, below, names in os.walk(ROOT):
        below[:] = [name for name in below if name not in FOREIGN]
        found += [Path(directory, name) for name in names if Path(directory, name).is_file()]
    # What the releases have responded is frozen.
    return [path for path in found if "released" not in path.parts or path.name == "README.md"]


def prose(page):
    return re.sub(r"^ *```.*?^ *```", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)


@cache
def anchors(page):
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in re.findall(r"^#+ (.*)", prose(page), re.MULTILINE)}


def exists(path, anchor):
    return path.exists() and (not anchor or anchor in anchors(path))


def configuration_keys():
    """The table and the name of each key in docs/reference/configuration.md."""
    for section in (ROOT / "docs/reference/configuration.md").read_text().split("\n## ")[1:]:
        table = re.match(r"(?:`\[(.*)\]`)?", section)[1] or ""
        for cell in re.findall(r"^\| (`.*?) \|", section, re.MULTILINE):
            yield from ((table, key) for key in re.findall(r"`(\w+)`", cell))


class References(unittest.TestCase):
    def test_links_lead_to_a_file_and_a_heading(self):
        broken = [
            f"{page.relative_to(ROOT)}: {path}#{anchor}"
            for page in files()
            if page.suffix == ".md"
            for path, anchor in re.findall(r"\]\(([^):#]*)#?([^):]*)\)", re.sub(r"`[^`\n]*`", "", prose(page)))
            if not exists(page.parent / path if path else page, anchor)
        ]
        self.assertEqual(broken, [])

    def test_pages_that_other_files_name_exist(self):
        broken = [
            f"{file.relative_to(ROOT)}: {path}#{anchor}"
            for file in files()
            for path, anchor in re.findall(r"\b(docs/[\w/-]+\.md)#?([\w-]*)", file.read_text(errors="replace"))
            if not exists(ROOT / path, anchor)
        ]
        self.assertEqual(broken, [])

    def test_the_book_sends_only_links_that_leave_the_manual_to_the_repository(self):
        rewritten = runpy.run_path(str(ROOT / "packaging/book_links.py"))["rewritten"]
        for page, target, expected in [
            ("guide/a.md", "../../README.md#install", "https://host/blob/main/README.md#install"),
            ("a.md", "../examples/shop", "https://host/blob/main/examples/shop"),
            ("guide/a.md", "../reference/b.md#c", "../reference/b.md#c"),
        ]:
            code = f"`[a]({target})`\n```text\n[a]({target})\n```\n"
            self.assertEqual(rewritten(f"{code}[`a`]({target})", page, "https://host"), f"{code}[`a`]({expected})")


class Lists(unittest.TestCase):
    def test_troubleshooting_has_exactly_the_error_codes(self):
        sources = (file.read_text() for file in files() if file.suffix == ".rs")
        defined = {code for source in sources for code in re.findall(r'const \w+: &str = "(D\d{4})"', source)}
        listed = re.findall(r"^\| `(D\d{4})` \|", (ROOT / "docs/operating/troubleshooting.md").read_text(), re.MULTILINE)
        self.assertEqual(listed, sorted(defined))

    def test_configuration_has_every_key_that_droverd_reads(self):
        source = "".join(file.read_text() for file in ROOT.glob("daemon/droverd/src/config/*.rs") if file.name != "tests.rs")
        read = Counter(re.findall(r'(?:\.value|\.values|\.optional|\bnumber)\(\s*"(\w+)",', source))
        self.assertEqual(Counter(key for _, key in configuration_keys()), read)

    def test_the_examples_with_other_tools_are_those_that_are_evaluated(self):
        evaluated = " ".join(" ".join(file.read_text().split()) for file in ROOT.glob("examples/nixos/*.nix"))
        examples = re.findall(r"^```nix\n(.*?)^```$", (ROOT / "docs/guide/nixos-tools.md").read_text(), re.MULTILINE | re.DOTALL)
        self.assertEqual(len(examples), 8)
        self.assertEqual([example for example in examples if " ".join(example.split()) not in evaluated], [])

    def test_only_the_table_of_cluster_versions_has_their_numbers(self):
        pages = [page for page in [ROOT / "README.md", *ROOT.glob("docs/**/*.md")] if page.name != "upgrading.md"]
        self.assertEqual([page.name for page in pages if re.search(r"cluster version \d", page.read_text(), re.IGNORECASE)], [])


if __name__ == "__main__":
    unittest.main()
