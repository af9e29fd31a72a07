# Functions for scenarios. This text is inserted before every scenario, in the lab and in a NixOS VM test, so it uses only the
# functions of the NixOS test driver and Python's standard library. The runner inserts these variables before it: `masters` and
# `agents`, the lists of machines from the scenario's header, and `MASTER_SETTINGS`, `AGENT_SETTINGS`, `DECLARED` and `FRAMEWORK`,
# the contents of node/master.toml, node/agent.toml, ../nix/declared.json and ../../examples/framework.py.

import json
import shlex
import time

# The API on a master: by TCP, and by a socket on which root needs no token.
API = "http://127.0.0.1:7070"
SOCKET = "/run/droverd/api.sock"

# Timeout in seconds for everything that normally takes a moment. The machines of a test share few CPUs.
SOON = 180
# An `unreachableStrategy` that keeps instances while their agent restarts. On a busy machine that takes longer than the lab's `agent_timeout`.
PATIENT = {"inactiveAfterSeconds": 300, "expungeAfterSeconds": 600}


def eventually(what, check, timeout=SOON):
    """Calls check() until it returns a true value, and returns that value. A failed assertion in check(), or a request without a
    response, counts as false."""
    deadline = time.monotonic() + timeout
    while True:
        started = time.monotonic()
        try:
            result = check()
            if result:
                return result
            last = repr(result)
        except (AssertionError, OSError, ValueError, LookupError) as error:
            last = str(error)
        if time.monotonic() > deadline:
            raise AssertionError(f"not within {timeout} s: {what}; last result: {last}")
        # A check that takes long keeps the machine busy. Leave it half of the time.
        time.sleep(max(0.25, time.monotonic() - started))


def unchanged(after, before):
    """Requires that two dictionaries are equal, and lists the differences if they are not."""
    removed = {key: before[key] for key in before if key not in after}
    added = {key: after[key] for key in after if key not in before}
    changed = {key: (before[key], after[key]) for key in before if key in after and before[key] != after[key]}
    assert not (removed or added or changed), f"removed: {removed}; added: {added}; changed: {changed}"


# Requests.


def request(machine, method, path, body=None, data_command=None):
    """Sends an HTTP request from a machine to the socket of its own master. Returns the status and the body, decoded if it is JSON.
    Status 0 means no response. `body` is sent as JSON, or unchanged if it is a string. `data_command` is a shell command whose
    output is sent as the body."""
    if body is not None and not isinstance(body, str):
        body = json.dumps(body)
    # The lab connects to the socket itself. A process on the machine takes longer than most responses.
    send_request = getattr(machine, "send_request", None)
    if send_request and data_command is None:
        status, text = send_request(SOCKET, method, path, body)
        return status, decoded(text)
    send = ""
    if data_command is not None:
        send = "--data-binary @-"
    elif body is not None:
        data_command = f"printf %s {shlex.quote(body)}"
        send = "--data-binary @-"
    curl = (
        f"curl --unix-socket {SOCKET} --silent --show-error --max-time 20 --request {method} "
        f"--header 'Content-Type: application/json' --header 'Accept: application/json' --write-out '\\n%{{http_code}}' "
        f"{send} {shlex.quote(f'http://drover{path}')}"
    )
    _, out = machine.execute(f"{data_command} | {curl} 2>&1" if data_command else f"{curl} 2>&1")
    text, _, status = out.rpartition("\n")
    return int(status) if status.strip().isdigit() else 0, decoded(text)


def decoded(text):
    """The value of a JSON text, `None` if it is empty, or the text itself if it is not JSON."""
    try:
        return json.loads(text) if text.strip() else None
    except ValueError:
        return text


def api(machine, method, path, body=None):
    """Sends a request that must succeed, and returns the body of the response."""
    status, response = request(machine, method, path, body)
    assert 200 <= status < 300, f"{method} {path} on {machine.name}: {status} {response}"
    return response


def ask(method, path, body=None, timeout=SOON):
    """Sends a request to the first master that responds, and retries while the cluster has no leader."""

    def attempt():
        failures = []
        for master in masters:
            if master.name in powered_off:
                continue
            status, response = request(master, method, path, body)
            if status not in (0, 502, 503, 504):
                return [(status, response)]
            failures.append(f"{master.name}: {status} {response}")
        raise AssertionError("; ".join(failures) or "every master is off")

    status, response = eventually(f"{method} {path} gets a response", attempt, timeout)[0]
    assert 200 <= status < 300, f"{method} {path}: {status} {response}"
    return response


# The cluster.

powered_off = set()

# Start of the scenario by the clock of each machine. Older journal entries belong to other scenarios.
started_at = {}


def cut_power(machine):
    machine.crash()
    powered_off.add(machine.name)


def power_on(machine):
    machine.start()
    powered_off.discard(machine.name)


def write_file(machine, path, text):
    machine.succeed(f"mkdir -p $(dirname {path}) && printf %s {shlex.quote(text)} > {path}")


def config_of(machine):
    text = f'name = "{machine.name}"\n'
    if machine in masters:
        text += "[master]\n" + MASTER_SETTINGS
    if machine in agents:
        seeds = ", ".join(f'"{master.name}:7071"' for master in masters)
        text += f'[agent]\nmasters = [{seeds}]\nattributes = {{ rack = "{"ab"[agents.index(machine) % 2]}" }}\n'
        text += ("\n" + AGENT_SETTINGS).replace("\n[", "\n[agent.")
    return text


