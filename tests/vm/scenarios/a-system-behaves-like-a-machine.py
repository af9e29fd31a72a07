# nodes: masters=1 agents=0 vm=false nix=true images=true postgres=true alone=true systemd=257 timeout=400
"""A service moves from a machine into a system with its data and its ids. Commands there have the environment of a login, and a dynamic
user can have a volume. A failed activation script fails the task. `doctor` finds the mode of /var/lib/private that fails tasks."""

from lab.scenarios import DIRECTORY

ROOT = DIRECTORY.parents[2]
ONESHOT = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/sh -c "

# As in nixos-module/systems/profile.nix.
CHECK_ACTIVATION = """[Unit]
DefaultDependencies=no
Before=sysinit.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh /etc/check-activation.sh /run/log/stage-2-init.log
"""
FAILED = "/nix/store/0-sops/bin/sops-install-secrets: no key\nActivation script snippet 'setupSecrets' failed (1)\nsetting up /etc...\n"
FILES = {
    "check-activation.sh": (ROOT / "nixos-module/systems/check-activation.sh").read_text(),
    "set-environment": 'echo noise\nexport LANG=de_DE.UTF-8 EDITOR=nano PATH="/etc/profiles/per-user/$USER/bin:/run/current-system/sw/bin"\n',
    "profiles/per-user/root/bin/occ": '#!/bin/sh\nset -u\necho "$USER $LOGNAME $HOME $SHELL $LANG $EDITOR" "$@"\n',
    # systemd's own rule, which NixOS has too.
    "tmpfiles.d/systemd.conf": "d /var/lib/private 0700 root root -\n",
}
ACTIVATE = """busybox chmod +x /etc/profiles/per-user/root/bin/occ
busybox mkdir -p /run/log /run/systemd/system/sysinit.target.requires
busybox cp /etc/activation.log /run/log/stage-2-init.log
test ! -e /etc/systemd/system/drover-activation.service || busybox ln -s /etc/systemd/system/drover-activation.service /run/systemd/system/sysinit.target.requires
"""
COUNTER = f"{ONESHOT}'echo started >> $STATE_DIRECTORY/starts'\nDynamicUser=yes\nStateDirectory=%N\n"


def system(name, units, log="setting up /etc...\n", is_checked=True):
    checked = {"drover-activation.service": CHECK_ACTIVATION} if is_checked else {}
    return make_system(name, units | checked, files=FILES | {"activation.log": log}, last=ACTIVATE)


def starts(app, service):
    return len(in_system(app, f"cat /var/lib/{service}/starts").split())


bring_up_with_systems()

with subtest("a service moves in with its data and its ids, by the commands of the guide"):
    n1.succeed(
        "mkdir -p /root/machine/var/lib && cd /root/machine/var/lib && mkdir -m 700 forgejo nixos private private/moved other"
        " && echo 987 > nixos/id && echo rows > forgejo/db && echo started > private/moved/starts"
        " && chown -R 987:987 forgejo && chown -R 61234:61234 private/moved"
    )
    guide = (ROOT / "docs/guide/moving-in.md").read_text().replace("\\\n", "").splitlines()
    [pack], [load] = ([line for line in guide if line.startswith(start)] for start in ("tar ", "drover volumes import /git:var git.tar  "))
    n1.succeed(f"cd /root && {pack.replace('/var', '/root/machine/var')} lib/private/moved")
    n1.succeed(f"cd /root && {load}")
    units = {"forgejo.service": f"{ONESHOT}'echo more >> /var/lib/forgejo/db'\nUser=postgres\n", "moved.service": COUNTER, "apart.service": COUNTER}
    git = {
        "id": "/git",
        "system": system("git", units),
        "mem": 128,
        "env": {"EDITOR": "vi"},
        "volumes": [{"name": "var", "path": "/var"}, {"name": "apart", "path": "/var/lib/private/apart"}],
        "healthChecks": [{"protocol": "COMMAND", "command": {"value": "occ"}, "intervalSeconds": 2}],
    }
    apply_systems([git])
    assert in_system("/git", "id -u postgres; cat /var/lib/forgejo/db; test ! -e /var/lib/other").split() == ["987", "rows", "more"]
    assert starts("/git", "moved") == 2

with subtest("a command has the environment of a login, and the task's variables take precedence"):
    assert drover_on(n1, "exec /git -- occ 'a  $b'")[0] == "root root /root /bin/sh de_DE.UTF-8 vi a  $b\n"
    assert "absent: not found" in drover_on(n1, "exec /git -- absent", 127)[1]
    assert n1.succeed("echo occ | drover exec /git").startswith("root root")

with subtest("a volume in /var/lib/private keeps the state of a dynamic user"):
    drover_on(n1, "apps restart /git")
    assert starts("/git", "apart") == 2
    assert n1.succeed("drover volumes export /git:apart /root/apart.tar >&2 && tar -xOf /root/apart.tar").split() == ["started"] * 2
    drover_on(n1, "apps stop /git")

with subtest("a failed activation script fails the task before a service starts, and the system can be entered for a repair"):
    units = {"web.service": f"{ONESHOT}'echo served'\n"}
    broken = {"id": "/broken", "system": system("broken", units, FAILED), "mem": 128, "backoffSeconds": 300}
    apply_systems([broken], options="--no-block")
    eventually("`why` has the reason", lambda: "Activation script snippet 'setupSecrets' failed (1) after: no key" in why("/broken"))
    eventually("it has failed", lambda: ask("GET", "/v2/apps/broken")["app"].get("lastTaskFailure"))
    apply_systems([{**broken, "env": {"SYSTEM_RESCUE": "1"}}], options="--no-block --force")
    eventually("it waits", lambda: "waits for the repair of drover-activation.service" in why("/broken"))
    assert in_system("/broken", "systemctl show -P ActiveState web") == "inactive" and "served" not in lines_of("/broken")

with subtest("a system of an earlier release boots as before"):
    apply_systems([{**broken, "system": system("earlier", units, FAILED, is_checked=False)}], options="--force")
    eventually("its service runs", lambda: "served" in lines_of("/broken"))

with subtest("a command in a task without an image has the variables of its user too"):
    plain = {"id": "/plain", "cmd": "exec sleep infinity", "mem": 16, "backoffSeconds": 1}
    apply_systems([plain])
    assert in_system("/plain", 'set -u; : "$HOME $SHELL $LANG $PATH"; test "$USER" = "$LOGNAME" && echo "$USER"')

with subtest("`doctor` has the remedy if the mode of /var/lib/private fails such tasks"):
    assert "/var/lib/private" not in n1.execute("drover doctor 2>&1")[1]
    n1.succeed("chmod 755 /var/lib/private")
    apply_systems([{**plain, "id": "/late"}], options="--no-block")
    eventually("the task fails", lambda: "238" in why("/late"))
    remedy = "chown root:root /var/lib/private && chmod 700 /var/lib/private"
    assert remedy in n1.execute("drover doctor 2>&1")[1]
    n1.succeed(remedy)
    wait_running("/late", 1)
