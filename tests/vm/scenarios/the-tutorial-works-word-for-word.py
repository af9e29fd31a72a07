# nodes: masters=3 agents=1 vm=false bare=true images=true postgres=true exporter=true alone=true timeout=1200
"""Every command of docs/guide/tutorial.md, used unchanged on three machines with two CPUs and only the Debian package, has the exit code and
the output that the tutorial shows. The shop has the default reservations of CPUs, and no delay of its checks.
Through a migration that fails, a bad canary and a reboot of every machine, visitors lose no request, except orders
while the database is down. Every confirmed order is in the database, and each version is migrated once. After the loss of the database's
machine, another one has all orders up to the backup."""

import contextlib

from lab import host
from lab.host import LabError
from tutorial.internet import Internet
from tutorial.reader import Reader, sections

# n4 is not part of the cluster.
agents[:] = masters
n4.give_disk("/mnt/backups", 256)
for node in masters:
    node.give_disk(STORE, 1024)
    node.share_disk("/mnt/backups", n4)
start_all()
offer_two_cpus(masters)
internet = Internet(n4, masters, MAKE_POSTGRES_IMAGE)
n1.copy_from_host(str(host.REPO / "examples/shop"), "/root/shop")
reader = Reader(masters)


def sql(statement, machine=n1):
    return machine.succeed(f"drover exec /shop/db -- psql -U shop -At -c {shlex.quote(statement)}").split()


def confirmed_orders():
    return [visit["said"] for visit in internet.visits() if visit["method"] == "POST" and visit["status"] == 200]


def is_open(migrations, greeting):
    """Waits for more orders, and checks the data. Returns the instances of the web app."""
    web = wait_running("/shop/web", 3)
    before, now = len(confirmed_orders()), time.time()
    eventually("visitors order", lambda: len(confirmed_orders()) > before + 10)
    assert {visit["said"] for visit in internet.visits() if visit["method"] == "GET" and visit["at"] > now} == {greeting}
    confirmed = confirmed_orders()
    missing = set(confirmed) - set(sql("SELECT id FROM orders"))
    assert not missing and len(set(confirmed)) == len(confirmed), missing
    t.assertEqual(sql("SELECT result FROM migrations ORDER BY id"), migrations.split())
    return invocations(web)


def has_exporters():
    exporters = wait_running("/node-exporter", 3)
    assert sorted(task["node"] for task in exporters) == ["n1", "n2", "n3"], exporters
    for task in exporters:
        assert "node_load1 " in n4.wait_until_succeeds(f"curl --silent --fail {task['node']}:{task['ports'][0]}/metrics", timeout=SOON)


def boot_ids():
    return {node.succeed("cat /proc/sys/kernel/random/boot_id") for node in masters}


def wait_for_reboots():
    def has_finished():
        for node in masters:
            node.start_again_if_asked()
        for node in masters:
            with contextlib.suppress(LabError):
                status, response = request(node, "GET", "/drover/v1/upgrade")
                if status == 200:
                    return response["upgrade"]["state"] != "running"

    eventually("the upgrade has finished", has_finished, timeout=600)


def database_downtime():
    """From the stop of the database until it accepts connections again, according to its own log."""
    node = machine_of(wait_running("/shop/db", 1)[0])
    lines = node.succeed("journalctl --quiet --output=short-unix DROVER_APP=/shop/db").splitlines()
    [stop] = [float(line.split()[0]) for line in lines if "received fast shutdown request" in line]
    [_, start] = [float(line.split()[0]) for line in lines if "ready to accept connections" in line]
    return stop, start


@contextlib.contextmanager
def section(name):
    """Follows the next section of the tutorial. The body checks what the tutorial does not show."""
    heading, steps = next(tutorial)
    assert heading == name, heading
    with subtest(heading):
        for step in steps:
            if step.command.startswith(("curl", "drover why")):
                # These commands can be repeated, and a reader is slower than the edges and the leader.
                eventually(step.command, lambda: reader.follow(step), timeout=60)
            else:
                reader.follow(step)
            if "--detach" in step.command:
                wait_for_reboots()
        yield


tutorial = sections((host.REPO / "docs/guide/tutorial.md").read_text())
FOUR_MIGRATIONS = "applied failed applied applied"

with section("A cluster"):
    wait_whole()
    offered = [node["resources"]["cpus"] for node in ask("GET", "/drover/v1/nodes")["nodes"]]
    assert max(offered) <= 2, offered

with section("The shop"):
    n1.fail("grep -E 'cpus|delaySeconds' /root/shop/tutorial.toml")
    for node in masters:
        n4.wait_until_succeeds(f"curl --silent --fail --header 'Host: shop.example.org' {node.name}", timeout=SOON)
    internet.start_visitors()
    has_exporters()
    first = is_open("applied", "hello")

with section("A migration that fails"):
    unchanged(is_open("applied failed", "hello"), first)

with section("A new version"):
    second = is_open("applied failed applied", "welcome")
    assert not second.keys() & first.keys(), second
    assert sql("SELECT count(note) FROM orders") == ["0"]

with section("A bad canary"):
    unchanged(is_open(FOUR_MIGRATIONS, "welcome"), second)
    eventually("the chat has the rollback", lambda: any("/shop/web" in text and "rolled back" in text for text in internet.messages()))

with section("A shell"):
    assert n1.succeed("echo 'echo $DATABASE' | drover exec /shop/web") == "postgres://shop@db:5432/shop\n"
    assert not lost_visits(internet.visits()), lost_visits(internet.visits())[:5]
    boots = boot_ids()

with section("An upgrade of every machine"):
    assert not boot_ids() & boots
    wait_whole()
    for node in masters:
        boot = node.succeed("journalctl --boot --output=cat")
        assert boot.index("the network is set up") < boot.index("Starting droverd-haproxy"), f"{node.name} accepts visitors too early"
    has_exporters()
    is_open(FOUR_MIGRATIONS, "welcome")
    before_backup = set(confirmed_orders())

with section("Backups"):
    assert generations("/shop/db") and generations("@masters")

with subtest("only orders are lost, and only while the database is down"):
    internet.stop_visitors()
    visits, (stop, start) = internet.visits(), database_downtime()
    lost = lost_visits(visits)
    log.info(f"{len(visits)} requests, {len(lost)} lost; the database was down for {start - stop:.1f} s")
    # Its name leads to the database until shortly before its stop, and again after its next health check.
    meanwhile = [visit for visit in lost if stop - 2 < visit["until"] and visit["at"] < start + 10]
    others = [visit for visit in lost if visit not in meanwhile or not visit["said"].startswith("no database")]
    assert not others, (len(others), stop, start, others[:20])

destroyed = machine_of(wait_running("/shop/db", 1)[0])
cut_power(destroyed)
survivor = [node for node in masters if node is not destroyed][0]
reader.call("survivor", survivor)

with section("The loss of a machine"):
    assert machine_of(wait_running("/shop/db", 1)[0]) is not destroyed
    missing = before_backup - set(sql("SELECT id FROM orders", survivor))
    assert not missing, missing

with section("Next steps"):
    assert next(tutorial, None) is None
