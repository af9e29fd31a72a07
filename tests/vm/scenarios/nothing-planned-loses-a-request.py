# nodes: masters=1 agents=3 vm=false alone=true
"""With default settings and without health checks, no request fails and no POST is repeated while the only instance of an app is updated
or moved with its volume, or while a node that is no edge reboots. A restart of the agent withdraws nothing. An app that has crashed gets
its 503 immediately."""

visitor, (edge, home, spare) = masters[0], agents

# It listens late, and exits immediately at SIGTERM. It responds to each POST with a new id, which it has logged first.
SERVER = """
import http.server, os, time, uuid

class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self, page=os.environ["MESOS_TASK_ID"]):
        self.send_response(200)
        self.send_header("Content-Length", str(len(page)))
        self.end_headers()
        self.wfile.write(page.encode())

    def do_POST(self):
        order = f"order-{uuid.uuid4()}"
        os.write(1, f"{order}\\n".encode())
        time.sleep(0.5)
        self.do_GET(order)

    def log_message(self, *arguments):
        pass

time.sleep(float(os.environ["START"]))
http.server.ThreadingHTTPServer(("", 8000), Handler).serve_forever()
"""

VOLUME = f'''volumes = [{{ name = "data", path = "data" }}]
constraints = [["hostname", "UNLIKE", "{edge.name}"]]'''


def app(name, start, more):
    route = f'routes = [{{ host = "{name}.example", port = 8000 }}]'
    program = f'args = {json.dumps(["python3", "-c", SERVER])}\nenv = {{ START = "{start}" }}\nnetwork = "cluster"'
    return f'[[apps]]\nid = "/{name}"\n{program}\n{route}\n{more}\n'


def curl(name):
    return f"curl --silent --max-time 5 --output /dev/null --write-out '%{{http_code}}' --header 'Host: {name}.example' {edge.name}"


def visit(name):
    visitor.wait_until_succeeds(f"{curl(name)} --fail", timeout=SOON)
    visitors = Visitors(visitor, [edge], f"{name}.example")
    visitors.new_visits(20)
    return visitors


def served_by(visitors, tasks):
    """Waits until each of these instances has responded."""
    ids = {task["id"] for task in tasks}
    seen = set()
    eventually(f"{ids} respond", lambda: seen.update(visit["said"] for visit in visitors.new_visits(10)) or ids <= seen)


def check(visitors):
    """No request has failed, and the instances have got exactly the POSTs whose responses the visitors have."""
    visitors.stop()
    visits = visitors.visits()
    assert not lost_visits(visits), f"{len(lost_visits(visits))} of {len(visits)} requests were lost: {lost_visits(visits)[:5]}"
    orders = sorted(visit["said"] for visit in visits if visit["method"] == "POST")
    eventually("each POST has arrived once", lambda: sorted(line for line in app_journal(f"/{visitors.name}") if line.startswith("order-")) == orders)
    log.log(f"{len(visits)} requests, {len(orders)} of them POSTs; the slowest took {max(visit['took'] for visit in visits):.1f} s")


without_settings("agent_timeout", "agent_heartbeat")
bring_up_cluster()
make_edges([edge])

with subtest("the only instance is updated, and moves with its volume"):
    apply_file(app("single", 0, VOLUME))
    visitors = visit("single")
    apply_file(app("single", 3, VOLUME))
    (task,) = wait_running("/single", 1)
    served_by(visitors, [task])
    target = spare if task["node"] == home.name else home
    drover_on(visitor, f"volumes move /single:data --to {target.name}")
    served_by(visitors, eventually("it has moved", lambda: [task for task in running("/single") if task["node"] == target.name]))
    check(visitors)

with subtest("an app that has crashed gets its 503 immediately"):
    (task,) = running("/single")
    target.succeed(f"systemctl kill --signal=KILL drover-{task['id']}.service")
    eventually("it has failed", lambda: task["id"] not in [each["id"] for each in running("/single")])
    t.assertEqual(visitor.succeed(curl("single")), "503")
    ask("DELETE", "/v2/apps/single?force=true")

with subtest("a restart of the agent or of the unit for shutdowns withdraws nothing"):
    apply_file(app("three", 2, "instances = 3"))
    tasks = wait_running("/three", 3)
    t.assertIn(home.name, [task["node"] for task in tasks])
    visitors = visit("three")
    home.succeed("systemctl restart droverd-withdraw", "systemctl restart droverd-agent")
    visitors.new_visits(1)
    served_by(visitors, tasks)

with subtest("a node with one of three instances reboots"):
    home.reboot()
    wait_node(home, "up")
    gone = {task["id"] for task in tasks if task["node"] == home.name}
    eventually("its instance is replaced", lambda: not gone & {task["id"] for task in running("/three")})
    served_by(visitors, wait_running("/three", 3))
    check(visitors)
    home.succeed("journalctl --unit=droverd-agent --grep='edges have no more requests'")
