"""A node with its own kernel (User Mode Linux), which enforces all controllers of cgroup version 2 and has its own clock.

The kernel is an ordinary program, and needs no hardware virtualisation. It boots in seconds. System calls take several times
longer than in a container, there is only one CPU, and `/proc/pressure` is missing. An initramfs copies the files of the node
(name, addresses, unit files, programs) to its disk. Commands are sent through a serial line to the root shell of `roots`.
"""

import contextlib
import fcntl
import json
import os
import shutil
import signal
import socket
import stat
import subprocess
import time
import uuid
from pathlib import Path

from . import host, roots
from .enclosure import mount
from .host import LabError, run, step
from .machine import ENVIRONMENT, Machine
from .node import furnish

MEMORY_MIB = 1536
KERNEL_ARGUMENTS = ["quiet", "panic=1", "net.ifnames=0", "systemd.unified_cgroup_hierarchy=1"]

# Modules of the kernel that scenarios can load from /usr/lib/lab-modules.
MODULES = ["loop", "overlay", "quota_tree", "quota_v2"]

# The variables come from the command line of the kernel.
INIT = """\
#!/bin/busybox sh
/bin/busybox --install -s /bin
export PATH=/bin
mkdir -p /proc /sys /dev /root
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
until [ -e "$disk" ]; do sleep 0.1; done
mount -t ext4 "$disk" /root
[ -e /root/etc/lab-network ] || cp -a /payload/. /root/
[ -z "$modules" ] || chroot /root /sbin/modprobe --all ${modules//,/ }
mount --move /dev /root/dev
umount /proc /sys
exec switch_root /root /sbin/init
"""


class Kernel:
    """The kernel and the disk images of the nodes. Created once for each lab."""

    def __init__(self, root: Path):
        self.root = root
        self._hold = roots.hold(self.root)
        self.images = host.CACHE / "images"
        self.images.mkdir(parents=True, exist_ok=True)
        # These mounts exist only in the mount namespace of the lab.
        for source, target in {"/dev": "dev", "/proc": "proc", str(host.CACHE): "lab"}.items():
            mount(source, str(self.root / target), None, MS_BIND | MS_REC)

    def path(self, path: Path) -> str:
        """The path of a cached file inside the root file system of the kernel."""
        return f"/lab/{path.relative_to(host.CACHE)}"

    def argv(self, *argv: str) -> list[str]:
        return ["chroot", str(self.root), *argv]

    def image(self, base: Path) -> Path:
        """The cached root file system as an ext4 image. Nodes do not write to it."""
        image = self.images / f"{base.name}.ext4"
        with open(self.images / "lock", "w") as lock:
            # Several labs may need the same image at the same time.
            fcntl.flock(lock, fcntl.LOCK_EX)
            if not image.exists():
                unfinished = image.with_suffix(".unfinished")
                with step(f"making the disk image {image.name}"):
                    with open(unfinished, "wb") as file:
                        file.truncate(4 << 30)
                    run(*self.argv("mkfs.ext4", "-q", "-F", "-d", self.path(base), self.path(unfinished)))
                    unfinished.rename(image)
                self._drop_orphans()
        return image

    def _drop_orphans(self) -> None:
        """Deletes the images of root file systems that were deleted."""
        for image in self.images.glob("*.ext4"):
            if not (host.CACHE / "roots" / image.stem).exists():
                image.unlink()

    def initramfs(self) -> bytes:
        """An archive with busybox and the init script."""
        archive = Archive()
        archive.file("init", INIT.encode(), 0o755)
        archive.file("bin/busybox", (self.root / "bin/busybox").read_bytes(), 0o755)
        return archive.bytes()


MS_BIND, MS_REC = 0x1000, 0x4000


