# nodes: masters=1 agents=2 vm=false images=true long=true
"""nginx looks `api` up once, and keeps serving while that app is updated, moved, scaled and created again. While the database of staging
is down, its name leads neither to that of production nor to a machine."""

master, (left, right) = masters[0], agents

NGINX_SETTINGS = """
daemon off;
pid /tmp/nginx.pid;
events {}
http {
    access_log off;
    server { listen 80; location / { proxy_pass http://api:8000; } }
}
"""

MAKE_IMAGE = """
cd /root && umoci new --image oci:nginx && umoci unpack --image oci:nginx nginx
for link in /bin /sbin /lib*; do mkdir -p nginx/rootfs/usr$link && ln -s usr$link nginx/rootfs$link; done
chmod 755 nginx/rootfs && install -d -m 1777 nginx/rootfs/tmp nginx/rootfs/var/lib/nginx
cp --parents --dereference /usr/sbin/nginx $(ldd /usr/sbin/nginx | grep -o '/lib[^ ]*') nginx/rootfs
install -D nginx.conf nginx/rootfs/etc/nginx/nginx.conf && umoci repack --image oci:nginx nginx
umoci config --image oci:nginx --config.user 4711:4711
"""

# The node's name server. It has an address of each kind for every name.
NAME_SERVER = """
import socket
server = socket.socket(type=socket.SOCK_DGRAM)
server.bind(("127.0.0.9", 53))
while True:
    query, client = server.recvfrom(512)
    question = query[12 : query.index(0, 12) + 5]
    address = bytes([127, 0, 0, 9] if question[-3] == 1 else [0] * 15 + [1])
    record = bytes([192, 12]) + question[-4:] + bytes([0] * 5 + [len(address)]) + address
    server.sendto(query[:2] + bytes([129, 128, 0, 1, 0, 1, 0, 0, 0, 0]) + question + record, client)
"""


def app(name: str, node: str, lines: str) -> str:
    common = "cpus = 0.1\nmem = 32\nsettlingSeconds = 0\ntaskKillGracePeriodSeconds = 0\nportDefinitions = []"
    return f'[[apps]]\nid = "{name}"\nconstraints = [["hostname", "IS", "{node}"]]\n{common}\n{lines}\n'


def server(name: str, node: str, text: str, more: str = "") -> str:
    """It checks itself by the name of its app."""
    check = f'{{ protocol = "COMMAND", command = {{ value = "wget -qO- {name.rpartition("/")[2]}:8000" }}, intervalSeconds = 2 }}'
    cmd = f"cd /srv && echo {text} > index.html && exec httpd -f -p 8000"
    return app(name, node, f'image = "{REGISTRY}/tools"\nuser = "web"\ncmd = "{cmd}"\nhealthChecks = [{check}]\n{more}')


def visitor(name: str, network: str, url: str) -> str:
    cmd = f"while sleep 0.1; do echo got $(curl --silent --fail --max-time 10 {url} || echo error $?); done"
    return app(name, left.name, f'network = "{network}"\ncmd = "{cmd}"')


def results(name: str) -> list[str]:
    return [line.removeprefix("got ") for line in app_journal(name) if line.startswith("got ")]


def gets(name: str, result: str) -> None:
    before = len(results(name))
    eventually(f"{name} gets {result}", lambda: results(name)[before:][-3:] == [result] * 3)


bring_up_with_images()
write_file(master, "/root/nginx.conf", NGINX_SETTINGS)
master.succeed(MAKE_IMAGE)
push("nginx", "nginx")

with subtest("nginx starts while its upstream is stopped"):
    nginx = f'image = "{REGISTRY}/nginx"\nargs = ["/usr/sbin/nginx", "-e", "stderr"]\nhealthChecks = [{{ protocol = "TCP", port = 80 }}]'
    apply_file(server("/shop/api", left.name, "first", "instances = 0") + app("/shop/front", left.name, nginx), "--timeout 1min")
    front = ids(running("/shop/front"))
    apply_file(server("/shop/api", left.name, "first", "instances = 1") + visitor("/shop/visitor", "host", "front"))
    gets("/shop/visitor", "first")

with subtest("no request fails through an update, a move and more instances"):
    for machine, text, count in [(left, "updated", 1), (right, "moved", 1), (right, "two", 2), (left, "back", 2)]:
        apply_file(server("/shop/api", machine.name, text, f"instances = {count}"))
        gets("/shop/visitor", text)
    seen = results("/shop/visitor")
    assert set(seen[seen.index("first") :]) == {"first", "updated", "moved", "two", "back"}, seen

with subtest("the name of several instances lists them, unless the app has stableAddress"):
    [task], instances = running("/shop/visitor"), ids(running("/shop/api"))
    assert len(inside(task, "dig +short +search api")[1].split()) == 2
    apply_file(server("/shop/api", left.name, "back", "instances = 2\nstableAddress = true"))
    eventually("it has one address", lambda: inside(task, "dig +short +search api")[1].startswith("10.223."))
    assert ids(running("/shop/api")) == instances

with subtest("an app that is created again has its address again"):
    ask("DELETE", "/v2/apps/shop/api")
    eventually("its name is gone", lambda: "NXDOMAIN" in inside(task, "dig api.shop.drover.internal")[1])
    apply_file(server("/shop/api", right.name, "again"))
    gets("/shop/visitor", "again")
    assert ids(running("/shop/front")) == front
    empty_cluster()

with subtest("staging is refused while its database is down, in each network"):
    write_file(left, "/root/names.py", NAME_SERVER)
    left.succeed("systemd-run python3 /root/names.py", "rm -f /etc/resolv.conf")
    write_file(left, "/etc/resolv.conf", "nameserver 127.0.0.9\nsearch corp.example\n")
    clients = {f"/shop/staging/{network}": network for network in ("cluster", "host")}
    apply_file(server("/shop/db", right.name, "production") + server("/shop/staging/db", right.name, "staging"))
    apply_file("".join(visitor(name, network, "db:8000") for name, network in clients.items()))
    for more, result in [("", "staging"), ("instances = 0", "error 7"), ('instances = 0\nnetwork = "host"', "error 7")]:
        apply_file(server("/shop/staging/db", right.name, "staging", more))
        for name in clients:
            gets(name, result)
            assert "production" not in results(name)

with subtest("a stopped app hides the machine of its name, for both kinds of address"):
    [task] = running("/shop/staging/cluster")
    lookups = ["getent hosts", "getent ahosts", "getent ahostsv4"]
    assert all("cache.corp.example" in inside(task, f"{lookup} cache")[1] for lookup in lookups)
    apply_file(app("/shop/cache", left.name, 'cmd = "true"\ninstances = 0'))
    eventually("the app has the name", lambda: all("cache.shop.drover.internal" in inside(task, f"{lookup} cache")[1].split() for lookup in lookups))
    found = [line for lookup in lookups for line in inside(task, f"{lookup} cache")[1].splitlines()]
    assert all(line.startswith("10.223.") for line in found), found
    assert inside(task, "curl --silent --max-time 10 cache:8000")[0] == 7
    assert all("db.staging.shop.drover.internal" in inside(task, f"{lookup} db")[1].split() for lookup in lookups)
