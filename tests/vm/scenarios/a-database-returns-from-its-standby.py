# nodes: masters=1 agents=3 vm=false images=true postgres=true xfs=true alone=true long=true timeout=900
"""PostgreSQL has a standby under pgbench. After the loss of its node, an operator promotes the standby, which has all transactions up to its
last round, and the balances agree. The old directory stays, restored masters find the standby, and a deletion leaves nothing behind."""

from tutorial.internet import START_POSTGRES

STACK = f"""
[[apps]]
id = "/db"
image = "{REGISTRY}/postgres"
mem = "256M"
cpus = 0.1
env = {{ POSTGRES_USER = "shop", POSTGRES_PASSWORD = "secret" }}
volumes = [{{ name = "data", path = "/var/lib/postgresql/data" }}]
standby = {{ every = "5s" }}
"""

master = masters[0]
for agent in agents:
    agent.give_disk(VOLUMES, 1024, is_xfs=True)
bring_up_with_images()
push_postgres(START_POSTGRES)


def client(arguments, code=0):
    return "".join(drover_on(master, arguments, code))


def sql(statement):
    return master.succeed(f"drover exec /db -- psql -U shop -At -c {shlex.quote(statement)}").strip()


def volume():
    return ask("GET", "/drover/v1/volumes/%2Fdb:data")["volume"]


def next_round():
    """Waits for a round that begins after now. Returns the machine that has it."""
    seen = {volume()["standby"].get("at")}
    for _ in range(2):
        seen.add(eventually("a round is whole", lambda: {volume()["standby"].get("at")} - seen - {None}).pop())
    return machine_of(volume()["standby"])


def directories():
    return {agent.name: found for agent in agents if (found := agent.succeed(f"ls -A {VOLUMES} | grep -E '^[0-9a-f]{{8}}-' || true").split())}


apply_file(STACK)
master.wait_until_succeeds("drover exec /db -- pgbench -U shop --initialize --quiet shop", timeout=SOON)
master.succeed("systemd-run --collect drover exec /db -- pgbench -U shop --no-vacuum --client=2 --rate=50 --time=900 shop")
eventually("pgbench writes", lambda: int(sql("SELECT count(*) FROM pgbench_history")))
[first] = running("/db")
home, old_directory = place_of("/db:data")

with subtest("the standby is on another node, which has the image, and its age is shown"):
    spare = next_round()
    assert spare is not home
    eventually("the node has the image", lambda: "postgres" in client(f"images list --node {spare.name}"))
    assert "standbys for 1 of 1 instance" in client("status")
    assert f"{spare.name}, " in client("volumes list")
    assert f"standby on {spare.name}" in client(f"plan --without {home.name}", 3)
    assert 'drover_master_standby_missed_rounds{name="/db:0"}' in master.succeed("curl -s http://127.0.0.1:7070/metrics")
    assert "drover volumes move" in client("volumes promote /db --force --yes", 1)

with subtest("another interval restarts nothing, and a drain takes the standby to another node"):
    apply_file(STACK.replace('"5s"', '"6s"'))
    client(f"nodes drain {spare.name} --yes")
    eventually("the standby has moved", lambda: volume()["standby"]["node"] != spare.name)
    eventually("the former standby is deleted", lambda: spare.name not in directories())
    client(f"nodes resume {spare.name}")
    assert ids(running("/db")) == ids([first])

with subtest("after the loss of the node, the standby has all transactions up to its last round"):
    least = pgbench_transactions(sql)
    spare = next_round()
    home.block()
    wait_node(home, "unreachable")
    assert "drover volumes promote /db:0 --force" in client("why /db", 3)
    assert "may still write" in client("volumes promote /db --yes", 1)
    assert "with the data from" in client("volumes promote /db --force", 2)
    client("volumes promote /db --force --yes")
    eventually("it runs on the node of its standby", lambda: [task["node"] for task in running("/db")] == [spare.name])
    count = pgbench_transactions(sql)
    log.log(f"{least} <= {count} transactions")
    assert least <= count

with subtest("the node that returns stops the old instance, and keeps its directory"):
    home.unblock()
    wait_node(home, "up")
    eventually("the old instance has stopped", lambda: not task_units(home))
    [copy] = ask("GET", "/drover/v1/volumes?copies=true&state=superseded")["volumes"]
    assert f"{VOLUMES}/{copy['directory']}" == old_directory
    home.succeed(f"test -e {old_directory}/PG_VERSION")
    assert next_round() is not spare

with subtest("a standby that no node can renew is a problem"):
    others = [agent for agent in agents if agent is not spare]
    for agent in others:
        client(f"nodes drain {agent.name} --yes")
    eventually("it is late", lambda: problems("standby_late"), timeout=90)
    assert "no other node could run the instance" in client("why /db")
    for agent in others:
        client(f"nodes resume {agent.name}")
    eventually("it is renewed", lambda: not problems("standby_late"))

with subtest("restored masters take a newer standby for no volume"):
    client(f"volumes delete {copy['reference']} --yes")
    master.succeed("drover cluster snapshot save /var/tmp/backup")
    next_round()
    master.succeed("systemctl stop droverd-master", f"rm -r {STATE}/master")
    master.succeed(f"drover cluster snapshot restore /var/tmp/backup --name {master.name} --yes")
    next_round()
    assert not problems("volume_found")
    client("apps restart /db")
    assert pgbench_transactions(sql) == count

with subtest("a deletion leaves nothing on any node"):
    client("delete -f /root/stack.toml --data --yes")
    eventually("no directory is left", lambda: not directories())
