# nodes: masters=1 agents=1 vm=false images=true alone=true systemd=each long=true
"""Apps, jobs and tasks of frameworks run a program that their node has downloaded, with and without an image and with every kind of
user. A download has the rights of its task and survives a restart of the agent. One that fails says why, and leaves nothing."""

import re

master, node = masters[0], agents[0]
HOST = f"{master.name}:8000"
CACHE = "/var/lib/drover/downloads"

# It serves /root/files to those who know the password and the token. Below /slow/ it stops in the middle until /root/go exists.
SERVER = """
import http.server, os, ssl, sys, time

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        path, _, token = self.path.partition("?")
        file = "/root/files/" + os.path.basename(path)
        print(path, file=open("/root/requests", "a"))
        if (self.headers["Authorization"], token) != ("Basic bWU6czNjcmV0", "s3cret") or not os.path.exists(file):
            return self.send_error(404)
        body = open(file, "rb").read()
        self.send_response(200)
        self.send_header("Content-Length", str(10**10 if "huge" in path else len(body)))
        self.end_headers()
        self.wfile.write(body[: len(body) // 2])
        while "slow" in path and not os.path.exists("/root/go"):
            time.sleep(0.1)
        self.wfile.write(body[len(body) // 2 :])

server = http.server.ThreadingHTTPServer(("", int(sys.argv[1])), Handler)
if sys.argv[2:]:
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*sys.argv[2:])
    server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""

# The program is busybox. It reports whether its files are its own.
REPORT = (
    "cd $MESOS_SANDBOX; B=tool/busybox; "
    '$B echo "$MESOS_TASK_ID has $($B cat tool/text) $($B find tool ! -user $($B id -u) | $B wc -l) $($B touch tool/new && $B ls -A | $B xargs)"'
)


def address(name):
    return f"http://me:s3cret@{HOST}/{name}?s3cret"


def app(name, download, instances=1, **more):
    return sleeper(
        name,
        instances,
        cmd=f"{REPORT}; exec sleep 1000",
        mem=32,
        fetch=[download],
        backoffSeconds=3600,
        **more,
    )


def wait_report(name, names, count=1):
    for task in wait_running(name, count, timeout=60):
        line = f"{task['id']} has hello 0 {names}"
        eventually(line, lambda line=line: require(line, app_journal(name)))


def require(part, whole):
    assert part in whole, whole
    return True


def why(name):
    return " ".join(master.execute(f"drover why {name}")[1].split())


def requests(path):
    return master.succeed("cat /root/requests").split().count(path)


def wait_nothing_left(name):
    eventually(
        "no download is left",
        lambda: (
            not node.succeed(
                "systemctl list-units --all --no-legend 'droverd-fetch-*'"
            ).strip()
        ),
    )
    assert node.succeed(f"find /var/lib/drover/{name.lstrip('/')}.*/ -mindepth 1") == ""


AGENT_SETTINGS = AGENT_SETTINGS.replace('users = [', 'users = ["daemon", "root", ')
bring_up_with_images('[agent.downloads]\nmax_cache_bytes = "3M"')
master.succeed(
    "mkdir -p /root/files /root/tool && cd /root && cp $(command -v busybox) tool/ && echo hello > tool/text",
    "cd /root && tar cf files/tool.tar tool && python3 -m zipfile -c files/tool.zip tool",
    "cd /root/files && for kind in gzip:gz bz2:bz2 lzma:xz; do "
    'python3 -c "import sys, ${kind%:*} as m; sys.stdout.buffer.write(m.compress(sys.stdin.buffer.read()))" < tool.tar > tool.tar.${kind#*:}; done',
    "cd /root && tar cPf files/out.tar --transform s,tool,../out, tool",
    f"cd /root && openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem -subj /CN=files "
    f"-addext subjectAltName=DNS:{master.name} -addext basicConstraints=CA:FALSE",
)
write_file(master, "/root/server.py", SERVER)
for port, more in ((8000, ""), (8443, "/root/cert.pem /root/key.pem")):
    master.succeed(f"systemd-run python3 /root/server.py {port} {more}")
    master.wait_for_open_port(port)
write_file(
    node, "/etc/ssl/certs/ca-certificates.crt", master.succeed("cat /root/cert.pem")
)
node.succeed(
    f"mkdir -p /srv/files && curl --silent --fail --output /srv/files/tool.tar '{address('tool.tar')}'"
)
node.succeed("chown daemon /srv/files/tool.tar && chmod 600 /srv/files/tool.tar")
CHECKSUM = master.succeed("sha256sum /root/files/tool.tar.gz").split()[0]

with subtest("apps with every kind of user, in an image, and with a volume"):
    image = {"type": "MESOS", "docker": {"image": f"{REGISTRY}/tools"}}
    deploy(
        app(
            "/dynamic",
            {
                "uri": f"https://me:s3cret@{master.name}:8443/tool.tar.gz?s3cret",
                "sha256": CHECKSUM,
            },
        )
    )
    deploy(app("/named", {"uri": "file:///srv/files/tool.tar"}, user="daemon"))
    deploy(app("/root", {"uri": address("tool.tar.bz2")}, user="root"))
    deploy(app("/box", {"uri": address("tool.tar.xz")}, container=image, user="web"))
    deploy(
        app(
            "/kept",
            {"uri": address("tool.zip")},
            volumes=[{"name": "data", "path": "data"}],
        )
    )
    wait_report("/dynamic", "tool tool.tar.gz")
    wait_report("/named", "tool tool.tar")
    wait_report("/root", "tool tool.tar.bz2")
    wait_report("/box", "tool tool.tar.xz")
    wait_report("/kept", "data tool tool.zip")

with subtest("a job, and a task and an executor of a framework"):
    job = {
        "name": "once",
        "command": f"{REPORT}; echo done",
        "uris": [address("tool.tar")],
        "mem": 32,
    }
    ask("POST", "/v1/scheduler/iso8601", job)
    eventually(
        "the job has run",
        lambda: require(
            "has hello 0 tool tool.tar done", " ".join(job_journal("once"))
        ),
    )
    framework = Framework(master)
    framework.subscribe(master)
    uris = [{"value": address("tool.tar"), "extract": False, "output_file": "in/a.tar"}]
    framework.launch(
        eventually("an offer", framework.offers)[0],
        {"t": {"value": "tar tf in/a.tar && ! test -e tool", "uris": uris}},
    )
    framework.wait_finished("t")
    offer = eventually("another offer", framework.offers)[0]
    command = {"value": REPORT, "uris": [{"value": address("tool.zip")}]}
    task = {
        "task_id": {"value": "u"},
        "name": "u",
        "agent_id": offer["agent_id"],
        "resources": [{"name": "cpus", "type": "SCALAR", "scalar": {"value": 0.1}}],
        "executor": {"executor_id": {"value": "e"}, "command": command},
    }
    framework.accept(offer, [{"type": "LAUNCH", "launch": {"task_infos": [task]}}])
    of_framework = f"DROVER_FRAMEWORK={framework.id}"
    eventually(
        "the executor has run",
        lambda: require("hello 0 tool tool.zip", " ".join(journal(node, of_framework))),
    )
    framework.call("TEARDOWN")

with subtest(
    "the instances of one app share a cached file, and the cache keeps its size"
):
    cached = {"uri": address("cached/tool.tar"), "cache": True}
    deploy(app("/many", cached, 3))
    wait_report("/many", "tool", 3)
    assert requests("/cached/tool.tar") == 1
    [first] = node.succeed(f"ls {CACHE}").split()
    deploy(app("/other", cached, user="daemon"))
    wait_report("/other", "tool")
    assert requests("/cached/tool.tar") == 2
    node.wait_until_succeeds(
        f"! ls -d {CACHE}/{first} && ! ls -d /var/lib/private/drover/downloads/{first}",
        timeout=SOON,
    )
    assert len(node.succeed(f"ls {CACHE}").split()) == 1

with subtest(
    "a download shows its progress, survives a restart of the agent, and stops with its task"
):
    for name in ("/slow", "/killed"):
        deploy(app(name, {"uri": address(f"slow{name}/tool.tar")}))
        eventually(
            "why has the progress",
            lambda name=name: re.search(rf"downloading from {HOST} \([01]\.\d of [\d.]+ MiB\)", why(name)),
        )
    running_now = node.succeed(
        "ps -eo user:32,args; systemctl show 'droverd-fetch-*'; cat /run/systemd/transient/*"
    )
    assert "s3cret" not in running_now
    lines = running_now.splitlines()
    users = {line.split()[0] for line in lines if line.endswith("droverd download")}
    assert len(users - {"root"}) == 2, users
    node.succeed("systemctl restart droverd-agent")
    ask("DELETE", "/v2/apps/killed?force=true")
    node.wait_until_succeeds(
        "test $(systemctl list-units --all --no-legend 'droverd-fetch-*' | wc -l) = 1",
        timeout=SOON,
    )
    master.succeed("touch /root/go")
    wait_report("/slow", "tool tool.tar")
    assert requests("/slow/slow/tool.tar") == 1
    wait_nothing_left("/killed")

with subtest("a failure says why, and leaves nothing"):
    node.succeed("echo key > /etc/drover/public && chmod 644 /etc/drover/public")
    failures = {
        "/missing": (
            {"uri": address("missing")},
            f"download 1 from {HOST}: the response has the status 404",
        ),
        "/huge": ({"uri": address("huge/tool.tar")}, "`max_download_bytes`"),
        "/out": (
            {"uri": address("out.tar")},
            "the path leads out of the task's directory",
        ),
        "/private": ({"uri": "/srv/files/tool.tar"}, "Permission denied"),
        "/hidden": ({"uri": "/etc/drover/public"}, "Permission denied"),
        "/order": ({"uri": "/proc/self/fd/0"}, "Permission denied"),
    }
    for name, (download, _) in failures.items():
        deploy(app(name, download))
    for name, (_, reason) in failures.items():
        eventually(
            f"{name} has failed",
            lambda name=name, reason=reason: require(reason, why(name)),
        )
    for name in failures:
        wait_nothing_left(name)

with subtest("no journal and no viewer has a password or a token"):
    for machine in (master, node):
        assert "s3cret" not in machine.succeed(
            "journalctl --output=export _COMM=droverd + _PID=1 + DROVER_FRAMEWORK=apps | tr -d '\\0'"
        )
    master.succeed("(umask 077; drover access create eye --role viewer > /tmp/eye)")
    for words, has_address in (
        ("apps show /box", True),
        ("jobs show once", True),
        ("why /missing", False),
        ("tasks list -o json", False),
    ):
        seen = master.execute(f"drover --api-token-file /tmp/eye {words} 2>&1")[1]
        assert "s3cret" not in seen and ("(hidden)" in seen or not has_address), seen
        assert ("s3cret" in master.execute(f"drover {words}")[1]) == has_address, words