class Archive:
    """A cpio archive ("newc"), the form the kernel unpacks an initramfs from."""

    def __init__(self):
        self._parts: list[bytes] = []
        self._made: set[str] = set()

    def file(self, name: str, data: bytes, mode: int) -> None:
        self._entry(name, stat.S_IFREG | mode, data)

    def tree(self, root: Path, at: str) -> None:
        for directory, _, files in os.walk(root):
            for name in files:
                path = Path(directory) / name
                inner = f"{at}/{path.relative_to(root)}"
                if path.is_symlink():
                    self._entry(inner, stat.S_IFLNK | 0o777, os.readlink(path).encode())
                else:
                    self.file(inner, path.read_bytes(), path.stat().st_mode & 0o7777)

    def _entry(self, name: str, mode: int, data: bytes) -> None:
        parent = os.path.dirname(name)
        if not stat.S_ISDIR(mode) and parent and parent not in self._made:
            above = ""
            for segment in parent.split("/"):
                above = f"{above}/{segment}".lstrip("/")
                if above not in self._made:
                    self._made.add(above)
                    self._entry(above, stat.S_IFDIR | 0o755, b"")
        encoded = name.encode() + b"\0"
        numbers = [len(self._parts) + 1, mode, 0, 0, 1, 0, len(data), 0, 0, 0, 0, len(encoded), 0]
        header = b"070701" + "".join(f"{number:08X}" for number in numbers).encode()
        self._parts.append(_padded(header + encoded) + _padded(data))

    def bytes(self) -> bytes:
        self._entry("TRAILER!!!", 0, b"")
        return b"".join(self._parts)


def _padded(data: bytes) -> bytes:
    return data + b"\0" * (-len(data) % 4)


