"""A lab: nodes with names and addresses, connected by a bridge. Created inside an enclosure."""

import os
import shutil
from pathlib import Path

from . import host, nixos
from .container import Container
from .enclosure import Enclosure, mount
from .host import LabError, run
from .machine import Machine
from .virtual import Kernel

BRIDGE = "lab0"
NETWORK = "10.77.0"
OWN_ADDRESS = f"{NETWORK}.254"


class Lab:
    def __init__(self, enclosure: Enclosure, base: Path, log, output: Path, in_memory: bool = True):
        """`base` is the cached root file system of the nodes, `output` the directory for files copied from nodes. With `in_memory`,
        the disks of the nodes are a tmpfs: they survive a crash of their node, but not the end of the lab."""
        self.enclosure = enclosure
        self.base = base
        self.output = output
        self.bridge = BRIDGE
        self.machines: list[Machine] = []
        self.names: dict[str, str] = {}
        self.nodes_directory = enclosure.directory / "nodes"
        self._log = log
        self._kernels: dict[Path, Kernel] = {}
        self._binaries = enclosure.directory / "binaries"
        self.is_bare = False
        # The names of the masters and of the agents that NixOS-shaped nodes are configured for. Without them they have no drover yet.
        self.roles: tuple[list[str], list[str]] | None = None
        # Whether such nodes are configured for images.
        self.has_images = False
        # Files of this machine that the nodes have besides drover: see `programs.files`.
        self.more_programs: dict[str, Path] = {}
        self.in_memory = in_memory
        if not self.nodes_directory.exists():
            self.nodes_directory.mkdir()
            if in_memory:
                mount("tmpfs", str(self.nodes_directory), "tmpfs", 0, "size=75%,mode=755")
            self._hold_binaries()
            self._make_network()

    def _hold_binaries(self) -> None:
        """Links droverd and drover into the lab's own directory. Cargo may replace them while the lab runs, and then they do not exist for
        a moment."""
        self._binaries.mkdir()
        for path in host.binaries():
            held = self._binaries / path.name
            try:
                os.link(path, held)
            except FileNotFoundError:
                raise LabError(f"{path} does not exist. If cargo is building it, try again afterwards") from None
            except OSError:
                # Another file system.
                shutil.copy2(path, held)

    @property
    def is_nixos(self) -> bool:
        return (self.base / "etc/NIXOS").exists()

    @property
    def programs(self) -> dict[str, Path]:
        """The programs for the nodes: path on a node -> path on this machine."""
        if self.is_bare:
            return {f"/root/{host.package().name}": host.package()} | self.more_programs
        directory = nixos.PROGRAMS if self.is_nixos else "/usr/bin"
        return {f"{directory}/{path.name}": self._binaries / path.name for path in host.binaries()} | self.more_programs

    def _make_network(self) -> None:
        run("ip", "link", "set", "lo", "up")
        # Otherwise a bridge has the lowest address of its ports, and the nodes still send to it when that node has lost its power.
        run("ip", "link", "add", BRIDGE, "address", "02:00:0a:4d:00:fe", "type", "bridge")
        run("ip", "address", "add", f"{OWN_ADDRESS}/24", "dev", BRIDGE)
        run("ip", "link", "set", BRIDGE, "up")

    def make_nodes(self, count: int, kind=Container, is_bare: bool = False) -> list[Machine]:
        """Creates the nodes n1…nN, switched off. With `is_bare` they have nothing of drover except its Debian package."""
        self.is_bare = is_bare
        self.names = {f"n{number}": f"{NETWORK}.{number}" for number in range(1, count + 1)}
        self.machines = [kind(name, address, self._log, self) for name, address in self.names.items()]
        return self.machines

    def kernel(self, root: Path) -> Kernel:
        if root not in self._kernels:
            self._kernels[root] = Kernel(root)
        return self._kernels[root]

    def start_all(self) -> None:
        for machine in self.machines:
            machine.start()

    def discard_nodes(self) -> None:
        for machine in self.machines:
            machine.discard()
        self.machines = []
