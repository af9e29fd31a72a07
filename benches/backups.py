"""Costs of backups: a backup and a restore compared with tar and restic, their memory, and how long the app is frozen.

The volume and the app are those of `volumes`, at its size and at a tenth of it. One node has XFS in a file, and so reflinks. The other has the
file system of this machine. Each round has new random data, so restic uploads all of it.

A later backup is compared with `restic backup DIRECTORY`. Before each, 1 MiB of a large file is changed, and the app only writes its log. At a
tenth of the size, the volume has either a tenth of the files, or the same files.
"""

import contextlib
import itertools
import os
import shutil
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import cluster
from images import ratio, seconds_of
from lab import host, programs
from report import Report, Table, beside, number, spread
from volumes import DATA, FILES_PER_MEGABYTE, VOLUMES, WRITER, fill, place, watching_memory

TIME_TARGET, MEMORY_TARGET, FREEZE_TARGET = 1.3, 64, 0.5
LATER_TARGET, SPACE_TARGET, GROWTH_TARGET = 3, 0.05, 1.3
ROUNDS, LATER_ROUNDS = 3, 5
SIZE = {"megabytes": 2048}
DESTINATION = "/mnt/backups"
RESTIC = f"RESTIC_PASSWORD=bench restic --quiet --repo {DESTINATION}/manual"
COLUMNS = ["backup, s", "tar and restic, s", "restore, s", "restic and tar, s", "freeze, s", "memory, MiB"]
LOGGER = """
import time
log = open("data/log", "a", buffering=1)
while True:
    print(time.time(), file=log)
    time.sleep(0.01)
"""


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
    measure_later(nodes, report)
    report.machine["restic"] = nodes.agents[0].succeed("restic version").split()[1]
    report.notes += [
        "drover's times are those of its commands. Its backup includes the snapshot, and its restore the stop of the app.",
        "The freeze is the longest gap in the app's log during the backup, so it includes 10 ms of sleep and any wait for the disk.",
        "The memory is the highest sum of the anonymous memory of drover's helpers, and of its growth in the daemons. It leaves out restic.",
        "The extra space is the most free space that the volume's disk has lost. Without XFS, that includes the growth of the destination.",
    ]
    return report


def measure_later(nodes: cluster.Cluster, report: Report) -> None:
    columns = ["volume", "backup, s", "restic on the directory, s", "extra space, MiB"]
    table, whole = Table("A later backup, after 1 MiB has changed: median of the rounds (minimum–maximum)", columns), SIZE["megabytes"]
    for kind, agent in zip(("xfs", "plain"), nodes.agents, strict=True):
        times, disk = {}, "XFS" if kind == "xfs" else "the disk of this machine"
        for suffix, megabytes, files_of in [("-small", whole // 10, whole // 10), ("-thin", whole // 10, whole), ("", whole, whole)]:
            name, what = kind + suffix, f"{megabytes} MiB in {round(files_of * FILES_PER_MEGABYTE)} files on {disk}"
            ours, theirs, spaces = map(list, zip(*compare_later(nodes, agent, f"later-{name}", megabytes, files_of), strict=True))
            table.add(what, *map(spread, (ours, theirs, spaces)))
            times[suffix], shares = ours, [space / megabytes for space in spaces]
            meaning = f"time of a later backup of {what}, divided by that of `restic backup DIRECTORY`"
            report.ratios += [
                ratio(f"backups-later-{name}", divided(ours, theirs), LATER_TARGET, meaning, beside(ours, "s", "restic", theirs)),
                ratio(f"backups-later-space-{name}", shares, SPACE_TARGET, "its extra space, divided by the size of the volume", f"{spread(spaces)} MiB"),
            ]
        meaning = f"time of a later backup on {disk}, divided by that of the same files with a tenth of the bytes"
        result = beside(times[""], "s", "a tenth", times["-thin"])
        report.ratios.append(ratio(f"backups-later-growth-{kind}", divided(times[""], times["-thin"]), GROWTH_TARGET, meaning, result))
    report.tables.append(table)


def compare_later(nodes: cluster.Cluster, agent: Any, app: str, megabytes: int, files_of: int) -> list[tuple[float, float, float]]:
    """Returns the seconds of drover and of restic, and the extra space in MiB, for each round."""
    master, rounds = nodes.masters[0], []
    start(nodes, agent, app, LOGGER)
    directory = place(nodes, app)[1]
    fill(directory, megabytes, files_of)
    direct = f"{RESTIC} backup {VOLUMES}/{directory.name}"
    agent.succeed(direct)
    master.succeed(f"drover backups create /{app}")
    for each in range(LATER_ROUNDS):
        with open(directory / f"large-{each}", "r+b") as file:
            file.seek(os.fstat(file.fileno()).st_size >> 21 << 20)
            file.write(os.urandom(1 << 20))
        wait_idle(nodes)
        theirs = seconds_of(agent, direct)
        wait_idle(nodes)
        with watching_space(directory) as spaces:
            ours = seconds_of(master, f"drover backups create /{app} >&2")
        host.say(f"  {app}: backup {number(ours)} s, restic {number(theirs)} s; extra space {number(max(spaces))} MiB")
        rounds.append((ours, theirs, max(spaces)))
    remove(nodes, agent, app)
    return rounds


@contextlib.contextmanager
def watching_space(directory: Path) -> Iterator[list[float]]:
    """Collects the MiB that the disk of a volume has lost, ten times a second. The destination may be on that disk too."""
    before, stop = shutil.disk_usage(directory).free, threading.Event()
    spaces = [0.0]

    def watch() -> None:
        while not stop.wait(0.1):
            spaces.append((before - shutil.disk_usage(directory).free) / (1 << 20))

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield spaces
    finally:
        stop.set()
        thread.join()


def start(nodes: cluster.Cluster, agent: Any, app: str, program: str) -> None:
    settings = {"backup": {"maxFreeze": "5min", "check": 0}, "constraints": [["hostname", "IS", agent.name]]}
    nodes.deploy(f"/{app}", 1, cmd=f"exec python3 -c '{program}'", mem=256, volumes=DATA, **settings)
    # Both repositories exist before the first round, and the masters have their backup.
    nodes.masters[0].succeed("drover backups create")
    agent.succeed(f"rm -rf {DESTINATION}/manual && {RESTIC} init")


def remove(nodes: cluster.Cluster, agent: Any, app: str) -> None:
    repository = nodes.story.backup_set(f"/{app}")["repository"]
    nodes.story.empty_cluster()
    nodes.masters[0].succeed(f"drover volumes delete /{app}:data --yes")
    agent.succeed(f"rm -r {DESTINATION}/{repository}")


def divided(ours: list[float], theirs: list[float]) -> list[float]:
    return [one / other for one, other in zip(ours, theirs, strict=True)]


def compare(nodes: cluster.Cluster, agent: Any, app: str, megabytes: int) -> list[tuple[float, ...]]:
    """Returns the figures of `COLUMNS` for each round."""
    master = nodes.masters[0]
    start(nodes, agent, app, WRITER)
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
    remove(nodes, agent, app)
    return rounds


def wait_idle(nodes: cluster.Cluster) -> None:
    """Waits until no operation is in progress, and the disk has all data."""
    nodes.wait("no backup is in progress", lambda: all(each["step"] in ("succeeded", "failed") for each in nodes.ask("GET", "/drover/v1/backups")["operations"]))
    os.sync()


def longest_gap(log: Path, since: float) -> float:
    times = [float(line) for line in log.read_text().split("\n")[:-1]]
    return max(after - before for before, after in itertools.pairwise(times) if after > since)
