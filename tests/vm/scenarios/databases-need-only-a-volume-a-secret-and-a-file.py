# nodes: masters=3 agents=2 vm=false images=true postgres=true alone=true long=true systemd=257 timeout=900
"""PostgreSQL from an image and Redis from the distribution run on nodes that grant nothing. Whatever happens to them, a client that writes
all the time loses no committed row."""

# As in the official image, it starts as root and gives the data to another user.
START = """#!/bin/sh -e
if [ "$(id -u)" = 0 ]; then
    chown postgres "$PGDATA" && chmod 700 "$PGDATA"
    exec setpriv --reuid postgres --regid 999 --clear-groups /start
fi
[ -e "$PGDATA/PG_VERSION" ] || initdb --auth=trust --no-locale --wal-segsize=1 --no-sync
echo "alter role postgres password '$POSTGRES_PASSWORD'" | postgres --single postgres > /dev/null
exec postgres -p "$PORT0" -h '*' -k '' -c hba_file=/etc/pg_hba.conf -c shared_buffers=8MB -c jit=off -c max_wal_size=16MB
"""

STACK = f"""
[[apps]]
id = "/shop/db"
image = "{REGISTRY}/postgres"
mem = "256M"
cpus = 0.1
volumes = [{{ name = "data", path = "/var/lib/postgresql/data" }}]
env = {{ POSTGRES_PASSWORD = {{ secret = "/shop/password" }} }}
files = [{{ path = "/etc/pg_hba.conf", text = "host all all all scram-sha-256\\n" }}]
healthChecks = [{{ protocol = "COMMAND", command = {{ value = "pg_isready -h 127.0.0.1 -p $PORT0" }}, intervalSeconds = 2, delaySeconds = 0 }}]

[[apps]]
id = "/shop/cache"
cmd = 'echo "requirepass $PASSWORD" | (exec redis-server redis.conf --port $PORT0 -)'
cpus = 0.1
volumes = [{{ name = "data", path = "/var/lib/redis" }}]
env = {{ PASSWORD = {{ secret = "/shop/password" }} }}
files = [{{ path = "redis.conf", text = "dir /var/lib/redis\\nappendonly yes\\nappendfsync always\\n" }}]
"""

# Runs one statement on the server of an app, at the address that it had last. After a failure it asks for the address again.
STATEMENT = """
export PGCONNECT_TIMEOUT=2 PGPASSWORD=$(cat /root/password) REDISCLI_AUTH=$(cat /root/password)
read -r host port < /root/$1.address
case $1 in
    db) timeout 5 /usr/lib/postgresql/*/bin/psql -qAt "postgres://postgres@$host:$port" -c "$2";;
    cache) timeout 5 redis-cli -e -h "$host" -p "$port" $2;;
esac && exit
drover tasks list --app /shop/$1 -o json | python3 -c '
import json, sys
print(*[f"{task["node"]} {task["ports"][0]}" for task in json.load(sys.stdin)["tasks"] if task["state"] == "running"][:1] or ["localhost 1"])
' > /root/$1.$$ && mv /root/$1.$$ /root/$1.address
exit 1
"""

# It notes each row whose commit was confirmed.
CLIENT = """
row=0
while sleep 0.1; do
    row=$((row + 1))
    if sh /root/statement $1 "$2$row$3" > /dev/null; then echo $row >> /root/$1.committed; else sleep 0.5; fi
done
"""

WRITE = {"db": ("create table if not exists orders (id int); insert into orders values (", ")"), "cache": ("sadd orders ", "")}
READ = {"db": "select id from orders", "cache": "smembers orders"}
client = masters[0]

AGENT_SETTINGS = AGENT_SETTINGS.partition("[tasks]\n")[0]
bring_up_with_images()
push_postgres(START)
for name, text in {"stack.toml": STACK, "statement": STATEMENT, "client": CLIENT, "password": "first"}.items():
    write_file(client, f"/root/{name}", text)
