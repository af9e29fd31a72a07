"""One machine plays the internet for the others: registries, a chat, an ACME authority, and the visitors of the shop. The others find it
through /etc/hosts and trust its certificate, so that neither drover's configuration nor the example differs from a reader's."""

import json
import shlex
from pathlib import Path
from typing import Any

from lab.host import REPO
from lab.lab import NETWORK
from lab.machine import Machine

HUB, CHAT, SHOP = "registry-1.docker.io", "chat.example.org", "shop.example.org"
REGISTRY, AUTHORITY = "registry.example.org", "acme.example.org"
# The registry has port 443 of the machine's own address.
CHAT_ADDRESS = f"{NETWORK}.100"

MAKE_CERTIFICATES = f"""
cd /root && new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc"
$new -subj /CN=authority -addext keyUsage=keyCertSign -keyout authority.key -out authority.pem
$new -subj /CN=internet -keyout key.pem -out certificate.pem -CA authority.pem -CAkey authority.key \\
    -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:{HUB},DNS:{CHAT},DNS:{REGISTRY},DNS:{AUTHORITY}
"""

# As the entry point of the official image, it starts as root, creates a database with the name of the user, and asks only other machines
# for the password. It passes options on to `postgres`, and runs any other command unchanged.
START_POSTGRES = r"""#!/bin/sh -e
[ "${1:-postgres}" = postgres ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
    mkdir -p /var/run/postgresql && chown postgres "$PGDATA" /var/run/postgresql && chmod 700 "$PGDATA"
    exec setpriv --reuid postgres --regid 999 --clear-groups /start "$@"
fi
if [ ! -e "$PGDATA/PG_VERSION" ]; then
    initdb --username="$POSTGRES_USER" --auth=trust --no-locale --wal-segsize=1 --no-sync
    echo "host all all all scram-sha-256" >> "$PGDATA/pg_hba.conf"
    printf '%s\n' "alter role $POSTGRES_USER password '$POSTGRES_PASSWORD'" "create database $POSTGRES_USER" | postgres --single postgres
fi
exec "${@:-postgres}" -h '*' -c shared_buffers=8MB -c jit=off -c max_wal_size=16MB
"""

MAKE_PYTHON_IMAGE = r"""
cd /root && umoci new --image oci:python && umoci unpack --image oci:python python
for link in /bin /sbin /lib*; do mkdir -p python/rootfs/usr$link && ln -s usr$link python/rootfs$link; done
programs="/usr/bin/python3 /usr/bin/sh /usr/bin/env /usr/bin/cat"
libraries=$(ldd $programs /usr/lib/python3.*/lib-dynload/_hashlib* | grep -oP '\s\K/lib\S*' | sort -u)
cp --parents --dereference --recursive --preserve=timestamps $programs $libraries /usr/lib/python3.*/ python/rootfs
chmod 755 python/rootfs && mkdir python/rootfs/etc && echo root:x:0:0::/:/bin/sh > python/rootfs/etc/passwd
umoci repack --image oci:python python
umoci config --image oci:python --config.cmd python3 --config.env PATH=/usr/local/bin:/usr/bin
"""

# What examples/shop/Containerfile does.
MAKE_SHOP_IMAGE = """
cd /root && install -D shop/shop.py layer/usr/local/bin/shop && install -D -m 644 shop/schema.sql layer/etc/shop.sql
tar -C layer -cf layer.tar . && umoci raw add-layer --image oci:python --tag shop layer.tar
umoci config --image oci:shop --config.cmd shop --config.cmd serve
"""

PEBBLE = {
    "listenAddress": "0.0.0.0:14000",
    "managementListenAddress": "0.0.0.0:15000",
    "certificate": "/root/certificate.pem",
    "privateKey": "/root/key.pem",
    "httpPort": 80,
    "tlsPort": 443,
    "certificateValidityPeriod": 90 * 86400,
}
DIRECTORY = f"https://{AUTHORITY}:14000/dir"
# The masters' table for it.
ACME = f'[master.acme]\ncontact = "ops@example.org"\ndirectory = "{DIRECTORY}"\n'


