# Mistakes that the evaluation finds, each with the beginning of its error or its warning. Those that the build finds are in `MISTAKES` of
# tests/test_nix.py.
let
  render = import ../../nixos-module/apps/render.nix;

  rendered =
    declared:
    render (
      {
        apps = { };
        jobs = { };
      }
      // declared
    );

  app = options: { apps.web = { command = "web"; } // options; };
  unit = serviceConfig: app { inherit serviceConfig; };
  job =
    options:
    {
      jobs.nightly = {
        command = "backup";
      }
      // options;
    };

  cases = [
    {
      declared = app {
        serviceConfig.Nice = 5;
        unit.Nice = "6";
      };
      expect = "apps.web.unit.Nice: another option gives this field another value";
    }
    {
      declared = app { sidecars = [ { name = "proxy"; serviceConfig.Nice = 5; unit.Nice = "6"; } ]; };
      expect = "apps.web.sidecars: proxy: unit.Nice: `serviceConfig` gives it another value";
    }
    {
      declared = app { init = [ { name = "render"; serviceConfig = { Nice = 5; UMask = "0077"; }; unit = { Nice = "5"; UMask = "0022"; }; } ]; };
      expect = "apps.web.init: render: unit.UMask: `serviceConfig` gives it another value";
    }
    {
      declared.apps.web = { nixos = { }; system = "/nix/store/00000000000000000000000000000000-web"; };
      expect = "apps.web: `nixos` and `system` are both set";
    }
    {
      declared.jobs.dump = { app = "git"; service = "dump"; };
      expect = "jobs.dump.app: services.drover.apps.git does not exist";
    }
    {
      declared = app { } // { jobs.dump = { app = "/web"; service = "dump"; }; };
      expect = "jobs.dump.app: services.drover.apps.web has no services";
    }
    {
      declared = app { unit.LoadCredential = "db:/nix/store/00000000000000000000000000000000-db"; };
      expect = "apps.web.unit.LoadCredential: db:/nix/store/00000000000000000000000000000000-db is in the Nix store";
    }
    {
      declared.apps = {
        "shop/db" = {
          command = "db";
          enable = false;
        };
        "shop/web" = {
          command = "web";
          after = [ "db" ];
        };
      };
      expect = ''apps."shop/web".after: services.drover.apps."shop/db" has `enable = false`'';
    }
    {
      declared.apps = {
        web.command = "a";
        other = {
          id = "/web";
          command = "b";
        };
      };
      expect = "apps.web: /web is also declared by services.drover.apps.other; rename or remove";
    }
    {
      declared.apps = {
        web.command = "a";
        other = {
          definition.id = "web";
          command = "b";
        };
      };
      expect = "apps.web: /web is also declared by services.drover.apps.other; rename or remove";
    }
    {
      declared = app { credentials.db = "/nix/store/00000000000000000000000000000000-db"; };
      expect = "apps.web.credentials.db: /nix/store/00000000000000000000000000000000-db is in the Nix store";
    }
    {
      declared = app { credentials.db = ./faults.nix; };
      expect = "apps.web.credentials.db: ${toString ./faults.nix} is a file on this machine; write the path of a file on the nodes in quotes";
    }
    {
      declared = unit { LoadCredential = [ "key:/run/key db:/nix/store/00000000000000000000000000000000-db" ]; };
      expect = "apps.web.serviceConfig.LoadCredential: db:/nix/store/00000000000000000000000000000000-db is in the Nix store";
    }
    {
      declared = app {
        definition.unit.LoadCredential = "db:/nix/store/00000000000000000000000000000000-db";
      };
      expect = "apps.web.definition.unit.LoadCredential: db:/nix/store/00000000000000000000000000000000-db is in the Nix store";
    }
    {
      declared.secrets.db.file = "/nix/store/00000000000000000000000000000000-db";
      expect = "secrets.db.file: /nix/store/00000000000000000000000000000000-db is in the Nix store";
    }
    {
      declared.secrets."shop/db".file = ./faults.nix;
      expect = ''secrets."shop/db".file: ${toString ./faults.nix} is a path of Nix'';
    }
    {
      declared.secrets.db = { };
      expect = "secrets.db: must have either `file` or `generate = true`";
    }
    {
      declared.secrets.db = {
        file = "/run/secrets/db";
        generate = true;
      };
      expect = "secrets.db: must have either `file` or `generate = true`";
    }
    {
      declared.secrets."Shop/db".generate = true;
      expect = ''secrets."Shop/db": 'Shop/db' must be a path like the id of an app'';
    }
    {
      declared.secrets = {
        "/shop/DB_KEY".generate = true;
        "shop/DB_KEY".file = "/run/secrets/db";
      };
      expect = ''secrets."shop/DB_KEY": /shop/DB_KEY is also declared by services.drover.secrets."/shop/DB_KEY"'';
    }
    {
      declared = app { environment.KEY.secret = "/run/secrets/key"; };
      expect = "apps.web.env.KEY.secret: /run/secrets/key is a file, not the name of a secret";
    }
    {
      declared = app { environment.KEY = { secret = "/key"; template = "\${secret.key}"; }; };
      expect = "apps.web.env.KEY: must have exactly one of `secret` and `template`";
    }
    {
      declared = app { files = [ { path = "key"; secret = ./faults.nix; } ]; };
      expect = "apps.web.files: key: ${toString ./faults.nix} is a file, not the name of a secret";
    }
    {
      declared = app { files = [ { path = "web.ini"; source = "/etc/web.ini"; } ]; };
      expect = "apps.web.files: web.ini: the source /etc/web.ini is not in the Nix store";
    }
    {
      declared = unit { SyslogIdentifier = "%n"; };
      expect = "apps.web.serviceConfig.SyslogIdentifier: drover does not expand specifiers";
    }
    {
      declared = unit {
        SystemCallFilter = [
          "@system-service"
          "~@mount"
        ];
      };
      expect = "apps.web.serviceConfig.SystemCallFilter: must be either a list of what is allowed";
    }
    {
      declared = app { after = [ "network-online.target" ]; };
      expect = "apps.web.after: network-online.target is a unit of systemd";
    }
    {
      declared = app { after = [ "db" ]; };
      expect = "apps.web.after: services.drover.apps.db does not exist; if it is declared elsewhere, use `dependencies`";
    }
    {
      declared.apps = {
        web = {
          command = "web";
          after = [ "db" ];
        };
        db = {
          enable = false;
          command = "db";
        };
      };
      expect = "apps.web.after: services.drover.apps.db has `enable = false`";
    }
    {
      declared.apps = {
        web = {
          command = "web";
          after = [ "db" ];
        };
        db = {
          id = "shop/db";
          command = "db";
          after = [ "/web" ];
        };
      };
      expect = "apps.db.after: /shop/db and /web wait for each other; remove one of these dependencies";
    }
    {
      declared = job { after = [ "nightly" ]; };
      expect = "jobs.nightly.after: nightly waits for itself";
    }
    {
      declared = job { after = [ "extract" ]; };
      expect = "jobs.nightly.after: services.drover.jobs.extract does not exist; if it is declared elsewhere, use `parents`";
    }
    {
      declared.notifiers.ops.webhook.secret = "/run/secrets/hook";
      expect = "notifiers.ops.webhook.secret: /run/secrets/hook is a file, not the name of a secret";
    }
    {
      declared.notifiers.ops.mail.password.secret = "/run/agenix/smtp";
      expect = "notifiers.ops.mail.password.secret: /run/agenix/smtp is a file";
    }
    {
      declared = job { ping.secret = "/run/secrets/ping"; };
      expect = "jobs.nightly.ping.secret: /run/secrets/ping is a file";
    }
    {
      declared.notifiers.ops.mail.password = "sesame";
      isWarning = true;
      expect = "notifiers.ops.mail.password: the password would be in the Nix store";
    }
    {
      declared.notifiers.ops = { webhook = "https://chat.example.org/T0/B0"; format = "slack"; };
      isWarning = true;
      expect = "notifiers.ops.webhook: the address, with its token, would be in the Nix store";
    }
    {
      declared.notifiers.ops.webhook = "https://ops:sesame@chat.example.org/";
      isWarning = true;
      expect = "notifiers.ops.webhook: the password in the address would be";
    }
    {
      declared = job { ping = "https://ops:sesame@watch.example.org/"; };
      isWarning = true;
      expect = "jobs.nightly.ping: the password in the address would be";
    }
    {
      declared = app { fetch = [ { uri = "https://ops:sesame@example.org/a.tar"; } ]; };
      isWarning = true;
      expect = "apps.web.fetch: the password in an address would be";
    }
    {
      declared = job {
        startAt = [ "02:30" ];
        schedule = "@daily";
      };
      expect = "jobs.nightly: must have only one of `startAt`, `schedule` and `definition.schedule`";
    }
    {
      declared.jobs = { a.command = "a"; b = { command = "b"; after = [ "a" ]; definition.parents = [ "c" ]; }; };
      expect = "jobs.b: `definition.parents` would replace";
    }
    {
      declared = job { parents = [ "a" ]; definition.parents = [ "c" ]; };
      expect = "jobs.nightly: `definition.parents` would replace";
    }
    {
      declared = app { credentials."a:/x b" = "/run/secrets/b"; };
      expect = "apps.web.credentials.\"a:/x b\": must have no spaces";
    }
  ];
in
map (case: {
  expect = "services.drover.${case.expect}";
  said = (rendered case.declared).${if case.isWarning or false then "warnings" else "faults"};
}) cases
