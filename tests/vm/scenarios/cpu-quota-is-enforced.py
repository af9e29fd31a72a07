# nodes: masters=1 agents=0 vm=true long=true systemd=each timeout=600
"""A busy app with a limit of CPUs gets exactly the CPU time of its quota. `cpus` is only a weight: it limits an app only while others need the
CPU. The API reports the CPU time that the kernel has measured, and for a run also its peak memory and its IO."""

bring_up_machine()


def spinner(app, **more):
    return sleeper(app, 1, cpus=0.25, cmd="while :; do :; done", **more)


def measure(task):
    """The numbers of CPUs that the task has used and that were idle during ten seconds, by the clock of the node."""

    def sample():
        out = n1.succeed(f"systemctl show --property=CPUUsageNSec --value '{task['unit']}'; cat /proc/uptime")
        used, clock, idle = out.split()
        return float(clock), int(used) / 1e9, float(idle)

    before = sample()
    after = eventually("ten seconds passed on the node", lambda: sample()[0] >= before[0] + 10 and sample())
    seconds, used, idle = (b - a for a, b in zip(before, after))
    log.log(f"{used / seconds:.2f} CPUs used, {idle / seconds:.2f} idle")
    return used / seconds, idle / seconds


with subtest("a busy app gets half a CPU, its quota"):
    deploy(spinner("/bounded", resourceLimits={"cpus": 0.5}))
    task = wait_running("/bounded", 1)[0]
    used, _ = measure(task)
    assert 0.2 <= used <= 0.55, used

with subtest("the kernel has throttled it"):
    group = n1.get_unit_property(task["unit"], "ControlGroup")
    periods = dict(line.split() for line in n1.succeed(f"cat '/sys/fs/cgroup{group}/cpu.stat'").splitlines())
    assert int(periods["nr_throttled"]) > 10, periods

with subtest("the API reports its current and earlier usage"):

    def usage():
        [known] = tasks_of("/bounded")
        assert 0.2 <= known["use"]["cpus"] <= 0.55 and known["use"]["memBytes"] > 0, known
        [node] = ask("GET", "/drover/v1/nodes")["nodes"]
        assert node["use"]["cpus"] >= known["use"]["cpus"] * 0.9, node
        assert ask("GET", "/drover/v1/status")["use"] == node["use"]
        return True

    eventually("the lists contain the usage", usage)
    history = ask("GET", f"/drover/v1/usage?task={task['id']}&range=5m")
    log.log(f"its history: {history}")
    assert history["stepMs"] == 10_000 and history["limits"]["cpus"] == 0.25, history
    series = history["series"]
    assert any(0.2 <= cpus <= 0.55 for cpus in series["cpus"] if cpus is not None), history
    assert series["memBytes"][-1] > 0, history
    assert "ioBytes" in series, history

with subtest("the API returns its unit and its processes, with their arguments only for some roles"):
    detail = ask("GET", f"/drover/v1/tasks/{task['id']}")
    unit = detail["unit"]
    assert (unit["name"], unit["activeState"], unit["controlGroup"]) == (task["unit"], "active", group), detail
    assert unit["workingDirectory"] == n1.get_unit_property(task["unit"], "WorkingDirectory"), detail
    [process] = [process for process in detail["processes"] if process["pid"] == unit["mainPid"]]
    assert process["controlGroup"] == group and process["command"] == "/bin/sh -c while :; do :; done", detail
    created = ask("POST", "/drover/v1/access", {"name": "reader", "role": "viewer"})
    header = f"Authorization: Bearer {created['token']}"
    seen = json.loads(n1.succeed(f"curl --silent --fail --header '{header}' '{API}/drover/v1/tasks/{task['id']}'"))
    assert [process["command"] for process in seen["processes"] if not process["command"].endswith("/cat")] == ["/bin/sh"], seen
    ask("DELETE", "/drover/v1/access/reader")

