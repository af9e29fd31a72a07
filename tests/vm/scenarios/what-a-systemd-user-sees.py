# nodes: masters=3 agents=3 vm=false
"""A node behaves as users of systemd expect: tasks are units, slices follow the names of apps, and the journal can be filtered by app. drover
reports in the API why a program does not start. Guarantee 6."""

bring_up_cluster()
node = agents[0]
here = [["hostname", "LIKE", node.name]]

with subtest("tasks are units with a description"):
    deploy(sleeper("/shop/web", 2, cmd="echo hello from $MESOS_TASK_ID; exec sleep infinity", constraints=here))
    tasks = wait_running("/shop/web", 2)
    units = sorted(task["unit"] for task in tasks)
    assert task_units(node) == units
    for unit in units:
        assert "/shop/web" in node.get_unit_property(unit, "Description")
        assert node.get_unit_property(unit, "ActiveState") == "active"

with subtest("slices follow the names of apps"):
    for unit in units:
        assert node.get_unit_property(unit, "Slice") == "drover-apps-shop-web.slice"
    assert node.get_unit_property("drover-apps-shop-web.slice", "Slice") == "drover-apps-shop.slice"
    tree = node.succeed("systemd-cgls --no-pager --full --unit drover.slice")
    for word in ["drover-apps.slice", "drover-apps-shop.slice", "drover-apps-shop-web.slice", units[0], "sleep infinity"]:
        assert word in tree, tree

with subtest("the journal can be filtered by app and by task"):
    greetings = sorted(f"hello from {task['id']}" for task in tasks)
    # A task counts as running before its program writes anything.
    eventually("both greet", lambda: sorted(journal(node, "DROVER_APP=/shop/web")) == greetings)
    one = journal(node, f"DROVER_TASK={tasks[0]['id']}")
    assert one == [f"hello from {tasks[0]['id']}"], one
    assert node.succeed(f"journalctl --no-pager --output=cat --unit '{tasks[0]['unit']}' _TRANSPORT=stdout").splitlines() == one

with subtest("the agent ignores a request about a unit that does not exist"):
    # systemd loads such a unit for each request, and announces it.
    node.succeed("systemd-run --unit=monitor --property=StandardOutput=file:/run/loads busctl monitor --match=member=UnitNew")
    loads = "grep -c 'STRING \"drover-{}' /run/loads"
    eventually("the monitor runs", lambda: node.execute("systemctl show probe.service > /dev/null; grep -q probe.service /run/loads")[0] == 0)
    node.succeed("systemctl show --property=LoadState drover-gone.1.service")
    # The agent reads its signals in order.
    deploy(sleeper("/later", 1, constraints=here))
    wait_running("/later", 1)
    eventually("the monitor has seen that start", lambda: node.execute(loads.format("later"))[0] == 0)
    count = int(node.succeed(loads.format("gone")))
    assert count == 1, f"it was loaded {count} times"
    node.succeed("systemctl stop monitor.service", "rm /run/loads")
    ask("DELETE", "/v2/apps//later")
    eventually("it has stopped", lambda: len(task_units(node)) == 2)

with subtest("daemon-reload and daemon-reexec change nothing"):
    before = unit_facts(node)
    node.succeed("systemctl daemon-reload")
    node.succeed("systemctl daemon-reexec")
    unchanged(unit_facts(node), before)
    node.succeed(f"systemctl kill --signal=KILL '{tasks[0]['unit']}'")
    eventually("failures are still noticed", lambda: tasks[0]["id"] not in ids(tasks_of("/shop/web")))
    wait_running("/shop/web", 2)

