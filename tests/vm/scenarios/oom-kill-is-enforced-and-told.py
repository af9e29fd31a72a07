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

with subtest("a child of another one exceeds its limit, the whole task is killed, and the reason is reported"):
    deploy(sleeper("/greedy", 1, mem=64, cmd="python3 -c 'hoard = bytearray(512 << 20)'; sleep infinity", backoffSeconds=60))

    def failure():
        return ask("GET", "/v2/apps//greedy")["app"].get("lastTaskFailure")

    found = eventually("its failure is reported", failure)
    assert found["state"] == "TASK_FAILED" and "memory" in found["message"].lower(), found
    n1.succeed("journalctl --no-pager --dmesg | grep --ignore-case 'memory cgroup out of memory'")


def hoarder(app, megabytes, **more):
    program = f'import time; hoard = b"x" * ({megabytes} << 20); print("has it", flush=True); time.sleep(1e6)'
    return sleeper(app, 1, cmd=f"echo $DROVER_LIMIT_CPUS $DROVER_LIMIT_MEM; exec python3 -c '{program}'", backoffSeconds=60, **more)


def failure_of(app):
    return eventually(f"{app} has failed", lambda: ask("GET", f"/v2/apps{app}")["app"].get("lastTaskFailure"))["message"]


def in_group(unit, name):
    return n1.succeed(f"cat '/sys/fs/cgroup{n1.get_unit_property(unit, 'ControlGroup')}/{name}'").strip()


with subtest("an app uses more than its reservation, and is killed at its limit"):
    deploy(hoarder("/bursts", 48, mem=16, resourceLimits={"cpus": 0.9, "mem": 80}))
    deploy(hoarder("/exceeds", 96, mem=16, resourceLimits={"mem": 80}))
    eventually("it has the memory", lambda: app_journal("/bursts") == ["0.9 80", "has it"])
    bursts = wait_running("/bursts", 1)[0]
    assert int(in_group(bursts["unit"], "memory.current")) > 48 << 20 and in_group(bursts["unit"], "cpu.max") == "90000 100000"
    assert "its limit is 80 MiB (resourceLimits), of which 16 MiB" in failure_of("/exceeds")

with subtest("when memory runs out at an operator's limit, it is killed for a larger app that is within its reservation"):
    write_file(n1, "/run/systemd/system/drover.slice.d/override.conf", "[Slice]\nMemoryMax=140M\n")
    n1.succeed("systemctl daemon-reload")
    deploy(hoarder("/entitled", 100, mem=128))
    assert "its node was out of memory" in failure_of("/bursts")
    eventually("the larger app has its memory", lambda: "has it" in app_journal("/entitled"))
    assert "lastTaskFailure" not in ask("GET", "/v2/apps/entitled")["app"]
    ask("DELETE", "/v2/apps/entitled?force=true")

with subtest("an app keeps its page cache while another one reads more than fits"):
    for app in ("/greedy", "/bursts", "/exceeds"):
        ask("DELETE", f"/v2/apps{app}?force=true")
    eventually("they have stopped", lambda: task_units(n1) == [modest["unit"]])
    reads = "truncate --size {}M file && dd if=file of=/dev/null bs=1M status=none && echo read; exec sleep infinity"
    deploy(sleeper("/cached", 1, cmd=reads.format(32), mem=40))
    eventually("it has read its file", lambda: app_journal("/cached"))
    eventually("its slice has followed", lambda: int(in_group("drover-apps-cached.slice", "memory.low")))
    deploy(sleeper("/scans", 1, cmd=reads.format(400), mem=16, resourceLimits={"mem": "unlimited"}))
    eventually("it has read its file", lambda: app_journal("/scans"))
    assert int(in_group(running("/cached")[0]["unit"], "memory.current")) > 32 << 20
    n1.succeed("rm -r /run/systemd/system/drover.slice.d", "systemctl daemon-reload")

with subtest("a task gets swap only if it asks for it"):
    n1.succeed("dd if=/dev/zero of=/var/swap bs=1M count=96", "chmod 600 /var/swap", "mkswap /var/swap", "swapon /var/swap")
    deploy(hoarder("/swaps", 56, mem=48, unit={"MemorySwapMax": "64M"}))
    eventually("it has more than its mem", lambda: "has it" in app_journal("/swaps"))
    deploy(hoarder("/resident", 56, mem=48))
    assert "its limit is 48 MiB" in failure_of("/resident")
    ask("DELETE", "/v2/apps/swaps?force=true")
    eventually("it has stopped", lambda: not tasks_of("/swaps"))
    n1.succeed("swapoff /var/swap", "rm /var/swap")

with subtest("root reads these kills in the kernel's log only with ProtectKernelLogs=no"):
    n1.succeed("sysctl kernel.dmesg_restrict=0")
    reads = "dmesg --syslog 2> /dev/null | grep -q oom-kill && echo read || echo denied; exec sleep infinity"
    for app, protection, expect in [("/blind", "yes", "denied"), ("/reader", "no", "read")]:
        deploy(sleeper(app, 1, cmd=reads, user="root", unit={"ProtectKernelLogs": protection}))
        assert eventually("it has tried", lambda: app_journal(app)) == [expect]

with subtest("the other app was not restarted"):
    unchanged(invocations(wait_running("/modest", 1)), invocations([modest]))
