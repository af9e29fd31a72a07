# nodes: masters=1 agents=2 vm=false nix=true images=true postgres=true restic=true alone=true systemd=252 timeout=600
"""PostgreSQL runs in a system with default settings, and a client writes all the time. Every acknowledged row is there after a new version,
`kill -9`, a move and a restore. The nodes get the system from the master. One without volumes fails over."""

MOUNT = "/mnt/backups"

# It prints each row whose commit was confirmed.
CLIENT = """
export PGCONNECT_TIMEOUT=2 PGUSER=postgres PGHOST=db
while sleep 0.2; do
    row=$(date +%s%N)
    timeout 5 /usr/lib/postgresql/*/bin/psql -qc "create table if not exists orders (id bigint); insert into orders values ($row)" 2> /dev/null && echo $row
done
"""

n1.give_disk(MOUNT, 128)
for agent in agents:
    agent.share_disk(MOUNT, n1)
bring_up_with_systems(["/shop"])


def database(name):
    return {"id": "/shop/db", "system": make_system(name, {"postgresql.service": POSTGRES}), "backup": {"maxFreeze": "1min"}}


def committed():
    return set(app_journal("/shop/client"))


def stored():
    return set(in_system("/shop/db", "/usr/lib/postgresql/*/bin/psql -U postgres -Atc 'select id from orders'").split())


def has_every_row(rows=None):
    """Waits until the client writes to a new server. That must have these rows, by default all."""
    eventually("another server runs", lambda: set(ids(running("/shop/db"))) - set(ids(servers)))
    servers.extend(wait_running("/shop/db", 1))
    before = len(committed())
    eventually("the client writes", lambda: len(committed()) > before + 2)
    lost = (rows or committed()) - stored()
    assert not lost, f"committed rows are lost: {lost}"


def recoveries():
    return len([line for line in lines_of("/shop/db", "--unit postgresql") if "automatic recovery" in line])


servers = []
apply_systems([database("first"), {"id": "/shop/client", "cmd": CLIENT, "network": "cluster", "mem": 64}])
has_every_row()
node = machine_of(servers[0])
[other] = [agent for agent in agents if agent is not node]

with subtest("the same definition restarts nothing, and a path that is no system stops nothing"):
    good = database("first")
    apply_systems([good])
    apply_systems([{**good, "system": programs_of_systems[0]}], options="--no-block")
    eventually("the reason is reported", lambda: "it is no system" in why("/shop/db"))
    unchanged(invocations([task for task in running("/shop/db") if task["id"] == servers[0]["id"]]), invocations(servers))

with subtest("a new version"):
    apply_systems([database("second")], options="--force")
    has_every_row()
    assert recoveries() == 0

with subtest("kill -9 of its systemd, and of the unit's main process"):
    node.succeed(f"kill -9 {init_of(servers[-1])}")
    has_every_row()
    assert "its init was killed by SIGKILL" in ask("GET", "/v2/apps/shop/db")["app"]["lastTaskFailure"]["message"]
    node.succeed(f"systemctl kill --kill-whom=main --signal=KILL '{servers[-1]['unit']}'")
    has_every_row()
    assert recoveries() == 2

with subtest("a move"):
    drover_on(n1, f"volumes move /shop/db:var --to {other.name}")
    has_every_row()
    assert (servers[-1]["node"], recoveries()) == (other.name, 2)

with subtest("a restore from its backup"):
    n1.succeed(f"drover backups init {MOUNT} --save-key /root/recovery.key")
    saved = committed()
    backups("create /shop/db")
    in_system("/shop/db", "/usr/lib/postgresql/*/bin/psql -U postgres -c 'drop table orders'")
    backups("restore /shop/db --yes")
    has_every_row(saved)

with subtest("a drain waits for the service of a job, and no canary runs it"):
    dump = "[Service]\nType=oneshot\nExecStart=/bin/sh -c 'echo {}; until test -e /run/done; do sleep 0.2; done'\n"
    old, new = (make_system(name, {}, {"dump.service": dump.format(name)}) for name in ("old", "new"))
    small = {"id": "/shop/small", "system": old, "volumes": [], "mem": 128, "settlingSeconds": 0, "rollout": {"canary": 1}}
    apply_systems([small], [{"name": "dump", "group": "/shop", "parents": [], "retries": 0, "app": "small", "service": "dump"}])
    [first] = running("/shop/small")
    drover_on(n1, "apps stop /shop/db")
    drover_on(n1, "jobs run dump")
    eventually("it has begun", lambda: lines_of("job:dump"))
    drover_on(n1, f"nodes drain {first['node']} --yes --detach")
    eventually("the replacement runs", lambda: set(ids(running("/shop/small"))) - {first["id"]})
    drover_on(n1, f"exec {first['id']} -- sh -c ': > /run/done'")
    eventually("the old instance stops", lambda: first["id"] not in ids(tasks_of("/shop/small")))
    assert ask("GET", "/drover/v1/jobs/dump")["job"]["last"]["result"] == "finished"
    apply_systems([{**small, "system": new}], options="--no-block")
    eventually("the canary runs", lambda: len(running("/shop/small")) == 2)
    drover_on(n1, "jobs run dump")
    assert eventually("it has begun again", lambda: lines_of("job:dump")[1:]) == ["old"]
    ask("DELETE", "/v2/apps/shop/small?force=true")
    drover_on(n1, f"nodes resume {first['node']}")

with subtest("a system without volumes fails over"):
    ask("DELETE", "/v2/apps/shop/client")
    apply_systems([{**good, "id": "/shop/cache", "volumes": [], "backup": None}])
    [first] = running("/shop/cache")
    cut_power(machine_of(first))
    eventually("it runs on the other node", lambda: [task for task in running("/shop/cache") if task["node"] != first["node"]])
    assert in_system("/shop/cache", "systemctl is-active postgresql") == "active"