with subtest("a run is a unit in the slice of its job, and the journal can be filtered by run"):
    ask("POST", "/v1/scheduler/iso8601", {"name": "report", "command": "echo counted; sleep 5", "schedule": "R0//PT1H", "cpus": 0.1, "mem": 16})
    ask("PUT", "/v1/scheduler/job/report")
    run = eventually("it runs", lambda: ask("GET", "/drover/v1/tasks?job=report")["tasks"])[0]
    worker = machine_of(run)
    eventually("its unit exists", lambda: "/drover-jobs-report.slice/" in worker.get_unit_property(run["unit"], "ControlGroup"))
    eventually("its output is in the journal", lambda: job_journal("report") == ["counted"])
    lines = journal(worker, f"DROVER_RUN={run['run']}")
    assert lines == ["counted"], lines
    eventually("it has finished, and its unit is unloaded", lambda: run["unit"] not in task_units(worker))
    last = eventually("the leader knows its end", lambda: ask("GET", "/drover/v1/jobs/report")["job"].get("last"))
    assert last["result"] == "finished" and last["exitCode"] == 0, last

with subtest("a daemon-reload before a task starts does not affect the task"):
    # All starts on the node wait for this unit.
    gate = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'until test -e /run/gate-is-open; do sleep 0.1; done'\n"
    write_file(node, "/run/systemd/system/gate.service", gate)
    write_file(node, "/run/systemd/system/drover-.service.d/gate.conf", "[Unit]\nAfter=gate.service\n")
    node.succeed("systemctl daemon-reload", "systemctl start --no-block gate.service")
    deploy(sleeper("/held", 1, cmd='sum=$((20 + 3)); echo "sum $sum"; exec sleep infinity', constraints=here))
    once = {"name": "once", "command": "true", "schedule": "R0//PT1H", "retries": 0, "constraints": here, "cpus": 0.1, "mem": 16}
    ask("POST", "/v1/scheduler/iso8601", once)
    ask("PUT", "/v1/scheduler/job/once")
    held = eventually("it is launched", lambda: tasks_of("/held"))[0]
    run = eventually("a run is launched", lambda: ask("GET", "/drover/v1/tasks?job=once")["tasks"])[0]
    for task in (held, run):
        eventually("its start waits", lambda: node.get_unit_property(task["unit"], "Job") not in ("", "0"))
    node.succeed("systemctl daemon-reload", "touch /run/gate-is-open")
    assert ids(wait_running("/held", 1)) == [held["id"]], "it was replaced"
    eventually("its output is correct", lambda: app_journal("/held") == ["sum 23"])
    last = eventually("the run has finished", lambda: ask("GET", "/drover/v1/jobs/once")["job"]["last"])
    assert last["result"] == "finished", last
    ask("DELETE", "/v2/apps//held")
    node.succeed("rm -r /run/gate-is-open /run/systemd/system/gate.service /run/systemd/system/drover-.service.d", "systemctl daemon-reload")

with subtest("a program has the environment of a login shell"):
    shown = [
        "while :; do echo line; done | head -n 1",
        "echo '<3>kept'",
        "echo $SHELL $LANG ${HOME:+home} ${USER:+user} $(umask) $(ulimit -Sc) $(ulimit -Sn) $(wc -c)",
        "cd ~ && touch mine && echo writable",
    ]
    once = {"schedule": "R0//PT1H", "cpus": 0.1, "mem": 16, "retries": 0}
    ask("POST", "/v1/scheduler/iso8601", {"name": "shell", "command": "; ".join(shown), **once})
    ask("PUT", "/v1/scheduler/job/shell")
    last = eventually("it has finished", lambda: ask("GET", "/drover/v1/jobs/shell")["job"].get("last"))
    assert last["result"] == "finished", last
    found = ["line", "<3>kept", "/bin/sh C.UTF-8 home user 0022 0 1024 0", "writable"]
    eventually("its output is that of a shell", lambda: job_journal("shell") == found)
    ask("DELETE", "/v1/scheduler/job/shell")

