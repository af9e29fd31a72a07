"""A node with Debian's own kernel, on a processor that QEMU emulates. It is several times slower than User Mode Linux, but has what that
lacks: WireGuard, weights for disks, and forks that survive a lack of memory."""

import shutil
from pathlib import Path

from . import roots
from .host import run
from .virtual import KERNEL_ARGUMENTS, MEMORY_MIB, Virtual


class Emulated(Virtual):
    boot_seconds = 400
    kernel_root = staticmethod(roots.emulator_root)

    def _add_modules(self, payload: Path) -> None:
        shutil.copytree(self.kernel.root / "usr/lib/modules", payload / "usr/lib/modules", symlinks=True)

    def _command(self, mac: str, serial_line: int) -> list[str]:
        inside, disk = self.kernel.path, self.home / "disk"
        if not disk.exists():
            base = inside(self.kernel.image(self.lab.base))
            run(*self.kernel.argv("qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", base, inside(disk)))
        arguments = ["console=ttyS1", "mitigations=off", "disk=/dev/nvme0n1", "modules=virtio_pci,virtio_net", *KERNEL_ARGUMENTS]
        return [
            "qemu-system-x86_64", "-nodefaults", "-display", "none", "-m", str(MEMORY_MIB),
            "-kernel", "/vmlinuz", "-initrd", inside(self.home / "initramfs"), "-append", " ".join(arguments),
            "-drive", f"file={inside(disk)},if=none,id=disk", "-device", "nvme,drive=disk,serial=1",
            "-nic", f"tap,ifname={self.link},script=no,downscript=no,model=virtio-net-pci,mac={mac}",
            "-chardev", f"socket,id=shell,fd={serial_line}", "-serial", "chardev:shell", "-serial", "stdio",
        ]  # fmt: skip
