# nodes: masters=1 agents=2 vm=false alone=true long=true timeout=600
"""lego gets the certificates of a wildcard and its domain from Pebble, with challenges in Pebble's DNS server, and two edges serve them.
Only an admitted edge has routes and keys. Wrong credentials of the provider are explained, and the old certificate stays."""

master, (second, authority) = masters[0], agents
edges = [master, second]

ZONE, WILDCARD = "apps.example", "*.apps.example"
KEYS = "/var/lib/droverd/agent/certificates"

# Certificates are renewed after 100 s. No edge listens on these ports for challenges.
PEBBLE = {
    "listenAddress": "0.0.0.0:14000",
    "managementListenAddress": "127.0.0.1:15000",
    "certificate": "/root/pebble.crt",
    "privateKey": "/root/pebble.key",
    "httpPort": 5002,
    "tlsPort": 5001,
    "certificateValidityPeriod": 150,
}

# The API of lego's provider httpreq. If /root/hold exists, it removes that and does not respond.
PROVIDER = """
import base64, http.server, json, os, urllib.request

class Provider(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        record = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        password = base64.b64decode(self.headers["Authorization"].split()[1]).decode().partition(":")[2]
        if os.path.exists("/root/hold"):
            os.remove("/root/hold")
            self.rfile.read()
            return
        is_known = password == "right-password"
        if is_known:
            verb = {"/present": "set-txt", "/cleanup": "clear-txt"}[self.path]
            urllib.request.urlopen(f"http://127.0.0.1:8055/{verb}", json.dumps({"host": record["fqdn"], "value": record["value"]}).encode())
        self.send_response(200 if is_known else 401)
        self.end_headers()
        self.wfile.write(b"" if is_known else f"no account has {password}".encode())

http.server.ThreadingHTTPServer(("", 8056), Provider).serve_forever()
"""

# Pebble's DNS server has no records of name servers, which lego would ask directly.
SETTINGS = f"""
[agent]
[master.acme]
contact = "ops@example.org"
directory = "https://{authority.name}:14000/dir"
trust = "/etc/drover/pebble.crt"
[master.acme.dns."{ZONE}"]
provider = "httpreq"
environment_file = "/etc/drover/dns.env"
resolvers = ["{authority.name}:8053"]
arguments = ["--dns.disable-cp"]
"""


def set_password(password: str) -> None:
    variables = f"HTTPREQ_ENDPOINT=http://{authority.name}:8056\nHTTPREQ_USERNAME=ops\nHTTPREQ_PASSWORD={password}\n"
    write_file(master, "/etc/drover/dns.env", variables)
    master.succeed("chown drover /etc/drover/dns.env && chmod 600 /etc/drover/dns.env")


def wait_error(text: str) -> str:
    return master.wait_until_succeeds(f"drover proxy certificates | grep -F '{WILDCARD} has' | grep -F '{text}'", timeout=150)


def retry() -> None:
    for host in (WILDCARD, ZONE):
        master.wait_until_succeeds(f"drover proxy certificates --retry '{host}'", timeout=SOON)


def wait_served(edge: str, host: str) -> None:
    curl = f"curl --silent --show-error --fail --cacert /root/root.crt --connect-to ::{edge}: https://{host}/"
    t.assertIn(authority.wait_until_succeeds(curl, timeout=SOON), instances)


def public_keys() -> set[str]:
    shown = f"-servername a.{ZONE} < /dev/null > /tmp/handshake && openssl x509 -in /tmp/handshake -noout -pubkey"
    return {authority.succeed(f"openssl s_client -connect {edge.name}:443 {shown}") for edge in edges}


def request_key() -> str:
    """The status with which the leader responds to the second edge's request for a key."""
    identity = "--cert /var/lib/droverd/agent/pki/node.pem --key /var/lib/droverd/agent/pki/node.key"
    curl = f"curl --silent --insecure --http2 {identity} --output /dev/null --write-out '%{{http_code}}'"
    return second.succeed(f"{curl} --data '{WILDCARD}' https://{master.name}:7071/agent/v1/certificate")


def wait_shut_out(edge: str) -> None:
    master.wait_until_succeeds(f"(drover status || true) | grep 'drover proxy admit {edge}'", timeout=SOON)
    authority.wait_until_succeeds(f"curl --silent --header 'Host: a.{ZONE}' http://{edge}/ | grep 'No app has'", timeout=SOON)
    [machine] = [each for each in edges if each.name == edge]
    machine.wait_until_fails(f"grep --recursive --quiet 'PRIVATE KEY' {KEYS} /run/drover/edge", timeout=SOON)