def configure(machine):
    """Writes drover.toml, unless it exists already. The machines of a NixOS test have one."""
    if machine.execute("test -e /etc/drover/drover.toml")[0] != 0:
        write_file(machine, "/etc/drover/drover.toml", config_of(machine))


def without_settings(*keys):
    """Gives the masters drover's defaults for these keys of `MASTER_SETTINGS`, before the cluster is created."""
    start_all()
    for master in masters:
        write_file(master, "/etc/drover/drover.toml", "".join(line for line in config_of(master).splitlines(True) if not line.startswith(keys)))


def join(machine, role):
    """Adds the machine to the running cluster, and waits until it has joined."""
    other = [master for master in masters if master is not machine or len(masters) == 1][0]
    token = other.succeed(f"drover token create --role {role}").split()[-1]
    machine.succeed(f"drover node join --token {token} --master {other.name}:7071 --role {role}")


def give_secrets(founder, wanted):
    """Writes the secrets of a declared cluster to its machines. `wanted` has the machine, the role or "authority", and the file of each.
    Without an authority, the tokens come from the founder's running master."""
    is_offline = any(role == "authority" for _, role, _ in wanted)
    if is_offline:
        founder.succeed("drover cluster secrets /root/secrets")
    for machine, role, file in wanted:
        if is_offline:
            secret = founder.succeed(f"cat /root/secrets/{role}*")
        else:
            secret = founder.wait_until_succeeds(f"drover token create --role {role}", timeout=SOON).split()[-1]
        write_file(machine, file, secret)


def write_secrets(values, wanted):
    """Writes the files of services.drover.secrets. `wanted` has the machine, the name and the file of each. Those without a value in
    `values` get a random one."""
    for machine, name, file in wanted:
        if name not in values:
            values[name] = machine.succeed("tr -d - < /proc/sys/kernel/random/uuid").strip()
        write_file(machine, file, values[name])


def bring_up_cluster():
    """Starts an empty cluster of the masters and agents in the header. An existing cluster of an earlier scenario is emptied and
    used again."""
    start_all()
    powered_off.clear()
    note_start()
    if masters[0].execute("test -e /var/lib/droverd/master/pki/identity.json")[0] == 0:
        empty_cluster()
        return
    for machine in masters + agents:
        configure(machine)
    masters[0].succeed("drover cluster init")
    for master in masters[1:]:
        join(master, "master")
    for agent in agents:
        join(agent, "agent")
    wait_whole()


def bring_up_machine():
    """Starts an empty cluster of one machine, which is both master and agent."""
    start_all()
    note_start()
    only = masters[0]
    if only.execute("systemctl is-active --quiet droverd-standalone.service")[0] != 0:
        only.succeed("systemd-run --unit=droverd-standalone --property=Restart=always droverd standalone")
        only.wait_for_open_port(7070, timeout=SOON)
    empty_cluster()


def bring_up_with_defaults(settings=""):
    """Starts a new cluster of one machine with the shipped units. Its agent offers what the machine has. `settings` are further tables."""
    start_all()
    note_start()
    open_api = '[master]\napi_listen = "0.0.0.0:7070"\napi.anonymous = "admin"\napi.insecure = true\n'
    write_file(masters[0], "/etc/drover/drover.toml", f"{open_api}[agent]\n{settings}")
    masters[0].succeed("drover cluster init --agent")
    wait_whole()


def note_start():
    for machine in masters + agents:
        started_at[machine.name] = machine.succeed("date +%s.%N").strip()


def wait_whole(timeout=SOON):
    """Waits until every machine in the header has joined the cluster."""

    def whole():
        found = ask("GET", "/drover/v1/status")
        roles = sorted(master["role"] for master in found["masters"])
        assert roles == ["follower"] * (len(masters) - 1) + ["leader"], found["masters"]
        assert found["agents"]["states"] == {"up": len(agents)}, found["agents"]
        return True

    eventually("all masters vote and all agents are up", whole, timeout)


def empty_cluster():
    """Deletes all apps and jobs, and waits until no task is left, neither in the API nor on the nodes."""
    wait_whole()
    for job in ask("GET", "/drover/v1/jobs")["jobs"]:
        ask("DELETE", f"/v1/scheduler/job/{job['name']}?children=inherit")
    for app in ask("GET", "/v2/apps")["apps"]:
        ask("DELETE", f"/v2/apps{app['id']}?force=true")
    eventually("no task is left", lambda: not ask("GET", "/drover/v1/tasks")["tasks"])
    for agent in agents:
        eventually(f"no unit is left on {agent.name}", lambda agent=agent: not task_units(agent))


def status():
    return ask("GET", "/drover/v1/status")


def wait_for_leader(other_than=None, timeout=SOON):
    """Waits until all running masters report the same leader, and returns its machine. `other_than`: a machine that must not be it."""

    def agreed():
        names = set()
        for master in masters:
            if master.name not in powered_off:
                found = api(master, "GET", "/drover/v1/status")["leader"]
                assert found, f"{master.name} reports no leader"
                names.add(found["name"])
        assert len(names) == 1, f"the masters report different leaders: {names}"
        assert other_than is None or names != {other_than.name}, f"{names} is still the leader"
        return [master for master in masters if master.name in names]

    return eventually("the masters agree on a leader", agreed, timeout)[0]


def leader():
    return wait_for_leader()


