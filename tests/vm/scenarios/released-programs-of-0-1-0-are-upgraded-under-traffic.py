# nodes: masters=3 agents=2 vm=false alone=true images=true long=true timeout=900
"""The real programs and units of 0.1.0 are replaced by the current ones, machine by machine, under traffic and writes. No task of an app, a
job or a framework is restarted, with or without an image, and no request, write or slot is lost."""


def has_shortcut(agent):
    return "netdev drover" in agent.succeed("nsenter --net=/run/drover-network/router nft list tables")


with subtest("the release runs tasks of each kind"):
    upgrade = Upgrade("ec439aa9")
    eventually("the routers have the shortcut of the release", lambda: all(map(has_shortcut, agents)))

with subtest("the current client applies a Compose file to masters of the release"):
    upgrade.apply_compose()

with subtest("a master and an agent are upgraded and go back, then each machine is upgraded"):
    for machine, programs in upgrade.steps():
        machine.install_release(programs)
        upgrade.wait_working()

with subtest("no rule of the release bypasses the current ones"):
    for agent in agents:
        eventually("they are gone", lambda: not has_shortcut(agent) and "notrack" not in agent.succeed("nft list ruleset"))

with subtest("the cluster version is raised, and the same file changes nothing, with either client"):
    upgrade.raise_version()

with subtest("no task was restarted, nothing was lost, and all masters have the same state"):
    upgrade.stop()

with subtest("the tasks of the release can be replaced"):
    upgrade.replace_tasks()
