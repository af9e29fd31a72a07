"""Compares what drover makes of our Compose projects with what `docker-compose config` does. `run` installs that, and starts this."""

import json
import os
import re
import shlex
import subprocess
import tempfile
import tomllib
import unittest
from pathlib import Path
from typing import Any
from unittest import mock

from cases import CASES

HERE = Path(__file__).resolve().parent
DROVER = str(Path(os.environ["DROVER"]).resolve())
ENVIRONMENT = {"PATH": os.environ["PATH"], "HOME": "/nonexistent", "FROM_SHELL": "shell", "SHADOWED": "shell", "DB_PASSWORD": "a$b"}

# A directory, and options that both programs have.
PROJECTS = [
    (HERE / "forms", "-f compose.yaml"),
    (HERE / "layers", "-f compose.yaml"),
    (HERE / "layers", "-f compose.yaml -f prod.yaml --profile tools -p other"),
    (HERE.parents[1] / "examples/compose", "-f compose.yaml"),
]

PARAMETERS = {
    "working_dir": "workdir",
    "hostname": "hostname",
    "init": "init",
    "read_only": "read-only",
    "shm_size": "shm-size",
    "dns": "dns",
    "dns_search": "dns-search",
    "dns_opt": "dns-option",
    "cap_add": "cap-add",
    "cap_drop": "cap-drop",
    "tmpfs": "tmpfs",
}


