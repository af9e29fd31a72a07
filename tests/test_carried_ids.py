"""Tests nixos-module/systems/carry-ids.sh, which keeps the ids of a system's users when the program that manages them changes."""

import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path

SCRIPT = Path(__file__).resolve().parents[1] / "nixos-module/systems/carry-ids.sh"
OF_PERL = {
    "nixos/gid-map": '{"git":997,"root":0}',
    "nixos/uid-map": '{"a-removed":998,"git":998,"gone":999,"root":0,"z-removed":998}',
    "nixos/declarative-users": "git root",
}
OF_USERBORN = {"nixos/group": "root:x:0:\ngit:x:900:git\n", "nixos/passwd": "root:x:0:0::/root:/bin/sh\ngit:x:901:900:a b:/:/bin/sh\n"}


class CarriedIds(unittest.TestCase):
    def start(self, files, userborn, fixed=("root:0", "root:0")):
        """Runs the script on these files of /var/lib, the oldest first. Returns what /var/lib/nixos then has, and the script's output."""
        with tempfile.TemporaryDirectory() as directory:
            lib = Path(directory)
            for age, (name, text) in enumerate(files.items()):
                (lib / name).parent.mkdir(exist_ok=True)
                (lib / name).write_text(text)
                for path in (lib / name, (lib / name).parent):
                    os.utime(path, (age, age))
            said = subprocess.check_output(["bash", SCRIPT, lib, lib / "nixos", *(["echo", *fixed] if userborn else [])], text=True)
            return {f"nixos/{path.name}": path.read_text() for path in lib.glob("nixos/*")}, said.replace(directory, "")

    def test_userborn_gets_the_ids_of_the_perl_script(self):
        for older in ({}, OF_USERBORN, {"userborn/previous-userborn.json": ""}):
            found, _ = self.start(older | OF_PERL, userborn=True)
            users, groups = ([line.split(":") for line in found[name].splitlines()] for name in ("nixos/passwd", "nixos/group"))
            self.assertEqual(sorted((user[0], user[2], len(user)) for user in users), [("git", "998", 7), ("gone", "999", 7), ("root", "0", 7)])
            self.assertEqual(sorted(groups), [["git", "x", "997", ""], ["root", "x", "0", ""]])

    def test_the_perl_script_gets_the_ids_of_userborn(self):
        for older in ({}, OF_PERL):
            found, _ = self.start(older | OF_USERBORN, userborn=False)
            self.assertEqual([json.loads(found[f"nixos/{kind}-map"]) for kind in ("uid", "gid")], [{"root": 0, "git": 901}, {"root": 0, "git": 900}])

    def test_a_usual_start_changes_nothing(self):
        for files, userborn in [({}, True), ({}, False), (OF_PERL, False), (OF_USERBORN | OF_PERL, False), (OF_PERL | OF_USERBORN, True)]:
            self.assertEqual(self.start(files, userborn), (files, ""))

    def test_userborn_finds_no_entry_that_contradicts_a_fixed_id(self):
        root = {"nixos/group": "root:x:0:\n", "nixos/passwd": "root:x:0:0::/root:/bin/sh\n"}
        for fixed, expected in [(("git:901", "git:900"), OF_USERBORN), (("git:5", "git:5"), root), (("renamed:901", "renamed:900"), root)]:
            self.assertEqual(self.start(OF_USERBORN, userborn=True, fixed=fixed), (expected, ""))

    def test_userborn_repeats_its_last_run_if_its_files_were_in_etc(self):
        found = self.start(OF_PERL | {"userborn/previous-userborn.json": ""}, userborn=True)
        self.assertEqual(found, (OF_PERL, "/userborn/previous-userborn.json /nixos\n"))
