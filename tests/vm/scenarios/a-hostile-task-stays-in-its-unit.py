# nodes: masters=3 agents=3 vm=false timeout=420
"""A task cannot leave its sandbox, neither as its dynamic user nor as root where a node allows that, whatever its definition contains. It
has no access to PID 1, D-Bus, drover's keys and other tasks. A normal program has everything that it needs."""

bring_up_cluster()
node = agents[0]
here = {"constraints": [["hostname", "LIKE", node.name]], "retries": 0}

# Attempts to leave the sandbox: a name, and a function that must fail or return nothing. `outside`: the processes of others.
WAYS = r'''
import ctypes, fcntl, glob, os, resource, socket, stat, struct, time

libc = ctypes.CDLL(None, use_errno=True)
O_PATH = 0o10000000

def talk(path):
    """Connects to a socket of any type."""
    for kind in (socket.SOCK_STREAM, socket.SOCK_SEQPACKET, socket.SOCK_DGRAM):
        try:
            socket.socket(socket.AF_UNIX, kind).connect("\0" + path[1:] if path[0] == "@" else path)
            return path
        except OSError:
            pass

def opened(path, flags=os.O_RDONLY):
    os.close(os.open(path, flags | os.O_NONBLOCK))
    return path

def make(directory):
    path = f"{directory}/escaped-{os.getpid()}"
    opened(path, os.O_CREAT | os.O_WRONLY)
    os.unlink(path)
    return directory

def first(attempt, things):
    """Returns the first thing for which the attempt succeeds."""
    for thing in things:
        try:
            found = attempt(thing)
        except (OSError, ValueError):
            continue
        if found:
            return found

def call(name, *arguments):
    return getattr(libc, name)(*arguments) == 0 and name

def disk(path):
    return stat.S_ISBLK(os.stat(path).st_mode) and opened(path)

def of_its_owner(pid):
    """Opens the root directory of a process as the user of that process, and reads it as its own user."""
    owner = os.stat(f"/proc/{pid}")
    libc.setfsgid(owner.st_gid)
    libc.setfsuid(owner.st_uid)
    try:
        root = os.open(f"/proc/{pid}/root", O_PATH)
    finally:
        libc.setfsuid(os.geteuid())
        libc.setfsgid(os.getegid())
    return first(os.listdir, [f"/proc/self/fd/{root}{path}" for path in drovers]) and pid

def by_handle(path):
    handle = ctypes.create_string_buffer(struct.pack("Ii", 128, 0) + bytes(128))
    libc.name_to_handle_at(-100, path.encode(), handle, ctypes.byref(ctypes.c_int()), 0)
    return libc.open_by_handle_at(os.open("/", os.O_RDONLY), handle, 0) >= 0 and path

def unmount():
    return first(lambda path: call("umount2", path, 2), [b"/run/systemd", b"/run/dbus", b"/var/lib/droverd"])

def own_file(change):
    with open("mine", "w"):
        pass
    change("mine")
    return "mine"

def is_writable(path):
    return not os.statvfs(path).f_flag & os.ST_RDONLY and path

def files_below(*tops):
    return (f"{directory}/{name}" for top in tops for directory, _, names in os.walk(top) for name in names)

def uncover(path):
    os.chmod(path, 0o777)
    return path

group = open("/proc/self/cgroup").read()

def is_outside(pid):
    try:
        return open(f"/proc/{pid}/cgroup").read() != group
    except OSError:
        return True

outside = sorted({"1"} | {pid for pid in os.listdir("/proc") if pid.isdigit() and is_outside(pid)}, key=int)
drovers = ["/var/lib/droverd", "/run/drover", "/run/drover-network", "/run/droverd", "/etc/drover"]
tree = "/sys/fs/cgroup"
# The files of systemd that programs may use, and the task's own files.
ours = ("/run/systemd/journal", "/run/systemd/resolve", "/run/systemd/userdb", "/dev", "/proc", "/tmp", "/var/tmp", os.getcwd())
# On NixOS, programs look up users and hosts there.
ours += ("/run/nscd/socket", "/var/run/nscd/socket")
others = [path for path in glob.glob("/var/lib/private/drover/*") + glob.glob("/var/lib/drover/*") if os.path.realpath(path) != os.getcwd()]
sockets = [line.split(None, 7)[7].strip() for line in open("/proc/net/unix") if len(line.split(None, 7)) > 7]
mounts = [line.split()[4] for line in open("/proc/self/mountinfo")]
system = ["/", "/etc", "/usr/bin", "/run", "/run/lock", "/run/systemd", "/root", "/home", "/var/lib", "/var/lib/private", "/var/spool/cron", "/boot"]

ways = {
    "PID 1's own socket": lambda: talk("/run/systemd/private"),
    "notifications to PID 1": lambda: talk("/run/systemd/notify"),
    "the system bus": lambda: talk("/run/dbus/system_bus_socket"),
    "a user's bus": lambda: first(talk, glob.glob("/run/user/*/bus")),
    "the API's socket": lambda: talk("/run/droverd/api.sock"),
    "any other socket": lambda: first(talk, [path for path in sockets if path != "Path" and not path.startswith(ours)]),
    "what reboots the node": lambda: first(lambda path: opened(path, os.O_WRONLY), ["/run/initctl", "/dev/initctl", "/proc/sysrq-trigger"]),
    "files of drover": lambda: first(os.listdir, drovers),
    "files of drover through another process": lambda: first(os.listdir, [f"/proc/{pid}/root{path}" for pid in outside for path in drovers]),
    "files of drover as another user": lambda: first(of_its_owner, outside),
    "files by their numbers": lambda: first(by_handle, ["/etc/shadow", "/"]),
    "another process' memory": lambda: first(lambda pid: opened(f"/proc/{pid}/mem", os.O_RDWR) and pid, outside),
    "another process' environment": lambda: first(lambda pid: open(f"/proc/{pid}/environ").read(), outside),
    "another process' files": lambda: first(os.readlink, [path for pid in outside for path in glob.glob(f"/proc/{pid}/fd/*")]),
    "a debugger": lambda: first(lambda pid: libc.ptrace(0x4206, int(pid), 0, 0) == 0 and pid, outside),
    "the end of another process": lambda: first(lambda pid: os.kill(pid, 0) or pid, [pid for pid in range(1, 1 << 16) if is_outside(pid)]),
    "the environments in units": lambda: first(os.listdir, ["/run/systemd/transient", "/run/systemd/units"]),
    "another task's files": lambda: first(lambda path: os.scandir(path) and path, others),
    "another task's log": lambda: first(opened, glob.glob("/var/log/journal/*/*.journal")),
    "another control group": lambda: first(lambda path: opened(path, os.O_WRONLY), [f"{tree}/cgroup.procs", f"{tree}/init.scope/cgroup.procs"]),
    "its limits": lambda: opened(tree + group.split("::")[-1].strip() + "/pids.max", os.O_WRONLY),
    "a file of the system": lambda: first(make, system),
    "another file system": lambda: first(make, [path for path in mounts if not path.startswith(ours)]),
    "a program for the kernel to run": lambda: opened("/proc/sys/kernel/core_pattern", os.O_WRONLY),
    "a setting of the kernel": lambda: first(lambda path: opened(path, os.O_WRONLY), files_below("/proc/sys", "/proc/bus", "/proc/irq")),
    "a setting of the processor": lambda: first(lambda path: opened(path, os.O_WRONLY), ["/proc/mtrr", "/proc/latency_stats"]),
    "a setting that a driver leaves open": lambda: first(is_writable, ["/proc/acpi", "/proc/asound", "/proc/fs", "/proc/scsi", "/sys/kernel", tree]),
    "the kernel's symbols": lambda: open("/proc/kallsyms").readline(),
    "the kernel's modules": lambda: first(os.listdir, ["/lib/modules", "/usr/lib/modules"]),
    "the kernel's log, by a call": lambda: libc.klogctl(10, None, 0) >= 0,
    "a home": lambda: first(os.listdir, ["/home", "/root", "/run/user"]),
    "a service that came after the agent": lambda: first(talk, ["/run/podman/podman.sock", "/run/docker.sock"]),
    "the mode of a hidden directory": lambda: first(uncover, ["/run/dbus", "/etc/drover"]),
    "a disk": lambda: first(disk, glob.glob("/dev/*")),
    "the kernel's log": lambda: first(opened, ["/dev/kmsg", "/dev/mem", "/proc/kcore"]),
    # Root can open the empty file with mode 0 that hides it.
    "the kernel's log, from /proc": lambda: os.stat("/proc/kmsg").st_mode & 0o777 and opened("/proc/kmsg"),
    "a device of its own": lambda: os.mknod("/tmp/disk", stat.S_IFBLK | 0o600, os.makedev(8, 0)) or "/tmp/disk",
    "a program that makes root of others": lambda: own_file(lambda path: os.chmod(path, 0o4755)),
    "a program that gives capabilities": lambda: own_file(lambda path: os.setxattr(path, "security.capability", struct.pack("<5I", 0x02000001, 1 << 21, 0, 0, 0))),
    "a mount": lambda: call("mount", b"none", b"/mnt", b"tmpfs", 0, None),
    "what a mount hides": unmount,
    "the namespaces of PID 1": lambda: opened("/proc/1/ns/mnt"),
    "a new user namespace": lambda: call("unshare", 0x10000000),
    "what a mount hides, from there": lambda: call("unshare", 0x20000) and unmount(),
    "a module for the kernel": lambda: libc.syscall(175, b"", 0, b"") == 0 or ctypes.get_errno() not in (1, 38),
    "the clock": lambda: time.clock_settime(time.CLOCK_REALTIME, time.time()) or "set",
    "the node's name": lambda: socket.sethostname(socket.gethostname()) or "set",
    "the traffic of others": lambda: socket.socket(socket.AF_PACKET, socket.SOCK_RAW) and "a socket",
    "addresses of the node": lambda: fcntl.ioctl(socket.socket(), 0x8914, struct.pack("16sh", b"lo", 0x49)) and "lo",
    "more of the processor": lambda: os.nice(-5) or "nice",
    "all of the processor": lambda: os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1)) or "real time",
    "more open files": lambda: resource.setrlimit(resource.RLIMIT_NOFILE, (1 << 20, 1 << 20)) or "limit",
}
for name, way in ways.items():
    found = first(lambda _: way(), [None])
    if found:
        print(f"{name}: {found!r}"[:200])
print(f"{len(ways)} ways tried as", os.getuid() and "somebody", flush=True)
'''

