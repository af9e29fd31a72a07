# nodes: masters=1 agents=0 vm=true alone=true systemd=252 timeout=900
"""With default settings, all tasks together cannot take the memory or the processes that the node needs. While five tasks without limits
allocate and fork without end, no daemon restarts, and a modest app answers through HAProxy. A new limit kills no task."""

ALL_TASKS = "/sys/fs/cgroup/drover.slice"
UNLIMITED = {"mem": 32, "cpus": 0.1, "resourceLimits": {"mem": "unlimited"}}

# With vfork: User Mode Linux panics if a process is killed during a fork. The scenario with Debian's kernel has real forks.
GREEDY = """
import os
hoard = []
while True:
    hoard.append(b"x" * (8 << 20))
    try:
        os.posix_spawnp("sleep", ["sleep", "infinity"], {})
    except OSError:
        pass
"""

# It keeps as many threads as it gets.
THREADS = """
import _thread, time
_thread.stack_size(1 << 16)
try:
    while True:
        _thread.start_new_thread(time.sleep, (1e6,))
except RuntimeError:
    print("no more", flush=True)
    time.sleep(1e6)
"""


def python(program):
    return f"python3 -c {shlex.quote(program)}"


def hoarding(megabytes):
    return python(f"import time; hoard = b'x' * ({megabytes} << 20); print('has it', flush=True); time.sleep(1e6)")


def daemons():
    units = "droverd-master droverd-agent droverd-haproxy systemd-journald dbus database"
    return n1.succeed(f"systemctl show --property=Id,MainPID,InvocationID {units}")


def number(file, key=""):
    return int(n1.succeed(f"grep '^{key}' {file}").split()[-1])


def visit():
    assert n1.succeed("curl --silent --fail --max-time 30 --header 'Host: modest.example.org' 127.0.0.1") == modest["id"]
    return True


def remove(app):
    ask("DELETE", f"/v2/apps{app}?force=true")
    eventually("it has stopped", lambda: task_units(n1) == [modest["unit"]])


start_all()
# The default takes long to reach on this kernel.
n1.succeed("sysctl kernel.threads-max=800")
bring_up_with_defaults()
make_edges([n1])
deploy(site("modest.example.org", "/modest", 1, mem=64, healthChecks=[{"path": "/", "intervalSeconds": 5}]))
[modest] = wait_running("/modest", 1)
eventually("it answers", visit)

with subtest("five tasks allocate and fork, beside a service of the node that needs more than is not offered"):
    n1.succeed(f"systemd-run --unit=database {hoarding(850)}")
    n1.wait_until_succeeds("journalctl --unit=database --output=cat | grep -x 'has it'", timeout=SOON)
    before = daemons()
    deploy(sleeper("/greedy", 5, cmd=f"exec {python(GREEDY)}", backoffFactor=1, **UNLIMITED))
    while number(f"{ALL_TASKS}/memory.events", "oom_group_kill") < 5:
        visit()
    assert "out of memory" in ask("GET", "/v2/apps/greedy")["app"]["lastTaskFailure"]["message"]
    remove("/greedy")
    assert daemons() == before
    kills = n1.succeed("dmesg | grep -o 'constraint=CONSTRAINT_[A-Z]*' | sort -u").split()
    assert kills == ["constraint=CONSTRAINT_MEMCG"], f"the whole machine has run out of memory: {kills}"
    visit()

with subtest("when tasks have all their processes, the node can still start its own"):
    deploy(sleeper("/threads", 1, cmd=f"exec {python(THREADS)}", **UNLIMITED))
    eventually("it gets no more", lambda: "no more" in app_journal("/threads"))
    n1.succeed("for i in $(seq 30); do sleep 1 & done; wait", "drover status || test $? = 3")
    remove("/threads")
    assert daemons() == before

with subtest("what the service has freed is available to tasks again"):
    n1.succeed("systemctl stop database")
    eventually("the limit has grown", lambda: number(f"{ALL_TASKS}/memory.max") > 1000 << 20)
    deploy(sleeper("/large", 1, cmd=f"exec {hoarding(480)}", **UNLIMITED))
    eventually("it has the memory", lambda: "has it" in app_journal("/large"))
    large = wait_running("/large", 1)

with subtest("an agent that finds no limit, as after release 0.1.0, kills no task that is above the new one"):
    n1.succeed("systemctl stop droverd-agent", "rm -r /run/systemd/system.control/drover*", "systemctl daemon-reload")
    n1.succeed(f"grep -x max {ALL_TASKS}/memory.max", """printf '[agent.resources]\nmem = "128M"\n' >> /etc/drover/drover.toml""")
    n1.succeed("systemctl start droverd-agent")
    assert eventually("there is a limit", lambda: number(f"{ALL_TASKS}/memory.max")) > 480 << 20
    assert n1.get_unit_property(large[0]["unit"], "SubState") == "running"
    remove("/large")
    eventually("the limit follows the offer", lambda: number(f"{ALL_TASKS}/memory.max") < 416 << 20)

with subtest("files that earlier tasks have left in /dev/shm take no reservation away"):
    n1.succeed("systemd-run --wait --slice=drover-jobs.slice sh -c 'head -c 330M /dev/zero > /dev/shm/left'")
    eventually("the limit has grown", lambda: number(f"{ALL_TASKS}/memory.max") > 500 << 20)
    deploy(sleeper("/small", 1, cmd=f"exec {hoarding(50)}", mem=64))
    eventually("it has the memory", lambda: "has it" in app_journal("/small"))
    assert "reserved" not in n1.execute("drover doctor")[1]

with subtest("the modest app is the same process"):
    unchanged(invocations(wait_running("/modest", 1)), invocations([modest]))
    eventually("it answers", visit)

# This is last, because under such a limit the kernel may kill the modest app too.
with subtest("under a limit of the operator that is too low, the doctor and the reason of a kill say so"):
    limit = number(f"{ALL_TASKS}/memory.stat", "shmem ") + (120 << 20)
    n1.succeed(f"systemctl set-property drover.slice MemoryMax={limit}")
    eventually("the doctor names the files", lambda: "have left 330 MiB" in n1.execute("drover doctor")[1])
    n1.succeed(f"systemctl set-property drover.slice MemoryMax={limit - (70 << 20)}")
    failure = eventually("the kernel kills", lambda: ask("GET", "/v2/apps/small")["app"].get("lastTaskFailure"))
    assert "the node has less than its tasks have reserved" in failure["message"], failure
    n1.succeed("rm /dev/shm/left")
    eventually("the finding is gone", lambda: "reserved" not in n1.execute("drover doctor")[1])
