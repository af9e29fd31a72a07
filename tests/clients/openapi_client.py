"""Generates a client from the OpenAPI document of a running cluster with openapi-python-client, and scales an app with it. Meanwhile it
compares the document with the responses of all reads, and with the golden examples: they must have no member that it lacks.

    python tests/clients/openapi_client.py http://127.0.0.1:7070 TOKEN_FILE

The token needs the role `deployer` of `/`. The cluster needs an agent."""

import importlib
import json
import pathlib
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.parse
import urllib.request
from collections.abc import Callable
from typing import Any

import jsonschema_rs  # type: ignore[import-not-found]

API, TOKEN = sys.argv[1], pathlib.Path(sys.argv[2]).read_text().strip()
APP = "/openapi-test/web"
GOLDEN = pathlib.Path(__file__).parents[2] / "daemon/api/golden/drover-v1.json"


def get(path: str) -> bytes:
    request = urllib.request.Request(API + path, headers={"Authorization": f"Bearer {TOKEN}"})
    with urllib.request.urlopen(request, timeout=20) as response:
        return response.read()


def wait_for(what: str, condition: Callable[[], Any]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, f"{what}: not within 60 s"
        time.sleep(0.1)


def closed(schema: Any) -> Any:
    """A copy whose objects have no members other than the listed ones."""
    if isinstance(schema, list):
        return [closed(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    copy = {key: closed(value) for key, value in schema.items()}
    return {"additionalProperties": False, **copy} if copy.get("type") == "object" and "properties" in copy else copy


def check(document: Any, schema: Any, value: Any, what: str) -> None:
    validator = jsonschema_rs.Draft202012Validator({**schema, "components": document["components"]})
    errors = [f"{error.instance_path}: {error.message}" for error in validator.iter_errors(value)]
    assert not errors, (what, errors)


def check_examples(document: Any) -> None:
    examples = [pair for example in json.loads(GOLDEN.read_text()) for pair in example.items()]
    # The definitions in the first two are only fragments. The third is a response on the masters' port for nodes, and no part of the API.
    examples = [(name, value) for name, value in examples if name not in ("ApplyRequest", "Applied", "Succession")]
    for name, value in examples:
        check(document, {"$ref": f"#/components/schemas/{name}"}, value, name)
    print(f"ok: {len(examples)} golden examples")


def check_reads(document: Any, task: Any) -> None:
    ids = {"apps": APP[1:], "tasks": task.id, "nodes": task.slave_id}
    query = urllib.parse.urlencode({"follow": 0, "newest": 100, "task": task.id, "schedule": "0 3 * * *"})
    checked = set()
    for pattern, methods in document["paths"].items():
        path = pattern
        for kind, name in ids.items():
            path = path.replace(f"/{kind}/{{id}}", f"/{kind}/{name}")
        # A node without crun has no list of images.
        if "get" not in methods or "{" in path or path.endswith("/images"):
            continue
        operation = methods["get"]
        # A WebSocket has no body to compare.
        if "101" in operation["responses"]:
            continue
        subject = f"app={APP}&" if path == "/drover/v1/files" else ""
        try:
            body = get(f"{path}?{subject}{query}&embed=apps.tasks&embed=apps.taskStats&embed=apps.readiness&embed=apps.settling")
        except urllib.error.HTTPError as error:
            assert (error.code, operation["description"]) == (403, "For administrators."), (path, error.code, error.read())
            continue
        content = next(iter(operation["responses"]["200"]["content"].values()))
        if "x-itemSchema" in content:
            for line in body.splitlines():
                if line.startswith((b"{", b"data: ")):
                    check(document, content["x-itemSchema"], json.loads(line.removeprefix(b"data: ")), path)
                    checked.add(path)
        else:
            check(document, content["schema"], json.loads(body), path)
            checked.add(path)
    assert len(checked) > 30 and "/drover/v1/events" in checked, checked
    print(f"ok: {len(checked)} reads")


def scale(document: Any) -> None:
    models = importlib.import_module("drover_client.models")
    client = importlib.import_module("drover_client").AuthenticatedClient(API, TOKEN, raise_on_unexpected_status=True)

    def call(name: str, *path: str, **arguments: Any) -> Any:
        return importlib.import_module(f"drover_client.api.{name}").sync(*path, client=client, **arguments)

    def has_instances(count: int) -> bool:
        app, tasks = call("drover.show_app", APP).app, call("marathon.get_app_tasks", APP).tasks
        return (app.state.value, app.up, [task.state for task in tasks]) == ("healthy", count, ["TASK_RUNNING"] * count)

    checks = [{"protocol": "COMMAND", "command": {"value": "true"}, "delaySeconds": 0, "intervalSeconds": 1}]
    definition = {"id": APP, "cmd": "sleep 1000", "cpus": 0.05, "mem": 16, "settlingSeconds": 0, "healthChecks": checks}
    created = call("marathon.create_app", body=models.MarathonAppUpdate.from_dict(definition))
    assert (created.id, created.instances) == (APP, 1), created
    try:
        for count in (3, 2):
            call("marathon.put_app", APP, body=models.MarathonAppUpdate(instances=count), force=True)
            wait_for(f"{count} instances run", lambda: has_instances(count))
            print(f"ok: the generated client has scaled the app to {count}")
        applied = call("drover.apply", body=models.ApplyRequest.from_dict({"apps": [definition], "dryRun": True}))
        assert applied.apps[0].after.instances == 2, applied
        rejected = call("marathon.put_app", APP, body=models.MarathonAppUpdate(instances=-1))
        assert [detail.path for detail in rejected.details] == ["/instances"], rejected
        check_reads(document, call("marathon.get_app_tasks", APP).tasks[0])
    finally:
        call("marathon.delete_app", APP)


def main() -> None:
    text = get("/drover/v1/openapi.json")
    document = closed(json.loads(text))
    check_examples(document)
    with tempfile.TemporaryDirectory() as directory:
        pathlib.Path(directory, "openapi.json").write_bytes(text)
        # The generator cannot decode streams of lines, and does not know archives.
        overrides = {"application/x-ndjson": "text/plain", "application/x-tar": "application/octet-stream"}
        config = {"post_hooks": [], "content_type_overrides": overrides}
        pathlib.Path(directory, "config.json").write_text(json.dumps(config))
        generate = ["generate", "--path", "openapi.json", "--config", "config.json", "--meta", "none", "--fail-on-warning"]
        subprocess.run([sys.executable, "-m", "openapi_python_client", *generate], cwd=directory, check=True)
        sys.path.insert(0, directory)
        scale(document)


if __name__ == "__main__":
    main()
