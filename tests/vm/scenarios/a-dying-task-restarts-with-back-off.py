# nodes: masters=3 agents=3 vm=false
"""A task that fails is started again with a growing back-off, on any node. The API reports why it failed, and an operator can end the
back-off."""

bring_up_cluster()

with subtest("a task that exits with status 3 is restarted, with growing delays"):
    deploy(sleeper("/dies", 1, cmd="date +start=%s.%N; exit 3", backoffSeconds=1, backoffFactor=2, maxLaunchDelaySeconds=60))

    def starts():
        return sorted(float(line[6:]) for line in app_journal("/dies") if line.startswith("start="))

    times = eventually("it started five times", lambda: len(starts()) >= 5 and starts())
    gaps = [later - earlier for earlier, later in zip(times, times[1:])]
    # At least 1, 2, 4 and 8 seconds, and not much longer.
    for number, gap in enumerate(gaps[:4]):
        assert 2**number - 0.1 <= gap <= 2**number + 6, gaps

with subtest("the last failure is reported with its exit code"):
    failure = ask("GET", "/v2/apps//dies")["app"]["lastTaskFailure"]
    assert failure["state"] == "TASK_FAILED" and "3" in failure["message"], failure
    why = ask("GET", "/drover/v1/why/apps/dies")
    assert "back-off" in why["summary"] and "next attempt" in why["waiting"][0]["held"], why

with subtest("the queue contains the delay, and an operator ends it"):
    item = eventually("it waits", lambda: ask("GET", "/v2/queue")["queue"])[0]
    assert item["app"]["id"] == "/dies" and not item["delay"]["overdue"] and item["delay"]["timeLeftSeconds"] > 0, item
    count = len(starts())
    ask("DELETE", "/v2/queue//dies/delay")
    eventually("it started immediately", lambda: len(starts()) > count, timeout=8)

with subtest("a signal is reported as the cause of a failure, and a task that keeps running ends the back-off"):
    # The first deployment is still in progress, because no instance ever stayed up.
    change("/dies?force=true", {"cmd": "exec sleep infinity"})
    task = wait_running("/dies", 1)[0]
    machine_of(task).succeed(f"systemctl kill --signal=SEGV '{task['unit']}'")
    eventually("it is replaced", lambda: ids(running("/dies")) not in ([], [task["id"]]))
    failure = ask("GET", "/v2/apps//dies")["app"]["lastTaskFailure"]
    assert failure["taskId"] == task["id"] and "SEGV" in failure["message"], failure

with subtest("an old failure does not explain a restart, and the restart that it replaces has not failed"):
    change("/dies?force=true", {"settlingSeconds": 600})
    for _ in range(2):
        drover_on(masters[0], "apps restart /dies --force --no-block")
    eventually("it is starting", lambda: ask("GET", "/drover/v1/why/apps/dies")["summary"] == "1 instance is being started")
    assert "deployment-cancelled /dies" in drover_on(masters[0], "events --app /dies --type deployment-failed -n 1")[0]
    ask("DELETE", "/v2/apps//dies?force=true")

with subtest("an instance that exits with status 0 has not succeeded"):
    deploy(sleeper("/quits", 1, cmd="true", backoffSeconds=1, backoffFactor=600))
    eventually("status has the cause", lambda: "an app must keep running" in drover_on(masters[0], "status /quits", 3)[0])
    events = drover_on(masters[0], "events --app /quits")[0]
    assert "failed: exited with status 0, but an app must keep running" in events and "success" not in events, events
    ask("DELETE", "/v2/apps//quits?force=true")

with subtest("an app is given up after its restarts, and applying it again starts it"):
    limited = sleeper("/limited", 1, cmd="echo starts; exit 3", restart="on-failure:1", settlingSeconds=2)
    write_file(masters[0], "/root/limited.json", json.dumps({"apps": [limited]}))
    for starts_so_far in (2, 4):
        errors = drover_on(masters[0], "apply -f /root/limited.json", 6)[1]
        assert "exited with status 3" in errors and "`restart`" in errors, errors
        t.assertEqual(len(ask("GET", "/drover/v1/apps/limited")["ends"]), starts_so_far)
        shown = drover_on(masters[0], "status /limited", 3)[0]
        assert "is not started again" in shown and "attempt 2: exited with status 3" in shown, shown
    ask("DELETE", "/v2/apps//limited?force=true")

