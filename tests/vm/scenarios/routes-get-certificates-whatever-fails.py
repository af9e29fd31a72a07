# nodes: masters=3 agents=3 vm=false alone=true timeout=600
"""A route leads to an app on the cluster network, and its host name gets a certificate from Pebble, which both edges serve. No request is
lost when it is issued or renewed, or when the authority is down. A new leader continues an order, a wrong DNS record is explained, the
operator's certificate comes first, and an edge boots with its certificates while no master runs."""

import re

edges, authority = agents[:2], agents[2]

SHOP, SECOND, WRONG, OWN = (f"{name}.example" for name in ("shop", "second", "wrong", "own"))

# Certificates are renewed after 60 s.
PEBBLE = {
    "listenAddress": "0.0.0.0:14000",
    "managementListenAddress": "127.0.0.1:15000",
    "certificate": "/root/pebble.crt",
    "privateKey": "/root/pebble.key",
    "httpPort": 80,
    "tlsPort": 443,
    "ocspResponderURL": "",
    "certificateValidityPeriod": 90,
}

# As a browser whose resolver alternates between the edges: it asks one, and follows a redirect to the other.
BROWSER = """
import http.client, itertools, json, socket, ssl, sys, time

host, *edges = sys.argv[1:]
for first, second in itertools.cycle([edges, edges[::-1]]):
    visit = {"at": time.time(), "edge": first, "serial": None}
    try:
        connection = http.client.HTTPConnection(first, timeout=30)
        connection.request("GET", "/", headers={"Host": host})
        response = connection.getresponse()
        if response.getheader("Location") == f"https://{host}/":
            trust = ssl.create_default_context(cafile="/var/tmp/root.crt")
            connection = http.client.HTTPConnection(host)
            connection.sock = trust.wrap_socket(socket.create_connection((second, 443), 30), server_hostname=host)
            visit.update(edge=second, serial=connection.sock.getpeercert()["serialNumber"])
            connection.request("GET", "/")
            response = connection.getresponse()
        visit.update(status=response.status, said=response.read().decode())
    except (OSError, http.client.HTTPException) as error:
        visit.update(status=0, said=repr(error))
    print(json.dumps(visit), flush=True)
    time.sleep(0.05)
"""


def address(machine):
    return authority.succeed(f"getent ahostsv4 {machine.name}").split()[0]


def point(host, machine):
    """Sets the DNS record that the authority and the masters see."""
    line = f"{address(machine)} {host}"
    for each in [*masters, authority]:
        each.succeed(f"sed -i '/ {host}$/d' /etc/hosts && echo {line} >> /etc/hosts")


def self_signed(name, host):
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    extensions = f"-addext subjectAltName=DNS:{host} -addext basicConstraints=CA:FALSE"
    authority.succeed(f"openssl req -x509 {key} -days 30 -subj /CN={name} {extensions} -keyout /root/{name}.key -out /root/{name}.crt")
    return authority.succeed(f"cat /root/{name}.crt"), authority.succeed(f"cat /root/{name}.key")


def route(*hosts):
    routes = ", ".join(f'{{ host = "{host}", port = 8000 }}' for host in hosts)
    apply_file(f"""[[apps]]
id = "/shop/web"
network = "cluster"
args = {json.dumps(["python3", "-c", SITE.replace('int(os.environ["PORT0"])', "8000")])}
instances = 2
cpus = 0.1
mem = 32
constraints = [["hostname", "IS", "{authority.name}"]]
healthChecks = [{{ path = "/", port = 8000, intervalSeconds = 1 }}]
routes = [{routes}]
""")


def certificate(host):
    return {each["host"]: each for each in ask("GET", "/drover/v1/certificates")["certificates"]}.get(host, {})


def wait_state(host, state):
    def has_state():
        found = certificate(host)
        assert found.get("state") == state, found
        return found

    return eventually(f"the certificate of {host} is {state}", has_state)


