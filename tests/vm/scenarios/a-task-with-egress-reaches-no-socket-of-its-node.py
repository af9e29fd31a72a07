# nodes: masters=1 agents=1 vm=false systemd=each
"""A task with `egress` and without an image cannot use the Unix sockets of its node's services, also those that start after it. It keeps its
names, its files, its volumes, its user and its journal."""

(master,), (node,) = masters, agents
SOCKETS = ["/run/early/socket", "/run/late/socket", "/var/run/plain.sock", "/run/nscd/other"]

SERVER = """import os, socket, sys, time
os.umask(0)
listening = []
for path in sys.argv[1:]:
    os.makedirs(os.path.dirname(path), exist_ok=True)
    listening.append(socket.socket(socket.AF_UNIX))
    listening[-1].bind(path)
    listening[-1].listen()
time.sleep(3600)
"""

# It prints the sockets that accept a connection.
CLIENT = """import socket, sys
print(*(path for path in sys.argv[1:] if socket.socket(socket.AF_UNIX).connect_ex(path) == 0))
"""


def serve(unit, *paths):
    node.succeed(f"systemd-run --unit={unit} $(command -v python3) /root/server.py {' '.join(paths)}")
    node.wait_until_succeeds(f"test -S {paths[-1]}", timeout=SOON)


def run_in(name, command):
    return master.succeed(f"drover exec {name} -- /bin/sh -c {shlex.quote(command)} < /dev/null").strip()


def reached(name):
    paths = SOCKETS + [f"/run/drover-files/node{path}" for path in SOCKETS]
    return [path for path in run_in(name, f"python3 -c {shlex.quote(CLIENT)} {' '.join(paths)}").split() if path in SOCKETS or name != "/open"]


def app(name, **more):
    return sleeper(name, 1, network="cluster", mem=64, constraints=[["hostname", "IS", node.name]], **more)


bring_up_cluster()
write_file(node, "/root/server.py", SERVER)
serve("early", SOCKETS[0], *SOCKETS[2:])
# As sops-nix and resolvconf have them.
node.succeed("mkdir -p /run/secrets.d/1 /run/resolvconf", "echo word > /run/secrets.d/1/key", "ln -s /run/secrets.d/1 /run/secrets")
node.succeed("touch /run/resolvconf/resolv.conf", "ln -sf /run/resolvconf/resolv.conf /etc/resolv.conf")
apps = [
    app("/open"),
    app("/web", egress=["internet"]),
    app("/closed", egress=[], volumes=[{"name": "data", "path": "/var/lib/mysql"}], unit={"ReadOnlyPaths": "/run /run/early"}),
    app("/covered", egress=[], files=[{"path": "/run/covered.conf", "text": "setting"}]),
]
write_file(master, "/root/apps.json", json.dumps({"apps": apps}))
master.succeed("drover apply -f /root/apps.json --timeout 2min")
serve("late", SOCKETS[1])

with subtest("only a task without egress reaches the sockets, and one that may resolve all names reaches nscd"):
    t.assertEqual([reached(one["id"]) for one in apps], [SOCKETS, SOCKETS[3:], [], []])

with subtest("the tasks keep the rest of their sandbox"):
    for name in ("/web", "/closed", "/covered"):
        run_in(name, "test ! -e /run/secrets && ! touch /run/new 2>/dev/null")
        run_in(name, "getent hosts open.drover.internal && test -S /run/systemd/journal/socket")
    run_in("/closed", "touch /var/lib/mysql/mysql.sock")
    assert run_in("/covered", "cat /run/covered.conf") == "setting"

if node.execute("test -L /run/current-system")[0] == 0:
    with subtest("the garbage collector of Nix leaves them their generation of NixOS, as long as they exist"):
        ROOTS = "find /nix/var/nix/gcroots/drover -name 'system-of-*' -lname $(readlink -f /run/current-system) | wc -l"
        t.assertEqual(node.succeed(ROOTS).strip(), "3")
        master.succeed("drover apps delete /web --yes")
        node.wait_until_succeeds(f"test $({ROOTS}) = 2", timeout=SOON)
