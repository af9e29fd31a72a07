# nodes: masters=1 agents=1 vm=false restic=true images=true alone=true long=true timeout=420
"""Services of Compose write a path of their node, which no backup has. Each command about backups says so, and the empty volume that keeps
them on one node does not pass for their data."""

MOUNT = "/mnt/backups"
SERVICE = {"image": f"{REGISTRY}/tools", "command": ["sleep", "1d"], "volumes": ["/srv/photos:/photos"]}
SERVICES = {"web": SERVICE, "worker": SERVICE, "album": {**SERVICE, "volumes": ["/srv/album:/album", "data:/data"]}}

AGENT_SETTINGS = AGENT_SETTINGS.replace("[tasks]\n", '[tasks]\nwritable_volumes."/photos" = ["/srv/photos", "/srv/album"]\n')
n2.give_disk(MOUNT, 64)
n2.give_disk(VOLUMES, 64)
bring_up_with_images()
n2.succeed("mkdir /srv/photos /srv/album")

with subtest("apply and init name the paths"):
    write_file(n1, "/root/compose.yaml", json.dumps({"name": "photos", "services": SERVICES, "volumes": {"data": None}}))
    out = n1.succeed("drover apply -f /root/compose.yaml 2>&1")
    assert out.count("on its node is not backed up") == 3, out
    assert "/photos/web: what it writes to /srv/photos" in backups(f"init {MOUNT} --save-key /root/recovery.key")

with subtest("only the volume with data is saved"):
    assert [each["name"] for each in ask("GET", "/drover/v1/volumes?app=/photos/web")["volumes"]] == ["at.srv-photos"]
    out = backups("create")
    assert "/photos/web:0 is saved" not in out and "/srv/album is a path of the node, and not backed up" in out, out
    assert "paths of the node are not backed up" in backups("create /photos/web", fails=True)
    assert [backup_set(f"/photos/{name}")["state"] for name in SERVICES] == ["unsaved", "unsaved", "partial"]

with subtest("the list, the status, a check and a restore name them too"):
    assert "/photos/worker: what it writes to /srv/photos" in backups("list")
    assert "not backed up: /srv/album of /photos/album" in n1.execute("drover status")[1]
    for command in ("check /photos/album", "restore /photos/album --dry-run"):
        assert "/srv/album is a path of the node" in backups(command)
