"""Tests pymesos 0.3.15 with a running cluster: the life of a framework with an executor, from its subscription to its teardown, while an
operator watches it.

The client ends the process if a response or an event has another format than those of Mesos, or if the master closes its idle connection.
It only supports JSON, so `mesos_protobuf.py` tests protobuf.

    pip install pymesos==0.3.15
    python tests/clients/mesos_python.py http://127.0.0.1:7070 [TOKEN_FILE]

The token needs the role `deployer` with the path `/`. It is the password for HTTP Basic, because the client supports nothing else.

Needs at least one agent. Takes about a minute, half of it for an idle connection. The test only uses frameworks of its own, and removes
them at the end. If `KILL_MASTER` is set, the test also runs this shell command, which must kill the leader.
"""

import io
import json
import logging
import os
import pathlib
import subprocess
import sys
import time
import zipfile
from base64 import b64encode
from urllib.parse import urlsplit

import addict
import http_parser
import pymesos
import requests
import six

NAME = "client-test"
TIMEOUT = 60

# What the tasks run, by their last state.
COMMANDS = {"TASK_FINISHED": "exit 0", "TASK_FAILED": "exit 3", "TASK_RUNNING": "echo 42 > result; echo started; exec sleep 600"}

# The order in which a task can have its states. An agent reports the newest one, so a short task may skip some.
ORDER = ["TASK_STARTING", "TASK_RUNNING", "TASK_FINISHED", "TASK_FAILED", "TASK_KILLED"]

# Longer than masters wait for the next request of other clients (`head_timeout`), and longer than for an acknowledgement.
IDLE = 32


def wait_for(what, condition):
    """Returns the first truthy value of `condition`."""
    end = time.monotonic() + TIMEOUT
    while time.monotonic() < end:
        value = condition()
        if value:
            return value
        time.sleep(0.1)
    raise AssertionError(f"{what}: not within {TIMEOUT} s")


def basic(login):
    """The header of HTTP Basic."""
    return "Basic " + b64encode(":".join(login.values()).encode()).decode()


def resources(**amounts):
    """The resources of a task or an executor."""
    return [{"name": name, "type": "SCALAR", "scalar": {"value": value}} for name, value in amounts.items()]


def command_task(offer, task, command, cpus=0.05):
    """The description of a task that runs a command."""
    return {
        "task_id": {"value": task},
        "name": task,
        "agent_id": offer.agent_id,
        "command": {"value": command},
        "resources": resources(cpus=cpus, mem=32),
    }


def amount(offer, resource):
    return sum(each.scalar.value for each in offer.resources if each.name == resource)


