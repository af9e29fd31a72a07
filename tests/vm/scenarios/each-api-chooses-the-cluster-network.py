# nodes: masters=1 agents=1 vm=false images=true alone=true long=true
"""Files, Marathon's API, Chronos' API and a framework put tasks on the cluster network. A file that was written for the node's network
works there too, and an app that exists keeps its network and its instances."""

master, node = masters[0], agents[0]
IMAGE = f"{REGISTRY}/tools"
SERVE = "cd /srv && echo $MESOS_TASK_ID > index.html && exec httpd -f -p"
SMALL = {"cpus": 0.1, "mem": 32, "settlingSeconds": 0, "taskKillGracePeriodSeconds": 0}
CHECK = {"path": "/", "intervalSeconds": 1, "delaySeconds": 0}


def get(machine, address):
    return machine.wait_until_succeeds(f"curl --silent --fail --max-time 1 {address}", timeout=SOON).strip()


def apply(app, effect=None):
    write_file(master, "/root/app.json", json.dumps({"image": IMAGE, **SMALL, **app}))
    if effect:
        plan = drover_on(master, "plan -f /root/app.json", code=1)[0]
        assert effect in plan, plan
    drover_on(master, "apply -f /root/app.json --timeout 1min")
    return wait_running(app["id"], 1)[0]


bring_up_with_images()

with subtest("a file that uses $PORT0 and declares no port is reached on its node"):
    task = apply({"id": "/old", "cmd": f"{SERVE} $PORT0", "healthChecks": [CHECK]})
    assert task["clusterAddress"] and get(master, f"{node.name}:{task['ports'][0]}") == task["id"], task

with subtest("an app stays in its node's network until its file names another one, and a rollback moves it back"):
    app = {"id": "/kept", "cmd": f"{SERVE} $PORT0"}
    task = apply({**app, "network": "host"})
    assert "clusterAddress" not in task and apply(app)["id"] == task["id"]
    assert "clusterAddress" in apply({**app, "network": "cluster"}, "it runs on the cluster network")
    ask("PUT", "/v2/apps/kept", {"version": task["version"]})
    assert "clusterAddress" not in wait_running("/kept", 1)[0]

with subtest("an app without a declared port takes none of its node, and keeps its instance when routes and reachableFrom change"):
    app = {"id": "/shop/web", "cmd": f"{SERVE} 80", "healthChecks": [{**CHECK, "port": 80}]}
    web = apply(app)
    assert web["ports"] == [] and get(node, web["clusterAddress"]) == web["id"], web
    app.update(reachableFrom=["/"], routes=[{"host": "shop.example.org", "port": 80}])
    assert apply(app, "no instance is replaced")["id"] == web["id"]
    shown = ask("GET", "/v2/apps/shop/web")["app"]
    del shown["version"]
    ask("PUT", "/v2/apps/shop/web", shown)
    assert ids(wait_running("/shop/web", 1)) == [web["id"]]
    page = drover_on(master, "apps show /shop/web")[0]
    assert all(text in page for text in ("cluster; also reachable from /", "http://shop.example.org/ to port 80 (no certificate)", web["clusterAddress"])), page

with subtest("in Marathon's container mode, only a mapping with a host port is published"):
    container = {"docker": {"image": IMAGE}, "portMappings": [{"containerPort": 80}, {"containerPort": 80, "hostPort": 0}]}
    networks = [{"mode": "container", "name": "dcos"}]
    deploy({"id": "/mapped", "cmd": f"{SERVE} $PORT0", "container": container, "networks": networks, "healthChecks": [CHECK], **SMALL})
    [task] = wait_running("/mapped", 1)
    [port] = task["ports"]
    assert get(master, f"{node.name}:{port}") == task["id"]
    assert ask("GET", "/v2/apps/mapped")["app"]["tasks"][0]["ipAddresses"][0]["ipAddress"] == task["clusterAddress"]

with subtest("a job of Chronos in the network USER reaches an app by its name"):
    job = {"name": "visit", "command": "wget -q -O - http://web.shop.drover.internal/", "schedule": "R1//PT1H", "mem": 32}
    ask("POST", "/v1/scheduler/iso8601", {**job, "container": {"image": IMAGE, "network": "USER"}})
    eventually("the job has got the page", lambda: web["id"] in job_journal("visit"))

with subtest("a job cannot take the path of a group that reachableFrom names"):
    apply({**app, "reachableFrom": ["/shop"]}, "no instance is replaced")
    status, response = request(master, "POST", "/v1/scheduler/iso8601", {**job, "name": "shop"})
    assert status == 409 and "would admit both the group /shop and the job" in str(response), (status, response)
    assert [job["name"] for job in ask("GET", "/v1/scheduler/jobs")] == ["visit"]

with subtest("a framework gets the address of a task with network_infos"):
    framework = Framework(node)
    framework.subscribe(master)
    offer = eventually("it gets an offer", framework.offers)[0]
    image = {"type": "DOCKER", "docker": {"name": IMAGE}}
    task = {
        "task_id": {"value": "web"},
        "name": "web",
        "agent_id": offer["agent_id"],
        "resources": [{"name": name, "type": "SCALAR", "scalar": {"value": value}} for name, value in (("cpus", 0.1), ("mem", 32))],
        "container": {"type": "MESOS", "mesos": {"image": image}, "network_infos": [{"name": "overlay"}]},
        "command": {"value": "cd /srv && echo box > index.html && exec httpd -f -p 80"},
        "health_check": {"type": "HTTP", "http": {"port": 80, "path": "/"}, "delay_seconds": 0, "interval_seconds": 1},
    }
    framework.accept(offer, [{"type": "LAUNCH", "launch": {"task_infos": [task]}}])

    def healthy_update():
        update = framework.updates().get("web", {})
        if "uuid" in update:
            framework.acknowledge(update)
        return update.get("healthy") and update

    [network] = eventually("it is healthy", healthy_update)["container_status"]["network_infos"]
    assert network["name"] == "cluster" and get(node, network["ip_addresses"][0]["ip_address"]) == "box", network
