"""Tests all calls of chronos-python 1.2.1 with a running cluster.

    pip install chronos-python==1.2.1
    python tests/clients/chronos_python.py http://127.0.0.1:7070 [TOKEN_FILE]

The token needs the role `deployer` with the path `/`. It is the password for HTTP Basic.

The test only uses jobs whose names start with `client-test-`, and removes all of them at the end. It kills the runs of all jobs.
"""

import json
import pathlib
import sys
import time
import urllib.request
from urllib.parse import urlsplit

import chronos

PREFIX = "client-test-"
TIMEOUT = 60


def wait_for(what, condition):
    """Returns the first truthy value of `condition`."""
    end = time.monotonic() + TIMEOUT
    while time.monotonic() < end:
        value = condition()
        if value:
            return value
        time.sleep(0.1)
    raise AssertionError(f"{what}: not within {TIMEOUT} s")


def job(name, **more):
    return {
        "name": PREFIX + name,
        "command": "true",
        "owner": "",
        "disabled": False,
        "schedule": "R0/2014-01-01T00:00:00Z/PT60M",
        "cpus": 0.1,
        "mem": 32,
        **more,
    }


def child(name, *parents):
    definition = job(name, parents=[PREFIX + parent for parent in parents])
    del definition["schedule"]
    return definition


def names(client):
    return sorted(each["name"] for each in client.list() if each["name"].startswith(PREFIX))


def is_rejected(call):
    try:
        call()
    except (chronos.ChronosAPIError, chronos.MissingFieldError, chronos.OneOfViolationError):
        return True
    return False


def check_async(address, login):
    """The library has no calls for the callback, the progress and `task/all`."""

    def send(method, path, body=None):
        headers = {"Authorization": f"Bearer {login['password']}"} if login else {}
        data = json.dumps(body).encode() if body else None
        with urllib.request.urlopen(urllib.request.Request(f"{address}/scheduler/{path}", data, headers, method=method)) as reply:
            assert reply.status == 204, (path, reply.status)

    def runs():
        return client.job_stat(name)["taskStatHistory"]

    def start():
        client.run(name)
        return wait_for("the run is launched", lambda: runs()[0]["status"] == "Running" and runs()[0]["taskId"])

    name = PREFIX + "async"
    client = chronos.connect([urlsplit(address).netloc], scheduler_api_version=None, **login)
    client.add(job("async", retries=0, dataProcessingJobType=True, **{"async": True}))
    for code, status in ((0, "Success"), (3, "Fail")):
        task = start()
        for _ in range(2):
            send("POST", f"job/{name}/task/{task}/progress", {"numAdditionalElementsProcessed": 5})
        send("PUT", f"task/{task}", {"statusCode": code})
        wait_for("the callback decides the result", lambda status=status: runs()[0]["status"] == status)
        assert runs()[0]["numElementsProcessed"] == 10, runs()
    start()
    send("DELETE", "task/all")
    wait_for("the run is killed", lambda: runs()[0]["status"] == "Fail")
    assert client.job_stat(name)["histogram"]["count"] == 1
    metrics = chronos.connect([urlsplit(address).netloc], extra_headers={"Accept": "application/json"}, **login).metrics()
    assert metrics["counters"][f"jobs.run.failure.{name}"] == {"count": 1}, metrics
    client.delete(name)


def main(address, token_file=None):
    login = {}
    if token_file:
        login = {"username": "chronos-python", "password": pathlib.Path(token_file).read_text().strip()}
        try:
            chronos.connect([urlsplit(address).netloc], username="chronos-python", password="wrong").list()
            raise AssertionError("a wrong password was accepted")
        except chronos.ChronosAPIError:
            # The client treats the response 401 as a server that does not work.
            pass
    client = chronos.connect([urlsplit(address).netloc], **login)
    for name in names(client):
        client.delete(name)

    client.add(job("a"))
    client.add(child("b", "a"))
    assert names(client) == [PREFIX + "a", PREFIX + "b"]
    found = client.search(name=PREFIX + "a")
    assert [each["name"] for each in found] == [PREFIX + "a"], found
    listed = {each["name"]: each for each in client.list()}
    assert listed[PREFIX + "b"]["parents"] == [PREFIX + "a"]
    assert "schedule" not in listed[PREFIX + "b"]

    client.update(job("a", description="changed"))
    listed = {each["name"]: each for each in client.list()}
    assert listed[PREFIX + "a"]["description"] == "changed"

    assert client.job_stat(PREFIX + "a")["histogram"]["count"] == 0
    graph = client.scheduler_graph()
    assert f"link,{PREFIX}a,{PREFIX}b" in graph, graph
    for stat in ("99th", "98th", "95th", "75th", "median", "mean"):
        times = getattr(client, f"scheduler_stat_{stat}")()
        assert {"jobNameLabel": PREFIX + "a", "time": 0.0} in times, (stat, times)

    client.run(PREFIX + "a")
    wait_for("the run succeeds", lambda: {each["name"]: each for each in client.list()}[PREFIX + "a"]["successCount"] == 1)
    wait_for("its dependent job runs", lambda: {each["name"]: each for each in client.list()}[PREFIX + "b"]["successCount"] == 1)

    client.update(job("a", command="sleep 600"))
    client.run(PREFIX + "a")
    client.delete_tasks(PREFIX + "a")

    assert is_rejected(lambda: client.add({**job("x"), "name": PREFIX + "has spaces"}))
    assert is_rejected(lambda: client.add(job("x", schedule="whenever")))
    assert is_rejected(lambda: client.add(child("x", "x")))
    assert is_rejected(lambda: client.run(PREFIX + "unknown"))
    assert names(client) == [PREFIX + "a", PREFIX + "b"], "a rejected request must not create a job"

    check_async(address, login)

    client.delete(PREFIX + "b")
    client.delete(PREFIX + "a")
    assert names(client) == []
    print("chronos-python: every call works")


if __name__ == "__main__":
    main(*sys.argv[1:])