def leader_by(machine):
    """The name of the leader according to this master, without asking other masters; `None` if it knows no leader."""
    found = api(machine, "GET", "/drover/v1/status?stale")["leader"]
    return found and found["name"]


def wait_led_by_other(old):
    """Waits until all masters except `old` report one of themselves as the leader, and returns its machine."""
    others = [master for master in masters if master is not old]

    def agreed():
        names = {leader_by(master) for master in others}
        assert len(names) == 1 and names <= {master.name for master in others}, names
        return [master for master in others if master.name in names]

    return eventually(f"the others have a new leader instead of {old.name}", agreed)[0]


def kill_leader():
    """Cuts the power of the leader, and returns its machine."""
    machine = leader()
    cut_power(machine)
    return machine


def node_state(machine):
    return {node["name"]: node["state"] for node in ask("GET", "/drover/v1/nodes")["nodes"]}[machine.name]


def wait_node(machine, state, timeout=SOON):
    eventually(f"{machine.name} is {state}", lambda: node_state(machine) == state, timeout)


# Apps and tasks.

WEB = "exec python3 -m http.server $PORT0"


def web_app(app="/web", instances=3, **more):
    """A small app that serves HTTP on its first port. It has no settling time, to save time; `settlingSeconds=None` selects
    drover's default."""
    return {"id": app, "cmd": WEB, "instances": instances, "cpus": 0.1, "mem": 32, "settlingSeconds": 0, **more}


def sleeper(app, instances, **more):
    """An app that does nothing and needs few resources."""
    definition = {"id": app, "cmd": "exec sleep infinity", "instances": instances, "cpus": 0.01, "mem": 8}
    return {**definition, "portDefinitions": [], "settlingSeconds": 0, **more}


def deploy(definition):
    return ask("POST", "/v2/apps", definition)


def change(app, body):
    return ask("PUT", f"/v2/apps{app}", body)


def tasks_of(app):
    return ask("GET", f"/drover/v1/tasks?app={app}")["tasks"]


def running(app):
    return [task for task in tasks_of(app) if task["state"] == "running"]


def wait_running(app, count, timeout=SOON):
    """Waits until the app has exactly `count` tasks, all of them run, and no deployment is in progress."""

    def complete():
        # This list is short, even if the app has hundreds of tasks.
        deployments = ask("GET", "/v2/deployments")
        assert not [each for each in deployments if app in each["affectedApps"]], f"{app} is being deployed"
        tasks = tasks_of(app)
        states = [task["state"] for task in tasks]
        assert states == ["running"] * count, f"{app}: {states}"
        return [tasks]

    return eventually(f"{count} instances of {app} run", complete, timeout)[0]


def ids(tasks):
    return sorted(task["id"] for task in tasks)


def machine_of(task):
    return [agent for agent in agents if agent.name == task["node"]][0]


def invocations(tasks):
    """Task id -> invocation id of its unit. If it is unchanged, the task was not restarted."""
    return {task["id"]: task["invocationId"] for task in tasks}


def fetch(task, machine=None):
    """Sends an HTTP request to the first port of a task, and returns the body."""
    client = machine or masters[0]
    url = f"http://{task['node']}:{task['ports'][0]}/"
    # A task counts as running when its process has started. The program listens a moment later.
    return client.wait_until_succeeds(f"curl --silent --show-error --fail --max-time 10 {url}", timeout=20)


# Units.


def task_units(machine):
    """The units of drover's tasks that are loaded on the machine, in any state."""
    listing = machine.succeed("systemctl list-units --all --plain --no-legend --full 'drover-*.service'")
    return sorted(line.split()[0] for line in listing.splitlines() if line.strip())


def unit_facts(machine):
    """Unit -> its invocation id and main process id, according to systemd."""
    listing = machine.succeed("systemctl show --property=Id,InvocationID,MainPID 'drover-*.service'")
    facts = {}
    for block in listing.strip().split("\n\n"):
        pairs = dict(line.split("=", 1) for line in block.splitlines() if "=" in line)
        if pairs.get("Id"):
            facts[pairs["Id"]] = (pairs["InvocationID"], pairs["MainPID"])
    return facts


def journal(machine, *matches):
    """Lines that tasks with these journal fields have written on the machine since the start of the scenario."""
    # systemd's own messages about a unit have the same fields. Only the task's output has this transport.
    options = f"--quiet --no-pager --output=cat --since=@{started_at.get(machine.name, '0')}"
    lines = machine.succeed(f"journalctl {options} _TRANSPORT=stdout {' '.join(shlex.quote(match) for match in matches)}")
    return [line for line in lines.splitlines() if line]


def app_journal(app):
    """All lines that the instances of an app have written, on all agents."""
    return [line for agent in agents for line in journal(agent, f"DROVER_APP={app}")]


def job_journal(job):
    """All lines that the runs of a job have written, on all agents."""
    return [line for agent in agents for line in journal(agent, f"DROVER_JOB={job}")]


# The addresses of all masters, for the command line client.
ADDRESSES = ",".join(f"{master.name}:7070" for master in masters)


def drover_on(machine, arguments, code=0):
    """Runs the command line client on a machine. It must exit with this code. Returns its standard output and standard error."""
    status, out = machine.execute(f"drover --addr {ADDRESSES} {arguments} 2> /tmp/stderr")
    errors = machine.succeed("cat /tmp/stderr")
    assert status == code, f"drover {arguments}: exit {status}, not {code}\n{out[-2000:]}\n{errors[-2000:]}"
    return out, errors


