"""Compares the manual with the programs. The environment variable DROVER is the path of the client; droverd is next to it."""

import os
import re
import subprocess
import tempfile
import tomllib
import unittest
from pathlib import Path

from tests.test_docs import ROOT, configuration_keys

DROVER = Path(os.environ["DROVER"])
EXAMPLE = re.compile(r"^ *```toml\n(.*?)^ *```$|\.toml <<'END'\n(.*?)^END$", re.MULTILINE | re.DOTALL)


def errors_in(text: str, *command: str | Path) -> str:
    """Runs the command with a file of this text as its last argument."""
    with tempfile.NamedTemporaryFile("w", suffix=".toml") as file:
        file.write(text)
        file.flush()
        done = subprocess.run([*command, file.name], capture_output=True, text=True)
    return done.stdout + done.stderr if done.returncode else ""


def errors_in_configuration(text: str) -> str:
    return errors_in(text, DROVER.with_name("droverd"), "--check-config", "--config")


def commands(*path: str) -> set[str]:
    text = subprocess.run([DROVER, *path, "-h"], capture_output=True, text=True, check=True).stdout
    blocks = {heading: lines for heading, _, lines in (block.partition(":\n") for block in text.split("\n\n"))}
    described = re.findall(r"^  ([a-z-]+)", blocks.get("Commands" if path else "Daily commands", ""), re.MULTILINE)
    named = re.findall(r"(?:  |, )([a-z-]+)", blocks.get("More commands", ""))
    return {*described, *named} - {"help"}


class Manual(unittest.TestCase):
    def test_examples_are_valid(self) -> None:
        pages = [ROOT / "README.md", *ROOT.glob("docs/**/*.md")]
        examples = ["".join(found) for page in pages for found in EXAMPLE.findall(page.read_text())]
        self.assertGreater(len(examples), 15)
        for example in [*examples, *(file.read_text() for file in ROOT.glob("examples/*.toml"))]:
            with self.subTest(example):
                if tomllib.loads(example).keys() & {"apps", "jobs", "notifiers"}:
                    self.assertEqual(errors_in(example, DROVER, "validate", "-f"), "")
                else:
                    self.assertEqual(errors_in_configuration(example), "")

    def test_the_examples_in_folders_are_valid(self) -> None:
        for file in ROOT.glob("examples/*/*.toml"):
            done = subprocess.run([DROVER, "validate", "-f", file], capture_output=True, text=True)
            self.assertEqual(done.returncode, 0, done.stderr)

    def test_each_key_of_the_configuration_is_in_the_right_table(self) -> None:
        keys = [f"{table}.{key}".lstrip(".") for table, key in configuration_keys()]
        # No key takes a date, so droverd has an error for each.
        errors = errors_in_configuration("".join(f"{key} = 2000-01-01\n" for key in keys))
        self.assertEqual([key for key in keys if f"{key}: " not in errors or f"{key}: unknown key" in errors], [])

    def test_the_overview_of_the_client_has_exactly_its_commands(self) -> None:
        overview = (ROOT / "docs/reference/client.md").read_text().split("\n## Commands\n")[1].split("\n## ")[0]
        rows = re.findall(r"^\| (`.*?) \|(.*?)\|", overview, re.MULTILINE)
        listed = {name: set(re.findall(r"`(\S+)`", below)) for names, below in rows for name in re.findall(r"`(\S+)`", names)}
        self.assertEqual(listed, {name: commands(name) for name in commands()})
