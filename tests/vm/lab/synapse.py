"""Two releases of Synapse, the server of Matrix, on nodes of the lab. It migrates its database at its start, and the older release refuses
the schema of the newer one. They come from PyPI as wheels, and never run on this machine."""

import shutil
import sys

from . import host
from .host import CACHE
from .machine import Machine

OLD, NEW = "1.98.0", "1.120.2"
# Both releases share these libraries. The later releases of the pinned ones lack what Synapse of that time imports.
LIBRARIES = [f"matrix-synapse=={NEW}", "twisted==24.7.0", "prometheus-client==0.21.0", "setuptools==75.6.0", "pyopenssl==24.3.0", "pydantic==2.10.3"]
DIRECTORY = CACHE / f"synapse-{OLD}-{NEW}"


def fetch() -> None:
    """Installs them on this machine, for the Python of Debian 12. A lab cannot, because it has a network of its own."""
    if DIRECTORY.exists():
        return
    partial = DIRECTORY.with_name(f"{DIRECTORY.name}.partial")
    shutil.rmtree(partial, ignore_errors=True)
    with host.step("fetching Synapse"):
        host.run(sys.executable, "-m", "venv", str(partial / "venv"))
        pip = [str(partial / "venv/bin/pip"), "install", "--quiet", "--disable-pip-version-check", "--python-version=3.11", "--only-binary=:all:"]
        host.run(*pip, "--target", str(partial / NEW), *LIBRARIES)
        host.run(*pip, "--target", str(partial / OLD), "--no-deps", f"matrix-synapse=={OLD}")
    shutil.rmtree(partial / "venv")
    partial.rename(DIRECTORY)


def install(machine: Machine) -> None:
    """Copies them to /opt/synapse/RELEASE. The older one needs the directory of the newer one at the end of its PYTHONPATH."""
    machine.copy_from_host(str(DIRECTORY), "/opt/synapse")
