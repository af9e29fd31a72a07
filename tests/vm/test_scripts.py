"""Tests which scenarios the flake exports, and the parts of `scripts.py` that need no linter."""

import tempfile
import unittest
from pathlib import Path

import scripts
from lab import scenarios


class Case(unittest.TestCase):
    def scenario(self, text="", header="", name="story"):
        path = Path(self.enterContext(tempfile.TemporaryDirectory()), f"{name}.py")
        path.write_text(f"# nodes: masters=1 agents=1 vm=false{header}\n{text}\n")
        return scenarios.read(path)


class Exported(Case):
    def test_what_only_the_lab_has_is_found(self):
        for text, header, needs in [
            ("n1.give_disk('/data', megabytes=16)", "", ["give_disk"]),
            ("def lose(machine): machine.replace()", "", ["replace"]),
            ("make_edges(agents); print(OLD_CLIENT, Bank)", "", ["Bank", "OLD_CLIENT", "make_edges"]),
            ("import tutorial.reader\nfrom lab.host import REPO", "", ["lab.host", "tutorial.reader"]),
            ("n1.succeed('insmod /usr/lib/lab-modules/loop.ko')", "", ["/usr/lib/lab-modules"]),
            ("", " cron=true systemd=nixos", ["cron=true", "systemd=nixos"]),
        ]:
            with self.subTest(text or header):
                self.assertEqual(self.scenario(text, header).needs_of_lab, needs)

    def test_a_typo_a_comment_or_a_similar_name_drops_no_scenario(self):
        for text in [
            "n1.give_disc('/data', 16); make_egdes(agents)",
            "# make_edges(agents)",
            "'ab'.replace('a', 'b'); set().discard(1)",
            "def problems(why): return why\nbackups = problems(1); print(backups)",
            "import re\nbring_up_cluster(); n1.crash()",
        ]:
            with self.subTest(text):
                self.assertEqual(self.scenario(text, " long=true systemd=each cron=false").needs_of_lab, [])

    def test_each_difference_of_the_list_is_an_error(self):
        every = [self.scenario(name="listed"), self.scenario(name="new"), self.scenario("make_edges([])", name="edge")]
        self.assertEqual(scripts.errors_of_list(["listed", "new"], every), [])
        errors = "\n".join(scripts.errors_of_list(["listed", "gone", "edge"], every))
        self.assertRegex(errors, "lacks new,.*\n.*has gone,.*\n.*has edge, which needs the lab for make_edges")


class Script(unittest.TestCase):
    def script(self, body):
        return scripts.Script(scripts.HOME / "scenarios/story.py", ["n1"], scenarios.STORY.read_text(), body)

    def test_the_limit_counts_the_bytes_of_the_whole_variable(self):
        free = 128 * 1024 - len(b"testScript=\0" + scenarios.STORY.read_bytes())
        self.assertEqual(scripts.errors_of_size(self.script("x" * free)), [])
        self.assertEqual(len(scripts.errors_of_size(self.script("x" * (free - 1) + "é"))), 1)

    def test_an_error_names_its_own_file_and_line(self):
        script = self.script("first()\nsecond()\n")
        last = script.checked.count("\n")
        self.assertEqual(script.place(last), "tests/vm/scenarios/story.py:2")
        self.assertEqual(script.place(last - 2), f"tests/vm/story.py:{len(script.prelude.splitlines())}")
