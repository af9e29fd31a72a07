# nodes: masters=1 agents=3 vm=false alone=true
"""After a power cut of all nodes, the first that returns has all instances. That is a problem until the leader has moved one instance of each
app. The loss of that node then costs exactly what `drover plan --without` has predicted, and takes no app of several instances down."""

master = masters[0]
first, *others = agents
APPS = {"/web": 3, "/api": 2}

start_all()
write_file(master, "/etc/drover/drover.toml", config_of(master).replace("[master]\n", '[master]\nspread_after = "20s"\n'))
bring_up_cluster()


def nodes_of(app):
    return sorted(task["node"] for task in running(app))


def crowded():
    return sorted(problem["subject"]["name"] for problem in status()["warnings"] if problem["code"] == "app_crowded")


def loss_of(machine, code):
    return json.loads(drover_on(master, f"plan --without {machine.name} -o json", code)[0])["nodes"][0]


with subtest("a window of maintenance keeps instances away, and is shown"):
    window = {"machine_ids": [{"hostname": first.name}], "unavailability": {"start": {"nanoseconds": 0}}}
    ask("POST", "/maintenance/schedule", {"windows": [window]})
    for app, instances in APPS.items():
        deploy(sleeper(app, instances))
        wait_running(app, instances)
        assert set(nodes_of(app)) == {other.name for other in others}
    assert "maintenance" in drover_on(master, "nodes list")[0] and "2 up, 1 in maintenance" in drover_on(master, "status")[0]
    ask("POST", "/maintenance/schedule", {})
    assert loss_of(others[0], 0)["outcome"] == "recovers"

with subtest("the first node that returns gets all instances"):
    for agent in agents:
        cut_power(agent)
    for agent in agents:
        wait_node(agent, "unreachable")
    power_on(first)
    eventually("it has them", lambda: all(nodes_of(app) == [first.name] * instances for app, instances in APPS.items()))
    deploy(sleeper("/db", 1, volumes=[{"name": "data", "path": "data"}]))
    deploy(sleeper("/pinned", 1, constraints=[["hostname", "LIKE", first.name]]))
    wait_running("/db", 1)
    wait_running("/pinned", 1)
    assert crowded() == []

with subtest("that is a problem when another node is back, until one instance of each app has moved"):
    power_on(others[0])
    eventually("it is reported", lambda: crowded() == sorted(APPS))
    power_on(others[1])
    wait_node(others[1], "up")
    eventually("both have moved", lambda: all(len(set(nodes_of(app))) == 2 for app in APPS))
    for app, instances in APPS.items():
        wait_running(app, instances)
        assert nodes_of(app).count(first.name) == instances - 1
    assert crowded() == []

with subtest("the loss of the first node costs what was predicted"):
    text = drover_on(master, "plan --without each", code=5)[0]
    assert text.count("without ") == 4 and "no majority" in text and "volume /db:data:0: no backup" in text, text
    write_file(master, "/tmp/large.json", json.dumps({"apps": [sleeper("/large", 3, cpus=3)]}))
    drover_on(master, "plan --fits -f /tmp/large.json")
    assert "/large: loses 1 of 3 instances; 1 not replaced" in drover_on(master, f"plan --without {others[0].name} -f /tmp/large.json", code=5)[0]
    write_file(master, "/tmp/large.json", json.dumps({"apps": [sleeper("/large", 4, cpus=3)]}))
    drover_on(master, "plan --fits -f /tmp/large.json", code=5)

    predicted = {app["app"]: app for app in loss_of(first, 5)["apps"]}
    assert (predicted["/db"]["waiting"], predicted["/pinned"]["unplaced"]) == (1, 1), predicted
    before = {app: ids(running(app)) for app in [*APPS, "/db", "/pinned"]}
    cut_power(first)
    wait_node(first, "unreachable")
    for app, instances in APPS.items():
        wait_running(app, instances)
    for app, old in before.items():
        stayed = [task for task in running(app) if task["id"] in old]
        new = [task["node"] for task in running(app) if task["id"] not in old]
        real = {"lost": len(old) - len(stayed), "remaining": len(stayed), "moves": {node: new.count(node) for node in new}}
        assert real == {key: predicted[app][key] for key in real}, (app, real, predicted[app])
        assert stayed or app not in APPS
    power_on(first)
