# nodes: masters=3 agents=0 vm=false alone=true systemd=nixos timeout=600
"""Three NixOS machines without drover get their secrets and one switch each, the founder neither first nor last. Then they are a cluster
that runs the template's app and job, the example of the README and containers, survives a bad version, and passes the template's own test."""

import re

from lab import host

# What this scenario needs: a check with a command, a registry, and Python for the README's example. Only nixpkgs can build the system of /git,
# so `nixos-forgejo.nix` tests that app. The lab has no bucket of that name.
OWN = """{ pkgs, ... }: {
  services.drover.apps."/git".enable = false;
  services.drover.backups.repository = null;
  services.drover.agent.path = [ pkgs.python3 ];
  environment.systemPackages = [ pkgs.image-tools ];
  networking.firewall.allowedTCPPorts = [ 5000 ];
  services.drover.settings.agent.resources.cpus = 4;
  services.drover.settings.agent.images.registries."n1:5000" = { insecure = true; credentials_file = "/etc/drover/registry"; };
  services.drover.apps."/web".healthChecks = [ { command = "grep -q . /etc/os-release"; delaySeconds = 0; intervalSeconds = 1; } { path = "/"; intervalSeconds = 1; } ];
}"""
BROKEN = '{ services.drover.apps."/web".script = "exit 1"; }'
SECRETS = """{
  services.drover.secrets = { "shop/key".file = "/run/secrets/key"; "shop/pin" = { generate = true; length = 8; }; };
  services.drover.apps."shop/vault" = { script = "echo $KEY $PIN; exec sleep infinity"; env.KEY.secret = "shop/key"; env.PIN.secret = "shop/pin"; };
}"""
VISIT = "curl --silent --fail --header 'Host: web.example.org' http://n1/"


def switch(machine, *more, code=0):
    template = f"(import <drover/nixos-module/template/machines.nix>).{machine.name}"
    # The stores of these machines are imitations, from which nothing can be pushed. So each machine imports the apps.
    applying = f"{{ services.drover.apply.enable = {json.dumps(machine is n1)}; }}"
    status, failed = machine.switch_to(template, "import <drover/nixos-module/template/apps.nix>", applying, OWN, *more, sources=["nixos-module/template/site"])
    assert status == code, f"exit {status}, not {code}: {failed}"
    return failed


def vault():
    return [line for machine in machines for line in journal(machine, "DROVER_APP=/shop/vault")]


def output_of(name, command):
    """What a job prints, according to `drover logs`."""
    ask("POST", "/v1/scheduler/iso8601", {"name": name, "command": command, "schedule": "R/2100-01-01T00:00:00Z/P1D", "retries": 0})
    n1.succeed(f"drover jobs run {name} --wait")
    return eventually(f"{name} has a log", lambda: n2.succeed(f"drover logs --raw {name}").strip())


for machine in machines:
    machine.give_disk(STORE, 512)
start_all()
note_start()

with subtest("the machines have the shape of NixOS"):
    t.assertEqual(n1.succeed("ls /bin/ /usr/bin/").split(), ["/bin/:", "env", "sh", "/usr/bin/:", "env", "sh"])
    n1.fail("touch /etc/systemd/system/x", "touch /nix/store/x", "test -e /usr/share/zoneinfo")
    n1.succeed("systemctl is-active dbus-broker.service dhcpcd.service")
    # curl times out, and is not refused.
    t.assertEqual(n2.execute("curl --connect-timeout 0.5 http://n1:7071/")[0], 28)

with subtest("one switch of each machine makes a cluster, and spreads the app"):
    secrets = [(n1, "authority", "authority"), (n2, "master", "master-token"), (n3, "master", "master-token")]
    give_secrets(n1, [(machine, role, f"/var/lib/secrets/drover/{file}") for machine, role, file in secrets])
    for machine in (n2, n1, n3):
        write_file(machine, "/etc/drover/registry", "shop:secret\n")
        switch(machine)
    wait_whole()
    eventually("the app exists", lambda: ask("GET", "/v2/apps")["apps"])
    before = wait_running("/web", 2)
    t.assertEqual(len({task["node"] for task in before}), 2)
    t.assertEqual(n2.wait_until_succeeds(VISIT, timeout=SOON), (host.REPO / "nixos-module/template/site/index.html").read_text())
    # Nix answers in the sandbox of this unit, but knows none of the imitated paths.
    n1.wait_until_succeeds("journalctl --unit=droverd-closures | grep 'there are no store paths to push'", timeout=SOON)

with subtest("tasks find a shell, the programs of the system and time zones"):
    t.assertEqual(output_of("zone", "bash -c 'TZ=Asia/Tokyo date +%Z' | awk '{ print $1 }'"), "JST")
    check = {"protocol": "COMMAND", "command": {"value": "sh -c 'sleep 0' && test -n \"$TZDIR\""}, "delaySeconds": 0, "intervalSeconds": 1}
    deploy(sleeper("/checked", 1, healthChecks=[check]))
    wait_running("/checked", 1, timeout=60)

