# nodes: masters=3 agents=4 vm=false bare=true images=true postgres=true exporter=true alone=true timeout=1200
"""Every command of docs/guide/tutorial.md, on machines with two CPUs and only the Debian package, has the exit code and the output that the
tutorial shows. The only change is that Pebble replaces Let's Encrypt. The shop has the default reservations of CPUs, and no delay of its checks.
It runs with HTTPS and backups after one command on each machine and at most four more, and no file is edited.
Through a migration that fails, a bad canary and a reboot, visitors lose no request, except orders while the database is down. Every confirmed
order is in the database, and each version is migrated once. After the loss of the database's machine, another one has all orders up to the
backup. After the loss of all machines, three with other names have these orders and the same certificate, and no problem is left."""

import contextlib
import re

from lab import host
from tutorial.internet import DIRECTORY, SHOP, Internet
from tutorial.reader import Reader, sections

first_machines, new_machines, outside = [n1, n2, n3], [n4, n5, n6], n7
nodes = first_machines + new_machines
agents[:] = first_machines
outside.give_disk("/mnt/backups", 256)
for node in nodes:
    node.give_disk(STORE, 1024)
    # Containers have no loop devices, so these are machines that need no volume file.
    node.give_disk(VOLUMES, 1024, is_xfs=True)
    node.share_disk("/mnt/backups", outside)
start_all()
offer_two_cpus(nodes)
internet = Internet(outside, nodes, MAKE_POSTGRES_IMAGE)
internet.start_authority()
internet.point(SHOP, n2)
n1.copy_from_host(str(host.REPO / "examples/shop"), "/root/shop")
reader = Reader(nodes)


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
    assert sorted(task["node"] for task in exporters) == [node.name for node in agents], exporters
    for task in exporters:
        assert "node_load1 " in outside.wait_until_succeeds(f"curl --silent --fail {task['node']}:{task['ports'][0]}/metrics", timeout=SOON)


def served_certificate():
    """Waits until every edge serves the shop over HTTPS. Returns the certificate, which must be the same on all."""
    curl = f"curl --silent --fail --output /dev/null --write-out '%{{certs}}' https://{SHOP}/ --connect-to"
    [certificate] = {outside.wait_until_succeeds(f"{curl} ::{edge.name}:", timeout=SOON) for edge in agents}
    assert "BEGIN CERTIFICATE" in certificate, certificate
    return certificate


def assert_short(steps, chosen, more):
    """Requires one command on each machine, and at most `more` others, besides those that only look. All are drover's, so none edits a file."""
    runs = [(name, step.command) for step in steps for name in step.machines if not step.command.startswith(("curl", "drover status"))]
    assert all(re.fullmatch(r"drover [^>|;&$`]+", command) for _, command in runs), runs
    assert [name for name, _ in runs[: len(chosen)]] == [machine.name for machine in chosen], runs
    assert len(runs) <= len(chosen) + more, runs


def database_downtime():
    """From the stop of the database until it accepts connections again, according to its own log."""
    node = machine_of(wait_running("/shop/db", 1)[0])
    lines = node.succeed("journalctl --quiet --output=short-unix DROVER_APP=/shop/db").splitlines()
    [stop] = [float(line.split()[0]) for line in lines if "received fast shutdown request" in line]
    [_, start] = [float(line.split()[0]) for line in lines if "ready to accept connections" in line]
    return stop, start


@contextlib.contextmanager
def section(name):
    """Follows the next section of the tutorial, and yields its steps. The body checks what the tutorial does not show."""
    heading, steps = next(tutorial)
    assert heading == name, heading
    with subtest(heading):
        for step in steps:
            if step.command == "systemctl reboot":
                # The lab must start a container again.
                database.reboot()
            elif step.command.startswith(("curl", "drover why", "drover nodes resume")):
                # These commands can be repeated, and a reader is slower than the edges, the leader and a boot.
                eventually(step.command, lambda: reader.follow(step), timeout=60)
            else:
                reader.follow(step)
        yield steps


page = (host.REPO / "docs/guide/tutorial.md").read_text()
assert page.count("--acme ") == 1
tutorial = sections(page.replace("--acme ", f"--acme-directory {DIRECTORY} --acme "))
FOUR_MIGRATIONS = "applied failed applied applied"

with section("The packages") as steps:
    assert [step.command.split()[:2] for step in steps] == [["apt", "install"]], steps

with section("A cluster") as for_cluster:
    wait_whole()
    offered = [node["resources"]["cpus"] for node in ask("GET", "/drover/v1/nodes")["nodes"]]
    assert max(offered) <= 2, offered
    assert all(node["hasReflinks"] for node in ask("GET", "/drover/v1/nodes")["nodes"])

with section("The shop") as for_shop:
    assert_short(for_cluster + for_shop, first_machines, more=4)
    n1.fail("grep -E 'cpus|delaySeconds' /root/shop/tutorial.toml")
    certificate = served_certificate()
    write_file(n4, "/root/recovery.key", n1.succeed("cat /root/recovery.key"))
    internet.start_visitors("https", first_machines)

with section("What runs"):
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

with section("A rehearsal"):
    unchanged(is_open(FOUR_MIGRATIONS, "welcome"), second)
    assert not lost_visits(internet.visits()), lost_visits(internet.visits())[:5]
    eventually("the copies are removed", lambda: all(one["state"] == "ended" for one in ask("GET", "/drover/v1/rehearsals")["rehearsals"]))
    assert not [text for text in internet.messages() if "rehearsal" in text], internet.messages()

database = machine_of(wait_running("/shop/db", 1)[0])
reader.call("database", database)

with section("A reboot"):
    wait_whole()
    has_exporters()
    served_certificate()
    boot = database.succeed("journalctl --boot --output=cat")
    assert boot.index("the network is set up") < boot.index("Starting droverd-haproxy"), "it accepts visitors too early"
    t.assertNotIn("[edge] has no effect", boot)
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

cut_power(database)
survivors = [node for node in first_machines if node is not database]
reader.call("survivor", survivors[0])
internet.point(SHOP, survivors[0])

with section("The loss of a machine"):
    assert machine_of(wait_running("/shop/db", 1)[0]) is not database
    missing = before_backup - set(sql("SELECT id FROM orders", survivors[0]))
    assert not missing, missing

for node in survivors:
    cut_power(node)
masters[:] = agents[:] = new_machines
internet.point(SHOP, n5)

with section("The loss of all machines") as steps:
    assert_short(steps[1:], new_machines, more=1)
    wait_whole()
    missing = before_backup - set(sql("SELECT id FROM orders", n4))
    assert not missing, missing
    t.assertEqual(served_certificate(), certificate)
    has_exporters()

    def has_no_problem():
        t.assertEqual(status()["warnings"], [])
        return True

    eventually("no problem is left", has_no_problem)

with section("Next steps"):
    assert next(tutorial, None) is None
