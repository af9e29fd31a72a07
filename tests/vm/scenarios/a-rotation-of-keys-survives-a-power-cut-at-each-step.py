# nodes: masters=3 agents=2 vm=false alone=true long=true timeout=900
"""All machines lose their power at each step of a rotation, and the cluster finishes it. A node that is away all the time returns by itself.
A directory in the place of a file's draft holds the rotation at a step."""

DATA = "/var/lib/droverd"


def rotation():
    return ask("GET", "/drover/v1/rotation")


def wait_pending(*names):
    eventually(f"the rotation waits for {names}", lambda: sorted(one["name"] for one in rotation()["pending"]) == sorted(names))


def pki_of(machine):
    return f"{DATA}/{'master' if machine in masters else 'agent'}/pki"


def hold(machine, file):
    machine.succeed(f"mkdir {pki_of(machine)}/{file}.new", "sync")


def release(machine, file):
    machine.succeed(f"rmdir {pki_of(machine)}/{file}.new")


def cut_all():
    present = [machine for machine in machines if machine.name not in powered_off]
    for machine in present:
        cut_power(machine)
    for machine in present:
        power_on(machine)
    wait_for_leader()


bring_up_cluster()
n1.succeed("printf s3cret | drover secrets set /pin")
deploy(web_app("/web", 1, cmd=f"echo $PIN > index.html; {WEB}", env={"PIN": {"secret": "/pin"}}))
wait_running("/web", 1)
first = n1.succeed(f"cat {pki_of(n1)}/ca.pem")
cut_power(n5)
for machine in (n1, n2):
    hold(machine, "trust.json")
for machine in (n1, n2, n4):
    hold(machine, "renewal.json")

with subtest("after the removal, before there are new keys"):
    for machine in (n1, n2):
        machine.wait_until_succeeds(f"ls {DATA}/master/secret-keys/*", timeout=SOON)
        machine.succeed(f"chmod 500 {DATA}/master/secret-keys", "sync")
    ask("POST", "/drover/v1/rotation/compromised/n3")
    masters.remove(n3)
    eventually("the status says why", lambda: "Permission denied" in rotation()["pending"][0]["reason"])
    cut_power(n3)
    cut_all()
    wait_pending("authority")

with subtest("after the new authority is committed, before a master has stored it"):
    for machine in masters:
        machine.succeed(f"chmod 700 {DATA}/master/secret-keys")
    wait_pending("n1", "n2", "n4", "n5")
    cut_all()

with subtest("when the masters trust only the new authority, and have no certificate of it"):
    for machine in masters:
        release(machine, "trust.json")
        machine.wait_until_succeeds(f"test -e {pki_of(machine)}/trust.json", timeout=SOON)
    cut_all()

with subtest("when only the leader has one, and half of its files are written"):
    ahead = wait_for_leader()
    [behind] = [machine for machine in masters if machine != ahead]
    hold(ahead, "node.pem")
    release(ahead, "renewal.json")
    wait_pending(behind.name, "n4", "n5")
    release(ahead, "node.pem")
    cut_all()

with subtest("when the masters have one, and an agent has lost each that it got"):
    release(behind, "renewal.json")
    wait_pending("n4", "n5")
    n4.wait_until_succeeds("journalctl --boot --unit=droverd-agent | grep 'cannot renew.*cannot write'", timeout=SOON)
    cut_all()

with subtest("when only the node that is away is left"):
    release(n4, "renewal.json")
    wait_pending("n5")
    cut_all()
    t.assertIn("node n5: it is away", n1.succeed("drover cluster rotate --yes"))

with subtest("it returns after two rotations, and its task gets the secret"):
    power_on(n5)
    wait_pending()
    t.assertNotEqual(rotation()["authority"], first)
    for machine in (n1, n2, n4, n5):
        t.assertEqual(machine.succeed(f"cat {pki_of(machine)}/ca.pem"), rotation()["authority"])
    ask("PUT", "/v2/apps/web?force=true", {"constraints": [["hostname", "CLUSTER", "n5"]]})
    [task] = eventually("it runs there", lambda: [task for task in running("/web") if task["node"] == "n5"])
    t.assertEqual(fetch(task).strip(), "s3cret")
