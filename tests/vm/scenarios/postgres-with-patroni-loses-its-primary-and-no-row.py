# nodes: masters=1 agents=4 vm=false images=true alone=true long=true systemd=257 timeout=900
"""examples/postgres-ha runs with Debian's programs: three etcd instances form a cluster from their names. The primary's node is destroyed
under writes. They resume within 45 seconds without a command, and no acknowledged row is lost."""

from lab import host

EXAMPLE = (host.REPO / "examples/postgres-ha/postgres-ha.toml").read_text()
[DATABASE] = [word for word in EXAMPLE.split() if word.startswith("postgres://")]
front = agents[-1]

# It prints each row after its commit.
WRITE = """
while sleep 0.5; do
    { echo "create table if not exists orders (id uuid default gen_random_uuid());"
      while sleep 0.05; do echo "insert into orders default values returning 'committed ' || id || ' ' || inet_server_addr();" || exit; done
    } | psql -qAt -v ON_ERROR_STOP=1 "$DATABASE"
done
"""

WEB = f"""
[[apps]]
id = "/shop/web"
image = "{REGISTRY}/patroni"
cmd = {json.dumps(WRITE)}
constraints = [["hostname", "IS", "{front.name}"]]
env = {{ DATABASE = "{DATABASE}", PGPASSWORD = {{ secret = "db-password" }} }}
"""


def committed():
    """The server that has acknowledged each row."""
    return dict(line.split()[1:] for line in journal(front, "DROVER_APP=/shop/web") if line.startswith("committed "))


def sql(query):
    return drover_on(masters[0], f'exec /shop/web -- psql -qAt "{DATABASE}" -c "{query}"')[0].split()


bring_up_with_images(megabytes=1024)
push_debian("patroni")

with subtest("the example runs on three nodes, and an app on the fourth writes"):
    for secret in ("db-password", "replication-password"):
        drover_on(masters[0], f"secrets generate /shop/{secret}")
    drover_on(masters[0], f"nodes cordon {front.name}")
    apply_file(EXAMPLE.replace("registry.example.org", REGISTRY), "--timeout 8min")
    drover_on(masters[0], f"nodes resume {front.name}")
    apply_file(WEB)
    eventually("the app writes", lambda: len(committed()) > 50)
    assert sql("select sync_state from pg_stat_replication order by 1") == ["async", "sync"]

with subtest("the primary's node is destroyed"):
    [address] = sql("select inet_server_addr()")
    [primary] = [task for task in running("/shop/db") if drover_on(masters[0], f"exec {task['id']} -- hostname -i")[0].strip() == address]
    assert set(committed().values()) == {f"{address}/32"}
    lost_at = time.monotonic()
    machine_of(primary).crash()
    eventually("another server acknowledges writes", lambda: len(set(committed().values())) > 1, timeout=45)
    seconds, rows = time.monotonic() - lost_at, set(committed())
    assert rows <= set(sql("select id from orders"))
    print(f"writes resumed after {seconds:.1f} s, with all {len(rows)} acknowledged rows")
