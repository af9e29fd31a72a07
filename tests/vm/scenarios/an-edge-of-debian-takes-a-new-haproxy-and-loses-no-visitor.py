# nodes: masters=1 agents=0 vm=false bare=true alone=true systemd=each
"""The commands of docs/guide/traffic.md, used unchanged, make a machine with Debian's packages an edge. Upgrades of HAProxy and of drover lose no
request. When drover is removed, its HAProxy stops."""

import re

HOST = "shop.example.org"
HAPROXY = "droverd-haproxy.service"

start_all()
n1.succeed("apt install --yes /root/drover_*.deb", "drover cluster init --agent")
# The machines of the lab do not install documentation.
page = n1.succeed("dpkg-deb --fsys-tarfile /root/drover_*.deb | tar --extract --to-stdout ./usr/share/doc/drover/guide/traffic.md.gz | zcat")
become_edge, link_certificate, *_ = re.findall(r"^```sh\n((?s:.*?))^```$", page, re.MULTILINE)
examples = re.findall(r"^```toml\n(\[\[apps\]\](?s:.*?))^```$", page, re.MULTILINE)
example = next(one for one in examples if "cmd =" in one and HOST in one)


def visit(scheme):
    port = {"http": 80, "https": 443}[scheme]
    return f"curl --silent --show-error --fail --insecure --resolve {HOST}:{port}:127.0.0.1 {scheme}://{HOST}/"


def processes():
    """The main process of HAProxy, and its worker processes."""
    first = n1.get_unit_property(HAPROXY, "MainPID")
    return first, set(n1.succeed(f"pgrep --parent {first}").split())


with subtest("the commands in the document make an edge, and its example app is available there"):
    n1.succeed(become_edge)
    write_file(n1, "/root/shop.toml", example)
    n1.succeed("drover apply -f /root/shop.toml")
    n1.wait_until_succeeds(visit("http"), timeout=SOON)
    n1.fail("curl --silent --fail http://127.0.0.1/")

with subtest("a certificate that is added later is used immediately"):
    n1.fail(visit("https"))
    live = f"/etc/letsencrypt/live/{HOST}"
    n1.succeed(
        f"mkdir -p {live} && chmod 700 /etc/letsencrypt/live",
        f"openssl req -x509 -newkey rsa:2048 -nodes -days 1 -subj /CN={HOST} -keyout {live}/privkey.pem -out {live}/fullchain.pem",
        link_certificate,
    )
    n1.wait_until_succeeds(visit("https"), timeout=SOON)

with subtest("neither an upgrade of HAProxy nor one of drover loses a request"):
    n1.succeed(f"systemd-run --unit=visitors sh -c 'while :; do {visit('http')} > /dev/null || echo lost; done'")
    first, serving = processes()
    # dpkg does this when it replaces the file.
    n1.succeed("dpkg-trigger --by-package=haproxy /usr/sbin/haproxy", "dpkg --triggers-only --pending")
    eventually("new worker processes have replaced the old ones", lambda: not serving & processes()[1])
    n1.succeed("apt install --yes --reinstall /root/drover_*.deb")
    n1.succeed(visit("https"))
    assert processes()[0] == first, "HAProxy was restarted"
    n1.succeed("systemctl stop visitors")
    lost = n1.succeed("journalctl --quiet --output=cat --unit=visitors _TRANSPORT=stdout")
    assert not lost, lost

with subtest("it stops when drover is removed"):
    n1.succeed("apt remove --yes drover")
    n1.wait_for_closed_port(80, timeout=SOON)
    n1.fail(f"systemctl is-active {HAPROXY}")
