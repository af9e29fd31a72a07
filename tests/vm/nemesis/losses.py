"""A storm in which the node of a database stays lost until its standby runs.

The other storms rarely cause a failover: their faults are shorter than the leader's wait, and each new leader starts that wait again.
"""

import random
import time
from typing import Any

import faults
from calm import NotRecovered
from cluster import Cluster
from nemesis import Nemesis
from rewinds import seconds_of

# All faults happen during the first part of the loss, which takes up to this time.
STORM_SECONDS_MAX = 25
# Afterwards, only these do. They leave the leader in place.
MILD = ("bus", "reload", "operator", "kill-agent")
# Time limit for a round of the standby, and for one leader to promote it and start the next instance, on a busy machine.
WAIT_SECONDS = 180
# An obstacle may pass, such as a node that boots. After this time, the loss ends without a failover.
BLOCKED_SECONDS = 20


def wait_for_standby(cluster: Cluster, app: str, since: float) -> None:
    cluster.words["eventually"](f"{app} has a new standby", lambda: seconds_of(cluster.volume_of(app)["standby"]["at"]) > since, WAIT_SECONDS)


def storm(cluster: Cluster, nemesis: Nemesis, app: str, chance: random.Random, only: list[str] | None) -> bool:
    """Returns whether the app has failed over. Otherwise drover has reported an obstacle, or no leader has lasted long enough."""
    node, _ = cluster.place_of(app)
    if chance.random() < 0.35:
        kind, fault = "power-until-failover", faults.dark(cluster, [node], (0, 0), False)
    else:
        # Visitors still reach its edge.
        kind, fault = "cut-until-failover", faults.cut(cluster, faults.both_ways([node.name], faults.names(cluster.machines)), node.name)
        fault.holds = (node.name,)
    mild = [name for name in MILD if not only or name in only]
    with nemesis.lasting(kind, fault):
        nemesis.storm(nemesis.history.now() + chance.uniform(0, STORM_SECONDS_MAX))
        # The end of another partition may have reconnected some of the nodes.
        fault.begin()
        unblocked_at = time.monotonic()
        deadline, term = unblocked_at + WAIT_SECONDS, cluster.ask("GET", "/drover/v1/status")[1]["term"]
        while not runs_elsewhere(cluster, app, node.name):
            status = cluster.ask("GET", "/drover/v1/status")[1]
            if not is_blocked(status, app):
                unblocked_at = time.monotonic()
            elif time.monotonic() > unblocked_at + BLOCKED_SECONDS:
                return False
            if time.monotonic() > deadline:
                # An overloaded machine causes elections, and each new leader waits again.
                if status["term"] != term:
                    return False
                why = cluster.ask("GET", f"/drover/v1/why/apps{app}")[1]
                raise NotRecovered(f"{app} has not failed over from {node.name} within {WAIT_SECONDS} s, and is not blocked: {why}")
            nemesis.storm(nemesis.history.now() + 4, mild)
        # An old instance that still runs gets the time to write beside the new one.
        nemesis.storm(nemesis.history.now() + 4, mild)
    return True


def runs_elsewhere(cluster: Cluster, app: str, node: str) -> bool:
    tasks = cluster.ask("GET", "/drover/v1/tasks")[1]["tasks"]
    return any(task.get("app") == app and task["node"] != node and task["state"] == "running" and not task.get("oneOff") for task in tasks)


def is_blocked(status: dict[str, Any], app: str) -> bool:
    return any(warning["code"] == "failover_blocked" and warning["subject"]["name"] == app for warning in status["warnings"])