class Framework(pymesos.Scheduler):
    """Records the events of a subscription. The driver passes them in a thread of its own."""

    def __init__(self, master, login, framework_id=None):
        # Like most frameworks, it has the account of whoever starts it. The nodes do not allow this one.
        info = {"user": "root", "name": NAME, "failover_timeout": TIMEOUT}
        if login:
            info["principal"] = login["principal"]
        if framework_id:
            info["id"] = {"value": framework_id}
        self.is_subscribed = False
        self.offers = {}
        # When each agent was offered last.
        self.offered_at = {}
        self.updates = []
        self.error_message = None
        # The messages of executors, and the executors that have terminated.
        self.messages, self.terminated = [], []
        self.driver = pymesos.MesosSchedulerDriver(self, info, master, use_addict=True, **login)
        self.driver.start()

    @property
    def id(self):
        return self.driver.framework_id

    def registered(self, driver, framework_id, master_info):
        self.is_subscribed = True

    def reregistered(self, driver, master_info):
        self.is_subscribed = True

    def resourceOffers(self, driver, offers):
        for offer in offers:
            self.offered_at[offer.agent_id.value] = time.monotonic()
            self.offers[offer.id.value] = offer

    def offerRescinded(self, driver, offer_id):
        self.offers.pop(offer_id.value, None)

    def statusUpdate(self, driver, status):
        self.updates.append(status)

    def frameworkMessage(self, driver, executor_id, agent_id, message):
        self.messages.append((executor_id.value, pymesos.decode_data(message)))

    def executorLost(self, driver, executor_id, agent_id, status):
        self.terminated.append(executor_id.value)

    def error(self, driver, message):
        self.error_message = message
        # Otherwise the driver would subscribe again.
        driver.stop(failover=True)

    def wait_for_offers(self, count):
        """Waits until there is an offer for each node."""
        return wait_for(f"{count} nodes are offered", lambda: len(self.offers) == count and list(self.offers.values()))

    def launch(self, offer, commands, cpus=0.05):
        """Launches a task for each command. The keys are the ids of the tasks."""
        tasks = [command_task(offer, task, command, cpus) for task, command in commands.items()]
        self.offers.pop(offer.id.value, None)
        self.driver.launchTasks(offer.id, tasks)

    def decline_all(self, seconds):
        """Declines all offers, and returns them. They are not offered again for `seconds`."""
        offers = list(self.offers.values())
        for offer in offers:
            self.offers.pop(offer.id.value, None)
        self.driver.declineOffer([offer.id for offer in offers], {"refuse_seconds": seconds})
        return offers

    def updates_of(self, task):
        return [status for status in self.updates if status.task_id.value == task]

    def wait_for_state(self, task, state):
        """Waits until the last update of a task has this state, and returns the update."""

        def last():
            return next((status for status in self.updates_of(task)[-1:] if status.state == state), None)

        try:
            return wait_for(f"{task} has an update with {state}", last)
        except AssertionError as error:
            raise AssertionError(f"{error}; its updates: {self.updates_of(task)}") from None


class Observer(pymesos.OperatorMaster):
    """Records what an operator sees of all frameworks."""

    def __init__(self):
        self.added, self.removed = set(), set()
        # The last state of each task.
        self.states = {}

    def frameworkAdded(self, framework):
        self.added.add(framework.framework_info.id.value)

    def frameworkRemoved(self, framework_info):
        self.removed.add(framework_info.id.value)

    def taskAdded(self, task):
        self.states[task.task_id.value] = task.state

    def taskUpdated(self, event):
        self.states[event.status.task_id.value] = event.state


class Operator(pymesos.MesosOperatorMasterDriver):
    """The client for operators, which cannot log in by itself."""

    def __init__(self, master, login):
        self.headers = {"Authorization": basic(login)} if login else {}
        self.seen = Observer()
        super().__init__(master, self.seen, use_addict=True)
        self.start()
        wait_for("the operator is subscribed", lambda: self.connected)

    def _send(self, body):
        return super()._send(body, headers=dict(self.headers))

    def gen_request(self):
        head, body = super().gen_request().split(b"\r\n\r\n", 1)
        headers = [f"{name}: {value}".encode() for name, value in self.headers.items()]
        return b"\r\n".join([head, *headers, b"", body])


class Cluster:
    """drover's own API."""

    def __init__(self, address, login):
        self.address = address
        self.auth = tuple(login.values()) or None

    def get(self, path):
        response = requests.get(f"{self.address}/drover/v1/{path}", auth=self.auth, timeout=TIMEOUT)
        response.raise_for_status()
        return response.json()

    def count_nodes(self):
        return sum(node["state"] == "up" for node in self.get("nodes")["nodes"])

    def count_unacknowledged(self, framework_id):
        """Number of status updates that a framework has not acknowledged."""
        frameworks = self.get("frameworks")["frameworks"]
        return next(framework["unacknowledged"] for framework in frameworks if framework["id"] == framework_id)

    def invocations(self, framework_id):
        """The running tasks of a framework, each with the id of its unit's start."""
        tasks = [task for task in self.get("tasks")["tasks"] if task.get("framework") == framework_id]
        return {task["frameworkTask"]: task.get("invocationId") for task in tasks if task["state"] == "running"}


