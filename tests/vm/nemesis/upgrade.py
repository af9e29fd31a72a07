"""The first round of a run with `--release`: masters and agents of that release are upgraded during a storm, and no task may notice it.

The storm only has faults that stop no task. An app that no client changes must have the same invocations afterwards.
"""

import calm
import work
from cluster import Cluster
from nemesis import Nemesis

APP = "/fleet/anchor"
FAULTS = ["release", "upgrade-agent", "kill-master", "kill-agent", "pause-master", "restart-leader", "cut-master", "cut-agent"]


def invocations(cluster: Cluster) -> dict[str, str]:
    """The active units of the app, with their invocations."""
    active = [(agent, unit) for agent in cluster.agents for unit in calm.units(cluster, agent, "active") if "anchor" in unit]
    return {unit: cluster.on(agent, f"systemctl show --value --property=InvocationID '{unit}'")[1] for agent, unit in active}


def begin(cluster: Cluster) -> None:
    """Defines the app, with an instance on each agent that is never replaced."""
    placed = {"constraints": [["hostname", "UNIQUE"]], "unreachableStrategy": "disabled"}
    status, answer = cluster.ask("PUT", f"/v2/apps{APP}", work.fleet(APP, len(cluster.agents)) | placed)
    assert status < 300, (status, answer)


def storm(cluster: Cluster, nemesis: Nemesis, until: float) -> None:
    """Injects the faults, and then upgrades the agents that are left."""
    nemesis.storm(until, FAULTS)
    cluster.install([agent for agent in cluster.agents if cluster.runs_release(agent)], None)
