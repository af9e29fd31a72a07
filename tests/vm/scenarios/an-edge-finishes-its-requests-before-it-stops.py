# nodes: masters=1 agents=2 vm=false images=true alone=true nixos=true
"""When HAProxy is restarted or its machine shuts down, the edge refuses new connections, and the requests in progress finish. Until then,
the tasks of its machine keep running, with their names and their network. A switch of NixOS does not stop HAProxy."""

from lab import nixos

visitor, (edge, other) = masters[0], agents

# It exits immediately at SIGTERM. When a POST is complete, it responds with the page of the app in its body.
SERVER = """
import http.server, os, urllib.request

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self, page=os.environ["MARATHON_APP_ID"].encode()):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(page * 100_000 if self.path == "/large" else page)

    def do_POST(self):
        print("started", self.path, flush=True)
        app = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.do_GET(urllib.request.urlopen(f"http://{app}:8000/").read())

http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
"""

# It sends the body when a file with the path of its request exists.
CLIENT = """
import http.client, os, sys, time

edge, app, asked, path = sys.argv[1:]
connection = http.client.HTTPConnection(edge, timeout=60)
connection.request("POST", path, headers={"Host": f"{app}.example", "Content-Length": str(len(asked))})
while not os.path.exists(path):
    time.sleep(0.05)
try:
    connection.send(asked.encode())
    print(connection.getresponse().read().decode())
except OSError as error:
    print(repr(error))
"""

# It leaves most of the response in the edge's kernel until a file exists, and then reads slowly.
DOWNLOAD = """
import os, socket, sys, time

connection = socket.socket()
connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 16384)
connection.settimeout(10)
connection.connect((sys.argv[1], 80))
connection.sendall(b"GET /large HTTP/1.0\\r\\nHost: near.example\\r\\n\\r\\n")
data = connection.recv(1)
open("/run/downloading", "w").close()
while not os.path.exists("/run/shutdown"):
    time.sleep(0.05)
try:
    while piece := connection.recv(16384):
        data += piece
        time.sleep(len(piece) / 200_000)
finally:
    print(data.count(b"/shop/near"))
"""

ASKS = {"near": "far", "far": "near"}


def app(name, machine):
    place = f'network = "cluster"\nconstraints = [["hostname", "IS", "{machine.name}"]]\nhealthChecks = [{{ path = "/", port = 8000 }}]\nsettlingSeconds = 2'
    route = f'routes = [{{ host = "{name}.example", port = 8000 }}]'
    return f'[[apps]]\nid = "/shop/{name}"\nargs = {json.dumps(["python3", "-c", SERVER])}\n{place}\n{route}\n'


def start_requests(path):
    for name, asked in ASKS.items():
        visitor.wait_until_succeeds(f"curl --silent --fail --max-time 5 --header 'Host: {name}.example' --data {asked} {edge.name}", timeout=SOON)
    for name, asked in ASKS.items():
        visitor.succeed(f"systemd-run --property=StandardOutput=file:{path}.{name} python3 /root/client.py {edge.name} {name} {asked} {path}")
        eventually(f"{name} has the request", lambda name=name: f"started {path}" in app_journal(f"/shop/{name}"))


def finish_requests(path):
    visitor.succeed(f"touch {path}")
    for name, asked in ASKS.items():
        t.assertEqual(visitor.wait_until_succeeds(f"grep . {path}.{name}", timeout=SOON), f"/shop/{asked}\n")


def wait_until_closed():
    """Waits until the edge accepts no connections, and the masters know that."""
    eventually("the edge is down", lambda: all(each.get("isDown") for each in ask("GET", "/drover/v1/edges")["edges"]), timeout=20)
    visitor.wait_for_closed_port(80, edge.name, timeout=10)


def switch(package):
    module = f"{{ pkgs }}: {{ services.drover.edge = {{ enable = true; openFirewall = true; package = {package}; }}; }}"
    t.assertEqual(edge.switch_to(nixos.test_node(edge.name, *edge.lab.roles), module), (0, ""))


bring_up_cluster()
if edge.lab.is_nixos:
    admit_edges([edge])
    switch("pkgs.haproxy")
else:
    make_edges([edge])
write_file(visitor, "/root/client.py", CLIENT)
apply_file(app("near", edge) + app("far", other))

if edge.lab.is_nixos:
    with subtest("a switch that changes the unit"):
        start_requests("/run/switch")
        main = edge.get_unit_property("droverd-haproxy.service", "MainPID")
        switch('pkgs.haproxy + "/."')
        finish_requests("/run/switch")
        t.assertEqual(edge.get_unit_property("droverd-haproxy.service", "MainPID"), main)

with subtest("a restart"):
    start_requests("/run/restart")
    edge.succeed("systemctl restart --no-block droverd-haproxy")
    wait_until_closed()
    finish_requests("/run/restart")

with subtest("a shutdown"):
    start_requests("/run/shutdown")
    write_file(visitor, "/root/download.py", DOWNLOAD)
    visitor.succeed(f"systemd-run --property=StandardOutput=file:/run/downloaded python3 /root/download.py {edge.name}")
    visitor.wait_for_file("/run/downloading", timeout=SOON)
    edge.execute("systemctl start --no-block --job-mode=replace-irreversibly poweroff.target", check_return=False)
    wait_until_closed()
    # The leader knows that before a task has failed there.
    write_file(visitor, "/root/late.toml", app("late", edge))
    eventually("the edge takes no tasks", lambda: "it takes none now" in " ".join(visitor.execute("drover plan -f /root/late.toml 2>&1")[1].split()), timeout=10)
    # The edge can start no task now, so this run must wait.
    job = {"name": "report", "command": "true", "schedule": "R/2100-01-01T00:00:00Z/P1D", "retries": 0}
    ask("POST", "/v1/scheduler/iso8601", {**job, "constraints": [["hostname", "EQUALS", edge.name]]})
    ask("POST", "/drover/v1/jobs/report/run")
    eventually("the run waits", lambda: "it takes none now" in json.dumps(ask("GET", "/drover/v1/why/jobs/report")), timeout=15)
    t.assertEqual(node_state(edge), "up")
    finish_requests("/run/shutdown")
    t.assertEqual(visitor.wait_until_succeeds("grep . /run/downloaded", timeout=SOON), "100000\n")
    edge.wait_for_shutdown()
    wait_node(edge, "down")

with subtest("a run that was due meanwhile succeeds after the boot"):
    edge.start()
    t.assertEqual(eventually("it has ended", lambda: ask("GET", "/drover/v1/jobs/report")["job"].get("last"))["result"], "finished")
