# nodes: masters=1 agents=1 vm=false images=true alone=true long=true timeout=600
"""As in Docker, a service that exits with 0 has finished, gets no PORT, finds itself by its name, and publishes any free port."""

[master], [node] = masters, agents
TOOLS = f"{REGISTRY}/tools"
SERVER = "mkdir -p /tmp/www; env > /tmp/www/env; trap 'exit 0' TERM; httpd -f -p 80 -h /tmp/www & wait"
services = {
    "once": {"image": f"{REGISTRY}/once"},
    "seed": {
        "image": TOOLS,
        "command": ["sh", "-c", "echo ran >> /data/seeded"],
        "volumes": ["data:/data"],
        "healthcheck": {"test": "false"},
        "depends_on": {"once": {"condition": "service_completed_successfully"}},
    },
    "web": {
        "image": TOOLS,
        "command": ["sh", "-c", SERVER],
        "ports": ["8080:80", "8082:80", "80:80", "443:443/udp"],
        "healthcheck": {"test": "wget -q -O- http://web/env", "interval": "1s"},
        "depends_on": ["seed"],
    },
}


def compose(command, name, services, code=0):
    write_file(master, "/root/compose.yaml", json.dumps({"name": name, "services": services, "volumes": {"data": {}}}))
    return "".join(drover_on(master, f"{command} -f /root/compose.yaml", code))


def variables(port=8080):
    return master.wait_until_succeeds(f"curl --silent --fail --max-time 2 {node.name}:{port}/env", timeout=SOON).split()


def has_seeded(times):
    t.assertEqual(ask("GET", "/drover/v1/apps?state=finished")["apps"][0]["id"], "/shop/seed")
    t.assertEqual(node.succeed("find /var/lib/droverd/volumes -name seeded -exec cat {} +").split(), ["ran"] * times)


def on_port(port):
    return {"web": {"image": TOOLS, "command": ["sleep", "600"], "ports": [f"{port}:80"]}}


# The nodes of other scenarios have a range of ports.
AGENT_SETTINGS = AGENT_SETTINGS.replace("ports =", "# ports =")
bring_up_with_images()
master.succeed("cd /root && umoci config --image oci:tools --tag once --config.cmd /bin/true")
push("once", "once")

with subtest("the seed finishes, and the server has its ports and none of their variables"):
    out = compose("apply --timeout 1min", "shop", services)
    assert "/shop/seed  finished" in out and "failed" not in out, out
    t.assertEqual([line for line in variables() + variables(80) if line.startswith(("PORT", "HOST="))], [])
    t.assertIn("udp . 443", node.succeed("nft --numeric-priority list ruleset"))
    has_seeded(1)
    t.assertIn("it has finished", drover_on(master, "why /shop/seed")[0])
    t.assertNotIn("/shop/seed", json.dumps(status()["warnings"]))

with subtest("the server is updated on its only node"):
    services["web"]["environment"] = ["GREETING=hello"]
    compose("apply", "shop", services)
    t.assertIn("GREETING=hello", variables())

with subtest("after a new leader and a reboot, only the server runs again, although it has exited with 0"):
    [before] = wait_running("/shop/web", 1)
    master.succeed("systemctl restart droverd-master")
    wait_whole()
    node.shutdown()
    power_on(node)
    eventually("it is replaced", lambda: [task for task in running("/shop/web") if task["id"] != before["id"]])
    variables()
    compose("apply", "shop", services)
    has_seeded(1)

with subtest("a restart runs the seed again"):
    drover_on(master, "apps restart /shop/seed")
    has_seeded(2)
    t.assertIn("beforeDeploy of /shop/once", "".join(drover_on(master, "apps restart /shop/once")))

with subtest("no service takes the port of drover, of a task, or of a program that has just started"):
    t.assertIn("7071 kept for drover", compose("plan", "other", on_port(7071), 1))
    t.assertIn("8080 taken", compose("plan", "other", on_port(8080), 1))
    node.succeed("systemd-run busybox httpd -f -p 8081 -h /etc")
    node.wait_for_open_port(8081)
    compose("apply --no-block", "other", on_port(8081))
    eventually("why names the port", lambda: "8081 is used there by another program" in drover_on(master, "why /other/web", 3)[0])
    t.assertEqual(running("/other/web"), [])
    master.succeed(f"curl --silent --fail {node.name}:8081/os-release")

with subtest("a program of the node that starts later gets its port, which is a problem, and a task does not"):
    rival = {"id": "/rival", "cmd": "exec busybox httpd -f -p 8082 -h /etc", "cpus": 0.1, "mem": 32}
    api(master, "POST", "/v2/apps", rival)
    node.wait_until_succeeds("ss -Hltn sport = 8082 | grep .", timeout=SOON)
    node.succeed("systemd-run --unit late busybox httpd -f -p 8080 -h /etc")
    master.wait_until_succeeds(f"curl --silent --fail {node.name}:8080/os-release", timeout=SOON)
    eventually("only that port is reported", lambda: 'ports of its tasks: 8080"' in json.dumps(status()["warnings"]))
    variables(8082)
    node.succeed("systemctl stop late")
    variables()
    eventually("the problem is over", lambda: "ports of its tasks" not in json.dumps(status()["warnings"]))
