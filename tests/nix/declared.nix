# The declarations of a machine in several generations. `render.nix` converts them to `declared.json`. `tests/test_nix.py` compares it, and the
# lab applies it. Nodes of the lab have no Nix, so all programs are commands.
let
  render = import ../../nixos-module/apps/render.nix;

  web = {
    id = "shop/web";
    command = "exec python3 -m http.server $PORT0";
    instances = 3;
    cpus = 0.1;
    mem = 64;
    environment.GREETING = "100 % $HOME";
    ports = [
      {
        name = "http";
        port = 0;
      }
    ];
    healthChecks = [
      {
        path = "/";
        gracePeriodSeconds = 60;
        intervalSeconds = 1;
      }
    ];
    constraints = [
      [
        "hostname"
        "GROUP_BY"
      ]
    ];
    labels.HAPROXY_0_VHOST = "shop.example.org";
    serviceConfig = {
      MemoryHigh = "60M";
      PrivateTmp = true;
      SystemCallFilter = [
        "~@clock"
        "~@mount"
      ];
    };
    after = [ "queue" ];
  };

  queue = {
    command = [
      "sleep"
      "infinity"
    ];
    cpus = 0.1;
    mem = 32;
    ports = [ ];
    definition.settlingSeconds = 0;
  };

  backup = {
    command = "echo saved";
    startAt = [ "02:30" ];
    definition.retries = 0;
  };

  report = {
    command = [
      "echo"
      "backup of"
      "$HOME"
    ];
    after = [ "backup" ];
    environment.KEEP = "14";
  };

  # It appends its file and its secrets to its volume.
  store = {
    id = "shop/store";
    command = ''echo "$(cat motd) $PASSWORD $(cat key)" >> data/starts && exec sleep infinity'';
    cpus = 0.1;
    mem = 32;
    ports = [ ];
    environment.PASSWORD.secret = "shop/password";
    volumes = [
      {
        name = "data";
        path = "data";
        size = "8M";
      }
    ];
    files = [
      {
        path = "motd";
        text = "one";
      }
      {
        path = "key";
        secret = "/shop/password";
        mode = "0400";
      }
    ];
    definition.settlingSeconds = 0;
  };

  dump = {
    group = "/shop";
    command = ''sed "s/$PASSWORD/$MARK/g" data/starts'';
    schedule = "@yearly";
    environment.MARK = "secret";
    environment.PASSWORD.template = "\${secret.password}";
    volumes = [
      {
        name = "data";
        path = "data";
        of = "store";
        readOnly = true;
      }
    ];
  };

  generations = {
    first = {
      apps = { inherit web queue; };
      jobs = { inherit backup report; };
    };

    # Another greeting, without the queue, and with a schedule for the report.
    changed = {
      apps.web = removeAttrs web [ "after" ] // {
        environment.GREETING = "hello";
      };
      jobs = {
        inherit backup;
        report = removeAttrs report [ "after" ] // {
          schedule = "0 6 * * mon-fri";
          timeZone = "Asia/Tokyo";
        };
      };
    };

    # A version that exits immediately.
    bad = {
      apps = {
        inherit queue;
        web = web // {
          command = "exit 1";
        };
      };
      jobs = { inherit backup report; };
    };

    # Secrets that no node of the lab has.
    secrets = {
      apps.web = queue // {
        credentials.db = "/run/secrets/shop/db";
        credentials.key = "/run/secrets/shop/key";
        serviceConfig.LoadCredential = "ca:/etc/ssl/ca.pem";
      };
      jobs.backup = backup // {
        credentials.key = "/run/secrets/backup";
      };
    };

    data = {
      apps = { inherit store; };
      jobs = { inherit dump; };
    };

    # Another content of the file.
    data-changed = {
      apps.store = store // {
        files = map (file: if file ? text then file // { text = "two"; } else file) store.files;
      };
      jobs = { inherit dump; };
    };

    # As the module passes them: with null for what is not set.
    backups = {
      apps = {
        store = store // {
          backup = {
            schedule = "@hourly";
            keep = {
              within = "2d";
              daily = 30;
              monthly = null;
            };
            maxFreeze = 10;
            cmd = "tar -C data -c .";
            check = 0;
          };
        };
        plain = store // {
          id = "shop/plain";
          backup = {
            schedule = null;
            keep.daily = null;
          };
        };
      };
      jobs.cache = {
        command = "true";
        inherit (store) volumes;
        backup = false;
      };
    };

    # Limits, devices, downloads and notifiers. No node of the lab has these devices.
    notifiers = removeAttrs (import ../../nixos-module/scenarios/apps-with-notifiers.nix).services.drover [ "settings" ];

    policies = {
      apps = { };
      inherit ((import ../../nixos-module/scenarios/jobs-with-policies.nix).services.drover) jobs;
    };

    network = {
      jobs.report = {
        command = "exec report";
        group = "/reports";
        network = "cluster";
        egress = [ ];
      };
      apps."shop/web" = {
        image = "shop:42";
        reachableFrom = [ "/reports" ];
        egress = [ ];
        routes = [
          {
            host = "shop.example.org";
            path = null;
            port = 8000;
            redirect = false;
            redirects = [
              {
                from = "/old/*";
                to = "/*";
                permanent = null;
              }
            ];
            responseHeaders.Server = "";
          }
        ];
      };
    };

    nothing = {
      apps = { };
      jobs = { };
    };
  };

  rendered = builtins.mapAttrs (
    _: declared: render (declared // { timeZone = "Europe/Berlin"; })
  ) generations;
in
builtins.mapAttrs (
  name: { spec, faults, warnings, ... }: if faults ++ warnings == [ ] then spec else throw "${name}: ${toString (faults ++ warnings)}"
) rendered
