"""Runs a drover cluster on this machine, with real systemd nodes in separate namespaces.

usage: ./try                    a demonstration: three masters and three agents run an app with continuous traffic, and a job; a migration
                                fails, a bad canary is rolled back, and the leader and a node lose their power. Then you can use the
                                cluster until you press Ctrl-C
       ./try --once             the same without a user; exits with 0 only if every step succeeded
       ./try up                 starts an empty cluster in the background (--masters N --agents N --systemd 252|257
                                --anonymous none|viewer|admin)
       ./try down               stops it
       ./try status             shows its state
       ./try shell n1 [CMD…]    opens a root shell on a node, or runs one command there
       ./try crash|start|shutdown|reboot|block|unblock n4
                                cuts or restores the power or the network of a node

Every user of this machine can administer this cluster without a token. Real clusters need tokens: docs/operating/security.md.

Needs root, Debian 12 or newer, and cargo. Installs missing packages (apt-get) and builds drover (cargo) first. On NixOS, the flake
contains the same cluster: nix run .#try
"""

import argparse
import http.client
import json
import os
import signal
import socket
import subprocess
import sys
import textwrap
import time

from lab import host, roots, session
from lab.enclosure import STATE, Enclosure, inside_argv, running
from lab.host import LabError, say

LAB = "try"
LOG = host.CACHE / "try.log"

# The host name of the app.
HOST = "web.example"

# How long the app waits before its instances on an unreachable node are replaced, and expunged.
LOST_AFTER = {"inactiveAfterSeconds": 2, "expungeAfterSeconds": 10}

# Longer lines of the client's output are shortened.
WIDTH = 150


class Observer:
    """A process in the network of the machine itself, which checks that the API is reachable from there."""

    def __init__(self, port: int):
        mine, its = socket.socketpair()
        self._pid = os.fork()
        if self._pid == 0:
            # Ignore Ctrl-C. The process exits when its channel is closed.
            signal.signal(signal.SIGINT, signal.SIG_IGN)
            mine.close()
            try:
                while its.recv(1):
                    its.sendall(b"y" if _pong(port) else b"n")
            except OSError:
                # The channel is closed.
                pass
            os._exit(0)
        its.close()
        self._channel = mine

    def sees_the_api(self) -> bool:
        self._channel.sendall(b"?")
        return self._channel.recv(1) == b"y"

    def end(self) -> None:
        self._channel.close()
        os.waitpid(self._pid, 0)


def _pong(port: int) -> bool:
    try:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
        connection.request("GET", "/ping")
        return connection.getresponse().read().strip() == b"pong"
    except OSError:
        return False


