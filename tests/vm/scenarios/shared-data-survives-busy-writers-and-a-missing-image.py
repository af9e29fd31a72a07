# nodes: masters=1 agents=2 vm=false images=true restic=true alone=true long=true timeout=600
"""A shared volume is backed up while its writers come and go. Its Compose project gets new files and the same mounts, and
keeps running if the target of a move cannot get its image."""

PROJECT = f"""
services:
  web: &web
    image: {REGISTRY}/tools
    command: sleep 86400
    stop_grace_period: 1s
    volumes: ["./large:/large", "./app.db:/app.db"]
  worker: *web
"""
APPLY = "cd /root/shop && drover apply -f compose.yaml --timeout 2min"

n1.give_disk("/mnt/backups", 128)
for agent in agents:
    agent.give_disk(VOLUMES, 256)
    agent.share_disk("/mnt/backups", n1)
bring_up_with_images()
n1.succeed("mkdir -p /root/shop/large && cd /root/shop && echo one > app.db && head -c 3M /dev/urandom > large/file")
write_file(n1, "/root/shop/compose.yaml", PROJECT)
n1.succeed(APPLY)

with subtest("a file follows the project, and stays a file when the project lacks it"):
    for edit in ("echo two >", "rm"):
        n1.succeed(f"{edit} /root/shop/app.db", APPLY)
        t.assertEqual([n1.succeed(f"drover exec /shop/{app} -- cat /app.db").strip() for app in ("web", "worker")], ["two"] * 2)

with subtest("a move stops nothing until its target has the image"):
    [before] = running("/shop/web")
    n1.succeed("mv /etc/docker/registry/passwords /root && touch /etc/docker/registry/passwords")
    t.assertIn("could not start there", n1.fail("drover volumes move /shop/web:dir.large 2>&1"))
    t.assertEqual(ids(running("/shop/web")), ids([before]))
    assert not ask("GET", "/v2/apps/shop/web")["app"].get("lastTaskFailure")
    n1.succeed("mv /root/passwords /etc/docker/registry", "drover volumes move /shop/web:dir.large")
    assert wait_running("/shop/web", 1)[0]["node"] != before["node"]

with subtest("backups succeed while the runs of a job write"):
    backups("init /mnt/backups")
    n1.succeed("drover exec /shop/web -- sh -c 'cd /large && seq 5000 | xargs touch'")
    volumes = [{"name": "dir.large", "path": "large", "of": "web", "shared": True}]
    job = {"name": "tick", "group": "/shop", "cmd": "seq 20000 | while read n; do echo $n > large/tick; done", "volumes": volumes}
    write_file(n1, "/root/job.json", json.dumps({**job, "schedule": "OnCalendar=*:*:*", "cpus": 0.1, "mem": 32}))
    n1.succeed("drover apply -f /root/job.json")
    n1.wait_until_succeeds("drover exec /shop/web -- test -e /large/tick", timeout=SOON)
    for _ in range(3):
        t.assertIn("frozen for", backups("create /shop/web"))
