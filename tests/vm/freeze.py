#!/usr/bin/env python3
"""Freezes a release: its real programs fill the disks of a lab, write backups, and respond to every route.

usage: tests/vm/freeze.py COMMIT

The files go to daemon/droverd/tests/released/COMMIT, where daemon/droverd/tests/daemon/released.rs and the scenarios
what-a-release-has-… find them. Add the commit to `COMMITS` in lab/releases.py, so that its upgrade is tested, too.
"""

import json
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent))

from lab import frozen, host, programs, releases, roots, session  # noqa: E402
from lab.enclosure import Enclosure  # noqa: E402
from lab.host import LabError  # noqa: E402

SYSTEMD = "257"
GRANTS = 'users = ["rower"]\nwritable_volumes."/shop" = ["/srv/shop"]\nvolumes."/" = ["/srv/tools"]'
NEVER = "R/2100-01-01T00:00:00Z/P1D"
DAY = 86400
TOOLS = {"containerPath": "/tools", "hostPath": "/srv/tools", "mode": "RO"}
ON_N2 = [["hostname", "IS", "n2"]]
ON_N3 = [["hostname", "IS", "n3"]]

# Files of each kind, for images and volumes, and a command that describes them.
FILL = "echo row > rows; head -c 300 /dev/urandom > own; chmod 600 own; ln own hard; ln -s own soft; mkdir -m 710 empty; truncate -s 1M hole"
DESCRIBE = "stat -c '%N %F %a %Y' rows own hard soft empty hole; test own -ef hard; sha256sum rows own hole"

MAKE_IMAGES = f"""
cd /root && umoci init --layout oci && umoci new --image oci:tools && umoci unpack --image oci:tools bundle && cd bundle/rootfs
chmod 755 . && mkdir bin etc srv data && install /root/serve bin
for name in sh sleep id httpd head chmod ln mkdir truncate stat sha256sum cat touch; do ln -s /tools/busybox bin/$name; done
printf 'root:x:0:0::/root:/bin/sh\\nweb:x:33:33::/srv:/bin/sh\\n' > etc/passwd && (cd srv; {FILL}) && chown -R 33:33 srv data && cd /root
umoci repack --image oci:tools bundle
umoci config --image oci:tools --tag web --config.entrypoint /bin/serve --config.cmd default --config.user web \\
    --config.workingdir /srv --config.env GREETING=hello --config.env WHO=image --config.stopsignal SIGUSR1
"""

ACME = 'acme = { contact = "ops@example.org", directory = "https://n1:14000/dir", trust = "/etc/drover/pebble.crt" }\n'
PEBBLE = {"listenAddress": "0.0.0.0:14000", "certificate": "/etc/drover/pebble.crt", "privateKey": "/root/pebble.key", "httpPort": 80}

# A program that depends on a text. Built without nixpkgs.
CLOSURE = """
{ release }: let
  make = name: text: builtins.derivation {
    inherit name text;
    system = builtins.currentSystem;
    builder = "/bin/sh";
    args = [ "-c" "printf %s \\"$text\\" > $out; /bin/chmod +x $out" ];
  };
in make "tool" "#!/bin/sh\\n# ${make "greeting" "hello from ${release}"}\\nexec sleep infinity\\n"
"""

# The apps whose volumes have another content in each backup, with these volumes.
SAVED = {"/saved/pair": ("data", "more"), "/saved/dump": ("data",), "/saved/late": ("data",)}
# On n3, these hold the rotation: the backup of /saved/late waits, and a directory has the place of the draft of its new certificate.
HOLDS = ("/etc/hold", "/var/lib/droverd/agent/pki/renewal.json.new")


def start_authority(lab: session.Session) -> None:
    master = lab.masters[0]
    lab.write_file(master, "/root/pebble.json", json.dumps({"pebble": PEBBLE}))
    master.succeed(
        "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=pebble -addext subjectAltName=DNS:n1 "
        f"-addext basicConstraints=CA:FALSE -keyout {PEBBLE['privateKey']} -out {PEBBLE['certificate']}",
        f"echo {lab.agents[0].address} shop.example shop.example.org >> /etc/hosts",
        "systemd-run --unit=pebble --setenv=PEBBLE_VA_NOSLEEP=1 pebble -config /root/pebble.json",
    )


