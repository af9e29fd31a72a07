# nodes: masters=3 agents=2 vm=false bare=true alone=true timeout=420 long=true
"""The commands of the README and of docs/operating/installing.md, used unchanged on machines with only the Debian package, create a cluster that
runs the example app, also after a reboot of all machines. The README's `curl` gets the app's page.
An upgrade of the package restarts no task. Its removal stops the tasks of the
machine. After a purge nothing remains, and the machine can start a new cluster, also with only the two programs and the units."""

import re
from concurrent.futures import ThreadPoolExecutor

from lab import host

# Sections with commands for the source tree, and for examples/shop, which has its own scenarios.
NOT_FOR_NODES = {"Try and test", "Try it on production's data first"}

everywhere = machines
machine_by_name = {machine.name: machine for machine in everywhere}
start_all()

# Heading -> its blocks of commands, each with the names of its machines if the text contains them.
commands_below = {}
text = (host.REPO / "README.md").read_text() + (host.REPO / "docs/operating/installing.md").read_text()
for heading, names, commands in re.findall(r"^## (.+)$|^```sh(.*)\n((?s:.*?))^```$", text, re.MULTILINE):
    if heading:
        below = heading
    else:
        commands_below.setdefault(below, []).append((names.split(), commands))
last_token = ""


def on_each(chosen, act):
    """Calls a function for all these machines in parallel. Returns the results."""
    return list(ThreadPoolExecutor().map(act, chosen))


def follow(heading, *chosen, has_edge=True):
    """Executes the commands below a heading. Each must succeed. Replaces the example token by the last one that was printed. Without an edge,
    it leaves out `curl`. Returns the output of the last block."""
    global last_token
    outputs = []
    for names, commands in commands_below[heading]:
        curl = 'command curl --silent --show-error --fail "$@"' if has_edge else "true"
        script = f"curl() {{ {curl}; }}; cd; exec 2>&1\n" + commands.replace("drover1.…", last_token)
        outputs = on_each([machine_by_name[name] for name in names] or chosen, lambda machine: machine.succeed(script))
        last_token = (re.findall(r"^drover1\.\S+$", "\n".join(outputs), re.MULTILINE) or [last_token])[-1]
    return "\n".join(outputs)


def output_of(arguments):
    return json.loads(n1.succeed(f"drover --output json {arguments}"))


def running_on(*names):
    """Waits until exactly three instances of the app run, all of them on these machines, according to the masters and to systemd.
    Returns a machine that runs one."""

    def placed():
        tasks = output_of("tasks list --app /web")["tasks"]
        assert [task["state"] for task in tasks] == ["running"] * 3, tasks
        assert {task["node"] for task in tasks} <= set(names), tasks
        units = [unit for name in names for unit in task_units(machine_by_name[name])]
        assert sorted(units) == sorted(task["unit"] for task in tasks), units
        return machine_by_name[tasks[0]["node"]]

    return eventually(f"the app runs on {' and '.join(names)}", placed)


def traces(machine):
    """The files, accounts and units of drover on a machine, except logs, the package, and data of apt and dpkg."""
    places = "-path /proc -o -path /sys -o -path /root -o -path /tmp -o -path /var/log -o -path /var/cache"
    files = machine.succeed(f"find / \\( {places} \\) -prune -o -iname '*drover*' -print")
    accounts = machine.execute("getent passwd drover; getent group drover")[1]
    units = machine.succeed("systemctl list-units --all --plain --no-legend 'drover*'")
    return (files + accounts + units).splitlines()


with subtest("the commands of the README succeed"):
    assert not traces(n5), "drover is already installed"
    follow("Start with several machines")
    t.assertIn("/web cannot be reached from outside", follow("Run something", n1, has_edge=False))
    running_on("n4", "n5")

with subtest("everything runs again after a reboot of all machines"):
    on_each(everywhere, lambda machine: machine.reboot())
    # The first agent may have got all instances, because the other one had reported its shutdown.
    busy = running_on("n4", "n5")
    (other,) = {n4, n5} - {busy}
    assert [master["name"] for master in output_of("masters list")["masters"]] == ["n1", "n2", "n3"]

with subtest("an upgrade restarts the daemon but no task"):

    def upgrade(machine):
        role = "master" if machine is n1 else "agent"
        before = unit_facts(machine)
        old = machine.get_unit_property(f"droverd-{role}.service", "MainPID")
        machine.succeed(
            "dpkg-deb --raw-extract /root/drover_*.deb /tmp/newer",
            "sed -i 's/^Version: .*/&+newer/' /tmp/newer/DEBIAN/control",
            "dpkg-deb -Znone --build /tmp/newer /tmp/newer.deb && rm -r /tmp/newer",
            "apt install /tmp/newer.deb",
        )
        assert "+newer" in machine.succeed("dpkg-query --show drover")
        assert machine.get_unit_property(f"droverd-{role}.service", "MainPID") not in ("0", old)
        unchanged(unit_facts(machine), before)
        return before

    of_master, of_agent = on_each([n1, busy], upgrade)
    assert of_agent, "no task was running there"
    # The tasks count as running while their agent restarts. If it were removed before it has reconnected, nobody would hear of their end.
    eventually("all agents are connected", lambda: all(node["state"] == "up" for node in output_of("nodes list")["nodes"]))
    running_on("n4", "n5")

with subtest("a removal stops the tasks of the machine, and they are replaced on others"):
    busy.succeed("apt remove --yes drover")
    assert not task_units(busy)
    busy.fail("pgrep droverd")
    running_on(other.name)

with subtest("installed again, the machine is part of the cluster again"):
    busy.succeed("apt install /root/drover_*.deb")
    eventually("it is up", lambda: all(node["state"] == "up" for node in output_of("nodes list")["nodes"]))

with subtest("after a purge nothing remains, and the machine can start its own cluster"):
    busy.succeed("apt purge --yes drover")
    assert not traces(busy), traces(busy)
    follow("Install", busy)
    output = follow("Run something", busy)
    assert "/web is at http://localhost/\n" in output and output.endswith("\nit works\n"), output

with subtest("the programs and the units work without the package, also after a reboot"):
    busy.succeed("apt purge --yes drover")
    assert not traces(busy), traces(busy)
    busy.succeed("dpkg-deb --fsys-tarfile /root/drover_*.deb | tar -xC / ./usr/bin/drover ./usr/bin/droverd")
    busy.copy_from_host(str(host.REPO / "units"), "/root/units")
    follow("Without a package", busy)
    follow("Run something", busy, has_edge=False)
    busy.reboot()
    eventually("the app runs again", lambda: len(task_units(busy)) == 3)

followed = {"Install", "Without a package", "Start with several machines", "Run something"}
assert set(commands_below) == followed | NOT_FOR_NODES, f"the README has other sections with commands: {set(commands_below)}"
