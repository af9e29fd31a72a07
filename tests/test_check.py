"""Tests how `./check` evaluates the results of its parts. Fake programs replace the parts."""

import os
import re
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

CHECK = Path(__file__).resolve().parents[1] / "check"


def program(path: Path, text: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/sh\n{text}\n")
    path.chmod(0o755)


class Check(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = Path(directory.name)
        shutil.copy(CHECK, self.root)
        self.environment = {**os.environ, "PATH": f"{self.root}/bin:{os.environ['PATH']}", "CI": "true"}
        for name in ("cargo", "python3"):
            program(self.root / "bin" / name, "[ $1 != test ] || echo 'test result: ok. 7 passed; 0 failed; 0 ignored'")
        program(self.root / "tests/packages", "exit 0")
        shutil.copy(CHECK.parent / "tests/environment.sh", self.root / "tests")
        self.environment.pop("DROVER_TEST_PRIVILEGED", None)
        program(self.root / "tests/vm/run", "echo '5 passed, 0 failed'")
        program(self.root / "tests/vm/nemesis/run", "exit 0")
        program(self.root / "tests/clients/run", "echo '3 passed, 0 failed'")
        program(self.root / "tests/clients/install", "exit 0")
        program(self.root / "tests/compose/run", "exit 0")
        program(self.root / "bench", "echo '2 passed, 0 failed'")
        program(self.root / "tests/lint", "exit 0")
        program(self.root / "tests/tools", "exit 0")
        program(self.root / "packaging/deb", "exit 0")
        program(self.root / "packaging/release", "exit 0")

    def run_check(self, *arguments: str) -> tuple[int, list[str]]:
        done = subprocess.run(
            ["./check", *arguments], cwd=self.root, env=self.environment, stdin=subprocess.DEVNULL, capture_output=True, text=True
        )
        return done.returncode, done.stdout.splitlines()

    def test_passes_are_added_up_and_each_part_has_a_duration(self):
        status, lines = self.run_check()
        self.assertEqual(status, 0, lines)
        self.assertRegex(lines[-1], r"^\d+ passed, 0 failed$")
        table = lines[lines.index("== what it took") + 1 : -1]
        for part in ("lints of Rust", "documentation of the code", "unit, property and simulation tests", "lab scenarios", "nemesis", "in all"):
            self.assertTrue(any(line.endswith(f" s  {part}") for line in table), (part, table))

    def test_a_flaky_scenario_is_named_at_the_end_and_is_no_failure(self):
        program(self.root / "tests/vm/run", "echo 'flaky: shaky'; echo '5 passed, 0 failed'; seq 100")
        status, lines = self.run_check("lab")
        self.assertEqual((status, lines[-2:]), (0, ["flaky: shaky", "5 passed, 0 failed"]))

    def test_a_flaky_scenario_or_client_fails_the_full_check(self):
        for part, path in (("long", "tests/vm/run"), ("clients", "tests/clients/run")):
            program(self.root / path, "echo 'flaky: shaky'; echo '5 passed, 0 failed'")
            status, lines = self.run_check("full", part)
            self.assertEqual((status, lines[-2:]), (1, ["flaky: shaky", "4 passed, 1 failed"]))
            self.assertTrue(lines[-4].endswith(f"./check full {part}: FAILED"), lines)

    def test_a_unit_test_is_never_repeated(self):
        fails = "echo >> runs; printf 'failures:\\n    a::shaky\\ntest result: FAILED. 6 passed; 1 failed\\nerror: test failed\\n'; exit 101"
        program(self.root / "bin/cargo", f'case "$*" in *--no-run) ;; test*) {fails};; esac')
        status, lines = self.run_check("quick")
        self.assertEqual((status, lines[-2], (self.root / "runs").read_text()), (1, "failed: unit, property and simulation tests", "\n"))

    def test_failed_rust_tests_are_named_at_the_end_with_their_panics(self):
        panic = ["thread 'a::one' (7) panicked at a.rs:1:5:", "assertion `left == right` failed", "  left: 1", " right: 2"]
        output = ["failures:", "", "---- a::one stdout ----", "    printed", *panic, "stack backtrace:", "   0: unwind", ""]
        output += ["failures:", "    a::one", "    two", "", "test result: FAILED. 6 passed; 2 failed", ""]
        (self.root / "output").write_text("\n".join(output))
        program(self.root / "bin/cargo", 'case "$*" in *--no-run) ;; test*) cat output; seq 100; exit 101;; esac')
        status, lines = self.run_check("quick")
        summary = lines[lines.index("== the end of what failed: unit, property and simulation tests") + 31 : lines.index("== what it took")]
        self.assertEqual((status, summary), (1, [*panic, "failed test: a::one", "failed test: two", ""]))

    def test_the_quick_check_needs_no_linter_and_nothing_from_conda_forge(self):
        for path in ("tests/lint", "tests/tools", "tests/compose/run"):
            program(self.root / path, "exit 1")
        program(self.root / "bin/cargo", "[ $1 = test -o $1 = build ] && echo 'test result: ok. 7 passed; 0 failed'")
        status, lines = self.run_check("quick")
        self.assertEqual(status, 0, lines)

    def test_only_the_quick_check_lets_tests_lack_a_capability(self):
        program(self.root / "bin/cargo", "echo 'test result: ok. 7 passed; 0 failed'; [ -z $DROVER_TEST_PRIVILEGED ]")
        self.assertEqual([self.run_check(*arguments)[0] for arguments in (["quick"], [], ["full", "quick"])], [0, 1, 1])

    def test_an_unknown_part_runs_nothing_and_the_known_ones_are_documented(self):
        program(self.root / "tests/vm/run", "touch ran")
        status, lines = self.run_check("full", "long", "lnog")
        self.assertEqual((status, (self.root / "ran").exists()), (2, False))
        parts = lines[-1].split()[1:]
        self.assertCountEqual(parts, re.findall(r"^part_(\S+)\(\)", CHECK.read_text(), re.MULTILINE))
        self.assertEqual(parts, re.findall(r"^\| `([\w-]+)` \|", (CHECK.parent / "CONTRIBUTING.md").read_text(), re.MULTILINE))

    def test_a_failure_is_counted_and_named(self):
        program(self.root / "tests/vm/run", "echo '4 passed, 1 failed'; exit 1")
        status, lines = self.run_check("lab")
        self.assertEqual((status, lines[-2:]), (1, ["failed: lab scenarios", "4 passed, 1 failed"]))

    def test_a_part_whose_program_cannot_be_installed_fails(self):
        for name in ("lint", "tools"):
            shutil.copy(CHECK.parent / "tests" / name, self.root / "tests")
        program(self.root / "bin/micromamba", "exit 1")
        status, lines = self.run_check("lint")
        self.assertEqual(status, 1)
        for part in ("lints of Python", "types of the page", "logic of the page", "licences"):
            self.assertTrue(any(line.startswith(f"failed: {part}") for line in lines), (part, lines))

    def test_failures_of_parallel_parts_are_counted(self):
        program(self.root / "tests/vm/nemesis/run", "echo VIOLATION; exit 1")
        program(self.root / "tests/clients/run", "[ $# = 0 ] || exec echo '1 passed, 0 failed'; echo '2 passed, 1 failed'; exit 1")
        status, lines = self.run_check()
        self.assertEqual((status, lines[-3:-1]), (1, ["failed: nemesis", "failed: clients of Marathon, Chronos, Mesos and Prometheus"]))
        self.assertRegex(lines[-1], r"^\d+ passed, 2 failed$")
        self.assertEqual(lines[lines.index("== the end of what failed: nemesis") + 1], "VIOLATION")

    def test_the_clients_are_installed_early_and_run_after_the_nemesis(self):
        program(self.root / "tests/clients/install", "touch installed")
        # The nemesis exits only when the scenarios have run beside it.
        program(self.root / "tests/vm/run", "[ x$1 = x--prepare ] || touch scenarios; echo '5 passed, 0 failed'")
        program(self.root / "tests/vm/nemesis/run", "[ -e installed ] || exit 1; until [ -e scenarios ]; do sleep 0.01; done; touch nemesis")
        program(self.root / "tests/clients/run", "[ -e nemesis ] && echo '3 passed, 0 failed'")
        status, lines = self.run_check()
        self.assertEqual(status, 0, lines)

    def test_the_full_check_lints_the_package_of_the_release_build(self):
        program(self.root / "tests/fuzz/run", "echo '2 passed, 0 failed'")
        program(self.root / "bin/rustc", "exit 0")
        program(self.root / "tests/vm/run", "echo $DROVER_LAB_PROFILE > packaged; echo '5 passed, 0 failed'")
        program(self.root / "packaging/deb", "[ $1 != --lint ] || grep -q release packaged")
        status, lines = self.run_check("full")
        self.assertEqual(status, 0, lines)

    def test_an_interrupt_stops_all_parts(self):
        # The reader of its messages ends, too.
        endless = "exec 2> /dev/null; trap ': > {0}-ended; exit 0' TERM; touch {0}; while :; do sleep 0.01; done"
        program(self.root / "tests/vm/nemesis/run", endless.format("nemesis"))
        program(self.root / "bin/cargo", f"case \"$*\" in clippy*) {endless.format('lints')};; test*) echo 'test result: ok. 7 passed';; esac")
        begun = "while ! [ -e nemesis -a -e lints ]; do sleep 0.01; done"
        program(self.root / "tests/vm/run", f"[ x$1 = x--prepare ] || {{ {begun}; kill -TERM $(cat pid); }}")
        done = subprocess.run(
            ["sh", "-c", "echo $$ > pid; exec ./check"], cwd=self.root, env=self.environment, stdin=subprocess.DEVNULL, capture_output=True
        )
        self.assertNotEqual(done.returncode, 0)
        self.assertLessEqual({"nemesis-ended", "lints-ended"}, set(os.listdir(self.root)))

    def test_a_part_without_a_count_is_a_failure(self):
        for text in ("exit 1", "exit 0", "kill -KILL $$"):
            program(self.root / "tests/vm/run", text)
            status, lines = self.run_check("lab")
            self.assertEqual((status, lines[-1]), (1, "0 passed, 1 failed"), text)


if __name__ == "__main__":
    unittest.main()
