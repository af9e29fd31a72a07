# nodes: masters=1 agents=0 vm=false bare=true alone=true
"""Every command of docs/tutorial.md, used unchanged on a machine with only the Debian package, has the exit code and the output that the
tutorial shows."""

import re

from lab import host

# A line, with its here-document if it has one.
COMMAND = re.compile(r"^.*<<'END'\n(?s:.*?)^END$|^.+$", re.MULTILINE)
BLOCK = re.compile(r"^```(.*)\n((?s:.*?))^```$", re.MULTILINE)


def follow(command, shown):
    """`shown`: the output that the tutorial shows, if any."""
    stated = re.search(r"# exits with (\d+)$", command)
    status, output = n1.execute(f"cd; {{\n{command}\n}} 2>&1")
    assert status == (int(stated[1]) if stated else 0), f"{command}\nexited with {status}:\n{output}"
    if shown is not None:
        t.assertEqual(output, shown, command)
    return True


tutorial = (host.REPO / "docs/tutorial.md").read_text()
assert "```" not in tutorial.partition("\n## ")[0], "a block that nothing runs"
start_all()
for section in tutorial.split("\n## ")[1:]:
    blocks = BLOCK.findall(section)
    with subtest(section.partition("\n")[0]):
        for (kind, text), (next_kind, next_text) in zip(blocks, [*blocks[1:], ("", "")]):
            assert kind == "sh" or (kind == "text" and next_kind != "text"), f"a block that nothing runs: {text}"
            shown = next_text if next_kind == "text" else None
            for command in COMMAND.findall(text) if kind == "sh" else []:
                if shown is not None:
                    # These commands only read, and a reader is slower than the edge and the journal.
                    eventually(command, lambda: follow(command, shown), timeout=30)
                else:
                    follow(command, shown)

assert "/shop/web" in n1.succeed("drover events"), "the tutorial has run nothing"
eventually("no task is left", lambda: not task_units(n1))
