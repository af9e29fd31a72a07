# nodes: masters=1 agents=1 vm=true restic=true xfs=true alone=true long=true systemd=257 timeout=1500
"""`drover node volume-file` moves the volumes of a node with ext4 into XFS in a file, and loses nothing if it is killed or the power fails. The
file keeps its blocks and can grow, and the agent does not start without it. A new machine gets one with the command that `cluster init` prints."""

import re

FILE = f"{VOLUMES}.xfs"
agents[:] = [n1]


def file_system(machine=n1):
    return machine.succeed(f"stat -f -c %T {VOLUMES}").strip()


def node(name="n1"):
    [found] = [each for each in ask("GET", "/drover/v1/nodes")["nodes"] if each["name"] == name]
    return found


def refused(command, *words):
    output = n1.fail(f"{command} 2>&1")
    assert all(word in output for word in words), output


def leftovers():
    return n1.succeed(f"find {STATE} -maxdepth 1 -name 'volumes.*' -printf '%f\\n'").split()


def pause_at(program, pattern, size="400M"):
    """Starts the command, and returns when it calls this program with such arguments."""
    real = n1.succeed(f"command -v {program}").strip()
    n1.succeed("rm -rf /run/pause")
    write_file(n1, f"/run/pause/{program}", f'#!/bin/sh\ncase "$*" in {pattern}) touch /run/pause/reached; exec sleep infinity;; esac\nexec {real} "$@"\n')
    # /run may forbid programs.
    n1.succeed(f"rm -rf /root/pause; cp -r /run/pause /root/pause; chmod +x /root/pause/{program}")
    n1.succeed(f"systemd-run --collect --unit=moving --setenv=PATH=/root/pause:$PATH drover node volume-file {size} --yes")
    n1.wait_until_succeeds("test -e /run/pause/reached", timeout=180)


def lose_power():
    cut_power(n1)
    power_on(n1)
    wait_whole(180)


def has_all_its_blocks():
    length, blocks = map(int, n1.succeed(f"stat -c '%s %b' {FILE}").split())
    return blocks * 512 >= length


start_all()
for machine in (n1, n2):
    # A real machine finds this module itself.
    write_file(machine, "/etc/systemd/system/loop.service", "[Unit]\nDefaultDependencies=no\nBefore=sysinit.target\n"
        "[Service]\nType=oneshot\nExecStart=insmod /usr/lib/lab-modules/loop.ko\n[Install]\nWantedBy=sysinit.target\n")  # fmt: skip
    machine.succeed("systemctl enable --now loop.service")
bring_up_with_defaults()
counter = Counter("/counter", 16)
directory = counter.place()[1]
n1.succeed(f"python3 -c \"import os; os.setxattr('{directory}/big', 'user.kept', b'yes')\"", "sync")

with subtest("the doctor misses reflinks only when an app needs them"):
    assert not node().get("hasReflinks") and "/counter" not in n1.execute("drover doctor")[1]
    change("/counter", {"rollout": {"keepData": "PT1H"}})
    counter.wait_writing()
    assert re.search(r"reflinks .*/counter.*\n.*drover node volume-file SIZE", n1.execute("drover doctor")[1])

with subtest("what cannot work changes nothing"):
    before = invocations(wait_running("/counter", 1))
    refused("drover node volume-file 1T --yes", "a tenth stays free")
    refused("drover node volume-file 400M", "stops all tasks", "--yes")
    refused("drover node volume-file 400M --no-start", "needs a stop of the tasks")
    refused("drover cluster init --volume-file 400M", "needs a stop of the tasks")
    assert not leftovers() and invocations(wait_running("/counter", 1)) == before

