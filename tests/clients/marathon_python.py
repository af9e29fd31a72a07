"""Tests marathon-python 0.13.0 with a running cluster.

The client converts each response to an object and fails if a key is unknown. So it tests that drover's responses have the format of
Marathon.

    pip install marathon==0.13.0
    python tests/clients/marathon_python.py http://127.0.0.1:7070 [TOKEN_FILE]

The token needs the role `deployer`. It is the password for HTTP Basic, because the client supports nothing else.

Works on a cluster without agents. If there is an agent, tasks are started and killed too. The test only uses apps below /client-test,
and removes all of them at the end. It fails if it has not used every public method of the client.
"""

import collections
import collections.abc
import pathlib
import sys
import threading
import time

# The client uses this name, which Python 3.10 has removed.
collections.Iterable = collections.abc.Iterable

import marathon  # noqa: E402
import requests  # noqa: E402
from marathon.models import MarathonApp, MarathonGroup  # noqa: E402
from marathon.models.app import MarathonUpgradeStrategy  # noqa: E402

GROUP = "/client-test"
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


def rejected(error, status, call):
    try:
        call()
    except error as found:
        assert found.status_code == status, found
        return found
    raise AssertionError(f"expected status {status}")


class Client(marathon.MarathonClient):
    """Records which methods are used."""

    used = set()

    def __getattribute__(self, name):
        Client.used.add(name)
        return super().__getattribute__(name)


class Events:
    """Collects the event stream in the background, through the client's own parser."""

    def __init__(self, address, login):
        self.seen = []
        self.failure = None
        self.attached = threading.Event()
        self.client = Client(address, **login)
        threading.Thread(target=self._read, daemon=True).start()
        assert self.attached.wait(TIMEOUT), "no event_stream_attached"

    def _read(self):
        try:
            for event in self.client.event_stream():
                self.seen.append(event)
                self.attached.set()
        except Exception as error:  # noqa: BLE001 - reported to the main thread
            self.failure = error

    def kinds(self):
        assert self.failure is None, self.failure
        return [event.event_type for event in self.seen]


def deployments(client):
    return [each for each in client.list_deployments() if any(app.startswith(GROUP) for app in each.affected_apps)]


def wait_for_deployments(client):
    """Without an agent, deployments that start instances never complete."""
    wait_for("deployments are complete", lambda: not deployments(client))


def check_definitions(client, has_agent):
    app = MarathonApp(
        id=f"{GROUP}/web",
        cmd="sleep 600",
        cpus=0.1,
        mem=32,
        instances=0,
        env={"A": "1"},
        labels={"tier": "front"},
        constraints=[("hostname", "LIKE", ".*")],
        upgrade_strategy=MarathonUpgradeStrategy(minimum_health_capacity=0.5, maximum_over_capacity=0.5),
        user="root",
        kill_selection="OLDEST_FIRST",
        task_kill_grace_period_seconds=5,
        accepted_resource_roles=["*"],
        dependencies=["../other"],
    )
    created = client.create_app(app.id, app)
    assert created.id == f"{GROUP}/web" and created.instances == 0 and created.tasks_running == 0, created
    wait_for_deployments(client)
    assert client.list_apps(cmd="SLEEP", app_id="client-test", label="tier==front")[0].id == created.id

    shown = client.get_app(created.id, embed_tasks=True, embed_counts=True, embed_deployments=True, embed_readiness=True,
                           embed_last_task_failure=True, embed_failures=True, embed_task_stats=True)
    assert shown.env == {"A": "1"} and shown.dependencies == ["/other"], shown
    assert shown.networks == [{"mode": "host"}] and 10000 <= shown.port_definitions[0].port <= 20000
    assert shown.upgrade_strategy.minimum_health_capacity == 0.5

    # Writing the unmodified definition changes nothing.
    before = client.get_app(created.id).version
    result = client.update_app(created.id, client.get_app(created.id))
    assert result["deploymentId"] and client.get_app(created.id).version == before

    client.update_app(created.id, MarathonApp(env={"B": "2"}))
    wait_for_deployments(client)
    assert client.get_app(created.id).env == {"B": "2"}
    client.update_apps([MarathonApp(id=created.id, labels={"tier": "back"}), MarathonApp(id=f"{GROUP}/db", cmd="x", instances=0)])
    wait_for_deployments(client)
    assert client.get_app(f"{GROUP}/db").cmd == "x"
    assert client.restart_app(created.id)["deploymentId"]
    wait_for_deployments(client)

    versions = client.list_versions(created.id)
    assert len(versions) == 4 and versions == sorted(versions, reverse=True), versions
    first = client.get_version(created.id, versions[-1])
    assert first.env == {"A": "1"}
    assert client.rollback_app(created.id, versions[-1])["deploymentId"]
    wait_for_deployments(client)
    assert client.get_app(created.id).env == {"A": "1"}

    rejected(marathon.exceptions.ConflictError, 409, lambda: client.create_app(app.id, app))
    rejected(marathon.NotFoundError, 404, lambda: client.get_app(f"{GROUP}/none"))
    bad = MarathonApp(cmd="x", instances=-1, cpus=-1)
    error = rejected(marathon.MarathonHttpError, 422, lambda: client.create_app(f"{GROUP}/bad", bad))
    assert {detail["path"] for detail in error.error_details} == {"/instances", "/cpus"}, error.error_details

    groups = client.get_group(GROUP)
    assert {app.id for app in groups.apps} == {f"{GROUP}/db", created.id}
    assert any(group.id == GROUP for group in client.list_groups())
    if not has_agent:
        # Without an agent the instance stays queued, and the deployment locks the app.
        client.scale_app(created.id, instances=1)
        item = wait_for("it is queued", lambda: [item for item in client.list_queue() if item.app.id == created.id])[0]
        assert item.count == 1 and item.delay.overdue and item.app.id == created.id, item
        assert client.list_queue(embed_last_unused_offers=True)
        client.reset_delay(created.id)
        assert client.list_tasks(created.id) == [] and client.kill_tasks(created.id) == []
        error = rejected(marathon.exceptions.ConflictError, 409, lambda: client.scale_app(created.id, instances=2))
        deployment = deployments(client)[0]
        assert deployment.affected_apps == [created.id] and "locked" in error.error_message, error
        back = client.delete_deployment(deployment.id)
        assert back["deploymentId"] != deployment.id
        wait_for_deployments(client)
        assert client.get_app(created.id).instances == 0


