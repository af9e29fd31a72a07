"""Programs that nodes get as single files from this machine, so that they need no root file system of their own."""

import re
import shutil
import tempfile
from pathlib import Path

from . import host
from .host import CACHE, LabError
from .roots import MIRROR

# Program -> its package in Debian.
FROM_DEBIAN = {"restic": "restic", "rclone": "rclone", "lego": "lego", "mkfs.xfs": "xfsprogs", "xfs_growfs": "xfsprogs", "mkpasswd": "whois"}
# Program -> its package in conda-forge. Both are linked statically.
FROM_CONDA_FORGE = {"newest/restic": "restic==0.18.1", "weed": "seaweedfs==4.18"}

# Program -> its package in Debian's sid. It needs no library but libc.
FROM_SID = {"newest/lego": "lego"}

# The libraries of mkfs.xfs that nodes lack.
XFS_LIBRARIES = re.compile(r"=> (\S+/(?:libinih|liburcu)\.so\S*)")

# Bare nodes have no mirror from which apt could install this dependency of drover's package.
RESTIC_STATUS = """\
Package: restic
Status: install ok installed
Maintainer: the lab
Architecture: all
Version: 0.14.0
Description: the program of the machine that runs the lab

"""


def fetch(name: str) -> Path:
    """The path of a program, which is installed if it is missing. A lab cannot install it, because it has a network of its own."""
    if name in FROM_DEBIAN:
        host.require_tools({name: FROM_DEBIAN[name]})
        return Path(shutil.which(name) or name)
    if name in FROM_SID:
        return _from_sid(FROM_SID[name])
    package = FROM_CONDA_FORGE[name]
    program = CACHE / package.replace("==", "-")
    if not program.exists():
        if not shutil.which("micromamba"):
            raise LabError(f"micromamba is missing. It is a single program that installs {package}: put it on the PATH")
        CACHE.mkdir(parents=True, exist_ok=True)
        with host.step(f"fetching {package}"), tempfile.TemporaryDirectory(dir=CACHE) as place:
            host.run("micromamba", "create", "--quiet", "--yes", "--prefix", f"{place}/conda", "--override-channels", "--channel", "conda-forge", package)
            Path(place, "conda/bin", Path(name).name).rename(program)
    return program


def _from_sid(package: str) -> Path:
    """Unpacks the program of a package, with package lists of its own, so that apt on this machine never sees sid."""
    program = CACHE / f"{package}-sid"
    if not program.exists():
        CACHE.mkdir(parents=True, exist_ok=True)
        with host.step(f"fetching {package} from sid"), tempfile.TemporaryDirectory(dir=CACHE) as place:
            Path(place, "lists/partial").mkdir(parents=True)
            Path(place, "sid.list").write_text(f"deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] {MIRROR} sid main\n")
            places = {"Etc::sourcelist": f"{place}/sid.list", "Etc::sourceparts": "/dev/null", "State::lists": f"{place}/lists", "Cache": place}
            apt = ["apt-get", *(f"--option=Dir::{key}={value}" for key, value in places.items())]
            host.run(*apt, "update", "--error-on=any")
            host.run(*apt, "download", package, cwd=place)
            host.run("dpkg-deb", "--extract", str(next(Path(place).glob("*.deb"))), f"{place}/files")
            Path(place, "files/usr/bin", package).rename(program)
    return program


def named_in(text: str) -> list[str]:
    """The programs that the text of a scenario installs, or needs on this machine for its disks."""
    return re.findall(r'install_program\("([^"]+)"\)', text) + (["mkfs.xfs"] if "is_xfs=True" in text else [])


def files(has_restic: bool, has_xfs: bool) -> dict[str, Path]:
    """What the header of a scenario asks for: path on a node -> path on this machine."""
    found = {"/usr/bin/restic": fetch("restic")} if has_restic else {}
    if has_xfs:
        found["/usr/sbin/mkfs.xfs"] = mkfs = fetch("mkfs.xfs")
        found["/usr/sbin/xfs_growfs"] = fetch("xfs_growfs")
        found |= {f"/usr/lib/{Path(path).name}": Path(path).resolve() for path in XFS_LIBRARIES.findall(host.run("ldd", str(mkfs)))}
    return found


def register_restic(root: Path) -> None:
    """Makes dpkg on a node count restic as installed."""
    with open(root / "var/lib/dpkg/status", "a") as status:
        status.write(RESTIC_STATUS)
    (root / "var/lib/dpkg/info/restic.list").write_text("/usr/bin/restic\n")
