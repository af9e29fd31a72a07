# nodes: masters=3 agents=0 vm=false alone=true long=true
"""Three machines are masters and nodes, with the default timeouts. If that of the leader disappears, the agents find the next leader and
its instance is replaced long before `agent_timeout`. A pause of 3 s, and a master that hangs or crashes, replace nothing."""

PAUSE, AGENT_TIMEOUT = 3, 15

without_settings("agent_timeout", "agent_heartbeat")
bring_up_cluster()
deploy(sleeper("/app", 3))
tasks = wait_running("/app", 3)
assert {task["node"] for task in tasks} == {machine.name for machine in masters}, tasks


def successor(old):
    other = next(machine for machine in masters if machine is not old)
    return eventually("another master leads", lambda: (name := api(other, "GET", "/drover/v1/status")["leader"]["name"]) != old.name and name)


def nothing_is_replaced(old):
    new = next(machine for machine in masters if machine.name == successor(old))
    eventually("all agents reach it", lambda: all(node.get("seenAgoMs") is not None for node in api(new, "GET", "/drover/v1/nodes")["nodes"]))
    found = api(new, "GET", "/drover/v1/tasks?app=/app")["tasks"]
    unchanged(invocations(found), invocations(tasks))
    assert {task["state"] for task in found} == {"running"}, found


with subtest("the machine of the leader is paused"):
    old = leader()
    old.send_monitor_command("stop")
    time.sleep(PAUSE)
    old.send_monitor_command("cont")
    nothing_is_replaced(old)

for signal in ("STOP", "KILL"):
    with subtest(f"only its master gets SIG{signal}"):
        old = wait_for_leader()
        old.succeed(f"systemctl kill --signal={signal} --kill-who=main droverd-master")
        nothing_is_replaced(old)
        old.execute("systemctl kill --signal=CONT --kill-who=main droverd-master")
        wait_whole()

with subtest("the machine of the leader disappears without closing a connection"):
    old = wait_for_leader()
    note_start()
    old.block()
    lost_at = time.monotonic()
    cut_power(old)
    wait_for_leader(other_than=old)
    eventually("its instance runs elsewhere", lambda: len([task for task in running("/app") if task["node"] != old.name]) == 3)
    took = time.monotonic() - lost_at
    log.log(f"it was replaced after {took:.1f} s")
    assert took < AGENT_TIMEOUT - 2, took
    for machine in masters:
        assert machine is old or "it is silent, and another master leads" in daemon_journal(machine, "agent"), machine.name
