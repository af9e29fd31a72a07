# nodes: masters=3 agents=3 vm=false
"""An app with three instances on different hosts runs on three nodes, as systemd units that respond to requests.

The API and systemd report the same node, unit, invocation and port of each instance. Scaling only adds or removes instances: the others
keep running, and an app with zero instances has no unit. Guarantee 6.
"""

bring_up_cluster()

with subtest("an app is accepted and runs on every node"):
    created = deploy(web_app(constraints=[["hostname", "UNIQUE"]]))
    assert created["id"] == "/web" and created["deployments"], created
    tasks = wait_running("/web", 3)
    assert sorted(task["node"] for task in tasks) == [agent.name for agent in agents], tasks

with subtest("each instance is the unit that the API names, in the slice of its app"):
    for task in tasks:
        node = machine_of(task)
        node.require_unit_state(task["unit"])
        assert node.get_unit_property(task["unit"], "InvocationID") == task["invocationId"].replace("-", "")
        assert node.get_unit_property(task["unit"], "Slice") == "drover-apps-web.slice"
        assert task_units(node) == [task["unit"]]

with subtest("each instance responds on its port, also to other nodes"):
    for task in tasks:
        assert "Directory listing" in fetch(task, agents[0])

with subtest("the Marathon API returns the same on every master"):
    for master in masters:
        app = api(master, "GET", "/v2/apps//web")["app"]
        assert (app["tasksRunning"], app["tasksStaged"]) == (3, 0), app
        assert ids(app["tasks"]) == ids(tasks)

with subtest("a fourth instance fits on no node, and the cluster reports a reason for each node"):
    change("/web", {"instances": 4})
    eventually("the fourth instance is queued", lambda: ask("GET", "/v2/queue")["queue"])
    why = ask("GET", "/drover/v1/why/apps/web")
    assert {node["node"] for node in why["waiting"][0]["nodes"]} == {agent.name for agent in agents}, why
    assert all(node["reasons"] for node in why["waiting"][0]["nodes"]), why
    assert ids(running("/web")) == ids(tasks)

with subtest("without the constraint, three instances run"):
    change("/web?force=true", {"instances": 3, "constraints": []})
    before = wait_running("/web", 3)

with subtest("ten run, and the first three were not restarted"):
    change("/web", {"instances": 10})
    ten = wait_running("/web", 10)
    kept = {task: start for task, start in invocations(ten).items() if task in invocations(before)}
    assert kept == invocations(before), (kept, invocations(before))
    for task in ten:
        assert "Directory listing" in fetch(task)

with subtest("they are distributed over the nodes"):
    for agent in agents:
        assert 2 <= len(task_units(agent)) <= 5, (agent.name, task_units(agent))
    assert sum(len(task_units(agent)) for agent in agents) == 10

with subtest("the newest are removed first"):
    change("/web", {"instances": 4})
    four = wait_running("/web", 4)
    assert invocations(before).items() <= invocations(four).items(), (before, four)

with subtest("with zero instances, the app exists without a unit"):
    change("/web", {"instances": 0})
    wait_running("/web", 0)
    for agent in agents:
        eventually(f"{agent.name} has no unit left", lambda agent=agent: not task_units(agent))
    assert ask("GET", "/v2/apps//web")["app"]["instances"] == 0

with subtest("one instance runs again"):
    change("/web", {"instances": 1})
    assert "Directory listing" in fetch(wait_running("/web", 1)[0])
