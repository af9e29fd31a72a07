# nodes: masters=3 agents=2 vm=false images=true postgres=true alone=true systemd=257 timeout=600
"""Debian's PostgreSQL runs in an image with a volume and default settings, and a client writes all the time. Whatever replaces the server,
the next one starts on the same node after it has stopped, and has every committed row."""

# Each server is process 1 of its container, so PostgreSQL's own lock file does not notice a second one. All processes inherit this lock.
START = """#!/bin/sh -e
exec 9>> /data/lock
flock --nonblock 9 || echo "$MESOS_TASK_ID" >> /data/second-servers
rm -f /data/sick
if [ ! -e /data/pg/PG_VERSION ]; then
    initdb --auth=trust --no-locale --wal-segsize=1 --no-sync /data/pg
    echo 'host all all all trust' >> /data/pg/pg_hba.conf
fi
exec postgres -D /data/pg -p "$PORT0" -h '*' -k '' -c shared_buffers=8MB -c jit=off -c max_wal_size=16MB
"""

MAKE_IMAGE = """
cd /root && umoci new --image oci:postgres && umoci unpack --image oci:postgres postgres
for link in /bin /sbin /lib*; do mkdir -p postgres/rootfs/usr$link && ln -s usr$link postgres/rootfs$link; done
pg=$(echo /usr/lib/postgresql/*)
programs="/bin/sh /bin/rm /bin/flock $pg/bin/postgres $pg/bin/initdb $pg/bin/pg_isready $pg/lib/plpgsql.so $pg/lib/dict_snowball.so"
libraries=$(ldd $programs | grep -o ' /lib[^ ]*\\|\t/lib[^ ]*' | sort -u)
cp --parents --dereference --recursive $programs $libraries /usr/share/postgresql/*/ /usr/share/zoneinfo/UTC postgres/rootfs
cd postgres/rootfs && chmod 755 . && install /root/start start && mkdir -p etc && echo postgres:x:999:999::/:/bin/sh > etc/passwd
cd /root && umoci repack --image oci:postgres postgres
umoci config --image oci:postgres --config.cmd /start --config.user postgres --config.stopsignal SIGINT --config.env PATH=$pg/bin:/bin
"""

# It keeps the last address while no master responds, and notes each row whose commit was confirmed.
CLIENT = """
export PGCONNECT_TIMEOUT=2 PGUSER=postgres
row=0
while sleep 0.1; do
    row=$((row + 1))
    insert="create table if not exists orders (id int); insert into orders values ($row)"
    if timeout 5 /usr/lib/postgresql/*/bin/psql -q "postgres://${address:-localhost}" -c "$insert"; then
        echo $row >> /root/committed
    else
        found=$(drover --addr $1 tasks list --app /db -o json | python3 -c '
import json, sys
print(*[f"{task["node"]}:{task["ports"][0]}" for task in json.load(sys.stdin)["tasks"] if task["state"] == "running"][:1])')
        address=${found:-$address}
        sleep 0.5
    fi
done
"""

for agent in agents:
    agent.give_disk("/srv", 128)
AGENT_SETTINGS = AGENT_SETTINGS.replace("[tasks]\n", '[tasks]\nwritable_volumes."/db" = ["/srv/db"]\n')
bring_up_with_images()
for agent in agents:
    agent.succeed("install -d -o 999 -g 999 /srv/db")
write_file(masters[0], "/root/start", START)
masters[0].succeed(MAKE_IMAGE)
push("postgres", "postgres")

probe = {"value": "pg_isready -h 127.0.0.1 -p $PORT0 && test ! -e /data/sick"}
check = {"protocol": "COMMAND", "command": probe, "intervalSeconds": 1, "delaySeconds": 0, "maxConsecutiveFailures": 2}
database = image_app("/db", f"{REGISTRY}/postgres", mem=256, healthChecks=[check])
database["container"]["volumes"] = [{"containerPath": "/data", "hostPath": "/srv/db", "mode": "RW"}]
deploy(database)
servers = wait_running("/db", 1)
node = machine_of(servers[0])
[other] = [agent for agent in agents if agent is not node]
write_file(other, "/root/client", CLIENT)
other.succeed(f"touch /root/committed && systemd-run --unit client sh /root/client {ADDRESSES}")


def committed():
    return set(other.succeed("cat /root/committed").split())


def has_every_row(is_replaced=True):
    """Waits until the client writes to the one server, which is a new one or still the same."""
    if is_replaced:
        eventually("another server runs", lambda: set(ids(running("/db"))) - set(ids(servers)))
    [server] = wait_running("/db", 1)
    assert is_replaced or server["id"] == servers[-1]["id"], "the server was replaced"
    assert server["node"] == node.name and not other.succeed("ls /srv/db").strip(), "the server has left its data"
    servers.append(server)
    before = len(committed())
    eventually("the client writes", lambda: len(committed()) > before + 2)
    rows = committed()
    stored = other.succeed(f"psql -At postgres://postgres@{node.name}:{server['ports'][0]} -c 'select id from orders'")
    assert not rows - set(stored.split()), f"committed rows are lost: {rows - set(stored.split())}"
    node.fail("test -e /srv/db/second-servers")


def waits_for_its_node():
    eventually("`why` names the data", lambda: f"Its data is on {node.name}" in other.execute(f"drover --addr {ADDRESSES} why /db")[1])
    assert not tasks_of("/db")


has_every_row(is_replaced=False)

with subtest("a change"):
    change("/db", {"mem": 240})
    has_every_row()

with subtest("a restart"):
    assert "stops before its replacement starts" in drover_on(other, "apps show /db")[0]
    drover_on(other, "apps restart /db")
    has_every_row()

with subtest("a stop of the task"):
    drover_on(other, f"tasks stop {servers[-1]['id']}")
    has_every_row()

with subtest("a failed check"):
    node.succeed("touch /srv/db/sick")
    has_every_row()

with subtest("a drain stops it, and it waits for its node"):
    out, errors = drover_on(other, f"nodes drain {node.name} --yes")
    assert "empty after" in out and "/db: 1 of 1 cannot move (its data is in /srv/db" in errors, (out, errors)
    waits_for_its_node()
    drover_on(other, f"nodes resume {node.name}")
    has_every_row()

with subtest("the leader is lost during a change"):
    old = leader()
    change("/db", {"mem": 224})
    cut_power(old)
    wait_led_by_other(old)
    has_every_row()

with subtest("its node loses power"):
    cut_power(node)
    wait_node(node, "unreachable")
    power_on(node)
    has_every_row()

with subtest("its node is shut down and started again"):
    node.shutdown()
    waits_for_its_node()
    node.start()
    has_every_row()