def start(lab: session.Session, commit: str) -> None:
    """Starts a cluster of the release. Its leader waits long for agents, so that they can be stopped without a change of the state."""
    start_all = lab.start_all

    def start_release() -> None:
        lab.words["start_all"] = start_all
        start_all()
        for machine in lab.masters + lab.agents:
            machine.install_release(commit)
            frozen.furnish(machine)
        start_authority(lab)

    lab.words["start_all"] = start_release
    lab.words["MASTER_SETTINGS"] = lab.MASTER_SETTINGS.replace('agent_timeout = "5s"', 'agent_timeout = "1h"') + ACME
    lab.words["AGENT_SETTINGS"] = lab.AGENT_SETTINGS.replace('users = ["rower"]', GRANTS)
    lab.words["MAKE_BUSYBOX_IMAGES"] = MAKE_IMAGES
    lab.masters[0].give_disk(lab.STORE, 1)
    frozen.give_destination(lab.masters + lab.agents)
    # Images are collected by the real clock.
    lab.bring_up_with_images(f"max_unused_seconds = {36500 * DAY}")
    lab.make_edges(lab.agents[:1])


def run_job(lab: session.Session, name: str, *arguments: str) -> None:
    lab.ask("POST", f"/drover/v1/jobs/{name}/run", {"arguments": arguments})
    lab.eventually(f"{name} has run", lambda: lab.ask("GET", f"/drover/v1/jobs/{name}")["runs"][0]["state"] == "done")


def before_snapshot(lab: session.Session) -> dict[str, str]:
    """Returns the names that requests need."""
    admin = lab.ask("POST", "/drover/v1/access", {"name": "admin", "role": "admin", "expiresIn": "30d"})
    lab.ask("POST", "/drover/v1/tokens", {"role": "agent", "ttlSeconds": DAY, "uses": 2})
    lab.ask("POST", "/drover/v1/roles", {"roles": [{"role": "eng", "weight": 2, "guarantee": {"cpus": 0.5}, "limit": {"cpus": 4}}]})
    web = lab.web_app(
        "/shop/web", 2, env={"GREETING": "grüß dich"}, labels={"HAPROXY_0_VHOST": "shop.example.org", "prometheus": "true"},
        constraints=[["hostname", "UNIQUE"]], portDefinitions=[{"port": 10080, "name": "http"}], unit={"LimitNOFILE": "4096"},
        healthChecks=[{"path": "/", "intervalSeconds": 1, "gracePeriodSeconds": 300, "timeoutSeconds": 20}],
        upgradeStrategy={"minimumHealthCapacity": 0.5, "maximumOverCapacity": 0}, taskKillGracePeriodSeconds=1,
    )  # fmt: skip
    jobs = [
        {"name": "fetch", "command": "echo $1", "arguments": ["a  b"], "schedule": NEVER, "owner": "ops@example.org", "description": "Fetches"},
        {"name": "load", "command": "/usr/bin/env", "shell": False, "parents": ["fetch"], "environmentVariables": [{"name": "A", "value": "1"}]},
        {"name": "broken", "command": "exit 3", "schedule": "0 3 1 1 *", "scheduleTimeZone": "Europe/Berlin", "retries": 1, "retryDelay": "PT1S"},
    ]
    lab.ask("POST", "/drover/v1/apply", {"owner": "shop", "apps": [web], "jobs": jobs})
    container = {"type": "DOCKER", "docker": {"image": f"{lab.REGISTRY}/web:1"}, "volumes": [TOOLS]}
    lab.deploy(lab.image_app("/shop/image", "", container=container, constraints=ON_N2, portDefinitions=[{"port": 0}], role="eng"))
    lab.deploy(lab.sleeper("/gone", 1))
    for app, count in [("/shop/web", 2), ("/shop/image", 1), ("/gone", 1)]:
        lab.wait_running(app, count)
    run_job(lab, "fetch", "--full")
    run_job(lab, "broken")
    return {"secret": admin["token"], "token": lab.ask("GET", "/drover/v1/tokens")["tokens"][0]["id"]}


