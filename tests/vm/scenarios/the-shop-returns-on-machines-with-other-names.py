# nodes: masters=6 agents=1 vm=false bare=true images=true postgres=true alone=true long=true timeout=1500
"""The shop runs over HTTPS on three machines that have their edges and ACME in drover.toml. All three are destroyed. One command on each of three
machines with other names, and one more, bring back the orders over HTTPS, with the same certificate and without a problem in the status."""

import re

from tutorial.internet import ACME, SHOP, Internet, copy_shop

former, new, outside = masters[:3], masters[3:], agents[0]
outside.give_disk("/mnt/backups", 256)
for node in masters:
    node.give_disk(STORE, 1024)
    node.share_disk("/mnt/backups", outside)
start_all()
offer_two_cpus(masters)
internet = Internet(outside, [*former, *new], MAKE_POSTGRES_IMAGE)
internet.start_authority()
internet.push_shop("42")
internet.point(SHOP, n1)
for node in masters:
    node.succeed("cd; apt install --yes ./drover_*.deb crun curl haproxy", "systemctl disable --now haproxy")
copy_shop(n1)
RESTORE = "drover cluster init --restore /mnt/backups --key-file recovery.key --replaces"


def run(machine, command):
    output = machine.succeed(f"cd; {{ {command}; }} 2>&1")
    machine.log(output)
    return output


def joins(output):
    return re.findall(r"drover node join .*drover1\.\S+", output)


def visit(edge, options=""):
    return outside.wait_until_succeeds(f"curl --silent --show-error --fail {options} --connect-to ::{edge.name}: https://{SHOP}/", timeout=SOON)


def certificates(edges):
    return {re.findall(r"Serial Number:.*", visit(edge, "--write-out '%{certs}'"))[0] for edge in edges}


def orders(machine):
    return set(machine.succeed("drover exec /shop/db -- psql -U shop -At -c 'SELECT id FROM orders'").split())


def confirmed():
    return {visit["said"] for visit in internet.visits() if visit["method"] == "POST" and visit["status"] == 200}


with subtest("the shop sells over HTTPS, and is backed up"):
    masters[:] = agents[:] = former
    for node, zone in zip(former, "abc", strict=True):
        write_file(node, "/etc/drover/drover.toml", f'[agent]\nattributes = {{ zone = "{zone}" }}\n[edge]\n{ACME}')
    run(n1, "drover cluster init --agent")
    token = n1.succeed("drover token create --role master --uses 2 2>/dev/null").strip()
    for node in former[1:]:
        run(node, f"drover node join --role master --agent --master n1 --token {token}")
    wait_whole()
    run(n1, "drover backups init /mnt/backups --save-key recovery.key && drover secrets generate /shop/db-password")
    run(n1, "drover apply -f shop/shop.toml")
    [certificate] = certificates(former)
    internet.start_visitors("https", former)
    eventually("visitors order", lambda: len(confirmed()) > 10)
    internet.stop_visitors()
    saved = confirmed()
    backups("create")
    write_file(n4, "/root/recovery.key", n1.succeed("cat /root/recovery.key"))

for node in former:
    cut_power(node)
masters[:] = agents[:] = new
internet.point(SHOP, n4)

with subtest("an unknown name restores nothing"):
    assert "its masters are n1, n2, n3" in n4.fail(f"cd; {RESTORE} n9 2>&1")
    n4.fail(f"test -e {STATE}/master/pki/identity.json")

with subtest("one command on each machine, and one more"):
    for node, command in zip(new[1:], joins(run(n4, f"{RESTORE} n1")), strict=True):
        run(node, command)
    run(n4, "drover backups restore --all --yes")
    wait_whole()
    assert saved <= orders(n4), saved - orders(n4)
    assert certificates(new) == {certificate}
    zones = {node["name"]: node["attributes"].get("zone") for node in ask("GET", "/drover/v1/nodes")["nodes"]}
    assert zones == {"n4": "a", "n5": "b", "n6": "c"}, zones

with subtest("visitors order again, and the status has no problem"):
    wait_running("/shop/web", 3)
    internet.start_visitors("https", new)
    eventually("visitors order", lambda: len(confirmed() - saved) > 10)
    internet.stop_visitors()
    assert confirmed() <= orders(n4)
    eventually("no problem is left", lambda: t.assertEqual(status()["warnings"], []) is None)
    assert outside.succeed("journalctl --unit=pebble | grep -c 'Issued certificate'").strip() == "1"

with subtest("the first command can be repeated"):
    assert not joins(run(n4, f"{RESTORE} n1"))
    wait_whole()
