# nodes: masters=3 agents=1 vm=false images=true postgres=true restic=true alone=true long=true timeout=1200
"""A master of the shop is carried away. One command locks it out and replaces all keys: no task restarts, and no request is lost. Its disk
is then worth nothing as a master, as an agent, as a peer of the network or for new backups, while earlier backups still restore."""

import hashlib
import re

DATA = "/var/lib/droverd"
ROUTER = "nsenter --net=/run/drover-network/router"


def served_key(edge):
    connect = f"openssl s_client -connect {edge.name}:443 -servername shop.example.org < /dev/null 2> /dev/null"
    return shop.outside.succeed(f"{connect} | openssl x509 -noout -pubkey")


def opens(repository, key):
    password = hashlib.sha256(f"{repository} {key}\n".encode()).hexdigest()
    return masters[0].execute(f"RESTIC_PASSWORD={password} restic --no-cache --no-lock -r /mnt/backups/{repository} cat config")[0] == 0


def key_in(text):
    return re.search(r"drover-recovery-key-\S+", text)[0]


def answers(role):
    """Whether a master responds to the stolen certificate of a role."""
    identity = f"--cert {DATA}/{role}/pki/node.pem --key {DATA}/{role}/pki/node.key"
    code, _ = stolen.execute(f"curl --silent --max-time 20 --insecure --http2 {identity} https://{masters[0].name}:7071/")
    assert code not in (6, 7, 28, 58), f"curl has not sent the certificate: {code}"
    return code == 0


shop = Shop()
shop.run("drover access create ci --role deployer --path /shop")
shop.sql("CREATE TABLE marks AS SELECT 1 AS mark")
backups("create /shop/db")
[earlier, *_] = generations("/shop/db")
former_key, former_repository = key_in(shop.recovery_key), backup_set("/shop/db")["repository"]
shop.sql("INSERT INTO marks VALUES (2)")
[database] = wait_running("/shop/db", 1)
stolen = [master for master in masters if master != machine_of(database)][-1]
assert answers("master") and answers("agent")
peer = stolen.succeed(f"{ROUTER} wg show drover-wg public-key").strip()
t.assertIn(peer, machine_of(database).succeed(f"{ROUTER} wg show drover-wg peers"))

cut_power(stolen)
masters.remove(stolen)
agents.remove(stolen)
wait_node(stolen, "unreachable")
eventually("its instances run elsewhere", lambda: sum(task["node"] != stolen.name for task in running("/shop/web")) == 3)
shop.wait_served("shop.example.org", "hello")
shop.start_visitors()
shop.check()

with subtest("one command replaces all keys, and lists what is left"):
    before, certificate = invocations(running("/shop/db") + running("/shop/web")), served_key(agents[0])
    t.assertIn("itself", masters[0].fail(f"drover --addr https://{stolen.name} nodes remove {stolen.name} --compromised --yes 2>&1"))
    said = shop.run(f"drover nodes remove {stolen.name} --compromised --yes")
    for line in ("secret /shop/db-password", "token ci", "the credentials of /mnt/backups"):
        t.assertIn(line, said)
    t.assertNotIn("pending", said)
    eventually("all edges serve a new key", lambda: all(served_key(edge) != certificate for edge in agents))
    t.assertEqual((problems("rotation_pending"), problems("recovery_key_unsaved"), len(problems("secrets_exposed"))), ([], [], 1))
    shop.check()

with subtest("its disk is refused as a master, as an agent and as a peer"):
    power_on(stolen)
    stolen.wait_until_succeeds("journalctl --boot --unit=droverd-agent | grep 'no master leads'", timeout=SOON)
    assert not answers("master") and not answers("agent")
    # With the stolen authority, it makes an identity that nobody has removed.
    stolen.succeed("systemctl stop droverd-agent", f"rm -r {DATA}/agent/pki", "drover cluster init --agent --wait --no-start")
    assert not answers("agent")
    for node in agents:
        t.assertNotIn(peer, node.succeed(f"{ROUTER} wg show drover-wg peers"))
    t.assertEqual(len(status()["masters"]), 2)
    t.assertEqual(len(ask("GET", "/drover/v1/nodes")["nodes"]), 2)
    shop.check()
    t.assertEqual(shop.invocations(), before)

with subtest("later backups are closed to it"):
    assert opens(former_repository, former_key)
    for name in ("/shop/db", "@masters"):
        repository = backup_set(name)["repository"]
        assert opens(repository, key_in(said)) and not opens(repository, former_key), repository

with subtest("backups of both keys restore"):
    for options, marks in ((f"--at {earlier}", ["1"]), (f"--at {generations('/shop/db')[0]}", ["1", "2"])):
        backups(f"restore /shop/db {options} --yes")
        masters[0].wait_until_succeeds("drover exec /shop/db -- psql -U shop -c 'TABLE marks'", timeout=SOON)
        t.assertEqual(shop.sql("SELECT mark FROM marks ORDER BY mark"), marks)

with subtest("after the loss of all masters, the new key brings back one that the nodes accept"):
    for master in masters:
        master.succeed("systemctl stop droverd-master", f"rm -r {DATA}/master")
    del masters[1:]
    write_file(masters[0], "/root/key", said)
    shop.run("drover cluster init --restore /mnt/backups --key-file /root/key")
    t.assertNotIn("pending", shop.run("drover cluster rotate --yes"))
    t.assertIn(earlier, generations("/shop/db"))
