# nodes: masters=3 agents=1 vm=false images=true alone=true long=true
"""Definitions for Marathon mean the same: the user of a Docker container, a terminal, the variable of a service port, and a `check`.
The leader steps down on request, and no task notices."""

TOOLS = f"{REGISTRY}/tools"
OFTEN = {"intervalSeconds": 1, "delaySeconds": 0}


def wait_for_line(app, line):
    eventually(f"{app} prints {line!r}", lambda: line in app_journal(app))


def task_of(app):
    (task,) = ask("GET", f"/v2/apps{app}/tasks")["tasks"]
    return task


def runs_version(app, version):
    tasks = ask("GET", f"/v2/apps{app}/tasks")["tasks"]
    return all(task["state"] == "TASK_RUNNING" for task in tasks) and any(task["version"] == version for task in tasks)


def wait_for_result(app, result):
    eventually(f"the check of {app} has the result {result}", lambda: task_of(app).get("checkResult") == result)


bring_up_with_images()

with subtest("the user of a Docker container applies if the image has it, and otherwise `why` says so"):
    script = "echo user $(id -u); exec sleep infinity"
    more = {"cmd": script, "taskKillGracePeriodSeconds": 0}
    deploy(image_app("/new", TOOLS, acceptedResourceRoles=["slave_public"], user="web", **more))
    wait_for_line("/new", "user 33")
    deploy(image_app("/stored", f"{REGISTRY}/web:1", user="core", init=[{"name": "first", "cmd": "true"}], **more))
    wait_for_line("/stored", "user 33")
    (task,) = wait_running("/stored", 1)
    for name in "/stored", task["id"]:
        why = drover_on(masters[0], f"why {name}")[0]
        assert "it runs as the image's user" in why and "no user `core`" in why, why
    assert "user" not in drover_on(masters[0], "why /new")[0]
    ask("POST", "/drover/v1/apply", {"apps": [image_app("/typo", TOOLS, user="wbe", backoffSeconds=300, **more)]})
    eventually("a file gets no other user", lambda: "no user `wbe`" in ask("GET", "/v2/apps/typo")["app"]["lastTaskFailure"]["message"])
    ask("DELETE", "/v2/apps/typo?force=true")
    for app in "/new", "/stored":
        before = ask("GET", f"/v2/apps{app}")["app"]
        ask("PUT", f"/v2/apps{app}?partialUpdate=false&force=true", {**before, "settlingSeconds": 0})
        assert ask("GET", f"/v2/apps{app}")["app"]["version"] == before["version"], app

with subtest("an app can be changed as soon as its new instance runs"):
    version = deploy(sleeper("/young", 1, settlingSeconds=600))["version"]
    for method, path, body in [
        ("POST", "/v2/apps/young/restart", None),
        ("PUT", "/v2/apps/young", {"cmd": "exec sleep 1d"}),
        ("POST", "/drover/v1/apply", {"apps": [sleeper("/young", 1, cmd="exec sleep 2d", settlingSeconds=600)]}),
        ("DELETE", "/v2/apps/young", None),
    ]:
        eventually("the new instance runs", lambda version=version: runs_version("/young", version))
        version = ask(method, path, body)["version"]

with subtest("a container with tty has a terminal whose input stays open, and its checks have none"):
    script = "test -t 0 && test -t 1 && test -t 2 && echo terminal $TERM $(stty size); exec cat"
    check = {"exec": {"command": {"shell": "test -t 0 || exit $(cat /tmp.status || echo 7)"}}, **OFTEN}
    deploy(image_app("/terminal", TOOLS, cmd=script, tty=True, check=check, taskKillGracePeriodSeconds=0))
    wait_for_line("/terminal", "terminal xterm 24 80")
    wait_for_result("/terminal", {"command": {"exitCode": 7}})
    first = task_of("/terminal")["id"]
    drover_on(masters[0], "exec /terminal -- sh -c 'echo 0 > /tmp.status'")
    wait_for_result("/terminal", {"command": {"exitCode": 0}})
    assert task_of("/terminal")["id"] == first
    deploy(image_app("/brief", TOOLS, cmd="echo last words; exit 3", tty=True, backoffSeconds=300))
    eventually("/brief has failed", lambda: "3" in ask("GET", "/v2/apps/brief")["app"]["lastTaskFailure"]["message"])
    lines = [line for line in app_journal("/brief") if "is sha256:" not in line]
    assert lines == ["last words"], lines
    ask("DELETE", "/v2/apps/brief")

with subtest("a program finds its port by the service port, and a check that fails decides nothing"):
    check = {"http": {"portIndex": 1, "path": "/missing"}, **OFTEN}
    deploy(image_app("/web", TOOLS, cmd="exec httpd -f -p $PORT_10081", ports=[10080, 10081], check=check, taskKillGracePeriodSeconds=0))
    wait_for_result("/web", {"http": {"statusCode": 404}})
    eventually("all apps are deployed", lambda: not ask("GET", "/v2/deployments"))
    assert task_of("/web")["healthCheckResults"] == []

with subtest("the leader steps down on request, whichever master is asked"):
    tasks = {app: task_of(app)["id"] for app in ("/new", "/stored", "/terminal", "/web")}
    for is_direct in True, False:
        old = leader()
        asked = old if is_direct else next(master for master in masters if master is not old)
        assert api(asked, "DELETE", "/v2/leader") == {"message": "Leadership abdicated"}
        new = wait_for_leader(other_than=old)
        api(old, "POST", "/v2/apps", sleeper(f"/after-{new.name}-{int(is_direct)}", 1))
        wait_running(f"/after-{new.name}-{int(is_direct)}", 1)
    assert {app: task_of(app)["id"] for app in tasks} == tasks
    assert task_of("/web")["checkResult"] == {"http": {"statusCode": 404}}