def check_groups(client, has_agent):
    name, count = f"{GROUP}/shop", int(has_agent)

    def app(id, release="1"):
        return MarathonApp(id=id, cmd="sleep 600", cpus=0.1, mem=32, instances=count, env={"RELEASE": release})

    def deployed(result):
        assert result["deploymentId"] and result["version"], result
        wait_for_deployments(client)
        apps = [app for group in client.get_group(name).groups for app in group.apps]
        assert all(len(client.list_tasks(app.id)) == app.instances for app in apps)
        return {app.id.removeprefix(name): (app.instances, app.env["RELEASE"]) for app in apps}

    data = MarathonGroup(id="data", apps=[app("db")])
    front = MarathonGroup(id="front", dependencies=["../data"], apps=[app("web")])
    shop = MarathonGroup(id=name, groups=[data, front, MarathonGroup(id="empty")])
    created = client.create_group(shop)
    first = deployed(created)
    assert first == {"/data/db": (count, "1"), "/front/web": (count, "1")}, first
    if has_agent:
        db, web = (client.list_tasks(name + id)[0] for id in first)
        assert db.started_at <= web.staged_at, (db, web)
    shown = client.get_group(name)
    assert [(group.id, group.dependencies) for group in shown.groups] == [
        (f"{name}/data", []), (f"{name}/empty", []), (f"{name}/front", [f"{name}/data"])], shown.groups
    rejected(marathon.exceptions.ConflictError, 409, lambda: client.create_group(shop))

    # Writing the unmodified group changes nothing.
    assert deployed(client.update_group(name, shown)) == first and client.get_group(name).version == created["version"]
    assert deployed(client.scale_group(name, 1.5)) == {id: (2 * count, "1") for id in first}
    smaller = MarathonGroup(groups=[MarathonGroup(id="front", apps=[app("web", "2")])])
    assert deployed(client.update_group(name, smaller)) == {"/front/web": (count, "2")}
    assert deployed(client.rollback_group(name, created["version"])) == first
    assert len(client.get_group(name).groups) == 3

    assert client.delete_group(name)["deploymentId"]
    wait_for_deployments(client)
    rejected(marathon.NotFoundError, 404, lambda: client.get_group(name))
    assert not [task for task in client.list_tasks() if task.app_id.startswith(name)]


def check_server(client, has_token):
    assert "gauges" in client.get_metrics()
    # Marathon 1.5 has removed callbacks.
    rejected(marathon.NotFoundError, 404, client.list_event_subscriptions)
    for call in [client.create_event_subscription, client.delete_event_subscription]:
        rejected(marathon.NotFoundError, 404, lambda call=call: call("http://127.0.0.1:1/"))
    if has_token:
        # Only an administrator may do that.
        rejected(marathon.MarathonHttpError, 403, client.delete_leader)
    else:
        assert client.delete_leader() == {"message": "Leadership abdicated"}


