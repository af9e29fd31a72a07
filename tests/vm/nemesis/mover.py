"""An app with a volume, a client that moves it all the time, and the checks of both.

The app appends a byte to a file in its volume. When that is on the disk, it writes the new length to a file of its node (`TALLY`). So the lengths
on all nodes together must rise with the time. They fall if the volume was empty or older, and tasks alternate if there were two writers.
"""

from itertools import pairwise
from typing import Any, NamedTuple

from cluster import BOOK, Cluster
from registers import Client
from work import fleet

APP = "/fleet/keeper"
PATH = "/drover/v1/volumes/%2Ffleet%2Fkeeper:data"
TALLY = BOOK.rsplit("/", 1)[0] + "/tally"


class Write(NamedTuple):
    at: float
    task: str
    length: int


class Mover(Client):
    """Moves the volume to any other node, and cancels some of the moves."""

    pause = (2.0, 8.0)

    def step(self) -> None:
        op, method = ("move", "POST") if self.chance.random() < 0.8 else ("cancel", "DELETE")
        with self.history.operation(self.name, op, key=APP) as record:
            self.send(record, method, f"{PATH}/move")


def begin(cluster: Cluster) -> None:
    for agent in cluster.agents:
        cluster.on(agent, f"touch {TALLY} && chmod 0666 {TALLY}")
    append = "printf x >> data/log; sync data/log data; length=$(stat -c %s data/log)"
    command = f"set -e; while :; do {append}; echo $(date +%s.%N) $MESOS_TASK_ID $length >> {TALLY}; sleep 0.5; done"
    app = fleet(APP, 1) | {"cmd": command, "volumes": [{"name": "data", "path": "data"}]}
    del app["upgradeStrategy"]
    status, answer = cluster.ask("PUT", f"/v2/apps{APP}", app)
    assert status < 300, (status, answer)


def writes(cluster: Cluster) -> list[Write]:
    """What the tasks have written, on all nodes. A power cut may have left a part of a line."""
    lines = [line.split() for agent in cluster.agents for line in cluster.on(agent, f"cat {TALLY}")[1].splitlines()]
    return sorted(Write(float(at), task, int(length)) for at, task, length in (line for line in lines if len(line) == 3))


def directories(cluster: Cluster) -> list[str]:
    # A node keeps the snapshot of the last round of a standby for ten minutes after the next round was due.
    is_recent_round = "-name '*.sent' -mmin -11"
    listing = f"find /var/lib/droverd/volumes -mindepth 1 -maxdepth 1 -type d ! '(' {is_recent_round} ')' -printf '%f\\n' 2> /dev/null"
    return [f"{agent.name}:{name}" for agent in cluster.agents for name in cluster.on(agent, listing)[1].split()]


def unsettled(cluster: Cluster, since: float) -> list[str]:
    """What is missing for the end: the app writes, and only its node has a directory."""
    # Report only this: each failed task changes `answer`, which the caller counts as progress.
    if not any(write.at > since for write in writes(cluster)):
        return [f"{APP} does not write"]
    _, answer = cluster.ask("GET", "/drover/v1/volumes?copies=true")
    expected = [f"{volume['node']}:{volume['directory']}" for volume in answer["volumes"]]
    own = [volume["state"] for volume in answer["volumes"] if not volume["reference"].startswith(("/shop/", "/office/"))]
    found = directories(cluster)
    is_settled = own == ["in-use"] and sorted(found) == sorted(expected)
    return [] if is_settled else [f"the directories are {found}, the volumes {answer}"]


def check(written: list[Write], events: list[dict[str, Any]]) -> list[str]:
    """Never two writers, never an empty or older volume in place of the real one, never a deletion."""
    faults = [f"the volume was deleted: {event}" for event in events if event.get("state") == "deleted"]
    replaced: set[str] = set()
    for before, after in pairwise(written):
        if after.length <= before.length:
            faults.append(f"data is lost: {after} follows {before}")
        if after.task in replaced:
            faults.append(f"two writers: {after} follows {before}")
        if after.task != before.task:
            replaced.add(before.task)
    return faults
