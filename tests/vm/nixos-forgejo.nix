# The app of the README and the template: a repository of Forgejo outlives the move of its volume, and a job runs the service of its dumps.
{ pkgs, ... }:
let
  inherit ((import ../../nixos-module/template/apps.nix { inherit pkgs; }).services.drover) apps;
in
{
  name = "drover-nixos-forgejo";
  meta.maintainers = [ ];

  nodes = {
    n1 = {
      imports = [
        ../../nixos-module/scenarios/one-machine.nix
        # Virtual machines can need longer than the template's deadline.
        { services.drover.apps."/git" = removeAttrs apps."/git" [ "rollout" ]; }
      ];
      services.drover = {
        openFirewall = true;
        edge.enable = true;
        apps."/git".nixos.services.forgejo.dump.enable = true;
        jobs.dump = {
          app = "/git";
          service = "forgejo-dump";
        };
      };
      networking.hosts."127.0.0.1" = [ "git.example.org" ];
      environment.systemPackages = [ pkgs.git ];
    };

    # It declares nothing, and gets the system from the cluster.
    n2 = {
      imports = [ ./worker.nix ];
      services.drover.agent.systems = [ "/git" ];
    };
  };

  globalTimeout = 2400;

  testScript = ''
    forgejo = "drover exec /git -- runuser -u forgejo -- env FORGEJO_WORK_DIR=/var/lib/forgejo ${pkgs.lib.getExe pkgs.forgejo-lts}"
    forge = "http://alice:totallysafe@git.example.org"

    start_cluster()
    (before,) = wait_running("/git", 1)

    with subtest("a user pushes to a repository through the edge"):
        n1.succeed(f"{forgejo} admin user create --username alice --password totallysafe --email alice@example.org --must-change-password=false")
        n1.wait_until_succeeds(f"curl --fail {forge}/api/v1/user", timeout=SOON)
        created = json.loads(n1.succeed(f"""curl --fail --json '{{"name": "notes"}}' {forge}/api/v1/user/repos"""))
        t.assertEqual(created["clone_url"], "https://git.example.org/alice/notes.git")
        n1.succeed(
            "git init --initial-branch=main /tmp/notes && cd /tmp/notes && echo kept > note && git add note",
            "git -C /tmp/notes -c user.name=alice -c user.email=alice@example.org commit --message=first",
            f"git -C /tmp/notes push {forge}/alice/notes.git main",
        )
        t.assertIn("/alice/notes.git", n1.succeed("drover logs /git --unit forgejo"))

    with subtest("the job makes a dump, and the timer is gone"):
        n1.succeed("drover jobs run dump --wait")
        t.assertIn(".zip", n1.succeed("drover exec /git -- ls /var/lib/forgejo/dump"))
        t.assertNotIn("forgejo-dump", n1.succeed("drover exec /git -- systemctl list-timers --all"))

    with subtest("the account and the repository follow the volume to the other node"):
        (other,) = {"n1", "n2"} - {before["node"]}
        n1.succeed(f"drover volumes move /git:var --to {other}")
        t.assertEqual(wait_running("/git", 1, timeout=900)[0]["node"], other)
        n1.wait_until_succeeds(f"curl --fail {forge}/api/v1/user", timeout=300)
        t.assertEqual(n1.succeed(f"git clone --quiet {forge}/alice/notes.git /tmp/copy && cat /tmp/copy/note"), "kept\n")
  '';
}