def wait_served(host, trust="/var/tmp/root.crt"):
    for edge in edges:
        curl = f"curl --silent --show-error --fail --cacert {trust} --connect-to ::{edge.name}: https://{host}/"
        assert authority.wait_until_succeeds(curl, timeout=SOON) in instances


def pebble_log(pattern):
    return re.findall(pattern, authority.succeed("journalctl --unit=pebble --output=cat"))


def challenges(host):
    return set(pebble_log(rf"http://{host}:80/.well-known/acme-challenge/([\w-]+)"))


def visits():
    """All requests of the browser. Requires that none was lost."""
    found = [json.loads(line) for line in authority.succeed("cat /var/tmp/visits").splitlines() if line.endswith("}")]
    if lost_visits(found):
        raise RuntimeError(f"{len(lost_visits(found))} of {len(found)} requests were lost: {lost_visits(found)[:5]}")
    return found


def wait_new_certificate():
    known = {None, *(visit["serial"] for visit in visits())}

    def is_shown():
        return {visit["edge"] for visit in visits() if visit["serial"] not in known} == {edge.name for edge in edges}

    eventually("both edges show a new certificate", is_shown)


def filter_packets(rules):
    write_file(authority, "/root/rules", f"table ip test {{\n{rules}\n}}\n")
    authority.succeed("nft --file /root/rules")


start_all()
trust, _ = self_signed("pebble", authority.name)
own = "".join(self_signed("own", OWN))
acme = f'[master.acme]\ncontact = "ops@example.org"\ndirectory = "https://{authority.name}:14000/dir"\ntrust = "/etc/drover/pebble.crt"\n'
for master in masters:
    write_file(master, "/etc/drover/pebble.crt", trust)
    write_file(master, "/etc/drover/drover.toml", f"{config_of(master)}\n{acme}")
bring_up_cluster()
make_edges(edges)
for host, machine in [(SHOP, edges[0]), (SECOND, edges[1]), (WRONG, authority), (OWN, edges[0])]:
    point(host, machine)

with subtest("without the authority, a route is served over plain HTTP"):
    route(SHOP)
    instances = ids(running("/shop/web"))
    assert not any(task.get("ports") for task in running("/shop/web"))
    for edge in edges:
        authority.wait_until_succeeds(f"curl --silent --fail --header 'Host: {SHOP}' http://{edge.name}/", timeout=SOON)
    write_file(authority, "/var/tmp/browser.py", BROWSER)
    browser = f"python3 /var/tmp/browser.py {SHOP} {edges[0].name} {edges[1].name}"
    authority.succeed(f"touch /var/tmp/visits; systemd-run --unit=browser --uid=nobody --property=StandardOutput=append:/var/tmp/visits {browser}")
    masters[0].wait_until_succeeds(f"drover proxy certificates | grep 'cannot reach.*{authority.name}'", timeout=SOON)
    eventually("both instances respond", lambda: sorted({visit["said"] for visit in visits()}) == instances)

with subtest("the certificate is issued, and visitors are redirected once both edges have it"):
    write_file(authority, "/root/pebble.json", json.dumps({"pebble": PEBBLE}))
    # Without the second variable, a second order would not show as a second challenge.
    variables = "--setenv=PEBBLE_VA_NOSLEEP=1 --setenv=PEBBLE_AUTHZREUSE=0"
    authority.succeed(f"systemd-run --unit=pebble {variables} pebble -strict -config /root/pebble.json")
    root = f"curl --silent --fail --cacert /root/pebble.crt --connect-to ::127.0.0.1: https://{authority.name}:15000/roots/0"
    authority.wait_until_succeeds(f"{root} > /var/tmp/root.crt", timeout=SOON)
    drover_on(masters[0], f"proxy certificates --retry {SHOP}")
    wait_new_certificate()
    assert re.search(rf"{SHOP} +valid +in ", masters[0].succeed("drover proxy certificates"))

