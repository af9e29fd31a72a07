# nodes: masters=1 agents=1 vm=false alone=true systemd=each
"""A program that needs a right fails if its definition does not ask for it, waits until the node grants it, and then does its work
(docs/reference/permissions.md). What the node reserves for a role is only for that role."""

bring_up_cluster()
node = agents[0]
CONFIG = "/etc/drover/drover.toml"


def python(code):
    return f"python3 -Sc {shlex.quote(code)}"


def start(name, user, unit, command):
    job = {"name": name, "command": command, "schedule": "R1//PT1H", "retries": 0, "cpus": 0.01, "mem": 32, "disk": 1, "unit": unit}
    ask("POST", "/v1/scheduler/iso8601", {**job, **({"runAsUser": user} if user else {})})


def expect_exit(code, names):
    ends = {name: eventually(f"{name} has run", lambda: ask("GET", f"/drover/v1/jobs/{name}")["job"].get("last")) for name in names}
    wrong = {name: (end.get("message"), job_journal(name)[-1:]) for name, end in ends.items() if end.get("exitCode") != code}
    assert not wrong, wrong


def expect_waiting(name, reason):
    eventually(f"{name} waits: {reason}", lambda: f"{reason} on this node" in json.dumps(ask("GET", f"/drover/v1/why/jobs/{name}")))
    assert not ask("GET", f"/drover/v1/jobs/{name}")["job"].get("last"), name


def grant(key, values, table="agent.tasks"):
    edit = f"/^{key} = /d; /^\\[{table}\\]/a {key} = {json.dumps(values)}"
    node.succeed(f"sed -i {shlex.quote(edit)} {CONFIG}", "systemctl reload droverd-agent")


# Only a program with CAP_NET_ADMIN can turn on the debugging of its socket.
ADMINISTER = python("import socket as s; s.socket().setsockopt(s.SOL_SOCKET, s.SO_DEBUG, 1)")
# The programs that a server starts after it has changed its user have no capability.
CHANGE_USER = python("import os; os.setuid(4711); os.execlp('grep', 'grep', '^CapPrm:.0*$', '/proc/self/status')")
LISTEN = python("import socket; socket.socket().bind(('127.0.0.1', 81))")
SUBGROUP = "cd /sys/fs/cgroup$(sed -n s/^0:://p /proc/self/cgroup) && mkdir workers && rmdir workers"
SYSTEMCTL = node.succeed("command -v systemctl").strip()

# Job -> what `why` names, account, unit properties, command.
NARROW = {
    "ambient": ("have CAP_NET_ADMIN", None, {"AmbientCapabilities": "CAP_NET_ADMIN"}, ADMINISTER),
    "ambient-account": ("have CAP_NET_ADMIN", "rower", {"AmbientCapabilities": "CAP_NET_ADMIN"}, ADMINISTER),
    "bounding": ("have CAP_SETUID", "root", {"CapabilityBoundingSet": "CAP_SETUID"}, CHANGE_USER),
    "path": ("write /srv/backup", "rower", {"ReadWritePaths": "/srv/backup"}, "touch /srv/backup/written && ! touch /srv/open/other"),
    "path-capable": ("write /srv/backup", None, {"ReadWritePaths": "/srv/backup", "AmbientCapabilities": "CAP_DAC_OVERRIDE"}, "touch /srv/backup/too"),
    "home": ("write /home", "rower", {"ProtectHome": "no"}, "touch /home/rower/written"),
    "device": ("write /dev", "rower", {"PrivateDevices": "no"}, "head -c1 /dev/sensor"),
    "cgroup": ("write /sys/fs/cgroup", "root", {"ProtectControlGroups": "no"}, SUBGROUP),
    # This setting belongs to the node's network namespace.
    "tunable": ("write /proc/sys", "root", {"ProtectKernelTunables": "no"}, "echo 777 > /proc/sys/net/core/somaxconn"),
    "service": ("write /run/dbus", "root", {"ReadWritePaths": "/run/dbus /run/systemd"}, f"{SYSTEMCTL} stop bystander"),
    "sealed": ("as a credential", None, {"LoadCredentialEncrypted": "key:/run/secrets/key"}, 'test "$(cat $CREDENTIALS_DIRECTORY/key)" = hunter2'),
}
WIDE = {
    "below": ("write /srv/backup/daily", "rower", {"ReadWritePaths": "/srv/backup/daily"}, "touch /srv/backup/daily/written"),
    "system": ("write /", "root", {"ProtectSystem": "full"}, "touch /srv/written && ! touch /etc/written"),
    "setgid": ("write /", "rower", {"RestrictSUIDSGID": "no"}, "mkdir team && chmod g+s team"),
}
FREE = {
    "port": (None, None, {"AmbientCapabilities": "CAP_NET_BIND_SERVICE"}, LISTEN),
    "open": (None, None, {"ReadWritePaths": "/srv/open"}, "touch /srv/open/written"),
}
ALL = {**FREE, **NARROW, **WIDE}

