# nodes: masters=1 agents=0 vm=true nix=true images=true postgres=true alone=true long=true systemd=257 timeout=900
"""The limits of a task hold for its whole system, whose root cannot raise them. The kernel kills a service that exceeds them or its own, and
the others continue. It still stops cleanly when it has used up its processes."""

start_all()
n1.succeed("insmod /usr/lib/lab-modules/overlay.ko")
bring_up_with_systems()


FORKS = """
import threading, time
while True:
    try:
        threading.Thread(target=time.sleep, args=[1e6]).start()
    except RuntimeError:
        time.sleep(0.1)
"""


def hoarder(megabytes, more=""):
    return f"[Service]\nType=oneshot\nExecStart=/usr/bin/python3 -c 'b\"x\" * ({megabytes} << 20)'\n{more}"


others = {
    "hoard.service": hoarder(320),
    "small.service": hoarder(32, "MemoryMax=16M\n"),
    "forks.service": "[Service]\nTasksMax=infinity\nExecStart=/usr/bin/python3 /etc/forks.py\n",
    "spin.service": "[Service]\nExecStart=/bin/sh -c 'while :; do :; done'\n",
}
system = make_system("limited", {"postgresql.service": POSTGRES}, others, {"forks.py": FORKS})
apply_systems([{"id": "/limited", "system": system, "network": "host", "unit": {"TasksMax": "200"}, "mem": 192, "cpus": 0.2, "resourceLimits": {"cpus": 0.4}}])
[task] = running("/limited")
group = "/sys/fs/cgroup" + n1.get_unit_property(task["unit"], "ControlGroup")

with subtest("its root cannot raise a limit"):
    for name in ("memory.max", "cpu.max", "pids.max"):
        in_system("/limited", f"test -e /sys/fs/cgroup/{name} && ! echo max > /sys/fs/cgroup/{name}")

with subtest("it gets no second /proc or /sys, which would lack their masks"):
    for kind in ("proc", "sysfs"):
        assert "permission denied" in in_system("/limited", f"! {programs_of_systems[0]}/bin/busybox mount -t {kind} none /mnt 2>&1")

with subtest("a service that takes too much memory is killed alone"):
    for unit in ("hoard", "small"):
        assert in_system("/limited", f"systemctl start {unit}; systemctl show -P Result {unit}") == "oom-kill"
    assert in_system("/limited", "systemctl show -P ActiveState -P NRestarts postgresql").split() == ["0", "active"]
    unchanged(invocations(running("/limited")), invocations([task]))

with subtest("a busy service gets the CPU time of the task"):
    in_system("/limited", "systemctl start spin")
    sample = f"grep usage_usec '{group}/cpu.stat' | cut -d' ' -f2; date +%s%6N"
    used, started, used_later, ended = map(int, n1.succeed(f"{sample}; sleep 5; {sample}").split())
    assert 0.1 < (used_later - used) / (ended - started) < 0.45, (used, started, used_later, ended)

with subtest("without free processes it is still shut down"):
    in_system("/limited", "systemctl stop spin && systemctl start forks")
    n1.wait_until_succeeds(f"grep -x 168 '{group}/system/pids.current'", timeout=SOON)
    drover_on(n1, "apps scale /limited=0")
    eventually("PostgreSQL has stopped", lambda: "database system is shut down" in lines_of("/limited", "--unit postgresql")[-1])