def check_tasks(client):
    name = f"{GROUP}/sleeper"
    client.create_app(name, MarathonApp(cmd="sleep 600", cpus=0.1, mem=32, instances=2))
    wait_for_deployments(client)
    tasks = client.list_tasks(name)
    assert len(tasks) == 2 and all(task.state == "TASK_RUNNING" and len(task.ports) == 1 for task in tasks), tasks
    assert client.get_app(name, embed_tasks=True, embed_task_stats=True).tasks_running == 2

    endpoints = {(endpoint.task_id, endpoint.task_port) for endpoint in client.list_endpoints() if endpoint.app_id == name}
    assert endpoints == {(task.id, task.ports[0]) for task in tasks}, endpoints

    killed = client.kill_task(name, tasks[0].id)
    assert killed.id == tasks[0].id
    wait_for("it is replaced", lambda: {task.id for task in client.list_tasks(name) if task.state == "TASK_RUNNING"}
             - {task.id for task in tasks} and client.get_app(name).tasks_running == 2)
    assert client.kill_given_tasks([tasks[1].id], scale=True)
    wait_for_deployments(client)
    assert client.get_app(name).instances == 1
    assert len(client.list_tasks()) >= 1
    client.scale_app(name, delta=1)
    wait_for_deployments(client)
    assert client.get_app(name).tasks_running == 2
    client.scale_app(name, instances=1)
    wait_for_deployments(client)
    client.kill_tasks(name)
    wait_for("they are replaced", lambda: client.get_app(name).tasks_running == 1)

    failing = f"{GROUP}/failing"
    client.create_app(failing, MarathonApp(cmd="exit 3", cpus=0.1, mem=32, instances=1))
    failure = wait_for("a failure is reported", lambda: client.get_app(failing, embed_last_task_failure=True).last_task_failure)
    assert failure.state == "TASK_FAILED" and failure.task_id, failure
    wait_for("the queue contains the delayed app", lambda: any(item.app.id == failing for item in client.list_queue()))

    def is_reset():
        """The app is not in the queue while its next instance runs."""
        try:
            return client.reset_delay(failing) is None
        except marathon.NotFoundError:
            return False

    wait_for("the delay is reset", is_reset)
    [stuck] = deployments(client)
    assert client.delete_deployment(stuck.id, force=True) == {} and not deployments(client)
    client.delete_app(failing, force=True)


def clean_up(client):
    for app in client.list_apps():
        if app.id.startswith(f"{GROUP}/"):
            client.delete_app(app.id, force=True)
    if any(group.id == GROUP for group in client.list_groups()):
        client.delete_group(GROUP, force=True)
    wait_for("everything is gone", lambda: not [app for app in client.list_apps() if app.id.startswith(GROUP)])
    wait_for_deployments(client)


def check_login(address, login):
    """Requests without a valid token get 401, with the header that browsers and clients expect."""
    error = rejected(marathon.MarathonHttpError, 401, lambda: marathon.MarathonClient(address).list_apps())
    assert error.error_message, error
    wrong = {**login, "password": login["password"][:-1]}
    rejected(marathon.MarathonHttpError, 401, lambda: marathon.MarathonClient(address, **wrong).list_apps())
    response = requests.get(f"{address}/v2/apps", timeout=10)
    assert response.headers["WWW-Authenticate"].startswith("Basic "), response.headers


def main(address, token_file=None):
    login = {}
    if token_file:
        login = {"username": "marathon-python", "password": pathlib.Path(token_file).read_text().strip()}
        check_login(address, login)
    client = Client(address, **login)
    auth = tuple(login.values()) or None
    nodes = requests.get(f"{address}/drover/v1/nodes", auth=auth, timeout=10).json()["nodes"]
    has_agent = any(node["state"] == "up" for node in nodes)
    assert client.ping() == b'"pong"'
    info = client.get_info()
    assert info.name == "marathon" and info.elected and client.get_leader()["leader"] == info.leader
    clean_up(client)
    events = Events(address, login)
    check_definitions(client, has_agent)
    check_groups(client, has_agent)
    if has_agent:
        check_tasks(client)
    clean_up(client)
    for kind in ["api_post_event", "group_change_success", "deployment_info", "deployment_step_success", "deployment_success",
                 "app_terminated_event"] + (["status_update_event", "instance_changed_event"] if has_agent else []):
        wait_for(f"{kind} is in the event stream", lambda kind=kind: kind in events.kinds())
    check_server(client, bool(token_file))
    unused = {name for name in vars(marathon.MarathonClient) if not name.startswith("_")} - Client.used
    assert unused == (set() if has_agent else {"kill_task", "kill_given_tasks", "list_endpoints"}), unused
    print(f"marathon-python {'with tasks' if has_agent else 'without tasks'}: {len(events.seen)} events, all responses are valid")


if __name__ == "__main__":
    main(*(sys.argv[1:] or ["http://127.0.0.1:7070"]))
