# Flake checks of the module that build no machine. Each scenario evaluates to a complete system, or fails with the message that it
# expects. The units of the daemons contain every directive of the files in `units/`. A machine that imports the module but does not
# enable it is the same as without the module.
{
  lib,
  pkgs,
  droverModule,
}:
let
  nixos =
    modules:
    lib.nixosSystem {
      modules = modules ++ [
        {
          # Otherwise each machine evaluates nixpkgs again.
          nixpkgs = { inherit pkgs; };
          # The minimum that NixOS needs.
          fileSystems."/" = {
            device = "none";
            fsType = "tmpfs";
          };
          boot.loader.grub.enable = false;
          system.stateVersion = lib.trivial.release;
        }
      ];
    };

  machine =
    scenario:
    nixos [
      droverModule
      scenario
    ];

  scenarios = lib.filterAttrs (name: _: lib.hasSuffix ".nix" name) (builtins.readDir ./scenarios);
  named = name: ./scenarios + "/${name}";

  failedAssertions =
    system:
    map (entry: entry.message) (lib.filter (entry: !entry.assertion) system.config.assertions);

  # Evaluates the whole system without building it.
  evaluated =
    system: builtins.unsafeDiscardStringContext system.config.system.build.toplevel.drvPath;

  directives =
    file:
    lib.filter (line: line != "" && !lib.hasPrefix "#" line && !lib.hasPrefix "[" line) (
      lib.splitString "\n" (builtins.readFile file)
    );

  # Exec directives differ, because they contain store paths. Triggering conditions (`=|`) differ, because NixOS has those files elsewhere.
  # No unit wants the socket, or the template of the path units.
  missingDirectives =
    system: unit:
    let
      rendered = lib.splitString "\n" system.config.systemd.units.${unit}.text;
    in
    lib.filter (
      line: !lib.hasPrefix "Exec" line && !lib.hasInfix "=|" line && !lib.elem line [ "WantedBy=sockets.target" "WantedBy=paths.target" ] && !lib.elem line rendered
    ) (directives (../units + "/${unit}"));

  accepted =
    name:
    let
      system = machine (named name);
      shipped = lib.filter (unit: builtins.pathExists (../units + "/${unit}")) (
        lib.attrNames system.config.systemd.units
      );
      missing = lib.concatMap (
        unit: map (line: "${unit}: ${line}") (missingDirectives system unit)
      ) shipped;
    in
    if missing != [ ] then
      throw "${name}: directives of units/ that are missing on the machine:\n${lib.concatLines missing}"
    else
      evaluated system;

  # Nix code can read the messages of assertions, but not those of type errors. For type errors, it only detects that there was one.
  refused =
    name:
    let
      system = machine (named name);
      expected = builtins.match "# expect: ([^\n]+)\n.*" (builtins.readFile (named name));
      matches = message: builtins.match "(.|\n)*${lib.head expected}(.|\n)*" message != null;
      assertions = builtins.tryEval (
        let
          messages = failedAssertions system;
        in
        builtins.deepSeq messages messages
      );
      whole = builtins.tryEval (evaluated system);
    in
    if expected == null then
      throw "${name}: the first line must be `# expect: REGEX`, which matches the message"
    else if assertions.success && lib.any matches assertions.value then
      "rejected by an assertion"
    else if assertions.success && assertions.value != [ ] then
      throw "${name}: rejected with another message: ${lib.concatLines assertions.value}"
    else if whole.success then
      throw "${name}: not rejected"
    else
      "rejected by a type";

  # The values that the lab assumes for a machine of the template, where they differ from those of NixOS.
  labDifferences =
    name: module:
    let
      real = (machine { imports = [ module ]; networking.hostName = name; }).config.services.drover;
      lab = import ../tests/vm/nixos/machine.nix {
        inherit name;
        modules = [ module ];
        pkgs = lib.mapAttrs (_: toString) pkgs;
      };
      compare =
        path: assumed: value:
        if lib.isAttrs assumed then
          lib.concatLists (lib.mapAttrsToList (key: inner: compare "${path}.${key}" inner value.${key}) assumed)
        else
          lib.optional (builtins.toJSON assumed != builtins.toJSON value) "${name}: ${path}";
    in
    compare "services.drover" (removeAttrs lab.cfg [ "apps" "jobs" ]) real;

  # The fields of a definition that have no option, at any depth.
  withoutOption =
    path: known: options:
    let
      fields = import ./apps/fields.nix;
      optionsOf = type: if type.name == "submodule" then type.getSubOptions [ ] else lib.mergeAttrsList (map optionsOf (lib.attrValues type.nestedTypes));
      below = if lib.isOption options then optionsOf options.type else options;
      check = name: schema: if !below ? ${name} || below.${name}.internal or false then [ "${path}.${name}" ] else withoutOption "${path}.${name}" (fields.of schema) below.${name};
    in
    lib.concatLists (lib.mapAttrsToList check known);