with subtest("a container on the bridge is reached, reaches other machines, and resolves the names of apps"):
    start_registry(n1)
    container = {"docker": {"image": f"{REGISTRY}/tools"}, "portMappings": [{"containerPort": 80}]}
    cmd = "cd /srv && nslookup -type=a web.drover.internal > index.html && wget -qO- --header 'Host: web.example.org' http://n1/ >> index.html"
    place = {"constraints": [["hostname", "CLUSTER", "n2"]], "networks": [{"mode": "container/bridge"}], "taskKillGracePeriodSeconds": 0}
    deploy(image_app("/box", "", container=container, cmd=f"{cmd} && exec httpd -f -p 80", **place))
    page = fetch(wait_running("/box", 1)[0], n3)
    t.assertIn(n1.succeed(f"getent ahostsv4 {before[0]['node']}").split()[0], page)
    t.assertIn(n1.succeed(VISIT), page)
    # dhcpcd sees links in the order of their creation.
    n2.succeed("ip link add later type veth peer name later-end", "ip link set later up", "ip link set later-end up")
    n2.wait_until_succeeds("journalctl --unit=dhcpcd | grep later:", timeout=SOON)
    n2.fail("journalctl --unit=dhcpcd | grep -E 'veth|drover'")
    n2.succeed("ip link delete later")

with subtest("a bad version fails the switch while the old one serves; a rollback succeeds beside crashing tasks, and restarts nothing"):
    for machine in (n2, n3):
        switch(machine, BROKEN)
    deploy(sleeper("/crash", 6, cmd="sleep 0.2; exit 3", backoffSeconds=0.1, backoffFactor=1))
    t.assertEqual(re.findall(r"^\S+", switch(n1, BROKEN, code=4), re.MULTILINE), ["droverd-apply.service"])
    # A second attempt would undo an automatic rollback.
    t.assertEqual(n1.succeed("journalctl --unit=droverd-apply").count("droverd-apply.service: Failed with result"), 1)
    n2.succeed(VISIT)
    for machine in (n1, n2, n3):
        switch(machine)
    t.assertEqual(invocations(before), invocations(wait_running("/web", 2)))
    ask("DELETE", "/v2/apps/crash?force=true")
    n1.wait_until_fails("ls /run/systemd/system/drover-.service.d/*", timeout=SOON)

with subtest("a switch sets secrets before their apps, and again if a file has changed; a rollback keeps them"):
    for machine in (n2, n3):
        switch(machine, SECRETS)
    for key in ("first", "second"):
        n1.succeed("mkdir -p /run/secrets", f"echo {key} > /run/secrets/key", "chown nobody /run/secrets/key", "chmod 400 /run/secrets/key")
        switch(n1, SECRETS)
        eventually(f"the app has the {key} key", lambda: any(line.startswith(key) for line in vault()))
    (pin,) = {line.split()[1] for line in vault()}
    t.assertEqual(len(pin), 8)
    switch(n1)
    t.assertEqual(n1.succeed("drover secrets list --output name").split(), ["/report/token", "/shop/key", "/shop/pin"])

with subtest("the example of the README works"):
    example = re.search(r"^## Run something$.*?^```sh$(.*?)^```$", (host.REPO / "README.md").read_text(), re.MULTILINE | re.DOTALL)[1]
    # The template has an app with the same name.
    t.assertIn("hello from n", n1.succeed("cd\n" + example.replace("/web", "/example")))
    fetch(wait_running("/example", 3)[0])

with subtest("new secrets replace the authority, with or without a switch; the founder needs them below"):
    n1.succeed("drover cluster secrets /root/new", "drover cluster rotate --yes --authority-file /root/new/authority")
    n1.succeed("cat /root/new/authority > /var/lib/secrets/drover/authority")
    switch(n2)
    t.assertEqual(invocations(before), invocations(wait_running("/web", 2)))

with subtest("the founder loses its log while the other masters are off: it waits for them, and creates no second cluster"):
    cluster = status()["cluster"]
    for machine in machines:
        machine.succeed("systemctl stop droverd-master")
    n1.succeed("rm -r /var/lib/droverd/master", "systemctl start droverd-cluster-init")
    n1.wait_until_succeeds("journalctl --unit=droverd-cluster-init | grep 'no cluster was created'", timeout=SOON)
    for machine in (n2, n3):
        machine.succeed("systemctl start droverd-master")
    n1.wait_until_succeeds(f"drover status --output json | grep {cluster}", timeout=SOON)
    wait_whole()

with subtest("the template's own test passes"):
    exec((host.REPO / "nixos-module/template/test.py").read_text(), globals() | {"start_cluster": wait_whole})
