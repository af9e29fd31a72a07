"""Reads a page of the manual, and runs its commands as a reader would.

A block `sh` runs on n1, or on the machines that follow that word. A command must exit with 0, unless it ends with `# exits with N`. A block
`text` is the output of the command before it, in which `…` stands for any text. `drover node join …` stands for the command that an
earlier one has printed. If that has printed several, the words after `…` select one.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from lab.host import REPO
from lab.machine import Machine

# A line, with its here-document if it has one.
COMMAND = re.compile(r"^.*<<'END'\n(?s:.*?)^END$|^.+$", re.MULTILINE)
BLOCK = re.compile(r"^```(.*)\n((?s:.*?))^```$", re.MULTILINE)
JOIN = re.compile(r"drover nodes? join .*drover1\..*")


@dataclass
class Step:
    machines: list[str]
    command: str
    shown: str | None = None

    @property
    def status(self) -> int:
        stated = re.search(r"# exits with (\d+)$", self.command)
        return int(stated[1]) if stated else 0


def sections(page: str) -> Iterator[tuple[str, list[Step]]]:
    """Each heading with its steps."""
    introduction, *rest = page.split("\n## ")
    assert "```" not in introduction, "a block that nothing runs"
    for section in rest:
        steps: list[Step] = []
        for words, text in BLOCK.findall(section):
            kind, *machines = words.split()
            if kind == "sh":
                steps += [Step(machines or ["n1"], command) for command in COMMAND.findall(text)]
            else:
                assert kind == "text" and steps and steps[-1].shown is None, f"a block that nothing runs: {text}"
                steps[-1].shown = text
        yield section.partition("\n")[0], steps


def blocks(page: str, heading: str) -> list[str]:
    """The blocks of any kind between a heading of a page in docs/guide and the next one, for a scenario that runs them as scripts."""
    section = (REPO / "docs/guide" / page).read_text().split(f"# {heading}\n")[1].partition("\n##")[0]
    return [text for _, text in BLOCK.findall(section)]


class Reader:
    def __init__(self, machines: list[Machine]) -> None:
        self._machines = {machine.name: machine for machine in machines}
        self._joins: list[str] = []

    def call(self, name: str, machine: Machine) -> None:
        """Gives a machine another name that blocks can use."""
        self._machines[name] = machine

    def follow(self, step: Step) -> bool:
        for name in step.machines:
            command = self._complete(step.command)
            status, output = self._machines[name].execute(f"cd; {{\n{command}\n}} 2>&1")
            self._machines[name].log(output)
            assert status == step.status, f"{command}\nexited with {status}:\n{output}"
            if step.shown is not None:
                pattern = ".*".join(re.escape(part.strip()) for part in step.shown.split("…"))
                assert re.fullmatch(pattern, output.strip(), re.DOTALL), f"{command}\nprinted:\n{output}\nand not:\n{step.shown}"
            self._joins = JOIN.findall(output) or self._joins
        return True

    def _complete(self, command: str) -> str:
        _, is_join, words = command.partition("drover node join …")
        if not is_join:
            return command
        fitting = [join for join in self._joins if words in join]
        assert len(fitting) == 1, f"{command}\nis not exactly one of {self._joins}"
        return fitting[0]
