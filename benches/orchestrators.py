"""drover and Nomad on the nodes of one lab, behind the same functions. Used by the benchmark `nomad`."""

import http.client
import json
import os
import shutil
import tempfile
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from pathlib import Path
from typing import Any

import cluster
from failover import all_follow
from lab import host
from machine import read
from visitors import ARGV, HOST

# The shortest times that drover accepts for a standby.
STANDBY_SECONDS, FAILOVER_SECONDS = 5, 30
SECOND = 10**9
NOMAD_VERSION = "1.11.3"
NOMAD_SHUTDOWN_DELAY = 5 * SECOND
NOMAD_DATA = "/var/lib/nomad"
NOMAD_SPREAD = [{"Attribute": "${node.unique.id}", "Weight": 100}]
# It restarts after the same time as drover's units. At a stop, the tasks must outlive the signal until the client has drained its node.
NOMAD_UNIT = """\
[Unit]
After=network.target
StartLimitIntervalSec=0
[Service]
ExecStart=/usr/local/bin/nomad agent -config /etc/nomad.hcl
Restart=always
RestartSec=2s
KillMode=process
KillSignal=SIGINT
TimeoutStopSec=70s
LimitNOFILE=65536
TasksMax=infinity
[Install]
WantedBy=multi-user.target
"""
NOMAD_COMMON = """
data_dir = "{data}"
bind_addr = "{address}"
disable_update_check = true
consul {{
  auto_advertise = false
  server_auto_join = false
  client_auto_join = false
}}
vault {{ enabled = false }}
# All requests come from one address.
limits {{ http_max_conns_per_client = 0 }}
# On a node without cgroup controllers, the executor of each task would read all of /proc every second.
telemetry {{ collection_interval = "1h" }}
"""
NOMAD_SERVER = """
server {{
  enabled = true
  bootstrap_expect = 3
  server_join {{
    retry_join = {servers}
    retry_interval = "1s"
  }}
}}
"""
NOMAD_CLIENT = """
leave_on_interrupt = true
client {{
  enabled = true
  node_pool = "{pool}"
  drain_on_shutdown {{ deadline = "50s" }}
  servers = {servers}
  network_interface = "host0"
  cpu_total_compute = 64000
  memory_total_mb = 65536
  options {{
    # Not those that would ask Consul, Vault or the metadata service of a cloud.
    "fingerprint.allowlist" = "arch,cgroup,cpu,host,memory,network,nomad,signal,storage"
    "driver.allowlist" = "raw_exec"
  }}
}}
plugin "raw_exec" {{
  config {{ enabled = true }}
}}
"""
# The checks, retries and timeouts are those of an edge. Nomad also lists instances that do not listen yet.
NOMAD_HAPROXY = """
global
    maxconn 4096
    stats socket /run/nomad-haproxy level admin expose-fd listeners
defaults
    mode http
    option redispatch 1
    retries 3
    timeout connect 1s
    timeout client 30s
    timeout server 30s
    timeout check 1s
    default-server check inter 1s fall 2 rise 1
frontend web
    bind :%(port)d
    default_backend app
backend app
    balance roundrobin
    retry-on conn-failure empty-response
    http-request disable-l7-retry unless { method GET HEAD OPTIONS }
{{- range nomadService "%(app)s" }}
    server {{ .AllocID }} {{ .Address }}:{{ .Port }}
{{- end }}
"""
# HAProxy's own master process ignores a signal that arrives during a reload, and would keep an outdated list of instances.
NOMAD_PROXY = """
trap 'changed=yes' USR2
trap 'kill $(cat local/pid); exit' INT
start() { /usr/sbin/haproxy -D -f local/haproxy.cfg -p local/pid "$@" || exit; }
start
while sleep 0.05; do
  [ "$changed" ] || continue
  changed=
  start -x /run/nomad-haproxy -sf $(cat local/pid)
done
"""


