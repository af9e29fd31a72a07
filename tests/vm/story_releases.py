# Functions for scenarios with earlier releases. Only the lab has them: it inserts this text after story.py.


def wait_seen(seen):
    """Each command prints what it printed with the release."""
    for command, output in seen.items():
        eventually(command, lambda: t.assertEqual(n1.succeed(command), output) or True, timeout=90)


def known_part(given, recorded):
    """A response without the members that are newer than the release."""
    if isinstance(given, dict) and isinstance(recorded, dict):
        return {key: known_part(value, recorded[key]) for key, value in given.items() if key in recorded}
    if isinstance(given, list) and isinstance(recorded, list) and len(given) == len(recorded):
        return list(map(known_part, given, recorded))
    return given


OLD_CLIENT = "/usr/local/bin/drover-released"
CURRENT_CLIENT = "/usr/local/bin/drover-current"

# It leaves `cpus` and `delaySeconds` to the defaults, which have changed since 0.1.0.
RELEASED_STACK = f"""
[[apps]]
id = "/shop/db"
image = "{REGISTRY}/tools"
cmd = "echo $PASSWORD > /data/index.html; exec httpd -f -p 8000 -h /data"
env.PASSWORD = {{ secret = "password" }}
volumes = [{{ name = "data", path = "/data" }}]
resourceLimits.mem = "unlimited"
healthChecks = [{{ path = "/", port = 8000, intervalSeconds = 1, maxConsecutiveFailures = 30 }}]
taskKillGracePeriodSeconds = 1

[[apps]]
id = "/shop/client"
cmd = "exec sleep infinity"
network = "cluster"
everyNode = true
cpus = 0.2
unit.IOWeight = "200"
sidecars = [{{ name = "helper", cmd = "exec sleep infinity" }}]

[[jobs]]
name = "long"
cmd = "exec sleep infinity"
"""


class Upgrade:
    """Starts a cluster of a release with tasks of each kind, under traffic and writes. It needs `masters=3 agents=2 images=true`."""

    def __init__(self, release, apps=()):
        """`apps`: more definitions, with one instance each."""
        self.release = release
        self._bring_up()
        make_edges(agents)
        n1.succeed("echo sesame | drover secrets set /shop/password")
        apply_file(RELEASED_STACK)
        ask("POST", "/drover/v1/jobs/long/run")
        deploy(site("shop.example", instances=2, rollout={"canary": 1}))
        wait_running("/web", 2)
        change("/web", {"env": {"VERSION": "new"}})
        self.counter = Counter("/counter", 1)
        framework = Framework(n4, failover_timeout=3600)
        framework.subscribe(n1)
        framework.launch(eventually("a node is offered", framework.offers)[0], {"server": {"value": "exec sleep infinity"}})
        n4.succeed("systemctl stop framework")
        for query, count in [("app=/web", 3), ("job=long", 1), (f"framework={framework.id}", 1)]:
            eventually(f"{query} runs", lambda: len(ask("GET", f"/drover/v1/tasks?{query}&state=running")["tasks"]) == count)
        for app in apps:
            deploy(app)
            wait_running(app["id"], 1)
        self.wait_database()
        self.before, self.definitions = self._processes(), self._versions()
        assert len(self.before) == 11 + len(apps), self.before
        self.visitors, self.clerk, self.start = Visitors(n1, agents, "shop.example"), Clerk(n4), start_ticking()

    def _bring_up(self):
        global start_all, MASTER_SETTINGS, AGENT_SETTINGS
        start_machines = start_all

        def start_all():
            start_machines()
            for machine in machines:
                if machine.execute(f"test -e {OLD_CLIENT}")[0] != 0:
                    machine.succeed(f"cp /usr/bin/drover {CURRENT_CLIENT}")
                    machine.install_release(self.release)
                    machine.succeed(f"cp /usr/bin/drover {OLD_CLIENT}")

        # On a busy machine, the restart of an agent takes longer than the lab's timeouts.
        MASTER_SETTINGS = MASTER_SETTINGS.replace('agent_timeout = "5s"', 'agent_timeout = "15s"')
        AGENT_SETTINGS = AGENT_SETTINGS.replace('absence = "20s"', "")
        bring_up_with_images()

    def _processes(self):
        """Unit -> invocation and process of each lasting task, according to the nodes."""
        return {unit: facts for agent in agents for unit, facts in unit_facts(agent).items() if "tick" not in unit and facts[1] != "0"}

    def _versions(self):
        return {app["id"]: app["version"] for app in ask("GET", "/v2/apps")["apps"]}

    def wait_database(self):
        for task in wait_running("/shop/client", 2):
            eventually("the database responds", lambda: inside(task, "curl --silent --max-time 5 http://db:8000/") == (0, "sesame"))

    def apply_compose(self):
        """The current client applies a Compose file."""
        write_file(n1, "/root/compose.yaml", f"name: idle\nservices:\n  web: {{image: '{REGISTRY}/tools', deploy: {{replicas: 0}}}}\n")
        n1.succeed(f"{CURRENT_CLIENT} apply -f /root/compose.yaml")
        self.definitions["/idle/web"] = self._versions()["/idle/web"]

    def steps(self):
        """Machines with their next programs: a master and an agent are upgraded and go back, then each machine is upgraded."""
        return [(n2, None), (n2, self.release), (n5, None), (n5, self.release), *((machine, None) for machine in machines)]

    def wait_working(self):
        """Waits until the cluster works after a step. Requires that no task was restarted."""
        wait_whole()
        self.clerk.wait_for_writes(6)
        wait_ticking(seconds=1)
        unchanged(self._processes(), self.before)

    def raise_version(self):
        """Afterwards both clients apply the same file again."""
        old_version = ask("GET", "/drover/v1/masters")["version"]
        n1.wait_until_succeeds("drover cluster raise-version --yes", timeout=SOON)
        assert ask("GET", "/drover/v1/masters")["version"] > old_version
        for client in ("drover", OLD_CLIENT):
            n1.succeed(f"{client} apply -f /root/stack.toml")

    def stop(self):
        """Stops the traffic. Requires that no task was restarted, nothing was lost or changed, and all masters have the same state."""
        self.visitors.stop()
        t.assertEqual(lost_visits(self.visitors.new_visits()), [])
        stop_ticking(self.start)
        self.clerk.stop()
        self.counter.check()
        self.wait_database()
        unchanged(self._processes(), self.before)
        unchanged(self._versions(), self.definitions)

        def agree():
            states = [api(master, "GET", "/drover/v1/state?stale") for master in masters]
            return len({(each["applied"], each["digest"]) for each in states}) == 1

        eventually("all masters have the same state", agree)

    def replace_tasks(self):
        host_name = n1.succeed("drover exec /shop/db -- hostname")
        n1.succeed("drover apps promote /web", "drover apps restart /shop/db", "drover apps restart /counter")
        wait_running("/web", 2)
        self.wait_database()
        self.counter.check()
        assert n1.succeed("drover exec /shop/db -- hostname") == host_name, "its data may be stored under that name"
