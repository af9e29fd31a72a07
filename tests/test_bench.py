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

    def store(self, directory, name):
        ratio = {"name": name, "value": 7, "target": 1, "meaning": "new"}
        (self.root / directory).mkdir(parents=True, exist_ok=True)
        (self.root / directory / f"{name}.json").write_text(json.dumps({"name": name, "ratios": [ratio], "tables": []}))

    def test_without_full_results_the_page_keeps_every_line(self):
        before = self.page.read_text()
        self.store("target/bench/small", "idle")
        self.assertCountEqual(self.written().splitlines(), before.splitlines())

    def test_a_result_replaces_only_its_own_rows_and_section(self):
        def others(page):
            sections = [section for section in page.split("\n### ") if not section.startswith(("idle\n", "writes\n"))]
            return [line for line in "\n".join(sections).splitlines() if not line.startswith(("| `idle`", "| `writes"))]

        before = self.written()
        # Their names are parts of `idletraffic` and `app-writes`.
        for name in ("idle", "writes"):
            self.store("target/bench", name)
        after = self.written()
        self.assertEqual(others(after), others(before))
        self.assertIn("| `writes` | 7 | at least 1 | new |\n| `app-writes-1` |", after)
        self.assertNotIn("| `writes-1` |", after)

    def test_each_benchmark_has_a_small_size(self):
        self.python("-c", "import runpy; b = runpy.run_path('bench'); [b['small'].shrink(__import__(name)) for name in b['USUAL']]")
