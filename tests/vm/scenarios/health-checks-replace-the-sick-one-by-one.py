# nodes: masters=3 agents=3 vm=false timeout=900 nixos=true
"""Instances whose health checks fail are replaced one at a time. Slow or large responses are no failures. A new version replaces the old one
only when its instances are healthy. Commands of health checks run in the environment of their task, and no process of them remains."""

bring_up_cluster()

# A web server whose behaviour depends on the file /etc/mood on its node, or on $MOOD if that does not exist.
SERVER = """
import http.server, os, threading, time

times = 0

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        global times
        times += 1
        try:
            mood = open("/etc/mood").read().strip()
        except FileNotFoundError:
            mood = os.environ.get("MOOD", "well")
        if mood == "hang":
            time.sleep(3600)
        if mood == "slow":
            time.sleep(1.5)
        status = 500 if mood == "sick" or (mood == "flap" and times % 2) else 200
        length = 10_000_000 if mood == "long" else 2
        print(f"answer {times} {status} {mood}", flush=True)
        self.send_response(status)
        self.send_header("Content-Length", str(length))
        self.end_headers()
        self.wfile.write(b"x" * length)

    def log_message(self, *arguments):
        pass

class Server(http.server.ThreadingHTTPServer):
    def handle_error(self, request, client):
        pass

Server(("", int(os.environ["PORT0"])), Handler).serve_forever()
"""

CHECK = {"path": "/", "gracePeriodSeconds": 0, "intervalSeconds": 1, "timeoutSeconds": 4, "maxConsecutiveFailures": 2}


def checked(app, instances, mood="well", **more):
    """An app with that server and an HTTP health check every second."""
    definition = {"cmd": f"exec python3 -c {shlex.quote(SERVER)}", "env": {"MOOD": mood}, "healthChecks": [CHECK]}
    return web_app(app, instances, **{**definition, "backoffSeconds": 0.5, "backoffFactor": 1, **more})


def wait_healthy(app, count, timeout=SOON):
    """Waits until the app has exactly `count` instances and all of them are healthy. Returns them."""

    def healthy():
        seen = ask("GET", f"/v2/apps{app}")["app"]
        assert (seen["tasksHealthy"], seen["tasksUnhealthy"]) == (count, 0), seen
        return True

    tasks = wait_running(app, count, timeout)
    eventually(f"{count} instances of {app} are healthy", healthy, timeout)
    return tasks


def answers(app):
    return [line.split()[1:] for line in app_journal(app) if line.startswith("answer ")]


def set_mood(mood):
    for agent in agents:
        # Renamed, so that no server reads an empty file.
        agent.succeed(f"echo {mood} > /etc/mood.new && mv /etc/mood.new /etc/mood" if mood else "rm -f /etc/mood")


def memory_of_agent(machine):
    """Resident memory of the agent in kB."""
    pid = machine.succeed("systemctl show --property=MainPID --value droverd-agent.service").strip()
    return int(machine.succeed(f"awk '/^VmRSS/ {{ print $2 }}' /proc/{pid}/status"))


set_mood(None)

with subtest("instances with slow or large responses or occasional failures are not replaced"):
    before = [memory_of_agent(agent) for agent in agents]
    kept = {}
    for mood in ["well", "slow", "long", "flap"]:
        # Checks fail until the server listens, which takes long on a busy machine.
        deploy(checked(f"/{mood}", 1, mood, healthChecks=[{**CHECK, "gracePeriodSeconds": 60}]))
    for mood in ["well", "slow", "long"]:
        kept[mood] = wait_healthy(f"/{mood}", 1)
    kept["flap"] = wait_running("/flap", 1)
    for mood, tasks in kept.items():
        eventually(f"/{mood} was checked twelve times", lambda mood=mood: len(answers(f"/{mood}")) >= 12)
        assert invocations(running(f"/{mood}")) == invocations(tasks), f"/{mood} was replaced"
    after = [memory_of_agent(agent) for agent in agents]
    assert all(now < then + 40_000 for then, now in zip(before, after)), f"agents keep the responses in memory: {before} {after}"

with subtest("instances that never respond are replaced, and the reason is reported"):
    deploy(checked("/hang", 1, "hang"))

    def replaced():
        failure = ask("GET", "/v2/apps//hang")["app"]["lastTaskFailure"]
        assert failure["message"].startswith("Task was killed since health check failed. Reason: "), failure
        assert "did not answer in time" in failure["message"], failure
        return failure["taskId"]

    first = eventually("one was replaced", replaced)
    eventually("another was replaced", lambda: replaced() != first)
    ask("DELETE", "/v2/apps//hang?force=true")

