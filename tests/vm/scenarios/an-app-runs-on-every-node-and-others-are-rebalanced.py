# nodes: masters=3 agents=3 vm=false
"""An app with `everyNode` has one unit on each node. A new version replaces them one at a time, a drain stops it last, and it returns with its
node. Afterwards `drover apps rebalance` brings instances of another app back to that node."""

bring_up_cluster()

node, *others = agents
names = sorted(agent.name for agent in agents)


def drover(arguments, code=0):
    return "".join(drover_on(masters[0], arguments, code))


def apply_exporter(version):
    app = sleeper("/exporter", 0, everyNode=True, env={"VERSION": version})
    del app["instances"]
    masters[0].succeed(f"echo '{json.dumps({'apps': [app]})}' > /tmp/exporter.json")
    return drover("apply -f /tmp/exporter.json")


def nodes_of(app):
    return sorted(task["node"] for task in running(app))


def exporter_units():
    return [[unit for unit in task_units(agent) if "exporter" in unit] for agent in agents]


def changes_since(version):
    """The tasks of the app in the order of their launches."""
    tasks = ask("GET", "/v2/apps/exporter")["app"]["tasks"]
    return sorted((task for task in tasks if task["version"] > version), key=lambda task: task["stagedAt"])


with subtest("each node gets one instance, and the app cannot be scaled"):
    assert "3/3 running" in apply_exporter("1")
    first = exporter_units()
    assert [len(units) for units in first] == [1, 1, 1], first
    assert "everyNode" in drover("apps scale /exporter=5", code=2)
    shown = ask("GET", "/v2/apps/exporter")["app"]
    version = shown.pop("version")
    assert (shown["instances"], shown["everyNode"]) == (3, True), shown
    ask("PUT", "/v2/apps/exporter", shown)
    assert ask("GET", "/v2/apps/exporter")["app"]["version"] == version

with subtest("a new version replaces one instance after the other"):
    apply_exporter("2")
    tasks = changes_since(version)
    assert len(tasks) == 3 and all(one["startedAt"] <= then["stagedAt"] for one, then in [tasks[:2], tasks[1:]]), tasks
    eventually("each node has one new unit", lambda: all(len(new) == 1 and new != old for old, new in zip(first, exporter_units(), strict=True)))

with subtest("a drain stops it last, and it returns with its node"):
    deploy(sleeper("/web", 3, cmd="trap '' TERM; exec sleep infinity", taskKillGracePeriodSeconds=2))
    wait_running("/web", 3)
    assert nodes_of("/web") == names
    seen = []

    def is_empty():
        tasks = ask("GET", f"/drover/v1/tasks?node={node.name}")["tasks"]
        seen.append({task["app"]: bool(task.get("ending")) for task in tasks})
        return not tasks

    assert "stopped last" in drover(f"nodes drain {node.name} --yes --detach")
    eventually("the node is empty", is_empty)
    while_web_stops = [apps for apps in seen if apps.get("/web")]
    assert while_web_stops and all(apps.get("/exporter") is False for apps in while_web_stops), seen
    assert ask("GET", "/drover/v1/apps/exporter")["app"]["instances"] == 2
    drover(f"nodes resume {node.name}")
    wait_running("/exporter", 3)
    assert nodes_of("/exporter") == names

with subtest("rebalancing moves one instance back, once"):
    before = nodes_of("/web")
    assert node.name not in before
    assert "/web: 1 move" in drover("apps rebalance --dry-run") and nodes_of("/web") == before
    assert "moved after" in drover("apps rebalance /web")
    wait_running("/web", 3)
    assert nodes_of("/web") == names
    assert "no move" in drover("apps rebalance /web")
