# nodes: masters=1 agents=1 vm=false nix=true alone=true systemd=252 long=true
"""A node runs the operator's unit for an upgrade, or switches to a closure with the script of the NixOS module. It executes nothing of a
closure that its own key has not signed."""

from lab import host

master, node = masters[0], agents[0]

# In the shape of a NixOS system. Built without nixpkgs.
SYSTEM = """
{ name, kernel }: builtins.derivation {
  inherit name kernel;
  system = builtins.currentSystem;
  builder = "/bin/sh";
  text = "#!/bin/sh\\necho ${name} $1 >> /var/lib/switches\\n";
  args = [ "-c" "mkdir -p $out/bin; printf %s \\"$text\\" > $out/bin/switch-to-configuration; chmod +x $out/bin/*; ln -s $kernel $out/kernel" ];
  PATH = "/usr/bin:/bin";
}
"""


def publish(name, key, kernel="/bin/true"):
    path = master.succeed(f"nix-build --no-out-link --argstr name {name} --argstr kernel {kernel} /root/system.nix 2> /dev/null").strip()
    master.succeed(f"nix --extra-experimental-features nix-command copy --to 'file:///srv/cache?secret-key=/root/{key}.sec' {path}")
    return path


def upgrade(options="", code=0):
    return "".join(drover_on(master, f"nodes upgrade {node.name} --yes {options}", code))


def switches():
    return node.succeed("cat /var/lib/switches").splitlines()


start_all()
write_file(master, "/etc/nix/nix.conf", "sandbox = false\nsubstituters =\n")
write_file(master, "/root/system.nix", SYSTEM)
master.succeed(
    "for key in own public; do nix-store --generate-binary-cache-key $key /root/$key.sec /root/$key.pub; done",
    "mkdir -p /srv/cache && systemd-run --unit=cache --working-directory=/srv/cache python3 -m http.server 8080",
)
master.wait_for_open_port(8080)
own, public = master.succeed("cat /root/own.pub"), master.succeed("cat /root/public.pub")
write_file(node, "/etc/nix/nix.conf", f"substituters = http://{master.name}:8080\ntrusted-public-keys = {public}\n")
write_file(node, "/root/switch-closure.sh", (host.REPO / "nixos-module/daemons/switch-closure.sh").read_text())
write_file(node, "/etc/systemd/system/own.service", "[Service]\nType=oneshot\nExecStart=/bin/cat /etc/updates\n")
node.succeed("systemctl daemon-reload && systemctl restart nix-daemon.service && touch /var/lib/switches")
node.succeed("mkdir /run/booted-system && ln -s /bin/true /run/booted-system/kernel")
settings = f"""\n[agent.upgrade]\nunit = "own.service"\nclosure_command = 'sh /root/switch-closure.sh {own.strip()} "$1"'\n"""
write_file(node, "/etc/drover/drover.toml", config_of(node) + settings)
bring_up_cluster()

with subtest("the operator's unit decides the result, and its output is shown"):
    assert "/etc/updates: No such file" in upgrade(code=1)
    node.succeed("touch /etc/updates")
    assert "upgrade succeeded" in upgrade()

with subtest("a closure that only a cache has signed is rejected, and so is one that needs no signature"):
    foreign = publish("foreign", "public")
    assert "is not signed by a key" in upgrade(f"--closure {node.name}={foreign}", code=1)
    added = node.succeed(f"cp -r {foreign} /tmp/added && nix-store --add /tmp/added").strip()
    assert "is content-addressed" in upgrade(f"--closure {node.name}={added}", code=1)
    assert "must be a path" in upgrade(f"--closure {node.name}=/tmp/added", code=2)
    assert switches() == []

with subtest("a signed closure is fetched and activated, or booted if its kernel differs"):
    same = publish("same", "own")
    assert "needs a reboot" not in upgrade(f"--closure {node.name}={same}")
    assert node.succeed("readlink -f /nix/var/nix/profiles/system").strip() == same
    newer = publish("newer", "own", kernel="/bin/false")
    assert "needs a reboot" in upgrade(f"--closure {node.name}={newer} --reboot never")
    assert switches() == ["same switch", "newer boot"], switches()
