"""A company's work during the faults: examples/shop with visitors, backups, rollouts, failovers, rollbacks with data and rehearsals,
a system with a database, and a rotation of keys.

One more machine, which has no faults, plays the internet and keeps the backups.
"""

import json
import random
import time
from collections import Counter
from math import inf
from typing import Any

import diary
import losses
import rehearser
from cluster import Cluster
from custody import DATABASE, Custody
from history import History
from lab.host import REPO
from lineage import Reading, Write
from nemesis import Nemesis
from registers import Client
from rewinds import STANDBY
from tutorial.internet import ACME, REGISTRY, SHOP, Internet, copy_shop

TAGS = ("42", "43")
SYSTEM = "/office/db"
# When both apps have failed over, so many usual storms follow each loss.
ROUNDS_BETWEEN_LOSSES = 2
# By then, the leader has marked a lost node unreachable.
UNREACHABLE_SECONDS = 10
# A rollback discards orders, whose loss for another reason would then not be seen. So most rounds have none.
ROLLBACK_SECONDS = 180
# The changes of examples/shop/shop.toml. A rehearsal waits for one interval of the health check.
FASTER = {
    'every = "1min", failover = "2min"': f'every = "{STANDBY["every"]}", failover = "{STANDBY["failover"]}"',
    '"/health", port = 8000': '"/health", port = 8000, intervalSeconds = 5, timeoutSeconds = 5',
}


class Shopkeeper(Client):
    """Starts backups, rollouts and rollbacks with data. A rollout in progress rejects the next."""

    pause = (10.0, 40.0)

    def __init__(self, shop: "Shop", *rest: Any) -> None:
        super().__init__(*rest)
        self._shop, self._rollback_at = shop, 0.0

    def step(self) -> None:
        if time.time() < self._shop.unchanged_until:
            return
        if self.history.now() > self._rollback_at and self._roll_back():
            self._rollback_at = self.history.now() + ROLLBACK_SECONDS
            return
        container = {"type": "DOCKER", "docker": {"image": f"{REGISTRY}/shop:{self.chance.choice(TAGS)}"}}
        requests = {"backup": ("POST", "/drover/v1/backups/create", {}), "rollout": ("PUT", "/v2/apps/shop/web", {"container": container})}
        op = self.chance.choice(sorted(requests))
        with self.history.operation(self.name, op, key="shop") as record:
            self.send(record, *requests[op])

    def _roll_back(self) -> bool:
        """Sends the requests of `drover apps rollback --with-data`. Returns whether the data may have returned."""
        path = "/drover/v1/rollbacks/shop/web"
        status, plan = self.send({}, "POST", path, {"dryRun": True})
        if status != 200:
            return False
        data = self.chance.choice([plan["data"], *plan.get("others", [])])
        with self.history.operation(self.name, "rollback", key="shop", data=data) as record:
            self.send(record, "POST", path, {"data": data["id"]})
        return bool(record["outcome"] != "fail")


