# nodes: masters=1 agents=3 vm=false alone=true long=true
"""`drover network`, `doctor` and `why` name a range that collides, a closed port and a wrong MTU, and their remedies work. Tasks keep
running when a node gets another address, and when the transport changes to plain routes."""

master, (first, second, third) = masters[0], agents

STACK = """
[[apps]]
id = "/shop/web"
network = "cluster"
cmd = "head -c 100000 /dev/zero | tr '\\\\0' x > plain-text && exec python3 -m http.server 8000"
instances = 3
cpus = 0.1
mem = 64
constraints = [["hostname", "UNIQUE"]]
unreachableStrategy = "disabled"
"""


def output(command, machine=master):
    """The exit status of the client, and all that it prints."""
    return machine.execute(f"drover {command} 2>&1")


def reports(command, code, *texts, machine=master):
    def check():
        status, out = output(command, machine)
        assert status == code and all(text in out for text in texts), f"{status}: {out}"
        return out

    return eventually(f"drover {command} reports {texts}", check, timeout=60)


def network_node(machine):
    return next(node for node in ask("GET", "/drover/v1/network")["nodes"] if node["name"] == machine.name)


def address_of(task):
    return inside(task, "ip -4 -brief address show scope global")[1].split()[-1].partition("/")[0]


def downloads():
    """Whether each task gets a file of many packets from the next one."""
    pairs = zip(tasks, tasks[1:] + tasks[:1], strict=True)
    return all(inside(one, f"curl --silent --max-time 3 {address_of(other)}:8000/plain-text | wc -c")[1] == "100000" for one, other in pairs)


def works():
    reports("network test", 0, "6 of 6 paths")
    eventually("the tasks reach each other", downloads, timeout=60)
    assert ids(running("/shop/web")) == ids(tasks)


def drop(machine, match):
    chain = f"chain input {{ type filter hook input priority -10; {match} drop; }}"
    machine.succeed(f"echo 'table inet provider {{ {chain}; }}' | nft --file -")


def configure_network(settings):
    write_file(master, "/etc/drover/drover.toml", f"{config_of(master)}\n[master.network]\n{settings}\n")
    master.succeed("systemctl restart droverd-master.service")
    wait_whole()


bring_up_cluster()
reports("network", 0, "10.208.0.0/12  not in use", "1984 nodes")
old = network_node(third)["endpoint"].partition(":")[0]
link = third.succeed(f"ip -oneline address show to {old}").split()[1]

with subtest("a node with a route into the range gets no task until the route is removed"):
    third.succeed(f"ip route add 10.209.5.0/24 dev {link}")
    write_file(master, "/root/stack.toml", STACK)
    assert output("apply -f /root/stack.toml --timeout 1s")[0] != 0
    for command, code in [("network", 0), ("why /shop/web", 3), ("status", 0)]:
        reports(command, code, third.name, "collides with the route to 10.209.5.0/24")
    third.succeed("ip route del 10.209.5.0/24")
    tasks = wait_running("/shop/web", 3)
    works()
    assert [network_node(agent)["tasks"] for agent in agents] == [1, 1, 1]

with subtest("a program that listens only on loopback is told its address"):
    check = {"protocol": "TCP", "port": 8000, "intervalSeconds": 1}
    cmd = "exec python3 -m http.server --bind 127.0.0.1 8000"
    ask("POST", "/drover/v1/apply", {"apps": [{"id": "/shop/shy", "network": "cluster", "cmd": cmd, "cpus": 0.1, "healthChecks": [check]}]})
    eventually("why names the cause", lambda: "must listen on 0.0.0.0 or 10.20" in output("why /shop/shy")[1], timeout=60)
    ask("DELETE", "/v2/apps/shop/shy?force=true")

with subtest("a closed port is named, with its node"):
    drop(second, "udp dport 7072")
    for command, code in [("network test", 1), ("doctor", 1), ("why /shop/web", 0)]:
        reports(command, code, f"passes between {second.name} and {first.name}, {third.name}", "Open UDP port 7072")
    write_file(first, "/root/token", master.succeed("drover access create doctor --role viewer"))
    reports("doctor --api-token-file /root/token", 1, "Open UDP port 7072", machine=first)
    assert "not tested" in output("doctor", first)[1]
    second.succeed("nft delete table inet provider")
    works()

with subtest("a path that loses large packets is named, and the suggested MTU works"):
    # Newer versions of wireguard-go send a batch as one large packet, which only a real link would split.
    for agent in agents:
        agent.succeed(f"ip link set {link} gso_max_segs 1")
    drop(second, "udp dport 7072 udp length > 1380")
    reports("doctor", 1, "MTU 1420", f"too large between {second.name} and", "Set mtu = 1320")
    assert not downloads()
    configure_network("mtu = 1320")
    works()
    second.succeed("nft delete table inet provider")

with subtest("a node gets another address"):
    third.succeed(f"ip address del {old}/24 dev {link} && ip address add {old}4/24 dev {link}")
    eventually("the others get it", lambda: network_node(third)["endpoint"] == f"{old}4:7072", timeout=60)
    works()

with subtest("plain routes carry the packets without WireGuard, and another range waits for the tasks"):
    configure_network('transport = "routes"')
    for agent in agents:
        drop(agent, "udp dport 7072")
    works()
    configure_network('transport = "routes"\nrange = "10.100.0.0/16"')
    reports("status", 0, "keeps the range 10.208.0.0/12")
    assert downloads()
