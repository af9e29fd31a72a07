# nodes: masters=1 agents=1 vm=false images=true alone=true systemd=each
"""A container on a bridge is reached through its published ports and in no other way, and they are closed when it has stopped.
Containers get the files and the rights that their node allows, and no others. So do all tasks with devices."""

master, node = masters[0], agents[0]
GATEWAY = "172.27.64.1"

PERMISSIONS = """
volumes."/shop" = ["/srv/keys", "/var/lib", "/run"]
writable_volumes."/shop" = ["/srv/shop", "/mnt/drover-external/rows/data"]
privileged = ["/infra"]
capabilities = ["CAP_NET_ADMIN"]
"""

DEVICES = """
[devices.gpus]
exclusive = ["/dev/lab/gpu0", "/dev/lab/gpu1"]
shared = ["/dev/lab/control"]
[devices.sound]
shared = ["/dev/lab/sound"]
for = ["/shop"]
[devices.unplugged]
shared = ["/dev/lab/unplugged"]
"""


def app(name, docker=None, container=None, **more):
    container = {"docker": {"image": f"{REGISTRY}/tools", **(docker or {})}, **(container or {})}
    container["type"] = "MESOS" if "user" in more else "DOCKER"
    return {"id": name, "container": container, "cpus": 0.1, "mem": 32, "settlingSeconds": 0, "backoffSeconds": 60, "taskKillGracePeriodSeconds": 0, **more}


def server(name, mappings, **more):
    """An app on the bridge whose user is not root. Port 80 answers with the id of the task."""
    cmd = "cd /srv && echo $MESOS_TASK_ID > index.html && exec httpd -f -p 80"
    return app(name, container={"portMappings": mappings}, networks=[{"mode": "container/bridge"}], cmd=cmd, user="web", **more)


def output_of(name, script, **more):
    """Runs the script in a container, and returns the lines that it has printed."""
    deploy(app(name, cmd=f"({script}) 2>&1; echo done; exec sleep infinity", **more))
    eventually(f"{name} has ended", lambda: any(line == "done" or "could not be started" in line for line in app_journal(name)))
    ask("DELETE", f"/v2/apps{name}?force=true")
    return [line for line in app_journal(name) if "is sha256:" not in line and line != "done"]


def get(machine, address):
    return machine.execute(f"curl --silent --max-time 1 {address}")[1].strip()


def volume(inside, outside, mode="RW"):
    return {"containerPath": inside, "hostPath": outside, "mode": mode}


def parameters(**values):
    return [{"key": key.replace("_", "-"), "value": value} for key, value in values.items()]


def fails(definition, reason):
    deploy(definition)
    eventually(f"`why` says {reason!r}", lambda: reason in master.execute(f"drover why {definition['id']}")[1])
    assert not any("reached" in line for line in app_journal(definition["id"]))
    ask("DELETE", f"/v2/apps{definition['id']}?force=true")


node.give_disk("/srv", 16)
AGENT_SETTINGS = AGENT_SETTINGS.replace("[tasks]\n", f"[tasks]\n{PERMISSIONS}") + DEVICES
bring_up_with_images()

# An image with the habits and the faults of published ones.
MAKE_ODD_IMAGE = r"""
cd /root && mkdir -m 700 odd && cd odd && mkdir bin data && echo kept > data/file && chown -R 197609:197121 data && chmod 777 data
printf '#!/bin/bash\n' > bin/needs-bash && printf 'echo reached\n' > bin/bare && printf '#!/bin/sh\r\n' > bin/crlf && cp /bin/true bin/dynamic
chmod 755 bin/* && tar -cf ../odd.tar . && cd .. && umoci raw add-layer --image oci:tools --tag odd odd.tar
umoci config --image oci:odd --config.user web --config.env PORT=8080 --config.stopsignal SIGRTMIN+3 --config.volume /data --config.volume /new/deep
"""
ODD = {"image": f"{REGISTRY}/odd"}

