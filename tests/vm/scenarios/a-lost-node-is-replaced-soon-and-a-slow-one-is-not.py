# nodes: masters=3 agents=3 vm=false alone=true
"""With the default timeouts, a node that was connected is unreachable long before `agent_timeout`. A pause of 3 s, a crash of an agent
and a new leader replace nothing."""

PAUSE, AGENT_TIMEOUT = 3, 15

without_settings("agent_timeout", "agent_heartbeat")
bring_up_cluster()
deploy(sleeper("/app", 3))
tasks = wait_running("/app", 3)
assert {task["node"] for task in tasks} == {agent.name for agent in agents}, tasks


def last_contact(machine):
    """Seconds since the last message from the machine's agent to the leader; `None` if there was none."""
    [node] = [node for node in ask("GET", "/drover/v1/nodes")["nodes"] if node["name"] == machine.name]
    return None if node.get("seenAgoMs") is None else node["seenAgoMs"] / 1000


def pause(machine):
    machine.send_monitor_command("stop")
    time.sleep(PAUSE)
    machine.send_monitor_command("cont")


def nothing_is_replaced():
    since = time.monotonic()
    for agent in agents:
        eventually(
            f"the leader has a new message of {agent.name}",
            lambda agent=agent: (age := last_contact(agent)) is not None and age < time.monotonic() - since - 1,
        )
    unchanged(invocations(wait_running("/app", 3)), invocations(tasks))


with subtest("a node is paused when its heartbeat is almost due"):
    eventually("its last heartbeat is old", lambda: 1.5 < last_contact(agents[0]) < 2.5)
    pause(agents[0])
    nothing_is_replaced()

with subtest("an agent crashes, and systemd starts it again"):
    agents[1].succeed("systemctl kill --signal=KILL --kill-who=main droverd-agent")
    nothing_is_replaced()

with subtest("the leader is paused"):
    pause(leader())
    wait_for_leader()
    nothing_is_replaced()

with subtest("the leader disappears without closing a connection"):
    old = leader()
    old.block()
    cut_power(old)
    wait_for_leader(other_than=old)
    nothing_is_replaced()

with subtest("a node disappears without closing its connection"):
    lost = agents[2]
    lost.block()
    wait_node(lost, "unreachable")
    assert last_contact(lost) < AGENT_TIMEOUT - 2, last_contact(lost)
    eventually("its instance runs elsewhere", lambda: len([task for task in running("/app") if task["node"] != lost.name]) == 3)
