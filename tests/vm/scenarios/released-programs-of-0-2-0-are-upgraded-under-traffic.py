# nodes: masters=3 agents=2 vm=false alone=true images=true restic=true long=true timeout=1500
"""The real programs and units of 0.2.0 are replaced by the current ones, machine by machine, under traffic and writes. No task is restarted, and
no request, write or slot is lost. Each mix of old and new masters, agents and clients makes backups that restore afterwards."""

from lab import frozen

# One is saved by a snapshot, and one by a command. n5 is the agent that goes back.
SAVED = {"/saved/snapshot": {"check": 0}, "/saved/command": {"check": 0, "cmd": "tar -C data -cf - ."}}
saved = {}


def back_up(client):
    """Makes backups, once for each mix of the releases of the leader, the agent and the client."""
    mix = tuple(machine.execute("test -e /run/released-droverd")[0] == 0 for machine in (leader(), n5))
    for app in SAVED:
        if (app, mix, client) not in saved:
            n1.succeed(f"drover exec {app} -- sh -c 'echo {len(saved)} > data/mark'", f"{client} backups create {app}")
            saved[app, mix, client] = generations(app)[0], f"{len(saved)}\n"


frozen.give_destination(machines)

with subtest("the release runs tasks of each kind"):
    volumes, place = [{"name": "data", "path": "data"}], [["hostname", "IS", "n5"]]
    upgrade = Upgrade("27dba061", [sleeper(app, 1, mem=32, volumes=volumes, constraints=place, backup=policy) for app, policy in SAVED.items()])
    backups(f"init {frozen.BACKUPS}")

with subtest("the current client applies a Compose file to masters of the release, and makes backups"):
    upgrade.apply_compose()
    back_up(CURRENT_CLIENT)

with subtest("a master and an agent are upgraded and go back, then each machine is upgraded"):
    for machine, programs in upgrade.steps():
        machine.install_release(programs)
        upgrade.wait_working()
        back_up(OLD_CLIENT)
    t.assertEqual(len({mix for _, mix, _ in saved}), 4)

with subtest("the cluster version is raised, and the same file changes nothing, with either client"):
    upgrade.raise_version()

with subtest("no task was restarted, nothing was lost, and all masters have the same state"):
    upgrade.stop()

with subtest("the tasks of the release can be replaced"):
    upgrade.replace_tasks()

with subtest("each backup restores"):
    for (app, _, _), (at, mark) in saved.items():
        backups(f"restore {app} --at {at} --yes")
        wait_seen({f"drover exec {app} -- cat data/mark": mark})

with subtest("the agent of the release does not start while its node has a task with egress"):
    write_file(n1, "/root/closed.json", json.dumps({"apps": [sleeper("/closed", 1, mem=32, constraints=place, network="cluster", egress=[])]}))
    n1.succeed(f"{CURRENT_CLIENT} apply -f /root/closed.json")
    n5.succeed("systemctl stop droverd-agent")
    n5.install_release("27dba061")
    n5.execute("systemctl start --no-block droverd-agent")
    n5.wait_until_succeeds("journalctl --unit=droverd-agent | grep 'ledger has format 2'", timeout=SOON)
    n5.succeed("nsenter --net=/run/drover-network/router nft list table ip drover | grep egress_")
    n5.install_release(None)
    n5.succeed("systemctl reset-failed droverd-agent", "systemctl restart droverd-agent")
    n1.succeed(f"{CURRENT_CLIENT} delete -f /root/closed.json --yes")
    n5.wait_until_fails("grep -q '\"format\":2' /var/lib/droverd/agent/ledger", timeout=SOON)
    n5.install_release("27dba061")
    wait_node(n5, "up")
