# nodes: masters=3 agents=1 vm=false images=true postgres=true restic=true alone=true long=true timeout=2400
"""examples/shop/shop.toml runs unchanged, and gets a new version after a rehearsal. Then the shop archives its WAL and sends mail. A unique
index that only the real rows violate fails its rehearsal, and a correct migration passes and is deployed. No rehearsal delivers a mail or a
segment or changes a row of production, which serves throughout. A kept copy reaches no server of production, also after a restart of the
agent, a reload of the firewall and a reboot. A rehearsal whose client is killed expires under another leader."""

MAIL, ARCHIVE = 2525, 2526

# It records the first bytes of each connection to the two ports. They have the id of the sender.
SERVER = f"""
import socketserver, threading

class Recorder(socketserver.BaseRequestHandler):
    def handle(self):
        with open("/root/arrived", "a") as file:
            print(self.server.server_address[1], self.request.recv(999), file=file)

for port in {MAIL}, {ARCHIVE}:
    threading.Thread(target=socketserver.ThreadingTCPServer(("", port), Recorder).serve_forever).start()
"""

SEND = """import os, socket, sys
try:
    socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=5).sendall(os.environ["MARATHON_APP_ID"].encode())
    print("sent")
except ConnectionRefusedError:
    print("refused")
"""


def client(arguments, code=0):
    """Returns the standard output and the standard error."""
    status, out = n1.execute(f"cd /root/shop && drover {arguments} 2> /tmp/stderr")
    errors = n1.succeed("cat /tmp/stderr")
    assert status == code, f"drover {arguments}: exit {status}, not {code}\n{out[-2000:]}\n{errors[-3000:]}"
    return out, errors


def rehearse(options="", code=0):
    return json.loads(client(f"rehearse -f own.toml -o json {options}", code)[0])


def rehearsals():
    return ask("GET", "/drover/v1/rehearsals")["rehearsals"]


def arrived(port):
    return [line for line in outside.succeed("cat /root/arrived").splitlines() if line.startswith(str(port))]


def production():
    versions = {app: ask("GET", f"/v2/apps{app}/versions") for app in ("/shop/db", "/shop/web")}
    columns = shop.sql("SELECT column_name FROM information_schema.columns WHERE table_name = 'orders' ORDER BY 1")
    return {**shop.invocations(), **versions, "migrations": shop.sql("TABLE migrations"), "columns": columns}


def nothing_got_out():
    assert not [line for line in arrived(MAIL) + arrived(ARCHIVE) if "/rehearsal--" in line]
    assert not [text for text in shop.internet.messages() if "rehearsal" in text], shop.internet.messages()


def production_is_untouched():
    shop.check()
    unchanged(production(), before)
    nothing_got_out()


def wait_until_removed(timeout=SOON):
    eventually("all rehearsals have ended", lambda: all(one["state"] == "ended" for one in rehearsals()), timeout=timeout)
    for kind in ("apps", "volumes"):
        eventually(f"no copies of {kind} are left", lambda kind=kind: "/rehearsal--" not in shop.run(f"drover {kind} list"))
    for node in masters:
        if node.name not in powered_off:
            node.wait_until_fails(f"grep -qs /rehearsal-- {VOLUMES}/*.json", timeout=SOON)


def migrate_with(statement):
    write_file(n1, "/root/shop/own.sql", f"{n1.succeed('cat /root/shop/schema.sql')}{statement};\n")


outside = agents[0]
for node in masters:
    node.give_disk(VOLUMES, 1024, is_xfs=True)
shop = Shop(has_reflinks=True)
shop.start_visitors()
shop.check()

with subtest("the example gets a new version after its rehearsal"):
    first = shop.invocations()
    out, errors = client("apply -f shop.toml --var tag=43 --rehearse")
    assert "passed its checks on the migrated data" in errors and "https://shop.example.org/" in out + errors, errors
    assert len(shop.invocations().keys() & first.keys()) == 1
    t.assertEqual(shop.sql("SELECT result FROM migrations"), ["applied"] * 2)
    shop.check()
    wait_until_removed()
    client("apply -f shop.toml --var tag=43 --rehearse")
    assert len(rehearsals()) == 1, "nothing has changed, so nothing is rehearsed"

