# nodes: masters=1 agents=1 vm=false images=true alone=true long=true
"""A volume with a mistyped path, and a copy of a file that would take the job of production, do not pass in silence."""

master = masters[0]
bring_up_with_images()
master.succeed("cd /root && umoci config --image oci:tools --tag db --config.volume /var/db")
push("db", "db")

FILE = """
[[apps]]
id = "{group}/db"
image = "{registry}/db"
cmd = "mkdir -p /var/db; echo row >> /var/db/rows; exec sleep 9999"
mem = "32M"
network = "host"
settlingSeconds = 0
taskKillGracePeriodSeconds = 0
volumes = [{{ name = "data", path = "{path}" }}]

[[jobs]]
name = "backup"
group = "{group}"
command = "true"
schedule = "@yearly"
"""
APPLY = "drover apply -f /root/shop.toml"


def write(group, path):
    write_file(master, "/root/shop.toml", FILE.format(registry=REGISTRY, group=group, path=path))


with subtest("a VOLUME of the image that no volume covers is a problem until the path is right"):
    for path, is_lost in (("/var/bd", True), ("/var/db", False)):
        write("/shop", path)
        if not is_lost:
            code, output = master.execute(f"echo n | script -qec '{APPLY}' /dev/null")
            assert code == 1 and "this deletes what /shop/db has written to /var/db" in output, output
            assert master.succeed("drover exec /shop/db -- cat /var/db/rows") == "row\n"
        for output in (master.succeed(f"{APPLY} 2>&1"), master.execute("drover status")[1]):
            assert ("/shop/db loses what it writes to /var/db" in output) == is_lost, output
    agents[0].wait_until_succeeds(f"grep row {STATE}/volumes/*/rows", timeout=SOON)
    agents[0].wait_until_succeeds("grep row /var/lib/drover/images/rescued/*/upper/var/db/rows", timeout=SOON)

with subtest("the node also keeps what a sidecar has written beside its volume"):
    sidecar = {"name": "cache", "mem": "32M", "cmd": "mkdir -p /var/db; echo key > /var/db/keys; echo written; exec sleep 9999"}
    app = {"id": "/cache", "image": f"{REGISTRY}/db", "cmd": "exec sleep 9999", "mem": "32M", "network": "host", "taskKillGracePeriodSeconds": 0}
    app |= {"volumes": [{"name": "data", "path": "/var/db"}], "sidecars": [sidecar | {"volumes": [{"name": "data", "path": "/var/bd"}]}]}
    write_file(master, "/root/cache.json", json.dumps({"apps": [app]}))
    master.succeed("drover apply -f /root/cache.json")
    master.wait_until_succeeds("drover logs /cache | grep written", timeout=SOON)
    master.succeed("drover apps stop /cache")
    agents[0].wait_until_succeeds("grep key /var/lib/drover/images/rescued/*/upper/var/db/keys", timeout=SOON)
    assert "at its start: sidecar cache: data in the image's VOLUME /var/db is lost" in master.succeed("drover why /cache")

with subtest("a run, and an instance that exits immediately, keep the notes of their start"):
    small = {"image": f"{REGISTRY}/db", "mem": "32M", "network": "host"}
    write_file(master, "/root/notes.json", json.dumps({"jobs": [small | {"name": "notes", "command": "true"}]}))
    master.succeed("drover apply -f /root/notes.json", "drover jobs run notes --wait")
    for verb in ("why", "status"):
        assert "data in the image's VOLUME /var/db is lost" in master.execute(f"drover {verb} job:notes")[1], verb
    container = {"type": "DOCKER", "docker": {"image": f"{REGISTRY}/db"}}
    ask("POST", "/v2/apps", {"id": "/rooted", "cmd": "exit 1", "user": "core", "mem": 32, "cpus": 0.1, "container": container, "restart": "never"})
    why = eventually("it has failed", lambda: ask("GET", "/drover/v1/why/apps/rooted").get("ends"))
    assert "no user `core`" in why[0]["notes"][0] and why[0]["exitCode"] == 1, why

with subtest("a copy takes no job without --force, and a terminal is asked even then"):
    write("/staging", "/var/db")
    code, output = master.execute(f"{APPLY} 2>&1")
    assert code == 2 and "/shop would lose its job backup" in output, output
    code, output = master.execute(f"echo n | script -qec '{APPLY} --force' /dev/null")
    assert code == 1 and "/shop loses its job backup to /staging" in output and "[y/N]" in output, output
    assert "/shop loses its job backup to /staging" in master.succeed(f"{APPLY} --force 2>&1")
