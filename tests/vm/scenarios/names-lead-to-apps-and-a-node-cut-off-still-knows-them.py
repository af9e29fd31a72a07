# nodes: masters=1 agents=2 vm=false systemd=each
"""Each agent is a DNS server for apps, their ports, nodes and the leader, and for no other names. Programs find them through
systemd-resolved. An agent without contact to the masters still responds, even after a restart."""

bring_up_cluster()
node = agents[0]


def address(machine):
    return masters[0].succeed(f"getent ahostsv4 {machine.name}").split()[0]


def dig(machine, question, server="127.0.0.1 -p 8653"):
    return sorted(machine.succeed(f"dig +short +tries=1 +time=2 @{server} {question}").splitlines())


def answers(question, expected, machines=agents):
    def same():
        for machine in machines:
            found = dig(machine, question)
            assert found == sorted(expected), f"{machine.name}: {question}: {found}"
        return True

    eventually(f"{question} has the expected answer", same)


def does_not_exist(question, machines):
    def same():
        for machine in machines:
            assert "status: NXDOMAIN" in machine.succeed(f"dig +tries=1 +time=2 @127.0.0.1 -p 8653 {question}"), machine.name
        return True

    eventually(f"{question} does not exist", same)


with subtest("the name of an app resolves to its ready instances, and its port name to their ports"):
    ports = [{"port": 0, "name": "http"}]
    deploy(web_app("/shop/web", 2, portDefinitions=ports, constraints=[["hostname", "UNIQUE"]]))
    tasks = wait_running("/shop/web", 2)
    both = [address(machine) for machine in agents]
    answers("web.shop.drover.internal", both)
    answers("web-shop.marathon.mesos", both)
    targets = [line.split()[2:] for line in dig(node, "SRV _http._tcp.web.shop.drover.internal")]
    assert sorted(port for port, _ in targets) == sorted(str(task["ports"][0]) for task in tasks), targets
    for _, name in targets:
        assert dig(node, name)[0] in both
    assert dig(node, "+tcp web.shop.drover.internal") == sorted(both)

with subtest("nodes and the leader have names, and other names are refused"):
    answers(f"{node.name}.node.drover.internal", [address(node)])
    answers(f"-x {address(node)}", [f"{node.name}.node.drover.internal."])
    answers("leader.drover.internal", [address(masters[0])])
    assert "status: REFUSED" in node.succeed("dig @127.0.0.1 -p 8653 example.org")
    assert "status: NXDOMAIN" in node.succeed("dig @127.0.0.1 -p 8653 nothing.drover.internal")

with subtest("no query fails while the agent restarts or is killed"):
    query = "dig +short +tries=1 +time=30 @127.0.0.1 -p 8653 web.shop.drover.internal"
    for transport, command in [("+notcp", "restart"), ("+tcp", "restart"), ("+notcp", "kill --signal=KILL")]:
        before = node.get_unit_property("droverd-agent.service", "InvocationID")
        is_back = f"systemctl is-active -q droverd-agent && ! systemctl show -p InvocationID droverd-agent | grep -q {before}"
        asking = f"until {is_back}; do {query} {transport} | wc -l; done"
        counts = node.succeed(f"{{ {query} | wc -l; systemctl {command} droverd-agent & {asking}; wait; }}").split()
        assert set(counts) == {"2"}, (command, transport, counts)
    wait_node(node, "up")

with subtest("a task's HOST is its host, and DROVER_NODE the name of its node"):
    here = [["hostname", "IS", node.name]]
    deploy(sleeper("/where", 1, cmd="echo $HOST $DROVER_NODE; exec sleep infinity", constraints=here))
    wait_running("/where", 1)
    [task] = ask("GET", "/v2/apps/where/tasks")["tasks"]
    eventually("it has printed them", lambda: f"{task['host']} {node.name}" in app_journal("/where"))
    assert task["host"] == address(node), task

with subtest("programs find them through systemd-resolved"):
    # On NixOS the machine's configuration has done this.
    is_debian = node.execute("test -e /etc/NIXOS")[0] != 0
    if is_debian:
        node.succeed("cp /etc/resolv.conf /root/resolv.conf", "systemctl unmask systemd-resolved.service")
        node.succeed("systemctl start droverd-resolved.service", "echo nameserver 127.0.0.53 > /etc/resolv.conf")
    eventually("a program finds the app", lambda: "10." in node.succeed("getent ahostsv4 web.shop.drover.internal"))
    url = "http://$(resolvectl --legend=no service _http._tcp web.shop.drover.internal | grep -o '[^ ]*:[0-9][0-9]*' | head -n 1)/"
    node.succeed(f"curl --silent --fail --max-time 10 {url}")
    # systemd-resolved does not send other queries to drover.
    assert node.succeed("resolvectl default-route drover-dns").split()[-1] == "no"
    if is_debian:
        # This machine has no other DNS server.
        code, output = node.execute("resolvectl query example.org 2>&1")
        assert code != 0 and "No appropriate name servers" in output, output
    node.succeed("systemctl stop droverd-resolved.service")
    node.fail("ip link show drover-dns")
    if is_debian:
        node.succeed("systemctl stop systemd-resolved.service", "cp /root/resolv.conf /etc/resolv.conf")
        node.succeed("systemctl mask systemd-resolved.service")
    else:
        node.succeed("systemctl start droverd-resolved.service")

with subtest("the agent uses port 53 if its socket unit runs"):
    node.fail("dig +tries=1 +time=1 @127.0.0.1 web.shop.drover.internal")
    node.succeed("systemctl stop droverd-agent.service", "systemctl start droverd-dns.socket droverd-agent.service")
    assert dig(node, "web.shop.drover.internal", "127.0.0.1") == sorted(both)
    assert dig(node, "+tcp web.shop.drover.internal", "127.0.0.1") == sorted(both)
    node.succeed("systemctl stop droverd-dns.socket droverd-agent.service", "systemctl start droverd-agent.service")
    wait_node(node, "up")

with subtest("an isolated node still responds, and receives the missed changes later"):
    cut(masters[0], node)
    wait_node(node, "unreachable")
    answers("web.shop.drover.internal", both, [node])
    node.succeed("systemctl restart droverd-agent.service")
    answers("web.shop.drover.internal", both, [node])
    answers("leader.drover.internal", [address(masters[0])], [node])
    ask("DELETE", "/v2/apps//shop/web")
    does_not_exist("web.shop.drover.internal", agents[1:])
    assert dig(node, "web.shop.drover.internal") == sorted(both)
    heal()
    wait_node(node, "up")
    does_not_exist("web.shop.drover.internal", agents)
