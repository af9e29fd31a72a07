# nodes: masters=3 agents=3 vm=false long=true
"""The apps of a group start in the order of its dependencies. A new leader restores a version whose apps were deleted, and their volumes
still have the data. Deleting the group deletes none."""

bring_up_cluster()
client = agents[0]


def deploy_group(groups, options="", code=0):
    write_file(client, "/tmp/shop.json", json.dumps({"id": "/shop", "groups": groups}))
    return drover_on(client, f"groups deploy -f /tmp/shop.json {options}", code)


def instances():
    return {app["id"]: app["instances"] for app in ask("GET", "/v2/groups/shop/apps")}


def wait_for_starts(count):
    """The database adds a line to its volume whenever it starts."""
    volume = ask("GET", "/drover/v1/volumes/%2Fshop%2Fdata%2Fdb:data")["volume"]
    command = f"cat {STATE}/volumes/{volume['directory']}/starts"
    eventually(f"the volume has {count} starts", lambda: machine_of(volume).succeed(command).split() == ["started"] * count)


db = sleeper("db", 1, cmd="echo started >> data/starts; exec sleep 1d", volumes=[{"name": "data", "path": "data"}])
data = {"id": "data", "apps": [db]}
front = {"id": "front", "dependencies": ["../data"], "apps": [sleeper("web", 2)]}

with subtest("a dry run changes nothing, and the deployment follows its steps"):
    steps = [line.split()[1:] for line in deploy_group([data, front], "--dry-run")[0].splitlines()]
    assert steps[2:] == [["2", "scale", "/shop/data/db"], ["3", "scale", "/shop/front/web"]], steps
    assert request(leader(), "GET", "/v2/groups/shop")[0] == 404
    deploy_group([data, front])
    (first,), others = (ask("GET", f"/v2/apps/shop/{app}/tasks")["tasks"] for app in ("data/db", "front/web"))
    assert [first["startedAt"] <= task["stagedAt"] for task in others] == [True, True], (first, others)
    wait_for_starts(1)
    assert drover_on(client, "groups list -o name")[0].split() == ["/shop", "/shop/data", "/shop/front"]

with subtest("a subgroup is scaled, and another is deleted only after a confirmation"):
    drover_on(client, "groups scale /shop/front 1.5")
    wait_running("/shop/front/web", 3)
    assert "This deletes 1 app" in deploy_group([{"id": "front"}], code=2)[1]
    deploy_group([{"id": "front"}], "--yes")
    assert instances() == {"/shop/front/web": 3}

with subtest("a new leader restores the first version, and the database has its data"):
    old = kill_leader()
    wait_led_by_other(old)
    versions = drover_on(client, "groups history /shop -o name")[0].split()
    assert len(versions) == 3, versions
    drover_on(client, f"groups rollback /shop {versions[-1]}")
    assert instances() == {"/shop/data/db": 1, "/shop/front/web": 2}
    wait_for_starts(2)
    power_on(old)
    wait_whole()

with subtest("a rollback passes over a version that has never come up"):
    good = ask("GET", "/v2/apps/shop/front/web")["app"]["cmd"]
    for cmd in ("exit 1", "exit 2"):
        deploy_group([data, {**front, "apps": [sleeper("web", 2, cmd=cmd)]}], "--force --no-block")
    drover_on(client, "groups rollback /shop --force")
    assert ask("GET", "/v2/apps/shop/front/web")["app"]["cmd"] == good

with subtest("deleting the group stops its apps and keeps the volume"):
    drover_on(client, "groups delete /shop --yes")
    assert not drover_on(client, "groups list -o name")[0] and not ask("GET", "/drover/v1/tasks")["tasks"]
    wait_for_starts(2)
    drover_on(client, "volumes delete /shop/data/db:data --yes")
