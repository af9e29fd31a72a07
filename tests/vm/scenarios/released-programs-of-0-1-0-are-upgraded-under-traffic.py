# nodes: masters=3 agents=2 vm=false alone=true images=true long=true timeout=900
"""The real programs and units of 0.1.0 are replaced by the current ones, machine by machine, under traffic and writes. No task of an app, a
job or a framework is restarted, with or without an image, and no request, write or slot is lost."""

RELEASE = "ec439aa9"
OLD_CLIENT = "/usr/local/bin/drover-released"

# It leaves `cpus` and `delaySeconds` to the defaults, which have changed.
STACK = f"""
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


def processes():
    """Unit -> invocation and process of each lasting task, according to the nodes."""
    return {unit: facts for agent in agents for unit, facts in unit_facts(agent).items() if "tick" not in unit and facts[1] != "0"}


def versions():
    return {app["id"]: app["version"] for app in ask("GET", "/v2/apps")["apps"]}


def has_shortcut(agent):
    return "netdev drover" in agent.succeed("nsenter --net=/run/drover-network/router nft list tables")


def wait_database():
    for task in wait_running("/shop/client", 2):
        eventually("the database responds", lambda: inside(task, "curl --silent --max-time 5 http://db:8000/") == (0, "sesame"))


def start_all(start_machines=start_all):
    start_machines()
    for machine in machines:
        if machine.execute(f"test -e {OLD_CLIENT}")[0] != 0:
            machine.succeed("cp /usr/bin/drover /usr/local/bin/drover-current")
            machine.install_release(RELEASE)
            machine.succeed(f"cp /usr/bin/drover {OLD_CLIENT}")


# On a busy machine, the restart of an agent takes longer than the lab's timeouts.
MASTER_SETTINGS = MASTER_SETTINGS.replace('agent_timeout = "5s"', 'agent_timeout = "15s"')
AGENT_SETTINGS = AGENT_SETTINGS.replace('absence = "20s"', "")

with subtest("the release runs tasks of each kind"):
    bring_up_with_images()
    make_edges(agents)
    n1.succeed("echo sesame | drover secrets set /shop/password")
    apply_file(STACK)
    ask("POST", "/drover/v1/jobs/long/run")
    deploy(site("shop.example", instances=2, rollout={"canary": 1}))
    wait_running("/web", 2)
    change("/web", {"env": {"VERSION": "new"}})
    counter = Counter("/counter", 1)
    framework = Framework(n4, failover_timeout=3600)
    framework.subscribe(n1)
    framework.launch(eventually("a node is offered", framework.offers)[0], {"server": {"value": "exec sleep infinity"}})
    n4.succeed("systemctl stop framework")
    for query, count in [("app=/web", 3), ("job=long", 1), (f"framework={framework.id}", 1)]:
        eventually(f"{query} runs", lambda: len(ask("GET", f"/drover/v1/tasks?{query}&state=running")["tasks"]) == count)
    wait_database()
    eventually("the routers have the shortcut of the release", lambda: all(map(has_shortcut, agents)))
    before, definitions = processes(), versions()
    assert len(before) == 11, before

visitors, clerk, start = Visitors(n1, agents, "shop.example"), Clerk(n4), start_ticking()

with subtest("the current client applies a Compose file to masters of the release"):
    write_file(n1, "/root/compose.yaml", f"name: idle\nservices:\n  web: {{image: '{REGISTRY}/tools', deploy: {{replicas: 0}}}}\n")
    n1.succeed("/usr/local/bin/drover-current apply -f /root/compose.yaml")
    definitions["/idle/web"] = versions()["/idle/web"]

with subtest("a master and an agent are upgraded and go back, then each machine is upgraded"):
    for machine, programs in [(n2, None), (n2, RELEASE), (n5, None), (n5, RELEASE), *((machine, None) for machine in machines)]:
        machine.install_release(programs)
        wait_whole()
        clerk.wait_for_writes(6)
        wait_ticking(seconds=1)
        unchanged(processes(), before)

with subtest("no rule of the release bypasses the current ones"):
    for agent in agents:
        eventually("they are gone", lambda: not has_shortcut(agent) and "notrack" not in agent.succeed("nft list ruleset"))

with subtest("the cluster version is raised, and the same file changes nothing, with either client"):
    old_version = ask("GET", "/drover/v1/masters")["version"]
    n1.wait_until_succeeds("drover cluster raise-version --yes", timeout=SOON)
    assert ask("GET", "/drover/v1/masters")["version"] > old_version
    for client in ("drover", OLD_CLIENT):
        n1.succeed(f"{client} apply -f /root/stack.toml")

with subtest("no task was restarted, nothing was lost, and all masters have the same state"):
    visitors.stop()
    t.assertEqual(lost_visits(visitors.new_visits()), [])
    stop_ticking(start)
    clerk.stop()
    counter.check()
    wait_database()
    unchanged(processes(), before)
    unchanged(versions(), definitions)

    def agree():
        states = [api(master, "GET", "/drover/v1/state?stale") for master in masters]
        return len({(each["applied"], each["digest"]) for each in states}) == 1

    eventually("all masters have the same state", agree)

with subtest("the tasks of the release can be replaced"):
    host_name = n1.succeed("drover exec /shop/db -- hostname")
    n1.succeed("drover apps promote /web", "drover apps restart /shop/db", "drover apps restart /counter")
    wait_running("/web", 2)
    wait_database()
    counter.check()
    assert n1.succeed("drover exec /shop/db -- hostname") == host_name, "its data may be stored under that name"
