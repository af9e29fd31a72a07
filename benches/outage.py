"""How long a redeploy of the shop's database interrupts a writing client, compared with `systemctl restart` of the same PostgreSQL.

The app is that of examples/shop, with an image of Debian's PostgreSQL. The plain unit runs the same script and programs on the same node.
Each has a client on another node, which connects for every row as the shop does. That node is no edge, so it learns of changes last.
"""

import itertools
import json
import statistics
import time
import tomllib
from collections.abc import Callable
from typing import Any

import cluster
from lab import host
from lab.enclosure import Enclosure
from lab.machine import Machine
from report import Ratio, Report, Table, number, spread
from tutorial.internet import START_POSTGRES

ROUNDS = 7
# By how much the redeploy may take longer.
ALLOWED_SECONDS = 1.5
PACKAGES = ("postgresql",)
SHOP = host.REPO / "examples/shop"
PASSWORD = "bench"
PLAIN_DISK = "/srv/plain"
# The rows that a client writes before and after each interruption.
STEADY_ROWS = 30

# A row has the time of its request, because PostgreSQL would use the number of a lost row again.
CLIENT = """
import time, shop

while True:
    try:
        row = shop.query(f"INSERT INTO written VALUES ({time.time_ns()}) RETURNING id")
        print("acknowledged", row, time.time(), flush=True)
    except OSError as error:
        print(error, flush=True)
    time.sleep(0.05)
"""


def prepare() -> list[Any]:
    return cluster.hold_roots(has_images=True, packages=PACKAGES)


def measure(enclosure: Enclosure) -> Report:
    nodes = cluster.Cluster(enclosure, 3, 2, has_images=True, packages=PACKAGES, disks=("/var/lib/droverd/volumes", PLAIN_DISK))
    story, master = nodes.story, nodes.masters[0]
    story.push_postgres(START_POSTGRES)
    master.succeed(f"printf {PASSWORD} | drover secrets set /shop/db-password")
    deploy_database(nodes)
    server = story.machine_of(story.wait_running("/shop/db", 1)[0])
    start_plain(nodes, server)
    [other] = [agent for agent in nodes.agents if agent is not server]
    of_app = Client(nodes, other, "db", lambda sql: master.succeed(f"drover exec /shop/db -- psql -U shop -At -c '{sql}'"))
    of_unit = Client(nodes, other, server.address, lambda sql: server.succeed(f"psql -h 127.0.0.1 -U shop -At -c '{sql}'"))
    redeploys, restarts = [], []
    for _ in range(ROUNDS):
        redeploys.append(of_app.interruption(lambda: deploy_database(nodes)))
        restarts.append(of_unit.interruption(lambda: server.succeed("systemctl restart plain.service")))
    more = [redeploy - restart for redeploy, restart in zip(redeploys, restarts, strict=True)]
    table = Table("Longest time between two acknowledged rows, in seconds", ["rounds", "`drover apply`", "`systemctl restart`", "difference"])
    table.add(ROUNDS, spread(redeploys), spread(restarts), spread(more))
    meaning = f"how much longer a redeploy interrupts a database's client than `systemctl restart`, divided by {ALLOWED_SECONDS} s"
    ratio = Ratio("outage", statistics.median(more) / ALLOWED_SECONDS, 1, meaning, at_most=True, result=f"{number(statistics.median(more))} s")
    return Report("outage", [ratio], [table], [f"The databases have all {of_app.check_rows() + of_unit.check_rows()} acknowledged rows."])


class Client:
    """A task on `machine` that writes to the database at `address`. `sql` runs a statement there, and returns its output."""

    def __init__(self, nodes: cluster.Cluster, machine: Machine, address: str, sql: Callable[[str], str]) -> None:
        self._story, self._machine, self._sql = nodes.story, machine, sql
        self._app = f"/shop/client-{address.replace('.', '-')}"
        sql("CREATE TABLE written (id bigint)")
        definition = {
            "id": self._app,
            "args": ["python3", "-c", CLIENT],
            "network": "cluster",
            "constraints": [["hostname", "IS", machine.name]],
            "env": {"DATABASE": f"postgres://shop@{address}/shop"},
            "files": [
                {"path": "shop.py", "text": (SHOP / "shop.py").read_text()},
                {"path": "/run/secrets/db", "secret": "/shop/db-password"},
            ],
        }
        apply(nodes, definition)

    def interruption(self, restart: Callable[[], object]) -> float:
        """The longest time without an acknowledgement around `restart`, in seconds."""
        before = self._sql("SELECT pg_postmaster_start_time()")
        since = self._wait_for_rows()
        restart()
        until = self._wait_for_rows()
        if self._sql("SELECT pg_postmaster_start_time()") == before:
            raise host.LabError(f"the database of {self._app} was not restarted")
        times = [at for at in self._acknowledged().values() if since <= at <= until]
        return max(later - earlier for earlier, later in itertools.pairwise(times))

    def check_rows(self) -> int:
        """Requires that the database has every acknowledged row. Returns their number."""
        acknowledged = self._acknowledged()
        if lost := acknowledged.keys() - self._sql("SELECT id FROM written").split():
            raise host.LabError(f"{len(lost)} acknowledged rows of {self._app} are lost: {sorted(lost)[:10]}")
        return len(acknowledged)

    def _wait_for_rows(self) -> float:
        """Returns the time of the last one."""
        now = time.time()
        self._story.eventually(f"{self._app} writes", lambda: sum(at > now for at in self._acknowledged().values()) >= STEADY_ROWS)
        return max(self._acknowledged().values())

    def _acknowledged(self) -> dict[str, float]:
        """The rows, with the time of their acknowledgement."""
        lines = [line.split() for line in self._story.journal(self._machine, f"DROVER_APP={self._app}")]
        return {words[1]: float(words[2]) for words in lines if words[0] == "acknowledged"}


def deploy_database(nodes: cluster.Cluster) -> None:
    """Each call makes a new version."""
    [database] = [app for app in tomllib.loads((SHOP / "tutorial.toml").read_text())["apps"] if app["id"] == "/shop/db"]
    env = {**database["env"], "DEPLOYED_AT": str(time.time())}
    apply(nodes, {**database, "image": f"{nodes.story.REGISTRY}/postgres", "env": env, "notify": []})


def apply(nodes: cluster.Cluster, app: dict[str, Any]) -> None:
    nodes.story.write_file(nodes.masters[0], "/root/app.json", json.dumps({"apps": [app]}))
    nodes.masters[0].succeed("drover apply -f /root/app.json")


def start_plain(nodes: cluster.Cluster, server: Machine) -> None:
    """It has the stop signal of the image."""
    nodes.story.write_file(server, "/start", START_POSTGRES)
    server.succeed(
        f"install -d -o postgres -m 700 {PLAIN_DISK}/data",
        "systemd-run --unit=plain --uid=postgres --property=KillSignal=SIGINT --property=KillMode=mixed "
        f"--setenv=PGDATA={PLAIN_DISK}/data --setenv=POSTGRES_USER=shop --setenv=POSTGRES_PASSWORD={PASSWORD} "
        "--setenv=PATH=$(echo /usr/lib/postgresql/*/bin):/usr/bin sh -e /start",
    )
    server.wait_until_succeeds("pg_isready -h 127.0.0.1 -U shop", timeout=120)
