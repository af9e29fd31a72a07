"""A cluster of lab nodes with drover's default settings, and fast functions to access it."""

import http.client
import json
import re
import time

import machine
from lab import host, roots, session

SYSTEMD = "252"

# The defaults, except that the API is available on the network, and that the nodes offer enough resources for all tasks of a benchmark.
MASTER_SETTINGS = 'api_listen = "0.0.0.0:7070"\napi.anonymous = "admin"\napi.insecure = true\n'
AGENT_SETTINGS = '[resources]\ncpus = 64.0\nmem = "64G"\ndisk = "64G"\nports = ["31000-31999"]\n'


def hold_roots(has_images: bool = False, packages: tuple[str, ...] = ()) -> list:
    return [roots.hold(roots.node_root(SYSTEMD, has_images=has_images, more=packages))]


class Cluster:
    """A running cluster, with the functions of `tests/vm/story.py` and some more."""

    def __init__(
        self, enclosure, masters: int, agents: int, master_settings: str = "", has_images: bool = False, packages: tuple[str, ...] = (),
        disks: tuple[str, ...] = (), equip=lambda agents: None,
    ):  # fmt: skip
        """`packages`: more of Debian's. `disks`: paths at which the agents have directories of this machine. `equip` gets the agents
        before they start."""
        # The nodes use the disk of this machine, because the duration of a sync is part of the results.
        self.story = session.Session(
            enclosure, SYSTEMD, masters, agents, lambda *_, **__: None, in_memory=False, has_images=has_images, packages=packages
        )
        for agent in self.story.agents:
            for path in disks:
                agent.give_disk(path, 0)
        equip(self.story.agents)
        self.story.words["MASTER_SETTINGS"] = MASTER_SETTINGS + master_settings
        self.story.words["AGENT_SETTINGS"] = AGENT_SETTINGS
        with host.step(f"starting {masters} masters and {agents} agents"):
            if has_images:
                self.story.bring_up_with_images()
            else:
                self.story.bring_up_cluster()
        self.masters = self.story.masters
        self.agents = self.story.agents

    def ask(self, method: str, path: str, body=None):
        """Sends a request to the first master that responds."""
        for master in self.masters:
            if master.name in self.story.powered_off:
                continue
            try:
                status, answer = request(master.address, method, path, body)
            except (OSError, http.client.HTTPException):
                continue
            if status in (502, 503):
                continue
            if status >= 300:
                raise host.LabError(f"{method} {path}: {status} {answer}")
            return answer
        raise host.LabError(f"{method} {path}: no master responds")

    def wait(self, what: str, check, seconds: float = 60):
        """Waits until check() returns a true value. Calls it every few milliseconds, because the waiting time is often the result."""
        deadline = time.monotonic() + seconds
        while not (answer := check()):
            if time.monotonic() > deadline:
                raise host.LabError(f"not within {seconds} s: {what}")
            time.sleep(0.02)
        return answer

    def deploy(self, app: str, instances: int, **more) -> None:
        """Deploys an app that does nothing, and waits until it has exactly this number of running instances."""
        definition = {
            "id": app, "cmd": "exec sleep infinity", "instances": instances, "cpus": 0.01, "mem": 8,
            "portDefinitions": [], **more,
        }  # fmt: skip
        self.ask("PUT", f"/v2/apps{app}", definition)
        self.wait_running(app, instances)

    def running(self, app: str) -> list[dict]:
        return [task for task in self.ask("GET", f"/drover/v1/tasks?app={app}")["tasks"] if task["state"] == "running"]

    def wait_running(self, app: str, instances: int) -> None:
        def is_complete() -> bool:
            tasks = self.ask("GET", f"/drover/v1/tasks?app={app}")["tasks"]
            return len(tasks) == instances and all(task["state"] == "running" for task in tasks)

        self.wait(f"{instances} instances of {app} run", is_complete, 120)

    def leader(self):
        name = self.ask("GET", "/drover/v1/status")["leader"]["name"]
        return next(master for master in self.masters if master.name == name)


def request(address: str, method: str, path: str, body=None, timeout: float = 30, accept: str = "application/json", port: int = 7070):
    """Sends a request on a new connection. Returns the status and the body."""
    connection = http.client.HTTPConnection(address, port, timeout=timeout)
    try:
        headers = {"Content-Type": "application/json", "Accept": accept}
        connection.request(method, path, None if body is None else json.dumps(body), headers)
        answer = connection.getresponse()
        text = answer.read()
        try:
            return answer.status, json.loads(text) if text.strip() else None
        except ValueError:
            return answer.status, text
    finally:
        connection.close()


def disabled_job(name: str) -> dict:
    """A job that never runs. Used to measure writes."""
    return {"name": name, "command": "exec true", "schedule": "R/2099-01-01T00:00:00Z/P1D", "disabled": True}


def main_pid(node, unit: str) -> int:
    """The main process of a unit on a node, in the PID namespace of the lab."""
    inside = int(node.get_unit_property(unit, "MainPID"))
    group = node.get_unit_property(unit, "ControlGroup")
    for cgroup in node.cgroups:
        for path in cgroup.glob(f"**{group}/cgroup.procs") if group else []:
            for pid in path.read_text().split():
                found = re.search(r"^NSpid:.*\s(\d+)$", open(f"/proc/{pid}/status").read(), re.M)
                if found and int(found[1]) == inside:
                    return int(pid)
    raise host.LabError(f"{unit} on {node.name} has no process")


def cpu_seconds(node, unit: str) -> float:
    """CPU time that a unit on a node has used so far."""
    return int(node.get_unit_property(unit, "CPUUsageNSec")) / 1e9


def memory(pid: int) -> dict[str, int]:
    """The memory of a process in bytes: `Rss` is resident memory, `Pss` counts shared memory proportionally."""
    text = open(f"/proc/{pid}/smaps_rollup").read()
    return {key: int(re.search(rf"^{key}:\s+(\d+) kB", text, re.M)[1]) * 1024 for key in ("Rss", "Pss")}


__all__ = ["Cluster", "cpu_seconds", "disabled_job", "hold_roots", "machine", "main_pid", "memory", "request"]
