"""Costs of a system: the time until its PostgreSQL answers, compared with systemd-nspawn, its memory, and the transfer of a closure.

Both boot the same store path on an empty root, with a network of their own and a database that exists. A unit in the system notes when its
first query was answered. nspawn has no user namespace, as for NixOS' `containers`.
"""

import statistics
import time
from typing import Any

import closures
import cluster
import machine
from lab import roots
from report import Ratio, Report, Table, beside, number, spread

START_TARGET, MEMORY_MIB = 1.3, 25
ROUNDS = 15
# Its rounds, paths and MiB.
CLOSURE = (3, 600, 1000)
PACKAGES = ("systemd-container", *roots.NIX_PACKAGES, *roots.IMAGE_PACKAGES, *roots.DATABASES)
STORE = "/var/lib/drover/images"

QUERY = """[Unit]
After=postgresql.service
[Service]
Type=oneshot
ExecStart=/bin/sh -c '/usr/lib/postgresql/*/bin/psql -U postgres -Atc "select extract(epoch from clock_timestamp())" > /var/answered'
"""
NSPAWN = (
    "systemd-run --unit=peer --property=Delegate=yes --property=KillMode=mixed systemd-nspawn --quiet --register=no --keep-unit --console=pipe"
    " --directory=/srv/root --bind-ro=/nix/store --bind=/srv/var:/var --network-veth --kill-signal=SIGRTMIN+3"
)


def prepare() -> list[Any]:
    return cluster.hold_roots(packages=PACKAGES)


def measure(enclosure: Any) -> Report:
    nodes = cluster.Cluster(enclosure, 1, 1, packages=PACKAGES, disks=(STORE,))
    [agent], report = nodes.agents, Report("systems")
    agent.succeed("""printf '[agent.tasks]\\nsystems = ["/"]\\n' >> /etc/drover/drover.toml""")
    closures.compare_closures(nodes, report, *CLOSURE)
    nodes.story.empty_cluster()
    with machine.host.step("making the system"):
        system = nodes.story.make_system("bench", {"postgresql.service": nodes.story.POSTGRES, "query.service": QUERY})
    nodes.story.apply_systems([{"id": "/db", "system": system}])
    measure_memory(nodes, report)
    compare_starts(nodes, system, report)
    report.machine["systemd"] = agent.succeed("systemctl --version").split()[1]
    report.machine["crun"] = agent.succeed("crun --version").split()[2]
    return report


def measure_memory(nodes: cluster.Cluster, report: Report) -> None:
    [agent], [task] = nodes.agents, nodes.running("/db")
    group = f"/sys/fs/cgroup{agent.get_unit_property(task['unit'], 'ControlGroup')}"
    pids = agent.succeed(f"find '{group}' -name cgroup.procs ! -path '*/postgresql.service/*' -exec cat {{}} +").split()
    table, total = Table("MiB beside the services: proportional set size", ["part", "MiB"]), 0.0
    sizes = [agent.succeed(f"cat /proc/{pid}/comm; grep ^Pss: /proc/{pid}/smaps_rollup").split() for pid in pids]
    # Its pages that no process has touched.
    journal = agent.succeed(f"du -sk /proc/{nodes.story.init_of(task)}/root/run | cut -f1").strip()
    for name, _, kibibytes, _ in [*sizes, ["/run, with the journal", "", journal, ""]]:
        table.add(name, int(kibibytes) / 1024)
        total += int(kibibytes) / 1024
    report.tables.append(table)
    report.ratios.append(Ratio("systems-memory", total / MEMORY_MIB, 1.0, f"memory beside the services, divided by {MEMORY_MIB} MiB", at_most=True, result=f"{number(total)} MiB"))


def compare_starts(nodes: cluster.Cluster, system: str, report: Report) -> None:
    [agent] = nodes.agents
    volume = nodes.story.place_of("/db:var")[1]

    def answered_at(directory: str) -> float:
        # From outside the node, where waiting takes none of its time.
        path = agent.root / directory.lstrip("/") / "answered"
        answer = float(nodes.wait("PostgreSQL answers", lambda: path.exists() and path.read_text().strip()))
        path.unlink()
        return answer

    def unit_started_at(unit: str) -> float:
        return int(agent.get_unit_property(unit, "InactiveExitTimestampMonotonic")) / 1e6 + time.time() - time.monotonic()

    def ours() -> tuple[float, float]:
        asked_at = time.time()
        nodes.ask("PUT", "/v2/apps/db?force=true", {"instances": 1})
        answer = answered_at(volume)
        nodes.wait_running("/db", 1)
        started_at = unit_started_at(nodes.running("/db")[0]["unit"])
        stop()
        return answer - asked_at, answer - started_at

    def stop() -> None:
        nodes.ask("PUT", "/v2/apps/db?force=true", {"instances": 0})
        nodes.wait_running("/db", 0)
        left = f"ls {STORE}/tasks; systemctl list-units --no-legend droverd-images-collect.service"
        nodes.story.eventually("its layer is removed", lambda: not agent.succeed(left).strip())

    def theirs() -> tuple[float, float]:
        agent.succeed("rm -rf /srv/root && mkdir -p /srv/root/{usr,etc,tmp} /srv/var && touch /srv/root/etc/os-release")
        asked_at = float(agent.succeed(f"date +%s.%N && {NSPAWN} {system}/init"))
        answer, started_at = answered_at("/srv/var"), unit_started_at("peer.service")
        agent.succeed("systemctl stop peer.service; systemctl reset-failed")
        return answer - asked_at, answer - started_at

    answered_at(volume)
    stop()
    theirs()
    rounds = [(ours(), theirs()) for _ in range(ROUNDS)]
    table = Table("Milliseconds until PostgreSQL answers: median of the rounds (minimum–maximum)", ["from", "drover", "nspawn", "ratio"])
    for at, (name, since) in enumerate([("systems-start", "the request"), ("systems-start-unit", "the start of the unit")]):
        own, peer = ([both[at] * 1000 for both in side] for side in zip(*rounds))
        each = [one / other for one, other in zip(own, peer)]
        table.add(since, spread(own), spread(peer), spread(each))
        meaning = f"time from {since} until the service answers, divided by that with systemd-nspawn; rounds {number(min(each))}–{number(max(each))}"
        report.ratios.append(Ratio(name, statistics.median(each), START_TARGET, meaning, at_most=True, result=beside(own, "ms", "nspawn", peer)))
    report.tables.append(table)
