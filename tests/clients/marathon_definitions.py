#!/usr/bin/env python3
"""`marathon_definitions.py PROGRAMS DIRECTORY` posts the apps, groups and pods in the JSON files below a directory, and counts why some are rejected.
It fails if one changes when it is read back and sent again. Its own master has no agent, so nothing runs and no image is pulled."""

import collections
import json
import re
import sys
import tempfile
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from openapi_schemathesis import apply_definitions, free_address, start_master

KINDS = {"pods": {"containers"}, "groups": {"apps", "groups"}, "apps": {"cmd", "args", "container"}}
NEGATIVE_TEST = re.compile(r"(?<![a-z])(bad|invalid|broken|malformed)", re.IGNORECASE)
PLACEHOLDER = re.compile(r"\{\{|<%|<[\w .-]+>|\$\{?[A-Za-z_]|%[A-Z_]{3,}%")
# What looks like a placeholder in these members may be meant for the program.
OF_PROGRAM = {"cmd", "args", "command", "env", "environment"}


def members(value: Any, name: str = "") -> Iterator[tuple[str, Any]]:
    yield name, value
    if isinstance(value, list):
        for item in value:
            yield from members(item)
    elif isinstance(value, dict):
        for key in value.keys() - OF_PROGRAM:
            yield from members(value[key], key)


def select(directory: Path) -> list[tuple[str, str, Any]]:
    """The file, the kind and the content of each distinct definition."""
    found: dict[str, tuple[str, str, Any]] = {}
    for file in sorted(directory.rglob("*.json")):
        name = str(file.relative_to(directory))
        try:
            value = json.loads(file.read_bytes())
        except (ValueError, OSError):
            continue
        if not isinstance(value, dict) or not isinstance(value.get("id"), str) or NEGATIVE_TEST.search(name):
            continue
        kind = next((kind for kind, signs in KINDS.items() if signs & value.keys()), None)
        if kind and not any(isinstance(text, str) and PLACEHOLDER.search(text) for _, text in members(value)):
            found.setdefault(json.dumps(value, sort_keys=True), (name, kind, value))
    return list(found.values())


def call(api: str, method: str, path: str, body: Any = None) -> tuple[bool, Any]:
    data = None if body is None else json.dumps(body).encode()
    request = urllib.request.Request(f"http://{api}{path}", data, {"Content-Type": "application/json"}, method=method)
    try:
        with urllib.request.urlopen(request, timeout=60) as response:
            return True, json.loads(response.read() or "null")
    except urllib.error.HTTPError as error:
        return False, json.load(error)


def post(api: str, kind: str, definition: Any) -> list[str]:
    """Posts it to an empty cluster that has its secrets. Returns the errors."""
    for pod in call(api, "GET", "/v2/pods")[1]:
        assert call(api, "DELETE", f"/v2/pods{pod['id']}?force=true")[0]
    assert call(api, "PUT", "/v2/groups?force=true", {"id": "/", "apps": [], "groups": []})[0]
    for name, source in members(definition):
        if name == "source":
            call(api, "POST", f"/drover/v1/secrets/{urllib.parse.quote(str(source))}", {})
    # The root group always exists.
    is_accepted, reply = call(api, "PUT" if definition["id"] == "/" else "POST", f"/v2/{kind}?force=true", definition)
    if is_accepted:
        return []
    return [f"{detail['path']}: {error}" for detail in reply.get("details", []) for error in detail["errors"]] or [reply["message"]]


def is_stable(api: str, kind: str, definition: Any) -> bool:
    def everything() -> Any:
        # Each write gives the root group a new version, even if it changes nothing.
        return call(api, "GET", "/v2/groups")[1] | {"version": None}

    path = f"/v2/{kind}/{definition['id'].strip('/')}"
    before, shown = everything(), call(api, "GET", path)[1]
    queries = ["force=true"]
    if kind == "apps":
        # As in Marathon, `version` would ask for a rollback.
        shown = {name: value for name, value in shown["app"].items() if name != "version"}
        queries.append("force=true&partialUpdate=false")
    return all(call(api, "PUT", f"{path}?{query}", shown)[0] and everything() == before for query in queries)


def main(programs: Path, directory: Path) -> bool:
    definitions, reasons, accepted, changed = select(directory), collections.defaultdict(set), 0, []
    with tempfile.TemporaryDirectory() as data:
        api = free_address()
        master = start_master(programs, Path(data), api)
        try:
            apply_definitions(api)
            for name, kind, definition in definitions:
                errors = post(api, kind, definition)
                accepted += not errors
                for error in errors:
                    reasons[re.sub(r"/(apps|groups)\(\d+\)|\(\d+\)", "", error)].add(name)
                if not errors and not is_stable(api, kind, definition):
                    changed.append(name)
        finally:
            master.kill()
            master.wait()
    print(f"{accepted} of {len(definitions)} are accepted; {len(changed)} change when they are sent again", *changed)
    for reason, names in sorted(reasons.items(), key=lambda item: -len(item[1])):
        print(len(names), reason, f"({', '.join(sorted(names))})")
    return bool(changed)


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).resolve(), Path(sys.argv[2])))