with subtest("instances on a bridge share a container port, and are reached through their host ports"):
    checks = [{"protocol": "MESOS_HTTP", "port": 80, "delaySeconds": 0, "intervalSeconds": 1}, {"protocol": "TCP", "intervalSeconds": 1}]
    checks = [{**check, "maxConsecutiveFailures": 30} for check in checks]
    deploy(server("/web", [{"containerPort": 80}], instances=2, healthChecks=checks))
    tasks = wait_running("/web", 2)
    eventually("they are healthy", lambda: ask("GET", "/v2/apps/web")["app"]["tasksHealthy"] == 2)
    assert "bridge; any port to 80/tcp" in master.succeed("drover apps show /web")
    for task in tasks:
        port = task["ports"][0]
        assert get(master, f"{node.name}:{port}") == get(node, f"127.0.0.1:{port}") == task["id"]
    assert get(node, "172.27.64.2:80") in [task["id"] for task in tasks]

with subtest("the ports return after a reload of the firewall, and one that cuts the bridge off is a problem"):
    node.succeed("nft 'flush ruleset; add table inet own; add chain inet own c { type filter hook forward priority 0; policy drop; }'")
    eventually("it is reported", lambda: "on the bridge" in json.dumps(status()["warnings"]), timeout=40)
    node.succeed("nft delete table inet own")
    eventually("they are reached", lambda: all(get(master, f"{node.name}:{task['ports'][0]}") == task["id"] for task in tasks), timeout=30)

with subtest("a port is published for its protocol only"):
    deploy(server("/udp", [{"containerPort": 80, "hostPort": 31053, "protocol": "udp"}]))
    wait_running("/udp", 1)
    (pid,) = [pid for unit, (_, pid) in unit_facts(node).items() if unit.startswith("drover-udp.")]
    echo = "import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.bind(('', 80))\nwhile True: s.sendto(*s.recvfrom(9))"
    node.succeed(f"systemd-run --unit=echo nsenter --target={pid} --net python3 -c {shlex.quote(echo)}")
    send = f"import socket; s = socket.socket(type=socket.SOCK_DGRAM); s.settimeout(0.2); s.sendto(b'a', ('{node.name}', 31053)); s.recv(9)"
    eventually("a datagram is answered", lambda: master.execute(f"python3 -c {shlex.quote(send)}")[0] == 0)
    assert get(master, f"{node.name}:31053") == ""
    node.succeed("systemctl stop echo.service")

with subtest("a container does not reach the loopback addresses of its node, even if it routes them to the bridge"):
    inside = f"nsenter --target={pid} --net"
    node.succeed(f"{inside} sysctl net.ipv4.conf.all.route_localnet=1 net.ipv4.conf.all.accept_local=1", f"{inside} ip link set lo down")
    node.succeed(f"{inside} ip route flush table local dev lo", f"{inside} ip route add 127.0.0.1 via {GATEWAY}")
    attempt = f"{inside} curl --silent --max-time 1 127.0.0.1:7070/ping"
    node.fail(attempt)
    # Without drover's rules it would.
    node.succeed("systemctl kill --signal=STOP droverd-bridge-heal", "iptables --table raw --flush", attempt, "systemctl kill --signal=CONT droverd-bridge-heal")
    ask("DELETE", "/v2/apps/udp")

with subtest("nothing else is forwarded, whatever the policy of the node is"):
    assert "-P FORWARD DROP" in node.succeed("iptables --list-rules FORWARD")
    node.succeed("iptables --policy FORWARD ACCEPT")
    address = master.succeed(f"getent ahostsv4 {node.name}").split()[0]
    master.succeed(f"ip route add 172.27.64.0/20 via {address}")
    assert get(master, "172.27.64.2:80") == ""
    master.succeed("ip route del 172.27.64.0/20")
    node.succeed("iptables --policy FORWARD DROP")

