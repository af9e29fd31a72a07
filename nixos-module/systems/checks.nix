# Checks of apps and jobs with `nixos`, which build no system. Each system adds about 100 MB to an evaluation, so they are not among those of
# `nix flake check`.
{
  lib,
  pkgs,
  # Module -> the evaluation of a machine with it.
  machine,
}:
let
  declaring = drover: (machine { imports = [ ../scenarios/one-machine.nix ]; services = { inherit drover; }; }).config;
  faultsOf = config: lib.catAttrs "message" (lib.filter (entry: !entry.assertion) config.assertions);
  stateVersion.system.stateVersion = "26.05";

  passes = name: pkgs.writeText "drover-${name}" "passed";
  isEqual = found: expected: lib.assertMsg (found == expected) "found ${builtins.toJSON found}\nexpected ${builtins.toJSON expected}";
  # There is exactly one message with each of these parts, and no other.
  says =
    messages: parts:
    lib.assertMsg (
      lib.length messages == lib.length parts && lib.all (part: lib.count (lib.hasInfix part) messages == 1) parts
    ) "found:\n${lib.concatLines messages}\nexpected:\n${lib.concatLines parts}";

  configOf =
    app: nixos:
    (declaring {
      apps.a = app // { nixos.imports = [ nixos stateVersion ]; };
    }).system.build.droverSystems.apps.a.config;
  warningsOf = app: nixos: (configOf app nixos).warnings;
  volumesAt = paths: { volumes = lib.imap0 (index: path: { name = "v${toString index}"; inherit path; }) paths; };
  routesTo = map (port: { host = "a.example.org"; inherit port; });