def in_task(app: str, script: str) -> str:
    return f"drover exec {app} -- sh -ec {shlex.quote(script)}"


def store_data(lab: session.Session) -> None:
    """Leaves secrets, files, a certificate, and volumes whose tasks would not write the same again."""
    master = lab.masters[0]
    master.succeed("echo the first | drover secrets set /shop/password", "head -c 48 /dev/urandom | drover secrets set --raw /shop/key")
    shared = {
        "cpus": 0.1, "mem": 32, "settlingSeconds": 0, "taskKillGracePeriodSeconds": 1, "constraints": ON_N2, "notify": ["ops"],
        "env": {"PASSWORD": {"secret": "password"}, "DATABASE": {"template": "shop:${secret.password|url}@db"}},
        "volumes": [{"name": "data", "path": "/data", "size": "8M"}],
        "files": [{"path": "/run/shop/key", "secret": "key"}, {"path": "/run/shop/motd", "text": "grüß dich\n", "mode": "0640"}],
    }  # fmt: skip
    boxed = {"image": f"{lab.REGISTRY}/tools", "container": {"volumes": [TOOLS]}, "user": "web", "network": "cluster"}
    apps = [
        {"id": "/shop/plain", "cmd": "exec sleep infinity", "beforeDeploy": {"cmd": "true"}, **shared},
        {"id": "/shop/store", "cmd": "exec httpd -f -p 8000 -h /data", "routes": [{"host": "shop.example", "port": 8000}], **boxed, **shared},
    ]
    jobs = [{"name": "page", "parents": [], "cmd": "true"}, {"name": "often", "schedule": NEVER, "group": "/shop", "cmd": "true", "pools": {"db": 1}}]
    lab.ask("POST", "/drover/v1/apply", {"owner": "data", "apps": apps, "jobs": jobs, "notifiers": [{"name": "ops", "job": "page"}]})
    for app in ("/shop/plain", "/shop/store"):
        lab.wait_running(app, 1)
        master.wait_until_succeeds(in_task(app, "true"), timeout=lab.SOON)
        master.succeed(in_task(app, f"cd /data; {FILL}"))
    master.succeed("echo 'größer als $1' | drover secrets set /shop/password")
    # The state keeps 20 runs, so only the history has the first ones.
    for _ in range(22):
        master.succeed("drover jobs run often --wait")
    lab.eventually("certificates are issued", lambda: {each["state"] for each in lab.ask("GET", "/drover/v1/certificates")["certificates"]} == {"valid"})


def store_closure(lab: session.Session, commit: str) -> dict[str, str]:
    """Leaves an app whose closure only the master's disk has, with a signature that the nodes need. Returns a command with its output."""
    master = lab.masters[0]
    key = master.succeed("nix-store --generate-binary-cache-key lab-1 /root/key.sec /root/key.pub && cat /root/key.pub").strip()
    for machine in lab.machines:
        lab.write_file(machine, "/etc/nix/nix.conf", f"sandbox = false\nsubstituters =\ntrusted-public-keys = {key}\n")
        machine.succeed("systemctl restart nix-daemon.service")
    lab.write_file(master, "/root/closure.nix", CLOSURE)
    tool = master.succeed(f"nix-build --no-out-link --argstr release {commit} /root/closure.nix").strip()
    lab.write_file(master, "/root/tool.json", json.dumps(lab.sleeper("/tool", 1, cmd=f"exec {tool}", constraints=ON_N2)))
    master.succeed(f"nix --extra-experimental-features nix-command store sign --recursive --key-file /root/key.sec {tool}")
    master.succeed("drover apply --push --owner nix -f /root/tool.json")
    paths = master.succeed(f"nix-store --query --requisites {tool}").split()
    command = in_task("/tool", f"cat {' '.join(paths)}")
    return {command: master.succeed(command)}