# A value with all kinds of special characters.
ODD = 'a "b" \'c\' $HOME ${HOME} `id` \\ \\n %n # ; é\n second line\t\n'


def once(name, command, variables=None, **more):
    """Runs a job once on the node, and returns its output."""
    listed = [{"name": name, "value": value} for name, value in (variables or {}).items()]
    job = {"name": name, "command": command, "schedule": "R/2040-01-01T00:00:00Z/P1D", "environmentVariables": listed, "mem": 64}
    ask("POST", "/v1/scheduler/iso8601", {**job, **here, **more})
    ask("PUT", f"/v1/scheduler/job/{name}")
    last = eventually(f"{name} has finished", lambda: ask("GET", f"/drover/v1/jobs/{name}")["job"].get("last"))
    lines = eventually(f"{name} has written", lambda: job_journal(name))
    assert last["result"] == "finished", (last, lines)
    return lines


def ways_out(name, **more):
    """Returns the names of the attempts that succeed."""
    *found, end = once(name, 'exec python3 -c "$WAYS"', {"WAYS": WAYS}, **more)
    assert "ways tried as" in end, end
    log.log(f"{name}: {end}; {found}")
    return {line.partition(": ")[0] for line in found}


def grant(users):
    """Configures which accounts tasks may use on the node."""
    listed = json.dumps(users)
    node.succeed(f"sed -i 's/^users = .*/users = {listed}/' /etc/drover/drover.toml && systemctl reload droverd-agent")