class Internet:
    def __init__(self, machine: Machine, nodes: list[Machine], make_postgres_image: str | None) -> None:
        """`make_postgres_image`: the script of story.py. Without it, there is no registry."""
        self._machine = machine
        self._nodes = nodes
        machine.copy_from_host(str(Path(__file__).parent), "/root/programs")
        machine.succeed(MAKE_CERTIFICATES, f"ip address add {CHAT_ADDRESS}/24 dev host0")
        authority = machine.succeed("cat /root/authority.pem")
        hosts = f"{machine.address} {HUB} {AUTHORITY}\n{CHAT_ADDRESS} {CHAT}\n"
        for each in [machine, *nodes]:
            append(each, "/etc/ssl/certs/ca-certificates.crt", authority)
            append(each, "/etc/hosts", hosts)
            # Nobody plays Debian's mirrors.
            each.succeed("rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*")
        machine.succeed(f"touch /root/messages && systemd-run --working-directory=/root python3 programs/chat.py {CHAT_ADDRESS}")
        if make_postgres_image:
            self._start_registry(make_postgres_image)

    def _start_registry(self, make_postgres_image: str) -> None:
        machine = self._machine
        http = {"addr": f"{machine.address}:443", "tls": {"certificate": "/root/certificate.pem", "key": "/root/key.pem"}}
        append(machine, "/root/hub.yml", json.dumps({"version": "0.1", "storage": {"filesystem": {"rootdirectory": "/srv"}}, "http": http}))
        append(machine, "/root/start", START_POSTGRES)
        machine.succeed("systemd-run docker-registry serve /root/hub.yml", "umoci init --layout /root/oci")
        machine.succeed(make_postgres_image, MAKE_PYTHON_IMAGE)
        machine.wait_for_open_port(443, machine.address, timeout=60)
        for image, tag in [("postgres", "17"), ("python", "3-slim")]:
            machine.succeed(f"skopeo copy --quiet oci:/root/oci:{image} docker://{HUB}/library/{image}:{tag}")

    def point(self, host: str, target: Machine) -> None:
        """Sets a DNS record, on the machines that run."""
        for each in [self._machine, *self._nodes]:
            if each.is_up():
                # Not `sed -i`: sandboxes may have mounted this file.
                each.succeed(f"others=$(grep -v ' {host}$' /etc/hosts) && printf '%s\\n' \"$others\" '{target.address} {host}' > /etc/hosts")

    def push_shop(self, *tags: str) -> None:
        self.point(REGISTRY, self._machine)
        self._machine.copy_from_host(str(REPO / "examples/shop"), "/root/shop")
        self._machine.succeed(MAKE_SHOP_IMAGE, *(f"skopeo copy --quiet oci:/root/oci:shop docker://{REGISTRY}/shop:{tag}" for tag in tags))

    def start_authority(self) -> None:
        """Starts Pebble. All machines trust what it issues."""
        append(self._machine, "/root/pebble.json", json.dumps({"pebble": PEBBLE}))
        self._machine.succeed("systemd-run --unit=pebble --setenv=PEBBLE_VA_NOSLEEP=1 pebble -strict -config /root/pebble.json")
        root = self._machine.wait_until_succeeds(f"curl --silent --fail https://{AUTHORITY}:15000/roots/0", timeout=120)
        for each in [self._machine, *self._nodes]:
            append(each, "/etc/ssl/certs/ca-certificates.crt", root)

    def messages(self) -> list[str]:
        """The texts that the chat has received."""
        return [message["text"] for message in self._records("messages")]

    def start_visitors(self, scheme: str = "http", edges: list[Machine] | None = None) -> None:
        program = f"python3 programs/visitors.py {scheme} {SHOP} {' '.join(edge.address for edge in edges or self._nodes)}"
        self._machine.succeed(f"touch /root/visits && systemd-run --unit=visitors --working-directory=/root {program}")

    def stop_visitors(self) -> None:
        self._machine.succeed("systemctl stop visitors.service")

    def visits(self) -> list[dict[str, Any]]:
        """All finished requests, as visitors.py records them."""
        return self._records("visits")

    def _records(self, name: str) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self._machine.succeed(f"cat /root/{name}").splitlines() if line.endswith("}")]


def copy_shop(machine: Machine, has_reflinks: bool = False) -> None:
    """Copies examples/shop to /root/shop. For nodes without reflinks, its database has no standby, is not copied before a migration, and
    writes its backups itself, as that of the tutorial does."""
    machine.copy_from_host(str(REPO / "examples/shop"), "/root/shop")
    if has_reflinks:
        return
    text = (REPO / "examples/shop/shop.toml").read_text()
    for old, new in [
        ('standby = { every = "1min", failover = "2min" }', 'args = ["postgres", "-c", "wal_keep_size=1GB"]'),
        ('schedule = "@hourly"', 'schedule = "@hourly", cmd = "pg_basebackup -U shop -Ft -X fetch -c fast -D -"'),
        (', keepData = "3d"', ""),
    ]:
        assert text.count(old) == 1, old
        text = text.replace(old, new)
    machine.succeed(f"printf %s {shlex.quote(text)} > /root/shop/shop.toml")


def append(machine: Machine, path: str, text: str) -> None:
    machine.succeed(f"printf %s {shlex.quote(text)} >> {path}")
