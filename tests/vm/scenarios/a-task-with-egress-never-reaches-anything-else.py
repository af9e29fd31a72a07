# nodes: masters=2 agents=2 vm=false images=true restic=true alone=true long=true timeout=900
"""No program of a task with `egress` reaches a server that the field lacks: not at its start, and not after a restart of the agent, a reload
of the firewall or a reboot. `why` names what was refused. A restore warns of an open copy, and no task of a sealed cluster gets out."""

outsider, spare, (left, right) = masters[0], masters[1], agents
masters[:] = [outsider]
MOUNT = "/mnt/backups"
# RFC 7526 has withdrawn this range, and only the outsider has the address.
PUBLIC = "192.88.99.9"

# It records the first line of each connection to port 2525, and each query. Every name has the public address.
SERVER = f"""
import socket, socketserver, sys, threading

def record(text):
    with open("/root/arrived", "a") as file:
        print(text, file=file)

class Mail(socketserver.StreamRequestHandler):
    def handle(self):
        record(self.rfile.readline().decode().strip() or "nameless")
        self.wfile.write(b"accepted")

threading.Thread(target=socketserver.ThreadingTCPServer(("", 2525), Mail).serve_forever).start()
udp = socket.socket(type=socket.SOCK_DGRAM)
udp.bind((sys.argv[1], 53))
while True:
    query, client = udp.recvfrom(999)
    question = query[12 : query.index(0, 12) + 5]
    label = question[1 : 1 + question[0]].decode()
    if label.startswith("of-"):
        record(label)
    is_a = question[-3] == 1
    address = bytes.fromhex("c00c00010001000000010004") + socket.inet_aton("{PUBLIC}")
    udp.sendto(query[:2] + bytes([0x81, 0x80, 0, 1, 0, is_a, 0, 0, 0, 0]) + question + address * is_a, client)
"""


def address(machine):
    return outsider.succeed(f"getent ahostsv4 {machine.name} | head -1 | cut -d' ' -f1").strip()


def send(word, host, port=2525):
    """A command that sends a word from a task with or without an image. It fails if it is refused."""
    return f"if [ -e /usr/bin/curl ]; then echo {word} | curl -sS telnet://{host}:{port}; else echo {word} | nc {host} {port}; fi"


def trying(word):
    return f"while true; do {send(word, PRIVATE)}; echo tried; sleep 0.2; done"


def app(name, machine, **more):
    place = {"constraints": [["hostname", "IS", machine.name]]} if machine else {}
    return {"id": name, "network": "cluster", "cpus": 0.1, "mem": 64, "settlingSeconds": 0, "taskKillGracePeriodSeconds": 0, **place, **more}


def apply(machine, code=0, options="--timeout 3min", **definitions):
    write_file(machine, "/root/stack.json", json.dumps(definitions))
    status, out = machine.execute(f"drover apply -f /root/stack.json {options} 2>&1")
    assert status == code, out
    return out


def run_in(name, command, machine=outsider):
    status, out = machine.execute(f"drover exec {name} -- /bin/sh -c {shlex.quote(command)} 2>&1 < /dev/null")
    return status, out.strip()


def is_refused(name, host, port=2525, machine=outsider):
    status, out = run_in(name, f"curl -sS --max-time 0.9 telnet://{host}:{port}", machine)
    return status == 7 and "connect" in out


def refused(name, machine=outsider):
    why = json.loads(machine.execute(f"drover why {name} -o json")[1])
    return {one["target"]: one for one in why.get("refused", [])}


def arrived():
    return set(outsider.succeed("cat /root/arrived").split())


def keep_trying():
    """Waits until both closed apps have tried again."""
    for name in ("/shop/db", "/shop/box"):
        tried = app_journal(name).count("tried")
        eventually(f"{name} has tried again", lambda: app_journal(name).count("tried") > tried + 1)
    assert arrived() == ALLOWED, arrived()


outsider.give_disk(MOUNT, 128)
for machine in (spare, left, right):
    machine.share_disk(MOUNT, outsider)
bring_up_with_images()
PRIVATE, TOOLS = address(outsider), f"{REGISTRY}/tools"
outsider.succeed(f"ip address add {PUBLIC}/32 dev lo", "touch /root/arrived")
write_file(outsider, "/root/server.py", SERVER)
outsider.succeed(f"systemd-run --unit=server $(command -v python3) /root/server.py {PRIVATE}")
outsider.wait_until_succeeds(f"ss -Hlun | grep -q {PRIVATE}:53", timeout=SOON)
for machine in (spare, left, right):
    machine.succeed(f"ip route add {PUBLIC} via {PRIVATE}", f"echo nameserver {PRIVATE} > /etc/new && mv /etc/new /etc/resolv.conf")
ALLOWED = {"open", "web", "named", "of-web"}

with subtest("what cannot be limited is rejected by name"):
    out = apply(outsider, 2, apps=[app("/a", left, cmd="true", network="host", egress=[]), app("/b", left, image=TOOLS, container={"docker": {"privileged": True}}, egress=[])])
    assert "the network of its node" in out and "privileged" in out, out