with subtest("a stop that ends in SIGKILL is shown, and stays a hint for an app with a volume until it has more time"):
    stubborn = sleeper("/stubborn", 1, cmd="trap '' TERM; exec sleep infinity", volumes=[{"name": "data", "path": "data"}], settlingSeconds=1)
    for grace, is_killed, is_hint in ((2, False, False), (1, True, True), (3, True, False)):
        write_file(masters[0], "/root/stubborn.json", json.dumps({"apps": [stubborn | {"taskKillGracePeriodSeconds": grace}]}))
        errors = drover_on(masters[0], "apply -f /root/stubborn.json")[1]
        t.assertEqual("killed with SIGKILL" in errors, is_killed, errors)
        for text in (errors, drover_on(masters[0], "why /stubborn")[0], drover_on(masters[0], "status")[0]):
            t.assertEqual("`taskKillGracePeriodSeconds`" in text, is_hint, text)
    ask("DELETE", "/v2/apps//stubborn?force=true")

with subtest("a failed check names its address and its output, which a viewer does not see"):
    timing = {"delaySeconds": 0, "intervalSeconds": 1, "gracePeriodSeconds": 0, "maxConsecutiveFailures": 1000}
    command = {"protocol": "COMMAND", "command": {"value": "echo no $((6 * 7)); echo disk > /dev/stderr; exit 2"}}
    deploy(sleeper("/sick", 1, healthChecks=[{**command, **timing}]))
    deploy(sleeper("/deaf", 1, portDefinitions=[{"port": 0}], healthChecks=[{"path": "/up", **timing}]))
    eventually("why has the output", lambda: 'status 2; output: "no 42 disk"' in drover_on(masters[0], "why /sick", 3)[0])
    task = eventually("it runs", lambda: running("/deaf"))[0]
    refused = f"http://{task['address']}:{task['ports'][0]}/up: Connection refused"
    eventually("status has the address", lambda: refused in drover_on(masters[0], "status /deaf", 3)[0])
    ask("DELETE", f"/v2/deployments/{ask('GET', '/drover/v1/apps/deaf')['rollout']['deployment']}?force=true")
    assert f"fails a check: {refused}" in drover_on(masters[0], "status /deaf", 3)[0]
    masters[0].succeed("(umask 077; drover access create looker --role viewer > /tmp/looker)")
    for words in ["status /sick", "why /sick", "apps show /sick -o json", "tasks list -o json", "events --app /sick"]:
        seen = masters[0].execute(f"drover --api-token-file /tmp/looker {words} 2>&1")[1]
        assert "output: (hidden)" in seen and "no 42" not in seen, (words, seen)
    for app in ("/sick", "/deaf"):
        ask("DELETE", f"/v2/apps/{app}?force=true")

with subtest("a run that fails shows its last lines, and blocks the end of its chain"):
    small = {"cpus": 0.05, "mem": 16, "retries": 0}
    dump = "test -z $1 || { echo wrong password; exit 1; }"
    ask("POST", "/v1/scheduler/iso8601", {"name": "dump", "command": dump, "schedule": "R/2040-01-01T00:00:00Z/P1D", **small})
    for job, parent in [("upload", "dump"), ("verify", "upload")]:
        ask("POST", "/v1/scheduler/dependency", {"name": job, "command": "true", "parents": [parent], **small})
    drover_on(masters[0], "jobs run dump")
    eventually("the chain has succeeded", lambda: ask("GET", "/drover/v1/jobs/verify")["job"]["state"] == "succeeded")
    drover_on(masters[0], "status verify")
    errors = drover_on(masters[0], "jobs run dump --wait -- fail", 1)[1]
    assert "wrong password" in errors and "try: drover logs dump@" in errors, errors
    assert "verify  blocked: dump has failed" in drover_on(masters[0], "status verify", 3)[0]

with subtest("if another program uses the port on a node, the app runs on another node, and `why` reports the port"):
    holder, free = agents[0], agents[1]
    holder.succeed("systemd-run --unit=holder python3 -m http.server 31500")
    holder.wait_for_open_port(31500)
    only_these = [["hostname", "LIKE", f"{holder.name}|{free.name}"]]
    fixed = {"portDefinitions": [{"port": 31500}], "requirePorts": True, "constraints": only_these}
    deploy(web_app("/fixed", 1, **fixed))
    # It counts as running on the first node until Python notices that the port is in use.
    eventually("it runs on the other node", lambda: [task["node"] for task in running("/fixed")] == [free.name])
    wait_running("/fixed", 1)
    change("/fixed", {"instances": 2})

    def is_reported():
        waiting = ask("GET", "/drover/v1/why/apps/fixed")["waiting"]
        reasons = {node["node"]: json.dumps(node["reasons"]) for entry in waiting for node in entry["nodes"]}
        return "port 31500 is used there by another program" in reasons.get(holder.name, "")

    eventually("the port is reported", is_reported, timeout=60)
    assert [task["node"] for task in running("/fixed")] == [free.name]
    holder.succeed("systemctl stop holder")
    change("/fixed?force=true", {"instances": 1})
    wait_running("/fixed", 1)