with subtest("production archives its WAL, and its migration sends a mail"):
    shop.internet.stop_visitors()
    write_file(outside, "/root/server.py", SERVER)
    outside.succeed("touch /root/arrived", "systemd-run --unit=server $(command -v python3) /root/server.py")
    outside.wait_for_open_port(ARCHIVE, timeout=SOON)
    # The settings are in the volume, so a copy has them too.
    archive = f"PGSSLMODE=disable PGGSSENCMODE=disable pg_isready -h {outside.address} -p {ARCHIVE} -U %f -d $MARATHON_APP_ID || true"
    for setting in ("archive_mode = on", f"archive_command = '{archive}'"):
        shop.sql(f"ALTER SYSTEM SET {setting}")
    text = n1.succeed("cat /root/shop/shop.toml")
    for old, new in [
        ("egress = []", f'egress = ["{outside.address}"]'),
        ('egress = ["internet"]', f'egress = ["{outside.address}"]'),
        ('"shop migrate"', f'"python3 /etc/send.py {outside.address} {MAIL}; shop migrate"'),
        ("files = [", 'files = [{ path = "/etc/shop.sql", source = "own.sql" }, { path = "/etc/send.py", source = "send.py" }, '),
        ('"/health", port = 8000', '"/health", port = 8000, intervalSeconds = 2, timeoutSeconds = 2'),
        ('promote = "2min", maxErrors = "5%"', 'promote = "5s"'),
    ]:
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    write_file(n1, "/root/shop/own.toml", text)
    write_file(n1, "/root/shop/send.py", SEND)
    migrate_with("SELECT 1")
    client("apply -f own.toml")
    shop.sql("SELECT pg_switch_wal()")
    eventually("a segment arrives", lambda: any("/shop/db" in line for line in arrived(ARCHIVE)))
    assert any("/shop/web" in line for line in arrived(MAIL))
    shop.start_visitors()
    shop.check()
    before = production()

CUSTOMER = "ALTER TABLE orders ADD COLUMN IF NOT EXISTS customer text DEFAULT 'guest'"

with subtest("a unique index that only the real rows violate fails the rehearsal"):
    migrate_with(f"{CUSTOMER}; CREATE UNIQUE INDEX IF NOT EXISTS by_customer ON orders (customer)")
    out, errors = client("apply -f own.toml --rehearse -o json", 6)
    report = json.loads(out)["report"]
    assert "could not create unique index" in errors and not report["passed"], errors
    assert any("could not create unique index" in line for line in report["log"]), report
    production_is_untouched()
    wait_until_removed()

with subtest("what cannot be sealed is rejected by name, before anything starts"):
    count = len(rehearsals())
    write_file(n1, "/root/shop/open.toml", '[[apps]]\nid = "/shop/proxy"\ncmd = "exec sleep 1000"\n')
    errors = client("rehearse -f open.toml", 2)[1]
    assert "app /shop/proxy" in errors and "the network of its node" in errors and len(rehearsals()) == count, errors

migrate_with(f"{CUSTOMER}; CREATE INDEX IF NOT EXISTS by_customer ON orders (customer)")

with subtest("a test that fails fails the rehearsal"):
    test = rehearse("--test 'echo no luck; exit 3'", 6)["report"]["test"]
    assert (test["app"], test["exitCode"], test["output"]) == ("/shop/web", 3, "no luck\n"), test

with subtest("a correct migration passes on the real rows, and the report has what was refused"):
    orders = len(shop.check())
    kept = rehearse("--test 'shop invoices' --keep 1h")
    report, group = kept["report"], kept["group"]
    db, web = report["apps"]
    assert report["passed"] and int(report["test"]["output"].split()[0]) >= orders, report
    assert web["oldVersionPassed"] and web["migrationMs"] >= 0 and web["newStartMs"] >= 0 and db["startMs"] >= 0, report
    assert f"{outside.address}:{MAIL}/tcp" in [one["target"] for one in web["refused"]], report
    assert shop.sql("SELECT DISTINCT customer FROM orders", f"{group[1:]}/shop") == ["guest"]
    assert shop.run(f"drover exec {group}/shop/db -- sh -c 'read name < /proc/sys/kernel/hostname; echo $name'") == "db-0\n"
    assert "the schema is up to date" in shop.run(f"drover logs {group}/shop/web --raw")
    n1.succeed(f"systemd-run --unit=forward drover forward {group}/shop/web 18000:8000")
    n1.wait_until_succeeds("curl --silent --fail localhost:18000/ | grep -x hello", timeout=SOON)
    n1.succeed("systemctl stop forward")
    production_is_untouched()


