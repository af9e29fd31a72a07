# nodes: masters=1 agents=2 vm=false restic=true alone=true long=true timeout=600
"""Staging is made from production's file, fails a migration, and is deleted with its data, although the destination of the backups
refuses at first. Its job never runs the failed version, nothing of it remains, and nothing of production changes."""

FILE = r"""
[vars]
env = "shop"
tag = "42"

[[apps]]
id = "/${var.env}/db"
cmd = "echo ${var.env} > data/rows; exec sleep infinity"
mem = 16
settlingSeconds = 0
volumes = [{ name = "data", path = "data" }]
env = { PASSWORD = { secret = "/${var.env}/db-password" }, LICENCE = { secret = "/licence" } }

[[apps]]
id = "/${var.env}/web"
cmd = "exec sleep infinity"
mem = 16
settlingSeconds = 0
dependencies = ["db"]
env.TAG = "${var.tag}"
beforeDeploy = { cmd = 'sleep 5; test "$TAG" != 44' }
rollout = { deadline = "2min", rollback = true }

[[jobs]]
name = "${var.env}-invoices"
group = "/${var.env}"
schedule = "R//PT2S"
mem = 16
cmd = "echo version ${var.tag}"

[[notifiers]]
name = "ops"
job = "chat"
covers = ["/"]

[[jobs]]
name = "chat"
mem = 16
cmd = "env"
"""
STAGING = "-f /root/shop.toml --var env=staging"

# n3 is not part of the cluster.
server = agents.pop()
allow_mapped_volumes(megabytes=64)
bring_up_cluster()
server.install_program("rclone")
write_file(n1, "/root/shop.toml", FILE)


def serve(options=""):
    server.execute("systemctl stop rclone")
    server.succeed(f"systemd-run --collect --unit=rclone rclone serve restic /srv --addr :8000 --cache-objects=false {options}")
    server.wait_for_open_port(8000, timeout=SOON)


def drover(arguments, code=0):
    output = "".join(drover_on(n1, arguments, code))
    n1.log(f"drover {arguments}\n{output}")
    return output


def versions_run():
    return set(drover_on(n1, "logs job:staging-invoices --raw -n all")[0].splitlines())


def runs_again():
    count = ask("GET", "/drover/v1/jobs/staging-invoices")["job"]["successCount"]
    eventually("the job has run again", lambda: ask("GET", "/drover/v1/jobs/staging-invoices")["job"]["successCount"] > count + 1)


def production():
    drover("plan -f /root/shop.toml")
    secrets = [secret for secret in ask("GET", "/drover/v1/secrets")["secrets"] if secret["name"] == "/shop/db-password"]
    volumes = [volume["id"] for volume in ask("GET", "/drover/v1/volumes?app=/shop/db")["volumes"]]
    return {**invocations(running("/shop/db") + running("/shop/web")), "secrets": secrets, "volumes": volumes, "backups": generations("/shop/db")}


def stored(repository):
    return server.succeed(f"find /srv/shop/{repository} -type f \\( -path '*/snapshots/*' -o -path '*/data/*' \\)").split()


with subtest("production and staging run, each with a backup"):
    serve()
    for secret in ("/licence", "/shop/db-password", "/staging/db-password"):
        drover(f"secrets generate {secret}")
    drover("apply -f /root/shop.toml")
    t.assertIn("job staging-invoices has its new definition", drover(f"apply {STAGING}"))
    backups("init rest:http://n3:8000/shop --save-key /root/recovery.key")
    backups("create")
    eventually("no backup is in progress", lambda: all(each["step"] == "succeeded" for each in ask("GET", "/drover/v1/backups")["operations"]))
    before, repository = production(), backup_set("/staging/db")["repository"]
    assert stored(repository)

with subtest("the job never runs the version whose migration fails"):
    t.assertIn("keeps its former definition until the new version of /staging/web is up", drover(f"plan {STAGING} --var tag=44", 1))
    stays = "keeps its former definition, because /staging/web was rolled back"
    t.assertIn(f"job staging-invoices: it {stays}", drover(f"apply {STAGING} --var tag=44", 6))
    t.assertIn(stays, drover("jobs show staging-invoices"))
    assert problems("job_not_updated")
    eventually("the notice names the job", lambda: "job staging-invoices does not get its new" in drover_on(n1, "logs job:chat --raw -n all")[0])
    runs_again()
    t.assertEqual(versions_run(), {"version 42"})

with subtest("the good file ends the problems, and the job follows the next version"):
    drover(f"apply {STAGING}")
    assert not problems("rollout_failed") + problems("job_not_updated")
    t.assertIn("job staging-invoices has its new definition", drover(f"apply {STAGING} --var tag=45"))
    runs_again()
    t.assertEqual(versions_run(), {"version 42", "version 45"})

with subtest("the deletion of the group names what it leaves"):
    output = drover("groups delete /staging --yes")
    for rest in ("job staging-invoices", "volume /staging/db:data:0", "of /staging/db:0", "secret /staging/db-password"):
        t.assertIn(rest, output)
    drover(f"apply {STAGING} --var tag=45")

with subtest("without --data, the data stays and is named"):
    t.assertIn("This deletes 2 apps, 1 job", drover(f"delete {STAGING}", 2))
    drover(f"delete {STAGING} --data --dry-run")
    assert running("/staging/db")
    output = drover(f"delete {STAGING} --yes")
    for rest in ("volume /staging/db:data:0", "secret /staging/db-password", "secret /licence: /shop/db uses it", "notifier ops: other copies"):
        t.assertIn(f"stays    {rest}", output)
    assert not [task for task in ask("GET", "/drover/v1/tasks")["tasks"] if "staging" in task["id"] and task["state"] == "running"]

with subtest("an append-only destination is reported, and a repetition deletes the rest"):
    serve("--append-only")
    output = drover(f"delete {STAGING} --data --yes", 1)
    assert "not all of the data" in output and "of /staging/db:0" in output and stored(repository), output
    serve()
    drover(f"delete {STAGING} --data --yes")
    t.assertIn("Nothing to delete.", drover(f"delete {STAGING} --data"))

with subtest("nothing of staging remains, and nothing of production has changed"):
    for kind in ("apps", "jobs", "volumes", "secrets", "backups"):
        t.assertNotIn("staging", drover(f"{kind} list"))
    assert not stored(repository)
    t.assertEqual(n2.succeed(f"find {VOLUMES} -name rows -exec cat {{}} +"), "shop\n")
    unchanged(production(), before)
    backups("check /shop/db")