class Show:
    """The demonstration. It announces each step, executes it, and checks the result."""

    def __init__(self, cluster: session.Session, forwarder: session.Forwarder, observer: Observer):
        self.cluster = cluster
        self.forwarder = forwarder
        self.observer = observer
        self.started = time.monotonic()

    def act(self, text: str) -> None:
        say(f"\n[{time.monotonic() - self.started:5.1f} s] {text}")

    def fact(self, text: str) -> None:
        say(f"          {text}")

    def drover(self, arguments: str, code: int = 0) -> str:
        """Shows a command of the client and its output. It must exit with this code."""
        self.fact(f"$ drover {arguments}")
        status, output = self.cluster.leader().execute(f"cd; drover {arguments} 2>&1")
        for line in output.splitlines():
            self.fact(textwrap.shorten(line, WIDTH, placeholder=" …") if len(line) > WIDTH else line)
        assert status == code, f"it has exited with {status}"
        return output

    def run(self) -> None:
        self.cluster_comes_up()
        self.app_and_job()
        self.visitors_come()
        self.bad_versions()
        self.command_in_task()
        self.leader_dies()
        self.node_dies()
        self.visitors.stop()

    def cluster_comes_up(self) -> None:
        cluster = self.cluster
        self.act(f"{len(cluster.masters)} masters and {len(cluster.agents)} agents boot, each with systemd as PID 1.")
        cluster.bring_up_cluster()
        leader = cluster.leader()
        cluster.serve(self.forwarder)
        assert self.observer.sees_the_api(), f"the API does not answer on {self.forwarder.address}"
        self.fact(f"{leader.name} is the leader. The API is at {self.forwarder.address}.")

    def app_and_job(self) -> None:
        cluster = self.cluster
        self.act("drover starts an app with three instances, each a small web server in Python.")
        cluster.deploy(cluster.site(HOST, unreachableStrategy=LOST_AFTER))
        self.show_tasks(cluster.wait_running("/web", 3))
        self.act("drover starts a job that runs `date` every three seconds.")
        cluster.ask("POST", "/v1/scheduler/iso8601", {"name": "clock", "command": "date", "schedule": "R//PT3S", "cpus": 0.05, "mem": 16})
        self.wait_for_runs(2)
        self.act("The state of the cluster:")
        self.drover("status")

    def visitors_come(self) -> None:
        """All agents except the one that is lost later become edges."""
        cluster = self.cluster
        edges = cluster.agents[:-1]
        names = " and ".join(edge.name for edge in edges)
        self.act(f"HAProxy on {names} serves the app as {HOST}. From now on there is continuous traffic.")
        cluster.make_edges(edges)
        answers = f"curl --silent --fail --header 'Host: {HOST}' http://127.0.0.1/"
        for edge in edges:
            edge.wait_until_succeeds(answers, timeout=cluster.SOON)
        self.visitors = cluster.Visitors(edges[0], edges, HOST)
        self.count_visits()

    def count_visits(self, until: float = 0) -> None:
        """Reports the number of lost requests. Only requests that started before `until` may be lost."""
        visits = self.visitors.new_visits()
        lost = self.cluster.lost_visits(visits)
        self.fact(f"Traffic: {len(visits)} requests, {len(lost)} lost.")
        assert all(visit["at"] <= until for visit in lost), lost[:5]

    def bad_versions(self) -> None:
        self.act("A new version has a migration that fails.")
        self.apply_in_vain("no such table", beforeDeploy={"cmd": "echo 'ERROR: no such table: oders'; exit 1"})
        self.act("The next version crashes. It starts as a canary, and drover rolls it back.")
        self.apply_in_vain("rolled back", cmd="exec python3 -m http.sever $PORT0", rollout={"canary": 1, "rollback": True})

    def apply_in_vain(self, reason: str, **changes) -> None:
        """Applies a version of the app that must fail for this reason, and must replace no instance."""
        cluster = self.cluster
        before = cluster.invocations(cluster.wait_running("/web", 3))
        app = cluster.site(HOST, unreachableStrategy=LOST_AFTER, **changes)
        cluster.write_file(cluster.leader(), "/root/web.json", json.dumps({"apps": [app]}))
        assert reason in self.drover("apply -f web.json", code=6), f"the output lacks {reason!r}"
        assert cluster.invocations(cluster.wait_running("/web", 3)) == before, "instances of /web were replaced"
        self.fact("The three instances are the same processes as before.")
        self.count_visits()

    def command_in_task(self) -> None:
        self.act("A command runs in an instance, on another machine, without ssh.")
        output = self.drover("exec /web -- sh -c 'echo $MESOS_TASK_ID on $(uname -n)'")
        assert output.strip() in [f"{task['id']} on {task['node']}" for task in self.cluster.running("/web")], output

    def leader_dies(self) -> None:
        cluster = self.cluster
        before = cluster.invocations(cluster.running("/web"))
        old = cluster.leader()
        self.act(f"The leader, {old.name}, loses its power.")
        runs = self.runs()
        cut = time.monotonic()
        cluster.cut_power(old)
        new = cluster.wait_for_leader(other_than=old, timeout=15)
        self.fact(f"{new.name} is the new leader after {time.monotonic() - cut:.1f} s.")
        after = cluster.wait_running("/web", 3)
        assert cluster.invocations(after) == before, "instances of /web restarted"
        for task in after:
            cluster.fetch(task, new)
        self.fact("All three instances of /web respond. They are the same processes as before.")
        self.wait_for_runs(runs + 2)
        self.count_visits()
        assert self.observer.sees_the_api(), "the API does not answer"
        self.act(f"{old.name} gets its power back.")
        cluster.power_on(old)
        cluster.wait_whole()
        self.fact("It is a follower now.")

    def node_dies(self) -> None:
        cluster = self.cluster
        tasks = cluster.wait_running("/web", 3)
        lost = cluster.agents[-1]
        self.act(f"{lost.name}, which runs {sum(task['node'] == lost.name for task in tasks)} of the instances, loses its power.")
        cut = time.monotonic()
        cluster.cut_power(lost)
        began_before = time.time()

        def elsewhere():
            up = cluster.running("/web")
            return len(up) == 3 and all(task["node"] != lost.name for task in up) and [up]

        self.show_tasks(cluster.eventually("three instances run elsewhere", elsewhere)[0])
        self.fact(f"Three instances run again after {time.monotonic() - cut:.1f} s. The app is configured to wait {LOST_AFTER['inactiveAfterSeconds']} s.")
        self.count_visits(began_before)
        self.act(f"{lost.name} gets its power back.")
        cluster.power_on(lost)
        cluster.wait_whole()
        there = cluster.wait_running("/web", 3)
        units = sum(len([unit for unit in cluster.task_units(agent) if "web" in unit]) for agent in cluster.agents)
        assert units == len(there) == 3, f"there are {units} units of /web"
        self.fact("It is up again, and nothing runs twice.")
        self.wait_for_runs(self.runs() + 1)

    def show_tasks(self, tasks: list) -> None:
        for task in sorted(tasks, key=lambda task: task["node"]):
            self.fact(f"● {task['node']}  {task['unit']}  port {task['ports'][0]}")

    def runs(self) -> int:
        return self.cluster.ask("GET", "/drover/v1/jobs/clock")["job"]["successCount"]

    def wait_for_runs(self, count: int) -> None:
        self.cluster.eventually(f"the job ran {count} times", lambda: self.runs() >= count)
        self.fact(f"It has run {self.runs()} times: {self.cluster.job_journal('clock')[-1]}")


