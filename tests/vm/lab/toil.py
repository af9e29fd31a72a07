"""Toil, a workflow engine and Mesos framework, on nodes of the lab. `tests/clients/install` gets it from PyPI."""

import subprocess

from .host import REPO, LabError
from .machine import Machine

ENVIRONMENT = REPO / "target/toil"
PROGRAMS = ("toil", "_toil_mesos_executor", "_toil_worker")


def fetch() -> None:
    """Installs it on this machine. A lab cannot, because it has a network of its own."""
    if subprocess.run([REPO / "tests/clients/install", "toil"], check=False).returncode != 0:
        raise LabError("tests/clients/install cannot install Toil")


def install(machine: Machine) -> None:
    """Copies it to a node that has the same version of Python, as if pip had installed it there. Adds the proxy of the manual."""
    (packages,) = ENVIRONMENT.glob("lib/python3*/site-packages")
    machine.copy_from_host(str(packages), f"/usr/local/lib/{packages.parent.name}/dist-packages")
    for name in PROGRAMS:
        machine.copy_from_host(str(ENVIRONMENT / "bin" / name), f"/usr/local/bin/{name}")
        machine.succeed(f"sed -i '1s|.*|#!/usr/bin/python3|' /usr/local/bin/{name}")
    machine.copy_from_host(str(REPO / "examples/token-proxy.cfg"), "/etc/token-proxy.cfg")
