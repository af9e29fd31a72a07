# nodes: masters=1 agents=0 vm=true
"""The kernel kills an app that uses more memory than its limit, and no other one. The API reports memory as the reason. An app
with a limit above its reservation may use it, and is the first to be killed when its node runs out of memory."""

bring_up_machine()

with subtest("the node reports that the kernel enforces memory limits"):
    assert "memory" in ask("GET", "/drover/v1/nodes")["nodes"][0]["enforces"]

with subtest("an app stays within its limit"):
    deploy(sleeper("/modest", 1, mem=56))
    modest = wait_running("/modest", 1)[0]
    assert n1.get_unit_property(modest["unit"], "MemoryMax") == str(56 << 20)

with subtest("it gets more memory without a restart"):
    process = n1.get_unit_property(modest["unit"], "MainPID")
    change("/modest", {"mem": 64})
    group = "/sys/fs/cgroup" + n1.get_unit_property(modest["unit"], "ControlGroup")
    n1.wait_until_succeeds(f"grep -x {64 << 20} '{group}/memory.max'", timeout=SOON)
    n1.succeed(f"grep -x {process} '{group}/cgroup.procs'")

with subtest("another one exceeds its limit and is killed, and the reason is reported"):
    deploy(sleeper("/greedy", 1, mem=64, cmd="exec python3 -c 'hoard = bytearray(512 << 20)'", backoffSeconds=60))

    def failure():
        return ask("GET", "/v2/apps//greedy")["app"].get("lastTaskFailure")

    found = eventually("its failure is reported", failure)
    assert found["state"] == "TASK_FAILED" and "memory" in found["message"].lower(), found
    n1.succeed("journalctl --no-pager --dmesg | grep --ignore-case 'memory cgroup out of memory'")


def hoarder(app, megabytes, **more):
    program = f'import time; hoard = b"x" * ({megabytes} << 20); print("has it", flush=True); time.sleep(1e6)'
    return sleeper(app, 1, cmd=f"exec python3 -c '{program}'", backoffSeconds=60, **more)


def failure_of(app):
    return eventually(f"{app} has failed", lambda: ask("GET", f"/v2/apps{app}")["app"].get("lastTaskFailure"))["message"]


def in_group(unit, name):
    return n1.succeed(f"cat '/sys/fs/cgroup{n1.get_unit_property(unit, 'ControlGroup')}/{name}'").strip()


with subtest("an app uses more than its reservation, and is killed at its limit"):
    deploy(hoarder("/bursts", 48, mem=16, resourceLimits={"cpus": 0.9, "mem": 80}))
    deploy(hoarder("/exceeds", 96, mem=16, resourceLimits={"mem": 80}))
    eventually("it has the memory", lambda: "has it" in app_journal("/bursts"))
    bursts = wait_running("/bursts", 1)[0]
    assert int(in_group(bursts["unit"], "memory.current")) > 48 << 20 and in_group(bursts["unit"], "cpu.max") == "90000 100000"
    assert "its limit is 80 MiB (resourceLimits), of which 16 MiB" in failure_of("/exceeds")
    protected = [modest["unit"], bursts["unit"], "drover.slice"]
    eventually("reservations are protected", lambda: [int(in_group(unit, "memory.low")) >> 20 for unit in protected] == [64, 16, 80])

with subtest("when memory runs out, it is killed for a larger app that is within its reservation"):
    n1.succeed("systemctl set-property --runtime drover.slice MemoryMax=140M")
    deploy(hoarder("/entitled", 100, mem=128))
    assert "its node was out of memory" in failure_of("/bursts")
    eventually("the larger app has its memory", lambda: "has it" in app_journal("/entitled"))
    assert "lastTaskFailure" not in ask("GET", "/v2/apps/entitled")["app"]
    n1.succeed("systemctl set-property --runtime drover.slice MemoryMax=infinity")

with subtest("the other app was not restarted"):
    unchanged(invocations(wait_running("/modest", 1)), invocations([modest]))