class Virtual(Machine):
    poll_seconds = 0.5
    boot_seconds = 120
    kernel_root = staticmethod(roots.kernel_root)

    def __init__(self, name: str, address: str, log, lab):
        super().__init__(name, address, log)
        self.lab = lab
        self.kernel = lab.kernel(self.kernel_root())
        self.home = lab.nodes_directory / name
        self._process = None
        self._channel = None
        self._pending = b""
        self._request = 0
        self._booted = False
        self._make()

    def _make(self) -> None:
        self.home.mkdir(parents=True)
        payload = self.home / "payload"
        furnish(payload, self, self.lab, accounts=False)
        (payload / "etc/machine-id").write_text(uuid.uuid4().hex + "\n")
        for place, program in self.lab.programs.items():
            (payload / place.lstrip("/")).parent.mkdir(parents=True, exist_ok=True)
            # Without debugging information and symbols it is faster to copy.
            run("strip", "-o", str(payload / place.lstrip("/")), str(program))
        self._add_modules(payload)
        archive = Archive()
        archive.tree(payload, "payload")
        (self.home / "initramfs").write_bytes(self.kernel.initramfs() + archive.bytes())
        shutil.rmtree(payload)
        run("ip", "tuntap", "add", self.link, "mode", "tap")
        run("ip", "link", "set", self.link, "master", self.lab.bridge)

    def _add_modules(self, payload: Path) -> None:
        (payload / "usr/lib/lab-modules").mkdir(parents=True)
        for name in MODULES:
            shutil.copy(next(self.kernel.root.glob(f"usr/lib/uml/modules/**/{name}.ko")), payload / "usr/lib/lab-modules")

    def _command(self, mac: str, serial_line: int) -> list[str]:
        inside = self.kernel.path
        return [
            "linux.uml", f"mem={MEMORY_MIB}M", f"umid={self.name}", f"uml_dir={inside(self.home)}/",
            f"initrd={inside(self.home / 'initramfs')}",
            # Changes are written to the first file.
            f"ubd0={inside(self.home / 'disk')},{inside(self.kernel.image(self.lab.base))}",
            f"eth0=tuntap,{self.link},{mac}",
            "con=null", "con0=null,fd:1", f"ssl0=fd:{serial_line}", "disk=/dev/ubda", *KERNEL_ARGUMENTS,
        ]  # fmt: skip

    @property
    def link(self) -> str:
        return f"vb-{self.name}"

    # Power.

    def start(self, allow_reboot: bool = False) -> None:
        if self.is_up():
            return
        inside = self.kernel.path
        number = int(self.address.rsplit(".", 1)[1])
        run("ip", "link", "set", self.link, "up")
        self._close_channel()
        self._channel, line = socket.socketpair()
        argv = self.kernel.argv(*self._command(f"52:54:00:77:00:{number:02x}", line.fileno()))
        with line, open(self.home / "console", "ab") as console:
            self._process = subprocess.Popen(
                argv,
                stdin=subprocess.DEVNULL,
                stdout=console,
                stderr=console,
                pass_fds=[line.fileno()],
                start_new_session=True,
                env={"PATH": "/usr/sbin:/usr/bin", "TMPDIR": inside(self.home)},
            )
        # Linux divides the processors between sessions. Each service of a container has one, and this whole machine has only one.
        with contextlib.suppress(OSError):
            Path(f"/proc/{self._process.pid}/autogroup").write_text("-8")
        self._booted = False
        self.log("switched on (its own kernel)")

    def is_up(self) -> bool:
        return self._process is not None and self._process.poll() is None

    def crash(self) -> None:
        if self.is_up():
            self.log("power cut")
            # The programs of the node are processes in the same session.
            os.killpg(self._process.pid, signal.SIGKILL)
            self._process.wait()

    def shutdown(self) -> None:
        if not self.is_up():
            return
        self.log("switched off")
        self.execute("systemctl poweroff")
        try:
            self._process.wait(60)
        except subprocess.TimeoutExpired:
            raise self.failure("did not go down within 60 s", self.console_tail()) from None

    def reboot(self) -> None:
        self.shutdown()
        self.start()

    # Getting in.

    def connect(self) -> None:
        if self._booted and self.is_up():
            return
        if not self.is_up():
            raise LabError(f"{self.name} is off; start() it first")
        deadline = time.monotonic() + self.boot_seconds
        with step(f"{self.name} boots"):
            while self._receive(1.0).get("id") != 0:
                if not self.is_up() or time.monotonic() > deadline:
                    raise LabError(f"{self.name} did not boot:\n{self.console_tail()}")
            self._booted = True
            argv = [*ENVIRONMENT, "systemctl", "is-system-running", "--wait"]
            self._run(argv, max(1, deadline - time.monotonic()))

    def _run(self, argv: list[str], timeout: float) -> tuple[int, str, str]:
        request = self._send(argv)
        deadline = time.monotonic() + timeout
        while True:
            reply = self._receive(max(0.1, deadline - time.monotonic()))
            if reply.get("id") == request:
                return reply["status"], reply["out"], reply["err"]
            if reply.get("id") == 0:
                return 255, "", "the node rebooted meanwhile"
            if not self.is_up():
                return 255, "", "the node went down meanwhile"
            if time.monotonic() > deadline:
                return 124, "", "no answer from the node"

    def _send(self, argv: list[str]) -> int:
        self._request += 1
        self._channel.settimeout(30)
        self._channel.sendall(json.dumps({"id": self._request, "argv": argv}).encode() + b"\n")
        return self._request

    def _receive(self, timeout: float) -> dict:
        """The next whole line from the node's shell; empty when none came in time."""
        deadline = time.monotonic() + timeout
        while b"\n" not in self._pending:
            left = deadline - time.monotonic()
            if left <= 0:
                return {}
            self._channel.settimeout(left)
            try:
                piece = self._channel.recv(65536)
            except TimeoutError:
                return {}
            if not piece:
                return {}
            self._pending += piece
        line, self._pending = self._pending.split(b"\n", 1)
        try:
            return json.loads(line)
        except ValueError:
            # Half a line, from a shell that a reboot cut short.
            return {}

    # Network, pause, files.

    def block(self) -> None:
        self.log("cable pulled")
        run("ip", "link", "set", self.link, "down")

    def unblock(self) -> None:
        self.log("cable plugged in")
        run("ip", "link", "set", self.link, "up")

    def send_monitor_command(self, command: str) -> str:
        raise LabError("a machine with its own kernel cannot be paused; a container can")

    def copy_from_host(self, source: str, target: str) -> None:
        raise LabError("files get into a machine with its own kernel when it is made; this one is made")

    def copy_from_machine(self, source: str, target_dir: str = "") -> None:
        place = self.lab.output / target_dir / Path(source).name
        place.parent.mkdir(parents=True, exist_ok=True)
        place.write_text(self.succeed(f"cat {source}"))

    def journal(self, lines: int, *more: str) -> str:
        if self.is_up() and self._booted:
            argv = [*ENVIRONMENT, "journalctl", "--no-pager", "-q", "-o", "short-precise", "-n", str(lines), *more]
            status, out, _ = self._run(argv, 60)
            if status == 0:
                return out
        return self.console_tail()

    def console_tail(self) -> str:
        path = self.home / "console"
        return "\n".join(path.read_text(errors="replace").splitlines()[-30:]) if path.exists() else ""

    def discard(self) -> None:
        self.crash()
        self._close_channel()
        run("ip", "link", "delete", self.link)
        shutil.rmtree(self.home)

    def _close_channel(self) -> None:
        if self._channel:
            self._channel.close()
        self._channel, self._pending = None, b""