with subtest("tasks reach what their egress has, and the apps of their group"):
    def closed(word):
        check = {"protocol": "COMMAND", "command": {"value": f"! {send(word + '-check', PRIVATE)}"}, "intervalSeconds": 2}
        return {"egress": [], "beforeDeploy": {"cmd": f"! {send(word + '-migration', PRIVATE)}"}, "healthChecks": [check], "cmd": trying(word)}

    idle = "exec sleep infinity"
    page = {"cmd": "cd /srv && echo page > index.html && exec httpd -f -p 80", "healthChecks": [{"path": "/", "port": 80, "intervalSeconds": 1}]}
    db = app("/shop/db", left, **closed("db"), volumes=[{"name": "data", "path": "data"}], backup={"check": 0})
    apps = [
        db,
        app("/shop/box", left, image=TOOLS, **closed("box")),
        app("/shop/site", right, image=TOOLS, egress=[], **page, init=[{"name": "first", "cmd": f"! {send('init', PRIVATE)}"}], sidecars=[{"name": "beside", "cmd": trying("sidecar")}]),
        app("/shop/web", right, cmd=idle, egress=["internet"]),
        app("/shop/named", right, cmd=idle, egress=[PRIVATE]),
        app("/shop/open", right, cmd=idle),
    ]
    job = {"name": "invoices", "group": "/shop", "image": TOOLS, "cmd": f"! {send('job', PUBLIC)}", "egress": []}
    apply(outsider, apps=apps, jobs=[job])
    outsider.succeed("drover jobs run invoices --wait")
    for name, host in (("open", PRIVATE), ("named", PRIVATE), ("web", "of-web.example.org")):
        assert run_in(f"/shop/{name}", send(name, host)) == (0, "accepted")
    for name, host in (("db", PRIVATE), ("db", PUBLIC), ("web", PRIVATE), ("named", PUBLIC)):
        assert is_refused(f"/shop/{name}", host), (name, host)
    assert run_in("/shop/box", send("exec", PRIVATE))[0] != 0
    assert is_refused("/shop/db", address(left), 5051)
    assert run_in("/shop/db", "curl -sS of-db.example.org")[0] == 6
    for name in ("site", "site.shop"):
        assert run_in("/shop/db", f"curl -sS {name}") == (0, "page")
        assert run_in("/shop/box", f"wget -qO- {name}") == (0, "page")
    keep_trying()

with subtest("why names what was refused, also to a run that has finished, and the node counts it"):
    targets = refused("/shop/db")
    assert set(targets) == {f"{PRIVATE}:2525/tcp", f"{PUBLIC}:2525/tcp", f"{address(left)}:5051/tcp", "of-db.example.org"}, targets
    assert targets[f"{address(left)}:5051/tcp"]["node"] == left.name and targets[f"{PUBLIC}:2525/tcp"]["count"] == 1, targets
    assert f"{PUBLIC}:2525/tcp (once)" in outsider.succeed("drover why job:invoices")
    assert not refused("/shop/open")
    assert 'drover_agent_egress_refusals_total{kind="name"} 1' in left.succeed("curl -sS localhost:7072/metrics")

with subtest("the rule holds without the agent, its service and the node's rules, and after their restart"):
    left.wait_until_succeeds("grep -q of-db /run/drover/network/refusals.json", timeout=SOON)
    left.succeed("systemctl stop droverd-agent", "systemctl stop droverd-network")
    reload_firewall(left)
    keep_trying()
    left.succeed("systemctl start droverd-agent")
    left.wait_until_succeeds("nft list table ip drover", timeout=SOON)
    keep_trying()
    eventually("the new agent has the refusals", lambda: "of-db.example.org" in refused("/shop/db"))

with subtest("and after a reboot"):
    cut_power(left)
    power_on(left)
    wait_node(left, "up")
    keep_trying()
    eventually("the refusals are counted again", lambda: f"{PRIVATE}:2525/tcp" in refused("/shop/db"))

with subtest("a restore into another app warns if the copy can reach the outside"):
    key = outsider.succeed(f"drover backups init {MOUNT}")
    wait_running("/shop/db", 1)
    backups("create")
    for group, more, warns in (("staging", {}, True), ("closed", {"egress": []}, False)):
        apply(outsider, apps=[app(f"/{group}/db", right, cmd=idle, volumes=db["volumes"], **more)])
        out = outsider.succeed(f"drover backups restore /shop/db --into /{group}/db --yes 2>&1")
        assert (f"/{group}/db can reach the outside" in out) == warns, out

with subtest("in a sealed cluster, no task gets out, and one that would does not start"):
    write_file(spare, "/root/recovery.key", key)
    spare.succeed(f"drover cluster init --agent --restore {MOUNT} --key-file /root/recovery.key --rehearsal --sealed")
    apply(spare, options="--no-block", apps=[app("/copy/host", None, cmd=trying("host"), network="host")])
    apply(spare, apps=[app("/copy/open", None, cmd=trying("copy")), app("/copy/web", None, cmd=idle, egress=["internet"])])
    assert is_refused("/copy/web", PUBLIC, machine=spare)
    eventually("the open app is refused", lambda: f"{PRIVATE}:2525/tcp" in refused("/copy/open", spare))
    out = spare.fail("drover why /copy/host")
    assert "the cluster is sealed" in out and "the network of its node" in out, out
    keep_trying()