def deploy_saved(lab: session.Session) -> None:
    """Leaves the apps of `SAVED`, and a superseded copy. A snapshot saves the first, and a command the others."""
    master, tar = lab.masters[0], "tar -C data -cf - ."
    policies = [{"schedule": "@weekly", "keep": {"daily": 3}}, {"cmd": tar}, {"cmd": f"while test -e {HOLDS[0]}; do sleep 1; done; {tar}"}]
    for (app, names), backup, place in zip(SAVED.items(), policies, (ON_N2, ON_N2, ON_N3)):
        lab.deploy(lab.sleeper(app, 1, mem=32, volumes=[{"name": name, "path": name} for name in names], backup=backup, constraints=place))
        lab.wait_running(app, 1)
        master.wait_until_succeeds(in_task(app, "true"), timeout=lab.SOON)
        master.succeed(in_task(app, f"cd data; {FILL}"))
    master.succeed("drover volumes export /saved/dump:data /root/dump.tar", "drover volumes import /saved/dump:data /root/dump.tar --replace")
    lab.wait_running("/saved/dump", 1)


def mark_saved(lab: session.Session, text: str) -> dict[str, dict[str, str]]:
    """Writes a text into each volume of `SAVED`. Returns for each app a command that describes its volumes, with its output."""
    seen = {}
    for app, names in SAVED.items():
        files = " ".join(f"{name}/mark" for name in names)
        lab.masters[0].wait_until_succeeds(in_task(app, f"echo {text} | tee {files}"), timeout=lab.SOON)
        command = in_task(app, f"cat {files}; cd data; {DESCRIBE}; test -O own")
        seen[app] = {command: lab.masters[0].succeed(command)}
    return seen


def wait_backups(lab: session.Session, pending: list[str]) -> None:
    """Waits until the rotation waits for these, all others are saved and checked, and the masters' backup is the newest."""

    def is_complete() -> bool:
        found = lab.ask("GET", "/drover/v1/backups")
        sets = [each for each in found["backups"] if each["name"] not in pending]
        assert all(each["state"] == "saved" and each.get("checkedAt") for each in sets), sets
        assert max(sets, key=lambda each: each["generations"][0]["at"])["name"] == "@masters", sets
        assert all(each["step"] == "succeeded" or each["name"] in pending for each in found["operations"]), found["operations"]
        waiting = sorted(each["name"] for each in lab.ask("GET", "/drover/v1/rotation")["pending"])
        assert waiting == pending, waiting
        return True

    lab.eventually("the backups are made and checked", is_complete, timeout=900)


def back_up_and_rotate(lab: session.Session) -> list[dict[str, Any]]:
    """Leaves backups with two recovery keys, and a rotation that waits for n3 and for a client that saves the new key. Returns for each
    key the time and the content of the backups of `SAVED`."""
    master = lab.masters[0]
    deploy_saved(lab)

    def record(key: str, contents: dict[str, dict[str, str]]) -> dict[str, Any]:
        return {"key": key, "apps": {app: {"at": lab.generations(app)[0], "commands": commands} for app, commands in contents.items()}}

    contents = mark_saved(lab, "former key")
    key = master.succeed(f"drover backups init {frozen.BACKUPS}").strip()
    master.succeed("drover backups create")
    wait_backups(lab, [])
    former = record(key, contents)

    contents = mark_saved(lab, "new key")
    del contents["/saved/late"]
    lab.agents[1].succeed(f"mkdir {' '.join(HOLDS)}")
    lab.ask("POST", "/drover/v1/rotation", {"recoveryKey": True})
    wait_backups(lab, ["/saved/late:0", "n3"])
    return [former, record(lab.ask("POST", "/drover/v1/rotation/recovery-key")["key"], contents)]


def hold_rollout(lab: session.Session, app: str, instances: int) -> None:
    """Leaves a canary that waits for its promotion."""
    lab.deploy(lab.sleeper(app, instances, env={"VERSION": "old"}, rollout={"canary": 1}))
    lab.wait_running(app, instances)
    lab.change(app, {"env": {"VERSION": "new"}})
    lab.eventually("the canary runs", lambda: len(lab.running(app)) == instances + 1)