def run(directory: Path, *command: str, text: str = "") -> str:
    done = subprocess.run(command, cwd=directory, env=ENVIRONMENT, input=text, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr
    return done.stdout


def convert(directory: Path, options: str) -> str:
    return run(directory, DROVER, "convert", "compose", *options.split())


def seconds(duration: str) -> float:
    return sum(float(number) * {"h": 3600, "m": 60, "s": 1}[unit] for number, unit in re.findall(r"([\d.]+)([hms])", duration))


def of_compose(project: dict[str, Any], service: dict[str, Any]) -> dict[str, Any]:
    """The values of a service. Each key is taken from it, so that none is left uncompared."""
    take, group = service.pop, "/" + project["name"].replace("_", "-")
    deploy = take("deploy", {})
    limits, reservations = (deploy.get("resources", {}).get(kind, {}) for kind in ["limits", "reservations"])
    entrypoint, command = take("entrypoint", None) or [], take("command", None) or []
    parameters = [f"entrypoint={program}" for program in entrypoint[:1]]
    for key, parameter in PARAMETERS.items():
        value = take(key, [])
        parameters += [f"{parameter}={'true' if each is True else each}" for each in (value if isinstance(value, list) else [value])]
    parameters += ["add-host=" + host.replace("=", ":") for host in take("extra_hosts", [])]
    parameters += [f"sysctl={name}={value}" for name, value in take("sysctls", {}).items()]
    mounts = {}
    for mount in take("volumes", []):
        if mount["type"] == "tmpfs":
            parameters.append(f"tmpfs={mount['target']}:size={mount['tmpfs']['size']}")
        else:
            mounts[mount["target"]] = (mount.get("source"), mount.get("read_only", False))
    for secret in take("secrets", []):
        mounts[str(Path("/run/secrets", secret["target"]))] = (f"{group}/{secret['source']}", secret.get("mode", "0444"))
    for config in take("configs", []):
        declared = project["configs"][config["source"]]
        mounts[config.get("target", "/" + config["source"])] = (declared.get("file") or declared["content"], config.get("mode", "0444"))
    ports = [port for port in take("ports", []) if "host_ip" not in port]
    env = {name: value for name, value in take("environment", {}).items() if value is not None}
    unit = {"KillSignal": take("stop_signal", None), "TasksMax": str(take("pids_limit", ""))}
    for name, limit in take("ulimits", {}).items():
        unit["Limit" + name.upper()] = f"{limit['soft']}:{limit['hard']}" if isinstance(limit, dict) else str(limit).replace("-1", "infinity")
    check = take("healthcheck", None)
    values = {
        "image": (take("image"), take("pull_policy", None) == "always"),
        "args": entrypoint[1:] + command,
        "user": take("user", None),
        "env": env,
        "labels": {name: value for name, value in take("labels", {}).items() if not name.startswith("traefik.")},
        "instances": take("scale", deploy.get("replicas", 1)),
        "cpus": (reservations.get("cpus", 0.1), take("cpus", limits.get("cpus"))),
        "mem": (int(take("mem_reservation", reservations.get("memory", 128 << 20))), int(take("mem_limit", limits.get("memory", 0)))),
        "grace": seconds(take("stop_grace_period", "10s")),
        "unit": {name: value for name, value in unit.items() if value},
        "parameters": sorted(parameters),
        "mounts": mounts,
        "ports": {(int(port.get("published", 0)), port["target"], port["protocol"]) for port in ports},
        "needs": {name.replace("_", "-") for name in take("depends_on", {}) if name in project["services"]},
        "check": check
        and (
            check["test"][1:] if check["test"][0] == "CMD" else shlex.split(check["test"][1]),
            *(seconds(check.get(key, "30s")) for key in ["interval", "timeout"]),
            check.get("retries", 3),
        ),
    }
    assert service.keys() <= {"networks", "restart", "profiles"}, service
    return values


def of_drover(directory: Path, app: dict[str, Any]) -> dict[str, Any]:
    container, limits = app.get("container", {}), app["resourceLimits"]
    docker = container.get("docker", {})
    mounts = {mount["containerPath"]: (mount["hostPath"], mount["mode"] == "RO") for mount in container.get("volumes", [])}
    for volume in app.get("volumes", []):
        mounts[volume["path"]] = (None if volume["name"].startswith("dir.") else volume["name"], volume.get("readOnly", False))
    for file in app.get("files", []):
        mounts[file["path"]] = (file.get("secret") or file.get("text") or str((directory / file["source"]).resolve()), file.get("mode", True))
    [check] = app.get("healthChecks", [None])
    return {
        "image": (app["image"], docker.get("forcePullImage", False)),
        "args": app.get("beforeDeploy", app).get("args", []),
        "user": app.get("user"),
        "env": app.get("env", {}),
        "labels": app.get("labels", {}),
        "instances": app["instances"] + ("beforeDeploy" in app),
        "cpus": (app["cpus"], limits.get("cpus")),
        "mem": (app["mem"] << 20, 0 if limits["mem"] == "unlimited" else limits["mem"] << 20),
        "grace": app.get("taskKillGracePeriodSeconds", 10),
        "unit": app.get("unit", {}),
        "parameters": sorted(f"{each['key']}={each['value']}" for each in docker.get("parameters", [])),
        "mounts": mounts,
        "ports": {
            (port["hostPort"], port["containerPort"], protocol)
            for port in container.get("portMappings", [])
            for protocol in port["protocol"].split(",")
        },
        "needs": set(app.get("dependencies", [])),
        "check": check
        and (shlex.split(check["command"]["value"]), check["intervalSeconds"], check["timeoutSeconds"], check["maxConsecutiveFailures"]),
    }


class Agreement(unittest.TestCase):
    maxDiff = None

    def compare(self, directory: Path, options: str) -> None:
        # Compose prints a file that can be read again, so its dollars are doubled.
        project = json.loads(run(directory, "docker-compose", *options.split(), "config", "--format", "json").replace("$$", "$"))
        apps = {app["id"]: app for app in json.loads(convert(directory, f"{options} -o json"))["apps"]}
        services = {f"/{project['name']}/{name}".replace("_", "-"): service for name, service in project["services"].items()}
        self.assertEqual(apps.keys(), services.keys())
        for name, service in services.items():
            with self.subTest(options, app=name):
                self.assertEqual(of_drover(directory, apps[name]), of_compose(project, service))

    def test_every_value_is_that_of_compose(self) -> None:
        for directory, options in PROJECTS:
            self.compare(directory, options)

    def test_files_are_found_and_read_as_by_compose(self) -> None:
        for files, options, variables in CASES:
            with self.subTest(files=files, variables=variables), tempfile.TemporaryDirectory() as top, mock.patch.dict(ENVIRONMENT, variables):
                directory = Path(top, "above/shop")
                (directory / "in").mkdir(parents=True)
                for name, text in files.items():
                    (directory / name).write_bytes(text.encode())
                self.compare(directory, options)

    def test_toml_and_nix_have_the_same_values(self) -> None:
        for directory, options in PROJECTS:
            apps = json.loads(convert(directory, f"{options} -o json"))["apps"]
            self.assertEqual(tomllib.loads(convert(directory, options))["apps"], apps)
            # Otherwise JSON would copy a path to the store.
            plain = """with builtins; let plain = v: if isPath v then toString v else if isList v then map plain v
                else if isAttrs v then mapAttrs (_: plain) v else v; in plain"""
            module = f"({plain}) (\n{convert(directory, f'{options} --to nix')})"
            declared = json.loads(run(directory, "nix-instantiate", "--store", "dummy://", "--eval", "--strict", "--json", "--expr", module))
            for app in apps:
                option = declared["services"]["drover"]["apps"][app["id"][1:]]
                group = app["id"].rpartition("/")[0]
                self.assertEqual(option.pop("after", []), [f"{group}/{name}" for name in app.get("dependencies", [])])
                option |= option.pop("definition", {}) | {"id": app["id"], "dependencies": app.get("dependencies", [])}
                for check in option.get("healthChecks", []):
                    check["command"] = {"value": check["command"]}
                self.assertEqual(of_drover(directory, option), of_drover(directory, app))