with subtest("a program and its check can open /dev/stdout and /dev/stderr, and its last words follow its stop signal"):
    script = [
        "echo a > /dev/stderr && echo b | tee /dev/stdout && echo c >> /proc/self/fd/2 && echo $$",
        "trap 'sleep 0.2; echo last > /dev/stdout; exit' PWR",
        "while :; do sleep 0.1 & wait; done",
    ]
    check = {"protocol": "COMMAND", "command": {"value": "echo > /dev/stderr"}, "delaySeconds": 0, "intervalSeconds": 1}
    deploy(sleeper("/opens", 1, constraints=here, cmd=None, args=["sh", "-c", "; ".join(script)], unit={"KillSignal": "SIGPWR"}, healthChecks=[check]))
    [task] = wait_running("/opens", 1)
    printed = ["a", "b", "b", "c", node.get_unit_property(task["unit"], "MainPID")]
    eventually("its lines are in order", lambda: app_journal("/opens") == printed)
    node.succeed("systemctl restart droverd-agent.service")
    ask("DELETE", "/v2/apps//opens")
    of_unit = f"journalctl --no-pager --output=cat --unit '{task['unit']}' _TRANSPORT=stdout"
    eventually("its unit has its last line", lambda: node.succeed(of_unit).split()[-1] == "last")
    eventually("it has stopped", lambda: task["unit"] not in task_units(node))

with subtest("a program that exists and cannot be executed is reported with the reason"):
    write_file(node, "/opt/broken/crlf", "#!/bin/sh\r\necho a\r\n")
    write_file(node, "/opt/broken/ruby", "#!/usr/bin/no-ruby\n")
    node.succeed("sed s/ld-linux/ld-other/ /bin/sh > /opt/broken/foreign", "chmod -R 755 /opt/broken")
    reasons = {
        "/crlf": ({"cmd": "/opt/broken/crlf 2>&1"}, "the first line of /opt/broken/crlf ends with CRLF"),
        "/ruby": ({"cmd": None, "args": ["/opt/broken/ruby"]}, "needs the interpreter /usr/bin/no-ruby, which is not on the node"),
        "/foreign": ({"cmd": "exec /opt/broken/foreign"}, "needs the loader"),
        "/absent": ({"cmd": None, "args": ["/opt/broken/absent"]}, "its program is missing or not executable"),
    }
    for app, (more, _) in reasons.items():
        deploy(sleeper(app, 1, constraints=here, backoffSeconds=60, **more))
    for app, (_, reason) in reasons.items():
        message = eventually(f"{app} has failed", lambda: ask("GET", f"/v2/apps{app}")["app"].get("lastTaskFailure"))["message"]
        assert reason in message, message
        ask("DELETE", f"/v2/apps/{app}?force=true")
    node.succeed("rm -r /opt/broken")

with subtest("a program that a task or its check does not find is reported with the remedy of the node's distribution"):
    remedy = "services.drover.agent.path" if node.execute("test -e /etc/NIXOS")[0] == 0 else "install it on the node"
    check = {"protocol": "COMMAND", "command": {"value": "no-such-program"}, "delaySeconds": 0, "intervalSeconds": 1, "gracePeriodSeconds": 0}
    missing = {
        "/by-shell": {"cmd": "no-such-program"},
        "/by-systemd": {"cmd": None, "args": ["no-such-program"]},
        "/by-check": {"healthChecks": [{**check, "maxConsecutiveFailures": 0}]},
    }
    for app, more in missing.items():
        deploy(sleeper(app, 1, constraints=here, **more))
    for app in missing:
        eventually(f"the client prints the remedy for {app}", lambda: remedy in drover_on(node, f"why {app}", 3)[0])
        ask("DELETE", f"/v2/apps/{app}?force=true")