with subtest("from a bridge, a container reaches other machines and published ports"):
    script = f"""
        ls /sys/class/net; hostname -i | cut -d. -f1-3; echo $PORT_53 $DROVER_ADDR
        wget -qO- $HOST:{tasks[0]["ports"][0]}; wget -O- {REGISTRY}/v2/ 2>&1 | grep -o '401 Unauthorized'
    """
    mappings = [{"containerPort": 53, "hostPort": 31054}]
    lines = output_of("/client", script, docker={"network": "BRIDGE", "portMappings": mappings})
    assert lines == ["eth0", "lo", "172.27.64", "31054", tasks[0]["id"], "401 Unauthorized"], lines
    assert "127.0.0.0/8" in node.succeed("iptables --table raw --list-rules")
    assert output_of("/alone", "ls /sys/class/net", docker={"network": "NONE"}) == ["lo"]

with subtest("a fixed port leads to the instance that has it now, and nothing is left after the last"):
    deploy(server("/fixed", [{"containerPort": 80, "hostPort": 31080}], backoffSeconds=0))
    first = wait_running("/fixed", 1)[0]["id"]
    eventually("the first answers", lambda: get(master, f"{node.name}:31080") == first)
    # Without the unit that collects them, only the start of the next instance removes the old rules.
    node.succeed("systemctl mask --runtime droverd-bridge-collect.service")
    ask("DELETE", f"/v2/apps/fixed/tasks/{first}")
    eventually("the next answers", lambda: get(master, f"{node.name}:31080") not in ("", first))
    node.succeed("systemctl unmask --runtime droverd-bridge-collect.service", "systemctl restart droverd-agent.service")
    assert get(master, f"{node.name}:{tasks[0]['ports'][0]}") == tasks[0]["id"]
    for name in ("fixed", "web"):
        ask("DELETE", f"/v2/apps/{name}")
    left = "iptables-save | grep DNAT.--to; ls /run/drover/bridge/connections /sys/class/net/drover0/brif /run/drover/bridge/addresses/* | grep -E '^(172|veth|web|udp|fixed|client)'"
    eventually("nothing is left", lambda: not node.execute(left)[1])

with subtest("volumes have the owners of the node, and are only writable if the definition says so"):
    node.succeed("mkdir -p /srv/keys /srv/other && echo key > /srv/keys/tls && chmod 600 /srv/keys/tls && echo reached > /srv/other/secret")
    volumes = [volume("/data", "/srv/shop/a/b"), volume("/data/key", "/srv/keys/tls", "RO"), volume("/logs", "logs")]
    script = """
        cat /data/key; echo changed 2> /dev/null > /data/key; echo kept > /data/file && chown web /data/file
        echo log > /logs/today; cat $MESOS_SANDBOX/logs/today; ln -s /srv/other /data/absolute; ln -s ../../../other /data/relative
    """
    lines = output_of("/shop/db", script, container={"volumes": volumes})
    assert lines == ["key", "log"], lines
    assert node.succeed("cat /srv/keys/tls /srv/shop/a/b/file; stat --format=%u /srv/shop/a/b/file").split() == ["key", "kept", "33"]

with subtest("an external volume is what the operator has mounted, with and without an image, and is never created"):
    external = [{"containerPath": "rows", "external": {"name": "rows", "provider": "dvdi"}, "mode": "RW"}]
    node.succeed("mkdir -p /mnt/drover-external/rows")
    fails(app("/shop/unmounted", container={"volumes": external}, cmd="echo reached"), "cannot mount the volume")
    node.succeed("mkdir --mode=777 /mnt/drover-external/rows/data")
    assert output_of("/shop/mounted", "echo image > $MESOS_SANDBOX/rows/first", container={"volumes": external}) == []
    deploy(sleeper("/shop/bare", 1, cmd="cat rows/first > rows/second; exec sleep infinity", container={"type": "MESOS", "volumes": external}))
    eventually("it has copied the file", lambda: node.execute("cat /mnt/drover-external/rows/data/second")[1] == "image\n")
    ask("DELETE", "/v2/apps/shop/bare?force=true")

