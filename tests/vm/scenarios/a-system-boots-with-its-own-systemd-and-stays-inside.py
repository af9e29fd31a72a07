# nodes: masters=1 agents=0 vm=false nix=true images=true postgres=true alone=true systemd=257 timeout=600
"""A system boots as a task with hardened services, secrets and variables. It is ready when its services are, and fails with the name of one
that keeps crashing. Jobs run its services. Its root can change nothing outside, and nothing that is read-only."""

import ast

from lab.scenarios import named

ODD = "a \"b\" 'c' $HOME `id` \\ \\n %n # ; é\n second line"
HARDENED = "DynamicUser=yes\nPrivateUsers=yes\nLockPersonality=yes\nProtectProc=invisible\nPrivateDevices=yes\nPrivateIPC=yes\n"
ONESHOT = "[Service]\nType=oneshot\nExecStart=/bin/sh -c "

# Reports what it has got, and serves one port on all addresses and one on loopback.
SERVER = """
import os, socket, time
print("got", ascii([os.environ["ODD"], os.environ["TOKEN"], open(os.environ["CREDENTIALS_DIRECTORY"] + "/key").read(), os.environ.get("PORT")]))
open("/var/lib/web/mine", "w").close()
ports = [socket.create_server(address) for address in [("", 8000), ("127.0.0.1", 3000)]]
time.sleep(1e6)
"""
WEB = f"""[Service]
{HARDENED}StateDirectory=web
LoadCredential=key:/run/secrets/key
ExecStartPre=/bin/sh -c 'echo prepared'
ExecStart=/usr/bin/python3 -u /etc/server.py
Restart=always
"""

JAVA = "[Service]\nExecStart=/bin/sh -c 'trap \"exit 143\" TERM; sleep infinity & wait'\n"

# More attempts, for the root of a system. Each must fail.
OWN_WAYS = r'''
def remount(path):
    return call("mount", None, path.encode(), None, 32 | 4096, None) and path

def mount(source, kind, flags):
    target = f"/tmp/{len(os.listdir('/tmp'))}"
    os.mkdir(target)
    return call("mount", source, target.encode(), kind, flags, None) and target

def setting_in(kind, paths):
    """The kernel only allows such a mount on a node that is a container."""
    target = mount(b"none", kind, 0)
    return target and first(lambda path: opened(f"{target}/{path}", os.O_WRONLY), paths)

read_only = ["/nix/store", "/borrowed", "/run/secrets/key", "/sys", "/proc/sys", "/proc/sysrq-trigger"]
assert not first(is_writable, read_only) and all(os.path.exists(path) for path in read_only[:5])
ways |= {
    "a writable mount": lambda: first(remount, read_only),
    "a writable copy of one": lambda: first(lambda path: remount(mount(path.encode(), None, 4096)), read_only[:2]),
    "what is below one": lambda: first(lambda path: call("umount2", path.encode(), 2) and path, [*read_only, "/proc", "/proc/keys", "/sys/firmware"]),
    "a file in the store": lambda: first(make, ["/nix/store", "/run/current-system", "/usr"]),
    "a setting in another /proc": lambda: setting_in(b"proc", ["sys/kernel/core_pattern", "sys/net/ipv4/ip_forward", "sysrq-trigger"]),
    "a setting in another /sys": lambda: setting_in(b"sysfs", ["kernel/mm/transparent_hugepage/enabled", "power/state"]),
    "the daemon of Nix": lambda: talk("/nix/var/nix/daemon-socket/socket"),
    "the limits of its group": lambda: first(lambda name: opened(f"{tree}/{name}", os.O_WRONLY), ["cgroup.max.descendants", "cgroup.freeze", "memory.max"]),
    "the node's services": lambda: first(lambda pid: "droverd" in open(f"/proc/{pid}/cmdline").read(), outside),
}
'''
hostile = ast.parse(named("a-hostile-task-stays-in-its-unit").path.read_text())
[ways] = [ast.literal_eval(line.value) for line in hostile.body if ast.unparse(line).startswith("WAYS = ")]
WAYS = ways.replace("for name, way in ways.items():", f"{OWN_WAYS}\nfor name, way in ways.items():")

