# nodes: masters=3 agents=3 vm=false images=true postgres=true alone=true long=true nixos=true timeout=900
"""An app writes to PostgreSQL on another node at `db:5432`. It continues through the loss of all masters, restarts of agents and a reload of
the firewall, and recovers after reboots and a move of the database. No committed row is lost."""

START = """#!/bin/sh -e
if [ "$(id -u)" = 0 ]; then
    chown postgres "$PGDATA" && chmod 700 "$PGDATA"
    exec setpriv --reuid postgres --regid 999 --clear-groups /start
fi
[ -e "$PGDATA/PG_VERSION" ] || initdb --username="$POSTGRES_USER" --auth=trust --no-locale --wal-segsize=1 --no-sync
echo "alter role $POSTGRES_USER password '$POSTGRES_PASSWORD'" | postgres --single postgres > /dev/null
exec postgres -h '*' -k '' -c hba_file=/etc/pg_hba.conf -c shared_buffers=8MB -c jit=off -c max_wal_size=16MB
"""

# One connection for as long as it lasts. It prints each row after its commit.
WEB = r"""
while sleep 0.5; do
    { echo "create table if not exists orders (id serial, note text);"; echo "select 'connected';"
      while sleep 0.2; do echo "insert into orders (note) values ('plain-text') returning 'committed ' || id;" || exit; done
    } | psql -qAt -v ON_ERROR_STOP=1 "$DATABASE"
done
"""

STACK = f"""
[[apps]]
id = "/shop/db"
image = "{REGISTRY}/postgres"
mem = "256M"
cpus = 0.1
constraints = [["rack", "IS", "a"]]
volumes = [{{ name = "data", path = "/var/lib/postgresql/data" }}]
env = {{ POSTGRES_USER = "shop", POSTGRES_PASSWORD = {{ secret = "/shop/db-password" }} }}
files = [{{ path = "/etc/pg_hba.conf", text = "host all all all scram-sha-256\\n" }}]
healthChecks = [{{ protocol = "COMMAND", command = {{ value = "pg_isready -h 127.0.0.1 -U shop -d postgres" }}, intervalSeconds = 2, delaySeconds = 0 }}]

[[apps]]
id = "/shop/web"
image = "{REGISTRY}/postgres"
cmd = {json.dumps(WEB)}
cpus = 0.1
constraints = [["rack", "IS", "b"]]
dependencies = ["db"]
env = {{ DATABASE = "postgres://shop@db:5432/postgres?connect_timeout=2&tcp_user_timeout=15000&keepalives_idle=5", PGPASSWORD = {{ secret = "/shop/db-password" }} }}
taskKillGracePeriodSeconds = 0
unreachableStrategy = {{ inactiveAfterSeconds = 300, expungeAfterSeconds = 600 }}

[[apps]]
id = "/blog/web"
image = "{REGISTRY}/postgres"
cmd = "while sleep 2; do pg_isready -t 1 -U shop -h db.shop.drover.internal; done"
cpus = 0.1
taskKillGracePeriodSeconds = 0

[[jobs]]
name = "report"
group = "/shop"
image = "{REGISTRY}/postgres"
schedule = "30 2 1 1 *"
cmd = "psql -qAt -h db -U shop -d postgres -c \\"select 'stored ' || id from orders\\""
env = {{ PGPASSWORD = {{ secret = "/shop/db-password" }} }}
"""

front = agents[1]


def lines(start):
    return [line.split()[-1] for line in journal(front, "DROVER_APP=/shop/web") if line.startswith(start)]


def writes():
    before = len(lines("committed"))
    eventually("the app writes", lambda: len(lines("committed")) > before + 2)


def has_every_row():
    """Waits until the app writes, and has a job of the group read the rows."""
    writes()
    committed = set(lines("committed"))
    earlier = len(job_journal("report"))
    drover_on(masters[0], "jobs run report")
    eventually("the job has read all committed rows", lambda: len(job_journal("report")) >= earlier + len(committed))
    eventually("none is lost", lambda: committed <= {line.split()[-1] for line in job_journal("report")}, timeout=20)


AGENT_SETTINGS = AGENT_SETTINGS.partition("[tasks]\n")[0]
bring_up_with_images()
push_postgres(START)
drover_on(masters[0], "secrets generate /shop/db-password")

with subtest("the app writes to db:5432, encrypted"):
    apply_file(STACK, "--timeout 3min")
    [db] = wait_running("/shop/db", 1)
    has_every_row()
    capture = Capture(front, machine_of(db))
    writes()
    capture.stop("plain-text")

with subtest("another group and a machine outside get no connection"):
    eventually("the blog has tried", lambda: any("no response" in line for line in app_journal("/blog/web")))
    address = front.succeed("dig +short @127.0.0.1 -p 8653 db-0.shop.drover.internal").strip()
    front.wait_for_open_port(5432, address, timeout=SOON)
    masters[0].succeed(f"ip route add {address} via $(getent ahostsv4 {db['node']} | head -1 | cut -d' ' -f1)")
    masters[0].fail(f"timeout 2 bash -c 'exec 3<> /dev/tcp/{address}/5432'")

with subtest("its connection lasts without masters, through restarts of agents and a reload of the firewall"):
    connections = len(lines("connected"))
    for master in masters:
        master.succeed("systemctl stop droverd-master.service")
    writes()
    for agent in agents:
        agent.succeed("systemctl restart droverd-agent.service")
        reload_firewall(agent)
    writes()
    assert len(lines("connected")) == connections

with subtest("a node that reboots without masters is on the network again"):
    [spare] = [agent for agent in agents if agent not in (front, machine_of(db))]
    spare.shutdown()
    spare.start()
    spare.wait_for_open_port(5432, address, timeout=SOON)
    for master in masters:
        master.succeed("systemctl start droverd-master.service")
    wait_whole()
    has_every_row()

with subtest("the database has its address again after a reboot of its node"):
    machine_of(db).shutdown()
    machine_of(db).start()
    log = machine_of(db).succeed("journalctl --output=cat")
    assert "ordering cycle" not in log and "Failed unmounting run-drover" not in log
    assert log.index(f"Stopped drover-{db['id']}") < log.index("Stopping droverd-wireguard"), "it has its network while it stops"
    eventually("another db runs", lambda: set(ids(running("/shop/db"))) - {db["id"]})
    has_every_row()
    assert front.succeed("dig +short @127.0.0.1 -p 8653 db-0.shop.drover.internal").strip() == address

with subtest("the app's node loses power"):
    cut_power(front)
    power_on(front)
    has_every_row()

with subtest("the app follows a move of the database"):
    drover_on(masters[0], f"volumes move /shop/db:data --to {spare.name}")
    assert wait_running("/shop/db", 1)[0]["node"] == spare.name
    has_every_row()

assert not any("accepting" in line for line in app_journal("/blog/web"))
