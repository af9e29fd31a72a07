"""Costs of the cluster network: throughput and latency compared with WireGuard set up by hand, and a start compared with the node's network.

Two nodes have a task each. Two others run no agent and have no rules: there the same WireGuard, with the same MTU, connects two network
namespaces. A second such tunnel has the timer slack that drover gives wireguard-go, so that the cost of drover's rules can be seen. A start
lasts from the request until the journal has the program's first line.
"""

import json
import shlex
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import cluster
import machine
from images import ratio
from report import Ratio, Report, Table, beside, number, spread

START_TARGET = 1.3
# On a shared machine, the ratio of a round has a standard deviation of a tenth. That of the median is then a hundredth.
TUNNEL_ROUNDS, START_ROUNDS = 160, 41
# The second tunnel is measured once in this many rounds.
TUNED_EVERY = 3
PACKAGES = ("iperf3",)

ECHO = """
import socket
server = socket.create_server(("", 7))
while True:
    with server.accept()[0] as client:
        while client.recv(1):
            client.send(b"x")
"""

# Prints the median round trip in microseconds.
PING = """
import socket, statistics, sys, time
server, times = socket.create_connection((sys.argv[1], 7), 20), []
server.settimeout(None)
for _ in range(1000):
    sent_at = time.perf_counter()
    server.send(b"x")
    server.recv(1)
    times.append(time.perf_counter() - sent_at)
print(statistics.median(times) * 1e6)
"""

BY_HAND = """
ip link add wg{n} type wireguard || systemd-run --property=Type=forking {properties} wireguard-go wg{n}
wg set wg{n} private-key /root/key listen-port {port} peer {key} endpoint {endpoint}:{port} allowed-ips 10.9{n}.{other}.0/24
ip netns add task{n} && ip link add task{n} mtu {mtu} type veth peer name eth0 mtu {mtu} netns task{n}
ip address add 10.9{n}.{own}.1/24 dev task{n} && ip link set task{n} up && echo 1 > /proc/sys/net/ipv4/ip_forward
ip link set wg{n} mtu {mtu} up && ip route add 10.9{n}.{other}.0/24 dev wg{n} src 10.9{n}.{own}.1
ip -netns task{n} address add 10.9{n}.{own}.2/24 dev eth0 && ip -netns task{n} link set eth0 up
ip -netns task{n} route add default via 10.9{n}.{own}.1
"""


@dataclass(frozen=True)
class End:
    """A network namespace of a node, and its address."""

    node: Any
    namespace: str
    address: str

    def run(self, command: str) -> str:
        return str(self.node.succeed(f"nsenter --net={self.namespace} {command}"))

    def serve(self) -> None:
        for port, command in [(5201, "iperf3 --server"), (7, f"python3 -c {shlex.quote(ECHO)}")]:
            self.node.succeed(f"systemd-run nsenter --net={self.namespace} {command}")
            self.node.wait_until_succeeds(f"nsenter --net={self.namespace} ss -Hltn sport = {port} | grep -q .")


def prepare() -> list[Any]:
    return cluster.hold_roots(has_images=True, packages=PACKAGES)


def measure(enclosure: Any) -> Report:
    nodes = cluster.Cluster(enclosure, 1, 4, has_images=True, packages=PACKAGES)
    for agent in nodes.agents[2:]:
        agent.succeed("systemctl stop droverd-agent.service")
    report = Report("network")
    compare_tunnels(nodes, report)
    compare_starts(nodes, report)
    report.machine["build"] = machine.host.PROFILE
    report.machine["WireGuard"] = nodes.agents[0].succeed(
        "pgrep -x wireguard-go > /dev/null && wireguard-go --version | head -1 || echo of the kernel"
    ).strip()
    return report


def compare_tunnels(nodes: Any, report: Report) -> None:
    tasks = [start_task(nodes, agent) for agent in nodes.agents[:2]]
    mtu = json.loads(tasks[0].run("ip -json link show eth0"))[0]["mtu"]
    slack = nodes.agents[0].get_unit_property("droverd-wireguard.service", "TimerSlackNSec")
    tuning = ["", f"--property=TimerSlackNSec={slack}"]
    pairs = [tasks, *(connect_by_hand(nodes.agents[2:], mtu, n, properties) for n, properties in enumerate(tuning))]
    for client, server in pairs:
        server.serve()
        round_trip(client, server)
    columns = ["", "drover", "by hand", "ratio", "by hand, with drover's timer slack", "ratio to that"]
    table = Table("One TCP connection between two nodes: median of the rounds (minimum–maximum)", columns)
    measures: list[tuple[str, str, str, Callable[[End, End], float]]] = [
        ("throughput", "Mbit/s", "throughput", throughput),
        ("latency", "round trips/s", "round trips per second", round_trip),
    ]
    for name, unit, what, work in measures:
        results: list[list[float]] = [[] for _ in pairs]
        for each in range(TUNNEL_ROUNDS):
            order = [each % 2, 1 - each % 2]
            if each % TUNED_EVERY == 0:
                order.insert(2 * (each % 2), 2)
            for at in order:
                results[at].append(work(*pairs[at]))
        ours, theirs, tuned = results
        rounds = [one / other for one, other in zip(ours, theirs)]
        tuned_rounds = [one / other for one, other in zip(ours[::TUNED_EVERY], tuned)]
        table.add(unit, spread(ours), spread(theirs), spread(rounds), spread(tuned), spread(tuned_rounds))
        meaning = f"{what}, divided by that of a manual tunnel ({number(statistics.median(tuned_rounds))} with equal timer slack)"
        span = f"rounds {number(min(rounds))}–{number(max(rounds))}"
        report.ratios.append(Ratio(f"network-{name}", statistics.median(rounds), None, f"{meaning}; {span}", result=beside(ours, unit, "manual", theirs)))
    report.tables.append(table)