class Orchestrator(ABC):
    name: str
    port: int
    master_unit: str
    agent_unit: str
    jobs_path: str
    proxy_port: int
    copies_data: bool

    def __init__(self, nodes: cluster.Cluster) -> None:
        self.nodes = nodes

    @abstractmethod
    def leader(self) -> Any:
        """The node of the leader."""

    @abstractmethod
    def is_whole(self) -> bool:
        """Whether all masters vote and have the complete log, and all agents can start tasks."""

    @abstractmethod
    def start(self, leader: Any, app: str, count: int, argv: list[str]) -> None:
        """Requests a new app whose tasks are spread over the agents."""

    @abstractmethod
    def serve(self, leader: Any, app: str, count: int, argv: list[str]) -> None:
        """Requests an app, or a new version of it, with a port and an HTTP check each second. An update or a drain may stop a fifth of its
        tasks at a time, starts no additional ones, and continues as soon as a check has passed."""

    @abstractmethod
    def is_deployed(self, app: str) -> bool:
        """Whether the last deployment has succeeded."""

    @abstractmethod
    def change_node(self, leader: Any, node: Any, action: str) -> None:
        """`action`: cordon, drain or resume."""

    @abstractmethod
    def running(self, app: str) -> int:
        """The number of tasks that the leader reports as running."""

    @abstractmethod
    def stop(self, leader: Any, app: str) -> None:
        """Requests that all tasks of an app stop."""

    @abstractmethod
    def clean_up(self) -> bool:
        """Removes what stopped tasks have left on the nodes. Returns whether all of it is gone."""

    @abstractmethod
    def job(self, name: str) -> dict[str, Any]:
        """The request to `jobs_path` for a disabled periodic job, which causes no scheduling."""

    @abstractmethod
    def add_proxy(self, node: Any) -> None:
        """Adds a node that runs HAProxy and no app."""

    @abstractmethod
    def publish(self, leader: Any, app: str, count: int, is_stateful: bool = False) -> None:
        """Requests the app of `visitors` behind the proxy. A stateful app has a directory for its data."""

    @abstractmethod
    def unpublish(self, leader: Any, app: str) -> None:
        """Requests that all tasks of `publish` stop."""

    @abstractmethod
    def copied_at(self, app: str) -> str | None:
        """Identifies the last complete copy that another node has of the data of an app."""

    @abstractmethod
    def after_reboot(self, node: Any) -> None:
        """Does what an operator must do before the node gets tasks again."""

    def daemons(self) -> list[tuple[Any, str]]:
        return [(node, self.master_unit) for node in self.nodes.masters] + [(node, self.agent_unit) for node in self.nodes.agents]

    def ask(self, node: Any, method: str, path: str, body: Any = None) -> Any:
        status, response = cluster.request(node.address, method, path, body, port=self.port)
        if status >= 300:
            raise host.LabError(f"{self.name} on {node.name}: {method} {path}: {status} {response}")
        return response

    def wait(self, what: str, check: Callable[[], Any], seconds: float = 120) -> Any:
        """Waits until check() returns a true value. A request that fails counts as false."""
        deadline, last = time.monotonic() + seconds, None
        while time.monotonic() < deadline:
            try:
                if result := check():
                    return result
            except (OSError, http.client.HTTPException, host.LabError) as error:
                last = error
            time.sleep(0.1)
        raise self.failure(f"not within {seconds} s: {what}; last error: {last}")

    def failure(self, reason: str) -> host.LabError:
        return host.LabError("\n".join([f"{self.name}: {reason}", *(node.journal(10, "-u", unit) for node, unit in self.daemons())]))


