"""An app with a standby and `keepData`, and a client that gives it versions of which some never become ready.

The app appends the time to a file in its volume. When that is on the disk, it confirms the write in a file of its node (`TALLY`). Every
version writes, and ignores SIGTERM: an instance that drover does not stop in time is seen as a second writer.
"""

import time

from cluster import BOOK, Cluster
from lineage import Reading, Write
from registers import Client
from rewinds import STANDBY
from work import fleet

APP = "/office/diary"
TALLY = BOOK.rsplit("/", 1)[0] + "/diary"
GRACE_SECONDS = 3

# A line has 16 bytes, so a full disk accepts all of it or nothing.
NOW = "$(date +%s.%4N)"
APPEND = f"at={NOW}; echo $at >> data/log; sync data/log data; echo $at {NOW} $MESOS_TASK_ID . >> {TALLY}"
COMMAND = f"set -e; trap '' TERM; while :; do {APPEND}; sleep 0.5; done"


class Diarist(Client):
    """Deploys new versions. A rollout in progress rejects the next."""

    pause = (15.0, 45.0)

    def step(self) -> None:
        op, is_ready = ("good version", "yes") if self.chance.random() < 0.35 else ("bad version", "no")
        with self.history.operation(self.name, op, key=APP) as record:
            self.send(record, "PUT", f"/v2/apps{APP}", {"env": {"IS_READY": is_ready, "VERSION": str(record["begin"])}})


def begin(cluster: Cluster) -> None:
    for agent in cluster.agents:
        cluster.on(agent, f"touch {TALLY} && chmod 0666 {TALLY}")
    app = fleet(APP, 1) | {
        "cmd": COMMAND,
        "env": {"IS_READY": "yes"},
        "volumes": [{"name": "data", "path": "data"}],
        "healthChecks": [{"protocol": "COMMAND", "command": {"value": 'test "$IS_READY" = yes'}, "intervalSeconds": 3, "delaySeconds": 0}],
        "taskKillGracePeriodSeconds": GRACE_SECONDS,
        "standby": STANDBY,
        "rollout": {"deadline": "PT12S", "rollback": True, "keepData": "PT10M"},
    }
    del app["upgradeStrategy"]
    status, answer = cluster.ask("PUT", f"/v2/apps{APP}", app)
    assert status < 300, (status, answer)
    cluster.words["eventually"](f"{APP} is deployed", lambda: not cluster.ask("GET", f"/v2/apps{APP}")[1]["app"]["deployments"], 120)


def writes(cluster: Cluster) -> list[Write]:
    """The confirmed writes of all nodes. A power cut may have left a part of a line."""
    lines = [(agent.name, line.split()) for agent in cluster.agents for line in cluster.on(agent, f"cat {TALLY}")[1].splitlines()]
    whole = [(node, words) for node, words in lines if len(words) == 4 and words[-1] == "."]
    return [Write(at, float(at), float(until), node, task) for node, (at, until, task, _) in whole]


def read(cluster: Cluster) -> Reading:
    """Waits until the app writes, and reads its volume."""
    since = time.time()

    def attempt() -> Reading:
        begin = time.time()
        node, directory = cluster.place_of(APP)
        status, text = cluster.on(node, f"cat {directory}/log")
        assert status == 0, f"{node.name} has no {directory}/log"
        rows = {line: float(line) for line in text.split()}
        assert max(rows.values()) > since, f"the last write was at {max(rows.values())}"
        return Reading(begin, time.time(), rows)

    reading: Reading = cluster.words["eventually"](f"{APP} writes", attempt, 300)
    return reading
