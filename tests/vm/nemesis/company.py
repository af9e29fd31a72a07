"""A company's work during the faults: examples/shop with visitors, backups and rollouts, a system with a database, and a rotation of keys.

One more machine, which has no faults, plays the internet and keeps the backups.
"""

import json
import time
from collections import Counter
from typing import Any

from cluster import Cluster
from registers import Client
from tutorial.internet import ACME, REGISTRY, SHOP, Internet, copy_shop

TAGS = ("42", "43")
SYSTEM = "/office/db"


class Shopkeeper(Client):
    """Starts backups and rollouts. A rollout in progress rejects the next."""

    pause = (10.0, 40.0)

    def step(self) -> None:
        container = {"type": "DOCKER", "docker": {"image": f"{REGISTRY}/shop:{self.chance.choice(TAGS)}"}}
        requests = {"backup": ("POST", "/drover/v1/backups/create", {}), "rollout": ("PUT", "/v2/apps/shop/web", {"container": container})}
        op = self.chance.choice(sorted(requests))
        with self.history.operation(self.name, op, key="shop") as record:
            self.send(record, *requests[op])


class Shop:
    def __init__(self, cluster: Cluster) -> None:
        """Starts and configures the machines, before they become a cluster."""
        self.cluster, words, [outside] = cluster, cluster.words, cluster.others
        self.is_rotated = False
        self._marks = 0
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
        copy_shop(master)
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

    def lost(self) -> list[str]:
        """After a recovery: waits until the shop sells and the system writes. Returns what they have lost."""
        orders = self._wait_for_orders()
        faults = [f"the order {order} has no row" for order in set(orders) - set(self._sql("/shop/db", "SELECT id FROM orders"))]
        if len(set(orders)) != len(orders):
            faults.append("an order was confirmed twice")
        self._marks += 1
        marks = self._sql(SYSTEM, f"INSERT INTO marks VALUES ({self._marks}) ON CONFLICT DO NOTHING; SELECT id FROM marks")
        return faults + [f"{SYSTEM} has lost the row {mark}" for mark in range(1, self._marks + 1) if str(mark) not in marks]

    def end(self, operations: list[dict[str, Any]]) -> str:
        """Requires that the shopkeeper was served, that the rollout and the rotation end, and that a backup brings all orders back.
        Returns a summary."""
        accepted = Counter(each["op"] for each in operations if each.get("key") == "shop" and each["outcome"] == "ok")
        assert accepted["backup"] and accepted["rollout"], f"the masters have only accepted {accepted}"
        eventually, master = self.cluster.words["eventually"], self.cluster.masters[0]
        eventually("the last rollout ends", lambda: "/shop/web" not in json.dumps(self._get("/v2/deployments")), 600)
        eventually("the rotation ends", lambda: (found := self._get("/drover/v1/rotation"))["rotations"] and not found.get("pending"), 600)
        self.internet.stop_visitors()
        master.wait_until_succeeds("drover backups create", timeout=600)
        master.succeed("drover backups check")
        self._sql("/shop/db", "DELETE FROM orders")
        master.succeed("drover backups restore /shop/db --yes")
        orders = self._orders()
        missing = set(orders) - set(self._sql("/shop/db", "SELECT id FROM orders"))
        assert not missing, f"the backup lacks the orders {sorted(missing)}"
        versions, rotations = self._get("/v2/apps/shop/web/versions")["versions"], self._get("/drover/v1/rotation")["rotations"]
        assert len(versions) > 1, "no rollout has made a version"
        return f"{len(orders)} orders, also after a restore; {len(versions)} versions, {rotations} rotations, {self._marks} rows of a system"

    def _get(self, path: str) -> Any:
        return self.cluster.ask("GET", path)[1]

    def _orders(self, since: float = 0) -> list[str]:
        return [visit["said"] for visit in self.internet.visits() if (visit["method"], visit["status"]) == ("POST", 200) and visit["at"] > since]

    def _wait_for_orders(self) -> list[str]:
        now = time.time()
        self.cluster.words["eventually"]("the shop sells", lambda: self._orders(now), 300)
        return self._orders()

    def _sql(self, app: str, statement: str) -> list[str]:
        """Repeats it until the database responds."""
        psql = f"/usr/lib/postgresql/*/bin/psql -U {'postgres' if app == SYSTEM else 'shop'} -qAt -c \"{statement}\""
        return str(self.cluster.masters[0].wait_until_succeeds(f"drover exec {app} -- sh -c '{psql}'", timeout=300)).split()
