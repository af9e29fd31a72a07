"""Tests a framework and its executor that use protobuf, with a running cluster: a command, a task and a group in the executor, messages,
and teardown. An operator watches it, also in protobuf.

pymesos only supports JSON, so this client uses the field numbers of Mesos directly. `daemon/droverd/tests/daemon/frameworks.rs` tests failover and
reconciliation in protobuf, which need no real node.

    python tests/clients/mesos_protobuf.py http://127.0.0.1:7070 [TOKEN_FILE]

The token needs the role `deployer` with the path `/`. The framework sends this file to a node, where it is the executor.
"""

import http.client
import os
import pathlib
import struct
import sys
import time
from base64 import b64encode
from urllib.parse import urlsplit

TIMEOUT = 60

TASK_RUNNING, TASK_FINISHED, TASK_KILLED = 1, 2, 4


def varint(value):
    return bytes([value]) if value < 128 else bytes([value & 127 | 128]) + varint(value >> 7)


def field(number, value):
    """Encodes a field with a number, a text, bytes or an encoded message."""
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    if isinstance(value, float):
        return varint(number << 3 | 1) + struct.pack("<d", value)
    value = value.encode() if isinstance(value, str) else value
    return varint(number << 3 | 2) + varint(len(value)) + value


def decoded(message):
    """The fields of a message by their numbers; of a repeated field, the last value."""
    return dict(fields_of(message))


def repeated(message, number):
    """The messages in a repeated field, decoded."""
    return [decoded(value) for known, value in fields_of(message) if known == number]


def fields_of(message):
    """The numbers and the values of the fields of a message. Only varints become numbers."""
    at = 0

    def read_varint():
        nonlocal at
        byte = message[at]
        at += 1
        return byte if byte < 128 else byte & 127 | read_varint() << 7

    while at < len(message):
        number, wire_type = divmod(read_varint(), 8)
        if wire_type == 0:
            yield number, read_varint()
        else:
            length = {1: 8, 5: 4}.get(wire_type) or read_varint()
            yield number, message[at : at + length]
            at += length


class Subscription:
    """A subscription of a scheduler, an executor or an operator."""

    def __init__(self, address, path, call, headers):
        self.address, self.path = address, path
        self.headers = {"Content-Type": "application/x-protobuf", "Accept": "application/x-protobuf", **headers}
        self.stream = self.send(call, status=200)
        assert self.stream.headers["Content-Type"] == "application/x-protobuf", self.stream.headers

    def send(self, call, status=202):
        connection = http.client.HTTPConnection(self.address, timeout=TIMEOUT)
        connection.request("POST", self.path, call, self.headers)
        response = connection.getresponse()
        assert response.status == status, (response.status, response.read())
        return response

    def event(self):
        return decoded(self.stream.read(int(self.stream.readline())))


def run_executor():
    """Reports the data of a task in capitals, or that of its whole group, and sends messages back."""
    ids = field(1, field(1, os.environ["MESOS_EXECUTOR_ID"])) + field(2, field(1, os.environ["MESOS_FRAMEWORK_ID"]))
    agent = Subscription(os.environ["MESOS_AGENT_ENDPOINT"], "/api/v1/executor", ids + field(3, 1) + field(4, b""), {})

    def report(task_id, state, data):
        status = field(1, task_id) + field(2, state) + field(3, data) + field(9, 2) + field(11, os.urandom(16))
        agent.send(ids + field(3, 2) + field(5, field(1, status)))

    while (event := agent.event())[1] != 7:  # SHUTDOWN
        if event[1] == 2:  # LAUNCH
            task = decoded(decoded(event[4])[1])
            report(task[2], TASK_RUNNING, task[6].upper())
        elif event[1] == 8:  # LAUNCH_GROUP
            tasks = repeated(decoded(event[8])[1], 1)
            for task in tasks:
                report(task[2], TASK_FINISHED, b" ".join(member[6] for member in tasks))
        elif event[1] == 3:  # KILL
            report(decoded(event[5])[1], TASK_KILLED, b"")
        elif event[1] == 5:  # MESSAGE
            agent.send(ids + field(3, 3) + field(6, field(2, decoded(event[6])[1])))


