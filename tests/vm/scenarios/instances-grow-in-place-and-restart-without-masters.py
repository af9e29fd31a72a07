# nodes: masters=1 agents=1 vm=false images=true alone=true
"""More memory and another CPU share reach the running units of an app, with or without an image. Without a master, their node starts crashed
instances again with all that they had, and the master shows that afterwards."""

import json

master, node = masters[0], agents[0]
PAGE = 'echo >> {0}/starts; mkdir left {1} && echo "$PASSWORD $(cat /run/secrets/key) $(wc -l < {0}/starts)" > index.html && exec '
COMMON = {
    "cpus": 0.1,
    "mem": 32,
    "network": "cluster",
    "settlingSeconds": 0,
    "taskKillGracePeriodSeconds": 0,
    "env": {"PASSWORD": {"secret": "/shop/key"}},
    "files": [{"path": "/run/secrets/key", "secret": "/shop/key", "mode": "0400"}],
    "healthChecks": [{"path": "/", "intervalSeconds": 1, "delaySeconds": 0}],
}
APPS = [
    {
        "id": "/shop/plain",
        "cmd": PAGE.format("data", "") + "python3 -m http.server $PORT0",
        "volumes": [{"name": "data", "path": "data"}],
    },
    {
        "id": "/shop/box",
        "image": f"{REGISTRY}/tools",
        "cmd": "cd $MESOS_SANDBOX; " + PAGE.format("/data", "/left") + "httpd -f -p $PORT0",
        "volumes": [{"name": "data", "path": "/data"}],
    },
]


def write_apps(**more):
    write_file(master, "/root/apps.json", json.dumps({"apps": [{**COMMON, **app, **more} for app in APPS]}))


def apply_apps():
    drover_on(master, "apply -f /root/apps.json --timeout 1min")
    return [wait_running(app["id"], 1)[0] for app in APPS]


def of_units(name):
    return [node.get_unit_property(task["unit"], name) for task in tasks]


def wait_pages(starts):
    """Each task has its secret, its file and its volume, and an empty directory, and is reached at its port."""
    for task in tasks:
        curl = f"curl --silent --fail --max-time 1 {node.name}:{task['ports'][0]}"
        master.wait_until_succeeds(f"{curl} | grep -x 'sesame sesame {starts}'", timeout=SOON)


bring_up_with_images()
ask("PUT", "/drover/v1/secrets/shop/key", {"value": "sesame"})
write_apps()
tasks = apply_apps()
wait_pages(1)

with subtest("more memory and another CPU share keep the processes"):
    processes = of_units("MainPID")
    write_apps(mem=48, cpus=0.2)
    plan = drover_on(master, "plan -f /root/apps.json", code=1)[0]
    assert plan.count("1 instance is given the new resources without a restart") == 2 and "replaced" not in plan, plan
    assert ids(apply_apps()) == ids(tasks)
    eventually("the units have the memory", lambda: of_units("MemoryMax") == [str(48 << 20)] * 2)
    assert (of_units("CPUWeight"), of_units("MainPID")) == (["20", "20"], processes)

with subtest("without a master, and after a restart of their agent, crashed instances serve again"):
    master.succeed("systemctl stop droverd-master")
    node.succeed("systemctl restart droverd-agent")
    for starts in (2, 3):
        node.succeed("systemctl kill --signal=KILL " + " ".join(f"'{task['unit']}'" for task in tasks))
        wait_pages(starts)
    assert of_units("MemoryMax") == [str(48 << 20)] * 2

with subtest("the master learns of it, and replaces nothing"):
    processes = of_units("MainPID")
    master.succeed("systemctl start droverd-master")
    for app, task in zip(APPS, tasks, strict=True):
        [now] = eventually("it is up", lambda app=app: [one for one in tasks_of(app["id"]) if one.get("restarts") == 2 and one["up"]])
        assert (now["id"], now["clusterAddress"]) == (task["id"], task["clusterAddress"]) and now["startedAt"] > task["startedAt"], now
        failure = ask("GET", f"/v2/apps{app['id']}")["app"]["lastTaskFailure"]
        assert failure["taskId"] == task["id"] and "SIGKILL" in failure["message"], failure
        assert "restarted it 2 times" in drover_on(master, f"why {app['id']}")[0]
    assert of_units("MainPID") == processes

with subtest("less memory replaces them"):
    write_apps(mem=40, cpus=0.2)
    assert not set(ids(apply_apps())) & set(ids(tasks))
