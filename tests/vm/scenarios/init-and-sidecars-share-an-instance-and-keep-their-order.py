# nodes: masters=1 agents=1 vm=false images=true alone=true long=true timeout=900
"""The `init` and the `sidecars` of an instance share its network, its volumes and a scratch directory, with and without an image and on
every kind of network. They start in order and stop in reverse, a new agent adopts them, and a failure names its program."""

import re

[node] = agents
# The root of a node is an overlay, which has no id-mapped mounts.
node.give_disk(f"{STATE}/volumes", 16)
bring_up_with_images()
TOOLS = f"{REGISTRY}/tools"


def drover(arguments, code=0):
    return "".join(drover_on(masters[0], arguments, code))


def apply(app, options="--timeout 2min", code=0):
    write_file(masters[0], "/root/app.json", json.dumps({"apps": [app]}))
    return drover(f"apply -f /root/app.json {options}", code)


def lasting(name, first, data="/data"):
    """A script that notes its start and its stop in the volume. Its stop is slow, so that a wrong order would show."""
    stop = f"sleep 0.5; echo -{name} >> {data}/order; exit 0"
    return f"trap '{stop}' TERM; {first}; echo {name} is up; while sleep 0.1; do :; done"


def shop(app, sidecar, **more):
    """The app serves what its sidecar has fetched from it over localhost. The init has written that page."""
    wait = "until [ -e /data/up-{0} ]; do sleep 0.1; done; rm /data/up-{0}"
    fetch_page = 'until busybox wget -qO /in/got "http://127.0.0.1:$PORT0/page"; do sleep 0.2; done; cp /in/got "$DROVER_SCRATCH/echo"'
    return {
        "id": app,
        "cmd": lasting("main", f'{wait.format("proxy")}; echo +main >> /data/order; busybox httpd -p "$PORT0" -h "$DROVER_SCRATCH"'),
        "cpus": 0.1,
        "mem": 64,
        "settlingSeconds": 0,
        "env": {"WORD": "hello", "PASSWORD": {"secret": "/password"}},
        "volumes": [{"name": "data", "path": "/data"}],
        "files": [{"path": "/data/conf", "text": "set"}],
        "scratch": [{"name": "notes", "path": "/notes", "readOnly": True}],
        "init": [
            {"name": "one", "cmd": 'sleep 0.5; echo one >> /data/order; echo "$WORD $PASSWORD" > "$DROVER_SCRATCH/page"'},
            {"name": "two", "cmd": "echo two >> /data/order; ls /out > /out/found", "scratch": [{"name": "notes", "path": "/out"}]},
            {"name": "reads", "cmd": "grep -q set /data/conf", **sidecar},
        ],
        "sidecars": [
            {"name": "proxy", "cmd": lasting("proxy", "echo +proxy >> /data/order; touch /data/up-proxy")},
            {
                "name": "echo",
                "cmd": lasting("echo", f'test -z "$PASSWORD" && echo "$KEY" > /in/key && {fetch_page}', "/in"),
                "inheritEnv": False,
                "env": {"KEY": {"secret": "/key"}},
                "volumes": [{"name": "data", "path": "/in"}],
                **sidecar,
            },
        ],
        **more,
    }


def serves(app):
    [task] = wait_running(app, 1)
    eventually(f"{app} serves what its sidecar has fetched", lambda: "hello first" in drover(f"exec {app} -- cat /data/got"))
    page = f"curl -sf http://{task['address']}:{task['ports'][0]}/echo"
    assert masters[0].wait_until_succeeds(page, timeout=SOON).strip() == "hello first"
    return task


def order(app):
    return drover(f"exec {app} -- cat /data/order").split()


def units():
    return node.succeed("systemctl list-units --all --plain --no-legend 'drover-*.service' 'drover-apps-*-_*.slice' | awk '$2 == \"loaded\" && $3 != \"inactive\"'")


for secret, value in {"/password": "first", "/key": "second"}.items():
    write_file(masters[0], "/root/value", value)
    drover(f"secrets set {secret} < /root/value")
START, STOP = ["one", "two", "+proxy", "+main"], ["-main", "-echo", "-proxy"]
PORT = {"portDefinitions": [{"port": 0}]}
MAPPED = {"container": {"portMappings": [{"containerPort": 0, "hostPort": 0}]}}

