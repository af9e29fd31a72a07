# nodes: masters=3 agents=2 vm=false images=true postgres=true alone=true long=true timeout=900
"""One notifier covers the cluster. The chat hears of the disk that fills under PostgreSQL while all orders still succeed, and of the end of
that, each once although the leader changes. It also hears of an expired certificate and a closed firewall. When the database's node is
lost, the database is the first problem."""

START = """#!/bin/sh -e
if [ "$(id -u)" = 0 ]; then
    chown postgres "$PGDATA" && chmod 700 "$PGDATA"
    exec setpriv --reuid postgres --regid 999 --clear-groups /start
fi
[ -e "$PGDATA/PG_VERSION" ] || initdb --username=shop --auth=trust --no-locale --wal-segsize=1 --no-sync
echo 'host all all all trust' >> "$PGDATA/pg_hba.conf"
exec postgres -h '*' -k '' -c shared_buffers=8MB -c jit=off -c max_wal_size=16MB
"""

CHAT = """
import http.server

class Hook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        with open("/root/messages", "ab") as messages:
            messages.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\\n")
        self.send_response(204)
        self.end_headers()

http.server.HTTPServer(("", 8080), Hook).serve_forever()
"""

ORDER = "create table if not exists orders (note text); insert into orders values ('a') returning 'committed'"
WEB = f'while sleep 0.5; do psql -qAt -h db -U shop postgres -c "{ORDER}" || echo failed; done'
VOLUMES = "/var/lib/droverd/volumes"
node, front = agents

STACK = f"""
[[apps]]
id = "/shop/db"
image = "{REGISTRY}/postgres"
mem = "256M"
constraints = [["rack", "IS", "a"]]
volumes = [{{ name = "data", path = "/var/lib/postgresql/data" }}]
healthChecks = [{{ protocol = "COMMAND", command = {{ value = "pg_isready -h 127.0.0.1 -U shop -d postgres" }}, intervalSeconds = 2 }}]

[[apps]]
id = "/shop/web"
image = "{REGISTRY}/postgres"
cmd = {json.dumps(WEB)}
constraints = [["rack", "IS", "b"]]
dependencies = ["db"]

[[apps]]
id = "/shop/page"
cmd = "exec python3 -m http.server $PORT"
ports = [0]
constraints = [["rack", "IS", "b"]]
routes = [{{ host = "shop.example.org" }}]

[[jobs]]
name = "copy"
group = "/shop"
cmd = "ls data"
volumes = [{{ name = "data", of = "db", path = "data", readOnly = true }}]

[[notifiers]]
name = "ops"
webhook = "http://{front.name}:8080/"
covers = ["/"]
"""

EXPIRE = """
mkdir -p /etc/drover/certificates && cd /root && touch index
printf '[ca]\\ndefault_ca=own\\n[own]\\ndatabase=index\\npolicy=any\\ndefault_md=sha256\\nrand_serial=yes\\n[any]\\ncommonName=supplied\\n' > ca.cnf
openssl req -new -newkey rsa:2048 -nodes -subj /CN=shop.example.org -keyout key -out request
openssl ca -batch -notext -config ca.cnf -selfsign -keyfile key -in request -outdir . -out old -startdate 200101000000Z -enddate 200401000000Z
cat old key > /etc/drover/certificates/shop.pem
"""

FIREWALL = "table inet strict { chain rest { reject; }; chain forward { type filter hook forward priority 10; jump rest; }; }"


def notices(**wanted: str) -> list[dict[str, str]]:
    """What the chat has received, without the repeats of a new leader."""
    messages = [json.loads(line) for line in front.succeed("cat /root/messages").splitlines()]
    by_id = {notice["id"]: notice for message in messages for notice in message["notices"]}
    return [notice for notice in by_id.values() if wanted.items() <= notice.items()]


def codes() -> list[str]:
    """Without those of disks: the others of the nodes belong to the machine below."""
    return [problem["code"] for problem in status()["warnings"] if problem["code"] != "disk_full"]


def orders(result: str) -> int:
    return journal(front, "DROVER_APP=/shop/web").count(result)


def wait_for_orders() -> None:
    before = orders("committed")
    eventually("orders succeed", lambda: orders("committed") > before + 2)


def fill(percent: int) -> None:
    """Changes the size of a file beside the volume, so that the disk is this full."""
    size, used, own = map(int, node.succeed(f"df -B1 --output=size,used {VOLUMES} | tail -1; stat -c %s {VOLUMES}/.filler").split())
    wanted = size * percent // 100 - used + own
    node.succeed(f"truncate -s {wanted} {VOLUMES}/.filler && fallocate -l {wanted} {VOLUMES}/.filler")


bring_up_with_images()
node.succeed(f"mkdir -p {VOLUMES} && mount -t tmpfs -o size=160m,mode=700 tmpfs {VOLUMES} && touch {VOLUMES}/.filler")
make_edges([front])
push_postgres(START)
write_file(front, "/root/chat.py", CHAT)
front.succeed("touch /root/messages && systemd-run --unit chat python3 /root/chat.py")
apply_file(STACK, "--timeout 4min")
wait_for_orders()
eventually("there is no problem", lambda: not codes())

with subtest("the chat hears of the disk before an order fails"):
    failed = orders("failed")
    fill(92)
    [notice] = eventually("the chat has it", lambda: notices(code="volume_full"))
    t.assertEqual(notice["headline"], "volume /shop/db:data:0 is nearly full")
    eventually("and the disk", lambda: any(VOLUMES in notice.get("detail", "") for notice in notices(code="disk_full")))
    wait_for_orders()
    t.assertEqual(orders("failed"), failed)
    t.assertIn(node.name, drover_on(front, notice["next"].removeprefix("drover "))[0])
    t.assertRegex(drover_on(front, f"nodes show {node.name}")[0], f"Disk use.* 9.%.* in {VOLUMES}")
    metrics = leader().succeed("curl -sf http://localhost:7070/metrics")
    for series in ['problems{code="volume_full"} 1', 'volume_used_bytes{name="/shop/db:data:0"}', 'app_cpu_cores{name="/shop/db"}']:
        t.assertIn(f"drover_master_{series}", metrics)

with subtest("a new leader knows that the problem has not ended"):
    fill(87)
    old = leader()
    old.succeed("systemctl restart droverd-master")
    wait_whole()
    eventually("it has the report", lambda: codes() == ["volume_full"])

with subtest("an expired certificate and a closed firewall are problems"):
    front.succeed(EXPIRE)
    node.succeed(f"nft '{FIREWALL}'")
    eventually("the chat has both", lambda: notices(code="certificate_needed") and notices(code="node_cut_off"), 180)
    t.assertIn("shop.example.org has a certificate that has expired", drover_on(front, "proxy show")[0])
    t.assertEqual(len(notices(code="volume_full")), 1)

with subtest("the chat hears of each end"):
    fill(50)
    front.succeed("rm /etc/drover/certificates/shop.pem")
    node.succeed("nft delete table inet strict")
    for code in ["volume_full", "certificate_needed", "node_cut_off"]:
        eventually(f"{code} has ended", lambda code=code: [each["cause"] for each in notices(code=code)] == ["problem", "resolved"], 180)

with subtest("the database comes before its lost node"):
    cut_power(node)
    eventually("the status has all three", lambda: codes() == ["app_down", "job_blocked", "node_lost"])
    print(drover_on(front, "status")[0])
    eventually("the chat hears what the loss means", lambda: notices(cause="lost", why="/shop/db is down"))