def next_steps(address: str) -> str:
    return f"""
You can use the cluster now. Its API is at {address}
  target/lab/drover --addr {address} status
  curl {address}/v2/apps
  ./try shell n4                        then: systemctl list-units 'drover-*'; systemd-cgls -u drover.slice
  ./try crash n4                        then: ./try status"""


def prepare(systemd: str) -> list:
    host.require_root()
    if LAB in running():
        raise LabError("there is a cluster already: ./try status shows it, ./try down stops it")
    host.require_tools(host.CONTAINER_TOOLS)
    host.build_drover()
    return [roots.hold(roots.node_root(systemd))]


def quiet(_text: str, show: bool = False) -> None:
    """The demonstration does not show the commands that it runs on nodes."""


def show(arguments) -> int:
    held = prepare(arguments.systemd)
    forwarder = session.Forwarder(arguments.port)
    observer = Observer(arguments.port)
    enclosure = Enclosure(LAB)
    enclosure.claim()

    def body() -> int:
        cluster = session.Session(enclosure, arguments.systemd, arguments.masters, arguments.agents, quiet)
        Show(cluster, forwarder, observer).run()
        if arguments.once:
            say("\nEvery step succeeded.")
            return 0
        say(next_steps(forwarder.address) + "\n\nPress Ctrl-C to stop it.")
        cluster.stay()
        return 0

    status = enclosure.run(body)
    observer.end()
    for lock in held:
        lock.close()
    if not arguments.once and status == 130:
        # The user pressed Ctrl-C.
        say("\nThe cluster has stopped and left no files or processes.")
        return 0
    return status


def up(arguments) -> int:
    held = prepare(arguments.systemd)
    forwarder = session.Forwarder(arguments.port)
    enclosure = Enclosure(LAB)
    readable, writable = os.pipe()
    supervisor = os.fork()
    if supervisor:
        os.close(writable)
        with host.step(f"{arguments.masters} masters and {arguments.agents} agents start"):
            # Empty if the start fails, because all processes with the other end have exited.
            outcome = os.read(readable, 2)
        if outcome != b"up":
            tail = "\n".join(LOG.read_text(errors="replace").splitlines()[-20:]) if LOG.exists() else ""
            raise LabError(f"the cluster did not come up ({LOG} says more):\n{tail}")
        say(next_steps(forwarder.address) + "\n  ./try down                            stops it")
        return 0
    os.setsid()
    LOG.parent.mkdir(parents=True, exist_ok=True)
    log = os.open(LOG, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o644)
    null = os.open("/dev/null", os.O_RDONLY)
    for source, target in ((null, 0), (log, 1), (log, 2)):
        os.dup2(source, target)
    os.close(readable)

    def body() -> int:
        cluster = session.Session(
            enclosure, arguments.systemd, arguments.masters, arguments.agents, print, anonymous=arguments.anonymous
        )
        cluster.bring_up_cluster()
        cluster.serve(forwarder)
        os.write(writable, b"up")
        os.close(writable)
        cluster.stay()
        return 0

    try:
        enclosure.claim()
        status = enclosure.run(body)
    except LabError as problem:
        print(f"lab: {problem}", flush=True)
        status = 1
    for lock in held:
        lock.close()
    os._exit(status if 0 <= status < 256 else 1)


