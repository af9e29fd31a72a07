# nodes: masters=1 agents=1 vm=false images=true alone=true long=true
"""The containers of a Marathon pod share its volumes and its network, with and without an image. One that fails replaces the instance, and
one that finishes does not. The tasks of a Mesos task group share files in the same way, and other groups do not see them."""

master, node = masters[0], agents[0]


def container(name, script, **more):
    lifecycle = {"killGracePeriodSeconds": 1}
    return {"name": name, "exec": {"command": {"shell": script}}, "resources": {"cpus": 0.1, "mem": 32}, "lifecycle": lifecycle, **more}


def shop(release):
    """`web` serves what the others write. `reader` gets that from it over the network that they share."""
    fetch_page = "until curl --silent --fail -o out/got 127.0.0.1:$ENDPOINT_HTTP/page; do sleep 0.2; done; mv out/got out/fetched"
    return {
        "id": "/shop/pod",
        "environment": {"RELEASE": release},
        "volumes": [{"name": "www"}, {"name": "data", "persistent": {"size": 10}}],
        "networks": [{"mode": "container", "name": "dcos"}],
        "containers": [
            container(
                "writer",
                "echo $MARATHON_CONTAINER_ID $RELEASE > out/page; echo $RELEASE >> data/log; cp data/log out/log",
                volumeMounts=[{"name": "www", "mountPath": "out"}, {"name": "data", "mountPath": "data"}],
            ),
            container(
                "web",
                "touch /www/written; cd /www && exec httpd -f -p $ENDPOINT_HTTP",
                image={"kind": "DOCKER", "id": f"{REGISTRY}/tools"},
                endpoints=[{"name": "http", "containerPort": 8080, "hostPort": 0, "protocol": ["tcp"]}],
                healthCheck={"http": {"endpoint": "http", "path": "/page"}, "intervalSeconds": 1, "delaySeconds": 0},
                volumeMounts=[{"name": "www", "mountPath": "/www", "readOnly": True}],
            ),
            container("reader", f"{fetch_page}; exec sleep infinity", volumeMounts=[{"name": "www", "mountPath": "out"}]),
        ],
    }


def stable(other_than=None):
    """Waits until the pod has one stable instance and no deployment, and returns the instance."""

    def complete():
        found = ask("GET", "/v2/pods/shop/pod::status")
        assert found["status"] == "STABLE" and [each["id"] != other_than for each in found["instances"]] == [True], found
        assert ask("GET", "/v2/deployments") == []
        return found["instances"][0]

    return eventually("the pod is stable", complete, timeout=120)


def served(instance, name):
    port = instance["containers"][1]["endpoints"][0]["allocatedHostPort"]
    return master.execute(f"curl --silent --fail --max-time 2 {instance['agentHostname']}:{port}/{name}")[1].split()


def unit_of(instance, name):
    return next(f"drover-{each['containerId']}.service" for each in instance["containers"] if each["name"] == name)


bring_up_with_images()

with subtest("the containers of a pod share files and a network"):
    master.succeed(f"curl --silent --fail --head --unix-socket {SOCKET} http://drover/v2/pods")
    ask("POST", "/v2/pods", shop("one"))
    first = stable()
    eventually("the reader has got the writer's page from the server", lambda: served(first, "fetched") == ["writer", "one"])
    assert any("Read-only file system" in line for line in app_journal("/shop/pod")), app_journal("/shop/pod")
    assert [each["name"] for each in first["containers"]] == ["writer", "web", "reader"], first
    assert first["containers"][1]["endpoints"][0]["healthy"] and first["resources"]["mem"] == 96, first

with subtest("Marathon's clients see a pod, and drover's an app"):
    assert ask("GET", "/v2/apps")["apps"] == []
    assert "/shop/pod" in drover_on(master, "apps list")[0]
    assert "reader" in drover_on(master, "apps show /shop/pod")[0]

with subtest("a pod that is sent back changes nothing"):
    pod = ask("GET", "/v2/pods/shop/pod")
    assert ask("PUT", "/v2/pods/shop/pod", pod) == pod
    assert stable()["id"] == first["id"]

with subtest("a container that fails replaces the instance, which keeps only its persistent volume"):
    node.succeed(f"systemctl kill --signal=KILL {unit_of(first, 'reader')}")
    second = stable(other_than=first["id"])
    eventually("the log has both starts", lambda: served(second, "log") == ["one", "one"])
    (ended,) = ask("GET", "/v2/pods/shop/pod::status")["terminationHistory"]
    assert ended["instanceID"] == first["id"] and "sidecar reader" in ended["message"], ended

with subtest("a new version replaces it, and a kill with wipe its data"):
    ask("PUT", "/v2/pods/shop/pod", shop("two"))
    third = stable(other_than=second["id"])
    eventually("the log has all starts", lambda: served(third, "log") == ["one", "one", "two"])
    (killed,) = ask("DELETE", "/v2/pods/shop/pod::instances?wipe=true", [third["id"]])
    assert killed["instanceId"] == third["id"], killed
    fourth = stable(other_than=third["id"])
    eventually("the log is new", lambda: served(fourth, "log") == ["two"])

with subtest("a removed pod leaves no unit"):
    ask("DELETE", "/v2/pods/shop/pod")
    eventually("no unit is left", lambda: not task_units(node))

with subtest("the tasks of a group share the directories of their parent, and another group has its own"):
    framework = Framework(node)
    framework.subscribe(master)
    offer = eventually("it gets an offer", framework.offers)[0]

    def task(name, script, path, mode="RW", **more):
        volume = {"container_path": path, "mode": mode, "source": {"type": "SANDBOX_PATH", "sandbox_path": {"type": "PARENT", "path": "shared"}}}
        return {
            "task_id": {"value": name},
            "name": name,
            "agent_id": offer["agent_id"],
            "command": {"value": script},
            "container": {"type": "MESOS", "volumes": [volume], **more},
            "resources": [{"name": name, "type": "SCALAR", "scalar": {"value": value}} for name, value in (("cpus", 0.1), ("mem", 32))],
        }

    def group(name):
        image = {"image": {"type": "DOCKER", "docker": {"name": f"{REGISTRY}/tools"}}}
        wait = "until test -e {0}/done; do sleep 1; done"
        tasks = [
            task(f"{name}-writer", f"echo x > out/{name}; touch out/done", "out"),
            task(f"{name}-plain", f"{wait.format('in')}; touch in/no; echo plain sees $(ls in)", "in", "RO"),
            task(f"{name}-image", f"{wait.format('/in')}; echo image sees $(ls /in)", "/in", mesos=image),
        ]
        executor = {"type": "DEFAULT", "executor_id": {"value": name}}
        return {"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": tasks}}}

    framework.accept(offer, [group("a"), group("b")])

    def seen():
        return sorted(line for line in journal(node, f"DROVER_FRAMEWORK={framework.id}") if " sees " in line)

    expected = [f"{kind} sees {name} done" for kind in ("image", "plain") for name in "ab"]
    eventually("each reader sees the files of its own group", lambda: seen() == expected, timeout=60)
