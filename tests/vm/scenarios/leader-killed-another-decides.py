# nodes: masters=3 agents=3 vm=false
"""The leader loses its power: another master becomes the leader within seconds, no task is restarted, no acknowledged write is lost, and the
old leader returns as a follower. A job that runs every second fires each slot exactly once, even if a second leader loses its power. With its
large `epsilon`, each late slot gets its own run. A leader that is stopped hands over. Guarantees 2 and 5."""

# Writes until /run/enough exists, and prints each status. Its arguments tell curl where.
WRITER = """
job='{"name": "written-%s", "command": "echo %s", "schedule": "R/2099-01-01T00:00:00Z/P1D"}'
while [ ! -e /run/enough ]; do
  printf "$job" $$ $((count += 1)) | curl --silent --output /dev/null --write-out '%{http_code}\\n' "$@" \\
    --json @- 127.0.0.1:7070/v1/scheduler/iso8601
done >>/run/statuses
"""

# The same through an agent, over one connection for as long as possible. Its argument is a token.
KEEPER = """
import http.client, itertools, json, os, sys
connection = http.client.HTTPConnection("127.0.0.1:7070")
for count in itertools.takewhile(lambda _: not os.path.exists("/run/enough"), itertools.count()):
    job = {"name": "kept", "command": f"echo {count}", "schedule": "R/2099-01-01T00:00:00Z/P1D"}
    connection.request("POST", "/v1/scheduler/iso8601", json.dumps(job), {"Authorization": f"Bearer {sys.argv[1]}", "Content-Type": "application/json"})
    response = connection.getresponse()
    response.read()
    print(response.status, flush=True)
"""

bring_up_cluster()
start = start_ticking()

with subtest("an app runs, and a write is acknowledged"):
    deploy(web_app())
    tasks = wait_running("/web", 3)
    wait_ticking()
    deploy(sleeper("/later", 0))

with subtest("the leader loses its power, and another master is the leader within ten seconds"):
    old = kill_leader()
    new = wait_for_leader(other_than=old, timeout=10)
    log.log(f"the leader was {old.name} and is {new.name}")

with subtest("nothing was lost, and no task was restarted"):
    assert sorted(app["id"] for app in ask("GET", "/v2/apps")["apps"]) == ["/later", "/web"]
    unchanged(invocations(wait_running("/web", 3)), invocations(tasks))
    for task in tasks:
        assert machine_of(task).get_unit_property(task["unit"], "InvocationID") == task["invocationId"].replace("-", "")

with subtest("the new leader schedules tasks"):
    change("/web", {"instances": 5})
    five = wait_running("/web", 5)
    assert invocations(tasks).items() <= invocations(five).items()

with subtest("every other master accepts all requests"):
    for master in masters:
        if master is not old:
            assert len(api(master, "GET", "/v2/apps//web")["app"]["tasks"]) == 5

with subtest("the old leader returns as a follower and receives the missing entries"):
    power_on(old)
    wait_whole()
    eventually("it has the current state", lambda: len(api(old, "GET", "/v2/apps//web")["app"]["tasks"]) == 5)

with subtest("a leader that is stopped has a successor before it exits, and no write through another master or an agent fails"):
    stopped = leader()
    token = ask("POST", "/drover/v1/access", {"name": "writer", "role": "deployer", "path": "/"})["token"]
    writers = {master: "--unix-socket /run/droverd/api.sock" for master in masters if master is not stopped}
    writers[agents[0]] = f"--oauth2-bearer {token}"
    for machine, where in writers.items():
        write_file(machine, "/run/writer", WRITER)
        machine.succeed(*(f'systemd-run --unit=writer-{number} --setenv=PATH="$PATH" sh /run/writer {where}' for number in range(2)))
        machine.wait_until_succeeds("test -s /run/statuses", timeout=SOON)
    write_file(agents[0], "/run/keeper", KEEPER)
    agents[0].succeed(f"systemd-run --unit=keeper --setenv=PATH=\"$PATH\" sh -c 'python3 /run/keeper {token} >/run/kept 2>&1'")
    agents[0].wait_until_succeeds("test -s /run/kept", timeout=SOON)
    stopped.succeed("systemctl stop droverd-master")
    said = stopped.succeed("journalctl --unit=droverd-master --output=cat").rpartition("this master is the leader")[2]
    assert "another master is the leader" in said, said
    for machine in writers:
        machine.succeed("touch /run/enough")
    for machine in writers:
        machine.wait_until_fails("systemctl is-active writer-0 writer-1 keeper", timeout=SOON)
        statuses = machine.succeed("touch /run/kept && cat /run/statuses /run/kept && rm /run/statuses /run/kept /run/enough").splitlines()
        assert set(statuses) == {"204"}, (machine.name, set(statuses))
    ask("DELETE", "/drover/v1/access/writer")
    stopped.succeed("systemctl start droverd-master")
    wait_whole()

with subtest("the returned master counts for a majority again"):
    wait_ticking()
    other = kill_leader()
    wait_for_leader(other_than=other, timeout=10)
    change("/web", {"instances": 4})
    wait_running("/web", 4)

with subtest("each slot has fired exactly once"):
    wait_ticking(seconds=10)
    stop_ticking(start)
    power_on(other)
    wait_whole()