in
{
  definitions =
    let
      inherit (machine { imports = [ ../scenarios/systems.nix ]; services.drover.apply.check = false; }) config;
      inherit (builtins.fromJSON (builtins.unsafeDiscardStringContext config.system.build.droverApps.text)) apps jobs;
      git = config.system.build.droverSystems.apps."/git".config;
      report = config.system.build.droverSystems.jobs.report.config;
      zoned = { scheduleTimeZone = "Europe/Berlin"; };
    in
    assert says (faultsOf config ++ git.warnings ++ report.warnings) [ ];
    assert isEqual (lib.getAttrs [ "system" "volumes" ] (lib.head apps)) { system = "${git.system.build.toplevel}"; volumes = [ { name = "var"; path = "/var"; } ]; };
    assert isEqual jobs [
      (zoned // { name = "dump"; app = "/git"; service = "forgejo-dump"; schedule = "OnCalendar=04:31"; })
      (zoned // { name = "report"; system = "${report.system.build.toplevel}"; service = "report"; schedule = "OnCalendar=Mon 08:00"; })
    ];
    assert lib.elem "sockets.target" git.systemd.units."dbus.socket".wantedBy && !git.systemd.services ? linger-users;
    assert lib.elem "forgejo-dump.timer" git.systemd.suppressedSystemUnits;
    assert isEqual config.services.drover.settings.agent.tasks.systems [ "/git" "report" ] && config.services.drover.settings.agent.images.enable;
    passes "definitions";

  # Neither the machine, nor the app's other options, nor a commit of nixpkgs with the same programs and another kernel changes the system.
  same-path =
    let
      nixos = { services.postgresql.enable = true; } // stateVersion;
      later = pkgs // {
        lib = pkgs.lib.extend (_: old: { trivial = old.trivial // { versionSuffix = ".later"; revisionWithDefault = _: "later"; }; });
      };
      systemOf = module: (machine { imports = [ ../scenarios/one-machine.nix module ]; }).config.system.build.droverSystems.apps.db;
      before = systemOf { services.drover.apps.db = { inherit nixos; }; };
      after = systemOf {
        networking.hostName = "other";
        time.timeZone = "Asia/Tokyo";
        services.drover.apps.db = { inherit nixos; nixosPkgs = later; mem = "2G"; };
        services.drover.nixosDefaults.boot.kernelPackages = pkgs.linuxPackages_testing;
        services.drover.apps.web.cmd = "exec web";
      };
    in
    assert isEqual after.options.system.nixos.versionSuffix.default ".later";
    assert isEqual after.config.system.build.toplevel.drvPath before.config.system.build.toplevel.drvPath;
    passes "same-path";

  # A machine that does not apply the declarations grants their systems without a look into them.
  lazy =
    let
      config = declaring {
        apply.enable = false;
        apps."shop/db".nixos.imports = [ (throw "the system was evaluated") ];
        jobs.vacuum = { app = "shop/db"; service = "vacuum"; };
      };
    in
    assert isEqual config.services.drover.settings.agent.tasks.systems [ "/shop/db" ];
    builtins.seq config.system.build.toplevel.drvPath (passes "lazy");

  faults =
    assert says
      (faultsOf (declaring {
        agent.images.enable = false;
        apps."/a" = {
          nixos = {
            assertions = [ { assertion = false; message = "its own assertion"; } ];
            systemd.services = { "each@".script = "true"; once.script = "true"; };
            systemd.timers.once = { wantedBy = [ "timers.target" ]; timerConfig.OnBootSec = "5min"; };
          };
          preStart = "true";
          files = [ { path = "/etc/a"; text = ""; owner = "absent:root"; } ];
        };
        apps.b = { cmd = "b"; nixosPkgs = pkgs; };
        jobs = lib.mapAttrs (_: service: { app = "/a"; inherit service; }) { instance = "each@a"; missing = "forgejo-dump"; once = "once.service"; };
      }))
      [
        ''services.drover.apps."/a".nixos: its own assertion''
        ''services.drover.apps."/a".nixos: system.stateVersion is not set''
        ''services.drover.apps."/a".nixos: the `owner` of /etc/a names absent, which is not in users.users''
        ''services.drover.apps."/a": `preStart` and `path` are for a program''
        "services.drover.apps.b.nixosPkgs: has no effect"
        "services.drover.jobs.missing.service: /a has no forgejo-dump.service"
        "services.drover.jobs.once: once.timer has no OnCalendar"
        "services.drover.agent.images.enable is false"
      ];
    passes "faults";

  ids =
    let
      userborn = configOf { } { services.userborn.enable = true; };
      sysusers.systemd.sysusers.enable = true;
      numbered = { users.users.nscd.uid = 900; users.groups.nscd.gid = 900; };
      alone = (import ./evaluate.nix { inherit pkgs; name = "a"; modules = [ sysusers stateVersion ]; }).config;
      firstScript = config: lib.findFirst (lib.hasPrefix "#### ") null (lib.splitString "\n" config.system.activationScripts.script);
    in
    assert says (faultsOf userborn ++ userborn.warnings) [ ];
    assert isEqual userborn.environment.etc.passwd.source "/var/lib/nixos/passwd";
    assert lib.all (config: isEqual (firstScript config) "#### Activation script snippet 00-drover-ids:") [ userborn (configOf { } { }) ];
    assert says (faultsOf (configOf { } sysusers)) [ "use services.userborn.enable instead, or set users.users.nscd.uid, users.groups.nscd.gid" ];
    assert says (faultsOf (configOf { } (sysusers // numbered)) ++ faultsOf (configOf { volumes = [ ]; } sysusers)) [ ];
    assert says (faultsOf (configOf { } { services.userborn = { enable = true; static = true; }; })) [ "services.userborn.static numbers" ];
    assert says (faultsOf (configOf { } { services.userborn = { enable = true; passwordFilesLocation = "/etc"; }; system.etc.overlay.enable = true; })) [
      "remove services.userborn.passwordFilesLocation"
      "system.etc.overlay.enable cannot work"
    ];
    assert lib.hasInfix " root:0" userborn.system.activationScripts."00-drover-ids";
    assert says (faultsOf alone ++ alone.warnings) [ "systemd.sysusers.enable numbers" ];
    builtins.seq userborn.system.build.toplevel.drvPath (passes "ids");

  # The scenario a-system-behaves-like-a-machine has such a unit, and an init that writes such a log.
  activation =
    let
      config = configOf { } { services.userborn.enable = true; systemd.services.sops-install-secrets.script = "true"; };
      unit = config.systemd.services.drover-activation;
      log = "/run/log/stage-2-init.log";
    in
    assert isEqual [ unit.requiredBy unit.wantedBy unit.wants ] [ [ "sysinit.target" ] [ "multi-user.target" ] [ "sops-install-secrets.service" "userborn.service" ] ];
    assert isEqual [ unit.before unit.unitConfig.DefaultDependencies ] [ [ "sysinit.target" ] false ];
    assert lib.hasSuffix " ${log}" unit.serviceConfig.ExecStart && lib.hasInfix "tee -i ${log}" (builtins.readFile config.system.build.bootStage2.src);
    assert lib.hasInfix "Activation script snippet '%s' failed (%s)" config.system.activationScripts.script;
    # `drover exec` reads it.
    assert config.environment.etc ? set-environment;
    passes "activation";

  dynamic-users =
    let
      nixos.systemd.services = {
        a = { script = "true"; serviceConfig = { DynamicUser = true; StateDirectory = "a:link"; CacheDirectory = [ "a" ]; }; };
        b = { script = "true"; serviceConfig.StateDirectory = "b"; };
      };
      right = configOf (volumesAt [ "/var" "/var/lib/private/a" "/var/lib/a/media" "/var/lib/ab" "/var/lib/b" ]) nixos;
    in
    assert says (faultsOf (configOf (volumesAt [ "/var" "/var/lib/a" "/var/cache/a" ]) nixos)) [
      "mount the volume at /var/lib/private/a"
      "mount the volume at /var/cache/private/a"
    ];
    assert says (faultsOf right ++ right.warnings) [ ];
    passes "dynamic-users";

  warnings =
    assert says
      (warningsOf { instances = 2; routes = routesTo [ 80 8080 ]; healthChecks = [ { port = 5432; } ]; } {
        boot.kernel.sysctl."vm.swappiness" = 1;
        boot.kernelModules = [ "tun" ];
        fileSystems."/mnt" = { device = "server:/"; fsType = "nfs"; };
        networking = { firewall.enable = true; hosts."192.0.2.1" = [ "db" ]; nat.enable = true; };
        security.acme.acceptTerms = true;
        services = {
          caddy = { enable = true; virtualHosts."a.example.org" = { }; };
          miniflux = { enable = true; config.CREATE_ADMIN = 0; };
          nginx = { enable = true; virtualHosts."a.example.org" = { enableACME = true; forceSSL = true; }; };
          postfix.enable = true;
          postgresql.dataDir = "/srv/db";
          postgresqlBackup.enable = true;
        };
        virtualisation.podman.enable = true;
      })
      [
        "services.drover.apps.a.nixos: the app names port 8080, but services.miniflux.config.LISTEN_ADDR is only localhost"
        "set services.postgresql.enableTCPIP"
        "forceSSL redirects every request"
        "services.caddy.virtualHosts"
        "security.acme.certs"
        "what services write to /srv/db is lost"
        "each instance has a database of its own in services.postgresql"
        "the timer postgresqlBackup fires in each instance"
        "cannot rely on mailq, postdrop, postqueue, sendmail;"
        "set vm.swappiness on the nodes"
        "load tun on the nodes"
        "networking.firewall.enable has no effect"
        "networking.nat.enable cannot work"
        "virtualisation.podman.enable cannot work"
        "fileSystems cannot mount"
        "networking.hosts and"
      ];
    assert says (warningsOf { volumes = [ ]; } { services.postgresql.enable = true; }) [ "the database of services.postgresql is lost" ];
    assert says (warningsOf { volumes = [ { name = "a"; path = "/srv"; } ]; } { }) [ "`volumes` does not cover /var" ];
    # Redis sets a sysctl, and nginx has a timer for its logs. No port of the app leads to Redis.
    assert says (warningsOf { instances = 2; routes = routesTo [ 80 ]; } { services = { nginx.enable = true; redis.servers.cache = { enable = true; port = 6379; }; }; }) [ ];
    passes "warnings";
}
