# Nextcloud with nginx, PHP, PostgreSQL and Redis as one app: a file outlives the move of its volume, and a job takes over its cron.
{
  name = "drover-nixos-nextcloud";
  meta.maintainers = [ ];

  defaults.virtualisation.memorySize = 3072;

  nodes = {
    n1 = {
      imports = [ ../../nixos-module/scenarios/one-machine.nix ];
      services.drover = {
        openFirewall = true;
        edge.enable = true;
        secrets."cloud/admin".file = "/run/secrets/cloud-admin";

        apps."/cloud" = {
          nixos = {
            services.nextcloud = {
              enable = true;
              hostName = "cloud.example.org";
              # The machines of a test do not reach it.
              appstoreEnable = false;
              database.createLocally = true;
              config.dbtype = "pgsql";
              config.adminuser = "root";
              config.adminpassFile = "/run/secrets/admin";
            };
            system.stateVersion = "26.11";
          };
          mem = "1536M";
          files = [
            {
              path = "/run/secrets/admin";
              secret = "/cloud/admin";
            }
          ];
          routes = [
            {
              host = "cloud.example.org";
              port = 80;
            }
          ];
        };

        jobs.cron = {
          app = "/cloud";
          service = "nextcloud-cron";
        };
      };
      networking.hosts."127.0.0.1" = [ "cloud.example.org" ];
    };

    n2 = {
      imports = [ ./worker.nix ];
      services.drover.agent.systems = [ "/cloud" ];
    };
  };

  secrets."cloud/admin" = "totally-safe-password";

  globalTimeout = 2400;

  testScript = ''
    note = "--fail --user root:totally-safe-password http://cloud.example.org/remote.php/dav/files/root/note.txt"

    start_cluster()
    (before,) = wait_running("/cloud", 1)

    with subtest("the administrator, whose password is a secret, stores a file through the edge"):
        n1.succeed("echo kept > /tmp/note")
        n1.wait_until_succeeds(f"curl --upload-file /tmp/note {note}", timeout=300)

    with subtest("the job runs the cron, and the timer is gone"):
        n1.succeed("drover jobs run cron --wait")
        t.assertEqual(n1.succeed("drover exec /cloud -- nextcloud-occ config:app:get core backgroundjobs_mode").strip(), "cron")
        t.assertNotIn("nextcloud-cron", n1.succeed("drover exec /cloud -- systemctl list-timers --all"))

    with subtest("the database and the file follow the volume to the other node"):
        (other,) = {"n1", "n2"} - {before["node"]}
        n1.succeed(f"drover volumes move /cloud:var --to {other}")
        t.assertEqual(wait_running("/cloud", 1, timeout=900)[0]["node"], other)
        t.assertEqual(n1.wait_until_succeeds(f"curl {note}", timeout=300), "kept\n")
  '';
}
