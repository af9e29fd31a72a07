# nodes: masters=3 agents=1 vm=false images=true alone=true long=true
"""One command on each machine makes masters, agents and edges that order certificates. Settings of the cluster open the API and give
nodes a registry without a restart, and a key in drover.toml takes precedence. An app is down while no edge works."""

import tutorial.internet

first, second, third = masters
outside = agents[0]
agents[:] = masters
HOST = "shop.example.org"
TRUSTED = "/etc/ssl/certs/ca-certificates.crt"
ACME = f"--acme ops@example.org --acme-directory https://{tutorial.internet.AUTHORITY}:14000/dir --acme-ca /root/authority.pem"
WEB = f"""
id = "/web"
cmd = "exec python3 -m http.server $PORT0"
cpus = 0.1
mem = 64
portDefinitions = [{{ port = 0 }}]
routes = [{{ host = "{HOST}" }}]
"""


def settings(words=""):
    return json.loads(first.succeed(f"drover cluster settings {words} -o json"))


def responds(machine, port):
    return outside.execute(f"curl --silent --fail --insecure --max-time 5 https://{machine.name}:{port}/ping")[0] == 0


def daemons():
    return [machine.succeed("systemctl show --value -p MainPID droverd-master droverd-agent") for machine in masters]


for master in masters:
    master.give_disk(STORE, 512)
start_all()
note_start()
internet = tutorial.internet.Internet(outside, masters, None)
internet.start_authority()
internet.point(HOST, first)
write_file(first, "/root/authority.pem", outside.succeed("cat /root/authority.pem"))
write_file(first, "/root/web.toml", WEB)
for master in masters:
    master.succeed(f"rm -f /etc/drover/drover.toml && head -n 50 {TRUSTED} | sed '/END CERTIFICATE/q' > /root/one && cat /root/one > {TRUSTED}")

with subtest("without HAProxy, or with wrong options, nothing changes"):
    first.succeed("mv /usr/sbin/haproxy /root/haproxy")
    t.assertIn("apt install haproxy", first.fail("drover cluster init --edge 2>&1"))
    first.succeed("mv /root/haproxy /usr/sbin/haproxy")
    errors = first.fail("drover cluster init --acme ops --acme-ca /etc/hosts 2>&1")
    assert "--acme: must be a mail address" in errors and "--acme-ca: must be certificates" in errors, errors
    first.succeed("test ! -e /etc/drover/drover.toml && test ! -e /var/lib/droverd/master/pki")

with subtest("without an edge, apply says why nobody can reach the app, and the app is down"):
    first.succeed("drover cluster init --agent")
    t.assertIn("/web cannot be reached from outside: the cluster has no edge", first.succeed("drover apply -f /root/web.toml 2>&1"))
    t.assertIn("/web is down: nobody can reach it", first.execute("drover status")[1])
    t.assertIn("nobody can reach it", first.succeed("drover why /web"))

with subtest("the printed command serves both other machines, and apply ends with a URL that works"):
    command = first.succeed(f"drover cluster init --agent --edge {ACME} 2>&1").splitlines()[-1]
    write_file(third, "/etc/drover/drover.toml", '[master]\napi_listen = "127.0.0.1:7070"\n')
    for master in (second, third):
        t.assertIn("is an admitted edge", master.succeed(f"{command} 2>&1"))
    wait_whole()
    t.assertEqual(first.succeed("drover apply -f /root/web.toml 2>&1").splitlines()[-1], f"/web is at https://{HOST}/")
    outside.wait_until_succeeds(f"curl --silent --fail https://{HOST}/", timeout=SOON)
    t.assertIn("--role master --agent --edge --master", first.succeed("drover token create --role master 2>&1"))
    t.assertNotIn("drover1.", first.succeed("drover token create 2>&1 > /root/token"))

before = daemons()

with subtest("api_listen opens the API, except where drover.toml has the key"):
    assert not responds(first, 7070)
    shown = settings("set api_listen=0.0.0.0:7070")
    t.assertIn({"key": "api_listen", "value": "0.0.0.0:7070", "overriddenOn": [third.name]}, shown["settings"])
    t.assertEqual(([responds(master, 7070) for master in masters], shown["warnings"]), ([True, True, False], []))

with subtest("a master whose new port is taken keeps the former one"):
    second.succeed("systemd-run python3 -m http.server 8443")
    second.wait_for_open_port(8443)
    [warning] = settings("set api_listen=0.0.0.0:8443")["warnings"]
    t.assertIn(f"no effect on master {second.name}: cannot listen", warning)
    eventually("the status names that master", lambda: second.name in "".join(problems("api_not_listening")))
    t.assertEqual([responds(first, 8443), responds(first, 7070), responds(second, 7070)], [True, False, True])
    first.succeed("curl --silent --fail http://127.0.0.1:7070/ping")
    t.assertEqual(settings("unset api_listen")["warnings"], [])
    t.assertEqual(problems("api_not_listening"), [])
    t.assertEqual([responds(first, 8443), responds(second, 7070)], [False, False])

with subtest("nodes pull with the credentials of a secret"):
    start_registry(first)
    keys = f"registries.{REGISTRY}.insecure=true registries.{REGISTRY}.secret=/cluster/registry"
    errors = first.fail(f"drover cluster settings set {keys} api_listen=off 2>&1")
    assert "drover secrets set /cluster/registry" in errors and "must be 0.0.0.0:PORT" in errors, errors
    first.succeed("printf shop:secret | drover secrets set /cluster/registry")
    settings(f"set {keys}")
    deploy(image_app("/tools", f"{REGISTRY}/tools", cmd="sleep 600"))
    wait_running("/tools", 1)
    t.assertIn(f"the setting registries.{REGISTRY}.secret", first.fail("drover secrets delete /cluster/registry --yes 2>&1"))
    for master in masters:
        master.fail("grep -rq shop:secret /run/drover")

t.assertEqual(daemons(), before)

with subtest("an app is down while HAProxy runs on no edge"):
    for master in masters:
        master.succeed("systemctl stop droverd-haproxy")
    eventually("it is down", lambda: ask("GET", "/drover/v1/apps/web")["app"]["state"] == "unreachable")
    t.assertIn("HAProxy is not running", first.succeed("drover why /web"))
    third.succeed("systemctl start droverd-haproxy")
    eventually("it is up", lambda: ask("GET", "/drover/v1/apps/web")["app"]["state"] == "healthy")
