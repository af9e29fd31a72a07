#!/usr/bin/env python3
"""Checks the script of each NixOS VM test as the build of its test driver does, but without nixpkgs. `tests/lint` runs this.

tests/tools tests/vm/scripts.py    runs ruff and ty on each script, and checks its size and that `exported.txt` is up to date
tests/vm/scripts.py --write        updates `exported.txt`, the scenarios that the flake exports as VM tests
"""

import json
import re
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from lab import nixos, scenarios
from lab.host import REPO, LabError

HOME = REPO / "tests/vm"
EXPORTED = HOME / "exported.txt"
STUB = HOME / "lab/driver_stub.py"
# The build of the driver gets the script as one environment variable. Linux limits that to 128 KiB, with its name and its last zero.
MAX_BYTES = 128 * 1024 - len("testScript=\0")
# tests/tools installs these in the versions of nixpkgs.
LINTERS = (
    ["driver-ruff", "check", "--select", "F", "--isolated", "--no-cache"],
    ["driver-ty", "check", "--python-version", "3.13"],
)


@dataclass(frozen=True)
class Script:
    source: Path
    machines: list[str]
    prelude: str
    body: str

    @property
    def checked(self) -> str:
        """The text that the linters get."""
        variables = "".join(f'{machine} = create_machine("")\n' for machine in self.machines)
        return STUB.read_text() + variables + self.prelude + self.body

    def place(self, line: int) -> str:
        """The origin of a line of `checked`."""
        for path, text in ((self.source, self.body), (scenarios.STORY, scenarios.STORY.read_text())):
            before, found, _ = self.checked.rpartition(text)
            within = line - before.count("\n")
            if found and 0 < within <= len(text.splitlines()):
                return f"{path.relative_to(REPO)}{':' if path.suffix == '.py' else ', testScript:'}{within}"
        return "tests/vm/prelude.nix or lab/driver_stub.py"


def of_scenarios(exported: list[scenarios.Scenario]) -> list[Script]:
    shapes = {json.dumps(scenario.roles) for scenario in exported}
    prelude = "with builtins; roles: (import <drover/tests/vm/prelude.nix>).ofScenario (head roles) (elemAt roles 1)"
    preludes = {shape: nixos.evaluate(f"({prelude}) (builtins.fromJSON {json.dumps(shape)})") for shape in shapes}
    return [
        Script(each.path, sorted({*each.roles[0], *each.roles[1]}), preludes[json.dumps(each.roles)], each.path.read_text()) for each in exported
    ]


def of_declared(source: Path, machines: list[str], body: str) -> Script:
    """Only nixpkgs could evaluate the roles and the secrets of the machines. The types are the same with these."""
    prelude = nixos.evaluate(f"""
        let
          machines = builtins.fromJSON {json.dumps(json.dumps(machines))};
          founder = builtins.head machines;
          files = [ {{ machine = founder; name = "name"; file = "/file"; }} ];
        in (import <drover/tests/vm/prelude.nix>).ofDeclared {{
          inherit founder files; masters = machines; agents = machines; identities = files; values.name = "value"; systems = [ "/app" ];
        }}""")
    return Script(source, machines, prelude, body)


def of_nix_file(path: Path) -> Script:
    """Each package that the file names is a string here, which is enough for its `testScript`."""
    packages = json.dumps({name: f"/nix/store/{name}" for name in re.findall(r"\bpkgs\.([\w-]+)", path.read_text())})
    test = nixos.evaluate(f"""
        let
          file = import <drover/{path.relative_to(REPO)}>;
          pkgs = builtins.fromJSON {json.dumps(packages)} // {{ lib.getExe = package: package; }};
          test = if builtins.isFunction file then file {{ inherit pkgs; }} else file;
        in {{ machines = builtins.attrNames test.nodes; body = test.testScript; }}""")
    return of_declared(path, [name.replace("-", "_") for name in test["machines"]], test["body"])


def errors_of_list(listed: list[str], every: list[scenarios.Scenario]) -> list[str]:
    needs = {scenario.name: scenario.needs_of_lab for scenario in every}
    errors = [f"lacks {name}, which needs nothing of the lab" for name in needs if not needs[name] and name not in listed]
    errors += [f"has {name}, which is no scenario" for name in listed if name not in needs]
    errors += [f"has {name}, which needs the lab for {', '.join(needs[name])}" for name in listed if needs.get(name)]
    return [f"tests/vm/exported.txt {error}; run tests/vm/scripts.py --write" for error in errors]


def errors_of_size(script: Script) -> list[str]:
    size = len((script.prelude + script.body).encode())
    error = f"{script.source.relative_to(REPO)}: {size} bytes with story.py, but a VM test can have only {MAX_BYTES}; shorten or divide it"
    return [error] if size > MAX_BYTES else []


def errors_of_linters(scripts: list[Script]) -> list[str]:
    errors = []
    with tempfile.TemporaryDirectory() as directory:
        for index, script in enumerate(scripts):
            Path(directory, f"script{index}.py").write_text(script.checked)
        for linter in LINTERS:
            done = subprocess.run([*linter, "--output-format", "concise", "."], cwd=directory, capture_output=True, text=True)
            if done.returncode == 0:
                continue
            found = re.findall(r"^script(\d+)\.py:(\d+):\d+: (.*)", done.stdout, re.MULTILINE)
            errors += [f"{scripts[int(index)].place(int(line))}: in a VM test: {message}" for index, line, message in found]
            if not found:
                errors.append(f"{linter[0]} exited with {done.returncode}: {done.stdout}{done.stderr}")
    # Each script repeats the errors of story.py.
    return list(dict.fromkeys(errors))


def check() -> list[str]:
    every, listed = scenarios.read_all(), EXPORTED.read_text().split()
    scripts = of_scenarios([scenario for scenario in every if scenario.name in listed])
    scripts += map(of_nix_file, sorted([*HOME.glob("nixos-*.nix"), *REPO.glob("nixos-module/scenarios/tests/*.nix")]))
    scripts += [of_declared(path, ["n1", "n2", "n3"], path.read_text()) for path in REPO.glob("nixos-module/template/test.py")]
    return [*errors_of_list(listed, every), *(error for script in scripts for error in errors_of_size(script)), *errors_of_linters(scripts)]


def main() -> str | None:
    """Returns the errors."""
    try:
        if sys.argv[1:] == ["--write"]:
            EXPORTED.write_text("".join(f"{scenario.name}\n" for scenario in scenarios.read_all() if scenario.is_vm_test))
            return None
        return __doc__ if sys.argv[1:] else "\n".join(check()) or None
    except LabError as error:
        return str(error)


if __name__ == "__main__":
    sys.exit(main())
