# nodes: masters=1 agents=2 vm=false images=true alone=true nixos=true
"""Tasks with and without an image reach those of their group on other nodes, by name and on any port, and the packets are encrypted.
Another group and a machine outside get no connection. Neither a restart of the agents nor a reload of the firewall cuts one."""

outsider, (left, right) = masters[0], agents

# On port 7, it returns what it receives.
ECHO = """
import socket, socketserver, threading

class Echo(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            self.wfile.write(line)

threading.Thread(target=socketserver.ThreadingTCPServer(("", 7), Echo).serve_forever).start()
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind(("", 7))
while True:
    udp.sendto(*udp.recvfrom(9999))
"""

HTTPD = "cd /srv && echo $DROVER_IP > index.html && exec httpd -f -p 80"


def app(name, machine, lines):
    common = "cpus = 0.1\nmem = 32\nsettlingSeconds = 0\ntaskKillGracePeriodSeconds = 0"
    return f'[[apps]]\nid = "{name}"\nconstraints = [["hostname", "IS", "{machine.name}"]]\n{common}\n{lines}\n'


def asking(name, host):
    """An app in its node's network that prints whether it gets a page."""
    cmd = f"while sleep 0.5; do curl --silent --max-time 1 {host} || echo curl $?; done"
    return app(name, left, f"cmd = '{cmd}'\nportDefinitions = []")


def stack(reachable_from="[]"):
    checks = '[{ protocol = "TCP", port = 7, intervalSeconds = 1 }, { protocol = "COMMAND", command = { value = "ss -Hltn | grep -q :7" }, delaySeconds = 0, intervalSeconds = 1 }]'
    db = f'network = "cluster"\nargs = {json.dumps(["python3", "-c", ECHO])}\nhealthChecks = {checks}\nreachableFrom = {reachable_from}'
    web = f'image = "{REGISTRY}/tools"\nuser = "web"\ndependencies = ["db"]\ncmd = \'echo first | nc -w 3 db 7; {HTTPD}\'\nhealthChecks = [{{ path = "/", port = 80, intervalSeconds = 1 }}]'
    patient = "unreachableStrategy = { inactiveAfterSeconds = 300, expungeAfterSeconds = 600 }"
    blog = f'image = "{REGISTRY}/tools"\ncmd = "exec sleep infinity"'
    return app("/shop/db", left, db) + app("/shop/web", right, f"{web}\n{patient}") + app("/blog/web", right, blog)


def echoes(task, host):
    return inside(task, f"echo plain-text | nc -w 1 {host} 7") == (0, "plain-text")


def address_of(task):
    pid = machine_of(task).get_unit_property(f"drover-{task['id']}.service", "MainPID")
    return machine_of(task).succeed(f"grep -z ^DROVER_IP= /proc/{pid}/environ").strip("\0").partition("=")[2]


def get(machine, address):
    return machine.execute(f"curl --silent --max-time 1 {address}")[1].strip()


bring_up_with_images()

with subtest("a node's network is not touched before a definition uses the cluster's"):
    left.fail("ip link show drover-node", "nft list table ip drover", "test -e /run/drover-network/router")

with subtest("tasks become healthy on low ports, and take no port of their node"):
    apply_file(stack())
    [db], [web], [blog] = (wait_running(name, 1) for name in ("/shop/db", "/shop/web", "/blog/web"))
    assert not db["ports"] and not web["ports"], (db, web)
    assert inside(web, "hostname -i")[1] != "127.0.0.1" and address_of(web) in inside(web, "cat /etc/hosts")[1]

with subtest("they reach each other by name, and the packets between the nodes are encrypted"):
    capture = Capture(left, right)
    assert "first" in app_journal("/shop/web"), "its first attempt succeeds"
    assert echoes(web, "db")
    eventually("db reaches the container", lambda: inside(db, "curl --silent --max-time 1 web") == (0, address_of(web)))
    send = f"import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.settimeout(5); s.sendto(b'plain-text' * 300, ('{address_of(db)}', 7)); print(len(s.recv(9999)))"
    pid = right.get_unit_property(f"drover-{web['id']}.service", "MainPID")
    assert right.succeed(f"nsenter --target={pid} --net python3 -c {shlex.quote(send)}").strip() == "3000"
    capture.stop("plain-text")

with subtest("another group and a machine outside get no connection, unless reachableFrom names the group"):
    assert address_of(db) in inside(blog, "nslookup -type=a _all.db.shop.drover.internal")[1]
    assert not echoes(blog, address_of(db)) and "bad address" in inside(blog, "nc db 7")[1]
    outsider.succeed(f"ip route add 10.208.0.0/12 via $(getent ahostsv4 {right.name} | head -1 | cut -d' ' -f1)")
    assert get(left, address_of(web)) == address_of(web) and get(outsider, address_of(web)) == ""
    apply_file(stack('["/blog"]') + asking("/shop/eu/ask", "web") + asking("/blog/ask", "web.shop.drover.internal"))
    eventually("the blog reaches db", lambda: echoes(blog, "db.shop.drover.internal"))
    assert ids(running("/shop/db")) == [db["id"]]

