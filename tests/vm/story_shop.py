# Functions for scenarios that run examples as a small company would. Only the lab has them: it inserts this text after story.py.

import os

import tutorial.internet
from lab.host import REPO


def bring_up_company(settings="", has_hub=True):
    """Starts a cluster with default settings and certificates from Pebble. Each master is also an agent with two CPUs, and an edge. The
    first agent of the header plays the internet, which this returns; further ones are prepared, but do not join. `settings` are more tables."""
    outside, nodes = agents[0], masters + agents[1:]
    agents[:] = masters
    outside.give_disk("/mnt/backups", 512)
    for node in nodes:
        node.give_disk(STORE, 1024)
        node.share_disk("/mnt/backups", outside)
    start_all()
    note_start()
    internet = tutorial.internet.Internet(outside, nodes, MAKE_POSTGRES_IMAGE if has_hub else None)
    internet.start_authority()
    offer_two_cpus(nodes)
    for node in nodes:
        write_file(node, "/etc/drover/drover.toml", f"{settings}\n[edge]\n{tutorial.internet.ACME}")
    masters[0].succeed("drover cluster init --agent")
    for node in masters[1:]:
        token = masters[0].succeed("drover token create --role master").split()[-1]
        node.succeed(f"drover node join --role master --agent --master {masters[0].name} --token {token}")
    wait_whole()
    return internet


def offer_two_cpus(nodes):
    """An agent offers the CPUs on which it may run."""
    two = " ".join(map(str, sorted(os.sched_getaffinity(0))[:2]))
    for node in nodes:
        write_file(node, "/etc/systemd/system/droverd-agent.service.d/cpus.conf", f"[Service]\nCPUAffinity={two}\n")
        node.succeed("systemctl daemon-reload")


def shop_commands(first):
    """The block of commands at the top of examples/shop/shop.toml that starts with this command of drover."""
    paragraphs = (REPO / "examples/shop/shop.toml").read_text().split("\n#\n")
    [block] = [paragraph for paragraph in paragraphs if paragraph.startswith(f"#   drover {first} ")]
    return block.replace("#   drover", "drover")


class Shop:
    """Starts such a cluster, and deploys examples/shop/shop.toml with the commands at its top. The header needs
    `masters=3 agents=1 images=true postgres=true restic=true alone=true`. The image has the tags 42 and 43. Backups go to a
    shared directory, or with `has_bucket` to a `Bucket` on `outside`. The file only runs unchanged with `has_reflinks`, for which the
    scenario must have given each master XFS for its volumes."""

    def __init__(self, has_bucket=False, has_reflinks=False):
        self.outside = agents[0]
        self.internet = bring_up_company()
        self.internet.push_shop("42", "43")
        self.internet.point("shop.example.org", masters[0])
        self.bucket = Bucket(self.outside) if has_bucket else None
        for master in masters:
            tutorial.internet.copy_shop(master, has_reflinks)
            write_file(master, "/root/shop/s3.env", Bucket.ENV)
        self.run(shop_commands("backups init").replace(EXAMPLE_BUCKET, self.bucket.address if has_bucket else "/mnt/backups"))
        self.recovery_key = self.run("cat recovery.key")
        self.wait_served("shop.example.org", "hello")

    def run(self, script):
        """Runs it beside shop.toml, on the first of `masters` that is on. Returns its output."""
        master = [master for master in masters if master.name not in powered_off][0]
        return master.succeed(f"cd /root/shop && sh -ec {shlex.quote(script)}")

    def sql(self, statement, env="shop"):
        return self.run(f"drover exec /{env}/db -- psql -U shop -At -c {shlex.quote(statement)}").split()

    def wait_served(self, host, greeting):
        """Waits until each of `agents` serves it with a valid certificate."""
        for edge in agents:
            curl = f"curl --silent --show-error --connect-to ::{edge.name}: https://{host}/"
            self.outside.wait_until_succeeds(f"{curl} | grep -x {greeting}", timeout=SOON)

    def invocations(self):
        """Those of production's instances."""
        return invocations(wait_running("/shop/db", 1) + wait_running("/shop/web", 3))

    def start_visitors(self, edges=None):
        """They read and order continuously over HTTPS, by default through all edges."""
        self.internet.start_visitors("https", edges or agents)

    def orders(self):
        """The numbers that visitors have got."""
        return [visit["said"] for visit in self.internet.visits() if visit["method"] == "POST" and visit["status"] == 200]

    def check(self, excused=lambda visit: False):
        """Waits for more orders. Requires that no request was lost so far, and that each confirmed order has a row. Returns these orders."""
        count = len(self.orders())
        eventually("visitors order", lambda: len(self.orders()) > count + 10)
        orders, visits = self.orders(), self.internet.visits()
        lost = [visit for visit in lost_visits(visits) if not excused(visit)]
        assert not lost, f"{len(lost)} of {len(visits)} requests were lost: {lost[:5]}"
        missing = set(orders) - set(self.sql("SELECT id FROM orders"))
        assert not missing and len(set(orders)) == len(orders), f"confirmed twice, or without a row: {missing}"
        return set(orders)
