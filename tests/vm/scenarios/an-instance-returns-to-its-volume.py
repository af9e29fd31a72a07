# nodes: masters=3 agents=3 vm=false alone=true long=true
"""Each instance finds the data of its number after a deployment, scaling, the removal of its app and a power cut. `why` explains what it
waits for in between. Marathon's persistent volumes are the same thing."""

allow_mapped_volumes(megabytes=64)
bring_up_cluster()

# The lock fails if there is a second writer.
STARTS = "exec 9>> data/starts; flock -n 9 || exit 7; echo $DROVER_INSTANCE >&9; exec sleep infinity"
store = sleeper("/shop/store", 2, cmd=STARTS, volumes=[{"name": "data", "path": "data", "size": 10}])
client = masters[0]


def starts(app, count):
    """For each instance its node, and the numbers of the tasks that have had its volume."""
    found = {}
    for task in wait_running(app, count):
        log = f"{STATE}/volumes/{task['volumes'][0]['id']}/starts"
        machine_of(task).wait_until_fails(f"flock -n {log} true", timeout=SOON)
        found[task["instance"]] = (task["node"], "".join(machine_of(task).succeed(f"cat {log}").split()))
    return found


def wait_why(subject, *parts):
    def explained():
        summary = ask("GET", f"/drover/v1/why/{subject}")["summary"]
        assert all(part in summary for part in parts), summary
        print(summary)
        return True

    eventually(f"`why` names {parts}", explained, timeout=2 * SOON)


def apply(definitions, verb="apply"):
    write_file(client, "/tmp/volumes.json", json.dumps(definitions))
    return "".join(drover_on(client, f"{verb} -f /tmp/volumes.json", code=0))


deploy(store)
home, other = (node for node, _ in dict(sorted(starts("/shop/store", 2).items())).values())

with subtest("a deployment, scaling and the removal of the app keep numbers and data"):
    change("/shop/store", {"env": {"VERSION": "2"}})
    assert starts("/shop/store", 2) == {0: (home, "00"), 1: (other, "11")}
    change("/shop/store", {"instances": 1})
    assert starts("/shop/store", 1) == {0: (home, "00")}
    ask("DELETE", "/v2/apps/shop/store")
    wait_running("/shop/store", 0)
    deploy(store)
    assert starts("/shop/store", 2) == {0: (home, "000"), 1: (other, "111")}
    print(drover_on(client, "apps show /shop/store")[0])

with subtest("an instance keeps running while its replacement does not fit"):
    before = ids(running("/shop/store"))
    change("/shop/store", {"mem": 1_000_000})
    wait_why("apps/shop/store", "keeps running the old version", "drover volumes move")
    ask("PUT", "/v2/apps/shop/store?force=true", {"mem": store["mem"]})
    assert ids(wait_running("/shop/store", 2)) == before

with subtest("a job reads the volume beside the app, and one that writes it waits"):
    job = {"group": "/shop", "schedule": "@yearly", "mem": 8, "disk": 1}
    mount = {"name": "data", "path": "in", "of": "store"}
    reader = {**job, "name": "reader", "cmd": "echo read $(cat in/starts)", "volumes": [{**mount, "readOnly": True}]}
    apply({"jobs": [reader, {**job, "name": "writer", "cmd": "echo w >> in/starts", "volumes": [mount]}]})
    ask("PUT", "/v1/scheduler/job/reader")
    ask("PUT", "/v1/scheduler/job/writer")
    eventually("the job has read the volume", lambda: "read 0 0 0" in job_journal("reader"))
    wait_why("jobs/writer", "one writer at a time", "to 0")
    change("/shop/store", {"instances": 0})
    wait_why("jobs/writer", "the next run is due")
    change("/shop/store", {"instances": 2})
    assert starts("/shop/store", 2) == {0: (home, "000w0"), 1: (other, "1111")}

with subtest("an instance waits for a node without power"):
    lost = [agent for agent in agents if agent.name == other][0]
    cut_power(lost)
    wait_why("apps/shop/store", f"/shop/store:data:1 is on {other}", "drover volumes import")
    assert len(tasks_of("/shop/store")) == 2
    power_on(lost)
    wait_node(lost, "up")
    assert starts("/shop/store", 2) == {0: (home, "000w0"), 1: (other, "11111")}

with subtest("a node that was removed while its task ran joins again, and gets its volume back on request"):
    lost.succeed("systemctl stop droverd-agent")
    eventually("it is removed", lambda: drover_on(client, f"nodes remove {other} --yes"), timeout=2 * SOON)
    wait_why("apps/shop/store", f"drover volumes move /shop/store:data:1 --to {other}")
    assert "does not report its directory" in drover_on(client, f"volumes move /shop/store:data:1 --to {home}", code=1)[1]
    lost.succeed(f"rm -r {STATE}/agent")
    join(lost, "agent")
    eventually("it reports the directory", lambda: drover_on(client, f"volumes move /shop/store:data:1 --to {other}"))
    assert starts("/shop/store", 2) == {0: (home, "000w0"), 1: (other, "111111")}

with subtest("a file that is removed from the definition gives its place in the volume back"):
    [task] = [task for task in running("/shop/store") if task["instance"] == 0]
    node, upload = machine_of(task), f"{STATE}/volumes/{task['volumes'][0]['id']}/upload"
    node.succeed(f"echo mine > {upload}")
    change("/shop/store", {"files": [{"path": "data/upload", "text": "declared"}]})
    starts("/shop/store", 2)
    node.succeed(f"test -L {upload}")
    # For another task with files in that volume, the link leads nowhere.
    change("/shop/store", {"instances": 0})
    guest = {**job, "name": "guest", "cmd": "cat in/note", "volumes": [mount], "files": [{"path": "in/note", "text": "of the guest"}]}
    apply({"jobs": [guest]})
    drover_on(client, "jobs run guest --wait")
    node.succeed(f"test -L {upload}")
    change("/shop/store", {"instances": 2, "files": []})
    starts("/shop/store", 2)
    assert node.succeed(f"cat {upload}*") == "mine\n"

with subtest("a persistent volume of Marathon survives GET and PUT, and wipe deletes it"):
    persistent = {"containerPath": "data", "mode": "RW", "persistent": {"size": 10}}
    deploy(sleeper("/resident", 1, cmd=STARTS, container={"type": "MESOS", "volumes": [persistent]}))
    first = wait_running("/resident", 1)[0]
    shown = ask("GET", "/v2/apps/resident")["app"]
    change("/resident", {**{name: value for name, value in shown.items() if name != "version"}, "env": {"VERSION": "2"}})
    assert starts("/resident", 1) == {0: (first["node"], "00")}
    ask("DELETE", "/v2/apps/resident/tasks?wipe=true")
    wait_for_directories(first["volumes"][0]["id"], [])
    assert starts("/resident", 1)[0][1] == "0"

empty_cluster()
for volume in ask("GET", "/drover/v1/volumes")["volumes"]:
    ask("DELETE", f"/drover/v1/volumes/{volume['id']}")