with subtest("the same holds for tasks in their node's network"):
    eventually("the group gets the page", lambda: address_of(web) in app_journal("/shop/eu/ask"))
    eventually("the other is refused", lambda: "curl 7" in app_journal("/blog/ask"))
    assert address_of(web) not in app_journal("/blog/ask")

with subtest("a download has the names and the permissions of its task"):
    apply_file(app("/shop/copy", left, f'image = "{REGISTRY}/tools"\nfetch = [{{ uri = "http://web/index.html" }}]\ncmd = "cat $MESOS_SANDBOX/index.html; exec sleep infinity"'))
    eventually("it has the page", lambda: address_of(web) in app_journal("/shop/copy"))

with subtest("without the node's rules, these tasks reach nothing, and its own programs everything"):
    left.succeed("nft list table ip drover_guard", "systemctl stop droverd-agent", "systemctl stop droverd-network")
    reload_firewall(left)
    tried = len(app_journal("/blog/ask"))
    eventually("the other has tried again", lambda: len(app_journal("/blog/ask")) > tried + 1)
    assert address_of(web) not in app_journal("/blog/ask") and get(left, address_of(web)) == address_of(web)
    left.succeed("systemctl start droverd-agent")
    eventually("the group gets the page again", lambda: app_journal("/shop/eu/ask")[-1] == address_of(web))

with subtest("a connection lasts through a restart of the agents and a reload of the firewall"):
    talk = "while sleep 0.1; do echo line; done | nc db 7"
    right.succeed(f"systemd-run --unit=talk --service-type=exec --setenv=PATH=/bin --property=StandardOutput=file:/root/talk $(command -v nsenter) --target={pid} --mount --net /bin/sh -c '{talk}'")

    def talks():
        before = int(right.succeed("wc -l < /root/talk"))
        eventually("lines return", lambda: int(right.succeed("wc -l < /root/talk")) > before + 1, timeout=20)

    talks()
    for machine in agents:
        machine.succeed("systemctl stop droverd-agent.service")
    assert echoes(web, "db")
    for machine in agents:
        reload_firewall(machine)
    assert get(outsider, address_of(web)) == ""
    eventually("a task reaches machines outside", lambda: inside(web, f"timeout 1 wget -qO- http://{outsider.name}:7070/ping")[0] == 0, timeout=20)
    for machine in agents:
        machine.succeed("systemctl start droverd-agent.service")
    talks()
    right.succeed("systemctl stop talk.service")

with subtest("a task keeps its resolver when the node replaces its resolv.conf"):
    left.succeed("cp -L /etc/resolv.conf /etc/new && echo search new.example >> /etc/new && mv /etc/new /etc/resolv.conf")
    eventually("it has both", lambda: "shop.drover.internal" in (text := inside(db, "cat /etc/resolv.conf")[1]) and "new.example" in text, timeout=20)

with subtest("with systemd-resolved, tasks resolve the cluster's names and the others"):
    left.succeed("cp -L /etc/hosts /etc/new && echo 192.0.2.7 outside.example >> /etc/new && mv /etc/new /etc/hosts")
    left.succeed("test -e /etc/NIXOS || systemctl unmask systemd-resolved.service", "systemctl restart systemd-resolved.service")
    left.succeed("ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf")
    apply_file(asking("/shop/late", "web"))
    eventually("a new task gets the page", lambda: address_of(web) in app_journal("/shop/late"))
    eventually("db resolves both", lambda: inside(db, "dig +short +search outside.example _all.web.shop.drover.internal")[1].split() == ["192.0.2.7", address_of(web)], timeout=20)

with subtest("the tasks of a node that only the masters have lost are reached, and those of a lost node are refused"):
    get_page = f"curl --silent --max-time 0.9 {address_of(web)}"
    cut(outsider, right)
    wait_node(right, "unreachable")
    left.wait_until_succeeds("grep -q isUnreachable /var/lib/droverd/agent/services.json", timeout=SOON)
    # For longer than a probe takes to fail.
    assert inside(db, f"for i in 1 2 3; do sleep 1; curl --silent --max-time 5 {address_of(web)} || exit; done")[0] == 0
    cut(left, right)
    eventually("the client is refused", lambda: inside(db, get_page)[0] == 7)
    heal()
    wait_node(right, "up")
    eventually("it gets a page again", lambda: inside(db, "curl --silent --max-time 1 web")[0] == 0)

with subtest("a declared port is published, and nothing is left of stopped tasks"):
    apply_file(app("/shop/old", right, f'image = "{REGISTRY}/tools"\ncmd = \'{HTTPD.replace("80", "$PORT0")}\'\nportDefinitions = [{{ port = 0 }}]'))
    [old] = wait_running("/shop/old", 1)
    assert fetch(old).strip() == address_of(old)
    port = old["ports"][0]
    empty_cluster()
    eventually("the port is closed", lambda: str(port) not in right.succeed("nft list ruleset"))
    eventually("the namespace is removed", lambda: "shop_db" not in left.succeed("findmnt --list; ls /run/drover/names"))
