# nodes: masters=1 agents=1 vm=false images=true alone=true systemd=each
"""A volume belongs to the user of its next task: a dynamic one, an account, or that of an image. Other apps of the group read it without
changing anything for its owner, and no other task can. A missing directory is never replaced by an empty one."""

import itertools

node = agents[0]
VOLUMES = f"{STATE}/volumes"
IMAGE = {"type": "MESOS", "docker": {"image": f"{REGISTRY}/tools"}}
steps = itertools.count()

# The node's root is an overlay, which has no id-mapped mounts.
node.give_disk(VOLUMES, 64)
bring_up_with_images()
node.succeed("useradd --uid 4711 rower")


def define(app, script, **more):
    """Replaces the app by one that runs the script and then waits. Returns the line that ends its output."""
    end = f"end {next(steps)}"
    cmd = f"({script}) 2>&1 | sed 's/^/{end}: /'; echo {end}; exec sleep infinity"
    ask("PUT", f"/v2/apps{app}?force=true&partialUpdate=false", sleeper(app, 1, cmd=cmd, mem=32, taskKillGracePeriodSeconds=0, **more))
    return end


def output_of(app, script, **more):
    end = define(app, script, **more)
    eventually(f"{app} has run", lambda: end in app_journal(app), timeout=60)
    return [line.removeprefix(f"{end}: ") for line in app_journal(app) if line.startswith(f"{end}: ")]


def data(path, **more):
    return [{"name": "data", "path": path, **more}]


def directory_of(app):
    return node.succeed(f"grep -l '\"{app}:data:0\"' {VOLUMES}/*.json").strip().removesuffix(".json")


def owners():
    return node.succeed(f"cd {directory_of('/shop/db')} && stat -c '%u %z' . private private/rows")


def readers_read(rows):
    before = owners()
    script = "cat /in/private/rows; touch /in/private/new"
    for app, more in [("/shop/plain", {}), ("/shop/image", {"container": IMAGE, "user": "1234"})]:
        *read, error = output_of(app, script, volumes=data("/in", of="db", readOnly=True), **more)
        assert read == rows and "Read-only file system" in error, (app, read, error)
    assert owners() == before, (owners(), before)


with subtest("a dynamic user writes it, and its checks see it"):
    check = {"protocol": "COMMAND", "command": {"value": "echo >> data/private/checked"}, "intervalSeconds": 1, "delaySeconds": 0}
    script = "mkdir -m 700 data/private && chmod 700 data && echo dynamic > data/private/rows && touch data/private/checked; id -u"
    script += "; cp /bin/sh data && data/sh -c 'echo executes'"
    uid, executes = output_of("/shop/db", script, volumes=data("data"), healthChecks=[check])
    assert executes == "executes"
    wait_running("/shop/db", 1)
    node.succeed(f"test -s {directory_of('/shop/db')}/private/checked")

with subtest("a task does not start until its new volume can be prepared"):
    write_file(node, "/run/systemd/system/droverd-prepare-.service.d/fail.conf", '[Service]\nExecStartPre=/bin/sh -c "exit 1"\n')
    node.succeed("systemctl daemon-reload")
    end = define("/late", "true", volumes=data("data"), backoffSeconds=1)
    eventually("`why` has the reason", lambda: "droverd-prepare-" in node.execute(f"drover --addr {ADDRESSES} why /late")[1])
    assert end not in app_journal("/late")
    node.succeed("rm -r /run/systemd/system/droverd-prepare-.service.d", "systemctl daemon-reload")
    eventually("it starts", lambda: end in app_journal("/late"))

with subtest("other apps of the group read it, and other tasks do not"):
    readers_read(["dynamic"])
    sandbox = f"/var/lib/drover/{running('/shop/db')[0]['id']}"
    seen = output_of("/other", f"cat {directory_of('/shop/db')}/private/rows {sandbox}/data/private/rows")
    assert len(seen) == 2 and "dynamic" not in seen, seen

with subtest("the next task has the same user, so no file changes"):
    before = owners()
    assert output_of("/shop/db", "cat /var/lib/shop/private/rows; id -u", volumes=data("/var/lib/shop")) == ["dynamic", uid]
    assert owners() == before

rows = ["dynamic"]
for row, more in [("account", {"user": "rower"}), ("image", {"container": IMAGE, "user": "web"}), ("root", {"container": IMAGE}), ("again", {})]:
    with subtest(f"it stays usable after a change of the user: {row}"):
        rows.append(row)
        assert output_of("/shop/db", f"echo {row} >> /data/private/rows; cat /data/private/rows", volumes=data("/data", size=8), **more) == rows
        if row == "image":
            readers_read(rows)

with subtest("a new volume gets the directory of the image, once"):
    script = "stat -c '%u %a' /srv /etc; head -n 1 /etc/passwd; echo changed > /etc/passwd"
    volumes = [*data("/srv"), {"name": "etc", "path": "/etc"}]
    assert output_of("/seeded", script, container=IMAGE, volumes=volumes) == ["33 755", "0 755", "root:x:0:0::/root:/bin/sh"]
    assert output_of("/seeded", "cat /etc/passwd", container=IMAGE, volumes=volumes) == ["changed"]

with subtest("its use is reported, and a missing directory fails the start"):
    directory = directory_of("/shop/db")
    volume = eventually("its use is known", lambda: (found := ask("GET", "/drover/v1/volumes/%2Fshop%2Fdb:data")["volume"])["usedBytes"] and found)
    assert volume["isSizeEnforced"] is False, volume
    node.succeed(f"mv {directory} {VOLUMES}/.away")
    end = define("/shop/db", "true", volumes=data("/data"), backoffSeconds=1)
    eventually("`why` has the reason", lambda: "is missing on the node" in node.execute(f"drover --addr {ADDRESSES} why /shop/db")[1])
    node.succeed(f"test ! -e {directory} && mv {VOLUMES}/.away {directory}")
    eventually("it starts again", lambda: end in app_journal("/shop/db"))
    assert node.succeed(f"cat {directory}/private/rows").split() == rows