in
{
  module-fields =
    let
      fields = import ./apps/fields.nix;
      options = (machine { }).options.services.drover;
      missing =
        withoutOption "apps" fields.app options.apps
        ++ withoutOption "jobs" fields.job options.jobs
        # Its name is that of the attribute.
        ++ withoutOption "notifiers" (removeAttrs fields.notifier [ "name" ]) options.notifiers;
    in
    if missing == [ ] then
      pkgs.writeText "drover-module-fields" "every field of a definition has an option"
    else
      throw "fields without an option:\n${lib.concatLines missing}";

  module-lab =
    let
      differences = lib.concatLists (lib.mapAttrsToList labDifferences (import ./template/machines.nix));
    in
    if differences == [ ] then
      pkgs.writeText "drover-module-lab" "the lab has the defaults of the module"
    else
      throw "tests/vm/nixos/defaults.nix differs from the module:\n${lib.concatLines differences}";

  # Containers behind the strictest firewall, on a bridge with another subnet.
  module-containers =
    let
      system = machine {
        imports = [ ./scenarios/one-machine.nix ];
        networking.nftables.enable = true;
        networking.nftables.flushRuleset = true;
        networking.firewall.filterForward = true;
        services.resolved.enable = true;
        services.drover.agent.images.enable = true;
        services.drover.settings.agent.images.bridge.subnet = "10.88.16.0/20";
      };
      inherit (system) config;
      rules = config.networking.nftables.tables.nixos-fw.content;
    in
    assert config.services.drover.settings.agent.images.bridge.name_servers == [ "10.88.16.1" ];
    assert lib.hasInfix "DNSStubListenerExtra=10.88.16.1" config.environment.etc."systemd/resolved.conf".text;
    assert lib.hasInfix "iifname drover0 udp dport { 53 } accept" rules && lib.hasInfix ''iifname "drover0" accept'' rules;
    assert lib.elem "veth*" config.networking.dhcpcd.denyInterfaces;
    assert lib.any (lib.hasInfix "flushRuleset") config.warnings;
    pkgs.writeText "drover-module-containers" (evaluated system);

  # The cluster network passes the firewall, and no manager of the machine's network touches its links.
  module-network =
    let
      system = machine {
        imports = [ ./scenarios/shop.nix ];
        networking.nftables.enable = true;
        networking.firewall.filterForward = true;
        networking.networkmanager.enable = true;
        systemd.network.enable = true;
        services.drover.settings.master.network.port = 51999;
      };
      inherit (system) config;
      rules = config.networking.nftables.tables.nixos-fw.content;
      off = (machine { imports = [ ./scenarios/one-machine.nix ]; services.drover.agent.network.enable = false; }).config;
    in
    assert config.networking.firewall.allowedUDPPorts == [ 51999 ] && lib.hasInfix ''oifname "drover-node" accept'' rules;
    assert lib.hasInfix "Unmanaged=true" config.systemd.network.units."10-drover.network".text;
    assert lib.elem "interface-name:drover-node" config.networking.networkmanager.unmanaged;
    assert off.networking.firewall.allowedUDPPorts == [ ] && !off.services.drover.settings.agent.network.enable;
    pkgs.writeText "drover-module-network" (evaluated system);

  # Services that need apps are skipped until these start them. Every mistake is reported.
  module-dependents =
    let
      system = machine ./scenarios/local-units.nix;
      inherit (system.config.systemd) units;
      has = unit: line: lib.elem line (lib.splitString "\n" units.${unit}.text);
      queue = ''shop-mail\x2dqueue.v2'';
      faults = failedAssertions (machine {
        systemd.services.a.droverApps = [ "/Shop" "/shop/tasks" "/${lib.strings.replicate 60 "a-"}a" ];
        systemd.sockets.a = { };
      });
    in
    assert units."report.service".wantedBy == [ "droverd-app@shop-db.service" "droverd-app@${queue}.service" "multi-user.target" ];
    assert has "report.service" "ConditionPathExists=/run/droverd-app/shop/mail-queue.v2@/ready";
    assert has "report.service" "StopPropagatedFrom=droverd-app@shop-db.service";
    assert lib.elem "droverd-app@shop-db.service" units."nginx.service".wantedBy && !lib.hasInfix "StopPropagatedFrom" units."nginx.service".text;
    assert units."vacuum.service".wantedBy == [ ] && has "vacuum.service" "ConditionPathExists=/run/droverd-app/shop/db@/ready";
    assert has "vacuum.service" "ConditionPathExists=/srv/shop";
    assert units."droverd-app@${queue}.path".wantedBy == [ "paths.target" ] && units."droverd-app@.path".wantedBy == [ ];
    assert has "droverd-app@.service" "X-RestartIfChanged=false" && has "droverd-app-watch@.service" "X-StopIfChanged=false";
    assert lib.length (lib.filter (lib.hasPrefix "systemd.services.a.droverApps: ") faults) == 5;
    pkgs.writeText "drover-module-dependents" "services start with their apps";

  # With a nixpkgs whose files for modular services do not work, only an app that asks for them fails.
  module-modular =
    let
      withApp = app: machine {
        imports = [ ./scenarios/apps.nix ];
        _module.args.pkgs = lib.mkForce (pkgs // { path = ../tests/nix/changed-nixpkgs; });
        services.drover.apps.other = app;
      };
      works = app: (builtins.tryEval (withApp app).config.system.build.droverApps.drvPath).success;
    in
    # The attributes below `rollout` may depend on other options, which they could not with a `freeformType`.
    assert works ({ config, ... }: { cmd = "other"; rollout = lib.optionalAttrs (config.instances == null) { rollback = true; }; });
    assert !works { process.argv = [ "other" ]; };
    assert !works { imports = [ pkgs.ghostunnel.services.default ]; };
    assert !works { cmd = "other"; configData.a.text = ""; };
    pkgs.writeText "drover-module-modular" "only modular services need the files of nixpkgs";

  # Machines can share the declarations, although only the one that applies them has the files of the secrets.
  module-secret-files =
    let
      works = enable: (builtins.tryEval (evaluated (machine {
        imports = [ ./scenarios/one-machine.nix ];
        services.drover = {
          apply = { inherit enable; };
          apps.web = { cmd = "web"; env.KEY.secret = "key"; };
          secrets.key.file = throw "this machine has no such file";
        };
      }))).success;
    in
    assert works false && !works true;
    pkgs.writeText "drover-module-secret-files" "only the machine that applies reads the files of secrets";

  # The module merges several options into one. The errors of the build name the one that is set.
  module-origins =
    let
      system = machine {
        imports = [ ./scenarios/one-machine.nix ];
        services.drover.apps.web = { script = "web"; environment.A = "a"; env.B = "b"; };
        services.drover.jobs.etl = { cmd = "etl"; environment.A = "a"; };
      };
      has = line: lib.elem line (lib.splitString "\n" system.config.system.build.droverApps.origins);
    in
    assert has "app /web\tservices.drover.apps.web.script\targs" && has "app /web\tservices.drover.apps.web.environment.A\tenv.A";
    assert has "job etl\tservices.drover.jobs.etl.cmd\tcommand" && has "job etl\tservices.drover.jobs.etl.environment.A\tenvironmentVariables[0]";
    pkgs.writeText "drover-module-origins" "errors name the options that are set";

  module-daemons-alone = pkgs.writeText "drover-module-daemons-alone" (evaluated (nixos [ ./daemons ./scenarios/one-machine.nix ]));

  module-disabled =
    if evaluated (nixos [ droverModule ]) == evaluated (nixos [ ]) then
      pkgs.writeText "drover-module-disabled" "the same system as without the module"
    else
      throw "the module changes machines that do not enable it";
}
// lib.mapAttrs' (
  name: _:
  let
    stem = lib.removeSuffix ".nix" name;
  in
  lib.nameValuePair "module-${stem}" (
    pkgs.writeText "drover-module-${stem}" (
      if lib.hasPrefix "fail-" name then refused name else accepted name
    )
  )
) scenarios
