"""The cluster under test: its machines, their current faults, and functions to access them.

The nemesis, the subscribers and the clients are threads of one process. Clients send HTTP requests to the addresses of the masters.
Each machine has a lock for everything else, because the machines of a lab are not thread-safe.
"""

import shlex
import threading
import time
from pathlib import Path
from typing import cast

import web
from lab import programs, roots, scenarios
from lab.container import Container
from lab.host import LabError
from lab.lab import Lab

# Size of the disk for drover's data: it can be filled quickly, and the log between two snapshots fits on it.
DISK_MEGABYTES = 160
# The shop adds databases, their snapshots and a closure.
SHOP_DISK_MEGABYTES = 1024

# The file in which tasks record their executions, on the disk of their node.
BOOK = "/var/lib/nemesis/book"


def root_of(systemd: str, has_shop: bool) -> Path:
    return roots.node_root(systemd, has_nix=has_shop, has_images=has_shop, has_postgres=has_shop)


class Cluster:
    def __init__(self, enclosure, systemd: str, masters: int, agents: int, log, output: Path, has_shop: bool):
        self.lab = Lab(enclosure, root_of(systemd, has_shop), log, output)
        self.lab.more_programs = programs.files(has_shop, False)
        machines = cast(list[Container], self.lab.make_nodes(masters + agents + has_shop, Container))
        # The others are not in the cluster.
        self.machines, self.others = machines[: masters + agents], machines[masters + agents :]
        for machine in self.machines:
            # Standbys need reflinks on the agents.
            is_xfs = has_shop and machine in machines[masters:]
            machine.give_disk("/var/lib/droverd", SHOP_DISK_MEGABYTES if has_shop else DISK_MEGABYTES, is_xfs=is_xfs)
        shape = scenarios.Scenario(Path("nemesis"), masters, agents, vm=False)
        self.words = scenarios.scope_of(shape, machines, log)
        self.masters = self.words["masters"]
        self.agents = self.words["agents"]
        self.locks = {machine.name: threading.RLock() for machine in self.machines}
        self.off: set[str] = set()
        self.still: set[str] = set()
        # Pairs of names: messages from the first node to the second are dropped.
        self.cuts: set[tuple[str, str]] = set()
        # Masters whose removal was requested.
        self.leaving: set[str] = set()
        # The earlier release that nodes may run.
        self.release: str | None = None
        self.log = log

    def bring_up(self, release: str | None) -> None:
        self.release = release
        if release:
            self.words["start_all"]()
            self.install(self.machines, release)
        self.words["bring_up_cluster"]()
        for agent in self.agents:
            agent.succeed(f"mkdir -p -m 0777 /var/lib/nemesis && touch {BOOK} && chmod 0666 {BOOK}")

    def install(self, machines, release: str | None) -> None:
        """Restarts the daemons of these machines with a release, or with `None` with the current programs."""
        for machine in machines:
            with self.locks[machine.name]:
                machine.install_release(release)

    def runs_release(self, machine) -> bool:
        return self.on(machine, "test -e /run/released-droverd")[0] == 0

    def named(self, name: str):
        return next(machine for machine in self.machines if machine.name == name)

    def usable(self, machine) -> bool:
        """Whether the machine is on and not paused."""
        return machine.name not in self.off and machine.name not in self.still

    def on(self, machine, command: str, timeout: int = 60) -> tuple[int, str]:
        with self.locks[machine.name]:
            return machine.execute(command, timeout=timeout)

    # Requests to the masters.

    def seen_by(self, machine, path: str, timeout: float = 3):
        """The response of one master from its own state, without contacting the leader; None if there is none."""
        try:
            status, answer = web.request(machine.address, "GET", f"{path}?stale", timeout=timeout)
        except (web.NotSent, web.NoAnswer):
            return None
        return answer if status == 200 else None

    def leader(self):
        """The leader according to the master with the highest term; None if no master knows a leader."""
        best = (-1, None)
        for master in self.masters:
            seen = self.seen_by(master, "/drover/v1/status") if self.usable(master) else None
            if seen and seen["leader"] and seen["term"] > best[0]:
                best = (seen["term"], seen["leader"]["name"])
        return next((master for master in self.masters if master.name == best[1]), None)

    def ask(self, method: str, path: str, body=None, within: float = 60):
        """Sends a request to one master after the other until one responds. Only for requests that may be applied twice."""
        deadline = time.monotonic() + within
        failure = "every master is off"
        while True:
            for master in self.masters:
                if not self.usable(master):
                    continue
                try:
                    status, answer = web.request(master.address, method, path, body)
                except (web.NotSent, web.NoAnswer) as error:
                    failure = f"{master.name}: {error}"
                    continue
                if status < 500:
                    return status, answer
                failure = f"{master.name}: {status} {answer}"
            if time.monotonic() > deadline:
                raise TimeoutError(f"{method} {path}: {failure}")
            time.sleep(0.2)

    def volume_of(self, app: str) -> dict:
        """The volume `data` of an app."""
        return self.ask("GET", f"/drover/v1/volumes/{app.replace('/', '%2F')}:data")[1]["volume"]

    def place_of(self, app: str) -> tuple[Container, str]:
        """The machine and the directory of that volume."""
        volume = self.volume_of(app)
        return self.named(volume["node"]), f"{self.words['VOLUMES']}/{volume['directory']}"

    # Membership.

    def bring_back(self) -> None:
        """Adds the removed masters to the cluster again, with empty disks. It can be called at any time, and repeatedly."""
        for master in [master for master in self.masters if master.name in self.leaving]:
            _, answer = self.ask("GET", "/drover/v1/masters", within=5)
            if master.name in {each["name"] for each in answer["masters"]}:
                continue
            # Erase its disk only when all others have committed the removal: until then, its log may still be needed.
            others = [self.seen_by(other, "/drover/v1/masters") for other in self.masters if other is not master]
            if not all(seen and master.name not in {each["name"] for each in seen["masters"]} for seen in others):
                raise LabError(f"not all masters have applied the removal of {master.name} yet")
            self._join_again(master)

    def _join_again(self, master) -> None:
        status, answer = self.ask("POST", "/drover/v1/tokens", {"role": "master", "ttlSeconds": 600, "uses": 1}, within=5)
        if status != 201:
            raise LabError(f"no token: {status} {answer}")
        leader = self.leader()
        if leader is None:
            raise LabError("no leader")
        join = (
            f"drover node join --no-start --role master --token {answer['token']} --master {leader.name}:7071"
        )
        wipe = "systemctl stop droverd-master && rm -rf /var/lib/droverd/master"
        status, out = self.on(master, f"{wipe} && {join} && systemctl start droverd-master")
        if status != 0:
            raise LabError(f"{master.name} cannot join: {out}")

    # Network.

    def set_cuts(self, cuts: set[tuple[str, str]]) -> None:
        """Drops the messages of exactly these pairs. The receiving node does it."""
        touched = {to for _, to in self.cuts ^ cuts}
        self.cuts = set(cuts)
        for name in sorted(touched):
            self.apply_cuts(self.named(name))

    def apply_cuts(self, machine) -> None:
        """Updates the firewall of a node. A node that was switched on needs it again."""
        if machine.name in self.off:
            return
        dropped = [self.named(source).address for source, to in self.cuts if to == machine.name]
        rules = ""
        if dropped:
            rules = (
                "add table inet nemesis\n"
                "add chain inet nemesis received { type filter hook input priority -10; }\n"
                f"add rule inet nemesis received ip saddr {{ {', '.join(sorted(dropped))} }} drop\n"
            )
        script = f"nft delete table inet nemesis 2>/dev/null || true; printf %s {shlex.quote(rules)} | nft -f -"
        # Commands of the lab do not run in the node's cgroups, so this also works on a paused node.
        status, out = self.on(machine, script)
        if status != 0:
            raise LabError(f"{machine.name}: cannot change the firewall: {out}")

    # Power.

    def cut_power(self, machine) -> None:
        with self.locks[machine.name]:
            self.off.add(machine.name)
            self.still.discard(machine.name)
            machine.crash()

    def power_on(self, machine) -> None:
        with self.locks[machine.name]:
            if machine.name not in self.off:
                return
            machine.start()
            machine.connect()
            self.off.discard(machine.name)
            self.apply_cuts(machine)

    def hold_still(self, machine) -> None:
        with self.locks[machine.name]:
            self.still.add(machine.name)
            machine.send_monitor_command("stop")

    def let_go(self, machine) -> None:
        with self.locks[machine.name]:
            if machine.name in self.still:
                machine.send_monitor_command("cont")
                self.still.discard(machine.name)
