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
    assert len(tasks) == 3 and all(one["startedAt"] <= then["stagedAt"] for one, then in itertools.pairwise(tasks)), tasks
    eventually("each node has one new unit", lambda: all(len(new) == 1 and new != old for old, new in zip(first, exporter_units(), strict=True)))

with subtest("a drain stops it last, and it returns with its node"):
    deploy(sleeper("/web", 3))
    wait_running("/web", 3)
    assert nodes_of("/web") == names
    output = drover(f"nodes drain {node.name} --yes")
    assert "stopped last" in output and "empty after" in output, output
    stops = node.succeed("journalctl --quiet --output=cat --lines=2 --grep='^Stopped drover-' _PID=1 --output=short-unix | sort").splitlines()
    assert ["exporter" in line for line in stops] == [False, True], stops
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
