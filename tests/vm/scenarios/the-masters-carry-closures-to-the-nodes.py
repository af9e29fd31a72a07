# nodes: masters=3 agents=2 vm=false nix=true alone=true
"""Without a binary cache, `drover apply --push` gives the masters what they lack of a closure, and the nodes fetch it from them, also when the
applying machine is down. If a closure is missing, corrupt or untrusted, or does not fit, the reason is reported and the old instance stays."""

first, second = agents
CACHE = "/var/lib/droverd/master/closures"

# A script, its greeting, and a library of 3 MiB that all versions share. Built without nixpkgs.
CLOSURE = """
{ name, megabytes ? "0" }: let
  make = name: size: text: builtins.derivation {
    inherit name text;
    system = builtins.currentSystem;
    builder = "/bin/sh";
    args = [ "-c" "(printf %s \\"$text\\"; head -c ${size}M /dev/zero) > $out; chmod +x $out" ];
    PATH = "/usr/bin:/bin";
  };
  greeting = make "${name}-greeting" megabytes "hello from ${name}\\n";
in make name "0" "#!/bin/sh\\ntest -s ${make "library" "3" ""} && head -n 1 ${greeting}\\nexec sleep infinity\\n"
"""


def make(machine, name, megabytes=0):
    return machine.succeed(f"nix-build --no-out-link --argstr name {name} --argstr megabytes {megabytes} /root/closure.nix 2> /dev/null").strip()


def apply(machine, path, app="/web", options="--push", code=0, **more):
    """Returns the messages of the client."""
    write_file(machine, "/root/app.json", json.dumps(sleeper(app, 1, cmd=f"exec {path}", backoffSeconds=1, backoffFactor=1, **more)))
    status, output = machine.execute(f"drover apply -f /root/app.json --force {options} 2>&1")
    assert status == code, f"exit {status}, not {code}: {output}"
    return output


def on(machine):
    return {"constraints": [["hostname", "CLUSTER", machine.name]]}


def file_of(path, kind="nar"):
    return f"{CACHE}/{path[11:43]}.{kind}"


def has(machine, path):
    return machine.execute(f"test -e {file_of(path, 'narinfo')}")[0] == 0


def greets(machine, name):
    eventually(f"{name} runs on {machine.name}", lambda: journal(machine, f"MESSAGE=hello from {name}"))


def is_explained(app, reason):
    def check():
        t.assertIn(reason, " ".join(n2.execute(f"drover why {app}")[1].split()))
        return True

    eventually(f"the reason is: {reason}", check)


def trust(machine, is_trusted):
    write_file(machine, "/etc/drover/drover.toml", config_of(machine).replace("[agent]\n", f"[agent]\ntrust_closures = {json.dumps(is_trusted)}\n"))


def limit(machine, settings):
    write_file(machine, "/etc/drover/drover.toml", config_of(machine) + f'[master.closures]\nsize = "24M"\n{settings}\n')


first.give_disk("/nix/store", 1036)
start_all()
for master in masters:
    write_file(master, "/etc/nix/nix.conf", "sandbox = false\nsubstituters =\n")
    write_file(master, "/root/closure.nix", CLOSURE)
    limit(master, 'keep_free = "1M"')
key = n2.succeed("nix-store --generate-binary-cache-key lab-1 /root/key.sec /root/key.pub && cat /root/key.pub").strip()
for agent in agents:
    write_file(agent, "/etc/nix/nix.conf", f"substituters =\ntrusted-public-keys = {key}\n")
    agent.succeed("systemctl restart nix-daemon.service")
    trust(agent, True)
bring_up_cluster()

with subtest("a closure is pushed to a majority, and the node fetches it"):
    one = make(n1, "one")
    t.assertIn("pushing 3 of 3 store paths", apply(n1, one, **on(first)))
    t.assertGreaterEqual(sum(has(master, one) for master in masters), 2)
    greets(first, "one")
    first.succeed(f"nix-store --verify-path $(nix-store --query --requisites {one})")
    n1.succeed(f"nix --extra-experimental-features nix-command store verify --no-trust --recursive --store file://{CACHE} {one}")
    t.assertEqual([(item["path"], item["sizeBytes"] >> 20) for item in ask("GET", "/drover/v1/closures")["closures"]], [(one, 3)])