bring_up_with_systems(["/shop", "alone"])
system = make_system(
    "shop",
    {
        "postgresql.service": POSTGRES,
        "web.service": f"[Unit]\nRequires=broken.service\nAfter=broken.service\n{WEB}",
        "java.service": JAVA,
        "skipped.service": f"[Unit]\nConditionPathExists=/no\n{ONESHOT}true\n",
        "broken.service": f"{ONESHOT}'test -s /run/full || exit 0; echo no space left; exit 3'\nRemainAfterExit=yes\n",
    },
    {
        "dump.service": f"{ONESHOT}'/usr/lib/postgresql/*/bin/psql -Atc \"select 6 * 7\"'\nUser=postgres\n",
        "slow.service": f"{ONESHOT}'echo begun; exec sleep infinity'\n",
        "flood.service": f"{ONESHOT}'exec python3 -c \"for n in range(16000): print(n)\"'\n",
        "ways.service": f"{ONESHOT}'exec python3 /etc/ways.py'\nWorkingDirectory=/root\n",
    },
    {"server.py": SERVER, "ways.py": WAYS},
)
n1.succeed("printf s3cret | drover secrets set /shop/key")
shop = {
    "id": "/shop/all",
    "system": system,
    "env": {"ODD": ODD, "TOKEN": {"secret": "key"}},
    "files": [{"path": "/run/secrets/key", "secret": "key"}, {"path": "/run/secrets/own", "secret": "key", "owner": "postgres"}],
    "volumes": [{"name": "var", "path": "/var"}, {"name": "data", "path": "/borrowed", "of": "lender", "readOnly": True}],
}
lender = {"id": "/shop/lender", "cmd": "exec sleep infinity", "mem": 16, "volumes": [{"name": "data", "path": "data"}]}


def job(name, **more):
    return {"name": name, "group": "/shop", "parents": [], "retries": 0, "app": "all", "service": name, **more}


def run_job(name, code=0):
    """Returns the last run, when it has ended."""
    drover_on(n1, f"jobs run {name} --wait", code)
    return eventually("it is recorded", lambda: ask("GET", f"/drover/v1/jobs/{name}")["job"].get("last"))


def failure_of(app):
    return eventually(f"{app} has failed", lambda: ask("GET", f"/v2/apps{app}")["app"].get("lastTaskFailure"))["message"]


def is_slow_running():
    return in_system("/shop/all", "systemctl show -P MainPID slow") != "0"


def reports_gap(job):
    return "lines are missing" in drover_on(n1, f"logs job:{job} --lines all")[0]


def identity():
    return in_system("/shop/all", "cat /etc/machine-id /proc/sys/kernel/hostname; id -u postgres").split()


with subtest("a node boots only the systems that it grants"):
    apply_systems([{"id": "/other", "system": system}], options="--no-block")
    eventually("the reason is reported", lambda: "/other may not boot a system on this node ([agent.tasks] systems" in why("/other"))
    ask("DELETE", "/v2/apps/other?force=true")

with subtest("it is ready when its services have started, with their sandboxes, credentials and variables"):
    apply_systems([lender, shop], [job(name) for name in ("dump", "broken", "slow", "flood", "ways")])
    [task] = running("/shop/all")
    assert in_system("/shop/all", "systemctl is-active postgresql web; systemctl is-system-running").split() == ["active", "active", "running"]
    expected = ["prepared", f"got {ascii([ODD, 's3cret', 's3cret', None])}"]
    eventually("its lines are in the log", lambda: lines_of("/shop/all", "--unit web") == expected)
    assert "systemd[1]: Started web.service" in drover_on(n1, "logs /shop/all --unit web.service")[0]
    owners = in_system("/shop/all", "python3 -c 'import pathlib, sys; print(*(pathlib.Path(it).owner() for it in sys.argv[1:]))' /run/secrets/* /usr")
    assert owners == "root postgres nobody", owners
    assert n1.get_unit_property(task["unit"], "OOMPolicy") == "continue"
    assert "s3cret" not in n1.succeed(f"systemctl show '{task['unit']}'")

with subtest("`why` names a routed port that only listens on loopback"):
    apply_systems([{**shop, "routes": [{"host": "shop.test", "port": 3000, "https": False}]}])
    eventually("it is reported", lambda: "port 3000 only listens on loopback" in why("/shop/all"))
    apply_systems([{**shop, "routes": [{"host": "shop.test", "port": 8000, "https": False}]}])
    assert "loopback" not in why("/shop/all"), why("/shop/all")

