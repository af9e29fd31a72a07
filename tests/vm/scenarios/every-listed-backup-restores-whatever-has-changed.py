# nodes: masters=1 agents=0 vm=false restic=true alone=true long=true timeout=900
"""Volumes are added, removed and renamed, the app is scaled and deleted, and a job changes its group. Each earlier backup restores with
one command, whose plan names the difference. Only `backups delete` removes one, and no command overwrites a recovery key."""

MOUNT = "/mnt/backups"
INIT = f"init {MOUNT} --save-key /root/recovery.key"

n1.give_disk(MOUNT, 128)
agents[:] = [n1]
start_all()
note_start()
configure(n1)
n1.succeed("drover cluster init --agent")
wait_whole()


def volumes(*names):
    """Each is `NAME` or `NAME=PATH`."""
    return [{"name": name.partition("=")[0], "path": name.rpartition("=")[2]} for name in names]


def define(*names, instances=1):
    change("/db", {"volumes": volumes(*names), "instances": instances})
    wait_running("/db", instances)


def write(volume, text):
    n1.succeed(f"echo {text} > {place_of(volume)[1]}/text")


def read(volume):
    return n1.succeed(f"find {place_of(volume)[1]} -type f -exec cat {{}} +").strip()


def restore(arguments, *plan):
    out = backups(f"restore {arguments} --yes")
    assert all(words in out for words in plan), out


with subtest("the recovery key's file is written once, and never overwritten"):
    n1.succeed("echo precious > /root/other")
    assert "overwrites no key" in backups(f"init {MOUNT} --save-key /root/other", fails=True)
    backups(f"init {MOUNT} --save-key /root/none/key", fails=True)
    assert "destination" not in ask("GET", "/drover/v1/backups")
    out = backups(INIT)
    assert "drover-recovery-key-" not in out and "every node can delete" in out, out
    key = n1.succeed("cat /root/recovery.key")
    backups(INIT)
    assert "without --save-key" in backups(f"init {MOUNT} --save-key /root/second.key", fails=True)
    backups("key --save-key /root/recovery.key", fails=True)
    n1.succeed("drover secrets generate /password")
    n1.fail("drover cluster snapshot save-key /root/recovery.key")
    n1.fail("drover cluster rotate --save-key /root/recovery.key --yes")
    assert "rotatedAt" not in ask("GET", "/drover/v1/rotation")
    assert n1.succeed("cat /root/recovery.key /root/other; ls /root/*.key") == f"{key}precious\n/root/recovery.key\n"

deploy(sleeper("/db", 2, volumes=volumes("data", "log"), backup={"check": 0}, taskKillGracePeriodSeconds=1))
wait_running("/db", 2)
for volume in ("data:0", "log:0", "data:1"):
    write(f"/db:{volume}", f"saved-{volume}")
backups("create /db")
first = max(generations("/db:0")[0], generations("/db:1")[0])

with subtest("an added volume starts empty, and an adoption brings its data back"):
    define("data", "log", "cache", instances=2)
    write("/db:data:0", "later")
    write("/db:cache:0", "later")
    restore("/db:0", "lacks the volume cache", "superseded copy")
    wait_running("/db", 2)
    assert (read("/db:data:0"), read("/db:cache:0")) == ("saved-data:0", "")
    [copy] = [each for each in ask("GET", "/drover/v1/volumes?copies=true&state=superseded")["volumes"] if ":cache:" in each["reference"]]
    shown = eventually("it is measured", lambda: json.loads(n1.succeed(f"drover volumes show {copy['reference']} -o json"))["volume"].get("writtenAt"))
    assert shown <= copy["createdAt"] and copy["version"] > backup_set("/db:0")["generations"][0]["version"], copy
    assert "stays as /db:cache:0@" in n1.succeed(f"drover volumes adopt {copy['reference']}")
    assert read("/db:cache:0") == "later"
    assert "/db:1 " in n1.succeed("drover tasks list") and n1.succeed("drover exec /db:1 -- cat data/text") == "saved-data:1\n"

with subtest("a renamed volume gets its data, and a removed one waits with it"):
    define("rows=data", instances=2)
    write("/db:log:0", "later")
    restore("/db:0", "data goes into rows", "log is restored, but stays unused")
    assert (read("/db:rows:0"), read("/db:log:0")) == ("saved-data:0", "saved-log:0")

with subtest("an instance without a backup stays, and one that was scaled away waits"):
    define("data", "log", instances=3)
    write("/db:data:2", "new")
    restore(f"/db --at {first}", "/db:2 stays as it is")
    assert [read(f"/db:data:{number}") for number in range(3)] == ["saved-data:0", "saved-data:1", "new"]
    define("data", "log")
    write("/db:data:1", "later")
    restore(f"/db --at {first}", "has no instance 1 now")
    assert read("/db:data:1") == "saved-data:1"