def copy_reaches_nothing():
    """The copy of the database tries to archive a segment, and that of the web app tries each server that production uses."""

    def refusals():
        why = json.loads(n1.execute(f"drover why {group}/shop/db -o json")[1])
        return sum(one["count"] for one in why.get("refused", []) if one["target"] == f"{outside.address}:{ARCHIVE}/tcp")

    def is_refused(host, port):
        return shop.run(f"drover exec {group}/shop/web -- python3 /etc/send.py {host} {port}") == "refused\n"

    eventually("the copy has its database", lambda: shop.run(f"drover exec {group}/shop/web -- shop invoices"), timeout=180)
    count = refusals()
    for statement in ("INSERT INTO orders (customer) VALUES ('copy')", "SELECT pg_switch_wal()"):
        shop.sql(statement, f"{group[1:]}/shop")
    eventually("a segment is refused", lambda: refusals() > count)
    database = wait_running("/shop/db", 1, timeout=180)[0]["clusterAddress"]
    servers = [(outside.address, port) for port in (MAIL, ARCHIVE, 443)] + [(node.address, 443) for node in masters]
    for host, port in [*servers, (database, 5432), ("db.shop.drover.internal", 5432)]:
        eventually(f"{host}:{port} is refused", lambda host=host, port=port: is_refused(host, port))
    nothing_got_out()


with subtest("the kept copy reaches no server of production"):
    copy_reaches_nothing()
    production_is_untouched()

with subtest("nor after a restart of the agents and a reload of their firewalls"):
    shop.internet.stop_visitors()
    for node in masters:
        node.succeed("systemctl restart droverd-agent")
        reload_firewall(node)
        node.wait_until_succeeds("nft list table ip drover", timeout=SOON)
    wait_whole()
    copy_reaches_nothing()

with subtest("nor after a reboot"):
    for node in {machine_of(task) for app in ("db", "web") for task in running(f"{group}/shop/{app}")}:
        node.reboot()
        wait_whole()
    copy_reaches_nothing()
    client(f"rehearsals end {kept['id']}")
    wait_until_removed()
    wait_running("/shop/web", 3)

with subtest("the migration that has passed is deployed"):
    mails = len(arrived(MAIL))
    client("apply -f own.toml --rehearse --test 'shop invoices'")
    assert shop.sql("SELECT DISTINCT customer FROM orders") == ["guest"] and len(arrived(MAIL)) == mails + 1
    nothing_got_out()
    wait_until_removed()

with subtest("production that changes during the rehearsal gets nothing of it"):
    migrate_with("ALTER TABLE orders ADD COLUMN IF NOT EXISTS note text")
    # The image has no /tmp.
    wait = "until test -e /go; do python3 -c pass; done"
    n1.succeed(f"systemd-run --unit=slow --remain-after-exit --working-directory=/root/shop drover apply -f own.toml --rehearse --test '{wait}'")
    n1.wait_until_succeeds("journalctl --unit=slow | grep -q 'testing in'", timeout=180)
    client("apps scale /shop/web=2")
    shop.run(f"drover exec {rehearsals()[0]['group']}/shop/web -- sh -c ': > /go'")
    n1.wait_until_succeeds("journalctl --unit=slow | grep -q 'production has changed since the rehearsal began'", timeout=SOON)
    assert "note" not in shop.sql("SELECT column_name FROM information_schema.columns WHERE table_name = 'orders'")
    wait_until_removed()

with subtest("a rehearsal whose client is killed expires, also under another leader"):
    n1.succeed("systemd-run --unit=killed --working-directory=/root/shop drover rehearse -f own.toml --keep 1h --test 'python3 -c \"import time; time.sleep(999)\"'")
    n1.wait_until_succeeds("journalctl --unit=killed | grep -q 'testing in'", timeout=180)
    n1.succeed("systemctl kill --signal=KILL killed")
    former = leader()
    former.succeed("systemctl stop droverd-master")
    wait_led_by_other(former)
    former.succeed("systemctl start droverd-master")
    wait_until_removed(timeout=240)
    t.assertEqual(rehearsals()[0]["why"], "its client has stopped")
    nothing_got_out()
