# nodes: masters=3 agents=3 vm=false timeout=420
"""The disk of a follower, the leader or a node is full or read-only. The daemon there continues with its reserve. Without
that it exits and logs the reason, and all others continue.
No acknowledged write is lost, tasks keep running, and the daemon restarts by itself when the disk works again. Guarantee 4."""

GREEDY = """
import os, sys, time
file = os.open(sys.argv[1], os.O_WRONLY | os.O_APPEND)
while True:
    try:
        os.write(file, bytes(1 << 20))
    except OSError:
        time.sleep(0.002)
"""

bring_up_cluster()
node = agents[0]
for machine in masters:
    on_small_disk(machine, "master")
    wait_whole()
on_small_disk(node, "agent")
wait_whole()
deploy(sleeper("/rest", 6, unreachableStrategy=PATIENT))
before = invocations(wait_running("/rest", 6))
clerk = Clerk(agents[1])


def follower():
    return [master for master in masters if master is not leader()][0]


def wait_logged(machine, role, text):
    eventually(f"{machine.name} logs {text!r}", lambda: text in daemon_journal(machine, role))


def wait_shown(machine):
    """Waits until the list of masters shows that this one is unresponsive, or that its log is behind."""
    other = [master for master in masters if master is not machine][0]

    def is_shown():
        known = {master["name"]: master for master in api(other, "GET", "/drover/v1/masters")["masters"]}
        return known[machine.name]["seenAgoMs"] > 5000 or known[machine.name]["lag"] > 20

    eventually(f"{machine.name} is shown as unresponsive or behind", is_shown)


def fill_without_reserve(machine, role, files):
    """A file loses the blocks beyond its end if it is truncated to its own length."""
    machine.succeed(f"systemctl stop droverd-{role}", f"cd {STATE}; for file in {files}; do truncate -s $(stat -c %s $file) $file; done")
    machine.succeed(f"find {STATE} -name reserve -exec truncate -s 0 {{}} +")
    fill_disk(machine)
    machine.succeed(f"systemctl start --no-block droverd-{role}")


with subtest("a task takes all space of three disks, and whatever becomes free: the daemons keep writing, and report that"):
    daemons = [(leader(), "master"), (follower(), "master"), (node, "agent")]
    pids = [machine.get_unit_property(f"droverd-{role}.service", "MainPID") for machine, role in daemons]
    for machine, _ in daemons:
        fill_disk(machine)
        machine.succeed(f"systemd-run --unit=greedy python3 -c {shlex.quote(GREEDY)} {STATE}/filler")
    eventually("each is a problem", lambda: len(problems("reserve_in_use")) == 3)
    clerk.wait_for_writes(30)
    # Their records need new pages of the ledger.
    deploy(sleeper("/late", 8, constraints=[["hostname", "IS", node.name]]))
    wait_running("/late", 8)
    ask("DELETE", "/v2/apps/late")
    # A vote needs a new file.
    other = [master for master in masters if all(master is not machine for machine, _ in daemons)][0]
    other.succeed("systemctl stop droverd-master")
    daemons[0][0].succeed("systemctl restart droverd-master")
    clerk.wait_for_writes()
    other.succeed("systemctl start droverd-master")
    assert pids[1:] == [machine.get_unit_property(f"droverd-{role}.service", "MainPID") for machine, role in daemons[1:]]
    for machine, role in daemons:
        assert machine.get_unit_property(f"droverd-{role}.service", "NRestarts") == "0", machine.name

with subtest("the reserves return with the free space"):
    for machine, _ in daemons:
        machine.succeed("systemctl stop greedy")
        free_disk(machine)
    wait_whole()
    eventually("the problems are over", lambda: not problems("reserve_in_use"))

for choose in (follower, leader):
    with subtest(f"the disk of a {choose.__name__} is full, and it has no reserve: it exits and logs the reason, and the others continue"):
        full = choose()
        fill_without_reserve(full, "master", "master/raft/wal-*")
        wait_logged(full, "master", "No space left on device")
        wait_shown(full)
        clerk.wait_for_writes()

    with subtest("there is free space again, and it restarts by itself"):
        free_disk(full)
        wait_whole()
        clerk.wait_for_writes()

with subtest("the disk of a master is read-only: it exits and logs the reason, and restarts when the disk is writable"):
    broken = leader()
    broken.succeed(f"systemctl stop droverd-master && mount -o remount,ro {STATE} && systemctl start --no-block droverd-master")
    wait_logged(broken, "master", "Read-only file system")
    clerk.wait_for_writes()
    broken.succeed(f"mount -o remount,rw {STATE}")
    wait_whole()

with subtest("the disk of a node is full, and it has no reserve: its agent exits at the next write, and all tasks keep running"):
    units = unit_facts(node)
    fill_without_reserve(node, "agent", "agent/ledger")
    # So many that their records do not fit on the last page of the file.
    change("/rest", {"instances": 36})
    wait_logged(node, "agent", "No space left on device")
    unchanged({unit: facts for unit, facts in unit_facts(node).items() if unit in units}, units)

with subtest("there is free space again: it restarts by itself, and starts the new tasks"):
    free_disk(node)
    wait_node(node, "up")
    after = invocations(wait_running("/rest", 36))
    assert before.items() <= after.items(), (before, after)

with subtest("the disk of a node is read-only: the same"):
    units = unit_facts(node)
    node.succeed(f"systemctl stop droverd-agent && mount -o remount,ro {STATE} && systemctl start --no-block droverd-agent")
    wait_logged(node, "agent", "Read-only file system")
    unchanged(unit_facts(node), units)
    node.succeed(f"mount -o remount,rw {STATE}")
    wait_node(node, "up")
    unchanged(invocations(wait_running("/rest", 36)), after)

with subtest("no acknowledged write was lost"):
    clerk.stop()
    for machine in masters:
        off_small_disk(machine, "master")
        wait_whole()
    off_small_disk(node, "agent")
    wait_whole()
    unchanged(invocations(wait_running("/rest", 36)), after)
