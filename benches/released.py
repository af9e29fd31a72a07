"""The release build of HEAD beside that of `RELEASE`: writes of jobs and of apps, decisions and memory.

Both are built from the git history, once for each commit. That takes up to 50 minutes on two processors, so `./bench`
runs this benchmark only by name. Each round of writes has new clusters. The decisions count CPU time, so both programs make them at
the same time, and share the caches.
"""

import functools
import itertools
import json
import shutil
import statistics
import subprocess
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lab import host, releases
from lab.enclosure import Enclosure
from report import Ratio, Report, Table, beside, spread
from writes import Drover, ask

NEEDS_CLUSTER = False
RELEASE = "b8d9ad82"
# Single rounds differ by a factor of two on a shared machine.
ROUNDS = 21
DECIDE_ROUNDS = 7
CLIENTS = [1, 32, 256]
KINDS = {"drover": "jobs", "drover-apps": "apps"}
AGENTS = 10_000
# A loss within this is not told from the noise of a shared machine.
TARGET = 0.95


@functools.cache
def directory_of(commit: str) -> Path:
    return host.CACHE / "optimised" / host.run("git", "rev-parse", commit, cwd=host.REPO).strip()


def build(commit: str) -> None:
    """Builds the programs of a commit, and keeps them."""
    target = directory_of(commit)
    target.parent.mkdir(parents=True, exist_ok=True)
    with host.step(f"building {commit}"), tempfile.TemporaryDirectory(dir=target.parent) as temporary:
        source, programs = Path(temporary, "source"), Path(temporary, "programs")
        source.mkdir()
        programs.mkdir()
        host.run("git", "archive", f"--output={temporary}/source.tar", commit, cwd=host.REPO)
        host.run("tar", "--extract", f"--file={temporary}/source.tar", f"--directory={source}")
        cargo = ["cargo", "build", "--release", "--locked", "--target-dir=target"]
        host.run(*cargo, "--bin=droverd", "--bin=drover", cwd=source)
        if not target.exists():
            host.run(*cargo, "--workspace", "--bin=drover-load", cwd=source)
            for name in (*releases.PROGRAMS, "drover-load"):
                shutil.copy(source / "target/release" / name, programs)
            programs.rename(target)


def built(commit: str) -> Path:
    """The directory with the programs of a commit."""
    if not directory_of(commit).exists():
        build(commit)
    return directory_of(commit)


def prepare() -> list:
    built(RELEASE)
    built("HEAD")
    return []


def load(programs: Path, *argv: object) -> dict:
    return json.loads(subprocess.run([programs / "drover-load", *map(str, argv)], capture_output=True, check=True).stdout)


def writes(both: tuple[Path, Path], first: int, directory: Path) -> list[dict[str, float]]:
    """Writes per second of a new cluster of each. They take turns, because the speed of the machine changes within seconds."""
    clusters = [
        Drover(Path(tempfile.mkdtemp(dir=directory)), (programs / "droverd", programs / "drover"), port)
        for programs, port in zip(both, (7070, 7170))
    ]
    rates: list[dict[str, float]] = [{}, {}]
    for (kind, name), count, side in itertools.product(KINDS.items(), CLIENTS, (first, 1 - first)):
        result = load(both[1], "writes", "--to", kind, "--address", clusters[side].leader(), "--clients", count, "--seconds", 2)
        rates[side][f"{name}-{count}"] = result["rate"]
        # This waits until each master has written its history, which would otherwise take time from the other cluster.
        for at in range(3):
            ask(clusters[side].port + at * 10, "GET", "/drover/v1/changes?limit=1")
    for process in [process for cluster in clusters for process in cluster.processes]:
        process.kill()
        process.wait()
    return rates


def decisions(programs: Path) -> dict[str, float]:
    """The memory and the times that have a goal, but not that of a snapshot: it takes a microsecond, so its ratio is noise."""
    rows = load(programs, "decide", AGENTS)["rows"]
    return {row["name"]: row["values"][-1] for row in rows if row["goal"] is not None and row["name"] != "snapshot"}


def measure(enclosure: Enclosure) -> Report:
    host.run("ip", "link", "set", "lo", "up")
    old, new = built(RELEASE), built("HEAD")
    report = Report("released")
    rates = [writes((old, new), each % 2, enclosure.directory) for each in range(ROUNDS)]
    table = Table("Writes per second: median of the rounds (minimum–maximum)", ["of, and clients", RELEASE, "HEAD", "ratio"])
    for name in rates[0][0]:
        ratios = [after[name] / before[name] for before, after in rates]
        table.add(name, *(spread([pair[side][name] for pair in rates]) for side in (0, 1)), spread(ratios))
        result = beside([after[name] for _, after in rates], "writes/s", RELEASE, [before[name] for before, _ in rates])
        report.ratios.append(Ratio(f"released-{name}", statistics.median(ratios), TARGET, f"writes per second, divided by those of {RELEASE}", result=result))
    report.tables.append(table)

    with ThreadPoolExecutor(2) as pool:
        times = [list(pool.map(decisions, (old, new))) for _ in range(DECIDE_ROUNDS)]
    memory = [statistics.median([pair[side].pop("memory") for pair in times]) for side in (0, 1)]
    meaning = f"memory of the state in {RELEASE}, divided by today's"
    report.ratios.append(Ratio("released-memory", memory[0] / memory[1], TARGET, meaning, result=beside(memory[1:], "MiB", RELEASE, memory[:1])))
    table = Table(f"Milliseconds for the decisions of `decide` with {AGENTS} agents", ["what", RELEASE, "HEAD", "speed"])
    speeds = []
    # The release has decisions that HEAD does not measure.
    for name in times[0][1]:
        ratios = [before[name] / after[name] for before, after in times]
        table.add(name, *(spread([pair[side][name] for pair in times]) for side in (0, 1)), spread(ratios))
        speeds.append(statistics.median(ratios))
    report.tables.append(table)
    meaning = f"speed of the decisions, divided by that of {RELEASE}: the geometric mean"
    report.ratios.append(Ratio("released-decide", statistics.geometric_mean(speeds), TARGET, meaning, result=f"{len(speeds)} kinds of decision"))
    return report
