# nodes: masters=1 agents=1 vm=false images=true nixos=true alone=true systemd=each
"""`drover exec`, `cp` and `forward` reach tasks with and without an image, as their user and with their files and network. A terminal runs
an editor, pipes carry any bytes, and nothing is left afterwards. Without the right, or on a node that forbids it, there is no shell."""

import shlex

master, node = masters[0], agents[0]
UNITS = "systemctl list-units --all --plain --no-legend 'droverd-exec-*'"
BUSYBOX = "./busybox"

# A user at a terminal. The quotes in the commands keep their echo from matching the expected output.
USER = r"""
import fcntl, os, pty, select, struct, sys, termios

app, busybox = sys.argv[1:]
seen = b""

def resize(terminal, rows, columns):
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

def enter(keys, expected):
    global seen
    os.write(terminal, keys.encode())
    while expected.encode() not in seen:
        assert select.select([terminal], [], [], 30)[0], f"no {expected!r} after {keys!r}: {seen!r}"
        try:
            seen += os.read(terminal, 65536)
        except OSError:
            sys.exit(f"closed without {expected!r} after {keys!r}: {seen!r}")
    seen = seen.split(expected.encode(), 1)[1]

pid, terminal = pty.fork()
if pid == 0:
    resize(0, 24, 80)
    os.execvpe("drover", ["drover", "exec", app], {**os.environ, "TERM": "vt100"})
enter("PS1=re''ady:; echo $TERM $(stty size < /dev/tty)\r", "vt100 24 80")
enter("", "ready:")
enter("sh -c 'trap \"stty size; exit\" WINCH; echo wai\"\"ts; while sleep 0.1; do :; done'\r", "waits")
resize(terminal, 40, 132)
enter("", "40 132")
enter("", "ready:")
enter(f"{busybox} vi note\r", "- note")
enter("ifrom the editor", "editor")
enter("\x1b", "- note")
enter(":wq\r", "ready:")
enter("sh -c 'echo sle\"\"eps; exec sleep 4711'\r", "sleeps")
enter("\x03", "ready:")
enter("echo code=$?; echo la''st; exit 7\r", "code=130")
enter("", "last")
assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == 7
"""


def run(app, script, code=0):
    return drover_on(master, f"exec {app} -- sh -c {shlex.quote(script)} < /dev/null", code)


def start(name, arguments):
    """Starts the client in the background. Its output and then its exit code are written to /root/NAME."""
    line = f"drover {arguments} < /dev/null & echo $! > /root/{name}.pid; wait $!; echo exit $?"
    master.succeed(f"sh -c {shlex.quote(line)} > /root/{name} 2>&1 &")


def wait_for(name, text):
    def has_it():
        written = master.succeed(f"cat /root/{name}")
        assert text in written, written
        return written

    return eventually(f"{name} prints {text}", has_it)


def start_sleeping(name, app):
    start(name, f"exec {app} -- sh -c 'echo started; sleep 4711; true'")
    wait_for(name, "started")


def wait_until_nothing_is_left():
    node.wait_until_succeeds(f'test -z "$({UNITS})" && ! pgrep -f "^sleep 4711"', timeout=SOON)


def restart_agent(settings):
    node.succeed(f"sed -i 's/^\\[agent\\]$/&\\n{settings}/' /etc/drover/drover.toml", "systemctl restart droverd-agent")


bring_up_with_images()
ask("PUT", "/drover/v1/secrets/shop/key", {"value": "s3cret"})
common = {
    "env": {"KEY": {"secret": "/shop/key"}},
    "files": [{"path": "/etc/shop.ini", "text": "setting\n"}],
    "taskKillGracePeriodSeconds": 1,
}
deploy(web_app("/shop/plain", 1, **common, cmd=f"cp $(command -v busybox) {BUSYBOX}; id -u > mine; exec {BUSYBOX} httpd -f -p $PORT0"))
serve = "id -u > mine; exec httpd -f -p 127.0.0.1:8000"
deploy(image_app("/shop/box", f"{REGISTRY}/web:1", **common, cmd=serve, networks=[{"mode": "container/bridge"}]))
plain, box = (wait_running(app, 1)[0] for app in ("/shop/plain", "/shop/box"))
write_file(master, "/root/user.py", USER)
master.succeed("mkdir -p /root/tree/below", "head -c 5000000 /dev/urandom > /root/tree/below/data", "ln -s below /root/tree/link")