class Scheduler:
    def __init__(self, master, headers):
        info = field(1, "root") + field(2, "client-test-protobuf")
        self.master = Subscription(master, "/api/v1/scheduler", field(2, 1) + field(3, field(1, info)), headers)
        self.master.headers["Mesos-Stream-Id"] = self.master.stream.headers["Mesos-Stream-Id"]
        self.id = decoded(self.master.event()[2])[1]
        assert self.master.event() == {1: 8}, "the second event is a heartbeat"
        # The last status of each task, by its encoded id.
        self.statuses = {}

    def call(self, kind, content=b""):
        self.master.send(field(1, self.id) + field(2, kind) + content)

    def event(self, kind, number):
        """Waits for an event of a type, and returns its field with this number. Records and acknowledges status updates."""
        end = time.monotonic() + TIMEOUT
        while time.monotonic() < end:
            event = self.master.event()
            if event[1] == 4:  # UPDATE
                status = decoded(decoded(event[5])[1])
                assert 11 in status, f"the master has rejected a task: {status}"
                self.statuses[status[1]] = status
                self.call(8, field(8, field(1, status[5]) + field(2, status[1]) + field(3, status[11])))  # ACKNOWLEDGE
            if event[1] == kind:
                return decoded(event[number])
        raise AssertionError(f"no event of the type {kind} within {TIMEOUT} s: {self.statuses}")

    def wait_for_state(self, task_id, state):
        while self.statuses.get(task_id, {}).get(2) != state:
            self.event(4, 5)
        return self.statuses[task_id]


def resources(number, **amounts):
    return b"".join(field(number, field(1, name) + field(2, 0) + field(3, field(1, float(value)))) for name, value in amounts.items())


def check_operator(operator, task_id, executor_id):
    """Tests what an operator sees of a task that was launched in an executor after it has subscribed, and is running."""
    assert operator.event()[1] == 1, "the first event is SUBSCRIBED"
    assert operator.event() == {1: 9}, "the second event is a heartbeat"
    is_added = False
    while True:
        event = operator.event()
        is_added |= event[1] == 2 and decoded(decoded(event[3])[1])[2] == task_id  # TASK_ADDED
        if event[1] == 3 and decoded((update := decoded(event[4]))[2])[1] == task_id and update[3] == TASK_RUNNING:  # TASK_UPDATED
            break
    assert is_added
    response = decoded(operator.send(field(1, 13), status=200).read())  # GET_TASKS
    assert [(task[4], task[6]) for task in repeated(response[13], 2) if task[2] == task_id] == [(executor_id, TASK_RUNNING)], response


def main(address, token_file=None):
    headers = {"Authorization": f"Bearer {pathlib.Path(token_file).read_text().strip()}"} if token_file else {}
    operator = Subscription(urlsplit(address).netloc, "/api/v1", field(1, 18), headers)
    scheduler = Scheduler(urlsplit(address).netloc, headers)
    offer = decoded(scheduler.event(2, 3)[1])  # OFFERS
    agent_id, executor_id, command_id, task_id = offer[3], field(1, "echo"), field(1, "command"), field(1, "in-executor")

    def task(task_id, content):
        return field(1, field(1, "task") + field(2, task_id) + field(3, agent_id) + resources(4, cpus=0.05, mem=32) + content)

    program = f"echo {b64encode(pathlib.Path(__file__).read_bytes()).decode()} | base64 -d > run.py && exec python3 run.py executor"
    executor = field(1, executor_id) + resources(5, cpus=0.05, mem=64) + field(7, field(3, program)) + field(15, 2)
    tasks = task(command_id, field(7, field(3, "exit 0"))) + task(task_id, field(5, executor) + field(6, b"data"))
    members = b"".join(task(field(1, name), field(6, name)) for name in ["second", "first"])
    operations = [field(1, 1) + field(2, tasks), field(1, 6) + field(7, field(1, executor) + field(2, members))]  # LAUNCH, LAUNCH_GROUP
    scheduler.call(3, field(4, field(1, offer[1]) + b"".join(field(2, operation) for operation in operations)))  # ACCEPT
    scheduler.wait_for_state(command_id, TASK_FINISHED)
    assert scheduler.wait_for_state(task_id, TASK_RUNNING)[3] == b"DATA", scheduler.statuses
    for name in ["second", "first"]:
        assert scheduler.wait_for_state(field(1, name), TASK_FINISHED)[3] == b"second first", scheduler.statuses
    check_operator(operator, task_id, executor_id)

    scheduler.call(10, field(10, field(1, agent_id) + field(2, executor_id) + field(3, b"hello")))  # MESSAGE
    assert scheduler.event(5, 6) == {1: agent_id, 2: executor_id, 3: b"hello"}
    scheduler.call(6, field(6, field(1, task_id)))  # KILL
    scheduler.wait_for_state(task_id, TASK_KILLED)
    scheduler.call(7, field(7, field(1, executor_id) + field(2, agent_id)))  # SHUTDOWN
    assert scheduler.event(6, 7)[2] == executor_id  # FAILURE
    scheduler.call(2)  # TEARDOWN
    scheduler.master.stream.read()  # Returns when the stream has ended.
    print("protobuf: a framework and its executor have run, and an operator has seen it")


if __name__ == "__main__":
    if sys.argv[1:] == ["executor"]:
        run_executor()
    else:
        main(*(sys.argv[1:] or ["http://127.0.0.1:7070"]))
