# nodes: masters=1 agents=1 vm=false images=true alone=true long=true
"""A framework's task has volumes and parameters of Docker. With a token, clients of Mesos run a command in it at the port of its agent, and
read its output after it has terminated. Then its node goes through Mesos' maintenance."""

import base64

(master,), (node,) = masters, agents
FLOWS, LOGS = (f"/mnt/drover-external/{name}/data" for name in ("flows", "logs"))
GRANTS = f'[tasks]\nprivileged = ["/"]\nwritable_volumes."/" = ["{FLOWS}", "{LOGS}", "/var/run/engine.sock"]\n'
AGENT_SETTINGS = 'mesos_listen = "0.0.0.0:5051"\n' + AGENT_SETTINGS.replace("[tasks]\n", GRANTS)
bring_up_with_images()
node.succeed(f"mkdir -p {FLOWS} {LOGS}", f"echo daily > {FLOWS}/flow")
node.succeed("""python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind("/run/engine.sock")'""")
admin, viewer, stranger = (
    master.succeed(f"drover access create {arguments}").strip()
    for arguments in ("ann --role admin", "vic --role viewer", "sam --role deployer --path /shop --exec")
)


def curl(token, path, options=""):
    return f"curl -sS -N -m 120 {f'-u any:{token}' if token else ''} {options} 'http://{node.address}:5051{path}'"


def code(command):
    return int(master.succeed(f"{command} -o /dev/null -w '%{{http_code}}'"))


def read(command):
    return json.loads(master.succeed(f"{command} --fail"))


def call(token, kind, **content):
    body = shlex.quote(json.dumps({"type": kind, kind.lower(): content}))
    return curl(token, "/api/v1", f"-H 'Content-Type: application/json' -d {body}")


def record(**content):
    text = json.dumps({"type": "ATTACH_CONTAINER_INPUT", "attach_container_input": content})
    return f"{len(text)}\n{text}"


def stdin(data):
    return record(type="PROCESS_IO", process_io={"type": "DATA", "data": {"type": "STDIN", "data": base64.b64encode(data).decode()}})


def worker():
    return ask("GET", "/tasks?task_id=worker")["tasks"][0]


with subtest("a task with volumes and parameters of Docker runs"):
    framework = Framework(master)
    framework.subscribe(master)
    offer = eventually("the framework has an offer", framework.offers)[0]
    volumes = [
        {
            "container_path": f"/{name}/",
            "mode": "RW",
            "source": {"type": "DOCKER_VOLUME", "docker_volume": {"driver": "local", "name": name}},
        }
        for name in ("flows", "logs")
    ]
    options = {"volume": "/var/run/engine.sock:/var/run/engine.sock", "ulimit": "nofile=777:888", "group-add": "999"}
    parameters = [{"key": key, "value": value} for key, value in options.items()]
    docker = {"image": f"{REGISTRY}/tools", "network": "HOST", "force_pull_image": "true", "privileged": "true", "parameters": parameters}
    script = "test -S /var/run/engine.sock && echo $(cat /flows/flow) $(ulimit -n) > /logs/seen || exit"
    task = {
        "task_id": {"value": "worker"},
        "name": "worker",
        "agent_id": offer["agent_id"],
        "resources": [{"name": "mem", "type": "SCALAR", "scalar": {"value": 128}}],
        "command": {"value": f"{script}; until test -e /logs/stop; do sleep 0.2; done; echo goodbye"},
        "container": {"type": "DOCKER", "docker": docker, "volumes": volumes},
    }
    framework.accept(offer, [{"type": "LAUNCH", "launch": {"task_infos": [task]}}])
    first = eventually("the task has a status", lambda: framework.updates()["worker"])
    assert first["state"] in ("TASK_STARTING", "TASK_RUNNING"), first
    eventually("it runs", lambda: worker()["state"] == "TASK_RUNNING")
    assert eventually("it has written", lambda: node.succeed(f"cat {LOGS}/seen")) == "daily 777\n"

session = {"value": "s1", "parent": worker()["statuses"][0]["container_status"]["container_id"]}


def launch(token, line):
    return call(token, "LAUNCH_NESTED_CONTAINER_SESSION", container_id=session, command={"value": line})


with subtest("the port gives nothing without a token, although the masters need none, and has only the paths of an agent"):
    for path in ("/state", "/files/debug", "/health", "/version", "/ping", "/ui/", "/metrics", "/v2/apps"):
        assert code(curl(None, path)) == 401, path
    assert [code(curl(admin, path)) for path in ("/ui/", "/metrics", "/v2/apps")] == [404] * 3
    assert [code(launch(token, "touch /logs/entered")) for token in (None, viewer, stranger)] == [401, 403, 403]
    node.fail(f"test -e {LOGS}/entered")