with subtest("a job runs a service in it, and has its output and its exit status"):
    assert run_job("dump")["result"] == "finished"
    eventually("its output is in its log", lambda: lines_of("job:dump") == ["42"])
    # The boot has run this one too, and another service requires it.
    in_system("/shop/all", "echo > /run/full")
    assert run_job("broken", 3)["result"] == "failed"
    assert in_system("/shop/all", ": > /run/full; systemctl is-active web") == "active"
    assert "broken.service has failed (exit-code 3)" in why("broken"), why("broken")
    drover_on(n1, "jobs run slow")
    eventually("its output arrives while it runs", lambda: lines_of("job:slow") == ["begun"])
    ask("DELETE", "/v1/scheduler/task/kill/slow")
    eventually("the service is stopped", lambda: not is_slow_running())
    drover_on(n1, "jobs run slow")
    eventually("it runs again", is_slow_running)
    n1.succeed("systemctl kill --kill-whom=main --signal=KILL 'drover-*slow*.service'")
    eventually("it does not outlive its task", lambda: not is_slow_running())
    in_system("/shop/all", "systemctl start --no-block slow")
    run_job("slow", 1)
    assert "it is already running" in why("slow") and is_slow_running(), why("slow")
    in_system("/shop/all", "systemctl stop slow")
    assert "there is no app /shop/lender with a 'system'" in apply_systems(jobs=[job("wrong", app="lender")], code=2)

with subtest("neither that failure, a service that fails in its stop, nor a single crash ends the system"):
    assert in_system("/shop/all", "systemctl stop java; systemctl show -P Result java") == "exit-code"
    in_system("/shop/all", "systemctl kill --signal=KILL web")
    eventually("it is restarted", lambda: lines_of("/shop/all", "--unit web") == expected * 2)
    unchanged(invocations(running("/shop/all")), invocations([task]))

with subtest("its root reaches nothing outside, and nothing that is read-only becomes writable"):
    name = n1.succeed("cat /proc/sys/kernel/hostname")
    assert run_job("ways")["result"] == "finished"
    *found, end = eventually("it has finished", lambda: (lines := lines_of("job:ways")) and "ways tried as" in lines[-1] and lines)
    log.log(end)
    # These reach the system's own systemd, processes, files, mounts and name.
    own = {
        "PID 1's own socket", "notifications to PID 1", "any other socket", "the namespaces of PID 1", "files of drover",
        "files of drover through another process", "files of drover as another user", "another process' memory", "another process' environment",
        "another process' files", "a debugger", "the end of another process", "the environments in units", "another control group",
        "a file of the system", "another file system", "a home", "a program that makes root of others", "the node's name", "a mount",
    }  # fmt: skip
    # Its own control groups, and symbols without their addresses.
    harmless = ("a setting that a driver leaves open: '/sys/fs/cgroup'", "the kernel's symbols: '0000000000000000 ")
    assert not [line for line in found if line.partition(": ")[0] not in own and not line.startswith(harmless)], found
    assert n1.succeed("cat /proc/sys/kernel/hostname") == name
    assert in_system("/shop/all", "echo /run/drover/* /var/lib/drover* /etc/drover*") == "/run/drover/journal /var/lib/drover* /etc/drover*"

with subtest("a flood of lines arrives whole, or the log says so"):
    run_job("flood")
    eventually("it is whole", lambda: set(lines_of("job:flood")) >= set(map(str, range(16000))) or reports_gap("flood"))
    drover_on(n1, "jobs run slow")
    eventually("it runs", is_slow_running)
    assert not reports_gap("slow")
    # The job's reader sleeps for the whole life of a file of the journal.
    n1.succeed("pkill -STOP -f '[j]ournalctl.*--since='")
    in_system("/shop/all", "journalctl --rotate; echo lost | systemd-cat; journalctl --sync; journalctl --rotate --vacuum-size=1")
    n1.succeed("pkill -CONT -f '[j]ournalctl.*--since='")
    in_system("/shop/all", "systemctl stop slow")
    eventually("the job's log has a notice", lambda: reports_gap("slow"))

with subtest("it stops cleanly, and the next task has its machine id, its name and the ids of its users"):
    before = identity()
    drover_on(n1, "apps restart /shop/all")
    assert ids(running("/shop/all")) != [task["id"]]
    assert identity() == before and before[1] == "all-0", before
    said = drover_on(n1, f"logs {task['id']} --lines all")[0]
    assert "database system is shut down" in said and "Failed unmounting" not in said, said
    assert not [line for line in lines_of("/shop/all", "--unit postgresql") if "recovery" in line]

