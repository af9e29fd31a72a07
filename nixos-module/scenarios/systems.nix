# A service of NixOS as an app, with a secret and ssh, a job that takes over its timer, and a job that boots a system of its own.
{
  imports = [ ./one-machine.nix ];

  services.drover = {
    edge.enable = true;
    nixosDefaults.time.timeZone = "Europe/Berlin";
    secrets."git/smtp".file = "/run/secrets/smtp";

    apps."/git" = {
      nixos = {
        services.forgejo = {
          enable = true;
          dump.enable = true;
          secrets.mailer.PASSWD = "/run/secrets/smtp";
          settings.server = {
            ROOT_URL = "https://git.example.org/";
            START_SSH_SERVER = true;
            SSH_DOMAIN = "git.example.org";
            SSH_PORT = 10022;
          };
        };
        system.stateVersion = "26.11";
      };
      mem = "1G";
      files = [
        {
          path = "/run/secrets/smtp";
          secret = "/git/smtp";
          owner = "forgejo";
        }
      ];
      routes = [
        {
          host = "git.example.org";
          port = 3000;
        }
      ];
      # Edges forward this port as plain TCP.
      container.portMappings = [
        {
          containerPort = 10022;
          servicePort = 10022;
        }
      ];
      labels.HAPROXY_GROUP = "external";
    };

    jobs.dump = {
      app = "/git";
      service = "forgejo-dump";
    };

    jobs.report = {
      nixos = {
        systemd.services.report = {
          script = "echo nothing new";
          serviceConfig.Type = "oneshot";
          startAt = "Mon 08:00";
        };
        system.stateVersion = "26.11";
      };
      service = "report";
    };
  };
}
