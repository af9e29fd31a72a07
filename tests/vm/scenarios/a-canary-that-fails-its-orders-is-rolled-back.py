# nodes: masters=1 agents=2 vm=false long=true
"""With `maxErrors`, a canary that passes its check and fails its orders is rolled back, also if two edges and two leaders each see only
some of them. One that takes its orders is promoted."""

master = masters[0]
BUG = 'if "bad" in os.environ["VERSION"]: print("no such column", flush=True); return self.send_error(500)'
SHOP = SITE.replace("time.sleep(1)", BUG)
ORDER = "curl --silent --max-time 5 -X POST --header 'Host: shop.example.org' --output /dev/null --write-out '%{http_code}' 127.0.0.1"


def apply(version, code, **rollout):
    routes = [{"host": "shop.example.org", "https": False}]
    app = site("", instances=1, labels={}, routes=routes, cmd=f"exec python3 -c {shlex.quote(SHOP)}", env={"VERSION": version})
    app["rollout"] = {"canary": 1, "maxErrors": "5%", "rollback": True, **rollout}
    write_file(master, "/root/web.json", json.dumps({"apps": [app]}))
    return "".join(drover_on(master, "apply -f /root/web.json --timeout 1min", code))


def fail_orders(edge, count):
    for _ in range(count):
        eventually("an order fails", lambda: edge.succeed(ORDER) == "500")


def wait_why(text):
    master.wait_until_succeeds(f"(drover why /web || true) | tr -s '\\n ' ' ' | grep '{text}'", timeout=SOON)


bring_up_cluster()
make_edges(agents)
assert "warning" not in apply("first", 0)
first = ids(running("/web"))

with subtest("the errors of all edges add up, and a new leader has them too"):
    apply("bad", 124)
    fail_orders(agents[0], 3)
    wait_why("so far 3 of 3 requests")
    master.succeed("systemctl restart droverd-master")
    wait_why("so far 3 of 3 requests")
    fail_orders(agents[1], 3)
    wait_why("6 of 6 requests.*rolled back")
    assert ids(wait_running("/web", 1)) == first

write_file(agents[0], "/root/orders", f"while sleep 0.1; do {ORDER}; done")
agents[0].succeed("systemd-run --collect --unit=orders --setenv=PATH sh /root/orders")

with subtest("apply reports the figures and the log of the canary"):
    output = apply("bad again", 6, promote="5s")
    assert "maxErrors is 5%" in output and "no such column" in output, output
    assert ids(wait_running("/web", 1)) == first

with subtest("the next canary does not inherit these errors, and is promoted"):
    apply("good", 0, promote="5s")
    assert ids(wait_running("/web", 1)) != first

agents[0].succeed("systemctl stop orders")
unmake_edges(agents)
