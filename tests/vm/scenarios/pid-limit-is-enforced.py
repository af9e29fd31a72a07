# nodes: masters=1 agents=0 vm=true
"""The kernel rejects new processes of a task at the limit of its unit, and the API reports that as the reason of a failure. The machine
stays usable."""

bring_up_machine()

with subtest("every task has a limit, also by default"):
    deploy(sleeper("/quiet", 1))
    quiet = wait_running("/quiet", 1)[0]
    n1.succeed(f"grep -x 4096 '/sys/fs/cgroup{n1.get_unit_property(quiet['unit'], 'ControlGroup')}/pids.max'")

with subtest("a fork bomb reaches its limit and keeps running"):
    # A shell exits when it cannot fork. This program tries again.
    bomb = "import os, time\nwhile True:\n  try:\n    os.fork() or time.sleep(1e6)\n  except BlockingIOError:\n    time.sleep(0.1)\n"
    deploy(sleeper("/bomb", 1, mem=256, args=["python3", "-c", bomb], cmd=None, unit={"TasksMax": "50"}))
    task = wait_running("/bomb", 1)[0]
    group = n1.get_unit_property(task["unit"], "ControlGroup")

    def rejected_forks():
        return int(n1.succeed(f"cat '/sys/fs/cgroup{group}/pids.events'").split()[1])

    eventually("the kernel has rejected a process", lambda: rejected_forks() > 0)
    assert int(n1.succeed(f"cat '/sys/fs/cgroup{group}/pids.current'")) == 50

with subtest("the other app and the machine are not affected"):
    unchanged(invocations(wait_running("/quiet", 1)), invocations([quiet]))
    n1.succeed("true")

with subtest("the fork bomb can be stopped with all its processes"):
    ask("DELETE", "/v2/apps//bomb?force=true")
    eventually("only the unit of the other app is left", lambda: task_units(n1) == [quiet["unit"]])
    n1.fail(f"test -e '/sys/fs/cgroup{group}'")

with subtest("if a program exits at its limit, that is reported as the reason"):
    deploy(sleeper("/gives-up", 1, cmd="for i in $(seq 60); do sleep 60 & done; wait", unit={"TasksMax": "20"}, backoffSeconds=60))

    def failure():
        return ask("GET", "/v2/apps//gives-up")["app"].get("lastTaskFailure")

    found = eventually("its failure is reported", failure)
    assert "TasksMax" in found["message"], found
