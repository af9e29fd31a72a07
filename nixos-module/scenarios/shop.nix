# A shop like examples/shop: a database and a web app on the cluster network, with HTTPS, a migration and canaries, an exporter on every
# node, and jobs that dump it. The machine needs no line for that network, and `drover nodes upgrade` can upgrade it.
{ pkgs, ... }:
{
  imports = [ ./one-machine.nix ];

  # nixos-upgrade.service, which only drover starts.
  system.autoUpgrade.enable = true;
  system.autoUpgrade.flake = "github:example/site";
  systemd.timers.nixos-upgrade.enable = false;

  services.drover = {
    agent.upgrade.unit = "nixos-upgrade.service";
    agent.upgrade.trustedKeys = [ "deploy-1:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=" ];
    edge.enable = true;
    edge.openFirewall = true;
    settings.master.acme.contact = "ops@example.org";
    settings.master.acme.dns."example.org" = {
      provider = "hetzner";
      environment_file = "/run/secrets/dns";
    };
    secrets."shop/db-password".generate = true;
    secrets."ops/chat-url".file = "/run/secrets/chat-url";

    apps."shop/db" = {
      image = "postgres:17";
      mem = "512M";
      volumes = [
        {
          name = "data";
          path = "/var/lib/postgresql/data";
        }
      ];
      env.POSTGRES_USER = "shop";
      env.POSTGRES_PASSWORD.secret = "shop/db-password";
      healthChecks = [
        {
          command = "pg_isready -h 127.0.0.1 -U shop";
          intervalSeconds = 10;
        }
      ];
      reachableFrom = [ "/reports" ];
    };

    apps."shop/web" = {
      image = "python:3-slim";
      cmd = "exec shop serve";
      instances = 3;
      dependencies = [ "db" ];
      env.DATABASE = "postgres://shop@db:5432/shop";
      files = [
        {
          path = "/usr/local/bin/shop";
          source = ../../examples/shop/shop.py;
          mode = "0755";
        }
        {
          path = "/etc/shop.sql";
          source = ../../examples/shop/schema.sql;
        }
        {
          path = "/etc/shop.ini";
          source = ../../examples/shop/shop.ini;
        }
        {
          path = "/run/secrets/db";
          secret = "shop/db-password";
        }
      ];
      routes = [
        {
          host = "shop.example.org";
          port = 8000;
        }
      ];
      healthChecks = [
        {
          path = "/health";
          port = 8000;
          intervalSeconds = 5;
        }
      ];
      beforeDeploy.cmd = "shop migrate";
      rollout = {
        deadline = "5min";
        canary = 1;
        promote = "15s";
        rollback = true;
      };
    };
    apply.timeout = "10min";

    apps.node-exporter = {
      path = [ pkgs.prometheus-node-exporter ];
      script = "exec node_exporter --web.listen-address=:$PORT0";
      everyNode = true;
    };

    jobs.backup = {
      group = "/shop";
      image = "postgres:17";
      schedule = "30 2 * * *";
      cmd = "pg_dump -h db -U shop -Fc -f /dumps/new shop && mv /dumps/new /dumps/latest";
      env.PGPASSWORD.secret = "shop/db-password";
      volumes = [
        {
          name = "dumps";
          path = "/dumps";
        }
      ];
    };

    jobs.check-backup = {
      group = "/shop";
      image = "postgres:17";
      after = [ "backup" ];
      cmd = "pg_restore --list /dumps/latest";
      volumes = [
        {
          name = "dumps";
          path = "/dumps";
          of = "backup";
          readOnly = true;
        }
      ];
    };

    jobs.revenue = {
      group = "/reports";
      network = "cluster";
      script = "exec report db.shop.drover.internal";
    };

    notifiers.ops = {
      webhook.secret = "ops/chat-url";
      format = "slack";
      covers = [ "/" ];
    };
  };
}
