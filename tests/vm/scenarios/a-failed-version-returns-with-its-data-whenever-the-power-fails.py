# nodes: masters=1 agents=2 vm=false images=true postgres=true xfs=true alone=true long=true timeout=1800
"""PostgreSQL has `keepData` under pgbench, on ext4 and on XFS. A version that drops a table and never becomes ready returns with every
transaction, also after a power cut in each phase. A copy that does not fit stops nothing, and with reflinks the copy adds less than 1 s to the
outage. The migration of an app that depends on the database is only undone on request."""

import itertools

from tutorial.internet import START_POSTGRES

# Notes how many transactions the old version has left, destroys them, and never listens. Its stop takes the whole grace period.
BAD = """printf '%s\\n' "COPY (SELECT count(*) FROM pgbench_history) TO '$PGDATA/seen'" 'DROP TABLE pgbench_history' |
setpriv --reuid postgres --regid 999 --clear-groups postgres --single shop; : > $PGDATA/migrated; trap '' INT TERM; exec sleep 1000"""

master, (ext4, xfs) = masters[0], agents
ext4.give_disk(VOLUMES, 1024, is_ext4=True)
xfs.give_disk(VOLUMES, 1024, is_xfs=True)
bring_up_with_images()
push_postgres(START_POSTGRES)
releases = itertools.count()


def client(arguments, code=0):
    return "".join(drover_on(master, arguments, code))


def put(definition, options, code=0):
    write_file(master, "/root/app.json", json.dumps({"apps": [definition]}))
    return client(f"apply -f /root/app.json {options}", code)


def new_version(node, options="--timeout 2min", code=0, keep="1h", **more):
    definition = {
        "id": f"/{node.name}",
        "image": f"{REGISTRY}/postgres",
        "mem": "256M",
        "cpus": 0.1,
        "env": {"POSTGRES_USER": "shop", "POSTGRES_PASSWORD": "secret", "RELEASE": str(next(releases))},
        "constraints": [["hostname", "IS", node.name]],
        "volumes": [{"name": "data", "path": "/var/lib/postgresql/data"}],
        "healthChecks": [{"protocol": "COMMAND", "command": {"value": "pg_isready -h 127.0.0.1 -U shop"}, "intervalSeconds": 2}],
        "taskKillGracePeriodSeconds": 5,
        "rollout": {"deadline": "15s" if "cmd" in more else "2min", "rollback": True, "keepData": keep},
    }
    return put(definition | more, options, code)


def sql(node, statement):
    return master.succeed(f"drover exec /{node.name} -- psql -U shop -At -c {shlex.quote(statement)}").strip()


def transactions(node):
    return pgbench_transactions(lambda statement: sql(node, statement))


def start_pgbench(node):
    """It runs until the instance stops. Returns a number of transactions that are committed."""
    before = transactions(node)
    master.succeed(f"systemd-run --collect drover exec /{node.name} -- pgbench -U shop --no-vacuum --client=2 --rate=100 --time=900 shop")
    return eventually("pgbench writes", lambda: (count := int(sql(node, "SELECT count(*) FROM pgbench_history"))) > before and count)


def copies(node):
    return ask("GET", f"/drover/v1/volumes?copies=true&state=superseded&app=/{node.name}")["volumes"]


def delete_failed_data(node):
    """What a failed version has left has no end."""
    (left,) = (copy for copy in copies(node) if "keptUntil" not in copy)
    client(f"volumes delete {left['reference']} --yes")


def step_of_copy(node):
    return ask("GET", f"/drover/v1/volumes/%2F{node.name}:data")["volume"].get("transfer", {}).get("step")


def why(node):
    return ask("GET", f"/drover/v1/why/apps/{node.name}")["summary"]


def wait_rolled_back() -> None:
    eventually("the rollback is complete", lambda: not ask("GET", "/v2/deployments"))


def outage(node, keep):
    """The seconds between the end of the old server and the start of the new one."""
    start_pgbench(node)
    new_version(node, keep=keep)
    lines = node.succeed("journalctl -o short-unix --no-pager | grep -E 'database system is shut down|starting PostgreSQL' | tail -n 2").splitlines()
    assert "shut down" in lines[0] and "starting" in lines[1], lines
    return float(lines[1].split()[0]) - float(lines[0].split()[0])


