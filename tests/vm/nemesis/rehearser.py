"""A client that rehearses a migration which would destroy the shop's orders, and the check that a rehearsal leaves nothing behind.

The check of the orders finds any effect on production.
"""

import json
import shlex
from typing import Any

from cluster import Cluster
from registers import Client

PREFIX = "/rehearsal--"
MIGRATION = "DELETE FROM orders; INSERT INTO orders DEFAULT VALUES"
# The seal must refuse the first command, which tries to migrate production by its full name.
TEST = 'DATABASE="${DATABASE%@*}@db.shop.drover.internal/shop" shop migrate; shop invoices'
# The migration has left one order in the copy.
TEST_OUTPUT = "1 orders"
# Faults do not explain these exit codes: the files cannot be sealed, or the client has panicked.
UNEXPECTED_CODES = (2, 101)
# An agent removes some things once a minute, and starts that minute again when it restarts.
CLEAN_SECONDS = 150


class Rehearser(Client):
    """Runs `drover rehearse` on the machine that has no faults."""

    pause = (40.0, 120.0)

    def step(self) -> None:
        masters = self.chance.sample(self.cluster.masters, len(self.cluster.masters))
        addresses = ",".join(f"http://{master.address}:7070" for master in masters)
        rehearse = f"drover rehearse -f rehearsal.toml --force --timeout 90s --test {shlex.quote(TEST)} -o json"
        with self.history.operation(self.name, "rehearse", key="shop") as record:
            [outside] = self.cluster.others
            code, out = outside.execute(f"cd /root/shop && DROVER_ADDR={addresses} {rehearse} 2> errors")
            record.update(outcome="info" if code else "ok", code=code, said=outside.succeed("tail -n 8 /root/shop/errors"))
            if code == 0:
                record["output"] = json.loads(out)["report"]["test"]["output"]


def begin(cluster: Cluster, shop_toml: str) -> None:
    [outside] = cluster.others
    assert shop_toml.count("files = [") == 1
    text = shop_toml.replace("files = [", 'files = [{ path = "/etc/shop.sql", source = "rehearsal.sql" }, ')
    cluster.words["write_file"](outside, "/root/shop/rehearsal.toml", text)
    cluster.words["write_file"](outside, "/root/shop/rehearsal.sql", MIGRATION)


def unfinished(cluster: Cluster) -> list[str]:
    """What the masters have of rehearsals."""
    found = [f"{one['id']} is {one['state']}" for one in cluster.ask("GET", "/drover/v1/rehearsals")[1]["rehearsals"] if one["state"] != "ended"]
    for path, kind, name in [("/v2/apps", "apps", "id"), ("/drover/v1/tasks", "tasks", "app"), ("/drover/v1/volumes?copies=true", "volumes", "app")]:
        found += [f"{kind} of {one[name]}" for one in cluster.ask("GET", path)[1][kind] if one.get(name, "").startswith(PREFIX)]
    return found


def traces(cluster: Cluster) -> set[str]:
    """The units, mounts and volumes of rehearsals on the nodes."""
    volumes = cluster.words["VOLUMES"]
    units = "systemctl list-units --all --plain --no-legend --full | cut -d ' ' -f 1"
    listing = f"set +e; ({units}; cat /proc/1/mountinfo; ls {volumes}; cat {volumes}/*.json) 2> /dev/null"
    return {f"{agent.name}: {line}" for agent in cluster.agents for line in cluster.on(agent, listing)[1].splitlines() if "rehearsal" in line}


class Leftovers:
    """The traces that nodes have kept for more than `CLEAN_SECONDS` after the end of their rehearsals."""

    def __init__(self) -> None:
        self.overdue: set[str] = set()
        self._since: dict[str, float] = {}

    def note(self, found: set[str], now: float) -> bool:
        """Takes the traces at a time without rehearsals. Returns whether none of them has time left."""
        self._since = {trace: self._since.get(trace, now) for trace in found}
        self.overdue |= {trace for trace, since in self._since.items() if now - since > CLEAN_SECONDS}
        return found <= self.overdue


def check(operations: list[dict[str, Any]], overdue: set[str]) -> tuple[list[str], str]:
    """Checks that each rehearsal that has passed has migrated only its copy, and that no other has failed for a reason of its own. Returns
    the violations and a summary."""
    faults = [f"a rehearsal has exited with {op['code']}: {op['said']}" for op in operations if op["code"] in UNEXPECTED_CODES]
    outputs = [op["output"] for op in operations if op["code"] == 0]
    faults += [f"a rehearsal has reached production: {text!r}" for text in outputs if "the schema is up to date" in text]
    faults += [f"a rehearsal has passed without its migration: {text!r}" for text in outputs if text.splitlines()[-1:] != [TEST_OUTPUT]]
    if overdue:
        faults.append(f"rehearsals have left {len(overdue)} things on the nodes: {'; '.join(sorted(overdue)[:10])}")
    if not outputs:
        faults.append("the run proves too little: no rehearsal has passed")
    return faults, f"{len(outputs)} passed, {len(operations) - len(outputs)} were rejected or failed during faults"
