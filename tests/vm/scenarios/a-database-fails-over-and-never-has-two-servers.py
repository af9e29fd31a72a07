# nodes: masters=1 agents=3 vm=false images=true postgres=true xfs=true alone=true long=true nixos=true timeout=1200
"""PostgreSQL has `standby.failover` under pgbench. Its node is left with a hung agent, cut off, and destroyed. Each time orders resume with no
command, the balances agree, at most two rounds are lost, and systemd has stopped the old server before the new one starts."""

from tutorial.internet import START_POSTGRES

EVERY = 10
FAILOVER = 30

DATABASE = "postgres://shop:secret@db/shop?connect_timeout=2&tcp_user_timeout=10000&keepalives_idle=5"

STACK = f"""
[[apps]]
id = "/shop/db"
image = "{REGISTRY}/postgres"
mem = "256M"
cpus = 0.1
constraints = [["rack", "IS", "a"]]
env = {{ POSTGRES_USER = "shop", POSTGRES_PASSWORD = "secret" }}
volumes = [{{ name = "data", path = "/var/lib/postgresql/data" }}]
standby = {{ every = "{EVERY}s", failover = "{FAILOVER}s" }}

[[apps]]
id = "/shop/orders"
image = "{REGISTRY}/postgres"
cmd = 'while sleep 1; do pgbench --no-vacuum --client=2 --rate=20 --time=1200 "$DATABASE"; done'
cpus = 0.1
constraints = [["rack", "IS", "b"]]
env = {{ DATABASE = "{DATABASE}" }}
taskKillGracePeriodSeconds = 0
"""

# Without it, systemd would replace a hung agent after a minute.
NO_WATCHDOG = "/run/systemd/system/droverd-agent.service.d/no-watchdog.conf"

master = masters[0]
for agent in agents:
    agent.give_disk(VOLUMES, 1024, is_xfs=True)
bring_up_with_images()
push_postgres(START_POSTGRES)


def sql(statement: str) -> str:
    return master.succeed(f"drover exec /shop/orders -- psql -At {shlex.quote(DATABASE)} -c {shlex.quote(statement)}").strip()


def now() -> float:
    """All nodes have the clock of this machine."""
    return float(master.succeed("date +%s.%N"))


def last_order(before: float = 1e10) -> float:
    time = "extract(epoch FROM mtime)"
    return float(sql(f"SELECT coalesce(max({time}), 0) FROM pgbench_history WHERE {time} < {before}"))


def rounds() -> set:
    return {ask("GET", "/drover/v1/volumes/%2Fshop%2Fdb:data")["volume"]["standby"].get("at")}


def takes_orders() -> dict:
    """Waits for a new order, and then for a round that has it. Returns the server."""
    since = now()
    eventually("pgbench writes", lambda: last_order() > since, timeout=120)
    log.log(f"{pgbench_transactions(sql)} transactions")
    seen = rounds()
    for _ in range(2):
        seen |= eventually("a round is whole", lambda: rounds() - seen - {None}, timeout=120)
    [server] = running("/shop/db")
    return server


def unit_of(server: dict) -> str:
    return f"drover-{server['id']}.service"


def has_stopped(server: dict) -> bool:
    return machine_of(server).get_unit_property(unit_of(server), "ActiveState") in ("inactive", "failed")


def times_in_journal(server: dict) -> list[float]:
    """Of all that the server and systemd have written about its unit."""
    lines = machine_of(server).succeed(f"journalctl --quiet --output=short-unix --unit={shlex.quote(unit_of(server))}")
    return [float(line.split()[0]) for line in lines.splitlines() if line[:1].isdigit()]