drover_on(client, "secrets set /shop/password < /root/password")
drover_on(client, "apply -f /root/stack.toml --timeout 2min")
servers = {}


def start_writing():
    for name, (before, after) in WRITE.items():
        client.succeed(f"touch /root/{name}.committed && echo localhost 1 > /root/{name}.address")
        client.succeed(f"systemd-run --unit client-{name} sh /root/client {name} '{before}' '{after}'")


def committed(name):
    return set(client.succeed(f"cat /root/{name}.committed").split())


def stored(name):
    return set(client.wait_until_succeeds(f"sh /root/statement {name} '{READ[name]}'", timeout=SOON).split())


def have_every_row(replaced=tuple(WRITE)):
    """Waits until the client writes to both servers again."""
    for name in WRITE:
        if name in replaced:
            eventually(f"another {name} runs", lambda name=name: set(ids(running(f"/shop/{name}"))) - {servers.get(name, {}).get("id")})
        [servers[name]] = wait_running(f"/shop/{name}", 1)
        before = len(committed(name))
        eventually(f"the client writes to {name}", lambda name=name, before=before: len(committed(name)) > before + 2)
        lost = committed(name) - stored(name)
        assert not lost, f"{name} has lost committed rows: {lost}"


def on_node(node):
    return [name for name, server in servers.items() if server["node"] == node.name]


def other_than(node):
    return [agent for agent in agents if agent is not node][0]


start_writing()
have_every_row()

with subtest("a new version"):
    client.succeed("sed -i 's/cpus = 0.1/&\\ntaskKillGracePeriodSeconds = 11/' /root/stack.toml")
    drover_on(client, "apply -f /root/stack.toml --timeout 2min")
    have_every_row()

with subtest("the servers crash"):
    for server in servers.values():
        machine_of(server).succeed(f"systemctl kill --signal=KILL drover-{server['id']}.service")
    have_every_row()

with subtest("their nodes lose power"):
    for agent in agents:
        cut_power(agent)
    for agent in agents:
        power_on(agent)
    have_every_row()

with subtest("a node reboots"):
    node = machine_of(servers["db"])
    node.shutdown()
    node.start()
    have_every_row(on_node(node))

with subtest("they move"):
    targets = {name: other_than(machine_of(server)).name for name, server in servers.items()}
    for name, target in targets.items():
        drover_on(client, f"volumes move /shop/{name}:data --to {target}")
    have_every_row()
    assert {name: server["node"] for name, server in servers.items()} == targets

with subtest("a drain moves them"):
    node = machine_of(servers["db"])
    drover_on(client, f"nodes drain {node.name} --move-volumes --yes")
    have_every_row(on_node(node))
    assert not on_node(node)
    drover_on(client, f"nodes resume {node.name}")

with subtest("the password changes"):
    write_file(client, "/root/new-password", "second")
    drover_on(client, "secrets set /shop/password < /root/new-password")
    for name in WRITE:
        wait_running(f"/shop/{name}", 1)
        client.fail(f"sh /root/statement {name} '{READ[name]}' || sh /root/statement {name} '{READ[name]}'")
    client.succeed("mv /root/new-password /root/password")
    have_every_row()

with subtest("an export during writes has every earlier row, and can be imported"):
    earlier = {name: committed(name) for name in WRITE}
    for name in WRITE:
        drover_on(client, f"volumes export /shop/{name}:data /root/{name}.tar")
    have_every_row(replaced=())
    client.succeed("systemctl stop client-db client-cache")
    later = {name: committed(name) for name in WRITE}
    for name in WRITE:
        drover_on(client, f"volumes import /shop/{name}:data /root/{name}.tar --replace")
        eventually(f"another {name} runs", lambda name=name: set(ids(running(f"/shop/{name}"))) - {servers[name]["id"]})
        assert earlier[name] <= stored(name) < later[name], (earlier[name], stored(name), later[name])
