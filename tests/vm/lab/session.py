"""An interactive cluster: it runs until it is stopped, and its API is available on a port of the machine.

Used by `./try`. The body of the enclosure is a `Session`. Other `./try` commands use a socket in the lab's state directory to
control it, and the lab's namespaces to run commands on nodes.
"""

import json
import select
import socket
import threading
from pathlib import Path

from . import roots, scenarios
from .container import Container
from .enclosure import STATE, Enclosure
from .host import LabError
from .lab import Lab

API_PORT = 7070
VERBS = ("start", "crash", "shutdown", "reboot", "block", "unblock")


class Session:
    def __init__(
        self, enclosure: Enclosure, systemd: str, masters: int, agents: int, log, in_memory: bool = True, anonymous: str = "admin",
        has_images: bool = False, packages: tuple[str, ...] = (), root: Path | None = None,
    ):  # fmt: skip
        """`anonymous`: the role of requests without a token, as in `[master.api]`. `root`: another root file system for the nodes."""
        root = root or roots.node_root(systemd, has_images=has_images, more=packages)
        self.lab = Lab(enclosure, root, log, Path("/nonexistent"), in_memory)
        self.machines = self.lab.make_nodes(masters + agents, Container)
        shape = scenarios.Scenario(Path("try"), masters, agents, vm=False)
        # The functions of scenarios.
        self.words = scenarios.scope_of(shape, self.machines, log)
        settings = self.words["MASTER_SETTINGS"]
        self.words["MASTER_SETTINGS"] = settings.replace('api.anonymous = "admin"', f'api.anonymous = "{anonymous}"')

    def __getattr__(self, name: str):
        """The functions of `story.py`: bring_up_cluster, deploy, wait_running, …"""
        try:
            return self.words[name]
        except KeyError:
            raise AttributeError(name) from None

    def serve(self, forwarder: "Forwarder") -> None:
        """Makes the cluster's API available on a port of the machine."""
        forwarder.serve([machine.address for machine in self.words["masters"]])
        _address_path(self.lab.enclosure.name).write_text(forwarder.address)

    def stay(self) -> None:
        """Runs the cluster and executes requests from other `./try` commands, until interrupted."""
        path = control_path(self.lab.enclosure.name)
        path.unlink(missing_ok=True)
        with socket.socket(socket.AF_UNIX) as control:
            control.bind(str(path))
            control.listen()
            while True:
                ready, _, _ = select.select([control], [], [], 1.0)
                for machine in self.machines:
                    machine.start_again_if_asked()
                if ready:
                    self._handle(control.accept()[0])

    def _handle(self, connection: socket.socket) -> None:
        with connection:
            try:
                connection.settimeout(5)
                request = json.loads(connection.makefile().readline())
                machine = {machine.name: machine for machine in self.machines}.get(request["node"])
                if request["verb"] not in VERBS or machine is None:
                    raise LabError(f"cannot {request['verb']} {request['node']}: unknown command or node")
                getattr(machine, request["verb"])()
                reply = {"done": True}
            except (LabError, AssertionError, OSError, ValueError, KeyError) as error:
                reply = {"done": False, "because": str(error)}
            try:
                connection.sendall(json.dumps(reply).encode() + b"\n")
            except OSError:
                # The client has exited. The request was executed nevertheless.
                pass


def control_path(lab: str) -> Path:
    return STATE / lab / "control"


def _address_path(lab: str) -> Path:
    return STATE / lab / "address"


def address_of(lab: str) -> str | None:
    """The address of a running lab's API on this machine."""
    try:
        return _address_path(lab).read_text()
    except FileNotFoundError:
        return None


def ask(lab: str, verb: str, node: str) -> None:
    """Sends a request for a node to the session of a running lab."""
    with socket.socket(socket.AF_UNIX) as connection:
        try:
            connection.connect(str(control_path(lab)))
        except OSError as error:
            raise LabError(f"the lab {lab} does not listen: {error.strerror}") from None
        connection.sendall(json.dumps({"verb": verb, "node": node}).encode() + b"\n")
        line = connection.makefile().readline()
    reply = json.loads(line) if line else {"done": False, "because": "the lab stopped"}
    if not reply["done"]:
        raise LabError(reply["because"])


class Forwarder:
    """Forwards connections from a port of the machine to a master in the lab.

    The listening socket belongs to the network namespace of the machine, because it is created before that of the lab.
    Connections to masters start inside the lab. Each goes to the first master that accepts it; the last used one is tried first.
    """

    def __init__(self, port: int):
        self.port = port
        self._listener = socket.socket()
        self._listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            self._listener.bind(("127.0.0.1", port))
        except OSError as error:
            raise LabError(f"port {port} of this machine: {error.strerror}; take another with --port") from None
        self._listener.listen(128)
        self._masters: list[str] = []

    @property
    def address(self) -> str:
        return f"http://127.0.0.1:{self.port}"

    def serve(self, masters: list[str]) -> None:
        """Starts to forward to these addresses. Called inside the lab."""
        self._masters = list(masters)
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while True:
            client, _ = self._listener.accept()
            threading.Thread(target=self._forward, args=(client,), daemon=True).start()

    def _forward(self, client: socket.socket) -> None:
        with client:
            master = self._dial()
            if master is None:
                return
            with master:
                back = threading.Thread(target=_pump, args=(master, client), daemon=True)
                back.start()
                _pump(client, master)
                back.join()

    def _dial(self) -> socket.socket | None:
        for address in list(self._masters):
            try:
                master = socket.create_connection((address, API_PORT), timeout=1)
            except OSError:
                continue
            master.settimeout(None)
            # Try this master first next time.
            self._masters.sort(key=lambda each: each != address)
            return master
        return None


def _pump(source: socket.socket, sink: socket.socket) -> None:
    try:
        while data := source.recv(65536):
            sink.sendall(data)
    except OSError:
        # One side has closed the connection. Close the other side too.
        pass
    try:
        sink.shutdown(socket.SHUT_WR)
    except OSError:
        # The other side is closed already.
        pass
