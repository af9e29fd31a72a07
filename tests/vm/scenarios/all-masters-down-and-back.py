# nodes: masters=3 agents=3 vm=false
"""Without any master, tasks keep running, a crashed one is restarted, and the masters learn of it when they are back. A power failure of all
masters loses no acknowledged write. Guarantee 4."""

bring_up_cluster()

with subtest("an app runs, and a write is acknowledged just before the power failure"):
    deploy(web_app())
    tasks = wait_running("/web", 3)
    deploy(sleeper("/last", 0, labels={"written": "just before"}))
    for master in masters:
        cut_power(master)

with subtest("tasks keep running and responding"):
    for task in tasks:
        node = machine_of(task)
        assert node.get_unit_property(task["unit"], "InvocationID") == task["invocationId"].replace("-", "")
        node.wait_until_succeeds(f"curl --silent --show-error --fail --max-time 10 http://{task['node']}:{task['ports'][0]}/", timeout=20)

with subtest("a task is killed while there is no master, and responds again"):
    victim = tasks[0]
    machine_of(victim).succeed(f"systemctl kill --signal=KILL '{victim['unit']}'")
    curl = f"curl --silent --show-error --fail --max-time 10 http://{victim['node']}:{victim['ports'][0]}/"
    # The agent has to miss three heartbeats first.
    machine_of(victim).wait_until_succeeds(curl, timeout=40)

with subtest("the agents keep running"):
    for agent in agents:
        agent.require_unit_state("droverd-agent.service")

with subtest("the masters return with the complete state"):
    for master in masters:
        power_on(master)
    wait_whole()
    assert ask("GET", "/v2/apps//last")["app"]["labels"] == {"written": "just before"}

with subtest("the restart is known, and the other tasks were not restarted"):
    eventually("the failure is known", lambda: [task["id"] for task in tasks_of("/web") if task.get("restarts") == 1] == [victim["id"]])
    after = wait_running("/web", 3)
    untouched = {task["id"]: task["invocationId"] for task in tasks if task is not victim}
    assert untouched.items() <= invocations(after).items(), (untouched, after)
    failure = ask("GET", "/v2/apps//web")["app"]["lastTaskFailure"]
    assert failure["taskId"] == victim["id"], failure
