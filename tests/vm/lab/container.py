"""A node in a container: systemd as PID 1 in its own namespaces, started by systemd-nspawn.

It boots in a second or two. If the host has cgroup version 1, it cannot enforce limits on CPU, memory and processes. Scenarios
that need them use `virtual`.
"""

import http.client
import os
import shutil
import signal
import socket
import subprocess
import time
import uuid
from pathlib import Path

from . import nixos, programs, releases, roots, synapse, toil
from .enclosure import mount, remove_cgroup
from .host import LabError, run
from .machine import ENVIRONMENT, Machine, copy_tree
from .node import furnish

# Moves its own process to the cgroups of the node and then executes nspawn, so that no other process has to be moved.
ENTER_CGROUPS = 'while [ "$1" != -- ]; do echo 0 > "$1/cgroup.procs"; shift; done; shift; exec "$@"'

BOOT_SECONDS = 90
# Timeout of an HTTP request, as for those that a scenario sends with curl.
RESPONSE_SECONDS = 20
NSPAWN_REBOOT = 133


class Container(Machine):
    def __init__(self, name: str, address: str, log, lab):
        super().__init__(name, address, log)
        self.lab = lab
        self.home = lab.nodes_directory / name
        self.root = self.home / "root"
        self.cgroups = [cgroup / name for cgroup in lab.enclosure.cgroups]
        self._nspawn = None
        self._leader = 0
        self._booted = False
        self._disks: dict[str, Path] = {}
        self._make()

    def _make(self) -> None:
        for directory in ("upper", "work", "root"):
            (self.home / directory).mkdir(parents=True)
        options = f"lowerdir={self.lab.base},upperdir={self.home}/upper,workdir={self.home}/work"
        mount("overlay", str(self.root), "overlay", 0, options)
        furnish(self.root, self, self.lab)
        machine_id = uuid.uuid4().hex
        (self.root / "etc/machine-id").write_text(machine_id + "\n")

    def give_disk(self, path: str, megabytes: int, is_xfs: bool = False, is_ext4: bool = False) -> None:
        """Mounts a separate file system of this size at `path`. Call it before the node starts. Its content survives a crash of the
        node. In a lab that is not in memory, it is a directory on the disk of this machine instead, and has no size of its own.
        With `is_xfs` or `is_ext4` it is always that file system in a file, which the kernel of this machine must support."""
        disk = self.home / "disks" / path.strip("/").replace("/", "-")
        disk.mkdir(parents=True)
        if is_xfs or is_ext4:
            with open(f"{disk}.xfs" if is_xfs else f"{disk}.ext4", "wb") as file:
                file.truncate(megabytes << 20)
            run(*([str(programs.fetch("mkfs.xfs")), "-K"] if is_xfs else ["mkfs.ext4", "-q", "-b", "4096"]), file.name)
            run("mount", "-o", "loop", file.name, str(disk))
        elif self.lab.in_memory:
            mount("tmpfs", str(disk), "tmpfs", 0, f"size={megabytes}m,mode=755")
        self._disks[path] = disk

    def share_disk(self, path: str, owner: "Container") -> None:
        """Mounts the disk that another node has at `path`, like a network file system. Call it before the node starts."""
        self._disks[path] = owner.disk_at(path)

    def disk_at(self, path: str) -> Path:
        """The path of such a file system outside of the node. It also exists while the node is off."""
        return self._disks[path]

    def switch_to(self, *modules: str, sources: tuple[str, ...] = ()) -> tuple[int, str]:
        """`nixos-rebuild switch` of a NixOS-shaped node: see `nixos.switch`."""
        return nixos.switch(self, self.root, self.lab.base, list(modules), list(sources))

    def install_release(self, commit: str | None) -> None:
        """Replaces drover by a release, or with `None` by the current programs: see `releases.install`."""
        releases.install(self, commit)

    def install_toil(self) -> None:
        """See `toil.install`."""
        toil.install(self)

    def install_synapse(self) -> None:
        """See `synapse.install`."""
        synapse.install(self)

    def install_program(self, name: str) -> None:
        """Copies a program of `programs` to /usr/local/bin, where it takes precedence over that in /usr/bin."""
        self.copy_from_host(str(programs.fetch(name)), f"/usr/local/bin/{Path(name).name}")

    def copy_layer(self, name: str, target: str) -> None:
        """See `roots.layer`."""
        self.copy_from_host(str(roots.layer(name)), target)

    # Power.

    def start(self, allow_reboot: bool = False) -> None:
        if self.is_up():
            return
        for cgroup in self.cgroups:
            remove_cgroup(cgroup)
            cgroup.mkdir()
        files = [f"--bind-ro={path}:{place}" for place, path in self.lab.programs.items()]
        disks = [f"--bind={disk}:{path}" for path, disk in self._disks.items()]
        argv = [
            "sh", "-ec", ENTER_CGROUPS, "enter", *map(str, self.cgroups), "--",
            "systemd-nspawn", "--quiet", "--register=no", "--keep-unit", f"--directory={self.root}",
            f"--machine={self.name}", f"--hostname={self.name}", f"--network-bridge={self.lab.bridge}",
            "--console=pipe", "--link-journal=no", "--resolv-conf=off", "--timezone=off", *files, *disks, "--boot",
        ]  # fmt: skip
        with open(self.home / "console", "ab") as console:
            self._nspawn = subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=console,
                env={"PATH": os.environ["PATH"], "SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1"},
            )
        self._forget_boot()
        self.log("switched on")

    def is_up(self) -> bool:
        return self._nspawn is not None and self._nspawn.poll() is None

    def crash(self) -> None:
        if not self.is_up():
            return
        self._thaw()
        self.log("power cut")
        # When PID 1 of the node dies, the kernel kills all other processes in its namespace.
        os.kill(self._find_leader(), signal.SIGKILL)
        self._nspawn.wait(30)

    def replace(self) -> None:
        """Destroys the node with its own disks. A new one with the same name and address takes its place, switched off."""
        self.crash()
        run("umount", "--lazy", str(self.root))
        for directory in ("upper", "work", "root"):
            shutil.rmtree(self.home / directory)
        for disk in self._disks.values():
            if disk.is_relative_to(self.home):
                run("find", str(disk), "-mindepth", "1", "-delete")
        self._make()

    def shutdown(self) -> None:
        if not self.is_up():
            return
        self.connect()
        self.log("switched off")
        # systemd powers off at SIGRTMIN+4.
        os.kill(self._find_leader(), signal.SIGRTMIN + 4)
        self._await_end()

    def _await_end(self) -> None:
        try:
            self._nspawn.wait(60)
        except subprocess.TimeoutExpired:
            raise self.failure("did not go down within 60 s", self.console_tail()) from None

    def reboot(self) -> None:
        self.connect()
        self.log("reboots")
        # For systemd as PID 1, SIGINT means Ctrl-Alt-Del.
        os.kill(self._find_leader(), signal.SIGINT)
        self._await_end()
        self.start_again_if_asked()

    def start_again_if_asked(self) -> None:
        """With --keep-unit, nspawn does not reboot the node itself. It exits with a special status, and the lab must start it again."""
        if self._nspawn is not None and self._nspawn.poll() == NSPAWN_REBOOT:
            self.start()

    def _forget_boot(self) -> None:
        self._leader = 0
        self._booted = False

    # Commands.

    def connect(self) -> None:
        if self._booted and self.is_up() and os.path.exists(f"/proc/{self._leader}/ns/pid"):
            return
        self.start_again_if_asked()
        if not self.is_up():
            raise LabError(f"{self.name} is off; start() it first")
        self._forget_boot()
        deadline = time.monotonic() + BOOT_SECONDS
        while not self._has_booted(deadline):
            if not self.is_up():
                raise LabError(f"{self.name} did not boot:\n{self.console_tail()}")
            if time.monotonic() > deadline:
                raise LabError(f"{self.name} did not boot within {BOOT_SECONDS} s:\n{self.console_tail()}")
            time.sleep(0.05)
        self._booted = True

    def _has_booted(self, deadline: float) -> bool:
        leader = self._find_leader()
        if not leader or not os.path.exists(f"/proc/{leader}/root/run/dbus/system_bus_socket"):
            return False
        argv = [*ENVIRONMENT, "systemctl", "is-system-running", "--wait"]
        _, out, _ = self._run(argv, max(1, deadline - time.monotonic()))
        return out.strip() in ("running", "degraded")

    def _find_leader(self) -> int:
        """The node's PID 1 in the PID namespace of the lab."""
        if not self._leader:
            self._leader = leader_below(self._nspawn.pid)
        return self._leader

    def _run(self, argv: list[str], timeout: float) -> tuple[int, str, str]:
        try:
            done = subprocess.run(
                ["nsenter", "--target", str(self._leader), "--all", "--", *argv],
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=timeout,
            )
        except subprocess.TimeoutExpired as expired:
            return 124, (expired.stdout or b"").decode(errors="replace"), "no response from the node"
        return done.returncode, done.stdout.decode(errors="replace"), done.stderr.decode(errors="replace")

    def send_request(self, socket_path: str, method: str, path: str, body: str | None) -> tuple[int, str]:
        """Sends an HTTP request to a Unix socket of the node, without a process there. Returns the status and the body of the response;
        status 0 and the error if there is none."""
        self.connect()
        started = time.monotonic()
        headers = {"Content-Type": "application/json", "Accept": "application/json"}
        connection = SocketConnection(f"/proc/{self._leader}/root{socket_path}")
        try:
            connection.request(method, path, None if body is None else body.encode(), headers)
            response = connection.getresponse()
            status, text = response.status, response.read().decode(errors="replace")
        except (OSError, http.client.HTTPException) as error:
            status, text = 0, repr(error)
        finally:
            connection.close()
        self.log(f"[{status}] {time.monotonic() - started:.2f}s  {method} {path}")
        return status, text

    # Network, pause, files.

    @property
    def link(self) -> str:
        return f"vb-{self.name}"

    def block(self) -> None:
        self.connect()
        self.log("cable pulled")
        run("ip", "link", "set", self.link, "down")

    def unblock(self) -> None:
        self.log("cable plugged in")
        run("ip", "link", "set", self.link, "up")

    def send_monitor_command(self, command: str) -> str:
        states = {"stop": "1", "cont": "0"}
        if command not in states:
            raise LabError(f"unknown monitor command {command}; use one of {', '.join(states)}")
        self.log("paused" if command == "stop" else "continued")
        freezer = self._freezer()
        (freezer / "cgroup.freeze").write_text(states[command])
        deadline = time.monotonic() + 10
        while f"frozen {states[command]}" not in (freezer / "cgroup.events").read_text():
            if time.monotonic() > deadline:
                raise LabError(f"monitor command {command} has no effect on {self.name}")
            time.sleep(0.01)
        return ""

    def _freezer(self) -> Path:
        return next(cgroup for cgroup in self.cgroups if (cgroup / "cgroup.freeze").exists())

    def _thaw(self) -> None:
        (self._freezer() / "cgroup.freeze").write_text("0")

    def copy_from_host(self, source: str, target: str) -> None:
        copy_tree(Path(source), self.root / target.lstrip("/"))

    def copy_from_machine(self, source: str, target_dir: str = "") -> None:
        path = Path(source)
        copy_tree(self.root / source.lstrip("/"), self.lab.output / target_dir / path.name)

    def journal(self, lines: int, *more: str) -> str:
        argv = ["journalctl", "--no-pager", "-q", "-o", "short-precise", "-n", str(lines), *more]
        if self.is_up() and self._booted:
            status, out, err = self._run([*ENVIRONMENT, *argv], 20)
            if status == 0:
                return out
        done = subprocess.run(
            [*argv, f"--directory={self.root}/var/log/journal"], stdin=subprocess.DEVNULL, capture_output=True, text=True
        )
        return done.stdout or done.stderr or self.console_tail()

    def console_tail(self) -> str:
        try:
            return "\n".join((self.home / "console").read_text(errors="replace").splitlines()[-30:])
        except FileNotFoundError:
            return ""

    def discard(self) -> None:
        """Removes the node and its disks."""
        if self.is_up():
            leader = self._find_leader()
            self._thaw()
            if leader:
                os.kill(leader, signal.SIGKILL)
            else:
                self._nspawn.kill()
            self._nspawn.wait(30)
        for mounted in (self.root, *filter(os.path.ismount, self._disks.values())):
            run("umount", "--lazy", str(mounted))
        shutil.rmtree(self.home)
        for cgroup in self.cgroups:
            remove_cgroup(cgroup)


class SocketConnection(http.client.HTTPConnection):
    """An HTTP connection through a Unix socket."""

    def __init__(self, path: str):
        super().__init__("drover", timeout=RESPONSE_SECONDS)
        self._path = path

    def connect(self) -> None:
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self._path)


def leader_below(nspawn: int) -> int:
    """The child of nspawn that is systemd in its own PID namespace; 0 if it does not exist yet."""
    own = os.readlink("/proc/self/ns/pid")
    try:
        for child in Path(f"/proc/{nspawn}/task/{nspawn}/children").read_text().split():
            if os.readlink(f"/proc/{child}/ns/pid") != own and Path(f"/proc/{child}/comm").read_text() == "systemd\n":
                return int(child)
    except OSError:
        # A process has exited since the list was read. It is not the one we need.
        pass
    return 0


def leader_of(name: str) -> int:
    """The PID 1 of the node with this name. For processes that have no `Container` object."""
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                arguments = (entry / "cmdline").read_bytes().split(b"\0")
            except OSError:
                continue
            if arguments[0].endswith(b"systemd-nspawn") and f"--machine={name}".encode() in arguments:
                return leader_below(int(entry.name))
    return 0