def observe(lab: session.Session) -> dict[str, Any]:
    """Returns what users see of the stored data."""
    master = lab.masters[0]
    now = master.succeed("date --utc +%FT%T.%3NZ").strip()
    data = f'cd /data; {DESCRIBE}; test -O own; touch written; echo "$PASSWORD $DATABASE"; sha256sum /run/shop/key; cat /run/shop/motd'
    commands = [
        in_task("/shop/plain", data),
        in_task("/shop/store", f"id; {data}"),
        in_task("/shop/image", f"id; echo $PWD $GREETING; {DESCRIBE}; stat -c %u:%g own /bin/serve"),
    ]
    return {
        "commands": {command: master.succeed(command) for command in commands},
        "saved": mark_saved(lab, "no backup"),
        "history": {path: lab.ask("GET", path) for path in ("/drover/v1/jobs/often/history", f"/drover/v1/changes?until={now}")},
        "rollouts": {app: lab.ask("GET", f"/drover/v1/apps{app}")["rolloutStatus"]["state"] for app in ("/held/canary", "/held/paused")},
        "certificate": master.succeed("openssl s_client -connect n2:443 -servername shop.example < /dev/null | openssl x509"),
    }


def run_framework(lab: session.Session) -> str:
    """Leaves a disconnected framework with a volume, a finished and a running task, and an update that it has not acknowledged."""
    framework = lab.Framework(lab.agents[0], role="db", failover_timeout=30 * DAY)
    framework.subscribe(lab.masters[0])
    reserved = {"name": "disk", "type": "SCALAR", "scalar": {"value": 64}, "role": "db", "reservation": {}}
    volume = {**reserved, "disk": {"persistence": {"id": "data"}, "volume": {"container_path": "data", "mode": "RW"}}}
    operations = [{"type": "RESERVE", "reserve": {"resources": [reserved]}}, {"type": "CREATE", "create": {"volumes": [volume]}}]
    first, second = lab.eventually("both nodes are offered", lambda: framework.offers()[1:] and framework.offers())
    framework.launch(first, {"writer": {"value": "echo row > data/rows"}}, [volume], operations)
    framework.launch(second, {"server": {"value": "exec sleep infinity"}})
    framework.wait_finished("writer")
    lab.eventually("its server runs", lambda: lab.ask("GET", f"/drover/v1/tasks?framework={framework.id}&state=running")["tasks"])
    lab.agents[0].succeed("systemctl stop framework")
    lab.eventually("it is disconnected", lambda: lab.ask("GET", "/drover/v1/frameworks")["frameworks"][0]["removeAt"])
    return str(framework.id)


def after_snapshot(lab: session.Session) -> dict[str, str]:
    """Returns the names that requests need."""
    framework = run_framework(lab)
    lab.ask("POST", "/drover/v1/access", {"name": "ci", "role": "deployer", "path": "/shop", "resourceRoles": ["eng"]})
    lab.ask("DELETE", "/v2/apps/gone")
    version = lab.ask("GET", "/v2/apps/shop/web")["app"]["version"]
    lab.change("/shop/web", {"mem": 48})
    container = {
        "docker": {"image": f"{lab.REGISTRY}/tools"},
        "portMappings": [{"containerPort": 80, "hostPort": 0}],
        "volumes": [{"containerPath": "/data", "hostPath": "/srv/shop", "mode": "RW"}, TOOLS],
    }
    lab.deploy(lab.image_app("/shop/db", "", cmd="exec sleep 1000000", container=container, networks=[{"mode": "container/bridge"}]))
    lab.deploy(lab.sleeper("/account", 1, user="rower"))
    for app, count in [("/shop/web", 2), ("/shop/db", 1), ("/account", 1)]:
        lab.wait_running(app, count)
    waiting = lab.deploy(lab.sleeper("/waiting", 1, cpus=64))
    lab.deploy(lab.sleeper("/failing", 1, cmd="exit 7", backoffSeconds=3600))
    lab.eventually("/failing has failed", lambda: lab.ask("GET", "/v2/apps/failing?embed=app.lastTaskFailure")["app"]["lastTaskFailure"])
    image = {"type": "DOCKER", "image": f"{lab.REGISTRY}/tools", "volumes": [TOOLS]}
    lab.ask("POST", "/v1/scheduler/iso8601", {"name": "boxed", "command": "true", "schedule": NEVER, "container": image, "disabled": True})
    lab.ask("POST", "/v1/scheduler/iso8601", {"name": "long", "command": "exec sleep infinity", "schedule": NEVER, "concurrent": True})
    run_job(lab, "boxed")
    run_job(lab, "fetch")
    lab.eventually("load has run twice", lambda: lab.ask("GET", "/v1/scheduler/job/load")["successCount"] == 2)
    lab.ask("POST", "/drover/v1/jobs/long/run")
    lab.eventually("long runs", lambda: lab.ask("GET", "/drover/v1/tasks?job=long&state=running")["tasks"])
    nodes = {node["name"]: node["id"] for node in lab.ask("GET", "/drover/v1/nodes")["nodes"]}
    lab.ask("POST", f"/drover/v1/nodes/{nodes['n3']}/cordon")
    return {
        "framework": framework,
        "version": version,
        "deployment": waiting["deployments"][0]["id"],
        "task": lab.running("/account")[0]["id"],
        **nodes,
    }