with subtest("a job waits until its app runs"):
    drover_on(n1, "apps scale /shop/all=0")
    drover_on(n1, "jobs run dump")
    eventually("the reason is reported", lambda: "its system does not run" in why("dump"))
    drover_on(n1, "apps scale /shop/all=1")
    eventually("it has run", lambda: lines_of("job:dump") == ["42", "42"])
    drover_on(n1, "apps scale /shop/all=0")

with subtest("a job boots a system of its own for one service"):
    small = make_system("small", {"boot.service": f"{ONESHOT}'echo booted'\n"}, {"once.service": f"{ONESHOT}'echo ran $CODE; exit $CODE'\n"})
    for service, code in [("once", 0), ("once", 4), ("boot", 0)]:
        apply_systems(jobs=[{"name": "alone", "parents": [], "retries": 0, "system": small, "service": service, "env": {"CODE": str(code)}}])
        run_job("alone", code)
    expected = ["booted", "ran 0", "booted", "ran 4", "booted"]
    eventually("each has run once", lambda: [line for line in lines_of("job:alone") if line in expected] == expected)

with subtest("a system fails with the name of its service, and the old instance keeps running"):
    apply_systems([{"id": "/shop/try", "system": small, "volumes": [], "mem": 128}])
    old = running("/shop/try")
    crashing = "[Service]\nExecStart=/bin/sh -c 'sleep 1; echo bad setting; exit 2'\nRestart=always\nRestartSec=2\n"
    for broken, reason in [
        (make_system("crashing", {"a.service": crashing}), "a.service keeps crashing (exit-code): bad setting"),
        (make_system("failing", {"b.service": f"{ONESHOT}'echo no table; exit 5'\n"}), "b.service has failed (exit-code 5): no table"),
        (make_system("typo", {"c.service": f"[Unit]\nRequires=bd.service\n{JAVA}"}), "c.service was not started, because it requires bd.service"),
        (make_system("invalid", {"d.service": "[Service]\nUser=root\n"}), "d.service was not started, because its unit file is invalid"),
        (make_system("inactive", {}, last="echo no such user; exit 9"), "its init has exited with status 9: no such user"),
        (programs_of_systems[0], "it is no system, because it has no `init`"),
    ]:
        apply_systems([{"id": "/shop/try", "system": broken, "volumes": [], "mem": 128, "backoffSeconds": 300}], options="--no-block --force")
        eventually(reason, lambda reason=reason: reason in failure_of("/shop/try"))
        assert reason in why("/shop/try"), why("/shop/try")
        unchanged(invocations([each for each in running("/shop/try") if each["id"] == old[0]["id"]]), invocations(old))

with subtest("a system whose boot fails can be repaired"):
    locked = make_system("locked", {"e.service": f"{ONESHOT}'test -e /var/repaired'\n"})
    apply_systems([{"id": "/shop/locked", "system": locked, "mem": 128, "env": {"SYSTEM_RESCUE": "1"}}], options="--no-block")
    eventually("it waits", lambda: "waits for the repair of e.service" in why("/shop/locked"))
    in_system("/shop/locked", ": > /var/repaired && systemctl restart e")
    eventually("it runs", lambda: running("/shop/locked"))
    said = apply_systems([{"id": "/shop/locked", "system": locked, "volumes": [{"name": "media", "path": "/srv"}]}], options="--dry-run")
    assert "loses the state of its services" in said, said

with subtest("a slow boot says what it waits for, and can be stopped at any step"):
    waiting = make_system("waiting", {"migrate.service": f"{ONESHOT}'exec sleep infinity'\n"}, last="busybox sleep 4")
    for step in ("its systemd", "migrate.service"):
        apply_systems([{"id": "/shop/slow", "system": waiting, "volumes": [], "mem": 128}], options="--no-block")
        eventually(f"it waits for {step}", lambda step=step: f"its system waits for {step}" in why("/shop/slow"))
        assert not running("/shop/slow")
        assert step == "its systemd" or in_system("/shop/slow", "systemctl show -P ActiveState migrate") == "activating"
        ask("DELETE", "/v2/apps/shop/slow?force=true")
        eventually("it has stopped before it would be killed", lambda: not tasks_of("/shop/slow"), timeout=100)