def check_tasks(framework, cluster):
    """Launches twenty tasks on all nodes. Returns the ids of those that continue to run."""
    offers = framework.wait_for_offers(cluster.count_nodes())
    assert all(amount(offer, "cpus") >= 1 and amount(offer, "mem") >= 640 for offer in offers), offers
    assert all(offer.hostname and offer.framework_id.value == framework.id for offer in offers), offers
    expected = {f"task-{number}": ["TASK_FINISHED", "TASK_FAILED", "TASK_RUNNING", "TASK_RUNNING"][number % 4] for number in range(20)}
    for number, offer in enumerate(offers):
        framework.launch(offer, {task: COMMANDS[expected[task]] for task in list(expected)[number :: len(offers)]})

    for task, state in expected.items():
        framework.wait_for_state(task, state)
        updates = framework.updates_of(task)
        states = [ORDER.index(status.state) for status in updates]
        assert states == sorted(set(states)), updates
        assert all(status.uuid and status.agent_id and status.timestamp for status in updates), updates
        assert all(status.executor_id.value == task and status.container_status.network_infos for status in updates), updates
    running = {task for task, state in expected.items() if state == "TASK_RUNNING"}
    wait_for("the API shows its running tasks", lambda: set(cluster.invocations(framework.id)) == running)
    return running


def check_operator(operator, framework, running):
    """Tests what an operator sees of the framework, and that a deployer can change nothing with this API."""
    state = operator.getState()["get_state"]
    tasks = [task for task in state["get_tasks"]["tasks"] if task["framework_id"]["value"] == framework.id]
    assert {task["task_id"]["value"]: task["state"] for task in tasks} == dict.fromkeys(running, "TASK_RUNNING"), tasks
    agents = {agent["agent_info"]["id"]["value"] for agent in state["get_agents"]["agents"]}
    assert {task["agent_id"]["value"] for task in tasks} <= agents, agents
    assert framework.id in {each["framework_info"]["id"]["value"] for each in state["get_frameworks"]["frameworks"]}, state

    last_states = {task: framework.updates_of(task)[-1].state for task in {status.task_id.value for status in framework.updates}}
    wait_for("it is told of the framework", lambda: framework.id in operator.seen.added)
    wait_for("it is told of all tasks", lambda: last_states.items() <= operator.seen.states.items())

    for subject in "Health Flags Version LoggingLevel Agents Frameworks Executors Tasks Roles Weights Master Quota".split():
        response = getattr(operator, f"get{subject}")()
        assert response["type"].lower() in response, response
    assert operator.getMetrics(10**9)["get_metrics"]["metrics"]
    if operator.headers:
        try:
            operator.updateWeights([{"role": NAME, "weight": 2}])
        except RuntimeError as error:
            assert "code=403" in str(error), error
        else:
            raise AssertionError("a deployer has changed a weight")


def check_files(operator, framework, cluster, running):
    """Tests that the output of a task and its usage are found by the ids that its framework knows."""
    task = min(running)
    sandbox = f"/frameworks/{framework.id}/executors/{task}/runs/latest"

    def read(name):
        return pymesos.decode_data(operator.readFile(f"{sandbox}/{name}", offset=0, length=100)["read_file"]["data"])

    wait_for("stdout has the output", lambda: read("stdout") == b"started\n")
    assert read("result") == b"42\n"
    infos = operator.listFiles(sandbox)["list_files"]["file_infos"]
    assert [info["path"] for info in infos] == [f"{sandbox}/{name}" for name in ("result", "stderr", "stdout")], infos

    def measured():
        agent = {"slave_id": framework.updates_of(task)[-1].agent_id.value}
        response = requests.get(f"{cluster.address}/monitor/statistics", params=agent, auth=cluster.auth, timeout=TIMEOUT)
        response.raise_for_status()
        return [each["statistics"] for each in response.json() if (each["framework_id"], each["executor_id"]) == (framework.id, task)]

    statistics = wait_for("its usage is measured", measured)[0]
    assert statistics["cpus_limit"] == 0.05 and "cpus_user_time_secs" in statistics, statistics


