# nodes: masters=2 agents=0 vm=false restic=true alone=true long=true timeout=900
"""An app is saved after its dependencies, and the masters after each change. A destination
that fails is a problem without any backup, and a restore says when its data is newer than the restored definitions."""

MOUNT = "/mnt/backups"
DATA = [{"name": "data", "path": "data"}]

n1.give_disk(MOUNT, 128)
n2.share_disk(MOUNT, n1)
masters[:], agents[:] = [n1], [n1]
start_all()
note_start()
configure(n1)
n1.succeed("drover cluster init --agent")
wait_whole()


def apply(*apps):
    write_file(n1, "/root/apps.json", json.dumps({"apps": apps}))
    n1.succeed("drover apply -f /root/apps.json 2>&1")


backups(f"init {MOUNT} --save-key /root/recovery.key")

with subtest("an app is saved after its dependencies, on request and on its schedule"):
    slow = {"check": 0, "cmd": "sleep 3; tar -C data -c ."}
    apply(sleeper("/a", 1, volumes=DATA, dependencies=["/z"], backup={"check": 0}), sleeper("/z", 1, volumes=DATA, backup=slow))
    backups("create")
    assert generations("/z")[0] < generations("/a")[0]
    # On its own, the one with the older backup would be first.
    backups("create /z")
    slot = n1.succeed("date --utc --date='10 seconds' '+%F %T'").strip()
    counts = {app: len(generations(app)) for app in ("/a", "/z")}
    change("/z", {"backup": {**slow, "schedule": f"OnCalendar={slot}"}})
    change("/a", {"backup": {"check": 0, "schedule": f"OnCalendar={slot}"}})
    eventually("both are saved", lambda: all(len(generations(app)) > count for app, count in counts.items()))
    assert generations("/z")[0] < generations("/a")[0]

with subtest("a destination that fails between backups is a problem, and gets no new repository"):
    n1.succeed(f"mv {MOUNT}/masters {MOUNT}/.masters")
    eventually("it is a problem", lambda: any(f"destination of backups, {MOUNT}," in each for each in problems("backup_failed")), 120)
    backups("create @masters", fails=True)
    n1.succeed(f"test ! -e {MOUNT}/masters", f"mv {MOUNT}/.masters {MOUNT}/masters")
    backups("create @masters")
    eventually("it has ended", lambda: not problems("backup_failed"))

with subtest("after a destination was emptied, a further init lists no backup that is gone"):
    lost = generations("/z")
    n1.succeed(f"rm -r {MOUNT}/*")
    backups(f"init {MOUNT} --save-key /root/recovery.key")
    assert not set(lost) & set(generations("/z"))
    backups("create")
    assert len(json.loads(restic_alone(n1, MOUNT, backup_set("/z")["repository"], "restic snapshots --no-lock --json --tag complete"))) == len(generations("/z"))

with subtest("the masters follow a new secret within two minutes"):
    saved = generations("@masters")
    n1.succeed("echo first | drover secrets set /first")
    eventually("they are saved", lambda: generations("@masters")[0] != saved[0], 120)
    backups("create /z")
    backups("create @masters")
    last_of_z = generations("/z")[0]

with subtest("a restore says which data is newer than the restored masters"):
    moment = generations("@masters")[0]
    n1.succeed("echo second | drover secrets set /second")
    backups("create /a")
    write_file(n2, "/root/recovery.key", n1.succeed("cat /root/recovery.key"))
    n1.succeed("systemctl stop droverd-master droverd-agent")
    n2.succeed(f"drover cluster init --agent --restore {MOUNT} --key-file /root/recovery.key --at {moment}")
    assert n2.succeed("drover secrets list -o name").split() == ["/first"]
    plans = {app: n2.succeed(f"drover backups restore {app} --dry-run") for app in ("/a", "/z")}
    assert ["newer than the restored definitions" in plan for plan in plans.values()] == [True, False], plans
    # The masters list a backup of /z that is newer than this one.
    assert "dependency /z:0 is newer" in n2.succeed(f"drover backups restore /a --at {last_of_z} --dry-run")
