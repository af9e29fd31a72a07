# nodes: masters=3 agents=3 vm=false timeout=480
"""No request through the edges is lost while an app is scaled and replaced, while the leader is lost, and while the agents of the edges
restart. When a node is lost, only its requests in progress are lost. New instances and new apps are available immediately, and invalid
labels do not affect other apps. Neither does a port that is in use, or a failed reload. `drover status` names an edge that is stuck.
Reordered ports keep their visitors, and the requests of a deleted app finish."""

from datetime import datetime

bring_up_cluster()
edges, other = agents[:2], agents[2]

HOST = "web.example"


def healthy(app, count):
    """Waits until the app has exactly `count` instances and all are healthy. Returns them in the format of Marathon's API."""

    def all_healthy():
        seen = ask("GET", f"/v2/apps/{app}")["app"]
        assert (seen["tasksHealthy"], len(seen["tasks"]), seen["deployments"]) == (count, count, []), seen
        return seen["tasks"]

    return eventually(f"{count} instances of {app} are healthy", all_healthy)


def seconds(text):
    return datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


def now(machine=edges[0]):
    return float(machine.succeed("date +%s.%N"))


def none_lost(until=0, count=100):
    """Requires that no request was lost since the last call, except those that started before `until`. Returns all requests."""
    visits = visitors.new_visits(count)
    gone = [visit for visit in lost_visits(visits) if visit["at"] > until]
    assert not gone, f"{len(gone)} of {len(visits)} requests were lost: {gone[:5]}"
    slowest = max(visit["took"] for visit in visits)
    log.log(f"{len(visits)} requests, {len(lost_visits(visits))} lost, the slowest took {slowest:.2f} s")
    return visits


def first_visits(visits):
    """Instance -> time of its first response."""
    times = {}
    for visit in visits:
        at = visit["at"] + visit["took"]
        times[visit["said"]] = min(at, times.get(visit["said"], at))
    return times


with subtest("two edges forward requests to all instances"):
    make_edges(edges)
    deploy(site(HOST, unreachableStrategy={"inactiveAfterSeconds": 3, "expungeAfterSeconds": 6}))
    healthy("/web", 3)
    for edge in edges:
        edge.wait_until_succeeds(f"curl --silent --fail --header 'Host: {HOST}' http://127.0.0.1/", timeout=SOON)
    visitors = Visitors(edges[0], edges, HOST)
    three = first_visits(none_lost())
    assert len(three) == 3, three

with subtest("new instances get requests within a second, and removed instances lose none"):
    change("/web", {"instances": 6})
    six = healthy("/web", 6)
    # All requests so far may have started before the last instance was healthy.
    while_scaling = none_lost()
    first = first_visits(while_scaling + none_lost())
    assert first.keys() == {task["id"] for task in six}, (first, six)
    since = {task["id"]: seconds(task["healthCheckResults"][0]["firstSuccess"]) for task in six if task["id"] not in three}
    delays = sorted(first[task] - at for task, at in since.items())
    log.log(f"seconds from the first successful health check to the first request: {delays}")
    assert delays[0] < 1, delays
    change("/web", {"instances": 3})
    healthy("/web", 3)
    none_lost()

with subtest("all instances are replaced while the leader is lost"):
    old = healthy("/web", 3)
    ask("POST", "/v2/apps//web/restart")
    visitors.new_visits(50)
    gone = kill_leader()
    wait_for_leader(other_than=gone)
    new = healthy("/web", 3)
    assert not {task["id"] for task in old} & {task["id"] for task in new}
    none_lost()
    power_on(gone)

with subtest("the agents of the edges restart while the app is scaled"):
    change("/web", {"instances": 5})
    for edge in edges:
        edge.succeed("systemctl restart droverd-agent.service")
    healthy("/web", 5)
    none_lost()
    losses = "journalctl --unit=droverd-master.service | grep --count 'agent .* is unreachable'"
    before = [master.execute(losses)[1] for master in masters]
    for edge in edges:
        edge.succeed("systemctl kill --signal=KILL droverd-agent.service")
    change("/web", {"instances": 4})
    healthy("/web", 4)
    # On a busy machine the start of an agent can take longer than the lab's `agent_timeout`. Then its node counts as lost, and may lose the
    # requests in progress.
    was_lost = [master.execute(losses)[1] for master in masters] != before
    none_lost(until=now() if was_lost else 0)