def check_reconciliation(framework, running, cluster):
    # Until then, the states of terminated tasks are sent, too.
    wait_for("all updates are acknowledged", lambda: not cluster.count_unacknowledged(framework.id))

    def reconcile(tasks, expected):
        before = len(framework.updates)
        framework.driver.reconcileTasks([{"task_id": {"value": task}} for task in tasks])
        wait_for("the master sends the states", lambda: len(framework.updates) >= before + len(expected))
        updates = framework.updates[before:]
        assert {status.task_id.value: status.state for status in updates} == expected, updates
        # These updates need no acknowledgement.
        assert all(status.reason == "REASON_RECONCILIATION" and "uuid" not in status for status in updates), updates

    one = min(running)
    reconcile([one, "unknown"], {one: "TASK_RUNNING", "unknown": "TASK_LOST"})
    reconcile([], dict.fromkeys(running, "TASK_RUNNING"))


def check_kill(framework, running):
    task = running.pop()
    framework.driver.killTask({"value": task})
    framework.wait_for_state(task, "TASK_KILLED")
    framework.driver.killTask({"value": "never-launched"})
    framework.wait_for_state("never-launched", "TASK_LOST")


def check_offers(framework, cluster):
    """Tests invalid launches, `SUPPRESS` and `REVIVE`, a call after a long pause, and filters."""
    framework.driver.reviveOffers()
    offer = wait_for("there is an offer", lambda: list(framework.offers.values()))[0]
    framework.driver.suppressOffers()
    framework.launch(offer, {"too-large": "true"}, cpus=100_000)
    assert framework.wait_for_state("too-large", "TASK_ERROR").reason == "REASON_TASK_INVALID"
    framework.launch(offer, {"too-late": "true"})
    assert framework.wait_for_state("too-late", "TASK_LOST").reason == "REASON_INVALID_OFFERS"

    # These updates came after all offers that were made before `SUPPRESS`.
    framework.decline_all(seconds=0)
    updates = list(framework.updates)
    time.sleep(IDLE)
    assert not framework.offers, "a framework that has suppressed offers got one"
    assert framework.updates == updates, f"acknowledged updates were sent again: {framework.updates[len(updates) :]}"

    framework.driver.reviveOffers()
    framework.wait_for_offers(cluster.count_nodes())
    seconds = 3
    declined_at = time.monotonic()
    for declined in framework.decline_all(seconds):
        agent = declined.agent_id.value
        after = wait_for("it is offered again", lambda agent=agent: max(framework.offered_at[agent] - declined_at, 0))
        assert after >= seconds, f"{agent} was offered again after {after} s"


def check_failover(framework, running, cluster, subscribe):
    """Subscribes again with the same id, as another scheduler of the framework would. Returns the new subscription."""
    framework.driver.implicit_acknowledgements = False
    killed = running.pop()
    framework.driver.killTask({"value": killed})
    unacknowledged = framework.wait_for_state(killed, "TASK_KILLED")
    before = cluster.invocations(framework.id)
    assert set(before) == running, before

    second = subscribe(framework.id)
    wait_for("the second scheduler is subscribed", lambda: second.is_subscribed)
    wait_for("the first gets an error", lambda: framework.error_message)
    assert framework.error_message == "Framework failed over", framework.error_message
    framework.driver.join()
    assert second.id == framework.id
    assert second.wait_for_state(killed, "TASK_KILLED").uuid == unacknowledged.uuid, "it is another update"
    wait_for("the second scheduler gets offers", lambda: second.offers)
    check_reconciliation(second, running, cluster)
    assert cluster.invocations(second.id) == before, "the tasks have restarted"
    return second


def command_of_executor():
    """A command that runs `mesos_executor.py` with pymesos on a node that has neither."""
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", zipfile.ZIP_DEFLATED) as archive:
        archive.write(pathlib.Path(__file__).with_name("mesos_executor.py"), "__main__.py")
        archive.write(six.__file__, "six.py")
        for package in (addict, http_parser, pymesos):
            for file in pathlib.Path(package.__file__).parent.glob("*.py"):
                archive.write(file, f"{package.__name__}/{file.name}")
    return f"echo {b64encode(packed.getvalue()).decode()} | base64 -d > executor.zip && exec python3 executor.zip"


