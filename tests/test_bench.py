"""`./bench` without measurements, in a copy of its files: what it writes to docs/internals/benchmarks.md, its small sizes, and how
it counts failed requests."""

import http.server
import json
import re
import runpy
import shutil
import subprocess
import sys
import tempfile
import threading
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

    def store(self, directory, name, target=1, measured=None):
        ratio = {"name": name, "value": 7, "target": target, "meaning": "new", **(measured or {"result": "3 s"})}
        report = {"name": name, "ratios": [ratio], "tables": [], "when": "2030-01-02", "machine": {"CPU": "Z80", "build": "lab"}}
        (self.root / directory).mkdir(parents=True, exist_ok=True)
        (self.root / directory / f"{name}.json").write_text(json.dumps(report))

    def test_without_full_results_the_page_keeps_every_line(self):
        before = self.page.read_text()
        self.store("target/bench/small", "idle")
        self.assertCountEqual(self.written().splitlines(), before.splitlines())

    def test_a_result_replaces_only_its_own_rows(self):
        def others(page):
            return re.sub(r"^### `(idle|writes)`\n\n.*\n(\n\|.*)*|^\| . \| CPU Z80 \|\n", "", page, flags=re.MULTILINE)

        before = self.written()
        # Their names are parts of `idletraffic` and `app-writes`.
        for name in ("idle", "writes"):
            self.store("target/bench", name)
        after = self.written()
        self.assertEqual(others(after), others(before))
        [machine] = re.findall(r"^\| (.) \| CPU Z80 \|$", after, re.MULTILINE)
        self.assertIn(f"### `writes`\n\n*2030-01-02, machine {machine}; build lab*\n", after)
        self.assertIn("| `writes` | new | 3 s | 7 | at least 1 |\n\n### `app-writes`", after)
        self.assertNotIn("| `writes-1` |", after)

    def test_a_result_needs_no_target(self):
        self.store("target/bench", "starts", target=None)
        self.assertIn("| `starts` | new | 3 s | 7 | none |", self.written())

    def test_a_value_with_a_unit_is_no_ratio(self):
        self.store("target/bench", "idle", target=8, measured={"unit": "MiB"})
        self.assertIn("| `idle` | new | 7 MiB |  | at least 8 MiB, missed |", self.written())

    def test_a_value_with_a_unit_can_have_the_result_of_a_peer(self):
        self.store("target/bench", "idle", measured={"unit": "requests", "result": "7 requests; other: 0 requests"})
        self.assertIn("| `idle` | new | 7 requests; other: 0 requests |  | at least 1 requests |", self.written())

    def test_a_machine_is_listed_once_and_only_while_it_has_results(self):
        for name in re.findall(r"^### `(.*)`", self.page.read_text(), re.MULTILINE):
            self.store("target/bench", name)
        self.assertEqual(re.findall(r"^\| [A-Z] \| (.*) \|$", self.written(), re.MULTILINE), ["CPU Z80"])

    def test_each_benchmark_has_a_small_size(self):
        self.python("-c", "import runpy; b = runpy.run_path('bench'); [b['small'].shrink(__import__(name)) for name in b['USUAL']]")


class Visitors(unittest.TestCase):
    def test_each_request_without_a_whole_page_has_failed(self):
        page = b"HTTP/1.0 200 OK\r\nContent-Length: 4\r\n\r\npage"
        bad = [b"HTTP/1.0 503 Unavailable\r\n\r\n", b"", page[:-1]]
        responses, methods, is_done = [page, *bad], [], threading.Event()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                methods.append(self.command)
                self.wfile.write(responses.pop() if responses else page)
                if not responses:
                    is_done.set()

            do_POST = do_GET

        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        with runpy.run_path(str(REPO / "benches/visitors.py"))["Visitors"](server.server_address, "/", 20) as visitors:
            self.assertTrue(is_done.wait(60))
        self.assertEqual(len(visitors.visits), len(methods))
        self.assertEqual([each.text for each in visitors.served()], ["page"] * (len(methods) - len(bad)))
        self.assertEqual(set(methods), {"GET", "POST"})