class Drover(Orchestrator):
    name, port, master_unit, agent_unit, jobs_path = "drover", 7070, "droverd-master", "droverd-agent", "/v1/scheduler/iso8601"
    proxy_port, copies_data = 80, True

    def leader(self) -> Any:
        name = self.wait("there is a leader", lambda: self.nodes.ask("GET", "/drover/v1/status").get("leader"))["name"]
        return next(master for master in self.nodes.masters if master.name == name)

    def is_whole(self) -> bool:
        states = [self.ask(master, "GET", "/drover/v1/status")["agents"]["states"] for master in self.nodes.masters]
        return all(each == {"up": len(self.nodes.agents)} for each in states) and all_follow(self.nodes)

    def start(self, leader: Any, app: str, count: int, argv: list[str]) -> None:
        self.ask(leader, "POST", "/v2/apps", {"id": f"/{app}", "args": argv, "instances": count, "cpus": 0.1, "mem": 32, "portDefinitions": []})

    def serve(self, leader: Any, app: str, count: int, argv: list[str]) -> None:
        check = {"path": "/", "intervalSeconds": 1, "timeoutSeconds": 1}
        update = {"healthChecks": [check], "upgradeStrategy": {"minimumHealthCapacity": 0.8, "maximumOverCapacity": 0}}
        self.ask(leader, "PUT", f"/v2/apps/{app}", {"id": f"/{app}", "args": argv, "instances": count, "cpus": 0.1, "mem": 32, **update})

    def is_deployed(self, app: str) -> bool:
        return not self.nodes.ask("GET", "/v2/deployments")

    def change_node(self, leader: Any, node: Any, action: str) -> None:
        [found] = [each["id"] for each in self.nodes.ask("GET", "/drover/v1/nodes")["nodes"] if each["name"] == node.name]
        self.ask(leader, "POST", f"/drover/v1/nodes/{found}/{action}")

    def running(self, app: str) -> int:
        return len(self.nodes.running(f"/{app}"))

    def stop(self, leader: Any, app: str) -> None:
        self.ask(leader, "DELETE", f"/v2/apps/{app}?force=true")

    def clean_up(self) -> bool:
        return not self.nodes.ask("GET", "/drover/v1/tasks")["tasks"] and not any(map(self.nodes.story.task_units, self.nodes.agents))

    def job(self, name: str) -> dict[str, Any]:
        return cluster.disabled_job(name)

    def add_proxy(self, node: Any) -> None:
        story = self.nodes.story
        story.write_file(node, "/etc/drover/drover.toml", f"{story.config_of(node)}[agent.limits]\ntasks = 0\n")
        story.join(node, "agent")
        self.wait("the cluster is whole", self.is_whole)
        story.make_edges([node])

    def publish(self, leader: Any, app: str, count: int, is_stateful: bool = False) -> None:
        definition = {"id": f"/{app}", "args": ARGV, "instances": count, "cpus": 0.1, "mem": 128, "routes": [{"host": HOST, "https": False}]}
        definition["healthChecks"] = [{"path": "/", "intervalSeconds": 1, "timeoutSeconds": 1}]
        if is_stateful:
            definition["volumes"] = [{"name": "data", "path": "data"}]
            definition["standby"] = {"every": f"{STANDBY_SECONDS}s", "failover": f"{FAILOVER_SECONDS}s"}
        self.ask(leader, "POST", "/v2/apps", definition)

    def unpublish(self, leader: Any, app: str) -> None:
        self.stop(leader, app)

    def copied_at(self, app: str) -> str | None:
        at: str | None = self.nodes.ask("GET", f"/drover/v1/volumes/%2F{app}:data")["volume"].get("standby", {}).get("at")
        return at

    def after_reboot(self, node: Any) -> None:
        """A reboot leaves no drain."""


