"""Checks that the cluster recovers after a storm: within a time limit everything must be in the desired state, also on the nodes, and
all masters must have the same state.
"""

import json
import time

from lab.host import LabError
from work import FLEETS

# Maximum duration of the recovery, on a busy machine.
RECOVERY_SECONDS = 300


class NotRecovered(Exception):
    """The cluster has not recovered in time. The text contains the first difference from the desired state."""


def recovered(cluster, within: float = RECOVERY_SECONDS, idle: bool = False) -> float:
    """Waits until the cluster is in the desired state, and returns the duration. With `idle`, there must also be no other tasks, and all
    masters must have applied the last entry."""
    started_at = time.monotonic()
    while True:
        try:
            # A removal without a response may take effect as late as now.
            cluster.bring_back()
            all_nodes_are_up(cluster)
            apps_have_their_instances(cluster, idle)
            if idle:
                same_state(cluster)
                ledgers_match_tasks(cluster)
            # All masters agree on the membership, so no removal is in progress any more.
            cluster.leaving.clear()
            return time.monotonic() - started_at
        except (AssertionError, TimeoutError, LookupError, OSError, LabError) as error:
            last = str(error) or repr(error)
        if time.monotonic() - started_at > within:
            raise NotRecovered(f"not within {within} s after the last fault: {last}")
        time.sleep(0.5)


def all_nodes_are_up(cluster) -> None:
    _, seen = cluster.ask("GET", "/drover/v1/status", within=5)
    roles = sorted(master["role"] for master in seen["masters"])
    assert roles == ["follower"] * (len(cluster.masters) - 1) + ["leader"], f"masters are {seen['masters']}"
    unresponsive = [master for master in seen["masters"] if (master.get("seenAgoMs") or 0) > 5000]
    assert not unresponsive, f"masters do not respond to the leader: {unresponsive}"
    assert seen["agents"]["states"] == {"up": len(cluster.agents)}, f"agents are {seen['agents']}"


def apps_have_their_instances(cluster, idle: bool) -> None:
    """Each app must have exactly the desired number of instances, according to drover and to systemd."""
    _, answer = cluster.ask("GET", "/drover/v1/tasks", within=5)
    tasks = [task for task in answer["tasks"] if idle or task.get("app")]
    for app in FLEETS:
        _, found = cluster.ask("GET", f"/v2/apps{app}", within=5)
        wanted, states = found["app"]["instances"], [task["state"] for task in tasks if task.get("app") == app]
        assert states == ["running"] * wanted, f"{app} needs {wanted} instances and has {states}"
        assert not found["app"]["deployments"], f"{app} is being deployed"
    for agent in cluster.agents:
        wanted = sorted(task["unit"] for task in tasks if task["node"] == agent.name)
        found = units(cluster, agent)
        found = sorted(unit for unit in found if idle or unit.startswith(("drover-fleet", "drover-shop_", "drover-office_", "drover-rehearsal")))
        assert found == wanted, f"{agent.name} has the units {found}, and the masters expect {wanted}"
        active = units(cluster, agent, "active")
        assert set(wanted) <= set(active), f"{agent.name}: of {wanted} only {active} are active"


def units(cluster, agent, state: str = "") -> list[str]:
    only = f"--state={state}" if state else "--all"
    status, out = cluster.on(agent, f"systemctl list-units {only} --plain --no-legend --full 'drover-*.service'", timeout=30)
    assert status == 0, f"{agent.name}: systemd does not respond: {out}"
    return [line.split()[0] for line in out.splitlines() if line.strip()]


def holds(cluster) -> dict[str, dict]:
    """The applied index and the digest of the state of each master that responds."""
    seen = {master.name: cluster.seen_by(master, "/drover/v1/state") for master in cluster.masters}
    return {name: state for name, state in seen.items() if state}


def same_state(cluster) -> None:
    states = holds(cluster)
    assert len(states) == len(cluster.masters), f"only {sorted(states)} report their state"
    assert len({state["applied"] for state in states.values()}) == 1, f"the masters have applied different entries: {states}"
    assert len({state["digest"] for state in states.values()}) == 1, f"the masters have different states at the same index: {states}"


def ledgers_match_tasks(cluster) -> None:
    _, answer = cluster.ask("GET", "/drover/v1/tasks", within=5)
    for agent in cluster.agents:
        wanted = sorted(task["id"] for task in answer["tasks"] if task["node"] == agent.name)
        _, text = cluster.on(agent, "cat /var/lib/droverd/agent/ledger")
        known = tasks_of_ledger(text)
        assert known == wanted, f"the ledger of {agent.name} contains {known}, and the masters expect {wanted}"


def tasks_of_ledger(text: str) -> list[str]:
    """The tasks in an agent's ledger that were not removed."""
    known: set[str] = set()
    for line in text.splitlines():
        record = json.loads(line)
        match record["record"]:
            case "assigned":
                known |= {task["id"] for task in record["tasks"]}
            case "task":
                known.add(record["id"])
            case "forgotten":
                known.discard(record["task"])
    return sorted(known)
