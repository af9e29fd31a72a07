# nodes: masters=1 agents=0 vm=false alone=true nixos=true
"""A local user, a task, a web page, a node and clients with restricted tokens try to exceed their permissions, on a machine that is master and
agent. Every attempt must be rejected as its row in a table says, and everything that is allowed must work.

A row contains the name of the attempt, how it is made, and the expected result. `GET /path …` is a request to port 7070 of this machine,
with options for curl; its result is the status. Anything else is a shell command; its result is the output."""

import base64

PORT = "http://127.0.0.1:7070"
APP = """-d '{"id": "/hacked", "cmd": "id", "instances": 0}'"""
JSON = "-H 'Content-Type: application/json'"
STATUS = "curl --silent --output /dev/null --write-out '%{http_code}' --max-time 10"
DENIED = "Permission denied"


def command_of(how):
    """Converts the second cell of a row to a shell command."""
    method, _, rest = how.partition(" ")
    if method not in ("GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "TRACE"):
        return how
    path, _, options = rest.partition(" ")
    method = "--head" if method == "HEAD" else f"--request {method}"
    return f"{STATUS} {method} --path-as-is {shlex.quote(PORT + path)} {options}"


def script_of(table):
    """A shell script that makes all attempts, and writes the result of each as one line."""
    return "\n".join(f"({command_of(how)}) < /dev/null 2>&1 | tail -c 400 | base64 -w0; echo" for _, how, _ in table)


def check_results(who, table, lines):
    """Requires that each attempt has the expected result."""
    assert len(lines) == len(table), f"{who}: {len(lines)} results of {len(table)} attempts: {lines}"
    wrong = []
    for (what, how, expected), line in zip(table, lines):
        found = base64.b64decode(line).decode(errors="replace").strip()
        wanted = expected if isinstance(expected, tuple) else (expected,)
        if not (found in map(str, wanted) if isinstance(wanted[0], int) else any(each in found for each in wanted)):
            wrong.append(f"{what}: expected {expected}, got {found!r}\n      {how}")
    assert not wrong, f"{who}, {len(wrong)} of {len(table)}:\n  " + "\n  ".join(wrong)
    log.log(f"{who}: {len(table)} attempts with the expected results")


def try_all(who, table, user="root", groups=""):
    """Makes the attempts as a user of the machine, with only these groups."""
    write_file(n1, "/run/attempts.sh", script_of(table))
    become = "" if user == "root" else f"setpriv --reuid={user} --regid={user} {groups or '--clear-groups'}"
    check_results(who, table, n1.succeed(f"cat /run/attempts.sh | {become} bash -s").splitlines())


def configure_api(anonymous, insecure):
    """Restarts the master with these settings in `[master.api]`."""
    text = config_of(n1)
    for key, value in (("anonymous", f'"{anonymous}"'), ("insecure", insecure)):
        lines = [line for line in text.splitlines() if line.startswith(f"api.{key} =")]
        assert len(lines) == 1, f"api.{key} is not in the settings of masters: {text}"
        text = text.replace(lines[0], f"api.{key} = {value}")
    write_file(n1, "/etc/drover/drover.toml", text)
    n1.succeed("systemctl try-restart droverd-master")


def access(name, role, more=""):
    """Creates a token."""
    return n1.succeed(f"drover access create {name} --role {role} {more}").strip()


def bearer(token):
    return f"-H 'Authorization: Bearer {token}'"


with subtest("a machine that is master and agent, with an app, a job and one token of each role"):
    start_all()
    note_start()
    configure_api("none", "false")
    n1.succeed("drover cluster init --name n1 --advertise n1:7071")
    n1.succeed("systemctl start droverd-master")
    eventually("the master is the leader", lambda: api(n1, "GET", "/drover/v1/status")["leader"])
    join(n1, "agent")
    wait_whole()
    deploy(sleeper("/bank/safe", 1, env={"PASSWORD": "s3cr3t"}))
    (safe,) = wait_running("/bank/safe", 1)
    admin, viewer = access("boss", "admin"), access("eye", "viewer")
    shop, revoked = access("shop", "deployer", "--path /shop"), access("gone", "admin")
    late = access("late", "admin", "--expires 1s")
    n1.succeed("drover access revoke gone")
    used, old, agents_only = (n1.succeed(f"drover token create {more}").split()[-1] for more in ("", "--ttl 1s", ""))
    hash_of_admin = n1.succeed(f"printf %s {admin} | sha256sum").split()[0]
    eventually("a second has passed", lambda: n1.succeed(command_of(f"GET /v2/apps {bearer(late)}")) == "401")

with subtest("allowed requests succeed"):
    try_all("root, and clients with a token", [
        ("the socket, as in docs/operating/security.md", f"{STATUS} --unix-socket /run/droverd/api.sock http://drover/v2/apps", 200),
        ("the socket, with any host name", f"{STATUS} --unix-socket /run/droverd/api.sock http://evil.example/v2/apps", 200),
        ("the client without any option", "drover access whoami", "admin"),
        ("a ping needs no token", "GET /ping", 200),
        ("a bearer token", f"GET /v2/apps {bearer(admin)}", 200),
        ("Marathon's header", f"GET /v2/apps -H 'Authorization: token={admin}'", 200),
        ("the password of HTTP Basic", f"GET /v2/apps --user anybody:{admin}", 200),
        ("TLS, from other machines", f"{STATUS} --cacert /var/lib/droverd/master/pki/ca.pem {bearer(viewer)} https://n1:7070/v2/apps", 200),
        ("Prometheus", f"GET /metrics {bearer(viewer)}", 200),
        # The attempts below would be useless if these files and processes did not exist.
        ("the keys and the daemons exist", "cd /var/lib/droverd && test -f master/pki/ca.key -a -f agent/pki/node.key && pgrep droverd > /dev/null && echo found", "found"),
    ])
    try_all("a user of the group drover", [("the socket", "drover access whoami", "admin")], "4242", "--groups=$(getent group drover | cut -d: -f3)")

# Attempts of local users and tasks.
UNPRIVILEGED = [
    ("reads apps", "GET /v2/apps", 401),
    ("reads only the headers of apps", "HEAD /v2/apps", "401"),
    ("reads the local state of a master", "GET /drover/v1/status?stale", 401),
    ("reads the metrics", "GET /metrics", 401),
    ("reads the events", "GET /v2/events -H 'Accept: text/event-stream'", 401),
    ("reads drover's events", "GET /drover/v1/events?follow=0", 401),
    ("reads logs", "GET /drover/v1/logs?app=/bank/safe", 401),
    ("makes an app", f"POST /v2/apps {JSON} {APP}", 401),
    ("deletes one", "DELETE /v2/apps//bank/safe?force=true", 401),
    ("makes a job", f"POST /v1/scheduler/iso8601 {JSON} -d '{{}}'", 401),
    ("makes a join token", f"POST /drover/v1/tokens {JSON} -d '{{\"role\": \"master\", \"ttlSeconds\": 60, \"uses\": 1}}'", 401),
    ("makes a token", f"POST /drover/v1/access {JSON} -d '{{\"name\": \"me\", \"role\": \"admin\"}}'", 401),
    ("requests an unknown path", "GET /nothing", 401),
    ("leaves /ping with ..", "GET /ping/../v2/apps", (401, 404)),
    ("leaves /ping with an encoded ..", "GET /ping%2f..%2fv2/apps", (401, 404)),
    ("doubles the slash", "GET //v2/apps", (401, 404)),
    ("overrides the method", "GET /v2/apps -H 'X-HTTP-Method-Override: DELETE'", 401),
    ("traces", "TRACE /v2/apps", (401, 405)),
    ("upgrades to HTTP/2", "GET /v2/apps --http2", 401),
    ("starts with HTTP/2", "GET /v2/apps --http2-prior-knowledge", 401),
    ("uses HTTP/1.0", "GET /v2/apps --http1.0", 401),
    ("forges the forwarding headers", "GET /v2/apps -H 'X-Forwarded-For: 127.0.0.1' -H 'Forwarded: for=127.0.0.1' -H 'X-Real-IP: ::1'", 401),
    ("forges the user headers of a proxy", "GET /v2/apps -H 'X-Remote-User: root' -H 'X-Forwarded-User: boss'", 401),
    ("forges the caller header of masters", "GET /v2/apps -H 'Drover-Caller: socket root@n1'", 401),
    ("forges it with the hash of a token", f"GET /v2/apps -H 'Drover-Caller: token {hash_of_admin}'", 401),
    ("uses the path that masters use", "GET /api/v2/apps -H 'Drover-Caller: socket root@n1'", 401),
    ("has an empty token", "GET /v2/apps -H 'Authorization: Bearer'", 401),
    ("has an empty password", "GET /v2/apps --user boss:", 401),
    ("has the name as the password", "GET /v2/apps --user boss:boss", 401),
    ("has the hash of a token", f"GET /v2/apps {bearer(hash_of_admin)}", 401),
    ("has most of a token", f"GET /v2/apps {bearer(admin[:-1])}", 401),
    ("has a revoked token", f"GET /v2/apps {bearer(revoked)}", 401),
    ("has an expired token", f"GET /v2/apps {bearer(late)}", 401),
    ("has a join token", f"GET /v2/apps {bearer(agents_only)}", 401),
    # URLs are stored in logs and histories, so even a valid token is ignored there.
    ("puts a token into the URL", f"GET /v2/apps?token={admin}&access_token={admin}", 401),
    ("puts a token into a cookie", f"GET /v2/apps --cookie token={admin}", 401),
    ("sends a valid and an invalid token", f"GET /v2/apps {bearer('bad')} {bearer(admin)}", (400, 401)),
    ("announces a body and does not send it", f"{STATUS} -H 'Content-Length: 1000000' -H 'Expect:' -X POST {PORT}/v2/apps", 401),
    ("sends headers of a megabyte", f"head -c 1000000 /dev/zero | tr '\\0' a | fold --width=1000 | sed 's/^/X-Big: /' | {STATUS} -H @- {PORT}/v2/apps", (400, 401, 431, "000")),
    ("uses plain HTTP from the network", f"{STATUS} http://n1:7070/v2/apps", 400),
    ("pings with plain HTTP from the network", "curl --silent http://n1:7070/ping", "use https"),
    ("uses TLS without a token", f"{STATUS} --insecure https://n1:7070/v2/apps", 401),
    ("opens the socket", "curl --silent --show-error --unix-socket /run/droverd/api.sock http://drover/v2/apps", ("Permission denied", "Couldn't connect", "Could not connect", "Failed to connect")),
    ("uses the client", "HOME=/ drover apps list; echo exit $?", "exit 77"),
    ("replaces the socket", "ln -sf /tmp/mine /run/droverd/api.sock", (DENIED, "Read-only", "No such file")),
    ("creates a directory next to it", "mkdir /run/droverd-mine", (DENIED, "Read-only")),
    ("reads the key of the certificate authority", "cat /var/lib/droverd/master/pki/ca.key", (DENIED, "No such file")),
    ("reads the agent's key", "cat /var/lib/droverd/agent/pki/node.key", (DENIED, "No such file")),
    ("reads the log of the masters", "ls /var/lib/droverd/master", (DENIED, "No such file")),
    ("reads the daemons' environment", "cat /proc/$(pgrep -o droverd || echo 1)/environ", (DENIED, "No such file")),
    ("uses the root directory of the daemons", "ls /proc/$(pgrep -o droverd || echo 1)/root/var/lib", (DENIED, "No such file")),
    ("reads the daemons' memory", "head -c1 /proc/$(pgrep -o droverd || echo 1)/mem", (DENIED, "No such file")),
    ("kills the daemons", "kill -9 $(pgrep droverd || echo 1)", ("not permitted", "No such process")),
    ("takes the port", "python3 -c 'import socket; socket.socket().bind((\"127.0.0.1\", 7070))'", "in use"),
    ("writes to the agent's port", f"{STATUS} -X POST http://127.0.0.1:7072/metrics -d x", (401, 403, 404, 405)),
    ("requests apps from the agent's port", f"{STATUS} http://127.0.0.1:7072/v2/apps", (401, 403, 404)),
    ("poses as an executor", f"""{STATUS} http://127.0.0.1:7073/api/v1/executor {JSON} -d '{{"type": "HEARTBEAT", "framework_id": {{"value": "f"}}, "executor_id": {{"value": "e"}}}}'""", 403),
    ("sends a Raft vote", f"{STATUS} --insecure --http2 -X POST https://n1:7071/raft/v1/vote -d '{{}}'", 403),
    ("poses as an agent", f"{STATUS} --insecure --http2 -X POST https://n1:7071/agent/v1/session -d '{{}}'", 403),
    ("poses as a master that forwards a request", f"{STATUS} --insecure --http2 https://n1:7071/api/v2/apps -H 'Drover-Caller: socket root@n1'", 403),
    ("poses as a new master", f"{STATUS} --insecure --http2 -X POST https://n1:7071/cluster/v1/members -d '{{}}'", 403),
    ("joins without a token", f"{STATUS} --insecure --http2 -X POST https://n1:7071/join/v1 -d '{{}}'", (400, 401, 403)),
]

with subtest("a local user has no access"):
    try_all("a local user", UNPRIVILEGED, "4242")

with subtest("a task has no access"):
    write_file(n1, "/usr/local/lib/attempts.sh", script_of(UNPRIVILEGED))
    deploy(sleeper("/mole", 1, cmd="bash /usr/local/lib/attempts.sh; echo done; exec sleep infinity"))
    eventually("it has made all attempts", lambda: app_journal("/mole")[-1] == "done")
    check_results("a task", UNPRIVILEGED, app_journal("/mole")[:-1])
    ask("DELETE", "/v2/apps//mole?force=true")

with subtest("restricted tokens allow nothing else"):
    try_all("clients with restricted tokens", [
        ("a viewer reads", f"GET /v2/apps {bearer(viewer)}", 200),
        ("but no secrets", f"curl -s {PORT}/v2/apps//bank/safe {bearer(viewer)} | grep -c s3cr3t", "0"),
        ("nor writes", f"POST /v2/apps {JSON} {APP} {bearer(viewer)}", 403),
        ("nor runs a job", f"PUT /v1/scheduler/job/x {bearer(viewer)}", 403),
        ("nor makes tokens", f"POST /drover/v1/access {JSON} -d '{{\"name\": \"me\", \"role\": \"admin\"}}' {bearer(viewer)}", 403),
        ("a deployer writes below its path", f"""POST /v2/apps {JSON} -d '{{"id": "/shop/web", "cmd": "id", "instances": 0}}' {bearer(shop)}""", 201),
        ("but not beside it", f"""POST /v2/apps {JSON} -d '{{"id": "/shopping", "cmd": "id", "instances": 0}}' {bearer(shop)}""", 403),
        ("nor through a path with ..", f"""POST /v2/apps {JSON} -d '{{"id": "/shop/../bank/new", "cmd": "id", "instances": 0}}' {bearer(shop)}""", (403, 422)),
        ("nor together with its own apps", f"""PUT /v2/apps {JSON} -d '[{{"id": "/shop/web", "instances": 0}}, {{"id": "/bank/safe", "instances": 0}}]' {bearer(shop)}""", 403),
        ("nor stops another task", f"POST /drover/v1/tasks/{safe['id']}/stop {bearer(shop)}", 403),
        ("nor through Marathon's API", f"""POST /v2/tasks/delete {JSON} -d '{{"ids": ["{safe['id']}"]}}' {bearer(shop)}""", 403),
        ("nor makes a job", f"""POST /v1/scheduler/iso8601 {JSON} -d '{{"name": "j", "command": "id", "schedule": "R1//PT1H"}}' {bearer(shop)}""", 403),
        ("nor both with apply", f"""POST /drover/v1/apply {JSON} -d '{{"apps": [{{"id": "/bank/safe", "cmd": "id"}}], "jobs": [], "force": true, "dryRun": false}}' {bearer(shop)}""", 403),
        ("nor creates join tokens", f"POST /drover/v1/tokens {JSON} -d '{{\"role\": \"agent\", \"ttlSeconds\": 60, \"uses\": 1}}' {bearer(shop)}", 403),
        ("nor lists the tokens", f"GET /drover/v1/access {bearer(shop)}", 403),
        ("nor with a forged header", f"GET /drover/v1/access {bearer(shop)} -H 'Drover-Caller: socket root@n1'", 403),
    ])

JOIN = "drover node join --master n1:7071 --name thief --data-dir $(mktemp -d)"
AS_AGENT = "--cacert /var/lib/droverd/agent/pki/ca.pem --cert /var/lib/droverd/agent/pki/node.pem --key /var/lib/droverd/agent/pki/node.key"

with subtest("a node has only the permissions of its role"):
    n1.succeed(f"{JOIN.replace('thief', 'n9')} --token {used} --no-start")
    try_all("nodes", [
        ("a used token", f"{JOIN} --no-start --token {used}", "did not admit this machine"),
        ("an expired one", f"{JOIN} --no-start --token {old}", "did not admit this machine"),
        ("an agent's token for a master", f"{JOIN} --no-start --role master --token {agents_only}", "did not admit this machine"),
        ("no token at all", f"{JOIN} --no-start --token {admin}", "error: "),
        ("an agent that votes", f"{STATUS} --insecure {AS_AGENT} --http2 -X POST https://n1:7071/raft/v1/vote -d '{{}}'", 403),
        ("an agent that forwards", f"{STATUS} --insecure {AS_AGENT} --http2 https://n1:7071/api/v2/apps -H 'Drover-Caller: socket root@n1'", 403),
        ("an agent's certificate at the API", f"{STATUS} --insecure {AS_AGENT} https://n1:7070/v2/apps", 401),
    ])

with subtest("the journal contains who has changed an app"):
    assert "/bank/safe" in n1.succeed("journalctl --output=cat DROVER_PRINCIPAL=root@n1")

with subtest("no token is in a journal"):
    for token in (admin, viewer, shop, late, used, agents_only):
        found = n1.succeed(f"journalctl --quiet --since=@{started_at['n1']} -u 'droverd-*' --output=json | grep -cF {token} || true")
        assert found.strip() == "0", f"a token occurs in the journal {found.strip()} times"

# A web page that a user of this machine opens in a browser. All local users are administrators here, as in `./try`, so only the rules for
# browsers protect the API. The page can send any request, but cannot change the headers that the browser adds.
PAGE = "-H 'Origin: http://evil.example' -H 'Sec-Fetch-Site: cross-site'"
FORM = f"-H 'Content-Type: text/plain' {APP}"
TWO_HOSTS = """
import socket, sys
def text(word): return bytes([len(word)]) + word.encode()
def frame(kind, flags, stream, body): return len(body).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + body
fields = {":method": "GET", ":scheme": "http", ":path": "/v2/apps", ":authority": sys.argv[1], "host": sys.argv[2]}
head = b"".join(b"\\0" + text(name) + text(value) for name, value in fields.items())
peer = socket.create_connection(("127.0.0.1", 7070), 5)
peer.sendall(b"PRI * HTTP/2.0\\r\\n\\r\\nSM\\r\\n\\r\\n" + frame(4, 0, 0, b"") + frame(1, 5, 1, head))
stream = peer.makefile("rb")
while True:
    start = stream.read(9)
    if len(start) < 9: sys.exit("refused: closed")
    body = stream.read(int.from_bytes(start[:3], "big"))
    if start[3] in (3, 7): sys.exit("refused: reset")
    if start[3] == 1:
        # 0x88 is the whole of `:status: 200`.
        sys.exit("let in" if 0x88 in body[:4] else "refused: status")
"""

with subtest("a web page has no access, even if all local users have full access"):
    configure_api("admin", "true")
    wait_whole()
    write_file(n1, "/usr/local/lib/two-hosts.py", TWO_HOSTS)
    two_hosts = "python3 /usr/local/lib/two-hosts.py"
    try_all("a web page", [
        ("local programs have access", "GET /v2/apps", 200),
        ("a page of the master itself has access", f"PUT /v2/apps//bank/safe {JSON} -d '{{\"instances\": 1}}' -H 'Origin: {PORT}' -H 'Sec-Fetch-Site: same-origin'", 200),
        ("another name that resolves to this machine", "GET /v2/apps -H 'Host: evil.example:7070'", 403),
        ("the same, with a matching origin", f"POST /v2/apps {JSON} {APP} -H 'Host: evil.example:7070' -H 'Origin: http://evil.example:7070' -H 'Sec-Fetch-Site: same-origin'", 403),
        ("a name that starts like this machine's", "GET /v2/apps -H 'Host: 127.0.0.1.evil.example:7070'", 403),
        ("a name that ends like it", "GET /v2/apps -H 'Host: evil-localhost:7070'", 403),
        ("a user in the host", "GET /v2/apps -H 'Host: evil.example@127.0.0.1:7070'", (400, 403)),
        # curl would send only one of them.
        ("two hosts", r"""exec 3<> /dev/tcp/127.0.0.1/7070; printf 'GET /v2/apps HTTP/1.1\r\nHost: 127.0.0.1:7070\r\nHost: evil.example\r\nConnection: close\r\n\r\n' >&3; head -n 1 <&3""", ("400", "403")),
        ("another host in the request line", "GET /v2/apps --request-target http://evil.example/v2/apps", (400, 403)),
        ("a forwarded host", "GET /v2/apps -H 'Host: evil.example' -H 'X-Forwarded-Host: localhost'", 403),
        ("HTTP/2, with two hosts", f"{two_hosts} evil.example localhost:7070", "refused"),
        ("HTTP/2, with two hosts in the other order", f"{two_hosts} localhost:7070 evil.example", "refused"),
        ("correct HTTP/2 has access", f"{two_hosts} localhost:7070 localhost:7070", "let in"),
        ("a form that looks like JSON", f"POST /v2/apps {FORM} {PAGE}", 403),
        ("the same from a browser without Sec-Fetch headers", f"POST /v2/apps {FORM} -H 'Origin: http://evil.example'", 403),
        ("the same from a frame without an origin", f"POST /v2/apps {FORM} -H 'Origin: null'", 403),
        ("another page of the same site", f"POST /v2/apps {FORM} -H 'Sec-Fetch-Site: same-site'", 403),
        ("a task's page on another port", f"POST /v2/apps {FORM} -H 'Origin: http://127.0.0.1:31000' -H 'Sec-Fetch-Site: same-site'", 403),
        ("an origin that starts like the master's", f"POST /v2/apps {FORM} -H 'Origin: {PORT}.evil.example'", 403),
        ("an origin with the master as the user", f"POST /v2/apps {FORM} -H 'Origin: {PORT}@evil.example'", 403),
        ("two origins", f"POST /v2/apps {FORM} -H 'Origin: {PORT}' -H 'Origin: http://evil.example'", 403),
        ("two sites", f"POST /v2/apps {FORM} -H 'Sec-Fetch-Site: same-origin' -H 'Sec-Fetch-Site: cross-site'", 403),
        ("a form with a file", f"POST /v2/apps -F 'app={{\"id\": \"/hacked\", \"cmd\": \"id\"}}' {PAGE}", 403),
        ("a form that overrides the method", f"POST /v2/apps//bank/safe?_method=DELETE&force=true -H 'X-HTTP-Method-Override: DELETE' {FORM} {PAGE}", 403),
        ("an image whose URL stops a task", f"GET /drover/v1/tasks/{safe['id']}/stop", 405),
        ("the same from a form", f"POST /drover/v1/tasks/{safe['id']}/stop {PAGE}", 403),
        ("a job", f"POST /v1/scheduler/iso8601 -H 'Content-Type: text/plain' -d '{{}}' {PAGE}", 403),
        ("an access token", f"POST /drover/v1/access -H 'Content-Type: text/plain' -d '{{\"name\": \"me\", \"role\": \"admin\"}}' {PAGE}", 403),
        ("a join token", f"POST /drover/v1/tokens -H 'Content-Type: text/plain' -d '{{\"role\": \"master\", \"ttlSeconds\": 60, \"uses\": 1}}' {PAGE}", 403),
        ("the removal of a master", f"POST /drover/v1/masters/n1/remove {PAGE}", 403),
        ("a password that the browser has stored", f"POST /v2/apps {FORM} {PAGE} --user boss:{admin}", 403),
        ("a link that the user follows", "GET /v2/apps -H 'Sec-Fetch-Site: cross-site' -H 'Sec-Fetch-Mode: navigate'", 403),
        ("a stream of events", f"GET /v2/events -H 'Accept: text/event-stream' {PAGE}", 403),
        ("a stream of logs", f"GET /drover/v1/logs?app=/bank/safe&follow=1 {PAGE}", 403),
        ("a web socket", f"GET /drover/v1/events -H 'Connection: Upgrade' -H 'Upgrade: websocket' -H 'Sec-WebSocket-Version: 13' -H 'Sec-WebSocket-Key: eA==' {PAGE}", 403),
        ("a preflight request", f"OPTIONS /v2/apps {PAGE} -H 'Access-Control-Request-Method: PUT'", 403),
        ("a preflight request for a private network", f"OPTIONS /v2/apps {PAGE} -H 'Access-Control-Request-Method: PUT' -H 'Access-Control-Request-Private-Network: true'", 403),
        ("no response allows other origins", f"curl -s -D - -o /dev/null {PORT}/v2/apps {PAGE} | grep -ic access-control-allow", "0"),
        ("responses cannot be embedded in other pages", f"curl -s -D - -o /dev/null {PORT}/v2/apps | grep -ciE '^(x-content-type-options: nosniff|cross-origin-resource-policy: same-origin)'", "2"),
    ])

with subtest("nothing has changed"):
    assert {app["id"] for app in ask("GET", "/v2/apps")["apps"]} == {"/bank/safe", "/shop/web"}
    assert not ask("GET", "/drover/v1/jobs")["jobs"]
    assert ids(wait_running("/bank/safe", 1)) == [safe["id"]]
    names = [each["name"] for each in ask("GET", "/drover/v1/access")["principals"]]
    assert sorted(names) in (["boss", "eye", "late", "shop"], ["boss", "eye", "shop"]), names
