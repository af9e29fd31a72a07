# nodes: masters=1 agents=1 vm=false restic=true alone=true long=true timeout=900
"""A snapshot that would freeze the task for too long, or take the last 5 % of the disk, fails beforehand. Health checks do not count during a
freeze, and the task runs again if the snapshot is killed. A directory that is full or not mounted fails the backup, and keeps the earlier
ones. An empty successor of a volume does not displace its backups."""

# Stops the snapshot as soon as it has frozen the task.
CATCH = """
import glob, os, signal, sys, time
while open(sys.argv[1]).read() != "1\\n":
    time.sleep(0.001)
for unit in glob.glob("/sys/fs/cgroup/drover.slice/droverd-transfer-*-backup.service/cgroup.procs"):
    os.kill(int(open(unit).read()), signal.SIGSTOP)
"""
MOUNT = "/mnt/backups"
SETTINGS = {"maxFreeze": "2min", "check": 0}
CHECK = {"path": "/", "intervalSeconds": 1, "timeoutSeconds": 2, "maxConsecutiveFailures": 3, "gracePeriodSeconds": 60, "delaySeconds": 0}

n2.give_disk(VOLUMES, 1024)
n2.give_disk(MOUNT, 128)
bring_up_cluster()
bank = Bank("/bank", 32, backup=SETTINGS, healthChecks=[CHECK])
[task] = wait_running("/bank", 1)
freeze = f"/sys/fs/cgroup{n2.get_unit_property(task['unit'], 'ControlGroup')}/cgroup.freeze"
write_file(n2, "/root/catch.py", CATCH)
backups(f"init {MOUNT}")
backups("create")


def is_unharmed():
    bank.wait_writing()
    assert ids(running("/bank")) == ids([task])
    n2.wait_until_fails(f"ls -d {VOLUMES}/*.backup", timeout=SOON)


def fails_for(*reasons):
    saved = generations("/bank")
    message = backups("create /bank", fails=True)
    log.log(message.splitlines()[-1])
    assert all(reason in message for reason in reasons), message
    assert generations("/bank") == saved
    is_unharmed()


def start_frozen_backup():
    n1.succeed("systemd-run --unit=create drover backups create /bank")
    n2.wait_until_fails("systemctl is-active catch", timeout=SOON)
    assert n2.succeed(f"cat {freeze}") == "1\n"


def catch():
    n2.succeed(f"systemd-run --unit=catch --collect --property=Nice=-20 python3 /root/catch.py {freeze}")


def outcome():
    n1.wait_until_fails("systemctl is-active create", timeout=SOON)
    return n1.get_unit_property("create", "Result")


with subtest("a freeze above `maxFreeze` does not begin, and the message has the remedies"):
    change("/bank", {"backup": {**SETTINGS, "maxFreeze": "1ms"}})
    catch()
    fails_for("maxFreeze", "cmd", "XFS")
    n2.require_unit_state("catch")

with subtest("health checks that fail during a freeze do not count"):
    change("/bank", {"backup": SETTINGS})
    start_frozen_backup()
    # These requests time out like the checks, and twice as often as those may.
    for _ in range(2 * CHECK["maxConsecutiveFailures"]):
        n2.fail(f"curl --silent --max-time 3 n2:{task['ports'][0]}")
    n2.succeed("systemctl kill --signal=CONT 'droverd-transfer-*-backup.service'")
    assert outcome() == "success"
    is_unharmed()

with subtest("the task runs again if the snapshot is killed during the freeze"):
    catch()
    start_frozen_backup()
    n2.succeed("systemctl kill --signal=KILL 'droverd-transfer-*-backup.service'")
    assert outcome() == "exit-code"
    is_unharmed()

with subtest("a snapshot leaves the last 5 % of the disk"):
    # The changes would fit, but only 50 of 1024 MiB are free.
    n2.succeed(f"fallocate -l $(($(df --output=avail -B1 {VOLUMES} | tail -n 1) - (50 << 20))) {VOLUMES}/filler")
    fails_for("must leave 52 MiB")
    n2.succeed(f"rm {VOLUMES}/filler")

with subtest("a directory that is not mounted gets nothing"):
    moment = bank.back_up()
    n2.succeed(f"mount -t tmpfs empty {MOUNT}")
    fails_for(MOUNT)
    assert not n2.succeed(f"ls -A {MOUNT}")
    n2.succeed(f"umount {MOUNT}")

with subtest("a full directory fails the backup, and still restores"):
    moment = bank.back_up()
    n2.execute(f"cat /dev/zero > {MOUNT}/filler")
    fails_for("no space left")
    backups("restore /bank --yes")
    bank.started_with(*moment)
    n2.succeed(f"rm {MOUNT}/filler")

with subtest("an empty successor does not displace the backups of a deleted volume"):
    moment = bank.back_up()
    at = generations("/bank")[0]
    empty_cluster()
    for volume in ("data", "receipts"):
        n1.succeed(f"drover volumes delete /bank:{volume} --yes")
    successor = Bank("/bank", backup={**SETTINGS, "keep": {"within": "0s", "daily": 1, "monthly": 0}})
    successor.back_up()
    backups(f"restore /bank --at {at} --yes")
    successor.started_with(*moment, of=bank)
