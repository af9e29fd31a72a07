# nodes: masters=2 agents=2 vm=false images=true postgres=true restic=true alone=true long=true timeout=1500
"""Two servers of PostgreSQL are backed up to SeaweedFS under pgbench, one by a snapshot and one by pg_basebackup. After a dropped table,
the loss of a node and the loss of all machines, they have all rows up to the backup, and the balances agree. Secrets, jobs and their
history return too. A rehearsal runs no schedule and writes nothing. Debian's restic and the newest one read each other's backups."""

import tomllib

from tutorial.internet import START_POSTGRES
from tutorial.reader import blocks

[RECIPE] = tomllib.loads(blocks("backups.md", "A database")[0])["apps"]
DATABASES = {"/shop/frozen": {"maxFreeze": "1min"}, "/shop/dumped": {"cmd": RECIPE["backup"]["cmd"]}}

for machine in (n2, n3, n4):
    machine.give_disk(STORE, 512)
    machine.give_disk(VOLUMES, 2048)
# n1 is not part of the cluster. It has the registry and the bucket.
n1.start()
n1.install_program("weed")
bucket = Bucket(n1)
S3 = bucket.address
start_registry(n1)
push_postgres(START_POSTGRES)
masters[:], agents[:] = [n2], [n2, n3, n4]


def unpack(machine, has_newest):
    """Starts a new machine."""
    if has_newest:
        machine.install_program("newest/restic")
    power_on(machine)
    write_file(machine, "/etc/drover/registry", "shop:secret\n")
    registry = f'[agent.images.registries."{REGISTRY}"]\ninsecure = true\ncredentials_file = "/etc/drover/registry"\n'
    write_file(machine, "/etc/drover/drover.toml", f"{config_of(machine)}\n{registry}".replace('agent_timeout = "5s"', 'agent_timeout = "15s"'))
    write_file(machine, "/root/s3.env", bucket.ENV)


def burn(*chosen):
    for machine in chosen:
        machine.replace()
        powered_off.add(machine.name)


def sql(app, statement):
    return n2.succeed(f"drover exec {app} -- psql -U shop -At -c {shlex.quote(statement)}").strip()


def transactions(app):
    return pgbench_transactions(lambda statement: sql(app, statement))


def back_up_under_load():
    """Returns the least and the most transactions of each backup. The databases have more than these afterwards."""
    for app in DATABASES:
        count = int(sql(app, "SELECT count(*) FROM pgbench_history"))
        n2.succeed(f"systemd-run --collect drover exec {app} -- pgbench -U shop --no-vacuum --client=2 --rate=30 --time=900 shop")
        eventually("pgbench writes", lambda: int(sql(app, "SELECT count(*) FROM pgbench_history")) > count + 20)
    before = {app: transactions(app) for app in DATABASES}
    backups("create")
    ranges = {app: (before[app], transactions(app)) for app in DATABASES}
    for app in DATABASES:
        eventually("pgbench writes", lambda: transactions(app) > ranges[app][1])
        sql(app, "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'pgbench'")
    return ranges


def check_rows(ranges):
    for app, (least, most) in ranges.items():
        wait_running(app, 1)
        count = transactions(app)
        log.log(f"{app}: {least} <= {count} <= {most} transactions")
        assert least <= count <= most


def password():
    return n2.succeed("drover exec /shop/frozen -- sh -c 'echo $POSTGRES_PASSWORD'")


def history():
    return ask("GET", "/drover/v1/jobs/invoices/history")["runs"]


def restore_masters(key, more=""):
    write_file(n2, "/root/recovery.key", key)
    return n2.execute(f"cd; drover cluster init --agent --restore {S3} --env-file s3.env --key-file recovery.key {more} 2>&1")


for machine in agents:
    unpack(machine, has_newest=machine is n4)
note_start()
n2.succeed("drover cluster init --agent", "drover secrets generate /shop/db-password")
join(n3, "agent")
join(n4, "agent")
wait_whole()
# Until their first start, the databases have one node each.
for (app, backup), machine in zip(DATABASES.items(), (n3, n4)):
    definition = {**RECIPE, "id": app, "image": f"{REGISTRY}/postgres", "backup": backup, "constraints": [["hostname", "IS", machine.name]]}
    ask("POST", "/drover/v1/apply", {"apps": [definition]})