def fails_over(old: dict, lost_at: float) -> dict:
    """Waits for the next server, and returns it."""
    [new] = eventually("another server runs", lambda: [task for task in running("/shop/db") if task["id"] != old["id"]], timeout=150)
    assert new["node"] != old["node"]
    started_at = times_in_journal(new)[0]
    assert started_at > lost_at + FAILOVER
    if machine_of(old).is_up():
        assert has_stopped(old) and times_in_journal(old)[-1] < started_at
    eventually("pgbench writes", lambda: last_order() > started_at, timeout=120)
    lost = lost_at - last_order(started_at)
    log.log(f"the next server started after {started_at - lost_at:.0f} s, without the last {lost:.1f} s before the loss")
    pgbench_transactions(sql)
    assert lost <= 2 * EVERY
    assert f"/shop/db:0 has failed over from {old['node']}" in problems("failed_over")
    return new


def keeps_its_copy(machine, directory: str, server: dict) -> None:
    wait_node(machine, "up")
    assert takes_orders()["id"] == server["id"], "drover has failed back"
    copies = ask("GET", "/drover/v1/volumes?copies=true&state=superseded")["volumes"]
    assert directory in [f"{VOLUMES}/{copy['directory']}" for copy in copies]
    machine.succeed(f"test -e {directory}/PG_VERSION")
    assert not task_units(machine) and "droverd-lease" not in machine.succeed("systemctl list-units --all --plain")


write_file(master, "/root/stack.toml", STACK)
assert "it stops when its node reaches no leader for 30 s" in master.execute("drover plan -f /root/stack.toml 2>&1")[1]
apply_file(STACK, "--timeout 3min")
master.wait_until_succeeds(f"drover exec /shop/orders -- pgbench --initialize --quiet {shlex.quote(DATABASE)}", timeout=SOON)
server = takes_orders()

with subtest("restarts of the agent, of the master and of systemd stop nothing"):
    home, before, until = machine_of(server), invocations([server]), now() + FAILOVER
    write_file(home, NO_WATCHDOG, "[Service]\nWatchdogSec=0\n")
    home.succeed("systemctl daemon-reexec", "systemctl restart droverd-agent", "systemctl kill --signal=KILL droverd-agent")
    master.succeed("systemctl restart droverd-master")
    eventually("orders outlast the first lease", lambda: last_order() > until + 2, timeout=120)
    assert invocations([takes_orders()]) == before

with subtest("without a leader it stops, and then starts again on its node"):
    least = pgbench_transactions(sql)
    master.succeed("systemctl stop droverd-master")
    eventually("the server has stopped", lambda: has_stopped(server), timeout=FAILOVER + 15)
    master.succeed("systemctl start droverd-master")
    old, server = server, takes_orders()
    assert server["id"] != old["id"] and server["node"] == old["node"] and pgbench_transactions(sql) > least
    assert not problems("failed_over")

with subtest("its agent hangs"):
    (home, directory), lost_at = place_of("/shop/db:data"), now()
    pid = home.get_unit_property("droverd-agent.service", "MainPID")
    home.succeed(f"kill -STOP {pid}")
    wait_node(home, "unreachable")
    why = master.execute("drover why /shop/db")[1]
    assert "fails over in" in why and "if it is lost, start the instance" not in why, why
    # The server still runs, and the failover would lose what it confirms now.
    eventually("its clients are disconnected", lambda: any("aborted" in line for line in journal(agents[1], "DROVER_APP=/shop/orders", f"--since=@{lost_at}")))
    assert not has_stopped(server)
    server = fails_over(server, lost_at)
    assert home.get_unit_property("droverd-agent.service", "MainPID") == pid
    home.succeed(f"kill -CONT {pid}")
    keeps_its_copy(home, directory, server)

with subtest("its node is cut off"):
    (home, directory), lost_at = place_of("/shop/db:data"), now()
    home.block()
    server = fails_over(server, lost_at)
    home.unblock()
    keeps_its_copy(home, directory, server)

with subtest("its node is destroyed"):
    home, lost_at = machine_of(server), now()
    cut_power(home)
    home.replace()
    fails_over(server, lost_at)
