"""Costs of a standby: a round compared with `rsync --inplace`, and the rate of pgbench with and without a standby.

Both nodes have XFS in a file. Between two rounds, 1 % of the volume changes, in random pages of 8 KiB of its large files. One volume consists
of 8 large files. The other is that of `volumes`, half of which is in small files. The leader is on a third node.
"""

import os
import random
import re
import statistics
import time
from pathlib import Path
from typing import Any

import cluster
from images import ratio, seconds_of
from lab import host, programs
from report import Ratio, Report, Table, beside, number, spread
from volumes import DATA, LARGE_FILES, VOLUMES, allow_ssh, fill, place

ROUND_TARGET, RATE_TARGET = 0.5, 0.9
ROUNDS = 3
SIZE = {"megabytes": 2048}
EVERY_SECONDS = 60
PAGE_BYTES = 8192
SCALE, CLIENTS = 20, 4
# initdb looks up the name of its dynamic user.
PACKAGES = ("openssh-server", "rsync", "postgresql", "libnss-systemd")
PORTS = {"with": 5441, "without": 5442}
POSTGRES = """
bin=$(echo /usr/lib/postgresql/*/bin)
[ -e data/pg/PG_VERSION ] || $bin/initdb --username=bench --auth=trust --no-locale data/pg
exec $bin/postgres -D data/pg -k '' -h 127.0.0.1 -p {port}
"""


def prepare() -> list[Any]:
    programs.fetch("mkfs.xfs")
    return cluster.hold_roots(packages=PACKAGES)


def equip(agents: list[Any]) -> None:
    for agent in agents:
        # The target has the standby and the copy of rsync. The databases need some 200 MiB for each unit of their scale, with their logs.
        agent.give_disk(VOLUMES, max(3 * SIZE["megabytes"], 200 * SCALE) + 1024, is_xfs=True)


def measure(enclosure: Any) -> Report:
    nodes = cluster.Cluster(enclosure, 1, 2, packages=PACKAGES, equip=equip)
    allow_ssh(nodes.agents)
    report = Report("standby")
    table = Table("A round after 1 % has changed: median of the rounds (minimum–maximum)", ["volume", "drover, s", "rsync, s"])
    for name, is_mixed in (("large", False), ("mixed", True)):
        files, ours, theirs = compare_rounds(nodes, name, is_mixed)
        what = f"{SIZE['megabytes']} MiB in {files} files"
        table.add(what, spread(ours), spread(theirs))
        meaning = f"time of a round after 1 % of {what} has changed, divided by that of `rsync --inplace` over ssh"
        each = [one / other for one, other in zip(ours, theirs, strict=True)]
        report.ratios.append(ratio(f"standby-round-{name}", each, ROUND_TARGET, meaning, beside(ours, "s", "rsync", theirs)))
    report.tables.append(table)
    report.ratios.append(compare_rates(nodes))
    report.machine["build"] = host.PROFILE
    report.machine["rsync"] = nodes.agents[0].succeed("rsync --version").split()[2]
    report.notes += [
        "A round lasts from the leader's record of its start to that of its end. It includes the snapshot and the sync of the copy.",
        "rsync connects the two nodes directly, finds both copies in memory, and does not sync. Its copy has no single moment.",
        "The standby's node and the leader use the processors and the disk of the database.",
    ]
    return report


def deploy(nodes: cluster.Cluster, app: str, **more: Any) -> None:
    nodes.deploy(f"/{app}", 1, volumes=DATA, **more)


def standby_of(nodes: cluster.Cluster, app: str) -> dict[str, Any]:
    standby: dict[str, Any] = nodes.ask("GET", f"/drover/v1/volumes/%2F{app}:data")["volume"].get("standby", {})
    if "error" in standby:
        raise host.LabError(f"a round of /{app} has failed: {standby['error']}")
    return standby


def next_round(nodes: cluster.Cluster, app: str) -> float:
    """Waits for a round that begins after now, and returns its seconds."""
    nodes.wait("no round is in progress", lambda: "copyingTo" not in standby_of(nodes, app), 1800)
    before = standby_of(nodes, app).get("at")
    nodes.wait("a round begins", lambda: "copyingTo" in (now := standby_of(nodes, app)) or now.get("at") != before, 3 * EVERY_SECONDS + 60)
    started_at = time.monotonic()
    nodes.wait("the round is whole", lambda: standby_of(nodes, app).get("at") != before, 1800)
    return time.monotonic() - started_at