with subtest("a job gets the backups from its former group, also after its deletion"):
    job = {"name": "dump", "cpus": 0.01, "mem": 8, "volumes": volumes("out"), "backup": {"check": 0}}
    ask("POST", "/drover/v1/apply", {"jobs": [{**job, "group": "/old", "cmd": "echo old > out/text"}]})
    n1.succeed("drover jobs run dump --wait")
    backups("create dump")
    ask("POST", "/drover/v1/apply", {"jobs": [{**job, "group": "/new", "cmd": "grep old out/text"}], "force": True})
    restore("dump", "another group")
    n1.succeed("drover jobs run dump --wait", "drover jobs delete dump --yes")
    restore("dump", "stays unused")

with subtest("a scheduled backup that is cancelled does not start again, and is no problem"):
    change("/db", {"backup": {"check": 0}, "volumes": volumes("data")})
    wait_running("/db", 1)
    slot = n1.succeed("date --utc '+%F %T'").strip()
    change("/db", {"backup": {"check": 0, "cmd": "sleep 1d", "schedule": f"OnCalendar={slot}"}})
    n1.wait_until_succeeds("pgrep -f 'sleep 1[d]'", timeout=SOON)
    saved = generations("/db:0")
    assert "the backup of /db:0 is cancelled" in backups("cancel /db")
    n1.wait_until_fails("pgrep -f 'sleep 1[d]'", timeout=SOON)
    assert generations("/db:0") == saved and not problems("backup_failed")
    # The volumes of the instances that were scaled away are due too, and may be saved now.
    assert "nothing is in progress" in backups("cancel /db:0") and backup_set("/db:0")["nextAt"] > n1.succeed("date --utc +%FT%T")
    change("/db", {"backup": {"check": 0}})
    write("/db:data:0", "later")

with subtest("a deletion removes exactly what it names, with any recovery key"):
    # The key is saved while the rotation still waits for this backup.
    change("/db", {"backup": {"check": 0, "cmd": "false"}})
    n1.succeed("systemd-run --unit=rotation drover cluster rotate --save-key /root/new.key --yes")
    n1.wait_until_succeeds("grep rotated /root/new.key", timeout=SOON)
    eventually("the masters know that", lambda: not problems("recovery_key_unsaved"))
    n1.succeed("systemctl is-active rotation")
    change("/db", {"backup": {"check": 0}})
    backups("create")
    n1.wait_until_fails("systemctl is-active rotation", timeout=SOON)
    backups("create /db")
    newest, *older = generations("/db:0")
    assert "--yes" in backups(f"delete /db:0 --at {newest}", fails=True)
    backups("delete /db:0 --at '2020-01-01 00:00' --yes", fails=True)
    backups(f"check /db:0 --at {older[-1]}")
    backups(f"delete /db:0 --at {older[-1]} --yes")
    assert generations("/db:0") == [newest, *older[:-1]]
    restore("/db:0")
    assert read("/db:data:0") == "later"
    ask("DELETE", "/v2/apps/db?force=true")
    backups("check /db:0")
    assert generations("/db:0") == [newest, *older[:-1]]
    backups("delete /db --all --yes")
    assert not ask("GET", "/drover/v1/backups?name=/db")["backups"]
    assert not n1.succeed(f"find {MOUNT}/db-*/data {MOUNT}/db-*/snapshots -type f")
    backups("check @masters")

with subtest("a check notices that backups with a former key are gone"):
    n1.succeed(f"rm -r {MOUNT}/{backup_set('dump')['repository']}")
    assert "no longer has" in backups("check dump", fails=True)
    assert not ask("GET", "/drover/v1/backups?name=dump")["backups"]

with subtest("the destination is removed, and returns with the backups of all its keys"):
    saved = generations("@masters")
    assert "--yes" in backups("remove-destination", fails=True)
    for options in ("", "--key-file /root/recovery.key"):
        backups("remove-destination --yes")
        assert "destination" not in ask("GET", "/drover/v1/backups") and "no destination" in backups("create", fails=True)
        assert "drover-recovery-key-" not in backups(f"init {MOUNT} {options}")
        assert ask("GET", "/drover/v1/backups")["destination"]["keyId"] in n1.succeed("cat /root/new.key")
        backups("create @masters")
        # The oldest is from before the rotation.
        assert {saved[0], saved[-1]} <= set(generations("@masters"))
        backups(f"check @masters --at {saved[-1]}")
