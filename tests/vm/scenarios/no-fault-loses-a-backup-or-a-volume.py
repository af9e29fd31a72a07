# nodes: masters=3 agents=2 vm=false restic=true alone=true long=true timeout=1800
"""The destination is restic's REST protocol, served by rclone. It stalls, is gone, changes its password, damages a pack, and only accepts
new files. The power fails, the leader changes and an operator cancels during a backup, a prune and a restore. A restore continues with the next
leader. Otherwise the command fails with the reason, the task writes on, and neither its volumes nor an earlier backup is lost. No task sees the credentials."""

# It forwards requests to rclone, and holds those whose method and path match the expression in /root/hold. It is also a webhook.
GATE = """
import http.client, http.server, pathlib, re, time
hold = pathlib.Path("/root/hold")

class Gate(http.server.BaseHTTPRequestHandler):
    def forward(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path == "/notices":
            with open("/root/notices", "ab") as notices:
                notices.write(body + b"\\n")
            self.send_response(204)
            return self.end_headers()
        while (pattern := hold.read_text()) and re.match(pattern, f"{self.command} {self.path}"):
            pathlib.Path("/root/held").touch()
            time.sleep(0.1)
        rclone = http.client.HTTPConnection("127.0.0.1", 8001)
        rclone.request(self.command, self.path, body, dict(self.headers))
        response = rclone.getresponse()
        self.send_response_only(response.status)
        for name, value in response.getheaders():
            if name != "Transfer-Encoding":
                self.send_header(name, value)
        self.end_headers()
        self.wfile.write(response.read())
    do_GET = do_HEAD = do_POST = do_DELETE = forward

http.server.ThreadingHTTPServer(("", 8000), Gate).serve_forever()
"""
SETTINGS = {"maxFreeze": "1min", "check": 0}
ONLY_THE_NEWEST = {**SETTINGS, "keep": {"within": "0s", "daily": 1, "monthly": 0}}

# n5 is not part of the cluster.
node, server = agents[0], agents.pop()
bring_up_cluster()
server.install_program("rclone")
write_file(server, "/root/gate.py", GATE)
server.succeed("touch /root/hold /root/notices", "systemd-run --unit=gate python3 /root/gate.py")
ask("POST", "/drover/v1/apply", {"notifiers": [{"name": "ops", "webhook": "http://n5:8000/notices", "covers": ["/"]}]})
bank = Bank("/bank", 4, backup=SETTINGS)


def serve(password, options=""):
    server.execute("systemctl stop rclone")
    rclone = f"rclone serve restic /srv --addr 127.0.0.1:8001 --cache-objects=false --user shop --pass {password} {options}"
    server.succeed(f"systemd-run --collect --unit=rclone {rclone}")
    server.wait_for_open_port(8001, timeout=SOON)


def address(password):
    return f"rest:http://shop:{password}@n5:8000/shop"


def start_held(arguments, request):
    """Starts `drover backups` on a follower, and waits until the destination holds such a request for the bank."""
    global client
    client = [master for master in masters if master is not leader()][0]
    write_file(server, "/root/hold", request.replace(" ", f" /shop/{backup_set('/bank')['repository']}/"))
    server.succeed("rm -f /root/held")
    command = f"drover backups {arguments} > /root/output 2>&1; echo $? > /root/status"
    client.succeed(f"rm -f /root/status; systemd-run --collect sh -c {shlex.quote(command).replace('$', '$$')}")
    server.wait_for_file("/root/held", timeout=SOON)


def release():
    server.succeed(": > /root/hold")


def outcome():
    """Whether that command has succeeded."""
    code = client.wait_until_succeeds("grep . /root/status", timeout=SOON)
    log.log(client.succeed("tail -n 2 /root/output").strip())
    return code == "0\n"


def change_leader():
    old = leader()
    old.succeed("systemctl kill --signal=KILL droverd-master", "systemctl stop droverd-master")
    wait_led_by_other(old)
    old.succeed("systemctl start droverd-master")
    wait_whole()


def cycle_power():
    cut_power(node)
    wait_node(node, "unreachable")
    power_on(node)
    wait_whole()


def is_idle():
    """Whether no operation is in progress, and nothing of one is left on the node."""
    assert {each["step"] for each in ask("GET", "/drover/v1/backups")["operations"]} <= {"succeeded", "failed"}
    assert not node.succeed("systemctl list-units --plain --no-legend 'droverd-restic-*' 'droverd-transfer-*'")
    directories = node.succeed(f"find {VOLUMES} -mindepth 1 -maxdepth 1 -type d").split()
    known = [f"{VOLUMES}/{each['directory']}" for each in ask("GET", "/drover/v1/volumes?copies=true")["volumes"]]
    assert sorted(directories) == sorted(known), (directories, known)
    return True


def restores(least, most=None):
    """Requires that the newest backup has so many transfers. Without `most`, it may be a repetition of one that has failed."""
    eventually("nothing is in progress", is_idle)
    most = most or bank.count() + 1
    bank.wait_writing()
    backups("restore /bank --yes")
    bank.started_with(least, most)


