# nodes: masters=1 agents=2 vm=false alone=true nix=true images=true postgres=true restic=true systemd=257 timeout=900
"""The machines of a release are lost during a rotation. With its frozen backups and either recovery key, the current programs bring back the
masters with their secrets and history, and the volumes that snapshots and commands have saved."""

from lab import frozen


def lose_cluster(commit):
    """The machines keep only their configuration and their images. Returns the variables that give a command the time of the release."""
    for machine in machines:
        machine.crash()
        frozen.unpack(machine, commit)
        frozen.remove_data(machine)
    frozen.unpack_backups(n1, commit)
    clock = frozen.set_clocks(machines, commit)
    start_all()
    # The frozen master waits an hour for its agents.
    n1.succeed("""sed -i 's/^agent_timeout.*/agent_timeout = "5s"/' /etc/drover/drover.toml""")
    return clock


def restore_cluster(commit, key, options=""):
    clock = lose_cluster(commit)
    write_file(n1, "/root/recovery.key", key)
    n1.succeed(f"{clock} drover cluster init --restore {frozen.BACKUPS} --key-file /root/recovery.key {options}")
    eventually("the former nodes are lost", lambda: status()["agents"]["states"] == {"unreachable": len(agents)})
    for agent in agents:
        token = n1.succeed("drover token create --role agent").split()[-1]
        agent.succeed(f"{clock} drover node join --token {token} --master n1:7071 --role agent")
    eventually("the new nodes are up", lambda: status()["agents"]["states"]["up"] == len(agents))
    backups("restore --all --yes")


def wait_restored(seen, apps):
    for backup in apps.values():
        wait_seen(backup["commands"])
    wait_seen(seen["commands"])
    runs = "/drover/v1/jobs/often/history"
    t.assertEqual(known_part(ask("GET", runs), seen["history"][runs]), seen["history"][runs])


for machine in machines:
    machine.give_disk(STORE, 64)
frozen.give_destination(machines)
assert frozen.commits("backups.tar.gz")
for commit in frozen.commits("backups.tar.gz"):
    seen = frozen.read(commit, "seen.json")
    former, newest = seen["backups"]

    with subtest(f"{commit}: the new key restores all, also the instance whose only backup has the former key"):
        restore_cluster(commit, newest["key"])
        wait_restored(seen, former["apps"] | newest["apps"])

    with subtest(f"{commit}: the former key restores the cluster of before the rotation"):
        restore_cluster(commit, former["key"], f"--at '{frozen.read(commit, 'names.json')['time']}'")
        wait_restored(seen, former["apps"])