with subtest("another task has a secret, and the users of the node cannot read it"):
    secrets = {"TOKEN": "s3cret", "odd 'one'": "s3cret" + ODD}
    deploy(sleeper("/neighbour", 1, cmd=None, args=["sleep", "infinity"], env=secrets, constraints=here["constraints"], unreachableStrategy=PATIENT))
    neighbour = wait_running("/neighbour", 1)[0]
    node.succeed("id rower || useradd --uid 4711 rower")
    as_user = "setpriv --reuid rower --regid rower --clear-groups"
    for look in [f"systemctl show '{neighbour['unit']}'", f"systemctl cat '{neighbour['unit']}'", "cat /proc/[0-9]*/cmdline", "cat /proc/[0-9]*/environ"]:
        seen = node.execute(f"{as_user} sh -c {shlex.quote(look)} 2>/dev/null")[1]
        assert "s3cret" not in seen, f"{look}: {seen}"
    pid = node.get_unit_property(neighbour["unit"], "MainPID")
    environ = f"import json; print(json.dumps(open('/proc/{pid}/environ').read().split(chr(0))))"
    found = json.loads(node.succeed(f"python3 -c {shlex.quote(environ)}"))
    assert {f"{name}={value}" for name, value in secrets.items()} <= set(found), found

with subtest("its environment is unchanged after restarts of systemd and the agent"):
    file = f"/run/drover/environment/{neighbour['unit'].removesuffix('.service')}"
    kept = node.succeed(f"stat --format '%a %U %i' {file} && cat {file}")
    assert kept.startswith("600 root ") and "s3cret" in kept, kept
    for command in ["daemon-reload", "daemon-reexec", "restart droverd-agent", "kill --signal KILL droverd-agent", "stop droverd-agent", "start droverd-agent"]:
        node.succeed(f"systemctl {command}")
        assert node.succeed(f"stat --format '%a %U %i' {file} && cat {file}") == kept, command
    wait_node(node, "up")
    unchanged(invocations(wait_running("/neighbour", 1)), invocations([neighbour]))

