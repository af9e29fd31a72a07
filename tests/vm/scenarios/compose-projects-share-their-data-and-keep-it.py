# nodes: masters=1 agents=2 vm=false images=true restic=true alone=true long=true timeout=1500
"""The Compose projects of tests/vm/projects run with Debian's nginx, PHP, SQLite and Redis. Services that share data stay apps of their own
on one node. The data survives a restart, a move and a restore, and the end of the sidecars that 0.1.0 made of such services."""

import contextlib
import re

from lab.host import REPO

AGENT_SETTINGS = AGENT_SETTINGS.replace("[tasks]\n", '[tasks]\nwritable_volumes."/seed" = ["/srv/media"]\n')
AGENT_SETTINGS = re.sub(r"(?m)^ports = .*", "", AGENT_SETTINGS)
IMAGE = f"{REGISTRY}/php"
ROUNDS = ["first", "restarted", "moved"]

MAKE_DATABASES = """
import os, sqlite3
for path, size in [("app.db", 1), ("small/app.db", 1), ("small/hidden", 1), ("large/app.db", 3 << 20)]:
    os.makedirs(os.path.dirname(path) or ".", exist_ok=True)
    sqlite3.connect(path).executescript(f"CREATE TABLE rows AS SELECT 'brought' AS text; CREATE TABLE ballast AS SELECT zeroblob({size})")
"""


def client(arguments, code=0):
    status, out = n1.execute(f"cd /root/projects && IMAGE={IMAGE} drover {arguments} 2>&1 < /dev/null")
    assert status == code, (arguments, status, out)
    return out


def apply(name):
    return client(f"apply -f {name}/compose.yaml --timeout 3min")


def run(app, command):
    return drover_on(n1, f"exec {running(app)[0]['id']} -- sh -c {shlex.quote(command)} < /dev/null")[0].split()


@contextlib.contextmanager
def project(name, title):
    with subtest(title):
        apply(name)
        yield
        client(f"plan -f {name}/compose.yaml")
        client(f"apps delete /{name}/ --yes")


def rounds(volume, apps):
    """Yields the rounds so far: now, after a restart of the apps, and after a move of the volume with them."""
    counts = {app: len(running(app)) for app in apps}

    def node():
        [only] = {task["node"] for app, count in counts.items() for task in wait_running(app, count, timeout=180)}
        return only

    first = node()
    yield ROUNDS[:1]
    for app in apps:
        client(f"apps restart {app}")
    assert node() == first
    yield ROUNDS[:2]
    client(f"volumes move {volume}")
    assert node() != first
    yield ROUNDS


def add_row(app, database, text):
    return run(app, f"sqlite3 {database} \"INSERT INTO rows VALUES ('{text}'); SELECT text FROM rows\"")


n1.give_disk("/mnt/backups", 128)
for agent in agents:
    # The root of a node is an overlay, which has no id-mapped mounts.
    agent.give_disk(VOLUMES, 256)
    agent.give_disk("/srv", 16)
    agent.share_disk("/mnt/backups", n1)
bring_up_with_images(megabytes=1024)
push_debian("php")
n1.copy_from_host(str(REPO / "tests/vm/projects"), "/root/projects")
n1.succeed(f"cd /root/projects/notes && python3 -c {shlex.quote(MAKE_DATABASES)}")
client(f"images pull {IMAGE}")

with project("site", "nginx before PHP, on files that follow the project"):

    def visit(path):
        return n1.wait_until_succeeds(f"curl --silent --fail {running('/site/nginx')[0]['node']}:8080/{path}", timeout=SOON).split()

    n1.succeed("echo two > /root/projects/site/html/version.txt")
    apply("site")
    for so_far in rounds("/site/php:dir.html", ["/site/php", "/site/nginx"]):
        visit(f"post.php?text={so_far[-1]}")
        t.assertEqual(visit("posts.txt") + visit("version.txt"), [*so_far, "two"])

with project("seed", "a seed step runs once, and a path of the node keeps its services together"):
    eventually("the step has run", lambda: run("/seed/app", "cat /data/rows"))
    for _ in rounds("/seed/app:data", ["/seed/app"]):
        t.assertEqual(run("/seed/app", "cat /data/rows"), ["seeded"])
    t.assertEqual(run("/seed/reader", "cat /media/file"), ["picture"])
    assert "cannot be moved" in client("volumes move /seed/writer:at.srv-media", 1)

