# nodes: masters=3 agents=3 vm=false long=true
"""An export freezes the writers of a volume for a moment. They run again if its unit or the agent is killed just then, and no snapshot is left."""

# Stops the export as soon as it has frozen the task.
CATCH = """
import os, signal, sys, time
freeze, unit = sys.argv[1:]
while open(freeze).read() != "1\\n":
    time.sleep(0.001)
os.kill(int(open(unit).read()), signal.SIGSTOP)
"""

bring_up_cluster()

counter = Counter("/counter", 64)
node = counter.check()
client = masters[0]
[task] = running("/counter")
unit = f"droverd-transfer-{counter.record()['directory']}-export.service"
freeze = f"/sys/fs/cgroup{node.get_unit_property(task['unit'], 'ControlGroup')}/cgroup.freeze"
processes = f"/sys/fs/cgroup/drover.slice/{unit}/cgroup.procs"
node.succeed(f"cat >/var/tmp/catch.py <<'END'\n{CATCH}\nEND")


def start_frozen_export():
    node.succeed(f"systemd-run --unit=catch --collect --property=Nice=-20 python3 /var/tmp/catch.py {freeze} {processes}")
    client.succeed("systemd-run --unit=export --collect drover volumes export /counter:data /var/tmp/data.tar")
    node.wait_until_fails("systemctl is-active catch", timeout=SOON)
    assert node.succeed(f"cat {freeze}") == "1\n"


def check_thawed():
    node.wait_until_succeeds(f"grep -qx 0 {freeze}", timeout=SOON)
    client.wait_until_fails("systemctl is-active export", timeout=SOON)
    client.fail("test -e /var/tmp/data.tar")
    assert counter.check() is node and ids(running("/counter")) == ids([task])


with subtest("the command says what was done"):
    said = "".join(drover_on(client, "volumes export /counter:data /var/tmp/data.tar"))
    assert "frozen for" in said and "other moments" not in said, said
    client.succeed("rm /var/tmp/data.tar")
    check_thawed()

with subtest("the unit of the export is killed"):
    start_frozen_export()
    node.succeed(f"systemctl kill --signal=KILL {unit}")
    check_thawed()

with subtest("the agent is killed"):
    start_frozen_export()
    node.succeed("systemctl kill --signal=KILL droverd-agent", f"systemctl kill --signal=CONT {unit}")
    check_thawed()

empty_cluster()
drover_on(client, "volumes delete /counter:data --yes")
node.succeed("rm /var/tmp/catch.py")
