# nodes: masters=1 agents=0 vm=true restic=true xfs=true alone=true long=true systemd=257 timeout=900
"""The commands of docs/reference/backups.md put the volumes of a node with ext4 on XFS. A snapshot then needs no space for a copy, its freeze
is short, and the file system is mounted again after a reboot."""

import re

from lab import host

[recipe] = re.findall(r"^```sh\n(systemctl stop droverd-agent\n.*?)^```$", (host.REPO / "docs/reference/backups.md").read_text(), re.M | re.S)

start_all()
n1.succeed("insmod /usr/lib/lab-modules/loop.ko", "mkdir /mnt/backups", "mount --bind /mnt/backups /mnt/backups")
bring_up_with_defaults()

with subtest("the commands work"):
    n1.succeed(recipe.replace("100G", "400M"))
    assert n1.succeed(f"stat -f -c %T / {VOLUMES}").split() == ["ext2/ext3", "xfs"]
    wait_whole()

with subtest("a volume that is larger than the free space is backed up with the default `maxFreeze`, and restored"):
    bank = Bank("/bank", 64)
    n1.succeed(f"fallocate -l $(($(df --output=avail -B1 {VOLUMES} | tail -n 1) - (60 << 20))) {VOLUMES}/filler")
    backups("init /mnt/backups")
    moment = bank.back_up()
    [message] = [each["message"] for each in ask("GET", "/drover/v1/backups?name=/bank")["operations"] if each["kind"] == "backup"]
    log.log(message)
    assert "reflink" in message
    n1.succeed(f"rm {VOLUMES}/filler")
    backups("restore /bank --yes")
    bank.started_with(*moment)

with subtest("the task finds its volumes after a reboot"):
    count = bank.count()
    # A real machine finds this module itself.
    write_file(n1, "/etc/systemd/system/loop.service", "[Unit]\nDefaultDependencies=no\nBefore=local-fs-pre.target\nWants=local-fs-pre.target\n"
        "[Service]\nType=oneshot\nExecStart=insmod /usr/lib/lab-modules/loop.ko\n[Install]\nWantedBy=sysinit.target\n")  # fmt: skip
    n1.succeed("systemctl enable loop.service")
    n1.reboot()
    eventually("it has started again", lambda: bank.found()["transfers"] >= count)
    bank.started_with(count)