with subtest("a task reads its credentials; those of another group are rejected, and a missing one is reported"):
    write_file(node, "/run/secrets/shop/db", "hunter2\n")
    node.succeed("chmod -R go= /run/secrets")
    credential = {"constraints": here, "unit": {"LoadCredential": "db:/run/secrets/shop/db"}}
    # It has access only to its own credentials.
    program = 'cat "$CREDENTIALS_DIRECTORY/db" && ls /run/credentials | wc -l; cat /run/secrets/shop/db 2> /dev/null; exec sleep infinity'
    check = {"protocol": "COMMAND", "command": {"value": 'test -s "$CREDENTIALS_DIRECTORY/db"'}, "delaySeconds": 0, "intervalSeconds": 1}
    deploy(sleeper("/shop/till", 1, cmd=program, healthChecks=[check], **credential))
    wait_running("/shop/till", 1)
    eventually("it reads the file of root as a credential", lambda: app_journal("/shop/till") == ["hunter2", "1"])
    eventually("its health checks read it too", lambda: ask("GET", "/v2/apps//shop/till")["app"]["tasksHealthy"] == 1)

    deploy(sleeper("/blog", 1, **credential))
    why = "tasks of /blog may not have /run/secrets/shop/db as a credential on this node ([agent.tasks] credentials in its drover.toml)"
    eventually("the client prints the reason", lambda: why in drover_on(node, "why /blog", 3)[0])
    assert tasks_of("/blog") == []

    deploy(sleeper("/shop/lost", 1, constraints=here, unit={"LoadCredential": "db:/run/secrets/shop/db key:/run/secrets/shop/key"}))
    why = "the node does not have its credentials: key (/run/secrets/shop/key does not exist)"
    eventually("the client prints the missing file", lambda: why in drover_on(node, "why /shop/lost", 3)[0])
    write_file(node, "/run/secrets/shop/key", "key")
    wait_running("/shop/lost", 1)
    for app in ("/shop/till", "/blog", "/shop/lost"):
        ask("DELETE", f"/v2/apps/{app}?force=true")
    node.succeed("rm -r /run/secrets")

# Reports its status to systemd, is ready when /etc/ready exists, hangs when /etc/stuck exists, and tries to delay its termination.
NOTIFIER = """
import os, signal, socket, time

def say(text):
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.connect(os.environ["NOTIFY_SOCKET"])
        systemd.send(text.encode())

signal.signal(signal.SIGTERM, lambda *_: say("EXTEND_TIMEOUT_USEC=3600000000"))
say("STATUS=loads")
while not os.path.exists("/etc/ready"):
    time.sleep(0.1)
say("READY=1\\nSTATUS=serves")
while not os.path.exists("/etc/stuck"):
    say("WATCHDOG=1")
    time.sleep(0.1)
while True:
    time.sleep(1)
"""

with subtest("a program with Type=notify is up when it reports that, and is replaced when its watchdog expires"):
    unit = {"Type": "notify", "WatchdogSec": "2s"}
    notifier = {"cmd": f"exec python3 -c {shlex.quote(NOTIFIER)}", "unit": unit, "taskKillGracePeriodSeconds": 1}
    deploy(sleeper("/notify", 1, constraints=here, **notifier))

    def says(state, text):
        [task] = tasks_of("/notify")
        assert (task["state"], task.get("statusText")) == (state, text), task
        return task

    eventually("it is starting and reports its status", lambda: says("starting", "loads"))
    assert ask("GET", "/v2/apps//notify")["app"]["deployments"], "the deployment does not wait for it"
    node.succeed("touch /etc/ready")
    first = eventually("it runs", lambda: says("running", "serves"))
    node.succeed("systemctl daemon-reexec")
    node.succeed("touch /etc/stuck")

    def failed():
        failure = ask("GET", "/v2/apps//notify")["app"]["lastTaskFailure"]
        assert failure["taskId"] == first["id"] and "watchdog" in failure["message"], failure
        return True

    eventually("the watchdog kills it", failed)
    node.succeed("rm /etc/stuck")
    second = eventually("its replacement runs", lambda: says("running", "serves"))
    ask("DELETE", "/v2/apps//notify")
    eventually("it cannot delay its termination", lambda: second["unit"] not in task_units(node))
    node.succeed("rm /etc/ready")
