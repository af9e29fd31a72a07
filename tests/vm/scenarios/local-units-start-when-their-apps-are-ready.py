# nodes: masters=1 agents=1 vm=false systemd=each alone=true
"""Services of a node start when the apps that they need are ready and reachable, and can stop with them. A boot does not wait for that,
and neither restarts of drover nor the loss of the masters disturb them."""

bring_up_cluster()
master, node = masters[0], agents[0]
DB, CACHE = "/shop/my-db.v2", "/cache"
is_debian = node.execute("test -e /etc/NIXOS")[0] != 0
UNITS = "/etc/systemd/system" if is_debian else "/run/systemd/system"
# It fails unless its first attempt resolves and reaches the app.
CONNECT = "curl --silent --fail --output /dev/null --max-time 20 $(dig +short +tries=1 @127.0.0.1 -p 8653 my-db.v2.shop.drover.internal):8000"
DATABASE = f"""[[apps]]
id = "{DB}"
cmd = "exec python3 -m http.server 8000"
network = "cluster"
cpus = 0.1
mem = 32
settlingSeconds = 0
healthChecks = [{{ path = "/", port = 8000, intervalSeconds = 1 }}]
unreachableStrategy = {{ inactiveAfterSeconds = 300, expungeAfterSeconds = 600 }}
"""
BOTH = "keeps.service stops.service"


def instance(app):
    return node.succeed(f"systemd-escape --path {app}").strip()


def unit(app, kind="droverd-app"):
    return shlex.quote(f"{kind}@{instance(app)}.service")


def show(units, name):
    return node.succeed(f"systemctl show --value --property={name} {units}").split()


def wait_states(*expected):
    eventually(f"keeps and stops are {expected}", lambda: show(BOTH, "ActiveState") == list(expected), 60)


def waits(app, reason):
    def shown():
        status = node.execute(f"systemctl status {unit(app, 'droverd-app-watch')}")[1]
        assert f'Status: "waiting for {app}: {reason}' in status, status
        return True

    eventually(f"{app} has a reason", shown, 60)


def install(name, apps, stops):
    """The drop-in of the manual."""
    path = node.succeed("echo $PATH").strip()
    text = f"[Service]\nEnvironment=PATH={path}\nExecStartPre=/bin/sh -c '{CONNECT}'\nExecStart=/bin/sh -c 'exec sleep infinity'\n"
    write_file(node, f"{UNITS}/{name}.service", text)
    for app_id in apps:
        app = instance(app_id)
        text = f"[Unit]\nWants=droverd-app@{app}.path\nAfter=droverd-app@{app}.service droverd-backends.target\n"
        text += f"ConditionPathExists=/run/droverd-app{app_id}@/ready\n" + f"StopPropagatedFrom=droverd-app@{app}.service\n" * stops
        text += f"[Install]\nWantedBy=multi-user.target droverd-app@{app}.service\n"
        write_file(node, f"{UNITS}/{name}.service.d/{app[:4]}.conf", text)
    node.succeed(f"systemctl enable --now {'' if is_debian else '--runtime'} {name}.service")


def nothing_is_pending():
    assert node.succeed("systemctl list-jobs --no-legend | grep -E 'keeps|stops|droverd-app' || true") == ""
    assert node.succeed("systemctl list-units --no-legend --state=failed,activating 'droverd-app*' keeps.service stops.service") == ""


with subtest("a service is skipped while its app does not exist, and nothing waits or fails"):
    install("keeps", [DB], stops=False)
    install("stops", [DB, CACHE], stops=True)
    waits(DB, "it does not exist")
    waits(CACHE, "it does not exist")
    assert show(BOTH, "ConditionResult") == ["no", "no"]
    nothing_is_pending()

with subtest("it starts when all its apps are ready, and reaches them at its first attempt"):
    apply_file(DATABASE)
    wait_states("active", "inactive")
    # Asked for directly, the unit of an app waits for it.
    node.succeed(f"systemctl start --no-block {unit(CACHE)}")
    eventually("its start waits", lambda: show(unit(CACHE), "ActiveState") == ["activating"])
    deploy(sleeper(CACHE, 1, unreachableStrategy=PATIENT))
    wait_states("active", "active")
    everything = f"{BOTH} {unit(DB)} {unit(CACHE)}"
    before = show(everything, "InvocationID")

with subtest("the restarts of an upgrade, a crash and the loss of the masters disturb nothing"):
    master.succeed("systemctl stop droverd-master.service")
    node.succeed("systemctl restart droverd-agent.service 'droverd-app-watch@*.service'")
    watcher = unit(DB, "droverd-app-watch")
    node.succeed(f"systemctl kill --signal=KILL {watcher}")
    eventually("it runs again", lambda: show(watcher, "NRestarts") == ["1"] and show(watcher, "StatusText") == [DB, "is", "ready"])
    master.succeed("systemctl start droverd-master.service")
    wait_node(node, "up")
    assert show(everything, "InvocationID") == before

with subtest("a service stops with its app only if it asks for that, and one that an operator has stopped stays so"):
    change(f"{CACHE}?force=true", {"instances": 0})
    wait_states("active", "inactive")
    waits(CACHE, "no instance is ready")
    node.succeed("systemctl stop keeps.service", "systemctl restart stops.service")
    nothing_is_pending()
    change(f"{CACHE}?force=true", {"instances": 1})
    wait_states("inactive", "active")
    node.succeed("systemctl start keeps.service")

if is_debian:
    with subtest("after a loss of power the boot finishes without masters, and the node's former instances do not count"):
        write_file(node, f"{UNITS}/droverd-app-watch@cache.service.d/soon.conf", "[Service]\nEnvironment=LEADER_TIMEOUT=0\n")
        write_file(node, f"{UNITS}/droverd-app-watch@.service.d/late.conf", "[Service]\nEnvironment=LEADER_TIMEOUT=3600\n")
        master.succeed("systemctl stop droverd-master.service")
        node.succeed("sync --file-system /var/lib/droverd")
        cut_power(node)
        power_on(node)
        node.succeed("systemctl is-system-running --wait")
        waits(DB, "no leader has confirmed")
        waits(CACHE, "its instance on this node is not running")
        nothing_is_pending()
        master.succeed("systemctl start droverd-master.service")
        wait_states("active", "active")
        assert "Failed with result" not in node.succeed("journalctl --boot --unit=keeps.service --unit=stops.service")

with subtest("a deleted app is not ready, and stopping the path units leaves nothing"):
    ask("DELETE", f"/v2/apps{DB}?force=true")
    waits(DB, "it does not exist")
    wait_states("active", "inactive")
    node.succeed("systemctl stop 'droverd-app@*.path'")
    eventually("no unit is left", lambda: node.succeed("systemctl list-units --no-legend 'droverd-app@*' 'droverd-app-watch@*'") == "")

with subtest("a name that is no id fails with the remedy"):
    node.succeed("systemctl start droverd-app@My_App.path")
    eventually("it has failed", lambda: show("droverd-app-watch@My_App.service", "ActiveState") == ["failed"])
    assert "systemd-escape --path" in " ".join(show("droverd-app-watch@My_App.service", "StatusText"))