with subtest("a container gets nothing that its node does not allow, also not through a link"):
    for name, path, mode, reason in [
        ("/blog", "/srv/shop", "RO", "containers of /blog may not read /srv/shop"),
        ("/shop/keys", "/srv/keys", "RW", "may not write /srv/keys"),
        ("/shop/absolute", "/srv/shop/a/b/absolute", "RO", "cannot mount the volume"),
        ("/shop/relative", "/srv/shop/a/b/relative", "RW", "cannot mount the volume"),
        ("/shop/bus", "/run/dbus/system_bus_socket", "RO", "overlaps with /run/dbus"),
        ("/shop/own", "/var/lib/droverd/agent", "RO", "overlaps with /var/lib/droverd"),
    ]:
        fails(app(name, container={"volumes": [volume("/v", path, mode)]}, cmd="echo reached"), reason)
    writes = {"parameters": parameters(workdir="/v/new")}
    fails(app("/shop/cwd", writes, {"volumes": [volume("/v", "/srv/keys", "RO")]}, cmd="echo reached"), "could not be started")
    node.fail("test -e /srv/keys/new")
    fails(app("/shop/root", docker={"privileged": True}, cmd="echo reached"), "may not be privileged")
    fails(app("/shop/raw", docker={"parameters": parameters(cap_add="NET_RAW")}, cmd="echo reached"), "may not have CAP_NET_RAW")

with subtest("a capability that the node grants works in the container's own network, and not in that of the node"):
    script = "ip link set lo mtu 60000 2> /dev/null; ip link show lo | awk '/mtu/ { print $5 }'"
    added = parameters(cap_add="NET_ADMIN")
    for name, network, given, mtu in [("/plain", "BRIDGE", [], "65536"), ("/admin", "BRIDGE", added, "60000"), ("/guest", "HOST", added, "65536")]:
        lines = output_of(name, script, docker={"network": network, "parameters": given})
        assert lines == [mtu], (name, lines)

with subtest("a privileged container is root of the node, and its files have the owners of the image"):
    script = "cat /proc/self/uid_map | xargs; stat -c %U /srv /bin/busybox; mount -t tmpfs tmpfs /srv && echo mounted"
    for name, network in [("/infra/host", "HOST"), ("/infra/bridge", "BRIDGE")]:
        lines = output_of(name, script, docker={"privileged": True, "network": network})
        assert lines == ["0 0 4294967295", "web", "root", "mounted"], lines
    for name, given, first in [("/infra/own", {}, "sh"), ("/infra/all", {"pid": "host"}, "systemd")]:
        assert output_of(name, "cat /proc/1/comm", docker={"privileged": True, "parameters": parameters(**given)}) == [first]
    assert node.succeed(f"stat --format=%u {STORE}/images/*/root/srv").split() == [str(ROOT_ID + 33)], "the store is unchanged"

with subtest("parameters mean what they mean to Docker"):
    given = parameters(
        hostname="box", add_host="db:10.9.9.9", dns="10.9.9.53", workdir="/etc", env="A=b", read_only="true", tmpfs="/scratch:size=1m,exec",
        shm_size="2m", cap_drop="ALL", sysctl="net.core.somaxconn=77",
    )  # fmt: skip
    script = """
        hostname; grep db /etc/hosts; grep nameserver /etc/resolv.conf; echo $PWD $A; touch /new 2> /dev/null || echo read-only
        df -k /scratch /dev/shm | awk 'NR > 1 { print $2 }'; awk '/CapBnd/ { print $2 + 0 }' /proc/self/status; cat /proc/sys/net/core/somaxconn
        printf '#!/bin/sh\\necho started' > /scratch/a && chmod +x /scratch/a && /scratch/a
    """
    lines = output_of("/options", script, docker={"network": "BRIDGE", "parameters": given})
    assert lines == ["box", "10.9.9.9 db", "nameserver 10.9.9.53", "/etc b", "read-only", "1024", "2048", "0", "77", "started"], lines

