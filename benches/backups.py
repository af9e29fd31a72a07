"""Costs of backups: a backup and a restore compared with tar and restic, their memory, and how long the app is frozen.

The volume and the app are those of `volumes`, at its size and at a tenth of it. One node has XFS in a file, and so reflinks. The other has the
file system of this machine. Each round has new random data, so restic uploads all of it.
"""

import itertools
import os
import time
from pathlib import Path
from typing import Any

import cluster
from images import ratio, seconds_of
from lab import host, programs
from report import Report, Table, beside, number, spread
from volumes import DATA, VOLUMES, WRITER, fill, place, watching_memory

TIME_TARGET, MEMORY_TARGET, FREEZE_TARGET = 1.3, 64, 0.5
ROUNDS = 3
SIZE = {"megabytes": 2048}
DESTINATION = "/mnt/backups"
RESTIC = f"RESTIC_PASSWORD=bench restic --quiet --repo {DESTINATION}/manual"
COLUMNS = ["backup, s", "tar and restic, s", "restore, s", "restic and tar, s", "freeze, s", "memory, MiB"]


def prepare() -> list[Any]:
    for name in ("restic", "mkfs.xfs"):
        programs.fetch(name)
    return cluster.hold_roots()


def equip(agents: list[Any]) -> None:
    # A restore needs room beside the volume.
    agents[0].give_disk(VOLUMES, 3 * SIZE["megabytes"] + 512, is_xfs=True)
    agents[1].give_disk(VOLUMES, 0)
    agents[0].give_disk(DESTINATION, 0)
    agents[1].share_disk(DESTINATION, agents[0])
    for agent in agents:
        agent.install_program("restic")


def measure(enclosure: Any) -> Report:
    nodes = cluster.Cluster(enclosure, 1, 2, equip=equip)
    nodes.masters[0].succeed(f"drover backups init {DESTINATION}")
    report = Report("backups")
    table = Table("Median of the rounds (minimum–maximum)", ["volume", *COLUMNS])
    sizes = {"-small": SIZE["megabytes"] // 10, "": SIZE["megabytes"]}
    for (kind, agent), (suffix, megabytes) in itertools.product(zip(("xfs", "plain"), nodes.agents, strict=True), sizes.items()):
        name, what = kind + suffix, f"{megabytes} MiB on {'XFS' if kind == 'xfs' else 'the disk of this machine'}"
        rounds = compare(nodes, agent, name, megabytes)
        backups, saves, restores, loads, freezes, memories = map(list, zip(*rounds, strict=True))
        table.add(what, *map(spread, (backups, saves, restores, loads, freezes, memories)))
        saved, loaded = beside(backups, "s", "tar and restic", saves), beside(restores, "s", "restic and tar", loads)
        report.ratios += [
            ratio(f"backups-create-{name}", divided(backups, saves), TIME_TARGET, f"time of a backup of {what}, divided by that of `tar` piped into restic", saved),
            ratio(f"backups-restore-{name}", divided(restores, loads), TIME_TARGET, "time of its restore, divided by that of restic piped into `tar`, and a sync", loaded),
            ratio(f"backups-freeze-{name}", freezes, FREEZE_TARGET if kind == "xfs" else None, "time for which the app stands still", unit="s"),
            ratio(f"backups-memory-{name}", memories, MEMORY_TARGET, "memory of drover's processes", unit="MiB"),
        ]
    report.tables.append(table)
    report.machine["restic"] = nodes.agents[0].succeed("restic version").split()[1]
    report.notes += [
        "drover's times are those of its commands. Its backup includes the snapshot, and its restore the stop of the app.",
        "The freeze is the longest gap in the app's log during the backup, so it includes 10 ms of sleep and any wait for the disk.",
        "The memory is the highest sum of the anonymous memory of drover's helpers, and of its growth in the daemons. It leaves out restic.",
    ]
    return report


def divided(ours: list[float], theirs: list[float]) -> list[float]:
    return [one / other for one, other in zip(ours, theirs, strict=True)]


def compare(nodes: cluster.Cluster, agent: Any, app: str, megabytes: int) -> list[tuple[float, ...]]:
    """Returns the figures of `COLUMNS` for each round."""
    master = nodes.masters[0]
    settings = {"backup": {"maxFreeze": "5min", "check": 0}, "constraints": [["hostname", "IS", agent.name]]}
    nodes.deploy(f"/{app}", 1, cmd=f"exec python3 -c '{WRITER}'", mem=256, volumes=DATA, **settings)
    # Both repositories exist before the first round, and the masters have their backup.
    master.succeed("drover backups create")
    agent.succeed(f"rm -rf {DESTINATION}/manual && {RESTIC} init")
    rounds: list[tuple[float, ...]] = []
    for _ in range(ROUNDS):
        directory = place(nodes, app)[1]
        files = fill(directory, megabytes)
        wait_idle(nodes)
        # tar exits with 1 because the app changes a file while it is read.
        save = seconds_of(agent, f"(tar -C {VOLUMES}/{directory.name} -c . || test $? = 1) | {RESTIC} backup --stdin --stdin-filename data.tar")
        wait_idle(nodes)
        with watching_memory(nodes) as sums:
            started_at = time.time()
            backup = seconds_of(master, f"drover backups create /{app} >&2")
            freeze = longest_gap(directory / "log", started_at)
            wait_idle(nodes)
            restore = seconds_of(master, f"drover backups restore /{app} --yes >&2")
        restored = place(nodes, app)[1]
        if (found := sum(len(names) for _, _, names in os.walk(restored))) != files or restored == directory:
            raise host.LabError(f"{restored} has {found} of {files} files after the restore of {directory}")
        [copy] = nodes.ask("GET", f"/drover/v1/volumes?copies=true&app=/{app}&state=superseded")["volumes"]
        master.succeed(f"drover volumes delete {copy['reference']} --yes")
        nodes.wait_running(f"/{app}", 1)
        wait_idle(nodes)
        target = f"{VOLUMES}/manual"
        load = seconds_of(agent, f"mkdir {target} && {RESTIC} dump latest /data.tar | tar -C {target} -x && sync --file-system {target}")
        agent.succeed(f"rm -r {target}")
        host.say(f"  {app}: backup {number(backup)} s, manually {number(save)} s; restore {number(restore)} s, manually {number(load)} s")
        rounds.append((backup, save, restore, load, freeze, max(sums) / 1024))
    repository = nodes.story.backup_set(f"/{app}")["repository"]
    nodes.story.empty_cluster()
    master.succeed(f"drover volumes delete /{app}:data --yes")
    agent.succeed(f"rm -r {DESTINATION}/{repository}")
    return rounds


def wait_idle(nodes: cluster.Cluster) -> None:
    """Waits until no operation is in progress, and the disk has all data."""
    nodes.wait("no backup is in progress", lambda: all(each["step"] in ("succeeded", "failed") for each in nodes.ask("GET", "/drover/v1/backups")["operations"]))
    os.sync()


def longest_gap(log: Path, since: float) -> float:
    times = [float(line) for line in log.read_text().split("\n")[:-1]]
    return max(after - before for before, after in itertools.pairwise(times) if after > since)
