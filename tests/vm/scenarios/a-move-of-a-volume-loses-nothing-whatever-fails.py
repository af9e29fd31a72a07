# nodes: masters=3 agents=3 vm=false timeout=900 long=true
"""A move continues under another leader. If it is cancelled, a node is lost or the disk is full, the app runs on the original, and nothing is
left on the target. A volume on a lost node is restored elsewhere, or given up, only on request."""

bring_up_cluster()

counter = Counter("/counter", 64)
source = counter.check()


def volumes(arguments, code=0):
    client = [master for master in masters if master.name not in powered_off][0]
    return "".join(drover_on(client, f"volumes {arguments}", code))


def other_than(*machines):
    return [agent for agent in agents if agent not in machines][0]


def shape(machine, verb, rule=""):
    device = machine.succeed(f"ip -o route get $(getent ahostsv4 {masters[0].name} | awk '{{print $1; exit}}')").split(" dev ")[1].split()[0]
    machine.succeed(f"tc qdisc {verb} dev {device} root {rule}")


def start_slow_move(target):
    """Returns while the data is copied."""
    shape(source, "add", "tbf rate 16mbit burst 64kb latency 100ms")
    volumes(f"move /counter:data --to {target.name} --detach")
    eventually("a part is copied", lambda: counter.record()["transfer"]["bytes"] > 0)
    target.wait_until_succeeds(f"ls -d {STATE}/volumes/*.partial", timeout=SOON)


def start_lingering_move(target):
    """Returns while the instance is being stopped."""
    source.succeed("touch /etc/linger")
    volumes(f"move /counter:data --to {target.name} --detach")
    eventually("the instance is stopped", lambda: counter.record()["transfer"]["step"] == "stopping")
    # The step starts before the signal arrives. On a busy node, that reaches the children of the shell late.
    [task] = tasks_of("/counter")
    unit = f"drover-{task['id']}.service"

    def lingered():
        return journal(source, f"_SYSTEMD_UNIT={unit}").count("lingers")

    eventually("the instance has the signal", lingered)
    source.wait_until_succeeds(f"pkill --parent {source.get_unit_property(unit, 'MainPID')}", timeout=SOON)
    before = lingered()
    eventually("the instance still lingers", lambda: lingered() > before + 3)
    t.assertEqual(counter.record()["transfer"]["step"], "stopping")


def wait_aborted(why):
    eventually(f"the move is aborted: {why}", lambda: why in counter.record()["lastError"])


with subtest("a move is cancelled"):
    start_slow_move(other_than(source))
    volumes("move /counter:data --cancel")
    shape(source, "del")
    assert counter.check() is source

with subtest("the next leader continues a move, while it copies and while the instance stops"):
    target = other_than(source)
    source.succeed("touch /etc/linger")
    start_slow_move(target)
    old = kill_leader()
    shape(source, "del")
    wait_for_leader(other_than=old)
    power_on(old)
    wait_whole()
    eventually("the instance is stopped", lambda: counter.record()["transfer"]["step"] == "stopping")
    old = kill_leader()
    source.succeed("rm /etc/linger")
    eventually("it has moved", lambda: counter.record()["node"] == target.name)
    power_on(old)
    source = counter.check()

with subtest("the target is lost while the instance stops: the app runs on the original again"):
    target = other_than(source)
    start_lingering_move(target)
    cut_power(target)
    source.succeed("rm /etc/linger")
    wait_aborted(f"{target.name} became unreachable")
    assert counter.wait_writing()[0] is source
    power_on(target)
    wait_whole()
    assert counter.check() is source

with subtest("the source is lost while it is copied: the app waits for it"):
    start_slow_move(target)
    cut_power(source)
    wait_aborted(f"{source.name} became unreachable")
    assert not running("/counter") and counter.record()["state"] == "unreachable"
    power_on(source)
    wait_whole()
    assert counter.check() is source

with subtest("the disk of the target is full"):
    on_small_disk(target, "agent", 32)
    wait_whole()
    task = ids(running("/counter"))
    assert "the disk is full" in volumes(f"move /counter:data --to {target.name}", code=1)
    assert counter.check() is source and ids(running("/counter")) == task
    off_small_disk(target, "agent")
    wait_whole()

with subtest("the volume of a lost node is restored elsewhere, and the node keeps its copy until that is deleted"):
    volumes("export /counter:data /var/tmp/data.tar")
    cut_power(source)
    wait_node(source, "unreachable")
    assert "--node NODE" in volumes("import /counter:data /var/tmp/data.tar --replace", code=1)
    volumes(f"import /counter:data /var/tmp/data.tar --replace --node {target.name}")
    assert counter.wait_writing() == (target, counter.files)
    power_on(source)
    wait_whole()
    superseded = "/drover/v1/volumes?copies=true&app=/counter&state=superseded"
    [copy] = eventually("the copy is listed", lambda: ask("GET", superseded)["volumes"])
    source.succeed(f"test -d {VOLUMES}/{copy['directory']}")
    volumes(f"delete {copy['reference']} --yes")
    record = counter.record()
    wait_for_directories(record["id"], [(target.name, record["directory"])])

with subtest("or it is given up, and the instance starts empty"):
    cut_power(target)
    wait_node(target, "unreachable")
    assert "--force" in volumes("delete /counter:data --yes", code=1)
    assert "is given up" in volumes("delete /counter:data --force --yes")
    machine, files = counter.wait_writing()
    assert machine is not target and files != counter.files
    power_on(target)
    wait_whole()
    wait_for_directories(record["id"], [])

empty_cluster()
volumes("delete /counter:data --yes")
masters[0].succeed("rm /var/tmp/data.tar")