def compare_starts(nodes: Any, report: Report) -> None:
    columns = ["", "on the cluster network", "in the node's network", "ratio"]
    table = Table("Milliseconds from the request until the program runs: median of the rounds (minimum–maximum)", columns)
    for name, what, more in [("plain", "without an image", {}), ("image", "with an image", {"image": f"{nodes.story.REGISTRY}/tools"})]:
        results: dict[str, list[float]] = {"cluster": [], "host": []}
        # The first round pulls the image. The tasks keep running, because their removal would disturb later rounds.
        for each in range(1 + START_ROUNDS):
            for network in sorted(results, reverse=each % 2 == 1):
                results[network].append(start(nodes, nodes.agents[0], f"/{name}/{network}{each}", network=network, **more)[1])
        ours, theirs = results["cluster"][1:], results["host"][1:]
        rounds = [one / other for one, other in zip(ours, theirs)]
        table.add(what, spread(ours), spread(theirs), spread(rounds))
        meaning = f"time of a start {what} on the cluster network, divided by that in the node's network"
        report.ratios.append(ratio(f"network-start-{name}", rounds, START_TARGET, meaning, beside(ours, "ms", "node's network", theirs)))
    report.tables.append(table)


def start(nodes: Any, agent: Any, app: str, **more: str) -> tuple[str, float]:
    """Returns the task's unit, and the milliseconds until its program runs. The nodes have the clock of this machine."""
    definition = {"id": app, "cmd": "echo runs; exec sleep infinity", "cpus": 0.25, "mem": 32, "portDefinitions": [], **more}
    asked_at = time.time()
    nodes.ask("POST", "/drover/v1/apply", {"apps": [{**definition, "constraints": [["hostname", "IS", agent.name]]}]})
    [task] = nodes.wait(f"{app} runs", lambda: nodes.running(app), 120)
    lines = f"journalctl --quiet --output=short-unix _TRANSPORT=stdout _SYSTEMD_UNIT={task['unit']} MESSAGE=runs"
    printed = nodes.wait(f"{app} has printed its line", lambda: agent.succeed(lines))
    return task["unit"], (float(printed.split()[0]) - asked_at) * 1000


def start_task(nodes: Any, agent: Any) -> End:
    unit, _ = start(nodes, agent, f"/ends/{agent.name}", network="cluster")
    process = f"/proc/{agent.get_unit_property(unit, 'MainPID')}"
    address = agent.succeed(f"grep -z ^DROVER_IP= {process}/environ").strip("\0").partition("=")[2]
    return End(agent, f"{process}/ns/net", address)


def connect_by_hand(pair: list[Any], mtu: int, n: int, properties: str) -> list[End]:
    """Sets up the tunnel with the number `n`. `properties`: those of wireguard-go's unit."""
    keys = [node.succeed("[ -e /root/key ] || wg genkey > /root/key; wg pubkey < /root/key").strip() for node in pair]
    for own, other in [(0, 1), (1, 0)]:
        peer = {"other": other, "key": keys[other], "endpoint": pair[other].address, "port": 7072 + n}
        pair[own].succeed(*BY_HAND.format(n=n, own=own, mtu=mtu, properties=properties, **peer).strip().splitlines())
    return [End(node, f"/run/netns/task{n}", f"10.9{n}.{at}.2") for at, node in enumerate(pair)]


def throughput(client: End, server: End) -> float:
    """In Mbit/s."""
    result = json.loads(client.run(f"iperf3 --client {server.address} --time 1 --json"))
    return float(result["end"]["sum_received"]["bits_per_second"]) / 1e6


def round_trip(client: End, server: End) -> float:
    """The reciprocal of the median round trip, in seconds."""
    return 1e6 / float(client.run(f"python3 -c {shlex.quote(PING)} {server.address}"))