with subtest("a container may use transparent huge pages like any service, although droverd's allocator turns them off"):
    script = "awk '/THP_enabled/ { print $2 }' /proc/self/status"
    [of_systemd] = node.succeed(script.replace("self", "1")).split()
    assert output_of("/huge", script) == [of_systemd]

with subtest("an image with high ids and a closed root runs, and its volumes are writable in a read-only root"):
    master.succeed(MAKE_ODD_IMAGE)
    push("odd", "odd")
    script = "id -un; stat -c %u:%g /data/file; cat /data/file; touch /data/new && echo written; touch /srv/new 2> /dev/null || echo read-only"
    lines = output_of("/odd", script, docker={**ODD, "parameters": parameters(read_only="true")})
    assert lines[0].endswith("becomes nobody") and lines[-5:] == ["web", "65534:65534", "kept", "written", "read-only"], lines

with subtest("the log names what replaces the user and the port of an image"):
    docker = {**ODD, "network": "BRIDGE", "parameters": parameters(read_only="true")}
    data, user, port, written = output_of("/replaced", "touch /new/deep/a && echo written", docker=docker, user="root")
    assert "not as the image's user web" in user and "$PORT is not the image's 8080" in port and written == "written", (user, port, written)
    assert "VOLUME /data, /new/deep is lost" in data, data

with subtest("a program that cannot be executed is reported with the reason"):
    fails(app("/needs-bash", ODD, args=["needs-bash"]), "needs the interpreter /bin/bash")
    fails(app("/bare", ODD, args=["/bin/bare"]), "does not start with #!")
    fails(app("/crlf", ODD, cmd="exec /bin/crlf"), "ends with CRLF")
    fails(app("/dynamic", {**ODD, "parameters": parameters(init="true")}, args=["/bin/dynamic"]), "needs the loader")

with subtest("neither checks that time out nor orphans below an init stay as zombies, and the stop signal passes the init"):
    hanging = ["sleep 777 | cat", "sleep 777 & sleep 778; sleep 779", "sh -c 'while :; do sleep 777; done'; true"]
    check = {"protocol": "COMMAND", "delaySeconds": 0, "intervalSeconds": 2, "timeoutSeconds": 1, "maxConsecutiveFailures": 0}
    for number, line in enumerate(hanging):
        command = {"value": f"echo >> $MESOS_SANDBOX/runs; {line}"}
        deploy(app(f"/hangs{number}", cmd="exec sleep 9702", healthChecks=[{**check, "command": command}]))
    orphans = "trap 'echo stopped by 37; exit' 37; (true &); (sleep 0.1 &); echo process $$; while :; do sleep 0.1; done"
    deploy(app("/reaps", {**ODD, "parameters": parameters(init="true")}, cmd=orphans, taskKillGracePeriodSeconds=30))
    eventually("each check has timed out twice", lambda: node.succeed("awk 'FNR == 3' /var/lib/drover/hangs*/runs | wc -l") == "3\n")
    mains = [pid for unit, (_, pid) in unit_facts(node).items() if unit.startswith(("drover-hangs", "drover-reaps"))]
    children = node.succeed(f"ps -o stat=,args= --ppid {','.join(map(str, mains))}").splitlines()
    assert len(mains) == 4 and len(children) == 1 and "stopped by 37" in children[0], children
    assert "process 2" in app_journal("/reaps"), app_journal("/reaps")
    for name in ("/hangs0", "/hangs1", "/hangs2", "/reaps"):
        ask("DELETE", f"/v2/apps{name}?force=true")
    eventually("it gets the signal of its image", lambda: "stopped by 37" in app_journal("/reaps"))

