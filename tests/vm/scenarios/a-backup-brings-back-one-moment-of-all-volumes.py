# nodes: masters=1 agents=2 vm=false restic=true alone=true timeout=420
"""SQLite is backed up to a directory while it writes. A restore has all transfers up to the backup, and both volumes at one moment. It can
be undone, or go to another app, and restic alone gets the data too. Only a whole archive is a backup."""

MOUNT = "/mnt/backups"
# The machine of a scenario can be very busy.
SETTINGS = {"maxFreeze": "1min"}

n1.give_disk(MOUNT, 128)
for agent in agents:
    agent.share_disk(MOUNT, n1)
bring_up_cluster()
bank = Bank("/bank", backup=SETTINGS)
dumps = {"cmd": "echo kept > data/file; exec sleep infinity", "volumes": [{"name": "data", "path": "data"}]}
deploy(sleeper("/dumps", 1, **dumps, backup={"cmd": "tar -C data -c ."}))
wait_running("/dumps", 1)


def status_line():
    [line] = [line for line in n1.execute("drover status")[1].splitlines() if line.lstrip().startswith("backups")]
    return line


def restic(name, commands):
    return restic_alone(n1, MOUNT, backup_set(name)["repository"], commands)


with subtest("without a destination, the status names the volumes and stays healthy"):
    assert "/bank" in status_line() and "/dumps" in status_line(), status_line()
    n1.succeed("drover status")

with subtest("one command protects all volumes and the masters"):
    n1.succeed(f"drover backups init {MOUNT} > /root/recovery.key")
    assert len(n1.succeed("cat /root/recovery.key").split()) == 1
    before = bank.count()
    backups("create")
    first = before, bank.count() + 1
    listed = json.loads(n1.succeed("drover backups list -o json"))["backups"]
    t.assertEqual({each["name"]: each["state"] for each in listed}, dict.fromkeys(["/bank:0", "/dumps:0", "@masters"], "saved"))
    assert MOUNT in status_line() and "/bank" not in status_line(), status_line()

with subtest("restic alone gets the data"):
    [complete] = json.loads(restic("/bank", "restic snapshots --json --tag complete"))
    [snapshot] = [tag.removeprefix("snapshot=") for tag in complete["tags"] if tag.startswith("snapshot=")]
    restic("/bank", f"restic dump {snapshot} /data | tar -xO > data.tar && mkdir data && tar -C data -xf data.tar")
    count = n1.succeed("""python3 -c 'import sqlite3; print(*sqlite3.connect("/root/data/bank.db").execute("SELECT count(*) FROM transfers").fetchone())'""")
    assert first[0] <= int(count) <= first[1], (first, count)

with subtest("a restore brings back one moment, and an adoption undoes it"):
    [first_at] = generations("/bank")
    bank.wait_writing()
    second = bank.back_up()
    latest = bank.count()
    assert "--yes" in backups("restore /bank", fails=True)
    backups(f"restore /bank --at {first_at} --yes")
    bank.started_with(*first)
    copies = ask("GET", "/drover/v1/volumes?copies=true&app=/bank&state=superseded")["volumes"]
    assert len(copies) == 2, copies
    for copy in copies:
        n1.succeed(f"drover volumes adopt {copy['reference']}")
    eventually("it has its latest transfers", lambda: bank.found()["transfers"] >= latest)

with subtest("another app gets a copy, and the original keeps running"):
    tasks = ids(wait_running("/bank", 1))
    staging = Bank("/staging", backup=False)
    backups("restore /bank --into /staging --yes")
    staging.started_with(*second, of=bank)
    assert ids(running("/bank")) == tasks and backup_set("/staging")["state"] == "off"

with subtest("a command that fails, or prints a truncated archive, one of another directory or none, makes no backup"):
    saved, tasks = generations("/dumps"), ids(running("/dumps"))
    machine, directory = place_of("/dumps:data")
    machine.succeed(f"echo newer > {directory}/newer")
    for cmd, reason in [
        ("tar -C data -c .; echo no luck >&2; exit 3", "no luck"),
        ("tar -C data -c . | head -c 1536", "archive"),
        ("tar -c data/", "none of the names"),
        ("seq 2000", "archive"),
    ]:
        change("/dumps", {"backup": {"cmd": cmd}})
        message = backups("create /dumps", fails=True)
        assert reason in message, message
    assert (generations("/dumps"), ids(running("/dumps"))) == (saved, tasks)
    eventually("it is a problem", lambda: "/dumps" in problems("backup_failed")[0])
    backups("restore /dumps --yes")
    machine, directory = place_of("/dumps:data")
    assert machine.succeed(f"ls {directory}") == "file\n"

with subtest("old backups expire when a new one has succeeded"):
    change("/bank", {"backup": {**SETTINGS, "keep": {"within": "0s", "daily": 1, "monthly": 0}}})
    former = generations("/bank")
    bank.back_up()
    [kept] = generations("/bank")
    assert len(former) == 2 and kept not in former, (former, kept)
    assert len(json.loads(restic("/bank", "restic snapshots --no-lock --json --tag complete"))) == 1
    backups("check /bank")
