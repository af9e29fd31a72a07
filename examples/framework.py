#!/usr/bin/env python3
"""A complete Mesos framework for drover. Runs a command a number of times, somewhere in the cluster.

    examples/framework.py --token-file ci.token --count 10 'echo "hello from $(uname -n)"'

Needs only Python. The token needs the role `deployer` with the resource role `*`. With several masters, repeat --address; any will do.
For https, SSL_CERT_FILE names the certificate of the cluster's authority. docs/reference/frameworks.md describes the API.

With --name, it continues after a restart, also on another machine: the masters know its id and its tasks. framework.toml runs it as an app.
"""

import argparse
import http.client
import itertools
import json
import os
import sys
import time
import uuid
import urllib.error
import urllib.request

# What each task needs: CPUs, and memory in MB.
NEEDED = {"cpus": 0.1, "mem": 32}

# The master sends a heartbeat every 15 s. After this time without any event, the connection is lost.
SILENCE_MAX = 75

# The states in which a task has terminated.
TERMINAL = ("TASK_FINISHED", "TASK_FAILED", "TASK_KILLED", "TASK_ERROR", "TASK_LOST")


class Framework:
    def __init__(self, addresses, token, name, count, command):
        self.addresses = itertools.cycle(addresses)
        self.token = token
        self.name = name
        self.command = command
        # The master chooses the framework's id, and a new stream id for each subscription. All later calls contain both.
        self.id = None
        self.stream_id = None
        # How often the command still has to run to its end, and the tasks that run it now.
        self.remaining = count
        self.launched = set()
        self.failed = 0

    def run(self):
        """Returns when all tasks have terminated."""
        while True:
            self.address = next(self.addresses)
            try:
                return self.follow_events()
            except (OSError, http.client.HTTPException) as problem:
                # The tasks keep running. The framework has `failover_timeout` to subscribe again, at any master.
                reason = problem.read().decode() if isinstance(problem, urllib.error.HTTPError) else problem
                print(f"{self.address}: {reason}. Subscribing again", file=sys.stderr)
                time.sleep(1)

    def find_id(self):
        """The id that an earlier process of this framework had. `None` if there was none, or the masters have removed it."""
        headers = {"Authorization": f"Bearer {self.token}"} if self.token else {}
        request = urllib.request.Request(f"{self.address}/master/frameworks", headers=headers)
        with urllib.request.urlopen(request, timeout=SILENCE_MAX) as response:
            frameworks = json.load(response)["frameworks"]
        return next((framework["id"] for framework in frameworks if framework["name"] == self.name), None)

    def call(self, call_type, **content):
        """Sends a call, and returns the response. The content is in a field with the name of the type."""
        call = {"type": call_type, call_type.lower(): content}
        headers = {"Content-Type": "application/json", "Accept": "application/json"}
        if self.id:
            call["framework_id"] = {"value": self.id}
        if self.stream_id:
            headers["Mesos-Stream-Id"] = self.stream_id
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}"
        request = urllib.request.Request(f"{self.address}/api/v1/scheduler", json.dumps(call).encode(), headers)
        return urllib.request.urlopen(request, timeout=SILENCE_MAX)

    def follow_events(self):
        """Subscribes, and handles events until all tasks have terminated. The response to this call is an endless stream."""
        self.stream_id = None
        if self.name and not self.id:
            self.id = self.find_id()
        info = {"name": self.name or "example", "user": "", "failover_timeout": 600}
        if self.id:
            info["id"] = {"value": self.id}
        # No offers until it knows its tasks.
        stream = self.call("SUBSCRIBE", framework_info=info, suppressed_roles=["*"])
        self.stream_id = stream.headers["Mesos-Stream-Id"]
        # Before each event there is a line with its length in bytes.
        while length := stream.readline():
            event = json.loads(stream.read(int(length)))
            content = event.get(event["type"].lower())
            match event["type"]:
                case "SUBSCRIBED":
                    self.subscribed(content["framework_id"]["value"])
                case "OFFERS":
                    for offer in content["offers"]:
                        self.use(offer)
                case "UPDATE":
                    self.update(content["status"])
                case "ERROR":
                    sys.exit(f"the master has ended the subscription: {content['message']}")
            if not self.remaining:
                # Removes the framework. If it had tasks left, they would be killed.
                return self.call("TEARDOWN").close()
        raise ConnectionError("the master has closed the stream")

    def subscribed(self, framework_id):
        self.id = framework_id
        print(f"subscribed as {framework_id}", flush=True)
        # The master sends the state of each of these tasks, because the previous one may have failed before it launched them. Without any, as
        # after a restart, it sends the state of all tasks of the framework.
        self.call("RECONCILE", tasks=[{"task_id": {"value": task}} for task in self.launched]).close()
        self.call("REVIVE").close()

    def use(self, offer):
        """Launches as many tasks as fit, or declines the offer. It contains the free resources of one agent."""
        offered = {resource["name"]: resource["scalar"]["value"] for resource in offer["resources"] if "scalar" in resource}
        fitting = min(int(offered.get(name, 0) / amount) for name, amount in NEEDED.items())
        # Each launch has an id of its own, also if it repeats a lost one.
        tasks = [f"task-{uuid.uuid4()}" for _ in range(min(fitting, self.remaining - len(self.launched)))]
        if not tasks:
            self.call("DECLINE", offer_ids=[offer["id"]], filters={"refuse_seconds": 5}).close()
            return
        self.launched.update(tasks)
        task_infos = [
            {
                "task_id": {"value": task},
                "name": task,
                "agent_id": offer["agent_id"],
                "command": {"value": self.command},
                "resources": [{"name": name, "type": "SCALAR", "scalar": {"value": amount}} for name, amount in NEEDED.items()],
            }
            for task in tasks
        ]
        self.call("ACCEPT", offer_ids=[offer["id"]], operations=[{"type": "LAUNCH", "launch": {"task_infos": task_infos}}]).close()

    def update(self, status):
        """Handles the new state of a task. The master may send an update more than once."""
        task, state = status["task_id"]["value"], status["state"]
        print(task, state, status.get("message", ""), flush=True)
        if state not in TERMINAL:
            self.launched.add(task)
        elif task in self.launched:
            self.launched.remove(task)
            # A lost task was not launched, or its agent is unreachable. Another one replaces it.
            if state != "TASK_LOST":
                self.remaining -= 1
                self.failed += state != "TASK_FINISHED"
        if "uuid" in status:
            # The master repeats an update until it is acknowledged.
            self.call("ACKNOWLEDGE", agent_id=status["agent_id"], task_id=status["task_id"], uuid=status["uuid"]).close()


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--address", action="append", help="a master's API; default: $DROVER_ADDR, or http://127.0.0.1:7070")
    parser.add_argument("--token-file", type=argparse.FileType(), help="a file with a token for the API")
    parser.add_argument("--name", help="a name that no other framework has; it continues with the id and the tasks of the last one")
    parser.add_argument("--count", type=int, default=1, help="how many times the command runs; default: 1")
    parser.add_argument("command", help="a command line for /bin/sh")
    arguments = parser.parse_args()
    token = arguments.token_file and arguments.token_file.read().strip()
    # drover sets the variable for its tasks.
    addresses = arguments.address or os.environ.get("DROVER_ADDR", "http://127.0.0.1:7070").split(",")
    framework = Framework(addresses, token, arguments.name, arguments.count, arguments.command)
    framework.run()
    sys.exit(1 if framework.failed else 0)