with subtest("a session gets more input than its window, and only its token learns the result"):
    master.succeed(f"systemd-run --collect --unit=session {launch(admin, 'touch /logs/entered; wc -c; exit 3')} -o /root/output")
    eventually("the command runs", lambda: node.succeed(f"ls {LOGS}/entered"))
    for name, text in {
        "first": record(type="CONTAINER_ID", container_id=session),
        "piece": stdin(b"x" * 10_000),
        "last": stdin(b""),
    }.items():
        write_file(master, f"/root/{name}", text)
    master.succeed(f"cd /root && cat first {'piece ' * 300} last > input")
    stream = "-H 'Content-Type: application/recordio' -H 'Message-Content-Type: application/json' --data-binary @/root/input"
    assert [code(curl(token, "/api/v1", stream)) for token in (stranger, admin)] == [404, 200]
    assert read(call(admin, "WAIT_CONTAINER", container_id=session))["wait_container"] == {"exit_status": 3 << 8}
    assert code(call(stranger, "WAIT_CONTAINER", container_id=session)) == 404
    counted = base64.b64encode(b"3000000\n").decode()
    eventually("the client has the output", lambda: counted in master.succeed("cat /root/output"))

with subtest("a command stops with its client"):
    master.succeed(f"systemd-run --collect --unit=sleeper {launch(admin, 'exec sleep 4321')}")
    eventually("the command runs", lambda: node.succeed("pgrep -fx 'sleep 4321'"))
    master.succeed("systemctl stop sleeper")
    eventually("it has stopped", lambda: node.execute("pgrep -fx 'sleep 4321'")[0] == 1)

with subtest("a terminated task is listed, and has its output"):
    assert read(call(viewer, "GET_CONTAINERS"))["get_containers"]["containers"][0]["container_id"] == session["parent"]
    node.succeed(f"touch {LOGS}/stop")
    eventually("it has finished", lambda: worker()["state"] == "TASK_FINISHED")
    started, finished = worker()["statuses"]
    assert started["timestamp"] < finished["timestamp"]
    assert ask("GET", f"/frameworks?framework_id={framework.id}")["frameworks"][0]["completed_tasks"] == [worker()]
    assert read(call(viewer, "GET_STATE"))["get_state"]["get_tasks"]["completed_tasks"][0]["task_id"] == task["task_id"]
    (executor,) = read(curl(viewer, "/slave(1)/state"))["frameworks"][0]["completed_executors"]
    assert list(read(curl(admin, "/files/debug"))) == [executor["directory"]]
    path = f"/files/read?offset=0&path={executor['directory']}/stdout"
    eventually("its output is there", lambda: "goodbye" in read(curl(admin, path))["data"])
    assert [code(curl(token, path)) for token in (None, viewer, stranger)] == [401, 403, 403]

with subtest("a task with tty_info has a terminal"):
    framework.call("REVIVE")
    image = {"type": "DOCKER", "docker": {"name": docker["image"]}}
    container = {"type": "MESOS", "mesos": {"image": image}, "tty_info": {}}
    task = {**task, "task_id": {"value": "terminal"}, "command": {"value": "test -t 1"}, "container": container}
    offer = eventually("the framework has an offer", framework.offers)[0]
    framework.accept(offer, [{"type": "LAUNCH", "launch": {"task_infos": [task]}}])
    eventually("it has finished", lambda: ask("GET", "/tasks?task_id=terminal")["tasks"][0]["state"] == "TASK_FINISHED")

with subtest("so has a privileged app on a node without a console, with its parameters"):
    node.succeed("test ! -e /dev/console", "mkdir /dev/of-node")
    own = {"image": docker["image"], "privileged": True, "parameters": [{"key": "ulimit", "value": "nofile=555"}]}
    container = {"docker": own, "volumes": [{"hostPath": LOGS, "containerPath": "/logs", "mode": "RW"}]}
    script = "test -t 1 -a -d /dev/of-node && ulimit -n > /logs/limit; sleep 600"
    api(master, "POST", "/v2/apps", {"id": "/tty", "cmd": script, "cpus": 0.1, "mem": 32, "tty": True, "container": container})
    node.wait_until_succeeds(f"grep -x 555 {LOGS}/limit", timeout=SOON)

with subtest("maintenance drains and resumes the node"):
    named = [{"hostname": node.name, "ip": node.address}]
    schedule = {"windows": [{"machine_ids": named, "unavailability": {"start": {"nanoseconds": 1}}}]}
    for path, body, expected in (
        ("/maintenance/schedule", schedule, (False, False, schedule)),
        ("/machine/down", named, (True, True, schedule)),
        ("/machine/up", named, (False, False, {})),
    ):
        api(master, "POST", path, body)
        (listed,) = ask("GET", "/slaves")["slaves"]
        assert (listed["deactivated"], "drain_info" in listed, ask("GET", "/maintenance/schedule")) == expected, path