with subtest("without a quota, the same app uses the idle CPU time"):
    change("/bounded", {"instances": 0})
    wait_running("/bounded", 0)
    deploy(spinner("/free"))
    free = wait_running("/free", 1)[0]
    used, idle = measure(free)
    # The daemons need a part of the same CPU, so the task's own part depends on the load. But nothing is left idle.
    assert used > 0.35 and idle < int(n1.succeed("nproc")) - 1 + 0.05, (used, idle)
    group = n1.get_unit_property(free["unit"], "ControlGroup")
    assert n1.succeed(f"cat '/sys/fs/cgroup{group}/cpu.max'").split()[0] == "max"

empty_cluster()

# It reads and writes past the page cache, and has released its memory when it waits for /etc/go.
USER = """
import mmap, os, time
hoard = b"x" * (40 << 20)
del hoard
block, file = mmap.mmap(-1, 1 << 20), os.open("file", os.O_RDWR | os.O_CREAT | os.O_DIRECT)
for number in range(12):
    os.pwrite(file, block, number << 20)
for number in range(24):
    os.preadv(file, [block], number % 12 << 20)
until = time.process_time() + 0.5
while time.process_time() < until:
    pass
print(time.process_time(), flush=True)
while not os.path.exists("/etc/go"):
    time.sleep(0.2)
"""


def start_run(job, cmd=f"exec python3 -c {shlex.quote(USER)}", mem=128):
    ask("POST", "/drover/v1/apply", {"jobs": [{"name": job, "cmd": cmd, "mem": mem, "retries": 0, "parents": []}]})
    ask("POST", f"/drover/v1/jobs/{job}/run")


def usage_of(job):
    """Seconds of CPU time, and MiB of peak memory, read and written."""

    def ended():
        newest = ask("GET", f"/drover/v1/jobs/{job}/history")["runs"][0]
        return newest["state"] == "done" and newest

    used = eventually("its run has ended", ended, timeout=90)["usage"]
    log.log(f"{job} has used {used}")
    return used["cpuMs"] / 1000, *(used[name] / 2**20 for name in ("memoryPeakBytes", "ioReadBytes", "ioWriteBytes"))


def wait_used(job):
    return float(eventually("it has done its work", lambda: job_journal(job), timeout=90)[0])


def check_usage(job):
    own, (cpu, peak, read, written) = wait_used(job), usage_of(job)
    # systemd's work for the sandbox counts too, and so do the files of Python that were not in the cache.
    assert own <= cpu < own + 3 and 40 < peak < 64 and 24 <= read < 40 and 12 <= written < 14, (own, cpu, peak, read, written)


with subtest("a run that is killed has what it used"):
    start_run("killed")
    wait_used("killed")
    ask("DELETE", "/scheduler/task/kill/killed")
    check_usage("killed")

with subtest("so has one that exits while the agent is stopped"):
    start_run("unseen")
    wait_used("unseen")
    [unit] = task_units(n1)
    n1.succeed("systemctl stop droverd-standalone", "touch /etc/go")
    eventually("it has exited", lambda: n1.get_unit_property(unit, "SubState") == "exited")
    n1.succeed("systemctl daemon-reload", "systemd-run --unit=droverd-standalone --property=Restart=always droverd standalone")
    check_usage("unseen")

with subtest("the next run of the job does not inherit that, however short it is"):
    start_run("unseen", "exec dd if=/dev/zero of=file bs=2M count=1 oflag=direct status=none")
    eventually("the history has both", lambda: len(ask("GET", "/drover/v1/jobs/unseen/history")["runs"]) == 2)
    _, peak, read, written = usage_of("unseen")
    assert 2 < peak < 16 and read < 4 and 2 <= written < 3, (peak, read, written)

with subtest("the peak of a run that is out of memory is its limit, and no slice of a run stays"):
    start_run("greedy", mem=32)
    assert 31 < usage_of("greedy")[1] < 34
    eventually("the slices are gone", lambda: not n1.succeed("systemctl list-units --plain --no-legend 'drover-jobs-*-_*'").strip())
    n1.succeed("rm /etc/go")