def write_data(enclosure: Enclosure, root: Path, commit: str, target: Path) -> int:
    lab = session.Session(enclosure, SYSTEMD, 1, 2, lambda *_, **__: None, root=root)
    lab.lab.more_programs = programs.files(has_restic=True, has_xfs=False)
    start(lab, commit)
    master: Any = lab.masters[0]
    names = before_snapshot(lab)
    store_data(lab)
    hold_rollout(lab, "/held/canary", 2)
    seen = {"closure": store_closure(lab, commit), "backups": back_up_and_rotate(lab)}
    master.succeed("drover cluster snapshot save /root/backup")
    hold_rollout(lab, "/held/paused", 1)
    master.succeed("drover apps pause /held/paused")
    names |= after_snapshot(lab)
    target.mkdir()
    (target / "seen.json").write_text(json.dumps(observe(lab) | seen, ensure_ascii=False) + "\n")
    for agent in lab.agents:
        agent.crash()
    master.succeed("systemctl stop droverd-master")
    names["time"] = master.succeed("date --utc --date='1 second' '+%F %T'").strip()
    (lab.agents[1].root / HOLDS[1].lstrip("/")).rmdir()
    for machine in lab.masters + lab.agents:
        frozen.pack(machine, commit)
    frozen.pack_backups(master, commit)
    shutil.copy(lab.agents[0].root / "var/lib/droverd/agent/ledger", target)
    # A backup makes a new snapshot, so it comes after the copy, which has entries after its snapshot.
    master.succeed("systemctl start droverd-master")
    lab.wait_for_leader()
    master.succeed("drover cluster snapshot save /root/backup", "drover cluster snapshot save-key /root/key")
    for name in ("backup", "key"):
        shutil.copyfile(master.root / "root" / name, target / name)
    (target / "names.json").write_text(json.dumps(names, indent=2) + "\n")
    return 0


def main(commit: str) -> int:
    target = frozen.DIRECTORY / commit
    if target.exists():
        raise LabError(f"{commit} is frozen already: {target}")
    host.require_root()
    host.require_tools(host.CONTAINER_TOOLS)
    host.build_drover()
    releases.build(commit)
    programs.fetch("restic")
    # Other scenarios have this root file system too, and there is none without PostgreSQL.
    root = roots.node_root(SYSTEMD, has_nix=True, has_images=True, has_postgres=True)
    with roots.hold(root):
        enclosure = Enclosure(f"freeze-{os.getpid()}")
        enclosure.claim()
        status = enclosure.run(lambda: write_data(enclosure, root, commit, target))
    if status != 0:
        shutil.rmtree(target, ignore_errors=True)
        return status
    record = ["cargo", "test", "--profile", "lab", "--workspace", "--test", "daemon", "--", "responses"]
    return subprocess.run(record, cwd=host.REPO, env=dict(os.environ, DROVER_RECORD=str(releases.directory(commit) / "droverd"))).returncode


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    try:
        sys.exit(main(sys.argv[1]))
    except LabError as error:
        sys.exit(f"lab: {error}")