def compare_rounds(nodes: cluster.Cluster, app: str, is_mixed: bool) -> tuple[int, list[float], list[float]]:
    """Returns the number of files, and the seconds of each round of drover and of rsync."""
    deploy(nodes, app)
    source, directory = place(nodes, app)
    [target] = [agent for agent in nodes.agents if agent is not source]
    if is_mixed:
        fill(directory, SIZE["megabytes"])
    else:
        for each in range(LARGE_FILES):
            (directory / f"large-{each}").write_bytes(os.urandom((SIZE["megabytes"] << 20) // LARGE_FILES))
    rsync = f"rsync -aHAX --inplace {VOLUMES}/{directory.name}/ {target.name}:{VOLUMES}/rsync.copy"
    seconds_of(source, rsync)
    deploy(nodes, app, standby={"every": f"{EVERY_SECONDS}s"})
    ours: list[float] = []
    theirs: list[float] = []
    for _ in range(3 * ROUNDS):
        next_round(nodes, app)
        before = standby_of(nodes, app)
        change(directory)
        took = seconds_of(source, rsync)
        os.sync()
        # Otherwise a round has had a part of the changes, or has run beside rsync.
        if standby_of(nodes, app) == before:
            ours.append(next_round(nodes, app))
            theirs.append(took)
            host.say(f"  {app}: a round {number(ours[-1])} s, rsync {number(took)} s")
        if len(ours) == ROUNDS:
            break
    else:
        raise host.LabError(f"rsync does not finish within the {EVERY_SECONDS} s between two rounds")
    copy = max(target.disk_at(VOLUMES).glob("*.known"), key=os.path.getmtime).with_suffix("")
    host.run("diff", "--recursive", "--brief", str(directory), str(copy))
    files = sum(len(names) for _, _, names in os.walk(directory))
    nodes.story.empty_cluster()
    nodes.masters[0].succeed(f"drover volumes delete /{app}:data --yes")
    target.succeed(f"rm -r {VOLUMES}/rsync.copy")
    nodes.wait("the volume and its standby are deleted", lambda: not directory.exists() and not copy.exists(), 300)
    return files, ours, theirs


def change(directory: Path) -> None:
    """Overwrites 1 % of the volume."""
    for path in directory.glob("large-*"):
        pages = random.sample(range(path.stat().st_size // PAGE_BYTES), (SIZE["megabytes"] << 20) // 100 // PAGE_BYTES // LARGE_FILES)
        with path.open("r+b", buffering=0) as file:
            for page in pages:
                os.pwrite(file.fileno(), os.urandom(PAGE_BYTES), page * PAGE_BYTES)
            os.fsync(file.fileno())


def compare_rates(nodes: cluster.Cluster) -> Ratio:
    """Two equal databases take turns, so that the one without a standby shares no block with a snapshot."""
    pgbench = {app: f"/usr/lib/postgresql/*/bin/pgbench -h 127.0.0.1 -p {port} -U bench" for app, port in PORTS.items()}
    for app, port in PORTS.items():
        standby = {"standby": {"every": f"{EVERY_SECONDS}s"}} if app == "with" else {}
        deploy(nodes, app, cmd=POSTGRES.format(port=port), cpus=2, mem=2048, **standby)
        node = place(nodes, app)[0]
        node.wait_until_succeeds(f"/usr/lib/postgresql/*/bin/pg_isready -h 127.0.0.1 -p {port}")
        node.succeed(f"{pgbench[app]} --initialize --quiet --scale={SCALE} postgres")

    def rate(app: str) -> float:
        next_round(nodes, "with")
        os.sync()
        run = f"{pgbench[app]} --client={CLIENTS} --time={EVERY_SECONDS} postgres"
        # The second run contains a round with the changes of a whole interval.
        output = place(nodes, app)[0].succeed(f"{run} >/dev/null && {run}", timeout=4 * EVERY_SECONDS + 60)
        return float(re.findall(r"^tps = ([\d.]+)", output, re.M)[0])

    rounds = [(rate("with"), rate("without")) for _ in range(ROUNDS)]
    each = sorted(ours / theirs for ours, theirs in rounds)
    meaning = f"rate of pgbench with a round every {EVERY_SECONDS} s, divided by that without a standby; rounds {number(each[0])}–{number(each[-1])}"
    result = beside([ours for ours, _ in rounds], "per second", "without", [theirs for _, theirs in rounds])
    return Ratio("standby-pgbench", statistics.median(each), RATE_TARGET, meaning, result=result)
