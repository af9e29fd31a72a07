#!/usr/bin/env python3
"""`templates.py DROVER CHECKOUT` converts the templates in a checkout of github.com/Dokploy/templates, and counts why some are refused."""

import collections
import re
import shutil
import subprocess
import sys
import tempfile
import tomllib
from pathlib import Path
from typing import Any

# What Dokploy generates.
GENERATED = {"domain": "app.example.org", "email": "me@example.org", "randomPort": "31555", "APP_NAME": "app"}
GENERATED |= dict.fromkeys(["password", "base64", "hash", "uuid", "username", "jwt", "timestamp", "timestamps", "timestampms"], "12345678")


def expand(value: Any, variables: dict[str, Any]) -> str:
    def replace(found: re.Match[str]) -> str:
        name = found[1]
        if name in variables:
            return expand(variables[name], {other: value for other, value in variables.items() if other != name})
        return GENERATED.get(name.partition(":")[0], found[0])

    return re.sub(r"\$\{([^}]+)\}", replace, str(value).lower() if isinstance(value, bool) else str(value))


def lay_out(template: Path, project: Path) -> None:
    """As Dokploy does: the file and `.env` in code/, and the mounts in files/."""
    (project / "code").mkdir()
    shutil.copy(template / "docker-compose.yml", project / "code")
    try:
        settings = tomllib.loads((template / "template.toml").read_text())
    except tomllib.TOMLDecodeError:
        return
    variables, config = settings.get("variables", {}), settings.get("config", {})
    env, lines = config.get("env", []), ["APP_NAME=app"]
    for item in [env] if isinstance(env, dict) else env:
        lines += [f"{name}={expand(value, variables)}" for name, value in item.items()] if isinstance(item, dict) else [expand(item, variables)]
    (project / "code/.env").write_text("\n".join(lines))
    for mount in config.get("mounts", []):
        path = (project / f"files/{mount.get('filePath', '')}").resolve()
        if mount.get("filePath") and "content" in mount and path.is_relative_to(project):
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(expand(mount["content"], variables))


def main(drover: Path, checkout: Path) -> None:
    templates = sorted(file.parent for file in checkout.glob("blueprints/*/docker-compose.yml"))
    reasons, converted = collections.defaultdict(set), 0
    for template in templates:
        with tempfile.TemporaryDirectory() as directory:
            project = Path(directory).resolve()
            lay_out(template, project)
            for command in [["convert", "compose"], ["validate", "-f", "out.toml"]]:
                done = subprocess.run([drover, *command], cwd=project / "code", env={"HOME": directory}, capture_output=True, text=True)
                if done.returncode:
                    break
                (project / "code/out.toml").write_text(done.stdout)
        converted += done.returncode == 0
        for reason in re.findall(r"^because: [^:]*: (?:services\.[^.:]*|app \S+)?(.*)", done.stderr, re.MULTILINE):
            reasons[re.sub(r"\[\d+\]|\(\d+\)", "", reason).strip(".: ")].add(template.name)
    print(f"{converted} of {len(templates)} convert")
    for reason, names in sorted(reasons.items(), key=lambda item: -len(item[1])):
        print(len(names), reason, f"({', '.join(sorted(names)[:3])})")


main(Path(sys.argv[1]).resolve(), Path(sys.argv[2]))
