# A cluster of one machine with a web app that its edge serves, a nightly job, and a job that runs after it. A switch applies changes to
# the cluster, and a rollback restores the previous state.
{ config, pkgs, ... }:
{
  services.drover = {
    enable = true;
    master.enable = true;
    master.clusterInit = true;
    agent.enable = true;
    edge.enable = true;
    edge.openFirewall = true;

    apps."shop/web" = {
      path = [ pkgs.python3 ];
      script = ''
        exec python3 -m http.server --directory ${pkgs.writeTextDir "index.html" "Hello"} "$PORT0"
      '';
      instances = 3;
      cpus = 0.1;
      mem = "64M";
      healthChecks = [
        {
          path = "/";
          gracePeriodSeconds = 60;
          intervalSeconds = 10;
        }
      ];
      labels.HAPROXY_0_VHOST = "shop.example.org";
      # During an update, one additional instance may run.
      upgradeStrategy.maximumOverCapacity = 0.34;
    };

    jobs = {
      backup = {
        description = "Daily backup of the shop";
        startAt = "02:30";
        path = [
          pkgs.gnutar
          pkgs.openssl
        ];
        # The node must allow the account, the directory and the credential: see settings below.
        user = "backup";
        serviceConfig.ReadWritePaths = [ "/srv/backup" ];
        credentials.key = "/run/secrets/backup-key";
        script = ''
          tar --create /srv/shop |
            openssl enc -aes-256-cbc -pbkdf2 -pass "file:$CREDENTIALS_DIRECTORY/key" -out "/srv/backup/$(date +%A).tar.enc"
        '';
      };

      # Runs as soon as the backup has succeeded.
      report = {
        after = [ "backup" ];
        script = ''
          echo "the newest backup is from $DROVER_JOB_SLOT"
        '';
      };
    };

    settings.agent.tasks = {
      users = [ config.users.users.backup.name ];
      writable = [ "/srv/backup" ];
      credentials.backup = [ "/run/secrets/backup-key" ];
    };
  };

  users.users.backup = {
    isSystemUser = true;
    group = "backup";
  };
  users.groups.backup = { };
}
