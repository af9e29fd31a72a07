# nodes: masters=1 agents=2 vm=false alone=true long=true
"""Volumes are made, moved and replaced after a backup. The restored masters give each instance its newest data, or let an operator choose.
A node that returns after its volume was replaced keeps what was written since the export."""

master = masters[0]
bring_up_cluster()


def volumes(arguments):
    return master.succeed(f"drover volumes {arguments} 2>&1")


def copy_of(app, state):
    [copy] = eventually(f"a copy is {state}", lambda: ask("GET", f"/drover/v1/volumes?copies=true&app={app}&state={state}")["volumes"])
    return copy["reference"]


def continues(counter, count):
    """Waits until the app writes to a volume with its first files, and with at least this many numbers from before its start."""
    eventually(f"{counter.app} runs on its volume", lambda: [task["node"] for task in running(counter.app)] == [counter.record()["node"]])
    machine, files = counter.wait_writing()
    assert files == counter.files and len(counter.numbers()) > count, (files, count)
    return machine


moved, replaced = Counter("/moved", 1), Counter("/replaced", 1)
master.succeed("drover cluster snapshot save /var/tmp/backup")
made = Counter("/made", 1)
volumes("move /moved:data")
moved.check()
volumes("export /replaced:data /var/tmp/data.tar")
volumes("import /unstarted:data /var/tmp/data.tar")
volumes("import /replaced:data /var/tmp/data.tar --replace")
replaced.wait_writing()[0].succeed(f"touch {replaced.place()[1]}/newer")
counts = {counter.app: len(counter.numbers()) for counter in (moved, replaced, made)}
home = moved.place()

master.succeed("systemctl stop droverd-master", f"rm -r {STATE}/master")
master.succeed(f"drover cluster snapshot restore /var/tmp/backup --name {master.name} --yes")

with subtest("a volume that was made or moved since the backup is found, also if its app is applied immediately"):
    ask("POST", "/v2/apps", made.definition)
    continues(made, counts["/made"])
    eventually("the moved volume is adopted", lambda: moved.place() == home)
    continues(moved, counts["/moved"])
    moved.check()
    master.succeed("drover volumes export /unstarted:data - | tar -xO --wildcards '*log' | grep -x 1")

with subtest("with two directories the instance waits, and no message advises deleting one"):
    copy = copy_of("/replaced", "found")
    for command in ("why /replaced", "status"):
        eventually(f"`{command}` names the copy", lambda command=command: copy in master.execute(f"drover {command}")[1])
        assert "delete" not in master.execute(f"drover {command}")[1]
    assert not running("/replaced")
    volumes(f"adopt {copy}")
    continues(replaced, counts["/replaced"]).succeed(f"test -e {replaced.place()[1]}/newer")
    assert "is deleted" in volumes(f"delete {copy_of('/replaced', 'superseded')} --yes")
    wait_for_directories(replaced.record()["id"], [(replaced.place()[0].name, replaced.record()["directory"])])

with subtest("a node that returns after an import elsewhere keeps its directory, which can be exported and adopted"):
    lost = replaced.place()[0]
    [other] = [agent for agent in agents if agent is not lost]
    lost.block()
    wait_node(lost, "unreachable")
    count = len(replaced.numbers())
    volumes(f"import /replaced:data /var/tmp/data.tar --replace --node {other.name}")
    lost.unblock()
    wait_node(lost, "up")
    assert continues(replaced, 0) is other
    copy = copy_of("/replaced", "superseded")
    assert len(master.succeed(f"drover volumes export {copy} - | tar -xO --wildcards '*log'").split()) >= count
    master.succeed(f"drover nodes cordon {lost.name}")
    assert "is cordoned" in master.fail(f"drover volumes adopt {copy} 2>&1")
    master.succeed(f"drover nodes resume {lost.name}")
    volumes(f"adopt {copy}")
    continues(replaced, count).succeed(f"test -e {replaced.place()[1]}/newer")
