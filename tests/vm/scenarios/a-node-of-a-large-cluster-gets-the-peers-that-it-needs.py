# nodes: masters=1 agents=4 vm=false alone=true long=true
"""Above the bound for whole copies, nodes only know each other if one of them uses a task of the other. The first packet to a new peer
arrives, every address still works for the programs of a node, and the range grows under running tasks."""

[master], (first, second, third, fourth) = masters, agents
LIMIT = 'limits.whole_copies = "1K"\n'
LISTEN = "python3 -u -c \"import socket; s = socket.socket(2, 2); s.bind(('', 9000)); print('got', s.recv(99).decode())\" & "
SEND = "python3 -c \"import socket; socket.socket(2, 2).sendto(b'the first packet', ('db', 9000))\"; "


def deploy_on(machine, name, before=""):
    app = {"id": name, "network": "cluster", "cmd": f"{before}exec python3 -m http.server 8000", "cpus": 0.1, "mem": 64}
    ask("POST", "/drover/v1/apply", {"apps": [{**app, "settlingSeconds": 0, "constraints": [["hostname", "IS", machine.name]]}]})
    [task] = wait_running(name, 1)
    return task


def nodes():
    return {node["name"]: node for node in ask("GET", "/drover/v1/network")["nodes"]}


def peers_of(machine):
    keys = machine.succeed("nsenter --net=/run/drover-network/router wg show drover-wg peers").split()
    return {name for name, node in nodes().items() if node.get("publicKey") in keys}


def are_peers(*pairs):
    def check():
        for agent in agents:
            t.assertEqual(peers_of(agent), {other.name for pair in pairs if agent in pair for other in pair} - {agent.name})
        return True

    eventually("each node has its peers", check, timeout=60)


def download(task):
    return f"curl --silent --fail --max-time 20 http://{task['clusterAddress']}:8000/"


def restart_master(more=""):
    write_file(master, "/etc/drover/drover.toml", config_of(master) + LIMIT + more)
    master.succeed("systemctl restart droverd-master")
    wait_whole()


bring_up_cluster()
db, blog = deploy_on(first, "/shop/db", LISTEN), deploy_on(third, "/blog/web")

with subtest("nodes without common groups know each other only while the cluster is small"):
    are_peers(agents)
    third.succeed("systemctl restart droverd-agent")
    restart_master()
    are_peers()
    eventually("the database listens", lambda: ":9000" in inside(db, "ss -Hlun")[1])
    eventually("it is ready", lambda: inside(db, "curl --silent --fail --max-time 2 http://db:8000/")[0] == 0)

with subtest("the first packet to a new peer arrives"):
    web = deploy_on(second, "/shop/web", SEND)
    eventually("the database has got it", lambda: "got the first packet" in master.succeed("drover logs /shop/db"), timeout=60)
    are_peers((first, second))

with subtest("a new leader keeps the peers of a node whose agent is down"):
    second.succeed("systemctl stop droverd-agent")
    master.succeed("systemctl restart droverd-master")
    eventually("the master leads again", lambda: ask("GET", "/drover/v1/status")["leader"])
    # Its agent has the services of the new leader before it starts this app.
    deploy_on(first, "/wiki/web")
    are_peers((first, second))
    t.assertEqual(inside(web, download(db))[0], 0)
    second.succeed("systemctl start droverd-agent")

with subtest("a program of a node reaches an address that it has from the API, and is refused by one of no node"):
    fourth.wait_until_succeeds(download(blog), timeout=60)
    are_peers((first, second), (third, fourth))
    t.assertEqual(fourth.execute(download({"clusterAddress": "10.210.0.3"}))[0], 7)

with subtest("the test of the network introduces the nodes to each other"):
    eventually("all paths work", lambda: "12 of 12 paths" in master.succeed("drover network test"), timeout=60)

with subtest("the range grows, and all addresses stay"):
    before = nodes()
    restart_master('network.range = "10.128.0.0/9"\n')
    for agent in agents:
        agent.wait_until_succeeds("ip route | grep -F 10.128.0.0/9 && ! ip route | grep -F 10.208.0.0/12", timeout=60)
    t.assertIn("16320 nodes", master.succeed("drover network"))
    t.assertEqual(nodes(), before)
    t.assertEqual([ids(running(task["app"])) for task in (db, web, blog)], [ids([task]) for task in (db, web, blog)])
    t.assertEqual(inside(web, "curl --silent --fail --max-time 20 http://db:8000/")[0], 0)