class Shop:
    def __init__(self, cluster: Cluster, seed: int) -> None:
        """Starts and configures the machines, before they become a cluster."""
        self.cluster, words, [outside] = cluster, cluster.words, cluster.others
        self.is_rotated = False
        self._marks = 0
        self._custody = Custody(cluster)
        self._leftovers = rehearser.Leftovers()
        self._chance = random.Random(f"{seed} losses")
        # The first round in which a node is lost again, and the apps whose nodes are lost in turn.
        self._loss_round, self._victims = 2, [DATABASE, diary.APP]
        self._failovers = self._attempts = 0
        # A rollback or a migration blocks a failover until the next round of the standby. So none starts just before a loss.
        self.unchanged_until = 0.0
        self._inspected_at = 0.0
        outside.give_disk("/mnt/backups", 4096)
        for machine in cluster.machines:
            machine.give_disk(words["STORE"], 1024)
            machine.share_disk("/mnt/backups", outside)
        words["start_all"]()
        self.internet = Internet(outside, list(cluster.machines), words["MAKE_POSTGRES_IMAGE"])
        self.internet.start_authority()
        self.internet.push_shop(*TAGS)
        self.internet.point(SHOP, cluster.agents[0])
        for machine in cluster.machines:
            config = words["config_of"](machine).replace("[agent]\n", "[agent]\ntrust_closures = true\n")
            config = config.replace("[master]\n", '[master]\nclosures.keep_free = "128M"\n')
            config = config.replace("[agent.tasks]\n", f'[agent.tasks]\nsystems = ["{SYSTEM}"]\n')
            words["write_file"](machine, "/etc/drover/drover.toml", config + (ACME if machine in cluster.masters else "[edge]\n"))

    def begin(self) -> None:
        words, master = self.cluster.words, self.cluster.masters[0]
        words["admit_edges"](self.cluster.agents)
        copy_shop(master, has_reflinks=True)
        text = (REPO / "examples/shop/shop.toml").read_text()
        for old, new in FASTER.items():
            assert text.count(old) == 1, old
            text = text.replace(old, new)
        words["write_file"](master, "/root/shop/shop.toml", text)
        rehearser.begin(self.cluster, text)
        diary.begin(self.cluster)
        master.succeed("drover backups init /mnt/backups", "drover secrets generate /shop/db-password", "drover apply -f /root/shop/shop.toml")
        system = words["make_system"]("office", {"postgresql.service": words["POSTGRES"]})
        app = {"id": SYSTEM, "system": system, "cpus": 0.25, "mem": 256, "volumes": [{"name": "var", "path": "/var"}]}
        words["write_file"](master, "/root/office.json", json.dumps({"apps": [app]}))
        master.succeed("drover apply --push -f /root/office.json")
        self._sql(SYSTEM, "CREATE TABLE IF NOT EXISTS marks (id int PRIMARY KEY)")
        self.internet.start_visitors("https", self.cluster.agents)
        self._wait_for_orders()

    def rotate(self) -> None:
        status, answer = self.cluster.ask("POST", "/drover/v1/rotation")
        assert status < 300, (status, answer)
        self.is_rotated = True

    def is_loss_due(self, round_number: int) -> bool:
        return round_number >= self._loss_round

    def lose_a_node(self, nemesis: Nemesis, round_number: int, only: list[str] | None) -> None:
        """A storm with a failover. If something blocks that, the next storm tries again."""
        losses.wait_for_standby(self.cluster, self._victims[0], self._inspected_at)
        self.unchanged_until = time.time() + UNREACHABLE_SECONDS
        self._attempts += 1
        if losses.storm(self.cluster, nemesis, self._victims[0], self._chance, only):
            self._victims.reverse()
            self._failovers += 1
            self._loss_round = round_number + 1 + (ROUNDS_BETWEEN_LOSSES if self._failovers >= len(self._victims) else 0)

    def inspect(self, round_number: int) -> list[str]:
        """After a recovery: waits until the shop sells, the others write, and the rehearsals have ended. Reads the data for `check`.
        Returns what the system has lost."""
        self._inspected_at = time.time()
        if self.is_loss_due(round_number + 1):
            self.unchanged_until = inf
        self._wait_for_orders()
        self._read()
        self._marks += 1
        marks = self._sql(SYSTEM, f"INSERT INTO marks VALUES ({self._marks}) ON CONFLICT DO NOTHING; SELECT id FROM marks")
        return [f"{SYSTEM} has lost the row {mark}" for mark in range(1, self._marks + 1) if str(mark) not in marks]

    def end(self, operations: list[dict[str, Any]]) -> str:
        """Requires that the shopkeeper was served, that the rollout and the rotation end, and that a backup brings all orders back.
        Returns a summary."""
        accepted = Counter(each["op"] for each in operations if each.get("key") == "shop" and each["outcome"] == "ok")
        assert accepted["backup"] and accepted["rollout"], f"the masters have only accepted {accepted}"
        eventually, master = self.cluster.words["eventually"], self.cluster.masters[0]
        eventually("the last rollout ends", lambda: "/shop/web" not in json.dumps(self._get("/v2/deployments")), 600)
        eventually("the rotation ends", lambda: (found := self._get("/drover/v1/rotation"))["rotations"] and not found.get("pending"), 600)
        self.internet.stop_visitors()
        orders = self._read().rows
        master.wait_until_succeeds("drover backups create", timeout=600)
        master.succeed("drover backups check")
        self._sql(DATABASE, "DELETE FROM orders")
        master.succeed("drover backups restore /shop/db --yes")
        missing = orders.items() - self._read_orders().rows.items()
        assert not missing, f"the backup lacks the orders {sorted(missing)}"
        # Without standbys, each directory on the nodes must belong to a volume or a copy that the masters list.
        # A rollback of the diary on a busy machine would bring its standby back.
        for app, change in {DATABASE: {}, diary.APP: {"env": {"IS_READY": "yes"}, "rollout": {"deadline": "PT5M"}}}.items():
            status, answer = self.cluster.ask("PUT", f"/v2/apps{app}?force=true", {"standby": False, **change})
            assert status < 300, (app, status, answer)
        eventually("the standbys are removed", lambda: not self._get("/v2/deployments"), 300)
        eventually("the nodes have had the time to clean up after the rehearsals", self._note_leftovers, 2 * rehearser.CLEAN_SECONDS)
        versions, rotations = self._get("/v2/apps/shop/web/versions")["versions"], self._get("/drover/v1/rotation")["rotations"]
        assert len(versions) > 1, "no rollout has made a version"
        return (
            f"{len(orders)} orders, also after a restore; {accepted['backup']} requests for backups, {len(versions)} versions, {rotations} rotations, "
            f"{self._marks} rows of a system, {self._attempts} losses of a node, {self._failovers} of them until a failover"
        )

    def check(self, events: list[dict[str, Any]], history: History) -> dict[str, tuple[list[str], str]]:
        """The violations and a summary, for each subject."""
        results = {f"data of {app}": self._custody.check(app, writes, events, history) for app, writes in self._writes().items()}
        rehearsals = [op for op in history.of("op") if op["op"] == "rehearse"]
        return results | {"rehearsals": rehearser.check(rehearsals, self._leftovers.overdue)}

    def _writes(self) -> dict[str, list[Write]]:
        return {DATABASE: self._orders(), diary.APP: diary.writes(self.cluster)}

    def _read(self) -> Reading:
        """Returns the orders."""

        def nothing_is_left() -> bool:
            left = rehearser.unfinished(self.cluster)
            assert not left, left
            return True

        # A rehearsal whose client could not end it expires after two minutes.
        self.cluster.words["eventually"]("the masters have removed the rehearsals", nothing_is_left, 300)
        self._note_leftovers()
        orders = self._read_orders()
        self._custody.readings[DATABASE].append(orders)
        self._custody.readings[diary.APP].append(diary.read(self.cluster))
        self._custody.tidy_up()
        return orders

    def _note_leftovers(self) -> bool:
        return self._leftovers.note(rehearser.traces(self.cluster), time.monotonic())

    def _read_orders(self) -> Reading:
        begin = time.time()
        rows = [line.split("|") for line in self._sql(DATABASE, "SELECT id, extract(epoch FROM ordered_at) FROM orders")]
        return Reading(begin, time.time(), {key: float(at) for key, at in rows})

    def _get(self, path: str) -> Any:
        return self.cluster.ask("GET", path)[1]

    def _orders(self, since: float = 0) -> list[Write]:
        edges = {agent.address: agent.name for agent in self.cluster.agents}
        visits = [visit for visit in self.internet.visits() if (visit["method"], visit["status"]) == ("POST", 200) and visit["at"] > since]
        return [Write(visit["said"], visit["at"], visit["until"], edges[visit["edge"]]) for visit in visits]

    def _wait_for_orders(self) -> None:
        now = time.time()
        self.cluster.words["eventually"]("the shop sells", lambda: self._orders(now), 300)

    def _sql(self, app: str, statement: str) -> list[str]:
        """Repeats it until the database responds."""
        psql = f"/usr/lib/postgresql/*/bin/psql -U {'postgres' if app == SYSTEM else 'shop'} -qAt -c \"{statement}\""
        return str(self.cluster.masters[0].wait_until_succeeds(f"drover exec {app} -- sh -c '{psql}'", timeout=300)).split()