with subtest("the next version sends only the difference, also from the unit that applies a machine's files"):
    two = make(n1, "two")
    write_file(n1, "/etc/drover/apps.d/web.json", json.dumps(sleeper("/web", 1, cmd=f"exec {two}", **on(first))))
    n1.succeed("systemctl restart droverd-apply")
    greets(first, "two")
    n1.wait_until_succeeds("journalctl --unit=droverd-apply | grep 'pushing 2 of 3 store paths'", timeout=SOON)
    t.assertNotIn("pushing", n1.succeed("drover closures push -f /etc/drover/apps.d 2>&1"))

with subtest("the applying machine is down, and a replacement starts on a node that has nothing"):
    cut_power(n1)
    wait_for_leader(other_than=n1)
    change("/web", on(second))
    greets(second, "two")
    wait_running("/web", 1)

with subtest("a deployer cannot push, and an instance with a volume stays while the closure of its replacement is missing"):
    data = {"volumes": [{"name": "data", "path": "/data", "size": "8M"}], **on(first)}
    apply(n2, two, "/db", **data)
    before = invocations(wait_running("/db", 1))
    three = make(n2, "three")
    write_file(n2, "/root/token", n2.succeed("drover access create ci --role deployer --path /").split()[-1])
    t.assertIn("that needs the role admin", apply(n2, three, "/db", "--push --no-block --api-token-file /root/token", **data))
    t.assertEqual(n2.execute("drover closures push -f /root/app.json --api-token-file /root/token")[0], 77)
    is_explained("/db", "the masters lack them")
    unchanged(invocations(running("/db")), before)

with subtest("a truncated upload is rejected"):
    info = {"path": three, "narHash": "sha256:" + "0" * 52, "narSize": 100}
    write_file(n2, "/root/upload", json.dumps(info) + "\nshort")
    t.assertIn("is truncated", n2.succeed("curl --silent --upload-file /root/upload http://localhost:7070/drover/v1/closures/archives"))
    assert not any(has(master, three) for master in (n2, n3))

with subtest("a corrupt archive is rejected by the node, and replaced by that of another master"):
    first.succeed("systemctl stop nix-daemon.socket nix-daemon.service")
    n2.succeed("drover closures push -f /root/app.json")
    leader().succeed(f"printf X | dd of={file_of(three)} bs=1 seek=140 conv=notrunc")
    first.succeed("systemctl start nix-daemon.socket")
    apply(n2, three, "/db", "--no-block", **data)
    greets(first, "three")
    t.assertIn("hash mismatch", n2.succeed("drover logs /db --lines all"))
    before = invocations(wait_running("/db", 1))

with subtest("a closure that the masters have no space for leaves the old instance"):
    t.assertIn("[master.closures] size is 24 MiB", apply(n2, make(n2, "huge", 24), "/db", "--push --no-block", **data))
    t.assertEqual(n2.execute("drover closures push -f /root/app.json")[0], 1)
    is_explained("/db", "the masters lack them")
    unchanged(invocations(running("/db")), before)

with subtest("a closure that the node has no space for leaves the old instance"):
    apply(n2, make(n2, "large", 10), "/db", "--push --no-block", **data)
    is_explained("/db", "they need 11 MiB")
    unchanged(invocations(running("/db")), before)

with subtest("by default a node needs a signature that it trusts"):
    trust(second, False)
    second.succeed("systemctl restart droverd-agent")
    before = invocations(wait_running("/web", 1))
    four = make(n2, "four")
    apply(n2, four, options="--push --no-block --owner n1", **on(second))
    is_explained("/web", "[agent] trust_closures")
    unchanged(invocations(running("/web")), before)
    n2.succeed(f"nix --extra-experimental-features nix-command store sign --recursive --key-file /root/key.sec {four}")
    apply(n2, four, options="--push --no-block --owner n1", **on(second))
    greets(second, "four")

with subtest("a master that was down fetches what it has missed, and deletes what nothing names"):
    ask("DELETE", "/v2/apps/db?force=true")
    power_on(n1)
    eventually("n1 has the new version", lambda: has(n1, four))
    limit(n3, 'keep_free = "1M"\ngrace = "1s"')
    assert has(n3, three)
    n3.succeed("systemctl restart droverd-master")
    eventually("the closure of the deleted app is gone", lambda: not has(n3, three))
    assert has(n3, one) and has(n3, four), "earlier versions of an app stay"
