# nodes: masters=3 agents=2 vm=false alone=true long=true timeout=900
"""The real programs of the first two releases are replaced by the current ones, machine by machine, while a client writes, a job runs every second
and apps run. No task is restarted, no write or slot is lost, and old jobs run what they ran."""

FIRST, SECOND = "14f7732", "b8d9ad82"
NEVER = "R/2100-01-01T00:00:00Z/P1D"
OLD_CLIENT = "/usr/local/bin/drover-released"

# In the first release the shell interprets these arguments.
PIPED = {"command": "echo", "arguments": ["a  b", "|", "tr a-z A-Z"], "schedule": NEVER}

# The first release has no tokens and no grants.
SETTINGS = {FIRST: ('api_listen = "0.0.0.0:7070"\nsnapshot_every = 300\n', "[resources]\ncpus = 4.0\n"), None: (MASTER_SETTINGS, AGENT_SETTINGS)}


def install(machine, release):
    """Installs a release with its configuration, or with `None` the current programs."""
    master, agent = SETTINGS.get(release, SETTINGS[None])
    section = f"[master]\n{master}" if machine in masters else '[agent]\nmasters = ["n1:7071", "n2:7071", "n3:7071"]' + f"\n{agent}".replace("\n[", "\n[agent.")
    write_file(machine, "/etc/drover/drover.toml", f'name = "{machine.name}"\n{section}')
    machine.install_release(release)


def http(method, path, body=None):
    """The first release has no socket."""
    data = f"--header 'Content-Type: application/json' --data {shlex.quote(json.dumps(body))}" if body else ""
    return decoded(n1.wait_until_succeeds(f"curl --silent --fail --max-time 20 --request {method} {data} {API}{path}", timeout=SOON))


def wait_complete():
    """Waits until each master has a leader and is up to date, and each agent is up. It works with all releases."""

    def complete():
        for master in masters:
            assert json.loads(master.succeed(f"curl --silent --fail --max-time 20 {API}/drover/v1/status"))["leader"]
        found = http("GET", "/drover/v1/masters")["masters"]
        assert sorted(master["role"] for master in found) == ["follower", "follower", "leader"], found
        assert all(master["lag"] < 20 and not master.get("reason") for master in found), found
        return [node["state"] for node in http("GET", "/drover/v1/nodes")["nodes"]] == ["up"] * len(agents)

    eventually("the cluster is complete", complete)


def create_cluster():
    """Starts a cluster of the first release on empty machines, with apps and jobs that later releases would not create."""
    for machine in machines:
        machine.succeed("systemctl stop droverd-master droverd-agent drover.slice", f"rm -rf {STATE}/*", "journalctl --rotate --vacuum-time=1s")
        install(machine, FIRST)
    note_start()
    n1.succeed("drover cluster init --name n1 --advertise n1:7071", "systemctl start droverd-master")
    for machine in machines[1:]:
        role, advertise = ("master", f"--advertise {machine.name}:7071") if machine in masters else ("agent", "")
        token = n1.wait_until_succeeds(f"drover token create --role {role}", timeout=SOON).split()[-1]
        machine.succeed(f"drover node join --token {token} --master n1:7071 --role {role} --name {machine.name} {advertise}")
        machine.succeed(f"systemctl start droverd-{role}")
    wait_complete()
    http("POST", "/v2/apps", sleeper("/calm", 4))
    http("POST", "/v2/apps", sleeper("/as-user", 1, user="nobody"))
    http("POST", "/v1/scheduler/iso8601", {"name": "piped", **PIPED})
    http("POST", "/v1/scheduler/iso8601", {"name": "watched", "command": "true", "schedule": NEVER, "unit": {"WatchdogSec": "60"}})
    http("POST", "/v1/scheduler/iso8601", {"name": "as-user", "command": "true", "schedule": NEVER, "runAsUser": "nobody"})
    http("PUT", "/v1/scheduler/job/as-user")
    eventually("the job has run", lambda: http("GET", "/v1/scheduler/job/as-user")["successCount"])
    eventually("the apps run", lambda: len(instances()) == 5 and not http("GET", "/v2/deployments"))
    assert output_of("piped") == "A B"


def instances():
    """Unit -> invocation and process of each instance, according to the nodes."""
    units = {unit: facts for agent in agents for unit, facts in unit_facts(agent).items()}
    return {unit: facts for unit, facts in units.items() if unit.startswith(("drover-calm", "drover-as")) and facts[1] != "0"}


def output_of(job):
    before = job_journal(job)
    http("PUT", f"/v1/scheduler/job/{job}")
    after = eventually(f"{job} has run", lambda: job_journal(job)[len(before) :] and job_journal(job))
    assert len(set(after)) == 1, f"{job} runs something else than before: {after}"
    return after[0]


