"""Configures NixOS-shaped nodes (`nixos_root`) with what the NixOS module would write, and imitates `nixos-rebuild switch`.

A configuration is a list of modules, each a Nix expression. `tests/vm/nixos/machine.nix` evaluates it without nixpkgs.
"""

import json
import os
import shutil
from pathlib import Path
from typing import Any

from . import host, nixos_root
from .machine import Machine
from .nixos_root import link, seal, store_path

PROGRAMS = f"{store_path('drover')}/bin"
UNITS = "etc/systemd/system"
# The files of the installed configuration, one on each line.
INSTALLED = "etc/lab-installed"

# Follows `test_node` for a scenario with `images=true`: the runtime, the tools that make images, and the port of the registry.
WITH_IMAGES = """{ pkgs, ... }: {
  environment.systemPackages = with pkgs; [ dig nftables python3 tcpdump crun iptables image-tools ];
  networking.firewall.allowedTCPPorts = [ 5000 ];
}"""


def evaluate(expression: str) -> Any:
    """The value of a Nix expression, in which `<drover>` is the source tree. It uses neither the store nor the settings of this machine."""
    environment = {**os.environ, "NIX_CONF_DIR": "/dev/null", "NIX_CONFIG": "build-users-group =", "NIX_PATH": f"drover={host.REPO}"}
    return json.loads(host.run("nix-instantiate", "--store", "dummy://", "--eval", "--strict", "--json", "-E", expression, env=environment))


def test_node(name: str, masters: list[str], agents: list[str]) -> str:
    """The module that machines have in the VM tests of the flake."""
    return f"import <drover/tests/vm/nixos/test-node.nix> {_value({'name': name, 'masters': masters, 'agents': agents})}"


def _value(value: Any) -> str:
    return f"(builtins.fromJSON {json.dumps(json.dumps(value))})"


def install(root: Path, base: Path, name: str, modules: list[str]) -> None:
    """Replaces the configuration below `root`. `base` is the root file system that it adds to."""
    pkgs = {package: store_path(package) for package in (*nixos_root.PACKAGES, "cni-plugins", "drover")}
    listed = " ".join(f"({module})" for module in modules)
    machine = evaluate(f"""removeAttrs (import <drover/tests/vm/nixos/machine.nix> {{
        name = "{name}"; modules = [ {listed} ]; pkgs = {_value(pkgs)}; }}) [ "cfg" ]""")
    if (root / INSTALLED).exists():
        for path in (root / INSTALLED).read_text().splitlines():
            (root / path[1:]).unlink(missing_ok=True)
    for path, text in machine["files"].items():
        file = root / path[1:]
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
        if path.startswith("/nix/store/"):
            seal(file)
    links = machine["links"]
    for package in [*map(store_path, nixos_root.SYSTEM_PACKAGES), *machine["systemPackages"]]:
        names = ["drover", "droverd"] if package == pkgs["drover"] else os.listdir(base / package[1:] / "bin")
        links |= {f"{nixos_root.SYSTEM}/sw/bin/{name}": f"{package}/bin/{name}" for name in names}
    for path, target in links.items():
        link(root / path[1:], target)
    (root / INSTALLED).write_text("\n".join([*machine["files"], *machine["links"]]))


def switch(node: Machine, root: Path, base: Path, modules: list[str], sources: list[str]) -> tuple[int, str]:
    """Activates another configuration on a running node, as switch-to-configuration does: it stops or restarts the units that have changed,
    and then starts those that are wanted. Returns status 4 and the units that have failed, or 0. `sources` are the directories of the source
    tree that the modules copy to the store."""

    def texts() -> dict[str, str]:
        return {unit.name: unit.read_text() for unit in (root / UNITS).glob("droverd-*.service")}

    before = texts()
    install(root, base, node.name, modules)
    for source in sources:
        copy = root / evaluate(f'"${{<drover/{source}>}}"')[1:]
        shutil.copytree(host.REPO / source, copy, dirs_exist_ok=True)
        seal(copy)
    after = texts()
    changed = [name for name, text in before.items() if after.get(name, text) != text]
    reloaded = [name for name in changed if "X-ReloadIfChanged=true" in after[name]]
    restarted = [name for name in changed if name not in reloaded and "X-StopIfChanged=false" in after[name]]
    # A target wants each of those that have changed, and so starts it again.
    stopped = (before.keys() - after.keys()) | {name for name in changed if name not in reloaded + restarted}
    # An inactive unit without its file may have been unloaded, and then cannot be stopped.
    steps = [f"! systemctl is-active --quiet {name} || systemctl stop {name}" for name in stopped]
    steps += ["NIXOS_ACTION=switch bash /etc/activate", "systemctl reset-failed", "systemctl daemon-reload"]
    # Whether a crashing task is failed at the one instant below is chance. That systemd would unload it is not.
    kept = "/LoadState=loaded/ && !/inactive-or-failed/ { print; exit 1 }"
    steps += [f"systemctl show --property=Id,LoadState,CollectMode 'drover-*.service' | awk -v RS= '{kept}'"]
    steps += ["systemctl reload nftables.service systemd-resolved.service", "systemctl restart dhcpcd.service"]
    steps += [f"systemctl try-reload-or-restart {name}" for name in reloaded]
    steps += [f"systemctl try-restart {' '.join(restarted)} || true"] * bool(restarted)
    steps += ["systemctl start multi-user.target", "systemctl list-units --plain --no-legend --state=failed,auto-restart", "exit"]
    failed = node.succeed("\n".join(steps))
    return (4 if failed else 0), failed