for mood in kept:
    ask("DELETE", f"/v2/apps/{mood}?force=true")

with subtest("if all instances fail, only one at a time is replaced"):
    deploy(checked("/web", 6))
    healthy = wait_healthy("/web", 6)
    set_mood("sick")
    counts = []

    def is_failing():
        tasks = running("/web")
        counts.append(len([task for task in tasks if not task.get("ending")]))
        gone = set(ids(healthy)) - set(ids(tasks))
        failed = ask("GET", "/v2/apps//web")["app"]["tasksUnhealthy"]
        return gone and failed >= 5 and len(answers("/web")) > 150

    eventually("all have been failing for a while", is_failing, timeout=120)
    assert min(counts) >= 5, f"more than one was killed at the same time: {counts}"
    left = set(ids(healthy)) & set(ids(running("/web")))
    assert len(left) == 5, f"more than one was killed before its replacement was healthy; remaining: {left}"
    set_mood(None)
    wait_healthy("/web", 6)
    # When the replacement is healthy, the next instance that still counts as unhealthy may be replaced.
    assert len(left & set(ids(running("/web")))) >= 3, "recovered instances are not replaced"

with subtest("a new version replaces the old one only when it is healthy"):
    old = wait_healthy("/web", 6)
    sick_before = len([line for line in answers("/web") if line[2] == "sick"])
    strategy = {"minimumHealthCapacity": 1.0, "maximumOverCapacity": 0.5}
    change("/web", {"env": {"MOOD": "sick"}, "upgradeStrategy": strategy})

    def tried():
        return len([line for line in answers("/web") if line[2] == "sick"]) > sick_before + 20

    eventually("the health checks of the new version have failed", tried)
    assert set(ids(old)) <= set(ids(running("/web"))), "an old instance was replaced by an unhealthy one"
    # With the original configuration, the old instances would be kept.
    change("/web?force=true", {"env": {"MOOD": "well", "VERSION": "3"}, "upgradeStrategy": strategy})
    new = wait_healthy("/web", 6, timeout=120)
    assert not set(ids(old)) & set(ids(new))
    ask("DELETE", "/v2/apps//web?force=true")

with subtest("a command of a health check has the user, directory, /tmp and environment of its task"):
    for agent in agents:
        agent.succeed("id rower || useradd --uid 4711 rower")
    # Each part of the command tests one of them.
    line = 'id -u && test "$(cat "$HOME/user")" = "$(id -u)" && test -e /tmp/up && test "$WORD" = "a b" && test -O "$HOME/user"'
    command = {"protocol": "COMMAND", "command": {"value": line}, "delaySeconds": 0, **CHECK, "maxConsecutiveFailures": 5}
    del command["path"]
    start = 'id -u > "$HOME/user"; touch /tmp/up; exec sleep infinity'
    for app, user in [("/dynamic", {}), ("/named", {"user": "rower"})]:
        # A task cannot write to the home directory of an account of the node.
        cmd = start if not user else start.replace("$HOME", "$MESOS_SANDBOX")
        check = {**command, "command": {"value": line if not user else line.replace("$HOME", "$MESOS_SANDBOX")}}
        deploy(sleeper(app, 2, cmd=cmd, env={"WORD": "a b"}, healthChecks=[check], **user))
        wait_healthy(app, 2)

CHECKS = "systemctl list-units --all --plain --no-legend 'droverd-check-*'"

with subtest("a command that hangs is killed at its timeout, even if the agent was killed"):
    hangs = {**command, "command": {"value": "exec sleep 7777"}, "maxConsecutiveFailures": 1000, "timeoutSeconds": 5}
    only = {"constraints": [["hostname", "LIKE", agents[0].name]]}
    deploy(sleeper("/stuck", 1, healthChecks=[hangs], **only))
    # The brackets exclude the shell that runs pgrep.
    hanging = "pgrep --full '[s]leep 7777'"
    agents[0].wait_until_succeeds(hanging, timeout=SOON)
    agents[0].succeed("systemctl kill --signal=KILL droverd-agent.service")
    for app in ["/stuck", "/dynamic", "/named"]:
        ask("DELETE", f"/v2/apps{app}?force=true")
    agents[0].wait_until_fails(hanging, timeout=SOON)
    for agent in agents:
        eventually(f"no check is left on {agent.name}", lambda agent=agent: not agent.succeed(CHECKS).strip())
