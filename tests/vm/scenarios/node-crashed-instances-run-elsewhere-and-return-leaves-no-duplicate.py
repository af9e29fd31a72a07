# nodes: masters=3 agents=3 vm=false timeout=420
"""A node loses its power: after the delay that the app defines, its instances run on other nodes. When the node returns, no instance runs
twice. The same holds for an isolated node, whose tasks keep running, and if the leader, a second node or all machines lose their power too.
No acknowledged write is lost. Guarantees 3 and 4."""

bring_up_cluster()
DELAY = 3


def instances_on(agent):
    return [unit for unit in task_units(agent) if agent.execute(f"systemctl is-active --quiet '{unit}'")[0] == 0]


def wait_elsewhere(lost, count):
    """Waits until `count` instances run, all of them on other nodes. In the API, the tasks of an unreachable node do not count as running."""

    def have_moved():
        up = running("/web")
        assert len(up) == count, up
        return all(task["node"] != lost.name for task in up) and [up]

    return eventually(f"{count} instances run on other nodes than {lost.name}", have_moved)[0]


def total_units():
    return sum(len(instances_on(agent)) for agent in agents if agent.name not in powered_off)


def on(machines):
    """The active units of the app on these machines."""
    up = "systemctl list-units --plain --no-legend --full --state=active 'drover-web.*.service'"
    return [line.split()[0] for machine in machines for line in machine.succeed(up).splitlines()]


def wait_six(machines):
    """Waits until six instances run, all of them on these machines, and systemd has exactly their units."""

    def placed():
        up = running("/web")
        assert len(up) == 6 and {task["node"] for task in up} <= {machine.name for machine in machines}, up
        assert sorted(on(machines)) == sorted(task["unit"] for task in up), (on(machines), up)
        return up

    return eventually(f"six instances run on {', '.join(machine.name for machine in machines)}", placed)


with subtest("six instances run, some on every node, and a client writes"):
    deploy(web_app(instances=6, unreachableStrategy={"inactiveAfterSeconds": DELAY, "expungeAfterSeconds": 2 * DELAY}))
    tasks = wait_running("/web", 6)
    lost = agents[1]
    there = [task for task in tasks if task["node"] == lost.name]
    assert there, tasks
    clerk = Clerk(agents[0])
    clerk.wait_for_writes()

with subtest("the node and the leader lose their power: its instances run on other nodes, and the others are not restarted"):
    old = leader()
    cut_power(old)
    cut_power(lost)
    wait_for_leader(other_than=old)
    clerk.wait_for_writes()
    wait_node(lost, "unreachable")
    moved = wait_six([agent for agent in agents if agent is not lost])
    stayed = {task["id"]: task["invocationId"] for task in tasks if task["node"] != lost.name}
    assert stayed.items() <= invocations(moved).items(), (stayed, moved)
    assert total_units() == 6

with subtest("the node returns without instances of the app"):
    power_on(old)
    power_on(lost)
    wait_whole()
    unchanged(invocations(wait_running("/web", 6)), invocations(moved))
    wait_six(agents)
    assert total_units() == 6

with subtest("it gets new ones"):
    change("/web", {"instances": 9})
    nine = wait_running("/web", 9)
    assert [task for task in nine if task["node"] == lost.name], nine

with subtest("the node is isolated, and its tasks keep running; other nodes start instances after the delay"):
    lost.block()
    wait_node(lost, "unreachable")
    elsewhere = wait_elsewhere(lost, 9)
    assert total_units() > 9, "the tasks of the isolated node must still run"

with subtest("the node is back: surplus instances are stopped within one reconciliation, and the others are not restarted"):
    lost.unblock()
    wait_node(lost, "up")
    eventually("no instance is surplus", lambda: total_units() == 9, timeout=20)
    settled = wait_running("/web", 9)
    on_others = {task["id"]: task["invocationId"] for task in elsewhere if task["node"] != lost.name}
    survivors = set(on_others) & set(invocations(settled))
    for agent in agents:
        units = sorted(task["unit"] for task in settled if task["node"] == agent.name)
        assert instances_on(agent) == units, (agent.name, instances_on(agent), units)
    assert all(on_others[task] == invocations(settled)[task] for task in survivors)

with subtest("two nodes crash: all tasks run on the third"):
    change("/web", {"instances": 6})
    wait_running("/web", 6)
    for agent in agents[1:]:
        cut_power(agent)
    moved = wait_six(agents[:1])
    for agent in agents[1:]:
        power_on(agent)
    wait_whole()
    unchanged(invocations(wait_six(agents)), invocations(moved))

with subtest("all machines lose their power: afterwards all acknowledged writes exist, and all apps run again"):
    clerk.wait_for_writes()
    for machine in masters + agents:
        cut_power(machine)
    for machine in masters + agents:
        power_on(machine)
    wait_whole()
    again = wait_six(agents)
    assert not set(ids(again)) & set(ids(moved)), "these tasks were killed by the power failure"
    for task in again:
        assert "Directory listing" in fetch(task)
    clerk.stop()
