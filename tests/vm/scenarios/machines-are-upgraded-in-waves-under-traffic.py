# nodes: masters=3 agents=1 vm=false alone=true long=true timeout=900
"""`drover nodes upgrade` upgrades and reboots three machines that are masters and nodes, one at a time. Visitors lose no
request, and a volume loses no write. A failure stops the upgrade and shows its output. Each command runs once, whatever it restarts."""

import contextlib

from lab.host import LabError

bring_up_cluster()

edge = agents[0]
make_edges([edge])
# The command restarts both daemons, as the package of drover does.
COMMAND = """\
echo "$(cat /proc/sys/kernel/random/boot_id) $(date +%s.%N)" >> /var/lib/upgrades
test ! -e /etc/broken || { echo 'E: 100% of ${disk} is full' >&2; exit 100; }
systemctl restart droverd-master droverd-agent
touch /run/reboot-required
"""
for machine in masters:
    seeds = json.dumps([f"{master.name}:7071" for master in masters])
    settings = f"[agent]\nmasters = {seeds}\n[agent.resources]\ncpus = 4.0\nmem = '4G'\n[agent.upgrade]\ncommand = '''\n{COMMAND}'''\n"
    write_file(machine, "/etc/drover/drover.toml", config_of(machine) + settings)
    join(machine, "agent")
agents.extend(masters)
names = " ".join(machine.name for machine in masters)


def runs(machine):
    """The boot id and the time of each run of the command."""
    return [line.split() for line in machine.succeed("cat /var/lib/upgrades 2> /dev/null || true").splitlines()]


def wait_for_upgrade(state):
    def has_finished():
        # The lab starts a container again at the first command after its reboot.
        for machine in masters:
            with contextlib.suppress(LabError):
                machine.connect()
        response = json.loads(edge.succeed(f"timeout 5 drover --addr {ADDRESSES} nodes upgrade --status -o json"))
        active = [node for node in response["upgrade"]["nodes"] if node["step"] not in ("pending", "done", "failed")]
        largest_wave.append(len(active))
        if active != shown:
            shown[:] = active
            log.info(", ".join(f"{node['name']} {node['step']} {node.get('waitsFor', '')}" for node in active))
        return response["upgrade"]["state"] not in ("running", "stopping") and response["upgrade"]

    largest_wave, shown = [0], []
    upgrade = eventually("the upgrade has finished", has_finished, timeout=600)
    assert upgrade["state"] == state and max(largest_wave) <= 1, (upgrade, max(largest_wave))
    return upgrade


def cordons():
    return {node["name"]: node["cordon"]["state"] for node in ask("GET", "/drover/v1/nodes")["nodes"] if "cordon" in node}


drover_on(edge, f"nodes cordon {edge.name}")
deploy(site("shop.test"))
wait_running("/web", 3)
counter = Counter("/db", 1)

with subtest("a node that has not opted in is named, and nothing starts"):
    errors = drover_on(edge, "nodes upgrade --yes", code=2)[1]
    assert f"/nodes/{edge.name}" in errors and "has not opted in" in errors, errors
    assert "upgrade" not in ask("GET", "/drover/v1/upgrade")

eventually("the edge has the app", lambda: edge.succeed("curl -sf -H 'Host: shop.test' localhost"))
visitors = Visitors(edge, [edge], "shop.test")
first_leader = leader()
first, second = [machine for machine in masters if machine is not first_leader]

with subtest("a failure stops the upgrade, and leaves its node drained"):
    first.succeed("touch /etc/broken")
    out, errors = drover_on(edge, f"nodes upgrade {names} --yes", code=1)
    assert f"{first.name}: E: 100% of ${{disk}} is full" in out and "status 100" in errors and "/db" in errors, (out, errors)
    assert cordons() == {edge.name: "cordoned", first.name: "drained"}, cordons()
    assert [len(runs(machine)) for machine in (first, second, first_leader)] == [1, 0, 0]
    first.succeed("rm /etc/broken /var/lib/upgrades")

with subtest("all three are upgraded and reboot, one at a time"):
    drover_on(edge, f"nodes upgrade {names} --parallel 3 --yes --detach")
    upgrade = wait_for_upgrade("succeeded")
    assert all(node["rebooted"] for node in upgrade["nodes"]), upgrade
    for machine in masters:
        ((boot_id, _),) = runs(machine)
        assert boot_id != machine.succeed("cat /proc/sys/kernel/random/boot_id").strip()
    assert cordons() == {edge.name: "cordoned"}, cordons()
    assert upgrade["nodes"][0]["name"] == first.name, upgrade
    assert "upgrade succeeded: 3 of 3 nodes done" in drover_on(edge, "nodes upgrade --follow")[0]

with subtest("no request and no write is lost"):
    visitors.new_visits()
    visitors.stop()
    lost = lost_visits(visitors.visits())
    assert not lost, (len(lost), lost[:5])
    machine, files = counter.wait_writing()
    numbers = counter.numbers()
    assert files == counter.files and numbers == list(range(1, len(numbers) + 1)), numbers