with subtest("the leader is lost during a challenge, and the next one continues the order"):
    # From the authority's first packet to the second edge on, the leader learns nothing more from it.
    asks = f"ip daddr {address(edges[1])} tcp dport 80 meta skuid 0 add @asked {{ ip saddr }}"
    held = f"ip saddr {address(leader())} ip daddr @asked tcp dport 14000 drop"
    filter_packets(f"""set asked {{ type ipv4_addr; flags dynamic; }}
        chain out {{ type filter hook output priority 0; {asks}; }}
        chain in {{ type filter hook input priority 0; {held}; }}""")
    route(SHOP, SECOND)
    eventually("the authority has sent its challenge", lambda: challenges(SECOND))
    assert certificate(SECOND)["state"] == "pending"
    gone = kill_leader()
    wait_for_leader(other_than=gone)
    authority.succeed("nft delete table ip test")
    wait_served(SECOND)
    assert len(challenges(SECOND)) == 1
    eventually("each order has its certificate", lambda: len(pebble_log("Added order")) == len(pebble_log("Issued certificate")))
    power_on(gone)
    wait_whole()

with subtest("a name that points elsewhere is explained, and the operator's certificate comes first"):
    for edge in edges:
        write_file(edge, "/etc/drover/certificates/own.pem", own)
    route(SHOP, WRONG, OWN)
    wait_state(WRONG, "failing")
    why = masters[0].execute("drover why /shop/web")[1]
    assert f"{WRONG} points to {address(authority)}, but the edges are at" in " ".join(why.split()), why
    assert authority.succeed(f"curl --silent --fail --header 'Host: {WRONG}' http://{edges[0].name}/") in instances
    assert len(challenges(WRONG)) == 1, "the next attempt waits"
    point(WRONG, edges[1])
    # Pebble caches the old record for 5 s, and the pause after a failure is longer than this wait.
    masters[0].wait_until_succeeds(f"drover proxy certificates --retry {WRONG} | grep -E '{WRONG} +valid'", timeout=50)
    wait_served(WRONG)
    wait_state(OWN, "supplied")
    wait_served(OWN, trust="/root/own.crt")
    assert not challenges(OWN)
    route(SHOP)

with subtest("the certificate is renewed"):
    wait_new_certificate()

with subtest("the authority is down when the next renewal is due"):
    filter_packets("chain in { type filter hook input priority 0; tcp dport 14000 reject with tcp reset; }")
    eventually("the renewal fails", lambda: "cannot reach" in (certificate(SHOP)["lastError"] or ""))
    # Newer versions of Pebble advise a time, which may be in the last sixth of the lifetime.
    assert certificate(SHOP)["state"] in ("failing", "expiring")
    assert SHOP in masters[0].execute("drover status")[1]
    authority.succeed("nft delete table ip test")
    wait_new_certificate()
    wait_state(SHOP, "valid")
    assert ids(running("/shop/web")) == instances, "a change of routes replaces no instance"

with subtest("instances are replaced behind their route"):
    ask("POST", "/v2/apps//shop/web/restart")
    instances = ids(wait_running("/shop/web", 2))
    eventually("the new instances respond", lambda: {visit["said"] for visit in visits()} >= set(instances))
    authority.succeed("systemctl stop browser")
    log.log(f"{len(visits())} requests, none lost, with {len({visit['serial'] for visit in visits()}) - 1} certificates")

with subtest("an edge boots with its certificates while no master runs"):
    for machine in [*masters, edges[1]]:
        cut_power(machine)
    power_on(edges[1])
    # The certificate may expire meanwhile.
    shown = f"curl --verbose --insecure --fail --connect-to ::{edges[1].name}: https://{SHOP}/ 2>&1"
    assert "issuer: CN=Pebble" in authority.wait_until_succeeds(shown, timeout=SOON)
