"""Costs of volumes: a move compared with rsync over ssh, its memory, and how long the app stands still.

Half of the volume is in 8 large files, and half in small ones; all are random. The app changes a page of a large file a hundred times a second,
and appends the time to a log. A move lasts from the request until the app runs on the other node. The leader is on a third node.
"""

import contextlib
import itertools
import os
import re
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import cluster
import machine
from images import ratio, seconds_of
from machine import read
from report import Report, Table, beside, number, spread

MOVE_TARGET, MEMORY_TARGET, PAUSE_TARGET = 1.2, 64, 0.1
MOVE_ROUNDS, LARGE_FILES = 3, 8
SIZE = {"megabytes": 2048}
FILES_PER_MEGABYTE = 20_000 / 2048
PACKAGES = ("rsync", "openssh-server")
VOLUMES = "/var/lib/droverd/volumes"
DATA = [{"name": "data", "path": "data"}]

WRITER = """
import os, random, time
log, table = open("data/log", "a", buffering=1), os.open("data/large-0", os.O_RDWR | os.O_CREAT)
while True:
    os.pwrite(table, os.urandom(8192), random.randrange(max(os.fstat(table).st_size // 8192, 1)) * 8192)
    print(time.time(), file=log)
    time.sleep(0.01)
"""


def prepare() -> list[Any]:
    return cluster.hold_roots(packages=PACKAGES)


def measure(enclosure: Any) -> Report:
    # The root of a node is an overlay, on which each pass of a move would read all files.
    nodes = cluster.Cluster(enclosure, 1, 2, packages=PACKAGES, disks=(VOLUMES,))
    report = Report("volumes")
    compare_moves(nodes, report)
    report.machine["build"] = machine.host.PROFILE
    report.machine["rsync"] = nodes.agents[0].succeed("rsync --version").split()[2]
    return report


def compare_moves(nodes: cluster.Cluster, report: Report) -> None:
    allow_ssh(nodes.agents)
    nodes.deploy("/db", 1, cmd=f"exec python3 -c '{WRITER}'", mem=256, volumes=DATA)
    with machine.host.step("filling the volume"):
        files = fill(place(nodes)[1], SIZE["megabytes"])
    rounds = []
    for _ in range(MOVE_ROUNDS):
        source, directory = place(nodes)
        [target] = [agent for agent in nodes.agents if agent is not source]
        os.sync()
        theirs = seconds_of(source, f"rsync -aHAXS {VOLUMES}/{directory.name}/ {target.name}:{VOLUMES}/rsync")
        synced = theirs + seconds_of(target, f"sync --file-system {VOLUMES}")
        target.succeed(f"rm -r {VOLUMES}/rsync", "sync")
        used = sum(map(machine.cpu_seconds, daemons(nodes)))
        ours, pause, memory = move(nodes, target)
        used = sum(map(machine.cpu_seconds, daemons(nodes))) - used
        if (found := sum(len(names) for _, _, names in os.walk(place(nodes)[1]))) != files:
            raise machine.host.LabError(f"the volume has {found} of {files} files after the move")
        nodes.wait("the original is deleted", lambda old=directory: not list(old.parent.glob(f"{old.name}*")), 120)
        machine.host.say(f"  a move: {number(ours)} s, rsync {number(theirs)} s; the app stood still for {number(pause)} s")
        rounds.append((ours, theirs, synced, pause, used, memory))
    columns = ["drover, s", "rsync, s", "rsync and sync, s", "the app stands still, s", "CPU of the agents and the leader, s", "memory, MiB"]
    table = Table(f"A move of {SIZE['megabytes']} MiB in {files} files: median of the rounds (minimum–maximum)", columns)
    table.add(*(spread(list(column)) for column in zip(*rounds, strict=True)))
    report.tables.append(table)
    moves, copies, _, pauses, _, memories = map(list, zip(*rounds, strict=True))
    moved, paused = beside(moves, "s", "rsync", copies), beside(pauses, "s", "the move", moves)
    report.ratios += [
        ratio("volumes-move", [ours / theirs for ours, theirs, *_ in rounds], MOVE_TARGET, "time of a move, divided by that of `rsync -aHAXS` over ssh", moved),
        ratio("volumes-pause", [pause / ours for ours, _, _, pause, *_ in rounds], PAUSE_TARGET, "time that the app stands still, divided by that of the move", paused),
        ratio("volumes-memory", [memory / MEMORY_TARGET for memory in memories], 1, f"memory of a move on all three nodes, divided by {MEMORY_TARGET} MiB", f"{spread(memories)} MiB"),
    ]
    report.notes += [
        "rsync connects the two nodes directly, with the default cipher of ssh. It makes one pass, and neither syncs the copy nor restarts the app.",
        "drover's data passes the leader, so it is encrypted and decrypted twice, on the same processors.",
        "The memory is the highest sum of the anonymous memory of the two units that copy, and of its growth in the agents and the leader.",
    ]