def fail_in(node, phase):
    """Applies the bad version, and returns in that phase of its rollout."""
    directory = place_of(f"/{node.name}:data")[1]
    if phase == "copy":
        node.succeed("systemctl kill --kill-whom=main --signal=STOP droverd-agent")
    if phase == "stop":
        # The server waits for this process, so its stop takes the whole grace period. systemd would continue the main process.
        node.succeed("pkill -STOP --full '^postgres: checkpointer'")
    new_version(node, "--no-block", cmd=BAD)
    if phase == "copy":
        eventually("the copy is ordered", lambda: step_of_copy(node) == "copying")
        node.succeed("systemctl kill --kill-whom=main --signal=CONT droverd-agent")
    elif phase == "stop":
        eventually("the old instance stops", lambda: step_of_copy(node) == "stopping")
    elif phase == "trial":
        node.wait_until_succeeds(f"test -e {directory}/migrated", timeout=SOON)
    elif phase == "end":
        eventually("the bad version stops", lambda: "has never been ready" in why(node), timeout=120)
    else:
        eventually("the data has returned", lambda: place_of(f"/{node.name}:data")[1] != directory, timeout=120)
    return directory


for node, name in (ext4, "ext4"), (xfs, "XFS"):
    new_version(node)
    master.wait_until_succeeds(f"drover exec /{node.name} -- pgbench -U shop --initialize --quiet --scale=3 shop", timeout=SOON)

    with subtest(f"on {name}, the client reports that code and data have returned"):
        least = start_pgbench(node)
        output = new_version(node, code=6, cmd=BAD)
        assert "with its data" in output and "the old code gets" not in output, output
        assert transactions(node) >= least
        wait_rolled_back()
        delete_failed_data(node)

    for phase in "copy", "stop", "trial", "end", "return":
        with subtest(f"on {name}, a power cut in the phase `{phase}` loses no transaction"):
            least = start_pgbench(node)
            failed = fail_in(node, phase)
            # On one file system, the masters lose power too.
            dark = [node, master] if node is xfs else [node]
            for machine in dark:
                cut_power(machine)
            for machine in dark:
                power_on(machine)
            eventually("it is rolled back", lambda node=node: "with its data" in why(node), timeout=180)
            assert place_of(f"/{node.name}:data")[1] != failed
            assert least <= transactions(node) == int(node.succeed(f"cat {failed}/seen"))
            wait_rolled_back()
            delete_failed_data(node)
            eventually("at most two copies stay", lambda node=node: len(copies(node)) <= 2)

with subtest("a copy that does not fit fails the deployment, and stops nothing"):
    old = ids(running(f"/{ext4.name}"))
    eventually("nothing is being deleted", lambda: not ask("GET", "/drover/v1/volumes?state=deleting")["volumes"])
    ext4.succeed(f"fallocate -l $(($(df --output=avail -B1 {VOLUMES} | tail -n 1) - (60 << 20))) {VOLUMES}/filler")
    output = new_version(ext4, code=6)
    assert "keepData could not copy" in output, output
    assert ids(running(f"/{ext4.name}")) == old
    ext4.succeed(f"rm {VOLUMES}/filler")
    wait_rolled_back()

with subtest("with reflinks, the copy adds at most 1 s to the outage"):
    without, kept = (min(outage(xfs, keep) for _ in range(3)) for keep in (False, "1h"))
    log.log(f"the outage is {without:.2f} s without keepData, and {kept:.2f} s with it; on ext4 {outage(ext4, '1h'):.2f} s")
    assert kept <= without + 1

for node in ext4, xfs:
    with subtest(f"the migration of the database on {node.name} is only undone on request"):
        app = f"/web-{node.name}"
        web = {"id": app, "image": f"{REGISTRY}/postgres", "cmd": "exec sleep 1000", "mem": "32M", "cpus": 0.1, "taskKillGracePeriodSeconds": 1}
        web |= {"dependencies": [f"/{node.name}"], "env": {"PGPASSWORD": "secret"}, "rollout": {"keepData": "1h"}}
        master.succeed("systemctl start docker-registry")
        put(web, "--timeout 2min")
        least, database = start_pgbench(node), ids(running(f"/{node.name}"))
        put(web | {"beforeDeploy": {"cmd": f"psql -h {node.name}.drover.internal -U shop -c 'CREATE TABLE orders ()'"}}, "--timeout 2min")
        assert sql(node, "SELECT count(*) FROM orders") == "0" and ids(running(f"/{node.name}")) == database
        assert f"/{node.name}:data:0 had" in client(f"apps rollback {app} --with-data", 2)
        client(f"apps rollback {app} --with-data --yes")
        assert transactions(node) >= least and sql(node, "SELECT to_regclass('orders') IS NULL") == "t"
        assert len([copy for copy in copies(node) if "keptUntil" not in copy]) == 1