for app in DATABASES:
    wait_running(app, 1)
    n2.wait_until_succeeds(f"drover exec {app} -- pgbench -U shop --initialize --quiet shop", timeout=SOON)
    change(app, {"constraints": []})
    wait_running(app, 1)
    n2.wait_until_succeeds(f"drover exec {app} -- pg_isready", timeout=SOON)
deploy(sleeper("/web", 1))
ask("POST", "/drover/v1/apply", {"jobs": [{"name": "invoices", "cmd": "echo sent", "schedule": "0 0 1 1 *", "mem": 32}]})
n2.succeed("drover jobs run invoices --wait")
secret, runs = password(), eventually("the run is in the history", history)

with subtest("wrong credentials are rejected, and the right ones give a key"):
    n2.succeed("sed s/s3-s3cret/wrong/ /root/s3.env > /root/wrong.env")
    message = backups(f"init {S3} --env-file /root/wrong.env --save-key /root/recovery.key", fails=True)
    assert "signature" in message.lower() or "denied" in message.lower(), message
    assert "destination" not in ask("GET", "/drover/v1/backups")
    backups(f"init {S3} --env-file /root/s3.env --save-key /root/recovery.key")
    key = n2.succeed("cat /root/recovery.key")

with subtest("a dropped table returns"):
    ranges = back_up_under_load()
    for app in DATABASES:
        sql(app, "DROP TABLE pgbench_accounts")
        backups(f"restore {app} --yes")
    check_rows(ranges)

with subtest("after the loss of their nodes, `why` has the command that restores the databases"):
    ranges = back_up_under_load()
    ask("POST", "/drover/v1/apply", {"jobs": [{"name": "tick", "cmd": "echo tick", "schedule": "OnCalendar=*:*:0/3", "mem": 32}]})
    burn(n3, n4)
    for app in DATABASES:
        eventually("`why` has the command", lambda: f"drover backups restore {app}" in n2.execute(f"drover why {app}")[1])
        backups(f"restore {app} --yes")
    check_rows(ranges)
    # The masters' backup is older than the last ones of the volumes.
    backups("create @masters")
    for app in DATABASES:
        sql(app, "UPDATE pgbench_history SET mtime = '2000-01-01'")
        backups(f"create {app}")

burn(n2)
unpack(n2, has_newest=False)

with subtest("another key opens nothing"):
    code, message = restore_masters(key.strip()[:-8] + key.strip()[-8:][::-1])
    assert code != 0 and "key" in message, message
    n2.fail(f"test -e {STATE}/master/pki/identity.json")

with subtest("a rehearsal has the data, runs no schedule and writes nothing"):
    before = bucket.objects()
    code, message = restore_masters(key, "--rehearsal")
    assert code == 0, message
    backups("restore --all --yes")
    check_rows(ranges)
    assert "rehearsal" in backups("create", fails=True)
    n2.succeed("drover jobs run invoices --wait")
    assert not journal(n2, "DROVER_JOB=tick")
    assert before and bucket.objects() == before, set(bucket.objects()) ^ set(before)

burn(n2)

with subtest("after the loss of all machines, two commands beside the joins bring everything back"):
    for machine in agents:
        unpack(machine, has_newest=machine is not n4)
    code, message = restore_masters(key)
    assert code == 0, message
    join(n3, "agent")
    join(n4, "agent")
    eventually("an app without volumes runs", lambda: running("/web"))
    assert not [app for app in DATABASES if app_journal(app)], "a database has started without its data"
    backups("restore --all --yes")
    check_rows(ranges)
    for app in DATABASES:
        assert sql(app, "SELECT DISTINCT mtime FROM pgbench_history") == "2000-01-01 00:00:00", "it is not the newest backup"
    assert (password(), history()) == (secret, runs)
    eventually("the schedules run", lambda: job_journal("tick"))
    wait_whole()

with subtest("the backups continue"):
    backups("create")
    backups("check")