def switch(client, job):
    """Disables and enables a job. Returns its definition."""
    for verb in ("disable", "enable"):
        n1.succeed(f"{client} --addr n1:7070 jobs {verb} {job}")
        definition = http("GET", f"/v1/scheduler/job/{job}")
        assert definition["disabled"] == (verb == "disable"), definition
    return definition


def check_current_client():
    """The current client shows the status of old masters, and changes no job there."""
    client, definition = "drover-current --addr n1:7070", http("GET", "/v1/scheduler/job/piped")
    assert "leader" in n1.succeed(f"{client} status")
    said = n1.fail(f"{client} jobs disable piped 2>&1")
    assert "try: upgrade drover on " in said and "code: D2008" in said, said
    unchanged(http("GET", "/v1/scheduler/job/piped"), definition)


def warnings():
    return {warning["message"] for warning in status()["warnings"]}


def upgrade_from(release):
    before, definitions = instances(), {app["id"]: app["version"] for app in http("GET", "/v2/apps")["apps"]}
    n1.succeed(f"cp /usr/bin/drover {OLD_CLIENT}")
    clerk = Clerk(agents[0])
    start = int(n1.succeed("date +%s")) + 3
    first = n1.succeed(f"date --utc --date=@{start} +%FT%TZ").strip()
    tick = {"name": "tick", "command": "echo slot $MESOS_TASK_ID", "cpus": 0.05, "mem": 16, "concurrent": True, "epsilon": "PT5M"}
    http("POST", "/v1/scheduler/iso8601", {**tick, "schedule": f"R/{first}/PT1S"})

    with subtest(f"{release}: a master is upgraded and goes back, then each machine is upgraded"):
        for machine, programs in [(n2, None), (n2, release), *((machine, None) for machine in machines)]:
            install(machine, programs)
            wait_complete()
            clerk.wait_for_writes(6)
            wait_ticking(seconds=1)

    with subtest(f"{release}: status names what could not start again, before and after the cluster version is raised"):
        verb = "may" if release == FIRST else "could"
        t.assertLessEqual({f"/as-user {verb} not start again", f"as-user {verb} not start again"}, warnings())
        n1.wait_until_succeeds("drover cluster raise-version --yes", timeout=SOON)
        eventually("it is certain", lambda: {"/as-user could not start again", "as-user could not start again"} <= warnings())
        assert "tasks may not run as nobody" in n1.execute("drover status 2>&1")[1]
        for agent in agents:
            agent.succeed("""sed -i 's/"rower"/"nobody"/' /etc/drover/drover.toml""", "systemctl restart droverd-agent")
        eventually("the grant ends the warnings", lambda: not [each for each in warnings() if "start again" in each])

    with subtest(f"{release}: old and new clients change only the flag of a job, and plan shows what apply would change"):
        for client in ("drover", OLD_CLIENT):
            for job in ("piped", "watched"):
                definition = http("GET", f"/v1/scheduler/job/{job}")
                unchanged(switch(client, job), definition)
        assert output_of("piped") == "A B"
        write_file(n1, "/root/piped.json", json.dumps({"name": "piped", **PIPED}))
        plan = n1.execute("drover plan -f /root/piped.json 2>&1")[1]
        assert "echo a  b | tr a-z A-Z" in plan, plan

    with subtest(f"{release}: no task was restarted, each slot fired once, no write was lost, and all masters have the same state"):
        unchanged(instances(), before)
        stop_ticking(start)
        clerk.stop()
        unchanged({app["id"]: app["version"] for app in http("GET", "/v2/apps")["apps"]}, definitions)

        def agree():
            states = [api(master, "GET", "/drover/v1/state?stale") for master in masters]
            return len({(each["applied"], each["digest"]) for each in states}) == 1

        eventually("all masters have the same state", agree)
        ask("POST", f"/drover/v1/tasks/{running('/as-user')[0]['id']}/stop")
        eventually("an instance that ends is replaced", lambda: len(instances().keys() - before.keys()) == 1)


start_all()
n1.succeed("cp /usr/bin/drover /usr/local/bin/drover-current")
create_cluster()
with subtest(f"{FIRST}: the current client says what to upgrade"):
    check_current_client()
upgrade_from(FIRST)

# The cluster of the second release has the history of the first.
create_cluster()
for machine in machines:
    install(machine, SECOND)
    wait_complete()
n1.wait_until_succeeds("drover cluster raise-version --yes", timeout=SOON)
with subtest(f"{SECOND}: the current client says what to upgrade"):
    check_current_client()
upgrade_from(SECOND)