with subtest("a task of a framework is reached through the port that its container publishes"):
    framework = Framework(node, capabilities=[{"type": "GPU_RESOURCES"}])
    framework.subscribe(master)
    offer = eventually("it gets an offer", framework.offers)[0]
    resources = [{"name": name, "type": "SCALAR", "scalar": {"value": value}} for name, value in (("cpus", 0.1), ("mem", 32))]
    resources.append({"name": "ports", "type": "RANGES", "ranges": {"range": [{"begin": 31500, "end": 31500}]}})
    docker = {"image": f"{REGISTRY}/tools", "network": "BRIDGE", "port_mappings": [{"host_port": 31500, "container_port": 80}]}
    task = {
        "task_id": {"value": "web"},
        "name": "web",
        "agent_id": offer["agent_id"],
        "resources": resources,
        "container": {"type": "DOCKER", "docker": docker, "hostname": "box"},
        "command": {"value": "cd /srv && hostname > index.html && exec httpd -f -p 80", "user": "web"},
        "health_check": {"type": "HTTP", "http": {"port": 80, "path": "/"}, "delay_seconds": 0, "interval_seconds": 1},
    }
    framework.accept(offer, [{"type": "LAUNCH", "launch": {"task_infos": [task]}}])

    def is_healthy():
        update = framework.updates().get("web", {})
        if "uuid" in update:
            framework.acknowledge(update)
        return update.get("healthy")

    eventually("it is healthy", is_healthy)
    assert get(master, f"{node.name}:31500") == "box"
    framework.call("TEARDOWN")

# Prints the devices that a task can open for reading and writing, and its variables.
READ_DEVICES = (
    "echo reads $(cd /dev/lab && for name in control gpu0 gpu1 sound/card; do test -c $name && head -c1 <>$name >/dev/null && echo $name; done 2>/dev/null)"
    " with $DROVER_DEVICE_GPUS $CUDA_VISIBLE_DEVICES"
)


def device_reader(name, has_image, **more):
    cmd = f"{READ_DEVICES}; exec sleep infinity"
    return app(name, cmd=cmd, user="web", **more) if has_image else sleeper(name, 1, cmd=cmd, backoffSeconds=60, **more)


def devices_of(name):
    return eventually(f"{name} has read", lambda: [line for line in app_journal(name) if line.startswith("reads")])[0]


with subtest("each task opens the devices that it has got and no others, whatever its user is"):
    # They are /dev/zero under other names, and only for root.
    node.succeed("mkdir -p /dev/lab/sound && cd /dev/lab && for name in control gpu0 gpu1 sound/card; do mknod -m 600 $name c 1 5; done")
    check = {"protocol": "COMMAND", "command": {"value": "head -c1 /dev/lab/gpu0"}, "delaySeconds": 0, "intervalSeconds": 1}
    deploy(device_reader("/shop/plain", False, gpus=1, devices=["sound"], healthChecks=[check]))
    assert devices_of("/shop/plain") == "reads control gpu0 sound/card with /dev/lab/gpu0,/dev/lab/control 0"
    eventually("its check has the device too", lambda: ask("GET", "/v2/apps/shop/plain")["app"]["tasksHealthy"] == 1)
    node.succeed("systemctl daemon-reload", "systemctl restart droverd-agent")
    deploy(device_reader("/shop/boxed", True, gpus=1, devices=["sound"]))
    assert devices_of("/shop/boxed") == "reads control gpu1 sound/card with /dev/lab/gpu1,/dev/lab/control 0"
    node.succeed("chmod 666 /dev/lab/control /dev/lab/gpu? /dev/lab/sound/card")
    deploy(device_reader("/curious", False, unit={"PrivateDevices": "no"}))
    assert devices_of("/curious") == "reads with"

with subtest("`why` names a device that a task does not get"):
    fails(sleeper("/third", 1, gpus=1), "gpus: 1 needed, 0 free")
    fails(sleeper("/unknown", 1, devices=["kvm"]), "add [agent.devices.kvm] to its drover.toml")
    fails(sleeper("/stranger", 1, devices=["sound"]), "may not have the device sound")
    for has_image in (False, True):
        fails(device_reader(f"/unplugged{has_image:d}", has_image, devices=["unplugged"]), "/dev/lab/unplugged of [agent.devices]")
