# The files of a NixOS-shaped node of the lab (`lab/nixos.py`). It does for `nixos-module/daemons/machine.nix` what NixOS does: it merges the modules of
# a machine, and writes units, the firewall and the configuration. It needs only `builtins`, so modules must be plain values: no `lib`, no
# `config`. A later module replaces the values of an earlier one.
{
  name,
  modules,
  # Package name -> store path.
  pkgs,
}:
let
  inherit (builtins)
    attrNames
    concatMap
    concatStringsSep
    filter
    foldl'
    hashString
    isAttrs
    isFunction
    isList
    isPath
    listToAttrs
    mapAttrs
    substring
    toJSON
    ;

  toList = value: if isList value then value else [ value ];
  each = attributes: f: concatMap (name: f name attributes.${name}) (attrNames attributes);
  lines = list: concatStringsSep "" (map (line: "${line}\n") list);
  only = condition: list: if condition then list else [ ];
  file = name: value: [ { inherit name value; } ];
  storePath = name: text: "/nix/store/${substring 0 32 (builtins.replaceStrings [ "e" ] [ "z" ] (hashString "sha256" text))}-${name}";

  merge = a: b: if isAttrs a && isAttrs b then a // mapAttrs (name: value: if a ? ${name} then merge a.${name} value else value) b else b;
  load =
    module:
    if isPath module then
      load (import module)
    else if isFunction module then
      load (module { inherit pkgs; })
    else
      merge (foldl' merge { } (map load module.imports or [ ])) module;
  config = load { imports = [ { services.drover = { master = { }; agent = { }; }; } ] ++ modules; };
  cfg = merge (import ./defaults.nix { inherit name config pkgs; }) config.services.drover;

  globalEnvironment.TZDIR = "/etc/zoneinfo";
  units = import ../../../nixos-module/daemons/units.nix;
  machine = import ../../../nixos-module/daemons/machine.nix {
    inherit cfg pkgs globalEnvironment;
    configFile = storePath "drover.toml" configText;
  };
  services = machine.services // import ../../../nixos-module/apps/apply-units.nix {
    inherit cfg pkgs;
    appsFile = storePath "drover-apps.json" appsText;
    secretsScript = storePath "set-secrets.sh" secretsText;
  };
  secretsText = builtins.readFile ../../../nixos-module/apps/set-secrets.sh;
  pathOf = packages: concatStringsSep ":" (map (package: "${package}/bin") packages);
  packagesOf = map (name: pkgs.${name});

  # drover.toml.
  settings = merge (
    if machine.hasBridge then
      {
        agent.images.crun = "${pkgs.crun}/bin/crun";
        agent.images.bridge = machine.bridgeSettings;
        agent.tasks.systems = if cfg.agent.systems == [ ] then null else cfg.agent.systems;
      }
    else
      { agent.images.enable = false; }
  ) cfg.settings;
  table =
    path: values:
    only (path != [ ]) [ "[${concatStringsSep "." path}]" ]
    ++ each values (key: value: only (value != null && !isAttrs value) [ "${keyOf key} = ${toJSON value}" ])
    ++ each values (key: value: only (isAttrs value) (table (path ++ [ (keyOf key) ]) value));
  keyOf = key: if builtins.match "[a-z_]+" key == null then toJSON key else key;
  configText = lines (table [ ] (removeAttrs settings (filter (role: !cfg.${role}.enable) [ "master" "agent" "edge" ])));

  # Apps and jobs, each with a script, an image, or the values of a modular service.
  scriptOf = task: "#!${pkgs.bash}/bin/bash\nset -e\n\n${task.script}";
  plain =
    name: task:
    if task ? script then
      removeAttrs task [ "script" "path" "env" ]
      // {
        command = [ (storePath "unit-script" (scriptOf task)) ];
        environment = task.env or { } // { PATH = pathOf (task.path or [ ] ++ packagesOf units.defaultPackages); };
      }
    else
      (import ../../../nixos-module/apps/render-service.nix { option = name; app = task; }).app;
  scriptFile = _: task: only (task ? script) (file (storePath "unit-script" (scriptOf task)) (scriptOf task));
  rendered = import ../../../nixos-module/apps/render.nix {
    inherit (cfg) notifiers secrets;
    apps = mapAttrs plain cfg.apps;
    jobs = mapAttrs (name: job: plain name job // { startAt = toList job.startAt or [ ]; }) cfg.jobs;
  };
  appsText = if rendered.faults == [ ] then toJSON rendered.spec else throw (lines rendered.faults);

  # Units.
  section = title: values: [ "[${title}]" ] ++ each values (key: value: map (one: "${key}=${toString one}") (toList value));
  unitText =
    unit:
    let
      environment = globalEnvironment // { PATH = pathOf (unit.path or [ ] ++ packagesOf (filter (name: name != "bash") units.defaultPackages)); };
    in
    lines (
      section "Unit" (
        unit.unitConfig
        // {
          Description = unit.description;
          After = unit.after;
          Before = unit.before;
          Wants = unit.wants;
          OnSuccess = unit.onSuccess or [ ];
          StartLimitIntervalSec = unit.startLimitIntervalSec or unit.unitConfig.StartLimitIntervalSec or [ ];
          X-Restart-Triggers = unit.restartTriggers or [ ];
        }
      )
      ++ only (unit ? sliceConfig) (section "Slice" unit.sliceConfig)
      ++ only (unit ? pathConfig) (section "Path" unit.pathConfig)
      ++ only (unit ? socketConfig) (section "Socket" unit.socketConfig)
      ++ only (unit ? serviceConfig) (
        section "Service" unit.serviceConfig
        ++ only (unit.reloadIfChanged or false) [ "X-ReloadIfChanged=true" ]
        ++ only (!unit.stopIfChanged or true) [ "X-StopIfChanged=false" ]
        ++ each (environment // unit.environment or { }) (name: value: [ "Environment=${toJSON "${name}=${value}"}" ])
      )
    );
  unitFiles = suffix: units: each units (name: unit: file "/etc/systemd/system/${name}.${suffix}" (unitText unit));

  # The strictest firewall of NixOS: nftables with filterForward and a strict reverse-path filter.
  accepted =
    prefix: open:
    let
      rules = protocol: ports: ranges: map (port: "${prefix}${protocol} dport ${port} accept") (map toString ports ++ map (range: "${toString range.from}-${toString range.to}") ranges);
    in
    rules "tcp" open.allowedTCPPorts or [ ] open.allowedTCPPortRanges or [ ] ++ rules "udp" open.allowedUDPPorts or [ ] open.allowedUDPPortRanges or [ ];
  firewall = ''
    destroy table inet nixos-fw
    table inet nixos-fw {
      chain rpfilter {
        type filter hook prerouting priority mangle + 10; policy drop;
        fib saddr . mark . iif oif exists accept
      }
      chain input {
        type filter hook input priority filter; policy drop;
        iifname lo accept
        ct state established,related accept
        meta l4proto { icmp, icmpv6 } accept
    ${lines (
      accepted "" machine.firewall
      ++ accepted "" config.networking.firewall or { }
      ++ each machine.firewall.interfaces (interface: accepted "iifname ${interface} ")
    )}
      }
      chain forward {
        type filter hook forward priority filter; policy drop;
        ct state established,related accept
        ct status dnat accept
        ${machine.firewall.extraForwardRules}
      }
    }
  '';
in
{
  inherit cfg;

  # Path -> text.
  files = listToAttrs (
    unitFiles "service" services
    ++ unitFiles "socket" machine.sockets
    ++ unitFiles "path" machine.paths
    ++ unitFiles "target" machine.targets
    ++ unitFiles "slice" machine.slices
    ++ each machine.dropIns (path: file "/etc/systemd/system/${path}")
    ++ each cfg.apps scriptFile
    ++ each cfg.jobs scriptFile
    ++ file (storePath "drover-apps.json" appsText) appsText
    ++ file (storePath "set-secrets.sh" secretsText) secretsText
    ++ file "/etc/drover/drover.toml" configText
    ++ file "/etc/nftables.conf" firewall
    ++ file "/etc/activate" (lines (builtins.attrValues machine.activationScripts))
    ++ file "/etc/systemd/resolved.conf" (lines (section "Resolve" machine.resolver))
    ++ file "/etc/dhcpcd.conf" "denyinterfaces host0 eth0 ${toString machine.denyInterfaces}\n"
  );

  # Path -> target.
  links = listToAttrs (
    each machine.etc (path: file "/etc/${path}")
    ++ each services (
      name: unit: concatMap (target: file "/etc/systemd/system/${target}.wants/${name}.service" "../${name}.service") unit.wantedBy
    )
  );

  systemPackages = [ cfg.package ] ++ machine.systemPackages ++ config.environment.systemPackages or [ ];
}
