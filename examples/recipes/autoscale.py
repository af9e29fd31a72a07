"""`autoscale.py APP CPUS MIN MAX` scales an app so that each instance uses at most CPUS."""

import json
import math
import os
import sys
from typing import Any
from urllib.error import HTTPError
from urllib.request import Request, urlopen


def api(method: str, path: str, body: object = None, version: str | None = None) -> Any:
    headers = {"Authorization": f"Bearer {os.environ['TOKEN']}", "Content-Type": "application/json"}
    if version:
        headers["If-Match"] = f'"{version}"'
    request = Request(os.environ["DROVER_ADDR"] + path, json.dumps(body).encode() if body else None, headers, method=method)
    try:
        with urlopen(request, timeout=20) as response:
            return json.load(response)
    except HTTPError as error:
        sys.exit(f"{method} {path}: {error.code} {error.read().decode()}")


def scale(name: str, cpus: float, least: int, most: int) -> str:
    detail = api("GET", f"/drover/v1/apps{name}")
    app = detail["app"]
    count, used = app["instances"], app.get("use", {}).get("cpus")
    if count == 0 or detail.get("rollout") or used is None:
        return "it is stopped, being deployed, or not measured yet"
    wanted = max(count, math.ceil(used / cpus))
    # The margin keeps a steady load from scaling it up and down in turns.
    if used <= 0.8 * cpus * (count - 1) and app["up"] == count:
        wanted = count - 1
    wanted = min(max(wanted, least), most)
    if wanted != count:
        # With the version, it cannot undo a change that an operator has just made.
        api("PATCH", f"/v2/apps{name}", {"instances": wanted}, app["version"])
    return f"{used:.2f} CPUs: {count} -> {wanted} instances"


print(scale(sys.argv[1], float(sys.argv[2]), int(sys.argv[3]), int(sys.argv[4])))
