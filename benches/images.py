"""Costs of OCI images: a start compared with one without an image, a pull compared with skopeo and umoci, and the room for 100 apps.

The image is the Debian of a node, without the tools of the lab. The registry is on the master. A start lasts until the program has read the
clock. A pull lasts from the request for the app until the unit of its task starts.
"""

import statistics
import time

import cluster
import machine
from report import Ratio, Report, Table, beside, number, spread

START_TARGET, PULL_TARGET, ROOM_TARGET = 1.5, 1.2, 1.1
START_ROUNDS, PULL_ROUNDS, APPS = 25, 5, 100
PROGRAM = "date +%s.%N; exec sleep infinity"

# Two layers: the libraries, and the rest.
MAKE_IMAGE = """
cd /root && umoci new --image oci:debian
tar --create --file 1.tar --directory / usr/lib
cd / && tar --create --file /root/2.tar --exclude 'drover*' --exclude skopeo --exclude umoci --exclude docker-registry \\
    --exclude usr/lib bin sbin lib* usr etc var/lib/dpkg
cd /root && for layer in 1.tar 2.tar; do umoci raw add-layer --image oci:debian $layer && rm $layer; done
"""


def prepare() -> list:
    return cluster.hold_roots(has_images=True)


def measure(enclosure) -> Report:
    nodes = cluster.Cluster(enclosure, 1, 1, has_images=True)
    [master], [agent] = nodes.masters, nodes.agents
    with machine.host.step("making the image"):
        master.succeed(MAKE_IMAGE)
        nodes.story.push("debian", "debian")
    image = f"{nodes.story.REGISTRY}/debian"
    report = Report("images")
    compare_pulls(nodes, image, report)
    compare_starts(nodes, image, report)
    measure_room(nodes, image, report)
    report.machine["systemd"] = agent.succeed("systemctl --version").split()[1]
    for program in ("crun", "skopeo", "umoci"):
        report.machine[program] = agent.succeed(f"{program} --version").split()[2]
    return report


def compare_pulls(nodes, image: str, report: Report) -> None:
    [agent], store = nodes.agents, nodes.story.STORE
    ours, copies, theirs = [], [], []
    for _ in range(PULL_ROUNDS):
        agent.succeed("sync")
        ours.append(start(nodes, "/pull", image)[0])
        remove_apps(nodes)
        agent.succeed(f"cd {store} && rm -r images/* files/* references/*", f"mkdir {store}/peer", "sync")
        source = f"--src-tls-verify=false --src-creds shop:secret docker://{image}"
        copies.append(seconds_of(agent, f"skopeo copy --quiet {source} oci:{store}/peer/oci:debian"))
        theirs.append(copies[-1] + seconds_of(agent, f"umoci unpack --image {store}/peer/oci:debian {store}/peer/bundle"))
        agent.succeed(f"rm -r {store}/peer")
        machine.host.say(f"  a pull: {number(ours[-1])} s, skopeo and umoci {number(theirs[-1])} s")
    each = [one / other for one, other in zip(ours, theirs)]
    columns = ["drover", "skopeo and umoci", "of that skopeo", "ratio"]
    table = Table("Seconds for a pull into an empty store: median of the rounds (minimum–maximum)", columns)
    table.add(spread(ours), spread(theirs), spread(copies), spread(each))
    report.tables.append(table)
    meaning = "time of a pull, divided by that of `skopeo copy` and `umoci unpack`"
    report.ratios.append(ratio("images-pull", each, PULL_TARGET, meaning, beside(ours, "s", "skopeo and umoci", theirs)))
    report.notes.append("drover syncs the image to the disk, and umoci does not. umoci also writes a list of the files with their checksums.")


