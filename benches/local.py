"""A master and the simulated agents of `drover-load`, on the loopback device, without lab nodes."""

import http.client
import json
import re
import subprocess
import time
from pathlib import Path

import machine
from lab import host
from lab.enclosure import mount

# All agents have the same address.
ONE_ADDRESS = "cluster_connections_per_peer = 32768\n"
LIMITS = """
instances = 100000
instances_total = 100000
state = "8G"
"""


class Daemons:
    """A group of processes. They are killed at the end of the benchmark."""

    def __init__(self, name: str, directory: Path):
        self.name = name
        self.directory = directory / name
        self.directory.mkdir()
        self.processes: list[subprocess.Popen] = []

    def start(self, argv: list, **more) -> subprocess.Popen:
        log = open(self.directory / f"log{len(self.processes)}", "w")
        process = subprocess.Popen([*map(str, argv)], **{"stdin": subprocess.DEVNULL, "stdout": log, "stderr": log, **more})
        self.processes.append(process)
        return process

    def cpu_seconds(self) -> float:
        return sum(machine.cpu_seconds(process.pid) for process in self.processes)

    def fail(self, reason: str) -> None:
        logs = "\n".join(f"{path.name}: {path.read_text()[-2000:]}" for path in sorted(self.directory.glob("log*")))
        raise host.LabError(f"{self.name}: {reason}\n{logs}")

    def wait(self, what: str, check, seconds: float = 30):
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            try:
                if result := check():
                    return result
            except (OSError, http.client.HTTPException, ValueError, host.LabError):
                pass
            time.sleep(0.05)
        self.fail(f"not within {seconds} s: {what}")


class Master(Daemons):
    """A cluster with one master, which requires no token."""

    address = "127.0.0.1:7070"

    def __init__(self, directory: Path, tables: str = "", limits: str = LIMITS):
        """`tables`: more of its configuration."""
        super().__init__("master", directory)
        self.data = self.directory / "data"
        self.droverd, drover = host.binaries()
        self.config = self.directory / "drover.toml"
        self.config.write_text(
            f'name = "m1"\ndata_dir = "{self.data}"\n[master]\napi_listen = "{self.address}"\ncluster_listen = "127.0.0.1:7071"\n'
            f'advertise = "127.0.0.1:7071"\napi_socket = "off"\napi.anonymous = "admin"\n[master.limits]\n{ONE_ADDRESS}{limits}{tables}'
        )
        host.run(str(drover), "cluster", "init", "--data-dir", str(self.data), "--name", "m1", "--advertise", "127.0.0.1:7071")
        self.run()

    def run(self) -> None:
        self.process = self.start([self.droverd, "--config", self.config, "master"])
        self.wait("the master is the leader", lambda: self.ask("GET", "/drover/v1/status")["leader"], 120)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def stop(self) -> None:
        self.process.terminate()
        self.process.wait()

    def ask(self, method: str, path: str, body=None):
        connection = http.client.HTTPConnection(*self.address.split(":"), timeout=60)
        try:
            connection.request(method, path, None if body is None else json.dumps(body), {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read()
            if response.status >= 300:
                raise host.LabError(f"{method} {path}: {response.status} {text[:2000].decode(errors='replace')}")
            return json.loads(text or "null")
        finally:
            connection.close()

    def metrics(self) -> dict[str, float]:
        """Its metrics: name with labels -> value."""
        connection = http.client.HTTPConnection(*self.address.split(":"), timeout=60)
        connection.request("GET", "/metrics", headers={"Accept": "text/plain"})
        page = connection.getresponse().read().decode()
        connection.close()
        return {name: float(value) for name, value in re.findall(r"^([a-z_]+(?:{.*?})?) (\S+)$", page, re.M)}

    def cpu(self) -> float:
        return machine.cpu_seconds(self.process.pid)

    def memory(self, field: str = "VmRSS") -> int:
        """Its resident memory in bytes; with `VmHWM`, the most that it has had."""
        return int(re.search(rf"^{field}:\s+(\d+) kB", Path(f"/proc/{self.process.pid}/status").read_text(), re.M)[1]) * 1024


class Agents(Daemons):
    """Simulated agents. The first `count` connect at each call of `counted`."""

    def __init__(self, directory: Path, master_data: Path, count: int, with_dns: int | None = None):
        super().__init__("agents", directory)
        self.count = count
        identities = self.directory / "identities"
        identities.mkdir()
        # Only the master may use the disk.
        mount("tmpfs", str(identities), "tmpfs")
        argv = [machine.LOAD, "agents", "--master", master_data, "--directory", identities, "--count", count]
        argv += [] if with_dns is None else ["--dns", with_dns]
        with host.step(f"creating certificates for {count} agents"):
            self.process = self.start(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
            self._read()

    def _read(self) -> dict:
        line = self.process.stdout.readline()
        if not line:
            self.fail("the process has exited")
        return json.loads(line)

    def counted(self) -> dict:
        self.process.stdin.write(f"{self.count}\n")
        self.process.stdin.flush()
        return self._read()

    def stop(self) -> None:
        self.process.stdin.close()
        self.process.wait()

    def wait_counted(self, what: str, seconds: float, **wanted: int) -> float:
        """Waits until the counters have exactly these values. Returns the seconds."""
        started_at = time.monotonic()
        last: dict = {}

        def is_reached() -> bool:
            last.update(self.counted())
            return all(last[key] == value for key, value in wanted.items())

        with host.step(what):
            try:
                self.wait(what, is_reached, seconds)
            except host.LabError as error:
                raise host.LabError(f"{error}\nlast: {last}") from None
        return time.monotonic() - started_at


def loopback() -> None:
    """Enables the loopback device in the network namespace of the lab."""
    host.run("ip", "link", "set", "lo", "up")
    # All simulated agents have one address. The kernel searches for a long time when half of its ports are in use.
    Path("/proc/sys/net/ipv4/ip_local_port_range").write_text("10000 65000")


__all__ = ["Agents", "Daemons", "Master", "loopback"]