with subtest("an input that does not block is read when it arrives"):
    client = "import os, sys; os.set_blocking(0, False); os.execvp('drover', sys.argv[1:])"
    late = "{ timeout 30 sh -c 'until grep -qs reads /root/late; do sleep 0.05; done'; echo late; }"
    master.succeed(f"{late} | python3 -c {shlex.quote(client)} drover exec /shop/plain -- sh -c 'echo reads; cat' > /root/late")
    assert master.succeed("cat /root/late") == "reads\nlate\n"

for app, port, busybox in (("/shop/plain", plain["ports"][0], BUSYBOX), ("/shop/box", 8000, "busybox")):
    with subtest(f"a command in {app} has the task's user, secrets and files, and its exit code and streams arrive"):
        out = run(app, 'test "$(cat mine)" = "$(id -u)" && echo $KEY $(cat /etc/shop.ini); echo bad > /dev/stderr; exit 3', 3)
        assert out == ("s3cret setting\n", "bad\n"), out
        run(app, "kill -KILL $$", 137)
        assert "missing" in drover_on(master, f"exec {app} -- missing < /dev/null", 127)[1]
        master.succeed(f"drover exec {app} -- cat < /root/tree/below/data | cmp - /root/tree/below/data")
        assert run(app, "sleep 4711 & echo last")[0] == "last\n"

    with subtest(f"a terminal in {app} runs an editor, follows its size, and passes Ctrl-C"):
        master.succeed(f"python3 /root/user.py {app} {busybox}")
        assert run(app, "cat note")[0] == "from the editor\n"

    with subtest(f"files are copied into {app} and back, with its rights"):
        drover_on(master, f"cp /root/tree {app}:.")
        run(app, 'test "$(stat -c %u tree/link/data)" = "$(id -u)"')
        master.succeed(f"drover cp {app}:tree /root/back && diff -r --no-dereference /root/tree /root/back && rm -r /root/back")
        drover_on(master, f"cp /root/user.py {app}:/bin/user.py", 1)

    with subtest(f"a port of {app} is forwarded"):
        start("forward", f"forward {app} 0:{port}")
        address = wait_for("forward", "leads to").split()[0]
        master.succeed(f"curl --silent --fail {address}/tree/below/data | cmp - /root/tree/below/data", "kill $(cat /root/forward.pid)")
        wait_for("forward", "exit")

    with subtest(f"a command in {app} gets signals, and stops with its client"):
        start("trap", f"exec {app} -- sh -c 'trap \"exit 9\" TERM; echo started; while :; do sleep 0.1; done'")
        wait_for("trap", "started")
        master.succeed("kill $(cat /root/trap.pid)")
        wait_for("trap", "exit 9")
        start_sleeping("lost", app)
        assert "running" in node.succeed(UNITS)
        master.succeed("kill -KILL $(cat /root/lost.pid)")
        wait_until_nothing_is_left()

with subtest("a task in its node's network leads to no other port of the node"):
    start("forward", "forward /shop/plain 0:7072")
    master.fail(f"curl --silent {wait_for('forward', 'leads to').split()[0]}/metrics")
    wait_for("forward", "only its own ports")
    master.succeed("kill $(cat /root/forward.pid)")

with subtest("only a deployer of the path who has the right gets a shell"):
    grants = ["viewer", "deployer --path /blog --exec", "deployer --path /shop", "deployer --path /shop --exec"]
    for number, grant in enumerate(grants):
        master.succeed(f"drover access create user{number} --role {grant} > /root/token")
        master.execute(f"drover --api-token-file /root/token exec {plain['id']} -- touch by-{number} < /dev/null")
    assert run("/shop/plain", "ls by-*")[0] == "by-3\n"

with subtest("a command survives a reload of systemd, but not its task"):
    start_sleeping("task", plain["id"])
    node.succeed("systemctl daemon-reload")
    run("/shop/plain", "pgrep -f '^sleep 4711'")
    change("/shop/plain", {"instances": 0})
    assert "the task has terminated" in wait_for("task", "exit 255")
    wait_until_nothing_is_left()

with subtest("a command stops with its agent, and a node can forbid all"):
    start_sleeping("agent", "/shop/box")
    restart_agent("exec = false")
    wait_for("agent", "exit 255")
    wait_until_nothing_is_left()
    master.wait_until_succeeds("(drover exec /shop/box -- true < /dev/null 2>&1 || true) | grep 'exec = false'", timeout=SOON)
    assert ids(running("/shop/box")) == ids([box])
