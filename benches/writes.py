"""Committed writes per second of three masters, compared with three members of Debian's etcd with the same guarantees.

Both clusters run on the loopback device of one machine, with their data on the same disk. The rounds alternate between them. Each client has a
connection to the leader, sends a write of about 256 bytes, waits for the acknowledgement (the write is on the disks of a majority and applied),
and sends the next one. The clients of drover change the definition of a job through the API of Chronos over HTTP/1.1, with all checks. Those of
etcd use gRPC, its native protocol.
"""

import http.client
import json
import statistics
import subprocess
from pathlib import Path

import machine
from lab import host
from local import Daemons
from report import Ratio, Report, Table, beside, number, spread

TARGETS = {1: 1.0, 32: 1.5, 256: 2.0}
ROUNDS = 5
SECONDS = 2.0
# Number of additional jobs, to measure the cost of a larger state.
MORE_JOBS = 5000


def prepare() -> list:
    machine.etcd()
    return []


class Drover(Daemons):
    def __init__(self, directory: Path, programs: tuple[Path, Path] | None = None, port: int = 7070):
        super().__init__("drover", directory)
        self.port = port
        droverd, drover = programs or host.binaries()

        def home(at: int) -> Path:
            home = self.directory / f"m{at}"
            home.mkdir()
            (home / "drover.toml").write_text(
                f'name = "m{at}"\ndata_dir = "{home}/data"\n[master]\napi_listen = "127.0.0.1:{port + at * 10}"\n'
                f'cluster_listen = "127.0.0.1:{port + 1 + at * 10}"\nadvertise = "127.0.0.1:{port + 1 + at * 10}"\n'
                # Several masters on one machine cannot share a socket.
                f'api_socket = "off"\napi.anonymous = "admin"\n'
            )
            return home

        first = home(0)
        host.run(str(drover), "cluster", "init", "--data-dir", f"{first}/data", "--name", "m0", "--advertise", f"127.0.0.1:{port + 1}")
        self.start([droverd, "--config", first / "drover.toml", "master"])
        self.wait("the first master is the leader", lambda: ask(self.port, "GET", "/drover/v1/status")["leader"])
        for at in (1, 2):
            data = home(at)
            output = host.run(str(drover), "--addr", f"http://127.0.0.1:{port}", "token", "create", "--role", "master")
            token = next(word for word in output.split() if word.startswith("drover1."))
            host.run(
                str(drover), "node", "join", "--token", token, "--master", f"127.0.0.1:{port + 1}", "--role", "master",
                "--data-dir", f"{data}/data", "--name", f"m{at}", "--advertise", f"127.0.0.1:{port + 1 + at * 10}",
            )  # fmt: skip
            self.start([droverd, "--config", data / "drover.toml", "master"])
        self.wait("all three masters are voters", self._is_whole)

    def _is_whole(self) -> bool:
        masters = ask(self.port, "GET", "/drover/v1/masters")["masters"]
        return sorted(master["role"] for master in masters) == ["follower", "follower", "leader"]

    def leader(self) -> str:
        leader = ask(self.port, "GET", "/drover/v1/status")["leader"]["address"]
        return f"127.0.0.1:{int(leader.rpartition(':')[2]) - 1}"

    def add_jobs(self, count: int) -> None:
        host, port = self.leader().split(":")
        connection = http.client.HTTPConnection(host, int(port))
        for number in range(count):
            job = {"name": f"more-{number}", "command": "exec true", "schedule": "R/2099-01-01T00:00:00Z/P1D", "disabled": True}
            connection.request("POST", "/v1/scheduler/iso8601", json.dumps(job), {"Content-Type": "application/json"})
            response = connection.getresponse()
            if response.status != 204:
                self.fail(f"job {number} was rejected: {response.status} {response.read()!r}")
            response.read()


class Etcd(Daemons):
    def __init__(self, directory: Path):
        super().__init__("etcd", directory)
        members = ",".join(f"e{at}=http://127.0.0.1:{2380 + at * 10}" for at in range(3))
        for at in range(3):
            client, peer = (f"http://127.0.0.1:{port + at * 10}" for port in (2379, 2380))
            self.start([
                machine.etcd(), "--name", f"e{at}", "--data-dir", self.directory / f"e{at}", "--logger", "zap",
                "--listen-client-urls", client, "--advertise-client-urls", client,
                "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", members,
            ])  # fmt: skip
        self.wait("all members have the same leader", self.leader)

    def leader(self) -> str | None:
        leaders = set()
        own = {}
        for at in range(3):
            status = ask(2379 + at * 10, "POST", "/v3/maintenance/status", {})
            own[status["header"]["member_id"]] = f"127.0.0.1:{2379 + at * 10}"
            leaders.add(status.get("leader"))
        return own.get(leaders.pop()) if len(leaders) == 1 else None


def ask(port: int, method: str, path: str, body=None):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json"})
    return json.loads(connection.getresponse().read())


def measure(enclosure) -> Report:
    host.run("ip", "link", "set", "lo", "up")
    clusters = [Drover(enclosure.directory), Etcd(enclosure.directory)]
    rates: dict = {}
    disk = []

    def write(cluster: Daemons, clients: int, kind: str) -> None:
        used = cluster.cpu_seconds()
        found = machine.load(
            "writes", "--to", cluster.name, "--address", cluster.leader(), "--clients", clients, "--seconds", SECONDS
        )
        # The writes during the warm-up are not counted, but use CPU time too.
        writes = found["rate"] * (SECONDS + 0.5)
        found["cpu_us"] = (cluster.cpu_seconds() - used) / writes * 1e6
        rates.setdefault((kind, clients), []).append(found)

    for _ in range(ROUNDS):
        disk.append(machine.syncs_per_second(enclosure.directory, 0.5))
        for clients in TARGETS:
            for cluster in clusters:
                write(cluster, clients, cluster.name)
    drover = clusters[0]
    drover.add_jobs(MORE_JOBS)
    large = f"drover, {MORE_JOBS} more jobs"
    for clients in TARGETS:
        for _ in range(2):
            write(drover, clients, large)

    report = Report("writes")
    table = Table(
        "Acknowledged writes per second: median of the rounds (minimum–maximum)",
        ["clients", "cluster", "writes/s", "p50 ms", "p99 ms", "CPU µs per write"],
    )

    def median(kind: str, clients: int, key: str) -> float:
        return statistics.median(found[key] for found in rates[kind, clients])

    for clients, target in TARGETS.items():
        for kind in ("drover", "etcd", large):
            found = rates[kind, clients]
            latency = [number(median(kind, clients, key) / 1000) for key in ("p50_us", "p99_us")]
            table.add(str(clients), kind, spread([each["rate"] for each in found]), *latency, median(kind, clients, "cpu_us"))
        # Compare the results of the same round, because a disturbance affects both.
        pairs = zip(rates["drover", clients], rates["etcd", clients])
        ratios = [ours["rate"] / theirs["rate"] for ours, theirs in pairs]
        result = beside([median("drover", clients, "rate")], "writes/s", "etcd", [median("etcd", clients, "rate")])
        meaning = f"writes per second with {clients} clients, divided by those of etcd; rounds {number(min(ratios))}–{number(max(ratios))}"
        report.ratios.append(Ratio(f"writes-{clients}", statistics.median(ratios), target, meaning, result=result))
    report.tables.append(table)
    report.notes.append(f"The disk without a database: {spread(disk)} fdatasyncs of 256 bytes per second.")
    version = subprocess.run([machine.etcd(), "--version"], capture_output=True, text=True).stdout.split("\n")[0]
    report.machine["etcd"] = version.partition(":")[2].strip()
    return report
