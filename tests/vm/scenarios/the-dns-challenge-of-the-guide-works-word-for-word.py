# nodes: masters=1 agents=1 vm=false alone=true long=true timeout=600
"""The commands and the settings of docs/guide/certificates.md get a wildcard certificate, with a current lego and Hetzner's API. Debian's
own lego is explained. A rate limit, which that lego would wait out, is reported immediately, and the other names of the zone go on."""

from lab.host import REPO
from tutorial.internet import AUTHORITY, MAKE_CERTIFICATES, PEBBLE
from tutorial.reader import blocks

commands, settings = blocks("certificates.md", "Wildcards and private names")
[master], [internet] = masters, agents
install_lego, write_credentials = commands.replace("YOUR_TOKEN", "right-token").splitlines()


def wait_error(host: str, text: str) -> str:
    return master.wait_until_succeeds(f"drover proxy certificates | grep -F '{host} has' | grep -F '{text}'", timeout=SOON)


def wait_served(host: str) -> None:
    internet.wait_until_succeeds(f"curl --silent --fail --cacert /root/root.crt --connect-to ::{master.name}: https://{host}/", timeout=90)


start_all()
internet.install_program("newest/lego")
internet.copy_from_host(str(REPO / "tests/vm/tutorial/zone.py"), "/root/zone.py")
internet.succeed(MAKE_CERTIFICATES.replace("subjectAltName=", "subjectAltName=DNS:github.com,DNS:api.hetzner.cloud,"))
trusted = shlex.quote(internet.succeed("cat /root/authority.pem"))
for machine in machines:
    machine.succeed(f"echo {trusted} >> /etc/ssl/certs/ca-certificates.crt", f"echo nameserver {internet.address} > /etc/resolv.conf")
    machine.succeed(f"echo {internet.address} github.com api.hetzner.cloud {AUTHORITY} >> /etc/hosts")
write_file(internet, "/root/pebble.json", json.dumps({"pebble": PEBBLE}))
internet.succeed(
    "tar -C /usr/local/bin -cf - lego | gzip -1 > /root/lego.tar.gz",
    f"systemd-run --unit=zone --working-directory=/root python3 zone.py {internet.address}",
    f"systemd-run --unit=pebble --setenv=PEBBLE_VA_NOSLEEP=1 pebble -config /root/pebble.json -dnsserver {internet.address}:53",
)
internet.wait_until_succeeds(f"curl --silent --fail https://{AUTHORITY}:15000/roots/0 > /root/root.crt", timeout=SOON)
internet.wait_until_succeeds(f"curl --silent --fail https://{AUTHORITY}/dir", timeout=SOON)
# Let's Encrypt is not asked for example.org.
settings = settings.replace("[master.acme]\n", f'[master.acme]\ndirectory = "https://{AUTHORITY}/dir"\n')
write_file(master, "/etc/drover/drover.toml", f"{config_of(master)}\n[agent]\n{settings}")
bring_up_cluster()
master.succeed("drover cluster init --agent")
make_edges([master])

with subtest("Debian's lego does not know the provider's token, and the error says what to do"):
    master.install_program("lego")
    master.succeed("mv /usr/local/bin/lego /usr/bin/lego", write_credentials)
    deploy(site("example.org", "/web", 1, labels={}, routes=[{"host": "*.example.org"}]))
    wait_error("*.example.org", "install a newer lego")

with subtest("the guide's lego gets the wildcard"):
    master.succeed(install_lego, "drover proxy certificates --retry '*.example.org'")
    wait_served("a.example.org")

with subtest("a rate limit stops lego, and holds up no other name of the zone"):
    deploy(site("limited.example.org", "/limited", 0))
    log.log(wait_error("limited.example.org", "the authority reports a rate limit"))
    master.wait_until_fails("pgrep --exact lego", timeout=SOON)
    deploy(site("example.org", "/next", 1))
    wait_served("example.org")
