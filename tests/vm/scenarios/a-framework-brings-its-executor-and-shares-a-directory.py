# nodes: masters=1 agents=1 vm=false images=true alone=true long=true
"""The tasks of a role write the directory that their node shares with it, and those of other roles do not. A framework's executor runs in an
image, reads the state of its agent, and its status reaches the framework whole."""

SHARED = "/srv/shared"

# An executor for one task, made of busybox.
EXECUTOR = r"""
set -e
ids='"framework_id":{"value":"'$MESOS_FRAMEWORK_ID'"},"executor_id":{"value":"'$MESOS_EXECUTOR_ID'"}'
call() { wget -q -O - --header 'Content-Type: application/json' --post-data "{$ids,$1}" "http://$MESOS_AGENT_ENDPOINT/api/v1/executor"; }
cd "$MESOS_DIRECTORY"
wget -q -O /data/state "http://$MESOS_AGENT_ENDPOINT/state"
body="{$ids,"'"type":"SUBSCRIBE","subscribe":{}}'
head='POST /api/v1/executor HTTP/1.1\r\nHost: agent\r\nContent-Type: application/json\r\nContent-Length: %s\r\n\r\n%s'
{ printf "$head" ${#body} "$body"; sleep 3600; } | nc ${MESOS_AGENT_ENDPOINT%:*} ${MESOS_AGENT_ENDPOINT#*:} > events &
until grep -q '"LAUNCH"' events; do sleep 0.1; done
status='"task_id":{"value":"inside"},"state":"TASK_FINISHED","source":"SOURCE_EXECUTOR","uuid":"AAECAwQFBgcICQoLDA0ODw=="'
call '"type":"UPDATE","update":{"status":{'$status',"labels":{"labels":{"key":"user","value":"'$(id -un)'"}}}}'
until grep -q '"SHUTDOWN"' events; do sleep 0.1; done
"""

(node,) = agents
AGENT_SETTINGS += f'\n[tasks.shared]\neng = ["{SHARED}"]\n'
bring_up_with_images()
# The root of a node is an overlay, on which containers have their shifted ids.
node.succeed("useradd rower", f"install -d -o rower {SHARED}", f"install -d -o {ROOT_ID + 33} {SHARED}/executor")


def launch(framework, name, **fields):
    """Launches a task with the next offer. Returns its last status."""
    offer = eventually("the framework has an offer", framework.offers)[0]
    cpus = {"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}}
    task = {"task_id": {"value": name}, "name": name, "agent_id": offer["agent_id"], "resources": cpus, **fields}
    framework.accept(offer, [{"type": "LAUNCH", "launch": {"task_infos": task}}])

    def terminated():
        status = framework.updates()[name]
        if "uuid" in status:
            framework.acknowledge(status)
        return status["state"] not in ("TASK_STARTING", "TASK_RUNNING") and status

    status = eventually(f"{name} has terminated", terminated)
    framework.call("REVIVE")
    return status


def volume(inside, outside, mode):
    return {"container_path": inside, "host_path": outside, "mode": mode}


def with_volume(*fields):
    return {"type": "MESOS", "volumes": [volume(*fields)]}


def subscribed(role):
    framework = Framework(node, user="rower", role=role)
    framework.subscribe(masters[0])
    return framework


framework = subscribed("eng/web")

with subtest("a task of the role writes the directory, and its last status says where it ran"):
    status = launch(framework, "plain", command={"value": f"echo plain > {SHARED}/plain"})
    assert (status["state"], status["executor_id"]["value"]) == ("TASK_FINISHED", "plain"), status
    assert node.succeed(f"cat {SHARED}/plain") == "plain\n"
    container = status["container_status"]
    assert container["network_infos"][0]["ip_addresses"][0]["ip_address"] == node.address, status
    assert container["container_id"]["value"], status

with subtest("a task without an image names it as a volume"):
    status = launch(framework, "named", command={"value": "cp data/plain data/copy"}, container=with_volume("data", SHARED, "RW"))
    assert status["state"] == "TASK_FINISHED" and node.succeed(f"cat {SHARED}/copy") == "plain\n", status
    command = {"value": f"cat {SHARED}/plain && ! touch {SHARED}/plain"}
    status = launch(framework, "reader", command=command, container=with_volume(SHARED, SHARED, "RO"))
    assert status["state"] == "TASK_FINISHED", status
    status = launch(framework, "other", command={"value": "true"}, container=with_volume("data", "/srv", "RO"))
    assert status["state"] == "TASK_ERROR" and "[agent.tasks.shared]" in status["message"], status

with subtest("an executor in an image runs a task"):
    container = {"type": "DOCKER", "docker": {"image": f"{REGISTRY}/tools"}, "volumes": [volume("/data", f"{SHARED}/executor", "RW")]}
    executor = {"executor_id": {"value": "boxed"}, "command": {"value": EXECUTOR, "user": "web"}, "container": container}
    status = launch(framework, "inside", executor=executor)
    assert (status["state"], status["labels"]) == ("TASK_FINISHED", {"labels": [{"key": "user", "value": "web"}]}), status
    state = json.loads(node.succeed(f"cat {SHARED}/executor/state"))
    assert (state["id"], state["hostname"], state["resources"]["cpus"]) == (status["agent_id"]["value"], node.name, 4), state

with subtest("another user cannot call for it, and it exits on request"):
    call = json.dumps({"type": "HEARTBEAT", "framework_id": {"value": framework.id}, "executor_id": executor["executor_id"]})
    curl = f"curl -s -o /dev/null -w '%{{http_code}}' -H 'Content-Type: application/json' -d {shlex.quote(call)}"
    assert node.succeed(f"runuser -u rower -- {curl} http://127.0.0.1:7073/api/v1/executor") == "403"
    framework.call("SHUTDOWN", executor_id=executor["executor_id"], agent_id=status["agent_id"])
    (failure,) = eventually("the executor has terminated", lambda: framework.events("FAILURE"))
    assert failure["failure"]["status"] == 0, failure

with subtest("a task of another role cannot write the directory"):
    node.succeed("systemctl stop framework.service")
    status = launch(subscribed("ops"), "stranger", command={"value": f"cat {SHARED}/plain && ! touch {SHARED}/plain"})
    assert status["state"] == "TASK_FINISHED", status