def check_executor(framework):
    """Tests tasks in an executor, and messages in both directions."""
    offer = wait_for("there is an offer", lambda: list(framework.offers.values()))[0]
    executor_id = {"value": "echo"}
    executor = {"executor_id": executor_id, "command": {"value": command_of_executor()}, "resources": resources(cpus=0.05, mem=64)}
    names = ["in-executor-1", "in-executor-2"]
    tasks = [
        {
            "task_id": {"value": name},
            "name": name,
            "agent_id": offer.agent_id,
            "executor": executor,
            "data": pymesos.encode_data(name.encode()),
            "resources": resources(cpus=0.05, mem=32),
        }
        for name in names
    ]
    framework.offers.pop(offer.id.value, None)
    framework.driver.launchTasks(offer.id, tasks)
    for name in names:
        status = framework.wait_for_state(name, "TASK_RUNNING")
        assert status.executor_id.value == "echo" and pymesos.decode_data(status.data) == name.upper().encode(), status
        assert status.labels.labels == [{"key": "state", "value": "TASK_RUNNING"}], status

    def send(message):
        framework.driver.sendFrameworkMessage(executor_id, offer.agent_id, pymesos.encode_data(message))

    send(b"hello")
    wait_for("the executor answers", lambda: framework.messages == [("echo", b"hello")])
    send(f"finish {names[0]}".encode())
    assert pymesos.decode_data(framework.wait_for_state(names[0], "TASK_FINISHED").data) == b"done"
    framework.driver.killTask({"value": names[1]})
    framework.wait_for_state(names[1], "TASK_KILLED")
    offer = wait_for(
        "an offer names the executor",
        lambda: next((each for each in framework.offers.values() if each.executor_ids == [executor_id]), None),
    )
    # Another task has another user, so it cannot act for the executor.
    call = json.dumps({"type": "HEARTBEAT", "framework_id": {"value": framework.id}, "executor_id": executor_id})
    curl = f"curl -s -o /dev/null -w '%{{http_code}}' -H 'Content-Type: application/json' -d '{call}'"
    framework.launch(offer, {"impostor": f'test "$({curl} http://127.0.0.1:7073/api/v1/executor)" = 403'})
    framework.wait_for_state("impostor", "TASK_FINISHED")
    # The client has no method for this call.
    shutdown = {"executor_id": executor_id, "agent_id": offer.agent_id}
    framework.driver._send({"type": "SHUTDOWN", "framework_id": {"value": framework.id}, "shutdown": shutdown})
    wait_for("the executor has terminated", lambda: framework.terminated == ["echo"])


def check_groups(framework, cluster):
    """Tests that a failure and a kill affect the other tasks of a group, and that a success does not."""

    def large_offers():
        return [each for each in list(framework.offers.values()) if amount(each, "cpus") >= 0.4 and amount(each, "mem") >= 256]

    offer = wait_for("there is a large offer", large_offers)[0]

    def group(executor, commands):
        tasks = [command_task(offer, task, command) for task, command in commands.items()]
        executor = {"type": "DEFAULT", "executor_id": {"value": executor}, "resources": resources(cpus=0.1, mem=32, disk=10)}
        return {"type": "LAUNCH_GROUP", "launch_group": {"executor": executor, "task_group": {"tasks": tasks}}}

    forever = COMMANDS["TASK_RUNNING"]
    operations = [
        group("pod-1", {"setup": "exit 0", "server": forever, "sidecar": forever}),
        group("pod-2", {"failing": "exit 3", "beside-failing": forever}),
        group("pod-3", {"shut-down": forever}),
        group("pod-4", {"invalid": " ", "beside-invalid": forever}),
    ]
    framework.offers.pop(offer.id.value, None)
    framework.driver.acceptOffers([offer.id], operations)
    for task in ("invalid", "beside-invalid"):
        assert framework.wait_for_state(task, "TASK_ERROR").reason == "REASON_TASK_GROUP_INVALID"
    framework.wait_for_state("failing", "TASK_FAILED")
    framework.wait_for_state("beside-failing", "TASK_KILLED")
    assert framework.wait_for_state("setup", "TASK_FINISHED").executor_id.value == "pod-1"
    wait_for("the others continue", lambda: {"server", "sidecar", "shut-down"} <= set(cluster.invocations(framework.id)))
    shutdown = {"executor_id": {"value": "pod-3"}, "agent_id": offer.agent_id}
    framework.driver._send({"type": "SHUTDOWN", "framework_id": {"value": framework.id}, "shutdown": shutdown})
    framework.wait_for_state("shut-down", "TASK_KILLED")
    assert {"server", "sidecar"} <= set(cluster.invocations(framework.id))
    framework.driver.killTask({"value": "server"})
    for task in ("server", "sidecar"):
        framework.wait_for_state(task, "TASK_KILLED")