with subtest("a new app is available immediately, and invalid labels do not affect other apps"):
    newcomers = Visitors(edges[0], edges, "new.example")
    assert {visit["status"] for visit in newcomers.new_visits(20)} == {404}
    rejected = {"HAPROXY_0_BALANCE": "fastest"}, {"HAPROXY_0_PATH": "/ }\n    http-request deny"}, {"HAPROXY_0_VHOST": HOST}
    for labels in rejected:
        wrong = site("", "/wrong", 1, labels={"HAPROXY_0_VHOST": "wrong.example", **labels})
        status, answer = request(leader(), "POST", "/v2/apps", wrong)
        assert status == 422 and list(labels)[0] in json.dumps(answer), (status, answer)
    # Each edge decides whether it accepts this label, so the masters do.
    deploy(site("", "/wrong", 1, labels={"HAPROXY_0_VHOST": "wrong.example", "HAPROXY_0_SSL_CERT": "/etc/shadow"}))
    healthy("/wrong", 1)
    asked_at = now()
    deploy(site("new.example", "/new", 1))
    healthy("/new", 1)
    visits = []

    def is_served():
        visits.extend(newcomers.new_visits(1))
        return {visit["edge"] for visit in visits if visit["status"] != 404} == {edge.name for edge in edges}

    eventually("every edge serves the new app", is_served)
    newcomers.stop()
    for edge in edges:
        served = min(visit["at"] for visit in visits if visit["edge"] == edge.name and visit["status"] != 404)
        log.log(f"{edge.name} served the new app {served - asked_at:.2f} s after the request to create it")
        answer = "curl --silent --output /dev/null --write-out '%{http_code}' --header 'Host: wrong.example' http://127.0.0.1/"
        assert edge.succeed(answer) == "404"
    shown = masters[0].succeed("drover proxy show")
    assert "/wrong" in shown and "/web" not in shown, shown
    assert first_visits(none_lost()).keys() <= {task["id"] for task in healthy("/web", 4)}, "another app gets its requests"

with subtest("a host name leads to the port of that name while old instances run"):
    edge, http, admin = edges[0], {"port": 0, "name": "http"}, {"port": 0, "name": "admin"}
    visit = "curl --silent --fail --max-time 60 --header 'Host: shop.example' http://127.0.0.1/"
    # A POST takes until a file exists.
    held = "open('/tmp/asked', 'w'); [time.sleep(0.1) for _ in iter(lambda: os.path.exists('/tmp/go'), True)]"
    shop = f"exec python3 -c {shlex.quote(SITE.replace('time.sleep(1)', held))}"
    where = [["hostname", "IS", edge.name]]
    deploy(site("shop.example", "/shop", 1, cmd=shop, portDefinitions=[http, admin], constraints=where, taskKillGracePeriodSeconds=90))
    (old,) = healthy("/shop", 1)
    edge.wait_until_succeeds(visit, timeout=SOON)
    labels = {"HAPROXY_1_VHOST": "shop.example", "HAPROXY_1_BALANCE": "first"}
    change("/shop", {"portDefinitions": [admin, http], "labels": labels, "constraints": [["hostname", "IS", "nowhere"]]})
    edge.wait_until_succeeds("grep -q 'balance first' /run/drover/edge/haproxy.cfg", timeout=SOON)
    eventually("all edges are up to date", lambda: all(each["isCurrent"] for each in ask("GET", "/drover/v1/edges")["edges"]))
    assert edge.succeed(visit) == old["id"]
    service_ports = [port["port"] for port in ask("GET", "/v2/apps/shop")["app"]["portDefinitions"]]
    assert service_ports == old["servicePorts"][::-1], (service_ports, old)
    targets = ask("GET", "/drover/v1/discovery/prometheus?port=admin")
    assert [each["targets"] for each in targets] == [[f"{old['host']}:{old['ports'][1]}"]], (targets, old)