def fails_for(*reasons):
    """Requires that a backup fails with one of these words, and changes nothing."""
    saved, tasks = generations("/bank"), ids(running("/bank"))
    message = backups("create /bank", fails=True)
    log.log(message.splitlines()[-1])
    assert any(reason in message for reason in reasons) and "s3cret" not in message, message
    bank.wait_writing()
    assert (generations("/bank"), ids(running("/bank"))) == (saved, tasks)


with subtest("a wrong password is rejected, and the right one is never shown"):
    serve("s3cret")
    assert "401" in backups(f"init {address('wrong')}", fails=True)
    assert "every node can delete" in backups(f"init {address('s3cret')} --save-key /root/recovery.key")
    backups("create")
    assert "s3cret" not in backups("list -o json") + backups("list -o wide") + n1.execute("drover status")[1]

with subtest("the task writes while the destination stalls, and no task sees the credentials"):
    before = bank.count()
    start_held("create /bank", "POST data")
    bank.wait_writing()
    # The brackets keep the search from finding its own command line.
    search = "cat /proc/[0-9]*/environ /proc/[0-9]*/cmdline | grep -a 's3[c]ret\\|RESTIC_[P]ASS'; grep -rls 's3[c]ret' /run /etc /var/lib/droverd"
    assert not n1.succeed(f"drover exec /bank -- sh -c {shlex.quote(f'({search}) 2> /dev/null; true')}")
    node.fail("systemctl show 'droverd-*' | grep s3cret", "journalctl --output=verbose | grep s3cret")
    release()
    assert outcome()
    restores(before)

with subtest("a destination that is gone is a problem and a notice, until a backup succeeds"):
    server.succeed("systemctl stop rclone", "nft 'add table inet gone; add chain inet gone in { type filter hook input priority 0; }'")
    server.succeed(f"nft add rule inet gone in ip saddr {node.address} tcp dport 8000 reject with tcp reset")
    fails_for("refused")
    eventually("it is a problem", lambda: "/bank" in problems("backup_failed")[0])
    server.wait_until_succeeds("grep /bank /root/notices | grep -i backup", timeout=SOON)
    saved = generations("/bank")
    serve("s3cret")
    server.succeed("nft delete table inet gone")
    eventually("it is repeated", lambda: generations("/bank") != saved and not problems("backup_failed"))

with subtest("a new password needs a further `init`, which keeps the key"):
    serve("new-s3cret")
    fails_for("401")
    assert not n1.succeed(f"drover backups init {address('new-s3cret')}")
    backups("create /bank")

for name, fault in [("the leader changes", change_leader), ("the power fails", cycle_power), ("it is cancelled", lambda: backups("cancel /bank"))]:
    with subtest(f"{name} during a backup"):
        change("/bank", {"backup": SETTINGS})
        least, _ = bank.back_up()
        saved = generations("/bank")
        start_held("create /bank", "POST data")
        count = bank.count()
        fault()
        assert not outcome()
        assert generations("/bank") == saved
        release()
        bank.wait_writing()
        assert bank.count() > count
        restores(least)

    with subtest(f"{name} during a restore"):
        moment = bank.back_up()
        count = bank.count()
        start_held("restore /bank --yes", "GET data")
        tasks = ids(running("/bank"))
        fault()
        if fault is change_leader:
            release()
            assert outcome()
            bank.started_with(*moment)
        else:
            assert not outcome()
            release()
            bank.wait_writing()
            assert bank.count() > count and (fault is cycle_power or ids(running("/bank")) == tasks)
        restores(*moment)

    with subtest(f"{name} during a prune"):
        change("/bank", {"backup": ONLY_THE_NEWEST})
        before = bank.count()
        start_held("create /bank", "DELETE (data|index)")
        fault()
        outcome()
        release()
        restores(before)
        bank.back_up()
        assert len(generations("/bank")) == 1 and "pruneError" not in backup_set("/bank"), backup_set("/bank")

with subtest("a destination that only accepts new files keeps all backups, and restores them"):
    serve("new-s3cret", "--append-only")
    # Only other settings cause the test.
    n1.succeed("echo RESTIC_COMPRESSION=auto > /root/rest.env")
    assert "does not let nodes delete" in backups(f"init {address('new-s3cret')} --env-file /root/rest.env")
    assert server.succeed("find /srv -type d -name '*test*' -printf '%f '").split() == ["deletion-test"]
    files = set(server.succeed("find /srv -type f ! -path '*/locks/*'").split())
    moment = bank.back_up()
    assert backup_set("/bank")["pruneError"] and "not removed" in backups("list")
    assert files < set(server.succeed("find /srv -type f").split())
    restores(*moment)

with subtest("a check finds a damaged pack, and a restore of it leaves the volumes"):
    backups("check /bank")
    # All large ones: the largest can belong to the older backup alone, which this destination has kept.
    packs = f"find /srv/shop/{backup_set('/bank')['repository']}/data -type f -size +1M"
    log.log(server.succeed(f"{packs} -printf '%s bytes\\n' -exec dd if=/dev/zero of={{}} bs=1K seek=64 count=960 conv=notrunc ';'"))
    log.log(backups("check /bank", fails=True).splitlines()[-1])
    eventually("it is a problem", lambda: "/bank" in problems("backup_failed")[0])
    tasks = ids(running("/bank"))
    backups("restore /bank --yes", fails=True)
    assert ids(running("/bank")) == tasks
    eventually("nothing is left", is_idle)
