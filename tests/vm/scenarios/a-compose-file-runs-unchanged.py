# nodes: masters=1 agents=3 vm=false images=true postgres=true alone=true long=true timeout=900
"""examples/compose, with a web app, PostgreSQL, a migration and a volume, runs as it is. A migration that fails replaces nothing, an update
loses no request, and the shop survives the loss of a node of the web app. Every confirmed order is in the database."""

from lab import host
from tutorial.internet import Internet

[master] = masters
for node in agents:
    node.give_disk(STORE, 1024)
start_all()
internet = Internet(master, agents, MAKE_POSTGRES_IMAGE)
for example in ["shop", "compose"]:
    master.copy_from_host(str(host.REPO / "examples" / example), f"/root/{example}")


def compose(command, code=0):
    status, out = master.execute(f"DB_PASSWORD=s3cret drover --addr {ADDRESSES} {command} -f /root/compose/compose.yaml 2>&1")
    assert status == code, (status, out)
    return out


def sql(statement):
    return drover_on(master, f"exec /shop/shop-db -- psql -U shop -At -c {shlex.quote(statement)} < /dev/null")[0].split()


def confirmed_orders():
    return [visit["said"] for visit in internet.visits() if visit["method"] == "POST" and visit["status"] == 200]


def is_open(migrations, greeting):
    """Waits for more orders, and checks the data. Returns the instances of the web app."""
    web = wait_running("/shop/web", 2, timeout=180)
    before, now = len(confirmed_orders()), time.time()
    eventually("visitors order", lambda: len(confirmed_orders()) > before + 10)
    assert {visit["said"] for visit in internet.visits() if visit["method"] == "GET" and visit["at"] > now} == {greeting}
    confirmed = confirmed_orders()
    assert set(confirmed) <= set(sql("SELECT id FROM orders")) and len(set(confirmed)) == len(confirmed)
    t.assertEqual(sql("SELECT result FROM migrations ORDER BY id"), migrations.split())
    return web


bring_up_cluster()
make_edges(agents)

with subtest("a plan changes nothing, and the file runs"):
    plan = compose("plan", 1)
    assert all(f"app /shop/{name}" in plan for name in ["shop-db", "migrate", "web"]), plan
    assert ask("GET", "/drover/v1/secrets")["secrets"] == []
    compose("apply")
    [db] = wait_running("/shop/shop-db", 1)
    database = machine_of(db)
    for node in agents:
        master.wait_until_succeeds(f"curl --silent --fail --header 'Host: shop.example.org' {node.name}", timeout=SOON)
    internet.start_visitors()
    first = invocations(is_open("applied", "hello"))

with subtest("the same file changes nothing"):
    compose("plan")
    compose("apply")
    unchanged(invocations(is_open("applied", "hello")), first)

with subtest("a migration that fails replaces no instance"):
    master.succeed("echo 'ALTER TABLE oders ADD COLUMN IF NOT EXISTS note text;' >> /root/shop/schema.sql")
    out = compose("apply", 6)
    assert 'relation "oders" does not exist' in out, out
    unchanged(invocations(is_open("applied failed", "hello")), first)
    plan = compose("plan", 1)
    assert all(f"update app /shop/{name}" in plan and "its failed rollout" not in plan for name in ["migrate", "web"]), plan

with subtest("the database keeps running if its new image cannot be pulled"):
    master.succeed("sed -i s/postgres:17/postgres:71/ /root/compose/compose.yaml")
    out = compose("apply", 1)
    assert "postgres:71 was not pulled" in out, out
    master.succeed("sed -i s/postgres:71/postgres:17/ /root/compose/compose.yaml")
    assert "unchanged app /shop/shop-db" in compose("plan", 1)
    assert ids(running("/shop/shop-db")) == [db["id"]]

with subtest("an update loses no request"):
    master.succeed("sed -i s/oders/orders/ /root/shop/schema.sql && sed -i s/hello/welcome/ /root/shop/shop.ini")
    compose("apply")
    web = is_open("applied failed applied", "welcome")
    assert not set(ids(web)) & first.keys(), web
    assert sql("SELECT count(note) FROM orders") == ["0"]
    assert not lost_visits(internet.visits()), lost_visits(internet.visits())[:5]

with subtest("a node of the web app loses power"):
    lost = next(machine_of(task) for task in web if machine_of(task) != database)
    cut_power(lost)
    eventually("two instances run elsewhere", lambda: sum(task["node"] != lost.name for task in running("/shop/web")) == 2, timeout=180)
    is_open("applied failed applied", "welcome")
    assert ids(running("/shop/shop-db")) == [db["id"]]
    internet.stop_visitors()

with subtest("a volume does not go to a renamed service without its data"):
    master.succeed("sed -i s/shop_db/renamed/ /root/compose/compose.yaml")
    out = compose("apply", 2)
    assert "/shop/renamed:data would be empty" in out, out
    assert ids(running("/shop/shop-db")) == [db["id"]]
