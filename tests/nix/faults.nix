# Invalid declarations, each with the beginning of its error message or its warning.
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
      declared = app { nixos = { }; };
      expect = "apps.web: has a program beside `nixos`";
    }
    {
      declared.apps.web = { nixos = { }; system = "/nix/store/00000000000000000000000000000000-web"; };
      expect = "apps.web: `nixos` and `system` are both set";
    }
    {
      declared = app { files = [ { path = "a"; text = ""; owner = "web"; } ]; };
      expect = "apps.web.files: a: `owner` needs `nixos` or `system`";
    }
    {
      declared.jobs.dump.app = "/git";
      expect = "jobs.dump.service: must name the service";
    }
    {
      declared.jobs.dump.service = "dump";
      expect = "jobs.dump.service: needs the system that has it";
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
      declared = job {
        parents = [ "extract" ];
        schedule = "@daily";
      };
      expect = "jobs.nightly: must have only one of";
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
      declared.apps.web = { };
      expect = "apps.web: has no program; set `script`, `cmd`, `args`, `image` or `nixos`";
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
      declared.apps."Shop/web".command = "web";
      expect = ''apps."Shop/web".id: /Shop/web must consist of lower-case letters'';
    }
    {
      declared = unit { MemoryHihg = "1G"; };
      expect = "apps.web.serviceConfig.MemoryHihg: is not a unit property that drover supports; did you mean MemoryHigh?";
    }
    {
      declared = unit { MemoryMaximum = "1G"; };
      expect = "apps.web.serviceConfig.MemoryMaximum: is not a unit property that drover supports; for MemoryMax, use the option `mem`";
    }
    {
      declared = unit { Colour = "blue"; };
      expect = "apps.web.serviceConfig.Colour: is not a unit property that drover supports; see docs/";
    }
    {
      declared = unit { LoadCredential = "db"; };
      expect = "apps.web.serviceConfig.LoadCredential: must be NAME:/PATH";
    }
    {
      declared = unit { SetCredential = "db:secret"; };
      expect = "apps.web.serviceConfig.SetCredential: every local user can read";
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
      declared = app { credentials.db = "secrets/db"; };
      expect = "apps.web.credentials.db: 'secrets/db' must be the absolute path";
    }
    {
      declared = job {
        startAt = [ "02:30" ];
        credentials."a:b" = "/run/secrets/db";
      };
      expect = "jobs.nightly.credentials.\"a:b\": must be named with at most 64 letters";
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
      declared = app { files = [ { path = "key"; text = ""; secret = "/key"; } ]; };
      expect = "apps.web.files: key: must have exactly one of `text`, `source`, `secret` and `template`";
    }
    {
      declared = app { files = [ { path = "web.ini"; source = "/etc/web.ini"; } ]; };
      expect = "apps.web.files: web.ini: the source /etc/web.ini is not in the Nix store";
    }
    {
      declared = job {
        volumes = [ { name = "data"; path = "data"; of = "/db"; } ];
        backup.keep.daily = 3;
      };
      expect = "jobs.nightly.backup: needs a volume of its own";
    }
    {
      declared = app {
        volumes = [ { name = "a"; path = "a"; } { name = "b"; path = "b"; } ];
        backup.cmd = "dump";
      };
      expect = "apps.web.backup.cmd: prints the archive of one volume, but there are 2";
    }
    {
      declared = app {
        volumes = [ { name = "a"; path = "a"; } ];
        backup.schedule = "daily";
      };
      expect = "apps.web.backup.schedule: 'daily' is not a schedule";
    }
    {
      declared = unit { User = "web"; };
      expect = "apps.web.serviceConfig.User: use the option `user`";
    }
    {
      declared = unit { Type = "simple"; };
      expect = "apps.web.serviceConfig.Type: must be exec or notify";
    }
    {
      declared = unit { ProtectHome = "maybe"; };
      expect = "apps.web.serviceConfig.ProtectHome: must be read-only, tmpfs, true or false";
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
      declared.notifiers.ops.nodes = true;
      expect = "notifiers.ops: must have exactly one of `webhook`, `mail` and `job`";
    }
    {
      declared.notifiers.ops = { job = "page"; format = "slack"; };
      expect = "notifiers.ops.format: is only for `webhook`";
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
      expect = "jobs.nightly: must have only one of `startAt`, `schedule` and `after`";
    }
    {
      declared = job {
        startAt = [
          "02:30"
          "14:60"
        ];
      };
      expect = "jobs.nightly.startAt: '14:60' is not a calendar event";
    }
    {
      declared = { timeZone = "Europe/Berlin"; } // job {
        schedule = [
          "@daily"
          "CRON_TZ=Asia/Tokyo 0 3 * * *"
        ];
      };
      expect = "jobs.nightly.schedule: only some of the schedules have a time zone of their own";
    }
    {
      declared = job { startAt = [ "30 2 * * 1-5" ]; };
      expect = "jobs.nightly.startAt: '30 2 * * 1-5' is not a calendar event: use `schedule`";
    }
    {
      declared = job { startAt = [ "nightly" ]; };
      expect = "jobs.nightly.startAt: 'nightly' is not a calendar event: write";
    }
    {
      declared = job { startAt = [ "25:00" ]; };
      expect = "jobs.nightly.startAt: '25:00' is not a calendar event: the hour '25' is invalid";
    }
    {
      declared = job { schedule = "0 25 * * *"; };
      expect = "jobs.nightly.schedule: '0 25 * * *' is not a schedule: the hour '25' is invalid";
    }
    {
      declared = job { schedule = "every night"; };
      expect = "jobs.nightly.schedule: 'every night' is not a schedule";
    }
    {
      declared.jobs."the nightly" = {
        command = "backup";
        schedule = "@daily";
      };
      expect = ''jobs."the nightly".name: 'the nightly' must consist of letters'';
    }
  ];
in
map (case: {
  expect = "services.drover.${case.expect}";
  said = (rendered case.declared).${if case.isWarning or false then "warnings" else "faults"};
}) cases
