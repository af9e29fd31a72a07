# nodes: masters=1 agents=1 vm=false alone=true
"""A new machine cannot join if the name of the master does not resolve or its port is closed. The client prints the reason and a remedy,
and that the token was not used. `drover doctor` reports the same problem. An expired token is rejected with the command for a new one.

The tests of the client cover wrong clocks, because containers share the clock of the host."""

start_all()
configure(n1)
n1.succeed("drover cluster init")
old = n1.succeed("drover token create --ttl 1s").split()[-1]
old_at = time.time() + 1
token = n1.succeed("drover token create").split()[-1]


def rejected(reason, remedy, master="n1", token=token):
    """Requires that joining fails with this reason and this remedy."""
    status, said = n2.execute(f"drover node join --token {token} --master {master} 2>&1")
    assert status != 0 and reason in said and f"try: {remedy}" in said, (status, said)
    n2.fail("test -e /var/lib/droverd/agent/pki")
    return said


def diagnosed(check, status, message):
    """Requires that `drover doctor` reports this finding."""
    found = json.loads(n2.execute("drover doctor --master n1 --output json")[1])["findings"]
    of_check = [finding for finding in found if finding["check"] == check]
    assert [f for f in of_check if f["status"] == status and message in f["message"]], found


with subtest("a name that does not resolve"):
    said = rejected("the name in n9:7071 has no address", "getent hosts n9", master="n9")
    assert "the token was not used" in said, said

with subtest("a closed port"):
    n1.succeed("systemctl stop droverd-master")
    said = rejected("n1:7071 cannot be reached: Connection refused", "systemctl status droverd-master")
    assert "the token was not used" in said, said
    diagnosed("masters", "error", "Connection refused")
    n1.succeed("systemctl start droverd-master")
    eventually("it is the leader again", status)

with subtest("an expired token"):
    eventually("it has expired", lambda: time.time() > old_at)
    # An expired token is removed when others are created, so the message may vary.
    rejected("the join token ", "drover token create --role agent", token=old)

with subtest("the token still works, and the only master's machine then publishes the address at which the new node reaches it"):
    # On NixOS, a machine only has the roles that it declares.
    nodes = ["n2"] if n1.execute("test -e /etc/NIXOS")[0] == 0 else ["n1", "n2"]
    if "n1" in nodes:
        join(n1, "agent")
    n2.succeed(f"drover node join --token {token} --master n1")
    wanted = (n2 if "n1" in nodes else n1).succeed(f"getent ahostsv4 {nodes[0]}").split()[0]
    eventually("a node has that address", lambda: wanted in [node.get("address") for node in ask("GET", "/drover/v1/nodes")["nodes"]])

with subtest("the doctor warns of an agent on which programs cannot look up dynamic users"):
    n2.succeed("sed 's/^passwd:.*/passwd: files/' /etc/nsswitch.conf > /run/nsswitch.conf", "mount --bind /run/nsswitch.conf /etc/nsswitch.conf")
    diagnosed("users", "warning", "/etc/nsswitch.conf lacks systemd")
    n2.succeed("text=$(sed 's/^passwd:.*/& systemd/' /run/nsswitch.conf) && echo \"$text\" > /run/nsswitch.conf")
    found = json.loads(n2.execute("drover doctor --output json")[1])["findings"]
    assert found and not [finding for finding in found if finding["check"] == "users" and finding["status"] == "warning"], found