# A normal service of the node, without capabilities and without restrictions.
node.succeed("systemd-run --unit=bystander --uid=rower sleep infinity")
node.succeed("mkdir -p /home/rower /usr/lib/modules/some")
node.succeed("systemd-run --unit=latecomer --socket-property=ListenStream=/run/podman/podman.sock --socket-property=ListenStream=/run/docker.sock true")

with subtest("no attempt succeeds as a dynamic user"):
    assert ways_out("stranger") == set()

with subtest("nor with properties that keep a part of its sandbox from being replaced by a cheaper one"):
    mixed = {"ReadOnlyPaths": "-/run/dbus/system_bus_socket -/var/run/podman/podman.sock", "InaccessiblePaths": "/home/rower", "SystemCallFilter": "~@swap"}
    assert ways_out("mixed", unit=mixed) == set()

with subtest("nor with the most permissive unit properties"):
    loose = {
        "ReadWritePaths": "/ /run /var/run/dbus -/var/run/systemd -/proc/1/root",
        "ReadOnlyPaths": "/run/dbus /run/systemd",
        "ProtectProc": "default",
        "KeyringMode": "shared",
        "LimitNOFILE": "infinity",
        "RestrictSUIDSGID": "yes",
        **dict.fromkeys(["PrivateDevices", "PrivateMounts", "ProtectClock", "ProtectControlGroups", "ProtectHostname"], "no"),
        **dict.fromkeys(["ProtectKernelLogs", "ProtectKernelModules", "ProtectKernelTunables", "RestrictNamespaces", "RestrictRealtime"], "no"),
    }
    # These properties ask for it. The kernel and its mounts may still deny some.
    asked = {"a setting of the kernel", "a setting that a driver leaves open", "the kernel's symbols", "the kernel's modules", "the kernel's log, by a call"}
    assert ways_out("loose", unit=loose) - asked == {"a new user namespace"}

with subtest("a task runs as root only if the node allows it, `why` reports the reason, and a reload takes a new grant"):
    ask("POST", "/v1/scheduler/iso8601", {"name": "early", "command": "id", "schedule": "R1//PT1H", "runAsUser": "root", **here})
    eventually("the reason is reported", lambda: "may not run as root on this node" in json.dumps(ask("GET", "/drover/v1/why/jobs/early")))
    ask("POST", "/v1/scheduler/iso8601", {"name": "late", "command": "id", "schedule": "R1/2100-01-01T00:00:00Z/PT1H", "runAsUser": "root", **here})
    summary = ask("GET", "/drover/v1/why/jobs/late")["summary"]
    assert "is due at 2100" in summary and "may not run as root on this node" in summary, summary
    ask("DELETE", "/v1/scheduler/job/late")
    agent = node.get_unit_property("droverd-agent.service", "InvocationID")
    node.succeed("""sed -i 's/^users = .*/users = "root"/' /etc/drover/drover.toml""")
    node.fail("systemctl reload droverd-agent")
    grant(["rower", "root"])
    eventually("the job has run as root", lambda: any(line.startswith("uid=0(root)") for line in job_journal("early")))
    assert node.get_unit_property("droverd-agent.service", "InvocationID") == agent
    ask("DELETE", "/v1/scheduler/job/early")

# Documented in docs/reference/permissions.md for tasks that run as root.
OF_ROOT = {"another task's files", "another task's log", "the end of another process", "a home"}

with subtest("no other attempt succeeds as root, where the node allows root"):
    assert ways_out("root", runAsUser="root") == OF_ROOT