with subtest("the agent waits for the copy, and returns with the directory if the command is killed"):
    pause_at("cp", "*")
    n1.succeed("systemctl start --no-block droverd-agent")
    n1.wait_until_succeeds("journalctl --unit droverd-volumes | grep 'waiting for another command'", timeout=SOON)
    n1.fail("systemctl is-active droverd-agent")
    n1.succeed("systemctl kill --signal=KILL moving")
    wait_whole()
    counter.check()
    assert (file_system(), leftovers()) == ("ext2/ext3", [])

with subtest("after a power failure before the commit, the volumes are in the directory"):
    pause_at("umount", "*")
    lose_power()
    counter.check()
    assert (file_system(), leftovers()) == ("ext2/ext3", [])

with subtest("after one after the commit, they are in the file"):
    pause_at("mount", "*/volumes")
    lose_power()
    counter.check()
    assert (file_system(), leftovers()) == ("xfs", ["volumes.xfs"])
    assert n1.succeed(f"python3 -c \"import os; print(os.getxattr('{directory}/big', 'user.kept').decode())\"") == "yes\n"
    assert n1.succeed(f"stat -c %a {VOLUMES} {FILE}").split() == ["700", "600"]
    assert node()["hasReflinks"] and 250 << 20 < node()["resources"]["diskBytes"] < 400 << 20, node()
    assert re.search("volumes +have reflinks", n1.execute("drover doctor")[1])

with subtest("its only loop device has sectors that bypass the cache on every disk, and vanishes with the mount"):
    assert n1.succeed(f"losetup --associated {FILE} --noheadings --output LOG-SEC,DIO,AUTOCLEAR").split() == ["4096", "1", "1"]

with subtest("fstrim takes no blocks from the file"):
    n1.execute(f"fstrim {VOLUMES}")
    assert has_all_its_blocks()

with subtest("the file grows beside its task, also after an interruption, and does not shrink"):
    before = invocations(wait_running("/counter", 1))
    pause_at("xfs_growfs", "*", "600M")
    n1.succeed("systemctl kill --signal=KILL moving")
    for _ in range(2):
        log.log(n1.succeed("drover node volume-file 600M 2>&1"))
    refused("drover node volume-file 400M", "cannot shrink")
    eventually("the node offers more", lambda: node()["resources"]["diskBytes"] > 400 << 20)
    assert has_all_its_blocks() and invocations(wait_running("/counter", 1)) == before

with subtest("the agent starts neither without the file, nor on volumes that the file would hide"):
    n1.succeed("systemctl stop drover.slice droverd-agent", f"umount {VOLUMES}", f"mv {FILE} /root/away")
    n1.fail("systemctl start droverd-agent")
    n1.wait_until_succeeds("journalctl --unit droverd-agent | grep 'is not mounted'", timeout=SOON)
    refused("drover doctor", "the volume file is not mounted")
    refused("drover node volume-file 600M", "volumes.xfs is missing")
    n1.succeed(f"mkdir {VOLUMES}/other", f"mv /root/away {FILE}")
    refused("drover node volume-file", "would hide")
    n1.succeed(f"rmdir {VOLUMES}/other")
    wait_whole()
    counter.check()

with subtest("the task finds its volume after a reboot"):
    n1.reboot()
    wait_whole(180)
    counter.check()
    assert file_system() == "xfs"

with subtest("a backup uses the reflinks"):
    n1.succeed("mkdir /mnt/backups", "mount --bind /mnt/backups /mnt/backups")
    backups("init /mnt/backups")
    backups("create /counter")
    messages = [each["message"] for each in ask("GET", "/drover/v1/backups?name=/counter")["operations"] if each["kind"] == "backup"]
    assert any("for a reflink copy" in message for message in messages), messages

with subtest("the printed command gives a new machine a file"):
    [join] = re.findall(r"drover node join .*", n1.succeed("drover cluster init --volume-file 600M 2>&1"))
    log.log(n2.succeed(f"{join} 2>&1"))
    assert file_system(n2) == "xfs"
    eventually("it reports reflinks", lambda: node("n2")["hasReflinks"])