def down(_arguments) -> int:
    if LAB not in running():
        say("There is no cluster.")
        return 0
    keeper = int((STATE / LAB / "pid").read_text())
    os.kill(keeper, signal.SIGTERM)
    with host.step("the cluster stops"):
        deadline = time.monotonic() + 40
        while LAB in running():
            if time.monotonic() > deadline:
                raise LabError(f"process {keeper} does not exit")
            time.sleep(0.05)
    say("The cluster has stopped and left no files or processes.")
    return 0


def the_lab(arguments) -> str:
    labs = running()
    if arguments.lab:
        if arguments.lab not in labs:
            raise LabError(f"there is no lab {arguments.lab}; there are: {', '.join(labs) or 'none'}")
        return arguments.lab
    if not labs:
        raise LabError("there is no cluster: ./try up")
    return LAB if LAB in labs else labs[0]


def shell(arguments) -> int:
    command = arguments.command or ["bash", "--login"]
    if len(command) == 1 and not arguments.command:
        command = ["bash", "--login"]
    environment = dict(os.environ, PYTHONPATH=str(host.REPO / "tests/vm"))
    argv = [*inside_argv(the_lab(arguments)), sys.executable, "-m", "lab.enter", arguments.node, *command]
    return subprocess.run(argv, env=environment).returncode


def status(arguments) -> int:
    name = the_lab(arguments)
    address = session.address_of(name)
    if address is None:
        raise LabError(f"the lab {name} is not ready yet, or has no API on this machine")
    say(f"The lab {name} is up. Its API is at {address}.")
    return subprocess.run([str(host.binaries()[1]), "--addr", address, "status"]).returncode


def pull(arguments) -> int:
    with host.step(f"{arguments.verb} {arguments.node}"):
        session.ask(the_lab(arguments), arguments.verb, arguments.node)
    return 0


def parse(argv: list[str]):
    parser = argparse.ArgumentParser(prog="./try", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    shape = argparse.ArgumentParser(add_help=False)
    shape.add_argument("--masters", type=int, default=3, metavar="N")
    shape.add_argument("--agents", type=int, default=3, metavar="N")
    shape.add_argument("--systemd", default="257", choices=list(roots.RELEASES))
    port = argparse.ArgumentParser(add_help=False)
    port.add_argument("--port", type=int, default=7070, help="the port of the API on this machine")
    lab = argparse.ArgumentParser(add_help=False)
    lab.add_argument("--lab", help="a lab other than that of ./try, such as one kept by tests/vm/run --keep")
    commands = parser.add_subparsers(dest="verb", metavar="COMMAND")
    starting = commands.add_parser("up", parents=[shape, port])
    starting.add_argument(
        "--anonymous", default="admin", choices=["none", "viewer", "admin"], help="the rights of requests without a token"
    )
    starting.set_defaults(run=up)
    commands.add_parser("down").set_defaults(run=down)
    commands.add_parser("status", parents=[lab]).set_defaults(run=status)
    entering = commands.add_parser("shell", parents=[lab])
    entering.add_argument("node")
    entering.add_argument("command", nargs=argparse.REMAINDER)
    entering.set_defaults(run=shell)
    for verb in session.VERBS:
        pulling = commands.add_parser(verb, parents=[lab])
        pulling.add_argument("node")
        pulling.set_defaults(run=pull)
    if argv and not argv[0].startswith("-") or argv[:1] in (["-h"], ["--help"]):
        return parser.parse_args(argv)
    alone = argparse.ArgumentParser(prog="./try", parents=[shape, port])
    alone.add_argument("--once", action="store_true", help="without a user; exits with 0 only if every step succeeded")
    alone.set_defaults(run=show)
    return alone.parse_args(argv)


if __name__ == "__main__":
    try:
        arguments = parse(sys.argv[1:])
        sys.exit(arguments.run(arguments))
    except LabError as error:
        sys.exit(f"try: {error}")