class Nomad(Orchestrator):
    name, port, master_unit, agent_unit, jobs_path = "Nomad", 4646, "nomad", "nomad", "/v1/jobs"
    proxy_port, copies_data = 8080, False

    def __init__(self, nodes: cluster.Cluster) -> None:
        super().__init__(nodes)
        with host.step("starting Nomad on the same nodes"):
            for node, _ in self.daemons():
                node.copy_from_host(str(nomad_program()), "/usr/local/bin/nomad")
            # Otherwise the kernel would write the copies during a measurement.
            os.sync()
            self._install(nodes.masters, NOMAD_SERVER)
            # A client that finds no leader tries again only after 15 s.
            self.leader()
            self._install(nodes.agents, NOMAD_CLIENT)
            self.wait("the cluster is whole", self.is_whole)

    def leader(self) -> Any:
        masters = {f"{master.address}:4647": master for master in self.nodes.masters}
        return self.wait("there is a leader", lambda: masters.get(self._get("/v1/status/leader")))

    def is_whole(self) -> bool:
        logs = {self.ask(master, "GET", "/v1/agent/self")["stats"]["raft"]["applied_index"] for master in self.nodes.masters}
        voters = [server for server in self._get("/v1/operator/raft/configuration")["Servers"] if server["Voter"]]
        ready = [node for node in self._get("/v1/nodes") if node["Status"] == "ready" and (node["Drivers"] or {}).get("raw_exec", {}).get("Healthy")]
        return len(logs) == 1 and len(voters) == len(self.nodes.masters) and len(ready) == len(self.nodes.agents)

    def start(self, leader: Any, app: str, count: int, argv: list[str]) -> None:
        self.ask(leader, "POST", self.jobs_path, self._job(app, count, argv, Type="service", Spreads=NOMAD_SPREAD))

    def serve(self, leader: Any, app: str, count: int, argv: list[str]) -> None:
        self.ask(leader, "POST", self.jobs_path, self._service(app, count, argv))

    def is_deployed(self, app: str) -> bool:
        return bool((self._get(f"/v1/job/{app}/deployment") or {}).get("Status") == "successful")

    def change_node(self, leader: Any, node: Any, action: str) -> None:
        [found] = [each["ID"] for each in self._get("/v1/nodes") if each["Name"] == node.name]
        path, body = {
            "cordon": ("eligibility", {"Eligibility": "ineligible"}),
            "drain": ("drain", {"DrainSpec": {"Deadline": 3600 * SECOND}}),
            "resume": ("drain", {"DrainSpec": None, "MarkEligible": True}),
        }[action]
        self.ask(leader, "POST", f"/v1/node/{found}/{path}", body)

    def running(self, app: str) -> int:
        return int(self._get(f"/v1/job/{app}/summary")["Summary"]["main"]["Running"])

    def stop(self, leader: Any, app: str) -> None:
        self.ask(leader, "DELETE", f"/v1/job/{app}")

    def clean_up(self) -> bool:
        if any(each["ClientStatus"] in ("pending", "running") for each in self._get("/v1/allocations?task_states=false")):
            return False
        # A stopped task keeps its mounts until it is collected, and each mount of a node makes the starts of both sides slower.
        for agent in self.nodes.agents:
            self.ask(agent, "GET", "/v1/client/gc")
        own = [pid for pid in processes(self.nodes.agents) if read(f"/proc/{pid}/comm") == "nomad\n"]
        return len(own) == len(self.nodes.agents) and not any(NOMAD_DATA in read(f"/proc/{pid}/mounts") for pid in own)

    def job(self, name: str) -> dict[str, Any]:
        return self._job(name, 1, ["/bin/true"], Type="batch", Periodic={"Enabled": False, "SpecType": "cron", "Spec": "0 0 * * *"})

    def add_proxy(self, node: Any) -> None:
        node.copy_from_host(str(nomad_program()), "/usr/local/bin/nomad")
        self._install([node], NOMAD_CLIENT, pool="proxy")
        self.wait("the cluster is whole", self.is_whole)

    def publish(self, leader: Any, app: str, count: int, is_stateful: bool = False) -> None:
        job = self._service(app, count, ARGV, megabytes=128)
        group = job["Job"]["TaskGroups"][0]
        group["ShutdownDelay"] = NOMAD_SHUTDOWN_DELAY
        group["EphemeralDisk"] |= {"Sticky": is_stateful, "Migrate": is_stateful}
        self.ask(leader, "POST", self.jobs_path, job)

        proxy = self._job(f"{app}-proxy", 1, ["/bin/bash", "-c", NOMAD_PROXY], megabytes=128, Type="service", NodePool="proxy")
        template = {"EmbeddedTmpl": NOMAD_HAPROXY % {"app": app, "port": self.proxy_port}, "DestPath": "local/haproxy.cfg"}
        # By default, a template waits for 5 s without changes, and then for up to 5 s more.
        reload = {"ChangeMode": "signal", "ChangeSignal": "SIGUSR2", "Splay": 0, "Wait": {"Min": SECOND // 4, "Max": SECOND}}
        proxy["Job"]["TaskGroups"][0]["Tasks"][0]["Templates"] = [template | reload]
        self.ask(leader, "POST", self.jobs_path, proxy)

    def unpublish(self, leader: Any, app: str) -> None:
        self.stop(leader, app)
        self.stop(leader, f"{app}-proxy")

    def copied_at(self, app: str) -> str | None:
        """Nomad only copies the data when it replaces a task."""
        return None

    def after_reboot(self, node: Any) -> None:
        self.wait("the client runs", lambda: self.ask(node, "GET", "/v1/agent/health"))
        self.change_node(self.leader(), node, "resume")

    def _service(self, app: str, count: int, argv: list[str], megabytes: int = 32) -> dict[str, Any]:
        job = self._job(app, count, argv, megabytes, Type="service", Spreads=NOMAD_SPREAD)
        update = {"MaxParallel": max(1, count // 5), "HealthCheck": "checks", "MinHealthyTime": 0}
        check = {"Type": "http", "Path": "/", "Interval": SECOND, "Timeout": SECOND}
        job["Job"]["TaskGroups"][0] |= {
            "Update": update, "Migrate": update, "Networks": [{"DynamicPorts": [{"Label": "http"}]}],
            "Services": [{"Name": app, "Provider": "nomad", "PortLabel": "http", "Checks": [check]}],
        }  # fmt: skip
        return job

    def _job(self, name: str, count: int, argv: list[str], megabytes: int = 32, **more: Any) -> dict[str, Any]:
        task = {
            "Name": "main", "Driver": "raw_exec", "Config": {"command": argv[0], "args": argv[1:]},
            "Resources": {"CPU": 100, "MemoryMB": megabytes}, "LogConfig": {"MaxFiles": 1, "MaxFileSizeMB": 1},
        }  # fmt: skip
        # With the default of 300 MB for each task, the free disk of this machine would limit their number.
        return {"Job": {"ID": name, "TaskGroups": [{"Name": "main", "Count": count, "EphemeralDisk": {"SizeMB": 10}, "Tasks": [task]}], **more}}

    def _get(self, path: str) -> Any:
        return self.ask(self.nodes.masters[0], "GET", path)

    def _install(self, machines: list[Any], role: str, pool: str = "default") -> None:
        servers = json.dumps([master.address for master in self.nodes.masters])
        for node in machines:
            config = (NOMAD_COMMON + role).format(data=NOMAD_DATA, address=node.address, servers=servers, pool=pool)
            self.nodes.story.write_file(node, "/etc/nomad.hcl", config)
            self.nodes.story.write_file(node, "/etc/systemd/system/nomad.service", NOMAD_UNIT)
            node.succeed("systemctl enable --now nomad")


def nomad_program() -> Path:
    """Returns the path of conda-forge's Nomad, which is fetched once for each machine."""
    program = host.CACHE / f"nomad-{NOMAD_VERSION}"
    if not program.exists():
        if not shutil.which("micromamba"):
            raise host.LabError("micromamba is missing. It is a single program that installs Nomad: put it on the PATH")
        host.CACHE.mkdir(parents=True, exist_ok=True)
        with host.step(f"fetching Nomad {NOMAD_VERSION}"), tempfile.TemporaryDirectory(dir=host.CACHE) as place:
            source = ["--override-channels", "--channel", "conda-forge", f"nomad=={NOMAD_VERSION}"]
            host.run("micromamba", "create", "--quiet", "--yes", "--prefix", f"{place}/conda", *source)
            Path(place, "conda/bin/nomad").rename(program)
    return program


def processes(machines: list[Any]) -> set[int]:
    """All processes of these nodes, in the PID namespace of the lab."""
    groups = [directory for node in machines for top in node.cgroups for directory, _, _ in os.walk(top)]
    return {int(pid) for group in groups for pid in read(f"{group}/cgroup.procs").split()}
