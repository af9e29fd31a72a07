# nodes: masters=1 agents=2 vm=false alone=true nix=true images=true postgres=true restic=true systemd=257 timeout=900
"""The current programs boot on the frozen disks of a release, without its registry and its authority. Tasks find the same images, volumes,
secrets and files, edges have the same certificate, the history has its records, and held rollouts wait. The masters serve their closures,
a rotation completes, and the backups of both recovery keys restore. The file of `cluster snapshot save` restores the master."""

from lab import frozen


def wait_certificate(edge, certificate):
    """The handshake needs the key."""
    served = f"openssl s_client -connect {edge.name}:443 -servername shop.example < /dev/null > /tmp/handshake && openssl x509 -in /tmp/handshake"
    eventually(f"{edge.name} serves the certificate", lambda: edge.succeed(served) == certificate, timeout=90)


def wait_versions(app, expected):
    def versions():
        return sorted(n1.succeed(f"drover exec {task['id']} -- printenv VERSION").strip() for task in running(app))

    eventually(f"{app} runs {expected}", lambda: t.assertEqual(versions(), expected) or True, timeout=90)


def wait_held(states):
    for app, versions in [("/held/canary", ["new", "old", "old"]), ("/held/paused", ["new", "old"])]:
        wait_versions(app, versions)
        eventually(f"{app} is held", lambda: ask("GET", f"/drover/v1/apps{app}")["rolloutStatus"]["state"] == states[app])


def read_volume_of(framework_id):
    framework = Framework(n2, role="db")
    framework.id = framework_id
    framework.subscribe(n1)

    def offered():
        return [(offer, each) for offer in framework.offers() for each in offer["resources"] if "persistence" in each.get("disk", {})]

    offer, volume = eventually("its volume is offered", offered)[0]
    framework.launch(offer, {"reader": {"value": "grep -x row data/rows && echo more >> data/rows"}}, [volume])
    framework.wait_finished("reader")
    framework.machine.succeed("systemctl stop framework")


def complete_rotation(former, newest):
    """It has waited for n3, for the backup of its instance, and for a client that saves the key."""
    t.assertIn(newest["key"], n1.succeed("drover cluster rotate --follow"))
    rotation = eventually("nothing is pending", lambda: not (found := ask("GET", "/drover/v1/rotation"))["pending"] and found)
    assert rotation["rotations"] == 1 and not problems("recovery_key_unsaved"), rotation
    t.assertEqual(n3.succeed(f"cat {STATE}/agent/pki/ca.pem"), rotation["authority"])
    for app, backup in former["apps"].items():
        t.assertIn(backup["at"], generations(app)[1:])


def open_release(commit):
    names, seen = frozen.read(commit, "names.json"), frozen.read(commit, "seen.json")
    for machine in machines:
        machine.crash()
        frozen.unpack(machine, commit)
    if "backups" in seen:
        frozen.unpack_backups(n1, commit)
        assert len({(agent.root / f".{STATE}/agent/pki/ca.pem").read_text() for agent in agents}) == 2, "n3 has the former authority"
    clock = frozen.set_clocks(machines, commit)

    with subtest(f"{commit}: without a master, the edge serves the certificate that it has stored"):
        n2.start()
        wait_certificate(n2, seen["certificate"])

    with subtest(f"{commit}: tasks start from the stored images, and find their volumes, secrets and files"):
        start_all()
        n1.succeed("systemctl stop docker-registry", f"{clock} drover cluster accept-copy --yes", "systemctl restart droverd-master")
        ask("POST", f"/drover/v1/nodes/{names['n3']}/resume")
        wait_whole()
        wait_seen(seen["commands"])
        read_volume_of(names["framework"])

    if "closure" in seen:
        with subtest(f"{commit}: a node fetches the closure from the master, with its signature"):
            wait_seen(seen["closure"])

    if "backups" in seen:
        with subtest(f"{commit}: the rotation completes"):
            complete_rotation(*seen["backups"])
            for commands in seen["saved"].values():
                wait_seen(commands)

        with subtest(f"{commit}: snapshots and the archives of commands are restored, with the former and with the new recovery key"):
            for of_key in seen["backups"]:
                for app, backup in of_key["apps"].items():
                    backups(f"restore {app} --at {backup['at']} --yes")
                    wait_seen(backup["commands"])

    with subtest(f"{commit}: the history has the runs and changes"):
        for path, recorded in seen["history"].items():
            t.assertEqual(known_part(ask("GET", path), recorded), recorded)

    with subtest(f"{commit}: a new edge gets the certificate with its key, and reaches the app"):
        make_edges([n3])
        wait_certificate(n3, seen["certificate"])
        assert n1.wait_until_succeeds("curl --silent --fail --insecure --connect-to ::n3: https://shop.example/rows", timeout=SOON) == "row\n"

    with subtest(f"{commit}: rollouts are still held, also with the newest cluster version, and finish on request"):
        wait_held(seen["rollouts"])
        n1.succeed("drover cluster raise-version --yes")
        wait_held(seen["rollouts"])
        n1.succeed("drover apps resume /held/paused --no-block", "drover apps promote /held/canary", "drover apps promote /held/paused")
        wait_versions("/held/canary", ["new", "new"])
        wait_versions("/held/paused", ["new"])

    with subtest(f"{commit}: the previous value of a secret returns"):
        n1.succeed("drover secrets rollback /shop/password")
        wait_seen({"drover exec /shop/plain -- printenv PASSWORD": "the first\n"})

    with subtest(f"{commit}: the backup and the saved key replace the master"):
        for name in ("backup", "key"):
            n1.copy_from_host(str(frozen.DIRECTORY / commit / name), f"/root/{name}")
        n1.succeed("systemctl stop droverd-master", f"rm -r {STATE}/master")
        n1.succeed(f"{clock} drover cluster snapshot restore /root/backup --name n1 --yes", "drover cluster snapshot restore-key /root/key")
        ask("POST", f"/drover/v1/nodes/{names['n3']}/resume")
        wait_whole()
        wait_seen(seen["commands"])
        # A held rollout replaces no instance, so those that were promoted since the backup stay until they end.
        adopted = [task["id"] for app in seen["rollouts"] for task in running(app) if task["version"].startswith("1970")]
        ask("POST", "/v2/tasks/delete", {"ids": adopted})
        wait_held(seen["rollouts"])


for machine in machines:
    machine.give_disk(STORE, 64)
frozen.give_destination(machines)
assert frozen.commits()
for commit in frozen.commits():
    open_release(commit)
