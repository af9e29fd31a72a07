# nodes: masters=3 agents=2 vm=false restic=true alone=true long=true timeout=1200
"""A restore of 1 GiB continues through three elections, and its node reads the backup once. The app responds until the switch, and is down for
less than 10 s. The instances of an app are switched together. A restore also survives a restart of its agent and a rotation of the keys."""

import itertools

# Prints the time and the response of each request that succeeds.
VISITOR = """
import sys, time, urllib.request
while True:
    try:
        print(time.monotonic(), urllib.request.urlopen(sys.argv[1], timeout=1).read().decode().strip(), flush=True)
    except OSError:
        pass
    time.sleep(0.05)
"""
PORT = 31999

node, server = agents[0], agents.pop()
bring_up_cluster()
server.install_program("rclone")
server.succeed("systemd-run --unit=rclone rclone serve restic /srv --addr :8000 --cache-objects=false --rc --rc-no-auth")
server.wait_for_open_port(8000, timeout=SOON)
n1.succeed(f"drover backups init rest:http://{server.name}:8000/shop --save-key /root/recovery.key")
volumes = [{"name": "data", "path": "data"}]
program = {"cmd": "cd data && exec python3 -m http.server $PORT0", "volumes": volumes, "backup": {"maxFreeze": "2min", "check": 0}}
deploy(web_app("/files", 1, **program, requirePorts=True, portDefinitions=[{"port": PORT}], constraints=[["hostname", "IS", node.name]]))
wait_running("/files", 1)


def limit_destination(rate):
    server.succeed(f"rclone rc core/bwlimit rate={rate}")


def mark(volume, text):
    machine, directory = place_of(volume)
    write_file(machine, f"{directory}/mark", text)


def mark_of(volume):
    machine, directory = place_of(volume)
    return machine.succeed(f"cat {directory}/mark").strip()


def start_restore(name):
    """Starts the client on a master, whose daemon may be killed. Returns when a node reads."""
    command = f"drover backups restore {name} --yes > /root/output 2>&1; echo $? > /root/status"
    n1.succeed(f"rm -f /root/status; systemd-run --collect sh -c {shlex.quote(command).replace('$', '$$')}")
    eventually("it is listed", lambda: last_restore()["step"] == "running" and last_restore()["name"].startswith(name))


def last_restore():
    return [each for each in ask("GET", "/drover/v1/backups")["operations"] if each["kind"] == "restore"][-1]


def wait_read(more_than):
    """Returns the number of bytes that have arrived, once they are more."""
    eventually("the restore advances", lambda: last_restore()["bytes"] > more_than)
    assert last_restore()["step"] == "running"
    return last_restore()["bytes"]


def require_success():
    assert n1.wait_until_succeeds("grep . /root/status", timeout=600) == "0\n", n1.succeed("cat /root/output")
    log.log(n1.succeed("cat /root/output"))


def readers():
    return node.succeed("systemctl list-units --plain --no-legend --state=activating 'droverd-restic-*' | cut -d' ' -f1").split()


with subtest("a restore of 1 GiB finishes through three elections, and the app is only down for the switch"):
    directory = place_of("/files:data")[1]
    node.succeed(f"head -c 1G /dev/urandom > {directory}/large", timeout=600)
    checksum = node.succeed(f"cksum < {directory}/large")
    mark("/files:data", "saved")
    backups("create /files")
    mark("/files:data", "later")
    write_file(server, "/root/visitor.py", VISITOR)
    server.succeed(f"systemd-run --unit=visitor -p StandardOutput=file:/root/visits python3 /root/visitor.py http://{node.name}:{PORT}/mark")
    server.wait_until_succeeds("grep -q later /root/visits", timeout=SOON)
    tasks = ids(running("/files"))

    limit_destination("6M")
    start_restore("/files")
    read, units = wait_read(0), set(readers())
    assert units and f"restoring on {node.name}" in n1.succeed("drover volumes list")
    assert "a restore reads the backups of /files" in n1.fail("drover backups delete /files --all --dry-run 2>&1")
    for _ in range(3):
        old = leader()
        old.succeed("systemctl kill --signal=KILL droverd-master", "systemctl stop droverd-master")
        wait_led_by_other(old)
        old.succeed("systemctl start droverd-master")
        wait_whole()
        read = wait_read(read)
        assert units & set(readers()) and ids(running("/files")) == tasks
    limit_destination("off")
    require_success()

    server.wait_until_succeeds("grep -q saved /root/visits", timeout=SOON)
    server.succeed("systemctl stop visitor")
    visits = [line.split() for line in server.succeed("cat /root/visits").splitlines()]
    pause = max(float(after[0]) - float(before[0]) for before, after in itertools.pairwise(visits))
    log.log(f"the longest pause between two responses was {pause:.1f} s")
    assert pause < 10 and [text for text, _ in itertools.groupby(text for _, text in visits)] == ["later", "saved"]
    assert node.succeed(f"cksum < {place_of('/files:data')[1]}/large") == checksum
    [copy] = [each for each in ask("GET", "/drover/v1/volumes?copies=true")["volumes"] if each["state"] == "superseded"]
    assert node.succeed(f"cat {VOLUMES}/{copy['directory']}/mark").strip() == "later"
    ask("DELETE", f"/drover/v1/volumes/{copy['id']}")

with subtest("the next leader knows the result"):
    finished = last_restore()
    old = kill_leader()
    wait_led_by_other(old)
    assert last_restore() == finished and finished["step"] == "succeeded"
    power_on(old)
    wait_whole()

with subtest("no instance gets its backup before all have theirs, through a restart of the agent and a rotation"):
    change("/files", {"backup": False})
    deploy(web_app("/pair", 2, **program, constraints=[["hostname", "IS", node.name]]))
    wait_running("/pair", 2)
    node.succeed(f"head -c 200M /dev/urandom > {place_of('/pair:data:1')[1]}/large")
    for text in ("saved", "later"):
        mark("/pair:data:0", text)
        mark("/pair:data:1", text)
        if text == "saved":
            backups("create /pair")
    tasks = ids(running("/pair"))
    limit_destination("3M")
    start_restore("/pair")
    wait_read(10 << 20)
    key = ask("GET", "/drover/v1/backups")["destination"]["keyId"]
    # The command waits for new backups, and that of the pair waits for the restore.
    n1.succeed("systemd-run --collect drover cluster rotate --recovery-key --save-key /root/second.key --yes")
    eventually("the recovery key is new", lambda: ask("GET", "/drover/v1/backups")["destination"]["keyId"] != key)
    node.succeed("systemctl restart droverd-agent")
    wait_whole()
    assert (ids(running("/pair")), mark_of("/pair:data:0")) == (tasks, "later")
    limit_destination("off")
    require_success()
    assert (mark_of("/pair:data:0"), mark_of("/pair:data:1")) == ("saved", "saved")
    assert not set(ids(wait_running("/pair", 2))) & set(tasks)
