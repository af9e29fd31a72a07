# nodes: masters=1 agents=3 vm=false restic=true alone=true long=true timeout=600
"""A restore just after the crash of a node waits until that node is lost, uses the nodes of its plan, and returns when the instances are up.
A unit that sets the destination of backups at each boot leaves in place the one that an operator has set since."""

import re

MOUNT = "/mnt/backups"
APPS = ("/a", "/b")

n1.give_disk(MOUNT, 128)
for agent in agents:
    agent.share_disk(MOUNT, n1)
bring_up_cluster()


def gather_on(node):
    for app in APPS:
        if place_of(f"{app}:data")[0] is not node:
            n1.succeed(f"drover volumes move {app}:data --to {node.name}")
        wait_running(app, 1)
    backups("create")


with subtest("a recorded destination does not replace a newer one"):
    n1.succeed(f"mkdir {MOUNT}/declared {MOUNT}/manual")
    at_boot = f"init {MOUNT}/declared --record /root/destination"
    backups(at_boot)
    assert f"replaces the destination {MOUNT}/declared" in backups(f"init {MOUNT}/manual")
    assert f"the destination stays {MOUNT}/manual" in backups(at_boot)
    assert ask("GET", "/drover/v1/backups")["destination"]["repository"] == f"{MOUNT}/manual"

for app in APPS:
    program = {"cmd": "test ! -e data/broken && exec sleep infinity", "settlingSeconds": 3, "backup": {"check": 0}}
    deploy(sleeper(app, 1, volumes=[{"name": "data", "path": "data"}], **program))
    wait_running(app, 1)

with subtest("all that a node had returns, on the nodes of the plan"):
    gather_on(agents[0])
    agents[0].crash()
    out = backups("restore --all --yes")
    planned = dict(re.findall(r"(/\w):0 gets the backup of .* on (\w+)", out))
    t.assertEqual({app: [task["node"] for task in running(app)] for app in APPS}, {app: [planned[app]] for app in APPS})
    t.assertEqual(set(planned.values()), {agent.name for agent in agents[1:]})

with subtest("one app returns just after a crash too"):
    lost = place_of("/a:data")[0]
    lost.crash()
    backups("restore /a --yes")
    [task] = running("/a")
    assert task["node"] != lost.name

with subtest("the command fails if the app does not start with its backup"):
    machine, directory = place_of("/a:data")
    machine.succeed(f"touch {directory}/broken")
    backups("create /a")
    assert "/a is restored, but keeps failing" in backups("restore /a --yes", fails=True)