with subtest("the requests of a deleted app finish"):
    files = "/proc/$(systemctl show --property=MainPID --value 'drover-shop*')/root/tmp"
    edge.succeed(f"systemd-run --collect --unit=buyer {visit} --request POST --output /run/bought")
    edge.wait_until_succeeds(f"test -e {files}/asked", timeout=SOON)
    ask("DELETE", "/v2/apps/shop?force=true")
    edge.wait_until_succeeds("curl --silent --header 'Host: shop.example' http://127.0.0.1/ | grep 'No app has'", timeout=SOON)
    edge.succeed(f"touch {files}/go")
    assert edge.wait_until_succeeds("grep . /run/bought", timeout=SOON).strip() == old["id"]
    eventually("the instance stops without waiting for its grace period", lambda: not running("/shop"), timeout=60)
    none_lost()

with subtest("a port that another program holds and a failed reload stop neither new apps nor a rolling update"):
    edge = edges[0]
    # The socket does not listen. HAProxy cannot bind its port all the same.
    holder = "import signal, socket; held = socket.socket(); held.bind(('', 10501)); open('/run/held', 'w'); signal.pause()"
    edge.succeed(f"rm -f /run/held; systemd-run --collect --unit=holder python3 -c {shlex.quote(holder)}")
    edge.wait_for_file("/run/held")
    change("/new", {"labels": {"HAPROXY_0_VHOST": "new.example", "HAPROXY_0_PORT": "10501"}})
    masters[0].wait_until_succeeds(f"drover proxy show | grep 'uses port 10501.*{edge.name}'", timeout=SOON)
    healthy("/new", 1)

    def reload_fails():
        # The agent may replace the file before HAProxy reads it.
        edge.succeed("echo nonsense >> /run/drover/edge/haproxy.cfg", "systemctl reload droverd-haproxy")
        return edge.execute("journalctl --quiet --unit=droverd-haproxy --grep=nonsense")[0] == 0

    eventually("a reload has failed", reload_fails)
    edge.succeed("systemctl stop holder")
    edge.wait_until_succeeds("curl --silent --fail http://127.0.0.1:10501/", timeout=SOON)
    ask("POST", "/v2/apps//web/restart")
    healthy("/web", 4)
    none_lost()

with subtest("an edge that cannot reload is reported, and still follows instances"):
    edge = edges[0]
    edge.succeed("echo 'user = \"unknown\"' >> /etc/drover/drover.toml", "systemctl restart droverd-agent")
    status = masters[0].wait_until_succeeds(f"drover status | grep -A1 'edge {edge.name} cannot apply changes'", timeout=SOON)
    assert "'unknown'" in status and "journalctl" in status, status
    (stuck,) = [each for each in ask("GET", "/drover/v1/edges")["edges"] if "error" in each]
    assert (stuck["host"], stuck["isCurrent"]) == (edge.name, False), stuck
    edge.succeed("curl --silent --fail http://127.0.0.1:7072/metrics | grep -x 'drover_edge_stuck 1'")
    change("/web", {"instances": 3})
    healthy("/web", 3)
    edge.succeed("sed -i '$d' /etc/drover/drover.toml", "systemctl restart droverd-agent")
    change("/web", {"instances": 4})
    healthy("/web", 4)
    eventually("all edges are up to date", lambda: [each["isCurrent"] for each in ask("GET", "/drover/v1/edges")["edges"]] == [True] * 2)
    none_lost()

with subtest("a node is lost, and only its requests in progress are lost"):
    healthy("/web", 4)
    assert any(task["node"] == other.name for task in running("/web"))
    cut_power(other)
    cut = now()

    def elsewhere():
        tasks = running("/web")
        return len(tasks) == 4 and all(task["node"] != other.name for task in tasks)

    eventually("all instances run on the remaining nodes", elsewhere)
    healthy("/web", 4)
    none_lost(until=cut)
    power_on(other)
    wait_whole()

# Include the requests that were still waiting for a response.
visitors.stop()
none_lost(count=1)
unmake_edges(edges)
