# nodes: masters=2 agents=0 vm=false restic=true alone=true long=true timeout=900
"""A `cmd` that hangs, a volume that a backup lacks, backups that have disappeared, and a second cluster from the same backup: none of them
goes unnoticed, or gives a restore the wrong data."""

MOUNT = "/mnt/backups"
RESTORE = f"drover cluster init --agent --restore {MOUNT} --key-file /root/recovery.key"
DATA = {"name": "data", "path": "data"}

n1.give_disk(MOUNT, 128)
n2.share_disk(MOUNT, n1)
masters[:], agents[:] = [n1], [n1]
start_all()
note_start()
configure(n1)
n1.succeed("drover cluster init --agent")
wait_whole()
n1.succeed("mkdir /mnt/local")
assert "nothing is mounted" in backups("init /mnt/local", fails=True)
key = n1.succeed(f"drover backups init {MOUNT}")
for app in ("/db", "/other"):
    deploy(sleeper(app, 1, volumes=[DATA], backup={"check": 0}))
    wait_running(app, 1)


def write(machine, text):
    machine.wait_until_succeeds(f"drover exec /db -- sh -c 'echo {text} > data/who'", timeout=SOON)


def restored(options=""):
    """What a restore prints, and the text that it brings."""
    out = backups(f"restore /db --yes {options}")
    wait_running("/db", 1)
    return out, n1.succeed("drover exec /db -- cat data/who").strip()


write(n1, "original")
repository = f"{MOUNT}/{backup_set('/db')['repository']}"

with subtest("a schedule makes backups"):
    change("/db", {"backup": {"check": 0, "schedule": "OnCalendar=*:*:0/5"}})
    eventually("there are two", lambda: len(generations("/db")) >= 2)

with subtest("a command that hangs delays only its node's volumes, and ends when it is changed"):
    change("/db", {"backup": {"check": 0, "cmd": "tar -C data -c .; sleep 1d"}})
    n1.succeed("systemd-run --unit=hangs drover backups create /db")
    n1.wait_until_succeeds(f"pgrep -f 'sleep 1[d]' && ls {repository}/locks | grep .", timeout=SOON)
    backups("create @masters")
    n1.succeed("systemd-run --unit=waits --remain-after-exit drover backups create /other")
    n1.wait_until_succeeds("journalctl --unit=waits | grep 'waits for another backup or check on n1'", timeout=SOON)
    change("/db", {"backup": {"check": 0}})
    n1.wait_until_succeeds("journalctl --unit=hangs | grep 'has been changed'", timeout=SOON)
    n1.wait_until_succeeds("journalctl --unit=waits | grep 'is saved'", timeout=SOON)
    n1.wait_until_succeeds(f"! pgrep -f 'sleep 1[d]' && ! ls {repository}/locks | grep .", timeout=SOON)
    assert backup_set("/db")["state"] == "saved"

with subtest("a restore names the tasks of others that it stops"):
    deploy(sleeper("/reader", 1, volumes=[{**DATA, "of": "/db", "readOnly": True}]))
    wait_running("/reader", 1)
    assert "also stops /reader" in backups("restore /db --dry-run")
    ask("DELETE", "/v2/apps/reader?force=true")

with subtest("a backup that lacks a volume is not mixed with it"):
    change("/db", {"volumes": [DATA, {"name": "wal", "path": "wal"}]})
    wait_running("/db", 1)
    assert "at other moments" in n1.succeed("drover volumes export /db:wal 2>&1 >/dev/null")
    n1.succeed("drover exec /db -- touch wal/later")
    out, text = restored()
    assert text == "original" and "lacks the volume wal" in out and not n1.succeed("drover exec /db -- ls wal"), out
    change("/db", {"volumes": [DATA]})
    wait_running("/db", 1)

with subtest("backups that have disappeared are a problem"):
    n1.succeed(f"rm -r {repository}")
    backups("create /db")
    assert "/db" in problems("backup_disturbed")[0] and "disappeared" in backups("list")
    backups("create")
    assert not problems("backup_disturbed")

with subtest("so is a copy of the cluster that is no rehearsal, and its backups are only restored on request"):
    write_file(n2, "/root/recovery.key", key)
    assert "still has a master" in n2.fail(f"{RESTORE} 2>&1")
    n1.succeed("systemctl stop droverd-master")
    n2.succeed(RESTORE)
    seen = json.loads(n2.succeed("drover status -o json"))
    assert seen["agents"]["up"] <= 1 and not seen["tasks"]["running"] and not seen["apps"]["healthy"], "n1 has never connected"
    n1.succeed("systemctl start droverd-master")
    n2.succeed("drover backups restore --all --yes")
    removal = n2.fail("drover nodes remove n1 2>&1")
    assert "no task uses the superseded copies" in removal and "warning" not in removal, removal
    wait_whole()
    write(n2, "copy")
    n2.succeed("drover backups create /db")
    out, text = restored()
    assert text == "original" and "--of-any-cluster" in out, (out, text)
    assert restored("--of-any-cluster")[1] == "copy"
    backups("create /db")
    assert "another copy" in backup_set("/db")["warning"] and problems("backup_disturbed")

with subtest("a former recovery key does not pass for the newest"):
    # Otherwise the copy could make the newest backup, with the former key.
    n2.succeed("systemctl stop droverd-master", "rm -r /var/lib/droverd/master")
    new_key = n1.succeed("drover cluster rotate --recovery-key --yes | grep -o 'drover-recovery-key-[^ ]*'")
    assert "there are newer backups" in n2.fail(f"{RESTORE} --rehearsal 2>&1")

with subtest("a restore with the newest key shows that it was saved"):
    n2.succeed("systemctl stop droverd-agent", "rm -r /var/lib/droverd/agent")
    write_file(n2, "/root/recovery.key", new_key)
    n2.succeed(f"{RESTORE} --rehearsal")
    eventually("no key is unsaved", lambda: not json.loads(n2.succeed("drover cluster rotate --status -o json")).get("hasUnsavedKey"))

with subtest("the former key of another destination does not hinder a deletion"):
    n1.succeed(f"mkdir {MOUNT}/next")
    backups(f"init {MOUNT}/next")
    backups("create /db")
    made = generations("/db")
    backups("delete /db --all --yes")
    left = [one["at"] for found in ask("GET", "/drover/v1/backups?name=/db")["backups"] for one in found["generations"]]
    assert made and not set(made) & set(left)
