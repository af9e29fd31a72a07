# nodes: masters=3 agents=3 vm=false timeout=420
"""One of three masters is permanently lost, then two, then all. Each time, the commands of docs/operating/recovery.md recover the cluster, while its
app keeps running. A lost node is removed, and its machine joins again."""

bring_up_cluster()
deploy(web_app(instances=6))
tasks = invocations(wait_running("/web", 6))
survivor, *others = masters


def lose(machine):
    """Erases the data of a master."""
    machine.succeed("systemctl kill --signal=KILL droverd-master", "systemctl stop droverd-master", f"rm -r {STATE}/master")


def join_again(machine):
    token = survivor.succeed("drover token create --role master").split()[-1]
    machine.succeed(f"drover node join --token {token} --master {survivor.name} --role master --name {machine.name}")


def wait_alone(machine):
    """Waits until this master is the only one and all agents are connected. Requires that the app was not restarted."""

    def leads():
        seen = api(machine, "GET", "/drover/v1/status")
        assert [master["name"] for master in seen["masters"]] == [machine.name], seen["masters"]
        assert seen["agents"]["states"] == {"up": len(agents)}, seen["agents"]
        return True

    eventually(f"{machine.name} is the only master", leads)
    unchanged(invocations(wait_running("/web", 6)), tasks)


def restore(joining):
    for machine in joining:
        join_again(machine)
    wait_whole()
    unchanged(invocations(wait_running("/web", 6)), tasks)


with subtest("one of three masters is lost: the status contains a warning, it is removed, and it joins again"):
    lost = others[0]
    lose(lost)

    def warned():
        warnings = [warning["message"] for warning in ask("GET", "/drover/v1/status")["warnings"]]
        return [text for text in warnings if text.startswith(f"master {lost.name} does not answer")]

    eventually("the status contains a warning", warned)
    assert "3 voting masters, 1 unresponsive, cannot lose any" in drover_on(survivor, "masters list")[1]
    survivor.succeed(f"drover masters remove {lost.name} --yes")
    restore([lost])

with subtest("two of three masters are lost: the third continues alone, and new ones join"):
    for machine in others:
        lose(machine)
    survivor.succeed("drover cluster recover --yes", "systemctl restart droverd-master")
    wait_alone(survivor)
    restore(others)

with subtest("all masters are lost: the cluster is restored from a backup, and new ones join"):
    survivor.succeed("drover cluster snapshot save /var/tmp/backup")
    for machine in masters:
        lose(machine)
    survivor.succeed(f"drover cluster snapshot restore /var/tmp/backup --name {survivor.name} --yes", "rm /var/tmp/backup")
    wait_alone(survivor)
    restore(others)

with subtest("a copy of a master's directory must be recovered before it starts"):
    survivor.succeed("systemctl stop droverd-master", f"cp -a {STATE}/master /var/tmp/copy")
    for machine in masters:
        lose(machine)
    survivor.succeed(f"cp -a /var/tmp/copy {STATE}/master", "rm -r /var/tmp/copy")
    survivor.execute("systemctl start --no-block droverd-master")
    eventually("it logs what to do", lambda: "drover cluster recover" in daemon_journal(survivor, "master"))
    survivor.succeed("systemctl stop droverd-master", "drover cluster recover --yes", "systemctl start droverd-master")
    wait_alone(survivor)
    restore(others)

with subtest("a lost node is removed: when it returns it stops all tasks, and it can join again under its name"):
    lost = agents[0]
    code, error = request(survivor, "POST", f"/drover/v1/nodes/{ask('GET', '/drover/v1/nodes')['nodes'][0]['id']}/remove")
    assert code == 409 and "answers" in error["error"], (code, error)
    lost.block()
    wait_node(lost, "unreachable")
    survivor.succeed(f"drover nodes remove {lost.name} --yes")
    lost.unblock()
    eventually("it runs no task", lambda: not task_units(lost))
    eventually("it logs its removal", lambda: "was removed from the cluster" in daemon_journal(lost, "agent"))
    assert lost.name not in [node["name"] for node in ask("GET", "/drover/v1/nodes")["nodes"]]
    lost.succeed("systemctl stop droverd-agent", f"rm -r {STATE}/agent")
    join(lost, "agent")
    wait_whole()
    wait_running("/web", 6)