for app in [
    shop("/plain", {}),
    shop("/mixed", {"image": TOOLS, "user": "web"}, network="cluster", **PORT),
    shop("/images", {"image": TOOLS}, image=TOOLS, user="web", network="cluster", **PORT),
    shop("/bridged", {"image": ""}, image=TOOLS, network="bridge", **MAPPED),
]:
    name = app["id"]
    with subtest(f"{name}: all share the network, the volume and the scratch directories, and keep their order"):
        apply(app)
        task = serves(name)
        assert order(name) == START, order(name)
        assert drover(f"exec {name} -- cat /data/key /notes/found").split() == ["second", "found"]
        assert "Read-only" in drover(f"exec {name} -- touch /notes/more", 1)
        own = [f"drover-{task['id']}{step}.service" for step in [".proxy", ".echo", ""]]
        started = [int(node.get_unit_property(unit, "InactiveExitTimestampMonotonic")) for unit in own]
        assert 0 < started[0] < started[1] < started[2], started
        slices = {node.get_unit_property(unit, "Slice") for unit in own}
        assert len(slices) == 1 and "-_" in min(slices), slices
        log = drover(f"logs {task['id']}")
        assert re.search(r"/proxy\[\d+\]: proxy is up", log) and "main is up" in log, log
        drover(f"apps restart {name}")
        assert serves(name)["id"] != task["id"]
        assert order(name) == START + STOP + START, order(name)
        assert drover(f"exec {name} -- cat /notes/found").split() == ["found"], "each instance has new scratch directories"
        assert drover(f"exec {name} -- cat /data/conf") == "set"

with subtest("the usage of an instance has the limits of all its programs"):
    [task] = running("/plain")
    assert ask("GET", f"/drover/v1/usage?task={task['id']}")["limits"]["memBytes"] == 3 * 64 << 20
    measured = eventually("they are measured", lambda: ask("GET", f"/monitor/statistics?slave_id={node.name}"))
    assert {each["statistics"]["mem_limit_bytes"] for each in measured} == {3 * 64 << 20}, measured

with subtest("a new agent adopts them"):
    before = unit_facts(node)
    node.succeed("systemctl kill --signal=KILL droverd-agent; systemctl restart droverd-agent")
    apply(sleeper("/later", 1, settlingSeconds=0))
    unchanged({unit: facts for unit, facts in unit_facts(node).items() if "later" not in unit}, before)

with subtest("a sidecar that dies is named, and the others stop in order"):
    task = serves("/images")
    node.succeed(f"systemctl kill --signal=KILL drover-{task['id']}.echo.service")
    eventually("it is replaced", lambda: ids(running("/images")) and task["id"] not in ids(running("/images")))
    serves("/images")
    assert order("/images") == START + STOP + START + ["-main", "-proxy"] + START, order("/images")
    assert "sidecar echo: its main process was killed by SIGKILL" in drover("apps show /images")

with subtest("a volume that the app only reads gets its owner and its first content from the sidecar that writes it"):
    # As the entry point of PostgreSQL, the sidecar is root and gives its data to another user than that of the app.
    start = "test -e /etc/passwd && mkdir -p /etc/rows && chown 999 /etc/rows && chmod 700 /etc/rows && echo start >> /etc/starts"
    db = {"name": "db", "image": TOOLS, "cmd": f"{start} && exec sleep 1000", "volumes": [{"name": "rows", "path": "/etc"}]}
    for name, own in [("/reader", {"image": TOOLS, "user": "web"}), ("/plain-reader", {})]:
        rows = [{"name": "rows", "path": "/rows", "readOnly": True}]
        apply(sleeper(name, 1, volumes=rows, sidecars=[db], settlingSeconds=0, taskKillGracePeriodSeconds=0, **own))
        eventually("the sidecar has written", lambda name=name: drover(f"exec {name} -- sh -c 'cat /rows/starts; true'").split() == ["start"])
        drover(f"apps restart {name}")
        eventually("it has written again", lambda name=name: drover(f"exec {name} -- cat /rows/starts").split() == ["start"] * 2)
        assert "web:x:33" in drover(f"exec {name} -- cat /rows/passwd")
        drover(f"apps scale {name}=0")
    owners = node.succeed("cd /var/lib/droverd/volumes && stat --format=%u */passwd */rows").split()
    assert owners == [str(ROOT_ID)] * 2 + [str(ROOT_ID + 999)] * 2, owners

with subtest("why names the init that runs, and the one that fails"):
    gate = {"name": "gate", "cmd": "echo closed; exec sleep 1000", "timeout": "8s"}
    apply(sleeper("/gated", 1, cmd="echo too early; exec sleep 1000", init=[gate], backoffSeconds=8), "--no-block")
    eventually("it waits", lambda: "waiting until init gate has finished" in drover("why /gated", 3))
    eventually("it has failed", lambda: "init gate: it ran longer than 8 s" in drover("why /gated", 3))
    log = drover("logs /gated")
    assert "closed" in log and "too early" not in log, log

with subtest("a shutdown keeps the order"):
    old = serves("/plain")
    node.shutdown()
    node.start()
    eventually("it is replaced", lambda: ids(running("/plain")) and old["id"] not in ids(running("/plain")), timeout=120)
    serves("/plain")
    assert order("/plain") == (START + STOP) * 2 + START, order("/plain")

with subtest("no unit and no slice stays"):
    empty_cluster()
    eventually("they are gone", lambda: not units().strip())