def compare_starts(nodes, image: str, report: Report) -> None:
    start(nodes, "/warm", image)
    # The tasks keep running, because the removal of their layers would disturb later rounds.
    rounds = [(start(nodes, f"/with{each}", image), start(nodes, f"/without{each}", None)) for each in range(START_ROUNDS)]
    table = Table("Milliseconds until the program runs: median of the rounds (minimum–maximum)", ["from", "with an image", "without", "ratio"])
    for name, since, part in [("images-start", "the request", sum), ("images-start-unit", "the start of the unit", lambda both: both[1])]:
        inside, outside = ([part(both) * 1000 for both in side] for side in zip(*rounds))
        each = [one / other for one, other in zip(inside, outside)]
        table.add(since, spread(inside), spread(outside), spread(each))
        meaning = f"time from {since} until the program runs, divided by that without an image"
        report.ratios.append(ratio(name, each, START_TARGET, meaning, beside(inside, "ms", "without", outside)))
    report.tables.append(table)
    remove_apps(nodes)


def measure_room(nodes, image: str, report: Report) -> None:
    [agent], store = nodes.agents, nodes.story.STORE
    tree, files = disk_usage(agent, f"{store}/images"), int(agent.succeed(f"find {store}/images | wc -l"))
    for each in range(APPS):
        deploy(nodes, f"/app{each}", image)
    for each in range(APPS):
        nodes.wait_running(f"/app{each}", 1)
    used = disk_usage(agent, store)
    meaning = f"size of the store with {APPS} running apps, divided by that of their image"
    report.ratios.append(Ratio("images-room", used / tree, ROOM_TARGET, meaning, at_most=True, result=beside([used], "MiB", "the image", [tree])))
    image_size = f"The image has {files} files and directories, and takes {number(tree)} MiB."
    report.notes.append(f"{image_size} With {APPS} apps the store takes {number(used)} MiB.")


def deploy(nodes, app: str, image: str | None) -> None:
    container = {"container": {"type": "DOCKER", "docker": {"image": image}}} if image else {}
    nodes.ask("POST", "/v2/apps", {"id": app, "cmd": PROGRAM, "cpus": 0.5, "mem": 32, "portDefinitions": [], **container})


def start(nodes, app: str, image: str | None) -> tuple[float, float]:
    """Returns the seconds from the request to the start of the task's unit, and from there until the program runs. The nodes have the
    clocks of this machine."""
    asked_at, clock_offset = time.monotonic(), time.time() - time.monotonic()
    deploy(nodes, app, image)
    [task] = nodes.wait(f"{app} runs", lambda: nodes.running(app), 120)
    [printed] = nodes.wait(f"{app} has printed the time", lambda: nodes.story.journal(nodes.agents[0], f"_SYSTEMD_UNIT={task['unit']}"))
    unit_at = int(nodes.agents[0].get_unit_property(task["unit"], "InactiveExitTimestampMonotonic")) / 1e6
    return unit_at - asked_at, float(printed) - clock_offset - unit_at


def remove_apps(nodes) -> None:
    """Also waits until their layers are removed."""
    nodes.story.empty_cluster()
    left = f"ls {nodes.story.STORE}/tasks; systemctl list-units --no-legend droverd-images-collect.service"
    nodes.story.eventually("no layer is left", lambda: not nodes.agents[0].succeed(left).strip())


def seconds_of(agent, command: str) -> float:
    started_at, ended_at = agent.succeed(f"date +%s.%N && {command} && date +%s.%N").split()
    return float(ended_at) - float(started_at)


def disk_usage(agent, path: str) -> float:
    """In MiB. Hard links count once."""
    return int(agent.succeed(f"du --summarize --block-size=1 {path}").split()[0]) / (1 << 20)


def ratio(name: str, rounds: list[float], target: float | None, meaning: str, result: str = "", unit: str = "") -> Ratio:
    meaning = f"{meaning}; rounds {number(min(rounds))}–{number(max(rounds))}"
    return Ratio(name, statistics.median(rounds), target, meaning, at_most=True, result=result, unit=unit)
