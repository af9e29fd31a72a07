# nodes: masters=1 agents=0 vm=false alone=true long=true systemd=nixos timeout=400
"""On NixOS an app can be a modular service with its configuration files, or an image of dockerTools. The node fetches the archive of the
image from its binary cache, keeps it while a task needs it, and reads no other file in its place."""

CACHE = "file:///srv/cache"
MACHINE = """{ pkgs, ... }: {
  imports = [ <drover/nixos-module/scenarios/one-machine.nix> ];
  environment.systemPackages = [ pkgs.image-tools ];
  services.drover.agent.images.enable = true;
  services.drover.settings.agent.resources.cpus = 4;
  services.drover.settings.agent.images.limits.max_layers = 3;
}"""
# As in the images of dockerTools, the program is in a store path that the node lacks, and there is neither /etc nor /tmp.
INSIDE = f"/nix/store/{'b' * 32}-busybox/bin"


def switch(apps, code=0):
    status, failed = n1.switch_to(MACHINE, f"{{ pkgs, ... }}: {{ services.drover.apps = {{ {apps} }}; }}")
    assert status == code, f"exit {status}, not {code}: {failed}\n{n1.execute('journalctl --lines=30 --unit=droverd-apply')[1]}"


def archive(text, layers=("lower", "upper")):
    """Puts an image that serves `text` into the cache, and not into the node's store. Returns its store path."""
    n1.succeed(
        "rm -rf /root/image",
        f"mkdir -p /root/image/{{lower{INSIDE},upper/srv,all/lower,all/upper}}",
        f"cp $(type -P busybox) /root/image/lower{INSIDE}/",
        f"ln -s {INSIDE}/busybox /root/image/upper/httpd",
        f"echo {text} > /root/image/upper/srv/index.html",
    )
    config = {"os": "linux", "config": {"Cmd": ["/httpd", "-f", "-p", "8000"], "WorkingDir": "/srv", "User": "1000"}}
    write_file(n1, "/root/image/all/config.json", json.dumps(config))
    write_file(n1, "/root/image/all/manifest.json", json.dumps([{"Config": "config.json", "Layers": [f"{name}/layer.tar" for name in layers]}]))
    n1.succeed(
        "cd /root/image; for layer in lower upper; do tar -C $layer -cf all/$layer/layer.tar .; done",
        "cd /root/image; tar -C all --sort=name --mode=a-w -czf web.tar.gz .",
    )
    return n1.succeed(f"nix-store --store {CACHE} --add /root/image/web.tar.gz").strip()


def web(image):
    check = "{ port = 8000; intervalSeconds = 1; }"
    return f'web = {{ image = "{image}"; network = "host"; healthChecks = [ {check} ]; {ONE_AT_A_TIME} }};'


def service(text):
    """A service that prints its arguments and its configuration file, and then waits."""
    source = n1.succeed(f"echo {text} > /root/greeting.conf; nix-store --add /root/greeting.conf").strip()
    path = "/etc/system-services/greeter/greeting.conf"
    return f"""greeter = {{
      process.argv = [ "${{pkgs.bash}}/bin/bash" "-c" "echo $(< $1) $2 $3; exec sleep infinity" "greeter" "{path}" "100%$HOME" ];
      configData."greeting.conf" = {{ enable = true; path = "{path}"; source = "{source}"; }};
      systemd = {{ lib.escapeSystemdExecArgs = _: "ARGV"; mainExecStart = "ARGV --port=\\${{PORT0}}"; }};
    }};"""


def greets(text):
    port = wait_running("/greeter", 1)[0]["ports"][0]
    eventually(f"it greets with {text}", lambda: f"{text} 100%$HOME --port={port}" in journal(n1, "DROVER_APP=/greeter"))


def page():
    return n1.succeed("curl --silent --fail http://127.0.0.1:8000/").strip()


def kept():
    return {f"/nix/store/{name}" for name in n1.succeed("ls /nix/var/nix/gcroots/drover").split() if name.endswith(".tar.gz")}


def fails(name, image, reason, meanwhile="true"):
    ask("POST", "/v2/apps", {"id": name, "container": {"docker": {"image": image}}, "backoffSeconds": 60})
    n1.succeed(meanwhile)
    eventually(f"{name}: {reason}", lambda: reason in " ".join(n1.execute(f"drover why {name}")[1].split()), 45)
    ask("DELETE", f"/v2/apps{name}?force=true")


ONE_AT_A_TIME = "taskKillGracePeriodSeconds = 0; definition.upgradeStrategy = { minimumHealthCapacity = 0; maximumOverCapacity = 0; };"

n1.give_disk(STORE, 512)
start_all()
note_start()
write_file(n1, "/etc/nix/nix.conf", f"substituters = {CACHE}\n")
switch("")
eventually("the node is up", lambda: [node["state"] for node in ask("GET", "/drover/v1/nodes")["nodes"]] == ["up"], 60)

with subtest("a service gets its arguments and its file, and a changed file is a new version"):
    for text in ("hello", "goodbye"):
        switch(service(text))
        greets(text)

with subtest("the archive of an image is fetched, unpacked, run and protected"):
    first = archive("first")
    n1.fail(f"test -e {first}")
    switch(web(first))
    t.assertEqual((page(), kept()), ("first", {first}))
    t.assertIn(first, n1.succeed("drover images list --output json"))
    n1.fail(f"nix-store --delete {first}")

with subtest("another archive replaces it, and a rollback fetches the first again"):
    second = archive("second")
    switch(web(second))
    t.assertEqual(page(), "second")
    eventually("only the new archive is kept", lambda: kept() == {second})
    n1.succeed(f"nix-store --delete {first}")
    switch(web(first))
    t.assertEqual(page(), "first")

with subtest("a missing archive, one beyond the limits, and a link to a file of the node fail with their reasons"):
    fails("/missing", f"/nix/store/{'a' * 32}-missing.tar.gz", "drover apply --push); from the substituters: don't know how to build these paths")
    fails("/large", archive("large", ["lower", "upper"] * 2), "the node's limit `max_layers` is 3")
    link = n1.succeed(f"ln -s /root/image/web.tar.gz /root/link; nix-store --store {CACHE} --add /root/link").strip()
    fails("/link", link, "the store path is a symbolic link")
    status, response = request(n1, "POST", "/v2/apps", {"id": "/file", "container": {"docker": {"image": "/root/image/web.tar.gz"}}})
    t.assertEqual(status, 422)
    t.assertIn("a whole path of the Nix store", str(response))
    t.assertEqual(page(), "first")

with subtest("the reason is found although journald reads it after the unit has ended"):
    journald = n1.succeed("systemctl show --value --property=MainPID systemd-journald").strip()
    n1.succeed(f"kill -STOP {journald}")
    agent_waits = "ss -Hxl src /run/systemd/journal/io.systemd.journal | grep -q 'LISTEN *[1-9]'"
    fails("/late", link, "the store path is a symbolic link", f"until {agent_waits}; do sleep 0.1; done; kill -CONT {journald}")

with subtest("a store whose directory is missing is named"):
    t.assertEqual(n1.switch_to(MACHINE, '{ services.drover.settings.agent.images.directory = "/srv/absent"; }')[0], 0)
    fails("/homeless", first, "finds no /srv/absent, the `directory` of [agent.images]")