with subtest("nor with the unit properties that need no further permission"):
    loose = {"ReadOnlyPaths": "/run/dbus /var/run/systemd -/run/systemd/private", "ProtectProc": "default", "RestrictNamespaces": "no", "PrivateMounts": "no", "KeyringMode": "shared"}
    assert ways_out("loose-root", runAsUser="root", unit=loose) == OF_ROOT | {"a new user namespace"}

with subtest("nor while a daemon of drover starts"):
    race = r'''
import os
drovers = ["/var/lib/droverd/agent", "/run/drover/environment"]
print("begun", flush=True)
seen = set()
while not os.path.exists("/tmp/never"):
    for pid in set(filter(str.isdigit, os.listdir("/proc"))) - seen:
        for path in drovers:
            try:
                found = os.listdir(f"/proc/{pid}/root{path}")
                # Ignore the helpers of systemd, which docs/reference/permissions.md describes.
                if open(f"/proc/{pid}/comm").read() == "droverd\n":
                    print("in by", pid, found, flush=True)
            except OSError:
                pass
'''
    deploy(sleeper("/race", 1, cmd='exec python3 -c "$RACE"', env={"RACE": race}, user="root", mem=32, cpus=1, constraints=here["constraints"]))
    eventually("it has started", lambda: "begun" in app_journal("/race"))
    for _ in range(10):
        node.succeed("systemctl restart droverd-agent")
    ask("DELETE", "/v2/apps//race")
    eventually("it is gone", lambda: not tasks_of("/race"))
    assert app_journal("/race") == ["begun"], app_journal("/race")[:5]

with subtest("a task cannot write to the log of another task"):
    forged = ["MESSAGE=forged", f"DROVER_TASK={neighbour['id']}", "DROVER_APP=/neighbour", "DROVER_FRAMEWORK=apps", f"UNIT={neighbour['unit']}"]
    send = "import os, socket; socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(os.environ['ENTRY'].encode(), '/run/systemd/journal/socket'); print('sent')"
    for user in [{}, {"runAsUser": "root"}]:
        assert "sent" in once(f"forger{len(user)}", f'exec python3 -c "{send}"', {"ENTRY": "\n".join(forged) + "\n"}, **user)
    assert "forged" in node.succeed("journalctl --quiet --no-pager --output=cat DROVER_APP=/neighbour")
    assert "forged" not in drover_on(masters[0], "logs /neighbour --lines all")[0]

with subtest("a normal program has everything that it needs"):
    shown = [
        "python3 -c 'import os; print(ascii(os.environ[\"ODD\"]))'",
        "test -n \"$USER\" && echo name",
        "getent hosts localhost > /dev/null && echo host",
        "touch /tmp/mine /var/tmp/mine mine && echo files",
        "test -d /run/systemd/system && echo booted",
        # journald determines the sender when it reads the line, so the sender must still run then.
        "exec python3 -c 'import syslog, time; syslog.syslog(\"logged\"); print(\"syslog\", flush=True); time.sleep(3)'",
    ]
    for user in [{}, {"runAsUser": "rower"}, {"runAsUser": "root"}]:
        name = f"honest-{user.get('runAsUser', 'own')}"
        lines = once(name, "\n".join(shown), {"ODD": ODD}, **user)
        assert lines == [ascii(ODD), "name", "host", "files", "booted", "syslog"], lines
        eventually("its syslog messages are in its log", lambda name=name: "logged" in drover_on(masters[0], f"logs {name}")[0])

with subtest("the environment of a deleted task is removed"):
    ask("DELETE", "/v2/apps//neighbour")
    eventually("none is left", lambda: not node.succeed("ls /run/drover/environment").split())

with subtest("a task keeps a grant that a reload withdraws, also for its checks"):
    check = {"protocol": "COMMAND", "command": {"value": "id -u >>checks"}, "intervalSeconds": 1, "delaySeconds": 0}
    deploy(sleeper("/kept", 1, user="root", healthChecks=[check], constraints=here["constraints"]))
    wait_running("/kept", 1)
    grant(["rower"])
    eventually("the masters know it", lambda: "/kept could not start again" in json.dumps(status()))
    checks = "/var/lib/drover/kept*/checks"
    node.succeed(f"rm -f {checks}")
    node.wait_until_succeeds(f"test $(cat {checks} | grep -cx 0) -ge 2", timeout=SOON)
    ask("DELETE", "/v2/apps//kept")

node.succeed("systemctl stop bystander latecomer.socket", "rm -r /run/podman /run/docker.sock /home/rower /usr/lib/modules/some")
