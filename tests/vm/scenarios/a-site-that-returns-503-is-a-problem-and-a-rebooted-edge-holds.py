# nodes: masters=1 agents=1 vm=false alone=true long=true
"""A route to a port on which nothing listens fails its apply, and is a problem, as is a listener that dies in a running task. An edge
that reboots with the only instance of an app refuses or holds its requests, and responds to none with 503."""

visitor, (edge,) = masters[0], agents


def app(port):
    program = 'cmd = "sleep 3; python3 -m http.server --directory /usr 8000; exec sleep 1d"\nnetwork = "cluster"'
    place = f'volumes = [{{ name = "data", path = "data" }}]\nconstraints = [["hostname", "IS", "{edge.name}"]]'
    return f'[[apps]]\nid = "/web"\n{program}\n{place}\nroutes = [{{ host = "web.example", port = {port}, https = false }}]\n'


CURL = f"curl --silent --max-time 40 --output /dev/null --write-out '%{{http_code}}\\n' --header 'Host: web.example' {edge.name}"


def output_of(command):
    return visitor.execute(f"drover {command} 2>&1")[1]


def expect_problem(port):
    for command in ["status", "why /web", "apps show /web", "proxy show"]:
        eventually(f"`{command}` names the port", lambda command=command: f"accepts connections on port {port}" in output_of(command))


bring_up_cluster()
make_edges([edge])
apply_file(app(8000))
t.assertEqual(visitor.succeed(CURL), "200\n")

with subtest("only the port of the route is changed"):
    write_file(visitor, "/root/typo.toml", app(8080))
    status, output = visitor.execute("drover apply -f /root/typo.toml 2>&1")
    assert status == 6 and "no instance accepts connections on port 8080" in output, output
    expect_problem(8080)
    apply_file(app(8000))
    t.assertEqual(visitor.succeed(CURL), "200\n")
    eventually("the problem has ended", lambda: "/web is down" not in output_of("status"))

with subtest("the edge reboots with the only instance"):
    write_file(visitor, "/root/visit", f"while sleep 0.1; do {CURL} >> /root/statuses; done")
    visitor.succeed("systemd-run --unit visit /bin/sh /root/visit")
    edge.reboot()
    visitor.wait_until_succeeds("grep 000 /root/statuses && tail -1 /root/statuses | grep 200", timeout=90)
    t.assertEqual(set(visitor.succeed("systemctl stop visit; cat /root/statuses").split()), {"000", "200"})
    why = output_of("why /web")
    assert "its node was shut down" in why and "failed" not in why, why

with subtest("the listener dies"):
    (task,) = wait_running("/web", 1)
    processes = edge.succeed(f"cat /sys/fs/cgroup{edge.get_unit_property(task['unit'], 'ControlGroup')}/cgroup.procs").split()
    (server,) = [pid for pid in processes if edge.succeed(f"cat /proc/{pid}/comm").startswith("python")]
    edge.succeed(f"kill {server}")
    expect_problem(8000)