def check_master_killed(cluster, subscribe, command):
    """Tests that the client subscribes again by itself after `command` has killed the master, and that it loses nothing."""
    framework = subscribe()
    offer = framework.wait_for_offers(cluster.count_nodes())[0]
    framework.launch(offer, dict.fromkeys(["stays", "killed"], COMMANDS["TASK_RUNNING"]))
    for task in ("stays", "killed"):
        framework.wait_for_state(task, "TASK_RUNNING")
    wait_for("it has acknowledged both", lambda: cluster.count_unacknowledged(framework.id) == 0)
    framework.driver.implicit_acknowledgements = False
    framework.driver.killTask({"value": "killed"})
    unacknowledged = framework.wait_for_state("killed", "TASK_KILLED")
    framework_id, before = framework.id, cluster.invocations(framework.id)

    framework.is_subscribed = False
    framework.offers.clear()
    # The client tries again without a pause, and would log each attempt.
    logging.getLogger("pymesos.process").disabled = True
    subprocess.run(command, shell=True, check=True)
    wait_for("it has subscribed again", lambda: framework.is_subscribed)
    framework.updates.clear()
    assert framework.id == framework_id
    assert framework.wait_for_state("killed", "TASK_KILLED").uuid == unacknowledged.uuid, "it is another update"
    wait_for("it gets offers", lambda: framework.offers)
    assert list(before) == ["stays"] and cluster.invocations(framework_id) == before, "the task has restarted"
    check_teardown(framework, cluster, subscribe)


def check_teardown(framework, cluster, subscribe):
    framework_id = framework.id
    framework.driver.stop()
    framework.driver.join()
    wait_for("its tasks are killed", lambda: not cluster.invocations(framework_id))
    removed = subscribe(framework_id)
    assert wait_for("it cannot subscribe again", lambda: removed.error_message) == "Framework has been removed", removed.error_message
    removed.driver.join()


def main(address, token_file=None):
    master = urlsplit(address).netloc
    login = {}
    if token_file:
        response = requests.post(f"{address}/api/v1/scheduler", json={"type": "SUBSCRIBE"}, timeout=TIMEOUT)
        assert response.status_code == 401 and response.headers["WWW-Authenticate"].startswith("Basic "), response
        login = {"principal": "any", "secret": pathlib.Path(token_file).read_text().strip()}
        # A framework may only name the principal of its token.
        login["principal"] = Cluster(address, login).get("whoami")["name"]
    cluster = Cluster(address, login)

    def subscribe(framework_id=None):
        return Framework(master, login, framework_id)

    operator = Operator(master, login)
    framework = subscribe()
    wait_for("it is subscribed", lambda: framework.is_subscribed)
    running = check_tasks(framework, cluster)
    check_operator(operator, framework, running)
    check_files(operator, framework, cluster, running)
    check_reconciliation(framework, running, cluster)
    check_kill(framework, running)
    check_offers(framework, cluster)
    second = check_failover(framework, running, cluster, subscribe)
    check_executor(second)
    check_groups(second, cluster)
    check_teardown(second, cluster, subscribe)
    wait_for("the operator is told of the teardown", lambda: framework.id in operator.seen.removed)
    assert operator.getHealth()["get_health"]["healthy"], "its connection was idle meanwhile"
    operator.stop()
    operator.join()
    if command := os.environ.get("KILL_MASTER"):
        check_master_killed(cluster, subscribe, command)
    print(f"pymesos: {len(framework.updates) + len(second.updates)} status updates, all are valid")


if __name__ == "__main__":
    main(*(sys.argv[1:] or ["http://127.0.0.1:7070"]))