node.succeed(
    "useradd --uid 4711 rower && install -d -o rower /home/rower /srv/backup /srv/backup/daily && install -d -m 777 /srv/open",
    # It is /dev/zero under another name.
    "mknod -m 666 /dev/sensor c 1 5",
    "mkdir -p /run/secrets && printf hunter2 | systemd-creds encrypt --with-key=host - /run/secrets/key",
    "systemd-run --unit=bystander sleep infinity",
)
grant("users", ["rower", "root"])
grant("capabilities", ["CAP_DAC_OVERRIDE"])

with subtest("each program fails in the default sandbox"):
    for name, (_, user, _, command) in ALL.items():
        start(f"plain-{name}", user, {}, f"({command}) || exit 42")
    expect_exit(42, [f"plain-{name}" for name in ALL])

with subtest("what affects only the task needs no grant; the others wait, and `why` names what they need"):
    for name, (_, user, unit, command) in ALL.items():
        start(name, user, unit, command)
    expect_exit(0, FREE)
    for name, (reason, *_) in {**NARROW, **WIDE}.items():
        expect_waiting(name, reason)

with subtest("with their grants they do their work"):
    grant("capabilities", ["CAP_DAC_OVERRIDE", "CAP_NET_ADMIN", "CAP_SETUID"])
    grant("writable", ["/srv/backup", "/home", "/dev", "/sys/fs/cgroup", "/proc/sys", "/run/dbus", "/run/systemd"])
    grant("sealed", ["/run/secrets/key"], "agent.tasks.credentials")
    expect_exit(0, NARROW)
    node.succeed("ls /srv/open/written /srv/backup/written /srv/backup/too /home/rower/written", "grep -x 777 /proc/sys/net/core/somaxconn")
    node.fail("systemctl is-active bystander")

with subtest("a directory does not include those below it, but / includes everything"):
    for name, (reason, *_) in WIDE.items():
        expect_waiting(name, reason)
    grant("writable", ["/"])
    expect_exit(0, WIDE)
    node.succeed("ls /srv/backup/daily/written /srv/written")

with subtest("a bounding set gives nothing to other accounts than root, and also limits the ambient capabilities"):
    start("not-root", "rower", {"CapabilityBoundingSet": "CAP_SETUID"}, python("import os; os.setuid(4712)"))
    start("bounded", None, {"AmbientCapabilities": "CAP_NET_ADMIN", "CapabilityBoundingSet": "CAP_KILL"}, ADMINISTER)
    expect_exit(1, ["not-root", "bounded"])

with subtest("CPUs that the node reserves for a role stay idle until an app of that role needs them"):
    node.succeed(f"printf '\\n[agent.reserved.eng]\\ncpus = 3.0\\n' >> {CONFIG}", "systemctl restart droverd-agent")
    eventually("the masters know the role", lambda: "eng" in drover_on(node, "roles")[0].split())
    deploy(sleeper("/other", 4, cpus=1))
    eventually("the other app has the rest", lambda: running("/other"))
    deploy(sleeper("/build", 3, cpus=1, role="eng"))
    wait_running("/build", 3)
    assert len(tasks_of("/other")) == 1, tasks_of("/other")