with project("migration", "a migration makes the database that its app waits for"):
    for so_far in rounds("/migration/app:db", ["/migration/app"]):
        t.assertEqual(add_row("/migration/app", "/db/app.db", so_far[-1]), so_far)

with project("notes", "databases beside the Compose file are writable, and no later apply replaces them"):
    for so_far in rounds("/notes/app:dir.small", ["/notes/app"]):
        for directory in ["tmp", "small", "large"]:
            t.assertEqual(add_row("/notes/app", f"/{directory}/app.db", so_far[-1]), ["brought", *so_far])
        n1.succeed(f"cd /root/projects/notes && echo {so_far[-1]} | tee app.db small/app.db large/new")
        assert "/notes/app:/small/app.db" in client("apply -f notes/compose.yaml", 1)
        client("apply -f notes/compose.yaml --keep-file / --timeout 3min")

with project("queue", "two servers with the same scripts keep their names"):
    for so_far in rounds("/queue/queue:data", ["/queue/queue", "/queue/cache"]):
        eventually("both respond", lambda: run("/queue/client", "redis-cli -h queue llen jobs && redis-cli -h cache ping && redis-cli -h memory llen jobs")[2] == "0")
        t.assertEqual(run("/queue/client", f"redis-cli -h queue rpush jobs {so_far[-1]} && redis-cli -h queue lrange jobs 0 -1")[1:], so_far)

with subtest("a sidecar of 0.1.0 becomes an app with all its data, and never runs twice"):
    n1.succeed(f"sed -i 's|IMAGE|{IMAGE}|' /root/projects/merged/released.toml")
    client("apply --owner merged -f merged/released.toml")
    eventually("the sidecar has written", lambda: run("/merged/web", "cat /conf/log"))
    assert "/merged/web stops before" in apply("merged")
    t.assertEqual(run("/merged/store", "cat /data/log /cache/log /conf/log /conf/app.ini"), ["start"] * 6 + ["setting"])
    client("plan -f merged/compose.yaml")

with subtest("a move waits for a migration"):
    write_file(n1, "/root/projects/slow.yaml", "services: {migrate: {command: sh -c 'touch /db/begin; sleep 10; touch /db/end'}}")
    client("apply -f migration/compose.yaml -f slow.yaml --no-block")
    machine, directory = place_of("/migration/app:db")
    machine.wait_until_succeeds(f"test -e {directory}/begin", timeout=SOON)
    client("volumes move /migration/app:db")
    wait_running("/migration/app", 1)
    run("/migration/app", "test -e /db/end")
    client("apps delete /migration/ --yes")

with subtest("a service that waits for the owner stops sharing its volume"):
    write_file(n1, "/root/projects/less.yaml", "services: {migrate: {command: 'true'}, more: {image: $IMAGE, command: sleep 1d, depends_on: [app]}}")
    write_file(n1, "/root/projects/more.yaml", "services: {more: {volumes: ['db:/db']}}")
    write_file(n1, "/root/projects/none.yaml", "services: {migrate: {volumes: !reset []}}")
    for last in ["more", "none"]:
        client(f"apply -f migration/compose.yaml -f less.yaml -f {last}.yaml --timeout 3min")
    t.assertEqual(add_row("/migration/app", "/db/app.db", "alone"), [*ROUNDS, "alone"])
    client("apps delete /merged/ --yes")
    client("apps delete /migration/ --yes")

with project("office", "a web server, workers and a scheduler on one volume, which is backed up and restored under them"):

    def wait_for_more(before):
        eventually("more jobs are done", lambda: set(run("/office/web", "cd /data && ls *.done")) > before)
        return set(run("/office/web", "cd /data && ls *.done"))

    done, logged = set(), 0
    for _ in rounds("/office/web:data", ["/office/web", "/office/worker", "/office/scheduler"]):
        done = wait_for_more(wait_for_more(done))
        before, logged = logged, len(run("/office/scheduler", "cat /jobs/logs/log"))
        assert logged > before and run("/office/web", "ls /data/logs") == []
    client("backups init /mnt/backups")
    client("backups create /office/web")
    run("/office/web", "rm /data/*.done")
    client("backups restore /office/web --yes")
    wait_running("/office/web", 1, timeout=180)
    wait_for_more(wait_for_more(done))