def allow_ssh(agents: list[Any]) -> None:
    key = agents[0].succeed("mkdir -p /root/.ssh && ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519 && cat /root/.ssh/id_ed25519")
    for agent in agents:
        agent.succeed(
            f"umask 077 && mkdir -p /root/.ssh && cd /root/.ssh && echo '{key}' >id_ed25519 && ssh-keygen -y -f id_ed25519 >authorized_keys",
            "echo 'StrictHostKeyChecking accept-new' >/root/.ssh/config && systemctl start ssh",
        )


def place(nodes: cluster.Cluster, app: str = "db") -> tuple[Any, Path]:
    """The node of the volume, and its directory as this machine sees it."""
    record = nodes.ask("GET", f"/drover/v1/volumes/%2F{app}:data")["volume"]
    [agent] = [agent for agent in nodes.agents if agent.name == record["node"]]
    return agent, agent.disk_at(VOLUMES) / record["directory"]


def fill(directory: Path, megabytes: int, files_of: int = 0) -> int:
    """Returns the number of files, with the app's log. `files_of`: it has as many as a volume with these megabytes."""
    half, small = megabytes << 19, round((files_of or megabytes) * FILES_PER_MEGABYTE) - LARGE_FILES - 1
    sizes = {f"large-{each}": half // LARGE_FILES for each in range(LARGE_FILES)}
    sizes |= {f"small-{each // 200}/{each}": half // small for each in range(small)}
    owner = directory.stat()
    for name, size in sizes.items():
        path = directory / name
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(os.urandom(size))
        for each in (path, path.parent):
            os.chown(each, owner.st_uid, owner.st_gid)
    return len(sizes) + 1


def move(nodes: cluster.Cluster, target: Any) -> tuple[float, float, float]:
    """Returns the seconds of a move, the longest gap in the app's log during it, and the memory in MiB."""
    with watching_memory(nodes) as sums:
        asked_at = time.time()
        nodes.ask("POST", "/drover/v1/volumes/%2Fdb:data/move", {"to": target.name})
        while (record := nodes.ask("GET", "/drover/v1/volumes/%2Fdb:data")["volume"])["state"] == "moving":
            time.sleep(0.25)
    if record["node"] != target.name:
        raise machine.host.LabError(f"the move failed: {record}")
    log, switched_at = place(nodes)[1] / "log", time.time()
    nodes.wait("the app writes again", lambda: log.stat().st_mtime > switched_at)
    times = [float(line) for line in log.read_text().split("\n")[:-1]]
    pause, running_at = max((after - before, after) for before, after in itertools.pairwise(times) if after > asked_at)
    # The longest gap can also be a wait for the disk, before the app was stopped.
    return max(running_at, switched_at - 0.25) - asked_at, pause, max(sums) / 1024


@contextlib.contextmanager
def watching_memory(nodes: cluster.Cluster) -> Iterator[list[int]]:
    """Collects the memory of the transfers, and its growth in the daemons, in KiB, five times a second."""
    running = daemons(nodes)
    before, stop = sum(map(resident, running)), threading.Event()
    sums: list[int] = []

    def watch() -> None:
        while not stop.wait(0.2):
            units = [int(pid) for pid in os.listdir("/proc") if pid.isdigit() and read(f"/proc/{pid}/cmdline").split("\0")[1:2] == ["transfer"]]
            sums.append(sum(map(resident, running + units)) - before)

    thread = threading.Thread(target=watch)
    thread.start()
    try:
        yield sums
    finally:
        stop.set()
        thread.join()


def daemons(nodes: cluster.Cluster) -> list[int]:
    return [cluster.main_pid(nodes.masters[0], "droverd-master"), *(cluster.main_pid(agent, "droverd-agent") for agent in nodes.agents)]


def resident(pid: int) -> int:
    """In KiB, without the pages of the program, which all its processes share."""
    found = re.search(r"^RssAnon:\s+(\d+)", read(f"/proc/{pid}/status"), re.M)
    return int(found[1]) if found else 0