start_all()
authority.succeed(
    f"openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble -addext subjectAltName=DNS:{authority.name} "
    "-addext basicConstraints=CA:FALSE -keyout /root/pebble.key -out /root/pebble.crt"
)
write_file(authority, "/root/pebble.json", json.dumps({"pebble": PEBBLE}))
write_file(authority, "/root/provider.py", PROVIDER)
authority.succeed(
    "systemd-run --unit=names pebble-challtestsrv -http01= -https01= -tlsalpn01= -management=127.0.0.1:8055",
    "systemd-run --unit=provider python3 /root/provider.py",
    "systemd-run --unit=pebble --setenv=PEBBLE_VA_NOSLEEP=1 --setenv=PEBBLE_AUTHZREUSE=0 pebble -config /root/pebble.json -dnsserver 127.0.0.1:8053",
)
root = f"curl --silent --fail --cacert /root/pebble.crt --connect-to ::127.0.0.1: https://{authority.name}:15000/roots/0"
authority.wait_until_succeeds(f"{root} > /root/root.crt", timeout=SOON)
write_file(master, "/etc/drover/pebble.crt", authority.succeed("cat /root/pebble.crt"))
write_file(master, "/etc/drover/drover.toml", config_of(master) + SETTINGS)
bring_up_cluster()
master.succeed("drover cluster init --agent")
make_edges(edges, admit=False)

with subtest("a missing file and a missing lego are explained"):
    deploy(site(ZONE, "/shop/web", 1, routes=[{"host": WILDCARD}]))
    instances = ids(wait_running("/shop/web", 1))
    wait_error("cannot use /etc/drover/dns.env")
    set_password("right-password")
    wait_error("install lego on every master")

with subtest("the leader dies during a challenge, and the next one orders again"):
    authority.succeed("touch /root/hold")
    master.install_program("lego")
    retry()
    authority.wait_until_fails("test -e /root/hold", timeout=SOON)
    master.succeed("ls -d /run/droverd/lego-*", "systemctl kill --kill-whom=main --signal=KILL droverd-master")
    for host in (f"a.{ZONE}", ZONE):
        wait_served(master.name, host)
    master.fail("ls -d /run/droverd/lego-*")
    t.assertEqual(authority.succeed("journalctl --unit=pebble --output=cat | grep --count 'accounts in memory'").strip(), "1")

with subtest("an edge that is no master waits for its admission"):
    wait_shut_out(second.name)
    t.assertEqual(request_key(), "404")
    master.succeed(f"drover proxy admit {second.name}")
    for host in (f"b.{ZONE}", ZONE):
        wait_served(second.name, host)
    t.assertEqual(request_key(), "200")
    set_password("wrong-password")
    [first_key] = public_keys()

with subtest("a token of another group takes neither a name of the wildcard nor a path of a label"):
    master.succeed("(umask 077; drover access create blog --role deployer --path /blog > /root/token)")
    for labels in ({"HAPROXY_0_VHOST": f"a.{ZONE}"}, {"HAPROXY_0_VHOST": ZONE, "HAPROXY_0_PATH": "/pay"}):
        write_file(master, "/root/blog.json", json.dumps(site(ZONE, "/blog/web", 1, labels=labels)))
        said = master.fail("drover --addr 127.0.0.1:7070 --api-token-file /root/token apply -f /root/blog.json 2>&1")
        t.assertIn(f"{ZONE} of /shop/web: this takes shared = true", " ".join(said.split()))

with subtest("wrong credentials are explained, and the old certificate stays"):
    reason = wait_error("check the credentials")
    log.log(reason)
    t.assertRegex(reason, r"401.*no account has \$HTTPREQ_PASSWORD")
    t.assertEqual(public_keys(), {first_key})
    for edge in edges:
        wait_served(edge.name, f"c.{ZONE}")
    t.assertNotIn("wrong-password", daemon_journal(master, "master"))

with subtest("with the right ones, it is renewed with a new key"):
    set_password("right-password")
    retry()
    eventually("both edges have a new key", lambda: first_key not in public_keys())
    for edge in edges:
        wait_served(edge.name, f"d.{ZONE}")

with subtest("a name that an administrator gives to that group leaves the wildcard, and its token can change it"):
    deploy(site(ZONE, "/blog/web", 0, labels={}, routes=[{"host": f"blog.{ZONE}", "path": "/old", "https": False}]))
    moved = site(ZONE, "/blog/web", 0, labels={}, routes=[{"host": f"blog.{ZONE}", "path": "/new", "https": False}])
    write_file(master, "/root/blog.json", json.dumps(moved))
    master.succeed("drover --addr 127.0.0.1:7070 --api-token-file /root/token apply -f /root/blog.json --force")
    for target, status in [(f"blog.{ZONE}/new", 503), (f"blog.{ZONE}/", 404), (f"a.b.{ZONE}/", 404), (f"a.{ZONE}/", 301)]:
        curl = f"curl --silent --output /dev/null --write-out '%{{http_code}}' --connect-to ::{second.name}: http://{target}"
        authority.wait_until_succeeds(f"{curl} | grep {status}", timeout=SOON)

with subtest("an edge without its admission loses its routes and keys, also on a master"):
    for edge in edges:
        master.succeed(f"drover proxy withdraw {edge.name}")
        wait_shut_out(edge.name)
    t.assertEqual(request_key(), "404")
