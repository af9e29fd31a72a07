"""The start of a container from an image that the node has: on the cluster network, beside Debian's Podman on its bridge.

Each has a node of its own, and both use crun. A start lasts from the request, or from the start of `podman run`, until the program has
connected to this benchmark.
"""

import shlex
import socket
import statistics
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import cluster
from lab.lab import OWN_ADDRESS
from report import Ratio, Report, spread

TARGET, ROUNDS = 2, 21
PACKAGES = ("podman", "netavark", "iptables")


def prepare() -> list[Any]:
    return cluster.hold_roots(has_images=True, packages=PACKAGES)


def measure(enclosure: Any) -> Report:
    nodes = cluster.Cluster(enclosure, 1, 2, has_images=True, packages=PACKAGES, disks=("/var/lib/containers",))
    (own, other), image = nodes.agents, f"{nodes.story.REGISTRY}/tools"
    other.succeed("systemctl stop droverd-agent.service podman-auto-update.timer")
    # The node is a container itself, without keyrings, and without the BPF programs that a control group of Podman needs.
    nodes.story.write_file(other, "/etc/containers/containers.conf", "[containers]\nkeyring = false\n")
    # A unit gives it a control group of the node.
    podman = "systemd-run --quiet --wait --pipe --property=KillMode=process /bin/sh -c {}"
    other.succeed(podman.format(shlex.quote(f"podman pull --tls-verify=false --creds=shop:secret {image}")))
    server = socket.create_server((OWN_ADDRESS, 0))
    server.settimeout(120)
    command = f"nc {OWN_ADDRESS} {server.getsockname()[1]} < /dev/null; exec sleep infinity"

    def with_drover(number: int) -> float:
        app = {"id": f"/app{number}", "image": image, "cmd": command, "constraints": [["hostname", "IS", own.name]], "cpus": 0.25, "mem": 32}
        asked_at = time.time()
        nodes.ask("POST", "/drover/v1/apply", {"apps": [app]})
        return asked_at

    def with_podman(_: int) -> float:
        run = f"date +%s.%N; podman run --detach --pull=never --cgroups=disabled --ulimit=host {image} sh -c {shlex.quote(command)}"
        return float(other.succeed(podman.format(shlex.quote(run))).split()[0])

    ours: list[float] = []
    theirs: list[float] = []
    # The first round makes the networks. The containers keep running, because their removal would disturb later rounds.
    for number in range(1 + ROUNDS):
        for start, results in [(with_drover, ours), (with_podman, theirs)][:: -1 if number % 2 else 1]:
            with ThreadPoolExecutor() as pool:
                arrived_at, asked_at = pool.submit(arrival, server), start(number)
                results.append(1000 * (arrived_at.result() - asked_at))
            nodes.wait("no deployment is left", lambda: not nodes.ask("GET", "/v2/deployments"))
    rounds = [peer / one for one, peer in zip(ours[1:], theirs[1:], strict=True)]
    meaning, result = "time until a container has connected", f"{spread(ours[1:])} ms; Podman: {spread(theirs[1:])} ms"
    facts = {"Podman": other.succeed("podman info --format '{{.Version.Version}} with {{.Store.GraphDriverName}}'").strip()}
    return Report("podman", [Ratio("podman-start", statistics.median(rounds), TARGET, meaning, result=result)], machine=facts)


def arrival(server: socket.socket) -> float:
    """The nodes have the clock of this machine."""
    with server.accept()[0]:
        return time.time()
