"""`./bench` without measurements, in a copy of its files: what it writes to docs/internals/benchmarks.md, and its small sizes."""

import json
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

REPO = Path(__file__).resolve().parents[1]


class Bench(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.page = self.root / "docs/internals/benchmarks.md"
        self.page.parent.mkdir(parents=True)
        for name in ("bench", "docs/internals/benchmarks.md"):
            shutil.copy(REPO / name, self.root / name)
        shutil.copytree(REPO / "benches", self.root / "benches")
        (self.root / "tests").symlink_to(REPO / "tests")

    def python(self, *argv):
        subprocess.run([sys.executable, *argv], cwd=self.root, check=True)

    def written(self):
        self.python("bench", "--write-docs")
        return self.page.read_text()

    def store(self, directory, name, target=1):
        ratio = {"name": name, "value": 7, "target": target, "meaning": "new"}
        report = {"name": name, "ratios": [ratio], "tables": [], "when": "2030-01-02", "machine": {"build": "lab"}}
        (self.root / directory).mkdir(parents=True, exist_ok=True)
        (self.root / directory / f"{name}.json").write_text(json.dumps(report))

    def test_without_full_results_the_page_keeps_every_line(self):
        before = self.page.read_text()
        self.store("target/bench/small", "idle")
        self.assertCountEqual(self.written().splitlines(), before.splitlines())

    def test_a_result_replaces_only_its_own_rows(self):
        def others(page):
            own = ("| **idle**", "| `idle`", "| **writes**", "| `writes")
            return [line for line in page.splitlines() if not line.startswith(own)]

        before = self.written()
        # Their names are parts of `idletraffic` and `app-writes`.
        for name in ("idle", "writes"):
            self.store("target/bench", name)
        after = self.written()
        self.assertEqual(others(after), others(before))
        self.assertIn("| **writes** | | | *2030-01-02; build lab* |\n| `writes` | 7 | at least 1 | new |\n| **app-writes** |", after)
        self.assertNotIn("| `writes-1` |", after)

    def test_a_result_needs_no_target(self):
        self.store("target/bench", "starts", target=None)
        self.assertIn("| `starts` | 7 | none | new |", self.written())

    def test_each_benchmark_has_a_small_size(self):
        self.python("-c", "import runpy; b = runpy.run_path('bench'); [b['small'].shrink(__import__(name)) for name in b['USUAL']]")
