# nodes: masters=3 agents=0 vm=false alone=true systemd=nixos timeout=600
"""On the template's cluster, an operator changes a declared secret and a declared app manually. Both survive a reboot of the machine that
declares them, and a power cut of all, also if that machine returns first and has another secret to set."""

DECLARED = """{
  services.drover.apps."/git".enable = false;
  services.drover.apps."/web".enable = false;
  services.drover.backups.repository = null;
  services.drover.secrets = { "shop/key".file = "/var/lib/secrets/key"; "shop/other".file = "/var/lib/secrets/other"; };
  services.drover.apps."shop/vault" = { script = "exec sleep infinity"; instances = 1; cpus = 0.1; env.KEY.secret = "shop/key"; };
}"""


def secrets() -> dict[str, int]:
    return {secret["name"]: secret["version"] for secret in ask("GET", "/drover/v1/secrets")["secrets"]}


def wait_for_units() -> None:
    """Waits until the machine has done all that it does after a boot."""
    n1.wait_until_succeeds("systemctl is-active multi-user.target && systemctl is-active droverd-apply", timeout=120)
    n1.wait_until_succeeds("systemctl show --property=ActiveState droverd-secrets | grep =inactive", timeout=120)


def check_manual_changes() -> None:
    wait_whole()
    wait_for_units()
    t.assertEqual((secrets()["/shop/key"], ask("GET", "/v2/apps/shop/vault")["app"]["instances"]), (2, 2))


def start_alone_after_power_cut() -> None:
    for machine in machines:
        cut_power(machine)
    power_on(n1)
    n1.wait_for_unit("multi-user.target", timeout=120)


for machine in machines:
    machine.give_disk(STORE, 512)
start_all()
note_start()
wanted = [(n1, "authority", "authority"), (n2, "master", "master-token"), (n3, "master", "master-token")]
give_secrets(n1, [(machine, role, f"/var/lib/secrets/drover/{file}") for machine, role, file in wanted])
for name in ("key", "other"):
    write_file(n1, f"/var/lib/secrets/{name}", "declared")
for machine in machines:
    template = f"(import <drover/nixos-module/template/machines.nix>).{machine.name}"
    applying = f"{{ services.drover.apply.enable = {json.dumps(machine is n1)}; }}"
    t.assertEqual(machine.switch_to(template, "import <drover/nixos-module/template/apps.nix>", applying, DECLARED), (0, ""))
wait_whole()
wait_for_units()
wait_running("/shop/vault", 1)
n1.succeed("echo manual | drover secrets set /shop/key", "drover apps scale /shop/vault=2")
check_manual_changes()

with subtest("a reboot of the applying master undoes nothing, and sets a secret that the cluster lacks"):
    n1.succeed("drover secrets delete /shop/other --yes")
    n1.shutdown()
    n1.start()
    check_manual_changes()
    t.assertIn("/shop/other", secrets())

with subtest("alone after a power cut, it shows no old state, and still explains the cluster"):
    start_alone_after_power_cut()
    for command in ("secrets list", "status"):
        t.assertIn("has not caught up", n1.succeed(f"drover {command} --stale 2>&1 || test $? = 69"))
    t.assertIn("ends at term", n1.succeed("drover masters list --stale 2>&1"))

with subtest("when the others return, nothing is undone"):
    for machine in (n2, n3):
        power_on(machine)
    check_manual_changes()

with subtest("nor if the boot has to wait for a leader, to set a secret whose file has changed"):
    before = secrets()["/shop/other"]
    n1.succeed("echo changed > /var/lib/secrets/other", "sync")
    start_alone_after_power_cut()
    for machine in (n2, n3):
        power_on(machine)
    check_manual_changes()
    t.assertEqual(secrets()["/shop/other"], before + 1)
    for task in wait_running("/shop/vault", 2, timeout=120):
        t.assertEqual(n1.succeed(f"drover exec {task['id']} -- printenv KEY").strip(), "manual")
