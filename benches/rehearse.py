"""How soon the copy of a database answers in a rehearsal, compared with `pg_basebackup` and a second server.

The node has XFS in a file. PostgreSQL has the tables of pgbench, once with the full size and once with a tenth of it.
"""

import json
import os
import statistics
from typing import Any

import cluster
from images import ratio, seconds_of
from lab import host, programs
from report import Ratio, Report, Table, beside, number, spread
from volumes import DATA, VOLUMES

TARGET = 1 / 3
# By which factor ten times the data may prolong the time.
GROWTH_TARGET = 1.5
ROUNDS = 3
SIZE = {"megabytes": 2048}
# The tables and indexes of pgbench have about this size for each unit of its scale.
MEGABYTES_PER_SCALE = 15
# initdb looks up the name of its dynamic user.
PACKAGES = ("postgresql", "libnss-systemd")
BIN = "/usr/lib/postgresql/*/bin"
SECOND, SECOND_PORT = "/srv/second", 5440
POSTGRES = f"""
bin=$(echo {BIN})
if [ ! -e data/pg/PG_VERSION ]; then
    $bin/initdb --username=bench --auth=trust --no-locale data/pg
    printf 'host %s all all trust\\n' all replication >> data/pg/pg_hba.conf
fi
exec $bin/postgres -D data/pg -k '' -h '*' -c max_wal_size=128MB
"""


def prepare() -> list[Any]:
    programs.fetch("mkfs.xfs")
    return cluster.hold_roots(packages=PACKAGES)


def equip(agents: list[Any]) -> None:
    for agent in agents:
        for path in (VOLUMES, SECOND):
            agent.give_disk(path, 2 * SIZE["megabytes"] + 1024, is_xfs=True)


def measure(enclosure: Any) -> Report:
    nodes = cluster.Cluster(enclosure, 1, 1, packages=PACKAGES, equip=equip)
    report = Report("rehearse")
    table = Table("Until the copy answers: median of the rounds (minimum–maximum)", ["database", "drover, s", "of that the copy, s", "by hand, s"])
    medians = []
    for name, megabytes in (("tenth", SIZE["megabytes"] // 10), ("full", SIZE["megabytes"])):
        address = deploy(nodes, name, megabytes)
        rounds = [(*rehearse(nodes, name, address), by_hand(nodes, address)) for _ in range(ROUNDS)]
        ours, copies, theirs = (list(column) for column in zip(*rounds, strict=True))
        table.add(f"{megabytes} MiB", spread(ours), spread(copies), spread(theirs))
        medians.append(statistics.median(ours))
        meaning = f"time until the copy of {megabytes} MiB answers, divided by that of `pg_basebackup` and a second server"
        each = [one / other for one, other in zip(ours, theirs, strict=True)]
        report.ratios.append(ratio(f"rehearse-{name}", each, TARGET if name == "full" else None, meaning, beside(ours, "s", "by hand", theirs)))
    meaning = "time until the copy of the full size answers, divided by that of a tenth"
    result = f"{number(medians[1])} s; a tenth: {number(medians[0])} s"
    report.ratios.append(Ratio("rehearse-growth", medians[1] / medians[0], GROWTH_TARGET, meaning, at_most=True, result=result))
    report.tables.append(table)
    report.machine["build"] = host.PROFILE
    report.notes += [
        "drover's time is `upMs` of the report: from the request until the copy passes its health check, which is a connection to PostgreSQL.",
        "The second server runs on the same node without drover, and is neither sealed nor has it a network of its own.",
    ]
    return report


def deploy(nodes: cluster.Cluster, group: str, megabytes: int) -> str:
    """Returns the address of the database."""
    check = {"protocol": "COMMAND", "command": {"value": f"{BIN}/pg_isready -h 127.0.0.1"}, "gracePeriodSeconds": 300}
    app = {"id": f"/{group}/db", "cmd": POSTGRES, "network": "cluster", "cpus": 1, "mem": 1024, "volumes": DATA, "healthChecks": [check]}
    master = nodes.masters[0]
    nodes.story.write_file(master, f"/root/{group}.json", json.dumps({"apps": [app]}))
    master.succeed(f"drover apply -f /root/{group}.json")
    address: str = nodes.running(f"/{group}/db")[0]["clusterAddress"]
    scale = max(1, megabytes // MEGABYTES_PER_SCALE)
    nodes.agents[0].succeed(f"{BIN}/pgbench -h {address} -U bench --initialize --quiet --scale={scale} postgres", timeout=1800)
    return address


def rehearse(nodes: cluster.Cluster, group: str, address: str) -> tuple[float, float]:
    """Returns the seconds until the copy answers, and until its volume is copied."""
    # pg_basebackup makes a checkpoint too.
    nodes.agents[0].succeed(f"{BIN}/psql -h {address} -U bench -c CHECKPOINT postgres")
    os.sync()
    test = f"{BIN}/psql -h 127.0.0.1 -U bench -At -c 'SELECT aid FROM pgbench_accounts WHERE aid = 7' postgres"
    report = json.loads(nodes.masters[0].succeed(f'drover rehearse -f /root/{group}.json --test "{test}" -o json'))["report"]
    if report["test"]["output"] != "7\n":
        raise host.LabError(f"the copy lacks the data: {report}")
    nodes.wait("the copy is deleted", lambda: "/rehearsal--" not in json.dumps(nodes.ask("GET", "/drover/v1/volumes")), 300)
    return report["upMs"] / 1000, report["copyMs"] / 1000


def by_hand(nodes: cluster.Cluster, address: str) -> float:
    node, directory = nodes.agents[0], f"{SECOND}/pg"
    node.succeed(f"chown nobody {SECOND}")
    os.sync()
    run = "setpriv --reuid nobody --regid nogroup --clear-groups"
    copy = f"{run} {BIN}/pg_basebackup -h {address} -U bench -c fast -D {directory}"
    start = f"{run} {BIN}/pg_ctl start --wait --silent -D {directory} -l {SECOND}/log -o '-p {SECOND_PORT} -h 127.0.0.1 -k {SECOND}'"
    seconds = seconds_of(node, f"cd {SECOND} && {copy} && {start} > /dev/null < /dev/null")
    node.succeed(f"cd {SECOND} && {run} {BIN}/pg_ctl stop --wait --silent -D {directory} && rm -r {directory}")
    return seconds