def daemon_journal(machine, role):
    """The log messages of droverd on the machine since the start of the scenario, as one text."""
    since = started_at.get(machine.name, "0")
    return machine.succeed(f"journalctl --quiet --no-pager --output=cat --since=@{since} --unit=droverd-{role}.service")


# A job that fires every second.


def start_ticking(job="tick"):
    """Defines a job that writes its slot every second. Late slots fire one by one. Returns its first slot, in seconds."""
    start = int(agents[0].succeed("date +%s")) + 3
    first = agents[0].succeed(f"date --utc --date=@{start} +%Y-%m-%dT%H:%M:%SZ").strip()
    _put_ticking(job, f"R/{first}/PT1S")
    return start


def _put_ticking(job, schedule):
    definition = {"name": job, "command": "echo slot $MESOS_TASK_ID", "cpus": 0.05, "mem": 16, "concurrent": True}
    ask("POST", "/v1/scheduler/iso8601", {**definition, "schedule": schedule, "epsilon": "PT5M"})


def slots_fired(job="tick"):
    """The slots for which a process was executed, in seconds, with duplicates. The id of a run's task contains the slot."""
    slots = []
    for line in job_journal(job):
        if line.startswith("slot ct:"):
            milliseconds = int(line.split(":")[1])
            assert milliseconds % 1000 == 0, line
            slots.append(milliseconds // 1000)
    return sorted(slots)


def wait_ticking(job="tick", seconds=2):
    """Waits until a slot has fired that is `seconds` later than now."""
    now = int(agents[0].succeed("date +%s"))
    # Reading the journals is expensive, and useless before the slot is due.
    due = time.monotonic() + seconds - 1
    eventually(f"{job} fires", lambda: time.monotonic() >= due and slots_fired(job)[-1] >= now + seconds)


def stop_ticking(start, job="tick"):
    """Deletes the job, and requires that each slot since the first has fired exactly once."""
    # Runs that have not started yet would be cancelled with the job.
    _put_ticking(job, "R/2100-01-01T00:00:00Z/PT1S")
    eventually("its runs have finished", lambda: not ask("GET", f"/drover/v1/jobs/{job}")["job"].get("live"), timeout=300)
    ask("DELETE", f"/v1/scheduler/job/{job}")
    slots = slots_fired(job)
    twice = sorted({slot for slot in slots if slots.count(slot) > 1})
    assert not twice, f"fired more than once: {twice}"
    missing = sorted(set(range(start, slots[-1] + 1)) - set(slots))
    assert not missing, f"never fired: {missing} of {start}..{slots[-1]}"
    log.log(f"{len(slots)} slots, each fired once")


# Continuous writes, and whether the cluster keeps them.

CLERK = '''\
"""Creates apps continuously through each master, reads each of them through another master, and records the results."""

import http.client
import itertools
import json
import os
import signal
import sys
import threading

name, masters = sys.argv[1], sys.argv[2:]
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
book = open(f"/var/tmp/{name}.book", "a")
lock = threading.Lock()


def ask(master, method, path, body=None):
    """Returns the status of the response; 0 if there was none."""
    connection = http.client.HTTPConnection(master, 7070, timeout=15)
    try:
        connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        response.read()
        return response.status
    except (OSError, http.client.HTTPException):
        return 0
    finally:
        connection.close()


def note(**entry):
    with lock:
        book.write(json.dumps(entry) + "\\n")
        book.flush()
        os.fsync(book.fileno())


def write(master, other):
    for number in itertools.count():
        app = f"/{name}/{master}-{number}"
        status = ask(master, "POST", "/v2/apps", {"id": app, "cmd": "true", "instances": 0})
        note(app=app, status=status)
        if 200 <= status < 300:
            note(app=app, seen=ask(other, "GET", f"/v2/apps/{app}"), through=other)
        if stopping.wait(0.2):
            return


writers = [threading.Thread(target=write, args=pair) for pair in zip(masters, masters[1:] + masters[:1])]
for writer in writers:
    writer.start()
for writer in writers:
    writer.join()
'''


class Clerk:
    """A client on a machine that writes continuously through every master and records which writes were acknowledged."""

    def __init__(self, machine, name="written"):
        self.machine, self.name = machine, name
        machine.succeed(f": > /var/tmp/{name}.book")
        write_file(machine, f"/var/tmp/{name}.py", CLERK)
        self._start()

    def _start(self):
        through = " ".join(master.name for master in masters)
        self.machine.succeed(f"systemd-run --unit=clerk-{self.name} python3 /var/tmp/{self.name}.py {self.name} {through}")

    def _book(self):
        text = self.machine.succeed(f"cat /var/tmp/{self.name}.book")
        # A power failure may have left an incomplete last line.
        return [json.loads(line) for line in text.splitlines() if line.endswith("}")]

    def acknowledged(self):
        return {entry["app"] for entry in self._book() if 200 <= entry.get("status", 0) < 300}

    def wait_for_writes(self, count=10, timeout=SOON):
        """Waits until `count` more writes are acknowledged."""
        before = len(self.acknowledged())
        eventually(f"{count} more writes are acknowledged", lambda: len(self.acknowledged()) >= before + count, timeout)

    def stop(self):
        """Stops writing. Requires that all acknowledged writes exist and were visible whenever they were read, and that no rejected
        write exists."""
        self.machine.execute(f"systemctl stop clerk-{self.name}.service")
        book = self._book()
        existing = {app["id"] for app in ask("GET", "/v2/apps")["apps"]}
        lost = sorted(self.acknowledged() - existing)
        assert not lost, f"acknowledged and lost: {lost}"
        rejected = {entry["app"] for entry in book if 400 <= entry.get("status", 0) < 500}
        assert not rejected & existing, f"rejected, but they exist: {sorted(rejected & existing)}"
        stale = [(entry["app"], entry["through"]) for entry in book if entry.get("seen") == 404]
        assert not stale, f"acknowledged, but missing when read later through another master: {stale}"
        unknown = sum(1 for entry in book if "status" in entry and not 200 <= entry["status"] < 500)
        log.log(f"{len(self.acknowledged())} writes acknowledged, none lost; {unknown} without a final response")
        # All in one change. It is repeated if there is no response, and then the group may be gone already.
        path = f"/v2/groups/{self.name}?force=true"
        eventually("its apps are deleted", lambda: request(leader(), "DELETE", path)[0] in (200, 404))


# Frameworks of Mesos.

EVENTS = "/var/tmp/framework.events"


class Framework:
    """A framework that uses Mesos' scheduler API. On its machine, curl writes the events of the subscription to a file."""

    def __init__(self, machine, **info):
        """`info`: what it sends about itself."""
        self.machine = machine
        self.info = {"name": "render", "user": "", **info}
        self.id = None
        self.accepted = set()

    def _curl(self, call):
        options = "--silent --show-error --fail --header 'Content-Type: application/json'"
        return f"curl {options} --data {shlex.quote(json.dumps(call))} http://{self.master.name}:7070/api/v1/scheduler"

    def subscribe(self, master):
        """Subscribes at a master. Repeats that while the cluster has no leader."""
        self.master = master
        call = {"type": "SUBSCRIBE", "subscribe": {"framework_info": self.info}}
        if self.id:
            self.info["id"] = call["framework_id"] = {"value": self.id}
        stream = f"--include --no-buffer --output {EVENTS} --retry 20 --retry-delay 1"
        self.machine.succeed(f": > {EVENTS}", f"systemd-run --collect --unit=framework {self._curl(call)} {stream}")
        subscribed = eventually("the framework is subscribed", lambda: self.events("SUBSCRIBED"), timeout=15)[0]["subscribed"]
        assert self.id in (None, subscribed["framework_id"]["value"]), subscribed
        self.id = subscribed["framework_id"]["value"]
        self.stream_id = self.machine.succeed(f"grep --ignore-case ^mesos-stream-id: {EVENTS}").split()[1]

    def call(self, call_type, **content):
        call = {"type": call_type, "framework_id": {"value": self.id}, call_type.lower(): content}
        self.machine.succeed(f"{self._curl(call)} --header 'Mesos-Stream-Id: {self.stream_id}'")

    def events(self, event_type):
        """All events of this type since it has subscribed."""
        records = self.machine.succeed(f"cat {EVENTS}").rpartition("\r\n\r\n")[2]
        # Before each event there is a line with its length, so each line except the first starts with an event.
        events = [json.JSONDecoder().raw_decode(line)[0] for line in records.split("\n")[1:]]
        return [event for event in events if event["type"] == event_type]

    def launch(self, offer, commands, resources=(), operations=()):
        """Runs operations on an offer, and launches a task for each command by its name. A task gets `resources`, a little CPU time and
        memory."""
        needed = [{"name": name, "type": "SCALAR", "scalar": {"value": value}} for name, value in (("cpus", 0.1), ("mem", 32))]
        tasks = [
            {
                "task_id": {"value": name},
                "name": name,
                "agent_id": offer["agent_id"],
                "command": command,
                "resources": [*needed, *resources],
            }
            for name, command in commands.items()
        ]
        self.accept(offer, [*operations, {"type": "LAUNCH", "launch": {"task_infos": tasks}}])

    def accept(self, offer, operations):
        self.accepted.add(offer["id"]["value"])
        self.call("ACCEPT", offer_ids=[offer["id"]], operations=operations)

    def offers(self):
        """The offers that it can still accept."""
        ended = self.accepted | {event["rescind"]["offer_id"]["value"] for event in self.events("RESCIND")}
        offers = [offer for event in self.events("OFFERS") for offer in event["offers"]["offers"]]
        return [offer for offer in offers if offer["id"]["value"] not in ended]

    def updates(self):
        """The last status update of each task."""
        statuses = [event["update"]["status"] for event in self.events("UPDATE")]
        return {status["task_id"]["value"]: status for status in statuses}

    def acknowledge(self, status):
        self.call("ACKNOWLEDGE", agent_id=status["agent_id"], task_id=status["task_id"], uuid=status["uuid"])

    def wait_finished(self, task):
        """Acknowledges the updates of a task until it has finished."""

        def finished():
            status = self.updates()[task]
            if "uuid" in status:
                self.acknowledge(status)
            assert status["state"] == "TASK_FINISHED", status
            return True

        eventually(f"{task} has finished", finished)


# Edges, and their visitors.

# A server that responds with the id of its task. A POST takes a second; no proxy may repeat it.
SITE = '''
import http.server, os, time

NAME = os.environ["MESOS_TASK_ID"].encode()

class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", str(len(NAME)))
        self.end_headers()
        self.wfile.write(NAME)

    def do_POST(self):
        time.sleep(1)
        self.do_GET()

    def log_message(self, *arguments):
        pass

http.server.ThreadingHTTPServer(("", int(os.environ["PORT0"])), Handler).serve_forever()
'''


def site(host, app="/web", instances=3, **more):
    """An app that the edges publish as `host`. Its server exits immediately at SIGTERM, even during a request."""
    check = {"path": "/", "gracePeriodSeconds": 60, "intervalSeconds": 1, "timeoutSeconds": 5, "maxConsecutiveFailures": 5}
    definition = {"cmd": f"exec python3 -c {shlex.quote(SITE)}", "labels": {"HAPROXY_0_VHOST": host}, "healthChecks": [check]}
    return web_app(app, instances, **{**definition, **more})


VISITORS = '''\
"""Sends requests to each edge continuously, on new and on persistent connections, and records all of them."""

import http.client
import json
import signal
import sys
import threading
import time

name, host, *edges = sys.argv[1:]
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())
book = open(f"/var/tmp/{name}.visits", "a")
lock = threading.Lock()


def ask(connection, method):
    """Either side may close a persistent connection at any time. Like all clients, this one then repeats the request on a new one."""
    was_kept = connection.sock is not None
    try:
        connection.request(method, "/", headers={"Host": host})
        return connection.getresponse()
    except ConnectionError:
        connection.close()
        if not was_kept:
            raise
    return ask(connection, method)


def visit(edge, method, keeps):
    connection = http.client.HTTPConnection(edge, 80, timeout=60)
    while not stopping.wait(0.02):
        started_at = time.time()
        try:
            response = ask(connection, method)
            status, said = response.status, response.read().decode(errors="replace").strip()
        except (OSError, http.client.HTTPException) as error:
            status, said = 0, repr(error)
        if status == 0 or not keeps:
            connection.close()
        entry = {"at": started_at, "took": time.time() - started_at, "edge": edge, "method": method, "keeps": keeps, "status": status}
        with lock:
            book.write(json.dumps({**entry, "said": said[:200]}) + "\\n")
            book.flush()


kinds = [("GET", False), ("GET", True), ("POST", False), ("POST", False)]
visitors = [threading.Thread(target=visit, args=(edge, *kind)) for edge in edges for kind in kinds]
for visitor in visitors:
    visitor.start()
for visitor in visitors:
    visitor.join()
'''


class Visitors:
    """Clients on a machine that send requests for a host to edges continuously, and record the result of each."""

    def __init__(self, machine, edges, host):
        self.machine, self.name = machine, host.split(".")[0]
        self._seen = 0
        machine.succeed(f": > /var/tmp/{self.name}.visits")
        write_file(machine, "/var/tmp/visitors.py", VISITORS)
        through = " ".join(edge.name for edge in edges)
        machine.succeed(f"systemd-run --unit=visitors-{self.name} python3 /var/tmp/visitors.py {self.name} {host} {through}")

    def visits(self):
        """All finished requests."""
        book = self.machine.succeed(f"cat /var/tmp/{self.name}.visits")
        return [json.loads(line) for line in book.splitlines() if line.endswith("}")]

    def new_visits(self, count=100):
        """The requests that have finished since the last call. Waits until there are at least `count`."""
        eventually(f"{self.name} has {count} more visits", lambda: len(self.visits()) >= self._seen + count)
        new = self.visits()[self._seen :]
        self._seen += len(new)
        return new

    def stop(self):
        """Stops the clients. Each request in progress ends with a response or a timeout."""
        self.machine.succeed(f"systemctl stop visitors-{self.name}.service")


def lost_visits(visits):
    """The requests without a successful response, each with its time and the reason."""
    return [visit for visit in visits if visit["status"] != 200]


def admit_edges(machines) -> None:
    """Lets these agents be edges. Clusters before version 13 admit all."""
    if ask("GET", "/drover/v1/masters")["version"] >= 13:
        for machine in machines:
            leader().succeed(f"drover proxy admit {machine.name}")


# Network failures in one direction.


def cut(source, target):
    """Drops everything that `source` sends to `target`. The other direction still works."""
    address = target.succeed(f"getent ahostsv4 {source.name}").split()[0]
    target.succeed(
        "nft add table inet cuts",
        "nft add chain inet cuts received '{ type filter hook input priority -300; }'",
        f"nft add rule inet cuts received ip saddr {address} drop",
    )


def heal():
    """Removes all cuts."""
    for machine in {machine.name: machine for machine in masters + agents}.values():
        if machine.name not in powered_off:
            machine.execute("nft delete table inet cuts")


# Small disks.

STATE = "/var/lib/droverd"
VOLUMES = f"{STATE}/volumes"


def allow_mapped_volumes(megabytes):
    """Lets the agents have id-mapped mounts of volumes. Call it before they start. The root of a virtual machine has them anyway, but that
    of a container in the lab is an overlay, so it gets a disk of this size."""
    for agent in agents:
        give_disk = getattr(agent, "give_disk", None)
        if give_disk:
            give_disk(VOLUMES, megabytes)


def on_small_disk(machine, role, megabytes=48):
    """Moves drover's state directory to a small file system of its own."""
    machine.succeed(
        f"systemctl stop droverd-{role}",
        f"cp -a {STATE} /var/tmp/state && mount -t tmpfs -o size={megabytes}m,mode=755 tmpfs {STATE}",
        f"cp -a /var/tmp/state/. {STATE}/ && rm -r /var/tmp/state",
        "drover cluster accept-copy --yes" if role == "master" else "true",
        f"systemctl start droverd-{role}",
    )


def off_small_disk(machine, role):
    """Moves the state directory back to the file system of the machine."""
    machine.succeed(
        f"systemctl stop droverd-{role}",
        f"cp -a {STATE} /var/tmp/state && umount {STATE}",
        f"cp -a /var/tmp/state/. {STATE}/ && rm -r /var/tmp/state",
        "drover cluster accept-copy --yes" if role == "master" else "true",
        f"systemctl start droverd-{role}",
    )


def fill_disk(machine):
    machine.execute(f"cat /dev/zero > {STATE}/filler")
    machine.fail(f"echo more >> {STATE}/filler")


def free_disk(machine):
    machine.succeed(f"rm {STATE}/filler")


# An app that writes its volume all the time.

# It makes files of several kinds once, then appends numbers and reports each that is on the disk. It stops when /etc/linger is gone.
# systemd sends SIGTERM to the shell first and then to all other processes, so it can kill a `sleep` that the trap has started.
COUNTER = """set -e; cd data
trap 'set +e; sync log; while test -e /etc/linger; do echo lingers; sleep 0.1; done; exit' TERM
if ! test -e log; then
  head -c ${MEGABYTES}M /dev/urandom > big; chmod 640 big; ln big hard; ln -s big soft; truncate -s 64M hole; mkdir empty; : > log
fi
n=$(wc -l < log)
while :; do n=$((n + 1)); echo $n >> log; sync log; echo committed $n; sleep 0.2 & wait; done"""


class Counter:
    """Deploys the app, with a volume `data` that contains a file of this size."""

    def __init__(self, app, megabytes):
        self.app, self.volume = app, f"{app}:data"
        volumes, env = [{"name": "data", "path": "data"}], {"MEGABYTES": str(megabytes)}
        self.definition = sleeper(app, 1, cmd=COUNTER, mem=64, env=env, volumes=volumes, taskKillGracePeriodSeconds=120)
        deploy(self.definition)
        self.files = self.wait_writing()[1]

    def record(self):
        return ask("GET", f"/drover/v1/volumes/{self.volume.replace('/', '%2F')}")["volume"]

    def place(self):
        """The machine and the directory of the volume."""
        record = self.record()
        return machine_of(record), f"{STATE}/volumes/{record['directory']}"

    def numbers(self):
        machine, directory = self.place()
        return [int(line) for line in machine.succeed(f"cat {directory}/log").split()]

    def wait_writing(self):
        """Waits until the app appends to its volume. Returns its machine, and a description of the files that do not change."""
        task = wait_running(self.app, 1)[0]
        machine, directory = self.place()
        assert machine is machine_of(task), task
        machine.wait_until_succeeds(f"test -e {directory}/log", timeout=SOON)
        count = len(self.numbers())
        eventually(f"{self.app} writes", lambda: len(self.numbers()) > count)
        return machine, machine.succeed(f"cd {directory} && cksum big && stat -c '%N %F %a %h' big hard soft hole empty")

    def check(self):
        """Requires that the app writes, that no number is lost or reported twice, and that no node has another copy. Returns its machine."""
        machine, files = self.wait_writing()
        assert files == self.files, (files, self.files)
        reported = [int(line.split()[1]) for line in app_journal(self.app) if line.startswith("committed ")]
        numbers = self.numbers()
        assert numbers == list(range(1, len(numbers) + 1)), numbers
        assert len(set(reported)) == len(reported) and max(reported) <= len(numbers), (sorted(reported), len(numbers))
        record = self.record()
        wait_for_directories(record["id"], [(machine.name, record["directory"])])
        return machine


def wait_for_directories(volume_id, expected):
    """Waits until the nodes have exactly these directories of a volume, complete or not: pairs of a node and a name."""

    def found():
        listing = f"find {STATE}/volumes -maxdepth 1 -type d -name '{volume_id}*' -printf '%f\\n' 2> /dev/null || true"
        seen = [(agent.name, name) for agent in agents for name in agent.succeed(listing).split()]
        assert seen == expected, seen
        return True

    eventually("the other directories are deleted", found)


# Images, for scenarios with `images=true`.

REGISTRY = f"{masters[0].name}:5000"
STORE = "/var/lib/drover/images"

# The id on a node of root in a container.
ROOT_ID = 0x70000000

# The password of "shop" is "secret".
REGISTRY_PASSWORDS = "shop:$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW\n"

REGISTRY_SETTINGS = """
version: 0.1
storage: {filesystem: {rootdirectory: /var/lib/docker-registry}}
http: {addr: ':5000'}
auth: {htpasswd: {realm: lab, path: /etc/docker/registry/passwords}}
"""

BUSYBOX_SERVER = """#!/bin/sh
trap 'echo stopped by USR1; exit 0' USR1
echo "$(id -un) in $PWD as $$: $GREETING $WHO, $*" > /dev/stdout
echo "$MESOS_TASK_ID" > mine
httpd -f -p "$PORT0" &
wait
"""

MAKE_BUSYBOX_IMAGES = """
cd /root && umoci init --layout oci && umoci new --image oci:tools && umoci unpack --image oci:tools bundle && cd bundle/rootfs
chmod 755 . && mkdir bin etc srv && cp "$(command -v busybox)" /root/serve bin && chmod +x bin/serve && chroot . /bin/busybox --install -s /bin
printf 'root:x:0:0::/root:/bin/sh\\nweb:x:33:33::/srv:/bin/sh\\n' > etc/passwd && chown 33:33 srv && cd /root
umoci repack --image oci:tools bundle
umoci config --image oci:tools --tag web --config.entrypoint /bin/serve --config.cmd default --config.user web \\
    --config.workingdir /srv --config.env GREETING=hello --config.env WHO=image --config.stopsignal SIGUSR1
"""

MAKE_POSTGRES_IMAGE = """
cd /root && umoci new --image oci:postgres && umoci unpack --image oci:postgres postgres
for link in /bin /sbin /lib*; do mkdir -p postgres/rootfs/usr$link && ln -s usr$link postgres/rootfs$link; done
pg=$(echo /usr/lib/postgresql/*)
tools=$(type -P sh id chown chmod setpriv sleep mkdir mv)
programs="$pg/bin/postgres $pg/bin/initdb $pg/bin/pg_isready $pg/bin/psql $pg/bin/pg_dump $pg/bin/pg_restore $pg/bin/pg_basebackup $pg/bin/pgbench $pg/lib/plpgsql.so $pg/lib/dict_snowball.so"
libraries=$(bash "$(type -P ldd)" $tools $programs | grep -o ' /lib[^ ]*\\|\t/lib[^ ]*' | sort -u)
cp --parents --dereference --recursive $programs $libraries /usr/share/postgresql/*/ postgres/rootfs
zones=/usr/share/zoneinfo && test -d $zones || zones=/etc/zoneinfo
install $tools postgres/rootfs/usr/bin && install -D -m 644 $zones/UTC postgres/rootfs/usr/share/zoneinfo/UTC
cd postgres/rootfs && chmod 755 . && install /root/start start && mkdir -p etc && printf '%s:x:%s:999::/:/bin/sh\\n' root 0 postgres 999 > etc/passwd
install -d -o 999 -g 999 -m 1777 var/lib/postgresql/data
cd /root && umoci repack --image oci:postgres postgres
umoci config --image oci:postgres --config.entrypoint /start --config.cmd postgres --config.stopsignal SIGINT --config.env PATH=$pg/bin:/bin \\
    --config.env PGDATA=/var/lib/postgresql/data
"""


def push(image, name):
    """Copies the image or index with the tag `image` in /root/oci of the first master to the registry, as `name`."""
    options = "--quiet --all --dest-tls-verify=false --dest-creds shop:secret"
    masters[0].succeed(f"skopeo copy {options} oci:/root/oci:{image} docker://{REGISTRY}/{name}")


def push_postgres(start):
    """Makes the image `postgres` from the files of the first master (`postgres=true`). `start` is the script that it runs."""
    write_file(masters[0], "/root/start", start)
    masters[0].succeed(MAKE_POSTGRES_IMAGE)
    push("postgres", "postgres")


def image_app(app, image, **more):
    """A small app that runs in an image."""
    container = {"type": "DOCKER", "docker": {"image": image}}
    return {"id": app, "container": container, "cpus": 0.1, "mem": 32, "settlingSeconds": 0, **more}


def start_registry(master):
    """Starts `REGISTRY` with two images of busybox: `tools`, and `web:1` with `BUSYBOX_SERVER`."""
    write_file(master, "/root/serve", BUSYBOX_SERVER)
    write_file(master, "/etc/docker/registry/passwords", REGISTRY_PASSWORDS)
    write_file(master, "/etc/docker/registry/config.yml", REGISTRY_SETTINGS)
    master.succeed("systemctl restart docker-registry.service", MAKE_BUSYBOX_IMAGES)
    master.wait_for_open_port(5000)
    push("tools", "tools")
    push("web", "web:1")


# The cluster network.


def apply_file(text, options="--timeout 2min"):
    """Applies definitions in drover's own words, and waits until they are deployed."""
    write_file(masters[0], "/root/stack.toml", text)
    drover_on(masters[0], f"apply -f /root/stack.toml {options}")


def inside(task, command):
    """Runs a shell command with the network and the files of a task. Returns its exit status and its output."""
    machine = machine_of(task)
    pid = machine.get_unit_property(f"drover-{task['id']}.service", "MainPID")
    status, out = machine.execute(f"nsenter --target={pid} --mount --net /bin/sh -c {shlex.quote(command)} 2>&1")
    return status, out.strip()


class Capture:
    """Records all packets between a machine and another one."""

    def __init__(self, machine, other):
        self.machine = machine
        program = f"$(command -v tcpdump) -i host0 -n -Z root --immediate-mode -U -w /root/capture host {other.name}"
        machine.succeed(f"rm -f /root/capture && systemd-run --collect --unit=capture {program}")
        machine.wait_for_file("/root/capture", timeout=SOON)

    def stop(self, secret):
        """Requires that the packets were WireGuard's, and that none contains `secret`."""
        self.machine.succeed("systemctl stop capture.service")
        packets = self.machine.succeed("tcpdump -n -Z root -r /root/capture ip 2> /dev/null").splitlines()
        assert packets and all(".7072: UDP" in packet for packet in packets), packets[:20]
        self.machine.fail(f"grep --text --quiet {shlex.quote(secret)} /root/capture")


def reload_firewall(machine):
    """As Debian's nftables.service does: it removes all rules, also those of other programs."""
    machine.succeed("nft flush ruleset", "! test -e /etc/NIXOS || nft --file /etc/nftables.conf")
