# nodes: masters=1 agents=2 vm=false restic=true alone=true long=true timeout=1500
"""On ext4 with Debian's restic, and on XFS with the newest: a volume that fills 70 % of its disk is backed up and checked, and the next backup
only uploads what has changed, even if size and time have stayed. restic alone gets all of it. If the destination has lost the last backup or
its data, or the node its power, the next backup is whole. So is one whose predecessors have expired."""

from tutorial.reader import blocks

MOUNT, MIB = "/mnt/backups", 1 << 20
SETTINGS = {"maxFreeze": "1min", "check": 0}
# Each signal is a store to the same mapped page.
MAPPER = """
import mmap, os, signal
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
file = os.open("data/mapped", os.O_RDWR | os.O_CREAT)
if not os.fstat(file).st_size:
    os.write(file, bytes(2 << 20))
mapped = mmap.mmap(file, 0)
while signal.sigwait([signal.SIGUSR1]):
    mapped[0] += 1
"""
VARIED = """
mkdir -p many a/b empty; head -c 30M /dev/urandom | split -b 30K -a 3 - many/; ln many/aaa a/b/link; ln -s /etc/shadow out; mkfifo fifo
truncate -s 40M sparse; echo middle | dd of=sparse bs=1M seek=21 conv=notrunc; echo odd > "$(printf 'not \\377\\nutf-8')"
chown 1234:5678 a many/aab; python3 -c 'import os; os.setxattr("many/aab", "user.origin", b"camera")'
"""
OPTIONS = "--numeric-owner --xattrs --xattrs-include='*' --acls"

n2.give_disk(VOLUMES, 400, is_ext4=True)
n3.give_disk(VOLUMES, 400, is_xfs=True)
n1.give_disk(MOUNT, 1024)
for agent in agents:
    agent.share_disk(MOUNT, n1)
bring_up_cluster()
n3.install_program("newest/restic")
write_file(n1, "/root/recovery.key", n1.succeed(f"drover backups init {MOUNT}"))
[*_, extraction] = blocks("backups.md", "With restic alone")[0].strip().splitlines()


def restic(commands):
    return restic_alone(n1, MOUNT, backup_set("/photos")["repository"], commands)


def write(script):
    machine, directory = place_of("/photos:data")
    return machine.succeed(f"cd {directory} && sh -ec {shlex.quote(script)}")


def fingerprint(machine, directory):
    """Of names, contents, links, owners, modes, times of modification and attributes."""
    return machine.succeed(f"tar -C {directory} --sort=name {OPTIONS} --pax-option=delete=atime,delete=ctime,exthdr.name=x -c . | cksum")


def back_up():
    """Returns the bytes that restic has got, and the message."""
    machine, directory = place_of("/photos:data")
    machine.wait_until_fails(f"find {directory} -newerct '3 seconds ago' | grep -a .", timeout=SOON)
    [operation] = json.loads(n1.succeed("drover backups create /photos -o json"))["operations"]
    log.log(f"{operation['bytes'] / MIB:.1f} of {operation['backup']['bytes'] / MIB:.1f} MiB: {operation['message']}")
    return operation["bytes"], operation["message"]


def newest_snapshot():
    mark = json.loads(restic("restic snapshots --no-lock --json --tag complete"))[-1]
    [snapshot] = [tag.removeprefix("snapshot=") for tag in mark["tags"] if tag.startswith("snapshot=")]
    return snapshot


def assert_saved():
    """Follows the guide, and compares the result with the volume."""
    dump = extraction.replace("SNAPSHOT", newest_snapshot()).partition(" > ")[0]
    restic(f"mkdir {MOUNT}/found; {dump} | tar -C {MOUNT}/found --delay-directory-restore {OPTIONS} -xp")
    t.assertEqual(fingerprint(n1, f"{MOUNT}/found"), fingerprint(*place_of("/photos:data")))
    n1.succeed(f"rm -r {MOUNT}/found")


def store(machine, expected):
    [task] = wait_running("/photos", 1)
    machine.succeed(f"systemctl kill --signal=USR1 {task['unit']}")
    eventually("it has stored", lambda: int(write("od -An -tu1 -N1 mapped")) == expected)


for node in agents:
    pinned = {"constraints": [["hostname", "IS", node.name]], "backup": SETTINGS}
    program = {"cmd": f"exec python3 -c {shlex.quote(MAPPER)}", "mem": 64, "unreachableStrategy": PATIENT}
    deploy(sleeper("/photos", 1, volumes=[{"name": "data", "path": "data"}], **program, **pinned))
    wait_running("/photos", 1)
    eventually("it has mapped its file", lambda: write("test -s mapped && echo yes"))

    with subtest(f"{node.name}: a volume that fills 70 % of its disk is backed up and checked"):
        write(VARIED)
        size = int(write("df --output=size -B1 . | tail -n 1"))
        missing = size * 7 // 10 - int(write("du -s -B1 . | cut -f1"))
        write(f"head -c {missing + MIB} /dev/urandom | split -b 50M - large-")
        store(node, 1)
        assert back_up()[0] > size * 0.68
        backups("check /photos")
        assert_saved()

    with subtest(f"{node.name}: the next backup has each change, and little else"):
        assert back_up()[0] == 0
        store(node, 2)
        for file, block in [("large-ab", 9), ("many/aac", 0)]:
            write(f"touch -r {file} /tmp/time; echo changed | dd of={file} bs=1M seek={block} conv=notrunc; touch -r /tmp/time {file}")
        write("rm many/aad")
        assert 4 * MIB < back_up()[0] < 25 * MIB
        assert_saved()

    with subtest(f"{node.name}: a backup is whole if the last one was forgotten, or has lost data"):
        write("rm large-a[c-z]")
        back_up()
        packs = f"find {MOUNT}/{backup_set('/photos')['repository']}/data -type f -size +2M -delete"
        for fault in ("restic forget {snapshot}", f"{packs}; restic rebuild-index"):
            restic(fault.replace("{snapshot}", newest_snapshot()))
            assert "all files were read" in back_up()[1]
            assert_saved()

    with subtest(f"{node.name}: after a power failure, it finds the data that it has uploaded"):
        cut_power(node)
        wait_node(node, "unreachable")
        power_on(node)
        wait_whole()
        wait_running("/photos", 1)
        assert back_up()[0] < 25 * MIB

    with subtest(f"{node.name}: a backup needs none of those that have expired"):
        change("/photos", {"backup": {**SETTINGS, "keep": {"within": "0s", "daily": 1, "monthly": 0}}})
        back_up()
        assert len(json.loads(restic("restic snapshots --no-lock --json"))) == 2
        saved = fingerprint(*place_of("/photos:data"))
        write("rm -r many")
        backups("restore /photos --yes")
        t.assertEqual(fingerprint(*place_of("/photos:data")), saved)
        assert int(write("du -B1 sparse | cut -f1")) < MIB

    empty_cluster()
    for copy in ask("GET", "/drover/v1/volumes?copies=true&app=/photos&state=superseded")["volumes"]:
        n1.succeed(f"drover volumes delete {copy['reference']} --yes")
    n1.succeed("drover volumes delete /photos:data --yes")
    backups("delete /photos --all --yes")
    node.wait_until_fails(f"ls {VOLUMES} | grep -v lost+found", timeout=SOON)

    with subtest(f"{node.name}: later backups have one moment of two volumes too"):
        bank = Bank(f"/bank-{node.name}", 12, **pinned)
        bank.back_up()
        moment = bank.back_up()
        backups(f"restore {bank.app} --yes")
        bank.started_with(*moment)
        empty_cluster()
